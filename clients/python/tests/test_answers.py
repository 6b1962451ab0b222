"""The logic against scripted answers of validators, without a network."""

import json

import pytest

from cairn_client import CairnError, OutcomeUnknown, Prepared, Rejected, Sent, SigningKey, Transient
from cairn_client.bulk import _bodies
from cairn_client.effects import Call, Emit, Receive, Request, Sleep
from cairn_client.errors import InvalidAnswer
from cairn_client.events import stream
from cairn_client.moves import Move, _term
from cairn_client.response import LOST, UNREACHABLE, Response
from cairn_client.sending import send
from cairn_client.session import Session
from cairn_client.transaction import voucher_id

KEY = SigningKey(bytes(32))
SIGNED = Prepared.create(None, None, [(KEY.public, 1)], [KEY.public]).sign(KEY).signed()
ID = json.loads(SIGNED)["id"]
OK = 200, {"id": ID, "status": "committed", "height": 7, "index": 0}
OTHER = 200, OK[1] | {"id": "0" * 64}
SPENT, PENDING = (409, {"code": "DOUBLE_SPEND"}), (409, {"code": "INPUT_PENDING"})
DOWN, SILENT, LIMITED, DENIED = (UNREACHABLE, {}), (LOST, {}), (429, {}), (401, {})


def new_session():
    return Session("http://a,http://b,http://c,http://A/", 1, 30, 150)


def play(flow, script):
    """The result of a flow that takes exactly these answers, and its effects."""
    script, effects, answer = list(script), [], None
    try:
        while True:
            effects.append(effect := flow.send(answer))
            if isinstance(effect, Receive):
                answer = script.pop(0)
            elif isinstance(effect, Call):
                answer = effect.function()
            elif isinstance(effect, Request):
                status, body = script.pop(0)
                answer = Response(
                    effect.url, status, json.dumps(body).encode(), 3, 2 if status == 429 else None
                )
    except (StopIteration, CairnError) as end:
        assert not script
        return getattr(end, "value", end), effects


@pytest.mark.parametrize(
    ("script", "outcome"),
    [
        ([DOWN, SILENT, OK], Sent),
        ([LIMITED, OK], Sent),
        ([PENDING, PENDING, OK], Sent),
        ([SPENT, OK], Sent),
        ([SPENT, SILENT, DOWN, OK], Sent),
        ([SPENT, SILENT, SPENT], Rejected),
        ([SPENT, DOWN, DOWN], Rejected),
        ([DENIED, OK], Sent),
        ([DENIED] * 3, Rejected),
        ([DOWN, DOWN, DOWN], Transient),
        ([SILENT, DOWN, DOWN], OutcomeUnknown),
        ([(503, {}), DENIED, DENIED], OutcomeUnknown),
        ([PENDING, DOWN, DOWN, DOWN], OutcomeUnknown),
        ([SPENT, SILENT, DOWN, SILENT], OutcomeUnknown),
        ([SILENT, (404, {}), (404, {}), DOWN], OutcomeUnknown),
        ([OTHER, SPENT, DOWN], OutcomeUnknown),
    ],
)
def test_the_same_bytes_are_sent_until_the_outcome_is_known(script, outcome):
    result, effects = play(send(new_session(), SIGNED), script)
    assert type(result) is outcome
    assert {it.body for it in effects if isinstance(it, Request)} == {SIGNED}
    assert (Sleep(2) in effects) == (LIMITED in script)
    assert outcome is not OutcomeUnknown or (result.id, result.transactions) == (ID, [SIGNED])


def test_reads_wait_for_the_seen_height_unless_the_chain_lacks_it():
    session = new_session()
    play(send(session, SIGNED), [OK])
    _, effects = play(session.read("assets"), [(503, {"code": "HEIGHT_NOT_REACHED"})] * 3 + [OK])
    assert (effects[0].path, session.height) == ("assets?min_height=7", 3)


def test_a_false_height_fails_one_proof_only():
    session = new_session()
    session.advance_to(99)
    play(
        session.first_valid("assets", None, Response.error),
        [(503, {"code": "HEIGHT_NOT_REACHED"})] * 5 + [OK],
    )
    assert session.height == 3


@pytest.mark.parametrize(("script", "status"), [([SPENT, OK], 200), ([SPENT] * 3, 409)])
def test_a_proof_that_is_not_final_counts_only_if_no_other_is(script, status):
    flow = new_session().first_valid("receipt", None, lambda it: it.status, lambda it: it == 200)
    assert play(flow, script)[0] == status


def test_a_stream_resumes_after_its_last_whole_event():
    first, second = 'id: 1:0\ndata: {"n":"\u2028"}\n\n'.encode(), b'id: 1\ndata: {"n":2}\n\n'
    script = [
        OK,
        first[:21],
        first[21:] + second[:-1],
        b"",
        DOWN,
        OK,
        first + second + b"id: 9\n\n",
        b"",
        *[DENIED] * 3,
    ]
    _, effects = play(stream(new_session(), from_=1), script)
    assert [it.item["n"] for it in effects if isinstance(it, Emit)] == ["\u2028", 2]
    assert [it.path.split("=")[1] for it in effects if isinstance(it, Request)] == [
        "1",
        "1%3A0",
        "1%3A0",
        *["9"] * 3,
    ]


def test_a_pruned_voucher_goes_to_the_home_that_its_id_proves():
    chain, asset = "1" * 64, "2" * 64
    move = Move(voucher_id(chain, asset), to_ledger="home", to=KEY.public, amount=1)

    def term(claimed, *rest):
        page = 200, {"items": [{"home": {"chain_id": chain, "asset_id": claimed}}]}
        script = [(200, {"time_ms": 7}), *[(410, {})] * 3, OK, page, *rest]
        return play(_term(new_session(), move, chain, [KEY]), script)[0]

    assert term(asset, (404, {}))["home_asset"] == asset
    assert type(term("9" * 64)) is InvalidAnswer


def test_reads_that_old_validators_deny_in_bulk_are_left_to_single_reads_while_another_is_down():
    assert play(_bodies(new_session(), ["a", "b"]), [DOWN, (403, {}), (403, {})])[0] == [None, None]
    assert isinstance(play(_bodies(new_session(), ["a", "b"]), [DOWN] * 3)[0], Transient)
