//! Half of the validators lose their volumes, so that no quorum is left. The members recover the
//! chain with a document that they sign.

use std::fs;

use super::{
    client::Client,
    commands::Shell,
    federation::{Federation, Node, until},
};

/// All volumes are lost. A backup and the member keys are left, and the validators do the rest.
#[test]
fn a_federation_comes_back_from_its_backup() {
    let mut federation = Federation::found_changing("comeback", 4, 4);
    federation.start_all();
    let mut acknowledged: Vec<_> = (0..4).map(|at| federation.nodes[at].commits()).collect();
    let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
    let admin = format!("127.0.0.1:{}", federation.nodes[1].admin);
    shell.value(&["backup", "create", "--to", "copy", "--admin", &admin]);
    for node in &mut federation.nodes {
        node.kill();
        fs::remove_dir_all(node.data()).unwrap();
        // An empty volume, as a disk that was just formatted.
        fs::create_dir_all(node.data().join("lost+found")).unwrap();
        let data = node.data().display().to_string();
        let restore = ["backup", "restore", "copy", "--data", &data, "--unless-exists"];
        assert!(shell.value(&restore)["blocks"].as_u64() >= Some(1));
        assert_eq!(shell.value(&restore)["kept"], data.as_str());
        let text = fs::read_to_string(node.config()).unwrap();
        let text = text.replace("[listen]", "federation.recover = \"automatic\"\n[listen]");
        fs::write(node.config(), text).unwrap();
    }
    for node in &mut federation.nodes {
        node.start();
    }
    for node in &federation.nodes {
        until("it votes again", || (node.status()?["voting"] == true).then_some(()));
    }
    acknowledged.extend((0..4).map(|at| federation.nodes[at].commits()));
    federation.agrees_on(&acknowledged);
    federation.nothing_alarming();
}

/// The first member has signed `recovery.json`. The second one has signed another document, by hand or
/// in its validator.
fn signs_one_document_for_a_block(federation: &Federation, shell: &Shell) {
    let record = |at: usize| federation.nodes[at].directory.join("recovery.signed");
    let signed = fs::read_to_string(record(0)).unwrap();
    let (height, _) = signed.split_once(' ').unwrap();
    let sign =
        ["federation", "recover", "sign", "recovery.json", "--key", "validator-1/member.key"];
    for record in [record(1), federation.nodes[1].data().join("recovery.signed")] {
        fs::write(&record, format!("{height} {}\n", "0".repeat(64))).unwrap();
        let said = shell.fails(1, &sign);
        assert!(said.contains("another recovery was") && said.contains("--replace"), "{said}");
        assert_eq!(shell.value(&[&sign[..], &["--replace"]].concat())["signed_power"], 4);
        assert_eq!(fs::read_to_string(record).unwrap(), signed);
    }
}

#[test]
fn members_recover_a_chain_after_the_loss_of_its_quorum() {
    let mut federation = Federation::found_changing("recovery", 4, 4);
    federation.start_all();
    let mut acknowledged: Vec<_> = (0..4).map(|at| federation.nodes[at].commits()).collect();
    let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
    let admins: Vec<_> =
        federation.nodes.iter().map(|node| format!("127.0.0.1:{}", node.admin)).collect();
    let all = admins.join(",");
    let recover = ["federation", "recover", "--admin", &all];
    let sees_a_quorum = |node: &Node| {
        until("it sees a quorum", || (node.status()?["quorum"] == true).then_some(()));
    };
    sees_a_quorum(&federation.nodes[0]);
    assert!(shell.fails(1, &recover).contains("sees a quorum"));

    for node in &mut federation.nodes[2..] {
        node.kill();
        fs::remove_dir_all(node.data()).unwrap();
        fs::create_dir(node.data()).unwrap();
    }
    for node in &mut federation.nodes[2..] {
        node.start_and_serve();
    }
    let height = federation.nodes[0].height().unwrap();
    let is_level = |status: serde_json::Value| {
        (status["height"] == height && status["quorum"] == false).then_some(())
    };
    for node in &federation.nodes {
        until("it follows and sees no quorum", || node.status().and_then(is_level));
    }
    assert!(federation.nodes[0].tries_to_commit().is_none(), "two of four decide nothing");

    let document = shell.value(&recover);
    assert_eq!((&document["height"], &document["signed_power"]), (&height.into(), &0.into()));
    assert_eq!(document["new_keys"].as_object().unwrap().len(), 2, "{document}");
    let apply = ["federation", "recover", "apply", "recovery.json", "--admin", &admins[2]];
    for (member, signed) in [(0, 1), (2, 2), (3, 3)] {
        assert!(shell.fails(1, &apply).contains("more than two thirds"));
        let key = format!("validator-{member}/member.key");
        let sign = ["federation", "recover", "sign", "recovery.json", "--key", &key];
        assert_eq!(shell.value(&sign)["signed_power"], signed);
    }
    signs_one_document_for_a_block(&federation, &shell);
    assert_eq!(shell.value(&apply)["height"], height + 1);
    for node in &federation.nodes {
        until("it votes again", || (node.status()?["voting"] == true).then_some(()));
    }
    acknowledged.extend((0..4).map(|at| federation.nodes[at].commits()));
    federation.agrees_on(&acknowledged);
    federation.nothing_alarming();

    // The block is marked for ever, and receipts of both sides of it hold.
    let status = federation.nodes[1].status().unwrap();
    assert_eq!(status["recoveries"], serde_json::json!([height + 1]));
    let header = format!("/api/v2/headers/{}", height + 1);
    let header = Client::new().json(federation.nodes[3].api, &header).unwrap();
    assert_eq!(header["header"]["recovery"], true);
    let (_, trust) = federation.nodes[0].asks(federation.nodes[0].api, "/api/v2/trust").unwrap();
    let trust = cairn_verifier::Trust::read(trust.as_bytes()).unwrap();
    for id in [&acknowledged[0], acknowledged.last().unwrap()] {
        let receipt = federation.nodes[3].receipt(id).unwrap();
        let proven = trust.verify(receipt.as_bytes()).unwrap();
        assert_eq!(proven.transaction_id, Some(id.0));
    }
    let backup = shell.value(&["backup", "create", "--to", "copy", "--admin", &admins[0]]);
    assert_eq!(backup["certified"], backup["height"]);
    assert_eq!(shell.value(&["backup", "verify", "copy"])["blocks"], backup["height"]);

    for node in &mut federation.nodes {
        node.kill();
    }
    federation.start_all();
    federation.nodes[2].commits();
    sees_a_quorum(&federation.nodes[2]);
    assert!(shell.fails(1, &apply).contains("quorum"), "it is applied once");
}
