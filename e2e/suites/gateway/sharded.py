"""A ledger with shards, and gateways for it."""

import json
from contextlib import ExitStack
from pathlib import Path

from gateways import Json, Process, Replica, run, scratch, wait_until_ready


class ShardedLedger:
    """Shards of one validator each, with their APIs on `port`, `port + 100`, and so on."""

    def __init__(self, stack: ExitStack, port: int, shards: int = 2) -> None:
        self.folder = scratch(stack)
        flags = [f"--data-dir={self.folder}", f"--base-port={port}", f"--shards={shards}", "--validators=1"]
        founder = Process(stack, self.folder / "dev.log", "dev", *flags)
        founder.wait_for("\nready\n")
        founder.stop()
        self.ports = [port + 100 * at for at in range(shards)]
        homes = [self.folder / (f"shard-{at}" if at else "") / "validator-0" for at in range(shards)]
        self.validators = [Process(stack, it / "node.log", "node", f"--config={it}/cairn.toml") for it in homes]
        self.list = self.folder / "shards.json"
        for it in self.ports:
            wait_until_ready(it + 2)

    def command(self, *arguments: object) -> Json:
        """What the command prints with the list of shards."""
        ended = run(*arguments, f"--shards={self.list}", "--output=json")
        assert ended.returncode == 0, ended.stderr
        return json.loads(ended.stdout)


class ShardedReplica(Replica):
    """A gateway for all shards on `port`, with its admin port after it."""

    def __init__(self, stack: ExitStack, config: Path, port: int, shards: Path) -> None:
        flags = [f"--listen=127.0.0.1:{port}", f"--admin=127.0.0.1:{port + 1}", f"--shards={shards}"]
        Process.__init__(self, stack, config.with_name(f"{port}.log"), "gateway", f"--config={config}", *flags)
        self.port = port
        self.wait_for("the gateway listens")
