"""Reads and updates records. `create` makes them, like any asset of a class."""

import secrets
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, cast

from . import models, reads
from .addresses import public_key
from .canonical import Json, checked_id, copied_object
from .claims import claims_of, has_same_values
from .creation import sign_and_send
from .effects import Flow, Items
from .errors import Insufficient, NotFound, PaymentError, Pruned, Rejected, Transient
from .fields import envelopes_of, fields_of
from .keys import Signer
from .protection import protection_of
from .response import PRUNED, STORE_UNAVAILABLE, answer_of
from .rivals import until_first
from .rules import repeated
from .seal_paths import Seal, covering
from .sending import CONFLICTS, Sent
from .session import Session, with_query
from .standing import standing
from .terms import own_metadata
from .transaction import TERMS, OutputReference, Prepared, Share, Unspent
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


@dataclass(frozen=True)
class _Last:
    """The last revision of a record. `data` is `None` if it is erased or pruned. `terms` are those of the next."""

    id: str
    output: Unspent
    data: Json | None
    class_: Json
    terms: Json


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
    id, number = _checked(last)
    yield from session.chain_for_registers()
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
    wallet.check_change(spent, [Share(spent[0].condition, 1)])
    former = None if change.data is None else (yield from _unless_pruned(session, id, number))
    with answer_of(session.url):
        data = former["data"] if former else None
    terms = revision_terms(now) | ({"unchanged": list(unchanged)} if unchanged else {})
    return (
        yield from _next_revision(
            session, _Last(id, spent[0], data, now["rules"] | now["class"], terms), change
        )
    )


def revision_terms(now: models.Standing) -> Json:
    """The terms that make a transfer the next revision."""
    revision = {"number": now["revision"] + 1, "class": now["class"]}
    return {"register": repeated(now["rules"]), "revision": revision}


def deleted(id: str) -> PaymentError:
    return PaymentError(f"record {id} is deleted", "DELETED")


def _no_record(id: str) -> PaymentError:
    return PaymentError(f"asset {id} is no record: its class was not created with `records`", "NO_RECORD")


def _checked(last: tuple[str, int]) -> tuple[str, int]:
    id, number = checked_id(last[0]), last[1]
    if type(number) is not int:
        raise TypeError(f"a revision is the int that the record had when it was read, not {number!r}")
    return id, number


def _last_in_output(session: Session, last: tuple[str, int], owner: str) -> Flow[_Last | None]:
    """The usual case in one read: this key alone owns the output of that revision, which lists its data.

    The ledger refuses the next revision if the row is stale or false.
    """
    id, number = _checked(last)
    yield from session.chain_for_registers()
    page = yield from session.read("outputs", public_key=owner, asset_id=id, spent=False, limit=1)
    with answer_of(session.url):
        row = next(iter(page["items"]), None)
        if not row or (row["condition"]["details"] or {}).get("public_key") != owner:
            return None
        output = OutputReference(row["transaction_id"], row["output_index"])
        metadata = row["metadata"] or {}
        listed = (
            1 if output.transaction_id == id else metadata.get(TERMS, {}).get("revision", {}).get("number")
        )
    if listed != number:
        return None
    try:
        origin = yield from reads.creation(session, id)
    except Transient as error:
        if error.code != STORE_UNAVAILABLE:
            raise
        return None
    if not origin or not origin.terms.get("register", {}).get("records"):
        return None
    if not isinstance(data := origin.data if number == 1 else metadata.get(DOCUMENT), dict):
        return None
    rules, class_ = origin.terms["register"], origin.terms["class"]
    terms = {"register": rules, "revision": {"number": number + 1, "class": class_}}
    return _Last(id, Unspent(output, owner, 1), data, rules | class_, terms)


def _next_revision(session: Session, last: _Last, change: Change) -> Flow[Prepared]:
    # The paths that the caller and the class seal are those of a creation.
    content = {"asset": {"id": last.id, "data": change.data}, "metadata": change.metadata}
    protection = yield from protection_of(session, content, change.seal, None)
    terms = last.terms | {"chain": protection.chain, "salt": secrets.token_hex(32)}
    if change.data is None:
        metadata = change.metadata | {TERMS: terms | {"retire": 0}}
    else:
        _check_still_sealed(last, fields_of(content), protection.readers)
        if not has_same_values(last.class_, last.data, change.data, protection.readers):
            terms["claims"] = yield from claims_of(
                session, last.class_, last.id, change.data, protection.readers, is_current=False
            )
        metadata = change.metadata | {DOCUMENT: change.data, TERMS: terms}
    readers = {_in_revision(path): it for path, it in protection.readers.items()}
    clear = Prepared.transfer(last.id, metadata, [last.output], [Share(last.output.condition, 1)])
    return replace(protection, readers=readers).apply(clear)


def _check_still_sealed(last: _Last, values: Json, sealed: Collection[str]) -> None:
    """Validators accept a field in clear that only its writer had chosen to seal."""
    number = last.terms["revision"]["number"] - 1
    for path in envelopes_of({"asset": {"data": last.data}, "metadata": None}):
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
    owners = [it.public for it in keys]
    if listed := (yield from _last_in_output(session, last, owners[0])):
        try:
            return (
                yield from sign_and_send(session, (yield from _next_revision(session, listed, change)), keys)
            )
        except Rejected as error:
            # The validator may have lagged.
            if error.code not in CONFLICTS | {"CLASS_UNIQUE"}:
                raise

    def attempt() -> Flow[Sent]:
        prepared = yield from revision_of(session, last, change, owners)
        return (yield from sign_and_send(session, prepared, keys))

    # The rival may have changed only the owner.
    return (yield from until_first(attempt, CONFLICTS - {"REVISION_CONFLICT"}))
