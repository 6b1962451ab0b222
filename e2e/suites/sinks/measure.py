"""Measures the SQL sink in about three minutes: its rate while it catches up, its memory, and its latency.

    e2e/suites/sinks/run.sh PATH/TO/cairn measure.py /PATH/TO/cairn-bench

While it catches up, the sink and all processes of PostgreSQL share one core, and the validator has the others.
PostgreSQL has its default settings, with fsync. Exits with 1 if a target is missed.
"""

import argparse
import base64
import bisect
import json
import os
import re
import secrets
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from hashlib import sha3_256
from pathlib import Path
from typing import Any

import httpx
from cairn_client import SigningKey, conditions

from harness import CAIRN, Federation, Postgres, Process, ports
from sql_support import flags, load, post

RATE_MIN, MEBIBYTES_MAX, LATENCY_MS_MAX = 10_000, 200, 100
PER_REQUEST = 100
# The ledger grows in so many rounds. A TRANSFER spends an output of the round before.
ROUNDS = 20
CORES = sorted(os.sched_getaffinity(0))


class Account:
    """Signs by filling in a template, which is several times as fast as the library."""

    def __init__(self) -> None:
        self.key = SigningKey.generate()
        self.public = public = self.key.public
        condition = {"details": conditions.details(public, {}), "uri": conditions.uri(public)}
        self.condition = json.dumps(condition, sort_keys=True, separators=(",", ":"))
        self.prefix = base64.urlsafe_b64decode(conditions.fulfillment(public, {public: bytes(64)}))[:-64]

    def output(self, amount: int) -> str:
        return f'{{"amount":"{amount}","condition":{self.condition},"public_keys":["{self.public}"]}}'

    def sign(self, outputs: str, asset: str = "", spent: str = "") -> tuple[str, bytes]:
        """A CREATE, or a TRANSFER of the first output of `spent`, with the payloads of cairn-bench."""
        payload = f'{{"payload":"{secrets.token_hex(150 if spent else 375)}"}}'
        operation, subject, metadata, fulfills = "CREATE", f'"data":{payload}', "null", "null"
        if spent:
            operation, subject, metadata = "TRANSFER", f'"id":"{asset}"', payload
            fulfills = f'{{"output_index":0,"transaction_id":"{spent}"}}'
        text = (
            f'{{"asset":{{{subject}}},"id":null,"inputs":[{{"fulfillment":null,"fulfills":{fulfills},'
            f'"owners_before":["{self.public}"]}}],"metadata":{metadata},"operation":"{operation}",'
            f'"outputs":[{outputs}],"version":"2.0"}}'
        ).encode()
        signature = self.key.sign(sha3_256(text + (spent and f"{spent}0").encode()).digest())
        fulfillment = base64.urlsafe_b64encode(self.prefix + signature)
        text = text.replace(b'"fulfillment":null', b'"fulfillment":"%s"' % fulfillment)
        name = sha3_256(text).hexdigest()
        return name, text.replace(b'"id":null', f'"id":"{name}"'.encode())


def rounds(workload: str, size: int) -> Iterator[list[bytes]]:
    """A transfer has one output; a payment also has change."""
    accounts = [Account() for _ in range(1000)]
    chains = [("", "")] * size
    for number in range(ROUNDS):
        made = []
        for at, (asset, spent) in enumerate(chains):
            owner, receiver = accounts[(at + number) % 1000], accounts[(at + number + 1) % 1000]
            outputs = receiver.output(ROUNDS)
            if workload == "payment" and spent:
                outputs = f"{receiver.output(ROUNDS - number)},{accounts[at * 7 % 1000].output(1)}"
            name, text = owner.sign(outputs, asset, spent)
            made.append(text)
            if workload != "create":
                chains[at] = (asset or name, name)
        yield made


def requests(transactions: list[bytes]) -> list[list[bytes]]:
    return [transactions[at : at + PER_REQUEST] for at in range(0, len(transactions), PER_REQUEST)]


def commit(http: httpx.Client, url: str, transactions: list[bytes]) -> tuple[int, float]:
    """The last height of the transactions, and the time of the answer."""
    results = post(http, url, transactions)
    assert all(it["status"] == "committed" for it in results), results
    return max(it["height"] for it in results), time.time()


@contextmanager
def pinned(cores: list[int]) -> Iterator[None]:
    """Processes that start meanwhile keep these cores."""
    os.sched_setaffinity(0, cores or CORES)
    yield
    os.sched_setaffinity(0, CORES)


def processor_seconds(pid: int) -> float:
    """Of a process, and of its running and ended children."""
    ticks = 0
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            fields = stat.read_text().rpartition(")")[2].split()
            if pid in (int(stat.parent.name), int(fields[1])):
                ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def run_sink(postgres: Postgres, title: str, count: int, *arguments: str) -> bool:
    """Print one row of the table. Returns whether it meets the targets."""
    server, peak = postgres.process.popen.pid, 0.0
    postgres.admin.rows("CHECKPOINT")
    began, own, served = time.monotonic(), sum(os.times()[2:4]), processor_seconds(server)
    with pinned(CORES[:1]):
        sink = Process(postgres.directory / "sink.log", CAIRN, "sink", *arguments)
    with sink:
        while sink.is_running():
            for it in re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{sink.popen.pid}/status").read_text()):
                peak = int(it) / 1024
            time.sleep(0.02)
    assert sink.wait() == 0, sink.log()
    rate = count / (time.monotonic() - began)
    own, served = sum(os.times()[2:4]) - own, processor_seconds(server) - served
    figures = (count, rate, 1e6 * own / count, 1e6 * served / count, peak)
    print(f"| {title} | " + " | ".join(f"{it:,.0f}" for it in figures) + " |", flush=True)
    return peak <= MEBIBYTES_MAX and (rate >= RATE_MIN or arguments[0] == "check")


def catch_up(directory: Path, workload: str, size: int) -> Iterator[bool]:
    with pinned(CORES[:1]):
        postgres = Postgres(fsync="on")
    with postgres, Federation(directory) as federation, httpx.Client() as http, ThreadPoolExecutor(8) as pool:
        place, run = flags(federation.url, postgres.database()), partial(run_sink, postgres)
        once, part = ["postgres", "--once", *place], size // 4
        for task in Path(f"/proc/{federation.validators[0].popen.pid}/task").iterdir():
            with suppress(ProcessLookupError):
                os.sched_setaffinity(int(task.name), CORES[1:] or CORES)
        for number, made in enumerate(rounds(workload, size // ROUNDS), 1):
            list(pool.map(partial(commit, http, federation.url), requests(made)))
            if number == ROUNDS // 4:
                yield run(f"{workload}: first load and its indexes", part, *once)
        yield run(f"{workload}: into indexed tables", size - part, *once)
        yield run(f"{workload}: first load and its indexes", size, *once, "--schema", "whole")
        yield run(f"{workload}: check", size, "check", *place)


def full_rate(bench: str) -> float:
    """The CREATEs a second that four validators commit on this machine."""
    line = (
        f"--workload W1 --per-request {PER_REQUEST} --loads= --again 0 --seconds 3 --base-port {ports(100)}"
    )
    report = json.loads(subprocess.check_output([bench, "--cairn", CAIRN, "--output=json", *line.split()]))
    return float(max(it["rate"] for it in report["runs"][0]["windows"]))


def latency(directory: Path, rate: float, seconds: float) -> bool:
    """PostgreSQL delivers the sink's notification once its rows are visible."""
    pending = requests([it for made in rounds("create", int(rate * seconds / ROUNDS)) for it in made])
    with Postgres(fsync="on") as postgres, Federation(directory, 4) as federation, httpx.Client() as http:
        load(federation.url, database := postgres.database())
        sink = Process(directory / "sink.log", CAIRN, "sink", "postgres", *flags(federation.url, database))
        with sink, database.connect() as listener, ThreadPoolExecutor(32) as pool:
            listener.execute("LISTEN cairn")
            began = time.monotonic() + 1

            def send(at: int) -> tuple[int, float]:
                time.sleep(max(0, began + at * PER_REQUEST / rate - time.monotonic()))
                return commit(http, federation.urls[at % 4], pending[at])

            sent = [pool.submit(send, at) for at in range(len(pending))]
            visible = [(0, 0.0)]
            while not all(it.done() and it.result()[0] <= visible[-1][0] for it in reversed(sent)):
                assert sink.is_running(), sink.log()
                visible += [(int(it.payload), time.time()) for it in listener.notifies(timeout=1)]
        proposed = dict(database.rows("SELECT height, extract(epoch FROM time)::float FROM cairn.blocks"))
    answers = [it.result() for it in sent]
    reached = (len(answers) - 1) * PER_REQUEST / (answers[-1][1] - answers[0][1])
    print(
        f"\nFour validators, {rate:,.0f} CREATEs a second offered and {reached:,.0f} committed, no pinning."
    )

    def show(start: str, times: list[tuple[int, Any]]) -> float:
        delays = sorted(1000 * (visible[bisect.bisect_left(visible, (at, 0))][1] - it) for at, it in times)
        median, p99 = delays[len(delays) // 2], delays[len(delays) * 99 // 100]
        print(f"From {start} to the visible row: p50 {median:.0f} ms, p99 {p99:.0f} ms")
        return float(p99)

    show("the proposal of the block", [(at, proposed[at]) for at, _ in answers])
    return show("the answer `committed`", answers) <= LATENCY_MS_MAX


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("bench", help="the program cairn-bench, which finds the full load")
    parser.add_argument("--transactions", type=int, default=100_000, help="of each workload")
    names = ["create", "transfer", "payment"]
    parser.add_argument("--workloads", nargs="*", choices=names, default=names)
    parser.add_argument("--rate", type=float, help="the load for the latency, instead of half the full one")
    parser.add_argument("--seconds", type=float, default=10, help="of that load; 0 leaves the latency out")
    given, met = parser.parse_args(), list[bool]()
    print(
        "| run | transactions | a second | sink, µs each | PostgreSQL, µs each | sink, MiB |\n"
        + "|---" * 6
        + "|"
    )
    with tempfile.TemporaryDirectory() as directory:
        for workload in given.workloads:
            met += catch_up(Path(directory, workload), workload, given.transactions // ROUNDS * ROUNDS)
        if given.seconds:
            met.append(
                latency(Path(directory, "latency"), given.rate or full_rate(given.bench) / 2, given.seconds)
            )
    print(f"\n{sum(met)} of {len(met)} runs meet their targets.")
    return int(not all(met))


if __name__ == "__main__":
    sys.exit(main())
