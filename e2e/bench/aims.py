#!/usr/bin/env python3
"""Prints the table of aims from the raw data that aims.sh has written into a folder.

A row has one value for each round, and is left out if the folder has no data for it."""

import argparse
import json
import statistics
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

AT_MOST, AT_LEAST = "at most", "at least"

Record = dict[str, Any]
Figure = Callable[[Record], float]
Aim = tuple[str, float] | None


def lines(folder: Path, part: str) -> list[Record]:
    path = folder / f"{part}.jsonl"
    return (
        [json.loads(line) for line in path.read_text().splitlines()]
        if path.exists()
        else []
    )


class Series:
    """The windows of one workload, size of requests and load."""

    def __init__(
        self,
        raw: list[Record],
        workload: str,
        per_request: int = 100,
        offered: float | None = None,
    ) -> None:
        wanted = (workload, per_request, offered)
        self.lines = [
            it
            for it in raw
            if "window" in it
            and (it["workload"], it["per_request"], it["offered"]) == wanted
        ]

    def of(self, role: str) -> list[Record]:
        return [it for it in self.lines if it["role"] == role]

    def values(self, figure: Figure, role: str = "program") -> list[float]:
        return [figure(it["window"]) for it in self.of(role)]

    def ratios(self, figure: Figure) -> list[float]:
        """The last round may lack a program, if the run failed."""
        return [
            ours / other
            for ours, other in zip(
                self.values(figure), self.values(figure, "against"), strict=False
            )
        ]


def field(name: str) -> Figure:
    return lambda window: window[name]


def busiest(window: Record) -> float:
    return float(max(window["threads_us"].values()))


def kept(window: Record) -> float:
    return float(sum(window["kept_bytes"].values()))


def p99(window: Record) -> float:
    return float(window["latency"]["p99_ms"])


def rows(folder: Path) -> Iterator[tuple[str, list[float], Aim]]:
    """Name, values, and the aim if there is one."""
    defaults, best, one = (lines(folder, part) for part in ("defaults", "best", "one"))
    w1, w3, w7 = (
        Series(defaults, "W1"),
        Series(defaults, "W3"),
        Series(lines(folder, "payments"), "W7"),
    )
    time, rate = field("processor_us"), field("rate")
    for name, series, aim in [("W1", w1, 0.7), ("W3", w3, 0.7), ("W7", w7, 0.5)]:
        yield f"{name}: transactions a second", series.values(rate), None
        yield f"{name}: processor time, µs", series.values(time), None
        yield f"{name}: processor time ÷ released", series.ratios(time), (AT_MOST, aim)
    yield "W3: R1, defaults", w3.values(field("r1")), (AT_LEAST, 0.28)
    yield (
        "W3: R1, best settings",
        Series(best, "W3").values(field("r1")),
        (AT_LEAST, 0.30),
    )
    for per_request, words, aim in [
        (100, "100 a request", 4.5),
        (1, "one a request", 3.3),
    ]:
        peers = [
            it["per_second"]
            for it in lines(folder, "cometbft")
            if words in it.get("what", "")
        ]
        rates = Series(best, "W3", per_request).values(rate) if peers else []
        yield (
            f"W3: rate ÷ CometBFT, best settings, {words}",
            [it / max(peers) for it in rates],
            (AT_LEAST, aim),
        )
    for name, figure, aim in [
        ("kept", kept, 850),
        ("sent", field("sent_bytes"), 450),
        ("written", field("written_bytes"), 2200),
    ]:
        yield f"W3: bytes {name}", w3.values(figure), (AT_MOST, aim)
        yield f"W3: bytes {name}, released", w3.values(figure, "against"), None
    for name, series in [("W1", w1), ("W3", w3)]:
        yield (
            f"{name}: busiest thread ÷ released",
            series.ratios(busiest),
            (AT_MOST, 0.5),
        )
    for memory in lines(folder, "memory"):
        last = memory["memory"][-1]
        outputs = last["transactions"] * memory["outputs_each"]
        yield (
            f"MiB with {outputs:,} outputs, at rest",
            [last["resident_mib"]],
            (AT_MOST, 256),
        )
        yield f"MiB with {outputs:,} outputs, peak", [last["peak_mib"]], None
    yield (
        "W3: rate on TiKV ÷ released",
        Series(lines(folder, "tikv"), "W3").ratios(rate),
        (AT_LEAST, 1.5),
    )
    for at, name in enumerate(["after a restart", "second pass"]):
        reads = [it["afterwards"]["reads_us"][at] for it in w3.of("program")]
        yield (
            f"receipt ÷ read by id, {name}",
            [receipt / by_id for by_id, receipt in reads],
            (AT_MOST, 2),
        )
    yield (
        "W3, one a request: rate ÷ released",
        Series(one, "W3", 1).ratios(rate),
        (AT_LEAST, 1),
    )
    yield (
        "W3, one a request: p99 at half load ÷ released",
        Series(one, "W3", 1, 0.5).ratios(p99),
        (AT_MOST, 1),
    )
    for disk in lines(folder, "disk"):
        for size, name, disk_aim in [
            ("allocated", "disk", (AT_MOST, 0.25)),
            ("kept", "disk without zeros", None),
        ]:
            ours, other = (
                sum(disk[role][size].values()) for role in ("program", "against")
            )
            yield (
                f"{name} after {disk['transfers']:,} transfers ÷ released",
                [ours / other],
                disk_aim,
            )


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def judged(median: float, aim: Aim) -> str:
    if aim is None:
        return ""
    side, limit = aim
    is_met = median <= limit if side == AT_MOST else median >= limit
    return f"{side} {number(limit)}{'' if is_met else ': missed'}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    folder = parser.parse_args().folder
    print(f"{'':<56}{'median':>9}{'least':>9}{'greatest':>9}{'rounds':>7}  aim")
    for name, values, aim in rows(folder):
        if values:
            median = statistics.median(values)
            figures = "".join(
                f"{number(it):>9}" for it in (median, min(values), max(values))
            )
            print(
                f"{name:<56}{figures}{len(values):>7}  {judged(median, aim)}".rstrip()
            )
    windows = [
        it["window"]
        for part in ("defaults", "payments", "best", "one")
        for it in lines(folder, part)
        if "window" in it
    ]
    print(
        f"{sum(bool(it['disturbed']) for it in windows)} of {len(windows)} windows were disturbed, those of TiKV aside."
    )


if __name__ == "__main__":
    main()
