"""The types of the library are those of the OpenAPI document."""

import json
from pathlib import Path
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints, is_typeddict

import pytest

from cairn_client import models

SCHEMAS = json.loads((Path(__file__).parents[3] / "docs/openapi.json").read_text())["components"]["schemas"]
NAMES = {"Supply": "SupplyAt", "Policy": "PolicyFields"}
KINDS = {int: "integer", str: "string", bool: "boolean", list: "array", dict: "object", NoneType: "null"}


def alternatives(schema: dict[str, Any]) -> list[dict[str, Any]]:
    """The forms of a value, each with one `type`. The library converts amounts to `int`."""
    if name := schema.get("$ref", "").rpartition("/")[2]:
        return alternatives({"type": "integer"} if name in ("Amount", "Total") else SCHEMAS[name])
    if options := schema.get("oneOf") or schema.get("anyOf"):
        return [form for it in options for form in alternatives(it)]
    if parts := [alternatives(it)[0] for it in schema.get("allOf", [])]:
        properties = {name: it for part in parts for name, it in part["properties"].items()}
        required = [name for part in parts for name in part.get("required", [])]
        return [{"type": "object", "properties": properties, "required": required}]
    kinds = schema["type"]
    return [schema | {"type": it} for it in (kinds if isinstance(kinds, list) else [kinds])]


def kind(hint: Any) -> str:
    return (
        "object"
        if is_typeddict(hint)
        else "string"
        if get_origin(hint) is Literal
        else KINDS[get_origin(hint) or hint]
    )


def check(hint: Any, schema: dict[str, Any], path: str) -> None:
    own = {kind(it): it for it in (get_args(hint) if get_origin(hint) in (Union, UnionType) else [hint])}
    for form in alternatives(schema):
        assert form["type"] in own, path
        model = own[form["type"]]
        if form["type"] == "array":
            check(get_args(model)[0], form["items"], f"{path}[]")
        for name, field in get_type_hints(model).items() if is_typeddict(model) else ():
            # The document calls every field optional that can be null.
            is_optional = name in model.__optional_keys__ or NoneType in get_args(field)
            assert is_optional or name in form["required"], f"{path}.{name}"
            check(
                field | None if name in model.__optional_keys__ else field,
                form["properties"][name],
                f"{path}.{name}",
            )


@pytest.mark.parametrize(
    "name", [name for name, it in vars(models).items() if is_typeddict(it) and name[0] != "_"]
)
def test_each_field_has_the_type_of_the_document(name: str) -> None:
    check(getattr(models, name), SCHEMAS[NAMES.get(name, name)], name)
