"""The queue of the payments of some keys in one asset. Those that wait together spend each other's pending change.

Every payment here has an idempotency key, so signing it again never pays twice.
docs/internals/decisions/transactions.md has the reasons for the spare output and the rest.
"""

import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from .conditions import keys_of
from .effects import Flow, Sleep
from .errors import CairnError, OutcomeUnknown, Rejected, Transient
from .queues import Queue
from .sending import Failure, Sent, Submission, Write, send_chain
from .session import Session
from .transaction import OutputReference, Share, Unspent
from .wallet import Wallet, change, covering, total

# Each further choice follows another committed payment of the same owner.
CHOICES_MAX = 1000
# It never grows: a payment that waits longer would miss the rest of a busy queue in another process.
CONFLICT_PAUSE_MAX_S = 0.05
# A slow signer must not hold up the payments that it has signed.
_SIGNING_MAX_S = 1.0
# How long a round waits for the callers of the last one: a part of that round's time, and at most this.
_REJOIN_PART = 0.25
_REJOIN_MAX_S = 0.02
# This payment after a read of outputs leaves a spare, unless the read has listed enough of them.
_SPARE_AT = 8
_SPARES_ENOUGH = 32
# After so many seconds without an idle gap, the queue rests.
_BUSY_MAX_S = 10.0
_GAP_S = 0.025
_REST_S = 0.25
# For so long after a conflict, the queue expects another process.
_CONTENDED_S = 60.0
# The codes by which the ledger says that remembered change is gone.
_STALE = frozenset({"DOUBLE_SPEND", "INPUT_NOT_FOUND"})


@dataclass(eq=False, kw_only=True)
class Order(Write):
    """One payment. `sign` takes the inputs and the change. `pay_alone` chooses outputs itself, and sends."""

    wallet: Wallet
    amount: int
    key: str
    sign: Callable[[list[Unspent], list[Share]], Flow[Submission]]
    pay_alone: Callable[[], Flow[Sent]]
    is_alone: bool = False
    conflicts: int = 0
    # Its earlier transactions, each with the one whose refusal makes it void. One validator has reported that.
    unconfirmed: dict[Submission, Submission] = field(default_factory=dict)


@dataclass
class _Link:
    order: Order
    submission: Submission
    spent: list[Unspent]
    # In the order of the outputs. The first of two is a spare.
    change: list[Unspent]


class Payer:
    def __init__(self) -> None:
        self._queue = Queue[Order]()
        # Of the last committed payment.
        self._change: list[Unspent] = []
        # After a refused first payment, the next one goes alone: its descendants would be signed in vain.
        self._is_probing = False
        # The number of payments until the one that leaves a spare.
        self._until_spare: int | None = None
        self._lost: set[OutputReference] = set()
        self._contended_until = 0.0
        self._expected = 0
        self._rejoin_until = 0.0
        self._busy_since = self._last_end = 0.0

    def remembered(self, session: Session) -> list[Unspent]:
        """The change that the next payment spends without a read."""
        return [it for it in self._change if it.output not in session.taken]

    def pay(self, order: Order) -> Flow[Sent]:
        try:
            sent: Sent = yield from self._queue.run(order, self._round, self._count, self._pause)
        except Exception as error:
            if not isinstance(error, OutcomeUnknown):
                yield from _check_void(order)
            raise
        return sent

    def _pause(self) -> Flow[None]:
        now = time.monotonic()
        if now - self._last_end >= _GAP_S:
            self._busy_since = now
        elif now - self._busy_since >= _BUSY_MAX_S:
            yield Sleep(_REST_S)
            self._busy_since = time.monotonic()
        while len(self._queue) < self._expected and time.monotonic() < self._rejoin_until:
            yield Sleep(0.001)

    def _count(self, waiting: list[Order]) -> int:
        """Of two payments with one key a block would refuse the second, and its descendants."""
        keys: set[str] = set()
        for order in waiting[: 1 if self._is_probing else waiting[0].wallet.session.list_max]:
            if order.is_alone or order.key in keys:
                break
            keys.add(order.key)
        return max(len(keys), 1)

    def _round(self, orders: list[Order]) -> Flow[None]:
        self._is_probing, self._expected = False, 0
        try:
            if orders[0].is_alone:
                self._change = []
                self._queue.finish(orders[0], (yield from orders[0].pay_alone()))
            else:
                yield from self._pay_in_chain(orders)
        finally:
            self._last_end = time.monotonic()

    def _pay_in_chain(self, orders: list[Order]) -> Flow[None]:
        session = orders[0].wallet.session
        # All orders share it, so that each transaction that made an input is read once.
        wallet = Wallet(session, orders[0].wallet.asset, orders[0].wallet.keys)
        funds = self.remembered(session)
        is_remembered = total(funds) >= sum(it.amount for it in orders)
        if not is_remembered:
            funds = yield from self._read(wallet, orders)
        chain = yield from self._sign(wallet, orders, funds, is_remembered)
        if chain:
            yield from self._send(session, chain)

    def _read(self, wallet: Wallet, orders: list[Order]) -> Flow[list[Unspent]]:
        """The outputs of these keys alone, in the order in which to spend them."""
        self._change = []
        is_contended = time.monotonic() < self._contended_until
        if self._lost:
            yield Sleep(random.uniform(0, CONFLICT_PAUSE_MAX_S))
        amounts = [it.amount for it in orders]
        own = yield from wallet.own_outputs(amounts, wants_choice=is_contended)
        if own and is_contended:
            # An output that two reads list is one that no process is paying from.
            start = random.randrange(len(own))
            own = own[start:] + own[:start]
            own.sort(key=lambda it: (it.output in self._lost, it.output not in wallet.session.listed))
        own.sort(key=lambda it: it.output in wallet.session.taken)
        self._lost = set()
        for it in own[:1000]:
            wallet.session.listed.put(it.output, True)
        has_spares = sum(it.amount >= amounts[0] for it in own) > _SPARES_ENOUGH
        self._until_spare = None if has_spares else 1 if is_contended else _SPARE_AT
        return own

    def _sign(
        self, wallet: Wallet, orders: list[Order], funds: list[Unspent], is_remembered: bool
    ) -> Flow[list[_Link]]:
        """Orders that it leaves out stay in the queue."""
        chain: list[_Link] = []
        made = {it.output for it in funds} if is_remembered else set()
        until_spare, has_uncovered = self._until_spare, False
        end = time.monotonic() + _SIGNING_MAX_S
        for at, order in enumerate(orders):
            if at and time.monotonic() > end:
                break
            if order.is_withdrawn:
                continue
            if not (spent := _inputs(order, funds)):
                # Only a read at the current height decides that. It may then cover the others.
                order.is_alone, has_uncovered = not has_uncovered, True
                continue
            rest = change(spent, order.amount)
            if until_spare is not None and len(chain) + 1 >= until_spare:
                rest = _with_spare(order, spent, rest)
            try:
                yield from wallet.confirm([it for it in spent if it.output not in made])
                submission = yield from order.sign(spent, rest)
            except Exception as error:  # noqa: BLE001
                self._queue.finish(order, error)
                continue
            if order.is_withdrawn:
                continue
            if any(it.output in made for it in spent):
                submission.unchecked_codes = _STALE
            link = _Link(order, submission, spent, _last_outputs(submission, len(rest)))
            chain.append(link)
            made.update(it.output for it in link.change)
            used = {it.output for it in spent}
            funds = link.change[-1:] + [it for it in funds if it.output not in used] + link.change[:-1]
            until_spare = None if len(rest) > 1 else until_spare
        return chain

    def _send(self, session: Session, chain: list[_Link]) -> Flow[None]:
        links, start = {it.submission: it for it in chain}, time.monotonic()
        for link in chain:
            link.order.submission = link.submission

        def report(submission: Submission, outcome: Sent | Failure) -> None:
            link, now = links.pop(submission), time.monotonic()
            is_first = len(links) == len(chain) - 1
            if is_first:
                self._expected = len(chain) + len(self._queue)
            self._rejoin_until = now + min(_REJOIN_PART * (now - start), _REJOIN_MAX_S)
            if isinstance(outcome, Sent):
                self._after_commit(link, outcome)
            elif isinstance(outcome.error, Rejected):
                self._is_probing |= is_first
                self._after_refusal(link, outcome)
            else:
                self._change = []
                self._queue.finish(link.order, outcome.error_of(submission))

        try:
            yield from send_chain(session, list(links), report)
        finally:
            if links:
                # These may be committed, without anybody to read the answer.
                self._change = []

    def _after_commit(self, link: _Link, sent: Sent) -> None:
        self._change = link.change[-1:]
        if self._until_spare is not None:
            self._until_spare = None if len(link.change) > 1 else self._until_spare - 1
        self._queue.finish(link.order, sent)

    def _after_refusal(self, link: _Link, failure: Failure) -> None:
        """An order that gets no outcome here is signed again."""
        order, is_unconfirmed = link.order, failure.error.code in failure.root.unchecked_codes
        order.submission = None
        if is_unconfirmed:
            order.unconfirmed[link.submission] = failure.root
        if failure.root is not link.submission:
            return
        if not is_unconfirmed and failure.error.code != "DOUBLE_SPEND":
            self._queue.finish(order, failure.error)
            return
        self._change = []
        self._lost.update(it.output for it in link.spent)
        self._contended_until = time.monotonic() + _CONTENDED_S
        order.conflicts += 1
        if order.conflicts >= CHOICES_MAX:
            self._queue.finish(order, too_many_conflicts())


def too_many_conflicts() -> Transient:
    return Transient(f"other payments have spent the chosen outputs {CHOICES_MAX} times")


def _check_void(order: Order) -> Flow[None]:
    """Before a payment reports a failure: raises `OutcomeUnknown` if an earlier transaction of it may be committed."""
    for own, root in order.unconfirmed.items():
        again = Submission(root.session, root.texts)
        again.is_lost = root.is_lost
        try:
            yield from again.run()
        except Rejected:
            continue
        except CairnError as error:
            raise own.unknown(error) from error
        raise own.unknown(Transient(f"a validator has falsely reported {root.id} as refused"))


def _inputs(order: Order, funds: list[Unspent]) -> list[Unspent]:
    """The first outputs that cover a payment, or else the largest. None if they cannot make one transaction."""
    spent = covering(funds, order.amount)
    if order.wallet.fitting(spent) != spent:
        spent = covering(sorted(funds, key=lambda it: -it.amount), order.amount)
    has_payer = any(order.wallet.keys[0] in keys_of(it.condition) for it in spent)
    return (
        spent if has_payer and total(spent) >= order.amount and order.wallet.fitting(spent) == spent else []
    )


def _with_spare(order: Order, spent: list[Unspent], rest: list[Share]) -> list[Share]:
    """The change in two halves, if each can pay such an amount and the transaction has room."""
    owners = spent[-1].condition
    half = total(rest) // 2
    # An output is as large as an input of its owners.
    sized = [*spent, Unspent(spent[-1].output, owners, 0)]
    if half < order.amount or order.wallet.fitting(sized) != sized:
        return rest
    return [Share(owners, half), Share(owners, total(rest) - half)]


def _last_outputs(submission: Submission, count: int) -> list[Unspent]:
    outputs = submission.members[0].outputs
    indexes = range(len(outputs) - count, len(outputs))
    return [Unspent(OutputReference(submission.id, at), *outputs[at]) for at in indexes]
