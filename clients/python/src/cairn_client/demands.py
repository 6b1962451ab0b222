"""The fields that the class of a write wants sealed."""

import time

from . import reads
from .canonical import Json
from .effects import Flow
from .errors import Transient
from .response import STORE_UNAVAILABLE
from .session import Session, with_query
from .transaction import TERMS

_REMEMBERED_MAX = 10_000
# How long a confirmed version counts as the current one, unless a validator names a later one.
_CURRENT_FOR_S = 60


def demands_of(session: Session, content: Json) -> Flow[dict[str, list[str]]]:
    """The readers of each path. An asset keeps the version of its class, so the answer never changes."""
    terms = (content["metadata"] or {}).get(TERMS, {})
    asset = content["asset"].get("id") or terms.get("issue")
    name = asset or repr(terms.get("class"))
    if (known := session.demands.get(name)) is None:
        try:
            origin = (yield from reads.creation(session, asset)) if asset else None
        except Transient as error:
            if error.code != STORE_UNAVAILABLE:
                raise
            # This is not remembered, because the asset may not exist yet.
            return _demands_in((yield from reads.class_of_asset(session, asset)))
        terms = origin.terms if origin else terms
        if asset and not origin:
            known = _demands_in((yield from reads.class_of_asset(session, asset)))
        else:
            known = (yield from _of_version(session, terms["class"])) if "class" in terms else {}
        if len(session.demands) >= _REMEMBERED_MAX:
            session.demands.clear()
        session.demands[name] = known
    return known


def confirmed_current(session: Session, name: str, listed: Json) -> Flow[Json]:
    """The current definition of a class. One validator alone could list a version from before a demand."""
    if len(session.urls) == 1:
        return listed
    known, since = session.current_classes.get(name, (None, 0.0))
    if known and known["version"] >= listed["version"] and time.monotonic() - since < _CURRENT_FOR_S:
        return known

    def current(at: Session) -> Flow[Json]:
        # A validator that lags would confirm an earlier version.
        yield from at.current_height()
        return (yield from reads.listed_class(at, name))

    found = yield from session.agreed(current, f"the fields that {name} wants sealed")
    if len(session.current_classes) >= _REMEMBERED_MAX:
        session.current_classes.clear()
    session.current_classes[name] = found, time.monotonic()
    return found


def _of_version(session: Session, reference: Json) -> Flow[dict[str, list[str]]]:
    """One validator alone could add a reader, or hide a demand to get the value in clear."""
    name, version = reference["name"], reference["version"]
    path = with_query(f"classes/{name}", {"version": version})

    def demands(at: Session) -> Flow[dict[str, list[str]]]:
        return _demands_in((yield from reads.current_if_absent(at, path))["definition"])

    return (yield from session.agreed(demands, f"version {version} of {name}"))


def _demands_in(definition: Json) -> dict[str, list[str]]:
    return {it["field"]: it.get("readers", []) for it in definition.get("sealed") or []}
