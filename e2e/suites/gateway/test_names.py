"""An organisation lists its accounts, sums them, sees their names, and erases a name."""

import json
import re
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from waiting import until

from gateways import BASE_PORT, Caller, Json, Ledger, Replica, configure, metric, request, run, wait_until_ready
from sharded import ShardedLedger, ShardedReplica

PORT = BASE_PORT + 170
LOOKUPS = 'cairn_http_requests_total{route="v2/lookups"'
GRANTS = """
[api.keys]
file = "api-keys.toml"

[[grants]]
key = "admin"
accounts = ["*"]
actions = ["*"]

[[grants]]
key = "shop"
accounts = ["customers:"]
recipients = ["tills:"]
actions = ["read", "transfer"]
"""


def pages(api: Caller, path: str) -> list[Json]:
    found = [api.get(path)]
    while "next" in found[-1]:
        found.append(api.get(f"{path}&cursor={found[-1]['next']}"))
    return found


def names(api: Caller, query: str = "") -> list[str]:
    return sorted(account["name"] for page in pages(api, f"accounts?{query}") for account in page["items"])


def pay(api: Caller, asset: str, payer: str, to: str, amount: str = "1") -> Json:
    return api.post("transfers", {"asset": asset, "from": payer, "to": to, "amount": amount})


def counterparties(api: Caller, name: str) -> list[list[str]]:
    rows = api.get(f"accounts/{name}/statement")["items"]
    return [[account["name"] for account in row.get("counterparty_accounts", [])] for row in rows]


class WithLedger(unittest.TestCase):
    ledger: Ledger

    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())

    def serve(self, config: Path, number: int = 0) -> Caller:
        return Caller(Replica(self.stack, config, PORT + 10 + 2 * number, self.ledger.urls).port)

    def cairn(self, *arguments: object) -> str:
        result = run(*arguments, f"--url={self.ledger.urls}")
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout


class Names(WithLedger):
    @classmethod
    def setUpClass(cls) -> None:
        cls.ledger = Ledger(cls.enterClassContext(ExitStack()), PORT, 1)

    def test_a_mistyped_name_is_found_and_paid_back(self) -> None:
        config = configure(self.stack)
        first = self.serve(config)
        points, miles = first.create("treasury", "100"), first.create("airline", "50")
        pay(first, points, "treasury", "customers:4711", "10")
        pay(first, points, "treasury", "custmers:4711", "7")
        pay(first, miles, "airline", "customers:4712", "5")

        old, new = self.serve(config, 1), self.serve(configure(self.stack), 2)
        everybody = ["airline", "custmers:4711", "customers:4711", "customers:4712", "treasury"]
        self.assertEqual([names(old), names(old, "limit=2"), names(new)], [everybody, everybody, []])
        self.assertEqual(counterparties(old, "treasury")[1:], [["customers:4711"], ["custmers:4711"]])
        pay(old, points, "custmers:4711", "customers:4711", "7")
        customers = old.get("balances?prefix=customers:")
        self.assertEqual({row["asset_id"]: row["amount"] for row in customers["items"]}, {points: "17", miles: "5"})
        self.assertEqual(customers["accounts"], 2)

    def test_two_replicas_keep_the_same_new_names_at_once(self) -> None:
        config = configure(self.stack)
        replicas = [self.serve(config, number) for number in range(2)]
        with ThreadPoolExecutor(24) as pool:
            list(pool.map(lambda at: replicas[at % 2].create("treasury", "1", to=f"users:{at % 3}"), range(48)))
        self.assertEqual(names(replicas[0]), ["treasury", "users:0", "users:1", "users:2"])

    def test_the_pages_of_a_sum_are_true_at_one_height(self) -> None:
        api = self.serve(configure(self.stack))
        asset = api.create("a", "10")
        pay(api, asset, "a", "b")
        first = api.get("balances?limit=1")
        pay(api, asset, "a", "b", "4")
        second = api.get(f"balances?limit=1&cursor={first['next']}")
        self.assertEqual([page["items"][0]["amount"] for page in (first, second)], ["9", "1"])
        self.assertEqual((first["height"], "next" in second), (second["height"], False))
        for query, field in [("limit=0", "limit"), ("prefix=A", "prefix"), ("cursor=1", "cursor")]:
            self.assertEqual(api.ask("GET", f"accounts?{query}").problem[::2], (400, field))

    def test_a_sum_takes_no_request_for_each_account(self) -> None:
        api = self.serve(configure(self.stack))
        asset = api.create("treasury", "1000")
        for prefix, count in [("few:", 3), ("many:", 90)]:
            payment = {"asset": asset, "from": "treasury", "amount": "2"}
            writes = [{"transfer": payment | {"to": f"{prefix}{at}"}} for at in range(count)]
            api.post("writes", {"atomic": False, "writes": writes})
            before = metric(self.ledger.ports[0] + 2, "cairn_http_requests_total")
            total = api.get(f"balances?prefix={prefix}")
            self.assertEqual(total["items"], [{"asset_id": asset, "amount": str(2 * count)}])
            self.assertLessEqual(metric(self.ledger.ports[0] + 2, "cairn_http_requests_total") - before, 20)

    def test_a_sum_has_all_pages_of_an_account(self) -> None:
        api = self.serve(configure(self.stack))
        writes = [{"create_asset": {"issuer": "mint", "data": {"number": at}}} for at in range(120)]
        api.post("writes", {"atomic": False, "writes": writes})
        self.assertEqual([it["amount"] for it in api.get("balances")["items"]], ["1"] * 120)

    def test_a_grant_lists_sums_and_names_only_its_accounts(self) -> None:
        config = configure(self.stack, GRANTS)
        keys = [json.loads(run("key", "api", "--name", name, "-o", "json").stdout) for name in ("admin", "shop")]
        config.with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys))
        port = self.serve(config).port
        admin, shop = (Caller(port, key["key"]) for key in keys)
        asset = admin.create("treasury", "100")
        pay(admin, asset, "treasury", "customers:1", "10")
        pay(shop, asset, "customers:1", "tills:1", "3")
        self.assertEqual(names(shop), ["customers:1"])
        self.assertEqual(shop.get("balances")["items"], [{"asset_id": asset, "amount": "7"}])
        self.assertEqual(counterparties(shop, "customers:1"), [[], ["tills:1"]])
        self.assertEqual(shop.ask("POST", "accounts/customers:1/erase-name", {}).status, 403)

    def test_an_erased_name_is_gone_until_a_write_at_any_replica_has_it(self) -> None:
        config = configure(self.stack)
        api, replica = self.serve(config), self.serve(config, 1)
        asset = api.create("treasury", "100")
        for _ in range(2):
            pay(replica, asset, "treasury", "customers:ann")
        entries = self.entries()
        text = json.dumps(entries)
        account = api.get("accounts/customers:ann")
        for secret in ["customers", b"customers".hex(), account["public_key"]]:
            self.assertNotIn(secret, text)

        # A stranger keeps a copy where the entries are.
        stranger = config.with_name("stranger.key")
        run("key", "new", "--out", stranger)
        copy = json.dumps({"encrypted": entries[0]["metadata"]["encrypted"]})
        to = f"--to={entries[0]['public_keys'][0]}"
        self.cairn("asset", "create", f"--key={stranger}", '--data={"a":1}', f"--metadata={copy}", to)
        self.assertEqual(names(api), ["customers:ann", "treasury"])

        refused = api.ask("POST", "accounts/customers:ann/erase-name", {})
        self.assertEqual(refused.problem, (409, "NOT_POSSIBLE", "leave_shares"))
        api.post("accounts/customers:ann/erase-name", {"leave_shares": True})
        self.assertEqual((names(replica), counterparties(replica, "treasury")[-1]), (["treasury"], []))
        path = f"/api/v2/transactions/{entries[0]['transaction_id']}"
        until("the entry is erased", lambda: "encrypted" not in request(PORT, "GET", path).text)
        self.assertEqual(api.ask("POST", "accounts/nobody/erase-name", {}).problem, (404, "NOT_FOUND", "name"))
        pay(replica, asset, "treasury", "customers:ann")
        self.assertEqual(names(api), ["customers:ann", "treasury"])

    def test_only_a_new_write_keeps_an_erased_name_again(self) -> None:
        api = self.serve(configure(self.stack))
        body = {"asset": api.create("bank", "9"), "from": "bank", "to": "ann", "amount": "1"}

        def write(transfer: Json, key: str) -> list[int]:
            whole = {"atomic": True, "writes": [{"transfer": transfer}]}
            each = {"atomic": False, "writes": [{"transfer": transfer, "idempotency_key": f"each-{key}"}]}
            requests = ("transfers", transfer, key), ("writes", whole, f"whole-{key}"), ("writes", each, "")
            return [api.ask("POST", *it).status for it in requests]

        self.assertEqual(write(body, "first"), [200] * 3)
        api.post("accounts/ann/erase-name", {"leave_shares": True})
        self.assertEqual(write(body, "first"), [200] * 3)
        self.assertEqual(write(body | {"amount": "99"}, "large"), [409, 409, 207])
        self.assertEqual(names(api), ["bank"])
        for atomic in True, False:
            api.post("writes", {"atomic": atomic, "writes": [{"transfer": body}]})
            self.assertCountEqual(names(api), ["bank", "ann"])
            api.post("accounts/ann/erase-name", {"leave_shares": True})
        api.post("transfers", body)
        self.assertCountEqual(names(api), ["bank", "ann"])

    def test_an_error_names_a_party_as_the_request_did_and_the_log_does_not(self) -> None:
        config = configure(self.stack)
        api = self.serve(config)
        body = {"asset": api.create("payer:1", "9"), "from": "payer:1", "to": "reader:1", "amount": "10"}
        self.assertIn("payer:1 can spend 9", api.ask("POST", "transfers", body).json["detail"])
        whole, each = (
            api.ask("POST", "writes", {"atomic": it, "writes": [{"transfer": body}]}) for it in (True, False)
        )
        for problem in whole.json, each.json["items"][0]["problem"]:
            self.assertIn("payer:1 can spend 9", problem["detail"])
        for field, reader in ("readers", "reader:1"), ("reader_addresses", api.open("other")["address"]):
            sealed = {"amount": "1", "metadata": {"a": 1}, "seal": [{"field": "metadata.a", field: [reader]}]}
            self.assertIn(f"{reader} has published no", api.ask("POST", "transfers", body | sealed).json["detail"])
        self.assertNotRegex(config.with_name(f"{api.port}.log").read_text(), "payer:1|reader:1")

    def entries(self) -> list[Json]:
        """The newest entry of the ledger first."""
        outputs = request(PORT, "GET", "/api/v2/outputs?kind=statement&sort=-height&limit=2").json["items"]
        self.assertEqual([len(output["metadata"]["encrypted"]) for output in outputs], [320, 320])
        return list(outputs)

    def test_only_a_post_gives_out_an_address_so_a_total_is_whole(self) -> None:
        config = configure(self.stack)
        api, replica, other = self.serve(config), self.serve(config, 1), self.serve(configure(self.stack), 2)
        asset = other.create("payer", "100")
        height = request(PORT, "GET", "/api/v2/status").json["height"]
        refusal = api.ask("GET", "accounts/customers:bob")
        self.assertEqual(refusal.problem, (404, "ACCOUNT_UNKNOWN", "name"))
        self.assertIn("POST /v1/accounts", refusal.json["detail"])
        self.assertEqual(request(PORT, "GET", "/api/v2/status").json["height"], height)
        bob = api.open("customers:bob")
        self.assertEqual(replica.get("accounts/customers:bob"), bob)
        other.post("transfers", {"asset": asset, "from": "payer", "to_address": bob["address"], "amount": "25"})
        self.assertEqual(replica.get("balances?prefix=customers:")["items"], [{"asset_id": asset, "amount": "25"}])

    def test_an_account_with_a_history_and_no_kept_name_stays_usable(self) -> None:
        config = configure(self.stack)
        config.write_text("keep_names = true\n" + config.read_text())
        key = config.with_name("old.key")
        run("gateway", "export", "old", f"--out={key}", f"--config={config}")
        self.cairn("asset", "create", f"--key={key}", '--data={"a":1}', "--amount=5")
        api = self.serve(config)
        self.assertEqual((api.get("accounts/old")["unlisted"], names(api)), (True, []))
        pay(api, api.get("accounts/old/balances")["items"][0]["asset_id"], "old", "new")
        self.assertEqual(("unlisted" in api.get("accounts/old"), names(api)), (False, ["new", "old"]))

    def test_a_balance_as_of_a_time_is_final_or_refused(self) -> None:
        api = self.serve(configure(self.stack))
        asset = api.create("ann", "10")
        time_ms = request(PORT, "GET", "/api/v2/status").json["time_ms"]
        paths = ["accounts/ann/balances", "balances"]
        for path, end in [(paths[0], time_ms), (paths[0], "2999-01-01"), (paths[1], "2999-01-01")]:
            self.assertEqual(api.ask("GET", f"{path}?until={end}").problem, (409, "NOT_FINAL", "until"))
        self.assertFalse(api.get(f"accounts/ann/statement?until={time_ms}")["final"])
        with ThreadPoolExecutor() as pool:
            answers = [pool.submit(api.get, f"{path}?until={time_ms}") for path in paths]
            api.post("accounts/ann/closed-keys", {"key": "end of day"})
        self.assertEqual([it.result()["items"] for it in answers], [[{"asset_id": asset, "amount": "10"}]] * 2)
        self.assertTrue(api.get(f"accounts/ann/statement?until={time_ms}")["final"])

    def test_payments_between_known_names_look_up_none(self) -> None:
        api = self.serve(configure(self.stack))
        asset = api.create("treasury", "100")
        pay(api, asset, "treasury", "customers:1")
        before = metric(PORT + 2, LOOKUPS)
        for _ in range(5):
            pay(api, asset, "treasury", "customers:1")
        self.assertLessEqual(metric(PORT + 2, LOOKUPS) - before, 5, "those of the idempotency keys")

    def test_entries_have_the_keys_that_ledgers_know(self) -> None:
        config = configure(self.stack)
        config.with_name("gateway.secret").write_text(bytes(range(32)).hex())
        config.write_text(re.sub('fingerprint = ".*"', 'fingerprint = "6c86c6aac5fb24bc"', config.read_text()))
        api = self.serve(config)
        for name in ("ann", "treasury"):
            api.post("accounts", {"names": [name]})
        terms = self.entries()[0]["metadata"]["$cairn"]
        self.assertEqual(terms["class"]["name"], "names-8e1d36292fdc3168")
        key = terms["idempotency"]
        self.assertEqual(key["payer"], "8Y7dArtRhGJkAd89ZNkJDgDtYkdUqwafd6VUyy9wk8ay")
        self.assertEqual(key["key"], "8c274a5cc9eaa5ce925c2824c80d46a4e9d04d6f4500f724fbe0fa5504aa56cf")


class Shards(WithLedger):
    def test_names_are_kept_on_the_first_shard(self) -> None:
        ledger = ShardedLedger(self.stack, PORT - 100)
        api = Caller(ShardedReplica(self.stack, configure(self.stack), PORT + 10, ledger.list).port)
        assets = [api.create(f"issuers:{number}", "10") for number in range(4)]
        for number, asset in enumerate(assets):
            pay(api, asset, f"issuers:{number}", "ann", "3")
        self.assertEqual(len(names(api, "prefix=issuers:")), 4)
        sums = api.get("balances?prefix=issuers:")["items"]
        self.assertEqual({row["asset_id"]: row["amount"] for row in sums}, dict.fromkeys(assets, "7"))
        self.assertEqual(sorted(counterparties(api, "ann")), [[f"issuers:{number}"] for number in range(4)])


class RestrictedLedger(WithLedger):
    def setUp(self) -> None:
        super().setUp()
        self.ledger = Ledger(self.stack, PORT, 1)
        self.home = self.ledger.folder / "validator-0"

    def test_names_are_kept_under_every_policy(self) -> None:
        member = f"--key={self.ledger.folder}/members/validator-0.key"
        self.cairn("policy", "vote", "--assets=classes-only", member)
        api = self.serve(configure(self.stack))
        api.post("classes", {"name": "points", "administrator": "treasury"})
        self.assertEqual(names(api), ["treasury"])

        self.cairn("policy", "vote", "--nobody-makes-classes", member)
        late_config = configure(self.stack)
        late = self.serve(late_config, 1)
        late.post("accounts", {"names": ["ann"]})
        refusal = late.ask("POST", "accounts/ann/erase-name", {})
        self.assertEqual((refusal.problem[:2], names(late)), ((409, "NOT_POSSIBLE"), ["ann"]))
        self.assertIn("class_makers", refusal.json["detail"])

        self.cairn("erase", refusal.json["detail"].split()[0], "--vote", "--yes", member)
        until("the election has erased it", lambda: names(late) == [])
        self.assertEqual(late.get("balances")["accounts"], 1)
        restarted = self.serve(late_config, 2)
        restarted.post("accounts", {"names": ["ann"]})
        self.assertEqual(names(restarted), ["ann"])

    def test_no_broken_event_is_quoted_after_an_erasure_by_election(self) -> None:
        api = self.serve(configure(self.stack))
        path, event = "events?issuer=office&id_fields=seq", '{"seq": 1, "user": "SECRET"}'

        def committed() -> str:
            height = request(PORT, "GET", "/api/v2/status?current=true").json["height"]
            rows = request(PORT, "GET", f"/api/v2/transactions?min_height={height}&limit=1000").json["items"]
            return "".join(request(PORT, "GET", f"/api/v2/transactions/{it['id']}").text for it in rows)

        self.assertEqual(api.ask("POST", path, f"{event}\nQUOTED").json["failed"], 1)
        self.assertIn("QUOTED", committed())
        [row] = request(PORT, "GET", "/api/v2/assets?filter=asset.seq%3D1").json["items"]
        member = f"--key={self.ledger.folder}/members/validator-0.key"
        self.cairn("erase", row["id"], "--vote", "--yes", member)
        until("the election has erased it", lambda: "SECRET" not in committed())
        self.assertEqual(api.ask("POST", path, event[:-1]).json["failed"], 1)
        self.assertNotIn("SECRET", committed())

    def test_a_closed_class_stops_no_write(self) -> None:
        api = self.serve(configure(self.stack))
        asset = api.create("treasury", "100")
        [kept] = request(PORT, "GET", "/api/v2/classes").json["items"]
        self.cairn("class", "close", kept["name"], "--yes", f"--key={self.ledger.folder}/members/validator-0.key")
        pay(api, asset, "treasury", "ann")
        self.assertEqual(names(api), ["ann", "treasury"])

    def test_pruned_names_stop_lists_and_no_payments(self) -> None:
        config = configure(self.stack)
        api = self.serve(config)
        asset = api.create("treasury", "100")
        for _ in range(24):
            pay(api, asset, "treasury", "ann")
        backup = self.ledger.folder / "backup"
        created = run("backup", "create", f"--destination={backup}", f"--admin=127.0.0.1:{PORT + 2}")
        self.assertEqual(created.returncode, 0)
        self.assertEqual(run("backup", "verify", backup).returncode, 0)
        validator = self.ledger.validators[0]
        validator.stop()
        with (self.home / "cairn.toml").open("a") as file:
            file.write(f"\n[retention]\nsize = '1 KB'\nbackup = '{backup}'\n")
        validator.start()
        wait_until_ready(PORT + 2)
        replica = self.serve(config, 1)
        until("the entries are pruned", lambda: replica.ask("GET", "accounts").status == 410)
        pay(replica, asset, "ann", "bob")
        self.assertEqual(replica.post("accounts", {"names": ["ann", "bob"]})["items"][1]["name"], "bob")
