"""Finds an asset by its name: `CLASS/VALUE`, `CLASS/FIELD=VALUE`, or a class that has one asset."""

from collections.abc import Sequence

from . import reads
from .canonical import checked_id, is_id
from .effects import Flow
from .errors import NotFound, PaymentError
from .session import Session


def resolve(session: Session, name: str) -> Flow[str]:
    """The id of the only asset with a name, such as `diamond/A-17`. Two of several validators must agree."""
    return resolve_in([session], name)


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
        for value in {text, *(text.removeprefix(f"{it}=") for it in (field, field.removesuffix("?")))}:
            found += (yield from at.read("unique-values", class_=class_, field=field, value=value))["assets"]
    assets = {checked_id(it) for it in found if it}
    for asset in assets:
        yield from at.check_chain_of(asset)
    return assets
