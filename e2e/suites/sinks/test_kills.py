"""Kills every kind of process at random under load, for KILL_SECONDS. KILL_SEED repeats the order of the kills."""

import os
import random
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from cairn_client import CairnError, Client, Create, Outbox, SigningKey

from comparison import Ledger
from harness import Database, Federation, Postgres, Process, cairn, eventually

SECONDS = float(os.environ.get("KILL_SECONDS", "60"))
SEED = int(os.environ.get("KILL_SEED") or random.randrange(2**32))
SHOP = """
CREATE TABLE orders (key text COLLATE "C", lane text, number int, amount int, transaction_id text, state text);
CREATE INDEX ON orders (key);
CREATE INDEX ON orders (lane, number);
CREATE PROCEDURE confirm() LANGUAGE sql AS $$
    UPDATE orders SET state = CASE orders.state WHEN 'pending' THEN it.state ELSE 'acknowledged twice' END
    FROM cairn.acknowledge() it WHERE orders.key = it.key
$$
"""
# Both shops serve the lanes that end in 0, with the same keys.
LANES = [
    [f"{mode}{at}" for mode, ats in (("outbox", (0, n)), ("prepared", (0, n, n + 2, n + 4))) for at in ats]
    for n in (1, 2)
]
# The planted bug: the clock decides an expiry, instead of a block.
VERDICT_BY_CLOCK = """
CREATE OR REPLACE FUNCTION cairn.verdict(body_hash text, until_ms bigint) RETURNS text LANGUAGE sql AS $$
    SELECT CASE WHEN EXISTS (SELECT FROM cairn.transactions t WHERE t.body_hash = $1) THEN 'committed'
        WHEN cairn.outbox_clock() >= $2 THEN 'failed' END
$$
"""


def test_nothing_happens_on_one_side_alone_whichever_process_dies(
    tmp_path: Path, spawn: Callable[..., Process]
) -> None:
    print(f"KILL_SEED={SEED}")
    with (
        Postgres() as postgres,
        Federation(tmp_path / "four", 4) as federation,
        federation.client() as client,
    ):
        database, shop, customer = postgres.database(), SigningKey.generate(), SigningKey.generate()
        flags = ["--url", federation.url, "--genesis", federation.genesis, "--database", database.url]
        sink, resolver = spawn("sink", "postgres", *flags), spawn("sink", "resolve", *flags)
        client.declare_class({"name": "closed"}, customer)
        asset = client.create(Create(to=[(shop.public, 10**9)] * 64), shop).asset
        sink.until(lambda: database.value("SELECT height FROM cairn.position, cairn.outbox_settings"))
        database.rows(SHOP)
        shop.write(tmp_path / "key")
        line = [Path(__file__).with_name("shop.py"), federation.url, database.url, tmp_path / "key", asset]
        shops = [spawn(*line, *it, program=sys.executable, env={"CUSTOMER": customer.public}) for it in LANES]

        victims: dict[str, Process | Postgres] = {"sink": sink, "resolver": resolver, "postgres": postgres}
        victims |= {f"shop-{at}": it for at, it in enumerate(shops)}
        victims |= {f"validator-{at}": it for at, it in enumerate(federation.validators)}
        print("kills:", kill_at_random(victims, lambda: outcomes(database, shops)), outcomes(database, shops))
        for it in shops:
            it.kill()
        federation.wait_ready()
        settle(database, client)
        # A transient error must not free the outputs of an entry.
        assert not database.rows("SELECT key FROM cairn.outbox WHERE refusal = 'NOT_CURRENT'")
        ledger = Ledger(federation.urls[0])
        assert ledger.differences(database) == {}
        print("equal rows:", {name: len(rows) for name, rows in ledger.rows.items()})
        cairn("sink", "check", *flags)

        database.rows(VERDICT_BY_CLOCK)
        sink.kill()
        eventually(lambda: commits_in_the_ledger(database, client, shop))
        sink.start()
        settle(database, client)
        assert set(ledger.differences(database)) == {
            "orders: only in the ledger",
            "outbox: only in the ledger",
        }
        assert "only in the ledger" in cairn("sink", "check", *flags, check=False).stdout


def kill_at_random(
    victims: dict[str, Process | Postgres], counts: Callable[[], dict[str, int]]
) -> Counter[str]:
    """Each round kills every process once, and up to three at the same time.

    On a busy machine the kills wait for the load, and go on until each outcome has occurred.
    """

    def await_commits() -> None:
        before = {name: it for name, it in counts().items() if name.endswith("committed")}
        eventually(lambda: all(counts()[name] > it for name, it in before.items()), "commits of both modes")

    chance, kills, end = random.Random(SEED), Counter[str](), time.monotonic() + SECONDS
    turns: list[str] = []
    while time.monotonic() < end or len(kills) < len(victims) or not all(counts().values()):
        assert time.monotonic() < end + 300, f"an outcome does not occur: {counts()}"
        turns = turns or chance.sample(sorted(victims), len(victims))
        count = chance.choice([1, 1, 2, 3])
        names, turns = turns[:count], turns[count:]
        # The other kills hit the recovery from the last one.
        if chance.random() < 0.7:
            await_commits()
        time.sleep(chance.uniform(0, 1.5))
        for name in names:
            it = victims[name]
            process = it.process if isinstance(it, Postgres) else it
            assert process.is_running(), f"{name} has ended by itself: {process.log()[-4000:]}"
            it.kill()
        time.sleep(chance.uniform(0, 1))
        for name in names:
            victims[name].start()
        kills.update(names)
    return kills


def outcomes(database: Database, shops: list[Process]) -> dict[str, int]:
    count = "SELECT count(*) FROM orders WHERE starts_with(lane, %s) AND state = %s"
    kinds = ["outbox committed", "outbox failed", "prepared committed"]
    logs = "".join(it.log() for it in shops)
    return {it: database.value(count, *it.split()) for it in kinds} | {
        "prepared rolled back": logs.count("neither side is committed"),
        "repeated": logs.count("repeated"),
    }


def settle(database: Database, client: Client) -> None:
    def is_settled() -> bool:
        database.rows("CALL confirm()")
        return not database.rows(
            "SELECT FROM pg_prepared_xacts UNION ALL SELECT FROM cairn.outbox WHERE NOT acknowledged"
        )

    eventually(is_settled, "the resolver")
    height = client.current_height()
    eventually(lambda: database.value("SELECT height >= %s FROM cairn.position", height), "the sink")
    eventually(is_settled, "the resolver")


def commits_in_the_ledger(database: Database, client: Client, shop: SigningKey) -> bool:
    until, ids = int(time.time() * 1000) + 1000, []
    key = f"planted-{until}"
    with database.connect() as db, suppress(CairnError):
        insert = "INSERT INTO orders VALUES (%s, 'planted', 0, 1, %s, 'committed') RETURNING transaction_id"
        write = Create(metadata={"order": key}, idempotency_key=key, until=until)
        Outbox(client, shop).commit_both(db, write, lambda it: ids.extend(*db.execute(insert, [key, it.id])))
    with suppress(CairnError):
        return any(client.transaction(it) for it in ids)
    return False
