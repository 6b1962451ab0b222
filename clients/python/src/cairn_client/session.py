"""The state of a client: the current validator, and the highest block that it has seen."""

import math
import os
import re
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from threading import Lock, RLock
from typing import TYPE_CHECKING
from urllib.parse import parse_qs, urlencode
from weakref import WeakSet

from .addresses import public_key
from .api_keys import lack_of_keys, split_key
from .canonical import Json, is_id
from .effects import Flow, Request, Sleep, T, call
from .errors import CairnError, InvalidAnswer, PaymentError, Pruned, ShardError, Transient
from .queues import Queue, Registry, SharedReads
from .recent import Recent
from .response import PRUNED, Response, answer_of
from .transaction import OutputReference, Parsed
from .verifier import Expected, Trust

if TYPE_CHECKING:
    from .bulk import WantedFunds
    from .chains import Payer
    from .demands import Version
    from .idempotency import Lookup
    from .keys import SigningKey
    from .sending import Write

RETRY_AFTER_MAX_S = 10
# The earliest protocols that this library writes to, that have registers, and that have the term `recall`.
_WRITABLE_FROM = 6
_REGISTERS_FROM = 4
_RECALLS_FROM = 7
# The time of a validator for a second opinion, before the others get their turn.
OPINION_S = 2.0
# The requests with single writes that are in flight at once. A validator takes 64 lists of one client.
_WRITES_MAX = 32
_LIST_MAX = 500
# The idle accounts whose change is remembered.
_PAYERS_MAX = 20_000
# How long a draft keeps other payments off its inputs.
_TAKEN_S = 60
# How long a proof is preferred to the word of a node that has failed.
_FAILED_S = 30
# For so long a payment may miss that another program has made its class seal a field.
_RECENT_VERSION_S = 2
# How long the time of the last block is kept.
_BLOCK_TIME_S = 60
# So far ahead of its voters' clocks may any block be.
_DRIFT_MS = 10_000
_PROOF_AGE_MAX_MS = 60_000
_UNCERTIFIED = ("status", "moves", "links", "erasures")


class Session:
    # In a list of shards: its name, the chain that the list has for it, and the shard with the reader keys.
    shard: str | None = None
    listed_chain: str | None = None
    first_shard: "Session | None" = None
    accepts_old_data = False
    # The session that asks through this one for the opinion of one validator.
    _parent: "Session | None" = None
    # The block of the last recovery: empty if there was none, and `None` before the first answer.
    _recovery: str | None = None

    def __init__(
        self, urls: str | Sequence[str], retries: int, request_timeout: float, decision_timeout: float
    ) -> None:
        roots = [split_key(it)[0].rstrip("/") for it in listed_urls(urls)]
        if not roots or not all(re.fullmatch(r"https?://[^?#@\s]+", it) for it in roots):
            raise ValueError("a validator's URL has the form https://HOST:PORT")
        roots = [it.removesuffix("/api/v2") for it in roots]
        # A validator that is listed twice would confirm its own word.
        self.urls = list({it.lower(): it for it in roots}.values())
        self.url = self.urls[0]
        # Whether each validator has denied the last request.
        self.is_keyless = False
        self.retries = retries
        self.request_timeout, self.decision_timeout = request_timeout, decision_timeout
        self.height = 0
        self.creations = Recent[str, Parsed](256)
        # By payer: the key with which it conceals idempotency keys.
        self.secrets: Recent[str, SigningKey] = Recent(_PAYERS_MAX)
        # By address and successor: the keys that have signed before it.
        self.predecessors: Recent[tuple[str, str], set[str]] = Recent(_PAYERS_MAX)
        # Until this moment of `time.monotonic`, the ledger is known to have no other shards.
        self.unsharded_until = -math.inf
        # The classes of which this shard is known to have the freezes.
        self.has_freezes: set[str] = set()
        self.list_max = _LIST_MAX
        # The outputs in prepared payments, and those that were spent past the queues.
        self.taken = Recent[OutputReference, bool](10_000, _TAKEN_S)
        # The outputs that the queues of all payers have read last.
        self.listed = Recent[OutputReference, bool](10_000)
        # For a payment with an unknown outcome: the undecided ones whose change it spends.
        self.ancestors = Recent[str, list[bytes]](2 * _LIST_MAX)
        # Once a proof has replaced a second validator: its trust file, and that the rules may rest on proofs.
        self.trust: Trust | None = None
        self.has_proofs = False
        self._failed = Recent[str, bool](len(self.urls), _FAILED_S)
        # The time of the last block: "claimed" by one validator, and "confirmed" by two.
        self._block_ms = Recent[str, int](2, _BLOCK_TIME_S)
        self._protocol = 1
        self._chain: str | None = None
        self._reset_rules()
        self.reset_queues()
        _sessions.add(self)

    def _reset_rules(self) -> None:
        """New containers, so that a read that is still under way fills the old ones."""
        self.demands: Recent[str, Version] = Recent(10_000)
        self.recent_versions: Recent[str, Version] = Recent(10_000, _RECENT_VERSION_S)
        # By name: the current version of a class, and the time of its confirmation.
        self.current_classes: dict[str, tuple[Json, float]] = {}
        self.decimals: dict[str, int] = {}

    def reset_queues(self) -> None:
        """The child of a fork lacks the threads that lead rounds and hold locks, and must not do their jobs."""
        self.shared = SharedReads()
        self.writes: Queue[Write] = Queue(_WRITES_MAX)
        self.lookups: Queue[Lookup] = Queue()
        self.funds: Queue[WantedFunds] = Queue()
        self.payers: Registry[Payer] = Registry(_PAYERS_MAX)
        self._lock = Lock()
        for it in (
            self.demands,
            self.recent_versions,
            self.creations,
            self.secrets,
            self.predecessors,
            self.taken,
            self.listed,
            self.ancestors,
            self._failed,
            self._block_ms,
        ):
            it.lock = RLock()

    def advance_to(self, height: int) -> None:
        with self._lock:
            # Validators would reject a greater number as malformed, so no read would correct it.
            if height < 2**53:
                self.height = max(self.height, height)

    def others(self, url: str) -> list[str]:
        at = self.urls.index(url)
        return self.urls[at + 1 :] + self.urls[:at]

    def alone(self, url: str) -> "Session":
        """For the opinion of one validator, whose answers change this session only if they name a recovery."""
        alone = Session([url], self.retries, self.request_timeout, self.decision_timeout)
        alone._ask_for(self)
        return alone

    def _ask_for(self, parent: "Session") -> None:
        self._parent, self._recovery = parent, parent._recovery
        self.height, self.accepts_old_data = parent.height, parent.accepts_old_data

    def ask(
        self, url: str, path: str, timeout: float, body: bytes | None = None, *, is_stream: bool = False
    ) -> Flow[Response]:
        """One request to one validator."""
        # A block decides a write, and a validator of version 0.4.0 refuses the parameter.
        is_write = body is not None and path.partition("?")[0] == "transactions"
        if self.accepts_old_data and not is_write:
            path += "&stale=true" if "?" in path else "?stale=true"
        answer: Response = yield Request(url, path, timeout, body, is_stream=is_stream)
        self._note_recovery(answer)
        return answer

    def _note_recovery(self, answer: Response) -> None:
        if self._parent:
            self._parent._note_recovery(answer)
        known = self._recovery
        # A validator that lags names no recovery yet, so that changes nothing.
        if answer.recovery and known not in (None, answer.recovery):
            self.forget(answer.height)
        if answer.status > 0:
            self._recovery = answer.recovery or known or ""

    def forget(self, height: int) -> None:
        """A recovery may have abandoned any block that was read. The chain has this height now."""
        with self._lock:
            self.height = min(self.height, height)
        self._protocol, self.trust = 1, None
        self._reset_rules()
        self.creations.clear()
        self._block_ms.clear()
        self.unsharded_until, self.has_freezes = -math.inf, set()
        self.payers = Registry(_PAYERS_MAX)

    def fail_over(self, failed: str) -> str:
        """The next URL. Many threads that see the same failure advance by one."""
        following = [*self.others(failed), failed][0]
        with self._lock:
            if self.url == failed:
                self.url = following
        return following

    def request(self, path: str, body: bytes | None = None, timeout: float = 0) -> Flow[list[Response]]:
        """Try each validator, and obey `Retry-After`. Gives the answers to all attempts."""
        timeout = timeout or (self.request_timeout if body is None else self.decision_timeout)
        url, retries, failures = self.url, 0, 0
        answers: list[Response] = []
        while failures < len(self.urls):
            seen, recovery = self.height, self._recovery
            answer = yield from self.ask(url, path, timeout, body)
            if self._recovery != recovery and answer.has_code("HEIGHT_NOT_REACHED"):
                # The recovery has abandoned the block that the request waits for.
                lowered = re.sub(rf"(?<=[?&]min_height=){seen}(?=&|$)", str(self.height), path)
                if lowered != path:
                    path = lowered
                    continue
            answers.append(answer)
            if not answer.is_unavailable and answer.status != PRUNED and not answer.is_keyless:
                break
            url, failures = self.fail_over(url), failures + 1
            is_not_current = answer.has_code("NOT_CURRENT")
            # Another validator is probably current, so each is asked before any pause.
            if is_not_current and len(answers) < len(self.urls):
                failures = 0
            elif is_not_current and self.accepts_old_data and body is None:
                break
            elif answer.retry_after is not None and retries < self.retries:
                retries, failures = retries + 1, 0
                yield Sleep(min(answer.retry_after, RETRY_AFTER_MAX_S))
        self.is_keyless = all(it.is_keyless for it in answers)
        return answers

    def read(self, path: str, /, **query: object) -> Flow[Json]:
        """GET a route at the highest block seen, or later."""
        if query.get("certified") or "certified=true" in path:
            raise TypeError("this call verifies nothing: use certified or certified_items")
        seen = self.height
        # A cursor has the height of its first page.
        if seen and not query.get("cursor"):
            query.setdefault("min_height", seen)
        answers = yield from self.request(with_query(path, query))
        answer = last_answer(answers)
        if answer.is_success or answer.status == 404:
            self.advance_to(answer.height)
        elif answer.error().code == "HEIGHT_NOT_REACHED":
            yield from self._drop_height(seen)
        return answer.json()

    def first_valid(
        self,
        path: str,
        body: bytes | None,
        check: Callable[[Response], T | CairnError],
        is_final: Callable[[T], bool] = lambda _: True,
    ) -> Flow[T]:
        """Ask one validator after the other for a proof. One that is not final counts only if no other is."""
        seen, first = self.height, last_answer((yield from self.request(path, body)))
        proofs, errors = [], []
        for url in [first.url, *self.others(first.url)]:
            answer = (
                first if url == first.url else (yield from self.ask(url, path, self.request_timeout, body))
            )
            found: T | CairnError = yield from call(check, answer)
            if isinstance(found, InvalidAnswer):
                self.fail_over(url)
            if isinstance(found, CairnError):
                errors.append(found)
            elif is_final(found):
                return found
            else:
                proofs.append(found)
        unreached = sum(it.code == "HEIGHT_NOT_REACHED" for it in errors)
        if len(proofs) > unreached:
            return proofs[0]
        if unreached:
            yield from self._drop_height(seen)
        raise min(errors, key=lambda it: it.code != "TX_NOT_DECIDED")

    def agreed(
        self, ask: Callable[["Session"], Flow[T]], what: str, essence: Callable[[T], object] = lambda it: it
    ) -> Flow[T]:
        """A result whose essence two validators give, or the only one, or that one proves.

        `ask` gets a session of each.
        """
        seen: dict[str, object] = {}
        errors: list[CairnError] = []
        denials: list[CairnError] = []
        for url in sorted([self.url, *self.others(self.url)], key=lambda it: it in self._failed):
            if url in self._failed and self.trust and (proven := (yield from self._proven(ask, seen, []))):
                return proven[0]
            alone = self.alone(url)
            try:
                with answer_of(url):
                    seen[url] = essence(found := (yield from ask(alone)))
            except CairnError as error:
                if isinstance(error, Transient):
                    self._failed.put(url, True)
                if alone.is_keyless:
                    denials.append(error)
                errors.append(error)
                continue
            if list(seen.values()).count(seen[url]) == min(2, len(self.urls)):
                return found
        if not seen:
            raise min(errors, key=lambda it: (it in denials, isinstance(it, Transient)))
        unproven: list[CairnError] = []
        if proven := (yield from self._proven(ask, seen, unproven)):
            return proven[0]
        reasons = [*map(str, errors), *(f"there is no proof: {it}" for it in unproven)]
        message = "; ".join([f"no second validator confirms {what}", *reasons])
        if len(seen) == 1 and all(isinstance(it, Pruned) for it in errors):
            raise Pruned(message, "PRUNED")
        raise Transient(message)

    def _proven(
        self, ask: Callable[["Session"], Flow[T]], urls: Collection[str], errors: list[CairnError]
    ) -> Flow[tuple[T] | None]:
        for url in urls:
            proving = _Proving(self, url)
            try:
                with answer_of(url):
                    found = yield from ask(proving)
            except CairnError as error:
                # The chain may have had a recovery, which a new trust file lists.
                self.trust = None
                errors.append(error)
            else:
                self.trust, self.has_proofs = proving.trust, True
                return (found,)
        return None

    def check_chain_of(self, asset: str) -> Flow[None]:
        """For a result that the caller keeps. A proof fails unless it is from the chain of this asset."""
        yield from ()

    def current_height(self) -> Flow[int]:
        """The height of a quorum. Later reads see all that was committed before."""
        answer = last_answer((yield from self.request("status?current=true")))
        if self.accepts_old_data and answer.has_code("NOT_CURRENT"):
            return answer.height
        if not answer.is_success:
            raise answer.error()
        self.advance_to(answer.height)
        return answer.height

    def chain_id(self) -> Flow[str]:
        """The id of the chain, in any protocol."""
        return self._chain or (yield from self.shared.run("chain", self._read_chain))

    def chain_for_terms(self) -> Flow[str]:
        """The id of the chain, for a write. Fails if the ledger has to be upgraded first."""
        return self._chain_with(_WRITABLE_FROM, "a write", "PROTOCOL")

    def chain_for_registers(self) -> Flow[str]:
        """The same for a read of records or freezes."""
        return self._chain_with(_REGISTERS_FROM, "a register", "NO_REGISTERS")

    def _chain_with(self, protocol: int, what: str, code: str) -> Flow[str]:
        chain = yield from self.chain_id()
        if self._protocol < protocol:
            found = yield from self.shared.run(("protocol", protocol), lambda: self._find_protocol(protocol))
            if found < protocol:
                cause = f"{what} needs protocol {protocol}, and this ledger has protocol {found}"
                raise PaymentError(f"{cause}: its members have to run `cairn federation upgrade`", code)
        return chain

    def _find_protocol(self, wanted: int) -> Flow[int]:
        """Go on to a validator that has this protocol, because one may lag or lie. Gives the latest one seen."""
        found: list[int] = []
        errors: list[CairnError] = []
        for url in [first := self.url, *self.others(first)]:
            alone = self.alone(url)
            # A false height from one validator would keep the others from answering.
            alone.height = 0
            try:
                with answer_of(url):
                    found.append(int((yield from alone.read("status", current=True))["protocol"]))
            except CairnError as error:
                errors.append(error)
            if found and found[-1] >= wanted:
                self.advance_to(alone.height)
                self._protocol = max(self._protocol, found[-1])
                break
            self.fail_over(url)
        if not found:
            raise errors[0]
        return max(found)

    def _read_chain(self) -> Flow[str]:
        if (chain := self._chain) is None:
            status = yield from self.read("status")
            with answer_of(self.url):
                chain, protocol = str(status["chain_id"]), int(status["protocol"])
                self._block_ms.put("claimed", int(status.get("time_ms", 0)))
            if self.listed_chain not in (None, chain):
                message = (
                    f"the list has chain {self.listed_chain} for {self.shard}, and {self.url} has {chain}"
                )
                self.fail_over(self.url)
                raise ShardError(message, "SHARD_LIST")
            self._protocol, self._chain = max(self._protocol, protocol), chain
        return chain

    def ledger_time_ms(self) -> Flow[int]:
        """The time from which to count a deadline: the clock, or the time of the last block if that is later."""
        if (block_ms := self._block_ms.get("claimed")) is None:
            block_ms = yield from self.shared.run("time", self._read_block_time)
            self._block_ms.put("claimed", block_ms)
        if block_ms > time.time() * 1000 + _DRIFT_MS and len(self.urls) > 1:
            block_ms = yield from self._confirm_block_time(block_ms)
        return max(block_ms, int(time.time() * 1000))

    def _read_block_time(self) -> Flow[int]:
        status = yield from self.read("status")
        with answer_of(self.url):
            return int(status.get("time_ms", 0))

    def _confirm_block_time(self, claimed_ms: int) -> Flow[int]:
        """As much of a time as two URLs show. One validator alone could lock an escrow for years."""
        confirmed_ms = self._block_ms.get("confirmed") or 0
        if confirmed_ms >= claimed_ms - _DRIFT_MS:
            return min(claimed_ms, confirmed_ms)
        times: list[int] = []
        keyless: list[str] = []
        for url in [first := self.url, *self.others(first)]:
            alone = Session([url], 0, OPINION_S, OPINION_S)
            with suppress(CairnError):
                times.append((yield from alone._read_block_time()))
            if alone.is_keyless:
                keyless.append(url)
            confirmed_ms = min(claimed_ms, sorted([0, 0, *times])[-2])
            if confirmed_ms >= claimed_ms - _DRIFT_MS:
                self._block_ms.put("confirmed", confirmed_ms)
                return confirmed_ms
        if len(times) == 1 and keyless:
            raise Transient(f"no second validator confirms the time of the ledger; {lack_of_keys(keyless)}")
        # The only validator that answers is believed like an only URL, until another one does.
        return min(claimed_ms, times[0]) if len(times) == 1 else confirmed_ms

    def other_shards(self) -> Sequence["Session"]:
        """The other shards of its list."""
        return ()

    def time_of_shard(self, chain: str) -> Flow[int]:
        """The `ledger_time_ms` of the shard with this chain. It is 0 if there is none, or if it is down."""
        yield from ()
        return 0

    def has_registers(self) -> Flow[bool]:
        """Whether the chain has protocol 4, and so the rules of registers. One that lacks it is asked each time."""
        if self._protocol < _REGISTERS_FROM:
            status = yield from self.read("status")
            with answer_of(self.url):
                self._protocol = max(self._protocol, int(status["protocol"]))
        return self._protocol >= _REGISTERS_FROM

    def has_recalls(self) -> Flow[bool]:
        """Whether the chain has protocol 7, and so the term `recall`. One that lacks it is asked each time."""
        if self._protocol < _RECALLS_FROM:
            status = yield from self.read("status", current=True)
            with answer_of(self.url):
                self._protocol = max(self._protocol, int(status["protocol"]))
        return self._protocol >= _RECALLS_FROM

    def forget_chain(self) -> None:
        """The id was the word of one validator. After `CHAIN_MISMATCH` the next call asks another."""
        self._chain, self._protocol, self.trust = None, 1, None
        # They may be what an invented federation has proved.
        self._reset_rules()
        self.fail_over(self.url)

    def _drop_height(self, seen: int) -> Flow[None]:
        """Otherwise one false height, or a recovery, would fail every later read."""
        current = yield from self.current_height()
        with self._lock:
            if self.height == seen:
                self.height = current


def check_future(what: str, until_ms: int, ledger_ms: int) -> None:
    """Fails unless a deadline is after the clock, and after a result of `ledger_time_ms`."""
    if until_ms <= time.time() * 1000:
        raise PaymentError(f"the deadline of the {what} has passed")
    if until_ms <= ledger_ms:
        cause = f"the ledger's time is ahead of the clock, at {ledger_ms} ms since 1970"
        raise PaymentError(f"the deadline of the {what} has passed: {cause}")


class _Proving(Session):
    """Takes from one node only the answers that the validators have signed."""

    def __init__(self, session: Session, url: str) -> None:
        super().__init__([url], session.retries, session.request_timeout, session.decision_timeout)
        self._ask_for(session)
        self.trust = session.trust
        self._client = session

    def has_registers(self) -> Flow[bool]:
        """No proof has the protocol. The routes of registers answer in any."""
        yield from ()
        return True

    def current_height(self) -> Flow[int]:
        """A certified read has the height of a quorum."""
        yield from ()
        return self.height

    def check_chain_of(self, asset: str) -> Flow[None]:
        """The id of an asset proves the chain in its CREATE. Nothing proves that of a class."""
        if self._client.listed_chain:
            return
        if self.trust and is_id(asset):
            report = yield from self._client.alone(self.url).read(f"transactions/{asset}")
            created = Parsed(report["transaction"])
            if (created.id, created.terms.get("chain")) == (asset, self.trust.chain_id):
                return
        raise Transient(f"nothing shows that {asset} is of the chain of {self.url}")

    def request(self, path: str, body: bytes | None = None, timeout: float = 0) -> Flow[list[Response]]:
        if body is not None or path.startswith(_UNCERTIFIED):
            raise Transient("validators do not certify this")
        trust = self.trust = self.trust or (yield from self._read_trust())
        target = with_query(path, {"certified": True})
        answer = last_answer((yield from super().request(target)))
        if not answer.is_success:
            # As itself, an uncertified 404 or 410 would count as an answer.
            raise Transient(str(answer.error()))
        expected = Expected(f"/api/v2/{target}", self.height, _PROOF_AGE_MAX_MS, allows_past=True)
        proven = yield from call(trust.verify_read, answer.body, expected)
        if proven.result is None:
            return [Response(self.url, 404, b'{"code": "NOT_FOUND"}', proven.height)]
        return [Response(self.url, 200, proven.result.encode(), proven.height)]

    def _read_trust(self) -> Flow[Trust]:
        """The node's own trust file. The id of the chain is a hash that covers its first validators.

        A liar can invent a federation. But it cannot give it the id that another node reports, and no real
        ledger commits a write that names the invented id.
        """
        chain = yield from self._client.chain_id()
        answer = last_answer((yield from super().request("trust")))
        if not answer.is_success:
            raise Transient(str(answer.error()))
        trust = Trust(answer.body)
        # A checkpoint would replace the validators that the id covers.
        if trust.chain_id != chain or trust.checkpoint_height:
            raise ValueError(f"its trust file does not begin with the genesis of chain {chain}")
        for other in self._client.others(self.url):
            status: Response = yield Request(other, "status", min(self.request_timeout, OPINION_S))
            with suppress(InvalidAnswer):
                if status.is_success and status.json().get("chain_id", chain) != chain:
                    self._client.forget_chain()
                    raise ValueError(f"{other} has another chain than {chain}")
        return trust


def _after_fork() -> None:
    for session in _sessions:
        session.reset_queues()


_sessions = WeakSet[Session]()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


def last_answer(answers: list[Response]) -> Response:
    """An error of a validator says more than a failed connection, and that more than a denial."""
    last = max(reversed(answers), key=lambda it: (not it.is_keyless, it.status > 0))
    is_served = not (last.is_unavailable or last.is_keyless or last.status == PRUNED)
    keyless = tuple({it.url: None for it in answers if it.is_keyless})
    return last if is_served else replace(last, keyless_urls=keyless)


def listed_urls(urls: str | Sequence[str]) -> list[str]:
    return [it.strip() for it in (urls.split(",") if isinstance(urls, str) else urls) if it.strip()]


def with_query(path: str, query: Mapping[str, object]) -> str:
    """`class_` stands for `class`, and a list repeats its parameter. The path may be written as for curl."""
    path, _, written = path.lstrip("/").removeprefix("api/v2/").partition("?")
    given = {name.rstrip("_"): value for name, value in query.items() if value is not None}
    pairs = parse_qs(written, keep_blank_values=True) | {name: _texts(name, it) for name, it in given.items()}
    return f"{path}?{urlencode(pairs, doseq=True)}" if pairs else path


def _texts(name: str, value: object) -> list[object]:
    values = list(value) if isinstance(value, Collection) and not isinstance(value, str | bytes) else [value]
    if not values:
        raise ValueError(f"`{name}` is empty, which would select everything: leave it out, or skip the call")
    texts = [str(it).lower() if isinstance(it, bool) else it for it in values]
    return [_bare(it) for it in texts] if name in ("public_key", "issuer", "about") else texts


def _bare(value: object) -> object:
    return public_key(value) if isinstance(value, str) and value.lower().startswith("cairn1") else value
