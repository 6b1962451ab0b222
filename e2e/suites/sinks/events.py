"""The targets of events: a receiver of webhooks, and a NATS server."""

import asyncio
import json
import ssl
import subprocess
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx
import nats
from cairn_client import Client, Create, SigningKey
from cloudevents.core.bindings.http import HTTPMessage, from_http_event
from nats.js import JetStreamContext
from standardwebhooks import Webhook, WebhookVerificationError

from harness import HTTP, Process, Stoppable, listens, ports, program

Event = dict[str, Any]
SECRET, OTHER_SECRET = "whsec_" + "AbCd" * 8, "whsec_" + "EfGh" * 8


class Issuer:
    """A new key, by which a test selects its own transactions on a shared chain."""

    def __init__(self, client: Client, url: str) -> None:
        self.client, self.url, self.key = client, url, SigningKey.generate()
        self.ids: list[str] = []
        self.flags = ["--url", url, "--public-key", self.key.public, "--from", client.current_height() + 1]

    def create(self, count: int = 1, text: str = "private") -> list[str]:
        self.ids += [self.client.create(Create({"text": text}), self.key).id for _ in range(count)]
        return self.ids[-count:]

    def create_many(self, count: int) -> list[str]:
        """In one request, and so in few blocks."""
        assets = [Create({"number": len(self.ids) + it}) for it in range(count)]
        signed = [self.client.prepare_create(it, self.key.public).sign(self.key).signed() for it in assets]
        route = f"{self.url}/api/v2/transactions?wait=committed"
        HTTP.post(route, json=list(map(json.loads, signed))).raise_for_status()
        self.ids += [json.loads(it)["id"] for it in signed]
        return self.ids[-count:]


def ids(events: list[Event]) -> list[str]:
    return [it["data"]["id"] for it in events]


def certificates(directory: Path) -> tuple[Path, Path, Path]:
    """A CA, and a certificate for 127.0.0.1 with its key."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    leaf = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE -CA ca.pem -CAkey ca.key"
    for name, more in [("ca", ""), ("leaf", leaf)]:
        line = f"{new} -subj /CN={name} -out {name}.pem -keyout {name}.key {more}"
        subprocess.run(line.split(), cwd=directory, check=True, capture_output=True)
    return directory / "ca.pem", directory / "leaf.pem", directory / "leaf.key"


class Receiver(Stoppable):
    """Checks each request with the libraries of Standard Webhooks and CloudEvents."""

    def __init__(self, directory: Path, tls: ssl.SSLContext | None = None) -> None:
        self.secret, self.secret_file, self.state = SECRET, directory / "secret", directory / "state"
        self.secret_file.write_text(SECRET)
        self.answer: Callable[[Event], int] = lambda _: 204
        self.headers = {"Content-Length": "0", "Location": "/elsewhere"}
        self.requests: list[dict[str, str]] = []
        self.accepted: list[Event] = []
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["content-length"]))
                self.send_response_only(receiver.receive({**self.headers, "path": self.path}, body))
                for header in receiver.headers.items():
                    self.send_header(*header)
                with suppress(OSError):
                    self.end_headers()

        self.server = ThreadingHTTPServer(("127.0.0.1", ports()), Handler)
        if tls:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, args=[0.02]).start()
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server.server_port}/hidden"
        self.sink: list[object] = ["sink", "webhook", "--endpoint", self.url]
        self.sink += ["--secret-file", self.secret_file, "--state-dir", self.state]

    def receive(self, headers: dict[str, str], body: bytes) -> int:
        self.requests.append(headers)
        try:
            event = Webhook(self.secret).verify(body, headers)
        except WebhookVerificationError:
            return 400
        if headers["content-type"] != "application/json":
            assert from_http_event(HTTPMessage(headers, body)).get_id() == headers["webhook-id"]
        if event["type"] == "io.cairndb.ping":
            return 204
        if (status := self.answer(event)) == 204:
            self.accepted.append(event)
        return status

    def stop(self) -> None:
        self.server.shutdown()
        self.server.server_close()


class FaultySource(Stoppable):
    """Relays a port of a node through `edit`, and answers the paths that begin with `route` with `status`."""

    def __init__(self, url: str, route: str, status: int, edit: Callable[[bytes], bytes] = bytes) -> None:
        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                is_faulty = self.path.startswith(route)
                with suppress(OSError, httpx.TransportError):
                    answer = httpx.Response(status) if is_faulty else HTTP.get(url + self.path)
                    self.send_response_only(answer.status_code)
                    if height := answer.headers.get("cairn-height"):
                        self.send_header("cairn-height", height)
                    self.end_headers()
                    self.wfile.write(edit(answer.content))

        self.server = ThreadingHTTPServer(("127.0.0.1", ports()), Handler)
        threading.Thread(target=self.server.serve_forever, args=[0.02]).start()
        self.url = f"http://127.0.0.1:{self.server.server_port}"

    def stop(self) -> None:
        self.server.shutdown()
        self.server.server_close()


class Nats(Stoppable):
    def __init__(self, directory: Path, config: str = "") -> None:
        self.port, file = ports(), directory / "nats.conf"
        self.url = f"nats://127.0.0.1:{self.port}"
        self.sink = ["sink", "nats", "--server", self.url]
        file.write_text(f'listen: "127.0.0.1:{self.port}"\njetstream {{store_dir: "{directory}"}}\n{config}')
        self.process = Process(directory / "nats.log", program("nats-server"), "-c", file)
        self.process.until(lambda: listens(self.port), "NATS")

    def restart(self) -> None:
        self.process.kill()
        self.process.start()
        self.process.until(lambda: listens(self.port), "NATS")

    def call(self, work: Callable[[JetStreamContext], Awaitable[Any]]) -> Any:
        async def run() -> Any:
            async with await nats.connect(self.url, connect_timeout=60) as connection:
                return await work(connection.jetstream(timeout=60))

        return asyncio.run(run())

    def configure(self, action: str = "add_stream", **limits: Any) -> None:
        """The duplicate window is the shortest, so that it hides no duplicate."""
        config = {"name": "CAIRN", "subjects": ["cairn.>"], "duplicate_window": 0.1, **limits}
        self.call(lambda it: getattr(it, action)(**config))

    def last_sequence(self) -> int:
        return int(self.call(lambda it: it.stream_info("CAIRN")).state.last_seq)

    def events(self) -> list[Event]:
        """The events in the stream, with the subjects of their messages as `at`."""

        async def read(jetstream: JetStreamContext) -> list[Any]:
            state = (await jetstream.stream_info("CAIRN")).state
            asked = [jetstream.get_msg("CAIRN", state.first_seq + it) for it in range(state.messages)]
            return list(await asyncio.gather(*asked))

        return [json.loads(it.data) | {"at": it.subject} for it in self.call(read) if it.data]

    def stop(self) -> None:
        self.process.kill()
