"""Finds the key that a reader has published. No validator can substitute it, or hide a rotation alone."""

from . import base58, reads
from .addresses import public_key
from .canonical import Json, checked_id
from .effects import Flow
from .errors import NotFound, Pruned, SealError
from .session import Session
from .successors import is_successor
from .transaction import Parsed

# A validator could invent publications without end.
_ROTATIONS_MAX = 1000


def reader_key(session: Session, reader: str) -> Flow[str]:
    """The current reader key of a signing key."""
    _, key = yield from last_published(session.first_shard or session, public_key(reader))
    if key is None:
        raise SealError(f"{reader} has no reader key on this chain: it must publish one", "NO_READER_KEY")
    return key


def last_published(
    session: Session, reader: str, may_be_pruned: bool = False
) -> Flow[tuple[int, str | None]]:
    """The number and the key of the last publication. An erased or pruned one has no key."""
    base58.decode(reader)
    chain = yield from session.chain_id()
    number = yield from session.agreed(lambda at: _count(at, reader), f"the reader key of {reader}")
    if not number:
        return 0, None

    def published(at: Session) -> Flow[str | None]:
        report = yield from reads.current_if_absent(at, _path(reader, number))
        found = Parsed(report["transaction"], allows_erased=True)
        if found.erased:
            return None
        signers = found.signing_keys()
        if found.terms | terms_of(chain, reader, number) != found.terms or signers.keys() != {reader}:
            raise ValueError(f"{found.id} publishes no reader key of {reader}")
        is_proven = len(session.urls) > 1 or signers[reader] == reader
        if not is_proven and not (yield from is_successor(at, chain, reader, signers[reader])):
            raise ValueError(f"no replacement proves the signer of {found.id}: add the URL of another node")
        return checked_id((found.data or {})["reader_key"])

    try:
        # A signature is not enough, because it may be that of a replaced key.
        key = yield from session.agreed(published, f"the reader key of {reader}")
    except Pruned:
        if not may_be_pruned:
            raise
        key = None
    return number, key


def terms_of(chain: str, reader: str, number: int) -> Json:
    return {"about": {"key": reader}, "chain": chain, "idempotency": {"key": _key(number), "payer": reader}}


def _count(session: Session, reader: str) -> Flow[int]:
    yield from session.current_height()
    for number in range(_ROTATIONS_MAX):
        try:
            yield from session.read(_path(reader, number + 1))
        except NotFound:
            return number
        except Pruned:
            continue
    raise ValueError(f"{reader} has {_ROTATIONS_MAX} reader keys or more")


def _path(reader: str, number: int) -> str:
    return f"idempotency-keys/{reader}/{_key(number)}"


def _key(number: int) -> str:
    return (b"cairn/reader-key" + number.to_bytes(16)).hex()
