"""Moves between shards: on request, and to bring a payer's shares together."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from .. import links, moves
from ..blank import with_least_metadata
from ..canonical import Json
from ..effects import Flow
from ..errors import (
    CairnError,
    Insufficient,
    MoveError,
    OutcomeUnknown,
    PaymentError,
    ShardError,
    Transient,
)
from ..idempotency import forms_of, has_run, has_used_any
from ..keys import Signer
from ..moves import Move, Moved, together
from ..payments import Transfer, payment_of, shares_of, transfer_in_shares
from ..response import answer_of
from ..seal_paths import Seal
from ..wallet import Wallet, total
from .finding import id_on, locate
from .listing import OnShard, Shard, ShardSet

# What some keys can spend on each shard that has any, the home first.
Spread = dict[Shard, int]


def move(
    shards: ShardSet, move: Move, owner: Signer, *more: Signer, from_: str | None = None
) -> Flow[list[Moved]]:
    """Move shares, and return when they have arrived. Vouchers go through their home, in two hops."""
    is_named = move.idempotency_key is not None
    keys, move = [owner, *more], replace(moves.keyed(move), to_ledger=move.to_ledger.lower())
    home, asset = yield from locate(shards, move.asset)
    move = yield from moves.move_in_shares(home, asset, move)
    # A wrong name must not leave the shares half way.
    if move.to_ledger != home.shard:
        yield from links.link(home, _link_to(shards, move.to_ledger))
    named = None if from_ is None else shards.named(from_)
    earlier = (yield from _earlier_source(home, move, owner)) if is_named else None
    source = earlier or named or (yield from _source(home, move, keys))
    if source.shard == move.to_ledger:
        raise _already_there(move)
    if home.shard in (source.shard, move.to_ledger):
        return [(yield from _hop(source, move, keys))]
    try:
        first = yield from _hop(source, replace(move, to_ledger=home.shard, to=together(keys)), keys)
    except (MoveError, OutcomeUnknown) as error:
        error.add_note(f"This is the first hop, to {home.shard}. Only a further call makes the second.")
        raise
    try:
        return [first, (yield from _hop(home, replace(move, amount=first.amount), keys))]
    except (MoveError, OutcomeUnknown):
        raise
    except CairnError as error:
        message = f"the shares have reached their home, {home.shard}, and the second hop failed: {error}"
        raise MoveError(message, "SECOND_HOP").of(first.lock.id, move.idempotency_key) from error


def gather(
    shards: ShardSet, transfer: Transfer, shard: str, owner: Signer, *more: Signer
) -> Flow[OnShard[Transfer]]:
    """A transfer as the client of a shard takes it. What the keys lack there moves first, each to itself."""
    target, keys = shards.named(shard), {it.public: it for it in (owner, *more)}
    transfer = yield from transfer_in_shares(*(yield from locate(shards, transfer.asset)), transfer)
    asset, amount = transfer.asset, total(shares_of(transfer, owner.public)[0])
    local = replace(transfer, asset=(yield from id_on(shards, shard, asset)))

    def is_paid() -> Flow[bool]:
        forms = yield from forms_of(target, owner, transfer.idempotency_key)
        return (yield from has_used_any(target, owner.public, forms))

    if (
        transfer.spend
        or (amount and (yield from covers(target, list(keys), asset, amount)))
        or (yield from is_paid())
    ):
        return target.answered(local)
    spread = yield from holdings(shards, asset, list(keys))
    # Only now has the validator every block.
    if (yield from is_paid()):
        return target.answered(local)
    missing = (yield from _wanted(shards, spread, amount, (asset, list(keys)))) - spread.get(target, 0)
    parts = []
    for source, key in ((it, key) for it in spread if it is not target for key in keys):
        if missing > 0 and (part := min(missing, (yield from _spendable(source, [key], asset)))):
            parts.append((source, keys[key], Move(asset, to_ledger=shard, to=key, amount=part)))
            missing -= part
    if missing > 0:
        raise _scattered(spread)
    moved = []
    for it in parts:
        moved += yield from _move_first(*it, transfer)
    return target.answered(local, moved)


def holdings(shards: ShardSet, asset: str, keys: Sequence[str]) -> Flow[Spread]:
    home, _ = yield from locate(shards, asset)
    yield from shards.catch_up()
    spread = {}
    for shard in shards.beginning_with(home):
        if held := (yield from _spendable(shard, keys, asset)):
            spread[shard] = held
    return spread


def covers(shard: Shard, keys: Sequence[str], asset: str, amount: int) -> Flow[bool]:
    return (yield from _spendable(shard, keys, asset, amount)) >= amount


def _spendable(shard: Shard, keys: Sequence[str], asset: str, enough: int | None = None) -> Flow[int]:
    local = yield from id_on(shard.shards, shard.shard, asset)
    with shard.needed():
        return (yield from Wallet(shard, local, keys).spendable(enough))


def _move_first(source: Shard, key: Signer, part: Move, payment: Transfer) -> Flow[list[Moved]]:
    def send(metadata: Json | None, seal: Seal) -> Flow[list[Moved]]:
        described = replace(part, metadata=metadata, merge_metadata=payment.merge_metadata, seal=seal)
        return move(source.shards, described, key, from_=source.shard)

    home, asset = yield from locate(source.shards, part.asset)
    # A payment that cannot be sealed must not move shares.
    yield from payment_of(home, replace(payment, asset=asset), [key.public])
    try:
        return (yield from with_least_metadata(home, asset, payment.merge_metadata, payment.seal, send))
    except Insufficient:
        # Another payment was faster, and this one finds out what is left.
        return []
    except (MoveError, OutcomeUnknown) as error:
        raise Transient(
            f"nothing was paid, because the payer's shares have to move first: {error}"
        ) from error


def _hop(source: Shard, move: Move, keys: Sequence[Signer]) -> Flow[Moved]:
    shards = source.shards
    asset = yield from id_on(shards, source.shard, move.asset)
    local = replace(move, asset=asset, to_ledger=_link_to(shards, move.to_ledger))
    moved = yield from moves.move(source, local, *keys)
    # Later reads there see the arrival. The move is done also if that shard is down by now.
    with suppress(CairnError):
        yield from shards.named(move.to_ledger).current_height()
    return moved


def _link_to(shards: ShardSet, name: str) -> str:
    """The list may name a shard otherwise than the links do."""
    return next((it.listed_chain for it in shards.all if it.shard == name), None) or name


def _has_left(shard: Shard, move: Move, payer: Signer) -> Flow[bool]:
    """Whether a shard has committed the key of a move, in either form."""
    for text in (yield from forms_of(shard, payer, move.idempotency_key)):
        if (yield from has_run(shard, payer.public, text, is_current=True)):
            return True
    return False


def _earlier_source(home: Shard, move: Move, payer: Signer) -> Flow[Shard | None]:
    """The shard that an earlier call with this key has left, whatever its destination was.

    The lock there then compares both calls. A shard that is down is passed over, so that it stops no moves of others.
    """
    used = []
    for shard in home.shards.all:
        with suppress(Transient):
            if (yield from _has_left(shard, move, payer)):
                used.append(shard)
    if any(it.shard == move.to_ledger for it in used):
        raise PaymentError(
            f"another transaction has used this idempotency key, on {move.to_ledger}", "IDEMPOTENCY_KEY_USED"
        )
    return min(used, key=lambda it: it is home, default=None)


def _source(home: Shard, move: Move, keys: Sequence[Signer]) -> Flow[Shard]:
    """The hop that reaches the receiver must leave the same shard in every run.

    That is the home, or for a move to the home the only shard with enough.
    """
    shards, owners, goes_home = home.shards, [it.public for it in keys], move.to_ledger == home.shard

    def has_left(shard: Shard) -> Flow[bool]:
        return _has_left(shard, move, keys[0])

    amount = moves.shares_in(move)
    if (
        amount
        and not goes_home
        and ((yield from covers(home, owners, move.asset, amount)) or (yield from has_left(home)))
    ):
        return home
    spread = yield from holdings(shards, move.asset, owners)
    for shard in sorted(shards.all, key=lambda it: it is home):
        if shard.shard != move.to_ledger and (yield from has_left(shard)):
            return shard
    yield from _wanted(shards, spread, amount, (move.asset, owners))
    if not (away := {it: held for it, held in spread.items() if it.shard != move.to_ledger}):
        raise _already_there(move)
    enough = [it for it, held in away.items() if held >= (amount or sum(away.values()))]
    is_partial = amount is None and away != spread and move.to != together(keys)
    if is_partial or not enough or (goes_home and len(enough) > 1):
        raise _scattered(spread)
    return enough[0]


def _wanted(
    shards: ShardSet, spread: Spread, amount: int | None, account: tuple[str, list[str]]
) -> Flow[int]:
    held = sum(spread.values())
    if not amount or amount > held:
        yield from _check_at_rest(shards, *account)
    if held < (amount or 1):
        raise Insufficient(f"the keys have only {held} on all shards, and {amount or 1} are needed")
    return amount or held


def _check_at_rest(shards: ShardSet, asset: str, keys: list[str]) -> Flow[None]:
    """Fails if the keys may have more: on an unlisted shard, or under way to themselves."""
    chains, (_, id) = (yield from shards.check_complete()), (yield from locate(shards, asset))

    def is_own(owner: str | Json) -> bool:
        return owner in keys if isinstance(owner, str) else all(map(is_own, owner["of"]))

    for shard in shards.all:
        page: Json = {}
        while not page or page.get("next_cursor"):
            page = yield from shard.read("moves", limit=1000, cursor=page.get("next_cursor"))
            with answer_of(shard.url):
                for it in filter(None, (row["record"] for row in page["items"])):
                    if (
                        (it["asset"], it["refund"]) == (id, it["receiver"])
                        and it["to"] in chains
                        and is_own(it["receiver"])
                    ):
                        raise Transient(f"the keys have shares under way, locked by {it['lock']}: try again")


def _scattered(spread: Spread) -> ShardError:
    held = ", ".join(f"{amount} shares on {it.shard}" for it, amount in spread.items())
    return ShardError(
        f"the keys have {held}: name the shard to take them from, or move them to one", "SCATTERED"
    )


def _already_there(move: Move) -> ShardError:
    return ShardError(f"the shares are on {move.to_ledger} already: transfer them", "ALREADY_THERE")
