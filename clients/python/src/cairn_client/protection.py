"""Salts a write, and seals the fields that the caller or the class names."""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field

from .canonical import Json, canonical, digest, parse
from .demands import Version, demands_of
from .effects import Flow
from .envelope import READERS_MAX, Readers, check_of, padded, readers_of, seal_fields
from .fields import envelopes_of, fields_of, with_fields, without_terms
from .keys import Signer, SigningKey
from .readers import reader_key
from .seal_paths import Seal, check_spelling, check_ways, covering, named_readers, paths_of
from .session import Session
from .transaction import TERMS, Parsed, Prepared, check_names

# The greatest size of a slot, and of an envelope without its slots and its value.
_SLOT_BYTES = 310


@dataclass(frozen=True)
class Protection:
    """`content` has `asset` and `metadata` in clear. `checker` lets a repetition compare sealed values."""

    content: Json
    readers: Mapping[str, Readers]
    chain: str
    checker: SigningKey | None
    # For each path that the class seals, the readers that the caller has named. A later version can add others.
    chosen: Mapping[str, set[str]] = field(default_factory=dict)

    def apply(self, prepared: Prepared, salt: str | None = None) -> Prepared:
        """Every write names its chain. Envelopes are bound to the rest, so only a deadline and a group can follow."""
        if "chain" not in prepared.terms:
            prepared = prepared.with_terms(chain=self.chain)
        if not has_data(prepared):
            return prepared
        prepared = prepared.with_terms(salt=salt or secrets.token_hex(32))
        if not self.readers:
            return prepared
        envelopes = seal_fields(prepared.body, self.readers, self.checker)
        return Prepared(with_fields(parse(prepared.to_json()), envelopes))

    def seals_text(self, text: str) -> bool:
        """Whether it seals a value that is this text, apart from case, punctuation and leading zeros."""
        return any(_has_text(fields_of(self.content)[path], _essence(text)) for path in self.readers)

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
        for path in envelopes.keys() | self.readers.keys():
            found = set(readers_of(envelopes[path])) if path in envelopes else set()
            if outer := covering(path, self.chosen):
                if path not in values or not self.chosen.get(path, set()) <= found <= set(
                    self.readers[outer]
                ):
                    return False
            elif found != set(self.readers.get(path, ())) or not found:
                return False
        keys = (self.checker, *self.checker.former) if self.checker else ()
        signers = earlier.signing_keys().values() if envelopes and keys else ()
        checker = next((it for it in keys if it.signer in signers), None)
        for path, it in envelopes.items():
            if checker and it.get("check") not in (None, check_of(it, values[path], checker)):
                return False
        opened = with_fields(earlier.body, {path: values[path] for path in envelopes})
        return canonical(fields_of(opened)) == canonical(values)


def protection_of(
    session: Session,
    content: Json,
    seal: Seal,
    signer: Signer | None,
    version: Version | None = None,
    *,
    other_key: str | None = None,
) -> Flow[Protection]:
    """A revision brings the `version` of its class. That of any other write follows from its content."""
    # The copy keeps later changes of the caller's data out of the comparison.
    content = parse(canonical(content, as_written=True))
    for path in envelopes_of(content):
        raise ValueError(f"{path} is an envelope, which opens only in its own transaction: seal its value")
    values = fields_of(content)
    wanted = named_readers(seal, values)
    # Before the demands, because another call may meanwhile forget the chain that they are from.
    chain = yield from session.chain_for_terms()
    if version is None:
        version = (yield from demands_of(session, content, other_key)) if values else Version.of({})
    demands = version.demands
    chosen: dict[str, set[str]] = {}
    for path, demanded in demands.items():
        if (around := covering(path, wanted)) or path in values:
            chosen.setdefault(around or path, set(wanted.get(around or path, ())))
            wanted.setdefault(around or path, set()).update(demanded)
    if wanted or demands:
        check_own_names(content)
        check_ways(demands, values, wanted)
        check_spelling(demands, values, wanted, version.declared)
        check_spelling([it for name in seal for it in paths_of(name)], values, wanted)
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
    return Protection(content, found, chain, checker, chosen)


def check_own_names(content: Json) -> None:
    """Check the names in data and metadata, also those that sealing will hide."""
    metadata = {name: it for name, it in (content["metadata"] or {}).items() if name != TERMS}
    check_names([content["asset"], metadata])


def has_data(prepared: Prepared) -> bool:
    return prepared.data is not None or bool(prepared.metadata or prepared.terms.get("files"))


def derived(write: Prepared, signer: Signer) -> tuple[str, str]:
    """The salt and the idempotency key of a write that must be the same each time."""
    # A KMS keeps its seed. The scalar of a signature that is never sent is as secret.
    key = signer if isinstance(signer, SigningKey) else SigningKey(signer.sign(b"cairn/secret/1")[32:])
    if reference := write.terms.get("class"):
        write = write.with_terms(
            **{"class": {name: it for name, it in reference.items() if name != "version"}}
        )
    changing = ("salt", "chain", "until", "group", "register", "claims", "admission")
    request = digest(without_terms(write.body, *changing))
    return key.mac("cairn/salt/1", request, "0"), key.mac("cairn/once/1", request, "0")


def _essence(text: str) -> str:
    return "".join(filter(str.isalnum, text)).lstrip("0").upper()


def _has_text(value: object, wanted: str) -> bool:
    if isinstance(value, dict | list):
        return any(_has_text(it, wanted) for it in (value.values() if isinstance(value, dict) else value))
    return _essence(str(value)) == wanted
