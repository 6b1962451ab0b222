#!/usr/bin/env python3
"""Follows the tutorials and the common tasks as written, in one directory, and compares their output.

page.py says how output is compared. A command must succeed, unless the page shows its exit code with
`echo $?`. Where its output ends with `^C`, it is interrupted. A page must stop all that it starts.
Each task gets a new ledger, which the tasks' README starts and removes.
The scenario `tikv` follows the tutorial for Kubernetes.
"""

import argparse
import os
import signal
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from itertools import zip_longest
from pathlib import Path

sys.dont_write_bytecode = True

from page import Command, Ids, Listing, compare, read_steps, with_real_ids
from terminal import Job, Terminal

ROOT = Path(__file__).resolve().parents[3]
TUTORIALS = [
    "first-steps",
    "first-application",
    "loyalty-points",
    "two-companies",
    "audit-trail",
    "federation",
]
TASKS = sorted({path.stem for path in ROOT.glob("docs/tasks/*.md")} - {"README"})
PAGES = {name: f"docs/tutorials/{name}.md" for name in TUTORIALS} | {
    name: f"docs/tasks/{name}.md" for name in TASKS
}
# Commands that only look, which a reader repeats until they show what the page does.
REPEATABLE = (
    "cairn status",
    "cairn query ",
    "cairn federation elections",
    "cairn federation members",
)
# Commands that the reader leaves running in another terminal.
SERVERS = ("cairn dev --", "/usr/sbin/syslog-ng ")
# How long one step may take on a busy machine.
PATIENCE_S = 180


class Mismatch(Exception):
    """The product does not do what the page says."""


def main() -> None:
    """Runs the pages that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--cairn", type=Path, required=True, metavar="PATH", help="the program"
    )
    parser.add_argument(
        "--release",
        type=Path,
        metavar="FOLDER",
        help="take the Python library from here",
    )
    parser.add_argument(
        "names", nargs="*", default=list(PAGES), metavar="NAME", help=", ".join(PAGES)
    )
    chosen = parser.parse_args()
    if unknown := set(chosen.names) - set(PAGES):
        parser.error(f"no such page: {', '.join(sorted(unknown))}")
    library = ROOT / "clients/python"
    if chosen.release:
        wheels = list(chosen.release.resolve().rglob("cairn_client-*.whl"))
        if len(wheels) != 1:
            parser.error(
                f"{chosen.release} has {len(wheels)} wheels of cairn_client, and not one"
            )
        library = wheels[0]
    # Both signals clean up. Commands would also inherit an ignored SIGINT, and then never see ^C.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)

    with tempfile.TemporaryDirectory(
        prefix="cairn-tutorials-", ignore_cleanup_errors=True
    ) as name:
        folder = Path(name)
        with closing(
            Terminal(folder, environment(folder, chosen.cairn, library))
        ) as terminal:
            for path in (PAGES[name] for name in chosen.names):
                try:
                    count = follow(read_page(ROOT / path), terminal)
                except Mismatch as mismatch:
                    raise SystemExit(f"{path}: {mismatch}") from None
                print(f"{path}: {count} steps work as written", flush=True)


def read_page(path: Path) -> str:
    """The text that a reader follows. A task comes between the two parts of its README."""
    if path.parent.name != "tasks":
        return path.read_text()
    before, after = path.with_name("README.md").read_text().split("## Clean up\n")
    return before + path.read_text() + after


def environment(folder: Path, cairn: Path, library: Path) -> dict[str, str]:
    """The variables of a reader who has installed `cairn`, and has no settings for it."""
    (folder / "bin").mkdir()
    (folder / "bin/cairn").symlink_to(cairn.resolve(strict=True))
    (folder / "profile.toml").touch(mode=0o600)
    inherited = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("CAIRN_")
    }
    inherited.pop("PYTHONPATH", None)
    return inherited | {
        "PATH": f"{folder / 'bin'}:{os.environ['PATH']}",
        "CAIRN_PROFILE": str(folder / "profile.toml"),
        "PIP_DISABLE_PIP_VERSION_CHECK": "1",
        "LIBRARY": str(library),
    }


def follow(page: str, terminal: Terminal) -> int:
    """Does all steps of a page, and returns their number."""
    steps = read_steps(page)
    if not steps:
        raise Mismatch("it has no steps")
    ids: Ids = {}
    for step, following in zip_longest(steps, steps[1:]):
        if isinstance(step, Listing):
            with (terminal.directory / step.file).open("a") as file:
                file.write(step.text)
        else:
            fails = isinstance(following, Command) and following.text == "echo $?"
            ids = run(step, terminal, ids, fails)
    for job in terminal.jobs:
        if not eventually(lambda: job.process.poll() is not None):  # noqa: B023
            raise Mismatch(f"it leaves this running: {job.command}")
    return len(steps)


def run(step: Command, terminal: Terminal, ids: Ids, fails: bool) -> Ids:
    """Runs one command, and returns the ids that are known afterwards."""
    command = with_real_ids(step.text, ids)
    shown = [line for line in step.output if line != "^C"]
    is_interrupted, is_server = shown != step.output, command.startswith(SERVERS)
    deadline = time.monotonic() + PATIENCE_S
    while True:
        job = terminal.start(command)
        wait_for(job, shown if is_interrupted or is_server else None, ids)
        if is_interrupted:
            job.send(signal.SIGINT)
            wait_for(job, None, ids)
        status = job.status()
        is_status_right = (
            status is None
            if is_server
            else status is not None and (status != 0) == fails
        )
        found = compare(shown, job.output(), ids)
        if is_status_right and found is not None:
            if not is_server:
                terminal.continue_after(job)
            return found
        if not command.startswith(REPEATABLE) or time.monotonic() > deadline:
            ending = "still runs" if status is None else f"ends with {status}"
            page = with_real_ids("\n".join(shown), ids)
            raise Mismatch(
                "\n".join(
                    [
                        f"$ {command}",
                        *job.output(),
                        f"--- {ending}; the page shows",
                        page,
                    ]
                )
            )
        time.sleep(0.5)


def wait_for(job: Job, shown: list[str] | None, ids: Ids) -> None:
    """Waits until the command has ended, or has printed `shown`."""

    def has_printed() -> bool:
        return shown is not None and compare(shown, job.output(), ids) is not None

    eventually(lambda: job.status() is not None or has_printed())


def eventually(holds: Callable[[], bool]) -> bool:
    """Whether the condition comes true in time."""
    deadline = time.monotonic() + PATIENCE_S
    while not holds():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.05)
    return True


if __name__ == "__main__":
    main()
