"""Stand-ins for validators, in front of the real one on BASE_PORT, and a connection that can stall."""

import json
import re
import socket
import threading
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from gateways import BASE_PORT, Json, request

ASSET = re.compile(r"/api/v2/assets/[0-9a-f]{64}(\?.*)?")


class WithoutStatuses(BaseHTTPRequestHandler):
    """Answers without statuses, as certified reads before protocol 6 are."""

    def do_GET(self) -> None:
        answer = request(BASE_PORT, "GET", self.path)
        body = answer.json
        if "/balances" in self.path:
            for balance in body["items"]:
                del balance["status"]
        if ASSET.fullmatch(self.path):
            status = body.pop("status", None)
            if status == "retired":
                del body["state"]
        self.respond(answer.status, body, answer.headers.get("cairn-height", "0"))

    def respond(self, status: int, body: Json, height: str = "0") -> None:
        self.send_response(status)
        self.send_header("cairn-height", height)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_: object, **__: object) -> None:
        pass


class WithDamagedBlocks(WithoutStatuses):
    reads = 0

    def do_GET(self) -> None:
        if not ASSET.fullmatch(self.path) and "/history" not in self.path:
            super().do_GET()
            return
        WithDamagedBlocks.reads += 1
        self.respond(503, {"status": 503, "code": "BLOCK_DAMAGED", "detail": "block 3 is damaged"})


def serve(stack: ExitStack, stand_in: type[WithoutStatuses], port: int) -> str:
    """Returns its URL."""
    WithDamagedBlocks.reads = 0
    server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", port), stand_in))
    threading.Thread(target=server.serve_forever).start()
    stack.callback(server.shutdown)
    return f"http://127.0.0.1:{port}"


class Link:
    """Passes connections on to a port. While it is stalled, it keeps back what the gateway sends."""

    def __init__(self, stack: ExitStack, port: int, target: int) -> None:
        self.listener = stack.enter_context(socket.create_server(("127.0.0.1", port)))
        self.target, self.flows = target, threading.Event()
        self.bytes_copied = 0
        self.flows.set()
        stack.callback(self.listener.shutdown, socket.SHUT_RDWR)
        stack.callback(self.flows.set)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                near, far = self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.target))
                for ends in (near, far), (far, near):
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError), source, sink:
            while data := source.recv(65536):
                self.flows.wait()
                self.bytes_copied += len(data)
                sink.sendall(data)
