"""What was made from an asset, what it was made from, and the recall of a lot with all that was made from it."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from . import models, reads
from .canonical import checked_id
from .effects import Flow, Items
from .errors import PaymentError
from .freezing import RECALL_NOTE, Subject, is_of_a_recall, set_frozen, subject_of
from .keys import Signer
from .links import check_only_shard
from .response import answer_of
from .sending import Sent
from .session import Session
from .standing import standing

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
        for relative in (yield from _current_descendants(session, asset)):
            if relative["state"].get("frozen_by"):
                result.frozen.append(relative["asset"]["id"])
            elif subject := (yield from _subject_for(session, relative, keys)):
                due.append(subject)
            elif relative["holders"]:
                result.unreached.append(relative["asset"]["id"])
        if not due:
            return result
        sent += yield from _set_all(session, due, True, f"{reason}{RECALL_NOTE}{asset}]", keys)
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
    recalled: dict[str, Subject] = {}
    for relative in frozen:
        is_of_recall = yield from is_of_a_recall(session, relative["state"]["frozen_by"])
        if is_of_recall and (subject := (yield from _subject_for(session, relative, keys))):
            recalled[relative["asset"]["id"]] = subject
    due = []
    for relative in frozen:
        id, state = relative["asset"]["id"], relative["state"]
        stopped_by = {id, *(parent["asset_id"] for parent in state.get("frozen_parents", ()))}
        if stopped_by - recalled.keys() or state.get("withdrawn_parents") or state.get("parents_unchecked"):
            result.frozen.append(id)
        else:
            due.append(recalled[id])
    result.sent.extend((yield from _set_all(session, due, False, reason, keys)))
    return result


def _set_root(
    session: Session, asset: str, frozen: bool, reason: str, keys: Sequence[Signer]
) -> Flow[list[Sent]]:
    subject = yield from subject_of(session, checked_id(asset), None)
    yield from check_only_shard(session, "the parts there", "`cairn authority freeze --descendants`")
    return (yield from _set_all(session, [subject], frozen, reason, keys))


def _set_all(
    session: Session, subjects: Sequence[Subject], frozen: bool, reason: str, keys: Sequence[Signer]
) -> Flow[list[Sent]]:
    committed = []
    for subject in subjects:
        if sent := (yield from set_frozen(session, subject, frozen, reason, keys)):
            committed.append(sent)
    return committed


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


def _subject_for(session: Session, relative: models.Relative, keys: Sequence[Signer]) -> Flow[Subject | None]:
    """`None` unless these keys may freeze it."""
    if not (class_ := relative["asset"]["class"]):
        return None
    id = relative["asset"]["id"]
    authority = (yield from standing(session, id))["authority"]
    if not authority or "freeze" not in authority["may"]:
        return None
    signers = {it.public for it in keys} & set(authority["keys"])
    needed = authority.get("threshold") or len(authority["keys"])
    return Subject(class_["name"], id, None) if signers and len(signers) >= needed else None
