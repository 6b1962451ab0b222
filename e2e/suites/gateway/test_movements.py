"""The feed of movements: its rows, filters, sums and cursor, and its delivery by a webhook."""

import base64
import hashlib
import hmac
import json
import re
import signal
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import ClassVar
from uuid import uuid4

from gateways import (
    BASE_PORT,
    Caller,
    Json,
    Ledger,
    Replica,
    configure,
    metric,
    run,
    scratch,
    wait_until_ready,
)
from sharded import ShardedLedger, ShardedReplica

PORT = BASE_PORT + 170
FAR = "2999-01-01T00:00:00Z"
GRANTS = """
[api.keys]
file = "api-keys.toml"

[[grants]]
key = "admin"
accounts = ["*"]
actions = ["*"]

[[grants]]
key = "shop"
accounts = ["customers:", "customers:ann", "till"]
actions = ["read"]

[[grants]]
key = "books"
accounts = ["customers:", "books"]
actions = ["read", "unseal"]
"""


def follow(api: Caller, query: str = "", cursor: str | None = None) -> tuple[list[Json], str]:
    """All pages after a cursor, and the cursor after them."""
    rows: list[Json] = []
    while True:
        path = "movements?" + "&".join(filter(None, [query, cursor and f"cursor={cursor}"]))
        answer = api.ask("GET", path)
        if answer.problem[1] == "INDEX_BEHIND":
            continue
        assert answer.status == 200, answer.text
        rows, cursor = rows + answer.json["items"], answer.json["cursor"]
        if "next" not in answer.json:
            return rows, str(cursor)


def brief(rows: list[Json]) -> list[tuple[str, str]]:
    return [(row["account"], row["amount"]) for row in rows]


def listed(api: Caller, query: str) -> list[tuple[str, str]]:
    return brief(follow(api, query)[0])


def pay(api: Caller, asset: str, payer: str, to: str, amount: str, reference: str | None = None, **more: Json) -> str:
    body = {"asset": asset, "from": payer, "to_address" if to.startswith("cairn1") else "to": to, "amount": amount}
    metadata = {"metadata": {"reference": reference}} if reference else {}
    return str(api.post("transfers", body | metadata | more)["transaction_id"])


class Receiver(BaseHTTPRequestHandler):
    """Takes events with a right signature while `status` is a success."""

    secret = b"0123456789abcdef0123456789abcdef"
    status = 204
    events: ClassVar[list[Json]] = []

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + body
        signature = "v1," + base64.b64encode(hmac.digest(self.secret, signed, hashlib.sha256)).decode()
        status = self.status if self.headers["webhook-signature"] == signature else 401
        if status == 204:
            self.events.append(json.loads(body))
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_: object, **__: object) -> None:
        pass


class Case(unittest.TestCase):
    ledger: Ledger

    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())
        self.config = configure(self.stack)

    def replica(self, config: Path, number: int) -> Replica:
        replica = Replica(self.stack, config, PORT + 10 + 2 * number, self.ledger.urls)
        wait_until_ready(replica.port + 1)
        return replica

    def serve(self, config: Path, number: int = 0) -> Caller:
        return Caller(self.replica(config, number).port)

    def command(self, *arguments: object) -> Json:
        done = run(*arguments, "--output=json")
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout or "null")

    def export(self, name: str) -> tuple[Path, str]:
        """The key file and the address of an account, which this does not open."""
        file = self.config.with_name(f"{name}.key")
        return file, self.command("gateway", "export", name, f"--config={self.config}", f"--out={file}")["address"]

    def export_elsewhere(self, name: str) -> tuple[Path, str]:
        """The same as on another machine, so that no replica knows of it."""
        exported = self.export(name)
        self.config.with_name("gateway.secret.exported").unlink()
        return exported

    def webhook(self, api: Caller) -> list[str]:
        """The arguments of a sink that delivers to a new `Receiver`."""
        Receiver.events, Receiver.status = [], 204
        server = self.stack.enter_context(ThreadingHTTPServer(("127.0.0.1", PORT + 20), Receiver))
        threading.Thread(target=server.serve_forever).start()
        self.stack.callback(server.shutdown)
        folder = scratch(self.stack)
        (folder / "secret").write_bytes(b"whsec_" + base64.b64encode(Receiver.secret))
        flags = [f"--endpoint=http://127.0.0.1:{PORT + 20}", f"--secret-file={folder}/secret", f"--state-dir={folder}"]
        return ["sink", "webhook", "--once", "--attempts=1", f"--url=http://127.0.0.1:{api.port}", *flags]


class Movements(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.ledger = Ledger(cls.enterClassContext(ExitStack()), PORT, 1)

    def money(self, api: Caller) -> str:
        name = f"eur-{uuid4().hex}"
        api.post("classes", {"name": name, "administrator": "bank", "decimals": 2, "erasure": {"by": ["issuer"]}})
        return api.create("bank", "1000", **{"class": name})

    def test_a_company_finds_filters_and_sums_what_it_has_paid_and_received(self) -> None:
        ours, theirs = self.serve(self.config), self.serve(configure(self.stack), 1)
        eur, points = self.money(theirs), ours.create("shop", "5")
        bank, bob = theirs.open("bank")["address"], ours.open("customers:bob")["address"]
        paid = pay(theirs, eur, "bank", bob, "25.5", "INV-1")
        pay(ours, eur, "customers:bob", "shop", "10", "INV-2")
        ours.post("reversals", {"transaction_id": paid, "by": "customers:bob", "amount": "0.5"})

        row, _refund = ours.get("movements?reference=INV-1")["items"]
        expected = {"account": "customers:bob", "kind": "received", "amount": "25.50", "asset_id": eur}
        expected |= {"reference": "INV-1", "transaction_id": paid}
        self.assertEqual(row, row | expected | {"counterparties": [{"address": bank}]})
        all_rows = follow(ours)[0]
        self.assertEqual((follow(ours, "limit=1")[0], all_rows[-1]["refund_of"]), (all_rows, paid))
        for query, amounts in {
            "prefix=customers:": ["25.50", "-10.00", "-0.50"],
            "account=shop": ["5", "10.00"],
            f"asset={points}": ["5"],
            f"counterparty_address={bank}": ["25.50", "-0.50"],
            f"counterparty=shop&asset={eur}": ["-10.00"],
            f"since={row['time']}&until={row['time']}": ["25.50"],
            "reference=INV-2&prefix=customers:": ["-10.00"],
            "reference=INV": [],
        }.items():
            self.assertEqual([amount for _, amount in listed(ours, query)], amounts, query)

        first = ours.get("movements/sums?prefix=customers:&limit=1")
        second = ours.get(f"movements/sums?prefix=customers:&limit=1&cursor={first['next']}")
        sums = {it["counterparties"][0].get("name"): it for it in first["items"] + second["items"]}
        shown = {name: (it["received"], it["paid"], it["amount"], it["movements"]) for name, it in sums.items()}
        self.assertEqual(shown, {None: ("25.50", "0.50", "25.00", 2), "shop": ("0.00", "10.00", "-10.00", 1)})
        self.assertNotIn("next", second)

        for query, problem in {
            "cursor=abc": (400, "CURSOR_INVALID", "cursor"),
            "prefix=customers": (400, "PARAM_INVALID", "prefix"),
            "account=nobody": (404, "ACCOUNT_UNKNOWN", "account"),
            "counterparty_address=shop": (400, "PARAM_INVALID", "counterparty_address"),
            "since=2027-01-02&until=2027-01-01": (400, "PARAM_INVALID", "until"),
        }.items():
            self.assertEqual(ours.ask("GET", f"movements?{query}").problem, problem)

    def test_an_order_has_the_end_of_its_hold_and_its_refund_and_both_sides_sum_alike(self) -> None:
        ours, theirs = self.serve(self.config), self.serve(configure(self.stack), 1)
        eur, shop = self.money(ours), theirs.open("shop")["address"]

        def hold(reference: str) -> str:
            body = {"asset": eur, "from": "bank", "to_address": shop, "amount": "100", "until": FAR}
            return str(ours.post("holds", body | {"metadata": {"reference": reference}})["transaction_id"])

        def amounts(api: Caller, reference: str) -> list[str]:
            return [amount for _, amount in listed(api, f"reference={reference}")]

        captured, cancelled, renamed, _open = (hold(f"ORD-{at}") for at in range(1, 5))
        paid = theirs.post(f"holds/{captured}/capture", {"by": "shop", "amount": "60.10"})["transaction_id"]
        theirs.post("reversals", {"transaction_id": paid, "by": "shop", "amount": "10"})
        theirs.post(f"holds/{cancelled}/cancel", {"by": "shop"})
        theirs.post(f"holds/{renamed}/capture", {"by": "shop", "amount": "1", "metadata": {"reference": "OWN"}})
        self.assertEqual(amounts(theirs, "ORD-1"), ["0.00", "60.10", "-10.00"])
        self.assertEqual(amounts(ours, "ORD-1"), ["-100.00", "39.90", "10.00"])
        self.assertEqual(amounts(ours, "ORD-2"), ["-100.00", "100.00"])
        self.assertEqual([amounts(theirs, it) for it in ("ORD-3", "OWN")], [["0.00"], ["1.00"]])

        [payer] = ours.get(f"movements/sums?counterparty_address={shop}")["items"]
        [receiver] = theirs.get("movements/sums")["items"]
        self.assertEqual([payer.get(it) for it in ("paid", "received", "held")], ["61.10", "10.00", "100.00"])
        self.assertEqual([receiver.get(it) for it in ("received", "paid", "incoming")], ["61.10", "10.00", "100.00"])

        key = self.export("bank")[0]
        self.command("erase", captured, "--yes", "--wait-confirmed", f"--key={key}", f"--url={self.ledger.urls}")
        self.assertEqual(amounts(theirs, "ORD-1"), [])
        self.assertNotIn("ORD-1", json.dumps(follow(theirs)[0]))

    def test_a_period_is_final_only_after_a_later_block(self) -> None:
        api = self.serve(self.config)
        asset = api.create("a", "9")
        period = f"until={datetime.now(UTC).strftime('%Y-%m-%dT%H:%M:%S.%fZ')}"
        self.assertFalse(api.get(f"movements?{period}")["final"])
        self.assertEqual(api.ask("GET", f"movements/sums?until={FAR}").problem, (409, "NOT_FINAL", "until"))
        pay(api, asset, "a", "b", "1")
        page = api.get(f"movements?{period}")
        self.assertEqual((page["final"], brief(page["items"])), (True, [("a", "9")]))
        self.assertEqual([it["amount"] for it in api.get(f"movements/sums?{period}")["items"]], ["9"])
        self.assertEqual(len(follow(api, cursor=page["cursor"])[0]), 2)

    def test_a_payment_to_many_has_a_row_for_each_payee(self) -> None:
        api = self.serve(self.config)
        asset = api.create("boss", "1000")
        wages = [{"asset": asset, "from": "boss", "to": f"staff:{at}", "amount": str(at)} for at in range(1, 21)]
        api.post("transfer-groups", {"transfers": wages})
        sums = api.get("movements/sums?account=boss")["items"]
        paid = {party["name"]: it["paid"] for it in sums for party in it["counterparties"]}
        self.assertEqual(paid, {it["to"]: it["amount"] for it in wages})
        self.assertEqual(len({row["id"] for row in follow(api)[0]}), 41)

    def test_a_follower_sees_what_others_do_to_its_holds_and_shares(self) -> None:
        ours, theirs = self.serve(self.config), self.serve(configure(self.stack), 1)
        name, hotel = f"deed-{uuid4().hex}", theirs.open("hotel")["address"]
        authority = {"account": "court", "may": ["reassign"]}
        theirs.post("classes", {"name": name, "administrator": "court", "authority": authority})
        guest = ours.open("guest")["address"]
        asset = theirs.create("court", "50", to_address=guest, **{"class": name})
        terms = {"asset": asset, "from": "guest", "to_address": hotel, "amount": "20", "until": FAR}
        hold = ours.post("holds", terms)["transaction_id"]
        cursor = follow(ours)[1]
        theirs.post(f"holds/{hold}/capture", {"by": "hotel"})
        [row], cursor = follow(ours, cursor=cursor)
        self.assertEqual((row["kind"], row["amount"], row["held"], row["hold_id"]), ("claimed", "0", "-20", hold))
        act = {"authority": "court", "asset": asset, "from_address": guest, "to": "hotel", "amount": "30"}
        theirs.post("reassignments", act | {"reason": "a debt"})
        [row], _ = follow(ours, cursor=cursor)
        self.assertEqual((row["kind"], row["amount"]), ("reassigned", "-30"))

    def test_a_cursor_has_no_gap_over_replicas_restarts_and_late_names(self) -> None:
        first, second = self.replica(self.config, 0), self.replica(self.config, 1)
        apis, theirs = [Caller(first.port), Caller(second.port)], self.serve(configure(self.stack), 2)
        asset = apis[0].create("bank", "1000")
        pay(apis[0], asset, "bank", theirs.open("bank")["address"], "100")
        late = self.export_elsewhere("late")[1]
        for amount in "123":
            pay(theirs, asset, "bank", late, amount)
        seen, cursor = follow(apis[0])
        with ThreadPoolExecutor(4) as pool:
            payments = [pool.submit(pay, apis[at % 2], asset, "bank", f"new:{at % 9}", "1") for at in range(30)]
            payments.insert(10, pool.submit(lambda: str(apis[0].open("late"))))
            for at, payment in enumerate(payments):
                payment.result()
                page = apis[at % 2].get(f"movements?limit=2&cursor={cursor}")
                seen, cursor = seen + page["items"], page["cursor"]
        first.stop(signal.SIGKILL)
        first.start()
        first.wait_for("the gateway listens")
        seen += follow(apis[0], "limit=7", cursor)[0]
        self.assertCountEqual(seen, follow(apis[0])[0])
        self.assertEqual((len(seen), sum(int(row["amount"]) for row in seen)), (65, 906))
        self.assertEqual(follow(apis[1], cursor="now")[0], [])

    def test_a_grant_has_its_accounts_and_the_sealed_references_that_it_may_open(self) -> None:
        config = configure(self.stack, GRANTS)
        keys = [self.command("key", "api", "--name", name) for name in ("admin", "shop", "books")]
        config.with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys))
        port = self.serve(config).port
        admin, shop, books = (Caller(port, key["key"]) for key in keys)
        asset = admin.create("treasury", "100")
        admin.post("accounts/books/reader-key", {})
        pay(admin, asset, "treasury", "customers:ann", "7", "S-1", seal=[{"field": "reference", "readers": ["books"]}])
        pay(admin, asset, "treasury", "till", "1", "T-1")

        rows = follow(shop)[0]
        self.assertEqual(brief(rows), [("customers:ann", "7"), ("till", "1")])
        self.assertEqual([row.get("reference") for row in rows], [None, "T-1"])
        self.assertNotIn("treasury", json.dumps(rows))
        closed = shop.get("movements?reference=S-1")
        self.assertEqual((closed["items"], closed["unseen"]), ([], True))
        [opened] = books.get("movements?reference=S-1")["items"]
        self.assertEqual((opened["reference"], opened["metadata"]), ("S-1", {"reference": "S-1"}))
        whole = admin.get("movements?reference=S-1")
        self.assertEqual((len(whole["items"]), "unseen" in whole), (2, False))
        admin.post("reversals", {"transaction_id": opened["transaction_id"], "by": "customers:ann"})
        self.assertEqual(listed(books, "reference=S-1"), [("customers:ann", "7"), ("customers:ann", "-7")])
        self.assertNotIn("S-1", json.dumps(follow(shop)[0]))
        for query in "account=treasury", "prefix=staff:", "counterparty=treasury":
            self.assertEqual(shop.ask("GET", f"movements?{query}").status, 403, query)

    def test_an_erased_reference_and_an_erased_name_are_not_found(self) -> None:
        api = self.serve(self.config)
        eur = self.money(api)
        paid = pay(api, eur, "bank", "customers:carol", "3", "Carol's operation")
        self.assertEqual(len(listed(api, "reference=Carol's+operation")), 2)
        key = self.export("bank")[0]
        self.command("erase", paid, "--yes", "--wait-confirmed", f"--key={key}", f"--url={self.ledger.urls}")
        self.assertEqual(listed(api, "reference=Carol's+operation"), [])
        [row] = follow(api, "prefix=customers:")[0]
        self.assertEqual((row["amount"], row["erased"], "Carol" in json.dumps(row)), ("3.00", True, False))
        api.post("accounts/customers:carol/erase-name", {"leave_shares": True})
        rows, cursor = follow(api)
        self.assertEqual((len(rows), "carol" in json.dumps(rows)), (3, False))
        api.open("customers:carol")
        self.assertEqual((follow(api, cursor=cursor)[0], follow(api, "prefix=customers:")[0]), ([], [row]))

    def test_no_sum_or_page_lacks_an_account_with_a_key_file(self) -> None:
        address = self.command("key", "new", f"--out={self.config.with_name('own.key')}")["address"]
        self.config.write_text(self.config.read_text() + '[accounts]\nown = "own.key"\n')
        api, theirs = self.serve(self.config), self.serve(configure(self.stack), 1)
        self.assertEqual(api.get("balances")["items"], [])
        theirs.create("bank", "7", to_address=address)
        for path in "balances", "movements", "movements/sums":
            self.assertEqual(api.ask("GET", path).problem[:2], (409, "NOT_POSSIBLE"))
            self.assertEqual(api.get(f"{path}?prefix=customers:")["items"], [])
        api.open("own")
        self.assertEqual((api.get("balances")["items"][0]["amount"], listed(api, "")), ("7", [("own", "7")]))

    def test_a_cursor_passes_no_movement_while_its_grant_or_its_filter_is_another(self) -> None:
        config = configure(self.stack, GRANTS)
        keys = [self.command("key", "api", "--name", name) for name in ("admin", "shop", "books")]
        config.with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys))
        mistyped = config.with_name("mistyped.toml")
        mistyped.write_text(config.read_text().replace('"till"', '"tlil"'))
        port = self.serve(config).port
        admin, shop = Caller(port, keys[0]["key"]), Caller(port, keys[1]["key"])
        narrower, cursor = Caller(self.serve(mistyped, 1).port, keys[1]["key"]), follow(shop)[1]
        asset = admin.create("till", "9")
        for api, query in (narrower, ""), (shop, f"&asset={asset}"):
            refusal = api.ask("GET", f"movements?cursor={cursor}{query}")
            self.assertEqual(refusal.problem, (409, "SELECTION_CHANGED", "cursor"))
        self.assertEqual(brief(follow(shop, cursor=cursor)[0]), [("till", "9")])

    def test_a_webhook_changes_its_selection_only_when_it_is_told_to(self) -> None:
        api = self.serve(self.config)
        asset, sink = api.create("bank", "9"), self.webhook(api)
        self.command(*sink, "--movements")
        pay(api, asset, "bank", "customers:1", "1")
        narrower = "--movements=prefix=customers:"
        [accepted, *_] = re.findall("selection=[0-9a-f]+", run(*sink, narrower).stderr)
        self.assertEqual(self.command(*sink, f"{narrower}&{accepted}")["delivered"], 1)
        self.assertEqual(self.command(*sink, narrower)["delivered"], 0)

    def test_a_page_asks_the_ledger_as_often_with_many_accounts_as_with_few(self) -> None:
        api = self.serve(self.config)
        asset = api.create("bank", "100", to="till")

        def asked(*routes: str) -> list[float]:
            return [metric(PORT + 2, f'cairn_http_requests_total{{route="v2/{it}"') for it in routes]

        def cost() -> list[float]:
            routes, cursor = ("feed", "reads", "outputs", "lookups"), follow(api, cursor="now")[1]
            pay(api, asset, "till", "bank", "1")
            before = asked(*routes)
            self.assertEqual(len(follow(api, cursor=cursor)[0]), 2)
            return [after - earlier for after, earlier in zip(asked(*routes), before, strict=True)]

        unasked = asked("feed", "trust")
        pay(api, asset, "till", "bank", "1")
        self.assertEqual(asked("feed", "trust"), unasked)
        few = cost()
        for hundred in range(3):
            api.post("accounts", {"names": [f"users:{hundred}-{at}" for at in range(100)]})
        # The check for erased names, every five seconds, may add a request.
        self.assertLessEqual(sum(cost()), sum(few) + 1)
        self.assertEqual(few[0], 1)

    def test_a_webhook_delivers_each_movement_and_skips_none(self) -> None:
        api = self.serve(self.config)
        asset, sink = api.create("bank", "9"), [*self.webhook(api), "--movements=prefix=customers:"]
        pay(api, asset, "bank", "customers:1", "1", "A")
        self.assertEqual(self.command(*sink)["delivered"], 1)
        pay(api, asset, "bank", "customers:2", "2", "B")
        Receiver.status = 400
        self.assertIn("is not delivered", run(*sink).stderr)
        Receiver.status = 204
        self.assertEqual([self.command(*sink)["delivered"] for _ in range(2)], [1, 0])
        events = [(it["type"], it["id"], it["data"]) for it in Receiver.events]
        self.assertEqual(events, [("io.cairndb.movement", it["id"], it) for it in follow(api, "prefix=customers:")[0]])


class LostBlocks(Case):
    def setUp(self) -> None:
        super().setUp()
        self.ledger = Ledger(self.stack, PORT, 1)
        self.api = self.serve(self.config)
        self.asset = self.api.create("bank", "100")

    def test_a_cursor_stops_at_a_restore_and_goes_on_from_the_last_kept_block(self) -> None:
        api, sink = self.api, [*self.webhook(self.api), "--movements"]
        pay(api, self.asset, "bank", "ann", "1")
        kept, before = follow(api)
        self.ledger.back_up()
        pay(api, self.asset, "bank", "bob", "2")
        lost = follow(api, cursor=before)[1]
        self.command(*sink)
        self.ledger.restore()
        for amount in "345":
            pay(api, self.asset, "bank", "cyd", amount)
        api.post("accounts", {"names": ["bob"], "complete": True})

        new = follow(api)[0][len(kept) :]
        self.assertEqual(sorted(int(row["amount"]) for row in new), [-5, -4, -3, 3, 4, 5])
        self.assertEqual(follow(api, cursor=before)[0], new)
        self.assertEqual(api.ask("GET", f"movements?cursor={lost}").problem, (409, "LEDGER_RESTORED", "cursor"))
        page = api.get(f"movements?cursor={lost}&rewind=true")
        self.assertEqual((page["restored"], page["items"]), ([{"height": kept[-1]["height"]}], new))
        self.assertIn("--rewind", run(*sink).stderr)
        self.command(*sink, "--rewind")
        self.assertEqual([it["data"] for it in Receiver.events[len(kept) + 2 :]], page["restored"] + new)

    def test_a_ledger_that_prunes_refuses_the_feed(self) -> None:
        [validator], config = self.ledger.validators, self.ledger.folder / "validator-0/cairn.toml"
        validator.stop()
        config.write_text(config.read_text() + '[retention]\nage = "1s"\nbackup = "../backup"\nhistory = "none"\n')
        validator.start()
        wait_until_ready(PORT + 2)
        for path in "movements", "movements/sums":
            self.assertEqual(self.api.ask("GET", path).problem[:2], (410, "PRUNED"))


class Shards(Case):
    def test_a_cursor_follows_all_shards_and_none_is_left_out(self) -> None:
        ledger = ShardedLedger(self.stack, BASE_PORT)
        api = Caller(ShardedReplica(self.stack, self.config, PORT + 10, ledger.list).port)
        near = api.create("bank", "10")
        seen, cursor = follow(api)
        key, address = self.export_elsewhere("late")
        far = ledger.command("asset", "create", "--data={}", "--amount=50", "--shard=shard-1", f"--key={key}")
        ledger.command("asset", "move", far["asset_id"], 20, "--to-ledger=shard-0", f"--to={address}", f"--key={key}")
        rows, cursor = follow(api, cursor=cursor)
        self.assertEqual(rows, [])
        pay(api, far["asset_id"], "late", "bank", "5")
        pay(api, near, "bank", "late", "1")
        seen += follow(api, "limit=1", cursor)[0]
        self.assertCountEqual(seen, follow(api)[0])
        self.assertEqual({row["shard"] for row in seen}, {"shard-0", "shard-1"})
        for total in api.get("balances")["items"]:
            amounts = [Decimal(amount) for _, amount in listed(api, f"asset={total['asset_id']}")]
            self.assertEqual(sum(amounts), Decimal(total["amount"]))
        sums = api.get("balances")["items"]
        api.post("accounts/late/erase-name", {"leave_shares": True})
        fresh = Caller(ShardedReplica(self.stack, self.config, PORT + 12, ledger.list).port)
        self.assertCountEqual([row["id"] for row in follow(fresh)[0]], [row["id"] for row in seen])
        self.assertEqual(fresh.get("balances")["items"], sums)
        ledger.validators[1].stop()
        self.assertEqual(api.ask("GET", "movements").status, 503)
