"""The secrets that open sealed fields, and their file."""

import os
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Self

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import hpke
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey

from .canonical import Json

_SUITE = hpke.Suite(hpke.KEM.X25519, hpke.KDF.HKDF_SHA256, hpke.AEAD.AES_256_GCM)
_PREFIX = "cairn-reader-secret-"


class ReaderKeys:
    """A reader's X25519 secrets, oldest first. `newest` is the public key of the last one."""

    def __init__(self, secrets: Iterable[bytes]) -> None:
        keys = map(X25519PrivateKey.from_private_bytes, secrets)
        self._keys = {it.public_key().public_bytes_raw().hex(): it for it in keys}
        *_, newest = self._keys
        self.newest: str = newest

    @classmethod
    def generate(cls) -> Self:
        return cls([os.urandom(32)])

    @classmethod
    def from_text(cls, text: str) -> Self:
        lines = [it for it in map(str.strip, text.splitlines()) if it and not it.startswith("#")]
        if not lines or not all(re.fullmatch(_PREFIX + "[0-9a-f]{64}", it) for it in lines):
            raise ValueError(f"a file of reader keys has lines with {_PREFIX} and 64 hexadecimal digits")
        return cls(bytes.fromhex(it.removeprefix(_PREFIX)) for it in lines)

    @classmethod
    def read(cls, path: str | os.PathLike[str]) -> Self:
        """Read a file of `cairn reader publish`."""
        return cls.from_text(Path(path).read_text("utf-8-sig"))

    @classmethod
    def add_to(cls, path: str | os.PathLike[str]) -> Self:
        """Add a new secret to a file, which may be new. Gives all its keys, once they are on the disk."""
        is_new = not os.path.exists(path)
        if not is_new:
            # A further line would damage a file of another kind.
            cls.read(path)
        comment = "# Cairn reader keys (X25519). They open sealed fields, and cannot sign." if is_new else ""
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "w") as file:
            file.write(f"{comment}\n{_PREFIX}{os.urandom(32).hex()}\n")
            file.flush()
            os.fsync(file.fileno())
        return cls.read(path)

    def unwrap(self, slot: Json, info: bytes) -> bytes | None:
        """The field key in a slot, if these keys open it."""
        try:
            return bytes(_SUITE.decrypt(bytes.fromhex(slot["wrapped"]), self._keys[slot["key"]], info))
        except (InvalidTag, LookupError, TypeError, ValueError):
            return None

    def __contains__(self, key: object) -> bool:
        return key in self._keys

    def __repr__(self) -> str:
        return f"<ReaderKeys {self.newest}>"


def slot_for(reader: str, key: str, field_key: bytes, info: bytes) -> Json:
    wrapped = _SUITE.encrypt(field_key, X25519PublicKey.from_public_bytes(bytes.fromhex(key)), info)
    return {"reader": reader, "key": key, "wrapped": wrapped.hex()}
