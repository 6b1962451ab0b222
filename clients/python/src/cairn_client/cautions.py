"""Words the warnings about assets that are no longer valid, and about acts that leave something out."""

import time
import warnings
from contextlib import suppress

from . import models, reads
from .addresses import public_key
from .canonical import Json, checked_id
from .definitions import refuses_envelope
from .effects import Flow
from .errors import CairnError, NotFound, Pruned, RegisterWarning, Transient, time_text
from .response import SEARCH_OFF, answer_of
from .session import Session
from .standing import standing
from .wallet import Wallet, only_output

# A warning names at most so many parts or outputs, and looks at so many ancestors of an asset.
_NAMED_MAX = 20


def warn(cautions: Flow[list[str]]) -> Flow[None]:
    """For a call that has succeeded, which a failed read must not turn into an error."""
    try:
        messages = yield from cautions
    except CairnError as error:
        messages = [f"the call has succeeded, but what it leaves out is unknown: {error}"]
    for message in messages:
        warnings.warn(message, RegisterWarning, stacklevel=1)


def of_asset(session: Session, asset: str) -> Flow[list[str]]:
    """Why an asset or an attestation is not in force."""
    with suppress(Pruned), answer_of(session.url):
        if "status" in (shown := (yield from reads.asset(session, asset, holders=0))):
            return (yield from _of_state(session, asset, shown.get("state", {})))
    # A certified read before protocol 6 has no status, and a node that prunes has only the standing.
    now = yield from standing(session, asset)
    found = []
    with answer_of(session.url):
        if withdrawal := (yield from _withdrawal(session, asset, now)):
            found.append(withdrawal)
        elif now["deleted"]:
            found.append(f"record {asset} is deleted")
        if (expiry := now["expires_ms"]) is not None and expiry <= time.time() * 1000:
            found.append(f"asset {asset} has expired at {time_text(expiry)}")
        if now["frozen_by"]:
            found.append(f"asset {asset} is frozen by {now['frozen_by']}")
        if (yield from session.has_registers()):
            found += yield from _of_ancestors(session, asset)
    return found


def left_by(session: Session, asset: str, owner: str) -> Flow[list[models.Output]]:
    """The escrows and joint outputs of a key, which `reassign` and `withdraw` take only with `spend`."""
    owner = public_key(owner)
    yield from session.current_height()
    with answer_of(session.url):
        rows = yield from Wallet(session, checked_id(asset)).rows(owner)
        return [
            reads.exact(it) for it in rows if (it["condition"]["details"] or {}).get("public_key") != owner
        ]


def of_left_outputs(session: Session, asset: str, owner: str) -> Flow[list[str]]:
    left = yield from left_by(session, asset, owner)
    names = [f"{it['transaction_id']}:{it['output_index']} ({it['amount']} shares)" for it in left]
    message = f"{owner} keeps escrows or joint outputs of {asset}: {_listed(names)}; take each with `spend`"
    return [message] if left else []


def of_parts(session: Session, asset: str) -> Flow[list[str]]:
    try:
        page = yield from session.read("assets", parent=asset, limit=_NAMED_MAX + 1)
    except (NotFound, Pruned):
        return []
    except Transient as error:
        # An asset that still has shares is seldom split, so a node without an index does not warn of each.
        if error.code == SEARCH_OFF and (yield from only_output(session, asset)):
            return []
        raise
    with answer_of(session.url):
        parts = [str(it["id"]) for it in page["items"]]
    return (
        [f"the freeze does not stop the parts of {asset}: {_listed(parts)}; `recall` does"] if parts else []
    )


def of_class(session: Session, definition: Json) -> Flow[list[str]]:
    """What a version that has just been declared does not bring about."""
    if definition["version"] == 1:
        return []
    name, found = definition["name"], []
    powers, sealed = _powers_in(definition), _sealed_in(definition)
    listed = yield from session.read(f"classes/{name}", version=definition["version"] - 1)
    with answer_of(session.url):
        former = listed["definition"]
        added = sorted(powers - _powers_in(former))
        blocked = [it for it in sorted(sealed - _sealed_in(former)) if refuses_envelope(former, it)]
        has_other_period = _period_in(former) != _period_in(definition)
    if has_other_period:
        message = f"existing assets of {name} keep their period of retention, or their lack of one"
        remedy = ": the owner of a record takes a longer one with `accept_rules`"
        found.append(message + remedy if definition.get("records") else message)
    if added:
        message = f"version {definition['version']} of {name} adds {', '.join(added)} only for new assets"
        found.append(f"{message}: the owner of a record agrees with `accept_rules`")
    for path in blocked:
        if path.startswith("metadata."):
            found.append(
                f"the schema of earlier assets takes no sealed value in {path}, so their writes must omit it"
            )
    return found


def _period_in(definition: Json) -> int | None:
    period: int | None = (definition.get("erasure") or {}).get("retention_seconds")
    return period


def _sealed_in(definition: Json) -> set[str]:
    return {it["field"] for it in definition.get("sealed") or ()}


def _powers_in(definition: Json) -> set[str]:
    """Those that an existing record gets only with the signature of its owner."""
    if not definition.get("records"):
        return set()
    erasers = (f"erasure by {it}" for it in (definition.get("erasure") or {}).get("by", ()))
    return {*definition.get("authority", {}).get("may", ()), *erasers, *(definition.keys() & {"editors"})}


def _of_state(session: Session, asset: str, state: models.AssetState) -> Flow[list[str]]:
    found: list[str | None] = []
    if withdrawal := state.get("withdrawn_by"):
        found.append((yield from _withdrawal_in(session, asset, withdrawal)))
    elif state.get("deleted"):
        found.append(f"record {asset} is deleted")
    elif state.get("retired"):
        found.append(f"asset {asset} is retired")
    if (expiry := state.get("expires_ms")) is not None and expiry <= time.time() * 1000:
        found.append(f"asset {asset} has expired at {time_text(expiry)}")
    if freeze := state.get("frozen_by"):
        recall = f", in the recall of {lot}" if (lot := state.get("recall")) else ""
        found.append(f"asset {asset} is frozen by {freeze}{recall}")
    for parent in state.get("frozen_parents", ()):
        found.append(
            f"asset {asset} is made from {parent['asset_id']}, which is frozen by {parent['frozen_by']}"
        )
    found += [
        f"asset {asset} is made from {id}, which is withdrawn" for id in state.get("withdrawn_parents", ())
    ]
    if state.get("parents_unchecked"):
        found.append(f"asset {asset} is unchecked: it, or an asset from which it is made, may be stopped")
    return [message for message in found if message]


def _withdrawal(session: Session, asset: str, now: models.Standing) -> Flow[str | None]:
    if "authority" not in now["rules"]:
        return None
    found = yield from reads.asset(session, asset, holders=1)
    if found["holders"]:
        return None
    return (yield from _withdrawal_in(session, asset, found["last_transaction"]["id"]))


def _withdrawal_in(session: Session, asset: str, transaction: str) -> Flow[str | None]:
    last = yield from reads.transaction(session, transaction)
    if last.terms.get("authority", {}).get("act") != "withdraw":
        return None
    reason = f", for the reason {last.metadata['reason']!r}" if "reason" in last.metadata else ""
    return f"asset {asset} is withdrawn by its authority in {last.id}{reason}"


def _of_ancestors(session: Session, asset: str) -> Flow[list[str]]:
    line, found = [asset], []
    # The list grows while it is read.
    for child in line:
        origin = yield from reads.creation(session, child)
        for parent in origin.terms.get("parents", ()) if origin else ():
            if parent not in line and len(line) <= _NAMED_MAX:
                line.append(parent)
                if freeze := (yield from standing(session, parent))["frozen_by"]:
                    found.append(f"asset {asset} is made from {parent}, which is frozen by {freeze}")
    return found


def _listed(names: list[str]) -> str:
    return ", ".join(names[:_NAMED_MAX]) + (" and more" if len(names) > _NAMED_MAX else "")
