"""Splits, merges, joint owners, revocations, files, and payments from many receipts."""

import json
import unittest
from contextlib import ExitStack

from gateways import BASE_PORT, Caller, Json, Ledger, Replica, configure, request, run

PORT = BASE_PORT + 160
GRANTS = """
[api.keys]
file = "api-keys.toml"

[[grants]]
key = "admin"
accounts = ["*"]
actions = ["*"]

[[grants]]
key = "shop"
accounts = ["shop:"]
recipients = ["partner"]
actions = ["retire", "create", "transfer", "attest"]

[[grants]]
key = "halves"
accounts = ["*"]
actions = ["retire"]

[[grants]]
key = "halves"
accounts = ["*"]
actions = ["create"]
"""
FILE = {"name": "report.pdf", "size": 7, "sha256": "ab" * 32}
KEY_USED = (409, "IDEMPOTENCY_KEY_USED", "Idempotency-Key")


class Payments(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        ledger, config = Ledger(stack, PORT, 1), configure(stack, GRANTS)
        names = ("admin", "shop", "halves")
        keys = [json.loads(run("key", "api", "--name", name, "-o", "json").stdout) for name in names]
        config.with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys))
        replica = Replica(stack, config, PORT + 10, ledger.urls)
        cls.api, cls.shop, cls.halves = (Caller(replica.port, key["key"]) for key in keys)

    def declare(self, name: str, **rules: Json) -> Json:
        self.api.post("classes", {"name": name, "administrator": "mint"} | rules)
        return {"class": name}

    def once(self, path: str, body: Json, other: Json) -> Json:
        """Writes with a key. A repetition gets the same answer, and the body with `other` in it is refused."""
        key = f"{self.id()} {path}"
        first = self.api.post(path, body, key)
        self.assertEqual(self.api.post(path, body, key), first)
        self.assertEqual(self.api.ask("POST", path, body | other, key).problem, KEY_USED)
        return first

    def refused(self, path: str, body: Json, *problem: object) -> str:
        answer = self.api.ask("POST", path, body)
        self.assertEqual(answer.problem, problem, answer.text)
        return str(answer.json["detail"])

    def terms(self, written: Json) -> Json:
        found = request(PORT, "GET", f"/api/v2/transactions/{written['transaction_id']}").json
        return found["transaction"]["metadata"]["$cairn"]

    def balance(self, asset: str, name: str) -> Json:
        return self.api.get(f"accounts/{name}/balances?asset={asset}")["items"][0]

    def with_receipts(self, name: str, schema: Json, metadata: Json) -> str:
        """An asset of which the account `name` has received 1.00, 200 times."""
        rules = self.declare(name, decimals=2, metadata_schema=schema)
        asset = self.api.create("mint", "200", metadata=metadata, **rules)
        receipt = {"asset": asset, "from": "mint", "to": name, "amount": "1", "metadata": metadata}
        for _ in range(2):
            self.api.post("transfer-groups", {"transfers": [receipt] * 100})
        return asset

    def test_parts_inherit_the_class_and_cannot_outweigh_their_parents(self) -> None:
        rules = self.declare("stone", unique=["serial"], conserved_field="carat")
        stone = self.api.create("mint", "1", data={"serial": "R", "carat": 4}, to="dealer", **rules)
        parts = [{"data": {"serial": "A", "carat": 3}}, {"data": {"serial": "B", "carat": 1}, "files": [FILE]}]
        split = {"asset": stone, "from": "dealer", "amount": "1", "issuer": "mint", "parts": parts}
        heavy = {"data": {"serial": "C", "carat": 5}}
        self.assertEqual(
            self.api.ask("POST", "splits", split | {"parts": [heavy]}).problem[1:], ("CLASS_CONSERVED", "parts")
        )
        self.assertEqual(
            self.api.ask("POST", "splits", split | {"issuer": None}).problem[1:], ("CLASS_ISSUER", "issuer")
        )
        made = self.once("splits", split, {"parts": parts[:1]})
        self.assertEqual([retirement["asset_id"] for retirement in made["retirements"]], [stone])
        terms = self.terms(made["parts"][1])
        self.assertEqual((terms["class"]["name"], terms["parents"], terms["files"]), ("stone", [stone], [FILE]))

        parents = [{"asset": part["asset_id"], "amount": "1"} for part in made["parts"]]
        whole = {"data": {"serial": "M", "carat": 4}, "to": "buyer"}
        merge = {"parents": parents, "from": "dealer", "issuer": "mint", "parts": [whole]}
        self.assertEqual(self.api.ask("POST", "merges", merge | {"parts": [heavy]}).problem[1], "CLASS_CONSERVED")
        [merged] = self.once("merges", merge, {"parts": [heavy]})["parts"]
        self.assertEqual(self.api.balances(merged["asset_id"], "buyer"), ["1"])
        self.assertEqual(len(self.terms(merged)["parents"]), 2)

    def test_a_split_guesses_nothing_and_names_the_field_at_fault(self) -> None:
        flour = self.api.create("mint", "10", **self.declare("flour", decimals=3))
        water = self.api.create("mint", "10")
        parents = [{"asset": water, "amount": "2"}, {"asset": flour, "amount": "1.5"}]
        dough = {"data": {"name": "dough"}, "amount": "3.5", "class": "flour"}
        merge = {"parents": parents, "from": "mint", "parts": [dough]}
        for change, *problem in [
            ({"parts": [{"data": {"name": "dough"}, "class": "flour"}]}, 400, "FIELD_MISSING", "parts[0].amount"),
            ({"parts": [{"data": {"name": "dough"}, "amount": "3.5"}]}, 400, "FIELD_MISSING", "parts[0].class"),
            ({"parts": [dough | {"to": "a"}], "cosigners": ["mint"]}, 400, "FIELD_VALUE", "cosigners"),
            ({"parts": [dough], "cosigners": ["other"]}, 400, "FIELD_MISSING", "parts[0].to"),
            ({"parts": [dough] * 15}, 400, "FIELD_VALUE", "parts"),
            ({"parts": []}, 400, "FIELD_VALUE", "parts"),
            ({"parents": parents[:1] * 2}, 400, "FIELD_VALUE", "parents[1].asset"),
        ]:
            self.refused("merges", merge | change, *problem)
        too_much = merge | {"parents": [parents[0], {"asset": flour, "amount": "11"}]}
        self.assertIn("10.000", self.refused("merges", too_much, 409, "INSUFFICIENT_FUNDS", "parents[1].amount"))
        [made] = self.api.post("merges", merge)["parts"]
        left = [self.api.balances(asset, "mint")[0] for asset in (water, flour, made["asset_id"])]
        self.assertEqual(left, ["8", "8.500", "3.500"])

    def test_one_grant_covers_both_actions_of_a_split_and_every_account(self) -> None:
        asset = self.api.create("shop:1", "10")
        part = {"data": {"n": 1}, "amount": "1"}
        split = {"asset": asset, "from": "shop:1", "amount": "1", "parts": [part]}
        payment = {"asset": asset, "from": "shop:1", "amount": "1"}
        address = self.api.open("partner")["address"]
        self.assertEqual(self.halves.ask("POST", "splits", split).problem, (403, "FORBIDDEN", None))
        for path, body, field in [
            ("splits", split | {"issuer": "partner"}, "issuer"),
            ("splits", split | {"parts": [part | {"to": "other"}]}, "parts[0].to"),
            ("transfers", payment | {"to": "shop:2", "cosigners": ["partner"]}, "cosigners[0]"),
            ("transfers", payment | {"to_joint": {"accounts": ["partner", "other"]}}, "to_joint.accounts[1]"),
            ("transfers", payment | {"to_joint": {"addresses": [address]}}, "to_joint.addresses[0]"),
            (f"attestations/{asset}/revoke", {"issuer": "partner"}, "issuer"),
        ]:
            self.assertEqual(self.shop.ask("POST", path, body).problem, (403, "FORBIDDEN", field))
        self.shop.post("splits", split)

    def test_a_revocation_has_metadata(self) -> None:
        said = self.api.post("attestations", {"issuer": "lab", "about": "mill", "data": {"ok": 1}})
        body = {"issuer": "lab", "metadata": {"why": "wrong"}}
        revoked = self.api.post(f"attestations/{said['asset_id']}/revoke", body)
        self.assertEqual(self.api.get(f"transactions/{revoked['transaction_id']}")["metadata"], {"why": "wrong"})

    def test_only_its_issuer_revokes_an_attestation_and_only_once(self) -> None:
        asset = self.api.create("lab", "1", files=[FILE])
        said = self.api.post(
            "attestations", {"issuer": "lab", "about_asset": asset, "data": {"ok": 1}, "files": [FILE]}
        )
        self.assertEqual(self.terms(said)["files"], [FILE])
        path = f"attestations/{said['asset_id']}/revoke"
        self.refused(f"attestations/{asset}/revoke", {"issuer": "lab"}, 404, "NOT_FOUND", "id")
        self.assertEqual(self.api.ask("POST", path, {"issuer": "other"}).problem[1:], ("OWNER_MISMATCH", "issuer"))
        revoked = self.once(path, {"issuer": "lab"}, {"metadata": {"why": "wrong"}})
        self.assertEqual((revoked["asset_id"], self.terms(revoked)["retire"]), (said["asset_id"], 0))
        self.assertIn(revoked["transaction_id"], self.refused(path, {"issuer": "lab"}, 409, "ATTESTATION_ENDED", "id"))

    def test_a_transfer_attaches_files_and_pays_everything(self) -> None:
        asset = self.api.create("ann", "10")
        payment = {"asset": asset, "from": "ann", "to": "bob", "amount": "everything", "files": [FILE]}
        self.refused("transfers", payment | {"files": [FILE | {"name": "a/b"}]}, 400, "FIELD_VALUE", "files[0].name")
        self.refused("transfers", payment | {"files": [FILE] * 17}, 400, "FIELD_VALUE", "files")
        twice = {"transfers": [payment, payment | {"to": "eve"}]}
        self.refused("transfer-groups", twice, 400, "FIELD_VALUE", "transfers[1].amount")
        self.assertEqual(self.terms(self.once("transfers", payment, {"amount": "10"}))["files"], [FILE])
        self.assertEqual(self.api.balances(asset, "bob"), ["10"])
        self.refused("transfers", payment, 409, "INSUFFICIENT_FUNDS", "amount")

    def test_joint_shares_need_as_many_signers_as_their_threshold(self) -> None:
        owners = {"accounts": ["a", "b", "c"], "threshold": 2}
        asset = self.api.create("mint", "10", to_joint=owners)
        payment = {"asset": asset, "from": "a", "to": "d", "amount": "4"}
        self.refused("transfers", payment, 409, "COSIGNERS_MISSING", "cosigners")
        self.once("transfers", payment | {"cosigners": ["c"]}, {"cosigners": ["b"]})
        self.assertEqual((self.api.balances(asset, "d"), self.balance(asset, "b")["joint"]), (["4"], "6"))
        back = {"asset": asset, "from": "d", "amount": "1", "to_joint": owners}
        self.refused("transfers", back | {"to": "a"}, 400, "FIELD_VALUE", "to_joint")
        self.refused("transfers", back | {"to_joint": {"accounts": ["a", "a"]}}, 400, "FIELD_VALUE", "to_joint")
        self.refused(
            "transfers", back | {"to_joint": owners | {"threshold": 0}}, 400, "FIELD_VALUE", "to_joint.threshold"
        )
        self.api.post("transfers", back)
        self.assertEqual(self.balance(asset, "b")["joint"], "7")

    def test_a_cosigner_pays_nothing_of_its_own(self) -> None:
        asset = self.api.create("b", "10")
        self.api.post("transfers", {"asset": asset, "from": "b", "amount": "3", "to_joint": {"accounts": ["a", "b"]}})
        payment = {"asset": asset, "from": "a", "cosigners": ["b"], "to": "d"}
        for amount in ("4", "10"):
            self.refused("transfers", payment | {"amount": amount}, 409, "INSUFFICIENT_FUNDS", "amount")
        self.api.post("transfers", payment | {"amount": "everything"})
        self.assertEqual(self.api.balances(asset, "b", "d"), ["7", "3"])

    def with_deposits(self, **amounts: str) -> tuple[Json, list[str]]:
        """A release without an amount, and what each buyer has paid jointly to itself, the seller and the arbiter."""
        asset, deposits = self.api.create("mint", "1000"), []
        for buyer, amount in amounts.items():
            self.api.post("transfers", {"asset": asset, "from": "mint", "to": buyer, "amount": amount})
            owners = {"accounts": [buyer, "seller", "arbiter"], "threshold": 2}
            paid = self.api.post("transfers", {"asset": asset, "from": buyer, "to_joint": owners, "amount": amount})
            deposits.append(paid["transaction_id"])
        return {"asset": asset, "from": "seller", "cosigners": ["arbiter"], "to": "seller"}, deposits

    def joint(self, payment: Json, *names: str) -> list[str]:
        return [self.balance(payment["asset"], it).get("joint", "0") for it in names]

    def test_a_release_does_not_guess_whose_deposit_pays(self) -> None:
        release, _ = self.with_deposits(b2="30", b3="30")
        for amount in ("10", "30", "45"):
            self.refused("transfers", release | {"amount": amount}, 409, "NOT_POSSIBLE", "deposit")
        self.refused("transfers", release | {"amount": "61"}, 409, "INSUFFICIENT_FUNDS", "amount")
        self.assertEqual(self.joint(release, "b2", "b3"), ["30", "30"])

    def test_a_deposit_is_released_or_refunded_once(self) -> None:
        release, (of_b2, of_b3) = self.with_deposits(b2="30", b3="30")
        release |= {"deposit": of_b3, "amount": "30"}
        self.once("transfers", release, {"deposit": of_b2})
        self.assertEqual(self.api.ask("POST", "transfers", release).problem[:2], (409, "DOUBLE_SPEND"))
        self.assertEqual(self.joint(release, "b2", "b3"), ["30", "0"])
        refund = release | {"from": "b2", "to": "b2", "deposit": of_b2, "amount": "everything"}
        self.refused("transfers", refund | {"deposit": of_b3}, 400, "FIELD_VALUE", "deposit")
        self.assertEqual(*(self.api.post("transfers", refund, "refund") for _ in range(2)))
        self.assertEqual(self.api.balances(release["asset"], "seller", "b2", "b3"), ["30", "30", "0"])

    def test_the_rest_of_a_deposit_is_in_the_transaction_that_releases_a_part(self) -> None:
        release, (_, of_b3) = self.with_deposits(b2="50", b3="30")
        self.refused("transfers", release | {"deposit": of_b3, "amount": "31"}, 409, "INSUFFICIENT_FUNDS", "amount")
        part = self.once("transfers", release | {"deposit": of_b3, "amount": "10"}, {"amount": "11"})
        self.assertEqual(self.joint(release, "b2", "b3"), ["50", "20"])
        self.api.post("transfers", release | {"deposit": part["transaction_id"], "to": "b3", "amount": "everything"})
        self.assertEqual(self.api.balances(release["asset"], "seller", "b3"), ["10", "20"])
        self.assertEqual(self.joint(release, "b2", "b3"), ["50", "0"])

    def test_an_atomic_list_releases_several_deposits(self) -> None:
        release, (of_b2, of_b3) = self.with_deposits(b2="50", b3="30")
        transfers = [release | {"deposit": of_b2, "amount": "10"}, release | {"deposit": of_b3, "amount": "30"}]
        self.refused("transfer-groups", {"transfers": transfers}, 400, "FIELD_VALUE", "transfers[1].deposit")
        both = {"atomic": True, "writes": [{"transfer": it} for it in transfers]}
        first, again = (self.api.post("writes", both, "both")["items"] for _ in range(2))
        self.assertEqual(again, [it | {"replayed": True} for it in first])
        self.assertEqual(self.joint(release, "b2", "b3"), ["40", "0"])

    def test_a_group_names_the_transfer_that_lacks_funds_in_its_decimals(self) -> None:
        points, euros = self.api.create("ann", "5"), self.api.create("mint", "2", **self.declare("eur", decimals=2))
        transfers = [
            {"asset": points, "from": "ann", "to": "bob", "amount": "1"},
            {"asset": euros, "from": "mint", "to": "bob", "amount": "2.50"},
            {"asset": points, "from": "ann", "to": "eve", "amount": "1"},
        ]
        group = {"transfers": transfers}
        self.assertIn("2.50", self.refused("transfer-groups", group, 409, "INSUFFICIENT_FUNDS", "transfers[1].amount"))
        transfers[1]["amount"] = "1"
        items = self.once("transfer-groups", group, {"transfers": transfers[:2]})["items"]
        self.assertEqual([item["asset_id"] for item in items], [points, euros, points])

    def test_a_merge_fits_the_schema_without_the_metadata_of_its_payment(self) -> None:
        fields = {
            "order": {"type": "string", "pattern": "^O-[0-9]+$"},
            "kind": {"enum": ["sale", "gift"]},
            "cents": {"type": "integer", "exclusiveMinimum": 0, "multipleOf": 5},
            "lines": {"type": "array", "minItems": 1, "items": {"type": "string", "format": "decimal"}},
        }
        metadata = {"order": "O-17", "kind": "gift", "cents": 100, "lines": ["1.00"]}
        asset = self.with_receipts("orders", {"required": list(fields), "properties": fields}, metadata)
        payout = {"asset": asset, "from": "orders", "to": "bank", "amount": "180"}
        self.api.post("transfers", payout | {"metadata": metadata | {"order": "O-4711"}})
        self.assertEqual(self.api.balances(asset, "orders", "bank"), ["20.00", "180.00"])
        self.assertEqual(json.dumps(self.api.get(f"assets/{asset}/history")).count("O-4711"), 1)

    def test_a_merge_asks_for_metadata_where_nothing_fits(self) -> None:
        schema = {"required": ["why"], "properties": {"why": {"type": "string", "pattern": "^(?=sale|tidy)"}}}
        asset = self.with_receipts("sales", schema, {"why": "sale"})
        payout = {"asset": asset, "from": "sales", "to": "bank", "amount": "180", "metadata": {"why": "sale"}}
        self.refused("transfers", payout, 409, "NOT_POSSIBLE", "merge_metadata")
        terms = {"merge_metadata": {"$cairn": {"retire": 0}}}
        self.refused("transfers", payout | terms, 400, "FIELD_VALUE", "merge_metadata.$cairn")
        self.api.post("transfers", payout | {"merge_metadata": {"why": "tidy"}})
        self.assertEqual(self.api.balances(asset, "bank"), ["180.00"])
