"""A call that is repeated finds the transaction of its first run."""

import secrets
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TypeVar

from .canonical import Json, canonical
from .effects import Flow
from .errors import CairnError, InvalidAnswer, NotFound, OutcomeUnknown, PaymentError, Rejected, Transient
from .response import answer_of
from .sending import Sent, committed
from .session import Session
from .terms import Draft
from .transaction import TERMS, Parsed

D = TypeVar("D", bound=Draft)
_USED = "IDEMPOTENCY_KEY_USED"


def with_key(draft: D) -> D:
    """A random key makes equal calls differ, and signing again safe whatever a validator says."""
    if draft.idempotency_key is not None:
        return draft
    return replace(draft, idempotency_key=secrets.token_hex(16))


@dataclass
class Once:
    """One use of an idempotency key. `is_same` compares all but the metadata."""

    session: Session
    text: str | None
    metadata: Json
    is_same: Callable[[Parsed], bool]

    def run(self, write: Flow[Sent]) -> Flow[Sent]:
        if earlier := (yield from self.earlier()):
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
                error.idempotency_key = self.text
            raise

    def check_unused(self) -> Flow[None]:
        if earlier := (yield from self.earlier()):
            raise PaymentError(f"it is committed already, as {earlier.id}", _USED)

    def earlier(self) -> Flow[Sent | None]:
        if self.text is None:
            return None
        key = self.metadata[TERMS]["idempotency"]
        try:
            report = yield from self.session.read(f"idempotency-keys/{key['payer']}/{key['key']}")
        except NotFound:
            return None
        with answer_of(self.session.url):
            found = Parsed(report["transaction"])
            used = found.terms["idempotency"]
            if (used["payer"], used["key"]) != (key["payer"], key["key"]) or key[
                "payer"
            ] not in found.signers():
                raise ValueError(f"the payer has not signed {found.id} with this idempotency key")
            sent = committed(report | {"resubmitted": True}, found)
        theirs = found.metadata | {TERMS: _repeatable(found.terms)}
        own = self.metadata | {TERMS: _repeatable(self.metadata[TERMS])}
        if canonical(theirs) != canonical(own) or not self.is_same(found):
            raise PaymentError(
                f"transaction {found.id} has used this idempotency key with another asset, recipient, amount or metadata",
                _USED,
            )
        return sent


def _repeatable(terms: object) -> object:
    """The terms without those that depend on the moment of a call."""
    if isinstance(terms, dict):
        changing = ("until", "version", "chain", "group")
        return {name: _repeatable(it) for name, it in terms.items() if name not in changing}
    return [_repeatable(it) for it in terms] if isinstance(terms, list) else terms
