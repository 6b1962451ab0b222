//! The contents of receipt files. `node/rules/verifier/tests` tests that they verify, and that changed
//! ones do not.

use serde_json::{Value, json};

use super::*;
use crate::{
    block::tests::decided,
    execution::tests::{create, key},
    genesis::{Genesis, tests::founders},
    merkle,
    refusal::RecordedRefusal,
};

/// A block of three: a committed transaction, a refused one, and refused bytes that are not UTF-8.
fn three() -> (Genesis, Block) {
    let (genesis, keys) = founders(4);
    let body = vec![
        create(&key(50), &[1], 0),
        create(&key(50), &[2], 1),
        Arc::from(&b"\xffno transaction"[..]),
    ];
    let refused =
        |text: &str| Outcome::Refused(RecordedRefusal { number: 3, text: text.to_owned() });
    let outcomes =
        vec![Outcome::Committed, refused("DoubleSpend: \"so\""), refused("ValidationError: no")];
    let block = decided(&genesis, &keys, body, outcomes);
    (genesis, block)
}

fn file(genesis: &Genesis, block: &Block, index: u32) -> Value {
    let text = Receipt::new(block, index, genesis.set(), &[]).unwrap().to_json();
    assert!(text.ends_with("}\n"));
    serde_json::from_str(&text).unwrap()
}

#[test]
fn a_receipt_file_has_the_fields_of_its_block() {
    let (genesis, block) = three();
    let refused = |text: &str| json!({"refused": {"number": 3, "text": text}});
    #[rustfmt::skip]
    let table = [
        (0, "text", json!("committed")),
        (1, "text", refused("DoubleSpend: \"so\"")),
        (2, "hex",  refused("ValidationError: no")),
    ];
    for (index, encoding, outcome) in table {
        let file = file(&genesis, &block, index);
        let body = &block.body[index as usize];
        let transaction = match encoding {
            "text" => String::from_utf8(body.to_vec()).unwrap(),
            _ => hex::encode(body),
        };
        let names: Vec<&str> = file["certificate"]["signatures"]
            .as_array()
            .unwrap()
            .iter()
            .map(|signature| signature["validator"].as_str().unwrap())
            .collect();
        assert_eq!(names, ["v0", "v1", "v2"]);
        let expected = json!({
            "format": 1,
            "chain_id": genesis.chain(),
            "transaction": transaction,
            "encoding": encoding,
            "index": index,
            "outcome": outcome,
            "path": merkle::path(&block.leaves(), index as usize),
            "header": hex::encode(block.header.encode()),
            "certificate": file["certificate"],
        });
        assert_eq!(file, expected);
    }
}

#[test]
fn there_is_no_receipt_for_a_missing_index_or_another_genesis() {
    let (genesis, block) = three();
    assert_eq!(Receipt::new(&block, 3, genesis.set(), &[]), None);
    assert_eq!(Receipt::new(&block, u32::MAX, genesis.set(), &[]), None);
    let other = founders(5).0;
    assert_eq!(Receipt::new(&block, 0, other.set(), &[]), None);
}
