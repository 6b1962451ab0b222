"""The sink accepts the servers that libpq accepts, and proves its identity in the same ways."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest

from harness import Federation, Postgres, cairn, eventually

NAME = "-subj /CN=localhost"
LEAF = "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE"
CERTIFICATES = {
    "ca": "-subj /CN=ca",
    "self-signed": NAME,
    "named": f"-subj /CN=server {LEAF} -addext subjectAltName=DNS:localhost",
    "misnamed": f"{NAME} {LEAF} -addext subjectAltName=DNS:other",
    "common-name": f"{NAME} {LEAF}",
    "client": f"-subj /CN=certified {LEAF}",
}
ACCESS = b"""hostssl all certified all cert
hostssl all secret all scram-sha-256
host all postgres all trust
local all postgres trust
"""
FULL = "sslmode=verify-full sslrootcert=ca.pem"


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("tls")
    for name, more in CERTIFICATES.items():
        line = f"openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 {more}"
        subprocess.run(f"{line} -keyout {name}.key -out {name}.pem".split(), cwd=directory, check=True)
    (directory / "passwords").write_text("localhost:*:*:other:no\nlocalhost:*:postgres:secret:p\\:ss\n")
    (directory / "passwords").chmod(0o600)
    return directory


@pytest.fixture(scope="module")
def server(files: Path) -> Iterator[Postgres]:
    with Postgres(ssl_ca_file="../ca.pem") as running:
        for file in files.iterdir():
            running.write(file.name, file.read_bytes())
        running.write("data/pg_hba.conf", ACCESS)
        running.admin.rows("CREATE ROLE certified LOGIN; CREATE ROLE secret LOGIN PASSWORD 'p:ss'")
        yield running


@pytest.mark.parametrize(
    ("certificate", "parameters", "refusal"),
    [
        ("", "sslmode=require", "does not support TLS"),
        ("named", FULL, None),
        ("named", f"{FULL} host=127.0.0.1", "not valid for name"),
        ("named", "sslmode=verify-full", "needs `sslrootcert`"),
        ("named", "sslmode=verify-full sslrootcert=absent.pem", "absent.pem"),
        ("named", "sslrootcert=system", "UnknownIssuer"),
        ("named", "sslmode=require sslrootcert=self-signed.pem", "UnknownIssuer"),
        ("named", f"{FULL} user=certified sslcert=client.pem sslkey=client.key", None),
        ("named", f"{FULL} user=certified", "client certificate"),
        ("named", "user=secret passfile=passwords channel_binding=require", None),
        ("named", "user=secret password=mistaken", "password authentication failed"),
        ("named", "user=secret password=p:ss sslmode=disable", "no encryption"),
        ("named", "host={socket} sslmode=require", None),
        ("misnamed", FULL, "not valid for name"),
        ("misnamed", "sslmode=verify-ca sslrootcert=ca.pem", None),
        ("misnamed", "sslmode=verify-ca sslrootcert=self-signed.pem", "UnknownIssuer"),
        ("common-name", FULL, None),
        ("common-name", f"{FULL} host=127.0.0.1", "not valid for name"),
        ("self-signed", "sslmode=require", None),
        ("self-signed", "sslmode=verify-full sslrootcert=self-signed.pem", None),
        ("self-signed", FULL, "invalid peer certificate"),
    ],
)
def test_a_connection_succeeds_where_that_of_libpq_does(
    certificate: str,
    parameters: str,
    refusal: str | None,
    files: Path,
    server: Postgres,
    federation: Federation,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    settings = (
        f"ssl={bool(certificate)}\nssl_cert_file='../{certificate}.pem'\nssl_key_file='../{certificate}.key'"
    )
    server.write("data/postgresql.auto.conf", settings.encode())
    server.admin.rows("SELECT pg_reload_conf()")
    eventually(lambda: server.admin.value("SHOW ssl_cert_file") == f"../{certificate}.pem")
    monkeypatch.chdir(files)
    for name, value in {
        "HOME": files,
        "PGHOST": "localhost",
        "PGPORT": server.port,
        "PGUSER": "postgres",
    }.items():
        monkeypatch.setenv(name, str(value))
    text = "dbname=postgres " + parameters.format(socket=server.directory)

    said = cairn("sink", "check", "--url", federation.url, "--database", text, check=False).stderr
    assert (refusal or "has no tables") in said and "mistaken" not in said
    if refusal:
        pytest.raises(psycopg.OperationalError, psycopg.connect, text)
    else:
        psycopg.connect(text).close()
