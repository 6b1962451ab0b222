use std::sync::LazyLock;

use cairn_ledger::{
    condition::Condition,
    ids::{OutputReference, TransactionId},
    signature::SigningKey,
    transaction::build::{Share, Spend, create, transfer},
};
use proptest::{collection::vec, prelude::*, sample::Index};
use sha2::{Digest, Sha256};

use super::*;
use crate::fragments::FRAGMENTS;

/// The name of each example, its text, and the most bytes that its packed form may have.
static EXAMPLES: LazyLock<Vec<(&str, Vec<u8>, usize)>> = LazyLock::new(|| {
    let keys = [1, 2, 3].map(|seed| SigningKey::from_seed([seed; 32]));
    let [alice, bob, _] = &keys;
    let output = OutputReference { transaction: TransactionId([0xA7; 32]), index: 0 };
    let pay = |metadata: &str, spend: Spend, shares: &[Share]| {
        transfer(TransactionId([0x3C; 32]), metadata, &[spend], shares, &keys.each_ref()).unwrap()
    };
    let own = Spend::of(alice.public(), output);
    let to_bob = [Share::to(bob.public(), 1)];
    let note =
        |digits: usize| format!(r#"{{"note":" {}"}}"#, &"0123456789abcdef".repeat(40)[..digits]);
    let padding = 1100 - pay(&note(0), own.clone(), &to_bob).len();
    let with_change = [Share::to(bob.public(), 250), Share::to(alice.public(), 9750)];
    let payment = pay("null", own.clone(), &with_change);
    let value: serde_json::Value = serde_json::from_slice(&payment).unwrap();
    let members = value.as_object().unwrap().iter().rev();
    let members: Vec<_> = members.map(|(name, value)| format!(r#""{name}": {value}"#)).collect();
    let owners = keys.each_ref().map(SigningKey::public).to_vec();
    let condition = Condition::all_of(&owners);
    let shared = [Share { amount: 1, condition: condition.clone() }];
    vec![
        ("payment with change", payment, 330),
        ("W3", pay(&note(padding), own, &to_bob), 440),
        ("create", create(r#"{"name":"Zoë Möve"}"#, "null", &to_bob, alice).unwrap(), 245),
        ("three owners", pay("null", Spend { output, condition, owners }, &shared), 640),
        ("other order", format!("{{{}}}", members.join(", ")).into_bytes(), 420),
        ("indented", serde_json::to_vec_pretty(&value).unwrap(), 900),
    ]
});

/// Packs and unpacks behind other bytes, and returns the packed form.
fn round_trip(text: &[u8]) -> Vec<u8> {
    let mut packed = vec![7];
    let mut unpacked = vec![9];
    pack(text, &mut packed);
    assert_eq!(packed.remove(0), 7);
    assert!(packed.len() <= text.len() + 1);
    if let Some(too_few) = text.len().checked_sub(1) {
        assert_eq!(unpack(&packed, too_few, &mut unpacked), Err(Malformed));
        assert_eq!(unpacked.capacity(), 1);
    }
    assert_eq!(unpack(&packed, text.len(), &mut unpacked), Ok(()));
    assert_eq!(unpacked, [&[9], text].concat());
    packed
}

#[test]
fn transactions_shrink_to_their_known_sizes() {
    for (name, text, most) in &*EXAMPLES {
        let packed = round_trip(text).len();
        println!("{name}: {} bytes, {packed} packed", text.len());
        assert!(packed <= *most, "{name}: {packed}");
    }
}

#[test]
fn free_form_text_stays_in_clear() {
    assert!(memchr::memmem::find(&round_trip(&EXAMPLES[2].1), "Zoë Möve".as_bytes()).is_some());
}

#[test]
fn texts_around_the_largest_length_come_back() {
    for length in [0, 1, 65_535, 65_536] {
        for byte in [b'a', b'o', b'"', 0xFF] {
            round_trip(&vec![byte; length]);
        }
    }
}

#[test]
fn the_format_stays_the_same() {
    let payment = "\
        01047a90843c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c9484b66049d03d\
        862b84a773b2403c319cabd8254131122b582f5e44089ba8f3e3c595838a88e3dd7409f195fd52db2d3cba5d\
        72ca6709bf1d94121bf3748801b40f6f5cf3f70c9d2d706329ae3ac046575a8a3820698ef2a5f9b7e25310a0\
        885939798b895832ec89b93d7bb9ed724615c19afbac555014302e64c46805e13b3f8974079784a7a7a7a7a7\
        a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a7a79a88029d323530a1858139770ea87d175f\
        56a35466c34c7ecccb8d8a91b4ee37a25df60f5b8fc9b394a286c4c4f443ed3b93ea01945a4448b6a08dada9\
        4a3cfdd958a71bbe0e8994060b20a38804a439373530a18802a28648f9ff9551a163f0a25a96134d4a287070\
        bd2cf2901541a73ebfb218adef3c73a38802a5";
    assert_eq!(hex::encode(round_trip(&EXAMPLES[0].1)), payment);
    // The fragments, and the codes that a payment does not use.
    let all = EXAMPLES.iter().flat_map(|(_, text, _)| round_trip(text));
    let all: Vec<u8> = all.chain(FRAGMENTS.join(&0)).collect();
    assert_eq!(
        hex::encode(Sha256::digest(all)),
        "8247fd23e2e8d172d24cba04810eeddd4dc6b602af131e2eadc7157a7f13db87"
    );
}

#[test]
fn a_cut_or_extended_form_is_malformed() {
    for (_, text, _) in &*EXAMPLES {
        let packed = round_trip(text);
        let mut text = Vec::new();
        for length in 0..packed.len() {
            assert_eq!(unpack(&packed[..length], usize::MAX, &mut text), Err(Malformed));
        }
        assert_eq!(unpack(&[&packed[..], b" "].concat(), usize::MAX, &mut text), Err(Malformed));
        assert!(text.is_empty());
    }
}

/// Each edit replaces a byte, inserts one or removes one.
fn edited(mut bytes: Vec<u8>, edits: Vec<(Index, u8, u8)>) -> Vec<u8> {
    for (at, kind, byte) in edits {
        let at = at.index(bytes.len());
        match kind % 4 {
            0 => bytes.insert(at, byte),
            1 => _ = bytes.remove(at),
            2 => bytes[at] = byte,
            _ => bytes[at] = byte & 0x7F,
        }
    }
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4000))]

    #[test]
    fn any_bytes_come_back(text in vec(any::<u8>(), 0..300)) {
        round_trip(&text);
    }

    #[test]
    fn values_that_resemble_keys_and_digits_come_back(
        text in r#"("(1{0,3}[1-9A-Za-k]{40,44}|[12z]{43,44}|1{30,44}[2z]{0,13}|([0-9a-f]{0,70}[gA ]){1,3})){1,24}"#,
    ) {
        round_trip(text.as_bytes());
    }

    #[test]
    fn changed_transactions_come_back(example: Index, edits in vec(any::<(Index, u8, u8)>(), 1..8)) {
        round_trip(&edited(example.get(&EXAMPLES).1.clone(), edits));
    }

    #[test]
    fn unpacking_any_bytes_keeps_the_limit(
        example: Index,
        edits in vec(any::<(Index, u8, u8)>(), 1..4),
        codes in vec(any::<u8>(), 0..100),
        most in 0..3000_usize,
    ) {
        let changed = edited(round_trip(&example.get(&EXAMPLES).1), edits);
        for packed in [changed, [&[CODED, 1][..], &codes].concat(), codes] {
            let mut text = Vec::new();
            let result = unpack(&packed, most, &mut text);
            prop_assert!(text.len() <= most && (result.is_ok() || text.is_empty()));
        }
    }
}
