"""A gateway that runs through a restore uses nothing that it has read from the abandoned blocks."""

import unittest
from contextlib import ExitStack

from gateways import BASE_PORT, Caller, Ledger, Replica, configure, wait_until_ready

PORT = BASE_PORT + 180


class Recovery(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())
        self.ledger = Ledger(self.stack, PORT, 1)
        self.config = configure(self.stack)

    def gateway(self, at: int) -> Caller:
        replica = Replica(self.stack, self.config, PORT + 10 + 2 * at, self.ledger.urls)
        wait_until_ready(replica.port + 1)
        return Caller(replica.port)

    def test_the_first_write_after_a_recovery_has_the_new_decimals(self) -> None:
        alone, listing, paying = (self.gateway(at) for at in range(3))
        alone.create("bank", "1")
        self.ledger.back_up()
        alone.post("classes", {"name": "usd", "administrator": "bank", "decimals": 4})
        for api in alone, listing, paying:
            api.create("bank", "100", **{"class": "usd", "data": {"n": api.port}})
        alone.post("classes", {"name": "eur", "administrator": "bank", "decimals": 4})
        payment = {"asset": "eur", "from": "bank", "to": "shop", "amount": "1"}
        alone.create("bank", "100", **{"class": "eur"})
        for key in "ab":
            paying.post("transfers", payment, key)

        self.ledger.restore()
        fresh = self.gateway(3)
        for name in "usd", "eur":
            fresh.post("classes", {"name": name, "administrator": "bank", "decimals": 2})
        eur = fresh.create("bank", "50", **{"class": "eur"})

        first = alone.create("bank", "100", **{"class": "usd"})
        creation = {"issuer": "bank", "class": "usd", "data": {"name": "Listed"}, "amount": "100"}
        [second] = listing.post("writes", {"atomic": False, "writes": [{"create_asset": creation}]})["items"]
        paying.post("transfers", payment, "c")
        for asset in first, second["result"]["asset_id"]:
            self.assertEqual(fresh.balances(asset, "bank"), ["100.00"])
        self.assertEqual(fresh.balances(eur, "bank", "shop"), ["49.00", "1.00"])
