//! A validator moves to another address.

use super::{
    client::Client,
    commands::{Shell, text},
    federation::{Federation, Node, free_ports, until},
    members::validators,
};
use cairn_simulator::run_in_simulator;

/// The others dial it: their configuration has its old address.
#[test]
fn a_new_address_reaches_the_others_by_an_election() {
    run_in_simulator!();
    let mut federation = Federation::found_new("address", 4, 4);
    federation.start_all();
    let [address] = free_ports();
    let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
    let moving = &validators(&federation.nodes[0])[3];
    let (consensus_key, member_key) =
        (moving.consensus_key.to_string(), moving.member_key.to_string());
    let other =
        ["federation", "propose", "remove", "validator-2", "--key", "validator-1/member.key"];
    let other = shell.value(&other);
    let election = shell.value(&[
        "federation",
        "propose",
        "add",
        "validator-3",
        "--consensus-key",
        &consensus_key,
        "--member-key",
        &member_key,
        "--address",
        &format!("127.0.0.1:{address}"),
        "--key",
        "validator-0/member.key",
    ]);
    let shows = |node: &Node, path: &str, part: &str| {
        let page = || Client::new().get(node.api, &format!("/explorer/{path}")).map(|it| it.1);
        until(part, || page().filter(|page| page.contains(part)));
    };
    let [own, other] =
        [&election, &other].map(|it| format!("transactions/{}", text(it, "asset_id")));
    shows(&federation.nodes[0], &other, "open, with ");
    // The last vote is not needed any more.
    for voter in [1, 2, 3] {
        let key = format!("validator-{voter}/member.key");
        let id = election["asset_id"].as_str().unwrap();
        shell.says(&["federation", "approve", id, "--key", &key]);
    }
    let configured = federation.nodes[3].mesh;
    listen_at(&mut federation.nodes[3], address);
    // One of them has followed the election, and the other has read it from its blocks.
    for node in [&federation.nodes[0], &federation.nodes[3]] {
        shows(
            node,
            "federation",
            &format!("Change validator-3: voting power 1, at 127.0.0.1:{address}"),
        );
        shows(node, &own, "</a>, with 3 of 4 voting power");
        shows(node, &other, "ended without a change");
    }
    federation.nodes[0].kill();
    federation.nodes[3].commits();

    // The others have no quorum without it, and find it where their configuration says.
    listen_at(&mut federation.nodes[3], configured);
    federation.nodes[3].commits();
}

fn listen_at(node: &mut Node, port: u16) {
    node.stop();
    node.edit_config(|config| config.replace(&format!(":{}\"", node.mesh), &format!(":{port}\"")));
    node.mesh = port;
    node.start_and_serve();
}
