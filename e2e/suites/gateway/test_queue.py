"""All writes of an account share its queue, merge its outputs as needed, and expire."""

import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

from waiting import until

import workloads
from gateways import BASE_PORT, Caller, Ledger, Replica, configure, request
from workloads import cost_of, pay_each, transfer

PORT = BASE_PORT


class Queue(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        stack = cls.enterClassContext(ExitStack())
        cls.ledger = Ledger(stack, PORT, 1)
        cls.api = Caller(Replica(stack, configure(stack), PORT + 10, cls.ledger.urls).port)

    def merchant_with_receipts(self, name, receipts, metadata=None, **rules):
        self.api.post("classes", {"name": name, "administrator": "bank", "decimals": 2} | rules)
        asset = self.api.create("bank", "1000", metadata=metadata, **{"class": name})
        pay_each(self.api, [transfer(asset, "bank", "merchant", "1.00", metadata=metadata)] * receipts)
        return asset

    def test_groups_with_a_common_payer_share_blocks_and_requests(self):
        # How many callers meet in a round depends on the machine, so the counters are those of a list.
        euros, points = self.api.create("mint", "100"), self.api.create("rewards", "1000")
        customers = [f"buyers:{number}" for number in range(100)]
        pay_each(self.api, [transfer(euros, "mint", customer, "1") for customer in customers])
        groups = [
            {"transfers": [transfer(euros, customer, "mint", "1"), transfer(points, "rewards", customer, "3")]}
            for customer in customers
        ]
        cost = cost_of(self.ledger, lambda: workloads.write_each(self.api, "transfer_group", groups))
        self.assertLessEqual(cost.blocks, len(groups) / 20)
        self.assertLessEqual(cost.requests, 2 * len(groups))
        self.assertEqual(self.api.balances(points, "rewards"), ["700"])

    def test_groups_of_many_callers_do_not_contend(self):
        cost = workloads.purchases(self.ledger, self.api, "contended", groups=64, callers=32)
        # A group that is alone in its round takes six.
        self.assertLessEqual(cost.requests, 7 * 64)

    def test_a_payout_merges_its_receipts_in_one_block(self):
        cost = workloads.payout(self.ledger, self.api, "large", receipts=600)
        self.assertLessEqual(cost.blocks, 3)
        self.assertLessEqual(cost.requests, 30)

    def test_a_list_of_creations_reads_its_class_once(self):
        self.api.post("classes", {"name": "parts", "administrator": "factory", "unique": ["serial"]})
        cost = workloads.creations(self.ledger, self.api, "factory", 300, **{"class": "parts"})
        self.assertLessEqual(cost.blocks, 3)
        self.assertLessEqual(cost.requests, 20)

    def test_a_group_and_a_hold_merge_receipts_although_the_class_demands_metadata(self):
        schema = {"type": "object", "required": ["order"], "properties": {"order": {"pattern": "^O-[0-9]+$"}}}
        schema["properties"]["order"]["type"] = "string"
        order = {"order": "O-17"}
        asset = self.merchant_with_receipts("ordered", 370, order, metadata_schema=schema)
        legs = [transfer(asset, payer, "tax", "180.00", metadata=order) for payer in ("merchant", "bank")]
        self.api.post("transfer-groups", {"transfers": legs})
        self.api.post(
            "holds", transfer(asset, "merchant", "tax", "180.00", metadata=order, until="2100-01-01T00:00:00Z")
        )
        self.assertEqual(self.api.balances(asset, "merchant", "tax"), ["10.00", "360.00"])

    def test_an_authority_takes_an_amount_that_lies_in_many_receipts(self):
        asset = self.merchant_with_receipts("seized", 200, authority={"account": "court", "may": ["reassign"]})
        act = {"authority": "court", "reason": "a ruling"} | transfer(asset, "merchant", "victim", "180.00")
        self.api.post("reassignments", act)
        self.assertEqual(self.api.balances(asset, "merchant", "victim"), ["20.00", "180.00"])
        self.assertEqual(self.api.ask("POST", "reassignments", act).problem[:2], (409, "INSUFFICIENT_FUNDS"))

    def test_an_authority_that_cannot_merge_is_told_the_amount_that_it_can_take(self):
        asset = self.merchant_with_receipts("recalled", 140, authority={"account": "court", "may": ["withdraw"]})
        act = {"authority": "court", "reason": "a recall", "asset": asset, "from": "merchant", "amount": "130.00"}
        answer = self.api.ask("POST", "withdrawals", act)
        self.assertEqual(answer.problem[:2], (409, "SHARES_SCATTERED"))
        self.assertIn("128.00", answer.json["detail"])

    def test_one_account_pays_several_steps_of_a_group_from_one_output(self):
        asset = self.api.create("payer", "10")
        writes = [
            {"transfer": transfer(asset, "payer", "first", "3", metadata={"invoice": 1})},
            {"hold": transfer(asset, "payer", "second", "4", until="2100-01-01T00:00:00Z")},
        ]
        self.api.post("writes", {"atomic": True, "writes": writes})
        self.assertEqual(self.api.balances(asset, "payer", "first"), ["3", "3"])
        answer = self.api.ask("POST", "writes", {"atomic": True, "writes": writes})
        self.assertEqual(answer.problem[:2], (409, "INSUFFICIENT_FUNDS"))

    def test_a_list_is_made_in_its_order_across_accounts(self):
        asset = self.api.create("a", "10")
        hops = [("b", "c", "1"), ("a", "b", "10"), ("b", "c", "7"), ("a", "c", "1"), ("c", "a", "2"), ("b", "a", "4")]
        writes = [{"transfer": transfer(asset, *hop)} for hop in hops]
        items = self.api.post("writes", {"atomic": False, "writes": writes})["items"]
        self.assertEqual([item["status"] for item in items], [409, 200, 200, 409, 200, 409])
        self.assertEqual(self.api.balances(asset, "a", "b", "c"), ["2", "3", "5"])

    def test_groups_that_name_two_accounts_in_either_order_all_end(self):
        asset = self.api.create("left", "2000")
        self.api.post("transfers", transfer(asset, "left", "right", "1000"))
        legs = [transfer(asset, "left", "right", "1"), transfer(asset, "right", "left", "2")]
        calls = [("transfer-groups", {"transfers": legs}), ("transfer-groups", {"transfers": legs[::-1]})]
        calls += [("transfers", leg) for leg in legs]
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda call: self.api.post(*call), calls * 20))
        self.assertEqual(self.api.balances(asset, "left", "right"), ["1060", "940"])

    def test_an_expired_hold_does_not_block_its_payer(self):
        asset = self.api.create("guest", "10")
        deadline = datetime.now(UTC)
        hold = transfer(asset, "guest", "hotel", "10")
        # On a slow machine, a deadline can pass before the hold is signed.
        for seconds in (1, 4, 16, 64):
            deadline = datetime.now(UTC) + timedelta(seconds=seconds)
            if self.api.ask("POST", "holds", hold | {"until": deadline.isoformat()}).status == 200:
                break
        self.assertEqual(self.api.balances(asset, "guest"), ["0"])
        until("the hold has expired", lambda: datetime.now(UTC) > deadline)
        self.api.post("transfers", transfer(asset, "guest", "taxi", "6"))
        self.assertEqual(self.api.balances(asset, "guest", "taxi"), ["4", "6"])

    def test_every_kind_of_transaction_expires(self):
        authority = {"account": "court", "may": ["freeze", "reassign"]}
        written = [self.api.post("classes", {"name": "dated", "administrator": "bank", "authority": authority})]
        asset = self.api.create("bank", "10", **{"class": "dated"})
        act = {"authority": "court", "reason": "a ruling", "asset": asset}
        hold = self.api.post("holds", transfer(asset, "bank", "shop", "1", until="2100-01-01T00:00:00Z"))
        written += [
            {"transaction_id": asset},
            hold,
            self.api.post(f"holds/{hold['transaction_id']}/capture", {"by": "shop"}),
            self.api.post("transfers", transfer(asset, "bank", "shop", "1")),
            self.api.post("reassignments", act | transfer(asset, "bank", "shop", "1")),
            self.api.post("freezes", act),
        ]
        latest_ms = 1000 * (time.time() + 120 + 10)
        for answer in written:
            report = request(PORT, "GET", f"/api/v2/transactions/{answer['transaction_id']}").json
            self.assertLess(report["transaction"]["metadata"]["$cairn"]["until"], latest_ms)

    def test_a_capture_is_repeated_only_with_its_key(self):
        asset = self.api.create("diner", "10")
        hold = self.api.post("holds", transfer(asset, "diner", "cafe", "5", until="2100-01-01T00:00:00Z"))
        path = f"holds/{hold['transaction_id']}/capture"
        first = self.api.post(path, {"by": "cafe", "amount": "3"}, "bill")
        self.assertEqual(self.api.post(path, {"by": "cafe", "amount": "3"}, "bill"), first)
        self.assertEqual(self.api.ask("POST", path, {"by": "cafe"}).problem[:2], (409, "DOUBLE_SPEND"))

    def test_a_group_with_an_ended_hold_is_refused_after_few_attempts(self):
        asset = self.api.create("rider", "10")
        hold = self.api.post("holds", transfer(asset, "rider", "cab", "5", until="2100-01-01T00:00:00Z"))
        self.api.post(f"holds/{hold['transaction_id']}/cancel", {"by": "cab"})
        capture = {"capture_hold": {"id": hold["transaction_id"], "by": "cab"}}
        body = {"atomic": True, "writes": [capture, {"transfer": transfer(asset, "rider", "tip", "1")}]}
        answers = []
        cost = cost_of(self.ledger, lambda: answers.append(self.api.ask("POST", "writes", body)))
        self.assertEqual(answers[0].problem[:2], (409, "DOUBLE_SPEND"))
        self.assertLessEqual(cost.requests, 150)
