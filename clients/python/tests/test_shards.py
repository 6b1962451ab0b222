"""Shards of one validator each, which `cairn dev` starts, together with the command."""

import asyncio
import json
import os
import runpy
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir, contextmanager
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import httpx
import pytest
from test_answers import new_session, play

from cairn_client import (
    AsyncShards,
    Client,
    Create,
    Insufficient,
    Move,
    Moved,
    MoveError,
    NotFound,
    OutcomeUnknown,
    PaymentError,
    Prepared,
    ReaderKeys,
    Rejected,
    Sent,
    ShardError,
    Shards,
    SigningKey,
    Swap,
    Transfer,
    Transient,
    session,
)
from cairn_client.moves import await_move
from cairn_client.shards.placement import candidates
from cairn_client.transaction import Share

CAIRN = os.environ["CAIRN"]
ENVIRONMENT = {name: it for name, it in os.environ.items() if not name.startswith("CAIRN_")}
PAGE = Path("sharded.py").resolve()
LIST = Path("cairn-shards/shards.json")


def cairn(line):
    return subprocess.check_output([CAIRN, *line.split()], env=ENVIRONMENT | {"CAIRN_SHARDS": str(LIST)})


@contextmanager
def dev(count):
    line = f"dev --data-dir cairn-shards --validators 1 --shards {count} --base-port {int(os.environ['BASE_PORT']) + 70}"
    with subprocess.Popen([CAIRN, *line.split()], stdout=subprocess.PIPE, env=ENVIRONMENT) as process:
        try:
            assert b"ready\n" in process.stdout
            with Shards(LIST, retries=100) as shards:
                yield shards
        finally:
            process.terminate()


@pytest.fixture(scope="module")
def shards(tmp_path_factory):
    """The third shard is added later, and gets the class that exists by then."""
    with chdir(tmp_path_factory.mktemp("shards")):
        with dev(2) as two:
            two.first.declare_class({"name": "early"}, SigningKey.generate())
        with dev(3) as three:
            assert three.shard("shard-2").current_class("early")["version"] == 1
            yield three


def account(shards, name="shard-0"):
    key = SigningKey.generate()
    return key, shards.shard(name).create(Create(to={key.public: 100}), key).asset


def amounts(shards, key, asset):
    return [it.value for it in shards.balance(key.public, asset).shards]


def test_all_languages_place_a_creation_alike():
    for it in json.loads((Path(__file__).parents[2] / "shard-vectors.json").read_bytes())["candidates"]:
        assert candidates(it["issuer"], it["text"], it["shards"]) == it["candidates"]


def test_a_refund_needs_a_second_validator():
    moved = Moved("a" * 64, Sent("b" * 64, "c" * 64, 1, 0, False), 1, None, "other", "key")
    for others, code in ((["refunded"], "REFUNDED"), (["locked", "locked"], "UNDER_WAY")):
        script = [(200, {"state": it}) for it in ("refunded", "refunded", *others)]
        assert play(await_move(new_session(), moved, 0), script)[0].code == code


def test_the_page_runs(shards):
    runpy.run_path(PAGE)["shards"].close()
    assert cairn("logs shard-2 --data-dir cairn-shards --lines 1")


def test_a_keyed_creation_is_found_with_any_number_of_keyed_shards(shards):
    key, listed = SigningKey.generate(), json.loads(LIST.read_text())
    text = next(it for it in map(str, range(1000)) if candidates(key.public, it, 3) == [0, 1, 2])
    made = shards.create(Create(idempotency_key=text), key)
    for keyed in (1, 3):
        with Shards(listed | {"keyed_shards": keyed}) as other:
            again = other.create(Create(idempotency_key=text), key)
        assert (again.shard, again.value.id) == ("shard-1", made.value.id)
    assert [it.shard for it in shards.assets(issuer=key.public)] == ["shard-1"]


def test_a_voucher_moves_through_its_home_once_also_if_the_command_repeats_it(shards):
    (alice, asset), bob = account(shards), SigningKey.generate()
    shards.move(Move(asset, to_ledger="Shard-1", to=bob.public, amount=30), alice)
    onward = Move(asset, to_ledger="shard-2", to=alice.public, amount=10, idempotency_key="onward")
    with pytest.raises(PaymentError, match="no link"):
        shards.move(replace(onward, to_ledger="shard-9"), bob)
    hops = shards.move(onward, bob)
    assert [it.to_ledger for it in hops] == ["shard-0", "shard-2"]
    assert shards.move(onward, bob)[-1].id == hops[-1].id
    bob.write("bob.key")
    cairn(
        f"asset move {asset} 10 --to-ledger shard-2 --to {alice.address} --idempotency-key onward --key bob.key"
    )
    assert (amounts(shards, alice, asset), amounts(shards, bob, asset)) == ([70, 0, 10], [0, 20, 0])
    assert shards.balances(alice.public).total == {asset: 80}
    assert sum(it.value["amount"] for it in shards.holders(asset)) == 100
    assert shards.home(shards.id_on("shard-2", asset)) == "shard-0"
    with pytest.raises(Insufficient):
        shards.transfer(Transfer(asset, to={bob.public: 81}), alice)
    with pytest.raises(NotFound):
        shards.balance(bob.public, hops[0].lock.id)


def test_the_key_of_an_unknown_outcome_leads_back_to_its_shard(shards, monkeypatch):
    (alice, asset), bob = account(shards), SigningKey.generate()
    shards.move(Move(asset, to_ledger="shard-1", to=alice.public, amount="everything"), alice)
    payment, send, methods = Transfer(asset, to={bob.public: 7}), httpx.Client.send, []

    def cut_after_the_write(client, request, **settings):
        methods.append((request.method, request.url.path))
        answer = send(client, request, **settings)
        if ("POST", "/api/v2/transactions") in methods:
            answer.close()
            raise httpx.ReadError("cut")
        return answer

    with monkeypatch.context() as patch, pytest.raises(OutcomeUnknown) as unknown:
        patch.setattr(httpx.Client, "send", cut_after_the_write)
        shards.transfer(payment, alice)
    shards.transfer(replace(payment, idempotency_key=unknown.value.idempotency_key), alice)
    assert amounts(shards, bob, asset) == [0, 7, 0]


def test_a_move_conceals_a_key_that_it_seals(shards, tmp_path):
    alice, asset = account(shards)
    reader = ReaderKeys.add_to(tmp_path / "reader")
    for name in ("shard-0", "shard-1"):
        shards.shard(name).publish_reader_key(reader, alice)
    alice.write("sealer.key")
    shards.move(Move(asset, to_ledger="shard-1", to=alice.public, amount=100), alice)
    onward = Move(asset, to_ledger="shard-2", to=alice.public, amount=10, seal={"for": [alice.public]})
    for first, key in ((True, "INV-1"), (False, "INV-2")):
        line = f"asset move {asset} 10 --to-ledger shard-2 --to {alice.address} --key sealer.key"
        line += f' --idempotency-key {key} --metadata {{"for":"{key}"}} --seal for --for {alice.address}'
        if not first:
            cairn(line)
        hops = shards.move(replace(onward, idempotency_key=key, metadata={"for": key}), alice)
        cairn(line)
        for hop in hops:
            term = shards.shard(hop.from_shard).transaction(hop.lock.id).terms["idempotency"]
            assert term["key"] != sha256(key.encode()).hexdigest()
    assert amounts(shards, alice, asset) == [0, 80, 20]


def test_a_swap_and_a_split_move_first(shards):
    (alice, gold), (bob, euro) = account(shards), account(shards, "shard-2")

    async def trade():
        async with AsyncShards(LIST, retries=100) as own:
            offer = await own.offer(Swap(give={gold: 4}, get={euro: 9}), alice, to=bob.public, until=2**42)
            await own.accept(offer.value, Swap(give={euro: 9}, get={gold: 4}), bob)
            return offer, await own.split(Transfer(gold, retire=3), [Create({"ring": 1})], bob)

    assert [(it.shard, it.moves[0].amount) for it in asyncio.run(trade())] == [("shard-2", 4), ("shard-0", 3)]
    assert shards.balances(bob.public).total.items() >= {gold: 1, euro: 91}.items()


def test_a_class_has_its_home_and_seals_on_every_shard(shards):
    key, keys, second = SigningKey.generate(), ReaderKeys.add_to("own.reader"), shards.shard("shard-1")
    second.publish_reader_key(keys, key)
    rules = {"unique": ["serial"], "sealed": [{"field": "metadata.price", "readers": [key.public]}]}
    shards.first.declare_class({"name": "gem", "home": second.chain_for_terms()} | rules, key)
    made = shards.create(Create({"serial": 1}, class_="gem"), key)
    shards.move(Move(made.value.asset, to_ledger="shard-2", to=key.public, amount=1), key)
    sold = shards.transfer(Transfer(made.value.asset, to={key.public: 1}, metadata={"price": 5}), key)
    assert (made.shard, sold.shard) == ("shard-1", "shard-2")
    assert shards.shard(sold.shard).open(sold.value.id, keys)["metadata.price"].value == 5
    assert shards.transfer(Transfer(made.value.asset, retire=1), key).shard == "shard-1"


def test_shares_under_way_to_their_owner_are_no_shortage(shards, monkeypatch):
    key, asset = account(shards)
    [moved] = shards.move(Move(asset, to_ledger="shard-1", to=key.public, amount=1), key)
    still_open, send = {"items": [shards.first.move_report(moved.id)]}, httpx.Client.send

    def answer(client, request, **settings):
        is_list = request.url.path.endswith("/moves")
        return httpx.Response(200, json=still_open) if is_list else send(client, request, **settings)

    monkeypatch.setattr(httpx.Client, "send", answer)
    with pytest.raises(Transient, match="under way"):
        shards.transfer(Transfer(asset, retire=101), key)


def test_a_copy_on_another_shard_is_not_added(shards):
    key, [url] = SigningKey.generate(), json.loads(LIST.read_text())["shards"][0]["urls"]
    with Client(url, retries=100) as plain:
        id = plain.send(
            Prepared.create(None, None, [Share(key.public, 1)], [key.public]).sign(key).signed()
        ).id
        shards.shard("shard-1").send(httpx.get(f"{url}/api/v1/transactions/{id}").content)
    assert shards.balances(key.public).total == {f"{id}@shard-0": 1, f"{id}@shard-1": 1}


def test_one_validator_decides_only_with_a_proof_where_a_creation_has_run(shards, monkeypatch):
    key, listed = SigningKey.generate(), json.loads(LIST.read_text())
    text = next(it for it in map(str, range(1000)) if 1 in candidates(key.public, it, 3))
    listed["shards"][0]["urls"].append(f"http://127.0.0.1:{int(os.environ['BASE_PORT']) + 79}")
    with monkeypatch.context() as patch:
        patch.setattr(session, "_UNCERTIFIED", ("",))
        with pytest.raises(Transient, match="no second validator"), Shards(listed, retries=0) as alone:
            alone.create(Create(idempotency_key=text), key)
    with Shards(listed, retries=100) as proving:
        assert proving.create(Create(idempotency_key=text), key).value.height


def lock_until_expired(client, move, key, seconds=2):
    """On a slow machine the lock comes too late, and gets a longer deadline."""
    until = time.time() + seconds
    try:
        moved = client.lock(replace(move, until=int(until * 1000)), key)
    except Rejected as error:
        if error.code != "MOVE_DEADLINE" or seconds > 60:
            raise
        return lock_until_expired(client, move, key, 2 * seconds)
    time.sleep(max(0, until - time.time()))
    return moved


def test_a_repeated_lock_reports_its_refund(shards):
    key, asset = account(shards)
    move = Move(asset, to_ledger="shard-1", to=key.public, amount=1, idempotency_key="late")
    target = int(Path("cairn-shards/shard-1/validator-0/pid").read_text())
    os.kill(target, signal.SIGSTOP)
    try:
        moved = lock_until_expired(shards.first, move, key)
    finally:
        os.kill(target, signal.SIGCONT)
    for call in (lambda: shards.first.await_move(moved), lambda: shards.first.lock(move, key)):
        with pytest.raises(MoveError, match="has expired"):
            call()
    key.write("late.key")
    flags = f"--to {key.public} --idempotency-key late --key late.key --no-wait"
    with pytest.raises(subprocess.CalledProcessError):
        cairn(f"asset move {asset} 1 --to-ledger shard-1 {flags}")


def test_a_wrong_list_gives_no_sum(shards):
    a, b, c = json.loads(LIST.read_text())["shards"]
    for entries, error, text in (
        ([a, b], ShardError, "lacks the shard shard-2"),
        ([a, b | {"urls": c["urls"]}, c | {"urls": b["urls"]}], ShardError, "the list has chain"),
        ([a, b, b | {"name": "again"}], ValueError, "two shards have"),
        ([], ValueError, "at least one"),
    ):
        with pytest.raises(error, match=text), Shards({"shards": entries}) as wrong:
            wrong.balances(SigningKey.generate().public)


def test_locks_take_turns_on_a_link_with_a_cap(shards):
    key, links = SigningKey.generate(), Path("cairn-shards/links.toml")
    links.write_text(links.read_text() + "cap = 1000\n")
    asset = shards.first.create(Create(to=[(key.public, 5)] * 3), key).asset
    assert any(shards.first.link("shard-2")["link"].get("cap") or time.sleep(0.1) for _ in range(600))
    move = Move(asset, to_ledger="shard-2", to=key.public, amount=5)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: shards.move(move, key), range(3)))
    assert shards.first.link("shard-2", asset)["tallies"]["out"][0] == {"number": 3, "total": "15"}


def test_a_shard_that_is_down_fails_only_the_calls_that_need_it(shards):
    """It kills a shard, so it is the last."""
    key, asset = account(shards, "shard-2")
    os.kill(int(Path("cairn-shards/shard-1/validator-0/pid").read_text()), signal.SIGKILL)
    assert shards.transfer(Transfer(asset, to={key.public: 1}), key).shard == "shard-2"
    with pytest.raises(Transient, match="needs shard shard-1"):
        shards.balance(key.public, asset)
    with pytest.raises(Transient, match="needs shard shard-1"):
        shards.first.create(Create(idempotency_key="new"), key)
    with pytest.raises(MoveError, match="will arrive or return") as waiting:
        shards.move(Move(asset, to_ledger="shard-1", to=key.public, amount=1, timeout=0), key)
    assert shards.shard("shard-2").move_report(waiting.value.lock)["state"] == "locked"
