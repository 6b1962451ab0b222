"""Sets of validators, and their certificates."""

import re
import struct
from contextlib import suppress
from typing import NamedTuple

from .. import base58, ed25519
from .fields import Field, invalid
from .header import Header, sized

_TAG = b"cairn/validators/1"


class Validator(NamedTuple):
    consensus_key: bytes
    member_key: bytes
    power: int

    def key_for(self, header: Header) -> bytes:
        return self.member_key if header.is_recovery else self.consensus_key


Validators = dict[str, Validator]


class Certificate:
    def __init__(self, field: Field) -> None:
        round, self._list = field.members("round signatures")
        self._fields = [it.members("validator signature") for it in self._list.elements()]
        self.signers = [name.text() for name, _ in self._fields]
        self._signatures = [it.digits(64) for _, it in self._fields]
        self._round = round.number(0, 2**32 - 1)

    def check(self, header: Header, validators: Validators) -> None:
        """Every signature must be valid, also beyond the quorum."""
        remaining = iter(validators)
        for name, _ in self._fields:
            # The search consumes the iterator, so no signer counts twice.
            name.require(name.text() in remaining, "signers must be validators, in their order and each once")
        self.check_quorum(self.signers, validators)
        vote = (
            b"cairn/vote/1"
            + header.chain_id
            + struct.pack(">BQIB", 2, header.height, self._round, 1)
            + header.id
        )
        for signer, signature, (_, field) in zip(self.signers, self._signatures, self._fields):
            field.require(
                ed25519.holds(validators[signer].key_for(header), vote, signature),
                "is invalid for this header",
            )

    def check_quorum(self, signers: list[str], validators: Validators) -> None:
        have = sum(validators[it].power for it in signers)
        total = sum(it.power for it in validators.values())
        self._list.require(
            3 * have > 2 * total,
            f"signers hold {have} of {total} voting power, more than two thirds are needed",
        )


def read_validators(field: Field) -> Validators:
    """The list in a genesis or a checkpoint."""
    field.require(1 <= len(field.elements()) <= 128, "must be 1 to 128 validators")
    found: Validators = {}
    keys: list[bytes] = []
    for element in field.elements():
        name, consensus, member, power = element.members("name consensus_key member_key power")
        name.require(re.fullmatch("(?!-)[a-z0-9-]{1,63}(?<!-)", name.text()), "must be a DNS label")
        name.require(name.text() not in found, "names must differ")
        for it in (consensus, member):
            keys.append(_key(it))
            it.require(keys.count(keys[-1]) == 1, "every key must differ")
        left = 2**62 - 1 - sum(it.power for it in found.values())
        found[name.text()] = Validator(keys[-2], keys[-1], power.number(1, left))
    return dict(sorted(found.items()))


def encode(validators: Validators) -> bytes:
    rows = (sized(name.encode()) + struct.pack(">32s32sQ", *it) for name, it in validators.items())
    return len(validators).to_bytes(4) + b"".join(rows)


def decode(field: Field, is_named: bool) -> Validators:
    """The binary list in a receipt. `is_named` says whether the header has its hash."""
    data, at = field.digits(), len(_TAG) + 4
    found: Validators = {}
    with suppress(struct.error, ValueError):
        while at < len(data):
            end = at + 4 + int.from_bytes(data[at : at + 4])
            found[data[at + 4 : end].decode()] = Validator(*struct.unpack_from(">32s32sQ", data, end))
            at = end + 72
    field.require(is_named and data == _TAG + encode(found), "not the validators that the header names")
    return found


def _key(field: Field) -> bytes:
    with suppress(ValueError):
        if ed25519.is_sound(key := base58.decode(field.text())):
            return key
    raise invalid(field.path, "must be a sound ed25519 public key, 32 bytes in base58")
