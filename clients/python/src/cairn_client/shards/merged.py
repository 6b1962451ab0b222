"""Reads from all shards. One that is down, or missing from the list, fails the read."""

from collections import Counter
from dataclasses import dataclass
from typing import Any, Generic
from urllib.parse import quote

from .. import models, reads
from ..canonical import Json, checked_id
from ..effects import Emit, Flow, Items, T
from ..errors import NotFound
from ..response import answer_of
from .finding import id_on, locate
from .listing import OnShard, Shard, ShardSet


@dataclass(frozen=True)
class Merged(Generic[T]):
    """The shards share no moment, so shares that move during the call can be missing or counted twice."""

    total: T
    shards: list[OnShard[T]]


def balance(shards: ShardSet, owner: str, asset: str) -> Flow[Merged[int]]:
    """The amount of an asset that a key owns alone."""
    found = yield from _balances(shards, owner, {"asset_id": checked_id(asset)})
    parts = [OnShard(it.shard, it.height, sum(it.value.values())) for it in found.shards]
    return Merged(sum(it.value for it in parts), parts)


def balances(shards: ShardSet, owner: str) -> Flow[Merged[dict[str, int]]]:
    """The same for all assets of a key, by their ids at home. Assets of several homes with one id are `ID@SHARD`."""
    return _balances(shards, owner, {})


def assets(shards: ShardSet, /, **query: object) -> Items[OnShard[models.Asset]]:
    """Assets, shard after shard."""
    return _rows(shards, "assets", query)


def outputs(shards: ShardSet, /, **query: object) -> Items[OnShard[models.Output]]:
    """Outputs, shard after shard. Those of vouchers have a `home`."""
    return _rows(shards, "outputs", query)


def history(shards: ShardSet, /, asset: str, **query: object) -> Items[OnShard[models.Step]]:
    """The transactions of an asset, shard after shard."""
    return _rows(shards, "assets/{}/history", query | {"asset_id": checked_id(asset)})


def holders(shards: ShardSet, /, asset: str, **query: object) -> Items[OnShard[models.Holding]]:
    """The holders of an asset, shard after shard."""
    return _rows(shards, "assets/{}/holders", query | {"asset_id": checked_id(asset)})


def records(shards: ShardSet, /, **query: object) -> Items[OnShard[models.Record]]:
    """The last revisions of records, shard after shard."""
    yield from shards.all[0].chain_for_registers()
    yield from _rows(shards, "records", query)


def revisions(shards: ShardSet, /, **query: object) -> Items[OnShard[models.Record]]:
    """The revisions of all records, shard after shard."""
    yield from shards.all[0].chain_for_registers()
    yield from _rows(shards, "revisions", query)


def record_history(shards: ShardSet, /, id: str, **query: object) -> Items[OnShard[models.Record]]:
    """The revisions of a record, which are all at its home."""
    home, id = yield from locate(shards, id)
    yield from home.chain_for_registers()
    yield from _rows_of(home, f"records/{id}/revisions", query)


def _balances(shards: ShardSet, owner: str, query: Json) -> Flow[Merged[dict[str, int]]]:
    yield from shards.catch_up()
    yield from shards.check_complete()
    names, parts, total = {}, [], Counter[tuple[str, str]]()
    for shard in shards.all:
        names[(yield from shard.chain())] = shard.shard
    for shard in shards.all:
        own, page = Counter[tuple[str, str]](), None
        while page := (yield from _next_page(shard, f"accounts/{quote(owner, '')}/balances", query, page)):
            with answer_of(shard.url):
                height = page["as_of"]
                for row in page["items"]:
                    # An outside ledger or another shard can have another asset with the same id.
                    home = names.get((row.get("home") or {}).get("chain_id", ""))
                    own[(row["home"] if home else row)["asset_id"], home or shard.shard] += row["own"]
        parts.append(OnShard(shard.shard, height, +own))
        total += own
    homes = Counter(id for id, _ in total)

    def named(amounts: Counter[tuple[str, str]]) -> dict[str, int]:
        return {id if homes[id] == 1 else f"{id}@{home}": it for (id, home), it in amounts.items()}

    return Merged(named(total), [OnShard(it.shard, it.height, named(it.value)) for it in parts])


def _rows(shards: ShardSet, path: str, query: Json) -> Items[OnShard[Any]]:
    for name in ("sort", "as_of", "cursor", "min_height"):
        if query.get(name) is not None:
            raise ValueError(f"{name} holds within one shard: use the client of that shard")
    yield from shards.catch_up()
    yield from shards.check_complete()
    for shard in shards.all:
        yield from _rows_of(shard, path, query)


def _rows_of(shard: Shard, path: str, query: Json) -> Items[OnShard[Any]]:
    page = None
    while page := (yield from _next_page(shard, path, query, page)):
        for row in page["items"]:
            yield Emit(OnShard(shard.shard, page["as_of"], row))


def _next_page(shard: Shard, path: str, query: Json, last: Json | None) -> Flow[Json | None]:
    """The local id of `asset_id` takes the place of `{}`, if the path has that."""
    if last and not last.get("next_cursor"):
        return None
    query, is_voucher = query | {"cursor": last and last["next_cursor"]}, False
    if asset := query.get("asset_id"):
        is_voucher = (yield from locate(shard.shards, asset))[0] is not shard
        query["asset_id"] = yield from id_on(shard.shards, shard.shard, asset)
    if "{}" in path:
        path = path.format(query.pop("asset_id"))
    try:
        with shard.needed(), answer_of(shard.url):
            page = yield from reads.get(shard, path, **query)
            return page | {"items": list(page["items"]), "as_of": int(page["as_of"])}
    except NotFound as error:
        # A voucher exists from its first arrival on.
        if last or not is_voucher or error.code != "NOT_FOUND":
            raise
        return {"items": [], "as_of": shard.height}
