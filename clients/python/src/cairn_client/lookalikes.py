"""Stops a payment that may repeat one whose idempotency key it cannot compute.

A payment that seals the text of its key publishes a keyed hash. Without the secret that made it, a client can only see
that the payer has paid the same recipient the same amount, and has sealed a field.
"""

from collections.abc import Collection, Sequence

from .canonical import Json
from .conditions import Condition, keys_of
from .effects import Flow
from .errors import CairnError, PaymentError
from .fields import envelopes_of
from .idempotency import has_used_any
from .response import SEARCH_OFF, STORE_UNAVAILABLE, answer_of
from .session import Session
from .transaction import TERMS

# So many of a recipient's last outputs of an asset are read. It is the largest page.
_RECEIPTS_MAX = 1000


def check_lookalikes(
    session: Session,
    asset: str,
    payer: str,
    forms: Sequence[str],
    *,
    to: Condition,
    amount: int | None,
    sealed: Collection[str],
) -> Flow[None]:
    """`forms` are the known texts of its key, and `sealed` the paths that it seals. No `amount` is everything."""
    recipient = list(keys_of(to))

    def is_alike(output: Json) -> bool:
        metadata = output["metadata"] or {}
        return (
            amount in (None, int(output["amount"]))
            and set(output["public_keys"]) == set(recipient)
            and metadata.get(TERMS, {}).get("idempotency", {}).get("payer") == payer
            and any(path not in sealed for path in envelopes_of({"asset": {}, "metadata": metadata}))
        )

    yield from session.current_height()
    page = yield from _last_received(session, recipient[0], asset)
    with answer_of(session.url):
        alike = next((it["transaction_id"] for it in page["items"] if is_alike(it)), None)
    # A repetition that finds its key pays nothing.
    if alike and not (yield from has_used_any(session, payer, forms)):
        raise PaymentError(
            f"transaction {alike} has paid this recipient this amount with a sealed field, which may be this "
            "idempotency key. Only the key that signed it can tell: pay with that key, or with a successor that "
            "has it as a former key. If this is another payment, seal that field too, or leave out the "
            "idempotency key",
            "MAY_BE_PAID",
        )


def _last_received(session: Session, owner: str, asset: str) -> Flow[Json]:
    """A node without the old blocks or the search index lists only unspent outputs."""
    query = {"public_key": owner, "asset_id": asset, "sort": "-height", "limit": _RECEIPTS_MAX}
    try:
        return (yield from session.read("outputs", **query))
    except CairnError as error:
        if error.code not in ("PRUNED", SEARCH_OFF, STORE_UNAVAILABLE):
            raise
    return (yield from session.read("outputs", **query, spent=False))
