"""Public keys with a checksum: bech32m (BIP 350) of the 32 bytes, with the prefix `cairn`."""

from collections.abc import Sequence

from . import base58

_PREFIX = "cairn"
_ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_GENERATORS = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)
_BECH32M = 0x2BC830A3
_KEY_DIGITS, _CHECKSUM_DIGITS = 52, 6
BARE_LENGTH_MAX = 44


def address_of(key: str) -> str:
    """The address of a public key."""
    return _address(base58.decode(public_key(key)))


def public_key(text: str) -> str:
    """The bare key of an address or a key. A mistyped address is a `ValueError`."""
    if not isinstance(text, str):
        raise TypeError(f"a public key or an address is a str, not {type(text).__name__}")
    # An address that was cut can be valid base58.
    if len(text) <= BARE_LENGTH_MAX and not text.lower().startswith(f"{_PREFIX}1"):
        base58.decode_public(text)
        return text
    number = 0
    for letter in text.lower()[len(_PREFIX) + 1 :][:_KEY_DIGITS]:
        number = number << 5 | max(_ALPHABET.find(letter), 0)
    key = (number >> 4).to_bytes(32)
    if text not in (address := _address(key), address.upper()):
        raise ValueError(f"{text!r} is no public key, and no address with a right checksum: copy it again")
    return base58.encode(key)


def _address(key: bytes) -> str:
    digits = _digits(int.from_bytes(key) << 4, _KEY_DIGITS)
    prefix = [ord(it) >> 5 for it in _PREFIX] + [0] + [ord(it) & 31 for it in _PREFIX]
    checksum = _remainder(prefix + digits + [0] * _CHECKSUM_DIGITS) ^ _BECH32M
    return f"{_PREFIX}1" + "".join(_ALPHABET[it] for it in digits + _digits(checksum, _CHECKSUM_DIGITS))


def _digits(number: int, count: int) -> list[int]:
    return [number >> 5 * at & 31 for at in reversed(range(count))]


def _remainder(digits: Sequence[int]) -> int:
    rest = 1
    for digit in digits:
        top, rest = divmod(rest << 5 | digit, 1 << 30)
        for at, generator in enumerate(_GENERATORS):
            rest ^= generator * (top >> at & 1)
    return rest
