"""The gateway of 0.4.0 goes on after the changelog's step, and repeats nothing that it has done."""

import json
import unittest
from contextlib import ExitStack
from pathlib import Path

from gateways import BASE_PORT, Caller, Json, Replica, declare_open, request, run
from released import PORTS, start_released, upgrade

URL = f"http://127.0.0.1:{PORTS[0]}"
EXIT_CONFIG = 10


class Released(unittest.TestCase):
    api: Caller
    stored: Json
    unchanged_config: Path

    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        folder = start_released(stack, "708d28ec", 21484)
        cls.stored = json.loads((folder / "expected.json").read_text())["gateway"]
        config = folder / "gateway/gateway.toml"
        cls.unchanged_config = config.with_name("unchanged.toml")
        cls.unchanged_config.write_text(config.read_text())
        cls.api = Caller(Replica(stack, declare_open(config), BASE_PORT + 50, URL).port)

    def test_its_settings_stop_with_the_step(self) -> None:
        ran = run("gateway", f"--config={self.unchanged_config}", f"--url={URL}")
        self.assertEqual(ran.returncode, EXIT_CONFIG, ran.stderr)
        self.assertIn("anonymous", ran.stderr)

    def test_its_payments_get_their_first_answers(self) -> None:
        before = {name: self.api.get(f"accounts/{name}/balances")["items"] for name in self.stored["balances"]}
        self.assertEqual(before, self.stored["balances"])
        # A recall has no key. Its answer is about the present.
        for one in (one for one in self.stored["requests"] if one["path"] != "freezes"):
            with self.subTest(one["key"]):
                first = one["answer"]
                if one["path"] == "writes":
                    first = first | {"items": [item | {"replayed": True} for item in first["items"]]}
                self.assertEqual(self.api.post(one["path"], one["body"], one["key"]), first)
        for name, balances in before.items():
            self.assertEqual(self.api.get(f"accounts/{name}/balances")["items"], balances)

    def test_its_events_add_nothing(self) -> None:
        events = self.stored["lots"]["events"]
        answer = self.api.post(events["path"], events["body"])
        self.assertEqual([answer[name] for name in ("written", "repeated", "failed")], [0, 2, 0])

    def test_its_closed_key_stays_closed(self) -> None:
        payment = next(one["body"] for one in self.stored["requests"] if one["path"] == "transfers")
        answer = self.api.ask("POST", "transfers", payment, self.stored["lots"]["closed_key"])
        self.assertEqual(answer.problem[:2], (409, "IDEMPOTENCY_KEY_CLOSED"))

    def test_its_payment_is_refunded_only_up_to_the_rest(self) -> None:
        refund = {"transaction_id": self.stored["lots"]["sale"], "by": "guests:4", "amount": "6"}
        self.assertEqual(self.api.ask("POST", "reversals", refund).json["code"], "REFUND_TOO_LARGE")


class Refunds(unittest.TestCase):
    def test_refunds_before_and_after_the_upgrade_add_up_to_the_payment(self) -> None:
        """The release has refunded 3 of 8."""
        stack = self.enterContext(ExitStack())
        folder = start_released(stack, "708d28ec", 21484)
        sale = json.loads((folder / "expected.json").read_text())["gateway"]["lots"]["sale"]
        api = Caller(Replica(stack, declare_open(folder / "gateway/gateway.toml"), BASE_PORT + 50, URL).port)

        def refund(amount: str, key: str) -> Json:
            return api.ask("POST", "reversals", {"transaction_id": sale, "by": "guests:4", "amount": amount}, key).json

        earlier = refund("1", "on protocol 6")
        change = api.ask("POST", "secret-changes", {"fingerprint": "0" * 16, "moves": "all_now"})
        self.assertEqual(change.problem[:2], (409, "NOT_POSSIBLE"))
        self.assertIn("cairn federation upgrade", change.json["detail"])
        upgrade(folder)
        self.assertEqual(refund("1", "on protocol 6"), earlier)
        codes = [refund(amount, str(at)).get("code") for at, amount in enumerate("53211")]
        self.assertEqual(codes, ["REFUND_TOO_LARGE", None, "REFUND_TOO_LARGE", None, "REFUND_TOO_LARGE"])
        rows = api.get("accounts/guests:4/statement")["items"]
        self.assertEqual([float(row["amount"]) for row in rows if row.get("refund_of") == sale], [-3, -1])


class Lots(unittest.TestCase):
    def test_recalls_and_parts_of_protocol_6_outlast_the_upgrade(self) -> None:
        stack = self.enterContext(ExitStack())
        folder = start_released(stack, "708d28ec", 21484)
        api = Caller(Replica(stack, declare_open(folder / "gateway/gateway.toml"), BASE_PORT + 50, URL).port)
        lot, first, second = (api.get(f"assets/lot%2F{name}")["asset_id"] for name in ("W1", "F1", "F2"))
        act = {"authority": "inspector", "reason": "tested"}
        recall = act | {"asset": lot, "descendants": True}
        posing = act | {"asset": second, "reason": f"stolen [recall of {lot}]"}

        api.post("unfreezes", act | {"asset": second})
        self.assertEqual(api.ask("POST", "freezes", posing).problem, (400, "FIELD_VALUE", "reason"))
        self.assertEqual(api.post("freezes", recall)["changed_descendants"], 1)
        accounts = json.loads((folder / "expected.json").read_text())["gateway"]["lots"]["accounts"]
        address = {account["name"]: account["address"] for account in accounts}
        rules = [f"--issuer={address['mill']}", f"--authority={address['inspector']}", "--expires-field=until"]
        made = run("class", "create", "milk", *rules, f"--key={folder / 'keys/registry.key'}", f"--url={URL}")
        self.assertEqual(made.returncode, 0, made.stderr)
        milk = api.create("mill", "2", **{"class": "milk", "data": {"until": "2020-01-01"}})
        parts = [{"data": {"until": "2999-01-01"}, "amount": "1"}]
        split = {"asset": milk, "from": "mill", "amount": "1", "parts": parts}
        cheese = api.post("splits", split)["parts"][0]["asset_id"]
        for route in ("freezes", "unfreezes"):
            self.assertEqual(api.post(route, recall | {"asset": milk})["changed_descendants"], 1)

        def certified(asset: str) -> Json:
            return json.loads(request(PORTS[0], "GET", f"/api/v2/assets/{asset}?certified=true").json["result"])

        # Validators of 0.4.0 must sign the same bytes.
        self.assertEqual((certified(first)["state"].get("recall"), certified(cheese)["status"]), (None, "in_force"))
        self.assertEqual(api.get(f"assets/{cheese}")["status"], "expired")

        upgrade(folder)
        self.assertEqual((certified(first)["state"]["recall"], certified(cheese)["status"]), (lot, "expired"))
        self.assertEqual(api.ask("POST", "splits", split).problem[1], "PART_EXPIRY")
        api.post("unfreezes", act | {"asset": second})
        api.post("freezes", posing)
        self.assertEqual(api.post("unfreezes", recall)["frozen_descendants"], [second])
        self.assertEqual(api.get(f"assets/{first}")["status"], "in_force")


class OldProtocol(unittest.TestCase):
    def test_a_shipper_keeps_its_events_until_the_upgrade(self) -> None:
        stack = self.enterContext(ExitStack())
        folder = start_released(stack, "23286790", 17484)
        api = Caller(Replica(stack, declare_open(folder / "gateway/gateway.toml"), BASE_PORT + 50, URL).port)
        events = ("POST", "events?issuer=bank", '{"n": 1}\n{"log.level": "info"}')
        refusal = api.ask(*events)
        self.assertEqual(refusal.problem[:2], (503, "NOT_POSSIBLE"))
        self.assertIn("cairn federation upgrade", refusal.json["detail"])
        upgrade(folder)
        self.assertEqual(api.ask(*events).json["written"], 2)
