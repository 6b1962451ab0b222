"""Runs shell commands as a reader's terminal does, on a loopback network of their own."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

# Commands that need the machine's network, for a package registry.
DOWNLOADS = ("pip install ",)

# The shell stays until its background jobs have ended, so that `Job.process` stands for all of them.
SCRIPT = """set -a; (exit {last_status})
{command}
set -- $? "$1"; env -0 >"$2/environment"; echo "$1" >"$2/draft"; mv "$2/draft" "$2/status"; wait
"""


@dataclass
class Job:
    """A command that was started. Its folder receives its output, its status and its variables."""

    command: str
    process: subprocess.Popen[bytes]
    folder: Path

    def output(self) -> list[str]:
        """The lines of stdout and stderr so far."""
        return (self.folder / "output").read_text(errors="replace").splitlines()

    def status(self) -> int | None:
        """The exit code, or None while the command runs."""
        has_shell_ended = self.process.poll() is not None
        if (self.folder / "status").exists():
            return int((self.folder / "status").read_text())
        return self.process.returncode if has_shell_ended else None

    def send(self, number: signal.Signals) -> None:
        """Sends a signal to the command and all that it has started."""
        if self.process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(self.process.pid, number)


class Terminal:
    """Starts each command in `folder`/work, with the variables and the `$?` that the last one has left."""

    def __init__(self, folder: Path, environment: dict[str, str]) -> None:
        self.directory = folder / "work"
        self.directory.mkdir()
        self.jobs: list[Job] = []
        self._folder = folder
        self._environment = environment
        self._last_status = 0
        self._network = _hold_network()

    def start(self, command: str) -> Job:
        """Starts a command, and does not wait for it."""
        folder = Path(tempfile.mkdtemp(dir=self._folder))
        script = SCRIPT.format(last_status=self._last_status, command=command)
        arguments = ["bash", "-c", script, "bash", str(folder)]
        if self._network and not command.startswith(DOWNLOADS):
            target = f"--target={self._network.pid}"
            arguments = [
                "nsenter",
                target,
                "--user",
                "--net",
                "--preserve-credentials",
                *arguments,
            ]
        with (folder / "output").open("wb") as output:
            process = subprocess.Popen(
                arguments,
                cwd=self.directory,
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        self.jobs.append(Job(command, process, folder))
        return self.jobs[-1]

    def continue_after(self, job: Job) -> None:
        """Passes the variables and the exit code of a finished command on to the next ones."""
        variables = (job.folder / "environment").read_text().split("\0")[:-1]
        self._environment = dict(variable.split("=", 1) for variable in variables)
        self._last_status = job.status() or 0

    def close(self) -> None:
        """Ends every process that is left."""
        for job in self.jobs:
            job.send(signal.SIGKILL)
            job.process.wait()
        if self._network:
            self._network.communicate()


def _hold_network() -> subprocess.Popen[bytes] | None:
    """A process in a new network namespace, which ends with its stdin. None if the machine allows none."""
    ip = shutil.which("ip", path=f"{os.environ['PATH']}:/usr/sbin:/sbin")
    if ip and shutil.which("unshare") and shutil.which("nsenter"):
        script = f"{ip} link set lo up && echo up && exec cat"
        arguments = ["unshare", "--map-root-user", "--net", "sh", "-c", script]
        holder = subprocess.Popen(
            arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        if holder.stdout and holder.stdout.readline():
            return holder
        holder.communicate()
    print(
        "no network namespace: the ports 9984 to 10017 and 14000 to 14023 must be free",
        file=sys.stderr,
    )
    return None
