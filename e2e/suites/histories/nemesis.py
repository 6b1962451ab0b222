"""The faults. Each lasts for a number of operations, so a slow machine only takes longer."""

import os
import random
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from gateways import Process, request, wait_until_ready
from waiting import until

from recording import Operation
from workload import ASSETS, QUIET_ASSET, QUIET_RECORD, READ_ROUTES, Client, World

# The writes that succeed during a fault that leaves a quorum, and again after each fault.
WRITES = 8
# The attempts that fail during a fault that leaves no quorum.
FAILURES = 12


class Nemesis:
    def __init__(self, world: World, client: Client, seed: int) -> None:
        self.world, self.client, self.random = world, client, random.Random(seed)
        self.validators = world.ledger.validators
        self.faults: list[Callable[[], None]] = [
            self.kill_validator,
            self.pause_validator,
            self.restore_volume,
            self.lose_volume,
            self.kill_gateway,
            self.pause_gateway,
            self.pause_quorum,
            self.kill_all_validators,
        ]

    def run_round(self) -> None:
        for fault in self.random.sample(self.faults, len(self.faults)):
            began = time.monotonic()
            fault()
            self._wait_until_healthy()
            self._wait_for_writes()
            print(f"{fault.__name__}: {time.monotonic() - began:.0f} s")

    def kill_validator(self) -> None:
        with killed(self.random.choice(self.validators)):
            self._wait_for_writes()

    def pause_validator(self) -> None:
        with paused(self.random.choice(self.validators)):
            self._wait_for_writes()

    def restore_volume(self) -> None:
        """Puts back a snapshot of a running validator's disk, which lacks later blocks and votes."""
        at = self.random.randrange(len(self.validators))
        volume = self._volume(at)
        snapshot = volume.with_name("snapshot")
        with paused(self.validators[at]):
            subprocess.run(["cp", "-a", "--sparse=always", volume, snapshot], check=True)
        self._wait_for_writes()
        self._wait_until_caught_up(self.world.ledger.ports[at])
        with killed(self.validators[at]):
            shutil.rmtree(volume)
            snapshot.rename(volume)

    def lose_volume(self) -> None:
        at = self.random.randrange(len(self.validators))
        with killed(self.validators[at]):
            shutil.rmtree(self._volume(at))

    def kill_gateway(self) -> None:
        with killed(self.random.choice(self.world.gateways)):
            self._wait_for_writes()

    def pause_gateway(self) -> None:
        """Two payments time out, and the key of one is closed. The gateway finds them in its socket when it goes on."""
        gateway = self.random.choice(self.world.gateways)
        with paused(gateway):
            self.client.transfer(
                self.random.choice(ASSETS), "ann", "bob", 10_000, "gateway", gateway.port, repeats=False
            )
            self.client.give_up_transfer(self.random.choice(ASSETS), "ann", "bob", 10_001, gateway.port)
            self._wait_for_writes()

    def pause_quorum(self) -> None:
        with paused(*self.random.sample(self.validators, 2)):
            self._wait_for_failures()

    def kill_all_validators(self) -> None:
        with killed(*self.validators):
            self._wait_for_failures()

    def provoke_stale_reads(self) -> None:
        """Reads by each route from a validator that has missed writes, and whose peers cannot answer.

        The first gateway asks that validator first, and is paused meanwhile, so that it learns nothing either.
        """
        world, client = self.world, self.client
        behind, *others = self.validators
        port, gateway = world.ledger.ports[0], world.gateways[0]
        self._wait_until_caught_up(port)
        with ExitStack() as pauses:
            with paused(gateway):
                with killed(behind):
                    client.update(QUIET_RECORD, 1, world.gateways[1].port)
                    client.transfer(QUIET_ASSET, "ann", "bob", 1, "validator", world.ledger.ports[1])
                    pauses.enter_context(paused(*others))
                until("the validator shows the record", lambda: client.read_record(QUIET_RECORD, "plain", port))
                until("the validator shows the balance", lambda: client.read_balance(QUIET_ASSET, "bob", "plain", port))
            for route in READ_ROUTES:
                server = gateway.port if route == "gateway" else port
                client.read_record(QUIET_RECORD, route, server)
                client.read_balance(QUIET_ASSET, "bob", route, server)
        self._wait_until_healthy()

    def _volume(self, at: int) -> Path:
        return self.world.ledger.folder / f"validator-{at}/data"

    def _wait_until_caught_up(self, port: int) -> None:
        path = f"/api/v2/status?min_height={self.world.history.height}"
        until(f"the validator on port {port} has all writes so far", lambda: request(port, "GET", path).status == 200)

    def _wait_until_healthy(self) -> None:
        for port in self.world.ledger.ports:
            wait_until_ready(port + 2)
            until(f"the validator on port {port} votes", partial(is_voting, port + 2))
        for gateway in self.world.gateways:
            wait_until_ready(gateway.port + 1)

    def _wait_for_writes(self) -> None:
        now = time.monotonic_ns()

        def is_new_write(operation: Operation) -> bool:
            return operation.call > now and not operation.is_read and operation.has_succeeded

        until(f"{WRITES} writes succeed", lambda: len(self.world.history.select(is_new_write)) >= WRITES)

    def _wait_for_failures(self) -> None:
        wanted = self.world.history.count_failures() + FAILURES
        until(f"{FAILURES} attempts fail", lambda: self.world.history.count_failures() >= wanted)


def is_voting(admin_port: int) -> bool:
    return bool(request(admin_port, "GET", "/status").json.get("voting"))


@contextmanager
def killed(*processes: Process) -> Iterator[None]:
    for process in processes:
        process.child.kill()
    for process in processes:
        assert process.child.wait() == -signal.SIGKILL, f"the process of {process.log} had ended by itself"
    yield
    for process in processes:
        process.start()


@contextmanager
def paused(*processes: Process) -> Iterator[None]:
    for process in processes:
        process.child.send_signal(signal.SIGSTOP)
    for process in processes:
        state = os.waitid(os.P_PID, process.child.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        assert state and state.si_code == os.CLD_STOPPED, f"the process of {process.log} had ended by itself"
    try:
        yield
    finally:
        for process in processes:
            process.child.send_signal(signal.SIGCONT)
