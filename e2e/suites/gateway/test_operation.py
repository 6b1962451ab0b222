"""Credentials, TLS, the secret, the log, outages and shutdown."""

import http.client
import json
import os
import re
import signal
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from waiting import until

from credentials import Issuer, write_certificate
from gateways import (
    BASE_PORT,
    Caller,
    Ledger,
    Replica,
    configure,
    metric,
    request,
    run,
    wait_until_ready,
)

PORT = BASE_PORT + 50
GRANTS = """
[api.keys]
file = "api-keys.toml"

[[grants]]
key = "admin"
accounts = ["*"]
actions = ["*"]

[[grants]]
key = "shop"
accounts = ["customers:"]
recipients = ["treasury"]
actions = ["read", "transfer", "unseal", "authority"]
"""
MISTYPED_GRANTS = """
[[grants]]
key = "idel"
accounts = ["*"]
actions = ["*"]

[[grants]]
subject = "idle"
accounts = ["*"]
actions = ["*"]
"""
TOKENS_OVER_TLS = """
[api.tls]
certificates = "tls.crt"
key = "tls.key"

[api.oidc]
issuer = "{issuer}"
audience = ["cairn"]
write = ["pay"]

[[grants]]
subject = "till"
accounts = ["customers:"]
actions = ["read", "create", "transfer"]
"""


class Operation(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.ledger = Ledger(cls.enterClassContext(ExitStack()), PORT, 1)

    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())

    def test_a_credential_stays_within_its_grant(self) -> None:
        config = configure(self.stack, GRANTS + MISTYPED_GRANTS)
        keys = {
            it: json.loads(run("key", "api", "--name", it, "-o", "json").stdout) for it in ("admin", "shop", "idle")
        }
        config.with_name("api-keys.toml").write_text("\n".join(it["line"] for it in keys.values()))
        replica = Replica(self.stack, config, PORT + 10, self.ledger.urls)
        admin, shop, idle = (Caller(replica.port, it["key"]) for it in keys.values())
        asset, address = admin.create("treasury", "100", to="customers:1"), admin.get("accounts/treasury")["address"]
        pay = {"asset": asset, "from": "customers:1", "to": "treasury", "amount": "5"}
        paid = shop.post("transfers", pay, "order-1")
        self.assertEqual(admin.post("transfers", pay, "order-1"), paid, "a key belongs to the account")
        for caller, status in [(Caller(replica.port), 401), (Caller(replica.port, "cairn_unknown"), 401), (idle, 403)]:
            self.assertEqual(caller.ask("POST", "transfers", pay, "order-1").status, status)
        take = {"authority": "customers:1", "asset": asset, "amount": "1", "reason": "none"}
        for path, body, field in [
            ("transfers", pay | {"from": "treasury"}, "from"),
            ("transfers", pay | {"from": "customers"}, "from"),
            ("transfers", pay | {"to": "other"}, "to"),
            ("transfers", pay | {"to": None, "to_address": address}, "to_address"),
            ("transfers", pay | {"seal": [{"field": "x", "readers": ["other"]}]}, "seal[0].readers[0]"),
            ("transfer-groups", {"transfers": [pay, pay | {"from": "treasury"}]}, "transfers[1].from"),
            ("withdrawals", take | {"from": "treasury"}, "from"),
            ("withdrawals", take | {"from_address": address}, "from_address"),
            ("freezes", {"authority": "customers:1", "asset": asset, "reason": "none"}, "asset"),
            ("assets", {"issuer": "customers:1", "data": {}}, None),
            ("accounts/treasury/reader-key", {}, "name"),
            ("accounts/treasury/balances", None, "name"),
            ("accounts/customers:1/statement?reader=treasury", None, "reader"),
            (f"assets/{asset}/history", None, None),
        ]:
            self.assertEqual(shop.ask("GET" if body is None else "POST", path, body).problem, (403, "FORBIDDEN", field))
        self.assertEqual(
            [request(replica.port, "GET", "/api/v2/status", None, it.headers).status for it in (shop, admin)],
            [403, 200],
        )
        self.assertEqual(request(replica.port, "GET", "/v1/openapi.json").status, 200)
        self.assertEqual(admin.balances(asset, "customers:1", "treasury"), ["95", "5"])
        log = replica.log.read_text()
        self.assertEqual(re.findall('WARN.*grant.*credential="(.*)"', log), ["key:idel", "subject:idle", "key:idle"])
        payer = admin.get("accounts/customers:1")["address"]
        self.assertRegex(log, f'credential="key:shop".*accounts="{payer}".*"committed".*{paid["transaction_id"]}')
        for secret in (config.with_name("gateway.secret").read_text().strip(), *(it["key"] for it in keys.values())):
            self.assertNotIn(secret, log)
        self.assertEqual(
            metric(replica.port + 1, 'cairn_gateway_writes_total{action="transfer",outcome="repeated"}'), 1
        )

    def test_a_token_pays_over_tls_within_the_grant_of_its_subject(self) -> None:
        issuer = Issuer(self.stack)
        config = configure(self.stack, TOKENS_OVER_TLS.format(issuer=issuer.url))
        certificate = write_certificate(config.parent)
        replica = Replica(self.stack, config, PORT + 18, self.ledger.urls)
        claims = {"sub": "till", "scope": "pay"}
        token = issuer.token(**claims)
        till = Caller(replica.port, token, certificate)
        until("the issuer's keys are known", lambda: till.ask("GET", "accounts/customers:1/balances").status == 200)
        asset = till.create("customers:1", "10")
        pay = {"asset": asset, "from": "customers:1", "to": "customers:2", "amount": "3"}
        till.post("transfers", pay)
        self.assertEqual(till.ask("POST", "transfers", pay | {"from": "treasury"}).problem, (403, "FORBIDDEN", "from"))
        for why, credential, status in [
            ("none", None, 401),
            ("expired", issuer.token(**claims, exp=1), 401),
            ("another audience", issuer.token(**claims, aud="other"), 401),
            ("another key", Issuer(self.stack).token(**claims, iss=issuer.url), 401),
            ("no scope to write", issuer.token(sub="till"), 403),
            ("no grant", issuer.token(sub="other", scope="pay"), 403),
        ]:
            self.assertEqual(
                Caller(replica.port, credential, certificate).ask("POST", "transfers", pay).status, status, why
            )
        with self.assertRaises((OSError, http.client.HTTPException), msg="the port takes no plain HTTP"):
            Caller(replica.port, token).ask("POST", "transfers", pay)
        renewed = Caller(replica.port, token, write_certificate(config.parent))
        until("the new certificate is served", lambda: renewed.ask("GET", "accounts/customers:1").status == 200)
        self.assertEqual(renewed.balances(asset, "customers:1", "customers:2"), ["7", "3"])
        log = replica.log.read_text()
        self.assertRegex(log, 'credential="subject:till".*"gateway/transfer".*"committed"')
        self.assertNotIn(token.rpartition(".")[2], log)

    def test_a_balance_is_answered_while_the_index_of_accounts_is_behind(self) -> None:
        ledger = Ledger(self.stack, PORT + 40, 1)
        # The index opens its files for ever, and SIGTERM would wait for that.
        index = ledger.folder / "validator-0/data/accounts"
        index.mkdir()
        os.mkfifo(index / "version")
        self.stack.callback(ledger.validators[0].stop, signal.SIGKILL)
        api = Caller(Replica(self.stack, configure(self.stack), PORT + 46, ledger.urls).port)
        points, miles = api.create("ann", "10"), api.create("ann", "20")
        api.post("holds", {"asset": points, "from": "ann", "to": "bob", "amount": "3", "until": "2999-01-01T00:00:00Z"})
        self.assertEqual(api.balances(miles, "ann", "bob"), ["20", "0"])
        rows = {row["asset_id"]: (row["amount"], row.get("held")) for row in api.get("accounts/ann/balances")["items"]}
        self.assertEqual(rows, {points: ("7", "3"), miles: ("20", None)})
        self.assertEqual(request(ledger.ports[0], "GET", f"/api/v2/assets/{points}/supply").problem[1], "INDEX_BEHIND")

    def test_an_unsafe_start_is_refused(self) -> None:
        config = configure(self.stack)
        secret, start = (
            config.with_name("gateway.secret"),
            ["gateway", f"--listen=127.0.0.1:{PORT + 12}", f"--url={self.ledger.urls}"],
        )
        self.assertEqual(secret.stat().st_mode & 0o777, 0o600)
        self.assertIn(
            "set api.keys",
            run("gateway", "--config", config, f"--listen=0.0.0.0:{PORT + 12}", f"--url={self.ledger.urls}").stderr,
        )
        self.assertIn("no fingerprint", run(*start, "--secret-file", secret).stderr)
        secret.write_text("ab" * 32)
        self.assertIn("another secret", run(*start, "--config", config).stderr)
        secret.unlink()
        self.assertNotEqual(run("gateway", "init", "--dir", config.parent).returncode, 0)
        self.assertFalse(secret.exists(), "a lost secret is not replaced")

    def test_a_payment_that_outlasts_its_request_is_unknown_and_counts_once(self) -> None:
        config = configure(self.stack, "[api.limits]\nrequest_timeout_s = 1\n")
        api = Caller(Replica(self.stack, config, PORT + 14, self.ledger.urls).port)
        creation = {"issuer": "treasury", "data": {}, "amount": "10"}
        until("it is created", lambda: api.ask("POST", "assets", creation, "points").status == 200)
        asset = api.post("assets", creation, "points")["asset_id"]
        pay, validator = (
            {"asset": asset, "from": "treasury", "to": "ann", "amount": "3"},
            self.ledger.validators[0].child,
        )
        validator.send_signal(signal.SIGSTOP)
        try:
            keyed, plain = api.ask("POST", "transfers", pay, "k"), api.ask("POST", "assets", creation)
        finally:
            validator.send_signal(signal.SIGCONT)
        self.assertEqual([(it.status, it.json["outcome"]) for it in (keyed, plain)], [(503, "unknown")] * 2)
        self.assertEqual([it.headers["Retry-After"] for it in (keyed, plain)], ["1", None], "only one may be repeated")
        until("it is paid", lambda: api.ask("POST", "transfers", pay, "k").status == 200)
        until("it is read", lambda: api.ask("GET", "accounts/ann/balances").status == 200)
        self.assertEqual(api.balances(asset, "ann"), ["3"])

    def test_a_payment_in_progress_is_answered_after_sigterm(self) -> None:
        replica = Replica(self.stack, configure(self.stack), PORT + 16, self.ledger.urls)
        wait_until_ready(replica.port + 1)
        api, validator = Caller(replica.port), self.ledger.validators[0].child
        pay = {"asset": api.create("treasury", "10"), "from": "treasury", "to": "ann", "amount": "3"}
        validator.send_signal(signal.SIGSTOP)
        with ThreadPoolExecutor() as pool:
            try:
                answer = pool.submit(api.ask, "POST", "transfers", pay)
                replica.wait_for('route="gateway/transfer"')
                replica.child.terminate()
                until("it is not ready", lambda: request(replica.port + 1, "GET", "/readyz").status == 503)
            finally:
                validator.send_signal(signal.SIGCONT)
            self.assertEqual((answer.result().status, replica.child.wait()), (200, 0))
