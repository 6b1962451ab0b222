"""Statements that a repetition finds again, by their content or by their number."""

import secrets
from collections.abc import Sequence
from dataclasses import replace

from . import reads
from .canonical import Json, canonical
from .conditions import all_of
from .creation import Create, create, sign_and_send, template
from .effects import Flow
from .errors import Pruned, Transient
from .idempotency import Once, derived_once
from .keys import Signer
from .response import SEARCH_OFF, answer_of
from .sending import Sent
from .session import Session, last_answer, with_query
from .successors import check_former_keys
from .terms import key_of
from .transaction import TERMS, Prepared, Share

# The most outputs that are read for a key's last statements, at a node without a search index.
_OUTPUTS_READ_MAX = 2000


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
    yield from check_former_keys(session, issuer)
    salt, key = yield from derived_once(session, clear, issuer)
    clear = clear.with_terms(idempotency={"key": key, "payer": issuer.public})
    once = Once(session, None, {TERMS: clear.terms}, protection, lambda it: it.outputs == clear.outputs)
    sent = yield from once.run(sign_and_send(session, protection.apply(clear, salt), [issuer]))
    sent = yield from _in_force(session, statement, sent, issuer)
    if not sent.resubmitted or (yield from reads.transaction(session, sent.id)).erased:
        return sent
    return (yield from _as_latest(session, statement, sent, issuer))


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


def _is_erased(session: Session, statement: str) -> Flow[bool]:
    """A node shows the data until it has carried a committed erasure out, and only its plan tells that."""
    if (yield from reads.transaction(session, statement)).erased:
        return True
    path = with_query("erasure-plans", {"min_height": (yield from session.current_height())})
    answer = last_answer((yield from session.request(path, canonical({"transactions": [statement]}))))
    with answer_of(answer.url):
        return any(it["erasure"] for it in answer.json()["items"])


def _in_force(session: Session, statement: Create, sent: Sent, issuer: Signer) -> Flow[Sent]:
    """Makes a statement again after each revocation."""
    while sent.resubmitted and (yield from revocation(session, sent.id)):
        # Erased data is never sent again.
        if (yield from _is_erased(session, sent.id)):
            break
        again = replace(statement, idempotency_key=f"the statement after {sent.id}")
        sent = yield from create(session, again, issuer)
    return sent


def _as_latest(session: Session, statement: Create, equal: Sent, issuer: Signer) -> Flow[Sent]:
    """After "passed" and "failed", a second "passed" is a new event. Its key names the statement before it."""
    with answer_of(session.url):
        last, *before = yield from _two_newest(session, equal.id, issuer.public)
        if last["id"] == equal.id or (yield from _is_erased(session, equal.id)):
            return equal
        key = f"the statement {equal.id} after {last['id']}"
        if before and not last.get("revoked"):
            repeated = f"the statement {equal.id} after {before[0]['id']}"
            used = (yield from reads.transaction(session, last["id"])).terms.get("idempotency", {})
            key = repeated if used.get("key") == key_of(repeated) else key
    sent = yield from create(session, replace(statement, idempotency_key=key), issuer)
    return (yield from _in_force(session, statement, sent, issuer))


def _two_newest(session: Session, equal: str, issuer: str) -> Flow[list[Json]]:
    """The last statements of an issuer about the subject of `equal`, the newest first."""
    about = (yield from reads.transaction(session, equal)).terms["about"]
    try:
        page = yield from session.read(
            "statements", about=[*about.values()], issuer=issuer, sort="-height", limit=2
        )
        return list(page["items"])
    except Transient as error:
        if error.code != SEARCH_OFF:
            raise
        search_off = error
    # Without an index, a statement in force is an unspent output of its issuer.
    query: Json = {"public_key": issuer, "spent": False, "kind": "any", "sort": "-height", "limit": 100}
    found: list[Json] = []
    count = 0
    while count < _OUTPUTS_READ_MAX:
        try:
            page = yield from session.read("outputs", **query)
        except Pruned:
            # The page has reached back beyond `equal`.
            if query["limit"] == 1:
                raise
            query["limit"] = 1
            continue
        for row in page["items"]:
            if (row["metadata"] or {}).get(TERMS, {}).get("about") == about:
                found.append({"id": row["transaction_id"]})
            if row["transaction_id"] == equal or len(found) == 2:
                return found
        if not page.get("next_cursor"):
            break
        query["cursor"], count = page["next_cursor"], count + query["limit"]
    message = "this key has stated the same before, and an `idempotency_key` states it again"
    raise Transient(f"{search_off}; {message}", SEARCH_OFF)
