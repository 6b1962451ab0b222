"""Reads. Each is the word of one validator; `query` has the parameters of its route."""

import time
from collections.abc import Sequence
from typing import Any, cast
from urllib.parse import quote

from . import models
from .addresses import public_key
from .canonical import Json, checked_id
from .effects import Emit, Flow, Items
from .errors import NotFound, Pruned, Rejected, ShardError
from .response import answer_of
from .session import Session
from .transaction import Parsed, voucher_id

_AMOUNTS = {
    "amount",
    "issued",
    "retired",
    "retired_by_owners",
    "withdrawn",
    "circulating",
    "moved_out",
    "moved_in",
    *models.Amounts.__annotations__,
}
_FREE_FORM = {"data", "metadata", "definition", "transaction"}
# For so long a client remembers that its ledger has no other shards. Any read may be that old.
_UNSHARDED_S = 5


def get(session: Session, /, path: str, **query: object) -> Flow[Json]:
    """Any route below /api/v2, such as `status`.

    It fails with `INCOMPLETE` if its filter could not see sealed or malformed fields, unless `allow_partial` is set.
    """
    allows_partial = query.pop("allow_partial", False)
    answer = yield from session.read(path, **query)
    with answer_of(session.url):
        # Erased data is gone, and a ledger with retention always has some.
        if not allows_partial and (message := unseen_in(answer, ("sealed", "malformed"))):
            raise Rejected(f"{message}; read without the filter, or set allow_partial", "INCOMPLETE")
        return dict(exact(answer))


def check_unsharded(session: Session, what: str, remedy: str = "`Shards` with their list") -> Flow[None]:
    """Refuse a call that has to reach every shard, unless the caller has chosen this one from a list."""
    if session.shard or time.monotonic() < session.unsharded_until:
        return
    if others := (yield from session.shared.run("links", lambda: _other_shards(session))):
        message = f"this ledger has other shards ({', '.join(others)}), so the call would not reach {what}"
        raise ShardError(f"{message}: use {remedy}; nothing was sent", "OTHER_SHARDS")


def _other_shards(session: Session) -> Flow[list[str]]:
    # An earlier call may have asked while this one waited.
    if time.monotonic() < session.unsharded_until:
        return []
    answer = yield from session.read("links")
    with answer_of(session.url):
        all = [it["link"] for it in answer["links"]]
        others = [it["name"] for it in all if it.get("shard") and it["state"] != "closed"]
    if not others:
        session.unsharded_until = time.monotonic() + _UNSHARDED_S
    return others


def _sums(session: Session, path: str, query: Json) -> Items[Any]:
    yield from check_unsharded(session, "the shares there")
    yield from items(session, path, **query)


def unseen_in(answer: Json, kinds: Sequence[str] = ("erased", "sealed", "malformed")) -> str | None:
    """Why a list or a count may lack rows, if it may."""
    causes = " or ".join(cause for cause in kinds if (answer.get("unseen") or {}).get(cause))
    why = f"the filter could not see some rows, whose fields are {causes}"
    return f"this answer may be incomplete: {why}" if causes else None


def items(session: Session, /, path: str, **query: object) -> Items[Any]:
    """The rows of all pages of any list. They are true at one height."""
    while True:
        page = yield from get(session, path, **query)
        with answer_of(session.url):
            rows = list(page["items"])
        for row in rows:
            yield Emit(row)
        if not page.get("next_cursor"):
            return
        query["cursor"] = page["next_cursor"]


def transaction(session: Session, id: str) -> Flow[Parsed]:
    """A committed transaction, which is checked against its id, or after an erasure with a second validator."""
    path = f"transactions/{checked_id(id)}"
    report = yield from current_if_absent(session, path)
    if report.get("status") != "committed":
        yield from session.current_height()
        report = yield from session.read(path)
    with answer_of(session.url):
        if report["status"] != "committed":
            raise NotFound(f"transaction {id} is {report['status']}", "NOT_FOUND")
        found = yield from transaction_in(session, path, report)
        if found.id != id:
            raise ValueError(f"this is not transaction {id}")
    return found


def transaction_in(session: Session, path: str, report: Json) -> Flow[Parsed]:
    """The transaction in the answer of this route. No id proves an erased one, so two validators must have it."""

    def read(at: Session) -> Flow[Parsed]:
        return Parsed((yield from at.read(path))["transaction"], allows_erased=True)

    def kept(it: Parsed) -> object:
        """One validator may have erased it, and the other not yet."""
        terms = {
            name: term for name, term in it.terms.items() if name not in ("salt", "files", "idempotency")
        }
        return it.id, it.operation, it.asset, it.body["inputs"], it.body["outputs"], terms

    found = Parsed(report["transaction"], allows_erased=True)
    if not found.erased or len(session.urls) == 1:
        return found
    return (yield from session.agreed(read, f"the erased transaction {found.id}", kept))


def current_class(session: Session, name: str) -> Flow[Json]:
    """The definition of a class, from its latest declaration. Two validators must have one that was carried."""
    listed = yield from current_if_absent(session, f"classes/{quote(name, '')}")
    with answer_of(session.url):
        found = yield from transaction(session, listed["id"])
        if found.terms.get("declares") == "delivery":
            return (yield from session.agreed(lambda at: listed_class(at, name), f"the class {name}"))
        if found.terms.get("declares") != "class" or not found.data or found.data["name"] != name:
            raise ValueError(f"{found.id} does not declare the class {name}")
    return found.data


def listed_class(session: Session, name: str) -> Flow[Json]:
    """The same as the word of one validator."""
    try:
        listed = yield from current_if_absent(session, f"classes/{quote(name, '')}")
    except NotFound as error:
        raise NotFound(f"there is no class {name}", error.code) from error
    with answer_of(session.url):
        return {**listed["definition"], "version": listed["version"]}


def voucher(session: Session, id: str, owners: Sequence[str] = ()) -> Flow[models.AssetHome | None]:
    """The asset for which a voucher stands, which its id proves. `None` for an asset of this ledger.

    If the nodes have pruned its first arrival, it is found only while one of `owners` has shares.
    """
    try:
        found = yield from current_if_absent(session, f"assets/{checked_id(id)}")
    except Pruned:
        found = yield from _any_unspent(session, id, owners)
    with answer_of(session.url):
        home: models.AssetHome | None = found.get("home")
        if home and voucher_id(home["chain_id"], home["asset_id"]) != id:
            raise ValueError(f"{id} is no voucher for {home['asset_id']}")
    return home


def _any_unspent(session: Session, asset: str, owners: Sequence[str]) -> Flow[Json]:
    if owners:
        yield from session.current_height()
    for owner in owners:
        page = yield from session.read("outputs", public_key=owner, asset_id=asset, spent=False, limit=1)
        with answer_of(session.url):
            if page["items"]:
                return {**page["items"][0]}
    return {}


def creation(session: Session, asset: str) -> Flow[Parsed | None]:
    """The CREATE of an asset. A voucher has none, and a node may have pruned it."""
    if known := session.creations.get(asset):
        return known
    try:
        found = yield from transaction(session, asset)
    except NotFound:
        yield from voucher(session, asset)
        return None
    except Pruned:
        return None
    if found.asset != asset:
        raise NotFound(f"{asset} is a transfer of asset {found.asset}: use the id of the asset", "NOT_FOUND")
    session.creations.put(asset, found)
    return found


def class_of_asset(session: Session, asset: str) -> Flow[Json]:
    """The definition that an asset has, as two validators know it also without its CREATE. It is empty without a class."""

    def definition(at: Session) -> Flow[Json]:
        try:
            return {**(yield from current_if_absent(at, f"classes/{checked_id(asset)}"))["definition"]}
        except NotFound:
            return {}

    return (yield from session.agreed(definition, f"the class of {asset}"))


def balance(session: Session, /, owner: str, asset: str, **query: object) -> Flow[int]:
    """The amount of an asset that a key owns alone."""
    yield from check_unsharded(session, "the shares there")
    try:
        page = yield from get(session, _account(owner, "balances"), asset_id=checked_id(asset), **query)
    except NotFound as error:
        raise NotFound(f"there is no asset {asset}: {error}", error.code) from error
    with answer_of(session.url):
        return int(page["items"][0]["own"])


def asset(session: Session, /, asset: str, **query: object) -> Flow[models.AssetNow]:
    """An asset with its newest 100 unspent outputs, or as many as `holders` says. See `holders_complete`."""
    answer = yield from get(session, f"assets/{checked_id(asset)}", **query)
    return cast(models.AssetNow, answer)


def supply(session: Session, /, asset: str, **query: object) -> Flow[models.Supply]:
    """The issued, retired and circulating shares."""
    yield from check_unsharded(session, "the shares there")
    answer = yield from get(session, f"assets/{checked_id(asset)}/supply", **query)
    return cast(models.Supply, answer)


def admissions(session: Session, class_: str, key: str) -> Flow[models.Admissions]:
    """Whether the attestations of a class with `admits` admit a key."""
    yield from session.current_height()
    answer = yield from get(session, f"classes/{quote(class_, '')}/admissions", public_key=public_key(key))
    return cast(models.Admissions, answer)


def account_statement(session: Session, /, owner: str, **query: object) -> Flow[models.AccountStatement]:
    """One page of movements; with `asset_id` also the opening and closing balance."""
    answer = yield from get(session, _account(owner, "statement"), **query)
    return cast(models.AccountStatement, answer)


def assets(session: Session, /, **query: object) -> Items[models.Asset]:
    """Assets, by `filter`, `class_` or `issuer`."""
    return items(session, "assets", **query)


def outputs(session: Session, /, **query: object) -> Items[models.Output]:
    """Outputs, by `public_key`, `asset_id` or `spent`."""
    return items(session, "outputs", **query)


def transactions(session: Session, /, **query: object) -> Items[models.Step]:
    """Committed transactions."""
    return items(session, "transactions", **query)


def statements(session: Session, /, **query: object) -> Items[models.Attestation]:
    """Statements `about` an asset or a key."""
    return items(session, "statements", **query)


def classes(session: Session, /, **query: object) -> Items[models.ClassVersion]:
    """The current version of each class."""
    return items(session, "classes", **query)


def history(session: Session, /, asset: str, **query: object) -> Items[models.Step]:
    """The transactions of an asset, oldest first."""
    return items(session, f"assets/{checked_id(asset)}/history", **query)


def holders(session: Session, /, asset: str, **query: object) -> Items[models.Holding]:
    """The holders of an asset. Joint owners have one row."""
    return _sums(session, f"assets/{checked_id(asset)}/holders", query)


def balances(session: Session, /, owner: str, **query: object) -> Items[models.Balance]:
    """The balances of a key that are not zero."""
    return _sums(session, _account(owner, "balances"), query)


def movements(session: Session, /, owner: str, **query: object) -> Items[models.Movement]:
    """All pages of an account statement."""
    return items(session, _account(owner, "statement"), **query)


def escrows(session: Session, /, owner: str, **query: object) -> Items[models.OpenEscrow]:
    """The unspent escrows from and for a key."""
    return items(session, _account(owner, "escrows"), **query)


def _account(owner: str, route: str) -> str:
    return f"accounts/{public_key(owner)}/{route}"


def current_if_absent(session: Session, path: str) -> Flow[Json]:
    try:
        return (yield from session.read(path))
    except NotFound:
        yield from session.current_height()
    return (yield from session.read(path))


def exact(value: Any, name: str = "") -> Any:
    """The API writes amounts as strings."""
    if isinstance(value, dict) and name not in _FREE_FORM:
        return {name: exact(it, name) for name, it in value.items()}
    if isinstance(value, list):
        return [exact(it) for it in value]
    return int(value) if isinstance(value, str) and name in _AMOUNTS else value
