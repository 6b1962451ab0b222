"""Real shippers deliver each event once, through a missing class, a rate, a killed gateway and a restarted counter."""

import json
import os
import re
import signal
import subprocess
import unittest
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlencode

from gateways import BASE_PORT, Caller, Json, Ledger, Replica, configure, metric, request, scratch, wait_until_ready
from waiting import until

EVENTS = int(os.environ.get("EVENTS", "10000"))
BATCH = 500
PORT = BASE_PORT + 10
TUTORIAL = Path(__file__).parents[3] / "docs/tutorials/audit-trail.md"

RATE = "[api.rates.address]\ntransactions_per_s = 300\ntransactions_burst = 1\n"


class Shippers(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())
        self.folder, self.ledger = scratch(self.stack), Ledger(self.stack, BASE_PORT, 1)
        self.gateway = Replica(self.stack, configure(self.stack, RATE), PORT, self.ledger.urls)
        wait_until_ready(PORT + 1)

    def start(self, *command: str) -> subprocess.Popen[bytes]:
        shipper = subprocess.Popen(command, cwd=self.folder, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        self.stack.enter_context(shipper)
        self.stack.callback(shipper.kill)
        return shipper

    def read(self, path: str, **parameters: object) -> Json:
        answer = request(BASE_PORT, "GET", f"/api/v2/{path}?{urlencode(parameters)}")
        self.assertEqual(answer.status, 200, answer.text)
        return answer.json

    def stored(self) -> list[Json]:
        parameters = {"class": "audit", "limit": 1000, "min_height": self.read("status", current="true")["height"]}
        pages = [self.read("assets", **parameters)]
        while pages[-1].get("next_cursor"):
            pages.append(self.read("assets", **parameters, cursor=pages[-1]["next_cursor"]))
        return [row["data"] for page in pages for row in page["items"]]

    def deliver(self, log: Callable[[list[Json]], None], event_in: Callable[[Json], Json]) -> None:
        """`log` gives the shipper a batch, and `event_in` finds an event in the data of its asset."""

        def count() -> int:
            return int(self.read("assets/count", stale="true", **{"class": "audit"})["count"])

        def declare() -> bool:
            class_ = {"name": "audit", "administrator": "security", "issuers": ["shipper"]}
            return Caller(PORT).ask("POST", "classes", class_).status == 200

        def is_refused_by_the_rate() -> bool:
            """A slow machine never reaches the rate. So a list of invalid writes from the same address uses it up."""
            Caller(PORT).ask("POST", "writes", {"atomic": False, "writes": [{"create_asset": {}}] * 1000})
            return bool(re.search("a request of events has failed.*RATE_LIMITED", self.gateway.log.read_text()))

        # The counter begins again after 60 % of the events.
        events = [{"host": "web-1", "seq": n % (EVENTS * 6 // 10), "n": n} for n in range(EVENTS)]
        for at in range(0, EVENTS, BATCH):
            log(events[at : at + BATCH])
        self.gateway.wait_for("CLASS_UNKNOWN")
        until("the rate has refused the shipper", is_refused_by_the_rate)
        until("the class is declared", declare)
        until("a part has arrived", lambda: count() >= EVENTS // 4)
        self.gateway.stop(signal.SIGKILL)
        self.assertLess(count(), EVENTS)
        self.gateway.start()
        while (before := count()) < EVENTS:
            until("more events arrive", lambda: count() > before)
        self.assertEqual(metric(PORT + 1, 'cairn_gateway_events_total{outcome="stand_in"}'), 0)
        self.assertEqual(self.gateway.stop(), 0)
        self.assertEqual(sorted(map(event_in, self.stored()), key=lambda it: it["n"]), events)

    def test_syslog_ng_with_the_settings_of_the_tutorial(self) -> None:
        [settings] = re.findall(r"# shipper.conf\n(.*?)```", TUTORIAL.read_text(), re.DOTALL)
        # By default it waits a minute after each failure.
        settings = settings.replace(":9980/", f":{PORT}/").replace("\nsource", "\noptions { time-reopen(1); };\nsource")
        (self.folder / "shipper.conf").write_text(settings)
        file = self.enterContext((self.folder / "app.log").open("wb", buffering=0))
        files = ["-f", "shipper.conf", "-R", f"{self.folder}/state", "-p", f"{self.folder}/pid", "-c", "control"]
        self.start("/usr/sbin/syslog-ng", "--foreground", "--no-caps", *files)

        def log(events: list[Json]) -> None:
            file.write("".join(json.dumps(event) + "\n" for event in events).encode())

        self.deliver(log, lambda data: data)

    def test_the_exporter_of_the_opentelemetry_collector(self) -> None:
        query = "issuer=shipper&class=audit&id_fields=attributes.host,attributes.seq"
        pipe = self.start(os.environ["EXPORTER"], f"http://127.0.0.1:{PORT}/v1/events?{query}").stdin
        assert pipe

        def record(event: Json) -> Json:
            values = {name: {"stringValue" if name == "host" else "intValue": str(it)} for name, it in event.items()}
            return {"attributes": [{"key": name, "value": value} for name, value in values.items()]}

        def log(events: list[Json]) -> None:
            logs = {"resourceLogs": [{"scopeLogs": [{"logRecords": [record(event) for event in events]}]}]}
            pipe.write(json.dumps(logs).encode() + b"\n")
            pipe.flush()

        self.deliver(log, lambda data: data["attributes"])
