"""The outbox and two-phase commits, as an application and an operator use them."""

import asyncio
import json
import re
import subprocess
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

import httpx
import psycopg
import pytest
from cairn_client import (
    AsyncClient,
    AsyncOutbox,
    CairnError,
    Client,
    Create,
    Entry,
    Outbox,
    PaymentError,
    Presigned,
    ReaderKeys,
    SigningKey,
    Threshold,
    Transfer,
    Trust,
)
from psycopg.rows import dict_row

from harness import (
    CAIRN,
    ROOT,
    Database,
    Federation,
    PgBouncer,
    Postgres,
    Process,
    cairn,
    eventually,
    ports,
    program,
)

Spawn = Callable[..., Process]
BOB = SigningKey.generate()


def in_ms(milliseconds: int) -> int:
    return int(time.time() * 1000) + milliseconds


def flags(federation: Federation, database: Database) -> list[object]:
    return ["--url", federation.url, "--genesis", federation.genesis, "--database", database.url]


def installed(sink: Process, database: Database) -> None:
    sink.until(lambda: database.value("SELECT resolvers FROM cairn.position, cairn.outbox_settings"))
    database.rows("CREATE TABLE IF NOT EXISTS work (key text); GRANT ALL ON work TO PUBLIC")


@contextmanager
def raises(code: str) -> Iterator[None]:
    with pytest.raises(CairnError) as raised:
        yield
    assert raised.value.code == code, raised.value


def in_time(call: Callable[[int], Any]) -> Any:
    """Passes a near deadline, and a later one if a busy machine was too slow for that."""
    for milliseconds in (400, 2000):
        try:
            return call(in_ms(milliseconds))
        except CairnError as error:
            if error.code not in ("DEADLINE_PASSED", "EXPIRED"):
                raise
    return call(in_ms(20_000))


@contextmanager
def liar(federation: Federation, report: Callable[[Any], object]) -> Iterator[str]:
    """The URL of a validator that serves reads, and answers each write with `report(body)` alone."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            with suppress(httpx.HTTPError, OSError):
                real = upstream.get(self.path)
                self.answer(real.status_code, real.content)

        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            self.answer(200, json.dumps(report(body)).encode())

        def answer(self, status: int, body: bytes) -> None:
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(body)

    upstream = httpx.Client(base_url=federation.url.split(",")[0], timeout=None)
    with upstream, ThreadingHTTPServer(("127.0.0.1", ports()), Handler) as server:
        Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class Shop:
    """An account with one output of 100, whose work is a row in a table without constraints."""

    def __init__(self, client: Client, database: Database) -> None:
        self.client, self.database, self.key = client, database, SigningKey.generate()
        self.asset = client.create(Create(to={self.key.public: 100}), self.key).asset
        self.outbox = Outbox(client, self.key)

    def payment(self, amount: int, **fields: Any) -> Transfer:
        return Transfer(self.asset, to={BOB.public: amount}, idempotency_key=uuid.uuid4().hex, **fields)

    def add(self, write: Create | Transfer | Presigned) -> Entry:
        with self.database.connect(autocommit=False) as db:
            if (entry := self.outbox.add(db, write)).is_new:
                db.execute("INSERT INTO work VALUES (%s)", [entry.key])
        return entry

    def commit_both(self, write: Create | Transfer | Presigned) -> Entry:
        with self.database.connect() as db:
            return self.outbox.commit_both(
                db, write, lambda it: db.execute("INSERT INTO work VALUES (%s)", [it.key])
            )

    def outcome(self, key: str) -> str:
        query = (
            "SELECT concat_ws(' ', state, refusal) FROM cairn.outbox WHERE key = %s AND state <> 'pending'"
        )
        return eventually(lambda: self.database.value(query, key), key)

    def work(self, key: str | None) -> int:
        return self.database.value("SELECT count(*) FROM work WHERE key = %s", key)

    def paid(self) -> int:
        self.client.current_height()
        return self.client.balance(BOB.public, self.asset)


@pytest.fixture(scope="module")
def followed(
    postgres: Postgres, federation: Federation, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Database]:
    """A database with a sink whose role is no superuser."""
    postgres.admin.rows("CREATE ROLE outbox_sink LOGIN")
    database = postgres.database("OWNER outbox_sink").as_role("outbox_sink")
    log = tmp_path_factory.mktemp("outbox") / "log"
    with Process(log, CAIRN, "sink", "postgres", *flags(federation, database)) as sink:
        installed(sink, database)
        yield database


@pytest.fixture
def shop(client: Client, followed: Database) -> Shop:
    return Shop(client, followed)


def test_the_guide_works(federation: Federation, followed: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CAIRN_URL", federation.url)
    monkeypatch.setenv("CAIRN_DATABASE", followed.url)
    names: dict[str, Any] = {}
    guide = (ROOT / "docs/guides/both-or-neither.md").read_text()
    for language, code in re.findall(r"```(python|sql)\n(.*?)```", guide, re.DOTALL):
        if language == "sql":
            followed.rows(code)
        else:
            exec(code, names)  # noqa: S102
        eventually(
            lambda: not followed.rows("SELECT FROM cairn.outbox WHERE state = 'pending' AND key ^@ 'order'")
        )
    assert followed.rows("SELECT * FROM orders ORDER BY key") == [
        (f"order-{n}", "committed") for n in (17, 18, 19)
    ]
    assert names["client"].balance(names["bob"], names["points"]) == 55
    assert followed.rows("SELECT * FROM cairn.acknowledge('order-')") == []
    names["db"].close()


def test_workers_pay_each_order_once_through_pgbouncer_and_two_resolvers(
    client: Client, federation: Federation, database: Database, pgbouncer: PgBouncer, spawn: Spawn
) -> None:
    pooled = pgbouncer.to(database)
    spawn("sink", "resolve", *flags(federation, pooled))
    installed(spawn("sink", "postgres", *flags(federation, pooled)), pooled)
    shop = Shop(client, pooled)
    orders = [(shop.add if at % 5 else shop.commit_both, shop.payment(5)) for at in range(20)]
    with ThreadPoolExecutor(10) as pool:
        calls = [pool.submit(*it) for it in orders for _ in range(2)]
    new = [it.result().key for it in calls if it.result().is_new]
    assert [(shop.outcome(it), shop.work(it)) for it in new] == [("committed", 1)] * 20
    assert shop.paid() == 100


def test_payments_of_one_transaction_spend_each_others_change(shop: Shop) -> None:
    with psycopg.connect(shop.database.url, row_factory=dict_row) as db:
        shop.outbox.add(db, shop.payment(99))
        db.rollback()
        odd = {"text": "\0 \\u0000 ' %s é", "small": 5e-05}
        entries = [shop.outbox.add(db, shop.payment(30, metadata=odd)) for _ in range(3)]
        with raises("INSUFFICIENT"):
            shop.outbox.add(db, shop.payment(11))
        for code, value in (("KEY_NAME", [{"$cairn.x": 1}]), ("TX_TOO_LARGE", "x" * 70_000)):
            with raises(code):
                shop.outbox.add(db, shop.payment(1, metadata={"value": value}))
    assert [shop.outcome(it.key) for it in entries] == ["committed"] * 3
    assert (shop.paid(), shop.client.transaction(entries[0].id).metadata) == (90, odd)


def test_the_key_of_a_sealed_payment_gets_no_entry(shop: Shop, tmp_path: Path) -> None:
    shop.client.publish_reader_key(ReaderKeys.add_to(tmp_path / "reader"), shop.key)
    plain = shop.payment(5)
    sealed = replace(plain, metadata={"for": plain.idempotency_key}, seal={"for": [shop.key.public]})
    shop.client.transfer(sealed, shop.key)
    with raises("IDEMPOTENCY_KEY_USED"):
        shop.add(plain)


def test_an_entry_conceals_a_key_that_it_seals(shop: Shop, tmp_path: Path) -> None:
    shop.client.publish_reader_key(ReaderKeys.add_to(tmp_path / "reader"), shop.key)
    plain = shop.payment(5)
    sealed = replace(plain, metadata={"for": plain.idempotency_key}, seal={"for": [shop.key.public]})
    entry = shop.commit_both(sealed)
    published = shop.database.rows("SELECT idempotency_key FROM cairn.transactions WHERE id = %s", entry.id)
    assert published != [(sha256(entry.key.encode()).hexdigest(),)]
    assert not shop.add(sealed).is_new
    shop.database.rows("DELETE FROM cairn.outbox WHERE key = %s", entry.key)
    shop.database.rows("SELECT cairn.adopt(%s, %s)", entry.key, entry.id)
    assert (shop.add(sealed).is_new, shop.paid()) == (False, 5)


def test_an_output_with_another_condition_is_not_chosen(shop: Shop) -> None:
    shop.client.transfer(Transfer(shop.asset, to=[(Threshold(1, [shop.key.public]), 90)]), shop.key)
    shop.commit_both(shop.payment(10))
    assert shop.paid() == 10


def test_a_refusal_fails_at_the_deadline_of_an_idle_chain_and_frees_the_outputs(shop: Shop) -> None:
    shop.client.declare_class({"name": "noted", "metadata_schema": {"required": ["note"]}}, shop.key)
    note = {"note": 1}
    shop.asset = shop.client.create(
        Create(class_="noted", metadata=note, to={shop.key.public: 9}), shop.key
    ).asset
    payment = shop.payment(9)
    with raises("CLASS_SCHEMA"):
        in_time(lambda until: shop.commit_both(replace(payment, until=until)))
    assert shop.work(payment.idempotency_key) == 0
    assert shop.outcome(in_time(lambda until: shop.add(shop.payment(9, until=until))).key).startswith(
        "failed"
    )

    with shop.database.connect(autocommit=False) as db:
        refused = shop.outbox.add(db, shop.payment(1))
        shop.outbox.add(db, shop.payment(1, metadata=note))
    state = "SELECT state FROM cairn.outbox WHERE key = %s AND refusal = 'CLASS_SCHEMA'"
    assert eventually(lambda: shop.database.value(state, refused.key)) == "pending"
    shop.commit_both(replace(payment, metadata=note))
    assert shop.paid() == 9
    with raises("INSUFFICIENT"):
        shop.add(shop.payment(1, metadata=note))


def test_a_two_phase_commit_passes_a_validator_that_drops_it(shop: Shop, federation: Federation) -> None:
    report = {"status": "committed", "height": 10**9, "index": 0}
    with liar(federation, lambda it: report | {"id": it["id"]}) as url:
        with Client(f"{url},{federation.url}") as client:
            shop.outbox = Outbox(client, shop.key)
            shop.commit_both(payment := shop.payment(3))
            assert client.balance(BOB.public, shop.asset) == 3
        # `Rejected` would say that neither side is committed.
        with Client(f"{url}/moved") as client, pytest.raises(PaymentError):
            shop.outbox = Outbox(client, shop.key)
            shop.commit_both(payment)


def test_one_false_refusal_frees_no_output(
    client: Client, federation: Federation, database: Database, spawn: Spawn
) -> None:
    lies = []

    def refuse(members: Any) -> object:
        lies.append(members)
        reason = {"code": "DOUBLE_SPEND", "message": "spent"}
        return [{"id": it["id"], "status": "refused", "reason": reason, "as_of": 1} for it in members]

    with liar(federation, refuse) as url:
        # The turn of the validator that is down passes to the liar, just before the liar's own.
        urls = f"http://127.0.0.1:{ports()},{url},{federation.url}"
        line = ["--url", urls, *flags(federation, database)[2:]]
        installed(spawn("sink", "postgres", *line), database)
        database.rows("""CREATE TABLE refusals (code text);
            CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql
                AS 'BEGIN INSERT INTO public.refusals VALUES (NEW.refusal); RETURN NEW; END';
            CREATE TRIGGER record AFTER UPDATE ON cairn.outbox FOR EACH ROW EXECUTE FUNCTION record()""")
        shop = Shop(client, database)
        while not lies:
            assert shop.outcome(shop.add(shop.payment(1)).key) == "committed"
    assert database.value("SELECT count(code) FROM refusals") == 0


def test_wrong_use_sends_nothing(shop: Shop) -> None:
    payment = shop.payment(1)
    with shop.database.connect() as db:

        def swallow(_: Entry) -> None:
            with pytest.raises(psycopg.DataError):
                db.execute("SELECT 1 / 0")

        with raises("SETUP"):
            shop.outbox.add(db, payment)
        with raises("SETUP"):
            shop.outbox.commit_both(db, payment, lambda _: db.rollback())
        with pytest.raises(psycopg.errors.InFailedSqlTransaction):
            shop.outbox.commit_both(db, payment, swallow)
        with pytest.raises(psycopg.NotSupportedError):
            shop.outbox.commit_both(db, payment, lambda _: db.execute("NOTIFY orders"))
        with pytest.raises(ValueError, match="one is open"), db.transaction():
            shop.outbox.commit_both(db, payment, print)
    with pytest.raises(ValueError, match="idempotency_key"):
        shop.add(Create())
    for until, code in ((1, "DEADLINE_PASSED"), (in_ms(86_400_000), "ENTRY_INVALID")):
        with raises(code):
            shop.commit_both(replace(payment, until=until))
    assert shop.commit_both(payment).is_new
    with raises("IDEMPOTENCY_KEY_USED"):
        shop.add(replace(payment, to={BOB.public: 2}))
    assert shop.paid() == 1


@pytest.mark.parametrize("is_same_key", [True, False])
def test_an_old_snapshot_takes_no_key_and_no_output_twice(shop: Shop, is_same_key: bool) -> None:
    shop.commit_both(shop.payment(1))
    payment = shop.payment(1)
    with shop.database.connect() as db:
        db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        shop.add(payment)
        with pytest.raises(psycopg.errors.SerializationFailure):
            shop.outbox.add(db, payment if is_same_key else shop.payment(2))


def test_a_cancelled_call_leaves_no_transaction_open(shop: Shop, federation: Federation) -> None:
    async def cancel(_: Entry) -> None:
        raise asyncio.CancelledError

    async def run() -> Entry:
        async with (
            await psycopg.AsyncConnection.connect(shop.database.url) as db,
            AsyncClient(federation.url) as client,
        ):
            outbox, payment = AsyncOutbox(client, shop.key), shop.payment(7)
            with pytest.raises(asyncio.CancelledError):
                await outbox.commit_both(db, payment, cancel)
            assert db.info.transaction_status.name == "IDLE"
            return await outbox.add(db, payment)

    assert (shop.outcome(asyncio.run(run()).key), shop.paid()) == ("committed", 7)


def test_groups_are_sent_whole_and_invalid_rows_hold_up_nothing(shop: Shop) -> None:
    def member() -> Any:
        return shop.client.prepare_create(Create(), BOB.public)

    groups = [shop.client.bind([member(), member()], in_ms(300_000)).sign(BOB).signed() for _ in range(3)]
    shop.commit_both(Presigned("group-0", groups[0]))
    with raises("IDEMPOTENCY_KEY_USED"):
        shop.add(Presigned("again", groups[0]))
    sent, good, bad = ([it.decode() for it in group] for group in groups)
    undated = member().sign(BOB).signed().decode()
    foreign = member().with_terms(chain="0" * 64, until=in_ms(300_000)).sign(BOB).signed().decode()
    rows = [
        [],
        [None],
        ["]"],
        [["{}"], ["{}"]],
        ['{"\\u0000":1}'],
        bad[:1],
        bad[::-1],
        [undated],
        [foreign],
        sent,
    ]
    with shop.database.connect(autocommit=False) as db:
        for at, it in enumerate(rows):
            db.execute("INSERT INTO cairn.outbox (key, transactions) VALUES (%s, %s)", [f"invalid-{at}", it])
        for is_new in (True, False):
            assert list(db.execute("SELECT cairn.enqueue('group-1', %s, %s)", good)) == [(is_new,)]
    assert shop.outcome("group-1") == "committed"
    assert {shop.outcome(f"invalid-{at}") for at in range(len(rows))} == {"failed ENTRY_INVALID"}
    for text, cause in ((undated, "deadline"), (foreign, "this database follows")):
        with pytest.raises(psycopg.DataError, match=cause):
            shop.database.rows("SELECT cairn.enqueue('refused', %s)", text)


def test_a_body_that_is_committed_with_other_signatures_counts(shop: Shop) -> None:
    either = shop.client.create(Create(to=[(Threshold(1, [shop.key.public, BOB.public]), 1)]), BOB).asset
    body = shop.client.prepare_transfer(Transfer(either, to={BOB.public: 1}), BOB.public)
    terms = {"chain": shop.client.chain_for_terms(), "until": in_ms(300_000)}
    own, other = (body.with_terms(**terms).sign(it).signed() for it in (shop.key, BOB))
    committed = shop.client.send(other)
    assert shop.add(Presigned("co-signed", [own])).id != committed.id
    assert shop.outcome("co-signed") == "committed"
    assert shop.add(Presigned("co-signed", [own])).id == committed.id
    with raises("BODY_DUPLICATE"):
        shop.add(Presigned("co-signed again", [other]))


def test_the_resolver_ends_only_what_it_may_and_says_what_waits(
    shop: Shop, postgres: Postgres, federation: Federation, spawn: Spawn
) -> None:
    own, chain, port = shop.database, shop.client.chain_for_terms()[:16], ports()
    postgres.admin.rows('CREATE ROLE "the shop" LOGIN')
    own.rows("""SELECT cairn.grant_outbox('"the shop"')""")
    clerk = Shop(shop.client, own.as_role("the%20shop"))
    assert clerk.outcome(clerk.add(clerk.payment(1)).key) == "committed"
    assert clerk.database.rows("SELECT * FROM cairn.acknowledge()")
    with pytest.raises(CairnError, match='GRANT "the shop" TO outbox_sink'):
        clerk.commit_both(clerk.payment(1))

    foreign = {
        "another program": own,
        f"cairn:{'0' * 16}:{'a' * 64}:1": own,
        f"cairn:{chain}:{'a' * 64}:{'9' * 30}": own,
        f"cairn:{chain}:{'a' * 64}:1": postgres.admin,
    }
    for name, database in (foreign | {f"cairn:{chain}:{'b' * 64}:1": clerk.database}).items():
        database.rows(f"BEGIN; PREPARE TRANSACTION '{name}'")
    resolver = spawn("sink", "resolve", *flags(federation, own), "--listen", f"127.0.0.1:{port}")
    resolver.until(lambda: "GRANT that role" in resolver.log())
    metrics = httpx.get(f"http://127.0.0.1:{port}/metrics").text
    assert re.search(r'cairn_sink_pending\{.*"prepared".*\} 1\n', metrics)
    shop.commit_both(shop.payment(1))

    postgres.admin.rows('GRANT "the shop" TO outbox_sink')
    clerk.commit_both(clerk.payment(1))
    eventually(lambda: not own.rows("SELECT FROM cairn.prepared()"))
    for name, database in foreign.items():
        database.rows(f"ROLLBACK PREPARED '{name}'")


def test_the_check_finds_what_a_restored_database_has_lost(
    client: Client, federation: Federation, postgres: Postgres, database: Database, spawn: Spawn
) -> None:
    installed(spawn("sink", "postgres", *flags(federation, database)), database)
    shop, restored = Shop(client, database), postgres.database()
    dump = subprocess.check_output([program("pg_dump"), database.url])
    payment = shop.payment(5)
    lost = shop.commit_both(payment)
    client.transfer(shop.payment(1, until=in_ms(300_000)), shop.key)
    subprocess.run([program("psql"), "-q", "-vON_ERROR_STOP=1", restored.url], input=dump, check=True)
    shop.database, line = restored, flags(federation, restored)
    cairn("sink", "postgres", "--once", *line)

    found = cairn("sink", "check", *line, check=False)
    assert found.returncode == 1 and re.findall(r"only in the ledger: transaction (\w+)", found.stdout) == [
        lost.id
    ]
    with raises("IDEMPOTENCY_KEY_USED"):
        shop.add(payment)
    restored.rows("SELECT cairn.adopt(%s, %s)", lost.key, lost.id)
    assert not shop.add(payment).is_new
    cairn("sink", "check", *line)
    restored.rows("DROP TABLE cairn.outbox CASCADE")
    assert cairn("sink", "check", *line, check=False).returncode
    mistyped = cairn("sink", "resolve", "--once", "--schema=carin", *line, check=False)
    assert mistyped.returncode and "no sink writes" in mistyped.stderr


def test_the_check_finds_what_a_restored_ledger_has_lost(
    tmp_path: Path, database: Database, spawn: Spawn
) -> None:
    with Federation(tmp_path / "restored") as federation, federation.client() as client:
        line = ["--url", federation.url, "--database", database.url]
        installed(sink := spawn("sink", "postgres", *line), database)
        shop = Shop(client, database)
        cairn("backup", "create", "--to", tmp_path / "backup", "--admin", federation.admin_urls[0])
        lost = shop.commit_both(shop.payment(5, until=in_ms(300_000)))
        sink.kill()
        federation.restore(tmp_path / "backup")
        cairn("sink", "postgres", "--once", "--rewind", *line)

        found = cairn("sink", "check", "--repair", *line, check=False)
        assert found.returncode == 1 and f"only in the database: transaction {lost.id}" in found.stdout
        database.rows("UPDATE cairn.outbox SET state = 'pending', acknowledged = false")
        sink.start()
        assert (shop.outcome(lost.key), shop.paid()) == ("committed", 5)
        cairn("sink", "check", *line)


def test_forgotten_entries_are_not_missed_and_not_paid_again(shop: Shop) -> None:
    payment = shop.payment(1)
    entry = in_time(lambda until: shop.commit_both(replace(payment, until=until)))

    def is_forgotten() -> bool:
        shop.database.rows("SELECT cairn.forget(now())")
        return not shop.database.rows("SELECT FROM cairn.outbox WHERE key = %s", entry.key)

    eventually(is_forgotten)
    assert shop.database.rows("SELECT * FROM cairn.one_sided()") == []
    with raises("IDEMPOTENCY_KEY_USED"):
        shop.add(payment)


def test_a_closed_chain_proves_an_expiry_to_a_resolver_with_a_key(
    tmp_path: Path, database: Database, followed: Database, spawn: Spawn
) -> None:
    with Federation(tmp_path / "closed") as federation, federation.client() as client:
        ended = cairn("sink", "resolve", *flags(federation, followed), check=False)
        assert ended.returncode == 1 and "another chain" in ended.stderr
        shop, [validator], [config] = Shop(client, database), federation.validators, federation.configs
        member = federation.directory / "members/validator-0.key"
        cairn("policy", "vote", "--assets=classes-only", "--key", member, "--url", federation.url)
        validator.stop()
        key = json.loads(cairn("key", "api", "--name", "sink", "--output=json").stdout)["key"]
        config.with_name("keys.toml").write_text(
            f'sink = {{ sha256 = "{sha256(key.encode()).hexdigest()}" }}'
        )
        config.write_text(
            config.read_text() + '[api]\nanonymous = ["read"]\n[api.keys]\nfile = "keys.toml"\n'
        )
        validator.start()
        federation.wait_ready()
        installed(sink := spawn("sink", "postgres", *flags(federation, database)), database)
        late = in_time(lambda until: shop.add(shop.payment(1, until=until)))
        sink.until(lambda: re.search("after a deadline.*right `write`", sink.log()))
        assert database.value("SELECT state FROM cairn.outbox") == "pending"
        spawn("sink", "resolve", *flags(federation, database), env={"CAIRN_API_KEY": key})
        assert shop.outcome(late.key) == "failed EXPIRED"


def test_certify_proves_a_commit_and_an_expiry(client: Client, federation: Federation) -> None:
    trust = Trust.read(federation.genesis)
    late, timely = (
        client.prepare_create(Create(until=it), BOB.public).sign(BOB).signed() for it in (1, in_ms(300_000))
    )
    with raises("NOT_CERTIFIABLE"):
        client.certify(timely, trust)
    client.send(timely)
    receipts = [client.certify(it, trust) for it in (timely, late)]
    assert [(it.is_committed, it.is_expired) for it in receipts] == [(True, False), (False, True)]
