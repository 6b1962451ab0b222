//! Validators join from a snapshot while clients write: a new one, and one that lost its volume after
//! the validators had changed.

use std::fs;

use cairn_node::keys;

use super::{
    client::{Client, Load, asset_and_transfer},
    federation::{Federation, Node, until},
    members::{votes, want_protocol},
    observer_admissions, terms,
};

/// Waits until a validator votes, has its history, and has counted none of it as damage.
fn has_joined(node: &Node) {
    until("it votes", || votes(node));
    let status = until("it is ready", || node.status().filter(|status| status["ready"] == true));
    let log = node.logged();
    assert!(log.contains("joined from a snapshot"), "{log}");
    assert!(!log.contains("a stored block is damaged"), "{log}");
    assert_eq!(status["damaged"], status["repaired"]);
    observer_admissions::lists(node, &["validator-0/auditor"]);
}

#[test]
fn validators_join_from_a_snapshot_and_get_the_history_afterwards() {
    let mut federation = Federation::found_of(1, "joining", 5, 4, &super::backend());
    for node in &federation.nodes {
        let text = fs::read_to_string(node.config()).unwrap();
        let settings = "federation.members = \"members.toml\"\njoin.min_outputs = 20\n[listen]";
        fs::write(node.config(), text.replace("[listen]", settings)).unwrap();
    }
    let founders = "[validator-0]\n[validator-1]\n[validator-2]\n[validator-3]\n";
    want_protocol(&federation.nodes, 3, founders);
    let observers = format!("[observers]\nauditor = '{}'", observer_admissions::key(1));
    fs::write(federation.nodes[0].directory.join("observers.toml"), observers).unwrap();
    federation.nodes[..4].iter_mut().for_each(Node::start);
    let is_upgraded = |node: &Node| node.status().filter(|it| it["protocol"] == 3).and(votes(node));
    until("the founders vote in protocol 3", || {
        federation.nodes[..4].iter().try_for_each(is_upgraded)
    });
    let client = Client::new();
    let old = asset_and_transfer(0);
    for transaction in &old {
        let commit = || client.commit(federation.nodes[0].api, transaction);
        until("it is committed", || {
            commit().filter(|it| it.0 == 202 || it.1.contains("Duplicate"))
        });
    }
    let scenario = terms::set_up(&federation, "{}/member.key");
    let load = Load::start(&federation.ports()[..3], 2);
    until("the ledger has grown", || (load.seen.count() >= 30).then_some(()));

    observer_admissions::lists(&federation.nodes[0], &["validator-0/auditor"]);
    let fifth = &federation.nodes[4];
    let consensus_key = keys::read(&fifth.data().join("consensus.key")).unwrap().public();
    let member_key = keys::read(&fifth.directory.join("member.key")).unwrap().public();
    let keys = format!("consensus_key = \"{consensus_key}\"\nmember_key = \"{member_key}\"");
    let address = format!("address = \"127.0.0.1:{}\"", fifth.mesh);
    want_protocol(&federation.nodes, 3, &format!("{founders}[validator-4]\n{keys}\n{address}\n"));
    federation.nodes[4].start_and_serve();
    has_joined(&federation.nodes[4]);

    let lost = &mut federation.nodes[3];
    lost.kill();
    fs::remove_dir_all(lost.data()).unwrap();
    fs::create_dir(lost.data()).unwrap();
    lost.start_and_serve();
    has_joined(lost);
    let mut acknowledged = load.stop();

    // Without this one, every block needs the votes of both that joined.
    federation.nodes[0].kill();
    for node in &federation.nodes[3..] {
        acknowledged.push(node.commits());
        let (status, text) = client.commit(node.api, &old[0]).unwrap();
        assert!(status == 400 && text.contains("DuplicateTransaction"), "{status} {text}");
    }
    terms::are_enforced(&federation.nodes[4], &scenario);
    federation.nodes[4].kill();
    federation.start_all();
    federation.agrees_on(&acknowledged);
    federation.nothing_alarming();
}
