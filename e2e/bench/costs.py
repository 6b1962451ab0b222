#!/usr/bin/env python3
"""Counts CPU instructions and allocations of the ledger's rules for a transaction, and compares them with e2e/bench/costs.txt.

  costs.py [--write]

Unlike times, these counts (instructions by callgrind) do not depend on the load of the machine, so a test can rely on
them. Exit code: 1 if a count differs by more than a tenth in either direction (--write stores the new counts), 75 if
valgrind is not installed."""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = os.path.realpath(os.path.join(os.path.dirname(os.path.realpath(__file__)), "../.."))
WRITTEN = os.path.join(ROOT, "e2e/bench/costs.txt")
HEAD = """\
# What the ledger's rules cost a transaction (half CREATEs, half TRANSFERs, 765 digits of payload, 100 signatures a batch).
# Written by `e2e/bench/costs.py --write`; `make test-costs` fails when a count is off by more than a tenth.
# step      instructions  allocations
"""
TRANSACTIONS = 2000
TOLERANCE = 0.1
# What a class may add to the instructions of a CREATE and a TRANSFER together: 15 % of a plain transaction of commit fca89d8.
CLASS_INSTRUCTIONS_MAX = 48_900


def build():
    """Builds the measured program, with the optimisations of a release."""
    target = os.path.join(os.environ.get("CARGO_TARGET_DIR") or os.path.join(ROOT, "target"), "costs")
    command = ["cargo", "build", "--quiet", "--locked", "--profile", "dist", "--package", "cairn-ledger", "--example", "costs"]
    # The compiler wrapper of continuous integration (.ci/clippy) leaves optimisations out.
    environment = {name: value for name, value in os.environ.items() if name != "RUSTC_WORKSPACE_WRAPPER"}
    subprocess.run([*command, "--target-dir", target], cwd=ROOT, env=environment, check=True)
    return os.path.join(target, "dist/examples/costs")


def allocations(program):
    lines = subprocess.run([program], check=True, capture_output=True, text=True).stdout.splitlines()
    return {step: float(count) for step, count in map(str.split, lines)}


def instructions(program, *arguments):
    """Instructions of each step including its calls: in callgrind's file, the line after `calls=` has the cost of the calls."""
    with tempfile.TemporaryDirectory() as folder:
        out = os.path.join(folder, "callgrind")
        command = ["valgrind", "--quiet", "--tool=callgrind", "--compress-strings=no", f"--callgrind-out-file={out}", program]
        subprocess.run([*command, *arguments], check=True, stdout=subprocess.DEVNULL)
        with open(out, encoding="utf-8") as file:
            calls = re.findall(r"^cfn=costs::step_(\w+)\ncalls=.*\n\S+ (\d+)$", file.read(), re.MULTILINE)
    counts = {}
    for step, count in calls:
        counts[step] = counts.get(step, 0) + int(count)
    return {step: count / TRANSACTIONS for step, count in counts.items()}


def written():
    with open(WRITTEN, encoding="utf-8") as file:
        lines = [line.split() for line in file if not line.startswith("#")]
    return {step: (float(cost), float(asked)) for step, cost, asked in lines}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--write", action="store_true", help="store the new counts")
    asked = parser.parse_args()
    if not shutil.which("valgrind"):
        print("costs.py: valgrind is not installed: apt-get install valgrind, then try again", file=sys.stderr)
        return 75
    program = build()
    memory, work = allocations(program), instructions(program)
    counted = {step: (work[step], memory[step]) for step in ("read", "verify", "execute", "seal")}
    if asked.write:
        rows = [f"{step:<11} {cost:>12.0f} {asked:>12.1f}\n" for step, (cost, asked) in counted.items()]
        with open(WRITTEN, "w", encoding="utf-8") as file:
            file.writelines([HEAD, *rows])
        return 0
    off = False
    for step, before in written().items():
        for what, was, now in zip(("instructions", "allocations"), before, counted[step]):
            # A tenth of an allocation is not a change.
            is_off = abs(now - was) > max(TOLERANCE * was, 0.2)
            off |= is_off
            print(f"{step:<8} {now:>10.1f} {what:<12} {'were' if is_off else 'as'} {was:.1f}{' before' if is_off else ''}")
    if off:
        print("a transaction costs more or less than in e2e/bench/costs.txt: correct that, or store the new counts with e2e/bench/costs.py --write")
    added = 2 * (sum(instructions(program, "class").values()) - sum(work.values()))
    print(f"a class adds {added:.0f} instructions to a CREATE and a TRANSFER together; {CLASS_INSTRUCTIONS_MAX} are allowed")
    return int(off or added > CLASS_INSTRUCTIONS_MAX)


if __name__ == "__main__":
    sys.exit(main())
