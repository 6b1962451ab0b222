"""Builds, signs and reads transactions, without a validator."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal
from hashlib import sha3_256, sha256
from typing import Any, NamedTuple, Self

from . import conditions
from .canonical import Json, canonical, checked_id, digest, parse
from .conditions import Condition, all_of, can_include, can_spend, condition_of, details, keys_of
from .errors import PaymentError
from .keys import Signer, is_in_memory, own_key, signature_for, signer_in

AMOUNT_MAX = 9 * 10**18
# An `int` counts shares. A `Decimal` is in the unit of the class, which has `decimals` places.
Amount = int | Decimal
TERMS = "$cairn"
_BYTES_MAX = 65_536


class Share(NamedTuple):
    """An output: its owners and its amount."""

    condition: Condition
    amount: int


class OutputReference(NamedTuple):
    transaction_id: str
    output_index: int


@dataclass(frozen=True)
class Unspent:
    """An output, with the data to spend it."""

    output: OutputReference
    condition: Condition
    amount: int


class Body:
    """The fields that the signatures cover."""

    def __init__(self, fields: Json) -> None:
        inputs = [{**it, "fulfillment": None} for it in fields["inputs"]]
        self.body: Json = {**fields, "id": None, "inputs": inputs}
        self.operation: str = fields["operation"]
        self.data: Json | None = (fields["asset"] or {}).get("data")
        self.metadata: Json = {**(fields["metadata"] or {})}
        self.terms: Json = {**self.metadata.pop(TERMS, {})}
        self.spends = [OutputReference(**it["fulfills"]) for it in inputs if it["fulfills"]]
        self.outputs = [
            Share(condition_of(it["condition"]["details"]), int(it["amount"])) for it in fields["outputs"]
        ]

    @property
    def body_hash(self) -> str:
        return digest(self.body)

    def _messages(self, as_written: bool = False) -> Iterator[bytes]:
        start = sha3_256(canonical(self.body, as_written=as_written))
        for it in self.body["inputs"]:
            message = start.copy()
            if spent := it["fulfills"]:
                message.update(f"{spent['transaction_id']}{spent['output_index']}".encode())
            yield message.digest()


class Parsed(Body):
    """A signed transaction whose id is the hash of its fields, unless its data is `erased`."""

    def __init__(self, fields: Json, *, allows_erased: bool = False) -> None:
        with reading("a signed transaction"):
            super().__init__(fields)
            self.id: str = fields["id"]
            self.asset: str = (fields["asset"] or {}).get("id") or _paid_asset(self.terms) or self.id
            self._signatures = [conditions.signatures_in(it["fulfillment"]) for it in fields["inputs"]]
        self.erased: Json | None = fields.get("erased") if allows_erased else None
        if self.erased and (self.data is not None or self.metadata):
            raise ValueError("an erased transaction has data")
        hashed = {**fields, "id": None}
        self._as_written = not self.erased and digest(hashed) != self.id
        if self._as_written and digest(hashed, as_written=True) != self.id:
            raise ValueError("the id is not the hash of the transaction")

    @classmethod
    def read(cls, text: bytes | str) -> Self:
        return cls(parse(text))

    @property
    def body_hash(self) -> str:
        return digest(self.body, as_written=self._as_written)

    def signers(self) -> set[str]:
        """The keys with a valid signature of their own for an input. After an erasure none can be checked."""
        return {address for address, signer in self.signing_keys().items() if signer == address}

    def signing_keys(self) -> dict[str, str]:
        """By address, the key that has validly signed in its place. Only a commit shows that another key may."""
        return {
            address: signer
            for signatures, message in zip(self._signatures, self._messages(self._as_written))
            for address, signature in signatures.items()
            if (signer := signer_in(address, message, signature))
        }


class Prepared(Body):
    """A transaction that collects signatures, in the format of `cairn tx prepare`."""

    def __init__(self, fields: Json) -> None:
        with reading("a prepared transaction"):
            if fields["id"] is not None:
                raise ValueError("this transaction is signed already: it can be sent")
            # The copy keeps later changes of the caller's data out of the signed text.
            super().__init__(parse(canonical(fields, as_written=True)))
            self._payer: str | None = self.terms.get("idempotency", {}).get("payer")
            self._inputs: list[tuple[Condition, dict[str, bytes]]] = []
            for it in fields["inputs"]:
                signatures: dict[str, bytes] = {}
                self._inputs.append((condition_of(it["fulfillment"], signatures), signatures))
            if any(signatures for _, signatures in self._inputs):
                for (_, signatures), message in zip(self._inputs, self._messages()):
                    for key, signature in signatures.items():
                        _check(key, message, signature)

    @classmethod
    def create(
        cls,
        data: Mapping[str, Any] | None,
        metadata: Json | None,
        shares: Sequence[Share],
        issuers: Sequence[str],
    ) -> Self:
        """A CREATE. `metadata` includes the terms."""
        inputs = [_input(all_of(issuers), None)]
        return cls(_fields(inputs, shares, metadata) | {"operation": "CREATE", "asset": {"data": data}})

    @classmethod
    def transfer(
        cls, asset: str, metadata: Json | None, spent: Sequence[Unspent], shares: Sequence[Share]
    ) -> Self:
        """A TRANSFER. `metadata` includes the terms, and `shares` the change."""
        inputs = [_input(it.condition, it.output._asdict()) for it in spent]
        return cls(
            _fields(inputs, shares, metadata) | {"operation": "TRANSFER", "asset": {"id": checked_id(asset)}}
        )

    @classmethod
    def read(cls, text: bytes | str) -> Self:
        """Read the text of `to_json`, and verify its signatures."""
        return cls(parse(text))

    def to_json(self) -> str:
        """The text that the next owner signs."""
        return canonical(self._filled([details(*it) for it in self._inputs]), as_written=True).decode()

    def with_terms(self, **terms: object) -> Self:
        """A copy with further terms. Signatures do not carry over."""
        fields = self._filled([details(condition, {}) for condition, _ in self._inputs])
        return type(self)(fields | {"metadata": self.metadata | {TERMS: self.terms | terms}})

    def sign(self, *keys: Signer) -> Self:
        """Sign every input that names one of these keys, also where another signer has signed."""
        for (condition, signatures), message in zip(self._inputs, self._messages()):
            for key in keys:
                earlier = signatures.get(key.public)
                is_signed = earlier and signer_in(key.public, message, earlier) == own_key(key)
                if key.public in keys_of(condition) and not is_signed:
                    signature = signature_for(key, message)
                    if not is_in_memory(key):
                        _check(key.public, message, signature)
                    signatures[key.public] = signature
        return self

    def combine(self, other: "Prepared") -> Self:
        """Add the signatures of another copy. Anybody can sign for an address, so its own signature stays."""
        pairs = list(zip(self._inputs, other._inputs))
        if self.body_hash != other.body_hash or any(a[0] != b[0] for a, b in pairs):
            raise ValueError("these are different transactions")
        for (_, own), (_, theirs) in pairs:
            for address, signature in theirs.items():
                # Another signer's key follows the 64 bytes of its signature.
                kept, new = own.get(address, signature)[64:], signature[64:]
                if kept and new and kept != new:
                    why = "leave out the copy that its present signer has not signed"
                    raise ValueError(f"the copies have signatures for {address} by two other keys: {why}")
                if kept or not new:
                    own[address] = signature
        return self

    def conditions(self) -> list[Condition]:
        """Who signs each input."""
        return [condition for condition, _ in self._inputs]

    def missing(self) -> set[str]:
        """The keys that can add a signature that is still needed."""
        keys: set[str] = set()
        for condition, signatures in self._inputs:
            if not can_spend(condition, signatures):
                keys |= set(keys_of(condition)) - signatures.keys()
        return keys | self._missing_for_payer()

    def _missing_for_payer(self) -> set[str]:
        payer = self._payer
        if not payer or any(can_include(condition, keys, payer) for condition, keys in self._inputs):
            return set()
        for condition, signatures in self._inputs:
            # The payer has signed, but within a threshold that lacks signatures.
            if payer in signatures:
                return set(keys_of(condition)) - signatures.keys()
        return {payer}

    def signed(self) -> bytes:
        """The bytes to send, as often as needed."""
        if missing := self.missing():
            raise ValueError(f"signatures are missing, of {', '.join(sorted(missing))}")
        fields = self._filled([self._fulfillment(*it) for it in self._inputs])
        return canonical(fields | {"id": digest(fields)}, as_written=True)

    def _fulfillment(self, condition: Condition, signatures: dict[str, bytes]) -> str:
        # A fulfillment has no surplus signature, and that of the payer has to stay.
        kept = dict(signatures)
        for key in keys_of(condition):
            if self._payer and can_include(condition, kept.keys() - {key}, self._payer):
                kept.pop(key, None)
        return conditions.fulfillment(condition, kept)

    def _filled(self, fulfillments: Sequence[object]) -> Json:
        pairs = zip(self.body["inputs"], fulfillments)
        return self.body | {"inputs": [it | {"fulfillment": value} for it, value in pairs]}


def checked_amount(amount: Amount) -> int:
    if type(amount) is not int or not 1 <= amount <= AMOUNT_MAX:
        hint = "" if isinstance(amount, int | None) else ": a client's call also takes a Decimal"
        raise ValueError(f"an amount is an int from 1 to {AMOUNT_MAX}, not {amount!r}{hint}")
    return amount


def voucher_id(home_chain: str, asset: str) -> str:
    """The id that an asset has on every ledger but its home."""
    return sha256(b"cairn/voucher/1" + bytes.fromhex(checked_id(home_chain) + checked_id(asset))).hexdigest()


def check_limits(signed: bytes) -> None:
    """Check the size and the names in data and metadata, as a validator does."""
    if len(signed) > _BYTES_MAX:
        raise PaymentError(f"a transaction has at most {_BYTES_MAX} bytes, not {len(signed)}", "TX_TOO_LARGE")
    body = Body(parse(signed))
    check_names([body.data, body.metadata])


@contextmanager
def reading(what: str) -> Iterator[None]:
    """Report JSON of another shape as a `ValueError`."""
    try:
        yield
    except (LookupError, TypeError, AttributeError, RecursionError) as error:
        raise ValueError(f"not {what}: {error!r}") from error


def _paid_asset(terms: Json) -> str | None:
    """The asset of an issue, an arrival or a refund."""
    if not (payout := terms.get("arrival") or terms.get("refund")):
        return terms.get("issue")
    home, asset = payout["move"]["home"], str(payout["move"]["asset"])
    return asset if home == terms["chain"] else voucher_id(home, asset)


def check_names(value: object) -> None:
    for name in _names_in(value):
        if name.lower().startswith(TERMS):
            raise PaymentError(f"the key {name!r} begins with {TERMS}, which is reserved", "KEY_NAME")


def _names_in(value: object) -> Iterator[str]:
    """The names of the members at any depth."""
    if isinstance(value, dict):
        yield from value
        value = list(value.values())
    for it in value if isinstance(value, list) else ():
        yield from _names_in(it)


def _check(key: str, message: bytes, signature: bytes) -> None:
    if not signer_in(key, message, signature):
        raise ValueError(f"the signature by {key} is not one of this transaction")


def _input(condition: Condition, fulfills: Json | None) -> Json:
    return {"fulfillment": details(condition, {}), "fulfills": fulfills, "owners_before": keys_of(condition)}


def _fields(inputs: list[Json], shares: Sequence[Share], metadata: Json | None) -> Json:
    # A change output copies its threshold from the ledger, where a bare key may look like a cut address.
    checked = (
        (it if isinstance(it, conditions.Threshold) else conditions.checked_condition(it), amount)
        for it, amount in shares
    )
    outputs = [
        {
            "amount": str(checked_amount(amount)),
            "condition": {"details": details(owners, {}), "uri": conditions.uri(owners)},
            "public_keys": keys_of(owners),
        }
        for owners, amount in checked
    ]
    return {"id": None, "inputs": inputs, "metadata": metadata or None, "outputs": outputs, "version": "2.0"}
