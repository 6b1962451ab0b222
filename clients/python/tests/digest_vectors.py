"""Makes docs/digest-vectors. All roots and paths come from tamperlog, and none from a verifier of Cairn."""

import copy
import hashlib
import json
import struct
from pathlib import Path
from typing import Any

import tamperlog
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from cairn_client import base58

DOCS = Path(__file__).parents[3] / "docs"
BLOCKS = 20
# In this block all validators get new consensus keys.
CHANGE = 10
NAMES = [f"member-{it}" for it in range(4)]
Json = dict[str, Any]


def sha256(*parts: bytes) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()


def sized(text: str) -> bytes:
    return len(text).to_bytes(4) + text.encode()


def key(kind: str, name: str) -> Ed25519PrivateKey:
    """A test key. The kinds are `first`, `second` and `member`."""
    return Ed25519PrivateKey.from_private_bytes(sha256(f"{kind} {name}".encode()))


def public(kind: str, name: str) -> bytes:
    return bytes(key(kind, name).public_key().public_bytes_raw())


def rows(kind: str) -> bytes:
    each = (sized(it) + public(kind, it) + public("member", it) + (1).to_bytes(8) for it in NAMES)
    return len(NAMES).to_bytes(4) + b"".join(each)


def listed(kind: str) -> list[Json]:
    return [
        {
            "name": it,
            "consensus_key": base58.encode(public(kind, it)),
            "member_key": base58.encode(public("member", it)),
            "power": 1,
        }
        for it in NAMES
    ]


def voters(height: int) -> bytes:
    return b"cairn/validators/1" + rows("first" if height <= CHANGE else "second")


def record(height: int) -> bytes:
    return sha256(b"cairn/federation/1", sha256(voters(height)), bytes(32))


def transaction_id(height: int, content: str) -> str:
    return sha256(f"{content} {height}".encode()).hex()


GENESIS = {"format": 4, "name": "registry", "salt": "07" * 16, "validators": listed("first")}
CHAIN = sha256(b"cairn/genesis/1", (4).to_bytes(2), sized("registry"), b"\7" * 16, rows("first"))


class Tree:
    def __init__(self, chain: bytes, ids: list[bytes]) -> None:
        self.chain, self.ids = chain, ids

    def leaves(self, size: int) -> list[bytes]:
        return [tamperlog.hash_leaf(it) for it in self.ids[:size]]

    def root(self, size: int) -> bytes:
        return bytes(tamperlog.merkle_root(self.leaves(size)))

    def digest(self, size: int) -> str:
        return f"cairn-digest:{self.chain.hex()}:{size}:{self.root(size).hex()}"

    def inclusion(self, height: int, size: int) -> Json:
        path = tamperlog.inclusion_proof(height - 1, self.leaves(size))
        tamperlog.verify_inclusion(height - 1, size, self.leaves(height)[-1], path, self.root(size))
        return {"height": height, "size": size, "path": [it.hex() for it in path]}

    def consistency(self, old: int, new: int) -> Json:
        path = tamperlog.consistency_proof(old, self.leaves(new))
        tamperlog.verify_consistency(old, self.root(old), new, self.root(new), path)
        return {"from": old, "to": new, "path": [it.hex() for it in path]}


class Chain(Tree):
    """Each block has one transaction, which is only an id. Chains with another `content` share no block."""

    def __init__(self, content: str, recovery: int = 0) -> None:
        super().__init__(CHAIN, [])
        self.content, self.recovery = content, recovery
        self.headers: list[bytes] = []
        for height in range(1, BLOCKS + 1):
            self.headers.append(self.header(height))
            self.ids.append(sha256(self.headers[-1]))

    def transaction(self, height: int) -> str:
        return json.dumps({"id": transaction_id(height, self.content)})

    def header(self, height: int) -> bytes:
        transaction = sha256(self.transaction(height).encode())
        earlier = (height - 1).to_bytes(8) + self.root(height - 1)
        is_after = 0 < self.recovery < height
        recoveries = self.recovery.to_bytes(8) + self.ids[self.recovery - 1] if is_after else b""
        parts = [
            b"cairn/header/3" + CHAIN + height.to_bytes(8) + (self.ids[-1] if self.ids else CHAIN),
            struct.pack(">QHQQII", 1_700_000_000_000 + height, 0, height - 1, height, 1, 1),
            sha256(b"\0cairn/leaf/2", bytes(4), transaction, sha256(bytes(8)), b"\0"),
            sha256(b"cairn/state/2", sha256(height.to_bytes(8)), earlier),
            record(height) + record(height + 1) + (CHANGE if height > CHANGE else 0).to_bytes(8),
            b"cairn/recovery/1" if height == self.recovery else bytes(16),
            sha256(voters(height)) + sha256(b"cairn/recoveries/1", recoveries),
        ]
        return b"".join(parts)

    def signed(self, height: int) -> Json:
        kind = "member" if height == self.recovery else "first" if height <= CHANGE else "second"
        vote = b"cairn/vote/1" + CHAIN + struct.pack(">BQIB", 2, height, 0, 1) + self.ids[height - 1]
        signatures = [{"validator": it, "signature": key(kind, it).sign(vote).hex()} for it in NAMES[:3]]
        return {
            "header": self.headers[height - 1].hex(),
            "certificate": {"round": 0, "signatures": signatures},
        }

    def decision(self, height: int) -> Json:
        changes = [
            self.signed(it) | {"validators": voters(it + 1).hex(), "rest": "00" * 32}
            for it in (CHANGE, self.recovery)
            if 0 < it < height
        ]
        return self.signed(height) | {"voters": voters(height).hex(), "changes": changes}

    def receipt(self, height: int) -> Json:
        fields = {"format": 3, "chain_id": CHAIN.hex(), "transaction": self.transaction(height)}
        return (
            fields
            | {"encoding": "text", "index": 0, "outcome": "committed", "path": []}
            | self.decision(height)
        )

    def certified(self, size: int) -> Json:
        tree = {"state_hash": sha256(size.to_bytes(8)).hex(), "path": self.inclusion(size, size)["path"]}
        return {"format": 1, "digest": self.digest(size)} | self.decision(size) | tree

    def extension(self, old: int, new: int) -> Json:
        return self.certified(new) | {"consistency": {"format": 1} | self.consistency(old, new)}

    def proof(self, height: int, size: int) -> Json:
        return {"format": 1} | self.inclusion(height, size)

    def verdict(self, size: int) -> Json:
        facts = {"valid": True, "digest": self.digest(size), "chain": "registry"}
        signers = {"signers": NAMES[:3], "signed_power": 3, "total_power": 4}
        recoveries = {"recoveries": [self.reference(self.recovery)]} if self.recovery else {}
        return facts | {"time_ms": 1_700_000_000_000 + size} | signers | recoveries

    def included(self, height: int) -> Json:
        facts = {
            "valid": True,
            "transaction_id": transaction_id(height, self.content),
            "outcome": "committed",
        }
        block = {"index": 0, "time_ms": 1_700_000_000_000 + height}
        return facts | {"refusal": None} | self.reference(height) | block

    def reference(self, height: int) -> Json:
        return {"height": height, "block_id": self.ids[height - 1].hex()}


TRUE, REWRITTEN, RECOVERED = Chain("true"), Chain("rewritten"), Chain("true", recovery=15)


def case(name: str, expected: str | Json, **files: str | Json) -> Json:
    """`expected` is the verdict, or the field that fails."""
    texts = {name: it if isinstance(it, str) else json.dumps(it) for name, it in files.items()}
    return {"name": name, **texts, "field" if isinstance(expected, str) else "verdict": expected}


def digests() -> list[Json]:
    def of(name: str, expected: str | Json, file: Json, trust: str = "genesis") -> Json:
        return case(name, expected, trust=trust, proof=file)

    file, late = TRUE.certified(7), TRUE.certified(20)
    few, other = copy.deepcopy(file), REWRITTEN.certified(7)
    few["certificate"]["signatures"].pop()
    # It folds to the same root of the earlier blocks, and puts the header at another place.
    short = [TRUE.root(6).hex()]
    moved = tamperlog.hash_children(TRUE.root(6), TRUE.leaves(7)[-1])
    assert moved != TRUE.root(7)
    # An honest digest of the header's id together with other earlier blocks.
    grafted = Tree(CHAIN, [*REWRITTEN.ids[:6], TRUE.ids[6]])
    older = json.loads((DOCS / "receipt-vectors/committed.json").read_bytes())["header"]
    return [
        of("the first block", TRUE.verdict(1), TRUE.certified(1)),
        of("seven blocks", TRUE.verdict(7), file),
        of("after a change of the validators", TRUE.verdict(20), late),
        of("after a checkpoint", TRUE.verdict(20), late | {"changes": []}, "checkpoint"),
        of("after a recovery", RECOVERED.verdict(20), RECOVERED.certified(20), "recovered"),
        of("with any consistency", TRUE.verdict(7), file | {"consistency": 0}),
        of("a later format", "digest.format", file | {"format": 2}),
        of("an unknown field", "digest", file | {"note": ""}),
        of("a leading zero", "digest.digest", file | {"digest": TRUE.digest(7).replace(":7:", ":07:")}),
        of("another chain", "digest.digest", file | {"digest": Tree(bytes(32), TRUE.ids).digest(7)}),
        of("another size", "digest.digest", file | {"digest": TRUE.digest(7).replace(":7:", ":6:")}),
        of("another root", "digest.digest", file | {"digest": other["digest"]}),
        of("a header of protocol 1", "digest.header", file | {"header": older}),
        of("another state", "digest.state_hash", file | {"state_hash": "00" * 32}),
        of(
            "other earlier blocks",
            "digest.state_hash",
            file | {"digest": grafted.digest(7), "path": other["path"]},
        ),
        of(
            "a folded path",
            "digest.path",
            file | {"digest": TRUE.digest(7)[:-64] + moved.hex(), "path": short},
        ),
        of("too few signers", "digest.certificate.signatures", few),
        of(
            "signatures of another block",
            "digest.certificate.signatures[0].signature",
            file | {"certificate": other["certificate"]},
        ),
        of("other voters", "digest.voters", file | {"voters": late["voters"]}),
        of("a hidden change", "digest.certificate.signatures", late | {"changes": []}),
        of("before the checkpoint", "trust.checkpoint", file, "checkpoint"),
        of("another block at the checkpoint", "digest.header", REWRITTEN.certified(12), "checkpoint"),
        of("an unconfirmed recovery", "trust.recoveries", RECOVERED.certified(20)),
        of("a hidden recovery", "digest.changes", RECOVERED.certified(20) | {"changes": late["changes"]}),
        of("an abandoned branch", "trust.recoveries", late, "recovered"),
    ]


def receipts() -> list[Json]:
    def of(name: str, expected: str | Json, receipt: Json, proof: Json, digest: str = "") -> Json:
        return case(name, expected, digest=digest or TRUE.digest(7), receipt=receipt, proof=proof)

    receipt, proof = TRUE.receipt(3), TRUE.proof(3, 7)
    # A block of protocol 1 at height 12, among blocks that are only ids.
    older = json.loads((DOCS / "receipt-vectors/committed.json").read_bytes())
    [proven] = [
        it["verdict"]
        for it in json.loads((DOCS / "receipt-vectors/proven.json").read_bytes())
        if it["receipt"] == "committed.json"
    ]
    upgraded, height = Tree(bytes.fromhex(older["chain_id"]), list(TRUE.ids)), proven["height"]
    upgraded.ids[height - 1] = bytes.fromhex(proven["block_id"])
    facts = {it: proven[it] for it in TRUE.included(1)}
    return [
        of("an earlier block", TRUE.included(3), receipt, proof),
        of("the last block", TRUE.included(7), TRUE.receipt(7), TRUE.proof(7, 7)),
        of("space around the digest", TRUE.included(3), receipt, proof, f"\ufeff {TRUE.digest(7)}\r\n"),
        of(
            "from before the upgrade",
            facts,
            older,
            {"format": 1} | upgraded.inclusion(height, 20),
            upgraded.digest(20),
        ),
        of("no digest", "digest", receipt, proof, TRUE.digest(7).upper()),
        of("another chain", "receipt.chain_id", older, proof),
        of("a later block", "receipt.header", TRUE.receipt(8), TRUE.proof(8, 8)),
        of("another transaction", "receipt.path", receipt | {"transaction": TRUE.transaction(4)}, proof),
        of("a block rewritten with all keys", "proof.path", REWRITTEN.receipt(1), REWRITTEN.proof(1, 7)),
        of("a rewritten block with the true proof", "proof.path", REWRITTEN.receipt(3), proof),
        of("the proof of another block", "proof.height", receipt, TRUE.proof(4, 7)),
        of("the proof for another digest", "proof.size", receipt, TRUE.proof(3, 8)),
        of("a longer path", "proof.path", receipt, proof | {"path": [*proof["path"], "00" * 32]}),
    ]


def extensions() -> list[Json]:
    def of(name: str, expected: str | Json, old: str, file: Json, trust: str = "genesis") -> Json:
        return case(name, expected, trust=trust, digest=old, proof=file)

    old, file, path = TRUE.digest(7), TRUE.extension(7, 9), "digest.consistency.path"
    unsigned = file | {"certificate": TRUE.certified(8)["certificate"]}
    return [
        of("a longer chain", TRUE.verdict(20), old, TRUE.extension(7, 20)),
        of("from a complete tree", TRUE.verdict(9), TRUE.digest(4), TRUE.extension(4, 9)),
        of("the same chain", TRUE.verdict(7), old, TRUE.extension(7, 7)),
        of("from before the checkpoint", TRUE.verdict(20), old, TRUE.extension(7, 20), "checkpoint"),
        of("across a recovery", RECOVERED.verdict(20), old, RECOVERED.extension(7, 20), "recovered"),
        of(
            "blocks that a recovery abandoned",
            path,
            TRUE.digest(16),
            RECOVERED.extension(16, 20),
            "recovered",
        ),
        of("a chain rewritten with all keys", path, old, REWRITTEN.extension(7, 9)),
        of("a rewritten chain of the same size", path, old, REWRITTEN.extension(7, 7)),
        of(
            "a rewritten chain with the true proof",
            path,
            old,
            REWRITTEN.certified(9) | {"consistency": file["consistency"]},
        ),
        of("a shorter chain", "digest.digest", old, TRUE.certified(6)),
        of("another chain", "old", Tree(bytes(32), TRUE.ids).digest(7), file),
        of("no consistency", "digest.consistency", old, TRUE.certified(9)),
        of("from another size", "digest.consistency.from", old, TRUE.extension(6, 9)),
        of(
            "to another size",
            "digest.consistency.to",
            old,
            TRUE.certified(8) | {"consistency": file["consistency"]},
        ),
        of("an unsigned chain", "digest.certificate.signatures[0].signature", old, unsigned),
    ]


def files() -> dict[str, str]:
    """The texts by their names. Each element of a list is one line."""
    pairs = [(low, high) for high in range(1, BLOCKS + 1) for low in range(1, high + 1)]
    trees: Json = {
        "block_ids": [it.hex() for it in TRUE.ids],
        "roots": [TRUE.root(it).hex() for it in range(1, BLOCKS + 1)],
        "inclusion": [TRUE.inclusion(*it) for it in pairs],
        "consistency": [TRUE.consistency(*it) for it in pairs],
    }
    trust = {"format": 1, "genesis": GENESIS, "recoveries": []}
    trusts = {
        "genesis": GENESIS | {"chain_id": CHAIN.hex()},
        "checkpoint": trust | {"checkpoint": TRUE.reference(12) | {"validators": listed("second")}},
        "recovered": trust | {"recoveries": [RECOVERED.reference(15)]},
    }
    cases = {"digests": digests(), "receipts": receipts(), "extensions": extensions()}
    texts = {f"{name}.json": json.dumps(it, indent=2) + "\n" for name, it in trusts.items()}
    return texts | {"trees.json": lines(trees), "cases.json": lines(cases)}


def lines(lists: Json) -> str:
    members = (f'"{name}": [\n' + ",\n".join(map(json.dumps, it)) + "\n]" for name, it in lists.items())
    return "{\n" + ",\n".join(members) + "\n}\n"
