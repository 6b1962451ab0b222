"""Starts the ledgers of the scenarios, and reads their state past the client that is tested."""

import json
import os
import select
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext
from pathlib import Path
from threading import Event
from typing import Any
from urllib.error import HTTPError
from urllib.request import urlopen

import s3_server
from cairn_client import voucher_id
from waiting import until

# The flags of `cairn dev` for each kind of ledger.
KINDS = {
    "federation": "--validators=4",
    "pruning": "--validators=1",
    "shards": "--validators=1 --shards=3",
    "old": "--validators=4",
    "history": "--validators=1",
    "tikv": "--validators=1 --order=tikv --store=tikv",
}
# A scenario runs on these, unless it names its own.
USUAL_KINDS = ("federation", "pruning", "shards", "history")
# The kind `old` continues this ledger of protocol 5.
OLD_ARCHIVE = Path(__file__).resolve().parents[2] / "node/tests/released/23286790.tar.gz"
BACKUP_PAUSE_S = 3
KEPT_BLOCKS = 16


def get(port: int, path: str) -> Any:
    """The JSON of an answer with any status."""
    try:
        with urlopen(f"http://127.0.0.1:{port}/api/v2/{path}") as response:
            return json.load(response)
    except HTTPError as error:
        return json.load(error)


def current_height(port: int) -> int:
    """A busy validator may not hear from a quorum in time."""
    status: dict[str, int] = {}

    def is_current() -> bool:
        status.update(get(port, "status?current=true"))
        return "height" in status

    until("the validator is current", is_current)
    return status["height"]


def first_port(kind: str, start: int) -> int:
    """Each chain has a hundred ports."""
    before = list(KINDS)[: list(KINDS).index(kind)]
    return start + sum(300 if it.startswith("shards") else 100 for it in before)


class Ledger:
    def __init__(self, kind: str, cairn: str, folder: Path, port: int) -> None:
        self.kind, self.cairn, self.folder = kind, cairn, folder
        self.has_shards = kind.startswith("shards")
        self.ports = [port + 10 * at for at in range(4 if kind in ("federation", "old") else 1)]
        self.s3_port = port + 9
        self.backup = "s3://backups/history" if kind == "history" else f"{folder}/backup"
        self.killed: list[int] = []
        self.restarted = ExitStack()
        self.environment = s3_server.environment(self.s3_port)

    @contextmanager
    def running(self) -> Iterator[None]:
        if self.kind == "old":
            subprocess.run(["tar", "-xzf", OLD_ARCHIVE, "-C", self.folder.parent, "d", "backup"], check=True)
            self.folder.with_name("d").rename(self.folder)
        with self._process(
            "dev", f"--data-dir={self.folder}", f"--base-port={self.ports[0]}", *KINDS[self.kind].split()
        ) as log:
            until("the ledger is ready", lambda: "ready" in log.read_text().splitlines())
            if self.has_shards:
                listed = json.loads((self.folder / "shards.json").read_text())["shards"]
                self.ports = [int(it["urls"][0].rsplit(":", 1)[1]) for it in listed]
            if self.kind not in ("pruning", "history"):
                with self.restarted:
                    yield
                return
        config = self.folder / "validator-0/cairn.toml"
        reads_backup = self.kind == "history"
        history = "backup" if reads_backup else "none"
        retention = f"retention = {{ size = '1 KB', backup = '{self.backup}', history = '{history}' }}\n"
        config.write_text(retention + config.read_text())
        bucket = s3_server.serving(self.folder.with_name("s3"), self.s3_port) if reads_backup else nullcontext()
        with bucket, self._process("node", f"--config={config}"):
            until("the validator is ready", lambda: "height" in get(self.ports[0], "status?current=true"))
            with self._backing_up() if reads_backup else nullcontext():
                yield

    def read(self, path: str) -> list[Any]:
        """The answer of each chain, with all blocks that it has decided."""
        ports = self.ports if self.has_shards else self.ports[:1]
        return [get(it, f"{path}{'&' if '?' in path else '?'}min_height={current_height(it)}") for it in ports]

    def balance(self, owner: str, asset: str) -> int:
        ids = [asset, *(voucher_id(get(it, "status")["chain_id"], asset) for it in self.ports if self.has_shards)]
        rows = (
            row for page in self.read(f"outputs?public_key={owner}&spent=false&limit=1000") for row in page["items"]
        )
        return sum(int(it["amount"]) for it in rows if it["asset_id"] in ids and it["public_keys"] == [owner])

    def kill(self, port: int) -> None:
        """Kill the validator of a federation that has this port."""
        self.killed.append(port)
        process = os.pidfd_open(int((self._home(port) / "pid").read_text()))
        signal.pidfd_send_signal(process, signal.SIGKILL)
        # Until it has ended, it holds the lock of its data directory, and a restart is refused.
        select.select([process], [], [])
        os.close(process)

    def restart_killed(self) -> None:
        while self.killed:
            self._restart(self.killed.pop())

    def prune(self, key: Path) -> None:
        """Drop all blocks so far. Nothing else makes the backup that allows it."""
        [port] = self.ports
        height = get(port, "status")["height"]
        for _ in range(KEPT_BLOCKS + 1):
            self._run(f"asset create --data={{}} --key={key} --url=http://127.0.0.1:{port}")
        self._back_up()
        until("the blocks are pruned", lambda: get(port, f"blocks/{height}").get("code") == "PRUNED")

    def upgrade(self) -> None:
        """Three of the four members vote for the newest protocol."""
        port = self.ports[0]
        before = get(port, "status")["protocol"]
        for at in range(3):
            key = self.folder / f"members/validator-{at}.key"
            self._run(f"federation upgrade --key={key} --url=http://127.0.0.1:{port}")
        until("the ledger is upgraded", lambda: get(port, "status")["protocol"] > before)

    def replace(self, key: Path, successor: Path) -> None:
        where = f"--shards={self.folder}/shards.json" if self.has_shards else f"--url=http://127.0.0.1:{self.ports[0]}"
        self._run(f"key replace --key={key} --successor={successor} {where}")

    def _home(self, port: int) -> Path:
        return self.folder / f"validator-{self.ports.index(port)}"

    def _restart(self, port: int) -> None:
        self.restarted.enter_context(self._process("node", f"--config={self._home(port)}/cairn.toml"))
        until("the validator is ready", lambda: "height" in get(port, "status?current=true"))

    def _run(self, line: str) -> None:
        ran = subprocess.run([self.cairn, *line.split()], capture_output=True, env=self.environment, check=False)
        assert ran.returncode == 0, ran.stderr

    def _back_up(self) -> None:
        self._run(f"backup create --to={self.backup} --admin=127.0.0.1:{self.ports[0] + 2}")
        self._run(f"backup verify {self.backup} --genesis={self.folder}/genesis.json")

    @contextmanager
    def _backing_up(self) -> Iterator[None]:
        """Makes backups all the time, so that the validator drops blocks while the scenarios run."""
        has_ended = Event()

        def repeat() -> None:
            while not has_ended.wait(BACKUP_PAUSE_S):
                self._back_up()

        with ThreadPoolExecutor(1) as pool:
            backups = pool.submit(repeat)
            try:
                yield
            finally:
                has_ended.set()
            backups.result()

    @contextmanager
    def _process(self, *arguments: str) -> Iterator[Path]:
        log = self.folder.with_suffix(".log")
        command = [self.cairn, *arguments]
        with (
            log.open("w") as file,
            subprocess.Popen(command, stdout=file, stderr=file, env=self.environment) as process,
        ):
            try:
                yield log
            except TimeoutError:
                print(log.read_text())
                raise
            finally:
                process.terminate()
