"""Concurrent payments against the federation of test.sh. The tests count requests and blocks."""

import asyncio
import json
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from multiprocessing import get_context
from threading import Event, Thread
from typing import Any

import httpx
import pytest
from test_federation import URLS, patient

from cairn_client import (
    AsyncClient,
    Client,
    Create,
    Insufficient,
    OutcomeUnknown,
    Rejected,
    Sent,
    SigningKey,
    Transfer,
    chains,
    transport,
)
from cairn_client.effects import Request
from cairn_client.response import LOST, UNREACHABLE, Response

bob = SigningKey.generate()


@dataclass
class Wire:
    """Records the requests of all clients. `fault` can replace an answer."""

    requests: list[Request] = field(default_factory=list)
    fault: Callable[[Request, Response], Response] = lambda _, answer: answer

    def lists(self) -> list[int]:
        """The number of transactions in each write."""
        return [count for it in self.requests if (count := (it.body or b"").count(b'"operation"'))]


@pytest.fixture
def wire(monkeypatch: pytest.MonkeyPatch) -> Wire:
    wire, honest = Wire(), transport._response

    def response(request: Request, answer: httpx.Response, body: bytes) -> Response:
        # An overloaded machine can lack a quorum for a while, and the repetition is not the library's choice.
        if answer.status_code != 503:
            wire.requests.append(request)
        return wire.fault(request, honest(request, answer, body))

    monkeypatch.setattr(transport, "_response", response)
    monkeypatch.setattr(chains, "_SIGNING_MAX_S", 600)
    return wire


@pytest.fixture
def client() -> Iterator[Client]:
    with patient(URLS) as client:
        yield client


@pytest.fixture
def alice() -> SigningKey:
    return SigningKey.generate()


@pytest.fixture
def coin(client: Client, alice: SigningKey) -> str:
    return client.create(Create(to={alice.public: 1000}), alice).asset


def to_bob(asset: str, amount: int = 1, **options: Any) -> Transfer:
    return Transfer(asset, to={bob.public: amount}, **options)


def paid(client: Client, asset: str) -> int:
    client.current_height()
    return client.balance(bob.public, asset)


def together(wire: Wire, transfers: list[Transfer], *keys: Any, urls: list[str] = URLS) -> list[Any]:
    """The results of concurrent payments by a client that knows the chain. The last key signs those that remain."""

    async def pay() -> list[Any]:
        async with AsyncClient(urls, retries=100) as client:
            await client.chain_for_terms()
            await client.current_height()
            wire.requests.clear()
            calls = (client.transfer(it, keys[min(at, len(keys) - 1)]) for at, it in enumerate(transfers))
            return await asyncio.gather(*calls, return_exceptions=True)

    return asyncio.run(pay())


def test_a_further_payment_is_one_request(wire: Wire, client: Client, alice: SigningKey, coin: str) -> None:
    client.transfer(to_bob(coin), alice)
    wire.requests.clear()
    for _ in range(10):
        client.transfer(to_bob(coin), alice)
    assert len(wire.requests) == 10
    assert paid(client, coin) == 11


def test_waiting_payments_share_a_request_and_a_block(
    wire: Wire, client: Client, alice: SigningKey, coin: str
) -> None:
    sent = together(wire, [to_bob(coin)] * 64, alice)
    assert (wire.lists(), len(wire.requests)) == ([1, 63], 3)
    assert max(Counter(it.height for it in sent).values()) >= 20
    assert len({it.id for it in sent}) == paid(client, coin) == 64


def test_keys_are_looked_up_together_and_a_repetition_sends_nothing(
    wire: Wire, client: Client, alice: SigningKey, coin: str
) -> None:
    invoices = [to_bob(coin, idempotency_key=f"invoice-{it}") for it in range(30)]
    sent = together(wire, invoices, alice)
    assert len(wire.requests) <= 9
    assert [it.id for it in together(wire, invoices, alice)] == [it.id for it in sent]
    assert (wire.lists(), paid(client, coin)) == ([], 30)


@pytest.mark.parametrize("count", [20, 60])
def test_many_payers_share_lists_and_lookups(
    wire: Wire, client: Client, alice: SigningKey, count: int
) -> None:
    payers = [SigningKey.generate() for _ in range(count)]
    asset = client.create(Create(to={it.public: 10 for it in payers}), alice).asset

    async def pay() -> list[Sent]:
        async with AsyncClient(URLS, retries=100) as own:
            await own.current_height()
            for key in ("cold", "warm"):
                wire.requests.clear()
                payment = to_bob(asset, idempotency_key=key)
                sent = await asyncio.gather(*(own.transfer(payment, it) for it in payers))
            return sent

    sent = asyncio.run(pay())
    routes = Counter(it.path.partition("?")[0] for it in wire.requests)
    assert routes.keys() <= {"links", "lookups", "transactions"}
    assert routes["lookups"] <= 4
    # Four writes leave alone, and the others of each lookup together.
    assert len({it.height for it in sent}) <= len(wire.lists()) <= 5 * routes["lookups"]
    assert (sum(wire.lists()), paid(client, asset)) == (count, 2 * count)


def test_a_client_remembers_20000_idle_payers_and_each_busy_one() -> None:
    with Client(URLS) as client:
        payers = client._session.payers
        with payers.using("busy", chains.Payer) as busy:
            for key in [*range(20_000), 0, 20_000]:
                with payers.using(key, chains.Payer):
                    pass
            assert payers.get("busy") is busy
            assert [it for it in range(20_001) if not payers.get(it)] == [1]


def test_two_waiting_calls_with_one_key_pay_once(
    wire: Wire, client: Client, alice: SigningKey, coin: str
) -> None:
    sent = together(wire, [to_bob(coin, idempotency_key=key) for key in "abcbcd"], alice)
    assert len({it.id for it in sent}) == paid(client, coin) == 4


def test_the_whole_balance_is_paid_in_one_chain(
    wire: Wire, client: Client, alice: SigningKey, coin: str
) -> None:
    results = together(wire, [to_bob(coin, 25)] * 42, alice)
    assert Counter(map(type, results)) == {Sent: 40, Insufficient: 2}
    assert (wire.lists(), paid(client, coin)) == ([1, 39], 1000)


@pytest.mark.parametrize("outputs", [1, 20])
def test_a_refusal_fails_only_its_own_call(
    wire: Wire, client: Client, alice: SigningKey, outputs: int
) -> None:
    asset = client.create(Create(to=[(alice.public, 20 // outputs)] * outputs), alice).asset
    results = together(
        wire, [to_bob(asset, metadata={"$cairn.x" if at in (5, 6) else "a": 1}) for at in range(12)], alice
    )
    assert [at for at, it in enumerate(results) if isinstance(it, Rejected)] == [5, 6]
    assert not any(it.resubmitted for it in results if isinstance(it, Sent))
    assert paid(client, asset) == 10


def test_a_signer_that_fails_fails_only_its_own_call(
    wire: Wire, client: Client, alice: SigningKey, coin: str
) -> None:
    class Broken:
        public = alice.public

        def sign(self, message: bytes) -> bytes:
            raise OSError("the KMS is down")

    results = together(wire, [to_bob(coin)] * 6, alice, alice, Broken(), alice)
    assert [type(it) for it in results] == [Sent, Sent, OSError, Sent, Sent, Sent]
    assert paid(client, coin) == 5


def test_a_list_that_is_too_large_for_a_proxy_is_divided(
    wire: Wire, client: Client, alice: SigningKey, coin: str
) -> None:
    def limit(request: Request, answer: Response) -> Response:
        return Response(request.url, 413, b"") if (request.body or b"").count(b'"operation"') > 4 else answer

    wire.fault = limit
    assert len({it.id for it in together(wire, [to_bob(coin)] * 16, alice)}) == paid(client, coin) == 16


def test_each_call_of_a_lost_chain_can_be_repeated(
    wire: Wire, client: Client, alice: SigningKey, coin: str
) -> None:
    def outage(request: Request, answer: Response) -> Response:
        return Response(request.url, LOST, b"") if len(wire.lists()) > 1 else answer

    wire.fault = outage
    _, *errors = together(wire, [to_bob(coin)] * 6, alice)
    wire.fault = Wire().fault
    assert {type(it) for it in errors} == {OutcomeUnknown}
    for error in errors:
        assert client.transfer(to_bob(coin, idempotency_key=error.idempotency_key), alice).id == error.id
        assert client.send(*error.transactions).id == error.id
    assert paid(client, coin) == 6


def test_a_payment_is_sent_again_behind_its_undecided_ancestors(
    monkeypatch: pytest.MonkeyPatch, client: Client, alice: SigningKey, coin: str
) -> None:
    honest = httpx.AsyncClient.send

    async def lose_lists(self: httpx.AsyncClient, request: httpx.Request, **options: Any) -> httpx.Response:
        if request.content.startswith(b"["):
            raise httpx.ReadError("lost")
        return await honest(self, request, **options)

    async def pay() -> None:
        async with AsyncClient(URLS, retries=100) as own:
            await own.transfer(to_bob(coin), alice)
            with monkeypatch.context() as patch:
                patch.setattr(httpx.AsyncClient, "send", lose_lists)
                calls = (own.transfer(to_bob(coin), alice) for _ in range(4))
                *_, last = await asyncio.gather(*calls, return_exceptions=True)
            assert isinstance(last, OutcomeUnknown)
            assert (await own.send(*last.transactions)).id == last.id

    asyncio.run(pay())
    assert paid(client, coin) == 5


def test_a_cancelled_call_ends_no_other_and_is_not_signed_later(
    wire: Wire, client: Client, alice: SigningKey, coin: str
) -> None:
    async def pay() -> list[Any]:
        async with AsyncClient(URLS, retries=100) as own:
            await own.transfer(to_bob(coin), alice)
            calls = [asyncio.create_task(own.transfer(to_bob(coin, 2**at), alice)) for at in range(1, 6)]

            def cancel_leader(request: Request, answer: Response) -> Response:
                if (request.body or b"").startswith(b"["):
                    calls[1].cancel()
                return answer

            wire.fault = cancel_leader
            await asyncio.sleep(0)
            calls[3].cancel()
            return await asyncio.gather(*calls, return_exceptions=True)

    assert [isinstance(it, Sent) for it in asyncio.run(pay())] == [True, False, True, False, True]
    assert paid(client, coin) == 1 + 2 + 4 + 8 + 32


def test_stale_change_is_no_reason_to_fail(wire: Wire, client: Client, alice: SigningKey, coin: str) -> None:
    client.transfer(to_bob(coin, 990), alice)
    with patient(URLS) as other:
        other.current_height()
        other.transfer(Transfer(coin, to={alice.public: 500}), bob)
        assert client.transfer(to_bob(coin, 400), alice).height
        other.current_height()
        other.transfer(to_bob(coin, 100), alice)
    first = client._session.url
    # A second opinion is lost, and none is needed to sign again.
    wire.fault = lambda request, answer: answer if request.url == first else Response(request.url, LOST, b"")
    client.transfer(to_bob(coin, 10), alice)
    assert paid(client, coin) == 1000


def test_a_false_conflict_is_not_reported_as_a_failure(
    wire: Wire, client: Client, alice: SigningKey, coin: str
) -> None:
    client.transfer(to_bob(coin), alice)
    lies = [Response(client._session.url, 409, b'{"code": "DOUBLE_SPEND"}')]
    wire.fault = lambda request, answer: replace(lies.pop(), height=answer.height) if lies else answer
    assert client.transfer(to_bob(coin, 999), alice).height
    assert paid(client, coin) == 1000


@pytest.mark.parametrize("amount", [1, 600_000])
def test_a_busy_client_does_not_starve_another(
    monkeypatch: pytest.MonkeyPatch, client: Client, alice: SigningKey, amount: int
) -> None:
    """The small payment takes the spare. The large one needs the busy output too, and gets it during a rest."""
    monkeypatch.setattr(chains, "_BUSY_MAX_S", 600 if amount == 1 else 0.5)
    monkeypatch.setattr(chains, "_GAP_S", 600)
    monkeypatch.setattr(chains, "_REST_S", 1.0)
    asset = client.create(Create(to={alice.public: 1_000_000}), alice).asset
    has_paid, sent = Event(), []

    def keep_busy() -> None:
        while not has_paid.is_set():
            sent.append(client.transfer(to_bob(asset), alice))

    with ThreadPoolExecutor(4) as pool, patient(URLS) as other:
        workers = [pool.submit(keep_busy) for _ in range(4)]
        try:
            while len(sent) < 12 and not workers[0].done():
                time.sleep(0.01)
            other.current_height()
            assert amount > 1 or len(list(other.outputs(public_key=alice.public, spent=False))) == 2
            other.transfer(to_bob(asset, amount), alice)
        finally:
            has_paid.set()
    assert [it.exception() for it in workers] == [None] * 4
    assert paid(client, asset) == len(sent) + amount


def test_concurrent_creations_share_requests(wire: Wire, client: Client, alice: SigningKey) -> None:
    name = f"c{alice.public.lower()}"
    client.declare_class({"name": name, "unique": ["n"]}, alice)

    async def create() -> list[Any]:
        async with AsyncClient(URLS, retries=100) as own:
            await own.create(Create({"n": 50}, class_=name), alice)
            wire.requests.clear()
            calls = (own.create(Create({"n": it}, class_=name), alice) for it in range(60))
            return await asyncio.gather(*calls, return_exceptions=True)

    results = asyncio.run(create())
    assert [(at, it.code) for at, it in enumerate(results) if not isinstance(it, Sent)] == [
        (50, "CLASS_UNIQUE")
    ]
    assert len(wire.requests) <= 20


def test_prepared_payments_are_distinct_and_take_other_outputs(client: Client, alice: SigningKey) -> None:
    asset = client.create(Create(to=[(alice.public, 10)] * 3), alice).asset
    drafts = [client.prepare_transfer(to_bob(asset, 10), alice.public) for _ in range(4)]
    reports = client.send_all([it.sign(alice).signed() for it in drafts])
    assert [it["status"] for it in reports] == ["committed"] * 3 + ["refused"]
    assert len({it["id"] for it in reports}) == 4


def test_a_proof_replaces_a_second_node_of_the_same_chain(
    wire: Wire, client: Client, alice: SigningKey
) -> None:
    name = f"c{alice.public.lower()}"
    client.declare_class({"name": name}, alice)
    first, second = URLS[1:3]

    def create(second_status: Response) -> Sent:
        def fault(request: Request, answer: Response) -> Response:
            if request.url != second:
                return answer
            return second_status if request.path == "status" else Response(second, UNREACHABLE, b"")

        wire.fault = fault
        with patient([first, second]) as two:
            assert two.decimals(name) == 0
            asset = two.create(Create({"n": 1}, class_=name), alice).asset
            assert two.decimals(asset) == 0
            return two.transfer(to_bob(asset), alice)

    sent = create(Response(second, UNREACHABLE, b""))
    client.current_height()
    assert client.transaction(sent.id).terms["chain"] == client.chain_for_terms()
    with pytest.raises(Exception, match="has another chain"):
        create(Response(second, 200, json.dumps({"chain_id": "0" * 64}).encode()))


def test_the_first_write_that_relies_on_a_proof_names_the_chain(
    wire: Wire, client: Client, alice: SigningKey
) -> None:
    name = f"c{alice.public.lower()}"
    client.declare_class({"name": name}, alice)
    asset = client.create(Create(class_=name), alice).asset
    wire.fault = lambda it, answer: answer if it.url == URLS[0] else Response(it.url, UNREACHABLE, b"")
    with patient(URLS[:2]) as two:
        sent = two.transfer(to_bob(asset, metadata={"note": 1}), alice)
        assert two.transaction(sent.id).terms.get("chain") == two.chain_for_terms()


@dataclass
class Kms:
    """An external signer that calls `before` for each signature."""

    key: SigningKey
    before: Callable[[], object]

    @property
    def public(self) -> str:
        return self.key.public

    def sign(self, message: bytes) -> bytes:
        self.before()
        return self.key.sign(message)


def held_payment(client: Client, coin: str, key: SigningKey) -> tuple[Thread, Event]:
    """A payment that leads a round, and stays in its signer until the event is set."""
    signing, released = Event(), Event()
    signer = Kms(key, lambda: (signing.set(), released.wait()))
    thread = Thread(target=client.transfer, args=[to_bob(coin), signer], daemon=True)
    thread.start()
    assert signing.wait(60)
    return thread, released


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_the_child_of_a_fork_waits_for_no_round_of_its_parent(
    client: Client, alice: SigningKey, coin: str
) -> None:
    leader, released = held_payment(client, coin, alice)
    child = get_context("fork").Process(target=client.transfer, args=[to_bob(coin), alice], daemon=True)
    child.start()
    child.join(60)
    assert child.exitcode == 0
    released.set()
    leader.join()
    assert paid(client, coin) == 2


def test_a_round_runs_in_its_leader_if_no_thread_can_start(
    client: Client, alice: SigningKey, coin: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Unstartable(Thread):
        def start(self) -> None:
            raise RuntimeError("can't start new thread")

    monkeypatch.setattr(transport, "Thread", Unstartable)
    leader, released = held_payment(client, coin, alice)
    others = [Thread(target=client.transfer, args=[to_bob(coin), alice], daemon=True) for _ in range(2)]
    for it in others:
        it.start()
    while len(client._session.payers.get((coin, alice.public))._queue) < 2:
        time.sleep(0.01)
    released.set()
    for it in (leader, *others):
        it.join(60)
    assert paid(client, coin) == 3


def test_a_signer_has_the_context_of_its_own_call(alice: SigningKey, coin: str) -> None:
    tenant, seen = ContextVar[int]("tenant"), set()

    async def pay(client: AsyncClient, number: int) -> None:
        tenant.set(number)
        await client.transfer(to_bob(coin), Kms(alice, lambda: seen.add((number, tenant.get()))))

    async def pay_all() -> None:
        async with AsyncClient(URLS, retries=100) as client:
            await client.chain_for_terms()
            await asyncio.gather(*(pay(client, it) for it in range(4)))

    asyncio.run(pay_all())
    assert seen == {(it, it) for it in range(4)}
