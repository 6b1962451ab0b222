"""What a shipper meets beside its events: rates, faults of the operator, large bodies, and the gateway's own log."""

import gzip
import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

from gateways import BASE_PORT, Answer, Caller, Replica, configure, request, wait_until_ready
from test_events import Shipping

# The statuses after which each shipper sends a batch again by default, as read in its source.
REPEATS = {
    "fluent-bit": {408, 429, *range(500, 600)},
    "vector": {408, 429, *range(500, 600)} - {501},
    "logstash": {429, 500, 502, 503, 504},
    "fluentd": {503},
    "collector": {429, 502, 503, 504},
}
MIB = 1 << 20


class Delivery(Shipping):
    def replica(self, settings: str = "") -> Replica:
        """Another gateway, with accounts of its own."""
        stack = self.enterContext(ExitStack())
        replica = Replica(stack, configure(stack, settings), BASE_PORT + 12, self.ledger.urls)
        wait_until_ready(replica.port + 1)
        return replica

    def test_imitated_shippers_deliver_through_a_missing_class_and_a_rate(self) -> None:
        replica = self.replica("[api.rates.address]\ntransactions_per_s = 50\ntransactions_burst = 1\n")
        api = Caller(replica.port)

        def send(shipper: str) -> Answer:
            events = [{"shipper": shipper, "seq": seq} for seq in range(60)]
            answer = api.ask("POST", "events?issuer=office&class=late&id_fields=shipper,seq", events)
            self.assertIn(answer.status, {200} | REPEATS[shipper], answer.text)
            return answer

        for shipper in REPEATS:
            time.sleep(0.05)
            self.assertEqual(send(shipper).json["code"], "CLASS_UNKNOWN")
        time.sleep(0.05)
        issuer = api.open("office")["address"]
        self.declared("late", issuer_addresses=[issuer])
        for shipper in REPEATS:
            while (answer := send(shipper)).status != 200:
                self.assertEqual(answer.json["code"], "RATE_LIMITED")
                time.sleep(int(answer.headers["Retry-After"]))
            self.assertEqual(self.counts(answer), [60, 0, 0], "a refused attempt has written nothing")

    def test_a_rate_admits_a_whole_list_and_then_refuses_until_it_is_paid(self) -> None:
        api = Caller(self.replica("[api.rates.address]\ntransactions_per_s = 1\n").port)
        writes = [
            {"create_asset": {"issuer": "office", "data": {"n": n}}, "idempotency_key": f"{n}"} for n in range(300)
        ]
        self.assertEqual(api.post("writes", {"atomic": False, "writes": writes})["failed"], 0)
        self.assertEqual(
            api.ask("POST", "writes", {"atomic": False, "writes": writes}).problem[:2], (429, "RATE_LIMITED")
        )
        refusal = api.ask("POST", "events?issuer=office", {"n": 1})
        self.assertEqual(refusal.problem[:2], (503, "RATE_LIMITED"))
        self.assertGreater(int(refusal.headers["Retry-After"]), 1)

    def test_faults_that_an_operator_can_mend_write_nothing_and_are_sent_again(self) -> None:
        self.declared("foreign", issuers=["other"])
        self.declared("records", records=True)
        self.declared("demanding", metadata_schema={"required": ["reason"]})
        self.declared("unread", sealed=[{"field": "data.n", "readers": ["nobody"]}])
        for class_, code in (
            ("absent", "CLASS_UNKNOWN"),
            ("foreign", "CLASS_ISSUER"),
            ("records", "PARAM_INVALID"),
            ("demanding", "CLASS_SCHEMA"),
            ("unread", "READER_KEY_MISSING"),
        ):
            refusal = self.ship(class_, '{"n": 1}\nbroken')
            self.assertEqual((*refusal.problem[:2], refusal.json["status"]), (503, code, 503), refusal.text)
            self.assertEqual((refusal.headers["Retry-After"], self.stand_ins(class_)), ("1", []))

    def test_a_body_has_16_mebibytes_and_a_larger_one_is_logged(self) -> None:
        replica = self.replica()
        # Its commas alone were once too many values.
        event = json.dumps({"readings": [0] * 8000}, separators=(",", ":")).encode()
        body = b"\n".join([event] * 100).ljust(16 * MIB)
        path = "/v1/events?issuer=office"
        self.assertEqual(self.counts(request(replica.port, "POST", path, body)), [100, 0, 0])
        for _ in range(3):
            self.assertEqual(request(replica.port, "POST", path, gzip.compress(body + b" ")).status, 413)
        self.assertEqual(replica.log.read_text().count("BODY_TOO_LARGE"), 3)

    def test_any_mix_of_bodies_stays_within_the_memory_of_the_chart(self) -> None:
        replica = self.replica()
        bodies = [
            ("text/plain", b"x\n" * 300_000),
            ("text/plain", b" " * (16 * MIB)),
            ("text/plain", b'{"a":[' + b"[0]," * MIB + b"0]}"),
            # One resource and one scope, with one record of two million empty attributes.
            (
                "application/x-protobuf",
                b"\x0a\x8a\x80\x80\x02\x12\x85\x80\x80\x02\x12\x80\x80\x80\x02" + b"\x32\x00" * 2 * MIB,
            ),
        ]
        packed = [({"Content-Type": media_type}, gzip.compress(body)) for media_type, body in bodies]

        def status(at: int) -> int:
            headers, body = packed[at % len(packed)]
            # A refusal can close the connection before the body is sent.
            with suppress(ConnectionError):
                return request(replica.port, "POST", "/v1/events?issuer=office", body, headers).status
            return 503

        with ThreadPoolExecutor(64) as pool:
            self.assertLessEqual(set(pool.map(status, range(64))), {200, 503})
        self.assertEqual([status(at) for at in range(1, len(packed))], [200] * 3)
        self.assertLess(replica.peak_mebibytes(), 256)

    def test_the_logs_of_the_gateway_and_the_validator_do_not_feed_themselves(self) -> None:
        replica = self.replica()
        logs = [self.enterContext(it.log.open("rb")) for it in (replica, self.ledger.validators[0])]
        logs[1].read()
        lines = b"".join(b'{"n": %d}\n' % n for n in range(50))
        for _ in range(20):
            answer = request(replica.port, "POST", "/v1/events?issuer=office&id_fields=seq", lines)
            self.assertEqual(answer.status, 200, answer.text)
            if not (lines := b"".join(log.read() for log in logs)):
                return
            self.assertLess(lines.count(b"\n"), 20, lines)
        self.fail(lines)
