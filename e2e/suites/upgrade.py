"""A federation of 0.4.0 upgrades one validator at a time, while a client writes.

The writes must go on while each validator is down, so every mix of the two programs forms a quorum. Nothing may be
lost. Each validator closes its API with its upgrade, as docs/guides/upgrade.md says. Then the members vote for the next
protocol.

Usage: upgrade.py RELEASED NEW [--base-port PORT] [--store embedded|tikv]
It needs clients/python/src and e2e/suites/backup in PYTHONPATH: `make test-upgrade` sets that.
"""

import argparse
import hashlib
import json
import os
import secrets
import subprocess
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from pathlib import Path
from threading import Event
from typing import Any

import httpx
from cairn_client import (
    Client,
    Create,
    Erase,
    OutputReference,
    Parsed,
    Prepared,
    Share,
    SigningKey,
    Transient,
    Trust,
    Unspent,
)
from waiting import PATIENCE_S, until

TOOLS = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "cairn-tools"
TIKV_DEV = os.environ.get("CAIRN_TIKV_DEV", str(TOOLS / "tikv/cairn-tikv-dev"))
PROTOCOL = 6
# A validator that prunes keeps at least so many blocks.
KEPT_BLOCKS = 16
LOOKUP_IDS = 2000
ERASED = "Quillfeather"


class Process:
    """A program that runs until the stack is closed, with its output in a file."""

    def __init__(self, stack: ExitStack, log: Path, *command: str) -> None:
        self.log = log
        with log.open("w") as file:
            self.child = subprocess.Popen(command, stdout=file, stderr=file)
        stack.callback(self.stop)

    def has_said(self, text: str) -> bool:
        assert self.child.poll() is None, f"the process of {self.log} has ended"
        return text in self.log.read_text()

    def stop(self) -> None:
        self.child.terminate()
        self.child.wait()

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()


class Validator:
    def __init__(self, stack: ExitStack, home: Path, port: int) -> None:
        self.stack, self.home, self.port = stack, home, port
        self.config, self.data = home / "cairn.toml", home / "data"
        self.url = f"http://127.0.0.1:{port}"
        self.api_key = f"cairn_{secrets.token_hex(32)}"
        headers = {"Authorization": f"Bearer {self.api_key}"}
        self.http = stack.enter_context(
            httpx.Client(headers=headers, timeout=PATIENCE_S)
        )
        self.starts = count()

    def start(self, program: str) -> None:
        log = self.home / f"start-{next(self.starts)}.log"
        arguments = ("node", f"--config={self.config}")
        self.process = Process(self.stack, log, program, *arguments)

    def close_api(self) -> None:
        digest = hashlib.sha256(self.api_key.encode()).hexdigest()
        (self.home / "api-keys.toml").write_text(
            f'writer = {{ sha256 = "{digest}" }}\n'
        )
        with self.config.open("a") as config:
            config.write('\n[api.keys]\nfile = "api-keys.toml"\n')

    def ask(self, path: str, body: object = None) -> Any:
        """The JSON of an answer of API v2 with any status. An open node ignores the key."""
        method = "GET" if body is None else "POST"
        try:
            return self.http.request(
                method, f"{self.url}/api/v2/{path}", json=body
            ).json()
        except httpx.TransportError as error:
            raise ConnectionError(self.url) from error

    def status(self) -> Any:
        assert self.process.child.poll() is None, f"{self.home.name} has ended"
        return self.ask("status")

    def sees_all_vote(self) -> bool:
        status = self.status()
        voters = status.get("voting_validators", [])
        return bool(status.get("ready") and status["voting"] and len(voters) == 4)

    def metric(self, name: str) -> int:
        page = httpx.get(f"http://127.0.0.1:{self.port + 2}/metrics").text
        lines = (line.split() for line in page.splitlines())
        return next(int(line[1]) for line in lines if line[:1] == [name])

    def pruned_to(self) -> int:
        return int((self.status().get("pruning") or {}).get("pruned_to", 0))


def client_of(*validators: Validator) -> Client:
    keys = ",".join(f"{it.url}={it.api_key}" for it in validators)
    return Client([it.url for it in validators], api_key=keys)


class Writer:
    """Creates and transfers assets, and remembers what the validators have acknowledged."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.key = SigningKey.generate()
        self.numbers = count()
        # The height of each transaction.
        self.committed: dict[str, int] = {}
        # The asset of each unspent output, by its transaction. The oldest is first.
        self.unspent: dict[str, str] = {}

    def creation(self) -> bytes:
        data, owner = {"number": next(self.numbers)}, self.key.public
        prepared = Prepared.create(data, None, [Share(owner, 1)], [owner])
        return prepared.sign(self.key).signed()

    def transfer(self, spent: str, asset: str) -> bytes:
        metadata, owner = {"number": next(self.numbers)}, self.key.public
        output = Unspent(OutputReference(spent, 0), owner, 1)
        prepared = Prepared.transfer(asset, metadata, [output], [Share(owner, 1)])
        return prepared.sign(self.key).signed()

    def write(self, creations: int, transfers: int) -> None:
        spent = list(self.unspent.items())[:transfers]
        batch = [self.transfer(*it) for it in spent]
        batch += [self.creation() for _ in range(creations)]
        until("a batch is committed", lambda: self._commit(batch))
        ids = [Parsed.read(it).id for it in batch]
        assets = [self.unspent.pop(it) for it, _ in spent] + ids[len(spent) :]
        self.unspent.update(zip(ids, assets, strict=True))

    def _commit(self, batch: list[bytes]) -> bool:
        with suppress(Transient):
            reports: list[Any] = self.client.send_all(batch)
            for report in reports:
                assert report["status"] != "refused", report
                if report["status"] == "committed":
                    self.committed.setdefault(report["id"], report["height"])
            return all(it["status"] == "committed" for it in reports)
        return False

    def wait_for_more(self) -> None:
        least = len(self.committed) + 20
        until("the writes go on", lambda: len(self.committed) >= least)

    @contextmanager
    def writing(self) -> Iterator[None]:
        has_ended = Event()

        def repeat() -> None:
            while not has_ended.wait(0.2):
                self.write(creations=1, transfers=4)

        with ThreadPoolExecutor(1) as pool:
            writes = pool.submit(repeat)
            try:
                yield
            finally:
                has_ended.set()
            writes.result()


def found(
    stack: ExitStack, folder: Path, released: str, store: str, port: int
) -> list[Validator]:
    """Starts four validators of the released program. The last one prunes."""
    flags = [f"--data-dir={folder}/dev", f"--base-port={port}"]
    if store == "tikv":
        up = ("up", f"{folder}/tikv", "--stores", "1", "--base-port", str(port + 100))
        tikv = Process(stack, folder / "tikv.log", TIKV_DEV, *up)
        until("TiKV is ready", lambda: tikv.has_said("ready pd="))
        flags += ["--order=tikv", "--store=tikv", f"--pd=127.0.0.1:{port + 100}"]
    dev = Process(stack, folder / "dev.log", released, "dev", *flags)
    until("the federation is ready", lambda: dev.has_said("\nready\n"))
    dev.stop()
    homes = sorted(folder.glob("dev/validator-?"))
    validators = [Validator(stack, it, port + 10 * at) for at, it in enumerate(homes)]
    config = validators[-1].config
    config.write_text("retention = { age = '1s' }\n" + config.read_text())
    for validator in validators:
        # The indexes exceed this cache.
        config = validator.config
        config.write_text(
            config.read_text().replace("[tikv]\n", "[tikv]\ncache_mib = 1\n")
        )
        validator.start(released)
    wait_until_all_vote(validators)
    assert validators[0].status()["protocol"] == PROTOCOL
    return validators


def wait_until_all_vote(validators: list[Validator]) -> None:
    until("all vote", lambda: all(it.sees_all_vote() for it in validators))


def fill(writer: Writer) -> tuple[dict[str, bytes], str]:
    """Returns transactions that must stay refused, by their code, and an erased asset."""
    client, issuer = writer.client, SigningKey.generate()
    client.declare_class({"name": "coin", "unique": ["name"]}, issuer)
    client.declare_class({"name": "order", "erasure": {"by": ["issuer"]}}, issuer)
    coin = Create({"name": "first"}, class_="coin")
    second_coin = client.prepare_create(coin, issuer.public).sign(issuer).signed()
    client.create(coin, issuer)
    erased = client.create(Create({"buyer": ERASED}, class_="order"), issuer).asset
    client.erase(Erase(assets=[erased]), issuer)
    writer.write(creations=100, transfers=0)
    double_spend = writer.transfer(*next(iter(writer.unspent.items())))
    for _ in range(15):
        writer.write(creations=30, transfers=70)
    return {"DOUBLE_SPEND": double_spend, "CLASS_UNIQUE": second_coin}, erased


def check(
    validator: Validator, writer: Writer, refused: dict[str, bytes], erased: str
) -> None:
    last = max(writer.committed.values())
    until("it has all blocks", lambda: validator.status()["height"] >= last)
    ids = list(writer.committed)
    for some in (ids[at : at + LOOKUP_IDS] for at in range(0, len(ids), LOOKUP_IDS)):
        located = validator.ask("lookups", {"ids": some})["ids"]
        heights = [it and it["height"] for it in located]
        assert heights == [writer.committed[it] for it in some], validator.url
    # One transaction of each block is read.
    for height, id in {height: id for id, height in writer.committed.items()}.items():
        report = validator.ask(f"transactions/{id}")
        if report.get("code") == "PRUNED":
            assert height <= validator.pruned_to(), (id, height, report)
        else:
            assert (report["status"], report["height"]) == ("committed", height), report
            assert report["transaction"]["id"] == id, report
    with client_of(validator) as client:
        outputs = client.outputs(public_key=writer.key.public, spent=False)
        unspent = {it["transaction_id"]: it["asset_id"] for it in outputs}
        assert unspent == writer.unspent, unspent.items() ^ writer.unspent.items()
        for code, transaction in refused.items():
            reports: list[Any] = client.send_all([transaction])
            assert reports[0]["reason"]["code"] == code, reports
    report = validator.ask(f"transactions/{erased}")
    assert report.get("code") == "PRUNED" or report["erased"], report
    assert ERASED not in json.dumps(report), report


def check_signatures(validator: Validator, trust: Trust) -> None:
    """It takes a write, and gets the signatures of a quorum for a receipt and a certified read."""
    with client_of(validator) as client:
        creation = Create({"through": validator.home.name})
        asset = client.create(creation, SigningKey.generate()).asset
        client.verify(asset, trust)
        client.certified(f"assets/{asset}", trust, max_age_ms=PATIENCE_S * 1000)


def upgrade_protocol(validators: list[Validator], program: str) -> None:
    for validator in validators:
        key = validator.home.parent / f"members/{validator.home.name}.key"
        flags = (f"--key={key}", f"--url={validator.url}")
        subprocess.run(
            [program, "federation", "upgrade", *flags],
            env=os.environ | {"CAIRN_API_KEY": validator.api_key},
            check=True,
        )
    until(
        "all have the next protocol",
        lambda: all(it.status().get("protocol") == PROTOCOL + 1 for it in validators),
    )


def upgrade(
    stack: ExitStack, folder: Path, store: str, arguments: argparse.Namespace
) -> None:
    released, new = str(arguments.released), str(arguments.new)
    validators = found(stack, folder, released, store, arguments.base_port)
    writer = Writer(stack.enter_context(client_of(*validators)))
    trust = Trust.read(folder / "dev/genesis.json")
    refused, erased = fill(writer)
    filled = max(writer.committed.values())
    with writer.writing():
        until("the last one prunes", lambda: validators[-1].pruned_to() >= filled)
        # The pruned one is second, so that it votes with both programs.
        for turn, validator in enumerate(validators[at] for at in (0, 3, 1, 2)):
            print(f"{store}: upgrades {validator.home.name}")
            # Two of them leave the files of a crash.
            validator.process.kill() if turn % 2 else validator.process.stop()
            writer.wait_for_more()
            for other in set(validators) - {validator}:
                check_signatures(other, trust)
            validator.close_api()
            validator.start(new)
            wait_until_all_vote(validators)
            assert httpx.get(f"{validator.url}/api/v2/assets").status_code == 401
            # A validator that had lost its state would join from a snapshot, and hide the loss.
            for log in validator.home.glob("start-*.log"):
                for alarm in ("STORE_ROLL", "lost its state", "is damaged"):
                    assert alarm not in log.read_text(), (log, alarm)
        upgrade_protocol(validators, new)
        writer.wait_for_more()
    for _ in range(KEPT_BLOCKS):
        writer.write(creations=1, transfers=4)
    for validator in validators:
        check(validator, writer, refused, erased)
        assert validator.metric("cairn_store_damaged_rows_total") == 0
        assert not (validator.data / "evidence.jsonl").exists()
    wait_until_all_vote(validators)
    print(f"{store}: all four have the {len(writer.committed)} transactions, and vote")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("released", type=os.path.abspath)
    parser.add_argument("new", type=os.path.abspath)
    parser.add_argument("--base-port", type=int, default=13184)
    parser.add_argument("--store", choices=["embedded", "tikv"])
    arguments = parser.parse_args()
    for name in [it for it in os.environ if it.startswith("CAIRN_")]:
        del os.environ[name]
    os.environ["no_proxy"] = "127.0.0.1"
    for store in [arguments.store] if arguments.store else ["embedded", "tikv"]:
        with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
            try:
                upgrade(stack, Path(folder), store, arguments)
            except BaseException:
                logs = [*Path(folder).glob("*.log"), *Path(folder).glob("dev/*/*.log")]
                for log in sorted(logs):
                    print(f"{log}:", *log.read_text().splitlines()[-8:], sep="\n  ")
                raise


if __name__ == "__main__":
    main()
