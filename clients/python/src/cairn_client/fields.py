"""The members of a transaction's data and metadata, by paths such as `data.price`."""

from collections.abc import Iterator, Mapping
from typing import Any

from .canonical import Json
from .transaction import TERMS


def fields_of(body: Json) -> Json:
    """The members at any depth of objects, but not those of the terms or of an envelope."""

    def walk(path: str, value: object) -> Iterator[tuple[str, Any]]:
        for name, it in value.items() if isinstance(value, Mapping) else ():
            if name != TERMS:
                # A name with a dot must not pass for a nested field.
                inner = path + "." + name.replace(".", "\\.")
                yield inner, it
                if not is_envelope(it):
                    yield from walk(inner, it)

    return dict([*walk("data", (body["asset"] or {}).get("data")), *walk("metadata", body["metadata"])])


def is_envelope(value: object) -> bool:
    return isinstance(value, Mapping) and str(value.get("sealed")).startswith("cairn/")


def envelopes_of(body: Json) -> dict[str, Json]:
    return {path: it for path, it in fields_of(body).items() if is_envelope(it)}


def with_fields(body: Json, values: Mapping[str, object]) -> Json:
    """A copy with other values at these paths."""

    def put(parent: Json, names: list[str], value: object) -> Json:
        name, *rest = names
        return {**parent, name: put(parent[name], rest, value) if rest else value}

    for path, value in values.items():
        body = put(body, (f"asset.{path}" if path.startswith("data.") else path).split("."), value)
    return body


def without_terms(body: Json, *names: str) -> Json:
    """A copy without these terms. The format has no empty terms, and no empty metadata."""
    metadata = {**(body["metadata"] or {})}
    if terms := {name: it for name, it in metadata.pop(TERMS, {}).items() if name not in names}:
        metadata[TERMS] = terms
    return body | {"metadata": metadata or None}
