"""The loads that `rate.py` measures. Each window has assets of its own, and ends with a check of the result."""

import json
import random
from collections.abc import Callable
from dataclasses import dataclass
from itertools import count
from uuid import uuid4

import workloads
from closed_loop import call_for, post
from gateways import Caller, Json

SHOPS = 100
SHARES_OF_A_PAYER = 1_000_000
PARTS_OF_A_SPLIT = 15


@dataclass
class Prepared:
    # Gets the seconds that it may take. Returns the number of payments, parts or updates that it has made.
    run: Callable[[float], int]
    # Gets that number, and fails unless the ledger has exactly those.
    check: Callable[[int], None]


@dataclass(frozen=True)
class Payments:
    """Payments of one share to 100 shops. A list that is not atomic has an idempotency key for each."""

    callers: int
    payers: int
    per_call: int = 1
    is_atomic: bool = False

    def __call__(self, api: Caller) -> Prepared:
        asset = api.create("bank", str(self.payers * SHARES_OF_A_PAYER))
        payers = [f"payers:{it}" for it in range(self.payers)]
        shops = [f"shops:{it}" for it in range(SHOPS)]
        # A first write for an account keeps its name, which is not what the window measures.
        other_asset = api.create("bank", str(SHOPS))
        workloads.write_each(api, "transfer", [workloads.transfer(other_asset, "bank", it, "1") for it in shops])
        funding = [workloads.transfer(asset, "bank", it, str(SHARES_OF_A_PAYER)) for it in payers]
        workloads.write_each(api, "transfer", funding)
        numbers, choices = count(), random.Random(1)

        def payment(caller: int) -> dict[str, Json]:
            number = next(numbers)
            if self.per_call > 1:
                payer = payers[number % self.payers]
            else:
                payer = payers[caller] if self.payers == self.callers else choices.choice(payers)
            return workloads.transfer(asset, payer, shops[number % SHOPS], "1")

        def next_request(caller: int) -> bytes:
            if self.per_call == 1:
                return post(api, "transfers", json.dumps(payment(caller)))
            writes: list[Json] = [{"transfer": payment(caller)} for _ in range(self.per_call)]
            if not self.is_atomic:
                name = uuid4()
                writes = [it | {"idempotency_key": f"{name}-{at}"} for at, it in enumerate(writes)]
            return post(api, "writes", json.dumps({"atomic": self.is_atomic, "writes": writes}), self.is_atomic)

        def check(payments: int) -> None:
            received = sum(map(int, api.balances(asset, *shops)))
            assert received == payments, f"{payments} payments have brought {received}"

        return Prepared(lambda seconds: self.per_call * call_for(api.port, seconds, self.callers, next_request), check)


def new_class(api: Caller, **rules: Json) -> str:
    name = f"class-{uuid4().hex[:8]}"
    api.post("classes", {"name": name, "administrator": "office"} | rules)
    return name


def recall(api: Caller, parts: int = 3000) -> Prepared:
    """One recall of a lot that was split again and again."""
    class_ = new_class(api, authority={"account": "agency", "may": ["freeze"]})
    lot = api.create("office", str(PARTS_OF_A_SPLIT**4), **{"class": class_})
    level, amount, made = [lot], PARTS_OF_A_SPLIT**4, 0
    while made < parts:
        pieces = [{"data": {"piece": it}, "amount": str(amount // PARTS_OF_A_SPLIT)} for it in range(PARTS_OF_A_SPLIT)]
        parents = level[: (parts - made) // PARTS_OF_A_SPLIT]
        writes = [{"split": {"asset": it, "from": "office", "amount": str(amount), "parts": pieces}} for it in parents]
        results = api.post("writes", {"atomic": False, "writes": writes})["items"]
        level = [part["asset_id"] for it in results for part in it["result"]["parts"]]
        amount, made = amount // PARTS_OF_A_SPLIT, made + len(level)
    act = {"authority": "agency", "asset": lot, "reason": "mould", "descendants": True}

    def check(frozen: int) -> None:
        assert frozen == parts, f"{frozen} of {parts} parts are frozen"

    return Prepared(lambda _: int(api.post("freezes", act)["changed_descendants"]), check)


def updates(api: Caller, records: int = workloads.LIST_MAX) -> Prepared:
    """One list that updates records."""
    record = {"class": new_class(api, records=True), "owner": "office"}
    writes: list[Json] = [{"create_record": record | {"data": {"serial": it}}} for it in range(records)]
    made = [it["result"]["asset_id"] for it in api.post("writes", {"atomic": False, "writes": writes})["items"]]
    changes = [{"id": it, "if_match": '"1"', "owner": "office", "data": {"serial": -1}} for it in made]

    def run(_: float) -> int:
        workloads.write_each(api, "update_record", changes)
        return records

    def check(_: int) -> None:
        assert api.get(f"records/{made[-1]}")["data"] == {"serial": -1}

    return Prepared(run, check)


LOADS: dict[str, Callable[[Caller], Prepared]] = {
    "256-payers": Payments(callers=256, payers=256),
    "10000-payers": Payments(callers=64, payers=10_000),
    "lists-1000-payers": Payments(callers=1, payers=1000, per_call=1000),
    "lists-new-payers": Payments(callers=1, payers=10_000, per_call=1000),
    "recall": recall,
    "updates": updates,
    "one-payer": Payments(callers=64, payers=1),
    "lists": Payments(callers=16, payers=1, per_call=100),
    "atomic-lists": Payments(callers=16, payers=1, per_call=100, is_atomic=True),
    "lone": Payments(callers=1, payers=1),
}
