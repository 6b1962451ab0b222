"""An object store on the loopback address with the habits of the clouds that a real local server lacks.

It speaks the part of S3, Google's XML API and Azure's that backups use, and gives out credentials.
"""

import hashlib
import json
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, unquote, urlsplit

Refusal = tuple[int, str]
DATE = "Thu, 01 Jan 2026 00:00:00 GMT"
CREDENTIALS = {
    "AccessKeyId": "of-the-pod",
    "SecretAccessKey": "secret",
    "Token": "token",
    "Expiration": "2999-01-01T00:00:00Z",
    "access_token": "of-the-pod",
    "expires_in": 3600,
    "expires_on": "32472144000",
}


class Store(ThreadingHTTPServer):
    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Request)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.address = f"127.0.0.1:{self.server_port}"
        self.url = f"{'https' if tls else 'http'}://{self.address}"
        self.objects: dict[str, bytes] = {}
        self.targets: list[str] = []
        self.authorization = ""
        self.refuse: Callable[[Request], Refusal | None] = lambda _: None
        # How long the transfer of a file of blocks takes.
        self.transfer_seconds = 0.0
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()


class Request(BaseHTTPRequestHandler):
    server: Store

    @property
    def key(self) -> str:
        return unquote(urlsplit(self.path).path).removeprefix("/bucket").lstrip("/")

    def serve(self) -> None:
        store = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        store.targets.append(self.path)
        if not urlsplit(self.path).path.startswith("/bucket"):
            is_name = self.path.endswith(("/api/token", "/security-credentials/"))
            self.answer(200, b"name" if is_name else json.dumps(CREDENTIALS).encode())
            return
        store.authorization = self.headers.get("Authorization", "")
        if refusal := store.refuse(self):
            self.fail(*refusal)
        elif self.command == "PUT":
            self.put(body)
        elif self.command == "DELETE":
            store.objects.pop(self.key, None)
            self.answer(204, b"")
        elif not self.key:
            self.answer(200, self.listing().encode())
        elif self.key in store.objects:
            self.answer(200, store.objects[self.key])
        else:
            self.fail(404, "NoSuchKey")

    do_DELETE = do_GET = do_HEAD = do_PUT = serve

    def version(self) -> str:
        content = self.server.objects.get(self.key)
        return "0" if content is None else hashlib.sha256(content).hexdigest()

    def put(self, body: bytes) -> None:
        expected = (
            self.headers["If-Match"] or self.headers["x-goog-if-generation-match"]
        )
        if self.headers["If-None-Match"]:
            expected = "0"
        if expected and expected != self.version():
            self.fail(412, "PreconditionFailed")
            return
        self.pause(1)
        self.server.objects[self.key] = body
        self.answer(200, b"")

    def listing(self) -> str:
        query = parse_qs(urlsplit(self.path).query)
        if "comp" in query:
            whole = "<EnumerationResults><Blobs>{}</Blobs></EnumerationResults>"
            entry = (
                "<Blob><Name>{}</Name><Properties><Content-Length>{}</Content-Length>"
                f"<Last-Modified>{DATE}</Last-Modified><Content-Type>a/b</Content-Type>"
                "</Properties></Blob>"
            )
        else:
            whole = "<ListBucketResult>{}</ListBucketResult>"
            entry = (
                "<Contents><Key>{}</Key><Size>{}</Size>"
                "<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
            )
        objects = self.server.objects
        keys = sorted(key for key in objects if key.startswith(query["prefix"][0]))
        return whole.format("".join(entry.format(k, len(objects[k])) for k in keys))

    def fail(self, status: int, code: str) -> None:
        self.answer(
            status, f"<Error><Code>{code}</Code><Message>No</Message></Error>".encode()
        )

    def answer(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Last-Modified", DATE)
        self.send_header("ETag", self.version())
        self.send_header("x-goog-generation", self.version())
        if status == 301:
            self.send_header("x-amz-bucket-region", "eu-north-1")
        self.end_headers()
        step = len(body) // 20 + 1
        for at in range(0, 0 if self.command == "HEAD" else len(body), step):
            self.pause(1 / 20)
            # The client reads no body of a redirect.
            with suppress(ConnectionError):
                self.wfile.write(body[at : at + step])

    def pause(self, share: float) -> None:
        if self.key.endswith(".gz"):
            time.sleep(share * self.server.transfer_seconds)

    def log_message(self, format: str, *args: object) -> None:
        pass
