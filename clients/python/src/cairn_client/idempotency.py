"""A call that is repeated finds the transaction of its first run."""

import secrets
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import TypeVar

from . import reads
from .canonical import Json, canonical
from .effects import Flow, call
from .errors import (
    CairnError,
    InvalidAnswer,
    NotFound,
    OutcomeUnknown,
    PaymentError,
    Rejected,
    ShardError,
    Transient,
)
from .keys import Signer, SigningKey, former_keys, own_key
from .protection import Protection, derived
from .queues import Job
from .response import answer_of
from .sending import Sent, committed
from .session import Session, last_answer, with_query
from .successors import is_committed
from .terms import Draft, key_of
from .transaction import TERMS, Parsed, Prepared

D = TypeVar("D", bound=Draft)
Use = tuple[Parsed, Sent]
_USED = "IDEMPOTENCY_KEY_USED"
_LOOKUPS_MAX = 1000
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


def given_key(draft: Draft) -> list[str]:
    """The caller's idempotency key, if it has one."""
    text = draft.idempotency_key
    return [] if text is None or isinstance(text, NewKey) else [text]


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


def forms_of(session: Session, payer: Signer, text: str | None) -> Flow[list[str]]:
    """A caller's key, and the text that stands for it in a payment that seals it. Only the payer can compute that.

    The texts of its former keys follow.
    """
    if text is None or isinstance(text, NewKey):
        return []
    key_of(text)
    forms = [text]
    for key in (payer, *former_keys(payer)):
        if not (secret := session.secrets.get(own_key(key))):
            # A KMS keeps its seed. The scalar of a signature that is never sent is as secret.
            secret = SigningKey((yield from call(key.sign, b"cairn/secret/1"))[32:])
            session.secrets.put(own_key(key), secret)
        forms.append(secret.mac("cairn/reference/1", text))
    return forms


def concealed_form(session: Session, payer: str, forms: Sequence[str]) -> Flow[str]:
    """Of the result of `forms_of`, the text that a former key has used, or else that of the present one."""
    for text in forms[2:]:
        if (yield from has_used(session, payer, text)):
            return text
    return forms[1]


def derived_once(session: Session, write: Prepared, signer: Signer) -> Flow[tuple[str, str]]:
    """The salt and the idempotency key with which a former key has made a write, or else those of the signer."""
    for former in former_keys(signer):
        salt, key = yield from call(derived, write, former)
        if (yield from use_of(session, {"payer": signer.public, "key": key})):
            return salt, key
    return (yield from call(derived, write, signer))


def has_used_any(session: Session, payer: str, texts: Sequence[str]) -> Flow[bool]:
    for text in texts:
        if (yield from has_used(session, payer, text)):
            return True
    return False


def shard_that_used(
    session: Session, payer: str, texts: Sequence[str], asset: str | None, *, needs_all: bool = False
) -> Flow[Session | None]:
    """The other shard that has committed a key, unless this one has it too. Each shard refuses only its own keys.

    A shard that cannot be asked stops the call with `needs_all`, or if it can have shares of `asset`.
    """
    if not texts:
        return None
    user: Session | None = None
    unasked: CairnError | None = None
    for other in session.other_shards():
        try:
            yield from other.current_height()
            if (yield from has_used_any(other, payer, texts)):
                user = other
                break
        except Transient as error:
            unasked = Transient(f"the answer needs shard {other.shard}: {error}", error.code)
    if asset is not None and not user:
        try:
            yield from reads.check_unsharded(session, "a payment with this idempotency key there")
        except ShardError as error:
            unasked = error
    if not user and not (unasked and (needs_all or (asset and (yield from _may_be_spread(session, asset))))):
        return None
    yield from session.current_height()
    if (yield from has_used_any(session, payer, texts)):
        return None
    if unasked and not user:
        raise unasked
    return user


def check_unused_elsewhere(session: Session, payer: str, texts: Sequence[str], asset: str) -> Flow[None]:
    if other := (yield from shard_that_used(session, payer, texts, asset)):
        raise PaymentError(f"{other.shard} has committed this idempotency key", _USED)


def _may_be_spread(session: Session, asset: str) -> Flow[bool]:
    """False if this ledger is the home of an asset, and no share has ever left it."""
    with suppress(CairnError):
        supply = yield from reads.get(session, f"assets/{asset}/supply")
        return bool(supply.get("moved_out") or supply.get("moved_in"))
    return True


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
    # The hash of the form of the key that this call does not use: the plain or the concealed one.
    other_key: str | None = None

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
        others = [key | {"key": self.other_key}] if self.other_key else []
        if not (use := (yield from use_of(self.session, key, *others))):
            return None
        found, sent = use
        key = key | {"key": found.terms["idempotency"]["key"]}
        ignored = _CHANGING | _ERASABLE if found.erased else _CHANGING
        terms = self.metadata[TERMS] | {"idempotency": key}
        theirs, own = (canonical(_without(it, ignored)) for it in (found.terms, terms))
        if theirs != own or not self.is_same(found) or not self.protection.matches(found):
            raise PaymentError(
                f"transaction {found.id} has used this idempotency key with another asset, recipient, amount or metadata",
                _USED,
            )
        return sent


@dataclass(eq=False, kw_only=True)
class Lookup(Job):
    keys: Sequence[Json]


def use_of(session: Session, *keys: Json) -> Flow[Use | None]:
    """The transaction with a key, in one of two forms. Calls that ask at the same time share a request for the unused keys."""
    use: Use | None = yield from session.lookups.run(Lookup(keys=keys), partial(_look_up, session), _count)
    return (yield from _first_use(session, keys)) if use is _UNKNOWN else use


def _count(waiting: list[Lookup]) -> int:
    return min(len(waiting), _LOOKUPS_MAX)


def _look_up(session: Session, lookups: list[Lookup]) -> Flow[None]:
    keys = [{"payer": key["payer"], "key": key["key"]} for it in lookups for key in it.keys]
    if len(keys) == 1:
        session.lookups.finish(lookups[0], (yield from _first_use(session, lookups[0].keys)))
        return
    path = with_query("lookups", {"min_height": session.height or None})
    answers = yield from session.request(path, canonical({"idempotency_keys": keys}), session.request_timeout)
    unused = set()
    # After any failure, each call asks by itself.
    with suppress(CairnError), answer_of(session.url):
        reports = last_answer(answers).json()["idempotency_keys"]
        askers = [it for it in lookups for _ in it.keys]
        unused = {*lookups} - {it for it, report in zip(askers, reports, strict=True) if report is not None}
    for it in lookups:
        session.lookups.finish(it, None if it in unused else _UNKNOWN)


def _first_use(session: Session, keys: Sequence[Json]) -> Flow[Use | None]:
    for key in keys:
        if use := (yield from _read_use(session, key)):
            return use
    return None


def _read_use(session: Session, key: Json) -> Flow[Use | None]:
    path = f"idempotency-keys/{key['payer']}/{key['key']}"
    try:
        report = yield from session.read(path)
    except NotFound:
        return None
    with answer_of(session.url):
        found = yield from reads.transaction_in(session, path, report)
        used = found.terms["idempotency"]
        signer = found.signing_keys().get(key["payer"])
        is_signed = (
            found.erased or signer == key["payer"] or (signer and (yield from is_committed(session, found)))
        )
        if (used["payer"], used["key"]) != (key["payer"], key["key"]) or not is_signed:
            raise ValueError(f"the payer has not signed {found.id} with this idempotency key")
        return found, committed(report | {"resubmitted": True}, found)


def _without(terms: object, names: set[str]) -> object:
    if isinstance(terms, dict):
        return {name: _without(it, names) for name, it in terms.items() if name not in names}
    return [_without(it, names) for it in terms] if isinstance(terms, list) else terms
