"""Puts the pages together."""

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

from gateways import OPENAPI, Json, needs_key, operation_of
from reference import PAGES, fields
from reference.samples import Samples
from reference.story import Story

NOTICE = "<!-- Generated from the gateway's OpenAPI document and e2e/suites/gateway/reference, by `make routes`. -->"
ROUTES = {
    operation["operationId"]: f"{method.upper()} {path}"
    for path, operations in OPENAPI["paths"].items()
    for method, operation in operations.items()
}


def write(story: Story) -> dict[str, str]:
    """All pages by their file names. Fails unless each route has one example."""
    samples, pages, listed = Samples(), {}, []
    index = ["# The gateway's routes", NOTICE, source("index")["introduction"]]
    for name in PAGES:
        page = source(name)
        parts = [f"# {page['title']}", NOTICE, page["introduction"]]
        contents = ["| route | task |", "|---|---|"]
        for route in page["route"]:
            method, path = route["request"].split()
            operation = operation_of(method, path.removeprefix("/v1/"))
            parts += section(route, operation, story, samples)
            listed.append(operation["operationId"])
            anchor = re.sub(r"[^\w -]", "", route["title"].lower()).replace(" ", "-")
            contents.append(f"| `{ROUTES[listed[-1]]}` | [{route['title']}]({name}.md#{anchor}) |")
        pages[f"{name}.md"] = joined(parts)
        index += [f"## {page['title']}", "\n".join(contents)]
    assert sorted(listed) == sorted(ROUTES), set(ROUTES) - set(listed)
    objects = ["# Objects that many routes have", NOTICE, *fields.of_shared_objects()]
    return pages | {"README.md": joined(index), "objects.md": joined(objects)}


def source(name: str) -> Json:
    return tomllib.loads(Path(__file__).with_name(f"{name}.toml").read_text())


def joined(parts: list[str]) -> str:
    return "\n\n".join(it.strip() for it in parts if it) + "\n"


def section(route: Json, operation: Json, story: Story, samples: Samples) -> Iterator[str]:
    example, errors = story.tell(route)
    key = " It needs the header `Idempotency-Key`." if needs_key(operation) else ""
    name = re.sub("([A-Z])", r"_\1", operation["operationId"]).lower()
    in_list = f" In a list it is `{name}`." if name in fields.SCHEMAS["Write"]["properties"] else ""
    yield f"## {route['title']}"
    yield f"`{ROUTES[operation['operationId']]}`. {operation['description']}{key}{in_list}"
    yield f"```console\n{samples.request(example)}\n{samples.answer(example.answer.json, route.get('shorten', ()))}\n```"
    yield route.get("notes", "")
    yield from fields.of_request(operation)
    yield fields.of_answer(operation)
    if errors:
        lines = [f"| {it.status} `{it.json['code']}` | {when} |" for when, it in errors]
        yield "\n".join(["| error | when |", "|---|---|", *lines])
