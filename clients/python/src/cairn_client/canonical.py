"""The JSON text from which ids and signatures are computed."""

import json
import math
import re
from collections.abc import Mapping
from enum import Enum
from hashlib import sha3_256
from json.encoder import encode_basestring
from typing import Any

Json = dict[str, Any]

_PLAIN_TYPES = frozenset({str, dict, list, int, float, bool, type(None)})
_ESCAPES = {code: f"\\u{code:04X}" for code in range(32)} | {
    ord(letter): json.dumps(letter)[1:-1] for letter in '"\\\b\f\n\r\t'
}


class WrittenFloat(float):
    """A fraction that keeps its spelling, which an id may cover."""

    def __init__(self, text: str) -> None:
        self.text = text


class _NegativeZero(int):
    text = "-0"


def parse(text: str | bytes) -> Any:
    """Read JSON. A repeated member is a `ValueError`."""
    try:
        return json.loads(
            text,
            parse_float=WrittenFloat,
            parse_int=lambda it: _NegativeZero() if it == "-0" else int(it),
            object_pairs_hook=_members,
        )
    except RecursionError:
        raise ValueError("the JSON is nested too deeply") from None


def canonical(value: object, *, as_written: bool = False) -> bytes:
    """Write sorted JSON without white space; `as_written` keeps parsed numbers."""
    try:
        return _write(value, as_written).encode()
    except RecursionError:
        raise ValueError("the value contains itself, or is nested too deeply") from None


def copied_object(name: str, value: object) -> Json | None:
    """Data or metadata as the ledger will have it. Later changes of the caller's value do not reach the copy."""
    if not isinstance(value, Mapping | None):
        raise TypeError(f"{name} is a dict, not {type(value).__name__}")
    copy: Json | None = parse(canonical(value, as_written=True))
    return copy


def is_id(text: str) -> bool:
    return bool(re.fullmatch("[0-9a-f]{64}", text))


def digest(value: object, *, as_written: bool = False) -> str:
    """The SHA3-256 of the canonical text."""
    return sha3_256(canonical(value, as_written=as_written)).hexdigest()


def checked_id(text: str) -> str:
    """The text, if it has the form of an id."""
    if not is_id(text):
        hint = "`resolve` gives the id for a name, and `resolve_for_change` that of a record to change"
        raise ValueError(f"{text!r} is no id: 64 hexadecimal digits in lower case; {hint}")
    return text


def _write(value: object, as_written: bool) -> str:
    # The frequent types come first: a transaction is written several times.
    if type(value) not in _PLAIN_TYPES:
        value = _meaning(value)
    if isinstance(value, str):
        return _quoted(value)
    if isinstance(value, (dict, Mapping)):
        try:
            members = [f"{_quoted(name)}:{_write(value[name], as_written)}" for name in sorted(value)]
        except TypeError:
            if all(isinstance(name, str) for name in value):
                raise
            raise TypeError("the keys of a JSON object must be strings") from None
        if len(members) != len(value):
            raise ValueError(f"this {type(value).__name__} has a name twice: write its values as a list")
        return "{" + ",".join(members) + "}"
    if isinstance(value, (list, tuple)):
        return "[" + ",".join([_write(it, as_written) for it in value]) + "]"
    match value:
        case None:
            return "null"
        case WrittenFloat() | _NegativeZero() if as_written:
            return value.text
        case float() if not math.isfinite(value):
            raise ValueError(f"JSON has no {value}")
        case int() | float():
            return json.dumps(value)
    raise TypeError(f"JSON has no {type(value).__name__}: write it as a string")


def _meaning(value: Any) -> object:
    """`bool` has no subclasses, so the readers of Ion and YAML give booleans as subclasses of `int`."""
    ion_type = getattr(getattr(value, "ion_type", None), "name", None)
    if ion_type and getattr(value, "ion_annotations", None):
        raise ValueError("JSON has no annotations of Ion: write them as fields, or remove them")
    if type(value).__name__ == "IonPyNull":
        return None
    if isinstance(value, int) and (ion_type == "BOOL" or _is_named_boolean(value)):
        return bool(value)
    # A symbol is a tuple of its text and its place in a table.
    if ion_type == "SYMBOL" and isinstance(value, tuple):
        if value[0] is None:
            raise ValueError("an Ion symbol lacks its text: read it with its symbol table")
        return value[0]
    return value


def _is_named_boolean(value: int) -> bool:
    return not isinstance(value, Enum) and type(value).__name__.endswith(("Bool", "Boolean"))


def _quoted(text: str) -> str:
    quoted = encode_basestring(text)
    # Python writes the digits of an escape in lower case.
    return f'"{str.translate(text, _ESCAPES)}"' if "\\u" in quoted else quoted


def _members(pairs: list[tuple[str, Any]]) -> Json:
    members = dict(pairs)
    if len(members) != len(pairs):
        raise ValueError("a JSON object has a member twice")
    return members
