"""Who may spend an output: the types ed25519 and threshold of crypto-conditions."""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256

from . import base58
from .addresses import BARE_LENGTH_MAX, public_key
from .canonical import Json

_ED25519, _THRESHOLD = 0xA4, 0xA2


@dataclass(frozen=True)
class Threshold:
    """Several owners, of whom `threshold` must sign."""

    threshold: int
    subconditions: Sequence["Condition"]

    def __post_init__(self) -> None:
        # The ledger can have a bare key that begins like an address.
        parts = (
            public_key(it) if isinstance(it, str) and len(it) > BARE_LENGTH_MAX else it
            for it in self.subconditions
        )
        object.__setattr__(self, "subconditions", tuple(parts))
        if not 1 <= self.threshold <= len(self.subconditions):
            raise ValueError("a threshold is between 1 and the number of owners")


# A string is the public key of a sole owner.
Condition = str | Threshold


def checked_condition(owners: Condition) -> Condition:
    if not isinstance(owners, str | Threshold):
        raise TypeError(f"an owner is a public key as a str, or a Threshold, not {type(owners).__name__}")
    if isinstance(owners, str):
        return public_key(owners)
    return Threshold(owners.threshold, [checked_condition(it) for it in owners.subconditions])


def all_of(keys: Sequence[str]) -> Condition:
    return public_key(keys[0]) if len(keys) == 1 else Threshold(len(keys), keys)


def keys_of(condition: Condition) -> list[str]:
    if isinstance(condition, str):
        return [condition]
    return [key for it in condition.subconditions for key in keys_of(it)]


def can_spend(condition: Condition, keys: Container[str]) -> bool:
    if isinstance(condition, str):
        return condition in keys
    return sum(can_spend(it, keys) for it in condition.subconditions) >= condition.threshold


def can_include(condition: Condition, keys: Container[str], signer: str) -> bool:
    """Whether the keys can spend in a way that includes the signature of `signer`."""
    if not can_spend(condition, keys):
        return False
    if isinstance(condition, str):
        return condition == signer
    return any(can_include(it, keys, signer) for it in condition.subconditions)


def details(condition: Condition, signatures: Mapping[str, bytes]) -> Json:
    if isinstance(condition, str):
        fields = {"public_key": condition, "type": "ed25519-sha-256"}
        if condition in signatures:
            fields["signature"] = base58.encode(signatures[condition][:64])
            if signer := signatures[condition][64:]:
                fields["signer"] = base58.encode_public(signer)
        return fields
    return {
        "subconditions": [details(it, signatures) for it in condition.subconditions],
        "threshold": condition.threshold,
        "type": "threshold-sha-256",
    }


def condition_of(details: Json, signatures: dict[str, bytes] | None = None) -> Condition:
    """Read details, and add their signatures to `signatures`."""
    if "public_key" not in details:
        return Threshold(
            details["threshold"], [condition_of(it, signatures) for it in details["subconditions"]]
        )
    key: str = details["public_key"]
    if signatures is not None and details.get("signature"):
        signatures[key] = base58.decode(details["signature"], 64)
        if "signer" in details:
            signatures[key] += base58.decode_public(details["signer"])
    return key


def uri(condition: Condition) -> str:
    fingerprint, cost = _fingerprint(condition)
    start = f"ni:///sha-256;{_base64(fingerprint)}?fpt="
    if isinstance(condition, str):
        return f"{start}ed25519-sha-256&cost={cost}"
    return f"{start}threshold-sha-256&cost={cost}&subtypes=ed25519-sha-256"


def fulfillment(condition: Condition, signatures: Mapping[str, bytes]) -> str:
    """The text with the first signatures that suffice."""
    return _base64(_fulfil(condition, signatures))


def signatures_in(fulfillment: str) -> dict[str, bytes]:
    """The signatures of a fulfillment by key. They are not verified."""
    return dict(_signatures(urlsafe_b64decode(fulfillment + "==")))


def _signatures(data: bytes) -> Iterator[tuple[str, bytes]]:
    for tag, contents in _elements(data):
        first, *rest = (it for _, it in _elements(contents))
        if tag == _ED25519:
            yield base58.encode_public(first), b"".join(rest)
        else:
            yield from _signatures(first)


def _fulfil(condition: Condition, signatures: Mapping[str, bytes]) -> bytes:
    if isinstance(condition, str):
        signature, signer = signatures[condition][:64], signatures[condition][64:]
        contents = _der(0x80, base58.decode_public(condition)) + _der(0x81, signature)
        return _der(_ED25519, contents + (_der(0x82, signer) if signer else b""))
    met = [it for it in condition.subconditions if can_spend(it, signatures)]
    del met[condition.threshold :]
    unmet = [_encode(it) for it in condition.subconditions if it not in met]
    return _der(_THRESHOLD, _set(0xA0, (_fulfil(it, signatures) for it in met)) + _set(0xA1, unmet))


def _fingerprint(condition: Condition) -> tuple[bytes, int]:
    """The hash and the cost."""
    if isinstance(condition, str):
        contents, cost = _der(0x80, base58.decode_public(condition)), 131072
    else:
        parts = condition.subconditions
        contents = _integer(0x80, condition.threshold) + _set(0xA1, map(_encode, parts))
        costs = sorted(_fingerprint(it)[1] for it in parts)
        cost = sum(costs[-condition.threshold :]) + 1024 * len(parts)
    return sha256(_der(0x30, contents)).digest(), cost


def _encode(condition: Condition) -> bytes:
    fingerprint, cost = _fingerprint(condition)
    contents = _der(0x80, fingerprint) + _integer(0x81, cost)
    if isinstance(condition, str):
        return _der(_ED25519, contents)
    # The bit string of the subtypes has ed25519 alone.
    return _der(_THRESHOLD, contents + _der(0x82, b"\x03\x08"))


def _der(tag: int, contents: bytes) -> bytes:
    size = len(contents)
    if size < 128:
        return bytes([tag, size]) + contents
    width = (size.bit_length() + 7) // 8
    return bytes([tag, 128 + width]) + size.to_bytes(width) + contents


def _elements(data: bytes) -> Iterator[tuple[int, bytes]]:
    while data:
        start = 2 + max(data[1] - 128, 0)
        end = start + (int.from_bytes(data[2:start]) if start > 2 else data[1])
        yield data[0], data[start:end]
        data = data[end:]


def _set(tag: int, elements: Iterable[bytes]) -> bytes:
    return _der(tag, b"".join(sorted(elements)))


def _integer(tag: int, number: int) -> bytes:
    return _der(tag, number.to_bytes(number.bit_length() // 8 + 1))


def _base64(data: bytes) -> str:
    return urlsafe_b64encode(data).decode().rstrip("=")
