"""Transactions that are committed all or none, in the format of `cairn swap offer`."""

from collections.abc import Sequence
from hashlib import sha3_256
from typing import Self

from .canonical import digest, parse
from .keys import Signer
from .transaction import TERMS, Body, Prepared, reading


class Group:
    """Members whose hash was checked to bind them, with the signatures so far."""

    def __init__(self, members: Sequence[Prepared]) -> None:
        self.members = tuple(members)
        self.hash = checked_hash(members)
        with reading("a group"):
            self.chain: str = members[0].terms["chain"]
            self.until: int = min(int(it.terms["until"]) for it in members)

    @classmethod
    def bind(cls, members: Sequence[Prepared], chain: str, until: int) -> Self:
        """Bind unsigned transactions. An earlier deadline of a member stays."""
        if any(it.terms.get("chain", chain) != chain for it in members):
            raise ValueError("a member is for another chain")
        dated = [it.with_terms(chain=chain, until=min(until, it.terms.get("until", until))) for it in members]
        group = {"hash": _hash(dated), "size": len(dated)}
        return cls([it.with_terms(group=group | {"index": at}) for at, it in enumerate(dated)])

    @classmethod
    def read(cls, text: bytes | str) -> Self:
        """Read the text of `to_json`, and verify its signatures and its hash."""
        with reading("a group"):
            return cls([Prepared(it) for it in parse(text)])

    def to_json(self) -> str:
        return "[\n" + ",\n".join(it.to_json() for it in self.members) + "\n]\n"

    def sign(self, *keys: Signer) -> Self:
        """Sign every input that names one of these keys. Review a foreign group first."""
        for member in self.members:
            member.sign(*keys)
        return self

    def combine(self, other: "Group") -> Self:
        for own, theirs in zip(self.members, other.members, strict=True):
            own.combine(theirs)
        return self

    def missing(self) -> set[str]:
        return {key for it in self.members for key in it.missing()}

    def signed(self) -> list[bytes]:
        return [it.signed() for it in self.members]


def checked_hash(members: Sequence[Body]) -> str:
    """The hash of the members, if they are one whole group in its order."""
    if not 2 <= len(members) <= 16:
        raise ValueError("a group has 2 to 16 members")
    computed, chain = _hash(members), members[0].terms.get("chain")
    for at, it in enumerate(members):
        place = {"hash": computed, "index": at, "size": len(members)}
        if (it.terms.get("group"), it.terms.get("chain")) != (place, chain):
            raise ValueError("a member of the group was changed, added or removed")
    return computed


def _hash(members: Sequence[Body]) -> str:
    hashes = sha3_256()
    for at, it in enumerate(members):
        terms = it.terms | {"group": {"hash": None, "index": at, "size": len(members)}}
        hashes.update(digest(it.body | {"metadata": it.metadata | {TERMS: terms}}).encode())
    return hashes.hexdigest()
