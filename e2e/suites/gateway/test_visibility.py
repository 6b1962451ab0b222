"""Which transactions a grant shows."""

import json
import unittest
from contextlib import ExitStack

from gateways import BASE_PORT, Caller, Json, Ledger, Replica, configure, request, run

PORT = BASE_PORT + 150
GRANTS = {
    "admin": (["*"], ["*"]),
    "guest": (["guest"], ["read"]),
    "customers": (["customers:"], ["read"]),
    "everybody": (["*"], ["read"]),
    "auditor": (["auditor"], ["read", "ledger"]),
}


class Visibility(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        text = '\n[api.keys]\nfile = "api-keys.toml"\n'
        for name, (accounts, actions) in GRANTS.items():
            text += f'[[grants]]\nkey = "{name}"\naccounts = {accounts}\nactions = {actions}\n'
            text += 'recipients = ["treasury"]\n'
        text += '[[grants]]\nkey = "guest"\naccounts = ["treasury"]\nactions = ["attest"]\n'
        config = configure(stack, text)
        keys = {name: json.loads(run("key", "api", "--name", name, "-o", "json").stdout) for name in GRANTS}
        config.with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys.values()))
        cls.ledger = Ledger(stack, PORT, 1)
        port = Replica(stack, config, PORT + 6, cls.ledger.urls).port
        cls.callers = {name: Caller(port, key["key"]) for name, key in keys.items()}
        cls.admin = cls.callers["admin"]
        authority = {"account": "bank", "may": ["freeze", "withdraw"]}
        cls.admin.post("classes", {"name": "euro", "administrator": "treasury", "authority": authority})
        cls.asset = cls.admin.create("treasury", "1000", **{"class": "euro"})

    def write(self, path: str, **body: Json) -> str:
        return str(self.admin.post(path, body)["transaction_id"])

    def pay(self, to: str) -> str:
        return self.write("transfers", asset=self.asset, to=to, amount="5", **{"from": "treasury"})

    def statuses(self, caller: str, transaction: str, query: str = "") -> set[int]:
        paths = (f"transactions/{transaction}{end}{query}" for end in ("", "/receipt"))
        return {self.callers[caller].ask("GET", path).status for path in paths}

    def test_a_receipt_does_not_lead_to_the_payments_of_others(self) -> None:
        salary, own = self.pay("staff:1"), self.pay("guest")
        guest = self.callers["guest"]
        self.assertIn(salary, guest.ask("GET", f"transactions/{own}/receipt").text)
        self.assertEqual(self.statuses("guest", own), {200})
        for caller, status in [("guest", 404), ("customers", 404), ("everybody", 200), ("auditor", 200)]:
            self.assertEqual(self.statuses(caller, salary), {status}, caller)
        for end in ("", "/receipt"):
            answers = []
            for transaction in (salary, "0" * 64):
                answer = guest.ask("GET", f"transactions/{transaction}{end}")
                answers.append((answer.problem, answer.json["detail"].replace(transaction, "ID")))
            self.assertEqual(answers[0], answers[1])
        self.assertEqual(self.statuses("guest", salary, "?account=guest"), {404})
        self.assertEqual(self.statuses("guest", salary, "?account=treasury"), {403})

    def test_a_grant_for_a_prefix_shows_its_accounts(self) -> None:
        paid = self.pay("customers:1")
        for query in ("", "?account=customers:1"):
            self.assertEqual(self.statuses("customers", paid, query), {200})
        self.assertEqual(self.statuses("customers", self.pay("staff:2"), "?account=customers:1"), {404})

    def test_an_account_sees_what_others_do_with_its_shares(self) -> None:
        self.pay("guest")
        shares = {"asset": self.asset, "from": "guest", "amount": "1"}
        hold = self.write("holds", to="hotel", until="2999-01-01T00:00:00Z", **shares)
        act = {"authority": "bank", "reason": "a court order"}
        for transaction in [
            hold,
            self.write(f"holds/{hold}/capture", by="hotel"),
            self.write("withdrawals", **act, **shares),
            self.write("freezes", account="guest", **act, **{"class": "euro"}),
            self.write("unfreezes", account="guest", **act, **{"class": "euro"}),
        ]:
            self.assertEqual(self.statuses("guest", transaction), {200})
            self.assertEqual(self.statuses("customers", transaction), {404})

    def test_a_ledger_without_shards_refuses_the_name_of_one(self) -> None:
        for path in ("/api/v2/status?shard=a", f"/v1/assets/{self.asset}/history?shard=a"):
            answer = request(self.admin.port, "GET", path, None, self.admin.headers)
            self.assertEqual(answer.problem, (400, "PARAM_INVALID", "shard"))
