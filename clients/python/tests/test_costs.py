"""The requests and blocks of many writes at two sizes, and what a shared read may not change."""

# The fixtures are imported.
# ruff: noqa: F811

import asyncio
import json
from collections import Counter
from dataclasses import replace
from threading import Event

import pytest
from test_chains import Kms, alice, client, paid, to_bob, together, wire  # noqa: F401
from test_federation import URLS

from cairn_client import AsyncClient, Create, Insufficient, InvalidAnswer, Sent, SigningKey, Transfer


def route_of(request):
    return request.path.partition("?")[0]


def reads_of(wire):
    """By route. A busy machine repeats the reads that it leaves out."""
    routes = (route_of(it) for it in wire.requests if b'"operation"' not in (it.body or b""))
    return Counter(it for it in routes if it not in ("status", "links") and "descendants" not in it)


def at_once(wire, calls_of):
    """The results of the concurrent calls of a new client."""

    async def run():
        async with AsyncClient(URLS, retries=100) as own:
            await own.current_height()
            wire.requests.clear()
            return await asyncio.gather(*calls_of(own))

    return asyncio.run(run())


def funded(wire, client, issuer, count):
    """An asset, and new keys that have 10 shares each from a transaction of their own."""
    payers = [SigningKey.generate() for _ in range(count)]
    asset = client.create(Create(to={issuer.public: 10 * count}), issuer).asset
    together(wire, [Transfer(asset, to={it.public: 10}) for it in payers], issuer)
    return asset, payers


def lot_of(client, mill, splits, **rules):
    """A lot with 15 parts for each split. The rules are those of the parts."""
    name, authority = f"c{mill.public.lower()}", {"keys": [mill.public], "may": ["freeze"]}
    client.declare_class({"name": name, "authority": authority}, mill)
    client.declare_class({"name": f"p{name}", "authority": authority, **rules}, mill)
    lot = client.create(Create({"lot": 1}, class_=name, to={mill.public: 100}), mill).asset
    for split in range(splits):
        parts = [Create({"split": split, "part": it}, class_=f"p{name}") for it in range(15)]
        client.split(Transfer(lot, retire=1), parts, mill)
    return lot


def changing(change):
    """A fault that changes the answers of the routes for reads in bulk."""

    def fault(request, answer):
        if route_of(request) not in ("funds", "reads") or not answer.is_success:
            return answer
        found = json.loads(answer.body)
        return replace(answer, body=json.dumps(found | change(found)).encode())

    return fault


def replacing(old, new):
    return changing(lambda it: json.loads(json.dumps(it).replace(old, new)))


def without_routes(request, answer):
    return replace(answer, status=404, body=b"{}") if route_of(request) in ("funds", "reads") else answer


FAULTS = {
    "lacks the routes": without_routes,
    "answers nonsense": changing(lambda _: {"accounts": 1, "answers": 1}),
    "answers nothing": changing(lambda _: {"accounts": [], "answers": []}),
    "ends early": changing(lambda it: {name: it.get(name, [])[:2] for name in ("accounts", "answers")}),
    "leaves bodies out": changing(
        lambda it: {"transactions": [], "answers": [each | {"status": 410} for each in it.get("answers", [])]}
    ),
}


@pytest.mark.parametrize("count", [20, 100])
def test_new_payers_share_their_reads(wire, client, alice, count):
    asset, payers = funded(wire, client, alice, count)
    sent = together(wire, [to_bob(asset, idempotency_key="k")] * count, *payers)
    reads = reads_of(wire)
    assert reads.keys() == {"lookups", "funds"}
    assert reads.total() <= 10 and len(wire.lists()) <= 15
    assert len({it.height for it in sent}) <= 15
    assert paid(client, asset) == count


@pytest.mark.parametrize("count", [20, 100])
def test_a_list_from_many_payers_takes_a_few_reads_and_one_write(wire, client, alice, count):
    asset, payers = funded(wire, client, alice, count)
    drafts = at_once(wire, lambda own: [own.prepare_transfer(to_bob(asset), it.public) for it in payers])
    reports = client.send_all([it.sign(key).signed() for it, key in zip(drafts, payers)])
    assert reads_of(wire).total() <= 4 and wire.lists() == [count]
    assert len({it["height"] for it in reports}) <= 3
    assert paid(client, asset) == count


@pytest.mark.parametrize("count", [20, 100])
def test_one_payer_with_many_receipts_reads_once_for_a_chain(wire, client, alice, count):
    asset, payers = funded(wire, client, alice, count)
    together(wire, [Transfer(asset, to={alice.public: 10})] * count, *payers)
    sent = together(wire, [to_bob(asset, 10)] * count, alice)
    assert reads_of(wire).total() <= 3 and wire.lists() == [1, count - 1]
    assert len({it.height for it in sent}) <= 4


@pytest.mark.parametrize("count", [20, 100])
def test_concurrent_creations_share_lists_and_an_update_takes_two_reads(wire, client, alice, count):
    name = f"c{alice.public.lower()}"
    client.declare_class({"name": name, "records": True}, alice)
    records = [Create({"n": it}, class_=name) for it in range(count)]
    made = at_once(wire, lambda own: [own.create(it, alice) for it in records])
    assert reads_of(wire).total() <= 12 and len(wire.lists()) <= 15
    assert len({it.height for it in made}) <= 15
    sent = at_once(wire, lambda own: [own.update_record(it.asset, 1, {"n": -1}, alice) for it in made])
    # Each update leaves when its own reads are answered, so the machine decides how many share a list.
    assert reads_of(wire).total() <= 2 * count + 15
    assert len(wire.lists()) <= count == len({it.id for it in sent})


@pytest.mark.parametrize("count", [3, 15])
def test_a_split_is_one_write(wire, client, alice, count):
    lot = lot_of(client, alice, 0)
    wire.requests.clear()
    sent = client.split(Transfer(lot, retire=1), [Create({"part": it}) for it in range(count)], alice)
    assert reads_of(wire).total() <= count + 8
    assert (wire.lists(), len({it.height for it in sent})) == ([count + 1], 1)


@pytest.mark.parametrize("rules", [{}, {"records": True}])
@pytest.mark.parametrize("splits", [1, 7])
def test_a_recall_and_its_end_take_a_few_requests_and_three_blocks(wire, client, alice, splits, rules):
    lot = lot_of(client, alice, splits, **rules)
    for change, frozen, reads in ((client.recall, 15 * splits, 5), (client.end_recall, 0, 7)):
        wire.requests.clear()
        result = change(lot, alice, reason="mould")
        assert reads_of(wire).total() <= reads and wire.lists() == [1, 15 * splits]
        assert (len(result.frozen), len(result.sent)) == (frozen, 15 * splits + 1)
        assert len({it.height for it in result.sent}) <= 3


@pytest.mark.parametrize("fault", FAULTS)
def test_what_a_bulk_read_leaves_open_is_read_alone(wire, client, alice, fault):
    (asset, payers), lot = funded(wire, client, alice, 6), lot_of(client, alice, 1)
    wire.fault = FAULTS[fault]
    assert {type(it) for it in together(wire, [to_bob(asset)] * 6, *payers)} == {Sent}
    assert paid(client, asset) == 6
    assert len(client.recall(lot, alice, reason="mould").frozen) == 15
    assert len(client.end_recall(lot, alice, reason="tested").sent) == 16


def test_a_false_amount_in_a_shared_read_is_noticed_also_with_a_forged_transaction(wire, client, alice):
    asset, payers = funded(wire, client, alice, 3)
    wire.fault = replacing('"10"', '"9"')
    assert {type(it) for it in together(wire, [to_bob(asset)] * 3, *payers)} == {InvalidAnswer}
    assert wire.lists() == []


def test_a_forged_reason_in_a_shared_read_ends_no_freeze(wire, client, alice):
    lot = lot_of(client, alice, 1)
    part = next(client.descendants(lot))["asset"]["id"]
    client.freeze(part, alice, reason="stolen")
    client.recall(lot, alice, reason="mould")
    wire.fault = replacing("stolen", f"it [recall of {lot}]")
    assert client.end_recall(lot, alice, reason="tested").frozen == [part]


def test_a_poor_payer_and_a_slow_signer_hold_up_no_other(wire, client, alice):
    (asset, [slow, poor, *others]), released = funded(wire, client, alice, 6), Event()

    async def pay_rest(own):
        calls = [own.transfer(to_bob(asset, 11), poor), *(own.transfer(to_bob(asset), it) for it in others)]
        try:
            return await asyncio.wait_for(asyncio.gather(*calls, return_exceptions=True), 120)
        finally:
            released.set()

    _, rest = at_once(
        wire, lambda own: [own.transfer(to_bob(asset), Kms(slow, released.wait)), pay_rest(own)]
    )
    assert [type(it) for it in rest] == [Insufficient, *[Sent] * 4]
    assert paid(client, asset) == 5
