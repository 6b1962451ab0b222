"""The fields that the class of a write wants sealed."""

import time
from collections.abc import Callable

from . import reads
from .canonical import Json
from .effects import Flow
from .errors import InvalidAnswer, Transient
from .response import STORE_UNAVAILABLE
from .session import Session, with_query
from .transaction import TERMS

Demands = dict[str, list[str]]

_REMEMBERED_MAX = 10_000
# How long a confirmed version counts as the current one, unless a validator names a later one.
_CURRENT_FOR_S = 60


def demands_of(session: Session, content: Json) -> Flow[Demands]:
    """The readers of each path. An asset keeps the version of its class, so the answer never changes."""
    terms = (content["metadata"] or {}).get(TERMS, {})
    if not (asset := content["asset"].get("id") or terms.get("issue")):
        return (yield from _of_version(session, terms["class"])) if "class" in terms else {}
    try:
        return (yield from _remembered(session, asset, lambda: _of_asset(session, asset)))
    except Transient as error:
        if error.code != STORE_UNAVAILABLE:
            raise
    # This is not remembered, because the asset may not exist yet.
    return _demands_in((yield from reads.class_of_asset(session, asset)))


def confirmed_current(session: Session, name: str, listed: Json) -> Flow[Json]:
    """The current definition of a class. One validator alone could list a version from before a demand."""
    if len(session.urls) == 1:
        return listed
    remembered = session.current_classes
    known, since = remembered.get(name, (None, 0.0))
    if known and known["version"] >= listed["version"] and time.monotonic() - since < _CURRENT_FOR_S:
        return known

    def current(at: Session) -> Flow[Json]:
        # A validator that lags would confirm an earlier version.
        yield from at.current_height()
        return (yield from reads.listed_class(at, name))

    what = f"the fields that {name} wants sealed"
    found = yield from session.shared.run(what, lambda: session.agreed(current, what))
    if len(remembered) >= _REMEMBERED_MAX:
        remembered.clear()
    remembered[name] = found, time.monotonic()
    return found


def _remembered(session: Session, name: str, read: Callable[[], Flow[Demands]]) -> Flow[Demands]:
    def unless_known() -> Flow[Demands]:
        remembered = session.demands
        if (found := remembered.get(name)) is None:
            remembered.put(name, found := (yield from read()))
        return found

    known = session.demands.get(name)
    return (yield from session.shared.run(("demands", name), unless_known)) if known is None else known


def _of_asset(session: Session, asset: str) -> Flow[Demands]:
    if not (origin := (yield from reads.creation(session, asset))):
        return _demands_in((yield from reads.class_of_asset(session, asset)))
    if "class" not in origin.terms:
        return {}
    demands = yield from _of_version(session, origin.terms["class"])
    # The id of the asset proves its chain, so it exposes a proof by an invented federation.
    if session.names_chain and origin.terms.get("chain") != (yield from session.chain_for_terms()):
        raise InvalidAnswer(f"{session.url} has reported another chain than that of {asset}")
    return demands


def _of_version(session: Session, reference: Json) -> Flow[Demands]:
    """One validator alone could add a reader, or hide a demand to get the value in clear."""
    name, version = reference["name"], reference["version"]
    path = with_query(f"classes/{name}", {"version": version})

    def demands(at: Session) -> Flow[Demands]:
        return _demands_in((yield from reads.current_if_absent(at, path))["definition"])

    return (
        yield from _remembered(session, path, lambda: session.agreed(demands, f"version {version} of {name}"))
    )


def _demands_in(definition: Json) -> Demands:
    return {it["field"]: it.get("readers", []) for it in definition.get("sealed") or []}
