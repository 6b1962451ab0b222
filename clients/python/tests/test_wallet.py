"""The choice of outputs, with answers that a lying or lagging node could give."""

from types import SimpleNamespace

import pytest

from cairn_client import reads
from cairn_client.conditions import Threshold
from cairn_client.errors import Insufficient, InvalidAnswer, PaymentError, Transient
from cairn_client.recent import Recent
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
    wallet = Wallet(SimpleNamespace(url="http://liar", current_height=list), "coin", ["me"])
    with pytest.raises(InvalidAnswer, match="differs from its transaction"):
        list(wallet.choose(30))


@pytest.mark.parametrize("reserves", [False, True])
def test_a_payment_does_not_guess_whose_shared_outputs_pay(monkeypatch, reserves):
    bob, carol = Threshold(1, ["me", "bob"]), Threshold(1, ["me", "carol"])
    made = [(bob, 30), (carol, 30), (Threshold(1, ["carol", "me"]), 20), ("me", 5)]
    outputs = [Unspent(OutputReference("a", index), *it) for index, it in enumerate(made)]
    session = SimpleNamespace(taken=Recent(10))
    monkeypatch.setattr(reads, "creation", lambda *_: answer(None))

    def spent(amount):
        # The node lacks Carol's outputs until the wallet asks for the current height.
        listed, chosen = [outputs[0], outputs[3]], []
        session.current_height = lambda: answer(listed.extend(outputs[1:3]))
        monkeypatch.setattr(Wallet, "holdings", lambda *_: answer(list(listed)))
        monkeypatch.setattr(Wallet, "confirm", lambda _, it: answer(chosen.extend(it)))
        list(Wallet(session, "coin", ["me"], reserves=reserves).choose(amount))
        return [it.output.output_index for it in chosen]

    assert spent(5) == [3]
    for amount in (35, 55, 56):
        with pytest.raises(PaymentError, match="different further owners") as refusal:
            spent(amount)
        assert refusal.value.code == "AMBIGUOUS"
    assert spent(85) == spent(None) == [3, 0, 1, 2]
    with pytest.raises(Insufficient):
        spent(86)


def answer(value):
    yield from ()
    return value
