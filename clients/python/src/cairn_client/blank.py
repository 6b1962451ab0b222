"""The metadata of a merge or a move that the client makes on its own, where a class requires some.

A copy of the payment's metadata would outlast the payment's erasure. So each required field is blank.
"""

from collections.abc import Callable
from typing import Any

from . import reads
from .canonical import Json
from .definitions import keywords, types_of
from .effects import Flow, T
from .errors import PaymentError, Rejected
from .fields import fields_of
from .seal_paths import Seal, paths_of
from .session import Session

_LENGTH_MAX = 65_536


def with_least_metadata(
    session: Session, asset: str, seal: Seal, write: Callable[[Json | None, Seal], Flow[T]]
) -> Flow[T]:
    """Write without metadata, or else with blank metadata and the part of `seal` that applies to it."""
    try:
        return (yield from write(None, {}))
    except Rejected as error:
        if error.code != "CLASS_SCHEMA":
            raise
    definition = yield from reads.class_of_asset(session, asset)
    metadata = _blank(keywords(definition.get("metadata_schema")) | {"type": "object"})
    paths = fields_of({"asset": None, "metadata": metadata}).keys()
    try:
        return (yield from write(metadata, {name: it for name, it in seal.items() if paths & paths_of(name)}))
    except Rejected as error:
        if error.code != "CLASS_SCHEMA":
            raise
        raise PaymentError(
            "the shares have to be merged or moved first, and their class requires metadata that cannot be blank: "
            "transfer or move them to yourself, up to 100 outputs at a time and with metadata of your choice",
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
