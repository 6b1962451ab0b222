"""The sink in a database that others use: published for replication, without a superuser, or with a released schema."""

import secrets
from collections.abc import Callable, Iterator

import pytest
from cairn_client import CairnError, Client, Create, Erase, Outbox, SigningKey

from harness import ROOT, Database, Federation, Process
from sql_support import check, contents, flags, load

PUBLISH = "CREATE PUBLICATION changes FOR ALL TABLES"
RELEASED_STEPS = {"ledger": 6, "outbox": 5}


@pytest.fixture(scope="module")
def federation(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Federation]:
    """Not the shared one, because the events of erasures would pass the filters of other tests."""
    with Federation(tmp_path_factory.mktemp("hosting") / "federation") as running:
        yield running


@pytest.fixture
def client(federation: Federation) -> Iterator[Client]:
    with federation.client() as connected:
        yield connected


def erase_an_asset(client: Client) -> str:
    key, name = SigningKey.generate(), f"c{secrets.token_hex(8)}"
    client.declare_class({"name": name, "erasure": {"by": ["issuer"]}}, key)
    asset = client.create(Create({"name": "Ada"}, class_=name), key).asset
    client.erase(Erase(assets=[asset]), key)
    return asset


def load_as_released(url: str, database: Database) -> None:
    """The released steps never change. The rows are those of a load that ended before its indexes."""
    load(url, database, "--schema", "model", "--no-resolve")
    with database.connect() as session:
        session.execute("CREATE SCHEMA cairn; SET search_path = cairn")
        for component, count in RELEASED_STEPS.items():
            for step in sorted((ROOT / "node/interfaces/sink/migrations" / component).glob(f"[0-{count}]-*")):
                session.execute(step.read_bytes().replace(b"@schema@", b"cairn"))
            session.execute(f"INSERT INTO migrations SELECT '{component}', generate_series(1, {count})")
        for table in contents(database):
            session.execute(f"INSERT INTO cairn.{table} SELECT * FROM model.{table}")
        session.execute("UPDATE outbox_settings SET resolvers = ARRAY[current_user]")


def identified_by_whole_rows(database: Database) -> list[str]:
    query = "SELECT relname FROM pg_class WHERE relnamespace = 'cairn'::regnamespace AND relreplident = 'f'"
    return [name for (name,) in database.rows(query)]


@pytest.mark.parametrize("earlier", [None, load, load_as_released])
def test_a_publication_of_all_tables_stops_nothing(
    earlier: Callable[[str, Database], None] | None,
    federation: Federation,
    client: Client,
    database: Database,
) -> None:
    if earlier:
        earlier(federation.url, database)
    database.rows(PUBLISH)
    for _ in range(2):
        asset = erase_an_asset(client)
        load(federation.url, database, "--merge-into", "merged")
        assert database.value("SELECT erased FROM cairn.transactions WHERE id = %s", asset)
    database.rows("SELECT cairn.forget(now())")
    assert identified_by_whole_rows(database) == ["outbox_settings"]
    check(federation.url, database)


def test_an_upgrade_corrects_rows_and_waits_for_no_prepared_transaction(
    federation: Federation, client: Client, database: Database, spawn: Callable[..., Process]
) -> None:
    late = client.create(Create(until=253_402_300_799_000), SigningKey.generate()).id
    load_as_released(federation.url, database)
    database.rows("UPDATE cairn.transactions SET deadline = '9999-12-31 23:59:59Z' WHERE id = %s", late)
    database.rows(f"{PUBLISH}; CREATE VIEW report AS SELECT * FROM cairn.escrows, cairn.height_at('today')")
    name = f"cairn:{client.chain_for_terms()[:16]}:{secrets.token_hex(32)}:1"
    database.rows(f"BEGIN; SELECT FROM cairn.outbox_settings, cairn.escrows; PREPARE TRANSACTION '{name}'")
    asset = erase_an_asset(client)
    sink = spawn("sink", "postgres", *flags(federation.url, database))
    sink.until(lambda: not database.rows("SELECT name FROM cairn.prepared()"))
    sink.until(lambda: database.value("SELECT erased FROM cairn.transactions WHERE id = %s", asset))
    check(federation.url, database)
    load(federation.url, database)
    assert "metadata" in database.value("SELECT pg_get_viewdef('cairn.escrows')")


def test_creating_a_role_is_not_enough_to_end_its_prepared_transactions(
    federation: Federation, client: Client, database: Database, spawn: Callable[..., Process]
) -> None:
    database.rows(
        f"CREATE ROLE manager LOGIN CREATEROLE; GRANT CREATE ON DATABASE {database.name} TO manager"
    )
    load(federation.url, managed := database.as_role("manager"))
    managed.rows("CREATE ROLE till LOGIN; SELECT cairn.grant_outbox('till')")
    spawn("sink", "postgres", *flags(federation.url, managed))
    outbox, write = Outbox(client, SigningKey.generate()), Create(idempotency_key="order-1")
    with database.as_role("till").connect() as session:
        with pytest.raises(CairnError, match="GRANT till TO manager") as refusal:
            outbox.commit_both(session, write, lambda _: None)
        managed.rows("GRANT" + str(refusal.value).partition("GRANT")[2])
        assert outbox.commit_both(session, write, lambda _: None).state == "committed"
