"""What the applications have in common that play a story, and assert its results."""

import argparse
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import psycopg
from cairn_client import CairnError, Client, Trust


def start(text: str | None) -> tuple[Client, Trust, str | None]:
    """Read the flags: a node, whose signatures count, and the URL of the ledger's copy in PostgreSQL."""
    parser = argparse.ArgumentParser(description=text)
    url = os.environ.get("CAIRN_URL", "http://127.0.0.1:9984")
    parser.add_argument("--url", default=url, help="a node of the ledger")
    parser.add_argument("--genesis", required=True, help="from the ledger's members")
    parser.add_argument(
        "--database",
        default=os.environ.get("CAIRN_DATABASE"),
        help="that of cairn sink postgres; without it the steps in SQL are left out",
    )
    chosen = parser.parse_args()
    return Client(chosen.url), Trust.read(chosen.genesis), chosen.database


@contextmanager
def refused(code: str) -> Iterator[None]:
    """Assert that the ledger refuses what is tried within, for this cause."""
    try:
        yield
    except CairnError as error:
        if error.code != code:
            raise
        print(f"   refused: {error}")
    else:
        raise AssertionError(f"this should have been refused as {code}")


def wait_until(is_done: Callable[[], object], what: str) -> None:
    """Wait for something that follows a block, such as an erasure at every validator."""
    end = time.monotonic() + 120
    while not is_done():
        if time.monotonic() > end:
            raise TimeoutError(f"{what} has not happened in two minutes")
        time.sleep(0.1)


def sql(database: str, height: int, query: str, *values: object) -> list[Any]:
    """Run a query as soon as the tables have the block at this height."""
    with psycopg.connect(database, autocommit=True) as connection:
        has_block = "SELECT FROM cairn.position WHERE height >= %s"
        wait_until(lambda: connection.execute(has_block, [height]).rowcount, "the copy")
        return list(connection.execute(query, values))
