"""Digests: the shared vectors, and validators that answer from the chains of the vectors."""

import json
import os
from dataclasses import asdict
from typing import Any

import digest_vectors
import httpx
import pytest
from digest_vectors import REWRITTEN, TRUE, Chain

from cairn_client import CertifiedDigest, Client, Digest, Included, InvalidAnswer, Trust, VerifyError
from cairn_client.verifier import merkle

VECTORS = digest_vectors.DOCS / "digest-vectors"
if os.environ.get("UPDATE_GOLDENFILES"):
    for name, text in digest_vectors.files().items():
        (VECTORS / name).write_text(text)
CASES = json.loads((VECTORS / "cases.json").read_bytes())
TRUST = Trust.read(VECTORS / "genesis.json")


def test_the_vectors_are_those_of_the_independent_implementation() -> None:
    for name, text in digest_vectors.files().items():
        assert (VECTORS / name).read_text() == text, f"{name} is stale: UPDATE_GOLDENFILES=1 writes it"


def test_each_path_of_the_trees_holds_only_unchanged() -> None:
    trees = json.loads((VECTORS / "trees.json").read_bytes())
    tree = {size: (size, bytes.fromhex(it)) for size, it in enumerate(trees["roots"], 1)}

    def holds(it: dict[str, Any], path: list[bytes]) -> bool:
        if "from" in it:
            return merkle.is_consistent(tree[it["from"]], tree[it["to"]], path)
        leaf = digest_vectors.sha256(b"\0", bytes.fromhex(trees["block_ids"][it["height"] - 1]))
        return merkle.root_from_path(leaf, it["height"] - 1, it["size"], path) == tree[it["size"]][1]

    for it in trees["inclusion"] + trees["consistency"]:
        path = [bytes.fromhex(it) for it in it["path"]]
        assert holds(it, path) and not holds(it, [*path, bytes(32)])
        for at in range(len(path)):
            assert not holds(it, path[:at]) and not holds(it, [*path[:at], bytes(32), *path[at + 1 :]])


def verdict(proven: CertifiedDigest | Included) -> dict[str, Any]:
    facts = asdict(proven) | {"valid": True}
    if isinstance(proven, Included):
        del facts["transaction"]
        return facts | {"outcome": "refused" if proven.refusal else "committed"}
    recoveries = [{"height": height, "block_id": id} for height, id in facts.pop("recoveries")]
    return facts | {"digest": str(proven.digest)} | ({"recoveries": recoveries} if recoveries else {})


@pytest.mark.parametrize(
    ("kind", "it"),
    [pytest.param(kind, it, id=f"{kind}: {it['name']}") for kind in CASES for it in CASES[kind]],
)
def test_a_file_has_the_verdict_of_its_vector(kind: str, it: dict[str, Any]) -> None:
    trust, proof = Trust.read(VECTORS / f"{it.get('trust', 'genesis')}.json"), it["proof"].encode()
    checks = {
        "digests": lambda: trust.verify_digest(proof),
        "receipts": lambda: Digest.parse(it["digest"]).verify_receipt(it["receipt"].encode(), proof),
        "extensions": lambda: trust.verify_extension(Digest.parse(it["digest"]), proof),
    }
    try:
        assert verdict(checks[kind]()) == it["verdict"]
    except VerifyError as error:
        assert error.field == it["field"]


def client_of(monkeypatch: pytest.MonkeyPatch, *validators: tuple[Chain, int]) -> Client:
    """Each validator has a chain up to a height."""

    def answer(_: httpx.HTTPTransport, request: httpx.Request) -> httpx.Response:
        chain, tip = validators[int(request.url.host.removesuffix(".invalid")[1:])]
        query = {name: int(it) for name, it in request.url.params.items()}
        if max([0, *query.values()]) > tip:
            return httpx.Response(404, json={"code": "NOT_FOUND"})
        routes = {
            "/api/v2/digest": lambda: chain.certified(tip),
            "/api/v2/digest/inclusion": lambda: chain.proof(query["height"], query["size"]),
            "/api/v2/digest/consistency": lambda: chain.extension(query["from"], query["to"])["consistency"],
        }
        return httpx.Response(200, json=routes[request.url.path](), headers={"cairn-height": str(tip)})

    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", answer)
    return Client([f"http://v{it}.invalid" for it in range(len(validators))])


def test_fetched_proofs_verify_offline_and_other_answers_are_passed_over(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    saved = client_of(monkeypatch, (TRUE, 7)).digest(TRUST)
    old, receipt = saved.proven.digest, json.dumps(TRUE.receipt(3)).encode()
    assert str(old) == TRUE.digest(7) and TRUST.verify_digest(saved.json) == saved.proven

    included = client_of(monkeypatch, (REWRITTEN, 20), (TRUE, 20)).verify_inclusion(receipt, old)
    assert included.proven.height == 3 and old.verify_receipt(receipt, included.json) == included.proven

    new = client_of(monkeypatch, (TRUE, 6), (TRUE, 20)).verify_extension(old, TRUST)
    assert new.proven.digest.size == 20 and TRUST.verify_extension(old, new.json) == new.proven


def test_a_rewritten_or_shorter_chain_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    old, client = Digest.parse(TRUE.digest(7)), client_of(monkeypatch, (REWRITTEN, 20))
    with pytest.raises(InvalidAnswer, match="does not extend"):
        client.verify_extension(old, TRUST)
    with pytest.raises(InvalidAnswer, match="not the one that the digest binds"):
        client.verify_inclusion(json.dumps(REWRITTEN.receipt(1)).encode(), old)
    with pytest.raises(VerifyError, match="later than the digest"):
        client.verify_inclusion(json.dumps(TRUE.receipt(8)).encode(), old)
    with pytest.raises(InvalidAnswer, match="shorter"):
        client_of(monkeypatch, (TRUE, 6)).verify_extension(old, TRUST)
