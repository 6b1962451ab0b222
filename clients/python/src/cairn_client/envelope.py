"""Seals and opens fields, without a validator. docs/reference/sealing.md has the format."""

import os
import re
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from .canonical import Json, canonical, digest, parse
from .errors import SealError
from .fields import envelopes_of, fields_of, with_fields, without_terms
from .keys import SigningKey
from .reader_keys import ReaderKeys, slot_for
from .transaction import Body

READERS_MAX = 32
_VERSION = "cairn/1"
# A field key encrypts one value once.
_NONCE = bytes(12)
_HASH = '"[0-9a-f]{64}"'
_SLOT = rf'\{{"key":{_HASH},"reader":"[1-9A-HJ-NP-Za-km-z]{{32,44}}","wrapped":"[0-9a-f]{{160}}"\}}'
# The canonical text of an envelope.
_SHAPE = re.compile(
    rf'\{{("check":{_HASH},)?"ciphertext":"[0-9a-f]+","key_hash":{_HASH},'
    rf'"readers":\[{_SLOT}(,{_SLOT}){{0,{READERS_MAX - 1}}}\],"sealed":"{_VERSION}"\}}'
)

# The reader key of each reader.
Readers = Mapping[str, str]


class SealedField:
    """A sealed field as one reader sees it. `readers` are those that its writer has named."""

    def __init__(self, envelope: Json, info: bytes, keys: ReaderKeys, grants: Sequence[Json]) -> None:
        self.readers: list[str] = []
        self.error: SealError | None = None
        self._info = info
        try:
            self.readers = readers_of(envelope)
            self._key = _field_key(envelope, info, keys, grants)
            self._value = _decrypt(envelope, info, self._key)
        except SealError as error:
            self.error = error

    @property
    def value(self) -> Any:
        """Raises `error` if the field did not open."""
        if self.error:
            raise self.error
        return self._value

    def slot_for(self, reader: str, key: str) -> Json:
        """The slot of a grant."""
        if self.error:
            raise self.error
        return slot_for(reader, key, self._key, self._info)

    def __repr__(self) -> str:
        return f"<SealedField {self.error.code if self.error else 'open'}>"


def open_fields(transaction: Body, keys: ReaderKeys, grants: Sequence[Json] = ()) -> dict[str, SealedField]:
    """The sealed fields by their paths. `grants` has the member `grant` of statements."""
    envelopes = envelopes_of(transaction.body)
    infos = _infos(transaction.body, envelopes)
    return {
        path: SealedField(envelope, infos[path], keys, [it for it in grants if it.get("field") == path])
        for path, envelope in envelopes.items()
    }


def seal_fields(body: Json, readers: Mapping[str, Readers], checker: SigningKey | None) -> dict[str, Json]:
    """The envelopes for these paths of a finished body."""
    values, envelopes = fields_of(body), {}
    for path, info in _infos(body, readers).items():
        key, text = os.urandom(32), canonical(values[path], as_written=True)
        slots = [slot_for(*it, key, info) for it in readers[path].items()]
        header: Json = {"sealed": _VERSION, "key_hash": _hash(key), "readers": slots}
        if checker:
            header["check"] = check_of(header, values[path], checker)
        ciphertext = AESGCM(key).encrypt(_NONCE, text.ljust(padded(len(text))), _associated(header, info))
        envelopes[path] = header | {"ciphertext": ciphertext.hex()}
    return envelopes


def check_of(envelope: Json, value: object, checker: SigningKey) -> str:
    return checker.mac("cairn/check/1", envelope["key_hash"], canonical(value).decode())


def padded(length: int) -> int:
    return next((it for it in (64, 128, 256, 512) if length <= it), length + -length % 1024)


def readers_of(envelope: Json) -> list[str]:
    if envelope["sealed"] != _VERSION:
        raise SealError("the envelope has a later format: upgrade this library", "ENVELOPE_VERSION")
    if not _SHAPE.fullmatch(canonical(envelope).decode()):
        raise _invalid()
    return [it["reader"] for it in envelope["readers"]]


def _infos(body: Json, paths: Mapping[str, object]) -> dict[str, bytes]:
    context = digest(without_terms(with_fields(body, dict.fromkeys(paths)), "until", "group"))
    return {path: f"cairn/sealed/1\n{context}\n{path}".encode() for path in paths}


def _field_key(envelope: Json, info: bytes, keys: ReaderKeys, grants: Sequence[Json]) -> bytes:
    own = [it for it in envelope["readers"] if it["key"] in keys]
    for slot in [*own, *grants]:
        if (key := keys.unwrap(slot, info)) and len(key) == 32 and _hash(key) == envelope["key_hash"]:
            return key
    raise _invalid() if own else SealError("the field is not sealed for these reader keys", "NOT_A_READER")


def _decrypt(envelope: Json, info: bytes, key: bytes) -> Any:
    try:
        text = AESGCM(key).decrypt(_NONCE, bytes.fromhex(envelope["ciphertext"]), _associated(envelope, info))
        # Only the writer refuses NaN and halves of surrogate pairs.
        canonical(value := parse(text.decode()))
    except (InvalidTag, ValueError, RecursionError):
        raise _invalid() from None
    return value


def _associated(envelope: Json, info: bytes) -> bytes:
    return info + b"\n" + canonical({name: it for name, it in envelope.items() if name != "ciphertext"})


def _hash(key: bytes) -> str:
    return sha256(f"cairn/key/1\n{key.hex()}".encode()).hexdigest()


def _invalid() -> SealError:
    return SealError("the envelope was changed, moved from another place, or badly made", "ENVELOPE_INVALID")
