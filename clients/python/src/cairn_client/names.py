"""Finds an asset by its name: `CLASS/VALUE`, `CLASS/FIELD=VALUE`, or a class that has one asset."""

from collections.abc import Sequence
from contextlib import suppress

from . import reads
from .canonical import Json, checked_id, is_id, parse
from .claims import next_claim
from .effects import Flow
from .errors import NotFound, PaymentError
from .response import answer_of
from .rules import paths_in
from .session import Session


def resolve(session: Session, name: str) -> Flow[str]:
    """The id of the only asset with a name, such as `diamond/A-17`. Two of several validators must agree."""
    return resolve_in([session], name)


def resolve_for_change(session: Session, name: str) -> Flow[str]:
    """The same for a record that is to be updated or deleted. It fails if another record has had the name."""
    record = yield from resolve(session, name)
    yield from check_never_reused(session, name, record)
    return record


def check_never_reused(session: Session, name: str, record: str) -> Flow[None]:
    """The caller may have read the other record, whose revisions have the same numbers."""
    if not (text := name.partition("/")[2]):
        return
    definition = yield from reads.listed_class(session, class_in(name))
    for field in definition.get("unique", ()) if definition.get("records") else ():
        for value in _values_in(text, field):
            if not (parts := _parts_of(value, paths_in(field, definition))):
                continue
            claims = (yield from next_claim(session, definition, field, parts)) - 1
            if claims > 1 or (claims and record not in (yield from _holders(session, name, field, value))):
                message = (
                    f"another record has had the name {name}: use the id of the record that you have read"
                )
                raise PaymentError(message, "REUSED_NAME")


def resolve_in(ledgers: Sequence[Session], name: str) -> Flow[str]:
    if is_id(name):
        return name
    found: set[str] = set()
    for ledger in ledgers:
        yield from ledger.current_height()
        found |= yield from ledger.agreed(lambda at: _candidates(at, name), f"the asset {name}")
    if not found:
        raise NotFound(f"there is no asset {name}", "NOT_FOUND")
    if len(found) > 1:
        raise PaymentError(
            f"{name} names several assets, such as {' and '.join(found)}: use an id", "AMBIGUOUS"
        )
    return found.pop()


def class_in(name: str) -> str:
    return name.partition("/")[0].strip().lower()


def _candidates(at: Session, name: str) -> Flow[set[str]]:
    class_, (_, slash, text) = class_in(name), name.partition("/")
    try:
        definition = yield from reads.listed_class(at, class_)
    except NotFound:
        return set()
    found = []
    if not slash:
        found = [it["id"] for it in (yield from at.read("assets", class_=class_, limit=2))["items"]]
    for field in definition.get("unique", ()) if text else ():
        for value in _values_in(text, field):
            found += yield from _holders(at, name, field, value)
    assets = {checked_id(it) for it in found if it}
    for asset in assets:
        yield from at.check_chain_of(asset)
    return assets


def _values_in(text: str, field: str) -> set[str]:
    return {text, *(text.removeprefix(f"{it}=") for it in (field, field.removesuffix("?")))}


def _holders(session: Session, name: str, field: str, value: str) -> Flow[list[str]]:
    answer = yield from session.read("unique-values", class_=class_in(name), field=field, value=value)
    with answer_of(session.url):
        return list(answer["assets"])


def _parts_of(value: str, paths: list[str]) -> Json | None:
    """The value at each path. Several are joined by `+`, or are a JSON array."""
    parts: list[object] = [*value.split("+")] if len(paths) > 1 else [value]
    if len(paths) > 1 and value.startswith("["):
        with suppress(ValueError):
            parts = parse(value)
    is_whole = len(parts) == len(paths) and all(str(it).strip() for it in parts)
    return dict(zip(paths, parts, strict=True)) if is_whole else None
