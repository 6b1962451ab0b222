"""Builds a write again when another transaction has come first."""

import random
from collections.abc import Callable, Collection

from .effects import Flow, Sleep, T
from .errors import Rejected, Transient
from .sending import CONFLICTS

_ATTEMPTS_MAX = 50


def until_first(attempt: Callable[[], Flow[T]], codes: Collection[str] = CONFLICTS) -> Flow[T]:
    """Only a rejection is repeated. After an unknown outcome, both attempts could be committed."""
    for count in range(1, _ATTEMPTS_MAX + 1):
        try:
            return (yield from attempt())
        except Rejected as error:
            if error.code not in codes:
                raise
            cause = error
        yield Sleep(random.uniform(0, 0.02 * count))
    message = f"other transactions came first in each of {_ATTEMPTS_MAX} attempts, the last time so: {cause}"
    raise Transient(message, "CONTENDED") from cause
