"""A cache with a bound, which threads can share."""

import math
import time
from collections import OrderedDict
from collections.abc import Hashable
from threading import RLock
from typing import Generic, TypeVar

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")


class Recent(Generic[K, V]):
    """The last `count_max` values, each for `age_max` seconds."""

    def __init__(self, count_max: int, age_max: float = math.inf) -> None:
        self._count_max, self._age_max = count_max, age_max
        self._entries: OrderedDict[K, tuple[V, float]] = OrderedDict()
        self.lock = RLock()

    def __contains__(self, key: K) -> bool:
        return self.get(key) is not None

    def get(self, key: K) -> V | None:
        entry = self._entries.get(key)
        return entry[0] if entry and time.monotonic() < entry[1] else None

    def clear(self) -> None:
        with self.lock:
            self._entries.clear()

    def put(self, key: K, value: V) -> None:
        with self.lock:
            self._entries[key] = value, time.monotonic() + self._age_max
            self._entries.move_to_end(key)
            if len(self._entries) > self._count_max:
                self._entries.popitem(last=False)
