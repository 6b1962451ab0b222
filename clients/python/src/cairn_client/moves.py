"""Moves shares to a linked ledger: locks them, and waits until the validators have carried them."""

import random
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from decimal import Decimal
from typing import Any

from . import base58, links, reads
from .amounts import EVERYTHING, Everything, check_given, in_shares
from .canonical import Json, checked_id
from .conditions import Condition, all_of, checked_condition, keys_of
from .effects import Flow, Sleep
from .errors import CairnError, MoveError, NotFound, PaymentError, Rejected, Transient
from .idempotency import forms_of, has_used_any, random_key
from .keys import Signer
from .payments import Transfer, payment_of
from .response import answer_of
from .seal_paths import Seal
from .sending import Sent
from .session import Session
from .shard_freezes import check_freezes_over
from .successors import check_not_replaced
from .terms import Deadline, unix_ms
from .transaction import Amount, checked_amount
from .wallet import Wallet

# It outlasts a restart of the other ledger, and a clock that is minutes behind.
_DEADLINE_MS = 15 * 60_000
# A ledger refuses a deadline that is further ahead of its own time.
_DEADLINE_MAX_MS = 24 * 3_600_000
# How often a lock takes the next tally of a link with a cap. Each refusal changes the validator.
_TALLIES_MAX = 200
_POLL_S = 5.0


@dataclass(frozen=True)
class Move:
    """Shares for a receiver on a linked ledger or a shard. With `amount="everything"` it is all that the keys have.

    `until` is the deadline of the arrival, and `timeout` the seconds that a call waits for a hop.
    """

    asset: str
    _: KW_ONLY
    to_ledger: str
    to: Condition
    amount: Amount | Everything
    idempotency_key: str | None = None
    metadata: Mapping[str, Any] | None = None
    seal: Seal = field(default_factory=dict)
    until: Deadline | None = None
    timeout: float = 60
    merge_metadata: Mapping[str, Any] | None = None

    def __post_init__(self) -> None:
        object.__setattr__(self, "to", checked_condition(self.to))
        check_given(self.amount)
        if self.amount != EVERYTHING and not isinstance(self.amount, Decimal):
            checked_amount(self.amount)


@dataclass(frozen=True)
class Moved:
    """A move whose lock is committed. Both ledgers know it by its `id`."""

    id: str
    lock: Sent
    amount: int
    from_shard: str | None
    to_ledger: str
    idempotency_key: str | None


def move(session: Session, move: Move, owner: Signer, *more: Signer) -> Flow[Moved]:
    """Move shares over a link, and return when they have arrived."""
    moved = yield from lock(session, move, owner, *more)
    yield from await_move(session, moved, move.timeout)
    return moved


def lock(session: Session, move: Move, owner: Signer, *more: Signer) -> Flow[Moved]:
    """Lock the shares of a move, and do not wait for their arrival. A refund goes to all keys together."""
    move = keyed((yield from move_in_shares(session, move.asset, move)))
    yield from session.chain_for_terms()
    with answer_of(session.url):
        # One validator alone could send the shares to another linked ledger.
        found = yield from session.agreed(
            lambda at: links.link(at, move.to_ledger), "the link", lambda it: it["link"]["chain"]
        )
        link = found["link"]
        name, link["chain"] = str(link["name"]), checked_id(link["chain"])
        if not link.get("shard"):
            try:
                yield from check_not_replaced(session, keys_of(move.to))
            except PaymentError:
                # An earlier call may have locked the shares before the replacement.
                forms = yield from forms_of(session, owner, move.idempotency_key)
                if not (yield from has_used_any(session, owner.public, forms)):
                    raise
    sent = yield from _send_lock(session, move, dict(link), [owner, *more])
    try:
        with answer_of(session.url):
            amount = shares_in(move) or (yield from reads.transaction(session, sent.id)).outputs[0].amount
            report = yield from links.move_report(session, sent.id)
            moved = Moved(report["id"], sent, amount, session.shard, name, move.idempotency_key)
    except CairnError as error:
        raise _under_way(sent, move.idempotency_key, error) from error
    if report.get("state") == "refunded":
        # The lock is that of an earlier call. This confirms the refund, and raises it.
        yield from await_move(session, moved, 0)
    return moved


def await_move(session: Session, moved: Moved, timeout: float = 60) -> Flow[None]:
    """Wait until this ledger, which has the lock, knows that a move has arrived."""

    def state(at: Session) -> Flow[str]:
        return (yield from links.move_report(at, moved.lock.id))["state"]

    end = time.monotonic() + timeout
    while True:
        wait = max(0, min(end - time.monotonic(), _POLL_S, session.request_timeout / 2))
        try:
            report = yield from links.move_report(session, moved.lock.id, int(wait * 1000))
            found: object = report.get("state")
            # After a false refund the caller would pay twice, and after a false arrival not at all.
            if found in ("settled", "refunded"):
                what = "the arrival" if found == "settled" else "the refund"
                found = yield from session.agreed(state, what)
            why = report.get("problem") or f"it has no outcome after {timeout} s"
        except CairnError as error:
            found, why = None, str(error)
        if found == "settled":
            return
        if found == "refunded":
            message = f"move {moved.id} has expired, and its shares are back: a new move needs another key"
            raise MoveError(message, "REFUNDED").of(moved.lock.id, moved.idempotency_key)
        if time.monotonic() >= end:
            raise _under_way(moved.lock, moved.idempotency_key, why)
        session.fail_over(session.url)
        yield Sleep(0.05)


def move_in_shares(session: Session, asset: str, move: Move) -> Flow[Move]:
    """`asset` is the id that this ledger has for its asset."""
    if move.amount == EVERYTHING:
        return move
    return replace(move, amount=(yield from in_shares(session, asset, move.amount)))


def shares_in(move: Move) -> int | None:
    """The amount of a move that `move_in_shares` has converted."""
    return None if move.amount == EVERYTHING else checked_amount(move.amount)


def keyed(move: Move) -> Move:
    return move if move.idempotency_key is not None else replace(move, idempotency_key=random_key())


def together(keys: Sequence[Signer]) -> Condition:
    """The condition that needs all keys, in the order that the command gives them."""
    return all_of(sorted({it.public for it in keys}, key=base58.decode))


def default_deadline(source_ms: int, target_ms: int) -> int:
    """It counts from the later time of both ledgers."""
    until = max(source_ms, target_ms) + _DEADLINE_MS
    if until > source_ms + _DEADLINE_MAX_MS:
        cause = f"the destination's time is ahead, at {target_ms} ms since 1970"
        raise PaymentError(f"{cause}, and the deadline of a move can be at most a day ahead", "MOVE_DEADLINE")
    return until


def _send_lock(session: Session, move: Move, link: Json, keys: Sequence[Signer]) -> Flow[Sent]:
    chain, has_cap, owners = link["chain"], link.get("cap") is not None, [it.public for it in keys]
    amount = shares_in(move)
    transfer = Transfer(
        move.asset,
        to=[(move.to, amount)] if amount else (),
        everything_to=None if amount else move.to,
        metadata=move.metadata,
        merge_metadata=move.merge_metadata,
        seal=move.seal,
        idempotency_key=move.idempotency_key,
    )
    term = yield from _term(session, move, chain, keys)
    if "class" in term:
        yield from check_freezes_over(session, link, term["class"]["name"])
    for attempt in range(_TALLIES_MAX):
        if (has_cap or attempt) and "home_asset" not in term:
            term["tally"] = yield from _next_tally(session, move, owners)
        payment = yield from payment_of(session, transfer, owners, keys[0], lock=term)
        try:
            return (yield from payment.pay(keys))
        except Rejected as error:
            if error.code != "MOVE_TALLY":
                raise
        yield Sleep(random.uniform(0, 0.1))
    raise Transient(
        f"the tally of the link was refused {_TALLIES_MAX} times, "
        "because other moves were faster or the validators give a false one"
    )


def _term(session: Session, move: Move, chain: str, keys: Sequence[Signer]) -> Flow[Json]:
    refund = together(keys)
    if move.until is None:
        source_ms = yield from session.ledger_time_ms()
        until = default_deadline(source_ms, (yield from session.time_of_shard(chain)))
    else:
        until = unix_ms(move.until)
    owner = (
        refund if isinstance(refund, str) else {"threshold": refund.threshold, "of": [*refund.subconditions]}
    )
    term: Json = {"to": chain, "output": 0, "until": until, "refund": owner}
    if home := (yield from reads.voucher(session, move.asset, [it.public for it in keys])):
        if home["chain_id"] != chain:
            message = f"{move.asset} has come from chain {home['chain_id']}, and can only move back there"
            raise PaymentError(message, "MOVE_ASSET")
        term["home_asset"] = home["asset_id"]
    with suppress(NotFound), answer_of(session.url):
        version = yield from session.read(f"classes/{move.asset}")
        term["class"] = {"name": version["name"], "version": version["version"]}
    return term


def _next_tally(session: Session, move: Move, owners: list[str]) -> Flow[Json]:
    yield from session.current_height()
    amount = shares_in(move) or (yield from Wallet(session, move.asset, owners).spendable())
    link = yield from links.link(session, move.to_ledger, move.asset)
    with answer_of(session.url):
        last = (link["tallies"] or {})["out"][0]
        return {"number": last["number"] + 1, "total": str(int(last["total"]) + amount)}


def _under_way(lock: Sent, key: str | None, why: object) -> MoveError:
    message = f"{lock.id} has locked the shares, which will arrive or return by themselves: {why}"
    return MoveError(message, "UNDER_WAY").of(lock.id, key)
