"""What routes, pages, events and tables show of an asset that moves between three shards."""

import hashlib
import json
import os
import re
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from cairn_client import Shards

from events import Receiver
from harness import BASE_PORT, CAIRN, HTTP, Database, Postgres, Process, cairn, eventually, listens
from sql_support import assert_accounts_equal_the_api, check, creation, flags, load, post


class Story:
    """Of 100 shares on shard 1, 30 go to shard 0, 10 of those on to shard 2, and a move of 7 expires."""

    def __init__(self, directory: Path, port: int, database: Database) -> None:
        self.directory, self.database = directory, database
        self.urls = [f"http://127.0.0.1:{port + 100 * it}" for it in range(3)]
        self.home = self.get(1, "links")["chain"]
        self.alice, self.bob = (
            json.loads(cairn("key", "new", "--out", directory / it, "-o", "json").stdout)["public_key"]
            for it in ("alice", "bob")
        )
        rules = {"version": 1, "administrators": [], "issuers": [self.alice]}
        terms = {"$cairn": {"chain": self.get(0, "links")["chain"], "declares": "class"}}
        post(HTTP, self.urls[0], [creation({"name": it, **rules}, terms) for it in ("eur", "usd")])
        eventually(lambda: all(len(self.get(it, "classes")["items"]) == 2 for it in (1, 2)))
        self.asset = self.run(1, "alice", 'asset create --class eur --amount 100 --data {"n":1}')["asset_id"]
        self.voucher = hashlib.sha256(b"cairn/voucher/1" + bytes.fromhex(self.home + self.asset)).hexdigest()
        self.load(1)
        to_alice, to_bob = (
            json.loads(cairn("key", "show", directory / it, "-o", "json").stdout)["address"]
            for it in ("alice", "bob")
        )
        self.run(1, "alice", f"asset move {self.asset} 30 --to-ledger shard-0 --to {to_bob}")
        self.run(0, "bob", f"asset transfer --asset {self.voucher} --to {to_alice}:4")
        self.run(0, "bob", f"asset move {self.voucher} 10 --to-ledger shard-1 --to {self.bob}")
        self.run(1, "bob", f"asset move {self.asset} 10 --to-ledger shard-2 --to {self.bob}")
        self.expire(f"asset move {self.asset} 7 --to-ledger shard-2 --to {to_bob}")
        eventually(lambda: not any(self.get(it, "moves")["items"] for it in range(3)), "the refund")

    def expire(self, move: str) -> None:
        target = int((self.directory / "shard-2/validator-0/pid").read_text())
        os.kill(target, signal.SIGSTOP)
        try:
            more = ["--url", self.urls[1], "--key", self.directory / "alice", "--no-wait"]
            # On a slow machine the lock comes too late, and gets a longer deadline.
            for seconds in (2, 4, 8, 16, 32, 64):
                locked = cairn(*move.split(), *more, "--deadline", f"{seconds}s", check=False)
                if "MOVE_DEADLINE" not in locked.stderr:
                    break
            assert locked.returncode == 0, locked.stderr
            time.sleep(seconds)
        finally:
            os.kill(target, signal.SIGCONT)

    def run(self, shard: int, signer: str, line: str) -> Any:
        more = ["--url", self.urls[shard], "--key", self.directory / signer, "-o", "json"]
        return json.loads(cairn(*line.split(), *more).stdout)

    def get(self, shard: int, path: str, version: int = 2) -> Any:
        return HTTP.get(f"{self.urls[shard]}/api/v{version}/{path}").raise_for_status().json()

    def page(self, shard: int, path: str) -> str:
        return HTTP.get(f"{self.urls[shard]}/explorer/{path}", follow_redirects=True).raise_for_status().text

    def load(self, shard: int) -> None:
        load(self.urls[shard], self.database, "--schema", f"s{shard}", "--merge-into", "cairn")


@pytest.fixture(scope="module")
def story(postgres: Postgres, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Story]:
    top = tmp_path_factory.mktemp("shards")
    offsets = [100 * shard + it for shard in range(3) for it in range(4)]
    port = next(it for it in range(BASE_PORT, BASE_PORT + 46) if not any(listens(it + at) for at in offsets))
    line = ["dev", "--data-dir", top / "dev", "--shards", 3, "--validators", 1, "--base-port", port]
    with Process(top / "log", CAIRN, *line) as dev:
        dev.until(lambda: "ready" in dev.log().splitlines(), "the shards")
        yield Story(top / "dev", port, postgres.database())


def test_merged_views_count_each_share_once_whichever_sink_lags(story: Story) -> None:
    rows, alice, bob = story.database.rows, story.alice, story.bob
    rows("CREATE VIEW public.mine AS SELECT owner, own FROM cairn.balances")
    for shard, owned, in_transit, waiting in [
        (0, {alice: 100}, 0, [("s0", "s1")]),
        (1, {alice: 74, bob: 16}, 10, []),
        (2, {alice: 74, bob: 26}, 0, []),
    ]:
        story.load(shard)
        assert dict(rows("TABLE mine")) == dict(rows("SELECT owner, amount FROM cairn.holders")) == owned
        assert dict(rows("SELECT owner, sum(own) FROM cairn.movements GROUP BY 1")) == owned
        assert rows("TABLE cairn.supply") == [
            (story.asset, story.home, 100, 0, 100 - in_transit, in_transit, 0)
        ]
        assert rows("SELECT shard, waits_for FROM cairn.shards WHERE height < sink_height") == waiting
    assert rows("SELECT state, amount FROM cairn.moves ORDER BY locked_at") == [
        ("arrived", 30),
        ("arrived", 10),
        ("arrived", 10),
        ("refunded", 7),
    ]
    path = (
        "SELECT shard || ' ' || kind FROM cairn.provenance WHERE asset_id = %s AND amount = 10 ORDER BY time"
    )
    assert [it for (it,) in rows(path, story.asset)] == ["s0 lock", "s1 arrival", "s1 lock", "s2 arrival"]
    assert rows("SELECT shard, id FROM cairn.assets") == [("s1", story.asset)]
    assert rows("SELECT shard, name FROM cairn.classes ORDER BY name") == [("s0", "eur"), ("s0", "usd")]
    assert rows("SELECT name, signers FROM s2.classes ORDER BY name") == [("eur", None), ("usd", None)]
    for shard in (0, 1):
        check(story.urls[shard], story.database, "--schema", f"s{shard}")
        with Shards(story.directory / "shards.json") as shards:
            client = shards.shard(f"shard-{shard}")
            for at in (None, story.database.value(f"SELECT max(height) FROM s{shard}.moves")):
                assert_accounts_equal_the_api(client, story.database, at, f"s{shard}")

    # Without shard 0, shard 1 ends before the 10 shares return, and so shard 2 before it gets them.
    rows("DROP SCHEMA s0 CASCADE")
    story.load(1)
    assert rows("SELECT circulating, in_transit FROM cairn.supply") == [(70, 30)]
    assert rows("SELECT DISTINCT waits_for FROM cairn.shards WHERE shard IS NOT NULL") == [("shard-0",)]


def test_a_shard_has_one_schema_and_the_views_another(story: Story) -> None:
    for settings, cause in {
        "--schema twin --merge-into cairn": "would count twice",
        "--schema other --merge-into s1": "for the tables of one ledger",
        "--schema cairn": "has the views over all shards",
    }.items():
        line = ["sink", "postgres", "--once", *flags(story.urls[1], story.database), *settings.split()]
        ended = cairn(*line, check=False)
        assert ended.returncode == 10 and cause in ended.stderr, ended.stderr


def test_a_shard_lists_each_carried_class_once(story: Story) -> None:
    first = story.get(2, "classes?limit=1")
    last = story.get(2, f"classes?limit=1&cursor={first['next_cursor']}")
    assert [it["name"] for it in first["items"] + last["items"]] == ["eur", "usd"]
    assert last["next_cursor"] is None


def test_moved_shares_are_neither_issued_nor_retired(story: Story) -> None:
    for shard, asset, sums in [(1, story.asset, "100 0 40 10 70"), (0, story.voucher, "0 0 10 30 20")]:
        supply, now = (story.get(shard, f"assets/{asset}{it}") for it in ("/supply", ""))
        assert [
            supply[it] for it in ("issued", "retired", "moved_out", "moved_in", "circulating")
        ] == sums.split()
        assert now["holders_complete"]
        assert sum(int(it["amount"]) for it in now["holders"]) == int(supply["circulating"])
    kinds = [it["kind"] for it in story.get(1, f"accounts/{story.alice}/statement")["items"]]
    assert kinds == ["issued", "moved_out", "moved_out", "move_refunded"]
    assert len(story.get(1, f"transactions?asset_id={story.asset}&operation=CREATE", version=1)) == 3


def test_a_voucher_has_its_home_and_class_but_no_issuer(story: Story, tmp_path: Path) -> None:
    home = {"chain_id": story.home, "asset_id": story.asset}
    origin = {"kind": "asset", "class": {"name": "eur", "version": 1}, "issuers": [], "home": home}
    assert origin.items() <= story.get(0, f"assets/{story.voucher}").items()
    assert story.get(0, f"classes/{story.voucher}")["name"] == "eur"
    outputs = story.get(0, "outputs?class=eur&spent=false&include=asset")["items"]
    assert [(it["home"], it["asset"]) for it in outputs] == 2 * [(home, origin)]
    assert story.get(0, f"accounts/{story.alice}/balances")["items"][0]["home"] == home
    arrived = story.get(0, f"accounts/{story.bob}/statement")["items"][0]
    assert (arrived["kind"], arrived["counterparties"]) == ("moved_in", [])
    assert (arrived["move"]["from_chain"], arrived["move"]["refund_to"]) == (story.home, [story.alice])
    assert [story.get(it, "assets/count")["count"] for it in range(3)] == [0, 1, 0]
    assert story.get(0, "transactions/count?kind=delivery")["count"] > 0
    assert story.get(0, "transactions/count?filter=exists asset.proof")["count"] == 0
    # The sink has not seen the arrival when it reads these.
    with Receiver(tmp_path) as receiver:
        cairn(
            *receiver.sink,
            "--url",
            story.urls[0],
            "--once",
            "--from",
            1,
            "--class",
            "eur",
            "--operation",
            "TRANSFER",
        )
    events = [(it["data"].get("action"), it["data"]["asset"]) for it in receiver.accepted]
    assert events == [(None, origin), ("move", origin)]


def test_histories_pages_and_receipts_follow_the_asset_across(story: Story, tmp_path: Path) -> None:
    _, lock, *_, refund = story.get(1, f"assets/{story.asset}/history")["items"]
    arrival, *_ = story.get(0, f"assets/{story.voucher}/history")["items"]
    assert lock["move_id"] == arrival["move_id"]
    assert f"{story.urls[0]}/explorer/assets/{story.voucher}" in story.page(1, f"assets/{story.asset}")
    assert f"{story.urls[1]}/explorer/assets/{story.asset}" in story.page(0, f"search?q={story.asset}")
    for shard, path, expected in [
        (1, f"search?q={refund['move_id']}", "It was refunded"),
        (1, "links/shard-0", "locked 30"),
        (0, f"receipts/{arrival['id']}", "received 30"),
        (0, "transactions", "delivered 1 notice from shard-1"),
        (0, f"keys/{story.bob}/statement.csv", "eur (voucher)"),
        (2, "classes/usd", "declared on shard-0"),
        (0, f"keys/{story.bob}", "There may be more on shard-1, shard-2."),
    ]:
        assert expected in re.sub("<[^>]*>", "", story.page(shard, path))
    for shard, step, expected in [
        (1, lock, f"locked +30 by {story.alice} for {story.bob}"),
        (0, arrival, f"arrived +from chain {story.home}"),
        (1, refund, "refunded +the shares"),
    ]:
        (file := tmp_path / "receipt").write_text(
            json.dumps(story.get(shard, f"transactions/{step['id']}/receipt"))
        )
        genesis = story.directory / ("shard-1" if shard else "") / "genesis.json"
        assert re.search(expected, cairn("verify", "receipt", file, "--genesis", genesis).stdout)


def test_an_upgraded_sink_completes_the_views_beside_a_reader(story: Story, postgres: Postgres) -> None:
    database = postgres.database()
    load(story.urls[0], database, "--schema", "s0", "--merge-into", "cairn")
    load(story.urls[1], database, "--schema", "s1")
    # What a sink of 0.3.0 does to these when it joins.
    database.rows("INSERT INTO cairn.members VALUES ('s1', %s)", story.home)
    database.rows(
        "CREATE OR REPLACE VIEW cairn.current_statements AS SELECT text 's1' AS shard, "
        "id, height, time, signers, about_asset, about_key, class, data FROM s1.statements"
    )
    leaves_out_expired = "SELECT pg_get_viewdef('cairn.current_statements') LIKE '%expiries%'"
    with database.connect(autocommit=False) as reader:
        reader.execute("TABLE cairn.current_statements")
        load(story.urls[1], database, "--schema", "s1", "--merge-into", "cairn")
    assert database.rows("SELECT shard FROM cairn.statuses WHERE id = %s", story.asset) == [("s1",)]
    assert not database.value(leaves_out_expired)
    load(story.urls[1], database, "--schema", "s1", "--merge-into", "cairn")
    assert database.value(leaves_out_expired)


# These are the last, because they add assets to the story.
def test_a_part_of_a_voucher_is_unchecked(story: Story, postgres: Postgres) -> None:
    line = f'asset split {story.voucher}:1 --part {{"n":2}} --part {{"n":3}}'
    part, _ = story.run(0, "alice", line)["assets"]
    assert story.get(0, f"assets/{part}")["status"] == "unchecked"
    database = postgres.database()
    load(story.urls[0], database, "--schema", "s0", "--merge-into", "cairn")
    for schema in ("s0", "cairn"):
        assert database.value(f"SELECT status FROM {schema}.statuses WHERE id = %s", part) == "unchecked"


def test_a_move_neither_taints_nor_clears_the_part_of_a_lot(story: Story, postgres: Postgres) -> None:
    alice, bob, database = story.alice, story.bob, postgres.database()
    story.run(0, "alice", f"class create grain --authority {alice} --authority-may withdraw")
    eventually(lambda: len(story.get(1, "classes")["items"]) == 3)

    def lot_with_part(name: str) -> tuple[str, str]:
        lot = story.run(0, "alice", f'asset create --class grain --amount 10 --data {{"n":"{name}"}}')[
            "asset_id"
        ]
        return lot, story.run(0, "alice", f'asset split {lot}:2 --part {{"of":1}} --amount 2')["assets"][0]

    def assert_status(asset: str, status: str) -> None:
        load(story.urls[0], database, "--schema", "s0")
        in_sql = database.value("SELECT status FROM s0.statuses WHERE id = %s", asset)
        assert (story.get(0, f"assets/{asset}")["status"], in_sql) == (status, status)

    def withdraw(lot: str, owner: str) -> None:
        act = f"authority withdraw --asset {lot} --owner {owner} --amount all --reason ergot"
        cairn(*act.split(), "--shards", story.directory / "shards.json", "--key", story.directory / "alice")

    def bring_home(lot: str, amount: int, signer: str, to: str) -> None:
        home = story.get(0, "links")["chain"]
        voucher = hashlib.sha256(b"cairn/voucher/1" + bytes.fromhex(home + lot)).hexdigest()
        story.run(1, signer, f"asset move {voucher} {amount} --to-ledger shard-0 --to {to}")

    wheat, flour = lot_with_part("wheat")
    story.run(0, "alice", f"asset transfer --asset {wheat} --to {bob}:1")
    withdraw(wheat, alice)
    assert_status(flour, "in_force")
    story.run(0, "bob", f"asset move {wheat} 1 --to-ledger shard-1 --to {bob}")
    assert_status(wheat, "unchecked")
    assert_status(flour, "unchecked")
    bring_home(wheat, 1, "bob", bob)
    assert_status(flour, "in_force")
    withdraw(wheat, bob)
    assert_status(wheat, "withdrawn")
    assert_status(flour, "tainted")

    oats, flakes = lot_with_part("oats")
    story.run(0, "alice", f"asset move {oats} 1 --to-ledger shard-1 --to {bob}")
    withdraw(oats, alice)
    assert_status(flakes, "tainted")
    bring_home(oats, 1, "bob", bob)
    assert_status(flakes, "in_force")

    rye, meal = lot_with_part("rye")
    story.run(0, "alice", f"asset move {rye} 8 --to-ledger shard-1 --to {alice}")
    assert_status(meal, "unchecked")
    assert_status(rye, "unchecked")
    bring_home(rye, 8, "alice", alice)
    assert_status(meal, "in_force")
    assert_status(rye, "in_force")


def test_the_spender_signs_a_use_and_publishes_no_sealed_key(story: Story, postgres: Postgres) -> None:
    alice, bob, database = story.alice, story.bob, postgres.database()
    story.run(0, "alice", f"reader publish --reader-key {story.directory}/reader")
    story.run(0, "alice", f"class create coin --seal metadata.invoice --for {alice}")
    coin = story.run(0, "alice", 'asset create --class coin --amount 10 --data {"n":1}')["asset_id"]
    given = story.run(0, "alice", f"asset allowance give {coin} 5 --spender {bob} --deadline 1d")[
        "allowance_id"
    ]
    use = (
        f'asset allowance use {given} --to {bob} --amount 1 --metadata {{"invoice":"A17"}} --idempotency-key'
    )
    refused = cairn(
        *use.split(), "A17", "--url", story.urls[0], "--key", story.directory / "bob", check=False
    )
    assert "seals the text of its idempotency key" in refused.stderr
    story.run(0, "bob", f"{use} other")
    load(story.urls[0], database, "--schema", "s0")
    signers = "SELECT signers FROM s0.transactions WHERE asset_id = %s AND kind = 'transfer'"
    assert database.rows(signers, coin) == [([bob],)]
