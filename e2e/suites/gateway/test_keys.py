"""Idempotency keys: their spellings, their closing, and repetitions after an upgrade, an erasure and pruning."""

import json
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from hashlib import sha256
from pathlib import Path

from waiting import until

from gateways import (
    BASE_PORT,
    Caller,
    Json,
    Ledger,
    Replica,
    configure,
    declare_open,
    request,
    run,
    wait_until_ready,
)
from released import PORTS, start_released, upgrade
from sharded import ShardedLedger, ShardedReplica

USED = (409, "IDEMPOTENCY_KEY_USED", "Idempotency-Key")
CLOSED = (409, "IDEMPOTENCY_KEY_CLOSED", "Idempotency-Key")
KEPT_BLOCKS = 16
FAR = "2099-12-31T00:00:00Z"


def url(port: int) -> str:
    return f"http://127.0.0.1:{port}"


def ids_of(answer: Json) -> list[tuple[str, int]]:
    written = answer.get("items") or answer.get("transactions") or [answer]
    return [(one["transaction_id"], one["height"]) for one in written]


class Payments(unittest.TestCase):
    api: Caller
    asset: str

    def payment(self, amount: str = "10", to: str = "shop", payer: str = "bank", **more: Json) -> Json:
        return {"asset": self.asset, "from": payer, "to": to, "amount": amount} | more

    def close(self, key: str) -> Json:
        return self.api.post("accounts/bank/closed-keys", {"key": key})


class Keys(Payments):
    """On the ledger of a release. `api` asks two validators with all blocks, and `pruned` one that has pruned."""

    folder: Path
    released: Json
    pruned: Caller

    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.folder = start_released(stack, "23286790", 17484)
        upgrade(cls.folder)
        cls.released = json.loads((cls.folder / "expected.json").read_text())["gateway"]
        config = declare_open(cls.folder / "gateway/gateway.toml")
        cls.api = Caller(Replica(stack, config, BASE_PORT + 50, f"{url(PORTS[0])},{url(PORTS[1])}").port)
        cls.pruned = Caller(Replica(stack, config, BASE_PORT + 52, url(PORTS[3])).port)
        policy = ["--assets=classes-only", "--anybody-makes-classes"]
        for at in range(3):
            cls.command("policy", "vote", *policy, f"--key={cls.folder}/d/members/validator-{at}.key")
        ran = run("gateway", "export", "bank", f"--config={config}", f"--out={cls.folder}/account.key")
        assert ran.returncode == 0, ran.stderr
        cls.command("class", "create", "chips", "--erasable-by=issuer", f"--key={cls.folder}/account.key")

    @classmethod
    def command(cls, *arguments: object) -> None:
        ran = run(*arguments, f"--url={url(PORTS[0])}")
        assert ran.returncode == 0, ran.stderr

    def setUp(self) -> None:
        self.asset = self.api.create("bank", "1000", **{"class": "chips"})

    def erase(self, *transactions: str) -> None:
        self.command("erase", *transactions, "--yes", f"--key={self.folder}/account.key")
        for port in PORTS[:2]:
            paths = [f"/api/v2/transactions/{id}" for id in transactions]
            until("it is erased", lambda: all("erased" in request(port, "GET", path).json for path in paths))  # noqa: B023

    def test_the_requests_of_the_release_get_their_first_answers_and_pay_nothing(self) -> None:
        requests = self.released["requests"]
        quoted = next(one for one in requests if one["key"] == '"quoted"')
        self.assertEqual(len(requests), 14)
        for one in [*requests, quoted | {"key": "quoted"}]:
            with self.subTest(one["key"]):
                self.assertEqual(self.api.post(one["path"], one["body"], one["key"]), one["answer"])
        for name, balances in self.released["balances"].items():
            self.assertEqual(self.api.get(f"accounts/{name}/balances")["items"], balances)
        for key in ("quoted", '"quoted"'):
            closing = self.api.post("accounts/till/closed-keys", {"key": key})
            self.assertEqual((closing["closed"], ids_of(closing)), (False, ids_of(quoted["answer"])))

    def test_the_requests_of_the_release_get_their_first_ids_after_pruning(self) -> None:
        # The release has ignored the key of a reversal.
        for one in (one for one in self.released["requests"] if one["path"] != "reversals"):
            with self.subTest(one["key"]):
                self.assertEqual(ids_of(self.pruned.post(one["path"], one["body"], one["key"])), ids_of(one["answer"]))

    def test_every_spelling_of_a_key_and_of_its_header_pays_once(self) -> None:
        first = self.api.post("transfers", self.payment(), r'"a\"b"')
        for headers in (
            {"Idempotency-Key": 'a"b'},
            {"X-Idempotency-Key": 'a"b'},
            {"Idempotence-Key": r'"a\"b"'},
            {"Idempotency_Key": 'a"b', "Idempotency-Key": r'"a\"b"'},
        ):
            self.assertEqual(request(self.api.port, "POST", "/v1/transfers", self.payment(), headers).json, first)
        for headers, field in (
            ({"Idempotency-Token": "1"}, "idempotency-token"),
            ({"Idempotency-Key": "1", "X-Idempotency-Key": "2"}, "x-idempotency-key"),
            ({"Idempotency-Key": '""'}, "Idempotency-Key"),
        ):
            answer = request(self.api.port, "POST", "/v1/transfers", self.payment(), headers)
            self.assertEqual(answer.problem, (400, "PARAM_INVALID", field))
        self.assertEqual(self.api.ask("POST", "transfers", self.payment("11"), 'a"b').problem, USED)
        self.assertEqual(self.api.balances(self.asset, "shop"), ["10"])

    def test_a_closed_key_is_never_paid_and_a_paid_key_gives_its_payment(self) -> None:
        self.assertEqual([self.close(key) for key in ("gone", "gone", '"gone"')], [{"closed": True}] * 3)
        self.api.post("transfers", self.payment("5", "ann"))
        group = {"transfers": [self.payment("1", payer="ann"), self.payment("2")]}
        for key in ("gone", '"gone"'):
            self.assertEqual(self.api.ask("POST", "transfers", self.payment(), key).problem, CLOSED)
            self.assertEqual(self.api.ask("POST", "transfer-groups", group, key).problem, CLOSED)
        paid = self.api.post("transfer-groups", group, "paid")
        closing = self.close("paid")
        self.assertEqual((closing["closed"], ids_of(closing)), (False, ids_of(paid)))
        self.assertEqual(self.close("paid"), closing)
        self.assertEqual(self.api.post("transfer-groups", group, "paid"), paid)
        self.assertEqual(self.api.balances(self.asset, "shop"), ["3"])
        refusal = self.api.ask("POST", "accounts/bank/closed-keys", {"key": "a\0closed"})
        self.assertEqual(refusal.problem, (400, "FIELD_VALUE", "key"))

    def test_a_closing_and_a_payment_that_race_agree(self) -> None:
        self.api.post("transfers", self.payment("1"))
        keys = [f"race-{number}" for number in range(8)]
        with ThreadPoolExecutor(2 * len(keys)) as pool:
            payments = [pool.submit(self.api.ask, "POST", "transfers", self.payment("1"), key) for key in keys]
            closings = list(pool.map(self.close, keys))
        for payment, closing in zip(payments, closings, strict=True):
            if closing["closed"]:
                self.assertEqual(payment.result().problem, CLOSED)
            else:
                self.assertEqual(ids_of(payment.result().json), ids_of(closing))
        paid = sum(not closing["closed"] for closing in closings)
        self.assertEqual(self.api.balances(self.asset, "shop"), [str(1 + paid)])

    def test_after_an_erasure_another_request_is_an_error(self) -> None:
        self.api.post("transfers", self.payment("100", "ann"))
        hold = self.api.post("holds", self.payment(to="bank", payer="ann", until=FAR))["transaction_id"]
        payment = self.payment(metadata={"customer": "Carol"})
        group = {"transfers": [payment | {"amount": "1"}, payment | {"from": "ann"}]}
        paid, grouped = self.api.post("transfers", payment, "order"), self.api.post("transfer-groups", group, "group")
        self.erase(*(id for id, _ in ids_of(paid) + ids_of(grouped)))
        self.assertEqual(self.api.post("transfers", payment, "order"), paid)
        self.assertEqual(self.api.post("transfer-groups", group, "group"), grouped)
        for path, body, key in (
            (f"holds/{hold}/capture", {"by": "bank"}, "order"),
            ("transfers", payment | {"amount": "11"}, "order"),
            ("transfers", payment | {"to": "ann"}, "order"),
            ("holds", payment | {"until": FAR}, "order"),
            ("retirements", {"asset": self.asset, "from": "bank", "amount": "10"}, "order"),
            ("attestations", {"issuer": "bank", "about": "shop", "data": {"a": 1}}, "order"),
            ("transfer-groups", {"transfers": [self.payment("50", "eve"), group["transfers"][1]]}, "group"),
            ("transfers", group["transfers"][0], "group"),
        ):
            with self.subTest(path=path, body=body):
                self.assertEqual(self.api.ask("POST", path, body, key).problem, USED)

    def test_a_lookup_shows_transactions_only_on_request(self) -> None:
        id = self.api.post("transfers", self.payment())["transaction_id"]
        plain, whole = (
            request(PORTS[0], "POST", f"/api/v2/lookups{query}", {"ids": [id]}).json["ids"][0]
            for query in ("", "?transactions=true")
        )
        self.assertEqual((plain.get("transaction"), whole["transaction"]["id"]), (None, id))


class Pruning(Payments):
    def setUp(self) -> None:
        stack = self.enterContext(ExitStack())
        self.ledger = Ledger(stack, BASE_PORT + 60, 1)
        [validator], config = self.ledger.validators, self.ledger.folder / "validator-0/cairn.toml"
        validator.stop()
        config.write_text(config.read_text() + '[retention]\nage = "1s"\nbackup = "../backup"\nhistory = "none"\n')
        validator.start()
        wait_until_ready(self.ledger.ports[0] + 2)
        self.api = Caller(Replica(stack, configure(stack), BASE_PORT + 70, self.ledger.urls).port)
        self.asset = self.api.create("bank", "1000")

    def prune(self) -> None:
        """Drops all blocks so far. The validator keeps the last ones, and those that no backup has."""
        note = {"issuer": "clock", "about": "clock", "data": {"tick": True}}
        first, *_ = [self.api.post("attestations", note) for _ in range(KEPT_BLOCKS + 2)]
        [port], backup = self.ledger.ports, self.ledger.folder / "backup"
        for command in (
            ("create", f"--destination={backup}", f"--admin=127.0.0.1:{port + 2}"),
            ("verify", backup, f"--genesis={self.ledger.folder}/genesis.json"),
        ):
            ran = run("backup", *command)
            assert ran.returncode == 0, ran.stderr
        path = f"/api/v2/transactions/{first['transaction_id']}"
        until("it is pruned", lambda: request(port, "GET", path).status == 410)

    def test_after_pruning_a_repeated_event_adds_nothing_and_another_with_its_id_is_written(self) -> None:
        def ship(*actions: str) -> list[int]:
            answer = self.api.post("events?issuer=bank&id_fields=seq", [{"seq": 1, "action": it} for it in actions])
            return [answer[name] for name in ("written", "repeated", "failed")]

        self.assertEqual(ship("login"), [1, 0, 0])
        self.prune()
        self.assertEqual([ship("login"), ship("login", "export")], [[0, 1, 0], [1, 1, 0]])

    def test_after_pruning_a_key_keeps_its_result_and_a_reader_publishes_again(self) -> None:
        self.api.post("transfers", self.payment("100", "ann"))
        hold = self.api.post("holds", self.payment(to="bank", payer="ann", until=FAR))["transaction_id"]
        paid = self.api.post("transfers", self.payment(), "old")
        self.close("shut")
        self.api.post("accounts/reader/reader-key", {})
        self.prune()
        self.assertEqual(self.api.post("transfers", self.payment(), "old"), paid | {"pruned": True})
        self.assertEqual(ids_of(self.close("old")), ids_of(paid))
        self.assertEqual(self.close("shut"), {"closed": True})
        for path, body in (
            ("transfers", self.payment("11")),
            ("transfers", self.payment(to="ann")),
            ("assets", {"issuer": "bank", "data": {"a": 1}}),
            (f"holds/{hold}/capture", {"by": "bank"}),
        ):
            with self.subTest(path=path, body=body):
                self.assertEqual(self.api.ask("POST", path, body, "old").problem, USED)
                self.assertEqual(self.api.ask("POST", path, body, "shut").problem, CLOSED)
        lasting = self.api.ask("GET", f"transactions/{paid['transaction_id']}")
        self.assertEqual((lasting.problem[:2], lasting.headers["Retry-After"]), ((410, "PRUNED"), None))
        self.api.post("accounts/reader/reader-key", {})
        seal = [{"field": "metadata.note", "readers": ["reader"]}]
        self.api.post("transfers", self.payment(metadata={"note": "secret"}, seal=seal))


class Shards(Payments):
    def test_a_key_is_closed_on_every_shard_or_not_called_closed(self) -> None:
        stack = self.enterContext(ExitStack())
        ledger = ShardedLedger(stack, BASE_PORT + 80)
        self.api = Caller(ShardedReplica(stack, configure(stack), BASE_PORT + 72, ledger.list).port)
        wait_until_ready(self.api.port + 1)
        self.asset = self.api.create("bank", "1000")
        paid = self.api.post("transfers", self.payment(), "paid")
        self.assertEqual(ids_of(self.close("paid")), ids_of(paid))
        self.assertEqual(self.close("shut"), {"closed": True})
        self.assertEqual(self.api.ask("POST", "transfers", self.payment(), "shut").problem, CLOSED)
        path = f"/api/v2/idempotency-keys/{self.api.get('accounts/bank')['public_key']}/{sha256(b'shut').hexdigest()}"
        self.assertEqual([request(port, "GET", path).status for port in ledger.ports], [200, 200])
        ledger.validators[1].stop()
        self.assertEqual(self.api.ask("POST", "accounts/bank/closed-keys", {"key": "open"}).status, 503)
