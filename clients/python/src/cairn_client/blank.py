"""The metadata of a merge or a move that the client makes on its own, where a class requires some.

A copy of the payment's metadata would outlast the payment's erasure. So the caller gives separate metadata,
or each required field is blank.
"""

from collections.abc import Callable, Mapping
from typing import Any

from . import reads
from .canonical import Json
from .effects import Flow, T
from .errors import PaymentError, Rejected
from .fields import fields_of
from .schemas import keywords, outline, types_of
from .seal_paths import Seal, paths_of
from .session import Session
from .terms import own_metadata

_LENGTH_MAX = 65_536


def with_least_metadata(
    session: Session,
    asset: str,
    given: Mapping[str, Any] | None,
    seal: Seal,
    write: Callable[[Json | None, Seal], Flow[T]],
) -> Flow[T]:
    """Write with the given metadata; else without any; else with blank metadata."""

    def write_sealed(metadata: Json) -> Flow[T]:
        paths = fields_of({"asset": None, "metadata": metadata}).keys()
        return write(metadata, {name: it for name, it in seal.items() if paths & paths_of(name)})

    if own := own_metadata(given):
        return (yield from write_sealed(own))
    try:
        return (yield from write(None, {}))
    except Rejected as error:
        if error.code != "CLASS_SCHEMA":
            raise
    definition = yield from reads.class_of_asset(session, asset)
    metadata = _blank(outline(definition.get("metadata_schema")) | {"type": "object"})
    try:
        return (yield from write_sealed(metadata))
    except Rejected as error:
        if error.code != "CLASS_SCHEMA":
            raise
        raise PaymentError(
            "the shares have to be merged or moved first, and their class requires metadata that cannot be blank: "
            "give a transfer or a move `merge_metadata`, or first transfer or move them to yourself",
            "NEEDS_METADATA",
        ) from error


def _blank(schema: Json) -> Any:
    """The value that says least. It never chooses among the values of an `enum`."""
    if len(schema.get("enum", ())) == 1:
        return schema["enum"][0]
    types = types_of(schema)
    if "const" in schema or not types or "null" in types:
        return schema.get("const")
    if types[0] == "object":
        listed, others = schema.get("properties", {}), schema.get("additionalProperties")
        return {name: _blank(keywords(listed.get(name, others))) for name in schema.get("required", ())}
    text = "-" * min(int(schema.get("minLength", 0)), _LENGTH_MAX)
    return {"string": text, "boolean": False, "array": []}.get(types[0], max(schema.get("minimum", 0), 0))
