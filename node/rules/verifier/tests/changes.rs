//! Receipts skip changes of the validators, and begin at a checkpoint.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod common;

use cairn_ledger::{chain::Ancestry, ids::Height, receipt::Receipt, trust::Trust};
use common::changing::{Changing, verified};
use serde_json::{Value, json};

fn steps(receipt: &str) -> usize {
    serde_json::from_str::<Value>(receipt).unwrap()["changes"].as_array().unwrap().len()
}

#[test]
fn a_receipt_has_at_most_8_kib_after_twenty_changes_of_a_power() {
    type Power = fn(u64) -> u64;
    let table: [Power; 3] = [|at| at + 2, |at| 2 - at % 2, |at| 2 + at.min(24 - at)];
    for (protocol, power) in [2, 3].into_iter().flat_map(|it| table.map(|power| (it, power))) {
        for (first_signer, turn) in (0..4).flat_map(|first| [(first, 0), (first, 1)]) {
            let mut chain = Changing::new(protocol);
            chain.first_signer = first_signer;
            for at in 0..20 {
                chain.set_power(0, power(at));
                chain.first_signer += turn;
                let receipt = chain.receipt();
                verified(&receipt, &chain.trust()).unwrap();
                assert!(receipt.len() <= 8192, "{} bytes: {receipt}", receipt.len());
            }
        }
    }
}

#[test]
fn a_receipt_is_valid_after_10_000_changes_of_powers_or_addresses() {
    for protocol in [2, 3] {
        let mut chain = Changing::new(protocol);
        for at in 0..10_000_u64 {
            // Each validator in turn gains most of the power and loses it. A new address leaves the
            // validators as they are, as every second of these changes does.
            let validator = at / 40 % 4;
            let phase = at / 2 % 20;
            chain.first_signer = validator as usize;
            chain.set_power(validator as usize, 1 + phase.min(19 - phase));
        }
        for power in 2..10 {
            chain.set_power(chain.first_signer, power);
        }
        let receipt = chain.receipt();
        verified(&receipt, &chain.trust()).unwrap();
        assert!((1..=15).contains(&steps(&receipt)), "{receipt}");
        eprintln!("protocol {protocol}: {} bytes, {} steps", receipt.len(), steps(&receipt));
    }
}

#[test]
fn replaced_keys_cost_at_most_a_step_each_or_a_checkpoint() {
    for protocol in [2, 3] {
        let mut chain = Changing::new(protocol);
        (0..12).for_each(|at| chain.register(at % 4));
        let checkpoint = chain.checkpoint();
        let height = chain.height();
        let whole = chain.receipt();
        assert!((3..=12).contains(&steps(&whole)), "{whole}");
        verified(&whole, &chain.trust()).unwrap();
        verified(&whole, &checkpoint).unwrap();
        let short = chain.receipt_from(height);
        assert_eq!(steps(&short), 0);
        verified(&short, &checkpoint).unwrap();
        verified(&short, &chain.trust()).unwrap_err();
    }
}

#[test]
fn keys_from_before_the_checkpoint_prove_nothing() {
    for protocol in [2, 3] {
        let mut chain = Changing::new(protocol);
        let mut forger = chain.clone();
        let early = chain.receipt();
        (0..2).for_each(|at| chain.register(at));
        let (recent, _) = (chain.receipt(), chain.decide());
        let checkpoint = chain.checkpoint();
        for _ in 0..8 {
            let forged = forger.receipt();
            verified(&forged, &chain.trust()).unwrap();
            verified(&forged, &checkpoint).unwrap_err();
        }
        // An older receipt counts as long as the validators of the checkpoint have signed it.
        verified(&recent, &checkpoint).unwrap();
        let error = verified(&early, &checkpoint).unwrap_err().to_string();
        assert!(error.starts_with("trust.checkpoint: block 13 is not after"), "{error}");
    }
}

#[test]
fn a_receipt_of_another_block_at_the_checkpoint_is_invalid() {
    let mut chain = Changing::new(3);
    let mut other = chain.clone();
    chain.set_power(0, 2);
    let error = verified(&other.receipt(), &chain.checkpoint()).unwrap_err().to_string();
    assert!(error.contains("names another block at this height"), "{error}");
}

#[test]
fn precommits_of_a_former_quorum_are_no_decision() {
    let mut chain = Changing::new(3);
    (2..6).for_each(|power| chain.set_power(3, power));
    let mut block = chain.decide();
    assert_eq!(block.certificate.signatures.pop().unwrap().0, 3);
    let receipt = Receipt::new(&block, 0, &chain.set(), &[]).unwrap().to_json();
    let error = verified(&receipt, &chain.trust()).unwrap_err().to_string();
    assert!(error.contains("signers hold 3 of 8"), "{error}");
    let founders = Receipt::new(&block, 0, chain.genesis.set(), &[]).unwrap().to_json();
    let error = verified(&founders, &chain.trust()).unwrap_err().to_string();
    assert!(error.starts_with("receipt.voters: "), "{error}");
}

#[test]
fn verifier_and_validators_accept_the_same_trust_files() {
    type Edit = fn(&mut Value);
    #[rustfmt::skip]
    let table: [(&str, bool, Edit); 11] = [
        ("as it is",             true,  |_| {}),
        ("no checkpoint",        true,  |it| drop(it.as_object_mut().unwrap().remove("checkpoint"))),
        ("the genesis alone",    true,  |it| *it = it["genesis"].take()),
        ("a later format",       false, |it| it["format"] = 2.into()),
        ("an unknown field",     false, |it| it["note"] = "".into()),
        ("an edited genesis",    false, |it| it["genesis"]["name"] = "cars".into()),
        ("another order",        false, |it| it["recoveries"].as_array_mut().unwrap().reverse()),
        ("a recovery twice",     false, |it| it["recoveries"][1] = it["recoveries"][0].clone()),
        ("height 0",             false, |it| it["checkpoint"]["height"] = 0.into()),
        ("two blocks a height",  false, |it| it["checkpoint"]["block_id"] = "0".repeat(64).into()),
        ("no validators",        false, |it| it["checkpoint"]["validators"] = json!([])),
    ];
    let mut chain = Changing::new(3);
    chain.recover(&[]);
    chain.recover(&[1]);
    let text = chain.checkpoint().to_json();
    assert_eq!(Trust::from_json(&text), Ok(chain.checkpoint()));
    for (why, is_valid, edit) in table {
        let mut file: Value = serde_json::from_str(&text).unwrap();
        edit(&mut file);
        let text = file.to_string();
        assert_eq!(Trust::from_json(&text).is_ok(), is_valid, "{why}");
        assert_eq!(cairn_verifier::Trust::read(text.as_bytes()).is_ok(), is_valid, "{why}");
    }
}

/// Whether the code of the nodes, and the verifier, accept the next block of a chain.
fn verdicts(chain: &Changing, trust: &Trust, lacks_a_signature: bool) -> [bool; 2] {
    let mut block = chain.clone().decide();
    let set = chain.set();
    if lacks_a_signature {
        block.certificate.signatures.pop();
    }
    let since = chain.changes.last().map_or(Height(0), |it| it.height());
    let ancestry = Ancestry::with_voters(trust, &set, since, &chain.recoveries);
    let is_accepted = ancestry.check(&block.header, &block.certificate).is_ok()
        && ancestry.check_early_recoveries(&block.header).is_ok();
    let receipt = Receipt::new(&block, 0, &set, &chain.changes).unwrap().to_json();
    [is_accepted, verified(&receipt, trust).is_ok()]
}

#[test]
fn verifier_and_nodes_accept_the_same_chains() {
    for protocol in [2, 3] {
        let mut chain = Changing::new(protocol);
        let mut old_keys = chain.clone();
        let mut member_keys = chain.clone();
        member_keys.recover(&[0, 1, 2, 3]);
        (0..2).for_each(|at| chain.register(at));
        let mut abandoned = chain.clone();
        let checkpoint = chain.checkpoint();
        chain.recover(&[0, 1, 2, 3]);
        let confirmed = chain.trust();
        let later = chain.checkpoint();
        for _ in 0..4 {
            for forger in [&mut old_keys, &mut member_keys, &mut abandoned] {
                forger.decide();
            }
        }
        #[rustfmt::skip]
        let table = [
            (&chain,       &confirmed,  true,  "the chain with its recovery"),
            (&chain,       &later,      true,  "the chain after a checkpoint"),
            (&abandoned,   &checkpoint, true,  "a file that lacks the recovery"),
            (&abandoned,   &confirmed,  false, "the branch that the recovery has abandoned"),
            (&old_keys,    &checkpoint, false, "keys from before the checkpoint"),
            (&member_keys, &checkpoint, false, "a recovery before the checkpoint"),
        ];
        for (chain, trust, is_valid, why) in table {
            assert_eq!(verdicts(chain, trust, false), [is_valid; 2], "{why}");
            assert_eq!(verdicts(chain, trust, true), [false; 2], "{why}, without a quorum");
        }
    }
}
