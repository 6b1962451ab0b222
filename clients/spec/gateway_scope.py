"""Which scenarios stay within what the gateway covers. docs/reference/gateway.md lists the rest."""

import re
from typing import Any

Step = dict[str, Any]

UNCOVERED_OPERATIONS = {
    *("move", "offer", "accept", "split", "prepare_all", "hand_over", "exchange_data", "revoke", "erase", "vote"),
    *("digest", "verify_inclusion", "verify_extension", "verify_file", "first_event"),
    # These lists pass through to API v2 unchanged, without the library's checks.
    *("statements", "assets", "search"),
}
UNCOVERED_FIELDS = {"file", "merge_metadata", "erasure", "custody", "conserved_field", "as_of", "idempotent"}


def is_covered(step: Step) -> bool:
    """Whether the gateway has a route for a step."""
    has_asset_name = "do" in step and re.match(r"\$name\b", str(step.get("asset", step.get("id"))))
    return (
        step.get("do") not in UNCOVERED_OPERATIONS
        and not step.keys() & UNCOVERED_FIELDS
        and not has_asset_name
        and all(amount != "everything" for _, amount in step.get("to", ()))
        and all(map(is_covered, step.get("steps", ())))
    )
