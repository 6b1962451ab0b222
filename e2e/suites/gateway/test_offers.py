"""Offers between organisations whose gateways have different secrets."""

import copy
import json
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from waiting import until

from gateways import BASE_PORT, Answer, Caller, Json, Ledger, Replica, configure, later, run, scratch
from gateways import request as ask
from sharded import ShardedLedger, ShardedReplica

PORT = BASE_PORT + 170
GRANTS = """
[api.keys]
file = "api-keys.toml"

[[grants]]
key = "admin"
accounts = ["*"]
actions = ["*"]

[[grants]]
key = "till"
accounts = ["buyers:"]
recipients = ["fees"]
actions = ["read", "transfer"]

[[grants]]
key = "till"
accounts = ["fees"]
actions = ["external"]

[[grants]]
key = "trader"
accounts = ["buyers:"]
actions = ["transfer", "external"]
"""


class Offers(unittest.TestCase):
    """The seller's gateway makes offers of gold for euros. Each test has a seller and a buyer of its own."""

    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.folder, cls.url = scratch(stack), Ledger(stack, PORT, 1).urls
        cls.sellers = Caller(Replica(stack, configure(stack), PORT + 10, cls.url).port)
        cls.config = configure(stack, GRANTS)
        keys = [
            json.loads(run("key", "api", "--name", name, "-o", "json").stdout) for name in ("admin", "till", "trader")
        ]
        cls.config.with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys))
        port = Replica(stack, cls.config, PORT + 12, cls.url).port
        cls.buyers, cls.till, cls.trader = (Caller(port, key["key"]) for key in keys)
        cls.buyers.post("classes", {"name": "euro", "administrator": "bank", "decimals": 2})
        cls.euro = cls.buyers.create("bank", "100000", **{"class": "euro"})

    def setUp(self) -> None:
        name = self.id().rpartition(".")[2][5:35]
        self.seller, self.buyer = f"sellers:{name}", f"buyers:{name}"
        self.gold = self.sellers.create(self.seller, "10")
        self.fund(self.buyer)
        self.seller_address = self.sellers.open(self.seller)["address"]
        self.buyer_address = self.buyers.open(self.buyer)["address"]
        self.agreement = {
            "account": self.buyer,
            "gives": [{"asset": self.euro, "amount": "9.5"}],
            "gets": [{"asset": self.gold, "amount": "2"}],
        }

    def fund(self, account: str) -> None:
        self.buyers.post("transfers", {"asset": self.euro, "from": "bank", "to": account, "amount": "100"})

    def request(self, **ask: Json) -> Json:
        give = {"asset": self.gold, "from": self.seller, "to_address": self.buyer_address, "amount": "2"}
        get = {"asset": self.euro, "from_address": self.buyer_address, "to": self.seller, "amount": "9.50"}
        return {"writes": [{"transfer": give}], "asks": [get | ask], "until": later(600)}

    def countersign(self, offer: str, caller: Caller | None = None, **agreed: Json) -> Answer:
        body = {"offer": offer, "accounts": [self.agreement | agreed]}
        return (caller or self.buyers).ask("POST", "offers/countersign", body)

    def state(self, offer: str) -> str:
        return str(self.buyers.post("offers/review", {"offer": offer})["state"])

    def holdings(self) -> list[str]:
        return [self.buyers.balances(asset, self.buyer)[0] for asset in (self.euro, self.gold)]

    def cairn(self, *arguments: object) -> str:
        done = run(*arguments, f"--url={self.url}")
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def bound(self, members: list[Json]) -> str:
        """Binds changed members anew, as a lying maker would."""
        files = []
        for at, member in enumerate(copy.deepcopy(members)):
            del member["metadata"]["$cairn"]["group"]
            for spent in member["inputs"]:
                spent["fulfillment"].pop("signature", None)
            files.append(self.folder / f"member-{at}.json")
            files[-1].write_text(json.dumps(member))
        return self.cairn("group", "bind", *files)

    def test_a_swap_is_reviewed_and_committed_once(self) -> None:
        request = json.dumps(self.request(metadata={"rate": 4.75})).replace("4.75", "4.750")
        offer = self.sellers.post("offers", request, "deal")["offer"]
        self.assertIn("4.750", offer)
        review = self.buyers.post("offers/review", {"offer": offer, "accounts": [self.buyer]})
        euros, gold = {"asset_id": self.euro, "amount": "9.50", "class": "euro"}, {"asset_id": self.gold, "amount": "2"}
        self.assertEqual(
            review["parties"],
            [
                {"addresses": [self.seller_address], "gives": [gold], "gets": [euros]},
                {"addresses": [self.buyer_address], "account": self.buyer, "gives": [euros], "gets": [gold]},
            ],
        )
        self.assertEqual((review["state"], review["missing_addresses"]), ("open", [self.buyer_address]))
        gives = [self.agreement["gives"][0] | {"metadata": review["transactions"][1]["metadata"]}]
        with ThreadPoolExecutor() as pool:
            answers = list(pool.map(lambda _: self.countersign(offer, gives=gives), range(3)))
        again = self.countersign(offer, gives=gives)
        self.assertEqual({answer.text for answer in answers}, {again.text})
        self.assertEqual((again.json["state"], again.headers["Idempotent-Replayed"]), ("committed", "true"))
        self.assertEqual(self.holdings(), ["90.50", "2"])
        repeated = self.sellers.post("offers", request, "deal")
        self.assertEqual(repeated, {"state": "committed", "items": again.json["items"][:1]})
        self.assertEqual(self.sellers.ask("POST", "offers", self.request(), "deal").problem[1], "IDEMPOTENCY_KEY_USED")

    def test_an_offer_tells_no_balance_and_has_no_refund(self) -> None:
        short = self.sellers.ask("POST", "offers", self.request(amount="5000"))
        self.assertEqual(short.problem, (409, "INSUFFICIENT_FUNDS", "asks[0].amount"))
        self.assertNotIn("100", short.json["detail"])

    def test_an_offered_refund_does_not_follow_another(self) -> None:
        self.fund(self.buyer)
        paid = self.sellers.post("transfers", {"asset": self.gold, "from": self.seller, "to": "agent", "amount": "2"})
        self.sellers.post("transfers", {"asset": self.gold, "from": self.seller, "to": "agent", "amount": "2"})
        refund = {"transaction_id": paid["transaction_id"], "by": "agent", "amount": "2"}
        offer = self.sellers.post("offers", self.request() | {"writes": [{"reverse": refund}]})["offer"]
        self.sellers.post("reversals", refund)
        self.assertIn(self.countersign(offer).status, (400, 409))

    def test_repeated_offers_are_one_deal(self) -> None:
        self.fund(self.buyer)
        request = self.request()
        first, second = (self.sellers.post("offers", request, "deal")["offer"] for _ in range(2))
        self.assertEqual(*(json.loads(offer)[0]["inputs"][0]["fulfills"] for offer in (first, second)))
        self.assertEqual(self.countersign(first).json["state"], "committed")
        self.assertEqual(self.countersign(second).problem, (409, "OFFER_WITHDRAWN", "offer"))
        self.assertEqual((self.state(second), self.holdings()), ("withdrawn", ["190.50", "2"]))

    def test_closing_the_key_withdraws_the_offer(self) -> None:
        request = self.request()
        offer = self.sellers.post("offers", request, "deal")["offer"]
        self.assertTrue(self.sellers.post(f"accounts/{self.seller}/closed-keys", {"key": "deal"})["closed"])
        self.assertEqual(self.state(offer), "withdrawn")
        self.assertEqual(self.countersign(offer).problem, (409, "OFFER_WITHDRAWN", "offer"))
        self.assertEqual(self.sellers.ask("POST", "offers", request, "deal").status, 409)

    def test_an_offer_changes_no_owner_and_no_history(self) -> None:
        joint = {"accounts": [self.seller, "artist"], "threshold": 1}
        work = self.sellers.create("artist", "100")
        self.sellers.post("transfers", {"asset": work, "from": "artist", "to_joint": joint, "amount": "100"})

        def state() -> list[Json]:
            paths = [f"accounts/{owner}/balances?asset={work}" for owner in joint["accounts"]]
            return [
                self.sellers.get(path) for path in (*paths, f"assets/{work}/history", f"assets/{self.gold}/history")
            ]

        before = state()
        for asset, amount in [(work, "100"), (work, "40"), (self.gold, "2")]:
            request = self.request()
            request["writes"][0]["transfer"] |= {"asset": asset, "amount": amount}
            self.assertEqual(self.sellers.post("offers", request)["state"], "open")
        self.assertEqual(state(), before)

    def test_a_maker_goes_on_paying_and_spends_the_offered_shares_last(self) -> None:
        payment = {"asset": self.gold, "from": self.seller, "to": "other", "amount": "1"}
        self.sellers.post("transfers", payment | {"to": self.seller, "amount": "2"})
        offer = self.sellers.post("offers", self.request())["offer"]
        for _ in range(8):
            self.sellers.post("transfers", payment)
        self.assertEqual(self.state(offer), "open")
        self.sellers.post("transfers", payment)
        self.assertEqual((self.state(offer), self.countersign(offer).problem), ("stale", (409, "OFFER_STALE", "offer")))

    def test_two_transactions_of_an_offer_need_two_receipts(self) -> None:
        request = self.request()
        fee = {"asset": self.gold, "from": self.seller, "to": "agent", "amount": "1", "metadata": {"for": "fee"}}
        request["writes"].append({"transfer": fee})
        refused = self.sellers.ask("POST", "offers", request)
        self.assertEqual(refused.problem, (409, "SHARES_SCATTERED", "writes[1].transfer"))
        self.sellers.post("transfers", fee | {"to": self.seller, "amount": "5"})
        self.assertEqual(self.countersign(self.sellers.post("offers", request)["offer"]).json["state"], "committed")

    def test_a_stale_or_expired_offer_is_refused_with_its_remedy(self) -> None:
        expired = self.sellers.post("offers", self.request() | {"until": later(5)})["offer"]
        stale = self.sellers.post("offers", self.request())["offer"]
        self.buyers.post("transfers", {"asset": self.euro, "from": self.buyer, "to": "bank", "amount": "1"})
        until("the offer has expired", lambda: self.state(expired) == "expired")
        for offer, state in [(stale, "stale"), (expired, "expired")]:
            answer = self.countersign(offer)
            self.assertEqual((self.state(offer), answer.problem), (state, (409, f"OFFER_{state.upper()}", "offer")))
            self.assertRegex(answer.json["detail"], f"{state}.*new one")

    def test_three_parties_sign_in_turn(self) -> None:
        self.fund("sponsor")
        request = self.request()
        request["asks"].append(request["asks"][0] | {"from_address": self.buyers.open("sponsor")["address"]})
        request["writes"].append({"create_asset": {"issuer": self.seller, "data": {"note": "Deed"}}})
        partial = self.countersign(self.sellers.post("offers", request)["offer"]).json
        self.assertEqual((partial["state"], len(partial["missing_addresses"])), ("open", 1))
        self.assertEqual(partial["transactions"][1]["data"], {"note": "Deed"})
        self.assertEqual(self.holdings(), ["100.00", "0"])
        self.assertEqual(len(self.countersign(partial["offer"], account="sponsor", gets=None).json["items"]), 4)
        self.assertEqual(self.sellers.balances(self.euro, self.seller), ["19.00"])

    def test_the_command_accepts_an_offer(self) -> None:
        key, file = self.folder / "buyer.key", self.folder / "offer.json"
        exported = run("gateway", "export", self.buyer, f"--config={self.config}", f"--out={key}")
        self.assertEqual(exported.returncode, 0, exported.stderr)
        file.write_text(self.sellers.post("offers", self.request(), "deal")["offer"])
        self.cairn("swap", "accept", file, f"--key={key}", f"--give={self.euro}:9.50", f"--get={self.gold}:2")
        self.assertEqual(self.holdings(), ["90.50", "2"])

    def test_an_offer_that_differs_from_the_agreement_is_not_signed(self) -> None:
        offer = self.sellers.post("offers", self.request())["offer"]
        gives, gets = self.agreement["gives"][0], self.agreement["gets"][0]
        for agreed, field in [
            ({"gives": [gives | {"amount": "9.49"}]}, "accounts[0].gives[0].amount"),
            ({"gives": None}, "accounts[0].gives"),
            ({"gives": [gives, gives]}, "accounts[0].gives[1].asset"),
            ({"gives": [gives | {"to": "fees"}]}, "accounts[0].gives[0].to"),
            ({"gives": [gives | {"metadata": {"order": 7}}]}, "accounts[0].gives[0].metadata"),
            ({"gets": [gets | {"amount": "3"}]}, "accounts[0].gets[0].amount"),
            ({"gets": [gets | {"asset": self.sellers.create(self.seller, "10")}]}, "accounts[0].gets"),
            ({"gets": [gets | {"metadata": {"order": 7}}]}, "accounts[0].gets[0].metadata"),
            ({"account": "bystander"}, "offer"),
        ]:
            self.assertEqual(self.countersign(offer, **agreed).problem, (400, "FIELD_VALUE", field), agreed)
        for text in ("{}", offer.replace('"amount":"950"', '"amount":"95"'), "[" * 300_000):
            self.assertEqual(self.countersign(text).problem, (400, "FIELD_VALUE", "offer"))
        self.assertEqual(self.countersign(offer, gives=[gives | {"to_address": self.seller_address}]).status, 200)

    def test_a_lying_offer_is_not_signed(self) -> None:
        self.fund(self.buyer)
        hold = {"asset": self.euro, "from": self.buyer, "to": "hotel", "amount": "100", "until": later(600)}
        held = self.buyers.post("holds", hold)["transaction_id"]
        joint = json.loads(self.cairn("tx", "show", held, "--raw"))["outputs"][0]
        gold, euros = json.loads(self.sellers.post("offers", self.request())["offer"])
        buyer = euros["inputs"][0]["owners_before"][0]
        to_buyer, to_seller = gold["outputs"][0], euros["outputs"][0]

        def changed(member: Json, metadata: Json = None, terms: Json = None, **fields: Json) -> Json:
            reserved = {"$cairn": member["metadata"]["$cairn"] | (terms or {})}
            return member | {"metadata": (metadata or {}) | reserved} | fields

        def creation(**terms: Json) -> Json:
            inputs = [euros["inputs"][0] | {"fulfills": None}]
            return changed(euros, None, terms, operation="CREATE", asset={"data": {}}, inputs=inputs)

        of_hold = [euros["inputs"][0] | {"fulfills": {"transaction_id": held, "output_index": 0}}]
        unlisted = [to_buyer | {"public_keys": to_seller["public_keys"]}, *gold["outputs"][1:]]
        revision = {"revision": {"class": {"name": "euro", "version": 1}, "number": 2}}
        change = euros["outputs"][1]
        shared = joint | {"amount": change["amount"]}
        more = [to_seller | {"amount": "1050"}, change | {"amount": "8950"}]
        funding = {"asset": self.euro, "from": "bank", "to_address": self.seller_address, "amount": "1"}
        self.buyers.post("transfers", funding)
        back = self.request()
        back["writes"][0]["transfer"] |= {"asset": self.euro, "amount": "1"}
        self.fund(self.buyer)
        paid_back = json.loads(self.sellers.post("offers", back)["offer"])[0]
        for members, cause in [
            ([gold, changed(euros, inputs=of_hold)], "spends a hold"),
            ([gold, changed(euros, terms={"retire": 1})], "`retire`"),
            ([gold, changed(euros, terms=revision)], "`revision`"),
            ([gold, changed(euros, terms={"reverses": held})], "`reverses`"),
            ([gold, changed(euros, terms={"idempotency": {"payer": buyer, "key": "ab" * 32}})], "`idempotency`"),
            ([gold, changed(euros, {"order": 7})], "other metadata"),
            ([gold, changed(euros, outputs=more)], "gives 10.50"),
            ([gold, changed(euros, outputs=more), paid_back], "gives 10.50"),
            ([gold, changed(euros, outputs=[to_seller, shared])], "joint output"),
            ([gold, changed(euros, outputs=[to_seller])], "does not fit"),
            ([gold, euros, creation()], "would create"),
            ([gold, euros, creation(declares="class")], "would create"),
            ([changed(gold, terms={"retire": 0}), euros], "`retire`"),
            ([changed(gold, terms={"reverses": held}), euros], "`reverses`"),
            ([changed(gold, outputs=unlisted), euros], "another key than its owner"),
        ]:
            answer = self.countersign(self.bound(members))
            self.assertEqual(answer.status, 400, cause)
            self.assertIn(cause, answer.json["detail"])
        self.assertEqual(self.countersign(self.bound([gold, euros])).status, 200)

    def test_the_grant_applies_as_to_a_transfer(self) -> None:
        offer = self.sellers.post("offers", self.request())["offer"]
        forbidden = (403, "FORBIDDEN", "offer")
        self.assertEqual(self.countersign(offer, self.till).problem, forbidden)
        self.assertEqual(self.till.ask("POST", "offers/review", {"offer": offer}).problem, forbidden)
        self.assertEqual(self.countersign(offer, self.till, account="bank").problem[0], 403)
        own = {"asset": self.euro, "from": self.buyer, "to": "fees", "amount": "1"}
        ask = {"asset": self.gold, "from_address": self.seller_address, "to": "fees", "amount": "1"}
        request = {"writes": [{"transfer": own}], "asks": [ask], "until": later(600)}
        self.assertEqual(self.till.ask("POST", "offers", request).status, 403, "two grants do not add up")
        fees = self.buyers.open("fees")["address"]
        offer = self.sellers.post("offers", self.request(to=None, to_address=fees))["offer"]
        self.assertEqual(self.countersign(offer, self.till).problem, forbidden)
        self.assertEqual(self.countersign(offer, self.trader).json["state"], "committed")

    def test_a_mistake_is_refused_with_its_field(self) -> None:
        too_much = self.request()
        too_much["writes"][0]["transfer"]["amount"] = "11"
        for request, problem in [
            (too_much, (409, "INSUFFICIENT_FUNDS", "writes[0].transfer.amount")),
            (self.request(amount="101"), (409, "INSUFFICIENT_FUNDS", "asks[0].amount")),
            (self.request(from_address=self.seller_address, to="other"), (400, "FIELD_VALUE", "asks[0].from_address")),
            (self.request() | {"asks": []}, (400, "FIELD_VALUE", "asks")),
            (self.request() | {"until": later(-1)}, (400, "FIELD_VALUE", "until")),
            (self.request() | {"until": later(31 * 86400)}, (400, "FIELD_VALUE", "until")),
        ]:
            self.assertEqual(self.sellers.ask("POST", "offers", request).problem, problem)
        body = {"offer": "[]", "accounts": [self.agreement]}
        for path, sent in [("offers/countersign", body), ("offers/review", {"offer": "[]"})]:
            self.assertEqual(self.buyers.ask("POST", path, sent, "key").problem[2], "Idempotency-Key")


class OffersOnShards(unittest.TestCase):
    def test_assets_with_different_homes_are_swapped(self) -> None:
        stack = self.enterContext(ExitStack())
        ledger = ShardedLedger(stack, BASE_PORT + 60)
        sellers, buyers = (
            Caller(ShardedReplica(stack, configure(stack), PORT + at, ledger.list).port) for at in (14, 16)
        )
        first, second = (shard["name"] for shard in json.loads(ledger.list.read_text())["shards"])

        def create_on(shard: str, caller: Caller, issuer: str) -> str:
            for number in range(40):
                asset = caller.post("assets", {"issuer": issuer, "data": {}, "amount": "10"}, f"{number}")["asset_id"]
                if ask(caller.port, "GET", f"/api/v2/assets/{asset}?shard={shard}").status == 200:
                    return str(asset)
            raise AssertionError(shard)

        gold, euro = create_on(first, sellers, "seller"), create_on(second, buyers, "buyer")
        buyer = buyers.open("buyer")["address"]
        request = {
            "writes": [{"transfer": {"asset": gold, "from": "seller", "to_address": buyer, "amount": "2"}}],
            "asks": [{"asset": euro, "from_address": buyer, "to": "seller", "amount": "3"}],
            "until": later(600),
        }
        gives, gets = [{"asset": euro, "amount": "3"}], [{"asset": gold, "amount": "2"}]
        for key in ("deal", None):
            offer = sellers.post("offers", request, key)["offer"]
            agreed = {"offer": offer, "accounts": [{"account": "buyer", "gives": gives, "gets": gets}]}
            items = buyers.post("offers/countersign", agreed)["items"]
            self.assertEqual([item["asset_id"] for item in items], [gold, euro])
        self.assertEqual(sellers.post("offers", request, "deal")["state"], "committed")
        self.assertEqual(buyers.balances(gold, "buyer") + sellers.balances(euro, "seller"), ["4", "6"])
        paid = items[0]["transaction_id"]
        self.assertEqual(buyers.get(f"transactions/{paid}")["asset_id"], gold)
        self.assertIn(paid, buyers.ask("GET", f"transactions/{paid}/receipt").text)
        history = buyers.get(f"assets/{gold}/history?shard={second}")["items"]
        self.assertIn(paid, [item["transaction_id"] for item in history])
        self.assertEqual(buyers.get(f"assets/{gold}/history")["other_shards"], [second])
