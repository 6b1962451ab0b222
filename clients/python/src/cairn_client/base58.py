"""The text form of keys and signatures."""

from functools import lru_cache

_DIGITS = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"


def encode(data: bytes) -> str:
    number, text = int.from_bytes(data), ""
    while number:
        number, digit = divmod(number, 58)
        text = _DIGITS[digit] + text
    return "1" * (len(data) - len(data.lstrip(b"\0"))) + text


def decode(text: str, size: int = 32) -> bytes:
    """Exactly `size` bytes. The error omits the text, which may be a secret."""
    number = 0
    for letter in text[: 2 * size]:
        number = number * 58 + _DIGITS.find(letter)
    data = (number % (1 << 8 * size)).to_bytes(size)
    if encode(data) != text:
        raise ValueError(f"a key or signature is not {size} bytes in base58")
    return data


@lru_cache(maxsize=4096)
def decode_public(key: str) -> bytes:
    """The bytes of a public key. Most recur, and no secret may stay in a cache."""
    return decode(key)


@lru_cache(maxsize=4096)
def encode_public(key: bytes) -> str:
    return encode(key)
