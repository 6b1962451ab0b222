"""The vectors that all languages share, and input that must be refused."""

import json
from dataclasses import asdict
from pathlib import Path

import pytest

from cairn_client import (
    Group,
    Parsed,
    Prepared,
    ReaderKeys,
    SealError,
    SigningKey,
    Trust,
    VerifyError,
    ed25519,
)
from cairn_client.canonical import canonical, digest, parse
from cairn_client.conditions import condition_of, uri
from cairn_client.envelope import open_fields, padded
from cairn_client.terms import key_of
from cairn_client.transaction import Body

ROOT = Path(__file__).parents[3]
RECEIPTS = ROOT / "docs/receipt-vectors"


def load(path):
    return json.loads(path.read_bytes())


VECTORS = load(ROOT / "clients/vectors.json")
KEYS = {it["public"]: SigningKey(bytes.fromhex(it["seed"])) for it in VECTORS["keys"]}
ALICE = next(iter(KEYS))


def test_texts_and_hashes_are_those_of_the_vectors():
    for it in VECTORS["canonical"]:
        value = parse(it["json"])
        assert (canonical(value).decode(), digest(value)) == (it["canonical"], it["sha3_256"])
    for it in VECTORS["conditions"]:
        assert uri(condition_of(it["details"])) == it["uri"]
    for it in VECTORS["idempotency_keys"]:
        assert key_of(it["text"]) == it["key"]


@pytest.mark.parametrize("it", VECTORS["transactions"], ids=lambda it: it["name"])
def test_signatures_made_apart_give_the_bytes_of_the_vector(it):
    prepared = Prepared.read(it["prepared"])
    for signer in it["signers"]:
        prepared.combine(Prepared.read(it["prepared"]).sign(KEYS[signer]))
    assert (prepared.signed().decode(), prepared.body_hash) == (it["signed"], it["body_hash"])
    assert set() < Parsed.read(it["signed"]).signers() <= set(it["signers"])


def test_a_successor_signs_for_its_address(tmp_path):
    [it] = VECTORS["successors"]
    (tmp_path / "key").write_text(it["file"])
    prepared = Prepared.read(it["prepared"]).sign(SigningKey.read(tmp_path / "key"))
    assert prepared.to_json() == it["with_signatures"]
    assert Prepared.read(it["with_signatures"]).signed().decode() == it["signed"]
    signed = Parsed.read(it["signed"])
    assert (signed.signing_keys(), signed.signers()) == ({it["address"]: it["signer"]}, set())


class Stranger:
    """A new key that signs in Alice's place."""

    public, former = ALICE, ()

    def __init__(self):
        key = SigningKey.generate()
        self.signer, self.sign = key.public, key.sign


def test_the_signature_of_another_key_displaces_none():
    def by(key):
        return Prepared.create(None, None, [(ALICE, 1)], [ALICE]).sign(key)

    [alice] = [key for key in KEYS.values() if key.public == ALICE]
    found = [by(alice).combine(by(Stranger())), by(Stranger()).combine(by(alice)), by(Stranger()).sign(alice)]
    assert [it.signed() for it in found] == 3 * [by(alice).signed()]
    with pytest.raises(ValueError, match="two other keys"):
        by(Stranger()).combine(by(Stranger()))


@pytest.mark.parametrize("it", VECTORS["groups"], ids=lambda it: it["name"])
def test_a_group_binds_its_members(it):
    first, second = map(KEYS.get, it["signers"])
    group = Group.bind([Prepared.read(text) for text in it["members"]], VECTORS["chain"], it["until"])
    assert (group.hash, group.sign(first).to_json()) == (it["hash"], it["offer"])
    assert [text.decode() for text in Group.read(it["offer"]).sign(second).signed()] == it["signed"]
    with pytest.raises(ValueError, match="changed"):
        Group.read(it["offer"].replace('"amount":"1"', '"amount":"2"'))


@pytest.mark.parametrize("share", [(ALICE, 0), (ALICE, 1.0), (ALICE, True), (ALICE, 10**19), (ALICE[:30], 1)])
def test_an_invalid_share_is_refused(share):
    with pytest.raises(ValueError):
        Prepared.create(None, None, [share], [ALICE])


def test_signatures_follow_zip_215():
    for it in load(ROOT / "node/rules/ledger/tests/vectors/taming-eddsas.json"):
        assert (
            ed25519.holds(*(bytes.fromhex(it[name]) for name in ("pub_key", "message", "signature")))
            == it["zip215"]
        )


@pytest.mark.parametrize("it", load(RECEIPTS / "proven.json"), ids=lambda it: it["receipt"])
def test_a_valid_receipt_has_its_verdict(it):
    trust, receipt = Trust.read(RECEIPTS / it["genesis"]), (RECEIPTS / it["receipt"]).read_bytes()
    proven = trust.verify(receipt, allow_refusal=True)
    if proven.refusal:
        with pytest.raises(VerifyError, match="allow_refusal"):
            trust.verify(receipt)
    verdict = asdict(proven) | {
        "valid": True,
        "outcome": "refused" if proven.refusal else "committed",
        "refusal": proven.refusal and proven.refusal._asdict(),
        "recoveries": [{"height": height, "block_id": id} for height, id in proven.recoveries],
    }
    assert {name: verdict[name] for name in it["verdict"]} == it["verdict"]


@pytest.mark.parametrize("it", load(RECEIPTS / "broken.json"), ids=lambda it: it["name"])
def test_a_broken_receipt_is_refused_for_its_field(it):
    with pytest.raises(VerifyError) as caught:
        Trust.read(RECEIPTS / it["genesis"]).verify(it["receipt"].encode())
    assert caught.value.field == it["field"]


SEALING = load(ROOT / "clients/sealing-vectors.json")


def opened(it):
    keys = ReaderKeys.from_text(SEALING["readers"][it["reader"]]["secret"])
    return open_fields(Body(parse(it["transaction"])), keys, [data["grant"] for data in it.get("grants", [])])


@pytest.mark.parametrize("it", SEALING["opens"], ids=lambda it: it["name"])
def test_an_envelope_opens_to_the_value_of_the_vector(it):
    values = {path: field.value for path, field in opened(it).items() if not field.error}
    assert values == {path: parse(text) for path, text in it["fields"].items()}


@pytest.mark.parametrize("it", SEALING["refused"], ids=lambda it: it["name"])
def test_a_changed_or_moved_envelope_is_refused(it):
    with pytest.raises(SealError):
        _ = opened(it)[it["field"]].value


def test_padding_is_that_of_the_vectors():
    assert [[length, padded(length)] for length, _ in SEALING["padding"]] == SEALING["padding"]


@pytest.mark.parametrize("given", ["genesis.json", Path("genesis.json")])
def test_a_file_name_in_place_of_the_bytes_is_explained(given):
    with pytest.raises(TypeError, match="read_bytes"):
        Trust(given)
