"""Statements that a repetition finds again, by their content or by their number."""

import secrets
from collections.abc import Sequence
from dataclasses import replace

from . import reads
from .canonical import Json
from .conditions import all_of
from .creation import Create, create, sign_and_send, template
from .effects import Flow, call
from .idempotency import Once
from .keys import Signer
from .protection import derived
from .response import answer_of
from .sending import Sent
from .session import Session
from .terms import key_of
from .transaction import TERMS, Prepared, Share


def attest(session: Session, about: str, content: Create, issuer: Signer) -> Flow[Sent]:
    """State the data of `content` about an asset or a key.

    If the issuer's last statement about it is equal and stands, it gives that one.
    """
    if not isinstance(about, str):
        raise TypeError("a statement is about the id of an asset, or about a key")
    statement = replace(content, about=about)
    if statement.idempotency_key is not None:
        return (yield from create(session, statement, issuer))
    clear, protection = yield from template(session, statement, issuer.public, issuer)
    salt, key = yield from call(derived, clear, issuer)
    clear = clear.with_terms(idempotency={"key": key, "payer": issuer.public})
    once = Once(session, None, {TERMS: clear.terms}, protection, lambda it: it.outputs == clear.outputs)
    sent = yield from once.run(sign_and_send(session, protection.apply(clear, salt), [issuer]))
    # Erased data is never sent again.
    while sent.resubmitted and not (yield from reads.transaction(session, sent.id)).erased:
        if not (yield from revocation(session, sent.id)):
            return (yield from _as_latest(session, statement, sent, issuer))
        sent = yield from create(
            session, replace(statement, idempotency_key=f"the statement after {sent.id}"), issuer
        )
    return sent


def numbered(session: Session, terms: Json, data: Json | None, signers: Sequence[str]) -> Flow[Prepared]:
    """A freeze or a handover, which all signers sign. It has salt, so that its data can be erased."""
    keys = sorted(set(signers))
    terms = terms | {"chain": (yield from session.chain_for_terms()), "salt": secrets.token_hex(32)}
    return Prepared.create(data, {TERMS: terms}, [Share(all_of(keys), 1)], keys)


def revocation(session: Session, statement: str) -> Flow[str | None]:
    """The only transfer that a statement can have."""
    yield from session.current_height()
    page = yield from session.read(f"assets/{statement}/history", limit=2)
    with answer_of(session.url):
        return next((str(it["id"]) for it in page["items"][1:]), None)


def _as_latest(session: Session, statement: Create, equal: Sent, issuer: Signer) -> Flow[Sent]:
    """After "passed" and "failed", a second "passed" is a new event. Its key names the statement before it."""
    page = yield from session.read(
        "statements", about=statement.about, issuer=issuer.public, sort="-height", limit=2
    )
    with answer_of(session.url):
        last, *before = page["items"]
        if last["id"] == equal.id:
            return equal
        key = f"the statement {equal.id} after {last['id']}"
        if before and not last["revoked"]:
            repeated = f"the statement {equal.id} after {before[0]['id']}"
            used = (yield from reads.transaction(session, last["id"])).terms.get("idempotency", {})
            key = repeated if used.get("key") == key_of(repeated) else key
    return (yield from create(session, replace(statement, idempotency_key=key), issuer))
