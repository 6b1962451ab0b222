"""Measures what a gateway's feed of movements costs, in processor time, disk and memory.

Usage: CAIRN=PATH/TO/cairn PYTHONPATH=../backup python3 feed_cost.py ACCOUNTS PAYMENTS

One account makes so many payments to each of the others, whose number is a multiple of 100.
"""

import json
import sys
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from gateways import BASE_PORT, Caller, Json, Ledger, Replica, configure, request
from rate import processor_seconds

REPEATS = 20


def get(port: int, path: str) -> Json:
    while (answer := request(port, "GET", f"/v1/{path}")).problem[1] == "INDEX_BEHIND":
        pass
    assert answer.status == 200, answer.text
    return answer.json


def all_sums(port: int) -> None:
    path = "movements/sums?account=bank&limit=100"
    page = get(port, path)
    while "next" in page:
        page = get(port, f"{path}&cursor={page['next']}")


def measure(stack: ExitStack, accounts: int, payments: int) -> dict[str, object]:
    ledger, config = Ledger(stack, BASE_PORT, 1), configure(stack)
    replica = Replica(stack, config, BASE_PORT + 10, ledger.urls)
    api = Caller(replica.port)
    asset = api.create("bank", str(accounts * payments))
    for number in range(payments):
        for first in range(0, accounts, 100):
            payment = {"asset": asset, "from": "bank", "amount": "1", "metadata": {"reference": f"{number}-{first}"}}
            transfers = [payment | {"to": f"customers:{at}"} for at in range(first, first + 100)]
            api.post("writes", {"atomic": True, "writes": [{"transfer": it} for it in transfers]})

    def restart() -> None:
        replica.stop()
        replica.start()
        replica.wait_for("the gateway listens")

    def cost(work: Callable[[], object], repeats: int = 1) -> list[float]:
        """Milliseconds of the gateway, and of the validator."""
        processes = replica, ledger.validators[0]
        before = [processor_seconds(it) for it in processes]
        for _ in range(repeats):
            work()
        return [
            round((processor_seconds(it) - old) * 1000 / repeats) for it, old in zip(processes, before, strict=True)
        ]

    def page(path: str) -> Callable[[], object]:
        return partial(get, replica.port, path)

    restart()
    figures: dict[str, object] = {"movements": 2 * payments * accounts + 1, "idle MiB": replica.peak_mebibytes()}
    figures["build ms"] = cost(page("movements?cursor=now"))
    figures["peak MiB"] = replica.peak_mebibytes()
    restart()
    figures["restart ms"] = cost(page("movements?cursor=now"))
    sizes = {it: it.stat().st_blocks * 512 for it in config.parent.glob("*.index/**/*") if it.is_file()}
    figures["journal bytes"] = sum(size for it, size in sizes.items() if it.suffix == ".jnl")
    figures["other bytes"] = sum(size for it, size in sizes.items() if it.suffix != ".jnl")
    for path in "movements?prefix=customers:", "movements?cursor=now", "movements/sums?account=bank&limit=100":
        page(path)()
        figures[f"{path} ms"] = cost(page(path), REPEATS)
    figures["all pages of sums ms"] = cost(partial(all_sums, replica.port))
    return figures


if __name__ == "__main__":
    with ExitStack() as resources:
        print(json.dumps(measure(resources, *map(int, sys.argv[1:])), indent=1))
