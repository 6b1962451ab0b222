"""What becomes of holds, and refunds in parts."""

import json
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from waiting import until

from gateways import BASE_PORT, Answer, Caller, Json, Ledger, Replica, configure, later, request, run, wait_until_ready
from sharded import ShardedLedger, ShardedReplica

PORT = BASE_PORT + 170
KEPT_BLOCKS = 16
GRANTS = {
    "admin": 'accounts = ["*"]\nactions = ["*"]',
    "both": 'accounts = ["shop", "guest"]\nactions = ["read", "transfer", "hold"]',
    "shop": 'accounts = ["shop"]\nrecipients = ["guest", "customers:"]\nactions = ["read", "transfer", "hold"]',
    "stranger": 'accounts = ["stranger"]\nactions = ["read", "transfer"]',
}


class Case(unittest.TestCase):
    """One validator and two replicas. In each test, `guest` has 100.00 of a new asset, and `shop` too."""

    port = PORT

    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        grants = "".join(f'[[grants]]\nkey = "{name}"\n{grant}\n' for name, grant in GRANTS.items())
        cls.config = configure(stack, f'\n[api.keys]\nfile = "api-keys.toml"\n{grants}')
        keys = {name: json.loads(run("key", "api", "--name", name, "-o", "json").stdout) for name in GRANTS}
        cls.config.with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys.values()))
        cls.ledger = Ledger(stack, cls.port, 1)
        first, second = (Replica(stack, cls.config, cls.port + at, cls.ledger.urls).port for at in (6, 8))
        cls.callers = {name: Caller(first, key["key"]) for name, key in keys.items()}
        cls.api, cls.replica = cls.callers["admin"], Caller(second, keys["admin"]["key"])
        authority = {"account": "bank", "may": ["reassign"]}
        cls.api.post("classes", {"name": "euro", "administrator": "mint", "decimals": 2, "authority": authority})

    def setUp(self) -> None:
        self.asset = self.api.create("mint", "200", to="guest", **{"class": "euro"})
        self.pay("100")

    def pay(self, amount: str, payer: str = "guest", to: str = "shop") -> str:
        body = {"asset": self.asset, "from": payer, "to": to, "amount": amount}
        return str(self.api.post("transfers", body)["transaction_id"])

    def hold(self, amount: str = "10", seconds: int = 3600, **more: Json) -> str:
        body = {"asset": self.asset, "from": "guest", "to": "shop", "amount": amount, "until": later(seconds)}
        return str(self.api.post("holds", body | more)["transaction_id"])

    def refund(self, payment: str, key: str | None = None, caller: Caller | None = None, **more: Json) -> Answer:
        body = {"transaction_id": payment, "by": "shop"} | more
        return (caller or self.api).ask("POST", "reversals", body, key and f"{self.id()} {key}")

    def assert_balances(self, guest: str, shop: str) -> None:
        self.assertEqual(self.api.balances(self.asset, "guest", "shop"), [guest, shop])

    def command(self, account: str, *arguments: object) -> Json:
        """What the command prints with the key of an account."""
        key = self.config.with_name(f"{account}.key")
        if not key.exists():
            exported = run("gateway", "export", account, f"--config={self.config}", f"--out={key}")
            self.assertEqual(exported.returncode, 0, exported.stderr)
        ended = run(*arguments, f"--key={key}", f"--url={self.ledger.urls}", "--output=json")
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return json.loads(ended.stdout)


class Holds(Case):
    def expired_hold(self, amount: str) -> str:
        held = self.hold(amount, seconds=4)
        until("the hold has expired", lambda: self.api.get(f"holds/{held}")["state"] == "expired")
        return held

    def test_one_read_and_each_line_say_what_became_of_a_hold(self) -> None:
        captured, cancelled, taken, kept = (self.hold(metadata={"order": at}) for at in range(4))
        ends = {
            captured: self.api.post(f"holds/{captured}/capture", {"by": "shop", "amount": "2.5"})["transaction_id"],
            cancelled: self.api.post(f"holds/{cancelled}/cancel", {"by": "shop"})["transaction_id"],
        }
        guest, bank = (self.api.open(name)["address"] for name in ("guest", "bank"))
        act = ["authority", "reassign", f"--asset={self.asset}", f"--owner={guest}", f"--to={bank}", "--reason=order"]
        self.command("bank", *act, f"--spend={taken}:0", "--amount=all")
        expected = {captured: ("captured", "2.50"), cancelled: ("cancelled", None), taken: ("taken", None)}
        for order, (held, state) in enumerate((expected | {kept: ("open", None)}).items()):
            shown = self.callers["shop"].get(f"holds/{held}")
            self.assertEqual((shown["state"], shown.get("captured")), state)
            self.assertEqual((shown["from"], shown["to"], shown["amount"]), ("guest", "shop", "10.00"))
            self.assertEqual(shown["metadata"], {"order": order})
            if held != taken:
                self.assertEqual(shown.get("ended_by"), ends.get(held))
        for account in ("guest", "shop"):
            lines = self.api.get(f"accounts/{account}/statement?asset={self.asset}")["items"]
            begun = [line["hold_id"] for line in lines if line["kind"] == "escrowed"]
            self.assertEqual(begun, [captured, cancelled, taken, kept])
            ended = [line for line in lines if "hold_state" in line]
            self.assertEqual({line["hold_id"]: (line["hold_state"], line.get("captured")) for line in ended}, expected)
        [listed] = self.api.get(f"accounts/shop/holds?asset={self.asset}")["items"]
        self.assertEqual((listed["id"], listed["state"], listed["metadata"]), (kept, "open", {"order": 3}))

    def test_a_hold_is_shown_only_to_its_parties_and_opens_for_its_reader(self) -> None:
        self.api.post("accounts/shop/reader-key", {})
        held = self.hold(metadata={"name": "Ann"}, seal=[{"field": "metadata.name", "readers": ["shop"]}])
        self.assertNotEqual(self.api.get(f"holds/{held}")["metadata"], {"name": "Ann"})
        self.assertEqual(self.api.get(f"holds/{held}?reader=shop")["metadata"], {"name": "Ann"})
        for hidden in (held, "0" * 64, self.asset):
            self.assertEqual(self.callers["stranger"].ask("GET", f"holds/{hidden}").problem, (404, "NOT_FOUND", None))
        self.assertEqual(self.callers["stranger"].ask("GET", f"holds/{held}?account=shop").status, 403)

    def test_an_expired_hold_returns_to_its_payer(self) -> None:
        by_payer = self.hold("10", seconds=4)
        by_receiver = self.expired_hold("20")
        listed = self.api.get(f"accounts/shop/holds?asset={self.asset}")["items"]
        self.assertEqual([hold["state"] for hold in listed], ["expired"] * 2)
        self.hold("5")
        free = {"asset_id": self.asset, "amount": "95.00", "expired_holds": "30.00", "held": "5.00"}
        for path in ("accounts/guest/balances?", "balances?prefix=guest&"):
            self.assertEqual(self.api.get(f"{path}asset={self.asset}")["items"], [free])
        self.assertEqual(self.api.get(f"accounts/shop/balances?asset={self.asset}")["items"][0]["incoming"], "5.00")
        cancel = f"holds/{by_receiver}/cancel"
        self.assertEqual(self.callers["shop"].ask("POST", cancel, {"by": "shop"}).problem[1], "ESCROW_EXPIRED")
        first, again = (self.callers["both"].post(cancel, {"by": "shop"}, "late") for _ in range(2))
        self.assertEqual(first, again)
        self.api.post(f"holds/{by_payer}/cancel", {"by": "guest"})
        states = [self.api.get(f"holds/{held}")["state"] for held in (by_payer, by_receiver)]
        self.assertEqual(states, ["returned", "cancelled"])
        self.assert_balances("95.00", "100.00")

    def test_an_expired_hold_does_not_block_its_payer(self) -> None:
        kept = self.hold("10")
        body = {"asset": self.asset, "from": "guest", "to": "shop", "amount": "90"}
        expired = self.hold("90", seconds=4)
        until("the payment is made", lambda: self.api.ask("POST", "transfers", body).status == 200)
        self.assertEqual([self.api.get(f"holds/{held}")["state"] for held in (kept, expired)], ["open", "returned"])

    def test_parts_never_exceed_the_payment(self) -> None:
        paid = self.pay("10")
        parts = [self.refund(paid, amount="2") for _ in range(2)]
        self.assertEqual([part.status for part in parts], [200, 200])
        self.assert_balances("94.00", "106.00")
        too_much = self.refund(paid, amount="6.01")
        self.assertEqual(too_much.problem, (409, "REFUND_TOO_LARGE", "amount"))
        self.assertIn("6.00 of the 10.00", too_much.json["detail"])
        rest = self.refund(paid, "rest")
        self.assertEqual(self.api.get(f"transactions/{rest.json['transaction_id']}")["metadata"], {"reverses": paid})
        again = self.refund(paid, "rest", self.replica)
        self.assertEqual((again.text, again.headers["Idempotent-Replayed"]), (rest.text, "true"))
        self.assertEqual(self.refund(paid, "another").problem[:2], (409, "REFUND_TOO_LARGE"))
        self.assertEqual(self.refund(paid, amount="0.01").status, 409)
        self.assert_balances("100.00", "100.00")

    def test_a_whole_refund_answers_only_its_own_key(self) -> None:
        paid = self.pay("10")
        first = self.refund(paid, "first")
        self.assertEqual(self.refund(paid, "second").problem[:2], (409, "REFUND_TOO_LARGE"))
        writes = [{"reverse": {"transaction_id": paid, "by": "shop"}, "idempotency_key": "listed"}]
        [item] = self.api.post("writes", {"atomic": False, "writes": writes})["items"]
        self.assertEqual(item["status"], 409)
        self.assertEqual(self.refund(paid, "first", self.replica).text, first.text)

    def test_a_part_with_a_key_is_paid_once(self) -> None:
        paid = self.pay("10")
        first = {key: self.refund(paid, key, amount=amount) for key, amount in [("a", "2"), ("b", "2")]}
        self.assertEqual(self.refund(paid, "a", amount="2").text, first["a"].text)
        self.assertEqual(self.refund(paid, "a", amount="3").problem[1], "IDEMPOTENCY_KEY_USED")
        first["c"] = self.refund(paid, "c", amount="6")
        for key, amount in [("a", "2"), ("b", "2"), ("c", "6")]:
            again = self.refund(paid, key, self.replica, amount=amount)
            self.assertEqual((again.text, again.headers["Idempotent-Replayed"]), (first[key].text, "true"))
            shown = self.api.get(f"transactions/{again.json['transaction_id']}")
            self.assertEqual(shown["outputs"][0]["amount"], f"{amount}.00")
        self.assert_balances("100.00", "100.00")

    def test_a_closed_key_refunds_nothing(self) -> None:
        paid = self.pay("10")
        self.api.post("accounts/shop/closed-keys", {"key": f"{self.id()} closed"})
        self.assertEqual([self.refund(paid, "closed", **more).status for more in ({"amount": "2"}, {})], [409, 409])
        self.assert_balances("90.00", "110.00")

    def test_rivals_at_two_replicas_refund_no_more_than_the_total(self) -> None:
        paid = self.pay("10")

        def refund(at: int) -> Answer:
            return self.refund(paid, str(at) if at < 3 else None, [self.api, self.replica][at % 2], amount="3")

        with ThreadPoolExecutor(6) as pool:
            answers = list(pool.map(refund, range(6)))
        self.assertEqual(sorted(answer.status for answer in answers), [200] * 3 + [409] * 3)
        self.assertEqual(len({answer.text for answer in answers if answer.status == 200}), 3)
        self.assert_balances("99.00", "101.00")

    def test_the_losers_among_refunds_with_own_keys_are_too_large(self) -> None:
        def refund(paid: str, at: int) -> Answer:
            amount = {"amount": "4"} if at else {}
            return self.refund(paid, f"{paid} {at}", [self.api, self.replica][at % 2], **amount)

        for paid in [self.pay("10") for _ in range(4)]:
            with ThreadPoolExecutor(3) as pool:
                answers = list(pool.map(refund, [paid] * 3, range(3)))
            self.assertLessEqual({answer.json.get("code") for answer in answers}, {None, "REFUND_TOO_LARGE"})
        self.assert_balances("100.00", "100.00")

    def test_a_part_and_the_authority_at_once_return_exactly_the_payment(self) -> None:
        for delay_ms in range(0, 60, 4):
            paid = self.pay("10")
            with ThreadPoolExecutor(1) as pool:
                reversal = pool.submit(self.command, "bank", "asset", "reverse", paid)
                time.sleep(delay_ms / 1000)
                self.refund(paid, amount="4")
                reversal.result()
            self.assert_balances("100.00", "100.00")

    def test_only_a_real_refund_names_its_payment_in_a_statement(self) -> None:
        paid = self.pay("10")
        posing = {"asset": self.asset, "from": "shop", "to": "guest", "amount": "4", "metadata": {"reverses": paid}}
        self.api.post("transfers", posing)
        real = self.refund(paid, amount="4").json["transaction_id"]
        for account in ("guest", "shop"):
            rows = self.api.get(f"accounts/{account}/statement?asset={self.asset}")["items"]
            self.assertEqual(
                {row["transaction_id"]: row["refund_of"] for row in rows if "refund_of" in row}, {real: paid}
            )
        self.assertNotIn("group", request(self.port, "GET", f"/api/v2/transactions/{real}").text)

    def test_a_payer_that_must_sign_is_a_cosigner_of_its_refund(self) -> None:
        self.api.post("classes", {"name": "deed", "administrator": "guest", "receivers": "signing"})
        self.asset = self.api.create("guest", "10", **{"class": "deed"})
        paid = self.api.post(f"holds/{self.hold()}/capture", {"by": "shop"})["transaction_id"]
        self.assertEqual(self.refund(paid, amount="4").problem[1], "CLASS_RECEIVER")
        first, again = (self.refund(paid, "part", amount="4", cosigners=["guest"]) for _ in range(2))
        self.assertEqual((first.status, again.text), (200, first.text))
        self.assert_balances("4", "6")

    def test_refunds_in_a_list_are_repeated_as_they_were_made(self) -> None:
        for is_atomic in (True, False):
            first, second = self.pay("10"), self.pay("10", "shop", "guest")
            part = {"reverse": {"transaction_id": first, "by": "shop", "amount": "4"}}
            whole = {"reverse": {"transaction_id": second, "by": "guest"}}
            keys = [{}, {}] if is_atomic else [{"idempotency_key": "part"}, {"idempotency_key": "whole"}]
            body = {"atomic": is_atomic, "writes": [part | keys[0], whole | keys[1]]}
            made, again = (self.api.post("writes", body, "list" if is_atomic else None) for _ in range(2))
            self.assertEqual(*([item["result"] for item in answer["items"]] for answer in (made, again)))
            self.refund(first)
            self.assert_balances("100.00", "100.00")

    def test_the_command_and_the_authority_pay_only_the_rest(self) -> None:
        for signer in ("shop", "bank"):
            paid = self.pay("10")
            self.refund(paid, amount="4")
            self.command(signer, "asset", "reverse", paid)
            self.assert_balances("100.00", "100.00")
            self.assertEqual(self.refund(paid).problem[:2], (409, "REFUND_TOO_LARGE"))
            self.assertEqual(self.refund(paid, amount="1").status, 409)

    def test_a_reversal_within_a_grant_needs_no_external(self) -> None:
        shop = self.callers["shop"]
        self.assertEqual(self.refund(self.pay("10"), caller=shop).status, 200)
        self.pay("10", to="customers:1")
        self.pay("10", to="outsider")
        paid = self.pay("10", "customers:1")
        self.assertEqual(self.refund(paid, caller=shop, to="guest").problem, (400, "FIELD_VALUE", "to"))
        self.assertEqual(self.refund(paid, caller=shop, to="customers:1", amount="1").status, 200)
        paid = self.pay("10", "outsider")
        self.assertEqual(self.refund(paid, caller=shop).problem, (403, "FORBIDDEN", "transaction_id"))
        self.assertEqual(self.refund(paid, caller=shop, to="outsider").status, 403)


class Pruned(Case):
    port = PORT + 10

    def prune(self) -> None:
        """Drops all blocks so far."""
        [validator] = self.ledger.validators
        backup = self.ledger.folder / "backup"
        config = self.ledger.folder / "validator-0/cairn.toml"
        validator.stop()
        config.write_text(f"retention = {{ size = '1 KB', backup = '{backup}' }}\n{config.read_text()}")
        validator.start()
        wait_until_ready(self.port + 2)
        height = request(self.port, "GET", "/api/v2/status").json["height"]
        for _ in range(KEPT_BLOCKS + 1):
            self.api.create("filler", "1")
        run("backup", "create", f"--to={backup}", f"--admin=127.0.0.1:{self.port + 2}").check_returncode()
        run("backup", "verify", backup, f"--genesis={self.ledger.folder}/genesis.json").check_returncode()
        until("the blocks are pruned", lambda: request(self.port, "GET", f"/api/v2/blocks/{height}").status == 410)

    def test_holds_end_and_refunds_repeat_after_pruning(self) -> None:
        whole, in_parts, captured, cancelled = self.pay("10"), self.pay("10"), self.hold(), self.hold()
        first = [self.refund(whole, "whole").json, self.refund(in_parts, "part", amount="4").json]
        self.prune()
        again = [self.refund(whole, "whole").json, self.refund(in_parts, "part", amount="4").json]
        for before, after in zip(first, again, strict=True):
            self.assertEqual(before | after, before | {"pruned": True})
            self.assertLessEqual({"transaction_id", "height"}, after.keys())
        for more in ({}, {"amount": "1"}):
            self.assertEqual(self.refund(in_parts, **more).problem, (410, "PRUNED", "transaction_id"))
        self.assertEqual(self.refund(whole, "another key").problem, (410, "PRUNED", "transaction_id"))
        self.assertEqual(self.api.get(f"holds/{captured}?account=shop")["state"], "open")
        for path in (f"holds/{captured}/capture", f"holds/{cancelled}/cancel"):
            ended = self.api.post(path, {"by": "shop"}, path)
            self.assertEqual(self.api.post(path, {"by": "shop"}, path), ended)
            self.assertEqual(self.api.ask("POST", path, {"by": "shop"}).problem[:2], (410, "PRUNED"))


class OnShards(unittest.TestCase):
    def test_the_gateway_and_the_command_share_the_refunds_of_a_payment_on_any_shard(self) -> None:
        stack = self.enterContext(ExitStack())
        ledger, config = ShardedLedger(stack, BASE_PORT), configure(stack)
        api = Caller(ShardedReplica(stack, config, BASE_PORT + 20, ledger.list).port)
        keys = {name: config.with_name(f"{name}.key") for name in ("guest", "shop")}
        for name, key in keys.items():
            run("gateway", "export", name, f"--config={config}", f"--out={key}").check_returncode()
        guest, shop = (api.open(name)["address"] for name in keys)
        as_guest = f"--key={keys['guest']}"
        asset = ledger.command("asset", "create", "--data={}", "--amount=100", "--shard=shard-1", as_guest)["asset_id"]
        ledger.command("asset", "move", asset, "--amount=50", "--to-ledger=shard-0", f"--to={guest}", as_guest)
        api.post("transfers", {"asset": asset, "from": "guest", "to": "shop", "amount": "10"})
        for shard in ("shard-0", "shard-1"):
            payment = [
                "asset",
                "transfer",
                f"--asset={asset}",
                f"--to={shop}",
                "--amount=10",
                f"--shard={shard}",
                as_guest,
            ]
            paid = ledger.command(*payment)["transaction_id"]
            body = {"transaction_id": paid, "by": "shop", "amount": "3"}
            first, again = (api.post("reversals", body, shard) for _ in range(2))
            self.assertEqual((again, again["asset_id"]), (first, asset))
            api.post("reversals", body)
            ledger.command("asset", "reverse", paid, f"--key={keys['shop']}")
            self.assertEqual(api.ask("POST", "reversals", body).status, 409)
            self.assertEqual(api.balances(asset, "guest", "shop"), ["90", "10"])
            hold = ["escrow", "create", asset, "5", f"--to={shop}", "--deadline=2999-01-01T00:00:00Z"]
            held = ledger.command(*hold, f"--shard={shard}", as_guest)["transaction_id"]
            [listed] = api.get(f"accounts/shop/holds?asset={asset}")["items"]
            self.assertEqual((listed["id"], listed["asset_id"]), (held, asset))
            api.post(f"holds/{held}/cancel", {"by": "shop"})
            self.assertEqual(api.get(f"holds/{held}")["state"], "cancelled")
            line = api.get(f"accounts/shop/statement?asset={asset}&order=desc")["items"][0]
            self.assertEqual((line["hold_id"], line["hold_state"]), (held, "cancelled"))
