"""An artist's gateway gives allowances, and a gallery's gateway uses them."""

import json
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from gateways import BASE_PORT, Caller, Json, Ledger, Replica, configure, run
from sharded import ShardedLedger, ShardedReplica

PORT = BASE_PORT + 170
FAR = "2999-01-01T00:00:00Z"
GRANTS = {
    "admin": 'accounts = ["*"]\nactions = ["*"]',
    "clerk": 'accounts = ["gallery", "bob"]\nactions = ["transfer"]',
}


class Consignment(unittest.TestCase):
    configs: list[Path]
    artist: Caller
    gallery: Caller
    clerk: Caller

    @classmethod
    def start(cls, stack: ExitStack) -> None:
        grants = "".join(f'[[grants]]\nkey = "{name}"\n{grant}\n' for name, grant in GRANTS.items())
        cls.configs = [configure(stack), configure(stack, f'\n[api.keys]\nfile = "api-keys.toml"\n{grants}')]
        keys = [json.loads(run("key", "api", "--name", name, "-o", "json").stdout) for name in GRANTS]
        cls.configs[1].with_name("api-keys.toml").write_text("\n".join(key["line"] for key in keys))
        cls.artist = Caller(PORT + 10)
        cls.gallery, cls.clerk = (Caller(PORT + 12, key["key"]) for key in keys)

    def setUp(self) -> None:
        self.work, self.money = self.artist.create("ann", "10"), self.gallery.create("bob", "2000")
        self.spender = self.gallery.open("gallery")["address"]

    def allow(self, amount: str, price: str | None = None) -> str:
        body = {"owner": "ann", "spender_address": self.spender, "asset": self.work, "amount": amount, "until": FAR}
        priced = {"price": {"asset": self.money, "amount": price}} if price else {}
        return str(self.artist.post("allowances", body | priced)["id"])

    def shown(self, allowance: str) -> Json:
        rows = self.gallery.get("accounts/gallery/allowances?as=spender")["items"]
        return next(row for row in rows if row["id"] == allowance)


class OneLedger(Consignment):
    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.start(stack)
        ledger = Ledger(stack, PORT, 1)
        for at, config in enumerate(cls.configs):
            Replica(stack, config, PORT + 10 + 2 * at, ledger.urls)

    def test_a_work_is_sold_once_and_only_against_its_price(self) -> None:
        allowance = self.allow("1", "900")
        path = f"allowances/{allowance}/transfers"
        sale = {"by": "gallery", "amount": "1", "to": "bob", "payer": "bob", "commission": {"amount": "100"}}
        self.assertEqual(self.clerk.ask("POST", path, sale).problem, (403, "FORBIDDEN", "id"))
        unpaid = {"by": "gallery", "amount": "1", "to": "gallery"}
        self.assertEqual(self.gallery.ask("POST", path, unpaid).problem[:2], (409, "INSUFFICIENT_FUNDS"))
        self.assertEqual(self.gallery.ask("POST", path, sale | {"by": "bob"}).problem[1:], ("OWNER_MISMATCH", "by"))
        self.assertEqual(self.artist.balances(self.work, "ann"), ["10"])
        first, again = (self.gallery.post(path, sale, "sale") for _ in range(2))
        self.assertEqual((first, first["payment"]["asset_id"]), (again, self.money))
        self.assertEqual(self.gallery.ask("POST", path, sale).problem[:2], (409, "ALLOWANCE_LIMIT"))
        self.assertEqual(self.gallery.balances(self.money, "bob", "gallery"), ["1000", "100"])
        self.assertEqual(
            self.artist.balances(self.money, "ann") + self.gallery.balances(self.work, "bob"), ["900", "1"]
        )
        shown = self.shown(allowance)
        self.assertEqual((shown["status"], shown["price"]["amount"], shown["spender"]), ("used_up", "900", "gallery"))

    def test_uses_at_once_stay_within_the_amount_and_end_with_a_revocation(self) -> None:
        allowance = self.allow("7")
        path, use = f"allowances/{allowance}/transfers", {"by": "gallery", "amount": "2", "to": "bob"}
        with ThreadPoolExecutor(5) as pool:
            statuses = pool.map(lambda _: self.clerk.ask("POST", path, use).status, range(5))
        self.assertEqual((sorted(statuses), self.shown(allowance)["left"]), ([200, 200, 200, 409, 409], "1"))
        self.artist.post(f"allowances/{allowance}/revoke", {"owner": "ann"})
        self.assertEqual(self.gallery.ask("POST", path, use | {"amount": "1"}).problem[:2], (409, "ALLOWANCE_ENDED"))
        self.assertEqual(self.artist.get("accounts/ann/allowances")["items"][-1]["status"], "revoked")

    def test_a_sale_can_follow_another_write_of_an_atomic_list(self) -> None:
        sale = {"id": self.allow("3", "100"), "by": "gallery", "amount": "1", "to": "bob", "payer": "bob"}
        writes = [{"create_asset": {"issuer": "gallery", "data": {"invoice": 1}}}, {"use_allowance": sale}]
        self.gallery.post("writes", {"atomic": True, "writes": writes})
        self.assertEqual(self.artist.balances(self.money, "ann"), ["34"])


class Shards(Consignment):
    ledger: ShardedLedger

    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.start(stack)
        cls.ledger = ShardedLedger(stack, PORT - 100)
        for at, config in enumerate(cls.configs):
            ShardedReplica(stack, config, PORT + 10 + 2 * at, cls.ledger.list)

    def test_the_price_can_have_another_home_than_the_work(self) -> None:
        def create(gateway: int, name: str, shard: int) -> str:
            key = self.configs[gateway].with_name(f"{name}.key")
            run("gateway", "export", name, f"--out={key}", f"--config={self.configs[gateway]}")
            flags = [f"--key={key}", '--data={"a":1}', "--amount=50", f"--shard=shard-{shard}"]
            return str(self.ledger.command("asset", "create", *flags)["asset_id"])

        self.work, self.money = create(0, "ann", 1), create(1, "bob", 0)
        with self.assertRaisesRegex(AssertionError, "has never been on the shard"):
            self.allow("2", "40")
        key, bob = self.configs[1].with_name("bob.key"), self.gallery.open("bob")["address"]
        self.ledger.command("asset", "move", self.money, 1, "--to-ledger=shard-1", f"--to={bob}", f"--key={key}")
        allowance = self.allow("2", "40")
        self.assertEqual(self.shown(allowance)["price"], {"asset_id": self.money, "amount": "40"})
        sale = {"by": "gallery", "amount": "1", "to": "bob", "payer": "bob"}
        first, again = (self.gallery.post(f"allowances/{allowance}/transfers", sale, "sale") for _ in range(2))
        self.assertEqual((first, self.artist.balances(self.money, "ann")), (again, ["20"]))
