"""The authority of a class freezes an asset or a key, and ends that."""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import cast
from urllib.parse import quote

from . import bulk, cautions, models, reads
from .addresses import public_key
from .canonical import is_id
from .creation import sign_and_send
from .effects import Flow
from .errors import PaymentError, Pruned, Rejected
from .keys import Signer
from .links import check_only_shard
from .response import answer_of
from .rivals import until_first
from .rules import stays_at_home
from .sending import CONFLICTS, Failure, Sent, Submission, send_chain, sign
from .session import Session, with_query
from .standing import standing
from .statements import numbered
from .transaction import Parsed, Prepared

# Protocol 6 has no term for a recall. There, this note and `ID]` follow the reason in the freeze of a descendant.
_RECALL_NOTE = " [recall of "


@dataclass(frozen=True)
class Subject:
    """An asset or a key, within a class."""

    class_: str
    asset: str | None
    key: str | None
    is_on_one_shard: bool = False
    # The lot whose recall freezes it, and whether the ledger has the term for that.
    recall: str | None = None
    has_recall_term: bool = True

    @property
    def path(self) -> str:
        """The route of its last freeze."""
        query = {"asset_id": self.asset, "public_key": self.key}
        return with_query(f"classes/{quote(self.class_, '')}/freezes", query)


def freeze(
    session: Session, target: str, key: Signer, *more: Signer, reason: str, owner: str | None = None
) -> Flow[Sent | None]:
    """Freeze an asset, or with `owner` that key in a class. Gives `None` if it is frozen already."""
    subject = yield from _within_reach(session, target, owner)
    sent = yield from set_frozen(session, subject, True, reason, [key, *more])
    if subject.asset:
        yield from cautions.warn(cautions.of_parts(session, subject.asset))
    return sent


def unfreeze(
    session: Session, target: str, key: Signer, *more: Signer, reason: str, owner: str | None = None
) -> Flow[Sent | None]:
    """End a freeze. Gives `None` if there is none."""
    subject = yield from _within_reach(session, target, owner)
    return (yield from set_frozen(session, subject, False, reason, [key, *more]))


def prepare_freeze(
    session: Session,
    target: str,
    signer: str,
    *more: str,
    reason: str,
    owner: str | None = None,
    frozen: bool = True,
) -> Flow[Prepared | None]:
    """A freeze or its end, for keys that sign apart. Gives `None` if nothing has to change."""
    subject = yield from _within_reach(session, target, owner)
    return (
        yield from _statement(session, subject, frozen, reason, [public_key(it) for it in (signer, *more)])
    )


def freezes(session: Session, target: str, *, owner: str | None = None) -> Flow[models.Freezes]:
    """Whether an asset is frozen on this ledger, or with `owner` that key in a class."""
    return (yield from freezes_of(session, (yield from subject_of(session, target, owner, is_read=True))))


def subject_of(session: Session, target: str, owner: str | None, *, is_read: bool = False) -> Flow[Subject]:
    if is_id(target) != (owner is None):
        raise ValueError("a freeze is of the id of an asset, or else of the name of a class with an `owner`")
    yield from session.chain_for_registers() if is_read else session.chain_for_terms()
    if owner is not None:
        return Subject(target.lower(), None, public_key(owner))
    now = yield from standing(session, target)
    with answer_of(session.url):
        if not now["class"] or "freeze" not in now["rules"].get("authority", {}).get("may", ()):
            raise no_power("freeze", target)
        return Subject(now["class"]["name"], target, None, stays_at_home(now["rules"]))


def freezes_of(session: Session, subject: Subject) -> Flow[models.Freezes]:
    return cast(models.Freezes, (yield from reads.current_if_absent(session, subject.path)))


def set_frozen(
    session: Session, subject: Subject, frozen: bool, reason: str, keys: Sequence[Signer]
) -> Flow[Sent | None]:
    def attempt() -> Flow[Sent | None]:
        prepared = yield from _statement(session, subject, frozen, reason, [it.public for it in keys])
        return (yield from sign_and_send(session, prepared, keys)) if prepared else None

    return until_first(attempt)


def set_all_frozen(
    session: Session, subjects: Sequence[Subject], frozen: bool, reason: str, keys: Sequence[Signer]
) -> Flow[list[Sent]]:
    """The statements share lists and blocks. One that needs a second opinion, or meets a rival, is made alone."""
    yield from session.current_height()
    signers = [it.public for it in keys]
    signed: dict[Submission, Subject] = {}
    alone = []
    found = yield from bulk.read_all(session, [it.path for it in subjects])
    for subject, last in zip(subjects, cast(list[models.Freezes], found)):
        with answer_of(session.url):
            number = None if last["frozen"] == frozen else _next_number(last, frozen)
        if number is None:
            alone.append(subject)
        else:
            prepared = yield from _numbered(session, subject, number, frozen, reason, signers)
            signed[Submission(session, [(yield from sign(prepared, keys))])] = subject
    outcomes: dict[Submission, Sent | Failure] = {}
    yield from send_chain(session, list(signed), outcomes.__setitem__)
    committed = []
    for submission, outcome in outcomes.items():
        if isinstance(outcome, Sent):
            committed.append(outcome)
        elif isinstance(outcome.error, Rejected) and outcome.error.code in CONFLICTS:
            alone.append(signed[submission])
        else:
            raise outcome.error_of(submission)
    for subject in alone:
        if sent := (yield from set_frozen(session, subject, frozen, reason, keys)):
            committed.append(sent)
    return committed


def is_of_a_recall(freeze: Parsed, *, counts_note: bool) -> bool:
    """From protocol 7 on, a note counts only if the validator says that it is older than the upgrade."""
    has_note = re.search(
        rf"{re.escape(_RECALL_NOTE)}[0-9a-f]{{64}}]\Z", str((freeze.data or {}).get("reason"))
    )
    return "recall" in freeze.terms or (counts_note and bool(has_note))


def _check_outlasts_recalls(session: Session, asset: str, id: str) -> Flow[None]:
    with suppress(Pruned):
        freeze = yield from reads.transaction(session, id)
        if is_of_a_recall(freeze, counts_note=True) and (
            "recall" in freeze.terms
            or not (yield from session.has_recalls())
            or "recall" in (yield from reads.asset(session, asset, holders=0)).get("state", {})
        ):
            why = "is frozen by the recall of another asset, whose end would also end this freeze"
            raise PaymentError(f"{asset} {why}: unfreeze it, and freeze it again", "FROZEN")


def no_power(power: str, asset: str) -> PaymentError:
    why = "its class lacked that power when the asset was created, or has dropped it"
    return PaymentError(f"no authority may {power} asset {asset}: {why}", "AUTHORITY_POWER")


def _within_reach(session: Session, target: str, owner: str | None) -> Flow[Subject]:
    subject = yield from subject_of(session, target, owner)
    if not subject.is_on_one_shard:
        yield from check_only_shard(session, "the shares there")
    return subject


def _statement(
    session: Session, subject: Subject, frozen: bool, reason: str, signers: Sequence[str]
) -> Flow[Prepared | None]:
    def is_done(at: Session) -> Flow[bool]:
        return (yield from freezes_of(at, subject))["frozen"] == frozen

    yield from session.current_height()
    last = yield from freezes_of(session, subject)
    with answer_of(session.url):
        if last["frozen"] == frozen and (yield from session.agreed(is_done, "the freeze")):
            if frozen and subject.asset and not subject.recall:
                yield from _check_outlasts_recalls(session, subject.asset, str(last["id"]))
            return None
        number = _next_number(last, frozen)
    return (yield from _numbered(session, subject, number, frozen, reason, signers))


def _next_number(last: models.Freezes, frozen: bool) -> int:
    """The ledger names the cause if this number is not the next one, as after the power was dropped."""
    return last["number"] + 1 + (frozen == (last["number"] % 2 == 1))


def _numbered(
    session: Session, subject: Subject, number: int, frozen: bool, reason: str, signers: Sequence[str]
) -> Flow[Prepared]:
    terms: dict[str, object] = {
        "about": {"asset": subject.asset} if subject.asset else {"key": subject.key},
        "freeze": {"class": subject.class_, "number": number, "frozen": frozen},
    }
    if subject.recall and subject.has_recall_term:
        terms["recall"] = subject.recall
    elif subject.recall:
        reason = f"{reason}{_RECALL_NOTE}{subject.recall}]"
    elif frozen and subject.asset and _RECALL_NOTE in reason and not (yield from session.has_recalls()):
        why = "which marks the freezes of a recall in protocol 6"
        raise ValueError(f"the reason has the text `[recall of `, {why}: use other words")
    return (yield from numbered(session, terms, {"reason": reason}, signers))
