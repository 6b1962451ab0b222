//! Data that released programs stored opens whole. Each file in `node/tests/released` has the data
//! directories of a federation, named by the commit that made it, with the transactions that it
//! committed and receipts that it gave.

use std::{fs, path::Path};

use cairn_ledger::ids::TransactionId;
use serde_json::Value;

use super::{
    commands::Shell,
    federation::{Federation, Node, until},
    terms,
};

fn votes_in(protocol: u16, node: &Node) {
    until(&format!("all four vote in protocol {protocol}"), || {
        let status = node.status()?;
        let voting = status["voting_validators"].as_array()?.len();
        (status["voting"] == true && voting == 4 && status["protocol"] == protocol).then_some(())
    });
}

/// Receipts from before and after the upgrade are valid with a trust file that names the recoveries. A
/// stored one behind a recovery says so without it.
fn receipts_are_valid(federation: &Federation, committed: &[TransactionId]) {
    let node = &federation.nodes[0];
    let trust = node.trust();
    for id in committed.iter().rev().step_by(20) {
        trust.verify(node.receipt(id).unwrap().as_bytes()).unwrap();
    }
    if let Ok(receipt) = fs::read(federation.scratch.0.join("receipt-3.json")) {
        let recovery = trust.verify(&receipt).unwrap().recoveries[0];
        let verdict = cairn_verifier::verdict(&receipt, federation.genesis.to_json().as_bytes());
        assert!(verdict.contains(&format!("--recovery {recovery}")), "{verdict}");
    }
}

/// A stored backup opens and grows, and a file of it that is lost is written again.
fn backup_continues(shell: &Shell, admin: u16) {
    let Ok(mut files) = fs::read_dir(shell.home.join("backup/blocks")) else { return };
    let stored = files.next().unwrap().unwrap().path();
    let verify = ["backup", "verify", "backup", "--genesis", "genesis.json"];
    let create = ["backup", "create", "--to", "backup", "--admin", &format!("127.0.0.1:{admin}")];
    let height = shell.value(&verify)["blocks"].as_u64();
    assert_eq!(shell.value(&create)["verified"].as_u64(), height);
    fs::remove_file(stored).unwrap();
    assert_eq!(shell.value(&create)["verified"], 0);
    assert!(shell.value(&verify)["blocks"].as_u64() > height);
}

#[test]
fn data_of_released_programs_is_whole_and_its_validators_vote_and_upgrade() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    for archive in fs::read_dir(directory).unwrap() {
        let archive = archive.unwrap().path();
        eprintln!("{}", archive.display());
        let mut federation = Federation::stored("released", &archive);
        let at = &federation.scratch.0;
        let expected: Value =
            serde_json::from_slice(&fs::read(at.join("expected.json")).unwrap()).unwrap();
        let committed = expected["committed"].as_array().unwrap();
        let mut committed: Vec<TransactionId> =
            committed.iter().map(|id| id.as_str().unwrap().parse().unwrap()).collect();
        assert!(!committed.is_empty());

        // What it proved then is still proven.
        let trusted = fs::read(at.join("genesis.json")).unwrap();
        let trusted = cairn_verifier::Genesis::read(&trusted).unwrap();
        for receipt in ["receipt-0.json", "receipt-1.json"] {
            let receipt = fs::read(at.join(receipt)).unwrap();
            cairn_verifier::verify(&receipt, &trusted).unwrap();
        }

        federation.start_all();
        for node in &federation.nodes {
            votes_in(federation.genesis.protocol(), node);
            committed.push(node.commits());
        }
        let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
        backup_continues(&shell, federation.nodes[0].admin);
        for at in 0..3 {
            shell.says(&[
                "federation",
                "upgrade",
                "--key",
                &format!("d/members/validator-{at}.key"),
            ]);
        }
        for node in &federation.nodes {
            votes_in(3, node);
            committed.push(node.commits());
            let label = fs::read_to_string(node.data().join("store.json")).unwrap();
            assert!(label.contains("\"format\":3"), "released programs must refuse it: {label}");
        }
        let scenario = terms::set_up(&federation, "d/members/{}.key");
        federation.nodes[3].kill();
        federation.nodes[3].start_and_serve();
        committed.push(federation.nodes[3].commits());
        terms::are_enforced(&federation.nodes[3], &scenario);
        federation.agrees_on(&committed);
        receipts_are_valid(&federation, &committed);
        federation.nothing_alarming();
    }
}
