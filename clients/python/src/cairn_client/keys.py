"""Signers and key files. A public key is a string in base58."""

import hmac
import os
from pathlib import Path
from typing import Protocol, Self

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from . import base58, ed25519
from .addresses import address_of

# Transactions cannot contain a shorter public key. One key in half a million is shorter.
_KEY_CHARACTERS_MIN = 43


class Signer(Protocol):
    """An Ed25519 key, for example in a KMS. `AsyncClient` signs in a thread."""

    @property
    def public(self) -> str:
        """The public key in base58."""

    def sign(self, message: bytes, /) -> bytes:
        """The 64 bytes of the signature. The message is not to be hashed first."""


class SigningKey:
    """A private key in memory."""

    def __init__(self, seed: bytes) -> None:
        self._key = Ed25519PrivateKey.from_private_bytes(seed)
        self.public = base58.encode(self._key.public_key().public_bytes_raw())

    @property
    def address(self) -> str:
        """The public key with a checksum."""
        return address_of(self.public)

    @classmethod
    def generate(cls) -> Self:
        while True:
            key = cls(os.urandom(32))
            if len(key.public) >= _KEY_CHARACTERS_MIN:
                return key

    @classmethod
    def read(cls, path: str | os.PathLike[str]) -> Self:
        """Read a file of `cairn key new`."""
        try:
            lines = map(str.strip, Path(path).read_text("utf-8-sig").splitlines())
            [line] = [it for it in lines if it and not it.startswith("#")]
            return cls(base58.decode(line))
        except ValueError:
            raise ValueError(f"{path} is no key file: it needs one line of 32 bytes in base58") from None

    def write(self, path: str | os.PathLike[str]) -> None:
        """Write a new file that only its owner can read. Fails if it exists."""
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(
                "# Cairn private key (ed25519). Whoever reads the last line can sign as its owner.\n"
                f"# public key: {self.public}\n"
                f"{base58.encode(self._key.private_bytes_raw())}\n"
            )
            file.flush()
            os.fsync(file.fileno())

    def sign(self, message: bytes, /) -> bytes:
        return bytes(self._key.sign(message))

    def mac(self, *lines: str) -> str:
        """The HMAC-SHA256 of these lines, whose key is the seed."""
        return hmac.digest(self._key.private_bytes_raw(), "\n".join(lines).encode(), "sha256").hex()

    def __repr__(self) -> str:
        return f"<SigningKey {self.public}>"


def is_in_memory(key: Signer) -> bool:
    """Whether a signer is the library's own, which neither blocks nor errs."""
    return type(key) is SigningKey


def holds(public: str, message: bytes, signature: bytes) -> bool:
    """Whether a signature is valid. OpenSSL is faster, and accepts fewer than ZIP-215."""
    key = base58.decode_public(public)
    try:
        Ed25519PublicKey.from_public_bytes(key).verify(signature, message)
    except InvalidSignature:
        return ed25519.holds(key, message, signature)
    return True
