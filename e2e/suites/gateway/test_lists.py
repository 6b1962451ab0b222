"""Lists of writes, the end of a request, and the memory of large requests."""

import json
import socket
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

from waiting import until

from gateways import BASE_PORT, Caller, Json, Ledger, Replica, configure, metric, request, run
from stand_ins import Link

PORT = BASE_PORT + 20
GRANTS = """
[api.keys]
file = "api-keys.toml"

[[grants]]
key = "shop"
accounts = ["tills:"]
recipients = ["safe"]
actions = ["create", "transfer"]

[[grants]]
key = "shop"
accounts = ["safe"]
actions = ["create"]
"""
STACK = ExitStack()


def setUpModule() -> None:
    unittest.addModuleCleanup(STACK.close)
    Lists.ledger = Ledger(STACK, PORT, 1)
    Lists.config = configure(STACK)
    Lists.replica = Replica(STACK, Lists.config, PORT + 10, Lists.ledger.urls)


def pay(asset: str, payer: str, to: str, amount: str, **more: Json) -> Json:
    return {"transfer": {"asset": asset, "from": payer, "to": to, "amount": amount} | more}


def create(issuer: str, data: Json, **more: Json) -> Json:
    return {"create_asset": {"issuer": issuer, "data": data} | more}


def each(*writes: Json) -> Json:
    return {"atomic": False, "writes": writes}


def atomic(*writes: Json) -> Json:
    return {"atomic": True, "writes": writes}


def outcomes(answer: Json) -> list[Json]:
    """For each element, 200 or the code and the field of its problem."""
    problems = [item.get("problem") for item in answer["items"]]
    assert answer["failed"] == sum(map(bool, problems))
    return [(problem["code"], problem.get("field")) if problem else 200 for problem in problems]


class Lists(unittest.TestCase):
    ledger: Ledger
    config: Json
    replica: Replica

    def setUp(self) -> None:
        self.stack, self.api = self.enterContext(ExitStack()), Caller(self.replica.port)

    def test_each_write_has_its_own_result_and_the_key_of_its_route(self) -> None:
        asset = self.api.create("each", "10")
        alone = self.api.post("transfers", pay(asset, "each", "each:1", "1")["transfer"], "one")
        body = each(
            pay(asset, "each", "each:1", "1") | {"idempotency_key": "one"},
            pay(asset, "each", "each:1", "2") | {"idempotency_key": "two", "retire": None},
            pay(asset, "each:1", "each:2", "3") | {"idempotency_key": "three"},
            pay(asset, "each", "each:1", "50"),
            pay(asset, "each", "each:1", "4") | {"idempotency_key": "two"},
            pay(asset, "each", "Each", "1"),
            pay(asset, "each", "each:1", "1") | {"idempotency_key": ""},
            pay(asset, "each", "each:1", "1") | create("each", {}),
            {"pay": {}},
            7,
        )
        first = self.api.post("writes", body)
        self.assertEqual(
            outcomes(first)[3:],
            [
                ("INSUFFICIENT_FUNDS", "writes[3].transfer.amount"),
                ("IDEMPOTENCY_KEY_USED", "writes[4].idempotency_key"),
                ("FIELD_VALUE", "writes[5].transfer.to"),
                ("FIELD_VALUE", "writes[6].idempotency_key"),
                ("FIELD_VALUE", "writes[7].transfer"),
                ("FIELD_UNKNOWN", "writes[8].pay"),
                ("FIELD_MISSING", "writes[9]"),
            ],
        )
        self.assertEqual(first["items"][0], {"status": 200, "result": alone, "replayed": True})
        again = self.api.post("writes", body)["items"]
        self.assertEqual(again[1:3], [item | {"replayed": True} for item in first["items"][1:3]])
        second = self.api.post("transfers", body["writes"][1]["transfer"], "two")
        self.assertEqual(second, first["items"][1]["result"])
        self.assertEqual(self.api.balances(asset, "each", "each:2"), ["7", "3"])
        address = self.api.get("accounts/each:2")["address"]
        self.assertRegex(self.replica.log.read_text(), f'element=2 .*recipients="{address}" amounts="3"')

    def test_a_write_can_depend_on_an_earlier_one(self) -> None:
        body = each(
            {"declare_class": {"name": "lot", "administrator": "farm", "unique": ["code"]}},
            create("farm", {"code": "B-1"}, amount="5", **{"class": "lot"}),
            pay("lot/B-1", "farm", "mill", "2"),
            pay("lot/B-2", "farm", "mill", "2"),
        )
        answer = self.api.post("writes", body)
        self.assertEqual(outcomes(answer), [200, 200, 200, ("NOT_FOUND", "writes[3].transfer.asset")])
        asset = answer["items"][1]["result"]["asset_id"]
        self.assertEqual(request(self.api.port, "GET", "/v1/assets/lot/B-1").json["asset_id"], asset)
        self.assertEqual(len(request(self.api.port, "GET", "/v1/assets/lot/B-1/history").json["items"]), 2)

    def test_parameters_and_conditions_are_fields(self) -> None:
        self.api.post("classes", {"name": "note", "administrator": "clerk", "records": True})
        record = self.api.post("records", {"class": "note", "owner": "clerk", "data": {"n": 1}})["asset_id"]
        update = {"id": record, "owner": "clerk", "data": {"n": 2}, "if_match": '"1"'}
        body = each(
            {"update_record": update, "idempotency_key": "second"},
            {"update_record": update},
            {"delete_record": {"id": record, "owner": "clerk", "if_match": '"2"'}},
        )
        answer = self.api.post("writes", body)
        self.assertEqual(outcomes(answer), [200, ("REVISION_CONFLICT", "writes[1].update_record.if_match"), 200])
        alone = self.api.ask("PUT", f"records/{record}", {"owner": "clerk", "data": {"n": 2}}, "second", If_Match='"1"')
        self.assertEqual(
            (alone.json, alone.headers["ETag"]), (answer["items"][0]["result"], answer["items"][0]["etag"])
        )

    def test_an_atomic_list_is_made_whole_and_once_or_not_at_all(self) -> None:
        money, points = self.api.create("buyer", "30"), self.api.create("rewards", "5")
        writes = [pay(money, "buyer", f"sellers:{at}", "1") for at in range(20)] + [create("rewards", {"sale": 1})]
        refused = self.api.ask("POST", "writes", atomic(*writes, pay(points, "rewards", "buyer", "6")), "sale")
        self.assertEqual(refused.problem, (409, "INSUFFICIENT_FUNDS", "writes[21].transfer.amount"))
        body = atomic(*writes, pay(points, "rewards", "buyer", "2"))
        first = self.api.post("writes", body, "sale")
        self.assertEqual(len({item["result"]["transaction_id"] for item in first["items"]}), 3)
        again = self.api.ask("POST", "writes", body, "sale")
        self.assertEqual(again.json["items"], [item | {"replayed": True} for item in first["items"]])
        self.assertEqual(again.headers["Idempotent-Replayed"], "true")
        other = self.api.ask("POST", "writes", atomic(*writes, pay(points, "rewards", "buyer", "1")), "sale")
        self.assertEqual(other.problem, (409, "IDEMPOTENCY_KEY_USED", "Idempotency-Key"))
        self.assertEqual(self.api.balances(money, "buyer") + self.api.balances(points, "buyer"), ["10", "2"])

    def test_lists_pay_a_payment_back_in_parts_and_once(self) -> None:
        asset = self.api.create("guest", "10")
        payment = self.api.post("transfers", pay(asset, "guest", "inn", "10")["transfer"])["transaction_id"]
        refund = {"reverse": {"transaction_id": payment, "by": "inn", "amount": "2"}}
        answer = self.api.post("writes", each(refund, refund))
        self.assertEqual(outcomes(answer), [200, 200])
        twice = self.api.ask("POST", "writes", atomic(refund, refund))
        self.assertEqual(twice.problem, (400, "FIELD_VALUE", "writes[1].reverse"))
        first, again = (self.api.post("writes", atomic(refund, create("inn", {})), "note")["items"] for _ in range(2))
        self.assertEqual(again, [item | {"replayed": True} for item in first])
        with ThreadPoolExecutor(4) as pool:
            statuses = pool.map(lambda _: self.api.ask("POST", "reversals", refund["reverse"]).status, range(4))
        self.assertEqual((sorted(statuses), self.api.balances(asset, "guest")), ([200, 200, 409, 409], ["10"]))

    def test_a_list_that_cannot_be_made_as_it_was_meant_is_refused(self) -> None:
        one = create("nobody", {})
        for body, key, problem in [
            ({"writes": [one]}, None, ("FIELD_MISSING", "atomic")),
            (each(), None, ("FIELD_TYPE", "writes")),
            (each(*[one] * 1001), None, ("FIELD_TYPE", "writes")),
            (each(one), "key", ("PARAM_INVALID", "Idempotency-Key")),
            (atomic(one | {"idempotency_key": "key"}), None, ("FIELD_VALUE", "writes[0].idempotency_key")),
            (atomic(*[one] * 17), None, ("FIELD_VALUE", "writes[16].create_asset")),
        ]:
            self.assertEqual(self.api.ask("POST", "writes", body, key).problem, (400, *problem))
        self.assertEqual(self.api.get("accounts/nobody/balances")["items"], [])

    def test_each_write_needs_its_grant_and_an_atomic_list_one_for_all(self) -> None:
        config, key = (
            configure(self.stack, GRANTS),
            json.loads(run("key", "api", "--name", "shop", "-o", "json").stdout),
        )
        config.with_name("api-keys.toml").write_text(key["line"])
        replica = Replica(self.stack, config, PORT + 12, self.ledger.urls)
        shop = Caller(replica.port, key["key"])
        asset = shop.create("tills:1", "9")
        writes = [pay(asset, "tills:1", "safe", "1"), create("safe", {})]
        answer = shop.post("writes", each(*writes, pay(asset, "safe", "tills:1", "1")))
        self.assertEqual(outcomes(answer), [200, 200, ("FORBIDDEN", "writes[2].transfer.from")])
        self.assertEqual(
            shop.ask("POST", "writes", atomic(*writes)).problem, (403, "FORBIDDEN", "writes[1].create_asset")
        )
        shop.post("writes", atomic(writes[0], create("tills:2", {})))
        for action, count in ("transfer", 2), ("create", 3):
            series = f'cairn_gateway_writes_total{{action="{action}",outcome="committed"}}'
            self.assertEqual(metric(replica.port + 1, series), count)

    def test_only_the_first_bad_writes_wait_for_those_before_them(self) -> None:
        good = [create("many", {"number": at}) for at in range(30)]
        bad = create("many", {}, **{"class": "absent"})
        items = self.api.post("writes", each(*[write for one in good for write in (one, bad)]))["items"]
        self.assertEqual({item["problem"]["code"] for item in items[1::2]}, {"CLASS_UNKNOWN"})
        self.assertEqual(sum("has not waited" not in item["problem"]["detail"] for item in items[1::2]), 16)

    def test_empty_values_count_as_left_out_and_the_latest_time_is_named(self) -> None:
        asset = self.api.post("assets", {"issuer": "php", "data": [], "amount": "2", "metadata": [], "seal": {}})[
            "asset_id"
        ]
        hold = {"asset": asset, "from": "php", "to": "shop", "amount": "1", "until": "9999-12-31T23:59:59Z"}
        self.assertIn("at most 9999-12-30T22:00:00Z", self.api.ask("POST", "holds", hold).json["detail"])

    def test_nothing_is_signed_after_the_caller_has_left(self) -> None:
        link = Link(self.stack, PORT + 14, self.ledger.ports[0])
        replica = Replica(self.stack, self.config, PORT + 16, f"http://127.0.0.1:{PORT + 14}")
        asset, other = self.api.create("ann", "10"), self.api.create("ann", "10")
        Caller(replica.port).post("transfers", pay(asset, "ann", "shop", "1")["transfer"])
        link.flows.clear()
        with closing(Caller(replica.port).connect()) as connection:
            body = json.dumps(pay(other, "ann", "shop", "10")["transfer"])
            connection.request(
                "POST", "/v1/transfers", body, {"Content-Type": "application/json", "Idempotency-Key": "left"}
            )
            until("the write begins", lambda: replica.log.read_text().count("a write begins") == 2)
            connection.sock.shutdown(socket.SHUT_WR)
            self.assertEqual(connection.sock.recv(1), b"", "the gateway has noticed")
        link.flows.set()
        until("the write ends", lambda: replica.log.read_text().count("a write has ended") == 2)
        self.assertEqual(self.api.balances(other, "ann"), ["10"])

    def test_large_requests_stay_within_the_memory_of_the_chart(self) -> None:
        replica = Replica(self.stack, self.config, PORT + 18, self.ledger.urls)
        asset = self.api.create("meter", "1")
        numbers = pay(asset, "meter", "shop", "1", metadata={"readings": [0] * 500_000})
        nested = pay(asset, "meter", "shop", "1", metadata={"readings": [[[0]]] * 170_000})
        texts = each(*[pay(asset, "meter", "shop", "1", metadata={"text": "x" * 70_000})] * 55)
        bodies = [("transfers", numbers["transfer"]), ("transfers", nested["transfer"]), ("writes", texts)]
        bodies.append(("writes", each(*[numbers] * 4)))
        requests = [(f"/v1/{path}", json.dumps(body, separators=(",", ":"))) for path, body in bodies]

        def status(at: int) -> int:
            # A refusal can close the connection before the body is sent.
            with suppress(ConnectionError):
                return request(replica.port, "POST", *requests[at % len(requests)]).status
            return 429

        with ThreadPoolExecutor(64) as pool:
            statuses = set(pool.map(status, range(64)))
        self.assertLess(replica.peak_mebibytes(), 384)
        self.assertLessEqual(statuses, {207, 413, 429})
        self.assertEqual(request(replica.port, "POST", *requests[0]).problem, (413, "TX_TOO_LARGE", "metadata"))
