"""Says which suites a change can affect: by the paths and crates that a suite names, and by Cargo's graph."""

import json
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
# A change of one of these can affect every crate.
OF_ALL_CRATES = ("Cargo.toml", "Cargo.lock", ".cargo/")
# With each step from a suite's crate to a dependency, a change counts so much less.
STEP_WEIGHT = 0.3

Row = Mapping[str, Any]


@dataclass(frozen=True)
class Crate:
    folder: str
    dependencies: Sequence[str]


def output_of(*command: str) -> str:
    return subprocess.check_output(command, text=True, cwd=ROOT)


def succeeds(*command: str) -> bool:
    ran = subprocess.run(command, capture_output=True, cwd=ROOT, check=False)
    return ran.returncode == 0


def main_branch() -> str:
    """Prefers the remote branch, so that commits on the local `main` count as a change."""
    has_remote = succeeds("git", "rev-parse", "--verify", "origin/main")
    return "origin/main" if has_remote else "main"


def ancestor_with(base: str) -> str:
    if not succeeds("git", "rev-parse", "--verify", base):
        sys.exit(f"this clone has no branch or commit {base}: name another with BASE=")
    if not succeeds("git", "merge-base", base, "HEAD"):
        sys.exit(
            f"this clone has no commit in common with {base}: "
            "name another branch with BASE=, or run `git fetch --unshallow`"
        )
    return output_of("git", "merge-base", base, "HEAD").strip()


def files_changed_since(ancestor: str) -> list[str]:
    """The files that differ from a commit, committed or not."""
    changed = output_of("git", "diff", "--name-only", "--no-renames", "-z", ancestor)
    new = output_of("git", "ls-files", "--others", "--exclude-standard", "-z")
    return [file for file in (changed + new).split("\0") if file]


class Workspace:
    """The crates by their names without `cairn-`."""

    def __init__(self) -> None:
        listing = output_of("cargo", "metadata", "--no-deps", "--format-version=1")
        self.crates = {
            package["name"].removeprefix("cairn-"): Crate(
                f"{Path(package['manifest_path']).parent.relative_to(ROOT)}/",
                [
                    dependency["name"].removeprefix("cairn-")
                    for dependency in package["dependencies"]
                    if "path" in dependency and dependency["kind"] != "dev"
                ],
            )
            for package in json.loads(listing)["packages"]
        }

    def crate_of(self, file: str) -> str | None:
        """The crate that is built from a file. Its test programs and its README are no part of it."""
        around = [
            name for name, crate in self.crates.items() if file.startswith(crate.folder)
        ]
        if not around:
            return None
        name = max(around, key=lambda name: len(self.crates[name].folder))
        inner = file.removeprefix(self.crates[name].folder)
        # The crate `e2e` is at the top of a folder that also has the scripts of suites.
        is_beside = name == "e2e" and not inner.endswith((".rs", "Cargo.toml"))
        is_document = inner.endswith("README.md")
        return None if is_beside or is_document or inner.startswith("tests/") else name

    def distances(self, names: Iterable[str]) -> dict[str, int]:
        """These crates and all that they depend on, each with its least number of steps from them."""
        found = dict.fromkeys(names, 0)
        queue = list(found)
        for name in queue:
            for dependency in self.crates[name].dependencies:
                if dependency not in found:
                    found[dependency] = found[name] + 1
                    queue.append(dependency)
        return found

    def weight(self, suite: Row, files: Iterable[str]) -> float:
        """How near the nearest file is to a suite: 1 if the suite names it, and 0 if it cannot affect the suite."""
        distances = self.distances(suite.get("crates", ()))
        paths = tuple(suite.get("paths", ()))

        def of_file(file: str) -> float:
            if file.startswith(paths):
                return 1
            if file.startswith(OF_ALL_CRATES) and distances:
                return STEP_WEIGHT ** (max(distances.values()) + 1)
            crate = self.crate_of(file)
            return STEP_WEIGHT ** distances[crate] if crate in distances else 0

        return max(map(of_file, files), default=0)
