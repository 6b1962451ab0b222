//! Runs the published vectors, and the same cases with fresh envelopes. `UPDATE_SEALING_VECTORS=1` publishes those.

use std::{env, fs, os::unix::fs::PermissionsExt};

use cairn_ledger::{
    idempotency::IdempotencyKey,
    ids::{ChainId, Hash, OutputReference, TransactionId},
    json::Strictness,
    signature::SigningKey,
    transaction::{
        Admitted, admit,
        build::{self, Share, Spend},
        group, parse,
        prepared::Prepared,
    },
};
use serde_json::{Value, json};

use super::{
    envelope::{Envelope, Slot, info, padded},
    *,
};

const VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../clients/sealing-vectors.json");
const CHAIN: ChainId = ChainId([0xc4; 32]);
const SALT: Hash = Hash([0x5a; 32]);
const DATA: &str = r#"{"carat":1.5,"price":9000.5,"serial":"A-17"}"#;
const NOTE: &str = r#"{"lines":["Grüße 💎",null,true]}"#;

fn key(seed: u8) -> SigningKey {
    SigningKey::from_seed([seed; 32])
}

fn secret(seed: u8) -> String {
    format!("cairn-reader-secret-{}", Hash([0x10 + seed; 32]))
}

fn keys(seed: u8) -> ReaderKeys {
    ReaderKeys::parse(&secret(seed)).unwrap()
}

fn reader(seed: u8) -> Reader {
    Reader { id: key(seed).public(), key: keys(seed).public()[0] }
}

fn create(data: &str, metadata: &str) -> Prepared {
    let issuer = key(1).public();
    build::prepare_create(data, metadata, &[Share::to(issuer, 1)], &[issuer]).unwrap()
}

/// A CREATE and a TRANSFER with sealed fields.
fn sealed() -> [Prepared; 2] {
    let metadata = format!(r#"{{"$cairn":{{"chain":"{CHAIN}"}},"deal":{{"note":{NOTE}}}}}"#);
    let signer = key(1);
    let asset = TransactionId([7; 32]);
    let creation = create(DATA, &IdempotencyKey::of_text(signer.public(), "1").add_to(&metadata));
    let spend = Spend::of(signer.public(), OutputReference { transaction: asset, index: 0 });
    let transfer = build::prepare(asset, &metadata, &[spend], &[Share::to(reader(2).id, 1)]);
    let fields = Fields::from([
        ("data.price".to_owned(), vec![reader(2), reader(3)]),
        ("metadata.deal.note".to_owned(), vec![reader(2)]),
    ]);
    [(creation, Some(&signer)), (transfer.unwrap(), None)]
        .map(|(draft, signer)| protect(&draft, SALT, &fields, signer).unwrap())
}

fn signed(prepared: &Prepared) -> String {
    let mut prepared = prepared.clone();
    prepared.sign(&[&key(1), &key(4)]);
    String::from_utf8(prepared.signed().unwrap()).unwrap()
}

fn admitted(bytes: &[u8]) -> Admitted {
    admit(vec![parse(bytes.into(), Strictness::Strict).unwrap()]).remove(0).unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn opening([creation, transfer]: &[Prepared; 2]) -> Vec<Value> {
    let late = |it| with_terms(it, r#"{"$cairn":{"until":1900000000000}}"#).unwrap();
    let member = &group::bind(&[creation, transfer].map(late))[0];
    let made = Sealed::read(signed(creation).as_bytes());
    let grant = made.grant("data.price", (&keys(3), &[]), &reader(4)).unwrap();
    let grant = json!({ "grant": grant });
    let mut forged = grant.clone();
    let slot = Slot::new(&reader(4), &[9; 32], &info(made.context, "data.price")).unwrap();
    forged["grant"]["wrapped"] = json!(slot)["wrapped"].take();
    let price = json!({"data.price": "9000.5"});
    let note = json!({"metadata.deal.note": NOTE});
    let both = json!({"data.price": "9000.5", "metadata.deal.note": NOTE});
    #[rustfmt::skip]
    let table = [
        ("a reader of both fields",    creation, "buyer",     vec![],                &both),
        ("a reader of one field",      creation, "regulator", vec![],                &price),
        ("a transfer",                 transfer, "buyer",     vec![],                &note),
        ("a member of a group",        member,   "buyer",     vec![],                &both),
        ("a grant after a forged one", creation, "auditor",   vec![&forged, &grant], &price),
        ("only a forged grant",        creation, "auditor",   vec![&forged],         &json!({})),
    ];
    Vec::from(table.map(|(name, prepared, reader, grants, fields)| {
        let context = Sealed::read(&prepared.to_json()).context;
        json!({
            "name": name, "transaction": signed(prepared), "context": context, "reader": reader,
            "grants": grants, "fields": fields,
        })
    }))
}

/// Each is signed anew and keeps the salt, so only the envelope shows the change.
fn refused([creation, transfer]: &[Prepared; 2]) -> Vec<Value> {
    let whole: Value = serde_json::from_slice(&creation.to_json()).unwrap();
    let price = &whole["asset"]["data"]["price"];
    let note = &whole["metadata"]["deal"]["note"];
    let flipped = |value: &Value| {
        let (first, rest) = text(value).split_at(1);
        (text(value).to_owned(), format!("{}{rest}", if first == "0" { 1 } else { 0 }))
    };
    let pair = |from: &dyn ToString, to: &dyn ToString| (from.to_string(), to.to_string());
    let info = info(Sealed::read(&creation.to_json()).context, "data.price");
    let mut uncommitted = Envelope::read(&price.to_string()).unwrap();
    uncommitted.readers[0] = Slot::new(&reader(2), &[9; 32], &info).unwrap();
    let uncommitted = uncommitted.with_value("1".to_owned(), &[9; 32], &info).to_json();
    let terms = &whole["metadata"]["$cairn"];
    let ciphertext = text(&price["ciphertext"]);
    #[rustfmt::skip]
    let table = [
        ("another ciphertext",         flipped(&price["ciphertext"])),
        ("a ciphertext in upper case", pair(&ciphertext, &ciphertext.to_uppercase())),
        ("another hash of the key",    flipped(&price["key_hash"])),
        ("another check",              flipped(&price["check"])),
        ("the own slot changed",       flipped(&price["readers"][0]["wrapped"])),
        ("another slot changed",       flipped(&price["readers"][1]["wrapped"])),
        ("another slot removed",       pair(&format!(",{}", price["readers"][1]), &"")),
        ("another reader named",       pair(&reader(3).id, &reader(4).id)),
        ("a further member",           pair(&r#""sealed":"#, &r#""more":1,"sealed":"#)),
        ("another version",            pair(&"cairn/1", &"cairn/2")),
        ("a key with another hash",    pair(price, &uncommitted)),
        ("moved from another field",   pair(price, note)),
        ("other clear data",           pair(&"A-17", &"A-18")),
        ("another amount",             pair(&r#""amount":"1""#, &r#""amount":"2""#)),
        ("another salt",               flipped(&terms["salt"])),
        ("another chain",              flipped(&terms["chain"])),
        ("another idempotency key",    flipped(&terms["idempotency"]["key"])),
    ];
    let of_transfer = [
        ("another input", pair(&r#""output_index":0"#, &r#""output_index":1"#)),
        ("another signer", pair(&key(1).public(), &key(4).public())),
    ];
    let vector = |of: &Prepared, field: &str, (name, (from, to)): (&str, (String, String))| {
        let changed = String::from_utf8(of.to_json()).unwrap().replace(&from, &to);
        let transaction = signed(&Prepared::read(changed.as_bytes()).unwrap());
        json!({ "name": name, "transaction": transaction, "reader": "buyer", "field": field })
    };
    let mut all = Vec::from(table.map(|it| vector(creation, "data.price", it)));
    all.extend(of_transfer.map(|it| vector(transfer, "metadata.deal.note", it)));
    all
}

fn fresh_vectors() -> Value {
    let named = |seed| json!({"public_key": reader(seed).id, "secret": secret(seed), "reader_key": reader(seed).key});
    let late = json!({"$cairn": {"chain": CHAIN, "until": 1_900_000_000_000_u64}});
    let class =
        json!({"$cairn": {"chain": CHAIN, "class": {"name": "stone", "version": 2}}, "a": 1});
    let derived = [(Value::Null, 0), (Value::Null, 1), (late, 0), (class, 0)].map(|(it, copy)| {
        let transaction = signed(&create(DATA, &it.to_string()));
        let Derived { salt, idempotency_key } = Derived::of(transaction.as_bytes(), &key(1), copy);
        json!({
            "transaction": transaction, "copy": copy, "request": salt::request(transaction.as_bytes()),
            "salt": salt, "idempotency_key": idempotency_key,
        })
    });
    let sealed = sealed();
    let buyer = reader(2);
    let statement =
        Publication { chain: CHAIN, reader: buyer.id, number: 2 }.sign(buyer.key, &key(2));
    json!({
        "signer_seed": Hash(key(1).seed()),
        "readers": {"buyer": named(2), "regulator": named(3), "auditor": named(4)},
        "opens": opening(&sealed),
        "refused": refused(&sealed),
        "padding": ([1, 64, 65, 513, 1024, 1025, 2049].map(|it| [it, padded(it)])),
        "derived": derived,
        "publication": {
            "transaction": String::from_utf8(statement.unwrap()).unwrap(), "reader": buyer.id,
            "chain": CHAIN, "number": 2, "reader_key": buyer.key,
        },
    })
}

#[test]
fn a_field_opens_only_for_its_readers_unchanged_and_in_its_place() {
    let fresh = fresh_vectors();
    if env::var_os("UPDATE_SEALING_VECTORS").is_some() {
        fs::write(VECTORS, format!("{fresh:#}\n")).unwrap();
    }
    let published: Value = serde_json::from_slice(&fs::read(VECTORS).unwrap()).unwrap();
    for part in ["readers", "padding", "derived", "publication"] {
        assert_eq!(fresh[part], published[part], "{part}");
    }
    for all in [fresh, published] {
        let open = |vector: &Value| {
            let keys = ReaderKeys::parse(text(&all["readers"][text(&vector["reader"])]["secret"]));
            let grants = vector["grants"].as_array().into_iter().flatten();
            let grants: Vec<_> = grants.filter_map(|it| Grant::read(&it.to_string())).collect();
            let transaction = admitted(text(&vector["transaction"]).as_bytes());
            Sealed::read(transaction.bytes()).open(&keys.unwrap(), &grants).into_iter()
        };
        for vector in all["opens"].as_array().unwrap() {
            let opened: Value =
                open(vector).filter_map(|it| Some((it.path, it.value.ok()?))).collect();
            assert_eq!(opened, vector["fields"], "{}", vector["name"]);
        }
        for vector in all["refused"].as_array().unwrap() {
            let field = open(vector).find(|it| vector["field"] == it.path).unwrap();
            assert!(field.value.is_err_and(|it| it != OpenError::NotAReader), "{}", vector["name"]);
        }
    }
}

#[test]
fn the_signer_compares_a_value_without_being_a_reader() {
    let [creation, transfer] = sealed().map(|it| Sealed::read(&it.to_json()));
    #[rustfmt::skip]
    let table = [
        (&creation, r#"{"price":9000.50}"#, "null",                   (1, true)),
        (&creation, r#"{"price":9000.6}"#,  "null",                   (0, true)),
        (&transfer, "null",                 r#"{"deal":{"note":1}}"#, (1, false)),
    ];
    for (sealed, data, metadata, wanted) in table {
        let (equal, is_certain) = sealed.compare(&free_form(data, metadata), Some(&key(1)));
        assert_eq!((equal.len(), is_certain), wanted, "{data}");
    }
}

#[test]
fn a_name_with_dots_is_sealed_as_a_nested_field_and_compares_with_its_draft() {
    let draft = create(r#"{"user.email":"SECRET","user.name":"bob"}"#, "null");
    let fields = Fields::from([("data.user.email".to_owned(), vec![reader(2)])]);
    let text = protect(&draft, SALT, &fields, Some(&key(1))).unwrap().to_json();
    assert!(!String::from_utf8_lossy(&text).contains("SECRET"));
    let sealed = Sealed::read(&text);
    let opened = sealed.open(&keys(2), &[]);
    let clear: Value = serde_json::from_str(&in_clear(&text, &opened)).unwrap();
    assert_eq!(clear["asset"]["data"], json!({"user": {"email": "SECRET"}, "user.name": "bob"}));
    assert_eq!(sealed.compare(&draft.to_json(), Some(&key(1))), (opened, true));
}

#[test]
fn nothing_is_sealed_for_a_weak_key_for_nobody_or_twice() {
    let weak = Reader { key: serde_json::from_value(json!(Hash([0; 32]))).unwrap(), ..reader(2) };
    let draft = create(r#"{"a":{"b":1},"c":{"sealed":"cairn/1"}}"#, "null");
    #[rustfmt::skip]
    let table = [
        ("data.a",          vec![weak],      SealError::WeakKey(weak.id)),
        ("data.a",          vec![],          SealError::Readers("data.a".into(), 0)),
        ("data.a data.a.b", vec![reader(2)], SealError::Nested("data.a".into(), "data.a.b".into())),
        ("data.c",          vec![reader(2)], SealError::SealedAlready("data.c".into())),
    ];
    for (paths, readers, error) in table {
        let fields = paths.split(' ').map(|path| (path.to_owned(), readers.clone())).collect();
        assert_eq!(protect(&draft, SALT, &fields, None), Err(error));
    }
}

#[test]
fn a_publication_counts_only_for_its_reader_chain_and_number() {
    let place = Publication { chain: CHAIN, reader: reader(2).id, number: 1 };
    let statement = admitted(&place.sign(reader(2).key, &key(2)).unwrap());
    assert_eq!(place.key_in(&statement), Some(reader(2).key));
    for other in [
        Publication { chain: ChainId([1; 32]), ..place },
        Publication { reader: reader(3).id, ..place },
        Publication { number: 2, ..place },
    ] {
        assert_eq!(other.key_in(&statement), None, "{other:?}");
    }
}

#[test]
fn a_file_keeps_earlier_keys_and_a_foreign_one_stays_as_it_is() {
    let path = env::temp_dir().join(format!("cairn-reader-{}", std::process::id()));
    let made = [(); 2].map(|()| ReaderKeys::generate_in(&path).unwrap());
    assert_eq!(ReaderKeys::load(&path).unwrap().public(), made);
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    fs::write(&path, "a password").unwrap();
    assert!(!ReaderKeys::generate_in(&path).unwrap_err().to_string().contains("password"));
    assert_eq!(fs::read_to_string(&path).unwrap(), "a password");
    fs::remove_file(path).unwrap();
}
