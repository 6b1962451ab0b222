#!/usr/bin/env python3
"""Runs the scenario on TiKV, and then the suites that are nearest to the latest commits, while there is time.

  suites.py SECONDS    the time that the run has taken so far

It prints the time of each suite, and names those that it left out."""

import os
import random
import subprocess
import sys
import time
import tomllib
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryFile

# No suite starts after this minute, nor one that is expected to end after the second.
LAST_START, LAST_END = 45, 53
OVERTIME_MINUTES = 25
# A third suite would starve the others on two cores.
AT_ONCE = 2
SCENARIOS_AT_ONCE = 3
# These scenarios take so many minutes each. All but `successors` first build released programs or a release.
LONG_SCENARIOS = {
    "previous-release": 40,
    "protocol": 25,
    "release": 15,
    "successors": 20,
}

Commits = Sequence[Sequence[str]]


@dataclass(frozen=True)
class Suite:
    """A target of the Makefile, with its variables."""

    target: str
    variables: tuple[str, ...] = ()
    minutes: int = 0
    alone: bool = False

    def __str__(self) -> str:
        return " ".join([self.target, *self.variables])

    def fits_beside(self, other: "Suite") -> bool:
        return not (self.alone or other.alone or self.target == other.target)


def output_of(*command: str) -> str:
    return subprocess.check_output(command, text=True)


def nearness(paths: Sequence[str], commits: Commits) -> float:
    """Counts the commits that change one of the paths. Each counts a little less than the next newer one."""
    prefixes = tuple(paths)
    return sum(
        0.95**age
        for age, files in enumerate(commits)
        if any(file.startswith(prefixes) for file in files)
    )


def scenarios(names: Sequence[str], minutes: int) -> Suite:
    return Suite("e2e", (f"SCENARIO={' '.join(names)}",), minutes, alone=True)


def plan(
    targets: Sequence[str], names: Sequence[str], commits: Commits, seed: str
) -> list[Suite]:
    """Orders targets and scenarios. The seed decides among equals, so that they take turns."""
    table = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    if differing := set(table) ^ set(targets):
        sys.exit(f".ci/suites.toml and the Makefile differ in {sorted(differing)}")
    turns = random.Random(seed)
    ranked: list[tuple[float, Suite]] = []

    def add(near: float, parts: Sequence[Suite]) -> None:
        # A further part of a suite is worth less than the first part of another.
        ranked.extend(((near + 0.1) / (1 + at), it) for at, it in enumerate(parts))

    for target, row in table.items():
        count = row.get("parts", 1)
        shares = [
            (f"CAIRN_SHARE={at}/{count}",) if count > 1 else () for at in range(count)
        ]
        turns.shuffle(shares)
        parts = [
            Suite(target, it, row["minutes"], row.get("alone", False)) for it in shares
        ]
        add(nearness(row["paths"], commits), parts)

    def of_scenario(name: str) -> float:
        return nearness([f"e2e/scenarios/catalogue/{name.replace('-', '_')}"], commits)

    short = [name for name in names if name not in ["tikv", *LONG_SCENARIOS]]
    turns.shuffle(short)
    short.sort(key=of_scenario, reverse=True)
    starts = range(0, len(short), SCENARIOS_AT_ONCE)
    groups = [scenarios(short[at : at + SCENARIOS_AT_ONCE], 15) for at in starts]
    # The scenario on TiKV has covered much of the same code.
    paths = ["charts", "e2e/kubernetes", "e2e/scenarios", "operator/src"]
    add(nearness(paths, commits) / 4, groups)
    for name, minutes in LONG_SCENARIOS.items():
        near = of_scenario(name) + nearness(
            ["node/rules/ledger/src/protocol.rs"], commits
        )
        add(near, [scenarios([name], minutes)])

    turns.shuffle(ranked)
    ranked.sort(key=lambda it: it[0], reverse=True)
    return [scenarios(["tikv"], 9), *(suite for _, suite in ranked)]


def schedule(
    suites: Sequence[Suite], run: Callable[[Suite], bool], minute: Callable[[], float]
) -> dict[Suite, bool]:
    """Runs the suites for which there is time, and returns whether each has passed."""
    waiting = list(suites)
    running: dict[Future[bool], Suite] = {}
    passed = {}
    with ThreadPoolExecutor(AT_ONCE) as pool:
        while waiting or running:
            now = minute()
            waiting = [
                it for it in waiting if now <= min(LAST_START, LAST_END - it.minutes)
            ]
            for suite in list(waiting):
                if len(running) < AT_ONCE and all(
                    map(suite.fits_beside, running.values())
                ):
                    waiting.remove(suite)
                    running[pool.submit(run, suite)] = suite
                elif suite.alone:
                    break
            for ended in wait(running, return_when=FIRST_COMPLETED).done:
                passed[running.pop(ended)] = ended.result()
    return passed


def main() -> int:
    start = time.monotonic() - int(sys.argv[1])
    seconds = {}

    def run(suite: Suite) -> bool:
        print(f"starting {suite}", flush=True)
        begun = time.monotonic()
        # A suite that hangs fails with its output, before the whole run is cut off.
        limit = ["timeout", "--kill-after=1m", f"{suite.minutes + OVERTIME_MINUTES}m"]
        command = [
            *limit,
            "make",
            "--no-print-directory",
            suite.target,
            *suite.variables,
        ]
        # The scenarios need no speed, and `make debug` has compiled what they run.
        variables = {"PROFILE": "debug", "AT_ONCE": str(SCENARIOS_AT_ONCE)}
        # A file, because a server that a suite leaves behind would keep a pipe open.
        with TemporaryFile("w+", errors="replace") as log:
            code = subprocess.call(
                command, stdout=log, stderr=log, env=os.environ | variables
            )
            seconds[suite] = time.monotonic() - begun
            log.seek(0)
            print(f"{log.read()}{suite} ended with {code}", flush=True)
        return code == 0

    history = output_of("git", "log", "-60", "--name-only", "--format=%x00")
    programs = os.environ.get("CARGO_TARGET_DIR", "target")
    listed = output_of(f"{programs}/debug/cairn-scenarios", "--list")
    suites = plan(
        output_of("make", "--silent", "list-suites").split(),
        [line.split()[0] for line in listed.splitlines()],
        [commit.split() for commit in history.split("\0")[1:]],
        output_of("git", "rev-parse", "HEAD"),
    )
    passed = schedule(suites, run, lambda: (time.monotonic() - start) / 60)
    for suite in suites:
        if suite not in passed:
            print(f"LEFT OUT, for lack of time: {suite}")
    for suite, has_passed in passed.items():
        print(f"{seconds[suite]:5.0f} s  {suite}{'' if has_passed else ': FAILED'}")
    return 0 if all(passed.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
