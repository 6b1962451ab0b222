"""Keeps schemathesis from waiting for blocks that never come."""

from typing import Any

import schemathesis

STORED = 4

# The greatest valid value of each parameter for which the API waits.
WAITING = dict.fromkeys(["min_height", "checkpoint", "as_of"], 2**63 - 1)
WAITING["wait_ms"] = 30_000

waited: set[str] = set()


def before_call(
    _context: schemathesis.HookContext, case: schemathesis.Case, **_: Any
) -> None:
    """Lowers all but the first high value of each height. Invalid values stay."""
    query = case.query if isinstance(case.query, dict) else {}
    for name, greatest in WAITING.items():
        text = str(query.get(name))
        if text.isascii() and text.isdigit() and STORED < int(text) <= greatest:
            if name in waited or name == "wait_ms":
                query[name] = type(query[name])(STORED)
            waited.add(name)
    body = case.body if isinstance(case.body, dict) else {}
    wait = body.get("wait_ms")
    if isinstance(wait, int) and STORED < wait < 2**63:
        body["wait_ms"] = STORED


schemathesis.hook(before_call)
