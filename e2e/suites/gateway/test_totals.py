"""A total is whole or refused, its past does not change, and the index behind it outlasts a process."""

import json
import signal
import stat
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

from waiting import until

from gateways import ENVIRONMENT, Caller, Json, Ledger, configure, metric, request, wait_until_ready
from test_movements import GRANTS, PORT, Case, Receiver, brief, follow, listed, pay

TOTALS = "balances", "movements", "movements/sums"
READS = 'cairn_http_requests_total{route="v2/reads"', 'cairn_http_requests_total{route="v2/accounts/key/statement'


def problems(api: Caller, query: str = "") -> set[tuple[int, str | None]]:
    return {api.ask("GET", f"{path}?{query}").problem[:2] for path in TOTALS}


def without_names(rows: list[Json]) -> list[Json]:
    hidden = "account", "account_address", "counterparties"
    return [{name: it for name, it in row.items() if name not in hidden} for row in rows]


def closed_period(api: Caller) -> str:
    time_ms = request(PORT, "GET", "/api/v2/status?current=true").json["time_ms"]
    api.post("accounts/bank/closed-keys", {"key": str(time_ms)})
    return f"until={time_ms}"


class Totals(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.ledger = Ledger(cls.enterClassContext(ExitStack()), PORT, 1)

    def test_an_erased_name_changes_no_closed_period_for_any_grant_or_replica(self) -> None:
        config = configure(self.stack, GRANTS)
        keys = [self.command("key", "api", "--name", name) for name in ("admin", "shop", "books")]
        config.with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys))
        port = self.serve(config).port
        admin, shop = Caller(port, keys[0]["key"]), Caller(port, keys[1]["key"])
        asset, ann = admin.create("bank", "100"), admin.open("customers:eu:ann")["address"]
        for name in "customers:eu:ann", "customers:bob", "staff:ann":
            pay(admin, asset, "bank", name, "7")
        period = closed_period(admin)

        def past(api: Caller) -> list[Json]:
            queries = [f"{path}?{period}&{more}" for path in TOTALS for more in ("", "prefix=customers:eu:")]
            return [without_names(api.get(query)["items"]) for query in queries]

        before = past(admin), past(shop)
        for name in "customers:eu:ann", "staff:ann":
            pay(admin, asset, name, "bank", "7")
            admin.post(f"accounts/{name}/erase-name", {})
        for at in port, self.serve(config, 1).port:
            admin, shop = Caller(at, keys[0]["key"]), Caller(at, keys[1]["key"])
            self.assertEqual((past(admin), past(shop)), before)
            rows = follow(shop)[0]
            self.assertEqual([it.get("account", it.get("account_address")) for it in rows], [ann, "customers:bob", ann])
            self.assertNotIn(":ann", json.dumps([follow(admin)[0], admin.get("movements/sums"), admin.get("accounts")]))
        self.assertEqual(shop.ask("POST", "accounts", {"names": [], "complete": True}).status, 403)
        self.assertEqual(admin.ask("GET", f"balances?{period}&prefix=cust").problem, (400, "PARAM_INVALID", "prefix"))
        self.assertEqual(admin.get("balances?prefix=cust")["items"][0]["amount"], "7")

        admin.open("customers:eu:ann")
        self.assertEqual((past(admin), past(shop)), before)
        admin.post("accounts/customers:eu:ann/erase-name", {})
        self.assertEqual(past(Caller(self.serve(config, 2).port, keys[0]["key"])), before[0])
        pages = [admin.get(f"balances?{period}&limit=1")]
        while "next" in pages[-1]:
            pages.append(admin.get(f"balances?{period}&limit=1&cursor={pages[-1]['next']}"))
        self.assertEqual([page["items"][0]["amount"] for page in pages], ["79", "7", "7", "7"])

    def test_a_webhook_delivers_the_unread_movements_of_an_erased_name(self) -> None:
        api = self.serve(self.config)
        asset, sink = api.create("bank", "9"), [*self.webhook(api), "--movements=prefix=customers:"]
        pay(api, asset, "bank", "customers:ann", "1")
        api.post("accounts/customers:ann/erase-name", {"leave_shares": True})
        self.command(*sink)
        self.assertEqual(
            [(it["data"].get("amount"), "account" in it["data"]) for it in Receiver.events], [("1", False)]
        )

    def test_a_search_says_that_it_cannot_open_what_was_sealed_for_an_erased_name(self) -> None:
        api = self.serve(self.config)
        asset = api.create("bank", "9")
        api.post("accounts/ann/reader-key", {})
        pay(api, asset, "bank", "ann", "1", "S-1", seal=[{"field": "reference", "readers": ["ann"]}])
        self.assertEqual(len(listed(api, "reference=S-1")), 2)
        api.post("accounts/ann/erase-name", {"leave_shares": True})
        for replica in api, self.serve(self.config, 1):
            page = replica.get("movements?reference=S-1")
            self.assertEqual((page["items"], page.get("unseen")), ([], True))

    def test_an_election_that_erases_a_name_by_itself_stops_totals_until_they_are_confirmed(self) -> None:
        api = self.serve(self.config)
        asset, sink = api.create("bank", "9"), [*self.webhook(api), "--movements"]
        api.open("ann")
        [entry] = request(PORT, "GET", "/api/v2/outputs?kind=statement&sort=-height&limit=1").json["items"]
        pay(api, asset, "bank", "ann", "1")
        self.command(*sink)
        member = f"--key={self.ledger.folder}/members/validator-0.key"
        self.command("erase", entry["transaction_id"], "--vote", "--yes", member, f"--url={self.ledger.urls}")
        until("the election has erased it", lambda: len(api.get("accounts")["items"]) == 1)
        self.assertEqual(problems(api), {(409, "ACCOUNTS_UNCONFIRMED")})
        api.post("accounts", {"names": [], "complete": True})
        for replica in api, self.serve(self.config, 1):
            self.assertEqual([replica.get(path)["erased_names"] for path in TOTALS], [1] * 3)
            self.assertEqual(listed(replica, ""), [("bank", "9"), ("bank", "-1")])
        for _ in range(2):
            self.command(*sink)
        told = [it["data"] for it in Receiver.events if it["type"] == "io.cairndb.names.erased"]
        self.assertEqual(told, [{"erased_names": 1}])

    def test_an_election_that_erases_the_remnant_of_a_name_stops_totals_until_they_are_confirmed(self) -> None:
        api = self.serve(self.config)
        asset = api.create("bank", "9")
        pay(api, asset, "bank", "ann", "1")
        api.post("accounts/ann/erase-name", {"leave_shares": True})
        self.assertEqual(problems(api), {(200, None)})
        outputs = request(PORT, "GET", "/api/v2/outputs?kind=statement&sort=-height&limit=3").json["items"]
        remnant = next(it["transaction_id"] for it in outputs if "remnant" in (it.get("metadata") or {}))
        member = f"--key={self.ledger.folder}/members/validator-0.key"
        self.command("erase", remnant, "--vote", "--yes", member, f"--url={self.ledger.urls}")
        path = f"/api/v2/transactions/{remnant}"
        until("the election has erased it", lambda: "remnant" not in request(PORT, "GET", path).text)
        fresh = self.serve(self.config, 1)
        self.assertEqual(problems(fresh) | problems(api), {(409, "ACCOUNTS_UNCONFIRMED")})
        api.post("accounts", {"names": ["ann"], "complete": True})
        self.assertEqual(problems(fresh) | problems(api), {(200, None)})
        self.assertCountEqual([it["name"] for it in fresh.get("accounts")["items"]], ["bank", "ann"])

    def test_a_confirmation_needs_no_names(self) -> None:
        api = self.serve(self.config)
        self.assertEqual(api.post("accounts", {"complete": True})["items"], [])
        self.assertEqual(api.ask("POST", "accounts", {}).problem, (400, "FIELD_MISSING", "names"))

    def test_no_total_lacks_an_account_whose_key_was_exported(self) -> None:
        api, theirs = self.serve(self.config), self.serve(configure(self.stack), 1)
        address = self.export("customers:ann")[1]
        self.assertEqual(problems(api), {(200, None)})
        theirs.create("bank", "7", to_address=address)
        self.assertEqual(problems(api) | problems(api, "prefix=customers:"), {(409, "NOT_POSSIBLE")})
        self.assertIn(address, api.ask("GET", "balances").json["detail"])
        self.assertEqual(problems(api, "prefix=staff:"), {(200, None)})
        exports = self.config.with_name("gateway.secret.exported")
        self.assertEqual((stat.S_IMODE(exports.stat().st_mode), "customers" in exports.read_text()), (0o600, False))
        api.open("customers:ann")
        self.assertEqual(api.get("balances")["items"][0]["amount"], "7")
        api.post("accounts/customers:ann/erase-name", {"leave_shares": True})
        self.assertEqual(api.get("balances")["items"][0]["amount"], "7")

    def test_a_sum_in_progress_does_not_pass_without_the_account_that_is_being_opened(self) -> None:
        api, theirs = self.serve(self.config), self.serve(configure(self.stack), 1)

        def first_sum(path: str) -> list[str]:
            while (answer := api.ask("GET", path)).status == 409 and not opening.done():
                pass
            return [it["amount"] for it in (answer.json if answer.status == 200 else api.get(path))["items"]]

        with ThreadPoolExecutor(13) as pool:
            for turn in range(8):
                theirs.create("bank", "7", to_address=self.export(f"p{turn}:ann")[1])
                opening = pool.submit(api.open, f"p{turn}:ann")
                paths = [f"{path}?prefix=p{turn}:" for path in TOTALS] * 4
                self.assertEqual(list(pool.map(first_sum, paths)), [["7"]] * len(paths))

    def test_pages_of_sums_are_of_one_moment_and_take_no_other_cursor(self) -> None:
        api = self.serve(self.config)
        asset = api.create("bank", "100")
        for name in "abcabc":
            pay(api, asset, "bank", name, "1")
        path = "movements/sums?account=bank&limit=2"
        first = api.get(path)
        for name in "abcd":
            pay(api, asset, "bank", name, "10")
        second = self.serve(self.config, 1).get(f"{path}&cursor={first['next']}")
        self.assertEqual([it["amount"] for it in first["items"] + second["items"]], ["100", "-2", "-2", "-2"])
        self.assertNotIn("next", second)
        for query in f"cursor={follow(api, 'account=bank')[1]}", f"asset={asset}&cursor={first['next']}":
            self.assertEqual(api.ask("GET", f"{path}&{query}").problem, (400, "CURSOR_INVALID", "cursor"))

    def test_a_new_process_reads_only_what_has_happened_since_the_last_one(self) -> None:
        replica, other = self.replica(self.config, 0), self.serve(self.config, 1)
        api, name = Caller(replica.port), self.config.parent.name.replace("_", "-")
        api.post("classes", {"name": name, "administrator": "bank", "erasure": {"by": ["issuer"]}})
        asset = api.create("bank", "100", **{"class": name})
        paid = pay(api, asset, "bank", "ann", "1", "Secret")
        rows = follow(api)[0]

        def restart() -> None:
            replica.start()
            replica.wait_for("the gateway listens")

        replica.stop(signal.SIGKILL)
        restart()
        before = [metric(PORT + 2, it) for it in READS]
        self.assertEqual(api.get("movements?prefix=nobody:")["items"], [])
        self.assertEqual([metric(PORT + 2, it) for it in READS], before)
        self.assertEqual(follow(api)[0], rows)

        replica.stop()
        pay(other, asset, "bank", "bob", "2")
        key = self.export("bank")[0]
        self.command("erase", paid, "--yes", "--wait-confirmed", f"--key={key}", f"--url={self.ledger.urls}")
        restart()
        self.assertEqual((follow(api)[0], listed(api, "reference=Secret")), (follow(other)[0], []))
        homes = sorted(self.config.with_name("gateway.secret.index").iterdir())
        self.assertEqual([stat.S_IMODE(it.stat().st_mode) for it in homes], [0o700] * 2)

        for damage in Path.unlink, lambda file: file.write_bytes(b"damaged"):
            replica.stop()
            for file in [it for it in homes[0].rglob("*") if it.is_file()]:
                damage(file)
            restart()
            self.assertEqual((follow(api)[0], len(list(homes[0].iterdir()))), (follow(other)[0], 1))

    def test_only_the_default_place_of_the_index_gives_way(self) -> None:
        self.config.with_name("gateway.secret.index").touch()
        api = self.serve(self.config)
        api.create("bank", "9")
        self.assertEqual(listed(api, ""), [("bank", "9")])
        self.config.write_text('index_dir = "gateway.secret.index"\n' + self.config.read_text())
        self.assertEqual(self.serve(self.config, 1).ask("GET", "movements").problem[:2], (503, "STORE_UNAVAILABLE"))

    def test_a_variable_replaces_the_place_of_the_index(self) -> None:
        place = self.config.with_name("cache")
        self.config.write_text('index_dir = "gateway.secret"\n' + self.config.read_text())
        with patch.dict(ENVIRONMENT, CAIRN_GATEWAY_INDEX_DIR=str(place)):
            replica = self.replica(self.config, 0)
        self.assertEqual(Caller(replica.port).get("movements")["items"], [])
        replica.stop()
        self.assertEqual(len(list(place.glob("feed-0/*"))), 1)


class Restore(Case):
    def test_no_total_lacks_an_account_whose_opening_was_undone(self) -> None:
        self.ledger = Ledger(self.stack, PORT, 1)
        stopped = self.replica(self.config, 0)
        api, theirs = Caller(stopped.port), self.serve(configure(self.stack), 1)
        asset = theirs.create("bank", "100")
        self.ledger.back_up()
        address = api.open("ann")["address"]
        pay(theirs, asset, "bank", address, "1")
        self.assertEqual(brief(follow(api)[0]), [("ann", "1")])
        stopped.stop()
        self.ledger.restore()
        pay(theirs, asset, "bank", address, "25")
        stopped.start()
        wait_until_ready(stopped.port + 1)

        self.assertEqual(problems(api), {(409, "ACCOUNTS_UNCONFIRMED")})
        api.open("bob")
        self.assertEqual(problems(api), {(409, "ACCOUNTS_UNCONFIRMED")})
        self.serve(self.config, 2).post("accounts", {"names": ["ann"], "complete": True})
        self.assertEqual((api.get("balances")["items"][0]["amount"], listed(api, "")), ("25", [("ann", "25")]))
        self.assertEqual(problems(theirs), {(409, "ACCOUNTS_UNCONFIRMED")})
