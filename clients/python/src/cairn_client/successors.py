"""Checks the signatures that other keys have made for an address. Anybody can make one, and only the ledger refuses it."""

from .effects import Flow
from .errors import Pruned
from .reads import transaction
from .session import Session
from .transaction import Parsed


def is_committed(session: Session, found: Parsed) -> Flow[bool]:
    """Whether two validators, or the only one, have committed a transaction, and so accepted its signers."""

    def ask(at: Session) -> Flow[bool]:
        yield from at.current_height()
        return bool((yield from at.read(f"transactions/{found.id}"))["status"] == "committed")

    return (yield from session.agreed(ask, f"the signers of {found.id}"))


def is_successor(session: Session, address: str, signer: str) -> Flow[bool]:
    """Whether replacements lead from an address to a key, each signed by the key that it replaces."""
    replaced = address
    for it in (yield from session.read(f"accounts/{address}/signer"))["successors"]:
        try:
            found = yield from transaction(session, it["id"])
        except Pruned:
            return False
        stated = found.terms.get("about"), found.terms.get("successor")
        if stated != ({"key": replaced}, it["key"]) or replaced not in found.signers():
            return False
        if (replaced := it["key"]) == signer:
            return True
    return False
