"""Which scenarios stay within what the gateway covers. docs/reference/gateway.md lists the rest."""

from typing import Any

Step = dict[str, Any]

UNCOVERED_OPERATIONS = {
    *("move", "prepare_all", "erase", "vote"),
    *("digest", "verify_inclusion", "verify_extension", "verify_file", "first_event"),
    # These lists pass through to API v2 unchanged, without the library's checks.
    *("statements", "assets", "search"),
}
UNCOVERED_FIELDS = {"as_of", "idempotent", "shard_list"}


def is_covered(step: Step) -> bool:
    """Whether the gateway has a route for a step."""
    return (
        step.get("do") not in UNCOVERED_OPERATIONS
        and not step.keys() & UNCOVERED_FIELDS
        and all(map(is_covered, step.get("steps", ())))
    )
