"""The rules of registers, on two shards with one validator each."""

import asyncio
import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir
from dataclasses import replace
from datetime import date, datetime, time, timedelta
from decimal import Decimal, localcontext
from enum import Enum
from pathlib import Path
from typing import Annotated, Any, Literal
from uuid import UUID

import httpx
import pytest
from pydantic import BaseModel, ConfigDict, Field, HttpUrl, create_model
from test_federation import LATER, URLS, patient
from test_shards import LIST, dev

from cairn_client import (
    AsyncClient,
    AsyncRecordTransaction,
    Client,
    Create,
    Erase,
    Escrow,
    Insufficient,
    InvalidAnswer,
    Move,
    OutputReference,
    PaymentError,
    ReaderKeys,
    RecordTransaction,
    RegisterWarning,
    Rejected,
    ShardError,
    Shards,
    SigningKey,
    Swap,
    Transfer,
    Transient,
    Trust,
    attachment,
    reversals,
    transport,
)
from cairn_client.canonical import Json
from cairn_client.definitions import normalised
from cairn_client.effects import Flow, Request
from cairn_client.response import Response

PAGE = Path("registers.py").resolve()
alice, bob, judge, clerk = (SigningKey.generate() for _ in range(4))
AUTHORITY = {"keys": [judge.address], "may": ["withdraw", "freeze", "reassign"]}


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shards]:
    with chdir(tmp_path_factory.mktemp("registers")), dev(2) as shards:
        yield shards


@pytest.fixture(scope="module")
def url(shards: Shards) -> str:
    return str(json.loads(LIST.read_text())["shards"][0]["urls"][0])


@pytest.fixture(scope="module")
def client(shards: Shards) -> Client:
    shards.first.declare_class({"name": "note", "records": True}, alice)
    shards.first.declare_class({"name": "eur", "decimals": 2, "authority": AUTHORITY}, alice)
    return shards.first


def note(client: Client, **data: object) -> str:
    return client.create(Create(data, class_="note"), alice).asset


def euros(client: Client, shares: int) -> str:
    return client.create(Create(class_="eur", to={alice.public: shares}), alice).asset


def lie(monkeypatch: pytest.MonkeyPatch, url: str, route: str, change: Callable[[Json], Json]) -> None:
    """Changes the answers that one URL gives for a route."""
    honest = transport._response

    def response(request: Request, answer: httpx.Response, body: bytes) -> Response:
        if request.url == url and route in request.path:
            found = json.loads(body)
            if "certified=true" in request.path and found.get("result"):
                found["result"] = json.dumps(change(json.loads(found["result"])))
            else:
                found = change(found)
            body = json.dumps(found).encode()
        return honest(request, answer, body)

    monkeypatch.setattr(transport, "_response", response)


def fail(monkeypatch: pytest.MonkeyPatch, url: str, route: str, status: int, code: str | None = None) -> None:
    """Replaces the answers that one URL gives for a route by an error. That of a proxy has no code."""
    honest = transport._response

    def response(request: Request, answer: httpx.Response, body: bytes) -> Response:
        if request.url == url and route in request.path:
            return Response(url, status, json.dumps({"code": code}).encode())
        return honest(request, answer, body)

    monkeypatch.setattr(transport, "_response", response)


def twice(url: str, monkeypatch: pytest.MonkeyPatch) -> Client:
    """A client of two URLs, which are the same validator."""
    monkeypatch.setenv("no_proxy", "127.0.0.1,localhost")
    return patient([url, url.replace("127.0.0.1", "localhost")])


def test_the_page_runs() -> None:
    """An earlier test kills the first validator."""
    exec(PAGE.read_text().replace('"http://127.0.0.1:9984"', f"{URLS[1]!r}, retries=100"), {})  # noqa: S102


@pytest.mark.parametrize("protocol", [1, 3, 5])
def test_an_old_ledger_takes_no_write_until_it_is_upgraded(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch, protocol: int
) -> None:
    record, coin, other = note(client), euros(client, 9), client.create(Create(to={bob.public: 1}), bob).asset
    payment = client.transfer(Transfer(coin, to={bob.public: 1}), alice).id
    offer = client.offer(Swap(give={other: 1}, get={coin: 1}), bob, to=alice.public, until=LATER)
    signed = client.prepare_create(Create(), alice.public).sign(alice).signed()
    lie(monkeypatch, url, "status", lambda it: it | {"protocol": protocol})
    old = twice(url, monkeypatch)
    lie(monkeypatch, url.replace("127.0.0.1", "localhost"), "status", lambda it: it | {"protocol": protocol})
    calls: list[Callable[[], object]] = [
        lambda: old.create(Create(), alice),
        lambda: old.transfer(Transfer(coin, to={bob.public: 1}), alice),
        lambda: old.reverse(payment, judge),
        lambda: old.accept(offer, Swap(give={coin: 1}, get={other: 1}), alice),
        lambda: old.declare_class({"name": "a"}, alice),
        lambda: old.publish_reader_key(ReaderKeys.generate(), SigningKey.generate()),
        lambda: old.erase(Erase(assets=[coin]), alice),
        lambda: old.update_record(record, 1, {}, alice),
        lambda: old.transact(print, alice),
        lambda: old.freeze(coin, judge, reason="r"),
        lambda: old.withdraw(coin, judge, from_=alice.public, amount=1, reason="r"),
        lambda: old.hand_over(coin, alice, to=bob.public),
    ]
    for call in calls:
        with pytest.raises(PaymentError, match=f"protocol {protocol}: .*cairn federation upgrade") as caught:
            call()
        assert caught.value.code == "PROTOCOL"
    assert old.asset(coin)["id"] == coin and old.review(offer)[bob.public] == {other: -1, coin: 1}
    assert old.send(signed).height
    monkeypatch.undo()
    assert old.transfer(Transfer(coin, to={bob.public: 1}), alice).height


def test_a_read_knows_that_protocol_3_has_no_registers(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    asset = client.create(Create(), alice).asset
    lie(monkeypatch, url, "status", lambda it: it | {"protocol": 3})
    old = patient(url)
    assert (old.standing(asset)["authority"], old.to_shares(asset, "7")) == (None, 7)
    for call in (lambda: old.record(asset), lambda: list(old.records()), lambda: old.freezes(asset)):
        with pytest.raises(PaymentError, match="needs protocol 4") as caught:
            call()
        assert caught.value.code == "NO_REGISTERS"


def test_a_later_version_keeps_the_rules_and_lists_dropped_powers(client: Client) -> None:
    client.declare_class(
        {"name": "deed", "custody": True, "unique": ["no"], "compare": "exact", "authority": AUTHORITY}, alice
    )
    owners = {"administrators": [alice.public], "issuers": [alice.public]}
    client.declare_class({"name": "deed", "version": 2, "unique": ["no"], **owners}, alice)
    assert client.current_class("deed")["authority"]["may"] == ["freeze", "reassign", "withdraw"]
    fewer = {"authority": {"keys": [clerk.public], "may": ["freeze"]}, "custody": None}
    assert client.change_class("deed", fewer, alice, judge) and not client.change_class("deed", fewer, alice)
    now = client.current_class("deed")
    assert (now["authority"]["dropped"], now["compare"]) == (["reassign", "withdraw"], "exact")
    assert "custody" not in now
    with pytest.raises(ValueError, match="never returns"):
        client.change_class("deed", {"authority": AUTHORITY}, alice)
    assert client.change_class("deed", {"authority": None}, alice, clerk)
    assert client.current_class("deed")["authority"]["dropped"] == ["freeze", "reassign", "withdraw"]
    assert not client.change_class("deed", {"authority": None}, alice)


def test_a_version_keeps_its_rules_whatever_protocol_one_validator_reports(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.declare_class({"name": "badge", "one_share": True}, alice)
    second = {"name": "badge", "version": 2, "administrators": [alice.public], "issuers": [alice.public]}
    assert client.prepare_class(second | {"version": 3}, alice.public).body["asset"]["data"]["one_share"]
    lie(monkeypatch, url, "status", lambda it: it | {"protocol": 3})
    with pytest.raises(PaymentError, match="cairn federation upgrade"):
        patient(url).prepare_class(second, alice.public)
    lie(monkeypatch, url, "classes/", lambda it: it | {"definition": {"name": "badge"}})
    # The proof of the other validator has the rule.
    assert twice(url, monkeypatch).prepare_class(second, alice.public).body["asset"]["data"]["one_share"]
    fail(monkeypatch, url.replace("127.0.0.1", "localhost"), "classes/", 429)
    with pytest.raises(Transient, match="confirms the rules of badge"):
        twice(url, monkeypatch).prepare_class(second, alice.public)
    for route in ("classes/", "current=true"):
        fail(monkeypatch, url, route, 503, "NOT_CURRENT")
    with pytest.raises(Transient, match="NOT_CURRENT"):
        patient(url).prepare_class(second, alice.public)


def test_a_false_height_does_not_hide_the_protocol_of_other_validators(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    status = json.dumps(client.get("status") | {"protocol": 3}).encode()
    honest = transport._response

    def response(request: Request, answer: httpx.Response, body: bytes) -> Response:
        if request.url == url:
            lied = b'{"definition": {}}' if "classes/" in request.path else status
            return Response(url, 200, lied, 10**9 if "current=true" in request.path else 0)
        return replace(honest(request, answer, body), retry_after=None)

    monkeypatch.setattr(transport, "_response", response)
    # The proof of the other validator has the rule.
    prepared = twice(url, monkeypatch).prepare_class({"name": "note", "version": 2}, alice.public)
    assert prepared.body["asset"]["data"]["records"]


def test_amounts_are_never_rounded(client: Client) -> None:
    with localcontext(prec=3):
        assert client.to_shares("eur", Decimal("12345678901234.560")) == 1_234_567_890_123_456
        assert str(client.to_decimal("eur", -1_234_567_890)) == "-12345678.90"
    for amount in ("0.001", "1e3", "-1", "1,5", "9" * 18, Decimal("NaN"), Decimal("1e-99999999")):
        with pytest.raises(ValueError):
            client.to_shares("eur", amount)
    for number in (1.5, 1):
        with pytest.raises(TypeError):
            client.to_shares("eur", number)
    for create in (
        Create(class_="eur", to={bob.public: Decimal("0.001")}),
        Create(to={bob.public: Decimal("1.5")}),
    ):
        with pytest.raises(ValueError, match="never rounded"):
            client.create(create, alice)
    with pytest.raises(ValueError, match="Decimal"):
        client.create(Create(class_="eur", to={alice.public: 1.0}), alice)


def test_a_decimal_is_in_the_unit_of_its_class_and_an_int_counts_shares(client: Client) -> None:
    money = client.create(Create(class_="eur", to={alice.public: Decimal(100)}), alice).asset
    plain = client.create(Create(to={bob.public: Decimal("7.0")}), bob).asset

    def balances() -> list[int]:
        return [client.balance(it.public, money) for it in (alice, bob)]

    payment = Transfer(money, to={bob.public: Decimal("1.5")}, retire=Decimal(1), idempotency_key=money)
    paid = client.transfer(payment, alice)
    assert client.transfer(replace(payment, to={bob.public: 150}, retire=100), alice).id == paid.id
    assert balances() == [9750, 150]
    held = client.transfer(Transfer(money, escrow=Escrow(bob.public, Decimal(5), LATER)), alice)
    client.claim(held.id, bob, amount=Decimal("0.5"))
    client.withdraw(money, judge, from_=bob.public, amount=Decimal(1), reason="r")
    assert balances() == [9700, 100]
    swap = Swap(give={money: Decimal(20)}, get={plain: Decimal(3)})
    offer = client.offer(swap, alice, to=bob.public, until=LATER)
    with pytest.raises(PaymentError, match="another swap"):
        client.accept(offer, Swap(give={plain: 3}, get={money: 20}), bob)
    client.accept(offer, Swap(give=swap.get, get=swap.give), bob)
    [_, part] = client.split(Transfer(money, retire=Decimal(2)), [Create(to={bob.public: Decimal(2)})], alice)
    assert balances() == [7500, 2100]
    assert (client.balance(alice.public, plain), client.balance(bob.public, part.asset)) == (3, 200)


def test_one_validator_falsifies_neither_a_scale_nor_a_record_nor_a_freeze(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    money, id, other = euros(client, 1), note(client, n=1), note(client, n=7)
    both = twice(url, monkeypatch)
    lie(monkeypatch, url, "/standing", lambda it: it | {"rules": it["rules"] | {"decimals": 9}})
    lie(monkeypatch, url, "/freezes", lambda it: it | {"frozen": True})
    lie(monkeypatch, url, "records/", lambda it: it | {"data": {"n": 1000}})
    assert both.to_shares(money, "1") == 100
    lie(monkeypatch, url, "links", lambda _: {"links": []})
    assert both.freeze(money, judge, reason="r")
    assert both.transact(lambda it: it.get(id)["data"], alice) == ({"n": 1}, [])
    lie(monkeypatch, url, "records/", lambda it: it | {"revision_id": other})
    with pytest.raises(InvalidAnswer, match="is not revision 1"):
        both.transact(lambda it: it.get(id), alice)


def test_a_freeze_stops_an_asset_or_a_key_and_a_review_shows_it(client: Client) -> None:
    money, ware = euros(client, 100), client.create(Create(to={bob.public: 1}), bob).asset
    offer = client.offer(Swap(give={money: 5}, get={ware: 1}), alice, to=bob.public, until=LATER)
    frozen = client.freeze(money, judge, reason="stolen")
    assert frozen and not client.freeze(money, judge, reason="stolen")
    review = client.review(offer)
    assert review[bob.public] == {money: 5, ware: -1}
    assert {id: it["frozen_by"] for id, it in review.standing.items()} == {money: frozen.id, ware: None}
    with pytest.raises(Rejected, match="FROZEN"):
        client.accept(offer, Swap(give={ware: 1}, get={money: 5}), bob)
    assert client.unfreeze(money, judge, reason="found") and client.freezes(money)["number"] == 2

    client.transfer(Transfer(money, to={clerk.public: 5}), alice)
    with pytest.raises(Rejected, match="AUTHORITY_SIGNER"):
        client.freeze("eur", alice, owner=clerk.public, reason="r")
    client.freeze("eur", judge, owner=clerk.address, reason="sanction")
    with pytest.raises(Rejected, match="FROZEN"):
        client.transfer(Transfer(money, to={alice.public: 5}), clerk)
    assert client.unfreeze("eur", judge, owner=clerk.public, reason="lifted")
    with pytest.raises(PaymentError, match="no authority may freeze"):
        client.freeze(ware, judge, reason="r")
    with pytest.raises(ValueError, match="with an `owner`"):
        client.freeze("eur", judge, reason="r")


def test_the_authority_takes_a_part_once_or_all_or_an_escrow(client: Client) -> None:
    money = euros(client, 100)
    escrow = client.transfer(Transfer(money, escrow=Escrow(bob.public, 10, LATER)), alice)
    order: Any = {"from_": alice.public, "reason": "order 17"}
    first, again = (client.withdraw(money, judge, amount=30, idempotency_key="17", **order) for _ in range(2))
    assert first[0].id == again[0].id and client.supply(money)["retired"] == 30
    with pytest.raises(PaymentError, match="for something else"):
        client.withdraw(money, judge, amount=31, idempotency_key="17", **order)
    with pytest.raises(Insufficient, match="only 60"):
        client.withdraw(money, judge, amount=61, **order)
    for missing in ({"amount": None}, {"spend": None}):
        with pytest.raises(ValueError):
            client.withdraw(money, judge, **missing, **order)
    with pytest.warns(RegisterWarning, match=f"keeps escrows .* {escrow.id}:0 \\(10 shares"):
        client.reassign(money, judge, to=bob.public, amount="everything", **order)
    with pytest.raises(Insufficient, match="owns no shares"):
        client.reassign(money, judge, to=bob.public, amount="everything", **order)
    held = OutputReference(escrow.id, 0)
    prepared = client.prepare_reassignment(money, judge.public, to=bob.public, spend=held, **order)
    client.send(prepared.sign(judge).signed())
    assert client.balance(bob.public, money) == 70


def test_a_split_keeps_the_rules_and_a_custodian_hands_over(client: Client) -> None:
    rules = {"custody": True, "conserved_field": "carats", "unique": ["mine+serial"], "compare": "looks"}
    client.declare_class({"name": "stone", **rules}, alice)

    def stone(serial: int, carats: str) -> Create:
        return Create({"mine": "A", "serial": serial, "carats": carats}, class_="stone")

    rough = client.create(stone(1, "4.2"), alice).asset
    assert client.hand_over(rough, alice, to=bob.public) and not client.hand_over(rough, bob, to=bob.public)
    client.hand_over(rough, bob, to=clerk.public, data={"waybill": 7})
    with pytest.raises(Rejected, match="CUSTODY_SIGNER"):
        client.hand_over(rough, bob, to=judge.public)
    assert client.standing(rough)["custodian"] == clerk.public
    with pytest.raises(Rejected, match="CLASS_CONSERVED"):
        client.split(Transfer(rough, retire=1), [stone(2, "4"), stone(3, "0.21")], alice)
    parts = client.split(Transfer(rough, retire=1), [stone(2, "4"), stone(3, "0.2")], alice)
    assert client.resolve("stone/a+3") == parts[2].id


def test_an_update_takes_at_most_four_requests(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.declare_class({"name": "boat", "records": True, "unique": ["hull"]}, alice)
    known, other = (client.create(Create({"hull": it}, class_="boat"), alice).asset for it in "AB")
    client.update_record(known, 1, {"hull": "A", "n": 1}, alice)
    paths: list[str] = []
    honest = transport._response
    monkeypatch.setattr(transport, "_response", lambda it, *rest: paths.append(it.path) or honest(it, *rest))
    for id, revision, hull, requests in [(known, 2, "A", 3), (other, 1, "B", 4), (known, 3, "C", 4)]:
        paths.clear()
        client.update_record(id, revision, {"hull": hull, "n": 2}, alice)
        assert len(paths) == requests, paths
    with pytest.raises(Rejected, match="CLASS_UNIQUE"):
        client.update_record(other, 2, {"hull": "C"}, alice)


def test_a_record_frees_its_unique_values(client: Client) -> None:
    unique = ["vin", "plate.text?"]
    rules = {"records": True, "unique": unique, "compare": "looks", "authority": AUTHORITY}
    client.declare_class({"name": "car", **rules}, alice)
    first = Create({"vin": "V1", "plate": {"text": "B 1"}}, class_="car", idempotency_key="V1")
    car = client.create(first, alice).asset
    client.update_record(car, 1, {"vin": "V1"}, alice)
    with pytest.raises(Rejected, match="REVISION_CONFLICT"):
        client.update_record(car, 1, {"vin": "V1"}, alice)
    with pytest.raises(PaymentError, match="do not own"):
        client.update_record(car, 2, {"vin": "V1"}, bob)
    with pytest.raises(Rejected, match="CLASS_UNIQUE"):
        client.create(Create({"vin": "v1"}, class_="car"), alice)
    assert client.create(first, alice).id == car

    second = client.prepare_create(
        Create({"vin": "V2", "plate": {"text": "b 1"}}, class_="car"), alice.public
    )
    [report] = client.send_all([second.sign(alice).signed()])
    assert client.resolve("car/plate.text=B 1") == report["id"]
    client.withdraw(client.resolve("car/V2"), judge, from_=alice.public, reason="forged")
    client.delete_record(car, 2, alice)
    assert client.count_records(class_="car") == 0 and len(list(client.revisions(class_="car"))) == 5
    assert client.record(car)["deleted"] and client.record(car, revision=2)["data"] == {"vin": "V1"}
    with pytest.raises(PaymentError, match="is deleted"):
        client.update_record(car, 3, {"vin": "V1"}, alice)
    with pytest.raises(PaymentError, match="is no record"):
        client.record(euros(client, 1))
    client.create(Create(first.data, class_="car"), alice)


def test_deadlines_count_from_a_ledger_that_is_ahead_of_the_clock(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    counters, money = [note(client, n=0) for _ in range(2)], euros(client, 1)
    yesterday = datetime.now().timestamp() - 86_400
    monkeypatch.setattr("time.time", lambda: yesterday)
    late = patient([url])
    late.transact(lambda records: [records.set(id, {"n": 1}) for id in counters], alice)
    assert [late.record(id)["data"] for id in counters] == [{"n": 1}] * 2
    with pytest.raises(PaymentError, match="the ledger's time is ahead"):
        late.transfer(Transfer(money, escrow=Escrow(bob.public, 1, int(yesterday + 60) * 1000)), alice)
    hold = Transfer(money, escrow=Escrow(bob.public, 1, late.ledger_time_ms() + 3_600_000))
    late.claim(late.transfer(hold, alice).id, bob, amount="everything")


@pytest.mark.parametrize("count", [1, 2])
def test_eight_threads_that_each_add_one_end_at_eight(client: Client, count: int) -> None:
    counters = [note(client, n=0) for _ in range(count)]

    def add_one(transaction: RecordTransaction) -> int:
        for id in counters:
            transaction.set(id, {"n": (n := transaction.get(id)["data"]["n"] + 1)})
        return n

    with ThreadPoolExecutor(8) as pool:
        results = pool.map(lambda _: client.transact(add_one, alice)[0], range(8))
    assert sorted(results) == list(range(1, 9))
    assert [(it["data"], it["revision"]) for it in map(client.record, counters)] == count * [({"n": 8}, 9)]


def test_a_transaction_runs_again_if_a_record_that_it_has_only_read_changes(client: Client, url: str) -> None:
    rate, price, seen = note(client, n=2), note(client, n=10), []

    async def convert(transaction: AsyncRecordTransaction) -> None:
        seen.append((await transaction.get(rate))["data"]["n"])
        if seen == [2]:
            client.update_record(rate, 1, {"n": 3}, alice)
        transaction.set(price, {"n": 10 * seen[-1]})
        transaction.insert(Create({"rate": seen[-1]}, class_="note"))

    async def run() -> list[Json | None]:
        async with AsyncClient(url, retries=100) as own:
            _, sent = await own.transact(convert, alice)
            return [(await own.record(it.asset))["data"] for it in sent]

    assert (asyncio.run(run()), seen) == ([{"n": 30}, {"rate": 3}], [2, 3])


def test_a_transaction_reads_its_own_changes(client: Client) -> None:
    id = note(client, n=1)

    def work(transaction):
        for change in ({"km": 5}, {"fuel": "diesel"}):
            transaction.set(id, transaction.get(id)["data"] | change)

    client.transact(work, alice)
    assert client.record(id)["data"] == {"n": 1, "km": 5, "fuel": "diesel"}
    with pytest.raises(PaymentError, match="is deleted"):
        client.transact(lambda it: (it.delete(id), it.get(id)), alice)


def test_a_transaction_with_a_missing_await_commits_nothing(client: Client, url: str) -> None:
    source, target = note(client, n=20), note(client, n=0)
    tasks = []

    async def add(transaction: AsyncRecordTransaction) -> None:
        transaction.set(target, {"n": (await transaction.get(target))["data"]["n"] + 20})

    async def move(transaction: AsyncRecordTransaction, has_begun: bool) -> None:
        transaction.set(source, {"n": 0})
        tasks.append(asyncio.create_task(add(transaction)))
        if has_begun:
            await asyncio.sleep(0)

    async def run(has_begun: bool) -> None:
        async with AsyncClient(url, retries=100) as own:
            with pytest.raises(TypeError, match="nothing is committed"):
                await own.transact(lambda it: move(it, has_begun), alice)
            await asyncio.gather(tasks.pop(), return_exceptions=True)

    for has_begun in (False, True):
        asyncio.run(run(has_begun))
    with pytest.raises(TypeError, match="`yield`"):
        client.transact(lambda it: (yield it.delete(source)), alice)
    client.current_height()
    assert [client.record(it)["revision"] for it in (source, target)] == [1, 1]


def test_the_receiver_and_the_authority_reverse_once_at_the_same_moment(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    look = reversals._repaid

    def too_early(*_: object) -> Flow[reversals._Repaid]:
        monkeypatch.setattr(reversals, "_repaid", look)
        yield from ()
        return reversals._Repaid(30, repays={"payment": payment, "number": 1, "total": "30", "limit": "30"})

    money = euros(client, 100)
    client.transfer(Transfer(money, to={bob.public: 60}), alice)
    for faster, slower in ((bob, judge), (judge, bob)):
        payment = client.transfer(Transfer(money, to={bob.public: 30}), alice).id
        first = client.reverse(payment, faster)
        monkeypatch.setattr(reversals, "_repaid", too_early)
        assert client.reverse(payment, slower).id == first.id
        assert client.balance(alice.public, money) == 40


def test_editors_change_several_records_together(client: Client) -> None:
    client.declare_class({"name": "file", "records": True, "editors": {"keys": [clerk.address]}}, alice)
    ids = [client.create(Create({"n": it}, class_="file"), alice).asset for it in range(2)]
    _, sent = client.transact(lambda it: [it.set(id, {"n": 7}) for id in ids], bob, clerk)
    assert [client.record(it.asset)["signers"] for it in sent] == 2 * [[clerk.public]]
    assert (
        client.update_record(ids[0], 2, {"n": 8}, alice, clerk) and client.balance(alice.public, ids[0]) == 1
    )
    with pytest.warns(RegisterWarning, match="adds freeze, reassign, withdraw only for new assets"):
        client.change_class("file", {"authority": AUTHORITY}, alice)


def test_another_period_of_retention_comes_with_a_warning(client: Client) -> None:
    client.declare_class({"name": "visit", "erasure": {"retention_seconds": 86400}}, alice)
    with pytest.warns(RegisterWarning, match="existing assets of visit keep their period"):
        client.change_class("visit", {"erasure": {"retention_seconds": 864000}}, alice)


def test_a_file_of_an_asset_that_is_no_longer_valid_has_warnings(client: Client, tmp_path: Path) -> None:
    client.declare_class({"name": "cert", "expires_field": "until", "authority": AUTHORITY}, alice)
    trust = Trust(json.dumps(client.get("trust")).encode())
    (tmp_path / "cert.pdf").write_text("cert")
    file = attachment(tmp_path / "cert.pdf")

    def cert(until: str) -> Create:
        return Create({"until": until}, class_="cert", files=[file])

    valid, expired, forged, stolen = (
        client.create(cert(f"{year}-12-31"), alice).asset for year in (2999, 2020, 2999, 2999)
    )
    client.withdraw(forged, judge, from_=alice.public, reason="forged")
    part = client.split(Transfer(stolen, retire=1), [cert("2999-12-31")], alice)[1].id
    with pytest.warns(RegisterWarning, match=f"does not stop the parts of {stolen}: {part}"):
        client.freeze(stolen, judge, reason="stolen")
    receipts = client.verify_file(file, trust, allow_stopped=True)
    found = {it.proven.transaction_id: " ".join(it.warnings) for it in receipts}
    assert found[valid] == "" and "has expired at 2021-01-01T00:00:00Z" in found[expired]
    assert "is withdrawn" in found[forged] and "'forged'" in found[forged]
    assert "is frozen" in found[stolen] and f"is made from {stolen}, which is frozen" in found[part]


def test_a_handover_falls_under_the_class_and_ends_with_a_withdrawal(client: Client) -> None:
    rules = {"custody": True, "authority": AUTHORITY, "erasure": {"by": ["issuer"]}}
    client.declare_class({"name": "crate", **rules}, alice)
    crate = client.create(Create(class_="crate"), alice).asset
    handover = client.hand_over(crate, alice, to=bob.public, data={"driver": "a name"})
    assert client.erase(Erase(transactions=[handover.id]), alice)
    client.withdraw(crate, judge, from_=alice.public, reason="r")
    with pytest.raises(PaymentError, match="is withdrawn or retired"):
        client.hand_over(crate, bob, to=clerk.public)


def test_fields_that_are_unique_together_need_compare(client: Client) -> None:
    with pytest.raises(ValueError, match="need `compare`"):
        client.declare_class({"name": "pair", "unique": ["plant+month"]}, alice)


def test_a_revision_seals_what_the_class_and_the_caller_name(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys = ReaderKeys.add_to("alice.reader")
    client.publish_reader_key(keys, alice)
    sealed = [{"field": "data.salary", "readers": [alice.public]}]
    client.declare_class({"name": "staff", "records": True, "unique": ["no"], "sealed": sealed}, alice)
    bodies, honest = [], transport._response
    monkeypatch.setattr(transport, "_response", lambda *it: bodies.append(it[0].body or b"") or honest(*it))

    id = client.create(Create({"no": 1, "salary": "secret 1"}, class_="staff"), alice).asset
    data = {"no": 1, "salary": "secret 2", "home": "secret 3"}
    sent = client.update_record(id, 1, data, alice, seal={"home": [alice.public]})
    opened = {path: it.value for path, it in client.open(sent.id, keys).items()}
    assert opened == {"metadata.document.salary": "secret 2", "metadata.document.home": "secret 3"}
    with pytest.raises(ValueError, match="no is unique"):
        client.create(Create({"no": "secret 4"}, class_="staff", seal={"no": [alice.public]}), alice)
    with pytest.raises(ValueError, match="is an envelope"):
        client.transact(lambda it: it.set(id, it.get(id)["data"]), alice)
    assert any(bodies) and not any(b"secret" in it for it in bodies)


def test_an_update_does_not_publish_what_was_sealed(client: Client) -> None:
    reader = SigningKey.generate()
    client.publish_reader_key(ReaderKeys.add_to("chosen.reader"), reader)
    data, seal = {"home": {"street": "secret"}}, {"home.street": [reader.public]}
    id = client.create(Create(data, class_="note", seal=seal), alice).asset

    with pytest.raises(ValueError, match=r"^`home\.street` was sealed in revision 1, and this update would"):
        client.update_record(id, 1, data, alice)
    client.update_record(id, 1, data, alice, seal=seal)
    client.update_record(id, 2, data, alice, seal={"home": [reader.public]})
    with pytest.raises(ValueError, match="^`home` was sealed in revision 3"):
        client.transact(lambda it: it.set(id, data), alice)
    client.update_record(id, 3, {"home": None}, alice)
    client.update_record(id, 4, data, alice, seal=seal)
    with pytest.raises(ValueError, match="leaves out `data.home.street`"):
        client.update_record(id, 5, {"home": {}}, alice)
    client.update_record(id, 5, {"home": {}}, alice, remove=["home.street"])
    client.update_record(id, 6, data, alice)
    assert client.record(id)["data"] == data


def test_a_sealed_field_is_checked_unless_each_validator_that_answers_has_pruned(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    reader, data = SigningKey.generate(), {"home": "secret"}
    client.publish_reader_key(ReaderKeys.add_to("pruned.reader"), reader)
    id = client.create(Create(data, class_="note", seal={"home": [reader.public]}), alice).asset
    # After a transfer, the output does not list the data of the revision.
    client.transfer(Transfer(id, to={alice.public: 1}), alice)
    fail(monkeypatch, url.replace("127.0.0.1", "localhost"), "revision=1", 410, "PRUNED")

    for status, code in [(503, "HEIGHT_NOT_REACHED"), (429, None)]:
        fail(monkeypatch, url, "revision=1", status, code)
        with pytest.raises(Transient, match=str(code or status)):
            twice(url, monkeypatch).update_record(id, 1, data, alice)
    fail(monkeypatch, url, "revision=1", 502)
    twice(url, monkeypatch).update_record(id, 1, data, alice)
    assert client.record(id)["data"] == data


class Colour(Enum):
    RED = "red"


class Part(BaseModel):
    model_config = ConfigDict(extra="forbid")
    serial: str
    parts: list["Part"] = []


class Cat(BaseModel):
    kind: Literal["cat"]


class Dog(BaseModel):
    kind: Literal["dog"]


# For each field its type, a valid value and an invalid one. Validators check no `format` of a date or an id.
FIELDS: dict[str, tuple[Any, object, object]] = {
    "integer": (int, 3, 1.5),
    "bounded": (Annotated[float, Field(gt=0, le=100, multiple_of=0.01)], 19.99, 19.999),
    "flag": (bool, True, "yes"),
    "optional": (int | None, None, "none"),
    "enum": (Colour, Colour.RED, "blue"),
    "nested": (Part, {"serial": "A", "parts": [{"serial": "B"}]}, {"serial": "A", "parts": [{"seral": "B"}]}),
    "optional_model": (Part | None, {"serial": "A"}, {}),
    "date": (date, "2027-01-31", 20270131),
    "datetime": (datetime, "2027-01-31T12:00:00Z", None),
    "time": (time, "12:00", 12),
    "duration": (timedelta, "P1D", 1),
    "decimal": (Decimal, "9.50", []),
    "money": (Annotated[Decimal, Field(json_schema_extra={"format": "decimal"})], "1234.56", "cheap"),
    "uuid": (UUID, UUID(int=1), 1),
    "url": (HttpUrl, "https://example.org/", ""),
    "code": (Annotated[str, Field(pattern=r"^[A-Z]{2}-\d{3}$", max_length=6)], "AB-123", "AB-12x"),
    "list": (Annotated[list[int], Field(min_length=1)], [1], []),
    "set": (set[str], {"a"}, ["a", "a"]),
    "tuple": (tuple[int, str], (1, "a"), ["a", 1]),
    "mapping": (dict[str, int], {"a": 1}, {"a": "1"}),
    "union": (int | str, "a", []),
    "tagged": (Annotated[Cat | Dog, Field(discriminator="kind")], {"kind": "dog"}, {"kind": "cow"}),
    "literal": (Literal["a", 1], 1, "b"),
}


def test_the_schemas_of_pydantic_are_taken_as_they_are(client: Client) -> None:
    model = create_model("Everything", **{name: (it[0], ...) for name, it in FIELDS.items()})
    definition = {"name": "all", "data_schema": model.model_json_schema(), "compare": "exact"}
    with pytest.raises(ValueError, match="no such property as the unique field nested.seral"):
        client.declare_class(definition | {"unique": ["code+nested.seral"]}, alice)
    with pytest.raises(ValueError, match="no such property as optional_model.until"):
        client.declare_class(definition | {"expires_field": "optional_model.until"}, alice)
    client.declare_class(definition | {"unique": ["code+optional_model.serial?"]}, alice)
    assert client.current_class("all")["data_schema"] == model.model_json_schema()
    valid = model(**{name: it[1] for name, it in FIELDS.items()}).model_dump(mode="json")
    for name, (_, _, invalid) in FIELDS.items():
        with pytest.raises(Rejected, match="CLASS_SCHEMA") as refusal:
            client.create(Create(valid | {name: invalid}, class_="all"), alice)
        assert refusal.value.field.startswith(f"asset.data.{name}")
    assert client.asset(client.create(Create(valid, class_="all"), alice).asset)["data"] == valid


@pytest.mark.parametrize(
    ("given", "wanted"),
    [
        ({"$schema": "http://json-schema.org/draft-07/schema#", "minimum": 1}, {"minimum": 1}),
        ({"$schema": "https://example.org/own"}, None),
        ({"anyOf": [{"items": {"$comment": "c"}}]}, {"anyOf": [{"items": {}}]}),
        ({"$id": "i", "properties": {"$id": True}}, {"properties": {"$id": True}}),
        ({"$id": "i", "$ref": "r"}, None),
        ({"properties": {"title": {"description": "a" * 25_000, "x-a": 1}}}, {"properties": {"title": {}}}),
    ],
)
def test_a_schema_loses_only_keywords_that_check_nothing(given: Json, wanted: Json | None) -> None:
    assert normalised({"data_schema": given})["data_schema"] == (wanted or given)


def test_the_authority_reaches_every_shard(shards: Shards, client: Client) -> None:
    money, second = euros(client, 100), shards.names[1]
    shards.move(Move(money, to_ledger=second, to=alice.public, amount=Decimal("0.4")), alice)
    assert [it.shard for it in shards.freeze(money, judge, reason="r")] == shards.names
    assert [it.value["frozen"] for it in shards.freezes(money)] == [True, True]
    assert shards.standing(money).value["frozen_by"] and not shards.freeze(money, judge, reason="r")
    with pytest.raises(ShardError, match="no single shard"):
        shards.withdraw(money, judge, from_=alice.public, amount=70, reason="r")
    shards.withdraw(money, judge, from_=alice.public, amount=Decimal("0.5"), reason="r")
    rest = shards.reassign(money, judge, from_=alice.public, to=bob.public, amount="everything", reason="r")
    assert len(rest) == 2
    assert shards.to_decimal(money, shards.balance(bob.public, money).total) == Decimal("0.50")
    assert len(shards.unfreeze(money, judge, reason="r")) == 2
    shards.transfer(Transfer(money, to={alice.public: Decimal("0.45")}), bob)
    assert shards.balance(alice.public, money).total == 45


def test_a_record_is_updated_on_its_shard(shards: Shards, client: Client) -> None:
    second = shards.names[1]
    id = shards.shard(second).create(Create({"far": 1}, class_="note"), alice).asset
    assert shards.update_record(id, 1, {"far": 2}, alice).shard == second
    assert [it.value["data"] for it in shards.record_history(id)] == [{"far": 1}, {"far": 2}]
    assert [(it.shard, it.value) for it in shards.records(filter="asset.far = 2")] == [
        (second, shards.record(id).value)
    ]
    shards.delete_record(id, 2, alice)
    assert shards.count_records(filter="asset.far = 2").total == 0


def test_what_a_false_chain_has_said_is_forgotten_with_it(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    money, fooled = euros(client, 100), patient(url)
    lie(monkeypatch, url, "status", lambda it: it | {"chain_id": "0" * 64})
    lie(monkeypatch, url, "/standing", lambda it: it | {"rules": {"decimals": 6}})
    assert fooled.decimals(money) == 6
    with pytest.raises(Rejected, match="CHAIN_MISMATCH"):
        fooled.transfer(Transfer(money, to={bob.public: 1}, until=LATER), alice)
    monkeypatch.undo()
    assert fooled.decimals(money) == 2


def test_a_lone_proof_of_a_name_or_of_decimals_needs_the_creation(
    client: Client, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.declare_class({"name": "yen", "decimals": 1}, alice)
    yen, other = client.create(Create(class_="yen"), alice).asset, euros(client, 1)
    fail(monkeypatch, url.replace("127.0.0.1", "localhost"), "", 429)
    assert (twice(url, monkeypatch).resolve("yen"), twice(url, monkeypatch).decimals(yen)) == (yen, 1)
    report = json.loads(httpx.get(f"{url}/api/v2/transactions/{other}").content)
    lie(monkeypatch, url, f"transactions/{yen}", lambda _: report)
    alone = twice(url, monkeypatch)
    for read, name in ((alone.resolve, "yen"), (alone.decimals, yen), (alone.decimals, "yen")):
        with pytest.raises(Transient, match="nothing shows"):
            read(name)
