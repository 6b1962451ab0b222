"""The choice of outputs, with answers that a lying node could give."""

from types import SimpleNamespace

import pytest

from cairn_client import reads
from cairn_client.conditions import Threshold
from cairn_client.errors import InvalidAnswer, Transient
from cairn_client.transaction import OutputReference, Unspent
from cairn_client.wallet import Wallet


def test_a_forged_output_is_noticed_after_a_transaction_that_cannot_be_read(monkeypatch):
    joint, forged = Threshold(1, ["me", "partner"]), Threshold(1, ["me", "liar"])
    listed = [("a", 0, joint), ("b", 0, joint), ("a", 1, forged)]

    def holdings(self, amount):
        yield from ()
        return [Unspent(OutputReference(id, index), condition, 10) for id, index, condition in listed]

    def transaction(session, id):
        yield from ()
        if id == "b":
            raise Transient("the backup is away", "STORE_UNAVAILABLE")
        return SimpleNamespace(asset="coin", terms={}, outputs=[(joint, 10), (joint, 10)])

    monkeypatch.setattr(Wallet, "holdings", holdings)
    monkeypatch.setattr(reads, "transaction", transaction)
    wallet = Wallet(SimpleNamespace(url="http://liar"), "coin", ["me"])
    with pytest.raises(InvalidAnswer, match="differs from its transaction"):
        list(wallet.choose(25))
