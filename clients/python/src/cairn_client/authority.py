"""The authority of a class reassigns or withdraws shares, also frozen and expired ones."""

import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NotRequired, TypedDict, Unpack

from . import cautions
from .addresses import public_key
from .amounts import EVERYTHING, Everything, check_given, in_shares
from .canonical import Json, checked_id
from .conditions import Condition, all_of, checked_condition, keys_of
from .creation import sign_and_send
from .effects import Flow
from .errors import Insufficient, PaymentError
from .freezing import no_power
from .idempotency import check_unused_elsewhere, use_of
from .keys import Signer
from .links import check_only_shard
from .records import revision_terms
from .response import answer_of
from .rivals import until_first
from .rules import stays_at_home
from .sending import Sent
from .session import Session
from .standing import standing
from .terms import key_of
from .transaction import TERMS, Amount, OutputReference, Prepared, Share, Unspent, checked_amount
from .wallet import Wallet, change, covering, total

# The most signatures in one act. With more, it might not fit a transaction.
_SIGNATURES_MAX = 128


class Taking(TypedDict):
    """An act needs `amount` or `spend`, unless `from_` has a single share.

    "everything" is all that `from_` owns alone. `spend` may have other owners too, or be in escrow.
    """

    from_: str
    reason: str
    amount: NotRequired[Amount | Everything]
    spend: NotRequired[OutputReference]
    idempotency_key: NotRequired[str | None]


@dataclass(frozen=True)
class Act:
    """A withdrawal has no new owner."""

    asset: str
    to: Condition | None
    from_: str
    reason: str
    amount: int | None = None
    spend: OutputReference | None = None
    idempotency_key: str | None = None
    # The term by which it pays a payment back.
    refund: Json | None = None
    allows_everything: bool = False

    @property
    def power(self) -> str:
        return "withdraw" if self.to is None else "reassign"

    @property
    def takes_all(self) -> bool:
        return self.amount is None and self.spend is None

    def check_amount(self, held: int) -> None:
        if self.takes_all and not self.allows_everything and held > 1:
            message = f'{self.from_} has {held} shares: give an `amount`, or amount="everything"'
            raise PaymentError(f"{message}; nothing was sent", "AMOUNT_MISSING")


def reassign(
    session: Session, asset: str, key: Signer, *more: Signer, to: Condition, **taking: Unpack[Taking]
) -> Flow[list[Sent]]:
    """Give shares to another owner. Many outputs take several transactions, unless there is an `amount`."""
    act = yield from act_of(session, asset, new_owner(to), taking)
    return (yield from perform(session, act, [key, *more]))


def withdraw(
    session: Session, asset: str, key: Signer, *more: Signer, **taking: Unpack[Taking]
) -> Flow[list[Sent]]:
    """Retire shares in the same way. It deletes a record."""
    act = yield from act_of(session, asset, None, taking)
    return (yield from perform(session, act, [key, *more]))


def prepare_reassignment(
    session: Session, asset: str, signer: str, *more: str, to: Condition, **taking: Unpack[Taking]
) -> Flow[Prepared]:
    """The first transaction of `reassign`, for keys that sign apart."""
    act = yield from act_of(session, asset, new_owner(to), taking)
    return (yield from _prepare(session, act, [signer, *more]))


def prepare_withdrawal(
    session: Session, asset: str, signer: str, *more: str, **taking: Unpack[Taking]
) -> Flow[Prepared]:
    """The first transaction of `withdraw`, for keys that sign apart."""
    act = yield from act_of(session, asset, None, taking)
    return (yield from _prepare(session, act, [signer, *more]))


def new_owner(to: Condition) -> Condition:
    if not to:
        raise ValueError("a reassignment needs the new owner in `to`")
    return checked_condition(to)


def act_of(session: Session, asset: str, to: Condition | None, taking: Taking) -> Flow[Act]:
    fields: Json = {**taking}
    check_given(amount := taking.get("amount", 1))
    if amount == EVERYTHING:
        fields |= {"amount": None, "allows_everything": True}
    elif "amount" in taking:
        fields["amount"] = checked_amount((yield from in_shares(session, asset, amount)))
    if "spend" in taking and not taking["spend"]:
        raise ValueError("`spend` is empty, which would take all outputs: leave it out, or skip the call")
    if "from_" in taking:
        fields["from_"] = public_key(taking["from_"])
    act = Act(checked_id(asset), to, **fields)
    if act.takes_all and act.idempotency_key is not None:
        raise ValueError(
            "an idempotency key needs `amount` or `spend`: taking all can be repeated without one"
        )
    if act.to == act.from_ and not act.spend:
        raise ValueError(f"{act.from_} is the former and the new owner")
    return act


def perform_if_held(session: Session, act: Act, keys: Sequence[Signer]) -> Flow[list[Sent]]:
    def attempt() -> Flow[Sent | None]:
        if sent := (yield from earlier(session, act, keys[0].public)):
            return sent
        prepared = yield from _next(session, act, [it.public for it in keys])
        return (yield from sign_and_send(session, prepared, keys)) if prepared else None

    done = []
    while sent := (yield from until_first(attempt)):
        done.append(sent)
        if not act.takes_all:
            break
    return done


def earlier(session: Session, act: Act, signer: str) -> Flow[Sent | None]:
    """The committed transaction of its idempotency key. Fails if that is another one."""
    if act.idempotency_key is None:
        return None
    yield from session.current_height()
    if not (use := (yield from use_of(session, {"payer": signer, "key": key_of(act.idempotency_key)}))):
        return None
    made, sent = use
    term, (owners, amount) = made.terms.get("authority", {}), made.outputs[0]
    if not (
        (made.asset, term.get("act")) == (act.asset, act.power)
        and act.from_ in term["from"]
        and act.amount in (None, amount)
        and act.to in (None, owners)
        and act.spend in (None, made.spends[0])
    ):
        message = f"transaction {made.id} has used this idempotency key for something else"
        raise PaymentError(message, "IDEMPOTENCY_KEY_USED")
    return sent


def owned_alone(session: Session, act: Act) -> Flow[list[Unspent]]:
    yield from session.current_height()
    wallet = Wallet(session, act.asset, [act.from_])
    held = yield from wallet.holdings(None)
    if not held:
        # A wallet leaves out the output of an attestation, which has no shares.
        with answer_of(session.url):
            for row in (yield from wallet.rows(act.from_)):
                if "about" in (row["metadata"] or {}).get(TERMS, {}) and row["public_keys"] == [act.from_]:
                    return [Unspent(OutputReference(act.asset, 0), act.from_, int(row["amount"]))]
    return [it for it in held if it.condition == act.from_]


def nothing_held(act: Act) -> Insufficient:
    return Insufficient(
        f"{act.from_} owns no shares of {act.asset} alone: name a joint output or an escrow in `spend`"
    )


def perform(session: Session, act: Act, keys: Sequence[Signer]) -> Flow[list[Sent]]:
    yield from _check_reach(session, act, keys[0].public)
    if not (done := (yield from perform_if_held(session, act, keys))):
        raise nothing_held(act)
    if act.takes_all:
        yield from cautions.warn(cautions.of_left_outputs(session, act.asset, act.from_))
    return done


def _check_reach(session: Session, act: Act, signer: str) -> Flow[None]:
    yield from session.chain_for_terms()
    if act.idempotency_key is not None and not act.spend:
        yield from check_unused_elsewhere(session, signer, [act.idempotency_key], act.asset)
    if act.takes_all and not stays_at_home((yield from standing(session, act.asset))["rules"]):
        yield from check_only_shard(session, f"all shares of {act.from_}")


def _prepare(session: Session, act: Act, given: Sequence[str]) -> Flow[Prepared]:
    signers = [public_key(it) for it in given]
    yield from _check_reach(session, act, signers[0])
    if sent := (yield from earlier(session, act, signers[0])):
        raise PaymentError(f"it is committed already, as {sent.id}", "IDEMPOTENCY_KEY_USED")
    if not (prepared := (yield from _next(session, act, signers))):
        raise nothing_held(act)
    return prepared


def _next(session: Session, act: Act, signers: Sequence[str]) -> Flow[Prepared | None]:
    """Gives `None` if the owner has nothing left."""
    chain = yield from session.chain_for_terms()
    yield from session.current_height()
    now = yield from standing(session, act.asset)
    if act.power not in (now["authority"] or {}).get("may", ()):
        raise no_power(act.power, act.asset)
    if not (spent := (yield from _taken(session, act, _SIGNATURES_MAX // len(signers)))):
        return None
    former, amount = spent[0].condition, act.amount or total(spent)
    terms: Json = {"chain": chain, "salt": secrets.token_hex(32)}
    terms["authority"] = {"act": act.power, "from": keys_of(former)}
    if act.to is None:
        terms |= {"retire": 0} | (revision_terms(now) if now["rules"].get("records") else {})
    if act.idempotency_key is not None:
        terms["idempotency"] = {"key": key_of(act.idempotency_key), "payer": signers[0]}
    terms |= act.refund or {}
    inputs = [Unspent(it.output, all_of(sorted(set(signers))), it.amount) for it in spent]
    shares = [Share(act.to or former, amount), *change(spent, amount)]
    return Prepared.transfer(act.asset, {"reason": act.reason, TERMS: terms}, inputs, shares)


def _taken(session: Session, act: Act, most: int) -> Flow[list[Unspent]]:
    """The outputs for one transaction. The ledger compares their amounts, and their owners with the term."""
    if act.spend:
        held = yield from Wallet(session, act.asset).named([act.spend])
        if act.from_ not in keys_of(held[0].condition):
            raise PaymentError(f"{act.from_} is no owner of that output of {act.spend[0]}", "NOT_OWNER")
    else:
        held = yield from owned_alone(session, act)
    act.check_amount(total(held))
    largest = sorted(held, key=lambda it: -it.amount)[:most]
    if act.amount is None or not held:
        return largest
    if total(held) < act.amount:
        raise Insufficient(f"{act.from_} has only {total(held)} shares of {act.asset}")
    if total(largest) < act.amount:
        raise PaymentError(f"one act takes at most {total(largest)} shares, which lie in many outputs")
    return covering(largest, act.amount)
