//! Runs each check on its findings, its seeds, and a fixed sequence of mutations of the seeds.

mod mutator;

use std::{fs, io::ErrorKind, panic, path::Path};

use self::mutator::Mutator;
use crate::Target;

fn run(target: Target, mutations: usize) {
    let seeds = (target.seeds)();
    let known = findings(target.name).into_iter().chain(seeds.clone());
    for input in known.chain(Mutator::new(&seeds).take(mutations)) {
        let holds = panic::catch_unwind(|| (target.check)(&input)).is_ok();
        assert!(holds, "text: {}\nhexadecimal: {}", input.escape_ascii(), hex::encode(&input));
    }
}

/// The inputs that once violated a property.
fn findings(target: &str) -> Vec<Vec<u8>> {
    match fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("findings").join(target)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        files => files.unwrap().map(|file| fs::read(file.unwrap().path()).unwrap()).collect(),
    }
}

// The numbers of mutations are chosen so that all tests together take about half a minute of one core.

#[test]
fn json_is_read_as_by_serde_and_only_signed_transactions_are_admitted() {
    run(crate::json::TARGET, 100_000);
}

#[test]
fn a_fulfillment_has_one_spelling_and_the_fingerprint_of_its_condition() {
    run(crate::conditions::TARGET, 100_000);
}

#[test]
fn frames_are_read_as_sent_and_only_signed_messages_verify() {
    run(crate::frames::TARGET, 100_000);
}

#[test]
fn any_text_comes_back_from_its_packed_form() {
    run(crate::packed::TARGET, 50_000);
}

#[test]
fn a_changed_proof_of_another_ledger_proves_no_other_notice() {
    run(crate::proofs::TARGET, 20_000);
}

#[test]
fn a_changed_receipt_proves_no_other_fact() {
    run(crate::receipts::TARGET, 20_000);
}

#[test]
#[cfg(feature = "storage")]
fn a_block_has_one_encoding_and_only_decided_ones_verify() {
    run(crate::blocks::TARGET, 100_000);
}

#[test]
#[cfg(feature = "storage")]
fn a_journal_gives_only_records_that_were_written() {
    run(crate::journal::TARGET, 100_000);
}

#[test]
#[cfg(feature = "storage")]
fn a_filter_means_the_same_in_other_spellings() {
    run(crate::filters::TARGET, 100_000);
}
