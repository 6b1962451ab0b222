#!/usr/bin/env python3
"""Shows how validators use CPU time under load: a flame graph, and the microseconds of a transaction by step.

  flames.py [--workload W1] [--per-request 100] [--seconds 12] [--out target/bench] [flags of cairn-bench]

Runs cairn-bench, and samples all threads of its validators with perf, from the first transaction to the last. Needs a
release build (`make bench`), perf, and root or kernel.perf_event_paranoid below 1. Exit code 75 if something that it
needs is missing."""

import argparse
import collections
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time

ROOT = os.path.realpath(os.path.join(os.path.dirname(os.path.realpath(__file__)), "../.."))
INFERNO = "0.12.8"
VALIDATORS = 4

# A stack belongs to the first step that matches one of its frames, starting at the innermost:
# copying and allocating belong to the code that caused them.
STEPS = [
    ("checking signatures", r"curve25519|ed25519|ledger::signature|simd::(curve|field|point|edwards)"),
    ("hashing canonical text (SHA3-256)", r"keccak|sha3::"),
    ("search index", r"tantivy|cairn_search"),
    ("query index and its files", r"cairn_store::(\w+::)*(index|rows)\b"),
    ("index of accounts", r"cairn_accounts"),
    ("packing and unpacking", r"cairn_packed|zstd|ZSTD_"),
    ("the state's hash (BLAKE3)", r"blake3|ledger::state"),
    ("reading JSON, canonical text, conditions", r"ledger::(json|transaction|condition|ids)"),
    ("the ledger's rules, merkle trees, blocks", r"ledger::"),
    ("block log and votes", r"cairn_(store|chain|consensus|direct)|malachite"),
    ("the ordered log (Raft)", r"openraft|cairn_order"),
    ("between validators (TCP, framing)", r"cairn_mesh|rustls"),
    ("HTTP and mempool", r"hyper|axum|cairn_(api|mempool|query)"),
]


def tool(name):
    """The path of a program of inferno, which is installed once, outside of the source tree."""
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    folder = os.path.join(cache, "cairn-tools", f"inferno-{INFERNO}")
    if not os.path.exists(os.path.join(folder, "bin", name)):
        print(f"installing inferno {INFERNO} into {folder} (once) ...", file=sys.stderr)
        subprocess.run(["cargo", "install", "--quiet", "--locked", "inferno", "--version", INFERNO, "--root", folder], check=True)
    return os.path.join(folder, "bin", name)


def children(process):
    return subprocess.run(["pgrep", "-P", str(process), "-x", "cairn"], capture_output=True, text=True).stdout.split()


def has_chain(process: str) -> bool:
    threads = subprocess.run(["ps", "-L", "-o", "comm=", "-p", process], capture_output=True, text=True).stdout
    return "chain" in threads.split()


def validators(bench):
    """Process ids of the benchmark's validators, once all have started: perf misses threads that begin while it attaches."""
    while bench.poll() is None:
        found = [node for launcher in children(bench.pid) for node in children(launcher)]
        if len(found) == VALIDATORS and all(map(has_chain, found)):
            time.sleep(0.3)
            return found
        time.sleep(0.2)
    sys.exit("flames.py: the benchmark ended before its validators ran")


def record(asked, flags, folder):
    """Runs the benchmark once; returns its report, and the sampled stacks, one on each line with its count."""
    bench = subprocess.Popen(
        [os.path.join(ROOT, "target/release/cairn-bench"), "--workload", asked.workload, "--per-request", str(asked.per_request)]
        + ["--loads", "", "--again", "0", "--seconds", str(asked.seconds), "--output", "json", *flags],
        cwd=ROOT, stdout=subprocess.PIPE, text=True,
    )  # fmt: skip
    data = os.path.join(folder, "perf.data")
    # perf exits when the validators do.
    perf = subprocess.Popen(
        ["perf", "record", "--quiet", "--event", "cpu-clock", "--freq", "199", "--call-graph", "dwarf,16384"]
        + ["--output", data, "--pid", ",".join(validators(bench))],
        stderr=subprocess.DEVNULL,
    )  # fmt: skip
    report = json.loads(bench.communicate()[0])
    perf.wait()
    print("reading the samples, which takes some minutes ...", file=sys.stderr)
    script = subprocess.Popen(["perf", "script", "--no-inline", "--input", data], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    collapse = [tool("inferno-collapse-perf"), "--all"]
    return report, subprocess.run(collapse, stdin=script.stdout, capture_output=True, text=True, check=True).stdout.splitlines()


def by_step(stacks):
    """The share of all samples for each step."""
    counts = collections.Counter()
    for line in stacks:
        stack, count = line.rsplit(" ", 1)
        frames = reversed(stack.split(";"))
        named = (name for frame in frames for name, pattern in STEPS if re.search(pattern, frame))
        counts[next(named, "the rest (timers, scheduling, unknown)")] += int(count)
    total = sum(counts.values())
    return [(name, count / total) for name, count in counts.most_common()]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--workload", default="W1")
    parser.add_argument("--per-request", type=int, default=100)
    parser.add_argument("--seconds", type=float, default=12)
    parser.add_argument("--out", default=os.path.join(ROOT, "target/bench"))
    asked, flags = parser.parse_known_args()
    for program, how in [("perf", "apt-get install linux-perf"), ("target/release/cairn-bench", "make bench")]:
        if not shutil.which(program, path=f"{os.environ['PATH']}:{ROOT}") and not os.path.exists(os.path.join(ROOT, program)):
            print(f"flames.py: there is no {program}: {how}, then try again", file=sys.stderr)
            return 75
    with tempfile.TemporaryDirectory() as folder:
        report, stacks = record(asked, flags, folder)
    name = f"{asked.workload}-{asked.per_request}"
    title = f"Validators under {asked.workload}, {asked.per_request} a request"
    os.makedirs(asked.out, exist_ok=True)
    with open(os.path.join(asked.out, f"flames-{name}.svg"), "w", encoding="utf-8") as out:
        command = [tool("inferno-flamegraph"), "--title", title, "--minwidth", "0.3", "--hash", "--countname", "samples"]
        subprocess.run(command, input="\n".join(stacks), text=True, stdout=out, check=True)
    window = report["runs"][0]["windows"][0]
    # Including the work of indexes after the last answer.
    each = window["validators_us"] + window["behind_us"]
    print(f"| {title} | µs | |\n|---|---|---|")
    for step, share in by_step(stacks):
        print(f"| {step} | {share * each:.0f} | {share:.1%} |")
    print(f"| **all validators, each transaction** | **{each:.0f}** | |")
    return 0


if __name__ == "__main__":
    sys.exit(main())
