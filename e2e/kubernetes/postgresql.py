#!/usr/bin/env python3
"""Writes an image with Debian's PostgreSQL of this machine, for the scenario `auditor`.

  postgresql.py REFERENCE OUT.tar

It has postgres, initdb, psql and a shell. Exits with 75 if PostgreSQL is not installed."""

import subprocess
import sys
from pathlib import Path


def main(reference: str, out: str) -> int:
    installed = list(Path("/usr/lib/postgresql").glob("*/bin/postgres"))
    if not installed:
        print(
            "PostgreSQL is not installed: apt-get install postgresql", file=sys.stderr
        )
        return 75
    server = max(installed, key=lambda path: float(path.parents[1].name))
    root = server.parents[1]
    shared = [
        *Path("/usr/share/postgresql", root.name).rglob("*"),
        Path("/usr/share/zoneinfo/UTC"),
    ]
    modules = [root / "lib/plpgsql.so", root / "lib/dict_snowball.so"]
    files = [
        path for path in shared + modules if path.is_file() and "man" not in path.parts
    ]
    programs = [Path("/bin/sh"), server.with_name("initdb"), server.with_name("psql")]
    options = [f"--add={path}={path}" for path in files] + [
        f"--also={path}" for path in programs
    ]
    script = Path(__file__).with_name("image.py")
    return subprocess.call([script, *options, "--at", server, reference, out, server])


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
