"""The history: each operation with its call and its return, in the format of checker/model.go."""

import json
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, field
from pathlib import Path

Fields = dict[str, int]


@dataclass
class Operation:
    client: int
    object: str
    name: str
    route: str
    input: Fields = field(default_factory=dict)
    # None while the outcome is unknown.
    output: Fields | None = None
    call: int = field(default_factory=time.monotonic_ns)
    returned: int = 0
    # The attempts without an outcome, for a person who reads the history.
    failures: list[str] = field(default_factory=list)

    @property
    def is_read(self) -> bool:
        return self.name == "read"

    @property
    def is_conflict(self) -> bool:
        return self.output is not None and "conflict" in self.output

    @property
    def has_succeeded(self) -> bool:
        return self.output is not None and not self.is_conflict


class History:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.operations: list[Operation] = []
        # The greatest height of an acknowledged write, or of an answer to a read with `min_height`.
        self.height = 0

    def begin(self, operation: Operation) -> Operation:
        with self.lock:
            self.operations.append(operation)
        return operation

    def end(self, operation: Operation, output: Fields, height: int = 0) -> None:
        """The height is raised first, so that every operation that is called after this return knows it."""
        with self.lock:
            self.height = max(self.height, height)
            operation.returned = time.monotonic_ns()
            operation.output = output

    def select(self, is_wanted: Callable[[Operation], bool]) -> list[Operation]:
        with self.lock:
            return list(filter(is_wanted, self.operations))

    def count_failures(self) -> int:
        with self.lock:
            return sum(len(operation.failures) for operation in self.operations)


def save(path: Path, operations: Iterable[Operation]) -> None:
    with path.open("w") as file:
        for operation in operations:
            fields = asdict(operation)
            fields["return"] = fields.pop("returned")
            print(json.dumps(fields), file=file)
