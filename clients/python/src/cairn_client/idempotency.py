"""A call that is repeated finds the transaction of its first run."""

import secrets
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import TypeVar

from . import reads
from .canonical import Json, canonical
from .effects import Flow
from .errors import CairnError, InvalidAnswer, NotFound, OutcomeUnknown, PaymentError, Rejected, Transient
from .protection import Protection
from .queues import Job
from .response import answer_of
from .sending import Sent, committed
from .session import Session, last_answer, with_query
from .terms import Draft, key_of
from .transaction import TERMS, Parsed

D = TypeVar("D", bound=Draft)
Use = tuple[Parsed, Sent]
_USED = "IDEMPOTENCY_KEY_USED"
_LOOKUPS_MAX = 2000
# The outcome of a shared lookup for a key that may be used.
_UNKNOWN = object()
# Terms that depend on the moment of a call, and terms that an erasure removes.
# `home_asset` follows from the asset. A node that prunes names it only while the payer has shares.
_CHANGING = {
    "until",
    "version",
    "chain",
    "group",
    "salt",
    "tally",
    "home_asset",
    "claims",
    "unchanged",
    "admission",
}
_ERASABLE = {"files", "request"}


class NewKey(str):
    """An idempotency key that this call has drawn, so that no transaction has it yet."""

    __slots__ = ()


def with_key(draft: D) -> D:
    """A random key makes equal calls differ, and signing again safe whatever a validator says."""
    if draft.idempotency_key is not None:
        return draft
    return replace(draft, idempotency_key=NewKey(random_key()))


def random_key() -> str:
    return secrets.token_hex(16)


def has_used(session: Session, payer: str, text: str | None) -> Flow[bool]:
    """Whether a committed transaction has the key with this text."""
    return text is not None and bool((yield from use_of(session, {"payer": payer, "key": key_of(text)})))


def has_run(session: Session, payer: str, text: str | None, *, is_current: bool) -> Flow[bool]:
    """The same by the word of two validators. One could hide the transaction, or show that of another shard."""

    def ask(at: Session) -> Flow[bool]:
        if is_current:
            yield from at.current_height()
        return (yield from has_used(at, payer, text))

    return (yield from session.agreed(ask, "whether this has run before"))


@dataclass
class Once:
    """One use of an idempotency key. `is_same` compares all but data and metadata."""

    session: Session
    text: str | None
    metadata: Json
    protection: Protection
    is_same: Callable[[Parsed], bool]

    def run(self, write: Flow[Sent]) -> Flow[Sent]:
        if not isinstance(self.text, NewKey) and (earlier := (yield from self.earlier())):
            return earlier
        asked = self.session.url
        try:
            return (yield from write)
        except CairnError as error:
            # Another call with the same key may have been faster, or that validator hides it.
            self.session.fail_over(asked)
            with suppress(Transient, Rejected, InvalidAnswer):
                if earlier := (yield from self.earlier()):
                    return earlier
            if isinstance(error, OutcomeUnknown):
                # The caller gets no `NewKey`, because its repetition has to look the key up.
                error.idempotency_key = self.text and str(self.text)
            raise

    def check_unused(self) -> Flow[None]:
        if not isinstance(self.text, NewKey) and (earlier := (yield from self.earlier())):
            raise PaymentError(f"it is committed already, as {earlier.id}", _USED)

    def earlier(self) -> Flow[Sent | None]:
        if not (key := self.metadata.get(TERMS, {}).get("idempotency")):
            return None
        if not (use := (yield from use_of(self.session, key))):
            return None
        found, sent = use
        ignored = _CHANGING | _ERASABLE if found.erased else _CHANGING
        theirs, own = (canonical(_without(it, ignored)) for it in (found.terms, self.metadata[TERMS]))
        if theirs != own or not self.is_same(found) or not self.protection.matches(found):
            raise PaymentError(
                f"transaction {found.id} has used this idempotency key with another asset, recipient, amount or metadata",
                _USED,
            )
        return sent


@dataclass(eq=False, kw_only=True)
class Lookup(Job):
    key: Json


def use_of(session: Session, key: Json) -> Flow[Use | None]:
    """The transaction with a key. Calls that ask at the same time share a request for the unused keys."""
    use: Use | None = yield from session.lookups.run(Lookup(key=key), partial(_look_up, session), _count)
    return (yield from _read_use(session, key)) if use is _UNKNOWN else use


def _count(waiting: list[Lookup]) -> int:
    return min(len(waiting), _LOOKUPS_MAX)


def _look_up(session: Session, lookups: list[Lookup]) -> Flow[None]:
    if len(lookups) == 1:
        session.lookups.finish(lookups[0], (yield from _read_use(session, lookups[0].key)))
        return
    keys = [{"payer": it.key["payer"], "key": it.key["key"]} for it in lookups]
    path = with_query("lookups", {"min_height": session.height or None})
    answers = yield from session.request(path, canonical({"idempotency_keys": keys}), session.request_timeout)
    unused = set()
    # After any failure, each call asks by itself.
    with suppress(CairnError), answer_of(session.url):
        reports = last_answer(answers).json()["idempotency_keys"]
        unused = {it for it, report in zip(lookups, reports, strict=True) if report is None}
    for it in lookups:
        session.lookups.finish(it, None if it in unused else _UNKNOWN)


def _read_use(session: Session, key: Json) -> Flow[Use | None]:
    path = f"idempotency-keys/{key['payer']}/{key['key']}"
    try:
        report = yield from session.read(path)
    except NotFound:
        return None
    with answer_of(session.url):
        found = yield from reads.transaction_in(session, path, report)
        used = found.terms["idempotency"]
        is_signed = found.erased or key["payer"] in found.signers()
        if (used["payer"], used["key"]) != (key["payer"], key["key"]) or not is_signed:
            raise ValueError(f"the payer has not signed {found.id} with this idempotency key")
        return found, committed(report | {"resubmitted": True}, found)


def _without(terms: object, names: set[str]) -> object:
    if isinstance(terms, dict):
        return {name: _without(it, names) for name, it in terms.items() if name not in names}
    return [_without(it, names) for it in terms] if isinstance(terms, list) else terms
