"""Nothing moves on a guess: a missing key, an empty amount, a mistyped recipient, a forgotten sealed field."""

import json
import unittest
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

from gateways import BASE_PORT, Caller, Json, Ledger, Replica, configure, run

PORT = BASE_PORT + 190
MISSING = (400, "IDEMPOTENCY_KEY_MISSING", "Idempotency-Key")
UNTIL = (datetime.now(UTC) + timedelta(days=1)).isoformat()


class Guesses(unittest.TestCase):
    ledger: Ledger
    replica: Replica
    api: Caller

    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.ledger = Ledger(stack, PORT, 1)
        cls.replica = Replica(stack, configure(stack), PORT + 6, cls.ledger.urls)
        cls.api = Caller(cls.replica.port)
        authority = {"account": "court", "may": ["reassign", "withdraw"]}
        cls.api.post("classes", {"name": "coin", "administrator": "bank", "reissuable": True, "authority": authority})

    def setUp(self) -> None:
        self.asset = self.api.create("bank", "100", **{"class": "coin"})
        self.source = {"asset": self.asset, "from": "bank", "amount": "10"}
        self.payment = self.source | {"to": "shop"}

    def assert_bank_has(self, amount: str) -> None:
        self.assertEqual(self.api.balances(self.asset, "bank"), [amount])

    def paid_and_held(self) -> tuple[str, str]:
        paid, held = self.api.post("transfers", self.payment), self.api.post("holds", self.payment | {"until": UNTIL})
        return paid["transaction_id"], held["transaction_id"]

    def test_every_write_that_moves_or_issues_shares_needs_a_key(self) -> None:
        paid, held = self.paid_and_held()
        parts, act = [{"data": {}, "amount": "10"}], {"authority": "court", "reason": "order"}
        ask = {
            "asset": self.asset,
            "from_address": self.api.open("shop")["address"],
            "to": "bank",
            "amount": "1",
        }
        for path, body in [
            ("transfers", self.payment),
            ("transfer-groups", {"transfers": [self.payment]}),
            ("issues", {"asset": self.asset, "issuer": "bank", "amount": "1"}),
            ("retirements", self.source),
            ("splits", self.source | {"parts": parts}),
            ("merges", {"from": "bank", "parents": [{"asset": self.asset, "amount": "10"}], "parts": parts}),
            ("reversals", {"transaction_id": paid, "by": "shop"}),
            ("holds", self.payment | {"until": UNTIL}),
            (f"holds/{held}/capture", {"by": "shop"}),
            (f"holds/{held}/cancel", {"by": "shop"}),
            ("reassignments", self.payment | act),
            ("withdrawals", self.source | act),
            ("writes", {"atomic": True, "writes": [{"transfer": self.payment}]}),
            ("offers", {"writes": [{"transfer": self.payment}], "asks": [ask], "until": UNTIL}),
        ]:
            self.assertEqual(self.api.ask("POST", path, body, "").problem, MISSING, path)
        self.assert_bank_has("80")

    def test_a_list_with_a_failure_gets_207_and_a_creation_needs_no_key(self) -> None:
        creation = {"create_asset": {"issuer": "bank", "data": {}}}
        for is_atomic in (True, False):
            self.assertEqual(
                self.api.ask("POST", "writes", {"atomic": is_atomic, "writes": [creation]}, "").status, 200
            )
        writes = [creation, {"transfer": self.payment}, {"transfer": self.payment, "idempotency_key": "listed"}]
        answer = self.api.ask("POST", "writes", {"atomic": False, "writes": writes}, "")
        self.assertEqual((answer.status, [item["status"] for item in answer.json["items"]]), (207, [200, 400, 200]))
        self.assertEqual(answer.json["items"][1]["problem"]["field"], "writes[1].idempotency_key")
        self.assert_bank_has("90")

    def test_an_empty_amount_is_not_everything(self) -> None:
        paid, held = self.paid_and_held()
        requests = {"reversals": {"transaction_id": paid, "by": "shop"}, f"holds/{held}/capture": {"by": "shop"}}
        empties: list[Json] = [None, [], {}]
        for path, body in requests.items():
            for empty in empties:
                answer = self.api.ask("POST", path, body | {"amount": empty})
                self.assertEqual(answer.problem, (400, "FIELD_TYPE", "amount"), path)
            self.api.post(path, body | {"amount": "everything"})
        self.assertEqual(self.api.balances(self.asset, "bank", "shop"), ["90", "10"])

    def test_null_is_no_default_that_lasts(self) -> None:
        creation, declaration = {"issuer": "bank", "data": {}}, {"name": "lasting", "administrator": "bank"}
        for path, body, fields in [
            ("assets", creation, ["amount", "class"]),
            ("classes", declaration, ["decimals", "threshold", "unique", "records", "sealed"]),
        ]:
            for field in fields:
                answer = self.api.ask("POST", path, body | {field: None})
                self.assertEqual(answer.problem, (400, "FIELD_TYPE", field))
        self.api.post("assets", creation | {"to": None, "metadata": None, "seal": None})

    def test_a_mistyped_key_gets_no_right_in_a_class(self) -> None:
        stranger = json.loads(run("key", "new", "--out", self.ledger.folder / "unseen.key", "-o", "json").stdout)
        key, declaration = stranger["public_key"], {"name": "rights", "administrator": "bank", "records": True}
        for rights, field in [
            ({"issuer_addresses": [key]}, "issuer_addresses"),
            ({"administrator_addresses": [key]}, "administrator_addresses"),
            ({"editors": {"addresses": [key]}}, "editors.addresses"),
            ({"authority": {"address": key, "may": ["freeze"]}}, "authority.address"),
        ]:
            answer = self.api.ask("POST", "classes", declaration | rights)
            self.assertEqual(answer.problem, (400, "RECIPIENT_UNKNOWN", field))
        self.api.post("classes", declaration | {"issuer_addresses": [stranger["address"]]})
        self.api.post("classes", declaration | {"version": 2, "description": "later", "issuer_addresses": [key]})

    def test_an_empty_recipient_of_an_agreement_is_not_anybody(self) -> None:
        self.api.post("transfers", self.payment)
        ask = {
            "asset": self.asset,
            "from_address": self.api.open("shop")["address"],
            "to": "bank",
            "amount": "1",
        }
        writes = [{"create_asset": {"issuer": "bank", "data": {}}}]
        offer = self.api.post("offers", {"writes": writes, "asks": [ask], "until": UNTIL})["offer"]
        agreement = {"account": "shop", "gives": [{"asset": self.asset, "amount": "1", "to_address": None}]}
        answer = self.api.ask("POST", "offers/countersign", {"offer": offer, "accounts": [agreement]})
        self.assertEqual(answer.problem, (400, "FIELD_TYPE", "accounts[0].gives[0].to_address"))

    def test_a_bare_key_is_paid_only_once_the_ledger_has_seen_it(self) -> None:
        stranger = json.loads(run("key", "new", "--out", self.ledger.folder / "stranger.key", "-o", "json").stdout)
        bare = {"to_address": stranger["public_key"]}
        freeze = {"authority": "court", "class": "coin", "reason": "order"}
        joint = {"to_joint": {"accounts": ["bank"], "addresses": [stranger["public_key"]]}}
        for path, body, field in [
            ("transfers", self.source | bare, "to_address"),
            ("transfers", self.source | joint, "to_joint.addresses"),
            ("transfer-groups", {"transfers": [self.payment, self.source | bare]}, "transfers[1].to_address"),
            ("holds", self.source | bare | {"until": UNTIL}, "to_address"),
            ("assets", {"issuer": "bank", "data": {}} | bare, "to_address"),
            ("issues", {"asset": self.asset, "issuer": "bank", "amount": "1"} | bare, "to_address"),
            ("splits", self.source | {"parts": [{"data": {}, "amount": "10"} | bare]}, "parts[0].to_address"),
            ("reassignments", self.source | bare | {"authority": "court", "reason": "order"}, "to_address"),
            ("freezes", freeze | {"account_address": stranger["public_key"]}, "account_address"),
        ]:
            answer = self.api.ask("POST", path, body)
            self.assertEqual(answer.problem, (400, "RECIPIENT_UNKNOWN", field), path)
            self.assertNotIn(stranger["address"], answer.text)
        self.api.post("transfers", self.source | {"to_address": stranger["address"]})
        self.api.post("transfers", self.source | bare)
        self.assert_bank_has("80")

    def test_an_update_loses_only_the_sealed_fields_that_it_names(self) -> None:
        self.api.post("classes", {"name": "staff", "administrator": "office", "records": True})
        self.api.post("accounts/office/reader-key", {})
        seal = [{"field": field, "readers": ["office"]} for field in ("data.pay.base", "data.iban")]
        data = {"name": "Ann", "iban": "DE02", "pay": {"base": 9}}
        record = self.api.post("records", {"class": "staff", "owner": "office", "data": data, "seal": seal})["asset_id"]
        for removed, tag, problem in [
            (None, '"1"', (400, "FIELD_MISSING", "data")),
            (["data.iban"], '"1"', (400, "FIELD_MISSING", "data")),
            (["data.iban", "data.pay.base", "data.name"], '"1"', (400, "FIELD_VALUE", "remove")),
            (None, '"2"', (412, "REVISION_CONFLICT", "If-Match")),
            (["data.iban", "data.pay.base"], '"1"', (200, None, None)),
        ]:
            update = {"owner": "office", "data": {"name": "Anne"}} | ({"remove": removed} if removed else {})
            self.assertEqual(self.api.ask("PUT", f"records/{record}", update, If_Match=tag).problem, problem)

    def test_a_statement_says_that_a_row_has_more_counterparties(self) -> None:
        transfers = [self.payment | {"to": f"staff:{number}", "amount": "1"} for number in range(17)]
        self.api.post("transfer-groups", {"transfers": transfers})
        rows = self.api.get(f"accounts/bank/statement?asset={self.asset}")["items"]
        self.assertEqual([row.get("more_counterparties") for row in rows], [None, True])

    def test_the_log_has_names_only_with_its_setting(self) -> None:
        stack = self.enterContext(ExitStack())
        for setting in ("false", "true"):
            config = configure(stack)
            if setting == "true":
                config.write_text("log_names = true\n" + config.read_text())
            replica = Replica(stack, config, PORT + 8, self.ledger.urls)
            api, name = Caller(replica.port), f"ticket-{setting}"
            api.post("classes", {"name": name, "administrator": "clerks:bo", "unique": ["guest"]})
            api.post("assets", {"issuer": "clerks:bo", "class": name, "data": {"guest": "Meier"}})
            api.post("transfers", {"asset": f"{name}/Meier", "from": "clerks:bo", "to": "ann@a.example", "amount": "1"})
            address = api.open("ann@a.example")["address"]
            replica.stop()
            found = [text in replica.log.read_text() for text in ("clerks:bo", "ann@a.example", "Meier", address)]
            self.assertEqual(found, [True, True, True, False] if setting == "true" else [False, False, False, True])
