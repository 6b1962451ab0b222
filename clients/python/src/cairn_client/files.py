"""Proves by receipts that committed transactions have attached a file."""

from dataclasses import replace
from typing import TypedDict, Unpack

from . import cautions, reads
from .addresses import public_key
from .canonical import Json
from .effects import Flow
from .errors import InvalidAnswer, NotFound, Pruned, Rejected, Transient
from .receipts import Receipt, verify
from .response import answer_of
from .session import Session
from .statements import revocation
from .terms import File
from .transaction import Parsed
from .verifier import Trust

_RECEIPTS_MAX = 20


class AttachedBy(TypedDict, total=False):
    asset: str
    signer: str


def verify_file(
    session: Session, file: File, trust: Trust, *, allow_stopped: bool = False, **by: Unpack[AttachedBy]
) -> Flow[list[Receipt]]:
    """The receipts of the oldest transactions that have attached a file, without revoked statements.

    Anybody can attach any file, so name the `asset` or the `signer`. With both, statements about the asset count too.
    It fails with `NOT_IN_FORCE` if the asset or the statement of one is not in force. With `allow_stopped`, the
    receipt says that in `warnings`. More than 20 transactions fail with `INCOMPLETE`, unless it has `allow_stopped`.
    """
    if not isinstance(file, dict):
        raise TypeError("the file is a result of attachment(path)")
    if by.keys() - {"asset", "signer"} or not all(by.values()):
        raise TypeError("the options are `asset` and `signer`, and with None any would count")
    asset, signer = by.get("asset"), public_key(by["signer"]) if "signer" in by else None

    def counts(it: Parsed) -> bool:
        files = [(attached["size"], attached["sha256"]) for attached in it.terms.get("files", ())]
        is_about = signer is not None and it.terms.get("about") == {"asset": asset}
        has_file = not it.erased and (file["size"], file["sha256"]) in files
        signers = [it.terms["allowance"]["spender"]] if "allowance" in it.terms else it.signing_keys()
        return has_file and (asset in (None, it.asset) or is_about) and signer in (None, *signers)

    yield from session.current_height()
    if asset is not None:
        yield from reads.creation(session, asset)
    receipts: list[Receipt] = []
    page: Json = {}
    while not page or page.get("next_cursor"):
        page = yield from session.read("transactions", file=file["sha256"], cursor=page.get("next_cursor"))
        with answer_of(session.url):
            ids = [row["id"] for row in page["items"]]
        for id in ids:
            found = yield from reads.transaction(session, id)
            if not counts(found) or (yield from _is_revoked(session, found, trust)):
                continue
            if len(receipts) == _RECEIPTS_MAX:
                if allow_stopped:
                    return receipts
                cause = f"more than {_RECEIPTS_MAX} transactions have the file, and not all were checked"
                raise Rejected(f"{cause}: name the `asset` or the `signer`", "INCOMPLETE")
            receipts.append((yield from _receipt_of(session, found, trust, allow_stopped)))
    if not receipts:
        raise NotFound(
            "this file was changed, revoked, or never attached for this asset and signer", "NOT_FOUND"
        )
    return receipts


def _receipt_of(session: Session, found: Parsed, trust: Trust, allow_stopped: bool) -> Flow[Receipt]:
    receipt = yield from verify(session, found.id, trust)
    messages: list[str] = []
    for asset in filter(None, (found.asset, found.terms.get("about", {}).get("asset"))):
        try:
            messages += yield from cautions.of_asset(session, asset)
        except (Pruned, Transient) as error:
            if not allow_stopped:
                raise
            messages.append(f"it is unknown whether asset {asset} is still valid: {error}")
    # Anybody can attach a withdrawn certificate to a new asset, so one that is in force is not enough.
    if messages and not allow_stopped:
        remedy = "`allow_stopped` gives the receipts all the same"
        raise Rejected(f"the file is attached, but {'; '.join(messages)}: {remedy}", "NOT_IN_FORCE")
    return replace(receipt, warnings=tuple(messages))


def _is_revoked(session: Session, found: Parsed, trust: Trust) -> Flow[bool]:
    if "about" not in found.terms or not (id := (yield from revocation(session, found.id))):
        return False
    if id == found.id or (yield from reads.transaction(session, id)).asset != found.id:
        raise InvalidAnswer(f"{session.url}: {id} does not revoke {found.id}")
    yield from verify(session, id, trust)
    return True
