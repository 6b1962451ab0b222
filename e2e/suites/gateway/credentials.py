"""A certificate, and a stand-in for an identity provider. OpenSSL makes their keys and signatures."""

import base64
import json
import subprocess
import threading
import time
from contextlib import ExitStack
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from gateways import Json, scratch


def openssl(folder: Path, arguments: str) -> bytes:
    return subprocess.run(["openssl", *arguments.split()], cwd=folder, capture_output=True, check=True).stdout


def write_certificate(folder: Path) -> Path:
    """Writes tls.key, and returns the path of tls.crt."""
    openssl(
        folder,
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout tls.key -out tls.crt "
        "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE",
    )
    return folder / "tls.crt"


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class QuietFiles(SimpleHTTPRequestHandler):
    def log_message(self, *_: object, **__: object) -> None:
        pass


class Issuer:
    """Serves OpenID Connect's discovery and one key, on a free port of loopback."""

    def __init__(self, stack: ExitStack) -> None:
        self.folder = scratch(stack)
        served = self.folder / "served"
        (served / ".well-known").mkdir(parents=True)
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), partial(QuietFiles, directory=str(served))))
        self.url = f"http://127.0.0.1:{server.server_port}"
        openssl(self.folder, "genpkey -algorithm ed25519 -out key.pem")
        public = openssl(self.folder, "pkey -in key.pem -pubout -outform DER")[-32:]
        key = {"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": encoded(public)}
        (served / "keys.json").write_text(json.dumps({"keys": [key]}))
        discovery = {"issuer": self.url, "jwks_uri": f"{self.url}/keys.json"}
        (served / ".well-known/openid-configuration").write_text(json.dumps(discovery))
        threading.Thread(target=server.serve_forever).start()
        stack.callback(server.shutdown)

    def token(self, **claims: Json) -> str:
        header = {"alg": "EdDSA", "kid": "1"}
        payload = {"iss": self.url, "aud": "cairn", "exp": int(time.time()) + 3600} | claims
        message = ".".join(encoded(json.dumps(it).encode()) for it in (header, payload))
        (self.folder / "message").write_text(message)
        return f"{message}.{encoded(openssl(self.folder, 'pkeyutl -sign -rawin -inkey key.pem -in message'))}"
