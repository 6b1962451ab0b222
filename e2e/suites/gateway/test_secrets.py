"""A gateway changes its secret, moves an account to a signer, and reloads its grants while it serves."""

import hmac
import json
import secrets
import signal
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from waiting import until

from gateways import BASE_PORT, OPENAPI, Caller, Json, Ledger, Replica, configure, metric, request, run
from sharded import ShardedLedger, ShardedReplica

PORT = BASE_PORT + 170
BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"


def payment(asset: str, payer: str, to: str, amount: str = "1") -> Json:
    return {"asset": asset, "from": payer, "to": to, "amount": amount}


def rewrite(config: Path, text: str, *replicas: Replica, logs: str = "was read again") -> None:
    """Returns when the replicas have read the new text."""
    for replica in replicas:
        replica.log_offset = replica.log.stat().st_size
    config.with_suffix(".new").write_text(text)
    config.with_suffix(".new").rename(config)
    for replica in replicas:
        replica.wait_for(f"the configuration {logs}")


def add_secret(config: Path, *replicas: Replica) -> Json:
    """Returns the request that puts it in force, and moves all accounts."""
    files = sorted(it.name for it in config.parent.glob("later-*"))
    file = config.with_name(f"later-{len(files)}")
    file.write_text(secrets.token_hex(32))
    rest = [line for line in config.read_text().splitlines() if not line.startswith("later_secret_files")]
    rewrite(config, "\n".join([f"later_secret_files = {[*files, file.name]}", *rest, ""]), *replicas)
    return json.loads(run("key", "show", file, "-o", "json").stdout) | {"moves": "all_now"}


def is_replaced(port: int, account: Json) -> bool:
    return bool(request(port, "GET", f"/api/v2/accounts/{account['public_key']}/signer").json["successors"])


def keeper_of(secret: Path) -> str:
    """The private key that keeps the names."""
    node = hmac.digest(b"ed25519 seed", bytes.fromhex(secret.read_text()), "sha512")
    for index in 9980, 2, 0:
        node = hmac.digest(node[32:], b"\0" + node[:32] + (index + 2**31).to_bytes(4), "sha512")
    number, text = int.from_bytes(node[:32]), ""
    while number:
        number, text = number // 58, BASE58[number % 58] + text
    return "1" * (32 - len(node[:32].lstrip(b"\0"))) + text


class Secrets(unittest.TestCase):
    ledger: Ledger

    @classmethod
    def setUpClass(cls) -> None:
        cls.ledger = Ledger(cls.enterClassContext(ExitStack()), PORT, 1)

    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())
        self.config = configure(self.stack)
        self.first_config = self.config.with_name("first.toml")
        self.first_config.write_text(self.config.read_text())
        self.replicas = [self.serve(self.config, number) for number in range(2)]
        self.api, self.other = (Caller(replica.port) for replica in self.replicas)
        self.asset = self.api.create("bank", "100000")

    def serve(self, config: Path, number: int) -> Replica:
        return Replica(self.stack, config, PORT + 10 + 2 * number, self.ledger.urls)

    def export(self, name: str) -> Path:
        """The key by the first secret."""
        file = self.config.with_name(f"{name}.key")
        run("gateway", "export", name, f"--out={file}", f"--config={self.first_config}")
        return file

    def new_key(self, file: str) -> Json:
        """Returns the request that moves an account to it."""
        made = json.loads(run("key", "new", "--out", self.config.with_name(file), "-o", "json").stdout)
        return {"public_key": made["public_key"]}

    def test_two_changes_keep_addresses_names_seals_and_used_keys(self) -> None:
        api, other = self.api, self.other
        ann = api.open("ann")
        api.post("accounts/ann/reader-key", {})
        seal = [{"field": "metadata.order", "readers": ["ann"]}]
        sealed = payment(self.asset, "bank", "ann") | {"seal": seal}
        events = "events?issuer=log&id_fields=seq"
        answers = {}
        for turn in range(3):
            if turn:
                change = add_secret(self.config, *self.replicas)
                self.assertTrue(api.post("secret-changes", change)["complete"])
                self.assertIn("still control", other.post("secret-changes", change)["warning"])
            writes = {
                f"plain {turn}": payment(self.asset, "bank", f"users:{turn}"),
                f"sealed {turn}": sealed | {"metadata": {"order": f"sealed {turn}"}},
            }
            answers |= {key: (body, api.post("transfers", body, key)) for key, body in writes.items()}
            for key, (body, answer) in answers.items():
                self.assertEqual(other.post("transfers", body, key), answer)
            for seq in range(turn + 1):
                other.post(events, {"seq": seq})
            self.assertEqual(len(api.get("accounts/log/balances")["items"]), turn + 1)
        self.assertEqual((other.get("accounts/ann"), api.balances(self.asset, "bank")), (ann, ["99994"]))
        self.assertEqual(len(other.get("accounts?prefix=users:")["items"]), 3)
        rows = other.get(f"accounts/ann/statement?reader=ann&asset={self.asset}")["items"]
        self.assertEqual([row["metadata"]["order"] for row in rows], [f"sealed {turn}" for turn in range(3)])
        api.post("accounts/users:2/erase-name", {"leave_shares": True})

        first = Caller(self.serve(self.first_config, 2).port)
        for name in ("bank", "users:1", "users:2"):
            refusal = first.ask("POST", "transfers", payment(self.asset, name, "ann"))
            self.assertEqual(refusal.problem[:2], (503, "SIGNER_FAILED"), name)
        self.assertEqual(first.ask("GET", "balances").problem[:2], (503, "SIGNER_FAILED"), "and no partial sum")
        for row, is_open in zip(rows, [True, False, False], strict=True):
            shown = first.get(f"transactions/{row['transaction_id']}?reader=ann")
            self.assertEqual(shown["metadata"]["order"] == row["metadata"]["order"], is_open)

    def test_only_the_choice_to_move_all_replaces_the_key_of_an_account_that_does_not_write(self) -> None:
        api, other = self.api, self.other
        first = api.post("transfers", payment(self.asset, "bank", "idle"), "first")
        for name in "ann", "bob", "cy":
            api.post("transfers", payment(self.asset, "bank", name, "5"))
        api.post("accounts/ann/reader-key", {})
        change = add_secret(self.config, *self.replicas)

        def moved() -> set[str]:
            return {it["name"] for it in other.get("accounts")["items"] if is_replaced(PORT, it)}

        refusal = api.ask("POST", "secret-changes", {"fingerprint": change["fingerprint"]})
        self.assertEqual(refusal.problem, (400, "FIELD_MISSING", "moves"))
        self.assertIn("belong together", refusal.json["detail"])
        for caller in api, other:
            self.assertIn("next write", caller.post("secret-changes", change | {"moves": "at_next_write"})["warning"])
        api.open("opened")
        self.assertEqual(moved(), set())
        self.assertEqual(other.post("transfers", payment(self.asset, "bank", "idle"), "first"), first)
        other.post("transfers", payment(self.asset, "bank", "paid"))
        self.assertEqual(moved(), {"bank"})
        writes = [{"transfer": payment(self.asset, name, "idle")} for name in ("ann", "bob")]
        self.assertEqual(api.post("writes", {"atomic": False, "writes": writes})["failed"], 0)
        self.assertEqual(moved(), {"bank", "ann", "bob"})

        seal = {"metadata": {"order": "7"}, "seal": [{"field": "metadata.order", "readers": ["ann"]}]}
        sealed = api.post("transfers", payment(self.asset, "bob", "ann") | seal)["transaction_id"]
        old = Caller(self.serve(self.first_config, 2).port)
        for caller, is_open in (other, True), (old, False):
            self.assertEqual(caller.get(f"transactions/{sealed}?reader=ann")["metadata"]["order"] == "7", is_open)
        self.assertEqual(old.ask("GET", "accounts").problem[:2], (503, "SIGNER_FAILED"), "it reads no new name")
        self.assertEqual(old.ask("POST", "transfers", payment(self.asset, "ann", "cy")).status, 503)
        api.post("accounts/opened/erase-name", {})

        self.assertIn("belong together", other.post("secret-changes", change)["warning"])
        api.open("late")
        self.assertEqual(moved(), {"bank", "ann", "bob", "cy", "idle", "paid", "late"})

    def test_an_account_that_wrote_just_before_a_change_moves_at_its_next_write(self) -> None:
        self.api.post("transfers", payment(self.asset, "bank", "ann", "5"))
        change = add_secret(self.config, *self.replicas) | {"moves": "at_next_write"}
        writers = (self.api, "bank"), (self.other, "ann")
        for caller, name in writers:
            caller.post("transfers", payment(self.asset, name, "bank"))
        self.api.post("secret-changes", change)
        for caller, name in writers:
            caller.post("transfers", payment(self.asset, name, "bank"))
            self.assertTrue(is_replaced(PORT, caller.get(f"accounts/{name}")), name)

    def test_a_replica_without_the_new_secret_stores_no_name_under_the_old_one(self) -> None:
        old = Caller(self.serve(self.first_config, 2).port)
        self.api.post("secret-changes", add_secret(self.config, *self.replicas) | {"moves": "at_next_write"})
        for path, body in [("accounts", {"names": ["new"]}), ("transfers", payment(self.asset, "bank", "new"))]:
            self.assertEqual(old.ask("POST", path, body).problem[:2], (503, "SIGNER_FAILED"))
        self.assertEqual([it["name"] for it in self.api.get("accounts")["items"]], ["bank"])

    def test_a_change_names_the_erased_accounts_that_it_cannot_move(self) -> None:
        api = self.api
        gone, back = api.open("gone"), api.open("back")
        api.post("transfers", payment(self.asset, "bank", "gone"))
        for name in "gone", "back":
            api.post(f"accounts/{name}/erase-name", {"leave_shares": True})
        api.open("back")
        change = add_secret(self.config, *self.replicas)
        answer = api.post("secret-changes", change)
        self.assertEqual((answer["accounts"], answer.get("not_moved")), (2, [gone["address"]]))
        self.assertEqual([is_replaced(PORT, it) for it in (gone, back)], [False, True])
        refusal = api.ask("POST", "transfers", payment(self.asset, "bank", "gone", "999999"))
        self.assertEqual(refusal.problem[:2], (409, "INSUFFICIENT_FUNDS"))
        self.assertTrue(is_replaced(PORT, gone), "it moves before anything can be paid to it")
        answer = api.post("secret-changes", change)
        self.assertEqual((answer["accounts"], answer.get("not_moved")), (2, None))

    def test_the_schema_requires_the_choice_of_moves(self) -> None:
        self.assertIn("moves", OPENAPI["components"]["schemas"]["SecretChange"]["required"])

    def test_no_payment_fails_during_a_change_and_a_later_one_asks_for_no_signer(self) -> None:
        payers = [f"payers:{number}" for number in range(6)]
        for name in payers:
            self.api.post("transfers", payment(self.asset, "bank", name, "10000"))
        change, done = add_secret(self.config, *self.replicas), threading.Event()

        def pay(number: int) -> int:
            api, body, paid = (self.api, self.other)[number % 2], payment(self.asset, payers[number // 2], "till"), 0
            for is_last in (False, True):
                while True:
                    if number % 3:
                        api.post("transfers", body)
                    else:
                        self.assertEqual(
                            api.post("writes", {"atomic": False, "writes": [{"transfer": body}]})["failed"], 0
                        )
                    paid += 1
                    if is_last or done.is_set():
                        break
            return paid

        with ThreadPoolExecutor(12) as pool:
            counts = pool.map(pay, range(12))
            try:
                page = self.api.post("secret-changes?limit=2", change)
                while not page["complete"]:
                    page = self.other.post(f"secret-changes?limit=2&cursor={page['next']}", change)
            finally:
                done.set()
            total = sum(counts)
        self.assertEqual(self.api.balances(self.asset, "till"), [str(total)])
        before = metric(PORT + 2, 'cairn_http_requests_total{route="v2/accounts/key/signer')
        self.assertGreater(before, 0)
        self.other.post("transfers", payment(self.asset, payers[0], "till"))
        self.assertEqual(metric(PORT + 2, 'cairn_http_requests_total{route="v2/accounts/key/signer'), before)

    def test_a_killed_change_goes_on_and_an_unkept_account_moves_at_its_first_use(self) -> None:
        accounts = self.api.post("accounts", {"names": ["a", "b", "c"]})["items"]
        url = f"--url={self.ledger.urls}"
        run("asset", "create", f"--key={self.export('old')}", '--data={"a":1}', "--amount=5", url)
        old = self.api.get("accounts/old")
        change = add_secret(self.config, *self.replicas)
        self.assertFalse(self.api.post("secret-changes?limit=2", change)["complete"])
        self.replicas[0].stop(signal.SIGKILL)
        self.assertEqual([is_replaced(PORT, it) for it in (*accounts, old)], [True, False, False, False])
        self.assertEqual(self.other.post("secret-changes", change)["accounts"], 4)
        self.assertEqual([is_replaced(PORT, it) for it in (*accounts, old)], [True, True, True, False])
        self.assertEqual(self.other.ask("GET", "accounts/old").status, 404)
        asset = self.other.get("accounts/old/balances")["items"][0]["asset_id"]
        self.other.post("transfers", payment(asset, "old", "new"))
        self.assertEqual([is_replaced(PORT, self.other.get(f"accounts/{it}")) for it in ("old", "new")], [True, True])

    def test_an_account_whose_key_a_stranger_has_replaced_is_named_and_not_opened(self) -> None:
        self.api.open("kept")
        for name in ("kept", "unused"):
            key = self.export(name)
            taken = run("key", "replace", f"--key={key}", f"--successor={key}.new", f"--url={self.ledger.urls}")
            self.assertEqual(taken.returncode, 0, taken.stderr)
        change = add_secret(self.config, *self.replicas)
        refusal = self.api.ask("POST", "secret-changes", change | {"fingerprint": "0" * 16})
        self.assertEqual(refusal.problem, (400, "FIELD_VALUE", "fingerprint"))
        self.assertEqual(self.api.post("secret-changes", change)["lost"], ["kept"])
        for path, body in [("accounts", {"names": ["unused"]}), ("transfers", payment(self.asset, "bank", "unused"))]:
            self.assertEqual(self.api.ask("POST", path, body).problem[:2], (409, "KEY_REPLACED"))

    def test_an_account_moves_to_a_key_file_and_stays_there(self) -> None:
        body = payment(self.asset, "bank", "ann")
        paid = self.api.post("transfers", body, "first")
        signer = self.new_key("own.key")
        self.assertEqual(self.api.ask("POST", "accounts/bank/signer", signer).problem[::2], (400, "public_key"))
        rewrite(self.config, self.config.read_text() + '[successors]\nbank = ["own.key"]\n', *self.replicas)
        self.other.post("transfers", body)
        for _ in range(2):
            self.api.post("accounts/bank/signer", signer)
        self.other.post("accounts/bank/closed-keys", {"key": "never"})
        self.api.post("secret-changes", add_secret(self.config, *self.replicas))
        self.assertEqual(self.other.post("transfers", body, "first"), paid)
        self.other.post("transfers", body)
        path = f"/api/v2/accounts/{self.api.open('bank')['public_key']}/signer"
        self.assertEqual(request(PORT, "GET", path).json["signer"], signer["public_key"])

    def test_without_a_middle_signer_no_sealed_reference_pays_twice(self) -> None:
        signers, start = [self.new_key(file) for file in ("1.key", "2.key")], self.config.read_text()
        rewrite(self.config, start + '[successors]\nbank = ["1.key", "2.key"]\n', *self.replicas)
        self.api.post("accounts/ann/reader-key", {})
        plain = payment(self.asset, "bank", "ann")
        sealed = plain | {"metadata": {"reference": "R-1"}, "seal": [{"field": "reference", "readers": ["ann"]}]}
        self.api.post("events?issuer=bank&id_fields=seq", {"seq": 1})
        self.api.post("accounts/bank/signer", signers[0])
        paid = self.api.post("transfers", sealed, "R-1")
        self.api.post("transfers", plain, "plain")
        whole = {"atomic": True, "writes": [{"transfer": plain}]}
        self.api.post("writes", whole, "whole")
        self.api.post("accounts/bank/signer", signers[1])
        self.assertEqual(self.other.post("transfers", sealed, "R-1"), paid)

        self.first_config.write_text(start + '[successors]\nbank = ["2.key"]\n')
        lacking = Caller(self.serve(self.first_config, 2).port)
        self.assertIn("lacks a former key", lacking.ask("POST", "transfers", sealed, "R-1").text)
        unsealed = plain | {"metadata": sealed["metadata"]}
        self.assertIn(paid["transaction_id"], lacking.ask("POST", "transfers", unsealed, "R-1").json.get("detail", ""))
        self.assertEqual(lacking.ask("POST", "transfers", plain, "plain").problem[:2], (503, "SIGNER_FAILED"))
        self.assertEqual(lacking.ask("POST", "accounts/bank/closed-keys", {"key": "R-1"}).status, 503)
        with self.subTest("atomic list"):
            self.assertEqual(lacking.ask("POST", "writes", whole, "whole").problem[:2], (503, "SIGNER_FAILED"))
        with self.subTest("list"):
            repeated = [{"transfer": plain, "idempotency_key": "plain"}, {"transfer": sealed, "idempotency_key": "R-1"}]
            too_much = {"transfer": plain | {"amount": "999999"}}
            items = lacking.post("writes", {"atomic": False, "writes": [*repeated, too_much]})["items"]
            codes = [item["problem"]["code"] for item in items]
            self.assertEqual(codes, ["SIGNER_FAILED", "SIGNER_FAILED", "INSUFFICIENT_FUNDS"])
        lacking.post("transfers", plain | {"amount": "2"})
        lacking.post("events?issuer=bank&id_fields=seq", {"seq": 1})
        self.assertEqual(lacking.balances(self.asset, "ann"), ["5"])
        self.assertEqual(len(lacking.get("accounts/bank/balances")["items"]), 2, "the asset and one event")

    def test_a_replica_without_a_secret_gives_no_verdict_that_depends_on_it(self) -> None:
        api, start = self.api, self.config.read_text()
        api.post("accounts/ann/reader-key", {})
        middle = add_secret(self.config, *self.replicas)
        with self.subTest("warning"):
            self.assertIn("ends its allowances", api.post("secret-changes", middle)["warning"])
        plain = payment(self.asset, "bank", "ann")
        sealed = plain | {"metadata": {"reference": "R-1"}, "seal": [{"field": "reference", "readers": ["ann"]}]}
        paid = [api.post("transfers", plain, "plain"), api.post("transfers", sealed, "R-1")]
        api.post("secret-changes", add_secret(self.config, *self.replicas))

        replica = self.serve(self.first_config, 2)
        lacking = Caller(replica.port)
        listed = {"atomic": False, "writes": [{"transfer": plain, "idempotency_key": "plain"}]}
        for files in [], ["later-0"], ["later-1"]:
            rewrite(self.first_config, f"later_secret_files = {files}\n{start}", replica)
            answers = {
                "sealed": lacking.ask("POST", "transfers", sealed, "R-1"),
                "closing": lacking.ask("POST", "accounts/bank/closed-keys", {"key": "R-1"}),
                "plain": lacking.ask("POST", "transfers", plain, "plain"),
                "feed": lacking.ask("GET", "movements"),
            }
            for name, answer in answers.items():
                with self.subTest(name, files=files):
                    self.assertEqual(answer.status, 503, answer.text)
                    self.assertEqual(answer.json["code"], "SIGNER_FAILED")
                    self.assertIn("later_secret_files", answer.json["detail"])
            with self.subTest("list", files=files):
                self.assertEqual(lacking.ask("POST", "writes", listed).json["items"][0]["status"], 503)
        lacking.post("transfers", plain | {"amount": "2"})

        key = self.config.with_name("gap.key")
        exported = run("gateway", "export", "bank", f"--out={key}", f"--config={self.first_config}").stdout
        with self.subTest("export"):
            self.assertEqual(exported, run("key", "show", key).stdout)
        about = api.open("ann")["public_key"]
        attested = run("attest", "key", about, "--name=x", f"--key={key}", f"--url={self.ledger.urls}")
        self.assertIn("lacks a former key", attested.stderr)

        rewrite(self.first_config, f'later_secret_files = ["later-1", "later-0"]\n{start}', replica)
        with self.subTest("order"):
            self.assertEqual(lacking.ask("POST", "secret-changes", middle).problem, (400, "FIELD_VALUE", "fingerprint"))
        rewrite(self.first_config, self.config.read_text(), replica)
        self.assertEqual([lacking.post("transfers", plain, "plain"), lacking.post("transfers", sealed, "R-1")], paid)
        self.assertFalse(lacking.post("accounts/bank/closed-keys", {"key": "R-1"})["closed"])
        self.assertEqual(len(lacking.get("movements?reference=R-1")["items"]), 2)
        self.assertEqual(lacking.ask("POST", "transfers", plain, "R-1").problem[:2], (409, "IDEMPOTENCY_KEY_USED"))

    def test_two_accounts_cannot_share_a_successor(self) -> None:
        signer, start = self.new_key("own.key"), self.config.read_text()
        for more in 'shop = ["own.key"]\n', '[accounts]\nshop = "own.key"\n':
            self.first_config.write_text(f'{start}[successors]\nbank = ["own.key"]\n{more}')
            refusal = run("gateway", "export", "x", f"--out={self.config}.key", f"--config={self.first_config}")
            self.assertIn("a key of its own", refusal.stderr)
        shared = f'{start}[successors]\nbank = ["own.key"]\nshop = ["own.key"]\n'
        rewrite(self.config, shared, *self.replicas, logs="is invalid")
        self.assertEqual(self.api.ask("POST", "accounts/bank/signer", signer).problem[::2], (400, "public_key"))

    def test_an_entry_that_no_secret_opens_blocks_nothing(self) -> None:
        keeper = self.config.with_name("keeper.key")
        keeper.touch(0o600)
        keeper.write_text(keeper_of(self.config.with_name("gateway.secret")))
        about = json.loads(run("key", "show", keeper, "-o", "json").stdout)["public_key"]
        junk = ["--name=x", '--metadata={"encrypted":"00"}', "--idempotency-key=junk"]
        made = run("attest", "key", about, *junk, f"--key={keeper}", f"--url={self.ledger.urls}")
        self.assertEqual(made.returncode, 0, made.stderr)
        self.assertEqual(self.api.post("secret-changes", add_secret(self.config, *self.replicas))["accounts"], 1)
        self.assertEqual((self.other.get("balances")["accounts"], len(self.other.get("movements")["items"])), (1, 1))

    def test_a_use_of_an_allowance_that_a_move_overtakes_is_signed_by_the_spender(self) -> None:
        signer = self.new_key("shop.key")
        self.new_key("bank.key")
        more = '[successors]\nbank = ["bank.key"]\nshop = ["shop.key"]\n'
        rewrite(self.config, self.config.read_text() + more, *self.replicas)
        terms = {"owner": "bank", "spender": "shop", "asset": self.asset, "amount": "5"}
        allowance = self.api.post("allowances", terms | {"until": "2999-01-01T00:00:00Z"})["id"]
        use = {"by": "shop", "amount": "1", "to": "ann"}
        self.api.post(f"allowances/{allowance}/transfers", use)
        self.other.post("accounts/shop/signer", signer)
        writes = {"atomic": False, "writes": [{"use_allowance": use | {"id": allowance}}]}
        answer = self.api.post("writes", writes)
        self.assertEqual(answer["failed"], 0, answer)
        self.assertEqual(self.api.get("accounts/bank/allowances")["items"][0]["used"], "2")

    def test_grants_are_reloaded_and_a_mistake_keeps_no_revoked_one(self) -> None:
        def grant(name: str, accounts: str = "*") -> str:
            return f'[[grants]]\nkey = "{name}"\naccounts = ["{accounts}"]\nactions = ["read", "keys"]\n'

        config = configure(self.stack, '\n[api.keys]\nfile = "api-keys.toml"\n')
        keys = [json.loads(run("key", "api", "--name", name, "-o", "json").stdout) for name in "ab"]
        config.with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys))
        replica, start = self.serve(config, 2), config.read_text()
        callers = [Caller(replica.port, key["key"]) for key in keys]
        for grants, statuses in [(grant("a"), [200, 403]), ("[[grants]]\nkey = \n" + grant("b", "x"), [403, 200])]:
            rewrite(config, start + grants, replica, logs="was read again" if statuses[0] == 200 else "is invalid")
            self.assertEqual([it.ask("GET", "accounts/x/balances").status for it in callers], statuses)
        ignored = [line for line in replica.log.read_text().splitlines() if "an invalid grant" in line]
        self.assertIn(f"line {len(start.splitlines()) + 2}", ignored[0])
        change = {"fingerprint": "0", "moves": "all_now"}
        self.assertEqual(callers[1].ask("POST", "secret-changes", change).status, 403)


class Shards(unittest.TestCase):
    def test_a_change_is_answered_only_when_every_shard_has_it(self) -> None:
        stack = self.enterContext(ExitStack())
        ledger, config = ShardedLedger(stack, PORT - 100), configure(stack)
        replica = ShardedReplica(stack, config, PORT + 10, ledger.list)
        api = Caller(replica.port)
        assets = [api.create("bank", "10") for _ in range(4)]
        change = add_secret(config, replica)
        ledger.validators[1].stop()
        self.assertEqual(api.ask("POST", "secret-changes", change).status, 503)
        ledger.validators[1].start()
        until("the change is complete", lambda: api.ask("POST", "secret-changes", change).status == 200)
        self.assertEqual([is_replaced(port, api.get("accounts/bank")) for port in ledger.ports], [True, True])
        for asset in assets:
            api.post("transfers", payment(asset, "bank", "new"))
        self.assertEqual([is_replaced(port, api.get("accounts/new")) for port in ledger.ports], [True, True])
        api.post("secret-changes", add_secret(config, replica) | {"moves": "at_next_write"})
        for asset in assets:
            api.post("transfers", payment(asset, "new", "bank"))
        path = f"/api/v2/accounts/{api.get('accounts/new')['public_key']}/signer"
        self.assertEqual([len(request(port, "GET", path).json["successors"]) for port in ledger.ports], [2, 2])
