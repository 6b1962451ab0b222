//! Damages each kind of file that a validator derives from the blocks, and expects the same answers afterwards.
//!
//! Before each damage the validator acknowledges a write that no backup has. The only step after it is a restart.

use std::{fs, path::Path};

use cairn_client::{TransactionId, api::TransactionStatus, keys::save};
use cairn_simulator::run_in_simulator;
use cairn_testing::{Random, files_below};
use serde_json::Value;

use crate::{
    clients::{create_for, key},
    ledger::{Ledger, client_of},
    node::Node,
    secrets::files_with_any,
    story::{tell, until},
};

/// The files and folders that every validator derives.
const DERIVED: &[&str] = &[
    "index/manifest",
    "index/rows",
    "index",
    "blocks/places",
    "block-tree",
    "search",
    "accounts",
    "federation",
];
/// Those that only a validator with its history in the backup has.
const DERIVED_WITH_BACKUP: &[&str] = &["erasure", "all-erasures", "block-times"];

const ERASED: &str = "Quillfeather";
/// More than the blocks that a pruning node always keeps.
const LATER_BLOCKS: usize = 20;

#[derive(Clone, Copy, Debug)]
enum Damage {
    /// In each file of a folder.
    FlippedBit,
    Removed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum History {
    OnDisk,
    InBackup,
}

#[test]
fn a_lone_validator_rebuilds_each_derived_file() {
    run_in_simulator!();
    damage_each_file(&["alice"], History::OnDisk);
}

#[test]
fn a_lone_validator_that_prunes_rebuilds_each_derived_file() {
    run_in_simulator!();
    damage_each_file(&["alice"], History::InBackup);
}

#[test]
fn one_of_four_validators_that_prune_rebuilds_each_derived_file() {
    run_in_simulator!();
    damage_each_file(&["alice", "bob", "carol", "dave"], History::InBackup);
}

fn damage_each_file(names: &[&str], history: History) {
    let mut random = Random::new(cairn_simulator::seed().unwrap());
    let founders: Vec<_> = names.iter().map(|name| (*name, 1)).collect();
    let mut ledger = Ledger::found("north", 10_000, &founders);
    ledger.nodes.iter_mut().for_each(Node::start);
    let paths = write_history(&ledger);
    let expected = until(60, "the validator answers", || read_answers(&ledger.nodes[0], &paths));
    let mut kinds = DERIVED.to_vec();
    if history == History::InBackup {
        prune(&mut ledger);
        kinds.extend(DERIVED_WITH_BACKUP);
    }
    let mut acknowledged = Vec::new();
    for kind in kinds {
        for damage in [Damage::FlippedBit, Damage::Removed] {
            tell(format!("{kind}: {damage:?}"));
            let node = &mut ledger.nodes[0];
            let name = format!("before {kind} is {damage:?}");
            acknowledged.push(create_for(&client_of([node.url()]), 2, &name));
            node.stop();
            damage.apply(&node.data().join(kind), &mut random);
            node.start();
            until(120, &format!("the validator is as {name}"), || {
                if let Some(status) = node.take_exit() {
                    panic!("it ended with {status}: {:?}", node.log().lines().last());
                }
                check_well(node, &acknowledged)?;
                let answers = read_answers(node, &paths)?;
                assert_eq!(answers, expected, "{kind}: {damage:?}");
                Ok(())
            });
            let files = files_with_any(&node.data(), &[ERASED]);
            assert!(files.is_empty(), "erased text is in {files:?}");
        }
    }
}

/// Returns the paths of reads that together need every derived file, and that later writes do not change.
fn write_history(ledger: &Ledger) -> Vec<String> {
    let client = client_of(ledger.urls());
    save(ledger.directory.join("shop.key"), &key(0)).unwrap();
    let coin = create_for(&client, 0, "coin");
    let buyer = cairn_client::keys::address_of(&key(1).public());
    ledger.run(&format!("asset transfer --asset {coin} --to {buyer}:3 --key shop.key"));
    // A change of the federation that gives a lone validator no peer.
    ledger.run(&format!("observer admit auditor {} --key alice/member.key", key(9).public()));
    ledger.run("class create order --erasable-by issuer --retention 30d --key shop.key");
    let [erased, kept] = [ERASED, "Brightwater"].map(|customer| {
        let line = format!(
            r#"asset create --class order --data {{"customer":"{customer}"}} --key shop.key"#
        );
        ledger.run(&line)["asset_id"].as_str().unwrap().to_owned()
    });
    ledger.back_up();
    ledger.run(&format!("erase --asset {erased} --key shop.key --yes"));
    for number in 0..LATER_BLOCKS {
        create_for(&client, 2, &format!("later {number}"));
    }
    vec![
        format!("/api/v1/transactions/{erased}"),
        format!("/api/v1/transactions/{kept}"),
        format!("/api/v1/transactions?asset_id={coin}"),
        format!("/api/v1/outputs?public_key={buyer}"),
        "/api/v1/assets?search=Brightwater".to_owned(),
        "/api/v1/blocks/1".to_owned(),
        format!("/api/v2/accounts/{buyer}/balances"),
        format!("/api/v2/assets/{coin}/holders"),
        "/api/v2/assets?since=2000-01-01&sort=height&limit=1".to_owned(),
        "/api/v2/erasures".to_owned(),
    ]
}

fn prune(ledger: &mut Ledger) {
    let oldest_blocks = ledger.back_up() - LATER_BLOCKS as u64;
    for node in &mut ledger.nodes {
        node.set("retention.size", "1 KB");
        node.set("retention.backup", "../backup");
        node.set("retention.history", "backup");
        node.stop();
        node.start();
    }
    for node in &ledger.nodes {
        until(120, "a validator prunes", || {
            let pruning = node.status()?.pruning;
            let has_pruned = pruning.as_ref().is_some_and(|it| it.pruned_to >= oldest_blocks);
            if has_pruned { Ok(()) } else { Err(format!("{pruning:?}")) }
        });
    }
}

/// Of a page, it returns only the items, because the page also names the present height.
fn read_answers(node: &Node, paths: &[String]) -> Result<Vec<Value>, String> {
    let client = client_of([node.url()]);
    let read = |path: &String| {
        let answer = client.get(path).and_then(|it| it.success());
        let answer = answer.map_err(|error| format!("{path}: {error}"))?;
        let value: Value = serde_json::from_slice(&answer.body).unwrap();
        let mut items = value.get("items").cloned().unwrap_or(value);
        // A balance reads no block of the backup, so it does not know what its asset was made from.
        if path.ends_with("/balances") && items[0]["status"] == "unchecked" {
            items[0]["status"] = "in_force".into();
        }
        // After a start, an erasure is done only when the node has looked at its files.
        if items[0]["done"] == false { Err(format!("{path}: {items}")) } else { Ok(items) }
    };
    paths.iter().map(read).collect()
}

/// Fails for good if the validator denies a write, and for now if it is not ready.
fn check_well(node: &Node, acknowledged: &[TransactionId]) -> Result<(), String> {
    let client = client_of([node.url()]);
    for id in acknowledged {
        let report = client.report(id).map_err(|error| error.to_string())?;
        assert_eq!(report.map(|it| it.status), Some(TransactionStatus::Committed), "{id} is lost");
    }
    let status = node.status()?;
    let attention = status.needs_attention().first().map(ToString::to_string);
    status.not_ready_because.or(attention).map_or(Ok(()), Err)
}

impl Damage {
    fn apply(self, path: &Path, random: &mut Random) {
        assert!(path.exists(), "the validator has no {}", path.display());
        match self {
            Self::Removed if path.is_dir() => fs::remove_dir_all(path).unwrap(),
            Self::Removed => fs::remove_file(path).unwrap(),
            Self::FlippedBit if path.is_dir() => {
                files_below(path).iter().for_each(|file| flip_bit(file, random));
            }
            Self::FlippedBit => flip_bit(path, random),
        }
    }
}

fn flip_bit(file: &Path, random: &mut Random) {
    let mut bytes = fs::read(file).unwrap();
    if !bytes.is_empty() {
        let at = random.below(bytes.len() as u64) as usize;
        bytes[at] ^= 1 << random.below(8);
        fs::write(file, bytes).unwrap();
    }
}
