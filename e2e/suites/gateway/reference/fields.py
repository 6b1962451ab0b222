"""Writes tables of fields from the OpenAPI document."""

import re
from collections.abc import Iterator

from gateways import OPENAPI, Json

SCHEMAS = OPENAPI["components"]["schemas"]
# The objects that many routes have are described once, under these headings of objects.md.
SHARED = {
    "Written": "Committed write",
    "Seal": "Sealed field",
    "JointOwners": "Joint owners",
    "AttachedFile": "Attached file",
    "Problem": "Error",
}
# These are the bodies of other routes.
ELSEWHERE = {"Write": "[write](lists.md#write-a-list)", "TransferRequest": "[transfer](payments.md#pay)"}
LINKS = ELSEWHERE | {
    name: f"[{title.lower()}](objects.md#{re.sub(' ', '-', title.lower())})" for name, title in SHARED.items()
}


def name_of(schema: Json) -> str:
    return str(schema.get("$ref", "").rpartition("/")[2])


def resolved(schema: Json) -> Json:
    return SCHEMAS.get(name_of(schema), schema)


def type_of(schema: Json) -> str:
    whole = resolved(schema)
    if name_of(schema) in LINKS:
        return LINKS[name_of(schema)]
    if "enum" in whole:
        return ", ".join(f"`{it}`" for it in whole["enum"])
    if "items" in whole:
        return f"list: {type_of(whole['items'])}"
    return "time" if whole.get("format") == "date-time" else str(whole["type"])


def row(name: str, schema: Json, is_required: bool, description: str) -> str:
    return f"| `{name}` | {type_of(schema)} | {'yes' if is_required else ''} | {description}. |"


def rows(schema: Json, prefix: str = "") -> Iterator[str]:
    """Nested fields have paths such as `items[].amount`."""
    whole = resolved(schema)
    fields = whole.get("properties", {})
    required = whole.get("required", [])
    for name in [*required, *(it for it in fields if it not in required)]:
        field = fields[name]
        yield row(prefix + name, field, name in required, field["description"])
        inner = field.get("items", field)
        if name_of(inner) not in LINKS:
            yield from rows(inner, f"{prefix}{name}{'[]' if 'items' in field else ''}.")


def table(heading: str, needed: str, lines: list[str]) -> str:
    return "\n".join([f"| {heading} | type | {needed} | meaning |", "|---|---|---|---|", *lines]) if lines else ""


def of_request(operation: Json) -> list[str]:
    """The sentence on a route's action says whether it needs an idempotency key."""
    parameters = [
        row(f"?{it['name']}" if it["in"] == "query" else it["name"], it["schema"], it["required"], it["description"])
        for it in operation["parameters"]
        if it["name"] != "Idempotency-Key"
    ]
    body = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
    return [table("parameter", "required", parameters), table("field", "required", list(rows(body)))]


def of_answer(operation: Json) -> str:
    schema = operation["responses"]["200"]["content"]["application/json"]["schema"]
    if name_of(schema) in SHARED:
        return f"The answer is a {LINKS[name_of(schema)]}."
    return table("field of the answer", "always", list(rows(schema)))


def of_shared_objects() -> Iterator[str]:
    for name, title in SHARED.items():
        yield f"## {title}"
        yield table("field", "required", list(rows(SCHEMAS[name])))
