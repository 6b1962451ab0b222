"""The logic is generators that yield these effects. Each client performs them in its way."""

from collections.abc import Callable, Generator
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

T = TypeVar("T")


@dataclass
class Request:
    """A GET, or with a body a POST. Gives a `Response`; a stream stays open for `Receive`."""

    url: str
    path: str
    timeout: float
    body: bytes | None = None
    is_stream: bool = False


class Binary(bytes):
    """A body that is no JSON."""


class Receive:
    """Gives the next bytes of the open stream, and none at its end."""


@dataclass
class Sleep:
    seconds: float


@dataclass
class Call:
    """Gives the result of a function that may block."""

    function: Callable[[], object]


@dataclass
class Invoke:
    """Gives the result of a caller's function, which with asyncio is awaited."""

    function: Callable[[], Any]


@dataclass
class Wait:
    """Waits until another call completes the future."""

    future: Future[None]


@dataclass
class Detach:
    """Starts a flow that outlives the call. `ended` is called once, with the error that has ended it, if any."""

    flow: "Flow[None]"
    ended: Callable[[BaseException | None], None]


@dataclass
class Emit(Generic[T]):
    """Passes an item to the caller of an iterator."""

    item: T


Effect = Request | Receive | Sleep | Call | Invoke | Wait | Detach
Flow = Generator[Effect, Any, T]
Items = Generator[Effect | Emit[T], Any, None]


def call(function: Callable[..., T], *arguments: object) -> Flow[T]:
    """An error of the function is raised in the flow, which may serve other callers too."""

    def attempt() -> Future[T]:
        outcome = Future[T]()
        try:
            outcome.set_result(function(*arguments))
        except Exception as error:  # noqa: BLE001
            outcome.set_exception(error)
        return outcome

    done: Future[T] = yield Call(attempt)
    return done.result()
