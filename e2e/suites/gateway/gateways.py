"""Starts validators and gateways, and calls them as an application does."""

import http.client
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import tempfile
from contextlib import ExitStack, closing
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

from waiting import until

Json = Any

CAIRN = os.environ["CAIRN"]
BASE_PORT = int(os.environ.get("BASE_PORT", "20200"))
ENVIRONMENT = {name: it for name, it in os.environ.items() if not name.startswith("CAIRN_")}
ENVIRONMENT["CAIRN_PROFILE"] = os.devnull
OPEN = 'api.anonymous = ["read", "write"]\n'


def run(*arguments: object, cairn: str = CAIRN) -> subprocess.CompletedProcess[str]:
    command = [cairn, *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, env=ENVIRONMENT, timeout=120, check=False)


def succeed(*arguments: object) -> None:
    done = run(*arguments)
    assert done.returncode == 0, done.stderr


OPENAPI = json.loads(run("gateway", "openapi").stdout)


def later(seconds: float) -> str:
    return (datetime.now(UTC) + timedelta(seconds=seconds)).isoformat()


def scratch(stack: ExitStack) -> Path:
    return Path(stack.enter_context(tempfile.TemporaryDirectory()))


class Process:
    """A `cairn` that can be started again, and ends with the stack."""

    def __init__(self, stack: ExitStack, log: Path, *arguments: object, cairn: str = CAIRN) -> None:
        self.log, self.command = log, [cairn, *map(str, arguments)]
        self.start()
        stack.callback(self.stop)

    def start(self) -> None:
        with self.log.open("a") as log:
            self.log_offset = log.tell()
            self.child = subprocess.Popen(self.command, stdout=log, stderr=log, env=ENVIRONMENT)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> int:
        self.child.send_signal(how)
        self.child.send_signal(signal.SIGCONT)
        return self.child.wait()

    def wait_for(self, text: str) -> None:
        """Ignores what earlier processes wrote to the same log."""

        def is_logged() -> bool:
            return text.encode() in self.log.read_bytes()[self.log_offset :]

        until(f"{self.log} has {text}", lambda: is_logged() or self.child.poll() is not None)
        assert self.child.poll() is None, self.log.read_text()


class Ledger:
    """Validators, each a child of this process."""

    def __init__(self, stack: ExitStack, port: int, validators: int, cairn: str = CAIRN) -> None:
        self.folder, self.ports = scratch(stack), [port + 10 * at for at in range(validators)]
        flags = [f"--data-dir={self.folder}", f"--base-port={port}", f"--validators={validators}"]
        founder = Process(stack, self.folder / "dev.log", "dev", *flags, cairn=cairn)
        founder.wait_for("\nready\n")
        founder.stop()
        homes = [self.folder / f"validator-{at}" for at in range(validators)]
        self.validators = [
            Process(stack, it / "node.log", "node", f"--config={it}/cairn.toml", cairn=cairn) for it in homes
        ]
        self.urls = ",".join(f"http://127.0.0.1:{it}" for it in self.ports)
        for it in self.ports:
            wait_until_ready(it + 2)
        self.admin = f"--admin=127.0.0.1:{port + 2}"

    def back_up(self) -> None:
        succeed("backup", "create", f"--destination={self.folder}/backup", self.admin)

    def restore(self) -> None:
        """Sets its only validator back to the backup, and recovers the chain."""
        [validator], home, document = self.validators, self.folder / "validator-0", self.folder / "recovery.json"
        validator.stop()
        shutil.rmtree(home / "data")
        succeed("backup", "restore", self.folder / "backup", f"--data={home}/data")
        validator.start()
        until("a document is made", lambda: not run("federation", "recover", self.admin, "--out", document).returncode)
        succeed("federation", "recover", "sign", document, f"--key={self.folder}/members/validator-0.key", self.admin)
        succeed("federation", "recover", "apply", document, self.admin)
        until("it is current", lambda: request(self.ports[0], "GET", "/api/v2/status?current=true").status == 200)


class Replica(Process):
    """A gateway on `port`, with its admin port after it."""

    def __init__(self, stack: ExitStack, config: Path, port: int, urls: str, cairn: str = CAIRN) -> None:
        flags = [f"--listen=127.0.0.1:{port}", f"--admin=127.0.0.1:{port + 1}", f"--url={urls}"]
        super().__init__(stack, config.with_name(f"{port}.log"), "gateway", f"--config={config}", *flags, cairn=cairn)
        self.port = port
        self.wait_for("the gateway listens")

    def peak_mebibytes(self) -> int:
        status = Path(f"/proc/{self.child.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) // 1024


def configure(stack: ExitStack, more: str = "") -> Path:
    """A new gateway, which is open unless `more` gives it credentials."""
    folder = scratch(stack)
    assert run("gateway", "init", "--dir", folder).returncode == 0
    config = folder / "gateway.toml"
    without_access = config.read_text().split("[api")[0]
    has_credentials = "[api.keys]" in more or "[api.oidc]" in more
    config.write_text(("" if has_credentials else OPEN) + without_access + more)
    return config


def declare_open(config: Path) -> Path:
    """Lets a gateway start whose configuration has no credentials."""
    config.write_text(OPEN + config.read_text())
    return config


@dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    text: str

    @property
    def json(self) -> Json:
        return json.loads(self.text)

    @property
    def problem(self) -> tuple[int, str | None, str | None]:
        return self.status, self.json.get("code"), self.json.get("field")


def request(port: int, method: str, path: str, body: Json = None, headers: dict[str, str] | None = None) -> Answer:
    return exchange(http.client.HTTPConnection("127.0.0.1", port, timeout=120), method, path, body, headers)


def exchange(
    connection: http.client.HTTPConnection, method: str, path: str, body: Json, headers: dict[str, str] | None
) -> Answer:
    text = body if body is None or isinstance(body, str | bytes) else json.dumps(body)
    with closing(connection):
        connection.request(method, path, text, {"Content-Type": "application/json"} | (headers or {}))
        response = connection.getresponse()
        return Answer(response.status, response.headers, response.read().decode())


def wait_until_ready(admin_port: int) -> None:
    until(f"port {admin_port} is ready", lambda: request(admin_port, "GET", "/readyz").status == 200)


def metric(admin_port: int, beginning: str) -> float:
    """The sum of the series with this beginning."""
    lines = request(admin_port, "GET", "/metrics").text.splitlines()
    return sum(float(it.split()[-1]) for it in lines if it.startswith(beginning))


class Caller:
    """Compares every answer with the OpenAPI document. With a certificate to trust, it uses TLS."""

    def __init__(self, port: int, credential: str | None = None, certificate: Path | None = None) -> None:
        self.port, self.headers = port, {"Authorization": f"Bearer {credential}"} if credential else {}
        self.tls = ssl.create_default_context(cafile=certificate) if certificate else None

    def connect(self) -> http.client.HTTPConnection:
        if self.tls:
            return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=120, context=self.tls)
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)

    def ask(self, method: str, path: str, body: Json = None, key: str | None = None, **headers: str) -> Answer:
        """A payment without a key gets a random one, also in a list. With the key "", the request is sent as it is."""
        if key is None and method == "POST":
            body, key = with_new_keys(path, body)
        named = {name.replace("_", "-"): it for name, it in headers.items()} | ({"Idempotency-Key": key} if key else {})
        answer = exchange(self.connect(), method, f"/v1/{path}", body, self.headers | named)
        check(answer.json, schema_of(method, path, answer.status) if answer.status < 300 else {"$ref": "Problem"})
        return answer

    def post(self, path: str, body: Json, key: str | None = None) -> Json:
        answer = self.ask("POST", path, body, key)
        assert answer.status == (207 if path == "writes" and answer.json.get("failed") else 200), answer.text
        return answer.json

    def get(self, path: str) -> Json:
        answer = self.ask("GET", path)
        assert answer.status == 200, answer.text
        return answer.json

    def open(self, name: str) -> Json:
        return self.post("accounts", {"names": [name]})["items"][0]

    def create(self, issuer: str, amount: str, **more: Json) -> str:
        return str(
            self.post("assets", {"issuer": issuer, "data": {"name": "Points"}, "amount": amount} | more)["asset_id"]
        )

    def balances(self, asset: str, *names: str) -> list[str]:
        return [self.get(f"accounts/{it}/balances?asset={asset}")["items"][0]["amount"] for it in names]


def needs_key(operation: Json) -> bool:
    return any(it["name"] == "Idempotency-Key" and it["required"] for it in operation["parameters"])


KEYED_WRITES = {
    re.sub("([A-Z])", r"_\1", operations["post"]["operationId"]).lower()
    for operations in OPENAPI["paths"].values()
    if "post" in operations and needs_key(operations["post"])
}


def with_new_keys(path: str, body: Json) -> tuple[Json, str | None]:
    """The body and the header of a request, with a random key wherever it needs one."""

    def is_payment(write: Json) -> bool:
        return isinstance(write, dict) and not KEYED_WRITES.isdisjoint(write)

    if isinstance(body, dict) and body.get("atomic") is False:
        writes = [{"idempotency_key": str(uuid4())} | it if is_payment(it) else it for it in body["writes"]]
        return body | {"writes": writes}, None
    has_payment = isinstance(body, dict) and any(map(is_payment, body.get("writes", ())))
    return body, str(uuid4()) if has_payment or needs_key(operation_of("POST", path) or {"parameters": []}) else None


def schema_of(method: str, path: str, status: int) -> Json:
    return operation_of(method, path)["responses"][str(status)]["content"]["application/json"]["schema"]


def operation_of(method: str, path: str) -> Json:
    """An asset in a path can be `CLASS/VALUE`, so the longest template is tried first."""
    for template, operations in sorted(OPENAPI["paths"].items(), key=lambda it: -len(it[0])):
        if re.fullmatch(re.sub("{.*}", "[^/]*(/[^/]*)?", template), f"/v1/{path}".partition("?")[0]):
            return operations.get(method.lower())
    return None


def check(value: Json, schema: Json) -> None:
    if "$ref" in schema:
        schema = OPENAPI["components"]["schemas"][schema["$ref"].split("/")[-1]]
    types: dict[str, type[Json]] = {"object": dict, "array": list, "string": str, "integer": int, "boolean": bool}
    assert type(value) is types[schema["type"]], (value, schema)
    if "properties" in schema:
        assert set(schema.get("required", ())) <= value.keys() <= schema["properties"].keys(), (value, schema)
        for name, member in value.items():
            check(member, schema["properties"][name])
    for element in value if "items" in schema else ():
        check(element, schema["items"])
