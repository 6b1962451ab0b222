"""One process of a client's runner."""

import json
import os
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

Step = dict[str, Any]


class Process:
    """It starts with its first operation, and again after it was killed."""

    def __init__(self, command: Sequence[str | Path], connection: Step) -> None:
        self.command, self.connection = command, connection
        self.child: subprocess.Popen[str] | None = None
        self.is_connected, self.has_list = False, True

    def reconnect(self, with_list: bool) -> None:
        """The next operation gets a new client. Without the list of shards, it has only the URL of the first."""
        self.is_connected, self.has_list = False, with_list

    def perform(self, operation: Step) -> Step:
        if not self.child:
            # In a group of its own, so that a kill ends the programs that the runner has started.
            pipe = subprocess.PIPE
            self.child = subprocess.Popen(self.command, stdin=pipe, stdout=pipe, text=True, process_group=0)
        if not self.is_connected:
            first = {"do": "connect", "urls": self.connection["urls"].split(",")[0]}
            answer = self._exchange(self.connection if self.has_list else first)
            assert "error" not in answer, answer
            self.is_connected = True
        return self._exchange(operation)

    def kill(self) -> None:
        if self.child:
            os.killpg(self.child.pid, signal.SIGKILL)

    def end(self) -> None:
        if self.child:
            self.child.communicate()
        self.child, self.is_connected = None, False

    def _exchange(self, operation: Step) -> Step:
        assert self.child and self.child.stdout
        print(json.dumps(operation), file=self.child.stdin, flush=True)
        if line := self.child.stdout.readline():
            return dict(json.loads(line))
        self.end()
        return {"error": "the runner has ended"}
