"""Makes an S3 server on the loopback address as slow as a distant one."""

import re
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer

DELAY_S = 0.04
REQUEST_LINE = re.compile(rb"(?:GET|PUT|HEAD|DELETE|POST) /\S* HTTP/1\.1")


class SlowBucket(ThreadingTCPServer):
    """Passes each request to the S3 server after a delay."""

    daemon_threads = True
    allow_reuse_address = True

    def __init__(self, real_port: int, port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), Relay)
        self.real_port = real_port
        # Each function runs once, before the first request that has its text.
        self.before: dict[str, Callable[[], None]] = {}


class Relay(BaseRequestHandler):
    server: SlowBucket

    def handle(self) -> None:
        address = ("127.0.0.1", self.server.real_port)
        with suppress(OSError), socket.create_connection(address) as real:
            threading.Thread(target=self.answer, args=(real,), daemon=True).start()
            while data := self.request.recv(1 << 16):
                if line := REQUEST_LINE.match(data):
                    self.note(line[0].decode())
                real.sendall(data)
            real.shutdown(socket.SHUT_RDWR)

    def note(self, line: str) -> None:
        for text in [it for it in self.server.before if it in line]:
            self.server.before.pop(text)()
        time.sleep(DELAY_S)

    def answer(self, real: socket.socket) -> None:
        with suppress(OSError):
            while data := real.recv(1 << 16):
                self.request.sendall(data)
            self.request.shutdown(socket.SHUT_RDWR)
