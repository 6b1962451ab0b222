"""Runs the real S3 server of server.sh on the loopback address, with the bucket `backups`."""

import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from waiting import until

INSTALLER = Path(__file__).resolve().with_name("server.sh")


def environment(port: int) -> dict[str, str]:
    """For `cairn`, without the caller's settings and proxies, which could send its requests to another server."""
    kept = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("AWS_", "CAIRN_")) and "proxy" not in name.lower()
    }
    return kept | {
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        "AWS_ACCESS_KEY_ID": "key",
        "AWS_SECRET_ACCESS_KEY": "secret",
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}",
    }


@contextmanager
def serving(folder: Path, port: int) -> Iterator[None]:
    """The objects stay in `folder`, and the log is next to it."""
    (folder / "backups").mkdir(parents=True, exist_ok=True)
    program = subprocess.check_output([INSTALLER], text=True).strip()
    options = ["--access=key", "--secret=secret", f"--port=127.0.0.1:{port}"]
    command = [program, *options, "posix", str(folder)]
    with (
        folder.with_suffix(".log").open("ab") as log,
        subprocess.Popen(command, stdout=log, stderr=log) as server,
    ):
        try:
            until("the S3 server listens", lambda: _listens(port))
            yield
        finally:
            server.terminate()


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
