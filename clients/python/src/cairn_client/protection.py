"""Salts a write, and seals the fields that the caller or the class names."""

import secrets
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from .canonical import Json, canonical, digest, parse
from .demands import demands_of
from .effects import Flow
from .envelope import READERS_MAX, Readers, check_of, padded, readers_of, seal_fields
from .fields import envelopes_of, fields_of, with_fields, without_terms
from .keys import Signer, SigningKey
from .readers import reader_key
from .session import Session
from .transaction import Parsed, Prepared

# The public keys of the readers of each field, such as `price` or `metadata.terms.price`.
Seal = Mapping[str, Sequence[str]]

# The greatest size of a slot, and of an envelope without its slots and its value.
_SLOT_BYTES = 310


@dataclass(frozen=True)
class Protection:
    """`content` has `asset` and `metadata` in clear. `checker` lets a repetition compare sealed values."""

    content: Json
    readers: Mapping[str, Readers]
    chain: str
    checker: SigningKey | None

    def apply(self, prepared: Prepared, salt: str | None = None) -> Prepared:
        """Envelopes are bound to the rest, so only a deadline and a group can follow."""
        if not has_data(prepared):
            return prepared
        prepared = prepared.with_terms(salt=salt or secrets.token_hex(32))
        if not self.readers:
            return prepared
        prepared = prepared.with_terms(chain=self.chain)
        envelopes = seal_fields(prepared.body, self.readers, self.checker)
        return Prepared(with_fields(parse(prepared.to_json()), envelopes))

    def added_bytes(self) -> int:
        values = fields_of(self.content)
        return sum(
            2 * padded(len(canonical(values[path]))) + _SLOT_BYTES * (1 + len(readers))
            for path, readers in self.readers.items()
        )

    def matches(self, earlier: Parsed) -> bool:
        """Whether an earlier transaction has this data and metadata, as far as that can be known."""
        if earlier.erased:
            return True
        envelopes, values = envelopes_of(earlier.body), fields_of(self.content)
        if envelopes.keys() != self.readers.keys():
            return False
        for path, it in envelopes.items():
            if set(readers_of(it)) != set(self.readers[path]):
                return False
            if self.checker and it.get("check") not in (None, check_of(it, values[path], self.checker)):
                return False
        opened = with_fields(earlier.body, {path: values[path] for path in envelopes})
        return canonical(fields_of(opened)) == canonical(values)


def protection_of(session: Session, content: Json, seal: Seal, signer: Signer | None) -> Flow[Protection]:
    # The copy keeps later changes of the caller's data out of the comparison.
    content = parse(canonical(content, as_written=True))
    for path in envelopes_of(content):
        raise ValueError(f"{path} is an envelope, which opens only in its own transaction: seal its value")
    values = fields_of(content)
    wanted = _paths(seal, values)
    demands = (yield from demands_of(session, content)) if values else {}
    for path, demanded in demands.items():
        if path in values:
            wanted.setdefault(path, set()).update(demanded)
    _check_spelling(values, demands, wanted)
    for path, readers in wanted.items():
        if not 1 <= len(readers) <= READERS_MAX:
            raise ValueError(f"{path} needs 1 to {READERS_MAX} readers in `seal`")
        if any(it.startswith(f"{path}.") for it in wanted):
            raise ValueError(f"seal either {path} or fields within it")
    keys = {}
    for reader in {it for readers in wanted.values() for it in readers}:
        keys[reader] = yield from reader_key(session, reader)
    found = {path: {it: keys[it] for it in sorted(readers)} for path, readers in wanted.items()}
    checker = signer if isinstance(signer, SigningKey) else None
    return Protection(content, found, (yield from session.chain_for_terms()), checker)


def has_data(prepared: Prepared) -> bool:
    return prepared.data is not None or bool(prepared.metadata or prepared.terms.get("files"))


def derived(transfer: Prepared, signer: Signer) -> tuple[str, str]:
    """The salt and the idempotency key of a transfer that must be the same each time."""
    # A KMS keeps its seed. The scalar of a signature that is never sent is as secret.
    key = signer if isinstance(signer, SigningKey) else SigningKey(signer.sign(b"cairn/secret/1")[32:])
    request = digest(without_terms(transfer.body, "salt", "chain", "until", "group"))
    return key.mac("cairn/salt/1", request, "0"), key.mac("cairn/once/1", request, "0")


def _check_spelling(paths: Collection[str], demanded: Collection[str], sealed: Collection[str]) -> None:
    """Validators accept a field in clear that differs from a demanded one only by case or white space."""

    def folded(path: str) -> str:
        return "".join(path.split()).lower()

    demands = {folded(it): it for it in demanded}
    for path in paths:
        if (meant := demands.get(folded(path))) and not any(f"{path}.".startswith(f"{it}.") for it in sealed):
            raise ValueError(f"{path} would be sent in clear, and the class seals {meant}: rename or seal it")


def _paths(seal: Seal, values: Json) -> dict[str, set[str]]:
    if not isinstance(seal, Mapping) or any(isinstance(it, str) for it in seal.values()):
        raise TypeError("`seal` has a list of readers for each field, such as {'price': [public_key]}")
    wanted: dict[str, set[str]] = {}
    for name, readers in seal.items():
        paths = [it for it in (name, f"data.{name}", f"metadata.{name}") if it in values]
        # A misspelled name would leave the field in clear.
        if not paths:
            raise ValueError(f"there is no field {name!r} to seal: there are {list(values)}")
        for path in paths:
            wanted.setdefault(path, set()).update(readers)
    return wanted
