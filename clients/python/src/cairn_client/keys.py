"""Signers and key files. A public key is a string in base58."""

import hmac
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol, Self

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from . import base58, ed25519
from .addresses import address_of, public_key

# Transactions cannot contain a shorter public key. One key in half a million is shorter.
_KEY_CHARACTERS_MIN = 43


class Signer(Protocol):
    """An Ed25519 key, for example in a KMS. `AsyncClient` signs in a thread.

    The successor of a replaced key also has `signer` and `former`, as a `SigningKey` does.
    """

    @property
    def public(self) -> str:
        """The public key in base58. For a successor, that of the address for which it signs."""

    def sign(self, message: bytes, /) -> bytes:
        """The 64 bytes of the signature. The message is not to be hashed first."""


class SigningKey:
    """A private key in memory. `signer` is its own public key, and `public` that for which it signs.

    They differ in the successor of an `address`. `former` has the keys that signed for that before, the oldest first.
    """

    def __init__(self, seed: bytes, address: str | None = None, former: Sequence["SigningKey"] = ()) -> None:
        self._key = Ed25519PrivateKey.from_private_bytes(seed)
        self.signer = base58.encode(self._key.public_key().public_bytes_raw())
        self.public = self.signer if address is None else public_key(address)
        self.former = tuple(former)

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
        """Read a file of `cairn key new` or `cairn key replace`."""
        try:
            lines = map(str.strip, Path(path).read_text("utf-8-sig").splitlines())
            *head, line = [it for it in lines if it and not it.startswith("#")]
            address = head[0].removeprefix("address: ") if head else None
            if head and address == head[0]:
                raise ValueError
            former = [SigningKey(base58.decode(it.removeprefix("former: "))) for it in head[1:]]
            return cls(base58.decode(line), address, former)
        except ValueError:
            raise ValueError(f"{path} is no key file: it needs one line of 32 bytes in base58") from None

    def write(self, path: str | os.PathLike[str]) -> None:
        """Write a new file that only its owner can read. Fails if it exists."""
        head = [f"address: {self.address}\n"] if self.signer != self.public else []
        head += [f"former: {base58.encode(it._key.private_bytes_raw())}\n" for it in self.former]
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(
                "# Cairn private key (ed25519). Whoever reads the last line can sign as its owner.\n"
                f"# public key: {self.signer}\n{''.join(head)}"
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


def own_key(key: Signer) -> str:
    """The public key that verifies its signatures."""
    return str(getattr(key, "signer", key.public)) if hasattr(key, "former") else key.public


def former_keys(key: Signer) -> Sequence[Signer]:
    return getattr(key, "former", ())


def signature_for(key: Signer, message: bytes) -> bytes:
    """The signature for its address. That of a successor covers the address, and has its own key appended."""
    if (own := own_key(key)) == key.public:
        return key.sign(message)
    return key.sign(message + base58.decode_public(key.public)) + base58.decode_public(own)


def signer_in(address: str, message: bytes, signature: bytes) -> str | None:
    """The key that has made a result of `signature_for`, if that is valid."""
    signer = address
    if len(signature) == 96:
        signer, signature = base58.encode_public(signature[64:]), signature[:64]
        message += base58.decode_public(address)
    return signer if holds(signer, message, signature) else None


def holds(public: str, message: bytes, signature: bytes) -> bool:
    """Whether a signature is valid. OpenSSL is faster, and accepts fewer than ZIP-215."""
    key = base58.decode_public(public)
    try:
        Ed25519PublicKey.from_public_bytes(key).verify(signature, message)
    except InvalidSignature:
        return ed25519.holds(key, message, signature)
    return True
