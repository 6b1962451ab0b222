"""Verifies signatures by ZIP-215, as validators do. No secret passes through here."""

from hashlib import sha512

_P = 2**255 - 19
_ORDER = 2**252 + 27742317777372353535851937790883648493
_D = -121665 * pow(121666, -1, _P) % _P
_BASE = bytes.fromhex("58" + "66" * 31)

# Extended coordinates, as in RFC 8032, 5.1.4.
_Point = tuple[int, int, int, int]


def holds(key: bytes, message: bytes, signature: bytes) -> bool:
    """Whether s is canonical and [8][s]B = [8]R + [8][k]A."""
    if (len(key), len(signature)) != (32, 64):
        return False
    a, r, base = _decode(key), _decode(signature[:32]), _decode(_BASE)
    s = int.from_bytes(signature[32:], "little")
    if not (a and r and base) or s >= _ORDER:
        return False
    k = int.from_bytes(sha512(signature[:32] + key + message).digest(), "little")
    return _is_small(_add(_add(r, _times(k % _ORDER, a)), _times(_ORDER - s, base)))


def is_sound(key: bytes) -> bool:
    """Whether a key is the canonical encoding of a point that is not of small order."""
    point = _decode(key)
    return point is not None and point[1] < _P and not _is_small(point)


def _decode(data: bytes) -> _Point | None:
    sign, y = divmod(int.from_bytes(data, "little"), 2**255)
    square = (y * y - 1) * pow(_D * y * y + 1, -1, _P) % _P
    x = pow(square, (_P + 3) // 8, _P)
    if x * x % _P != square:
        x = x * pow(2, (_P - 1) // 4, _P) % _P
    if x * x % _P != square:
        return None
    if x & 1 != sign:
        x = -x % _P
    return x, y, 1, x * y % _P


def _add(p: _Point, q: _Point) -> _Point:
    a, b = (p[1] - p[0]) * (q[1] - q[0]) % _P, (p[1] + p[0]) * (q[1] + q[0]) % _P
    c, d = 2 * p[3] * q[3] * _D % _P, 2 * p[2] * q[2] % _P
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % _P, g * h % _P, f * g % _P, e * h % _P


def _times(scalar: int, point: _Point) -> _Point:
    total = (0, 1, 1, 0)
    while scalar:
        if scalar & 1:
            total = _add(total, point)
        point, scalar = _add(point, point), scalar >> 1
    return total


def _is_small(point: _Point) -> bool:
    x, y, z, _ = _times(8, point)
    return x == 0 and y == z
