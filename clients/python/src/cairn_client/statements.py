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
from .transaction import TERMS, Prepared, Share


def attest(session: Session, about: str, content: Create, issuer: Signer) -> Flow[Sent]:
    """State the data of `content` about an asset or a key. While an equal statement stands, it gives that one."""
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
    while sent.resubmitted and (yield from revocation(session, sent.id)):
        # Erased data is never sent again.
        if (yield from reads.transaction(session, sent.id)).erased:
            break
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
