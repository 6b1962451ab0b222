"""Checks the signatures that other keys have made for an address. Anybody can make one, and only the ledger refuses it."""

from collections.abc import Iterable
from itertools import takewhile

from .effects import Flow
from .errors import PaymentError, Pruned
from .keys import Signer, former_keys, own_key
from .reads import transaction
from .session import Session
from .transaction import Parsed

_REPLACEMENTS_FROM = 7


def check_not_replaced(session: Session, receivers: Iterable[str]) -> Flow[None]:
    """A linked ledger that is no shard learns of no replacement."""
    if int((yield from session.read("status"))["protocol"]) < _REPLACEMENTS_FROM:
        return
    yield from session.current_height()
    for key in receivers:
        if (yield from session.read(f"accounts/{key}/signer"))["signer"] != key:
            cause = f"{key} is replaced here, but on the linked ledger the old key would spend the shares"
            remedy = "move them to a key that is not replaced, and keep the idempotency key"
            raise PaymentError(f"{cause}: {remedy}", "KEY_REPLACED")


def has_former_keys(session: Session, key: Signer) -> Flow[bool]:
    """Whether a key has all keys that have signed for its address before it. Only the ledger shows a gap."""
    if (own := own_key(key)) == key.public:
        return True
    if not (before := session.predecessors.get((key.public, own))):
        yield from session.current_height()
        successors = [
            it["key"] for it in (yield from session.read(f"accounts/{key.public}/signer"))["successors"]
        ]
        before = {key.public, *takewhile(own.__ne__, successors)}
        # Until it is a successor itself, others can come before it.
        if own in successors:
            session.predecessors.put((key.public, own), before)
    return before <= set(map(own_key, former_keys(key)))


def check_former_keys(session: Session, key: Signer) -> Flow[None]:
    """Fails for a successor that cannot tell whether a former key has made a write that only its secret finds."""
    if not (yield from has_former_keys(session, key)):
        cause = (
            f"this key lacks a former key of {key.public}, so it cannot tell whether that has made this write"
        )
        remedy = "add the former keys, or use an idempotency key that is no sealed value"
        raise PaymentError(f"{cause}: {remedy}", "FORMER_KEY_MISSING")


def is_committed(session: Session, found: Parsed) -> Flow[bool]:
    """Whether two validators, or the only one, have committed a transaction, and so accepted its signers."""

    def ask(at: Session) -> Flow[bool]:
        yield from at.current_height()
        return bool((yield from at.read(f"transactions/{found.id}"))["status"] == "committed")

    return (yield from session.agreed(ask, f"the signers of {found.id}"))


def is_successor(session: Session, chain: str, address: str, signer: str) -> Flow[bool]:
    """Whether replacements lead from an address to a key, each signed by the key that it replaces."""
    replaced = address
    for it in (yield from session.read(f"accounts/{address}/signer"))["successors"]:
        try:
            found = yield from transaction(session, it["id"])
        except Pruned:
            return False
        stated = found.terms.get("about"), found.terms.get("successor"), found.terms.get("chain")
        if stated != ({"key": replaced}, it["key"], chain) or replaced not in found.signers():
            return False
        if (replaced := it["key"]) == signer:
            return True
    return False
