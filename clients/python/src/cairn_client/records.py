"""Reads and updates records. `create` makes them, like any asset of a class."""

import secrets
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, cast

from . import models, reads
from .addresses import public_key
from .canonical import Json, checked_id, copied_object
from .claims import claims_of
from .creation import sign_and_send
from .effects import Flow, Items
from .errors import Insufficient, NotFound, PaymentError, Pruned, Rejected
from .fields import envelopes_of, fields_of
from .keys import Signer
from .protection import protection_of
from .response import PRUNED, answer_of
from .rivals import until_first
from .rules import repeated
from .seal_paths import Seal, covering
from .sending import CONFLICTS, Sent
from .session import Session, with_query
from .standing import standing
from .terms import own_metadata
from .transaction import TERMS, Prepared, Share
from .wallet import Wallet

# The member of the metadata that has the data of a revision.
DOCUMENT = "document"
Data = Mapping[str, Any]


@dataclass(frozen=True)
class Change:
    """The next revision of a record. Without data it deletes the record."""

    data: Json | None
    metadata: Json
    seal: Seal


def new_data(data: Data, metadata: Data | None, seal: Seal | None) -> Change:
    if data is None:
        raise TypeError("the data of a revision is a dict: there is another call that deletes a record")
    return replace(deletion(metadata, seal), data=copied_object("data", data))


def deletion(metadata: Data | None, seal: Seal | None) -> Change:
    if DOCUMENT in (own := own_metadata(metadata)):
        raise ValueError(f"the metadata of a revision keeps the name {DOCUMENT} for the data")
    return Change(None, own, seal or {})


def record(session: Session, id: str, /, **query: object) -> Flow[models.Record]:
    """The last revision of a record, or the one that `revision` names. That of a deleted record has no data."""
    path = with_query(f"records/{checked_id(id)}", query)
    try:
        return cast(models.Record, (yield from reads.current_if_absent(session, path)))
    except NotFound:
        yield from session.chain_for_registers()
        if not (yield from standing(session, id))["rules"].get("records"):
            raise _no_record(id) from None
        raise


def records(session: Session, /, **query: object) -> Items[models.Record]:
    """The last revisions of the records that are not deleted, by `class_`, `filter` or `since`."""
    return _listed(session, "records", query)


def revisions(session: Session, /, **query: object) -> Items[models.Record]:
    """The revisions of all records that match, oldest first."""
    return _listed(session, "revisions", query)


def record_history(session: Session, /, id: str, **query: object) -> Items[models.Record]:
    """The revisions of a record, oldest first. `since` and `until` name a period."""
    return _listed(session, f"records/{checked_id(id)}/revisions", query)


def count_records(session: Session, /, **query: object) -> Flow[int]:
    """The number of rows that `records` has."""
    yield from session.chain_for_registers()
    answer = yield from session.read("records/count", **query)
    with answer_of(session.url):
        return int(answer["count"])


def update_record(
    session: Session,
    id: str,
    revision: int,
    data: Data,
    key: Signer,
    *more: Signer,
    metadata: Data | None = None,
    seal: Seal | None = None,
) -> Flow[Sent]:
    """Replace the whole data, if `revision` is still the last one. So of two equal updates one fails."""
    return _send(session, (id, revision), new_data(data, metadata, seal), [key, *more])


def delete_record(
    session: Session,
    id: str,
    revision: int,
    key: Signer,
    *more: Signer,
    metadata: Data | None = None,
    seal: Seal | None = None,
) -> Flow[Sent]:
    """Delete a record whose last revision this is. Its history stays, and its unique values are free again."""
    return _send(session, (id, revision), deletion(metadata, seal), [key, *more])


def prepare_update(
    session: Session,
    id: str,
    revision: int,
    data: Data,
    owner: str,
    *more: str,
    metadata: Data | None = None,
    seal: Seal | None = None,
) -> Flow[Prepared]:
    """An update without signatures, for `bind` or `Prepared.sign`."""
    owners = [public_key(it) for it in (owner, *more)]
    return revision_of(session, (id, revision), new_data(data, metadata, seal), owners)


def prepare_deletion(
    session: Session,
    id: str,
    revision: int,
    owner: str,
    *more: str,
    metadata: Data | None = None,
    seal: Seal | None = None,
) -> Flow[Prepared]:
    """The same for a deletion."""
    owners = [public_key(it) for it in (owner, *more)]
    return revision_of(session, (id, revision), deletion(metadata, seal), owners)


def revision_of(
    session: Session,
    last: tuple[str, int],
    change: Change,
    owners: Sequence[str],
    unchanged: Sequence[Json] = (),
) -> Flow[Prepared]:
    id, number = checked_id(last[0]), last[1]
    if type(number) is not int:
        raise TypeError(f"a revision is the int that the record had when it was read, not {number!r}")
    chain = yield from session.chain_for_registers()
    yield from session.current_height()
    wallet, spent = Wallet(session, id, owners), []
    with suppress(Insufficient):
        spent = yield from wallet.choose(1)
    now = yield from standing(session, id)
    if not now["class"] or not now["rules"].get("records"):
        raise _no_record(id)
    if now["revision"] != number:
        message = f"the last revision of {id} is {now['revision']}, and not {number}: read it again"
        raise Rejected(f"REVISION_CONFLICT: {message}", "REVISION_CONFLICT", "revision")
    if not spent:
        message = f"these keys do not own {id}, or it is in escrow"
        raise deleted(id) if now["deleted"] else PaymentError(message, "NOT_OWNER")
    shares = [Share(spent[0].condition, 1)]
    wallet.check_change(spent, shares)

    # The paths that the caller and the class seal are those of a creation.
    content = {"asset": {"id": id, "data": change.data}, "metadata": change.metadata}
    protection = yield from protection_of(session, content, change.seal, None)
    terms = revision_terms(now) | {"chain": chain, "salt": secrets.token_hex(32)}
    if unchanged:
        terms["unchanged"] = list(unchanged)
    if change.data is None:
        metadata = change.metadata | {TERMS: terms | {"retire": 0}}
    else:
        yield from _check_still_sealed(session, (id, number), fields_of(content), protection.readers)
        class_ = now["rules"] | now["class"]
        if claims := (yield from claims_of(session, class_, id, change.data, protection.readers)):
            terms["claims"] = claims
        metadata = change.metadata | {DOCUMENT: change.data, TERMS: terms}
    readers = {_in_revision(path): it for path, it in protection.readers.items()}
    return replace(protection, readers=readers).apply(Prepared.transfer(id, metadata, spent, shares))


def revision_terms(now: models.Standing) -> Json:
    """The terms that make a transfer the next revision."""
    revision = {"number": now["revision"] + 1, "class": now["class"]}
    return {"register": repeated(now["rules"]), "revision": revision}


def deleted(id: str) -> PaymentError:
    return PaymentError(f"record {id} is deleted", "DELETED")


def _no_record(id: str) -> PaymentError:
    return PaymentError(f"asset {id} is no record: its class was not created with `records`", "NO_RECORD")


def _check_still_sealed(
    session: Session, last: tuple[str, int], values: Json, sealed: Collection[str]
) -> Flow[None]:
    """Validators accept a field in clear that only its writer had chosen to seal."""
    id, number = last
    if (former := (yield from _unless_pruned(session, id, number))) is None:
        return
    with answer_of(session.url):
        # An erased revision has no data.
        envelopes = envelopes_of({"asset": {"data": former["data"]}, "metadata": None})
    for path in envelopes:
        if values.get(path) is not None and not covering(path, sealed):
            raise ValueError(
                f"`{path.removeprefix('data.')}` was sealed in revision {number}, and this update would "
                "publish it: seal it again, or remove the field in one revision before you write it in clear"
            )


def _unless_pruned(session: Session, id: str, number: int) -> Flow[Data | None]:
    """A revision, unless each validator that answers has pruned it."""
    with suppress(Pruned):
        return (yield from record(session, id, revision=number))
    # The error is the last validator's. Another may keep the block, and be busy or behind.
    path = with_query(f"records/{id}", {"revision": number, "min_height": session.height})
    last_answers = {it.url: it for it in (yield from session.request(path))}
    others = [it for it in last_answers.values() if it.status != PRUNED and not it.is_down]
    return max(others, key=lambda it: it.is_success).json() if others else None


def _in_revision(path: str) -> str:
    return f"metadata.{DOCUMENT}{path.removeprefix('data')}" if path.startswith("data.") else path


def _listed(session: Session, path: str, query: Json) -> Items[models.Record]:
    yield from session.chain_for_registers()
    yield from reads.items(session, path, **query)


def _send(session: Session, last: tuple[str, int], change: Change, keys: Sequence[Signer]) -> Flow[Sent]:
    def attempt() -> Flow[Sent]:
        prepared = yield from revision_of(session, last, change, [it.public for it in keys])
        return (yield from sign_and_send(session, prepared, keys))

    # The rival may have changed only the owner.
    return until_first(attempt, CONFLICTS - {"REVISION_CONFLICT"})
