"""Each call pays once. It chooses outputs again if another payment has spent them first."""

import random
import secrets
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from contextvars import copy_context
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any

from . import reads
from .addresses import public_key
from .amounts import EVERYTHING, Everything, check_given, in_shares, with_recipients_in_shares
from .blank import with_least_metadata
from .canonical import Json, canonical, checked_id, parse
from .chains import CHOICES_MAX, CONFLICT_PAUSE_MAX_S, Order, Payer, too_many_conflicts
from .conditions import Condition, all_of, can_spend, checked_condition, keys_of
from .creation import sign_and_send
from .effects import Flow, Sleep
from .errors import Insufficient, NotFound, OutcomeUnknown, PaymentError, Rejected, ShardError, Transient
from .fields import without_terms
from .idempotency import (
    Once,
    check_unused_elsewhere,
    concealed_form,
    derived_once,
    forms_of,
    given_key,
    has_used_any,
    shard_that_used,
    with_key,
)
from .keys import Signer
from .lookalikes import check_lookalikes
from .protection import Protection, has_data, protection_of
from .seal_paths import Seal
from .sending import Sent, Submission, committed, sign
from .session import Session, check_future
from .successors import check_former_keys, has_former_keys
from .terms import Deadline, Draft, key_of, metadata_of, own_metadata, recipients, unix_ms
from .transaction import (
    TERMS,
    Amount,
    OutputReference,
    Parsed,
    Prepared,
    Share,
    Unspent,
    checked_amount,
    voucher_id,
)
from .wallet import OWNER_BYTES, ROOM_BYTES, Wallet, change, total


@dataclass(frozen=True)
class Escrow:
    """The receiver can claim the amount before `until`, and the payer from then on."""

    receiver: str
    amount: Amount
    until: Deadline


class _AnyOutputs(tuple[OutputReference, ...]):
    """The default of `spend`. It differs from the empty result of a caller's filter."""

    __slots__ = ()


_ANY_OUTPUTS = _AnyOutputs()


class _NoAmount:
    """The default of `amount`. It differs from a None that is there by mistake."""


_NO_AMOUNT = _NoAmount()


@dataclass(frozen=True)
class Transfer(Draft):
    """A payment. `retire` is an amount that leaves circulation; `spend` names the inputs.

    `everything_to` gets all that the keys can spend, or all of `spend`.
    `merge_metadata` is for the merges and moves that have to come first.
    """

    asset: str
    _: KW_ONLY
    everything_to: Condition | None = None
    retire: Amount = 0
    escrow: Escrow | None = None
    spend: Sequence[OutputReference] = _ANY_OUTPUTS
    merge_metadata: Mapping[str, Any] | None = None


def transfer(session: Session, transfer: Transfer, payer: Signer, *more: Signer) -> Flow[Sent]:
    """Pay once, also while other threads or programs pay with the same keys."""
    keys = [payer, *more]
    if paid := (yield from paid_elsewhere(session, transfer, keys)):
        return paid[1]
    yield from _check_home(session, transfer, payer)
    return (yield from transfer_here(session, transfer, *keys))


def _check_home(session: Session, transfer: Transfer, payer: Signer) -> Flow[None]:
    """No lookup sees a run that is still pending. So a new key is paid on one shard only, which refuses the second run."""
    if transfer.spend or not given_key(transfer) or not session.other_shards():
        return
    if not (home := (yield from reads.voucher(session, transfer.asset))):
        return
    forms = yield from forms_of(session, payer, transfer.idempotency_key)
    if (yield from has_used_any(session, payer.public, forms)):
        return
    for shard in session.other_shards():
        if (shard.listed_chain or (yield from shard.chain_id())) == home["chain_id"]:
            rule = f"a payment with an idempotency key is made at the home of its asset, {shard.shard}"
            raise ShardError(f"{rule}: use the `transfer` of `Shards`; nothing was sent", "NOT_HOME")


def paid_elsewhere(
    session: Session, transfer: Transfer, keys: Sequence[Signer]
) -> Flow[tuple[Session, Sent] | None]:
    """The other shard that has committed its idempotency key, and that payment. Fails if it is another one."""
    forms = yield from forms_of(session, keys[0], transfer.idempotency_key)
    if not (
        other := (yield from shard_that_used(session, keys[0].public, forms, checked_id(transfer.asset)))
    ):
        return None
    home = yield from reads.voucher(session, transfer.asset)
    chain = home["chain_id"] if home else (yield from session.chain_id())
    asset = home["asset_id"] if home else transfer.asset
    local = asset if chain == (yield from other.chain_id()) else voucher_id(chain, asset)
    transfer = yield from transfer_in_shares(session, transfer.asset, transfer)
    sent = yield from transfer_here(other, replace(transfer, asset=local), *keys)
    return other, replace(sent, asset=transfer.asset)


def transfer_here(session: Session, transfer: Transfer, payer: Signer, *more: Signer) -> Flow[Sent]:
    """The same as `transfer` without a look at other shards."""
    keys = [payer, *more]
    payment = yield from payment_of(session, transfer, [it.public for it in keys], payer)
    if transfer.spend and transfer.idempotency_key is None:
        return (
            yield from _send_named(
                session, payment.paid_by((yield from payment.choose())), payment.protection, keys
            )
        )
    return (yield from payment.pay(keys))


def prepare_transfer(session: Session, transfer: Transfer, owner: str, *more: str) -> Flow[Prepared]:
    """Choose outputs for owners who sign apart. Each call is another payment, unless it has a key or `spend`.

    It prefers outputs that this client has not put into another prepared payment in the last minute.
    """
    prepared = yield from prepare_leg(session, transfer, owner, *more, reserves=True)
    if transfer.spend or prepared.terms.keys() & {"salt", "idempotency"}:
        return prepared
    return prepared.with_terms(salt=secrets.token_hex(32))


def prepare_leg(
    session: Session,
    transfer: Transfer,
    owner: str,
    *more: str,
    reserves: bool = False,
    payer: Signer | None = None,
) -> Flow[Prepared]:
    """A transfer without signatures, which equal calls make alike. Only the `payer` can conceal its key."""
    owners, is_keyed = [public_key(it) for it in (owner, *more)], transfer.until is not None
    payment = yield from payment_of(session, transfer, owners, payer, is_keyed=is_keyed)
    forms = (yield from forms_of(session, payer, transfer.idempotency_key)) if payer else given_key(transfer)
    if forms and not payer and payment.protection.seals_text(forms[0]):
        cause = "the transfer seals the text of its idempotency key, so only its payer can tell if it is paid"
        raise ValueError(f"{cause}: use `transfer`, or a key that is no sealed value")
    payment.wallet.reserves = reserves
    yield from payment.once().check_unused()
    if forms and not payer:
        yield from payment.check_lookalikes(forms)
    yield from check_unused_elsewhere(session, owners[0], forms, transfer.asset)
    spent = yield from payment.choose()
    if not transfer.spend:
        if payment.wallet.fitting(spent) != spent:
            raise PaymentError(f"{len(spent)} outputs are too many: first transfer the amount to its owners")
        if more and payment.shares and any(can_spend(it.condition, [key]) for it in spent for key in owners):
            raise PaymentError("an owner also holds shares alone: name the outputs in `spend`")
    return payment.protection.apply(payment.paid_by(spent))


def template(session: Session, transfer: Transfer, payer: Signer) -> Flow[tuple[Prepared, Protection]]:
    """A payment in clear, without inputs and change, which the outbox chooses."""
    if transfer.spend or transfer.everything_to:
        raise ValueError("the outbox chooses outputs for an amount: sign this yourself, and pass `Presigned`")
    payment = yield from payment_of(session, transfer, [payer.public], payer)
    # The outbox knows only one form of the key, on one shard.
    forms = yield from forms_of(session, payer, transfer.idempotency_key)
    if forms and payment.protection.seals_text(forms[0]):
        if (yield from has_used_any(session, payer.public, forms[:1])):
            # The outbox compares it with the entry that has the plain form.
            payment.metadata[TERMS]["idempotency"]["key"] = payment.other_key
    elif (yield from has_used_any(session, payer.public, forms[1:])):
        raise PaymentError("a sealed payment has used this idempotency key", "IDEMPOTENCY_KEY_USED")
    yield from check_unused_elsewhere(session, payer.public, forms, transfer.asset)
    return Prepared.transfer(transfer.asset, payment.metadata, [], payment.shares), payment.protection


def remembers(session: Session, transfer: Transfer, keys: Sequence[str]) -> bool:
    """Whether the change of the last payment of these keys covers this one. Others may have spent it."""
    payer, amount = session.payers.get((transfer.asset, *keys)), total(shares_of(transfer, keys[0])[0])
    return bool(payer and not transfer.spend and 0 < amount <= total(payer.remembered(session)))


def claim(
    session: Session,
    escrow: str,
    receiver: Signer,
    metadata: Json | None = None,
    *,
    amount: Amount | Everything | _NoAmount = _NO_AMOUNT,
) -> Flow[Sent]:
    """Take the shares that a transaction has put in escrow for this key. Beyond `amount`, they go back.

    Several shares need an `amount`, or "everything".
    """
    check_given(amount)
    held = yield from _escrows_of(session, escrow, receiver.public, "receiver")
    kept = None
    if isinstance(amount, _NoAmount):
        if (shares := total([it.spent for it in held])) > 1:
            message = f'the escrow has {shares} shares: give an `amount`, or amount="everything"'
            raise PaymentError(f"{message}; nothing was sent", "AMOUNT_MISSING")
    elif amount != EVERYTHING:
        kept = checked_amount((yield from in_shares(session, held[0].asset, amount)))
    return (yield from _release(session, held, kept, receiver, metadata))


def refund(session: Session, escrow: str, sender: Signer, metadata: Json | None = None) -> Flow[Sent]:
    """Take the shares of an escrow back, from its deadline on."""
    held = yield from _escrows_of(session, escrow, sender.public, "sender")
    return (yield from _release(session, held, None, sender, metadata))


def cancel(session: Session, escrow: str, party: Signer, metadata: Json | None = None) -> Flow[Sent]:
    """Give an escrow back to its sender: as the receiver before the deadline, or as the sender from then on."""
    held = yield from _escrows_of(session, escrow, party.public, "sender", "receiver")
    return (yield from _release(session, held, 0, party, metadata))


def revoke(session: Session, statement: str, issuer: Signer, *more: Signer) -> Flow[Sent]:
    """Revoke a statement. Repeating the call adds nothing."""
    if "about" not in (yield from reads.transaction(session, statement)).terms:
        raise PaymentError(f"{statement} is no statement")
    retirement = Transfer(statement, retire=1, spend=[OutputReference(statement, 0)])
    return (yield from transfer(session, retirement, issuer, *more))


@dataclass
class _Payment:
    transfer: Transfer
    wallet: Wallet
    shares: list[Share]
    metadata: Json
    protection: Protection
    # The ledger's time if the transfer has an escrow, and otherwise 0.
    ledger_ms: int
    other_key: str | None = None

    def once(self) -> Once:
        session, text = self.wallet.session, self.transfer.idempotency_key
        return Once(session, text, self.metadata, self.protection, self._is_same, self.other_key)

    def check_lookalikes(self, forms: Sequence[str]) -> Flow[None]:
        """For a payer that cannot compute all forms of its key."""
        [(to, amount), *_], wallet = self._shares_of(0), self.wallet
        return check_lookalikes(
            wallet.session,
            wallet.asset,
            wallet.keys[0],
            forms,
            to=to,
            amount=amount or None,
            sealed=self.protection.readers,
        )

    def pay(self, keys: Sequence[Signer]) -> Flow[Sent]:
        """Pay under the idempotency key, in the queue of these keys unless the outputs are named."""
        return self.once().run(self._pay_alone(keys) if self.transfer.spend else self._pay_in_queue(keys))

    def _pay_in_queue(self, keys: Sequence[Signer]) -> Flow[Sent]:
        session, terms = self.wallet.session, self.metadata[TERMS]
        context = copy_context()

        def signed(spent: list[Unspent], rest: list[Share]) -> Flow[Submission]:
            prepared = self.protection.apply(self.paid_by(spent, rest))
            return Submission(session, [(yield from sign(prepared, keys, context))])

        order = Order(
            wallet=self.wallet,
            amount=total(self.shares),
            key=terms["idempotency"]["key"],
            sign=signed,
            pay_alone=lambda: self._pay_alone(keys),
            # The amount of everything, and the next tally of a link, depend on the payments before.
            is_alone=not self.shares or "tally" in terms.get("move", {}),
        )
        with session.payers.using((self.wallet.asset, *self.wallet.keys), Payer) as payer:
            return (yield from payer.pay(order))

    def _pay_alone(self, keys: Sequence[Signer]) -> Flow[Sent]:
        conflicts = 0
        for _ in range(CHOICES_MAX):
            spent = yield from self.choose(shuffle=conflicts > 0)
            try:
                if self.transfer.spend or self.wallet.fitting(spent) == spent:
                    prepared = self.protection.apply(self.paid_by(spent))
                    return (yield from sign_and_send(self.wallet.session, prepared, keys))
                yield from self._merge(spent, keys)
            except Rejected as error:
                if error.code != "DOUBLE_SPEND" or self.transfer.spend:
                    raise
                conflicts += 1
                yield Sleep(random.uniform(0, CONFLICT_PAUSE_MAX_S))
        raise too_many_conflicts()

    def choose(self, shuffle: bool = False) -> Flow[list[Unspent]]:
        if self.transfer.spend:
            return self.wallet.named(self.transfer.spend)
        return self.wallet.choose(total(self.shares) or None, shuffle=shuffle)

    def paid_by(self, spent: list[Unspent], rest: list[Share] | None = None) -> Prepared:
        escrow, payer = self.transfer.escrow, self.wallet.keys[0]
        if escrow:
            check_future("escrow", unix_ms(escrow.until), self.ledger_ms)
        if self.transfer.idempotency_key and not any(payer in keys_of(it.condition) for it in spent):
            raise PaymentError(f"the payer {payer}, which is the first key, owns none of the inputs")
        shares = self._shares_of(total(spent))
        rest = rest or change(spent, total(shares))
        self.wallet.check_change(spent, rest)
        return Prepared.transfer(self.wallet.asset, self.metadata, spent, shares + rest)

    def _shares_of(self, everything: int) -> list[Share]:
        return (
            [Share(checked_condition(to), everything)] if (to := self.transfer.everything_to) else self.shares
        )

    def _merge(self, outputs: list[Unspent], keys: Sequence[Signer]) -> Flow[None]:
        """Turn many outputs into one of the same owners, so that the payment is one transaction."""
        [(owners, _)] = Counter(it.condition for it in outputs).most_common(1)
        # The signatures of a successor leave little of the reserve for the caller's metadata.
        room = min(self.wallet.room, ROOM_BYTES - (8 * 1024 if self.transfer.merge_metadata else 0))
        spent = replace(self.wallet, room=room).fitting([it for it in outputs if it.condition == owners])
        if len(spent) < 2:
            raise PaymentError(f"{len(outputs)} outputs do not fit into one transaction: pay in parts")
        self.wallet.check_change(spent, change(spent, 0))
        session, asset = self.wallet.session, self.wallet.asset

        def send(metadata: Json | None, seal: Seal) -> Flow[Sent]:
            merge = Prepared.transfer(asset, metadata, spent, change(spent, 0))
            protection = yield from protection_of(session, merge.body, seal, None)
            return (yield from sign_and_send(session, protection.apply(merge), keys))

        try:
            yield from with_least_metadata(
                session, asset, self.transfer.merge_metadata, self.transfer.seal, send
            )
        except OutcomeUnknown as error:
            raise Transient(f"a merge of outputs before the payment failed: {error}") from error

    def _is_same(self, earlier: Parsed) -> bool:
        made, wanted = Counter(earlier.outputs), Counter(self._shares_of(total(earlier.outputs)))
        owners = [set(it["owners_before"]) for it in earlier.body["inputs"]]
        return (
            (earlier.operation, earlier.asset) == ("TRANSFER", self.wallet.asset)
            and wanted <= made
            and all(set(keys_of(it.condition)) in owners for it in made - wanted)
        )


def payment_of(
    session: Session,
    transfer: Transfer,
    keys: list[str],
    signer: Signer | None = None,
    *,
    is_keyed: bool = True,
    lock: Json | None = None,
    refund: Json | None = None,
) -> Flow[_Payment]:
    own_metadata(transfer.merge_metadata)
    transfer = yield from transfer_in_shares(session, transfer.asset, transfer)
    # Named outputs identify a payment by themselves.
    if is_keyed and not transfer.spend:
        transfer = with_key(transfer)
    shares, terms = shares_of(transfer, keys[0])
    owners = [it.condition for it in shares]
    metadata = yield from metadata_of(session, transfer, keys[0], terms | {"move": lock} | (refund or {}))
    if transfer.everything_to:
        owners = [checked_condition(transfer.everything_to)]
        if transfer.idempotency_key:
            # A transaction does not show that its amount was everything.
            named = "".join(f" {id}:{index}" for id, index in transfer.spend)
            metadata[TERMS]["idempotency"]["request"] = key_of(f"everything{named}")
    content = {"asset": {"id": checked_id(transfer.asset)}, "metadata": metadata}
    forms = (yield from forms_of(session, signer, transfer.idempotency_key)) if signer else []
    other_key = key_of((yield from concealed_form(session, keys[0], forms))) if forms else None
    protection = yield from protection_of(session, content, transfer.seal, signer, other_key=other_key)
    taken = len(canonical(metadata)) + OWNER_BYTES * sum(len(keys_of(it)) for it in owners)
    wallet = Wallet(session, transfer.asset, keys, ROOM_BYTES - taken - protection.added_bytes())
    ledger_ms = (yield from session.ledger_time_ms()) if transfer.escrow else 0
    payment = _Payment(
        transfer, wallet, shares, protection.content["metadata"], protection, ledger_ms, other_key
    )
    if signer and forms and protection.seals_text(forms[0]):
        yield from check_former_keys(session, signer)
        # The hash of the text would confirm a guess of a sealed value.
        payment.metadata[TERMS]["idempotency"]["key"], payment.other_key = other_key, key_of(forms[0])
    elif signer and forms and not refund and not (yield from has_former_keys(session, signer)):
        yield from payment.check_lookalikes(forms)
    return payment


def transfer_in_shares(session: Session, asset: str, transfer: Transfer) -> Flow[Transfer]:
    """`asset` is the id that this ledger has for its asset."""
    transfer = yield from with_recipients_in_shares(session, asset, transfer)
    if escrow := transfer.escrow:
        escrow = replace(escrow, amount=(yield from in_shares(session, asset, escrow.amount)))
    return replace(transfer, retire=(yield from in_shares(session, asset, transfer.retire)), escrow=escrow)


def shares_of(transfer: Transfer, payer: str) -> tuple[list[Share], Json]:
    """The outputs without the change, and the terms about them. A transfer of everything has none yet."""
    shares = recipients(transfer)
    terms: Json = {}
    if transfer.retire:
        terms["retire"] = len(shares)
        shares.append(Share(payer, checked_amount(transfer.retire)))
    if escrow := transfer.escrow:
        terms["escrow"] = [
            {"output": len(shares), "receiver": public_key(escrow.receiver), "until": unix_ms(escrow.until)}
        ]
        shares.append(Share(all_of([escrow.receiver, payer]), checked_amount(escrow.amount)))
    if bool(shares) == bool(transfer.everything_to):
        raise ValueError("a transfer needs `to`, `retire` or `escrow`, or else `everything_to` alone")
    if transfer.everything_to and not transfer.spend and not isinstance(transfer.spend, _AnyOutputs | None):
        raise ValueError("`spend` is empty, which would send all outputs: leave it out, or skip the call")
    checked_amount(total(shares) or 1)
    return shares, terms


def _send_named(
    session: Session, clear: Prepared, protection: Protection, keys: Sequence[Signer]
) -> Flow[Sent]:
    """Send a transfer of named outputs, so that a repetition finds it in spite of salt and envelopes."""
    salt, key = (yield from derived_once(session, clear, keys[0])) if has_data(clear) else ("", "")
    if protection.readers:
        clear = clear.with_terms(idempotency={"key": key, "payer": keys[0].public})
    once = Once(session, None, {TERMS: clear.terms}, protection, lambda it: it.spends == clear.spends)
    prepared = protection.apply(clear, salt)
    unsigned = prepared.to_json()
    try:
        return (yield from once.run(sign_and_send(session, prepared, keys)))
    except Rejected as error:
        if error.code != "DOUBLE_SPEND" or prepared.terms.keys() - {"chain", "salt"}:
            raise
        # The ledger may have it from a release that named no chain.
        unchained = Prepared(without_terms(parse(unsigned), "chain"))
        earlier = Parsed.read((yield from sign(unchained, keys)))
        with suppress(NotFound):
            report = yield from session.read(f"transactions/{earlier.id}")
            if report.get("status") == "committed":
                return committed(report | {"resubmitted": True}, earlier)
        raise


@dataclass(frozen=True)
class _Held:
    """An output in escrow, as one of its parties spends it."""

    asset: str
    spent: Unspent
    sender: str


def _escrows_of(session: Session, id: str, key: str, *roles: str) -> Flow[list[_Held]]:
    maker = yield from reads.transaction(session, id)
    if "escrow" not in maker.terms:
        message = (
            f"{key} is not the {roles[0]} of an escrow: {id} has none, and `reverse` pays a payment back"
        )
        raise PaymentError(message, "NO_ESCROW")
    held = []
    for escrow in maker.terms["escrow"]:
        owners, amount = maker.outputs[escrow["output"]]
        if key in keys_of(owners) and ("receiver" if key == escrow["receiver"] else "sender") in roles:
            sender = next(it for it in keys_of(owners) if it != escrow["receiver"])
            held.append(
                _Held(maker.asset, Unspent(OutputReference(id, escrow["output"]), key, amount), sender)
            )
    if not held:
        raise PaymentError(f"{key} is not the {' or '.join(roles)} of an escrow of {id}", "NO_ESCROW")
    return held


def _release(
    session: Session, held: list[_Held], kept: int | None, signer: Signer, metadata: Json | None
) -> Flow[Sent]:
    """The signer keeps so many shares, by default all, and the rest goes to the senders."""
    spent = [it.spent for it in held]
    kept = total(spent) if kept is None else kept
    if kept > total(spent):
        raise Insufficient(f"the escrow has only {total(spent)} shares")
    rests = change([replace(it.spent, condition=it.sender) for it in held], kept)
    shares = [Share(signer.public, kept), *rests] if kept else rests
    clear = Prepared.transfer(held[0].asset, own_metadata(metadata), spent, shares)
    protection = yield from protection_of(session, clear.body, {}, signer)
    return (yield from _send_named(session, clear, protection, [signer]))
