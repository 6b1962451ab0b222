"""Waits for a condition of a server."""

import time
from collections.abc import Callable
from contextlib import suppress

PATIENCE_S = 300


def until(what: str, is_done: Callable[[], object]) -> None:
    """A server that cannot be reached is asked again."""
    end = time.monotonic() + PATIENCE_S
    while time.monotonic() < end:
        with suppress(OSError):
            if is_done():
                return
        time.sleep(0.2)
    raise TimeoutError(f"waited in vain until {what}")
