"""Searches data and metadata for words."""

from dataclasses import dataclass
from typing import Literal

from .canonical import Json, parse
from .effects import Flow
from .errors import Transient
from .response import answer_of
from .session import Session, last_answer, with_query

# A validator waits some seconds for its index each time.
_ATTEMPTS = 6


@dataclass(frozen=True)
class TextMatches:
    """Rows with `id`, and `data` or `metadata`. Unless it `is_complete`, the search has ended at a limit."""

    items: list[Json]
    is_complete: bool


def search(
    session: Session,
    words: str,
    *,
    within: Literal["assets", "metadata"] = "assets",
    limit: int | None = None,
) -> Flow[TextMatches]:
    """The transactions with any of these words, in all blocks that this client has seen. The best match is first."""
    if not words:
        raise ValueError("a search needs words")
    if within not in ("assets", "metadata"):
        raise ValueError("a search is within 'assets' or 'metadata'")
    seen, path = session.height, with_query(f"v1/{within}", {"search": words, "limit": limit})
    for _ in range(_ATTEMPTS):
        answer = last_answer((yield from session.request(path)))
        if not answer.is_success:
            raise answer.error()
        if answer.height >= seen:
            with answer_of(answer.url):
                return TextMatches([{**it} for it in parse(answer.body)], not answer.is_incomplete)
        session.fail_over(answer.url)
    raise Transient(f"the search index of {session.url} lags: try again", "INDEX_BEHIND")
