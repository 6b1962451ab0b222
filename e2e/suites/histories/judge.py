"""Records a history under faults, and compares Porcupine's verdicts with the promises of the manual.

Usage: judge.py FOLDER, which has the checker. It gets the histories, the logs, and pictures of violations.
"""

import json
import os
import random
import shutil
import signal
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from waiting import until

from nemesis import Nemesis
from recording import History, Operation, save
from workload import ACCOUNTS, ASSETS, QUIET_ASSET, QUIET_RECORD, READ_ROUTES, RECORDS, Client, World

SEED = int(os.environ.get("SEED", random.randrange(10**6)))
ROUNDS = int(os.environ.get("ROUNDS", "1"))
CLIENTS = 10
# The clients go on until so many operations of each kind have succeeded, an update has met a conflict, and
# closings have found both a paid key and an unused one.
SUCCESSES_MIN = 30
KINDS = [
    *(("read", route) for route in READ_ROUTES),
    ("update", "gateway"),
    ("transfer", "gateway"),
    ("transfer", "validator"),
]


def record(history: History, results: Path) -> None:
    with ExitStack() as stack:
        stack.callback(lambda: save(results / "all.jsonl", history.operations))
        world = World(stack, history)
        stack.callback(keep_logs, world, results)
        own_client, *clients = [Client(world, number, SEED) for number in range(CLIENTS + 1)]
        nemesis = Nemesis(world, own_client, SEED)
        nemesis.provoke_stale_reads()
        with ThreadPoolExecutor(CLIENTS) as pool:
            runs = [pool.submit(client.run) for client in clients]
            try:
                for _ in range(ROUNDS):
                    nemesis.run_round()
                until("enough operations have succeeded", lambda: has_enough(history))
            finally:
                for client in clients:
                    client.stopping.set()
                for run in runs:
                    run.result()
        read_final_state(world, own_client)


def has_enough(history: History) -> bool:
    successes = count_successes(history)
    has_conflict = bool(history.select(lambda operation: operation.is_conflict))
    closings = history.select(lambda operation: operation.name == "close" and operation.has_succeeded)
    has_both_ends = len({"closed" in (closing.output or {}) for closing in closings}) == 2
    return has_conflict and has_both_ends and all(successes[kind] >= SUCCESSES_MIN for kind in KINDS)


def count_successes(history: History) -> Counter[tuple[str, str]]:
    succeeded = history.select(lambda operation: operation.has_succeeded)
    return Counter((operation.name, operation.route) for operation in succeeded)


def read_final_state(world: World, client: Client) -> None:
    """A write that any validator has lost shows here at the latest."""

    def read_all(port: int) -> bool:
        records = [client.read_record(record, "current", port) for record in (*RECORDS, QUIET_RECORD)]
        assets = (*ASSETS, QUIET_ASSET)
        balances = [client.read_balance(asset, account, "current", port) for asset in assets for account in ACCOUNTS]
        return all(records + balances)

    until("each validator has shown all objects", lambda: all(map(read_all, world.ledger.ports)))


def keep_logs(world: World, results: Path) -> None:
    for at, validator in enumerate(world.ledger.validators):
        shutil.copy(validator.log, results / f"validator-{at}.log")
    for at, gateway in enumerate(world.gateways):
        shutil.copy(gateway.log, results / f"gateway-{at}.log")


def with_reads(*routes: str, conflicts: bool) -> Callable[[Operation], bool]:
    """Selects all writes that may have had an effect, and the answered reads of these routes."""

    def is_wanted(operation: Operation) -> bool:
        if operation.is_read:
            return operation.has_succeeded and operation.route in routes
        return conflicts or not operation.is_conflict

    return is_wanted


def check(results: Path, name: str, operations: list[Operation]) -> dict[str, str]:
    path = results / f"{name}.jsonl"
    save(path, operations)
    verdicts: dict[str, str] = json.loads(subprocess.check_output([results / "checker", path]))
    shown = {name: verdict for name, verdict in verdicts.items() if verdict != "Ok" or not name.startswith("key-")}
    print(f"{name}: {len(operations)} operations, {shown}, and {len(verdicts) - len(shown)} keys are Ok")
    return verdicts


def judge(history: History, results: Path) -> None:
    for (name, route), count in sorted(count_successes(history).items()):
        print(f"{name} by {route}: {count} succeeded")
    unknown = history.select(lambda operation: not operation.is_read and operation.output is None)
    repeated = history.select(lambda operation: operation.has_succeeded and bool(operation.failures))
    conflicts = history.select(lambda operation: operation.is_conflict)
    print(f"writes: {len(unknown)} unknown, {len(repeated)} repeated, {len(conflicts)} conflicts")
    assert unknown, "no write has an unknown outcome"

    promises = {
        # A gateway's read "sees every write that any replica has answered", and `current=true` gives "everything
        # committed so far".
        "current": with_reads("gateway", "current", conflicts=True),
        # `min_height` shows only the blocks whose height the clients have passed on. A conflict names no height.
        "min_height": with_reads("min_height", conflicts=False),
    }
    for name, is_wanted in promises.items():
        verdicts = check(results, name, history.select(is_wanted))
        assert set(verdicts.values()) == {"Ok"}, f"the history `{name}` is not linearizable"
    # Plain reads promise nothing. The writes are those that have just passed, so only a read can be the cause.
    verdicts = check(results, "plain", history.select(with_reads("plain", conflicts=False)))
    assert verdicts[QUIET_RECORD] == verdicts[QUIET_ASSET] == "Illegal", "the checker has missed a stale plain read"


def main(results: Path) -> None:
    print(f"SEED={SEED}; histories and logs are kept in {results}")
    # A run that is ended from outside stops its servers, and keeps its history.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    history = History()
    record(history, results)
    judge(history, results)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
