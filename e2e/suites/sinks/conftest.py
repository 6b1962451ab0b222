"""The servers that all tests share, and a database and processes for each test."""

# The linter has no pytest, and so no types of its decorators.
# mypy: allow-untyped-decorators

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import psycopg
import pytest
from cairn_client import Client

from events import Issuer
from harness import CAIRN, Database, Federation, PgBouncer, Postgres, Process


@pytest.fixture(scope="session")
def postgres() -> Iterator[Postgres]:
    with Postgres() as server:
        yield server


@pytest.fixture(scope="session")
def pgbouncer(postgres: Postgres) -> Iterator[PgBouncer]:
    with PgBouncer(postgres) as server:
        yield server


@pytest.fixture
def database(postgres: Postgres) -> Iterator[Database]:
    """It is dropped at once, because files that have reached the disk take long to delete."""
    yield (made := postgres.database())
    # A prepared transaction keeps it.
    with suppress(psycopg.errors.ObjectInUse):
        postgres.admin.rows(f"DROP DATABASE IF EXISTS {made.name} (FORCE)")


@pytest.fixture(scope="session")
def federation(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Federation]:
    """One validator, whose chain also has the transactions of other tests."""
    with Federation(tmp_path_factory.mktemp("shared") / "federation") as running:
        yield running


@pytest.fixture(scope="session")
def client(federation: Federation) -> Iterator[Client]:
    with federation.client() as connected:
        yield connected


@pytest.fixture
def spawn(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., Process]]:
    """Starts the command, or `program`, until the test ends. A failed test shows the logs."""
    started: list[Process] = []

    def start(*arguments: object, program: str = CAIRN, **options: Any) -> Process:
        started.append(Process(tmp_path_factory.mktemp("process") / "log", program, *arguments, **options))
        return started[-1]

    yield start
    for it in started:
        it.kill()
        print(*it.line, "\n", it.log()[-4000:])


@pytest.fixture
def issuer(client: Client, federation: Federation) -> Issuer:
    return Issuer(client, federation.url)
