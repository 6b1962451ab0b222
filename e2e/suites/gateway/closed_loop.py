"""Callers that each send their next request when their last one is answered.

One thread drives all connections, so that the callers leave the processor to the gateway and the validators.
"""

import selectors
import socket
import time
from collections.abc import Callable
from contextlib import ExitStack
from uuid import uuid4

from gateways import Caller

HEAD = "HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"


def post(api: Caller, path: str, body: str, has_key: bool = True) -> bytes:
    credential = f"Authorization: {api.headers['Authorization']}\r\n"
    key = f"Idempotency-Key: {uuid4()}\r\n" if has_key else ""
    return f"POST /v1/{path} {HEAD}{credential}{key}Content-Length: {len(body)}\r\n\r\n{body}".encode()


def call_for(port: int, seconds: float, callers: int, next_request: Callable[[int], bytes]) -> int:
    """Returns the number of calls. `next_request` gets the number of its caller."""
    calls = 0
    end = time.monotonic() + seconds
    with ExitStack() as stack, selectors.DefaultSelector() as selector:
        connections = []
        for caller in range(callers):
            connections.append(stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=120)))
            selector.register(connections[caller], selectors.EVENT_READ, caller)
            connections[caller].sendall(next_request(caller))
        while selector.get_map():
            for ready, _ in selector.select():
                caller = ready.data
                read_success(connections[caller])
                calls += 1
                if time.monotonic() < end:
                    connections[caller].sendall(next_request(caller))
                else:
                    selector.unregister(connections[caller])
    return calls


def read_success(connection: socket.socket) -> None:
    def more() -> bytes:
        part = connection.recv(65536)
        if not part:
            raise ConnectionError("the gateway has closed a connection")
        return part

    answer = more()
    while b"\r\n\r\n" not in answer:
        answer += more()
    head, _, body = answer.partition(b"\r\n\r\n")
    length = int(head.partition(b"content-length:")[2].partition(b"\r")[0])
    while len(body) < length:
        body += more()
    if not head.startswith(b"HTTP/1.1 200"):
        raise RuntimeError((head + body).decode())
