"""One asset becomes several: a group retires shares of it, and creates assets that name it as their parent."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from . import reads
from .creation import Create, creation_of
from .effects import Flow, call
from .errors import CairnError, OutcomeUnknown, PaymentError
from .exchange import bind
from .idempotency import Once, with_key
from .keys import Signer
from .payments import Transfer, payment_of, prepare_leg
from .rules import rules_in
from .seal_paths import folded
from .sending import Sent, send_group
from .session import Session
from .terms import pairs_of

# A group needs a deadline. This one outlasts every retry, and a clock that is minutes behind.
_DEADLINE_S = 3600


def split(
    session: Session, parent: Transfer, parts: Sequence[Create], owner: Signer, issuer: Signer | None = None
) -> Flow[list[Sent]]:
    """Retire shares and create the parts, all or none. The idempotency key of `parent` names the whole call."""
    check(parent, parts)
    parts = yield from inheriting(session, parent.asset, parts, owner.public)
    parent, issuer = with_key(parent), issuer or owner
    payment = yield from payment_of(session, parent, [owner.public], owner)
    creations, uses = [], [payment.once()]
    for at, part in enumerate(parts):
        key = f"{parent.idempotency_key}\0part {at} of {len(parts)} of {owner.public}"
        part = replace(part, parents=[parent.asset], idempotency_key=key)
        prepared, once = yield from creation_of(session, part, issuer.public, issuer)
        creations.append(prepared)
        uses.append(once)
    if earlier := (yield from _earlier(uses)):
        return earlier
    try:
        retirement = yield from prepare_leg(session, parent, owner.public, payer=owner)
        until = (yield from session.ledger_time_ms()) + _DEADLINE_S * 1000
        group = yield from bind(session, [retirement, *creations], until)
        yield from call(group.sign, owner, issuer)
        return (yield from send_group(session, group.signed()))
    except CairnError as error:
        # Another call with the same key may have been faster.
        with suppress(CairnError):
            if earlier := (yield from _earlier(uses)):
                return earlier
        if isinstance(error, OutcomeUnknown):
            error.idempotency_key = str(parent.idempotency_key)
        raise


def inheriting(session: Session, parent: str, parts: Sequence[Create], owner: str) -> Flow[list[Create]]:
    """The parts with the parent's owner and class, unless they name their own."""
    definition = yield from reads.class_of_asset(session, parent)
    unique = set(map(folded, definition.get("unique", ())))
    has_rules = definition.get("sealed") or definition.get("data_schema") or rules_in(definition)

    def completed(part: Create) -> Create:
        # A part with several shares for a named owner, and none of the fields that identify an asset of the class, is something else.
        names = " ".join(map(folded, part.data or ()))
        is_fungible = any(amount != 1 for _, amount in pairs_of(part))
        is_other_kind = is_fungible and unique and not (has_rules or any(it in names for it in unique))
        class_ = part.class_ or (None if is_other_kind or part.class_ == "" else definition.get("name"))
        return replace(part, class_=class_, to={owner: 1} if part.to == () else part.to)

    return [completed(it) for it in parts]


def check(parent: Transfer, parts: Sequence[Create]) -> None:
    if not parent.retire or not 1 <= len(parts) <= 15:
        raise ValueError("a split needs a transfer with `retire`, and 1 to 15 parts")
    if any(it.idempotency_key is not None for it in parts):
        raise ValueError("the idempotency key of a split belongs to its transfer")


def _earlier(uses: Sequence[Once]) -> Flow[list[Sent]]:
    found: list[Sent] = []
    for once in uses:
        if sent := (yield from once.earlier()):
            found.append(sent)
        elif found:
            raise PaymentError(
                f"{found[0].id} has used this idempotency key with other parts", "IDEMPOTENCY_KEY_USED"
            )
        else:
            break
    return found
