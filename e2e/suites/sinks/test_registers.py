"""What tables, accounts and events show of records, authorities, decimals, expiry and custody."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from cairn_client import Client, Create, Erase, Shards, SigningKey, Transfer

from events import Receiver, ids
from harness import (
    BASE_PORT,
    CAIRN,
    HTTP,
    Database,
    Federation,
    Postgres,
    Process,
    cairn,
    eventually,
    listens,
)
from sql_support import assert_accounts_equal_the_api, check, contents, load

ISSUER, AUTHORITY, ALICE, BOB, DEPOT = (SigningKey.generate() for _ in range(5))
POWERS = {"keys": [AUTHORITY.public], "may": ["freeze", "reassign", "withdraw"]}
ERASABLE = {"erasure": {"by": ["issuer", "owner"]}}


def one(sent: Any) -> str:
    """The id of the only transaction of an act."""
    return str((sent[0] if isinstance(sent, list) else sent).id)


class Story:
    """Alice gets 100.00 and loses 35.00 to the authority. She has a record and a painting, and Bob's key is frozen."""

    def __init__(self, federation: Federation, client: Client, database: Database) -> None:
        self.federation, self.url, self.client, self.database = federation, federation.url, client, database
        schema = {
            "$defs": {"day": {"type": "string"}},
            "patternProperties": {"^a.$": {"$ref": "#/$defs/day"}},
        }
        for rules in (
            {"name": "eur", "decimals": 2, "expires_field": "valid.until", "data_schema": schema},
            {"name": "car", "records": True, "unique": ["vin"]},
            {"name": "art", "custody": True},
        ):
            client.declare_class({"authority": POWERS, **ERASABLE, **rules}, ISSUER)

        def create(class_: str, data: dict[str, Any], amount: int = 1) -> str:
            return client.create(Create(data, class_=class_, to={ALICE.public: amount}), ISSUER).asset

        self.eur = create("eur", {"valid": {"until": "2099-12-31"}}, 10_000)
        self.car, self.wreck = (create("car", {"vin": it, "city": "Bonn"}) for it in "12")
        self.art = create("art", {})
        self.moved = client.update_record(self.car, 1, {"vin": "1", "city": "Kiel"}, ALICE).id
        client.update_record(self.car, 2, {"vin": "1", "city": "Ulm"}, ALICE)
        client.transfer(Transfer(self.car, to={BOB.public: 1}), ALICE)
        client.delete_record(self.wreck, 1, ALICE)
        self.handover = one(client.hand_over(self.art, ALICE, to=DEPOT.public))
        self.freeze = one(client.freeze(self.eur, AUTHORITY, reason="inquiry"))
        former: dict[str, Any] = {"from_": ALICE.public}
        self.acts = [
            one(client.reassign(self.eur, AUTHORITY, to=BOB.public, amount=3000, reason="order", **former)),
            one(client.withdraw(self.eur, AUTHORITY, amount=500, reason="fine", **former)),
            one(client.reassign(self.art, AUTHORITY, to=BOB.public, reason="heir", **former)),
        ]
        self.thaw = one(client.unfreeze(self.eur, AUTHORITY, reason="ended"))
        self.key_freeze = one(client.freeze("eur", AUTHORITY, owner=BOB.public, reason="sanction"))
        self.art_freeze = one(client.freeze(self.art, AUTHORITY, reason="stolen"))
        load(self.url, database)

    def get(self, path: str) -> Any:
        return HTTP.get(f"{self.url}/api/v2/{path}").raise_for_status().json()


@pytest.fixture(scope="module")
def story(postgres: Postgres, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Story]:
    directory = tmp_path_factory.mktemp("registers") / "federation"
    with Federation(directory, 1) as federation, federation.client() as client:
        yield Story(federation, client, postgres.database())


def test_accounts_show_the_loss_of_the_owner_and_nothing_of_the_authority(story: Story) -> None:
    assert_accounts_equal_the_api(story.client, story.database)
    rows = story.get(f"accounts/{ALICE.public}/statement?asset_id={story.eur}")["items"]
    assert [(it["kind"], it["net"]["own"], it["decimals"], it["metadata"]) for it in rows[1:]] == [
        ("sent", "-3000", 2, {"reason": "order"}),
        ("retired", "-500", 2, {"reason": "fine"}),
    ]
    assert [it.get("authority") for it in rows] == [
        None,
        *({"act": it, "from": [ALICE.public]} for it in ("reassign", "withdraw")),
    ]
    assert story.get(f"accounts/{AUTHORITY.public}/statement")["items"] == []
    of_record = story.get(f"accounts/{ALICE.public}/statement?asset_id={story.car}")["items"]
    assert [it["kind"] for it in of_record] == ["issued", "sent"]
    balances = story.get(f"accounts/{BOB.public}/balances")["items"]
    assert [(it.get("decimals"), it.get("frozen_by"), it.get("expires_ms")) for it in balances] == [
        (None, None, None),
        (2, story.key_freeze, 4_102_444_800_000),
        (None, story.art_freeze, None),
    ]
    sheet = cairn("statement", "--owner", ALICE.public, "--url", story.url, "-o", "csv").stdout
    assert f"reassigned,eur,{story.eur},-30.00,0.00,0.00,0.00,70.00," in sheet
    assert f"withdrawn,eur,{story.eur},-5.00,0.00,0.00,0.00,65.00," in sheet
    assert f"closing,eur,{story.eur},,,,,65.00," in sheet


def test_views_have_records_acts_and_decimals(story: Story) -> None:
    rows, alice, bob = story.database.rows, ALICE.public, BOB.public
    assert rows("SELECT id, revision, owner, data->>'city' FROM cairn.records") == [
        (story.car, 3, bob, "Ulm")
    ]
    assert rows("SELECT record_id, revision, deleted, data->>'city' FROM cairn.revisions ORDER BY time") == [
        (story.car, 1, False, "Bonn"),
        (story.wreck, 1, False, "Bonn"),
        (story.car, 2, False, "Kiel"),
        (story.car, 3, False, "Ulm"),
        (story.wreck, 2, True, None),
    ]
    assert rows("SELECT data->>'city', frozen_by, custodian FROM cairn.current_assets ORDER BY time") == [
        (None, None, None),
        ("Ulm", None, None),
        (None, None, None),
        (None, story.art_freeze, DEPOT.public),
    ]
    assert rows("SELECT act, owners, amount, receivers, reason FROM cairn.authority_acts ORDER BY time") == [
        ("freeze", [], None, [], "inquiry"),
        ("reassign", [alice], 3000, [bob], "order"),
        ("withdraw", [alice], 500, [], "fine"),
        ("reassign", [alice], 1, [bob], "heir"),
        ("unfreeze", [], None, [], "ended"),
        ("freeze", [bob], None, [], "sanction"),
        ("freeze", [], None, [], "stolen"),
    ]
    assert rows("SELECT reason FROM cairn.current_freezes ORDER BY time") == [("sanction",), ("stolen",)]
    columns, end = "owner, own, own_decimal::text, frozen_by, expires_at", datetime(2100, 1, 1, tzinfo=UTC)
    assert rows(f"SELECT {columns} FROM cairn.holdings WHERE class = 'eur' ORDER BY own") == [
        (bob, 3000, "30.00", story.key_freeze, end),
        (alice, 6500, "65.00", None, end),
    ]
    columns = "name, decimals, records, one_share, authority_threshold, cardinality(powers)"
    assert rows(f"SELECT {columns} FROM cairn.class_rules ORDER BY name") == [
        ("art", 0, False, True, 1, 3),
        ("car", 0, True, True, 1, 3),
        ("eur", 2, False, False, 1, 3),
    ]
    columns = "frozen_by, withdrawn_by, deleted, revision, written_by"
    assert rows(f"SELECT {columns} FROM cairn.asset_states ORDER BY class, revision") == [
        (story.art_freeze, None, False, None, None),
        (None, None, True, 2, [alice]),
        (None, None, False, 3, [alice]),
        (None, None, False, None, None),
    ]
    largest = story.database.value("SELECT cairn.in_decimals(26999999999999999999, 18)")
    assert largest == Decimal("26.999999999999999999")
    check(story.url, story.database)


@pytest.mark.filterwarnings("ignore:version 2 of car", "ignore:the freeze does not stop")
def test_views_have_editors_accepted_powers_and_frozen_parents(database: Database, tmp_path: Path) -> None:
    with Federation(tmp_path / "federation", 1) as federation, federation.client() as client:
        client.declare_class({"name": "car", "records": True}, ISSUER)
        car = client.create(Create({"km": 1}, class_="car", to={ALICE.public: 1}), ISSUER).asset
        later = {"version": 2, "records": True, "authority": POWERS, "editors": {"keys": [BOB.public]}}
        keys = {"administrators": [ISSUER.public], "issuers": [ISSUER.public]}
        client.declare_class({"name": "car", **keys, **later}, ISSUER)
        client.accept_rules(car, ALICE)
        client.update_record(car, 1, {"km": 2}, BOB)
        freeze = one(client.freeze(car, AUTHORITY, reason="inquiry"))
        client.declare_class({"name": "ore", "authority": POWERS}, ISSUER)
        rough = client.create(Create(class_="ore"), ISSUER).asset
        ISSUER.write(key := tmp_path / "issuer.key")
        parts = ["--part", '{"n": 1}', "--part", '{"n": 2}', "--key", key, "--url", federation.url]
        kept, taken = json.loads(cairn("asset", "split", rough, *parts, "-o", "json").stdout)["assets"]
        client.freeze(rough, AUTHORITY, reason="stolen")
        withdrawal = one(
            client.withdraw(taken, AUTHORITY, from_=ISSUER.public, amount="everything", reason="stolen")
        )
        load(federation.url, database)
    assert database.rows("SELECT class, version, editor FROM cairn.editors") == [("car", 2, BOB.public)]
    columns = "accepted_version, schema_version, written_by, frozen_by"
    state = database.rows(f"SELECT {columns} FROM cairn.asset_states WHERE class = 'car'")
    assert state == [(2, 2, [BOB.public], freeze)]
    assert database.value("SELECT frozen_by FROM cairn.holdings WHERE class = 'car'") == freeze
    query = "SELECT id, frozen_parents, withdrawn_by FROM cairn.asset_states WHERE frozen_parents <> '{}'"
    assert sorted(database.rows(query)) == sorted([(kept, [rough], None), (taken, [rough], withdrawal)])


@pytest.mark.filterwarnings("ignore:the freeze does not stop")
def test_sql_has_the_status_of_the_api(database: Database, tmp_path: Path) -> None:
    with Federation(tmp_path / "federation", 1) as federation, federation.client() as client:
        client.declare_class({"name": "lot", "authority": POWERS, "expires_field": "until"}, ISSUER)

        def lot(until: str = "2999-01-01", about: str | None = None) -> Create:
            to = () if about else {ISSUER.public: 10}
            return Create({"until": until}, class_="lot", to=to, about=about)

        def part_of(parent: str) -> str:
            return client.split(Transfer(parent, retire=10), [lot()], ISSUER)[1].asset

        good, frozen, withdrawn, split = (client.create(lot(), ISSUER).asset for _ in range(4))
        expired = client.create(lot("2020-01-01T00:00+23:00"), ISSUER).asset
        valid, revoked, ended = (client.create(lot(about=good), ISSUER).asset for _ in range(3))
        lapsed = client.create(lot("2020-01-01", good), ISSUER).asset
        expected = {good: "in_force", valid: "in_force", expired: "expired", lapsed: "expired"}
        expected |= {frozen: "frozen", withdrawn: "withdrawn", ended: "withdrawn"}
        expected |= {split: "retired", revoked: "retired", part_of(split): "in_force"}
        between = part_of(frozen)
        expected |= {between: "tainted", part_of(between): "tainted"}
        recalled, outlasted = (client.create(lot(), ISSUER).asset for _ in range(2))
        stopped = part_of(recalled)
        client.recall(recalled, AUTHORITY, reason="mould")
        client.transfer(Transfer(outlasted, to={ALICE.public: 1}), ISSUER)
        flour = client.split(Transfer(outlasted, retire=4), [lot()], ISSUER)[1].asset
        client.withdraw(outlasted, AUTHORITY, from_=ISSUER.public, amount="everything", reason="fraud")
        client.transfer(Transfer(outlasted, retire=1), ALICE)
        expected |= {recalled: "frozen", stopped: "frozen", outlasted: "withdrawn", flour: "tainted"}
        client.freeze(frozen, AUTHORITY, reason="inquiry")
        client.revoke(revoked, ISSUER)
        client.transfer(Transfer(withdrawn, retire=3), ISSUER)
        client.transfer(Transfer(expired, retire=1), ISSUER)
        for asset in (withdrawn, ended):
            client.withdraw(asset, AUTHORITY, from_=ISSUER.public, amount="everything", reason="fraud")
        assert {asset: client.asset(asset)["status"] for asset in expected} == expected
        load(federation.url, database, "--merge-into", "merged")
    for schema in ("cairn", "merged"):
        assert dict(database.rows(f"SELECT id, status FROM {schema}.statuses")) == expected
        assert database.rows(f"SELECT id FROM {schema}.current_statements WHERE class = 'lot'") == [(valid,)]
        query = f"SELECT amount, withdrawn, late FROM {schema}.retirements WHERE amount < 10 ORDER BY height"
        assert database.rows(query)[3:] == [(3, False, False), (1, False, True), (7, True, False)]
        assert database.rows(f"SELECT asset_id, lot_id FROM {schema}.recalls") == [(stopped, recalled)]

    # Above the default of `jit_above_cost`, PostgreSQL compiles a query, which takes longer than running it.
    copy = "jsonb_populate_record(a, jsonb_build_object('id', id || n))"
    for first, last in [(1, 30), (31, 1000)]:
        numbers = f"generate_series({first}, {last}) n"
        database.rows(
            f"INSERT INTO cairn.assets SELECT ({copy}).* FROM cairn.assets a, {numbers} WHERE id = %s", good
        )
        database.rows("ANALYZE")
        [plan] = database.value("EXPLAIN (FORMAT JSON) SELECT * FROM cairn.statuses WHERE class = 'lot'")
        assert plan["Plan"]["Total Cost"] < 10_000


def test_streams_and_webhooks_select_what_happens_to_a_key_an_asset_or_a_class(
    story: Story, tmp_path: Path
) -> None:
    def streamed(query: str) -> list[Any]:
        events, last = [], story.client.current_height()
        with HTTP.stream("GET", f"{story.url}/api/v2/stream?from=1&{query}") as answer:
            for line in answer.iter_lines():
                if line == f"id: {last}":
                    break
                events += [json.loads(line[6:])] if line.startswith("data: ") else []
        return [it for it in events if it["event"] == "transaction"]

    cases = [
        ("public_key", ALICE.public, [story.handover, *story.acts]),
        ("public_key", BOB.public, [story.acts[0], story.acts[2], story.key_freeze]),
        ("public_key", DEPOT.public, [story.handover]),
        ("asset_id", story.eur, [story.eur, story.freeze, *story.acts[:2], story.thaw]),
        ("class", "art", [story.art, story.handover, story.acts[2], story.art_freeze]),
    ]
    for number, (name, value, last) in enumerate(cases):
        (directory := tmp_path / str(number)).mkdir()
        with Receiver(directory) as hook:
            cairn(*hook.sink, "--url", story.url, "--once", "--" + name.replace("_", "-"), value)
        assert ids(hook.accepted)[-len(last) :] == last, name
        assert [it["data"] for it in hook.accepted] == streamed(f"{name}={value}")
    events = {it["id"]: it for it in streamed("")}
    assert events[story.acts[1]]["authority"] == {"act": "withdraw", "from": [ALICE.public]}
    assert events[story.key_freeze]["about"] == {"key": BOB.public}
    assert events[story.thaw]["freeze"] == {"class": "eur", "number": 2, "frozen": False}
    assert events[story.moved]["revision"] == 2 and "sanction" not in str(events)


@pytest.mark.filterwarnings("ignore:the hashes of")
def test_sealed_revisions_open_and_an_erasure_leaves_acts_and_expiry(
    story: Story, postgres: Postgres, tmp_path: Path
) -> None:
    client, database, key_file = story.client, postgres.database(), tmp_path / "office.key"
    reader = ["--reader-key", tmp_path / "office.reader"]
    cairn("key", "new", "--out", key_file)
    cairn("reader", "publish", "--key", key_file, "--url", story.url)
    seal = {"data.city": [SigningKey.read(key_file).public]}
    sealed = client.update_record(story.car, 3, {"vin": "1", "city": "Jena"}, BOB, seal=seal).id
    load(story.url, database, *reader)
    assert database.value("SELECT data->>'city' FROM cairn.records") == "Jena"
    plan = HTTP.post(f"{story.url}/api/v2/erasure-plans", json={"transactions": [sealed]}).json()["items"]
    assert [(it["fields"], it["unique"]) for it in plan] == [(["metadata.document"], ["vin"])]
    client.erase(Erase(assets=[story.eur], transactions=[sealed, story.moved]), ISSUER)
    load(story.url, database, *reader)
    assert database.rows("SELECT revision, erased, data FROM cairn.records") == [(4, True, None)]
    cities = "SELECT array_agg(data->>'city' ORDER BY revision) FROM cairn.revisions WHERE record_id = %s"
    assert database.value(cities, story.car) == ["Bonn", None, "Ulm", None]
    acts = "SELECT act, amount, reason FROM cairn.authority_acts WHERE asset_id = %s ORDER BY time"
    assert database.rows(acts, story.eur)[1:3] == [("reassign", 3000, None), ("withdraw", 500, None)]
    assert database.rows("SELECT data FROM cairn.current_assets WHERE expires_at < '2101-01-01'") == [(None,)]
    eventually(lambda: "erased" in story.get(f"records/{story.car}"))
    load(story.url, later := postgres.database(), *reader)
    assert contents(later) == contents(database)


def test_a_plan_lets_no_owner_erase_what_is_frozen(story: Story) -> None:
    request = {"transactions": [story.acts[2], story.car], "signers": [BOB.public], "ground": "owner"}
    plan = HTTP.post(f"{story.url}/api/v2/erasure-plans", json=request).json()["items"]
    reasons = {it["asset_id"]: it.get("reason") for it in plan}
    assert reasons[story.car] is None and "has frozen" in reasons[story.art]


def test_a_class_without_the_power_ends_its_freezes(story: Story) -> None:
    authority = {"keys": [AUTHORITY.public], "may": ["reassign", "withdraw"], "dropped": ["freeze"]}
    keys = {"administrators": [ISSUER.public], "issuers": [ISSUER.public], **ERASABLE}
    story.client.declare_class(
        {"name": "art", "version": 2, "custody": True, "authority": authority, **keys}, ISSUER, AUTHORITY
    )
    load(story.url, story.database)
    assert story.database.rows("SELECT class FROM cairn.current_freezes") == [("eur",)]
    assert story.database.rows("SELECT class FROM cairn.holdings WHERE frozen_by IS NOT NULL") == [("eur",)]


def test_a_node_that_prunes_serves_standing_and_reassigned_outputs(story: Story, tmp_path: Path) -> None:
    federation, last = story.federation, story.client.current_height()
    [validator], [config] = federation.validators, federation.configs
    # A node keeps its last 16 blocks.
    for _ in range(17):
        story.client.create(Create(), ISSUER)
    cairn("backup", "create", "--to", tmp_path / "backup", "--admin", federation.admin_urls[0])
    cairn("backup", "verify", tmp_path / "backup", "--genesis", federation.genesis)
    validator.stop()
    config.write_text(config.read_text() + f'\n[retention]\nage = "1s"\nbackup = "{tmp_path}/backup"\n')
    validator.start()
    federation.wait_ready()
    validator.until(lambda: story.get("status").get("pruning", {}).get("pruned_to", 0) >= last, "pruning")
    assert story.get(f"assets/{story.art}/standing")["custodian"] == DEPOT.public
    assert story.get(f"assets/{story.car}/standing")["revision"] >= 3
    for key, amount in ((ALICE, "6500"), (BOB, "3000")):
        outputs = story.get(f"outputs?public_key={key.public}&spent=false&asset_id={story.eur}")["items"]
        assert [it["amount"] for it in outputs] == [amount]


def test_a_shard_gets_the_largest_class_and_the_merged_views_have_its_acts(
    database: Database, tmp_path: Path
) -> None:
    offsets = [100 * shard + it for shard in range(2) for it in range(4)]
    port = next(it for it in range(BASE_PORT, BASE_PORT + 96) if not any(listens(it + at) for at in offsets))
    urls = [f"http://127.0.0.1:{port + 100 * it}" for it in range(2)]
    line = ["dev", "--data-dir", tmp_path / "dev", "--shards", 2, "--validators", 1]
    with (
        Process(tmp_path / "log", CAIRN, *line, "--base-port", port) as dev,
        Client(urls[0]) as home,
        Client(urls[1]) as other,
    ):
        dev.until(lambda: "ready" in dev.log().splitlines(), "the shards")
        for name in ("eur", "usd"):
            schema = {"$defs": {"a.b": {"const": "x" * 32_400}}}
            home.declare_class(
                {"name": name, "decimals": 2, "authority": POWERS, "data_schema": schema}, ISSUER
            )
        dev.until(lambda: len(list(other.classes())) == 2, "the classes")
        cairn("key", "new", "--out", tmp_path / "payer.key")
        payer = SigningKey.read(tmp_path / "payer.key").public
        asset = home.create(Create(class_="eur", to={payer: 1000}), ISSUER).asset
        more = ["--to-ledger", "shard-1", "--to", payer, "--key", tmp_path / "payer.key", "--url", urls[0]]
        cairn("asset", "move", asset, "4.00", *more)
        with Shards(tmp_path / "dev/shards.json") as shards:
            [voucher] = [it["asset_id"] for it in shards.shard("shard-1").balances(payer)]
            other.withdraw(voucher, AUTHORITY, from_=payer, amount=150, reason="fine")
            shards.shard("shard-1").freeze(voucher, AUTHORITY, reason="inquiry")
        for shard, url in enumerate(urls):
            load(url, database, "--schema", f"s{shard}", "--merge-into", "cairn")
        # As in an upgrade: the views are missing, and one member lacks the step that they need.
        database.rows("DROP VIEW cairn.holdings; ALTER VIEW s1.holdings RENAME TO hidden")
        load(urls[0], database, "--schema", "s0", "--merge-into", "cairn")
        assert database.value("SELECT to_regclass('cairn.holdings')") is None
        database.rows("ALTER VIEW s1.hidden RENAME TO holdings")
        load(urls[1], database, "--schema", "s1", "--merge-into", "cairn")
    assert database.rows("SELECT asset_id, class, own_decimal::text FROM cairn.holdings") == [
        (asset, "eur", "8.50")
    ]
    assert database.rows("SELECT shard, act, asset_id FROM cairn.authority_acts ORDER BY time") == [
        ("s1", "withdraw", asset),
        ("s1", "freeze", asset),
    ]
    assert database.rows("SELECT shard, id FROM cairn.asset_states") == [("s0", asset)]
    assert database.rows("SELECT shard, about_asset FROM cairn.current_freezes") == [("s1", asset)]
