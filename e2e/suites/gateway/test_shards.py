"""A gateway for several shards, and balances from a validator that prunes."""

import hashlib
import json
import signal
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path

from waiting import until

from gateways import (
    BASE_PORT,
    Caller,
    Json,
    Ledger,
    Process,
    Replica,
    configure,
    metric,
    request,
    run,
    scratch,
    wait_until_ready,
)
from sharded import ShardedLedger, ShardedReplica
from stand_ins import WithDamagedBlocks, serve

FAR = "2999-01-01T00:00:00Z"
POWERS = {"account": "court", "may": ["freeze", "reassign", "withdraw"]}


def rows(api: Caller, path: str) -> list[Json]:
    """All pages of a list whose path has a query."""
    page = api.get(path)
    found: list[Json] = page["items"]
    while "next" in page:
        page = api.get(f"{path}&cursor={page['next']}")
        found += page["items"]
    return found


def payment(asset: str, payer: str, receiver: str, amount: int) -> Json:
    return {"asset": asset, "from": payer, "to": receiver, "amount": str(amount)}


class Shards(unittest.TestCase):
    ledger: ShardedLedger
    config: Path
    replica: Replica
    api: Caller

    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.ledger, cls.config = ShardedLedger(stack, BASE_PORT), configure(stack)
        cls.replica = ShardedReplica(stack, cls.config, BASE_PORT + 20, cls.ledger.list)
        wait_until_ready(cls.replica.port + 1)
        cls.api = Caller(cls.replica.port)
        cls.api.post("classes", {"name": "coin", "administrator": "bank", "authority": POWERS})

    def key_file(self, account: str) -> Path:
        file = self.config.with_name(f"{account}.key")
        if not file.exists():
            self.assertEqual(run("gateway", "export", account, "--config", self.config, "--out", file).returncode, 0)
        return file

    def create(self, owner: str, amount: int, shard: int, *flags: str) -> str:
        fields = ["--data={}", f"--amount={amount}", f"--shard=shard-{shard}", f"--key={self.key_file(owner)}"]
        return str(self.ledger.command("asset", "create", *fields, *flags)["asset_id"])

    def coin(self, owner: str, amount: int) -> str:
        """An asset of the class with an authority, at home on the first shard."""
        asset = self.create("bank", amount, 0, "--class=coin")
        self.api.post("transfers", payment(asset, "bank", owner, amount))
        return asset

    def move(self, asset: str, owner: str, amount: int, shard: int) -> None:
        to = self.api.open(owner)["address"]
        fields = [f"--to-ledger=shard-{shard}", f"--to={to}", f"--key={self.key_file(owner)}"]
        self.ledger.command("asset", "move", asset, amount, *fields)

    def spread(self, asset: str, owner: str) -> list[int]:
        """What an account has on each shard."""
        key = self.api.open(owner)["public_key"]
        lists = [request(port, "GET", f"/api/v2/accounts/{key}/balances").json["items"] for port in self.ledger.ports]
        return [sum(int(row["own"]) for row in items if row.get("home", row)["asset_id"] == asset) for items in lists]

    def frozen(self, owner: str) -> list[bool]:
        key = self.api.open(owner)["public_key"]
        path = f"/api/v2/classes/coin/freezes?public_key={key}"
        return [request(port, "GET", path).json["frozen"] for port in self.ledger.ports]

    def stop_second_shard(self) -> None:
        self.ledger.validators[1].stop(signal.SIGKILL)
        self.addCleanup(self.start_second_shard)

    def start_second_shard(self) -> None:
        if self.ledger.validators[1].child.poll() is not None:
            self.ledger.validators[1].start()
        wait_until_ready(self.ledger.ports[1] + 2)

    def test_an_event_of_the_last_release_is_found_on_any_shard(self) -> None:
        events = [{"seq": seq} for seq in range(12)]
        for event in events[:6]:
            # This is the write that 0.4.0 makes of an event.
            key = "event " + hashlib.sha256(b"\n%d" % event["seq"]).hexdigest()
            self.api.post("assets", {"issuer": "shipper", "data": event}, key)
        for written in (6, 0):
            answer = self.api.post("events?issuer=shipper&id_fields=seq", events)
            self.assertEqual((answer["written"], answer["repeated"]), (written, 12 - written))

    def test_a_repeated_list_with_an_acceptance_stays_on_the_shard_of_its_record(self) -> None:
        plots = {"name": "plot", "administrator": "office", "records": True, "unique": ["n"], "home": "shard-1"}
        self.api.post("classes", plots)
        record = self.api.post("records", {"class": "plot", "owner": "office", "data": {"n": 1}})["asset_id"]
        self.api.post("classes", {"name": "plot", "administrator": "office", "version": 2, "custody": True})
        until("the second shard has the class", lambda: self.class_version("plot", 1) == 2)
        asset = self.create("office", 10, 1)
        writes = [{"transfer": payment(asset, "office", "notary", 1)}]
        writes.append({"accept_rules": {"id": record, "owner": "office"}})
        for _ in range(2):
            self.api.post("writes", {"atomic": True, "writes": writes}, "fee")
        self.assertEqual(self.api.balances(asset, "notary"), ["1"])

    def test_known_accounts_pay_on_their_shard_while_the_first_one_hangs(self) -> None:
        asset = self.create("island", 1000, 1)
        self.api.post("transfers", payment(asset, "island", "ferry", 1))
        first = self.ledger.validators[0].child
        first.send_signal(signal.SIGSTOP)
        self.addCleanup(first.send_signal, signal.SIGCONT)
        # By then the gateway has asked the first shard whether a name was erased.
        for _ in range(8):
            time.sleep(1)
            self.api.post("transfers", payment(asset, "island", "ferry", 1))

    def test_a_replica_whose_list_lacks_a_shard_closes_no_key(self) -> None:
        self.api.post("transfers", payment(self.create("debtor", 5, 1), "debtor", "creditor", 1), "debt")
        listed = json.loads(self.ledger.list.read_text())
        partial = self.config.with_name("partial.json")
        partial.write_text(json.dumps({"shards": listed["shards"][:1]}))
        replica = ShardedReplica(self.enterContext(ExitStack()), self.config, BASE_PORT + 26, partial)
        answer = Caller(replica.port).ask("POST", "accounts/debtor/closed-keys", {"key": "debt"})
        self.assertEqual(answer.problem[:2], (409, "NOT_POSSIBLE"))

    def class_version(self, name: str, shard: int) -> Json:
        return request(self.ledger.ports[shard], "GET", f"/api/v2/classes/{name}").json.get("version")

    def test_balances_need_no_block_to_find_an_asset(self) -> None:
        for _ in range(3):
            self.create("collector", 5, 0)
        with ExitStack() as stack:
            damaged, shards = serve(stack, WithDamagedBlocks, BASE_PORT + 26), scratch(stack) / "shards.json"
            shards.write_text(self.ledger.list.read_text().replace(f"http://127.0.0.1:{BASE_PORT}", damaged))
            replica = ShardedReplica(stack, self.config, BASE_PORT + 24, shards)
            wait_until_ready(replica.port + 1)
            balances = Caller(replica.port).get("accounts/collector/balances")["items"]
        self.assertEqual([(row["amount"], row["status"]) for row in balances], [("5", "unchecked")] * 3)
        self.assertEqual(WithDamagedBlocks.reads, 1)

    def test_a_lot_that_is_withdrawn_on_another_shard_is_not_in_force(self) -> None:
        lot = self.coin("miller", 10)

        def statuses() -> list[str]:
            return [self.api.get(f"assets/{lot}")["status"], self.ledger.command("asset", "show", lot)["status"]]

        self.move(lot, "miller", 10, 1)
        self.assertEqual(statuses(), ["in_force"] * 2)
        act = {"authority": "court", "asset": lot, "from": "miller", "amount": "10", "reason": "ergot"}
        self.api.post("withdrawals", act)
        self.assertEqual(statuses(), ["unchecked"] * 2)

    def test_a_refund_in_a_list_counts_on_the_shard_of_its_payment(self) -> None:
        asset, other = self.create("buyer", 100, 0), self.create("seller", 5, 1)
        self.api.post("transfers", payment(asset, "buyer", "seller", 50))
        paid = self.api.post("transfers", payment(asset, "buyer", "seller", 50))["transaction_id"]
        refund = {"transaction_id": paid, "by": "seller"}
        self.api.post("reversals", refund | {"amount": "10"})
        writes = [{"transfer": payment(other, "seller", "buyer", 1)}, {"reverse": refund | {"amount": "30"}}]
        self.api.post("writes", {"atomic": True, "writes": writes})
        self.api.post("reversals", refund)
        self.assertEqual(self.api.balances(asset, "buyer"), ["50"])

    def test_a_payment_gathers_what_it_lacks_and_a_repetition_moves_nothing(self) -> None:
        asset = self.create("ann", 100, 1)
        self.move(asset, "ann", 70, 0)
        refused = self.api.ask("POST", "transfers", payment(asset, "ann", "bob", 101), "too-much")
        self.assertEqual(refused.problem, (409, "INSUFFICIENT_FUNDS", "amount"))
        self.assertIn("100", refused.json["detail"])
        self.assertEqual(self.spread(asset, "ann"), [70, 30])
        first = self.api.post("transfers", payment(asset, "ann", "bob", 50), "order-1")
        self.assertEqual(first["asset_id"], asset)
        self.assertEqual(self.api.post("transfers", payment(asset, "ann", "bob", 50), "order-1"), first)
        self.assertEqual((self.spread(asset, "ann"), self.spread(asset, "bob")), ([50, 0], [0, 50]))
        other = self.api.ask("POST", "transfers", payment(asset, "ann", "bob", 1), "order-1")
        self.assertEqual(other.problem[:2], (409, "IDEMPOTENCY_KEY_USED"))

    def test_a_key_pays_once_on_all_shards(self) -> None:
        near, far = self.create("una", 10, 0), self.create("una", 10, 1)
        legs = [payment(near, "una", "vic", 1), payment(far, "una", "vic", 1)]
        self.api.post("transfer-groups", {"transfers": legs}, "group")
        self.api.post("transfers", legs[1], "alone")
        for path, body, key in [
            ("transfer-groups", {"transfers": legs[::-1]}, "group"),
            ("transfers", legs[0], "alone"),
        ]:
            self.assertEqual(
                self.api.ask("POST", path, body, key).problem, (409, "IDEMPOTENCY_KEY_USED", "Idempotency-Key")
            )
        writes = [{"transfer": leg, "idempotency_key": "listed"} for leg in legs]
        items = self.api.post("writes", {"atomic": False, "writes": writes})["items"]
        self.assertEqual([item["status"] for item in items], [200, 409])
        self.assertEqual(self.api.balances(near, "vic") + self.api.balances(far, "vic"), ["2", "2"])

    def test_a_read_that_passes_through_names_its_shard(self) -> None:
        path = f"/api/v2/accounts/{self.api.get('accounts/bank')['public_key']}/balances"
        self.assertEqual(request(self.api.port, "GET", path).problem, (400, "PARAM_INVALID", "shard"))
        for whole in (f"{path}?shard=shard-1", "/api/v2/status", "/api/v2/classes/coin"):
            self.assertEqual(request(self.api.port, "GET", whole).status, 200, whole)

    def test_payments_at_once_share_the_moves(self) -> None:
        asset = self.create("ida", 40, 0)
        self.move(asset, "ida", 40, 1)

        def pay(number: int) -> None:
            body = payment(asset, "ida", "jo", 5)
            until("it has a final answer", lambda: self.api.ask("POST", "transfers", body, f"n{number}").status < 500)

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(pay, range(8)))
        self.assertEqual(self.api.balances(asset, "ida", "jo"), ["0", "40"])

    def test_a_list_keeps_its_order_when_shares_have_to_move(self) -> None:
        near, far = self.create("cy", 20, 0), self.create("cy", 5, 1)
        self.move(near, "cy", 10, 1)
        bodies = [payment(near, "cy", "di", 15), payment(far, "cy", "di", 5), payment(near, "cy", "di", 10)]
        writes = [{"transfer": body, "idempotency_key": f"list-{at}"} for at, body in enumerate(bodies)]
        for _ in range(2):
            items = self.api.post("writes", {"atomic": False, "writes": writes})["items"]
            self.assertEqual([item["status"] for item in items], [200, 200, 409])
            self.assertEqual(self.spread(near, "cy"), [0, 5])

    def test_a_group_with_two_homes_is_made_on_one_shard(self) -> None:
        money, points = self.create("eve", 10, 0), self.create("shop", 10, 1)
        short = {"transfers": [payment(points, "shop", "eve", 11), payment(money, "eve", "shop", 3)]}
        refused = self.api.ask("POST", "transfer-groups", short)
        self.assertEqual(refused.problem, (409, "INSUFFICIENT_FUNDS", "transfers[0].amount"))
        self.assertEqual(self.spread(money, "eve"), [10, 0], "a group that fails moves nothing")
        group = {"transfers": [payment(money, "eve", "shop", 3), payment(points, "shop", "eve", 1)]}
        first = self.api.post("transfer-groups", group, "purchase")
        self.assertEqual([item["asset_id"] for item in first["items"]], [money, points])
        self.assertEqual(self.api.post("transfer-groups", group, "purchase"), first)
        self.assertEqual((self.spread(points, "eve"), self.spread(points, "shop")), ([1, 0], [0, 9]))

    def test_a_creation_is_repeated_on_its_shard_also_with_other_keyed_shards(self) -> None:
        writes = [{"create_asset": {"issuer": "mint", "data": {}}, "idempotency_key": f"new-{at}"} for at in range(20)]
        body = {"atomic": False, "writes": writes}
        first = [item["result"] for item in self.api.post("writes", body)["items"]]
        key = self.api.open("mint")["public_key"]
        for port in self.ledger.ports:
            self.assertTrue(request(port, "GET", f"/api/v2/accounts/{key}/balances").json["items"])
        older = self.config.with_name("older.json")
        older.write_text(self.ledger.list.read_text().replace('"keyed_shards": 2', '"keyed_shards": 1'))
        with ExitStack() as stack:
            api = Caller(ShardedReplica(stack, self.config, BASE_PORT + 22, older).port)
            self.assertEqual([item["result"] for item in api.post("writes", body)["items"]], first)
        self.assertEqual(len(rows(self.api, "accounts/mint/balances?limit=7")), 20)

    def test_holds_are_listed_and_ended_on_their_shards(self) -> None:
        assets = [self.create("fay", 9, shard) for shard in range(2)]
        bodies = [payment(asset, "fay", "gus", 4) | {"until": FAR} for asset in assets]
        holds = [self.api.post("holds", body)["transaction_id"] for body in bodies]
        listed = rows(self.api, "accounts/gus/holds?limit=1")
        self.assertEqual([(row["id"], row["asset_id"]) for row in listed], list(zip(holds, assets, strict=True)))
        self.api.post(f"holds/{holds[1]}/capture", {"by": "gus", "amount": "3"})
        self.assertEqual(self.api.balances(assets[1], "fay", "gus"), ["6", "3"])

    def test_an_act_takes_from_the_shard_that_has_the_amount_once(self) -> None:
        asset = self.coin("hal", 30)
        self.move(asset, "hal", 20, 1)
        act = payment(asset, "hal", "heir", 15) | {"authority": "court", "reason": "will"}
        for amount, problem in ((25, "SHARES_SCATTERED"), (31, "INSUFFICIENT_FUNDS")):
            refused = self.api.ask("POST", "reassignments", act | {"amount": str(amount)}, "will")
            self.assertEqual(refused.problem[:2], (409, problem))
        first = self.api.post("reassignments", act, "will")
        self.assertEqual((first["asset_id"], self.spread(asset, "hal")), (asset, [10, 5]))
        self.move(asset, "hal", 5, 0)
        self.assertEqual(self.api.post("reassignments", act, "will"), first)
        self.stop_second_shard()
        self.assertEqual(self.api.ask("POST", "reassignments", act, "will").status, 503)
        self.start_second_shard()
        self.assertEqual(self.api.balances(asset, "hal", "heir"), ["15", "15"])

    def test_a_repeated_freeze_reaches_every_shard_and_undoes_no_unfreeze(self) -> None:
        body = {"authority": "court", "class": "coin", "account": "kim", "reason": "order"}
        self.stop_second_shard()
        for key in ("late", "freeze"):
            partial = self.api.ask("POST", "freezes", body, key)
            self.assertEqual((partial.status, partial.json.get("outcome")), (503, "unknown"))
        self.start_second_shard()
        self.api.post("freezes", body, "freeze")
        self.assertEqual(self.frozen("kim"), [True, True])
        self.api.post("unfreezes", body, "unfreeze")
        self.api.post("freezes", body, "late")
        self.assertEqual(self.frozen("kim"), [False, False])

    def test_frozen_shares_on_another_shard_are_refused(self) -> None:
        asset = self.coin("lee", 10)
        self.move(asset, "lee", 10, 1)
        self.api.post("freezes", {"authority": "court", "asset": asset, "reason": "order"})
        self.assertEqual(self.api.ask("POST", "transfers", payment(asset, "lee", "bob", 1)).problem[1], "FROZEN")
        self.assertTrue(self.api.get(f"accounts/lee/balances?asset={asset}")["items"][0]["frozen"])

    def test_a_statement_has_the_rows_of_all_shards_with_the_whole_balance(self) -> None:
        one, two = self.create("max", 50, 0), self.create("max", 7, 1)
        self.move(one, "max", 30, 1)
        self.api.post("transfers", payment(one, "max", "ned", 5))
        middle = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        self.api.post("transfers", payment(two, "max", "ned", 2))
        self.api.post("transfers", payment(one, "max", "ned", 25))
        expected = [(one, 50, 50), (two, 7, 7), (one, -30, 20), (one, 30, 50), (one, -5, 45)]
        expected += [(two, -2, 5), (one, -10, 35), (one, 10, 45), (one, -25, 20)]
        for query, wanted in (
            ("order=asc", expected),
            ("order=desc", expected[::-1]),
            (f"asset={one}", [row for row in expected if row[0] == one]),
            (f"asset={two}&order=desc", [(two, -2, 5), (two, 7, 7)]),
            (f"until={middle}", expected[:5]),
            (f"since={middle}", expected[5:]),
            (f"since={middle}&order=desc", expected[:4:-1]),
        ):
            for limit in (1, 2, 100):
                found = rows(self.api, f"accounts/max/statement?{query}&limit={limit}")
                shown = [(row["asset_id"], int(row["amount"]), int(row["balance"])) for row in found]
                self.assertEqual(shown, wanted, (query, limit))
        for query, amounts in (("limit=1", ("20", "5")), (f"until={middle}&limit=1", ("45", "7"))):
            found = rows(self.api, f"accounts/max/balances?{query}")
            self.assertCountEqual(
                [(row["asset_id"], row["amount"]) for row in found], zip((one, two), amounts, strict=True)
            )
        cursor = self.api.get("accounts/max/statement?limit=1")["next"]
        for path in (f"ned/statement?cursor={cursor}", f"max/balances?cursor={cursor}", "max/holds?cursor=x"):
            self.assertEqual(self.api.ask("GET", f"accounts/{path}").problem, (400, "CURSOR_INVALID", "cursor"))

    def test_shares_count_once_while_they_move(self) -> None:
        asset = self.create("oz", 10, 0)
        seen = set()
        with ThreadPoolExecutor(1) as pool:
            moves = [pool.submit(self.move, asset, "oz", 10, shard) for shard in (1, 0, 1, 0)]
            while not moves[-1].done():
                seen.add(tuple(row["amount"] for row in self.api.get("accounts/oz/balances")["items"]))
                seen.add(tuple(self.api.balances(asset, "oz")))
        self.assertEqual(([move.exception() for move in moves], seen), ([None] * 4, {("10",)}))

    def test_a_shard_that_is_down_fails_only_the_requests_that_need_it(self) -> None:
        near, far = self.create("pat", 9, 0), self.create("pat", 9, 1)
        self.api.post("transfers", payment(far, "pat", "quin", 1))
        spread = self.create("pat", 9, 0)
        self.move(spread, "pat", 1, 1)
        body = payment(spread, "pat", "quin", 1)
        first = self.api.post("transfers", body, "before")
        self.stop_second_shard()
        self.assertEqual(self.api.ask("POST", "transfers", body, "new").problem[:2], (503, "LEDGER_UNAVAILABLE"))
        self.assertEqual(self.api.post("transfers", body, "before"), first)
        self.api.post("transfers", payment(near, "pat", "quin", 1), "near")
        self.api.get(f"assets/{near}")
        self.assertEqual(self.api.ask("POST", "transfers", payment(far, "pat", "quin", 1)).status, 503)
        balances = self.api.ask("GET", "accounts/pat/balances")
        self.assertEqual(balances.problem[:2], (503, "LEDGER_UNAVAILABLE"))
        self.assertIn("shard-1", balances.json["detail"])
        until("the gauge falls", lambda: metric(self.replica.port + 1, "cairn_gateway_ledger_up") == 0)
        self.assertEqual(request(self.replica.port + 1, "GET", "/readyz").status, 200)

    def test_one_shard_is_not_served_as_the_whole(self) -> None:
        start = ["gateway", f"--config={self.config}", f"--listen=127.0.0.1:{BASE_PORT + 24}"]
        self.assertIn("leave out --shard", run(*start, f"--shards={self.ledger.list}", "--shard=shard-0").stderr)
        with ExitStack() as stack:
            replica = Replica(stack, self.config, BASE_PORT + 24, f"http://127.0.0.1:{BASE_PORT}")
            api = Caller(replica.port)
            for answer in (
                api.ask("POST", "assets", {"issuer": "a", "data": {}}),
                api.ask("GET", "accounts/a/balances"),
            ):
                self.assertEqual(answer.problem, (503, "LEDGER_UNAVAILABLE", None))
                self.assertIn("--shards", answer.json["detail"])
            self.assertEqual(request(replica.port + 1, "GET", "/readyz").status, 503)
            self.assertEqual(metric(replica.port + 1, "cairn_gateway_ledger_up"), 0)


class Alone(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())

    def test_dev_serves_a_gateway_for_its_shards(self) -> None:
        folder = scratch(self.stack)
        flags = [f"--data-dir={folder}", f"--base-port={BASE_PORT + 40}", "--shards=2", "--validators=1"]
        Process(self.stack, folder / "dev.log", "dev", *flags, f"--gateway=127.0.0.1:{BASE_PORT + 50}").wait_for(
            "\nready\n"
        )
        api = Caller(BASE_PORT + 50)
        self.assertEqual(api.balances(api.create("ann", "10"), "ann"), ["10"])

    def test_present_balances_and_holds_outlast_pruning(self) -> None:
        port = BASE_PORT + 60
        ledger = Ledger(self.stack, port, 1)
        api = Caller(Replica(self.stack, configure(self.stack), port + 6, ledger.urls).port)
        api.post("classes", {"name": "eur", "administrator": "ann", "decimals": 2, "authority": POWERS})
        assets = [api.create("ann", "9.50", **{"class": "eur"}), api.create("ann", "7")]
        for asset in assets:
            api.post("holds", payment(asset, "ann", "bob", 2) | {"until": FAR})
        last = api.post("freezes", {"authority": "court", "class": "eur", "account": "ann", "reason": "order"})

        def read() -> list[list[Json]]:
            lists = ["ann/balances?", "bob/balances?", "bob/holds?", f"cy/balances?asset={assets[0]}&"]
            return [sorted(rows(api, f"accounts/{path}limit=1"), key=lambda row: row["asset_id"]) for path in lists]

        before = read()
        # A node keeps its last 16 blocks.
        for _ in range(17):
            api.create("filler", "1")
        backup = ledger.folder / "backup"
        self.assertEqual(run("backup", "create", "--to", backup, f"--admin=http://127.0.0.1:{port + 2}").returncode, 0)
        self.assertEqual(run("backup", "verify", backup, "--genesis", ledger.folder / "genesis.json").returncode, 0)
        ledger.validators[0].stop()
        with (ledger.folder / "validator-0/cairn.toml").open("a") as config:
            config.write(f'\n[retention]\nage = "1s"\nbackup = "{backup}"\n')
        ledger.validators[0].start()
        wait_until_ready(port + 2)
        until(
            "it has pruned",
            lambda: (
                request(port, "GET", "/api/v2/status").json.get("pruning", {}).get("pruned_to", 0) >= last["height"]
            ),
        )
        # Only its pruned CREATE says what an asset was made from.
        ann, bob, holds, cy = before
        ann, bob, cy = ([{"status": "unchecked"} | row for row in balances] for balances in (ann, bob, cy))
        self.assertEqual(read(), [ann, bob, holds, cy])
        start = "2020-01-01"
        self.assertEqual(api.ask("GET", f"accounts/ann/balances?until={start}").problem[:2], (410, "PRUNED"))
