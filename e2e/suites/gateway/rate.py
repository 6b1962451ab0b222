"""Measures what applications get through one gateway: payments of many payers and of one, lists, recalls and updates.

Usage: rate.sh PATH/TO/cairn [--help]
"""

import argparse
import json
import os
import statistics
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import astuple, dataclass, fields
from pathlib import Path

import workloads
from gateways import BASE_PORT, CAIRN, Caller, Ledger, Process, Replica, configure, run, wait_until_ready
from loads import LOADS, Prepared

ACCESS = """
[api.keys]
file = "api-keys.toml"

[[grants]]
key = "shop"
accounts = ["*"]
actions = ["*"]
"""


@dataclass
class Window:
    per_second: float
    per_block: float
    # To the validators, for 100 items.
    requests: float
    # Processor time for an item.
    gateway_us: float
    validator_us: float
    callers_us: float


def processor_seconds(process: Process) -> float:
    stat = Path(f"/proc/{process.child.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK")


def wait_until_idle(processes: list[Process]) -> None:
    """The indexes follow the blocks, and their work belongs to the window that has caused it."""
    used = -1.0
    while (now := sum(map(processor_seconds, processes))) > used + 0.01 * len(processes):
        used = now
        time.sleep(0.25)


class Side:
    """The validators and the gateway of one program."""

    def __init__(self, stack: ExitStack, cairn: str, port: int, validators: int) -> None:
        self.ledger = Ledger(stack, port, validators, cairn)
        config = configure(stack, ACCESS)
        key = json.loads(run("key", "api", "--name", "shop", "--output", "json").stdout)
        config.with_name("api-keys.toml").write_text(key["line"])
        self.gateway = Replica(stack, config, port + 50, self.ledger.urls, cairn)
        self.api = Caller(self.gateway.port, key["key"])
        wait_until_ready(self.gateway.port + 1)

    def measure(self, load: Callable[[Caller], Prepared], seconds: float) -> Window:
        processes = [self.gateway, *self.ledger.validators]
        prepared = load(self.api)
        wait_until_idle(processes)
        before = [processor_seconds(it) for it in processes]
        own_before = time.process_time()
        done: list[int] = []
        cost = workloads.cost_of(self.ledger, lambda: done.append(prepared.run(seconds)))
        own = time.process_time() - own_before
        wait_until_idle(processes)
        used = [processor_seconds(it) - earlier for it, earlier in zip(processes, before, strict=True)]
        [items] = done
        prepared.check(items)
        wait_until_idle(processes)
        return Window(
            per_second=items / cost.seconds,
            per_block=items / cost.blocks,
            requests=100 * cost.requests / items,
            gateway_us=1e6 * used[0] / items,
            validator_us=1e6 * statistics.mean(used[1:]) / items,
            callers_us=1e6 * own / items,
        )


def print_medians(name: str, windows: list[Window], others: list[Window] | None = None) -> None:
    medians = [statistics.median(column) for column in zip(*map(astuple, windows), strict=True)]
    ratios = sorted(own.per_second / other.per_second for own, other in zip(windows, others or [], strict=False))
    ratio = f"{statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})" if ratios else ""
    print(f"{name:<18}", *(f"{it:>12.1f}" for it in medians), ratio, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--loads", nargs="+", choices=LOADS, default=list(LOADS))
    parser.add_argument("--against", help="another `cairn`, which is measured in turns on 60 further ports")
    parser.add_argument("--validators", type=int, default=4, help="at most 5")
    parser.add_argument("--seconds", type=float, default=5, help="length of a window of payments")
    parser.add_argument("--rounds", type=int, default=3, help="windows of each load")
    flags = parser.parse_args()
    programs = [CAIRN, flags.against] if flags.against else [CAIRN]
    print(f"{'load':<18}", *(f"{it.name:>12}" for it in fields(Window)), "ratio" if flags.against else "")
    for name in flags.loads:
        with ExitStack() as stack:
            sides = [Side(stack, it, BASE_PORT + 60 * at, flags.validators) for at, it in enumerate(programs)]
            rounds = [[it.measure(LOADS[name], flags.seconds) for it in sides] for _ in range(flags.rounds)]
            own, *others = map(list, zip(*rounds, strict=True))
            print_medians(name, own, *others)
            for windows in others:
                print_medians("  the other", windows)
            print(f"  the gateway had at most {sides[0].gateway.peak_mebibytes()} MiB")


if __name__ == "__main__":
    main()
