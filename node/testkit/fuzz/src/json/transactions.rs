//! Whole transactions, signed and prepared.

use std::{collections::HashSet, sync::LazyLock};

use cairn_ledger::{
    block::Parts,
    class::Class,
    condition::Condition,
    execution::Outcome,
    federation::Member,
    ids::{OutputReference, PublicKey, TransactionId},
    json::{self, Spelling, Strictness, Value},
    limits::{AMOUNT_MAX, ERASED_EXCESS_MAX, TRANSACTION_BYTES_MAX},
    protocol::Protocol,
    refusal::Refusal,
    registry,
    transaction::{
        self, Declaration, Parsed,
        build::{self, Share, Spend},
        prepared::Prepared,
    },
};
use serde_json::json;
use sha3::{Digest, Sha3_256};

use super::{schemas, spelled};
use crate::{
    bounded,
    federation::{GENESIS, KEYS},
};

const VALID: &str = "the seed is valid";

/// All texts that [`KEYS`] have signed.
static SIGNED: LazyLock<Vec<Vec<u8>>> =
    LazyLock::new(|| seeds().iter().map(|seed| signed_text(seed)).collect());

/// `value` is the input as JSON, if it is JSON.
pub(super) fn check(input: &[u8], value: Option<Value<'_>>) {
    check_prepared(input);
    check_signed(input).ok();
    // Nearly every mutation changes the id. With the new id, it reaches the checks behind that one.
    let Some((id, text)) = value.and_then(with_own_id) else { return };
    match check_signed(&text) {
        Ok(parsed) => assert_eq!(parsed, id),
        Err(refusal) => assert!(!matches!(refusal, Refusal::IdMismatch { .. }), "{refusal}"),
    }
}

pub(super) fn seeds() -> Vec<Vec<u8>> {
    let [alice, bob, carol, _] = &*KEYS;
    let owners = vec![alice.public(), bob.public(), carol.public()];
    let subconditions = vec![Condition::Ed25519(owners[0]), Condition::all_of(&owners[1..])];
    let condition = Condition::Threshold { threshold: 1, subconditions };
    let shares = [Share::to(owners[0], 1), Share { amount: 20, condition: condition.clone() }];
    let data = r#"{"kg":0.50,"language":"en","parts":[{"n":1}]}"#;
    let create = build::create(data, r#"{"note":"é"}"#, &shares, alice).expect(VALID);

    let asset = transaction::claimed_id(&create).expect(VALID);
    let spends =
        [Spend { output: OutputReference { transaction: asset, index: 1 }, condition, owners }];
    let payer = bob.public();
    let metadata =
        format!(r#"{{"$cairn":{{"idempotency":{{"key":"{asset}","payer":"{payer}"}}}}}}"#);
    let transfer = build::transfer(asset, &metadata, &spends, &shares[..1], &[bob, carol]);
    let mut prepared = build::prepare(asset, "null", &spends, &shares[..1]).expect(VALID);
    let unsigned = prepared.to_json();
    prepared.sign(&[bob]);

    let voters = &GENESIS.validators()[..2];
    let change = Member { validator: voters[1].clone(), address: "peer:9987".to_owned() };
    let election =
        build::propose_change(&change, "seed", GENESIS.chain(), voters, alice).expect(VALID);
    let ballot = Spend::of(payer, OutputReference { transaction: asset, index: 0 });
    let vote = build::vote(asset, &[ballot], &[Share::vote_for(asset, 4)], &[bob]).expect(VALID);

    let own = [0, 1].map(|index| Spend::of(payer, OutputReference { transaction: asset, index }));
    let payment = build::transfer(asset, "null", &own, &shares[..1], &[bob]).expect(VALID);

    let plain = vec![create, transfer.expect(VALID), election, vote, payment];
    let signed = [plain, with_terms(asset), of_registers(asset)].concat();
    for seed in &signed {
        transaction::parse(seed.as_slice().into(), Strictness::Strict).expect(VALID);
    }
    signed.into_iter().chain([unsigned, prepared.to_json()]).collect()
}

/// Transactions that together have all terms of protocol 3.
fn with_terms(asset: TransactionId) -> Vec<Vec<u8>> {
    let [alice, bob, ..] = &*KEYS;
    let chain = GENESIS.chain();
    let keys = [alice.public(), bob.public()];
    let schema = json!({
        "type": ["object", "null"], "required": ["n"], "additionalProperties": false,
        "properties": {"n": {"minimum": 0.5}, "tags": {"maxItems": 2, "items": {"enum": ["a", 1]}}},
    });
    let class = json!({
        "name": "a", "version": 1, "administrators": keys, "threshold": 1, "issuers": [],
        "data_schema": schema, "unique": ["n"], "reissuable": true,
    });
    let part = json!({
        "until": 9, "group": {"hash": asset, "index": 1, "size": 2}, "parents": [asset],
        "class": {"name": "a", "version": 1, "unique": ["n"]},
    });
    let policy = json!({"number": 1, "classes_only": true, "class_makers": keys});
    let file = json!({"name": "a.pdf", "size": 3, "sha256": asset});
    let creates = [
        (class, json!({"declares": "class"})),
        (policy, json!({"declares": "policy_vote"})),
        (json!({"n": 17}), part),
        (json!(null), json!({"class": {"name": "a", "version": 2}, "issue": asset})),
        (json!(null), json!({"about": {"key": keys[1]}, "files": [file]})),
    ];
    let metadata = |mut terms: serde_json::Value| {
        terms["chain"] = json!(chain);
        json!({"$cairn": terms}).to_string()
    };
    let shares = [Share::to(keys[0], 1), Share { amount: 2, condition: Condition::all_of(&keys) }];
    let creates = creates.map(|(data, terms)| {
        build::create(&data.to_string(), &metadata(terms), &shares[..1], alice)
    });
    let terms = json!({"retire": 0, "escrow": [{"output": 1, "receiver": keys[1], "until": 9}]});
    let spend = Spend::of(keys[0], OutputReference { transaction: asset, index: 0 });
    let transfer = build::transfer(asset, &metadata(terms), &[spend], &shares, &[alice]);
    creates.into_iter().chain([transfer]).map(|seed| seed.expect(VALID)).collect()
}

/// Transactions that together have all terms and rules of registers.
fn of_registers(asset: TransactionId) -> Vec<Vec<u8>> {
    let [alice, bob, ..] = &*KEYS;
    let own = alice.public();
    let other = bob.public();
    let declaration = json!({
        "name": "b", "version": 2, "administrators": [], "issuers": [own], "decimals": 3,
        "unique": ["a.b+n?"], "compare": "exact", "expires_field": "until", "data_schema": schemas::full(),
        "authority": {"keys": [own], "threshold": 1, "may": ["freeze"], "dropped": ["withdraw"]},
    });
    let class = json!({"name": "b", "version": 1, "unique": ["a.b+n?", "plate?"]});
    let records = json!({"records": true, "compare": "looks"});
    let data = json!({"a": {"b": "Straße ①"}, "n": 7});
    let figures = json!({"expires_field": "valid.until", "conserved_field": "kg"});
    let read = json!([{"record": asset, "revision": 3}]);
    let with_editors = json!({
        "name": "c", "version": 1, "administrators": [own], "issuers": [own], "records": true,
        "unique": ["n"], "compare": "compact", "editors": {"keys": [other], "issuers": true},
    });
    let motion = json!({"replace_authority": "b", "keys": [other], "threshold": 1});
    let creates = [
        (declaration, json!({"declares": "class"})),
        (with_editors, json!({"declares": "class"})),
        (json!(null), json!({"about": {"key": own}, "motion": motion})),
        (
            data.clone(),
            json!({"class": class, "register": records, "claims": [2, 0], "unchanged": read}),
        ),
        (
            json!({"valid": {"until": "2028-02-29T18:00:00.5+01:00"}, "kg": "0.25"}),
            json!({"class": {"name": "b", "version": 1}, "register": figures}),
        ),
        (
            json!({"reason": "stolen"}),
            json!({"about": {"key": other}, "freeze": {"class": "b", "number": 1, "frozen": true}}),
        ),
        (
            json!(null),
            json!({"about": {"asset": asset}, "custody": {"number": 2, "custodian": other, "owned_in": asset}, "custody_class": {"name": "b", "version": 1}}),
        ),
    ];
    let revision = json!({"number": 2, "class": class});
    let act = |name| json!({"act": name, "from": [other]});
    let transfers = [
        json!({"document": data, "$cairn": {"revision": revision, "register": records, "claims": [1, 0]}}),
        json!({"document": data, "$cairn": {"revision": revision, "register": records, "edit": {"from": [other]}}}),
        json!({"$cairn": {"accept": {"class": "b", "version": 2, "number": 1}}}),
        json!({"reason": "lost", "$cairn": {"authority": act("reassign")}}),
        json!({
            "reason": "false",
            "$cairn": {"authority": act("withdraw"), "retire": 0, "revision": revision, "register": records},
        }),
    ];
    let text = |mut metadata: serde_json::Value| {
        metadata["$cairn"]["chain"] = json!(GENESIS.chain());
        metadata["$cairn"]["salt"] = json!(asset);
        metadata.to_string()
    };
    let shares = [Share::to(own, 1)];
    let spends = [Spend::of(own, OutputReference { transaction: asset, index: 0 })];
    let creates = creates.map(|(data, terms)| {
        build::create(&data.to_string(), &text(json!({"$cairn": terms})), &shares, alice)
    });
    let transfers =
        transfers.map(|it| build::transfer(asset, &text(it), &spends, &shares, &[alice]));
    creates.into_iter().chain(transfers).map(|seed| seed.expect(VALID)).collect()
}

fn check_prepared(input: &[u8]) {
    let Ok(prepared) = bounded(input, || Prepared::read(input)) else { return };
    if input.len() <= TRANSACTION_BYTES_MAX {
        assert_eq!(Prepared::read(&prepared.to_json()).as_ref(), Ok(&prepared));
    }
    assert_eq!(prepared.signed().is_some(), prepared.missing().is_none());
}

/// Returns the id of a transaction that the strict rules accept.
fn check_signed(input: &[u8]) -> Result<TransactionId, Refusal> {
    transaction::assert_scanner_agrees(input);
    transaction::parse_stored(input.into()).ok();
    let parse = |strictness| bounded(input, || transaction::parse(input.into(), strictness));
    let lenient = parse(Strictness::Lenient);
    let strict = parse(Strictness::Strict)?;
    let lenient = lenient.expect("the strict rules only add checks");
    assert_eq!((strict.inputs(), strict.outputs()), (lenient.inputs(), lenient.outputs()));
    // Stores replay blocks by the lenient rules.
    assert_eq!((strict.terms(), strict.entries()), (lenient.terms(), lenient.entries()));
    assert_eq!(strict.register_terms(), lenient.register_terms());
    let mut keys = HashSet::new();
    assert!(strict.entries().iter().all(|(key, _)| registry::is_key(key) && keys.insert(*key)));

    let id = strict.id();
    assert_eq!(transaction::claimed_id(input), Some(id));
    assert_eq!(transaction::operation_of(input), Some(strict.operation()));
    let total: u128 = strict.outputs().iter().map(|output| u128::from(output.amount)).sum();
    assert!((1..=u128::from(AMOUNT_MAX)).contains(&total), "the outputs have {total}");
    check_parts(input);
    check_class(&strict);
    check_erased(&strict);
    check_signatures(strict);
    Ok(id)
}

/// The registry reads every class by the newest protocol, so one that protocol 3 accepts must mean the same there.
fn check_class(parsed: &Parsed) {
    let Some(Declaration::Class(class)) = parsed.declaration() else { return };
    let whole = read(parsed.bytes());
    let data = whole.get("asset").and_then(|it| it.get("data")).expect("a class is data");
    if let Ok((earlier, rules)) = Class::parse_by(&spelled(data, Spelling::Python), Protocol::V3) {
        assert_eq!((&earlier, Some(&rules)), (&**class, parsed.declared_rules()));
    }
}

/// The erased form has the same leaf and entries, and cannot be sent.
fn check_erased(whole: &Parsed) {
    use cairn_ledger::{block::leaf_of_parts, erasure};
    let mark = erasure::Mark { erasure: whole.id(), height: Default::default(), time_ms: 0 };
    assert_eq!(whole.mark(), None);
    let Ok(bytes) = erasure::erased_form(whole.bytes(), &Outcome::Committed, mark) else { return };
    let leaf = |bytes: &[u8]| leaf_of_parts(0, bytes, &Outcome::Committed);
    assert_eq!(leaf(&bytes), leaf(whole.bytes()));
    assert!(bytes.len() <= whole.bytes().len() + ERASED_EXCESS_MAX);
    assert!(transaction::parse(bytes.clone(), Strictness::Strict).is_err());
    let erased = transaction::parse_stored(bytes).expect("an erased form can be read");
    assert_eq!((erased.mark(), erased.entries()), (Some(mark), whole.entries()));
    assert_eq!(erased.register_terms(), whole.register_terms());
}

/// A leaf finds the free-form data with `serde_json`, and must find what the ledger's parser does.
fn check_parts(input: &[u8]) {
    let mut expected = read(input);
    if let Some(data) = member(&mut expected, "asset").and_then(|asset| member(asset, "data")) {
        *data = Value::Null;
    }
    if let Some(metadata) = member(&mut expected, "metadata") {
        *metadata = Value::Null;
    }
    assert_eq!(read(&Parts::of(input, &Outcome::Committed).rest), expected);
}

/// A transaction that is admitted with the signature of a known key is one that the key has signed.
fn check_signatures(parsed: Parsed) {
    let is_known = |signer: &PublicKey| KEYS.iter().any(|key| key.public() == *signer);
    for admitted in transaction::admit(vec![parsed]).into_iter().flatten() {
        if (0..admitted.inputs().len()).any(|input| admitted.signers(input).any(is_known)) {
            assert!(SIGNED.contains(&signed_text(admitted.bytes())), "never signed");
        }
    }
}

/// The canonical form without id and fulfillments.
fn signed_text(transaction: &[u8]) -> Vec<u8> {
    let mut value = read(transaction);
    *member(&mut value, "id").expect("a transaction has an id") = Value::Null;
    if let Some(Value::Array(inputs)) = member(&mut value, "inputs") {
        for fulfillment in inputs.iter_mut().filter_map(|input| member(input, "fulfillment")) {
            *fulfillment = Value::Null;
        }
    }
    spelled(&value, Spelling::Python)
}

/// The id by its definition, and the text with that id. `None` if the value has no member `id`.
fn with_own_id(mut value: Value<'_>) -> Option<(TransactionId, Vec<u8>)> {
    *member(&mut value, "id")? = Value::Null;
    let id = TransactionId(Sha3_256::digest(spelled(&value, Spelling::Python)).into());
    *member(&mut value, "id")? = Value::String(id.to_string().into());
    Some((id, spelled(&value, Spelling::Written)))
}

fn read(transaction: &[u8]) -> Value<'_> {
    json::parse(transaction, Strictness::Strict).expect("a transaction is JSON")
}

fn member<'v, 'a>(object: &'v mut Value<'a>, name: &str) -> Option<&'v mut Value<'a>> {
    let Value::Object(members) = object else { return None };
    members.iter_mut().find_map(|(key, value)| (key == name).then_some(value))
}
