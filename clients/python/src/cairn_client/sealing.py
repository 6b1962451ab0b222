"""The calls of a reader: it publishes its key, opens fields, and adds further readers."""

import secrets
from collections.abc import Sequence

from . import readers, reads
from .addresses import public_key
from .canonical import Json
from .creation import Create, create, sign_and_send
from .effects import Flow
from .envelope import SealedField, open_fields
from .errors import CairnError, SealError
from .keys import Signer
from .reader_keys import ReaderKeys
from .response import answer_of
from .sending import Sent
from .session import Session
from .transaction import TERMS, Prepared, Share


def publish_reader_key(
    session: Session, keys: ReaderKeys, reader: Signer, *, replace: bool = False
) -> Flow[Sent | None]:
    """Publish the newest key. Gives `None` if it is the current one. `replace` gives up a lost secret."""
    session = session.first_shard or session
    number, current = yield from readers.last_published(session, reader.public, may_be_pruned=replace)
    if current == keys.newest:
        return None
    if current and current not in keys and not replace:
        message = f"these keys lack the published {current}: use its file, or pass replace=True if it is lost"
        raise SealError(message, "OTHER_READER_KEY")
    terms = readers.terms_of((yield from session.chain_for_terms()), reader.public, number + 1)
    data, metadata = {"reader_key": keys.newest}, {TERMS: terms | {"salt": secrets.token_hex(32)}}
    prepared = Prepared.create(data, metadata, [Share(reader.public, 1)], [reader.public])
    return (yield from sign_and_send(session, prepared, [reader]))


def open_sealed(session: Session, id: str, keys: ReaderKeys) -> Flow[dict[str, SealedField]]:
    """The sealed fields of a transaction by their paths, opened with these keys and their grants."""
    transaction = yield from reads.transaction(session, id)
    if transaction.erased:
        raise SealError(f"the data of {id} was erased", "ERASED")
    fields = open_fields(transaction, keys)
    if not (closed := [it for it in fields.values() if it.error]):
        return fields
    try:
        return open_fields(transaction, keys, (yield from _grants(session, id)))
    except CairnError as error:
        for it in closed:
            it.error = SealError(f"{it.error}, and grants cannot be read: {error}", "GRANTS_UNKNOWN")
        return fields


def grant(
    session: Session,
    id: str,
    keys: ReaderKeys,
    signer: Signer,
    *,
    to: str,
    fields: Sequence[str] | None = None,
) -> Flow[list[Sent]]:
    """Add a reader to these paths, or to all that the keys open. Repeating the call adds nothing."""
    to, opened = public_key(to), (yield from open_sealed(session, id, keys))
    if fields is None:
        fields = [path for path, it in opened.items() if not it.error] or list(opened)
    if not fields or set(fields) - opened.keys():
        raise ValueError(f"the sealed fields of {id} are {list(opened)}")
    key = yield from readers.reader_key(session, to)
    slots = {path: opened[path].slot_for(to, key) for path in fields}
    given = [
        it.get("field") for it in (yield from _grants(session, id, signer.public)) if it.get("key") == key
    ]
    sent = []
    for path, slot in slots.items():
        if path not in given:
            statement = Create({"grant": {"transaction": id, "field": path} | slot}, about=to)
            sent.append((yield from create(session, statement, signer)))
    return sent


def _grants(session: Session, id: str, issuer: str | None = None) -> Flow[list[Json]]:
    yield from session.current_height()
    query = {"filter": f'asset.grant.transaction = "{id}"', "issuer": issuer}
    found: list[Json] = []
    while True:
        page = yield from session.read("statements", **query)
        with answer_of(session.url):
            found += [it for row in page["items"] if isinstance(it := (row["data"] or {}).get("grant"), dict)]
        if not page.get("next_cursor"):
            return found
        query["cursor"] = page["next_cursor"]
