"""Proxies between one client and its validators. They record what it sends, and cause the faults of a step."""

import http.client
import json
import re
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

FAULTS = (
    "lost_request",
    "lost_answer",
    "outage",
    "held_request",
    "busy",
    "duplicate",
    "slow_answer",
    "killed_validator",
    "killed_client",
    "first_down",
    "only_first",
    "only_last",
    "only_liar",
    "lagging_index",
    "hidden_demand",
    "backup_away",
)
SLOW_S = 0.5
# The class in which a gateway keeps an account's name, before the account's first write.
KEPT_NAME = re.compile(rb'"names-[0-9a-f]{16}"')


class Network:
    def __init__(self, targets: list[int], first_port: int) -> None:
        self.targets, self.ports = targets, range(first_port, first_port + len(targets))
        self.lock = threading.Lock()
        self.arm(None)
        # The bodies of all writes but those of kept names, and the height of the last commit.
        self.sent: list[bytes] = []
        self.height = 0
        # The validator's port, the path and the body of the write that `held_request` has struck.
        self.held: tuple[int, str, bytes] | None = None
        for port, target in zip(self.ports, targets):
            handler = type("Handler", (Proxy,), {"network": self, "target": target})
            threading.Thread(target=Server(("127.0.0.1", port), handler).serve_forever, daemon=True).start()

    def arm(self, fault: str | None, strikes: int = 1, kill: Callable[[int], None] | None = None) -> None:
        """`strikes` is the number of the write that meets the fault, unless a list comes before it. `kill` gets its validator's port."""
        assert fault in (None, *FAULTS), f"there is no fault {fault}"
        self.fault, self.has_struck = fault, False
        self.writes_left, self.kill = strikes, kill

    def fault_of_write(self, is_list: bool) -> str | None:
        with self.lock:
            self.writes_left = 0 if is_list and self.writes_left > 0 else self.writes_left - 1
            self.has_struck |= self.writes_left == 0
            return self.fault if self.writes_left == 0 else None

    def deliver(self) -> None:
        """The write that was held arrives now, and the ledger decides it."""
        assert self.held, "no write is held"
        (target, path, body), self.held = self.held, None
        with closing(http.client.HTTPConnection("127.0.0.1", target)) as connection:
            connection.request("POST", path, body, {"Content-Type": "application/json"})
            connection.getresponse().read()

    def is_down(self, target: int) -> bool:
        match self.fault:
            case "outage" | "held_request":
                return self.has_struck
            case "first_down":
                return target == self.targets[0]
            case "only_first" | "only_liar":
                return target != self.targets[0]
            case "only_last":
                return target != self.targets[-1]
        return False


class Server(ThreadingHTTPServer):
    request_queue_size = 128


class Proxy(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    network: Network
    target: int

    def handle(self) -> None:
        with suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        network, body = self.network, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        is_write = b'"fulfillment"' in body and not KEPT_NAME.search(body)
        network.sent += [body] * is_write
        is_down = network.is_down(self.target)
        # A list is an array, or has a transaction on each line.
        is_list = body.startswith(b"[") or b"}\n{" in body
        fault = network.fault_of_write(is_list) if is_write else None
        is_liar = network.fault in ("hidden_demand", "only_liar") and self.target == network.targets[0]
        if fault == "held_request":
            network.held = self.target, self.path, body
        if is_down or fault in ("lost_request", "held_request"):
            self.close_connection = True
        elif fault and network.kill:
            # The transactions are pending at the moment of the kill.
            self.path = self.path.replace("wait=committed", "wait=accepted")
            self.forward(body)
            network.kill(self.target)
            self.close_connection = True
        elif fault == "busy":
            self.answer(429, {"Retry-After": "0", "Cairn-Height": "0"}, b'{"code": "RATE_LIMITED"}')
        elif network.fault == "lagging_index" and (empty := self.lagging_answer()):
            self.answer(200, {"Cairn-Height": "0"}, empty)
        elif is_liar and "/classes/" in self.path:
            self.answer(*self.without_demand())
        elif network.fault == "backup_away" and not is_write:
            self.answer(*self.without_backup(body))
        else:
            *_, (status, headers, text) = [self.forward(body) for _ in range(2 if fault == "duplicate" else 1)]
            if is_write and (height := re.search(rb'"height":(\d+)', text)):
                network.height = int(height[1])
            if fault == "slow_answer":
                time.sleep(SLOW_S)
            if fault in ("lost_answer", "outage"):
                self.close_connection = True
            else:
                self.answer(status, headers, text)

    do_POST = do_GET

    def lagging_answer(self) -> bytes | None:
        """A stand-in for an index that catches up only for a request that demands the last commit."""
        demanded = re.search(r"min_height=(\d+)", self.path)
        is_list = re.match(r"/api/v2/(assets|transactions|statements)\?", self.path)
        if is_list and not (demanded and int(demanded[1]) >= self.network.height):
            return json.dumps({"items": [], "as_of": 0, "next_cursor": None}).encode()
        # A search for words cannot demand a height, so it has to ask again.
        if "search=" in self.path and not self.network.has_struck:
            self.network.has_struck = True
            return b"[]"
        return None

    def without_demand(self) -> tuple[int, dict[str, str], bytes]:
        """A liar calls the first version of a class the current one, and leaves the sealed fields out of any other."""
        if "version=" not in self.path and not re.search(r"/[0-9a-f]{64}", self.path):
            self.path += "&version=1" if "?" in self.path else "?version=1"
        status, headers, text = self.forward(b"")
        answer = json.loads(text)
        answer.get("definition", {}).pop("sealed", None)
        return status, headers, json.dumps(answer).encode()

    def without_backup(self, body: bytes) -> tuple[int, dict[str, str], bytes]:
        """Makes a node that prunes answer like one whose backup is away."""
        status, headers, text = self.forward(body)
        if status != 410:
            return status, headers, text
        code = {} if self.path.startswith("/api/v1/") else {"code": "STORE_UNAVAILABLE"}
        return 503, headers | {"Retry-After": "0"}, json.dumps({"status": 503, **code}).encode()

    def forward(self, body: bytes) -> tuple[int, dict[str, str], bytes]:
        with closing(http.client.HTTPConnection("127.0.0.1", self.target)) as connection:
            headers = {name: it for name, it in self.headers.items() if name.lower() != "accept-encoding"}
            connection.request(self.command, self.path, body or None, headers)
            response = connection.getresponse()
            text = b""
            # A stream ends after its first event.
            for line in response if "/stream" in self.path else [response.read()]:
                text += line
                if line == b"\n" and b"data:" in text:
                    break
            return response.status, dict(response.getheaders()), text

    def answer(self, status: int, headers: dict[str, str], text: bytes) -> None:
        self.send_response_only(status)
        for name, value in headers.items():
            if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)
