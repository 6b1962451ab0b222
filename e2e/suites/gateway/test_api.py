"""An application's day through `cairn dev --gateway`, and repetitions at a second replica."""

import json
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import datetime, timedelta, timezone

from waiting import until

from gateways import BASE_PORT, Caller, Json, Process, Replica, declare_open, later, request, run, scratch

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
KEY_USED = (409, "IDEMPOTENCY_KEY_USED", "Idempotency-Key")


def payment(asset: str, payer: str, to: str, amount: str, **more: Json) -> Json:
    return {"asset": asset, "from": payer, "to": to, "amount": amount} | more


class Api(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.folder, cls.url = scratch(stack), f"http://127.0.0.1:{BASE_PORT}"
        flags = [f"--data-dir={cls.folder}", f"--base-port={BASE_PORT}", f"--gateway=127.0.0.1:{BASE_PORT + 10}"]
        Process(stack, cls.folder / "dev.log", "dev", "--validators=1", *flags).wait_for("\nready\n")
        replica = Replica(stack, declare_open(cls.folder / "gateway.toml"), BASE_PORT + 12, cls.url)
        cls.api, cls.replica = Caller(BASE_PORT + 10), Caller(replica.port)

    def once(self, path: str, body: Json, other: Json, method: str = "POST", **headers: str) -> Json:
        """Writes with a key. The other replica repeats the answer, and refuses the body with `other` in it."""
        revision = headers.get("If_Match", "").strip('"')
        key = f"{self.id()} {method} {path}{revision}"
        first, again = (it.ask(method, path, body, key, **headers) for it in (self.api, self.replica))
        self.assertEqual(first.status, 200, first.text)
        self.assertEqual((again.text, again.headers["ETag"]), (first.text, first.headers["ETag"]))
        self.assertEqual([it.headers["Idempotent-Replayed"] for it in (first, again)], [None, "true"])
        if other:
            self.assertEqual(self.replica.ask(method, path, body | other, key, **headers).problem, KEY_USED)
        return first.json

    def test_points_are_created_paid_read_and_proven(self) -> None:
        creation = {"issuer": "treasury", "data": {"name": "Points"}, "amount": "1000"}
        asset = self.once("assets", creation, {"amount": "1001"})["asset_id"]
        paid = self.once("transfers", payment(asset, "treasury", "customers:4711", "25"), {"to": "customers:4712"})
        self.assertEqual(
            self.replica.get("accounts/customers:4711/balances"), {"items": [{"asset_id": asset, "amount": "25"}]}
        )
        self.once("retirements", {"asset": asset, "from": "treasury", "amount": "5"}, {"amount": "6"})
        page = self.api.get(f"accounts/treasury/statement?asset={asset}&limit=2")
        rows = (
            page["items"]
            + self.api.get(f"accounts/treasury/statement?asset={asset}&limit=2&cursor={page['next']}")["items"]
        )
        self.assertEqual(
            [(it["amount"], it["balance"]) for it in rows], [("1000", "1000"), ("-25", "975"), ("-5", "970")]
        )
        history = self.api.get(f"assets/{asset}/history")["items"]
        self.assertEqual(history[1], self.api.get(f"transactions/{paid['transaction_id']}"))
        self.assertEqual(history[1]["outputs"][0]["addresses"], [self.api.get("accounts/customers%3A4711")["address"]])
        passed = request(self.api.port, "GET", f"/api/v2/assets/{asset}/history")
        self.assertEqual(len(passed.json["items"]), 3)
        self.assertNotRegex(passed.text, "treasury|customers")
        receipt = self.folder / "receipt.json"
        receipt.write_text(self.api.ask("GET", f"transactions/{paid['transaction_id']}/receipt").text)
        self.assertEqual(run("verify", "receipt", receipt, "--genesis", self.folder / "genesis.json").returncode, 0)

    def test_only_the_same_request_is_a_repetition(self) -> None:
        self.api.post("accounts/auditor/reader-key", {})
        pay, end = payment(self.api.create("strict", "10"), "strict", "ann", "1"), datetime.fromisoformat(later(3600))
        sealed = pay | {"metadata": {"price": 1.5}, "seal": [{"field": "price", "readers": ["auditor"]}]}
        self.api.post("transfers", sealed, "sealed")
        self.assertEqual(self.api.ask("POST", "transfers", sealed | {"seal": None}, "sealed").problem, KEY_USED)
        self.api.post("transfer-groups", {"transfers": [pay, pay | {"to": "strict"}]}, "group")
        self.assertEqual(self.api.ask("POST", "transfers", pay, "group").problem, KEY_USED)
        held = self.api.post("holds", pay | {"until": end.isoformat(), "metadata": {"a": 1.5, "b": 2}}, "hold")
        respelled = {"until": end.astimezone(timezone(timedelta(hours=2))).isoformat(), "metadata": {"b": 2, "a": 1.5}}
        text = json.dumps(pay | respelled | {"amount": "1.0"}).replace("1.5}", "1.50}")
        self.assertEqual(self.replica.post("holds", text, "hold"), held)

    def test_a_class_gives_amounts_their_scale(self) -> None:
        self.once("classes", {"name": "euro", "administrator": "bank", "decimals": 2}, {"decimals": 3})
        self.api.post("classes", {"name": "euro", "administrator": "bank", "version": 2, "reissuable": True})
        asset = self.api.create("bank", "10.5", **{"class": "euro"})
        self.once("issues", {"asset": asset, "issuer": "bank", "to": "ann", "amount": "0.07"}, {"amount": "0.08"})
        self.assertEqual(self.api.balances(asset, "bank", "ann"), ["10.50", "0.07"])
        self.assertEqual(
            self.api.get(f"assets/{asset}"),
            {"asset_id": asset, "class": "euro", "decimals": 2, "status": "in_force", "data": {"name": "Points"}},
        )
        self.assertEqual(
            self.api.ask("POST", "transfers", payment(asset, "ann", "bob", "0.005")).problem,
            (400, "AMOUNT_FORMAT", "amount"),
        )
        self.assertIn(
            "0.07 of asset", self.api.ask("POST", "transfers", payment(asset, "ann", "bob", "1")).json["detail"]
        )

    def test_a_mistake_is_refused_with_its_field(self) -> None:
        asset = self.api.create("errors", "10")
        good, account = payment(asset, "errors", "ann", "1"), self.api.open("ann")
        for change, expected in [
            ({"ammount": "1"}, (400, "FIELD_UNKNOWN", "ammount")),
            ({"amount": 1}, (400, "FIELD_TYPE", "amount")),
            ({"amount": None}, (400, "FIELD_MISSING", "amount")),
            ({"amount": "0"}, (400, "AMOUNT_RANGE", "amount")),
            ({"amount": "-1"}, (400, "AMOUNT_FORMAT", "amount")),
            ({"amount": "11"}, (409, "INSUFFICIENT_FUNDS", "amount")),
            ({"to": "Ann"}, (400, "FIELD_VALUE", "to")),
            ({"to": account["address"]}, (400, "FIELD_VALUE", "to")),
            ({"to": account["public_key"]}, (400, "FIELD_VALUE", "to")),
            ({"to": None}, (400, "FIELD_MISSING", "to")),
            ({"to_address": account["address"]}, (400, "FIELD_VALUE", "to_address")),
            ({"to": None, "to_address": account["address"][:-1]}, (400, "FIELD_VALUE", "to_address")),
            ({"asset": "0" * 64}, (404, "NOT_FOUND", "asset")),
            ({"metadata": {"$cairn": {"retire": 0}}}, (400, "FIELD_VALUE", "metadata.$cairn")),
            ({"seal": [{"field": "x", "reader": "ann"}]}, (400, "FIELD_UNKNOWN", "seal[0].reader")),
        ]:
            self.assertEqual(self.api.ask("POST", "transfers", good | change).problem, expected, change)
        twice = json.dumps(good).replace("{", '{"amount": "2", ')
        self.assertEqual(self.api.ask("POST", "transfers", twice).problem, (400, "JSON_DUPLICATE_KEY", "amount"))
        self.assertEqual(
            self.api.ask("GET", "accounts/ann/balances?min_height=1").problem, (400, "PARAM_UNKNOWN", "min_height")
        )
        self.assertEqual(self.api.ask("GET", "accounts/Ann/balances").problem, (400, "PARAM_INVALID", "name"))
        self.assertEqual(self.api.ask("GET", "transfers").headers["Allow"], "POST")
        for headers, status in [
            ({"Origin": "http://shop.example"}, 403),
            ({"Host": "shop.example"}, 403),
            ({"Content_Type": "text/plain"}, 415),
        ]:
            self.assertEqual(self.api.ask("POST", "transfers", good, **headers).status, status, headers)
        self.assertEqual(self.api.balances(asset, "errors"), ["10"])

    def test_a_group_is_paid_whole_or_not_at_all(self) -> None:
        coin, book = self.api.create("buyer", "100"), self.api.create("seller", "1")
        deal = [
            payment(coin, "buyer", "seller", "30"),
            payment(book, "seller", "buyer", "1"),
            payment(coin, "buyer", "fees", "2"),
        ]
        short = self.api.ask("POST", "transfer-groups", {"transfers": [deal[0], deal[1] | {"amount": "2"}]})
        self.assertEqual(short.problem, (409, "INSUFFICIENT_FUNDS", "transfers[1].amount"))
        items = self.once("transfer-groups", {"transfers": deal}, {"transfers": [deal[1], deal[0], deal[2]]})["items"]
        respelled = {"transfers": [it | {"amount": it["amount"] + ".0", "metadata": None, "seal": []} for it in deal]}
        self.assertEqual(
            self.api.post("transfer-groups", respelled, f"{self.id()} POST transfer-groups")["items"], items
        )
        self.assertEqual(([it["asset_id"] for it in items], items[0]), ([coin, book, coin], items[2]))
        self.assertEqual(
            self.api.balances(coin, "buyer", "seller", "fees") + self.api.balances(book, "buyer"),
            ["68", "30", "2", "1"],
        )

    def test_a_hold_is_taken_in_part_or_cancelled(self) -> None:
        asset = self.api.create("guest", "100")
        held = self.once("holds", payment(asset, "guest", "hotel", "40", until=later(3600)), {"until": later(7200)})[
            "transaction_id"
        ]
        self.assertEqual(
            self.api.get("accounts/guest/balances")["items"], [{"asset_id": asset, "amount": "60", "held": "40"}]
        )
        self.assertEqual(
            [(it["id"], it["amount"]) for it in self.api.get("accounts/hotel/holds")["items"]], [(held, "40")]
        )
        self.assertEqual(self.api.ask("POST", f"holds/{held}/cancel", {"by": "guest"}).problem[1], "ESCROW_LOCKED")
        self.assertEqual(
            self.api.ask("POST", f"holds/{held}/capture", {"by": "hotel", "amount": "41"}).problem[1],
            "INSUFFICIENT_FUNDS",
        )
        self.once(f"holds/{held}/capture", {"by": "hotel", "amount": "15"}, {"amount": "16"})
        self.assertEqual(self.api.ask("POST", f"holds/{held}/cancel", {"by": "hotel"}).problem[1], "DOUBLE_SPEND")
        held = self.api.post("holds", payment(asset, "guest", "hotel", "7", until=later(3600)))["transaction_id"]
        self.once(f"holds/{held}/cancel", {"by": "hotel"}, {"metadata": {"why": "other"}})
        held = self.api.post("holds", payment(asset, "guest", "hotel", "9", until=later(4)))["transaction_id"]
        until("the payer cancels", lambda: self.api.ask("POST", f"holds/{held}/cancel", {"by": "guest"}).status == 200)
        self.assertEqual(self.api.balances(asset, "guest", "hotel"), ["85", "15"])

    def test_equal_attestations_are_all_written(self) -> None:
        event = {"issuer": "lab", "about_asset": self.api.create("lab", "1"), "data": {"test": "passed"}}
        made = [self.api.post("attestations", event), self.api.post("attestations", event)]
        made.append(self.once("attestations", event, {"data": {"test": "failed"}}))
        self.assertEqual(len({it["transaction_id"] for it in made}), 3)
        self.assertEqual(self.api.get(f"transactions/{made[0]['transaction_id']}")["data"], event["data"])

    def test_a_record_loses_no_update_and_opens_for_its_reader(self) -> None:
        self.api.post("accounts/office/reader-key", {})
        sealed = [{"field": "data.keeper", "readers": ["office"]}]
        self.api.post(
            "classes", {"name": "car", "administrator": "office", "records": True, "unique": ["vin"], "sealed": sealed}
        )
        first, second = ({"vin": "W1", "keeper": it, "km": 2**70} for it in ("Ann Lee", "Bob Ray"))
        made = self.once("records", {"class": "car", "owner": "office", "data": first}, {"data": second})
        path, update = f"records/{made['asset_id']}", {"owner": "office", "data": second}
        self.assertEqual(self.api.ask("PUT", path, update).status, 428)
        self.once(path, update, {"data": first}, "PUT", If_Match=self.api.ask("GET", path).headers["ETag"])
        self.assertEqual(
            self.api.ask("PUT", path, update, If_Match='"1"').problem, (412, "REVISION_CONFLICT", "If-Match")
        )
        self.assertEqual(
            [it["data"] for it in self.replica.get(f"{path}/revisions?reader=office")["items"]], [first, second]
        )
        for query in ("", "?reader=ann"):
            self.assertNotRegex(self.api.ask("GET", f"{path}/revisions{query}").text, "Ann Lee|Bob Ray")
        with ThreadPoolExecutor() as pool:
            rivals = pool.map(
                lambda it: it.ask("PUT", path, update, If_Match='"2"').status, [self.api, self.replica] * 2
            )
            self.assertEqual(sorted(rivals), [200, 412, 412, 412])
        self.once(path, update | {"data": {"vin": "W1"}, "remove": ["data.keeper"]}, None, "PUT", If_Match='"3"')
        self.once(f"{path}?owner=office", None, None, "DELETE", If_Match='"4"')
        self.assertTrue(self.api.get(path)["deleted"])

    def test_an_authority_freezes_reassigns_and_withdraws(self) -> None:
        authority = {"account": "regulator", "may": ["freeze", "reassign", "withdraw"]}
        self.api.post("classes", {"name": "kwh", "administrator": "agency", "authority": authority})
        asset, act = (
            self.api.create("agency", "100", to="plant", **{"class": "kwh"}),
            {"authority": "regulator", "reason": "audit"},
        )
        freeze = act | {"class": "kwh", "account": "plant"}
        frozen = self.once("freezes", freeze, {"reason": "other"})
        self.assertEqual(self.api.post("freezes", freeze), {"frozen": True})
        idle = [it.ask("POST", "freezes", freeze, "idle") for it in (self.api, self.replica)]
        self.assertEqual([it.json for it in idle], [{"frozen": True}] * 2)
        self.assertEqual([it.headers["Idempotent-Replayed"] for it in idle], [None, "true"])
        self.assertEqual(self.api.ask("POST", "unfreezes", freeze, "idle").problem, KEY_USED)
        self.assertEqual(
            self.api.ask("POST", "freezes", freeze | {"authority": "ann"}, "idle").problem[1:],
            ("AUTHORITY_SIGNER", "authority"),
        )
        too_much = act | payment(asset, "plant", "ann", "101")
        self.assertEqual(self.api.ask("POST", "reassignments", too_much).problem, (409, "INSUFFICIENT_FUNDS", "amount"))
        self.assertEqual(self.api.ask("POST", "transfers", payment(asset, "plant", "ann", "1")).problem[1], "FROZEN")
        self.once("reassignments", act | payment(asset, "plant", "ann", "30"), {"reason": "other"})
        self.once("withdrawals", act | {"asset": asset, "from": "plant", "amount": "20"}, {"amount": "21"})
        self.once("unfreezes", freeze, None)
        self.assertEqual(
            self.api.post("freezes", freeze, f"{self.id()} POST freezes"), frozen, "it does not freeze again"
        )
        self.assertEqual(self.api.post("freezes", freeze, "idle"), {"frozen": True}, "nor does one without effect")
        self.assertEqual(self.api.get("accounts/regulator/balances")["items"], [])
        self.api.post("transfers", payment(asset, "plant", "ann", "1"))
        self.assertEqual(self.api.balances(asset, "plant", "ann"), ["49", "31"])
        weaker = authority | {"may": ["freeze"], "dropped": ["reassign", "withdraw"]}
        version = {"name": "kwh", "administrator": "agency", "version": 2, "authority": weaker}
        self.assertEqual(self.api.ask("POST", "classes", version).problem[1], "AUTHORITY_SIGNER")
        self.api.post("classes", version | {"cosigner": "regulator"})
        self.assertEqual(self.api.ask("POST", "reassignments", too_much).problem[1], "AUTHORITY_POWER")

    def test_an_asset_is_shown_in_its_present_state(self) -> None:
        authority = {"account": "police", "may": ["freeze", "withdraw"]}
        rules = {"records": True, "editors": {"accounts": ["clerk"]}, "authority": authority}
        self.api.post("classes", {"name": "boat", "administrator": "port"} | rules)
        boat = self.api.post("records", {"class": "boat", "owner": "port", "data": {"n": 1}})["asset_id"]
        update = {"owner": "clerk", "data": {"n": 2}}
        self.assertEqual(self.api.ask("PUT", f"records/{boat}", update, If_Match='"1"').status, 200)
        self.assertEqual(self.api.get(f"records/{boat}")["signers"], [self.api.open("clerk")["address"]])
        self.assertEqual(self.api.get(f"assets/{boat}")["data"], {"n": 2})
        act = {"authority": "police", "reason": "stolen", "asset": boat}
        for route, body, flag in (
            ("freezes", act, "frozen"),
            ("withdrawals", act | {"from": "port", "amount": "1"}, "withdrawn"),
        ):
            views = (f"assets/{boat}", f"records/{boat}")
            self.assertEqual([self.api.get(it).get(flag) for it in views], [None, None])
            self.api.post(route, body)
            self.assertEqual([self.api.get(it).get(flag) for it in views], [True, True])

    def test_an_exported_key_signs_for_its_account(self) -> None:
        asset, file = self.api.create("leaver", "10"), self.folder / "leaver.key"
        self.assertEqual(
            run("gateway", "export", "leaver", "--config", self.folder / "gateway.toml", "--out", file).returncode, 0
        )
        to = self.api.open("heir")["address"] + ":4"
        self.assertEqual(
            run("asset", "transfer", "--asset", asset, "--to", to, "--key", file, "--url", self.url).returncode, 0
        )
        self.assertEqual(self.api.balances(asset, "leaver", "heir"), ["6", "4"])

    def test_a_key_that_moves_into_a_signer_repeats_its_writes(self) -> None:
        """OpenSSL stands in for a KMS."""
        declaration, config, file = (
            {"name": "moved", "administrator": "kms"},
            self.folder / "kms.toml",
            self.folder / "kms.key",
        )
        first = self.api.post("classes", declaration, "k")
        self.api.post("accounts/notary/reader-key", {})
        sealed = {"metadata": {"x": 1}, "seal": [{"field": "x", "readers": ["notary"]}]}
        pay = payment(self.api.create("kms", "9"), "kms", "ann", "1", **sealed)
        writes = {"transfers": pay, "assets": {"issuer": "kms", "data": {}} | sealed}
        before = {path: self.api.post(path, body, f"before {path}") for path, body in writes.items()}
        run("gateway", "export", "kms", "--config", self.folder / "gateway.toml", "--out", file)
        seed = 0
        for digit in file.read_text().split()[-1]:
            seed = 58 * seed + BASE58.index(digit)
        (self.folder / "kms.der").write_bytes(bytes.fromhex(f"302e020100300506032b657004220420{seed:064x}"))
        sign = "echo >>calls; cat >message; openssl pkeyutl -sign -rawin -keyform DER -inkey kms.der -in message"
        file.write_text(f'public_key = "{self.api.open("kms")["public_key"]}"\ncommand = ["sh", "-c", "{sign}"]\n')
        config.write_text((self.folder / "gateway.toml").read_text() + '[accounts]\nkms = "kms.key"\n')
        moved = Caller(Replica(self.enterContext(ExitStack()), config, BASE_PORT + 14, self.url).port)
        with ThreadPoolExecutor(20) as pool:
            list(pool.map(lambda _: moved.create("kms", "1"), range(20)))
        self.assertEqual(len((self.folder / "calls").read_text()), 2 + 20, "the signer is checked once")
        self.assertEqual(moved.post("classes", declaration, "k"), first)
        for path, body in writes.items():
            written = {f"before {path}": before[path], f"after {path}": moved.post(path, body, f"after {path}")}
            for key, answer in written.items():
                for caller in (self.api, moved):
                    self.assertEqual(caller.post(path, body, key), answer)
                    self.assertEqual(caller.ask("POST", path, body | {"metadata": {"x": 2}}, key).problem, KEY_USED)
        self.assertEqual(moved.balances(moved.create("kms", "3", **{"class": "moved"}), "kms"), ["3"])
