"""Lets concurrent calls share requests, with threads and with asyncio.

The first caller in a queue leads a round: it takes the jobs that wait, and works for all of them. A round for the
leader alone runs in its call. Any other runs in the background, so that cancelling one call ends no other.
"""

from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Hashable, Iterator
from concurrent.futures import Future, InvalidStateError
from contextlib import contextmanager, suppress
from copy import copy
from dataclasses import dataclass
from functools import partial
from threading import Lock
from typing import Any, Generic, TypeVar

from .effects import Detach, Flow, T, Wait


@dataclass(eq=False, kw_only=True)
class Job:
    """The part of one call that a round does. An `outcome` that is an exception is raised in the call."""

    outcome: Any = None
    is_done: bool = False
    is_withdrawn: bool = False
    wakeup: Future[None] | None = None

    def after_crash(self, error: BaseException) -> BaseException | None:
        """The outcome if its round ends with an error. With `None` the job waits for another round."""
        return error if isinstance(error, Exception) else None


J = TypeVar("J", bound=Job)
V = TypeVar("V")


class Queue(Generic[J]):
    """Runs up to `places` rounds at once. Jobs that a round leaves unfinished return to the front."""

    def __init__(self, places: int = 1) -> None:
        self._places = self._free = places
        self._waiting: deque[J] = deque()
        self._lock = Lock()

    def __len__(self) -> int:
        return len(self._waiting)

    @property
    def rounds(self) -> int:
        """How many have begun, and not ended."""
        return self._places - self._free

    def run(
        self,
        job: J,
        work: Callable[[list[J]], Flow[None]],
        count: Callable[[list[J]], int] = len,
        pause: Callable[[], Flow[None]] | None = None,
    ) -> Flow[Any]:
        """The outcome of a job. A round begins after `pause`, and takes the first `count` of the waiting jobs."""
        with self._lock:
            self._waiting.append(job)
        try:
            while (yield from self._until_leader(job)):
                try:
                    if pause:
                        yield from pause()
                    jobs = self._take(count)
                    if len(jobs) == 1:
                        yield from work(jobs)
                except BaseException:
                    self._end_round([], None)
                    raise
                if len(jobs) == 1:
                    self._end_round(jobs, None)
                else:
                    yield Detach(work(jobs), partial(self._end_round, jobs))
        finally:
            self._withdraw(job)
        if isinstance(job.outcome, BaseException):
            raise job.outcome
        return job.outcome

    def finish(self, job: J, outcome: object) -> None:
        """Give a caller its outcome, while the round may go on."""
        with self._lock:
            job.outcome, job.is_done = outcome, True
            _wake(job)

    def _until_leader(self, job: J) -> Flow[bool]:
        while True:
            with self._lock:
                if job.is_done:
                    return False
                if self._free and self._waiting and self._waiting[0] is job:
                    self._free -= 1
                    return True
                job.wakeup = wakeup = Future[None]()
            yield Wait(wakeup)

    def _take(self, count: Callable[[list[J]], int]) -> list[J]:
        with self._lock:
            jobs = [self._waiting.popleft() for _ in range(count(list(self._waiting)))]
            self._wake_first()
        return jobs

    def _end_round(self, jobs: list[J], error: BaseException | None) -> None:
        for job in jobs:
            if error and not job.is_done and (outcome := job.after_crash(error)):
                self.finish(job, _copied(outcome))
        with self._lock:
            self._waiting.extendleft(it for it in reversed(jobs) if not (it.is_done or it.is_withdrawn))
            self._free += 1
            self._wake_first()

    def _withdraw(self, job: J) -> None:
        with self._lock:
            job.is_withdrawn = True
            if not job.is_done and job in self._waiting:
                self._waiting.remove(job)
                self._wake_first()

    def _wake_first(self) -> None:
        if self._free and self._waiting:
            _wake(self._waiting[0])


class Registry(Generic[V]):
    """One value for each key. Of the values that no call uses, it keeps the last `idle_max`."""

    def __init__(self, idle_max: int) -> None:
        self._idle_max = idle_max
        self._used: dict[Hashable, V] = {}
        self._users: Counter[Hashable] = Counter()
        self._idle: OrderedDict[Hashable, V] = OrderedDict()
        self._lock = Lock()

    def get(self, key: Hashable) -> V | None:
        with self._lock:
            return self._used.get(key, self._idle.get(key))

    @contextmanager
    def using(self, key: Hashable, make: Callable[[], V]) -> Iterator[V]:
        with self._lock:
            if key not in self._used:
                self._used[key] = self._idle.pop(key) if key in self._idle else make()
            value = self._used[key]
            self._users[key] += 1
        try:
            yield value
        finally:
            self._release(key)

    def _release(self, key: Hashable) -> None:
        with self._lock:
            self._users[key] -= 1
            if not self._users[key]:
                del self._users[key]
                self._idle[key] = self._used.pop(key)
                if len(self._idle) > self._idle_max:
                    self._idle.popitem(last=False)


class SharedReads:
    """Equal reads that wait together are made once. No call gets the result of a read that began before it."""

    def __init__(self) -> None:
        self._queues = Registry[Queue[Job]](idle_max=0)

    def run(self, key: Hashable, read: Callable[[], Flow[T]]) -> Flow[T]:
        with self._queues.using(key, Queue) as queue:

            def work(jobs: list[Job]) -> Flow[None]:
                found = yield from read()
                for job in jobs:
                    queue.finish(job, found)

            result: T = yield from queue.run(Job(), work)
            return result


def _wake(job: Job) -> None:
    # A cancelled call has cancelled its future.
    with suppress(InvalidStateError):
        if job.wakeup:
            job.wakeup.set_result(None)


def _copied(error: BaseException) -> BaseException:
    try:
        twin = copy(error)
    except TypeError:
        # The constructor of a foreign error may take other arguments than it keeps.
        return error
    twin.__cause__ = error.__cause__
    return twin.with_traceback(error.__traceback__)
