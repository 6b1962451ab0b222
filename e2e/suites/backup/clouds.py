"""Runs `cairn backup` against servers that behave as those of the clouds do.

Needs `cairn` in PATH, and CAIRN_ADMIN of a validator with blocks. Every command gets an environment of its own,
in which the endpoints of all stores and of all services for credentials are on the loopback address.
"""

import json
import os
import ssl
import subprocess
import tempfile
import unittest
from pathlib import Path

from store import Refusal, Request, Store

KEYS = {"AWS_ACCESS_KEY_ID": "of-the-shell", "AWS_SECRET_ACCESS_KEY": "secret"}
S3 = "s3://bucket/ledger"


class WithStore(unittest.TestCase):
    def setUp(self) -> None:
        home = tempfile.TemporaryDirectory()
        self.addCleanup(home.cleanup)
        self.home = Path(home.name)
        self.store, self.metadata = self.start(), self.start()

    def start(self, tls: ssl.SSLContext | None = None) -> Store:
        store = Store(tls)
        self.addCleanup(store.server_close)
        self.addCleanup(store.shutdown)
        return store

    def cairn(self, line: str, code: int = 0, /, **variables: str) -> str:
        """Returns the output, or the error message if the command is to fail."""
        environment = {
            **{name: os.environ[name] for name in ("PATH", "CAIRN_ADMIN", "CAIRN_URL")},
            "HOME": str(self.home),
            "AWS_ENDPOINT_URL": self.store.url,
            "GOOGLE_BASE_URL": self.store.url,
            "AZURE_STORAGE_ENDPOINT": self.store.url,
            "AZURE_STORAGE_ACCOUNT": "account",
            "AWS_METADATA_ENDPOINT": self.metadata.url,
            "GCE_METADATA_HOST": self.metadata.address,
            "GCE_METADATA_IP": self.metadata.address,
            "AZURE_MSI_ENDPOINT": self.metadata.url,
            **variables,
        }
        command = ["cairn", *line.split()]
        done = subprocess.run(
            command,
            env=environment,
            cwd=self.home,
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, code, f"{line}: {done.stderr}")
        return done.stderr if code else done.stdout


class Clouds(WithStore):
    def ask(self, place: str, **variables: str) -> str:
        """Reads an empty place, and returns the header Authorization."""
        self.assertIn(
            "has no backup", self.cairn(f"backup list {place}", 1, **variables)
        )
        return self.store.authorization

    def test_the_region_is_that_of_a_variable_or_else_of_the_profile(self) -> None:
        self.assertIn("/us-east-1/", self.ask(S3, **KEYS))
        (self.home / ".aws").mkdir()
        (self.home / ".aws/config").write_text(
            "[default]\nregion=usual\n[profile work]\nregion=work\n"
        )
        (self.home / ".aws/credentials").write_text(
            "[work]\naws_access_key_id=of-the-file\naws_secret_access_key=s\n"
        )
        work = {"AWS_PROFILE": "work"}
        for variables, key, region in [
            (work, "file", "work"),
            (work | {"AWS_DEFAULT_REGION": "second"}, "file", "second"),
            (
                work | {"AWS_DEFAULT_REGION": "second", "AWS_REGION": "first"},
                "file",
                "first",
            ),
            (work | KEYS, "shell", "work"),
            ({}, "pod", "usual"),
        ]:
            self.assertRegex(self.ask(S3, **variables), rf"of-the-{key}/\d+/{region}/")

    def test_a_refusal_names_its_remedy(self) -> None:
        for refusal, remedy in [
            ((301, "PermanentRedirect"), "set AWS_REGION=eu-north-1"),
            ((403, "AccessDenied"), "s3:ListBucket"),
            ((403, "InvalidObjectState"), "archive class"),
        ]:

            def refuse(_: Request, refusal: Refusal = refusal) -> Refusal:
                return refusal

            self.store.refuse = refuse
            self.assertIn(remedy, self.cairn(f"backup list {S3}", 1, **KEYS))

    def test_a_backup_continues_without_the_right_to_list(self) -> None:
        self.cairn(f"backup create --to {S3}")
        self.store.refuse = lambda it: (
            None if it.key in self.store.objects else (403, "AccessDenied")
        )
        self.cairn(f"backup create --to {S3}")

    def test_a_server_gets_checksums_only_if_it_needs_them(self) -> None:
        def has_checksum(request: Request) -> bool:
            return "x-amz-checksum-sha256" in request.headers

        self.store.refuse = lambda it: (
            (400, "InvalidArgument") if has_checksum(it) else None
        )
        self.cairn("backup create --to s3://bucket/plain")
        self.store.refuse = lambda it: (
            (400, "InvalidRequest")
            if it.command == "PUT" and not has_checksum(it)
            else None
        )
        self.cairn("backup create --to s3://bucket/locked")

    def test_a_backup_grows_in_a_bucket_that_replaces_nothing(self) -> None:
        self.cairn("key new --out key")
        for place, refusal in [
            ("gs://bucket/google", (403, "RetentionPolicyNotMet")),
            ("az://bucket/azure", (409, "BlobImmutableDueToPolicy")),
        ]:

            def refuse(it: Request, refusal: Refusal = refusal) -> Refusal | None:
                return (
                    refusal
                    if it.command == "PUT" and it.key in self.store.objects
                    else None
                )

            self.store.refuse = refuse
            self.cairn(f"backup create --to {place} --result first")
            self.assertIn(
                "nothing was deleted", self.cairn(f"backup delete {place} --yes", 1)
            )
            self.cairn(f'asset create --key key --data {{"at":"{place}"}}')
            self.cairn(f"backup create --to {place}")
            self.cairn(f"backup verify {place}")
            listed = json.loads(self.cairn(f"backup list {place} --output json"))
            first = json.loads((self.home / "first").read_text())
            self.assertGreater(listed["verified"], first["height"])
            # The first manifest is not taken for the newest.
            self.store.refuse = lambda it: None if it.key else (403, "AccessDenied")
            self.assertIn("denied", self.cairn(f"backup verify {place}", 1))

    def test_a_private_authority_is_trusted_when_it_is_named(self) -> None:
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        leaf = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        for line in (
            f"{new} -subj /CN=ca -keyout ca.key -out ca.crt",
            f"{new} -subj /CN=s3 -keyout s3.key -out s3.crt -CA ca.crt -CAkey ca.key {leaf}",
        ):
            subprocess.run(line.split(), cwd=self.home, capture_output=True, check=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.home / "s3.crt", self.home / "s3.key")
        self.store = self.start(tls)
        self.ask(S3, AWS_CA_BUNDLE="ca.crt")
        # As the operator sets them.
        self.ask(S3, SSL_CERT_FILE="ca.crt", SSL_CERT_DIR="/etc/ssl/certs")
        self.assertIn(
            "no certificate", self.cairn(f"backup list {S3}", 1, AWS_CA_BUNDLE="ca.key")
        )
        self.assertIn("SSL_CERT_FILE", self.cairn(f"backup list {S3}", 1))

    def test_a_proxy_gets_no_request_for_credentials(self) -> None:
        (self.home / "token").write_text("token")
        pod_identity = {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{self.start().url}/v1/credentials",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "token",
        }
        for scheme, variables in [
            ("s3", pod_identity),
            ("s3", {}),
            ("gs", {}),
            ("az", {}),
        ]:
            proxy = self.start()
            self.ask(f"{scheme}://bucket/ledger", HTTP_PROXY=proxy.url, **variables)
            self.assertIn("of-the-pod", proxy.authorization)
            self.assertEqual(
                [it for it in proxy.targets if not it.startswith(self.store.url)], []
            )

    def test_a_transfer_may_take_longer_than_a_silence(self) -> None:
        self.store.transfer_seconds = 2.5
        self.cairn(f"backup create --to {S3}", AWS_READ_TIMEOUT="2s")

    def test_the_variables_of_az_are_read(self) -> None:
        place, connection = (
            "az://bucket/ledger",
            "AccountName=other;AccountKey=a2V5cw==",
        )
        self.assertIn("SharedKey account:", self.ask(place, AZURE_STORAGE_KEY="a2V5"))
        self.assertIn(
            "SharedKey other:",
            self.ask(place, AZURE_STORAGE_CONNECTION_STRING=connection),
        )

    def test_an_account_in_the_url_is_not_replaced_by_that_of_az(self) -> None:
        # AZURE_STORAGE_ENDPOINT keeps the requests on this machine.
        place = "abfss://bucket@own.dfs.core.windows.net/ledger"
        other = "AccountName=other;AccountKey=a2V5cw=="
        self.assertIn(
            "of-the-pod", self.ask(place, AZURE_STORAGE_CONNECTION_STRING=other)
        )

    def test_an_external_account_of_google_needs_a_token(self) -> None:
        (self.home / "account").write_text('{"type": "external_account"}')
        place, file = (
            "gs://bucket/ledger",
            {"GOOGLE_APPLICATION_CREDENTIALS": "account"},
        )
        self.assertIn(
            "GOOGLE_BEARER_TOKEN", self.cairn(f"backup list {place}", 1, **file)
        )
        self.assertEqual(
            self.ask(place, GOOGLE_BEARER_TOKEN="mine", **file), "Bearer mine"
        )


if __name__ == "__main__":
    unittest.main()
