"""Pays a payment back once, as its receiver or as the authority of its class."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from . import models, reads
from .addresses import public_key
from .authority import Act, perform
from .canonical import Json
from .conditions import Condition, keys_of
from .effects import Flow
from .errors import PaymentError, Pruned, Rejected
from .idempotency import use_of
from .keys import Signer
from .payments import Transfer, payment_of
from .response import answer_of
from .sending import Sent, committed
from .session import Session
from .standing import standing
from .terms import key_of, own_metadata
from .transaction import Parsed, Share

# The length of the receiver's series of idempotency keys for a payment. Before protocol 7 each part has used one.
_KEYS = 101
# The earliest protocol with the term `repays`.
_REFUNDS_FROM = 7
# A reversal gives up after so many other refunds have come first.
_RIVALS_MAX = 20


@dataclass(frozen=True)
class _Reversal:
    payment: Parsed
    receiver: str
    returned: Share

    @property
    def text(self) -> str:
        """The receiver's first idempotency key, and the authority's reason."""
        return f"reversal of {self.payment.id}"

    @property
    def key_of_authority(self) -> str:
        return f"{self.text} to {self.receiver}"

    def key_of_receiver(self, number: int) -> str:
        return self.text if number == 1 else f"{self.text} number {number}"


@dataclass
class _Repaid:
    left: int
    # The repayment that has left nothing.
    completion: Sent | None = None
    # The number of the receiver's first unused idempotency key.
    number: int = 1
    # The term `repays` that pays back all that is left. It needs protocol 7.
    repays: Json | None = None


def reverse(
    session: Session,
    payment: str,
    key: Signer,
    *more: Signer,
    metadata: Json | None = None,
    owner: str | None = None,
) -> Flow[Sent]:
    """Pay back all that a receiver got in a transfer, less its refunds of parts. Repeating the call adds nothing.

    The receiver signs, or else the authority, which names one of several receivers in `owner`.
    """
    own = own_metadata(metadata)
    yield from session.chain_for_terms()
    reversal = yield from _reversal_of(
        session, payment, key.public, None if owner is None else public_key(owner)
    )
    yield from session.current_height()
    now = yield from standing(session, reversal.payment.asset)
    authority = (now["authority"] or {}).get("keys", [])
    if key.public not in (reversal.receiver, *authority):
        raise _not_reversible(
            payment, f"{key.public} has received nothing in it, and is no key of an authority"
        )
    keys_ever = yield from _keys_ever(session, now)
    repaid = yield from _repaid(session, reversal, keys_ever)
    if repaid.completion:
        return repaid.completion
    if own and key.public != reversal.receiver:
        raise ValueError("the reversal by an authority has only its reason: leave out `metadata`")
    rivals = 0
    while True:
        try:
            return (yield from _repay(session, reversal, repaid, [key, *more], own))
        except (Rejected, PaymentError) as error:
            # Another signer may have been faster, with all of it or with a part.
            yield from session.current_height()
            repaid = yield from _repaid(session, reversal, keys_ever)
            if repaid.completion:
                return repaid.completion
            rivals += 1
            if error.code != "REFUND_STALE" or rivals > _RIVALS_MAX:
                raise


def _repay(
    session: Session, reversal: _Reversal, repaid: _Repaid, keys: Sequence[Signer], metadata: Json
) -> Flow[Sent]:
    id, asset, (payer, _) = reversal.payment.id, reversal.payment.asset, reversal.returned
    term: Json = {"repays": repaid.repays} if repaid.repays else {"reverses": id}
    if keys[0].public != reversal.receiver:
        act = Act(
            asset,
            payer,
            reversal.receiver,
            reversal.text,
            amount=repaid.left,
            idempotency_key=reversal.key_of_authority,
            refund=term,
        )
        return (yield from perform(session, act, keys))[0]

    # The payer's own shares must not pay it back.
    keys = [keys[0], *(it for it in keys[1:] if it.public not in keys_of(payer))]

    def pay(metadata: Json) -> Flow[Sent]:
        name = reversal.key_of_receiver(repaid.number)
        back = Transfer(asset, to=[Share(payer, repaid.left)], metadata=metadata, idempotency_key=name)
        payment = yield from payment_of(session, back, [it.public for it in keys], keys[0], refund=term)
        return (yield from payment.pay(keys))

    try:
        return (yield from pay(metadata | {"reverses": id}))
    except Rejected as error:
        if error.code != "CLASS_SCHEMA":
            raise
    return (yield from pay(metadata))


def _reversal_of(session: Session, id: str, signer: str, owner: str | None) -> Flow[_Reversal]:
    payment = yield from reads.transaction(session, id)
    if payment.operation != "TRANSFER" or payment.terms.keys() & {"authority", "revision", "move"}:
        raise _not_reversible(id, "it is a creation, an act of an authority, a revision or a move")
    payer = yield from _payer_of(session, payment)
    unpaid = {payment.terms.get("retire"), *(it["output"] for it in payment.terms.get("escrow", ()))}
    received = Counter[str]()
    for at, (condition, amount) in enumerate(payment.outputs):
        if at not in unpaid and condition != payer and isinstance(condition, str):
            received[condition] += amount
    if not received:
        raise _not_reversible(id, "it has paid no other single key; `cancel` ends an escrow")
    if owner is None and signer not in received and len(received) > 1:
        raise _not_reversible(
            id, "it has several receivers: one of them signs, or the authority names `owner`"
        )
    receiver = owner or (signer if signer in received else next(iter(received)))
    if receiver not in received:
        raise _not_reversible(id, f"{receiver} has received nothing in it")
    return _Reversal(payment, receiver, Share(payer, received[receiver]))


def _payer_of(session: Session, payment: Parsed) -> Flow[Condition]:
    """The owner of its inputs. For the claim of an escrow it is the sender."""
    owners = {tuple(it["owners_before"]) for it in payment.body["inputs"]}
    if len(owners) > 1:
        raise _not_reversible(payment.id, "it has several payers")
    keys, first = owners.pop(), payment.spends[0]
    try:
        maker = yield from reads.transaction(session, first.transaction_id)
    except Pruned:
        # Only change in the last output tells a payment from the end of an escrow. Joint owners lack their condition.
        if (
            len(keys) > 1
            or payment.outputs[0].condition == keys[0]
            or payment.outputs[-1].condition != keys[0]
        ):
            raise
        return str(keys[0])
    condition = maker.outputs[first.output_index].condition
    for escrow in maker.terms.get("escrow", ()):
        if escrow["output"] == first.output_index:
            return next(it for it in keys_of(condition) if it != escrow["receiver"])
    return condition


def _keys_ever(session: Session, now: models.Standing) -> Flow[list[str]]:
    """The keys that the authority over an asset has had. A former one may have reversed the payment."""
    if not now["class"] or "authority" not in now["rules"]:
        return []
    name, keys = now["class"]["name"], set[str]()
    with answer_of(session.url):
        for version in range(
            now["class"]["version"], (yield from reads.listed_class(session, name))["version"] + 1
        ):
            listed = yield from session.read(f"classes/{name}", version=version)
            keys.update(listed["definition"].get("authority", {}).get("keys", ()))
    return sorted(keys)


def _repaid(session: Session, reversal: _Reversal, authority: Sequence[str]) -> Flow[_Repaid]:
    """A receiver could use a key for something else, so only the shares that reach the payer count."""
    payer, total = reversal.returned
    repaid = _Repaid(total)

    def count(signer: str, text: str) -> Flow[bool]:
        """Whether the key is used."""
        use = yield from use_of(session, {"payer": signer, "key": key_of(text)})
        if not use:
            return False
        made, sent = use
        if made.asset == reversal.payment.asset and not made.terms.keys() & {"retire", "move", "repays"}:
            repaid.left -= sum(amount for owner, amount in made.outputs if owner == payer)
            repaid.completion = sent if repaid.left <= 0 else None
        return True

    while not repaid.completion and repaid.number <= _KEYS:
        if not (yield from count(reversal.receiver, reversal.key_of_receiver(repaid.number))):
            break
        repaid.number += 1
    for signer in authority:
        if not repaid.completion:
            yield from count(signer, reversal.key_of_authority)
    if not repaid.completion:
        yield from _add_refunds(session, reversal, repaid)
    return repaid


def _add_refunds(session: Session, reversal: _Reversal, repaid: _Repaid) -> Flow[None]:
    """Count the refunds with the term `repays`. Their limit is what the others have left."""
    id, limit = reversal.payment.id, repaid.left
    with answer_of(session.url):
        if int((yield from session.read("status"))["protocol"]) < _REFUNDS_FROM:
            return
        refunds = yield from session.read(f"transactions/{id}/refunds", public_key=reversal.receiver)
        total = int(refunds["total"])
        repaid.left = limit - total
        repaid.repays = {
            "payment": id,
            "number": refunds["number"] + 1,
            "total": str(limit),
            "limit": str(limit),
        }
        if repaid.left > 0:
            return
        path = f"transactions/{refunds['last']}"
        report = yield from session.read(path)
        last = yield from reads.transaction_in(session, path, report)
        if (last.terms["repays"]["payment"], last.terms["repays"]["total"]) != (id, str(total)):
            raise ValueError(f"{last.id} is not the last refund of {id}")
        repaid.completion = committed(report | {"resubmitted": True}, last)


def _not_reversible(payment: str, why: str) -> PaymentError:
    return PaymentError(f"{payment} cannot be reversed: {why}", "NOT_REVERSIBLE")
