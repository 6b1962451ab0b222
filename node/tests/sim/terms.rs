//! The seeds whose clients use terms: deadlines, classes, issues, groups, escrow, statements, policies and erasures.
//! `market` makes their transactions, and `model` judges the outcome of each.

#[path = "terms/market.rs"]
mod market;
#[path = "terms/model.rs"]
mod model;

use std::collections::BTreeMap;

pub(crate) use market::Market;
pub(crate) use model::Model;

use crate::{run_seeds, world};

/// The first of these seeds.
pub(crate) const TERMS: u64 = 3_000_000;

/// What the runs must contain, apart from refusals.
const EVENTS: [&str; 29] = [
    "asset",
    "asset of a class",
    "asset with a parent",
    "block dated ahead",
    "block dated back",
    "class",
    "deadline",
    "erased",
    "erased block served",
    "erased refusal",
    "escrow",
    "escrow claimed",
    "escrow refunded",
    "escrow spent by both",
    "false mark served",
    "forged erasure served",
    "group",
    "group with a replaced member",
    "issue",
    "later version",
    "policy",
    "repeated after its deadline",
    "repeated after its expiry",
    "retirement",
    "revocation",
    "second id",
    "statement",
    "transfer",
    "vote",
];

/// The codes that the runs must contain.
const REFUSALS: &str =
    "AMOUNT_MISMATCH BODY_DUPLICATE CHAIN_MISMATCH CLASS_ADMINISTRATOR CLASS_EXISTS
    CLASS_ISSUER CLASS_MAKER CLASS_MISMATCH CLASS_REQUIRED CLASS_SCHEMA CLASS_UNIQUE CLASS_UNKNOWN
    CLASS_VERSION DOUBLE_SPEND ESCROW_EXPIRED ESCROW_LOCKED EXPIRED GROUP_CONFLICT GROUP_INCOMPLETE
    GROUP_REFUSED NOT_TRANSFERABLE OUTPUT_RETIRED PARENT_NOT_RETIRED POLICY_NUMBER POLICY_QUORUM
    POLICY_VOTER SIG_INVALID SUBJECT_UNKNOWN SUPPLY_FIXED TX_DUPLICATE
    ERASURE_GROUND ERASURE_QUORUM ERASURE_SIGNER ERASURE_TARGET ERASURE_VOTER";

#[test]
fn terms_hold_under_conflicts_wrong_clocks_and_lies() {
    let counts = parking_lot::Mutex::new(BTreeMap::<_, u32>::new());
    run_seeds(TERMS, 24, &|seed| {
        for event in world::run(seed).terms {
            *counts.lock().entry(event).or_default() += 1;
        }
    });
    let counts = counts.into_inner();
    println!("{counts:?}");
    let grounds = cairn_ledger::erasure::Ground::ALL.map(|it| it.name());
    let expected = EVENTS.into_iter().chain(grounds).chain(REFUSALS.split_whitespace());
    let missing: Vec<_> = expected.filter(|event| !counts.contains_key(event)).collect();
    assert!(missing.is_empty(), "no run has {missing:?}");
}
