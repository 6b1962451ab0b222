//! Data that released programs stored opens whole. Each file in `node/tests/released` has the data
//! directories of a federation, named by the commit that made it, with the transactions that it
//! committed and receipts that it gave.

use std::{fs, path::Path};

use cairn_ledger::ids::TransactionId;
use serde_json::Value;

use super::{
    commands::Shell,
    federation::{Federation, Node, until},
};

fn votes_in(protocol: u16, node: &Node) {
    until(&format!("all four vote in protocol {protocol}"), || {
        let status = node.status()?;
        let voting = status["voting_validators"].as_array()?.len();
        (status["voting"] == true && voting == 4 && status["protocol"] == protocol).then_some(())
    });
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
        federation.nodes[3].kill();
        federation.nodes[3].start_and_serve();
        committed.push(federation.nodes[3].commits());
        federation.agrees_on(&committed);
        // A receipt behind a recovery needs a trust file that names it.
        let was_recovered = expected["recoveries"].as_array().is_some_and(|it| !it.is_empty());
        for id in committed.iter().rev().step_by(20).filter(|_| !was_recovered) {
            let receipt = federation.nodes[0].receipt(id).unwrap();
            cairn_verifier::verify(receipt.as_bytes(), &trusted).unwrap();
        }
        federation.nothing_alarming();
    }
}
