"""What was made from an asset, what it was made from, and the recall of a lot with all that was made from it."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from . import bulk, models, reads
from .canonical import Json, checked_id
from .effects import Flow, Items
from .errors import PaymentError
from .freezing import Subject, is_of_a_recall, set_all_frozen, subject_of
from .keys import Signer
from .links import check_only_shard
from .response import answer_of
from .sending import Sent
from .session import Session

# How often a recall looks for parts that were made while it froze the others.
_ROUNDS_MAX = 10


@dataclass(frozen=True)
class Recall:
    """The descendants that are `frozen`, and those with shares that these keys may not freeze."""

    frozen: list[str] = field(default_factory=list)
    unreached: list[str] = field(default_factory=list)
    sent: list[Sent] = field(default_factory=list)


def descendants(session: Session, /, asset: str, **query: object) -> Items[models.Relative]:
    """All that was made from an asset on this ledger, with the present holders."""
    return reads.items(session, f"assets/{checked_id(asset)}/descendants", **query)


def ancestors(session: Session, /, asset: str, **query: object) -> Items[models.Relative]:
    """All that an asset was made from on this ledger, the newest first."""
    return reads.items(session, f"assets/{checked_id(asset)}/ancestors", **query)


def recall(session: Session, asset: str, key: Signer, *more: Signer, reason: str) -> Flow[Recall]:
    """Freeze an asset and all that was made from it. After an error, the same call completes the recall."""
    keys = [key, *more]
    sent = yield from _set_root(session, asset, True, reason, keys)
    for _ in range(_ROUNDS_MAX):
        result, due = Recall(sent=sent), []
        has_term = yield from session.has_recalls()
        relatives = yield from _current_descendants(session, asset)
        unfrozen = [it for it in relatives if not it["state"].get("frozen_by")]
        freezable = yield from _freezable(session, unfrozen, keys)
        for relative in relatives:
            if relative["state"].get("frozen_by"):
                result.frozen.append(relative["asset"]["id"])
            elif subject := freezable.get(relative["asset"]["id"]):
                due.append(replace(subject, recall=asset, has_recall_term=has_term))
            elif relative["holders"]:
                result.unreached.append(relative["asset"]["id"])
        if not due:
            return result
        sent += yield from set_all_frozen(session, due, True, reason, keys)
    raise PaymentError(f"new parts of {asset} keep appearing: repeat the recall", "CONTENDED")


def end_recall(session: Session, asset: str, key: Signer, *more: Signer, reason: str) -> Flow[Recall]:
    """End the freeze of an asset, and those of a recall on its descendants.

    One stays frozen if it was frozen by itself, or was also made from another frozen or withdrawn asset.
    """
    keys = [key, *more]
    yield from session.current_height()
    for parent in (yield from reads.asset(session, asset)).get("state", {}).get("frozen_parents", ()):
        remedy = "end that freeze first, or unfreeze each asset by itself"
        raise PaymentError(
            f"the asset was made from {parent['asset_id']}, which is frozen: {remedy}", "FROZEN"
        )
    result = Recall(sent=(yield from _set_root(session, asset, False, reason, keys)))
    frozen = [it for it in (yield from _current_descendants(session, asset)) if it["state"].get("frozen_by")]
    freezes = yield from bulk.transactions(session, [it["state"]["frozen_by"] for it in frozen])
    has_term = yield from session.has_recalls()
    of_recalls = [
        it
        for it, freeze in zip(frozen, freezes)
        if is_of_a_recall(freeze, counts_note=not has_term or "recall" in it["state"])
    ]
    recalled = yield from _freezable(session, of_recalls, keys)
    due = []
    for relative in frozen:
        id, state = relative["asset"]["id"], relative["state"]
        stopped_by = {id, *(parent["asset_id"] for parent in state.get("frozen_parents", ()))}
        if stopped_by - recalled.keys() or state.get("withdrawn_parents") or state.get("parents_unchecked"):
            result.frozen.append(id)
        else:
            due.append(recalled[id])
    result.sent.extend((yield from set_all_frozen(session, due, False, reason, keys)))
    return result


def _set_root(
    session: Session, asset: str, frozen: bool, reason: str, keys: Sequence[Signer]
) -> Flow[list[Sent]]:
    subject = yield from subject_of(session, checked_id(asset), None)
    yield from check_only_shard(session, "the parts there", "`cairn authority freeze --descendants`")
    return (yield from set_all_frozen(session, [subject], frozen, reason, keys))


def _current_descendants(session: Session, asset: str) -> Flow[list[models.Relative]]:
    yield from session.current_height()
    rows: list[models.Relative] = []
    cursor = None
    while True:
        page = yield from reads.get(session, f"assets/{asset}/descendants", limit=1000, cursor=cursor)
        with answer_of(session.url):
            rows += page["items"]
        if not (cursor := page.get("next_cursor")):
            return rows


def _freezable(
    session: Session, relatives: Sequence[models.Relative], keys: Sequence[Signer]
) -> Flow[dict[str, Subject]]:
    """By id, those that these keys may freeze. The version of its class decides that for an asset, unless it is a record."""
    versions = {
        it["asset"]["id"]: (class_["name"], class_["version"])
        for it in relatives
        if (class_ := it["asset"]["class"])
    }
    samples = {version: id for id, version in versions.items()}
    of_samples = yield from _standings(session, list(samples.values()))
    with answer_of(session.url):
        now = {id: of_samples[samples[version]] for id, version in versions.items()}
        records = [id for id, it in now.items() if it.get("rules", {}).get("records")]
        now |= yield from _standings(session, [id for id in records if id not in of_samples])
        return {id: Subject(versions[id][0], id, None) for id, it in now.items() if _may_freeze(keys, it)}


def _standings(session: Session, ids: Sequence[str]) -> Flow[dict[str, Json]]:
    found = yield from bulk.read_all(session, [f"assets/{checked_id(it)}/standing" for it in ids])
    return dict(zip(ids, found))


def _may_freeze(keys: Sequence[Signer], standing: Json) -> bool:
    authority = standing.get("authority")
    if not authority or "freeze" not in authority["may"]:
        return False
    signers = {it.public for it in keys} & set(authority["keys"])
    return bool(signers) and len(signers) >= (authority.get("threshold") or len(authority["keys"]))
