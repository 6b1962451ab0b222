"""Fetches certified reads, and verifies them against the caller's trust file."""

from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qs

from .canonical import Json, parse
from .effects import Emit, Flow, Items
from .errors import CairnError, InvalidAnswer, NotFound, Rejected, VerifyError
from .reads import exact, unseen_in
from .response import Response
from .session import Session, with_query
from .verifier import Expected, ProvenRead, Trust


@dataclass(frozen=True)
class CertifiedRead:
    """A verified read. `value` is None if the object is proven not to exist. `json` is its file."""

    value: Json | None
    proven: ProvenRead
    json: bytes


def certified(
    session: Session, /, path: str, trust: Trust, *, max_age_ms: int = 60_000, **query: Any
) -> Flow[CertifiedRead]:
    """Prove the answer of a route below /api/v2, by the first valid and recent proof of a validator."""
    if not isinstance(trust, Trust):
        raise TypeError("trust is a Trust, such as Trust.read('genesis.json')")
    written = parse_qs(path.partition("?")[2]).get("min_height", [])
    least = max(session.height, query.get("min_height") or 0, *map(int, written))
    delivery = {"certified": True, "checkpoint": trust.checkpoint_height or None, "min_height": least}
    target = with_query(path, query | delivery)
    expected = Expected(f"/api/v2/{target}", least, max_age_ms, allows_past=True)
    found: CertifiedRead = yield from session.first_valid(
        target, None, lambda it: _verified(it, trust, expected)
    )
    session.advance_to(found.proven.latest_height)
    return found


def certified_items(
    session: Session, /, path: str, trust: Trust, *, allow_partial: bool = False, **query: Any
) -> Items[Any]:
    """The same for all pages of a list. It is complete when the iteration ends.

    It fails with `INCOMPLETE` if its filter could not see erased or sealed rows, unless `allow_partial` is set.
    """
    while True:
        page = yield from certified(session, path, trust, **query)
        if page.value is None:
            raise NotFound(f"{path} does not exist", "NOT_FOUND")
        if not allow_partial and (message := unseen_in(page.value)):
            raise Rejected(f"{message}; read without the filter, or set allow_partial", "INCOMPLETE")
        for row in page.value["items"]:
            yield Emit(row)
        if not page.proven.next_cursor:
            return
        query["cursor"] = page.proven.next_cursor


def _verified(answer: Response, trust: Trust, expected: Expected) -> CertifiedRead | CairnError:
    # An absence needs its proof too.
    if not answer.is_success and answer.status != 404:
        return answer.error()
    try:
        proven = trust.verify_read(answer.body, expected)
    except VerifyError as error:
        return InvalidAnswer(f"{answer.url}: {error}", field=error.field)
    return CertifiedRead(exact(parse(proven.result or "null")), proven, answer.body)
