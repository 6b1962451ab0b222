"""Fetches receipts, and verifies them against the caller's trust file."""

from dataclasses import dataclass

from .canonical import checked_id
from .effects import Flow, Request, call
from .errors import CairnError, InvalidAnswer, Rejected, VerifyError
from .response import Response
from .session import Session, last_answer, with_query
from .verifier import Proven, Trust


@dataclass(frozen=True)
class Receipt:
    """A verified receipt. `json` is its file."""

    proven: Proven
    json: bytes


def verify(session: Session, id: str, trust: Trust) -> Flow[Receipt]:
    """Prove that the federation has committed a transaction."""
    found = yield from receipt(session, id, trust)
    if found.proven.refusal:
        raise Rejected(f"transaction {id} was refused: {found.proven.refusal.text}")
    return found


def receipt(session: Session, id: str, trust: Trust) -> Flow[Receipt]:
    """The first valid receipt of a commit or a refusal that a validator has."""
    query = {"checkpoint": trust.checkpoint_height or None, "min_height": session.height or None}
    path = with_query(f"transactions/{checked_id(id)}/receipt", query)
    answer = last_answer((yield from session.request(path)))
    first = yield from call(_verified, answer, id, trust)
    if isinstance(first, Receipt):
        return first
    for url in session.others(answer.url):
        answer = yield Request(url, path, session.request_timeout)
        found = yield from call(_verified, answer, id, trust)
        if isinstance(found, Receipt):
            return found
        if found.code == "TX_NOT_DECIDED":
            first = found
    raise first


def _verified(answer: Response, id: str, trust: Trust) -> Receipt | CairnError:
    if not answer.is_success:
        return answer.error()
    try:
        proven = trust.verify(answer.body)
    except VerifyError as error:
        return InvalidAnswer(f"{answer.url}: {error}", field=error.field)
    if proven.transaction_id != id:
        return InvalidAnswer(f"{answer.url}: the receipt is not that of {id}")
    return Receipt(proven, answer.body)
