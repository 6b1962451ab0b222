//! A chain of protocol 1 is upgraded by the vote of its members, while clients write.

use std::{fs, path::Path};

use cairn_ledger::{
    ids::Height,
    upgrade::{Consent, Upgrade},
};
use cairn_node::keys;

use super::{
    client::{Client, Load},
    commands::Shell,
    federation::{Federation, Node, until},
};

fn waits_because(node: &Node, words: &str) {
    until(words, || node.status()?["no_election_because"].as_str()?.contains(words).then_some(()));
    assert_eq!(node.status().unwrap()["protocol"], 1);
}

#[test]
fn a_released_chain_is_upgraded_and_a_lost_vote_comes_back() {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/02436c9.tar.gz");
    let mut federation = Federation::stored("upgrade", &archive);
    federation.start_all();
    let scratch = federation.scratch.0.clone();
    let shell = Shell::at(&scratch, federation.nodes[0].api);
    let approve = |at: usize| {
        let key = format!("d/members/validator-{at}.key");
        shell.says(&["federation", "upgrade", "--protocol", "2", "--key", &key])
    };
    let mut acknowledged = vec![federation.nodes[0].commits()];
    shell.says(&["backup", "create", "--to", "backup", "--admin", &admin(&federation)]);
    let load = Load::start(&federation.ports()[..3], 2);
    approve(0);
    approve(1);
    waits_because(&federation.nodes[0], "2 of 4 voting power have approved");

    federation.nodes[3].kill();
    fs::remove_dir_all(federation.nodes[3].data()).unwrap();
    approve(2);
    waits_because(&federation.nodes[2], "validator-3 does not answer");
    federation.nodes[3].start_and_serve();
    for node in &federation.nodes {
        until("it votes in protocol 2", || {
            node.status().filter(|it| it["protocol"] == 2 && it["voting"] == true)
        });
    }
    acknowledged.extend(load.stop());
    federation.nodes.iter_mut().for_each(Node::kill);
    federation.start_all();
    acknowledged.push(federation.nodes[3].commits());
    federation.agrees_on(&acknowledged);

    let genesis = cairn_verifier::Genesis::read(federation.genesis.to_json().as_bytes()).unwrap();
    for (id, format) in [(&acknowledged[0], 1), (acknowledged.last().unwrap(), 2)] {
        let receipt = federation.nodes[3].receipt(id).unwrap();
        assert!(receipt.contains(&format!("\"format\": {format}")), "{receipt}");
        cairn_verifier::verify(receipt.as_bytes(), &genesis).unwrap();
    }
    shell.says(&["backup", "create", "--to", "backup", "--admin", &admin(&federation)]);
    shell.says(&["backup", "verify", "backup", "--genesis", "genesis.json"]);
    super::released::released_programs_refuse(&federation.nodes[0]);
}

fn admin(federation: &Federation) -> String {
    format!("127.0.0.1:{}", federation.nodes[0].admin)
}

#[test]
fn a_program_stops_before_a_protocol_that_it_does_not_support() {
    let mut federation = Federation::start("too-new", 1);
    let node = &mut federation.nodes[0];
    node.commits();
    let member = keys::read(&node.directory.join("member.key")).unwrap();
    let consents = vec![Consent::new(federation.genesis.chain(), 8, true, &member)];
    let upgrade = Upgrade { protocol: 8, consents }.transaction(Height(0), &member);
    Client::new().commit(node.api, &upgrade);
    assert_eq!(node.ended().code(), Some(16));
    let ended = node.fails();
    assert_eq!(ended.code, Some(16));
    assert!(ended.said.contains("protocol 8 from block 3 on"), "{}", ended.said);
}
