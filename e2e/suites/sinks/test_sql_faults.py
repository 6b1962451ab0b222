"""The SQL sink writes each block once, whatever the data, and whatever happens to it or to the database."""

import json
import socket
import socketserver
import subprocess
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import date
from pathlib import Path
from select import select
from threading import Thread

import httpx
import pytest
from cairn_client import Client, Create, SigningKey, Transfer
from cairn_client.canonical import parse

from harness import Database, Federation, PgBouncer, Postgres, Process, cairn, ports, program
from sql_support import add_block, check, creation, flags, height, load, post

Spawn = Callable[..., Process]

# JSON texts, and whether jsonb lacks room for them.
VALUES = {
    r'"a\u0000b"': True,
    r'"a\\u0000b \ud83d\udc8e \uffff \n\\.\n"': False,
    "1e-400": False,
    "1e-401": True,
    "1.5e-16383": True,
    "0e-20000": True,
    "0e400": False,
    "0e99999999999999999999": True,
    "0." + "1" * 16383: False,
    "0." + "1" * 16384: True,
    "9" * 4000: False,
    "[-0.0,1E+308,{}]": False,
    "[" * 60 + "]" * 60: False,
    '"' + "".join(map(str, range(5000))) + '"': False,
    '"2026-02-30"': False,
    '"2024-02-29"': False,
}


@pytest.fixture(scope="module")
def federation(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Federation]:
    """A chain of its own, because each test loads all of it. It has enough transactions for COPY."""
    with Federation(tmp_path_factory.mktemp("faults") / "federation") as running, httpx.Client() as http:
        post(http, running.url, [creation({"number": it}) for it in range(500)])
        yield running


@pytest.fixture(scope="module")
def client(federation: Federation) -> Iterator[Client]:
    with federation.client() as connected:
        yield connected


def follows(sink: Process, database: Database, client: Client) -> None:
    last = add_block(client)
    sink.until(lambda: height(database) == last, f"block {last}")


def test_no_value_stops_the_sink(federation: Federation, database: Database) -> None:
    load(federation.url, database)
    for cast in ("as_text", "as_numeric", "as_date"):
        database.rows(f"CREATE INDEX ON cairn.assets (cairn.{cast}(data->'value'))")
    sent = [creation({"value": parse(it)}, {"value": parse(it)}) for it in VALUES]
    with httpx.Client() as http:
        ids = [it["id"] for it in post(http, federation.url, sent)]
    for schema in ("cairn", "copied"):
        load(federation.url, database, "--schema", schema)
        query = (
            f"SELECT lossy, original FROM {schema}.transactions WHERE id = ANY (%s) ORDER BY height, index"
        )
        assert database.rows(query, ids) == [
            (it, raw if it else None) for it, raw in zip(VALUES.values(), sent)
        ]
    check(federation.url, database, "--schema", "copied")
    values = [database.value("SELECT data->'value' FROM cairn.assets WHERE id = %s", it) for it in ids[:4]]
    assert values == ["a\ufffdb", json.loads(list(VALUES)[1]), 0, "1e-401"]
    days = database.rows("SELECT cairn.as_date(data->'value') FROM cairn.assets")
    assert set(days) == {(None,), (date(2024, 2, 29),)}


def test_two_sinks_and_a_check_share_pgbouncer(
    federation: Federation, client: Client, database: Database, pgbouncer: PgBouncer, spawn: Spawn
) -> None:
    pooled, key, other = pgbouncer.to(database), SigningKey.generate(), SigningKey.generate()
    sinks = [spawn("sink", "postgres", *flags(federation.url, pooled)) for _ in range(2)]
    asset = client.create(Create({"name": "points"}, to={key.public: 10**9}), key).asset
    follows(sinks[0], database, client)
    checking, paid = spawn("sink", "check", *flags(federation.url, pooled)), 0
    while checking.is_running() or paid < 10:
        client.transfer(Transfer(asset, to={other.public: 1}), key)
        paid += 1
    assert checking.wait() == 0, checking.log()
    for sink in sinks:
        follows(sink, database, client)
        assert sink.stop() == 0 and "SQLSTATE 23" not in sink.log()
    assert database.value("SELECT own FROM cairn.balances WHERE owner = %s", other.public) == paid
    check(federation.url, pooled)


def test_a_killed_first_load_ends_with_its_indexes(
    federation: Federation, database: Database, spawn: Spawn
) -> None:
    indexes = "SELECT indexname FROM pg_indexes WHERE schemaname = %s ORDER BY 1"
    load(federation.url, database, "--schema", "undisturbed")
    database.rows(
        "CREATE FUNCTION pause() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN "
        "PERFORM pg_advisory_xact_lock(1) WHERE current_query() ~ 'outputs_owner'; END $$;"
        "CREATE EVENT TRIGGER pause ON ddl_command_start EXECUTE FUNCTION pause()"
    )
    with database.connect() as holder:
        holder.execute("SELECT pg_advisory_lock(1)")
        sink = spawn("sink", "postgres", *flags(federation.url, database))
        sink.until(lambda: database.value("SELECT true FROM pg_locks WHERE objid = 1 AND NOT granted"))
        sink.kill()
    assert ("outputs_owner",) not in database.rows(indexes, "cairn")
    with database.connect(autocommit=False) as reader:
        reader.execute("SELECT FROM cairn.position, cairn.provenance, cairn.balances LIMIT 1")
        load(federation.url, database)
    assert database.rows(indexes, "cairn") == database.rows(indexes, "undisturbed")


def test_a_lost_answer_to_a_commit_writes_nothing_twice(
    federation: Federation, client: Client, database: Database, spawn: Spawn
) -> None:
    lost = []

    class Relay(socketserver.BaseRequestHandler):
        """Closes the connection in place of the answer to each COMMIT of blocks."""

        def handle(self) -> None:
            sent = b""
            with socket.create_connection(("127.0.0.1", database.port)) as server, suppress(OSError):
                while data := (source := select([server, self.request], [], [])[0][0]).recv(1 << 20):
                    if source is not server:
                        sent += data
                        server.sendall(data)
                    elif b"position SET" in sent and b"COMMIT\0" in data:
                        return lost.append(data)
                    else:
                        self.request.sendall(data)

    socketserver.ThreadingTCPServer.allow_reuse_address = True
    with socketserver.ThreadingTCPServer(("127.0.0.1", ports()), Relay) as relay:
        relay.daemon_threads = True
        Thread(target=relay.serve_forever, args=[0.01], daemon=True).start()
        sink = spawn(
            "sink", "postgres", *flags(federation.url, Database(relay.server_address[1], database.name))
        )
        for _ in range(3):
            follows(sink, database, client)
        sink.until(lambda: len(lost) >= 3)
        relay.shutdown()
    check(federation.url, database)


def test_a_running_sink_outlasts_a_restore_and_a_bad_index_and_ends_at_a_migration(
    federation: Federation, client: Client, database: Database, spawn: Spawn
) -> None:
    load(federation.url, database)
    dump = subprocess.check_output([program("pg_dump"), "--clean", database.url])
    sink = spawn("sink", "postgres", *flags(federation.url, database))
    follows(sink, database, client)
    last = height(database)
    restore = [program("psql"), "-X1", "-vON_ERROR_STOP=1", "-cLOCK cairn.position", "-f-", database.url]
    subprocess.check_output(restore, input=dump)
    sink.until(lambda: height(database) == last, "the lost block, on an idle chain")

    database.rows("CREATE INDEX by_price ON cairn.assets (((data->>'price')::numeric))")
    client.send(creation({"price": "cheap"}))
    sink.until(lambda: "may be the index by_price:" in sink.log())
    database.rows("DROP INDEX cairn.by_price")
    follows(sink, database, client)
    check(federation.url, database)

    database.rows("INSERT INTO cairn.migrations SELECT 'ledger', max(number) + 1 FROM cairn.migrations")
    last = add_block(client)
    assert sink.wait() == 10 and "a newer version" in sink.log()
    assert height(database) == last - 1


def test_a_restored_chain_stops_the_sink_until_it_rewinds(database: Database, tmp_path: Path) -> None:
    key, other = SigningKey.generate(), SigningKey.generate()
    with Federation(tmp_path / "federation") as federation:
        url = federation.url
        with federation.client() as client:
            asset = client.create(Create({"name": "points"}, to={key.public: 10}), key).asset
            client.transfer(Transfer(asset, to={other.public: 1}), key)
            cairn("backup", "create", "--to", tmp_path / "backup", "--admin", federation.admin_urls[0])
            for _ in range(3):
                lost = client.transfer(Transfer(asset, to={other.public: 2}), key)
        load(url, database)
        federation.restore(tmp_path / "backup")

        for command in (["postgres"], ["check", "--repair"]):
            ended = cairn("sink", *command, *flags(url, database), check=False)
            assert (
                ended.returncode == 1 and "restored to block 2" in ended.stderr and "--rewind" in ended.stderr
            )
        assert height(database) == lost.height
        load(url, database, "--rewind")
        balances = database.rows("SELECT owner, own FROM cairn.balances WHERE asset_id = %s", asset)
        assert dict(balances) == {key.public: 9, other.public: 1}
        assert database.rows("SELECT height FROM cairn.blocks WHERE recovery") == [(3,)]
        check(url, database)


def test_a_database_that_cannot_hold_every_text_is_refused(
    federation: Federation, postgres: Postgres
) -> None:
    database = postgres.database("ENCODING LATIN1 TEMPLATE template0")
    ended = cairn("sink", "postgres", *flags(federation.url, database), check=False)
    assert ended.returncode == 10 and "UTF8" in ended.stderr


def test_a_silent_server_is_passed_over(federation: Federation, database: Database) -> None:
    with socket.create_server(("127.0.0.1", port := ports())):
        both = f"postgresql://postgres@127.0.0.1:{port},127.0.0.1:{database.port}/{database.name}"
        line = ["sink", "postgres", "--once", "--no-resolve", "--url", federation.url]
        cairn(*line, "--database", f"{both}?connect_timeout=1")
    assert height(database) > 0
