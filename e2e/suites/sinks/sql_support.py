"""What the tests and the measurement of the SQL sink share."""

import secrets
from collections.abc import Iterable
from typing import Any

import httpx
from cairn_client import Client, Prepared, SigningKey
from cairn_client.transaction import Share

from harness import Database, cairn


def flags(url: str, database: Database) -> list[str]:
    return ["--url", url, "--database", database.url]


def load(url: str, database: Database, *more: object) -> None:
    cairn("sink", "postgres", "--once", *flags(url, database), *more)


def check(url: str, database: Database, *more: object) -> None:
    assert "agree with the ledger" in cairn("sink", "check", *flags(url, database), *more).stdout


def height(database: Database) -> int:
    return int(database.value("SELECT height FROM cairn.position") or 0)


def contents(database: Database) -> dict[str, list[str]]:
    query = "SELECT tablename FROM pg_tables WHERE schemaname = 'cairn' AND tablename !~ 'migrations|outbox'"
    with database.connect() as connection:
        tables = connection.execute(query).fetchall()
        return {it: sorted(connection.execute(f"SELECT t::text FROM cairn.{it} t")) for (it,) in tables}


def creation(data: dict[str, Any], metadata: dict[str, Any] | None = None) -> bytes:
    key = SigningKey.generate()
    return Prepared.create(data, metadata, [Share(key.public, 1)], [key.public]).sign(key).signed()


def add_block(client: Client) -> int:
    return client.send(creation({"nonce": secrets.token_hex()})).height


def post(http: httpx.Client, url: str, transactions: Iterable[bytes]) -> list[dict[str, Any]]:
    """The outcome of each transaction of one request."""
    answer = http.post(
        f"{url}/api/v2/transactions?wait=committed",
        content=b"\n".join(transactions),
        headers={"content-type": "application/x-ndjson"},
        timeout=120,
    )
    assert answer.is_success, answer.text
    return list(answer.json())


def assert_accounts_equal_the_api(
    client: Client, database: Database, at: int | None = None, schema: str = "cairn"
) -> None:
    """Compare balances, holders and supply of every key and asset that the tables have, now or at a height."""
    suffix, query = ("", {}) if at is None else (f"_at({at})", {"as_of": at})
    owners = [it for (it,) in database.rows(f"SELECT DISTINCT unnest(owners) FROM {schema}.outputs")]
    assets = [
        it for (it,) in database.rows(f"SELECT id FROM {schema}.assets WHERE height <= {at or 'height'}")
    ]
    assert owners and assets
    assert sorted(database.rows(f"SELECT * FROM {schema}.balances{suffix}")) == sorted(
        (owner, it["asset_id"], it["own"], it["joint"], it["escrow_in"], it["escrow_out"])
        for owner in owners
        for it in client.balances(owner, **query)
    )
    columns = "asset_id, owners, signatures, coalesce(escrow_receiver, ''), amount"
    assert sorted(database.rows(f"SELECT {columns} FROM {schema}.holders{suffix}")) == sorted(
        (asset, it["public_keys"], it["signatures"], it.get("escrow_receiver") or "", it["amount"])
        for asset in assets
        for it in client.holders(asset, **query)
    )
    supplies = (client.supply(asset, **query) for asset in assets)
    assert sorted(database.rows(f"SELECT * FROM {schema}.supply{suffix}")) == sorted(
        (asset, it["issued"], it["retired"], it["circulating"], it["moved_out"], it["moved_in"])
        for asset, it in zip(assets, supplies)
    )
