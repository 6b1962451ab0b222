//! The seeds with registers on two shards: authority, records, expiry, conserved fields, custody and unique values,
//! together with swaps, escrow, moves, erasure and restarts. The ledgers are those of `moves`. Protocol 5 adds
//! editors, acceptances, later seals, reversals and the consent of the authority.
//!
//! `clients` choose each `deed` from a stale state, and some of them lie. `model` is a second implementation of the
//! rules of the `classes`, which judges every outcome. `world` decides the blocks, and has the invariants.

mod classes;
mod clients;
mod deed;
mod model;
mod world;

use std::collections::BTreeMap;

use cairn_ledger::planted::{Bug, with_bug};
pub(crate) use world::run;

/// The first of these seeds.
pub(crate) const REGISTERS: u64 = 5_000_000;

/// The first seed with protocol 5. Those before it have protocol 4.
const OF_PROTOCOL_5: u64 = REGISTERS + 12;

/// The first seed whose clients reverse payments.
const WITH_REVERSALS: u64 = REGISTERS + 18;

const SEEDS: u64 = 19;

/// What the runs must contain, apart from refusals.
const EVENTS: &str = "version asset record part issue transfer retirement escrow escrow-claimed
    escrow-refunded stopped-refund expired-retirement swap update guarded-update deletion value-taken-again
    values-exchanged freeze thaw early-freeze reassignment withdrawal stopped-act handover handover-by-custodian
    lock arrival return move-refunded erased erased-refusal restart edit editor-deletion acceptance
    later-version kept-version";

/// The codes that the runs must contain.
const REFUSALS: &str = "FROZEN ASSET_EXPIRED AUTHORITY_SIGNER AUTHORITY_POWER REVISION_CONFLICT
    CLASS_SHARES CLASS_CONSERVED CUSTODY_SIGNER NUMBER_TAKEN CLASS_UNIQUE CLASS_MISMATCH CLASS_VERSION
    DOUBLE_SPEND ESCROW_EXPIRED ESCROW_LOCKED GROUP_CONFLICT GROUP_REFUSED MOVE_ASSET SIG_INVALID
    RECORD_EDITOR CLASS_SEALED OUTPUT_RETIRED REVERSAL_DONE";

/// Each of these must once be the only objection to a request. So a ledger that lacks its rule fails a run.
const OBJECTIONS: &str =
    "Frozen FrozenReceiver Expired ExpiredIssue NotAuthority NoPower OldAsset RestTaken
    StaleRevision ChangedRead Unrevised Number Shares Gain VoucherSplit NotCustodian StaysHome
    ValueHeld ClaimNumber NoConsent FrozenIssuer NoEditors NotEditor Dismissed Escrowed Published Retired
    Reversed";

#[test]
fn registers_hold_under_stale_clients_liars_moves_and_erasure() {
    let counts = parking_lot::Mutex::new(BTreeMap::<_, u32>::new());
    crate::run_seeds(REGISTERS, SEEDS, &|seed| {
        run(seed).into_iter().for_each(|event| *counts.lock().entry(event).or_default() += 1);
    });
    let counts = counts.into_inner();
    println!("{counts:?}");
    let expected = [EVENTS, REFUSALS, OBJECTIONS].into_iter().flat_map(str::split_whitespace);
    let missing: Vec<_> = expected.filter(|it| !counts.contains_key(*it)).collect();
    assert!(missing.is_empty(), "no run has {missing:?}");
    assert_eq!(run(REGISTERS), run(REGISTERS), "one seed is one run");
}

#[test]
#[ignore = "`make test-planted` runs it"]
fn each_planted_bug_of_registers_is_found() {
    let bugs: [(Bug, &[&str]); 8] = [
        (Bug::AnybodyIsAuthority, &["NotAuthority"]),
        (Bug::PowerOverOldAssets, &["OldAsset"]),
        (Bug::FrozenMoves, &["Frozen"]),
        (Bug::ExpiredMoves, &["Expired"]),
        (Bug::NumberTwice, &["written once", "Number", "StaleRevision", "ChangedRead"]),
        (Bug::ChangedReadCounts, &["ChangedRead"]),
        (Bug::SplitGains, &["Gain"]),
        (Bug::UniqueTwice, &["ValueHeld"]),
    ];
    let later_bugs: [(Bug, &[&str]); 5] = [
        (Bug::DismissedEdits, &["Dismissed"]),
        (Bug::EditorsOverOldRecords, &["NoEditors"]),
        (Bug::LaterSealIgnored, &["Published"]),
        (Bug::AuthorityWithoutConsent, &["NoConsent"]),
        (Bug::FrozenIssues, &["FrozenIssuer"]),
    ];
    let earlier = bugs.into_iter().map(|it| (REGISTERS, it));
    let later = later_bugs.map(|it| (OF_PROTOCOL_5, it));
    let twice: (Bug, &[&str]) = (Bug::ReversedTwice, &["Reversed", "written once"]);
    for (first, (bug, signs)) in earlier.chain(later).chain([(WITH_REVERSALS, twice)]) {
        let found = crate::first_failure(2, first..REGISTERS + SEEDS, &|seed| {
            with_bug(bug, || run(seed));
        });
        let (seed, why) = found.unwrap_or_else(|| panic!("{bug:?} was not found"));
        println!("{bug:?}: seed {seed}: {why}");
        assert!(signs.iter().any(|it| why.contains(it)), "{bug:?} fails otherwise: {why}");
    }
}
