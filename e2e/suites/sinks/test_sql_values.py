"""Times and addresses in SQL, by the vectors that all clients share."""

import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

import psycopg
import pytest
from cairn_client import Client, Create, Escrow, SigningKey, Transfer

from harness import ROOT, Database, Federation, Postgres
from sql_support import check, load

TIMES, ADDRESSES = (
    json.loads((ROOT / f"clients/{it}-vectors.json").read_text()) for it in ("time", "address")
)
Session = psycopg.Connection[Any]


@pytest.fixture(scope="module")
def loaded(postgres: Postgres, federation: Federation) -> Database:
    load(federation.url, made := postgres.database(), "--merge-into", "merged")
    return made


@pytest.fixture
def session(loaded: Database) -> Iterator[Session]:
    with loaded.connect() as connection:
        connection.execute("SET TIME ZONE 'UTC'")
        yield connection


def assert_ends_at(session: Session, text: str, last_ms: int) -> None:
    """A block of that millisecond counts, and one of the next does not."""
    session.execute("DELETE FROM cairn.blocks")
    block = "INSERT INTO cairn.blocks VALUES (%s, '', to_timestamp(%s)::timestamptz(3), '', 0, 0, false)"
    session.cursor().executemany(block, [(1, last_ms / 1000), (2, (last_ms + 1) / 1000)])
    assert list(session.execute("SELECT cairn.height_at(%s)", [text])) == [(int(last_ms > 0),)], text


def test_times_agree_with_the_vectors(session: Session) -> None:
    bounds = ", ".join(f"greatest(floor(extract(epoch FROM {it}(r)) * 1000), 0)" for it in ("lower", "upper"))
    for case in TIMES["times"] + TIMES["times_without_zone"]:
        has_zone = re.search(r"\[|:.*[-+Zz]", case["text"])
        session.execute(f"SET TIME ZONE '{'Pacific/Auckland' if has_zone else 'UTC'}'")
        assert_ends_at(session, case["text"], case["last_ms"])
        read = session.execute(f"SELECT {bounds} FROM cairn.time_range(%s) r", [case["text"]])
        assert list(read) == [(case["first_ms"], case["last_ms"])], case


def test_a_text_without_one_meaning_is_refused(session: Session) -> None:
    for text in [
        "2026-12-28[UTC+3]",
        "2026-12-28 PST",
        "28 Dec 2026 -05",
        *(it["text"] for it in TIMES["invalid_times"]),
    ]:
        if text not in ("yesterday", "2026-12-26T11:08 CET") and not text.isdigit():
            pytest.raises(psycopg.DataError, session.execute, "SELECT cairn.height_at(%s)", [text])
        pytest.raises(psycopg.DataError, session.execute, "SELECT merged.time_range(%s)", [text])


def test_a_time_that_postgresql_would_guess_is_refused(session: Session) -> None:
    for text in ("01/02/2026 18:00", "2026-12-31 18:00 UTC+1", "2026-10-25 02:30 Europe/Paris"):
        pytest.raises(psycopg.DataError, session.execute, "SELECT cairn.height_at(%s)", [text])
    assert list(session.execute("SELECT cairn.height_at('2999-10-25 12:30 Europe/Paris')")) == [(2,)]


def test_a_day_ends_in_its_zone_or_in_that_of_the_session(session: Session) -> None:
    session.execute("SET TIME ZONE 'America/Havana'")
    for text, following in {
        "2023-11-04": "2023-11-05T00:00-04:00",
        "2026-1-31": "2026-02-01T00:00-05:00",
        "31 Jan 2026": "2026-02-01T00:00-05:00",
        "January 31, 2026": "2026-02-01T00:00-05:00",
        "2026-12-31 8:59:59.999 CET": "2026-12-31T09:00+01:00",
        "2026-12-28 UTC": "2026-12-29T00:00Z",
        "2026-12-28 +01": "2026-12-29T00:00+01:00",
        "2026-12-28 Asia/Tokyo": "2026-12-29T00:00+09:00",
        "2026-07-01[CET]": "2026-07-02T00:00+02:00",
    }.items():
        assert_ends_at(session, text, int(datetime.fromisoformat(following).timestamp()) * 1000 - 1)
    query = "SELECT cairn.height_at('yesterday') = cairn.height_at(current_date - 1), cairn.height_at(date 'infinity')"
    assert list(session.execute(query)) == [(True, 2)]


def test_addresses_agree_with_the_vectors(session: Session) -> None:
    for case in ADDRESSES["valid"]:
        for text in (case["key"], case["address"], case["address"].upper()):
            forms = session.execute("SELECT cairn.key_of(%s), merged.address_of(%s)", [text, text])
            assert list(forms) == [(case["key"], case["address"])]
    for key in ("1" * 32, "1" * 31 + "2", "1" + "3" * 43):
        assert list(session.execute("SELECT cairn.key_of(cairn.address_of(%s))", [key])) == [(key,)]
    for text in ["", "bob", "z" * 44, "1" * 33, *(it["address"] for it in ADDRESSES["invalid"])]:
        pytest.raises(
            psycopg.errors.InvalidParameterValue, session.execute, "SELECT cairn.key_of(%s)", [text]
        )


def test_the_latest_deadline_is_readable_in_every_zone(
    federation: Federation, client: Client, database: Database
) -> None:
    key, last = SigningKey.generate(), datetime(9999, 12, 31, 23, 59, 59, 1000, UTC)
    until = round(last.timestamp() * 1000)
    asset = client.create(Create(until=until), key).asset
    client.transfer(Transfer(asset, escrow=Escrow(SigningKey.generate().public, 1, until)), key)
    load(federation.url, database)
    with database.connect() as session:
        for zone in ("Europe/Berlin", "Pacific/Kiritimati", "America/Los_Angeles", "UTC"):
            session.execute(f"SET TIME ZONE '{zone}'")
            for relation in ("escrows", "outputs", "transactions"):
                assert list(session.execute(f"SELECT * FROM cairn.{relation} WHERE asset_id = %s", [asset]))
        assert list(session.execute("SELECT until FROM cairn.escrows WHERE asset_id = %s", [asset])) == [
            (last,)
        ]
    check(federation.url, database)
