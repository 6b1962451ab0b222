//! The validators of a running federation change while clients write: one joins, one leaves, one
//! loses its volume. The chain begins with protocol 1, and is upgraded first.

use std::{fs, process::Command};

use cairn_ledger::genesis::Validator;
use cairn_node::keys;
use serde_json::Value;

use super::{
    client::{Client, Load},
    federation::{Federation, Node, until},
};

/// The validators that vote on the next block, as a node sees them.
pub(crate) fn validators(node: &Node) -> Vec<Validator> {
    // It answers 503 while a change of the validators takes long.
    let answer =
        until("it names the validators", || Client::new().json(node.api, "/api/v2/validators"));
    serde_json::from_value(answer["validators"].clone()).unwrap()
}

/// What an organisation wants, in the files of these validators.
pub(crate) fn want(nodes: &[Node], members: &str) {
    want_protocol(nodes, 2, members);
}

/// The same with another protocol.
pub(crate) fn want_protocol(nodes: &[Node], protocol: u16, members: &str) {
    let text = format!("protocol = {protocol}\n{members}");
    for node in nodes {
        write_members(node, &text);
    }
}

/// Replaces the file of members as a whole, because a running validator reads it at any time.
pub(crate) fn write_members(node: &Node, text: &str) {
    let draft = node.directory.join("members.draft");
    fs::write(&draft, text).unwrap();
    fs::rename(draft, node.directory.join("members.toml")).unwrap();
}

pub(crate) fn votes(node: &Node) -> Option<()> {
    (node.status()?["voting"] == true).then_some(())
}

/// A receipt whose changes are missing, repeated or of other validators is invalid.
fn changes_are_checked(receipt: &str, genesis: &cairn_verifier::Genesis) {
    let receipt: Value = serde_json::from_str(receipt).unwrap();
    let is_valid_after = |edit: &dyn Fn(&mut Vec<Value>)| {
        let mut edited = receipt.clone();
        edit(edited["changes"].as_array_mut().unwrap());
        cairn_verifier::verify(edited.to_string().as_bytes(), genesis).is_ok()
    };
    assert!(is_valid_after(&|_| {}));
    let count = receipt["changes"].as_array().unwrap().len();
    assert!(count >= 1, "two of four keys are not those of the genesis");
    assert!(!is_valid_after(&|changes| changes.push(changes[0].clone())));
    // Every quorum of the last validators has a key that the genesis lacks.
    assert!(!is_valid_after(&Vec::clear));
    assert!(!is_valid_after(&|changes| changes[count - 1]["validators"] = "00".into()));
}

#[test]
fn validators_join_leave_and_lose_a_volume_while_clients_write() {
    let mut federation = Federation::found_of(1, "members", 5, 4, &super::backend());
    for node in &federation.nodes {
        node.edit_config(|text| {
            text.replace("[listen]", "federation.members = \"members.toml\"\n[listen]")
        });
    }
    let fifth = &federation.nodes[4];
    let consensus_key = keys::read(&fifth.data().join("consensus.key")).unwrap().public();
    let member_key = keys::read(&fifth.directory.join("member.key")).unwrap().public();
    let four = "[validator-1]\n[validator-2]\n[validator-3]\n[validator-4]\n";
    let address = format!("127.0.0.1:{}", fifth.mesh);
    let keys = format!("consensus_key = \"{consensus_key}\"\nmember_key = \"{member_key}\"");
    want(&federation.nodes, &format!("{four}{keys}\naddress = \"{address}\"\n[validator-0]\n"));
    federation.start_all();
    let load = Load::start(&federation.ports()[1..4], 3);
    until("the fifth validator votes", || votes(&federation.nodes[4]));
    let upgraded = federation.nodes[4].commits();

    want(&federation.nodes, four);
    until("the first validator is not one any more", || {
        (validators(&federation.nodes[2]).len() == 4).then_some(())
    });
    let removed = federation.nodes.remove(0);
    let is_left_behind = |node: &Node| {
        node.status()?["not_ready_because"].as_str()?.contains("has removed it").then_some(())
    };
    until("the first validator gets no later blocks", || is_left_behind(&removed));
    let removal = removed.height();

    let lost = &mut federation.nodes[2];
    lost.kill();
    fs::remove_dir_all(lost.data()).unwrap();
    fs::create_dir(lost.data()).unwrap();
    lost.start_and_serve();
    until("it votes with a new key", || votes(lost));
    let names: Vec<_> = validators(lost).into_iter().map(|validator| validator.name).collect();
    assert_eq!(names, ["validator-1", "validator-2", "validator-3", "validator-4"]);

    let mut acknowledged = load.stop();
    acknowledged.push(federation.nodes[2].commits());
    federation.agrees_on(&acknowledged);
    assert_eq!(removed.height(), removal);
    federation.nodes.push(removed);
    federation.nothing_alarming();
    let genesis = cairn_verifier::Genesis::read(federation.genesis.to_json().as_bytes()).unwrap();
    for id in [&upgraded, acknowledged.last().unwrap()] {
        let receipt = federation.nodes[0].receipt(id).unwrap();
        let proven = cairn_verifier::verify(receipt.as_bytes(), &genesis).unwrap();
        assert_eq!(proven.transaction_id, Some(id.0));
        let short = cairn_verifier::without_data(receipt.as_bytes()).unwrap();
        assert_eq!(cairn_verifier::verify(short.as_bytes(), &genesis), Ok(proven));
    }
    let receipt = federation.nodes[0].receipt(acknowledged.last().unwrap()).unwrap();
    changes_are_checked(&receipt, &genesis);

    // What they stored leads them to the same validators.
    for node in &mut federation.nodes {
        node.kill();
    }
    for line in [
        "export --config validator-1/cairn.toml --out ledger",
        "verify ledger ledger --genesis genesis.json",
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_cairn"));
        let done = command.args(line.split(' ')).current_dir(&federation.scratch.0).output();
        assert!(done.as_ref().unwrap().status.success(), "{line}: {done:?}");
    }
    federation.start_all();
    federation.nodes[3].commits();
    assert_eq!(validators(&federation.nodes[0]).len(), 4);

    // A removed validator is not ready after a start either, so that it gets no requests.
    until("it is not ready", || is_left_behind(&federation.nodes[4]));
    assert_eq!(federation.nodes[4].height(), removal);
}
