"""Chooses the outputs that a payment spends, and computes its change."""

import random
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from . import bulk, reads
from .canonical import Json
from .conditions import Condition, can_spend, condition_of, keys_of
from .effects import Flow
from .errors import Insufficient, InvalidAnswer, PaymentError, Pruned, Transient
from .response import STORE_UNAVAILABLE, answer_of
from .session import Session
from .transaction import AMOUNT_MAX, TERMS, OutputReference, Parsed, Share, Unspent

# The approximate size of an input or output for each of its owners.
OWNER_BYTES = 340
# The size of a transaction, less a reserve for the change and the fixed fields.
ROOM_BYTES = 56 * 1024
# Most payments need only the first rows.
_FIRST_PAGE, _PAGE = 100, 1000


@dataclass
class Wallet:
    """The outputs of an asset that some keys can spend. `room` is the bytes for inputs."""

    session: Session
    asset: str
    keys: Sequence[str] = ()
    room: int = ROOM_BYTES
    # Whether it chooses for a draft, which prefers the outputs that no other draft has.
    reserves: bool = False
    _makers: dict[str, Parsed] = field(default_factory=dict)

    def choose(self, amount: int | None, *, shuffle: bool = False) -> Flow[list[Unspent]]:
        """The oldest outputs for an amount, or else the largest, which may not fit either. None takes all."""
        held = [] if amount is None else (yield from self.holdings(amount))
        if amount is None or total([it for it in held if self._is_own(it)]) < amount:
            # A validator that lags could show a part as everything, too little, or only some of the co-owners.
            yield from self.session.current_height()
            held = yield from self.holdings(amount)
        amount = amount or total(held) or 1
        if total(held) < amount:
            try:
                yield from reads.creation(self.session, self.asset)
            except Transient as error:
                if error.code != STORE_UNAVAILABLE:
                    raise
            raise Insufficient(
                f"{'+'.join(self.keys)} has only {total(held)} shares of {self.asset}, and {amount} are needed"
            )
        if shuffle and len(self.keys) == 1:
            random.shuffle(held)
        held = self._candidates(held, amount)
        chosen = self._reserve(held, amount) if self.reserves else self._pick(held, amount)
        yield from self.confirm(chosen)
        return chosen

    def confirm(self, chosen: list[Unspent]) -> Flow[None]:
        """Compare listed outputs with their transactions. No signature covers the condition that gets the change."""
        is_store_away = False
        for it in chosen:
            # Each further read would wait for all its retries. Such an output stays unproven.
            if is_store_away and it.output.transaction_id not in self._makers:
                continue
            try:
                [made] = yield from self.named([it.output])
            except Pruned:
                continue
            except Transient as error:
                if error.code != STORE_UNAVAILABLE:
                    raise
                is_store_away = True
                continue
            if made != it or not _is_free(self._makers[it.output.transaction_id].terms, it):
                raise InvalidAnswer(f"{self.session.url}: {it.output} differs from its transaction")

    def spendable(self, enough: int | None = None) -> Flow[int]:
        """The amount that the keys can spend. It may stop counting at `enough`."""
        return total((yield from self.holdings(enough)))

    def named(self, outputs: Sequence[OutputReference]) -> Flow[list[Unspent]]:
        """Outputs as their transactions have them. They may be spent."""
        found = []
        for id, index in outputs:
            if id not in self._makers:
                self._makers[id] = yield from reads.transaction(self.session, id)
            maker = self._makers[id]
            if maker.asset != self.asset or index not in range(len(maker.outputs)):
                raise PaymentError(f"{id}:{index} is no output of {self.asset}")
            found.append(Unspent(OutputReference(id, index), *maker.outputs[index]))
        return found

    def is_unproven(self, output: Unspent) -> bool:
        """Whether the owners and the amount of a chosen output are the word of a single validator."""
        maker = self._makers.get(output.output.transaction_id)
        return maker is None or (bool(maker.erased) and len(self.session.urls) == 1)

    def check_change(self, spent: Sequence[Unspent], rest: Sequence[Share]) -> None:
        """That validator could add a key of its own to the owners of the change."""
        for it in filter(self.is_unproven, spent):
            if not self._is_own(it) and any(it.condition == share.condition for share in rest):
                raise unproven(it)

    def fitting(self, outputs: list[Unspent]) -> list[Unspent]:
        """The first outputs that fit into a transaction by size and sum; at least one."""
        size = amount = 0
        for at, it in enumerate(outputs):
            size += OWNER_BYTES * len(keys_of(it.condition))
            amount += it.amount
            if at and (size > self.room or amount > AMOUNT_MAX):
                return outputs[:at]
        return outputs

    def rows(self, key: str) -> Flow[list[Json]]:
        """All unspent outputs that list a key, as a node has them."""
        rows: list[Json] = []
        query = {"public_key": key, "asset_id": self.asset, "spent": False}
        while True:
            page = yield from self.session.read("outputs", limit=_PAGE, **query)
            rows += page["items"]
            if not page.get("next_cursor"):
                return rows
            query["cursor"] = page["next_cursor"]

    def holdings(self, amount: int | None) -> Flow[list[Unspent]]:
        """The outputs that the keys can spend, as a node lists them. It may stop at `amount`."""

        def is_enough(own: list[Unspent]) -> bool:
            free = [it for it in own if not (self.reserves and it.output in self.session.taken)]
            return amount is not None and total(self.fitting(free)) >= amount

        # Equal calls for a member of a group must choose alike, whichever routes their validators have.
        if amount and self.reserves and (funds := (yield from self._funds(amount, is_enough))):
            return funds
        return (yield from self._listed(is_enough, _FIRST_PAGE if amount else _PAGE))

    def own_outputs(self, amounts: list[int], *, wants_choice: bool) -> Flow[list[Unspent]]:
        """The outputs that list no other key. It may stop when they cover these payments."""

        def is_enough(own: list[Unspent]) -> bool:
            largest = sorted(own, key=lambda it: -it.amount)
            return total(own) >= sum(amounts) and total(self.fitting(largest)) >= max(amounts)

        if not wants_choice and (funds := (yield from self._funds(sum(amounts), is_enough))):
            return funds
        held = yield from self._listed(is_enough, _PAGE if wants_choice else _FIRST_PAGE)
        return list(filter(self._is_own, held))

    def _funds(self, amount: int, is_enough: Callable[[list[Unspent]], bool]) -> Flow[list[Unspent]]:
        """The first outputs, from a read that other payers share. None if it takes the whole list."""
        if len(self.keys) > 1:
            return []
        funds = yield from bulk.funds_of(self.session, self.keys[0], self.asset, amount)
        if not is_enough([it for it in funds.outputs if it.output not in self.session.taken]):
            return []
        ids = {it.output.transaction_id for it in funds.outputs}
        self._makers.update({id: funds.makers[id] for id in ids if id in funds.makers})
        return funds.outputs

    def _listed(self, is_enough: Callable[[list[Unspent]], bool], limit: int) -> Flow[list[Unspent]]:
        held: dict[OutputReference, Unspent] = {}
        for key in self.keys:
            query = {"public_key": key, "asset_id": self.asset, "spent": False}
            while True:
                page = yield from self.session.read("outputs", limit=limit, **query)
                with answer_of(self.session.url):
                    # A node that has pruned an output lacks the details of a nested condition.
                    for row in (it for it in page["items"] if it["condition"]["details"]):
                        output = OutputReference(row["transaction_id"], row["output_index"])
                        it = Unspent(output, condition_of(row["condition"]["details"]), int(row["amount"]))
                        terms = (row["metadata"] or {}).get(TERMS, {})
                        if (
                            can_spend(it.condition, self.keys)
                            and not row.get("escrow")
                            and _is_free(terms, it)
                        ):
                            held[output] = it
                if not page.get("next_cursor") or is_enough(list(filter(self._is_own, held.values()))):
                    break
                query["cursor"], limit = page["next_cursor"], _PAGE
        return list(held.values())

    def _candidates(self, held: list[Unspent], amount: int) -> list[Unspent]:
        """The own outputs, and the shared ones if needed. A part of those pays only if all joint outputs have the same owners."""
        own = [it for it in held if self._is_own(it)]
        if total(own) >= amount:
            return own
        owners = {frozenset(keys_of(it.condition)) for it in held}
        if amount < total(held) and sum(len(it) > 1 for it in owners) > 1:
            cause = f"{'+'.join(self.keys)} can spend {self.asset} from outputs with different further owners"
            raise PaymentError(f"{cause}: say whose shares pay by naming the outputs in `spend`", "AMBIGUOUS")
        return own + [it for it in held if not self._is_own(it)]

    def _pick(self, held: list[Unspent], amount: int) -> list[Unspent]:
        chosen = covering(held, amount)
        if self.fitting(chosen) != chosen:
            chosen = covering(sorted(held, key=lambda it: -it.amount), amount)
        return chosen

    def _reserve(self, held: list[Unspent], amount: int) -> list[Unspent]:
        """Other drafts may have been thrown away, so their outputs are taken if the rest cannot pay."""
        taken = self.session.taken
        with taken.lock:
            chosen = self._pick(held, amount)
            free = self._pick([it for it in held if it.output not in taken], amount)
            if total(free) >= amount and self.fitting(free) == free:
                chosen = free
            for it in chosen:
                taken.put(it.output, True)
        return chosen

    def _is_own(self, output: Unspent) -> bool:
        return all(key in self.keys for key in keys_of(output.condition))


def only_output(session: Session, asset: str) -> Flow[Json | None]:
    """The unspent output of an asset with one share, whoever owns it."""
    page = yield from session.read("outputs", asset_id=asset, spent=False, limit=1)
    with answer_of(session.url):
        return next(iter(page["items"]), None)


def unproven(it: Unspent) -> PaymentError:
    message = f"{it.output.transaction_id} is erased or pruned: name a further node that confirms its outputs"
    return PaymentError(message, "UNPROVEN_OUTPUT")


def total(outputs: Sequence[Unspent | Share]) -> int:
    return sum(it.amount for it in outputs)


def change(spent: Sequence[Unspent], amount: int) -> list[Share]:
    """The rest after the amount is taken from the outputs in order. It keeps its owners."""
    rests: Counter[Condition] = Counter()
    for it in spent:
        taken = min(it.amount, amount)
        rests[it.condition] += it.amount - taken
        amount -= taken
    if amount:
        raise Insufficient(f"the named outputs have only {total(spent)} shares")
    return [Share(*it) for it in (+rests).items()]


def covering(outputs: list[Unspent], amount: int) -> list[Unspent]:
    for at, it in enumerate(outputs):
        if amount <= 0:
            return outputs[:at]
        amount -= it.amount
    return list(outputs)


def _is_free(terms: Json, unspent: Unspent) -> bool:
    """Whether an output has shares outside an escrow."""
    escrowed = [it["output"] for it in terms.get("escrow", [])]
    return not ("about" in terms or "declares" in terms or unspent.output.output_index in escrowed)
