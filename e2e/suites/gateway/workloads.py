"""Work that applications give a gateway, and what it costs the validators. Tests limit that cost."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from gateways import Caller, Json, Ledger, metric, request

LIST_MAX = 1000


@dataclass
class Cost:
    requests: int
    blocks: int
    seconds: float


def counters(ledger: Ledger) -> tuple[int, int]:
    """The requests to API v2 of all validators so far, and the height."""
    requests = sum(metric(port + 2, 'cairn_http_requests_total{route="v2') for port in ledger.ports)
    status = request(ledger.ports[0], "GET", "/api/v2/status?current=true").json
    return int(requests), int(status["height"])


def cost_of(ledger: Ledger, work: Callable[[], object]) -> Cost:
    requests_before, height_before = counters(ledger)
    start = time.monotonic()
    work()
    seconds = time.monotonic() - start
    requests, height = counters(ledger)
    # One request has read the first height.
    return Cost(requests - requests_before - 1, height - height_before, seconds)


def transfer(asset: str, payer: str, recipient: str, amount: str, **more: Json) -> dict[str, Json]:
    return {"asset": asset, "from": payer, "to": recipient, "amount": amount} | more


def write_each(api: Caller, route: str, bodies: list[Json]) -> None:
    for first in range(0, len(bodies), LIST_MAX):
        writes = [{route: body} for body in bodies[first : first + LIST_MAX]]
        answer = api.post("writes", {"atomic": False, "writes": writes})
        assert answer["failed"] == 0, next(item for item in answer["items"] if item["status"] != 200)


def pay_each(api: Caller, transfers: list[Json]) -> None:
    with ThreadPoolExecutor(64) as pool:
        list(pool.map(lambda body: api.post("transfers", body), transfers))


def purchases(ledger: Ledger, api: Caller, name: str, groups: int, callers: int) -> Cost:
    """In each group another customer pays the shop, and gets points from the same account."""
    euros = api.create(f"{name}:bank", str(groups + 2))
    points = api.create(f"{name}:rewards", str(1000 * groups))
    customers = [f"{name}:customers:{number}" for number in range(groups)]
    pay_each(api, [transfer(euros, f"{name}:bank", account, "1") for account in [*customers, f"{name}:shop"]])

    def buy(customer: str) -> None:
        legs = [transfer(euros, customer, f"{name}:shop", "1"), transfer(points, f"{name}:rewards", customer, "3")]
        api.post("transfer-groups", {"transfers": legs}, key=f"purchase of {customer}")

    with ThreadPoolExecutor(callers) as pool:
        cost = cost_of(ledger, lambda: list(pool.map(buy, customers)))
    assert api.balances(euros, f"{name}:shop") == [str(groups + 1)]
    assert api.balances(points, f"{name}:rewards") == [str(997 * groups)]
    return cost


def payout(ledger: Ledger, api: Caller, name: str, receipts: int) -> Cost:
    """A merchant pays out nine tenths of its receipts, each of which is a transaction."""
    asset = api.create(f"{name}:bank", str(receipts))
    pay_each(api, [transfer(asset, f"{name}:bank", f"{name}:merchant", "1")] * receipts)
    amount = receipts * 9 // 10
    body = transfer(asset, f"{name}:merchant", f"{name}:bank", str(amount))
    cost = cost_of(ledger, lambda: api.post("transfers", body, key="payout"))
    assert api.balances(asset, f"{name}:merchant") == [str(receipts - amount)]
    return cost


def creations(ledger: Ledger, api: Caller, name: str, count: int, **more: Json) -> Cost:
    """Creates assets in lists."""
    bodies = [{"issuer": name, "data": {"serial": number}} | more for number in range(count)]
    return cost_of(ledger, lambda: write_each(api, "create_asset", bodies))
