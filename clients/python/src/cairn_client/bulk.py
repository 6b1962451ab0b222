"""The reads of many payers, and of many items, in few requests.

It only saves requests. The caller reads by itself whatever an answer leaves open, and everything at a validator that
lacks these routes.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from . import reads
from .canonical import Json, canonical, checked_id
from .effects import Flow
from .errors import CairnError
from .queues import Job
from .response import Response, answer_of
from .session import Session, last_answer, with_query
from .transaction import AMOUNT_MAX, OutputReference, Parsed, Unspent

_ITEMS_MAX = 1000


@dataclass(frozen=True)
class Funds:
    """The oldest outputs of one key alone, as one validator lists them, and transactions that their ids prove."""

    outputs: list[Unspent] = field(default_factory=list)
    makers: dict[str, Parsed] = field(default_factory=dict)


@dataclass(eq=False, kw_only=True)
class WantedFunds(Job):
    account: Json


def funds_of(session: Session, key: str, asset: str, amount: int) -> Flow[Funds]:
    """Concurrent calls share a request. Too few outputs do not show that the key has too little."""
    account = {"public_key": key, "asset_id": asset, "amount": str(min(amount, AMOUNT_MAX))}
    return session.funds.run(
        WantedFunds(account=account), partial(_read_funds, session), lambda it: min(len(it), _ITEMS_MAX)
    )


def read_all(session: Session, paths: Sequence[str]) -> Flow[list[Json]]:
    """The result of `current_if_absent` for each path."""
    bodies = yield from _bodies(session, [f"/api/v2/{it}" for it in paths])
    found = []
    for path, body in zip(paths, bodies):
        found.append(body or (yield from reads.current_if_absent(session, path)))
    return found


def transactions(session: Session, ids: Sequence[str]) -> Flow[list[Parsed]]:
    """The result of `transaction` for each id."""
    bodies = yield from _bodies(session, [f"/api/v1/transactions/{checked_id(it)}" for it in ids])
    proven, found = _proven(bodies), []
    for id in ids:
        found.append(proven.get(id) or (yield from reads.transaction(session, id)))
    return found


def _read_funds(session: Session, wanted: list[WantedFunds]) -> Flow[None]:
    """An answer may end early. The other accounts then stay in the queue."""
    answer = yield from _post(session, "funds", {"accounts": [it.account for it in wanted]})
    found: list[Funds] = []
    with suppress(CairnError), answer_of(answer.url):
        result = answer.json()
        makers = _proven(result["transactions"])
        for job, listed in zip(wanted, result["accounts"]):
            amounts = {
                OutputReference(checked_id(it["transaction_id"]), it["output_index"]): int(it["amount"])
                for it in listed["outputs"]
            }
            outputs = [Unspent(at, job.account["public_key"], amount) for at, amount in amounts.items()]
            found.append(Funds(outputs, makers))
    for job, funds in zip(wanted, found or [Funds()] * len(wanted)):
        session.funds.finish(job, funds)


def _bodies(session: Session, targets: Sequence[str]) -> Flow[list[Json | None]]:
    """`None` stands for a target that needs a request of its own."""
    bodies: list[Json | None] = []
    while len(rest := targets[len(bodies) : len(bodies) + _ITEMS_MAX]) > 1:
        answer = yield from _post(session, "reads", {"reads": [{"target": it} for it in rest]})
        count = len(bodies)
        with suppress(CairnError), answer_of(answer.url):
            for it in answer.json()["answers"][: len(rest)]:
                session.advance_to(int(it["height"]))
                bodies.append(it["body"] if it["status"] == 200 and isinstance(it["body"], dict) else None)
        if len(bodies) == count:
            break
    return bodies + [None] * (len(targets) - len(bodies))


def _post(session: Session, route: str, body: Json) -> Flow[Response]:
    """Fails only if each single read would wait for the same timeouts."""
    path = with_query(route, {"min_height": session.height or None})
    answer = last_answer((yield from session.request(path, canonical(body), session.request_timeout)))
    # A validator of version 0.4.0 takes the request for a write, and so denies it to a credential that may only read.
    if not answer.keyless_urls and (answer.is_down or answer.has_code("NOT_CURRENT")):
        raise answer.error()
    if answer.is_success:
        session.advance_to(answer.height)
    return answer


def _proven(transactions: Sequence[Json | None]) -> dict[str, Parsed]:
    """By id, the transactions whose id is their hash. That of an erased one is not."""
    proven = {}
    for fields in filter(None, transactions):
        with suppress(ValueError):
            parsed = Parsed(fields)
            proven[parsed.id] = parsed
    return proven
