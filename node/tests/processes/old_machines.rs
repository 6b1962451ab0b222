//! Machines that return after others took their place, and empty volumes that take nobody's.

use std::{fs, path::PathBuf};

use cairn_node::keys;
use cairn_simulator::run_in_simulator;

use super::{
    client::{Client, asset_and_transfer},
    commands::Shell,
    federation::{Federation, Node, copy_directory, until},
    members::{validators, votes},
    observers,
    recovery::all_see_no_quorum,
};

/// Four validators that vote, and have the same blocks.
fn running(test: &str) -> Federation {
    let mut federation = Federation::found(test, 4);
    federation.start_all();
    all_vote(&federation.nodes);
    federation.agrees_on(&[federation.nodes[0].commits()]);
    federation
}

pub(crate) fn all_vote(nodes: &[Node]) {
    for node in nodes {
        until(&format!("{} sees all vote", node.name), || {
            let status = node.status()?;
            let voting = status["voting_validators"].as_array()?.len();
            (status["voting"] == true && status["ready"] == true && voting == nodes.len())
                .then_some(())
        });
    }
}

pub(crate) fn says(node: &Node, field: &str, words: &str) {
    until(&format!("{} says {words}", node.name), || {
        node.status()?[field].as_str()?.contains(words).then_some(())
    });
}

pub(crate) fn empty(node: &Node) {
    fs::remove_dir_all(node.data()).unwrap();
    fs::create_dir(node.data()).unwrap();
}

/// Gives the address of a stopped validator to an empty volume. Returns the old machine, which is stopped
/// and has another address.
fn replace(federation: &mut Federation, at: usize) -> Node {
    let old = federation.copy(at);
    empty(&federation.nodes[at]);
    federation.nodes[at].start_and_serve();
    old
}

/// Recovers the chain after the last block of the first of the running validators, which all sign.
fn recover(federation: &Federation, running: &[usize]) {
    let nodes: Vec<_> = running.iter().map(|at| &federation.nodes[*at]).collect();
    let height = nodes[0].end().unwrap();
    all_see_no_quorum(&nodes, height);
    let shell = Shell::at(&federation.scratch.0, nodes[0].api);
    let admins: Vec<_> = nodes.iter().map(|node| format!("127.0.0.1:{}", node.admin)).collect();
    let away = (0..4).filter(|at| !running.contains(at));
    let without = away.flat_map(|at| ["--without", &federation.nodes[at].name]);
    let recover = ["federation", "recover", "--admin", &admins[0]];
    shell.says(&recover.into_iter().chain(without).collect::<Vec<_>>());
    for node in &nodes {
        let key = format!("{}/member.key", node.name);
        shell.says(&["federation", "recover", "sign", "recovery.json", "--key", &key]);
    }
    shell.says(&["federation", "recover", "apply", "recovery.json", "--admin", &admins[0]]);
    for node in nodes {
        until("it votes again", || votes(node).filter(|()| node.height() > Some(height)));
    }
}

/// Validator 0 is stopped, and the others decide more blocks. Then they are stopped, and validator 0 runs.
fn leave_the_first_behind(federation: &mut Federation, blocks: usize, observer: Option<&Node>) {
    federation.nodes[0].kill();
    let written: Vec<_> = (0..blocks).map(|_| federation.nodes[1].commits()).collect();
    for node in federation.nodes[1..].iter().chain(observer) {
        until("it has the last block", || node.has(&written[blocks - 1]).then_some(()));
    }
    federation.nodes[1..].iter_mut().for_each(Node::kill);
    federation.nodes[0].start_and_serve();
}

pub(crate) fn ends_as_abandoned(node: &mut Node, height: u64) {
    let words = "abandoned branch: the members have recovered the chain with block";
    assert_eq!(node.ended().code(), Some(20));
    let log = node.logged();
    assert!(log.contains(words) && log.contains(&format!("at height {height},")), "{log}");
}

#[test]
fn a_validator_with_later_blocks_than_a_recovery_stops_for_good() {
    let mut federation = running("abandoned");
    let mut ahead = observers::set_up(&federation, "ahead", 0);
    observers::admit(&federation, &ahead);
    ahead.start_and_serve();
    observers::gets(&ahead, &federation.nodes[0].commits());
    let recovery = federation.nodes[0].end().unwrap() + 1;
    leave_the_first_behind(&mut federation, 6, Some(&ahead));
    for at in [2, 3] {
        replace(&mut federation, at);
    }
    recover(&federation, &[0, 2, 3]);
    let mut acknowledged = vec![federation.nodes[0].commits()];
    let mut later = observers::replica(&federation, &ahead, "later", 0);
    later.start();

    let abandoned = &mut federation.nodes[1];
    abandoned.start();
    ends_as_abandoned(abandoned, recovery);
    let again = abandoned.fails();
    assert_eq!(again.code, Some(20));
    assert!(again.said.contains("cairn export") && !again.said.contains("serving"), "{again:?}");
    ends_as_abandoned(&mut ahead, recovery);
    observers::gets(&later, &acknowledged[0]);

    // The remedy that it names.
    let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
    shell.says(&["export", "--config", "validator-1/cairn.toml", "--out", "abandoned"]);
    empty(&federation.nodes[1]);
    federation.nodes[1].start_and_serve();
    until("it votes with a new key", || votes(&federation.nodes[1]));
    acknowledged.push(federation.nodes[1].commits());
    federation.agrees_on(&acknowledged);
}

#[test]
fn an_old_quorum_stops_although_replacements_have_its_connections() {
    run_in_simulator!();
    let mut federation = running("old-quorum");
    let recovery = federation.nodes[0].end().unwrap() + 1;
    leave_the_first_behind(&mut federation, 2, None);
    let mut old = [1, 2, 3].map(|at| replace(&mut federation, at));
    recover(&federation, &[0, 1, 2, 3]);
    // The recovered chain is the higher one.
    let mut acknowledged: Vec<_> = federation.nodes.iter().map(Node::commits).collect();
    old.iter_mut().for_each(Node::start);
    old.iter_mut().for_each(|node| ends_as_abandoned(node, recovery));
    all_vote(&federation.nodes);
    acknowledged.push(federation.nodes[3].commits());
    federation.agrees_on(&acknowledged);
    federation.nothing_alarming();
}

#[test]
fn two_ordinary_blocks_below_the_tip_stop_a_validator() {
    run_in_simulator!();
    let mut federation = running("decided-twice");
    let height = federation.nodes[0].end().unwrap() + 1;
    federation.nodes.iter_mut().for_each(Node::kill);
    let before: Vec<_> = (0..4).map(|at| federation.copy(at)).collect();
    federation.start_all();
    federation.agrees_on(&[federation.nodes[0].commits()]);
    federation.nodes.iter_mut().for_each(Node::kill);
    // Three are restored from copies at once, so none of them knows what it has signed.
    for (node, copy) in federation.nodes.iter_mut().zip(&before).skip(1) {
        copy_directory(&copy.data(), &node.data());
        node.start();
    }
    for _ in 0..3 {
        federation.nodes[1].commits();
    }
    // Without its key it is no member of the log, whose two histories would end it in another way.
    fs::remove_file(federation.nodes[0].data().join("consensus.key")).unwrap();
    federation.nodes[0].start();
    let stopped = until("a validator stops", || {
        federation.nodes.iter_mut().position(|node| !node.is_running())
    });
    let stopped = &mut federation.nodes[stopped];
    assert_eq!(stopped.ended().code(), Some(20));
    assert!(stopped.logged().contains(&format!("height {height} is decided twice")));
}

#[test]
fn old_machines_disturb_no_recovered_chain_and_learn_that_they_are_replaced() {
    run_in_simulator!();
    let mut federation = running("old-machines");
    federation.nodes[2..].iter_mut().for_each(Node::kill);
    let mut old = [2, 3].map(|at| replace(&mut federation, at));
    recover(&federation, &[0, 1, 2, 3]);
    old.iter_mut().for_each(Node::start);
    for node in &old {
        says(node, "not_voting_because", "the chain has replaced its consensus key");
        says(node, "not_ready_because", "connected to another process");
    }
    all_vote(&federation.nodes);
    let acknowledged: Vec<_> = federation.nodes.iter().map(Node::commits).collect();
    federation.agrees_on(&acknowledged);
    federation.nothing_alarming();
}

#[test]
fn empty_replacements_take_nothing_from_validators_that_are_only_away() {
    run_in_simulator!();
    let mut federation = running("only-away");
    let before = validators(&federation.nodes[0]);
    // The leader of the log stays, and would keep a registration.
    let leader = federation.leader();
    let away = [(leader + 1) % 4, (leader + 2) % 4];
    away.iter().for_each(|at| federation.nodes[*at].kill());
    let originals = away.map(|at| replace(&mut federation, at));
    for at in away {
        says(&federation.nodes[at], "not_voting_because", "waits for a quorum");
    }
    assert!(federation.nodes[leader].tries_to_commit().is_none(), "two of four decide nothing");
    for (at, original) in away.into_iter().zip(&originals) {
        federation.nodes[at].kill();
        assert!(!federation.nodes[at].logged().contains("registers its new consensus key"));
        copy_directory(&original.data(), &federation.nodes[at].data());
    }
    federation.start_all();
    all_vote(&federation.nodes);

    // Beside its running original, a replacement gets no connection.
    let [mut beside, _] = originals;
    empty(&beside);
    beside.start();
    says(&beside, "not_voting_because", "its peers are connected to another process");
    let acknowledged: Vec<_> = federation.nodes.iter().map(Node::commits).collect();
    all_vote(&federation.nodes);
    assert_eq!(validators(&federation.nodes[leader]), before);
    federation.agrees_on(&acknowledged);
    federation.nothing_alarming();
}

/// The change that gives a validator the keys in its files.
pub(crate) fn addition(node: &Node) -> String {
    let public = |path: PathBuf| keys::read(&path).unwrap().public();
    let consensus = public(node.data().join("consensus.key"));
    let name = &node.name;
    let member = public(node.directory.join("member.key"));
    let port = node.mesh;
    format!(
        "add {name} --consensus-key {consensus} --member-key {member} --address 127.0.0.1:{port}"
    )
}

/// Returns the election.
pub(crate) fn propose(federation: &Federation, change: &str, proposer: usize) -> String {
    let shell = Shell::at(&federation.scratch.0, federation.nodes[proposer].api);
    let line = format!("federation propose {change} --key validator-{proposer}/member.key");
    shell.value(&line.split(' ').collect::<Vec<_>>())["election"].as_str().unwrap().to_owned()
}

/// A member proposes a change, and two others approve it.
fn elect(federation: &Federation, change: &str, [proposer, voters @ ..]: [usize; 3]) {
    let election = propose(federation, change, proposer);
    let shell = Shell::at(&federation.scratch.0, federation.nodes[proposer].api);
    for key in voters.map(|at| format!("validator-{at}/member.key")) {
        shell.says(&["federation", "approve", &election, "--force", "--key", &key]);
    }
}

#[test]
fn an_empty_volume_joins_after_the_member_keys_of_all_others_were_replaced() {
    run_in_simulator!();
    let mut federation = Federation::found_with_newcomers("new-keys", 5, 4);
    let mut newcomer = federation.nodes.pop().unwrap();
    federation.start_all();
    all_vote(&federation.nodes);
    for at in 0..3 {
        let node = &mut federation.nodes[at];
        node.kill();
        let member = keys::generate();
        let path = node.directory.join("member.key");
        fs::remove_file(&path).unwrap();
        keys::write_new(&path, &member).unwrap();
        let change = addition(node);
        elect(&federation, &change, [1, 2, 3].map(|step| (at + step) % 4));
        federation.nodes[at].start_and_serve();
        all_vote(&federation.nodes);
    }
    let mut acknowledged = vec![federation.nodes[0].commits()];
    let height = federation.nodes[0].height();
    let lost = &mut federation.nodes[3];
    lost.kill();
    empty(lost);
    lost.start();
    let ready = until("it is ready", || lost.status().filter(|status| status["ready"] == true));
    assert!(ready["height"].as_u64().map(|it| it + 3) >= height, "{ready}");
    until("it votes with a new key", || votes(lost));
    acknowledged.push(lost.commits());

    // The last founder whose key a newcomer knows is away.
    lost.kill();
    newcomer.start_and_serve();
    says(&newcomer, "not_ready_because", "must be proposed");
    propose(&federation, &addition(&newcomer), 0);
    until("the newcomer follows", || newcomer.has(&acknowledged[1]).then_some(()));
    federation.nodes[3].start_and_serve();
    federation.agrees_on(&acknowledged);
    federation.nothing_alarming();
}

#[test]
fn empty_founders_recover_only_with_the_blocks_of_a_member_that_joined_later() {
    run_in_simulator!();
    let mut federation = Federation::found_with_newcomers("later-member", 5, 4);
    federation.start_all();
    all_vote(&federation.nodes[..4]);
    elect(&federation, &addition(&federation.nodes[4]), [0, 1, 2]);
    all_vote(&federation.nodes);
    let acknowledged = [federation.nodes[0].commits()];
    federation.agrees_on(&acknowledged);
    federation.nodes.iter_mut().for_each(Node::kill);
    federation.nodes[..4].iter().for_each(empty);
    let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
    let words = "names the peer validator-4";

    // The configuration of one founder lacks the later member, so only the missing blocks stop that founder.
    federation.nodes[1].edit_config(|text| text.replace("validator-4 =", "# validator-4 ="));
    federation.nodes[..3].iter_mut().for_each(Node::start_and_serve);
    all_see_no_quorum(&federation.nodes[..3].iter().collect::<Vec<_>>(), 0);
    let [first, second] = [0, 1].map(|at| format!("127.0.0.1:{}", federation.nodes[at].admin));
    let make = ["federation", "recover", "--out", "empty.json", "--admin"];
    let without = ["--without", "validator-3"];
    for options in [&without[..0], &without[..]] {
        let said = shell.fails(1, &[&make[..], &[first.as_str()], options].concat());
        assert!(said.contains(words) && !said.contains("--without"), "{said}");
    }
    let make = [&make[..], &[second.as_str()], &without[..]].concat();
    let said = shell.fails(1, &make);
    assert!(said.contains("keeps no block") && !shell.home.join("empty.json").exists(), "{said}");
    shell.says(&[&make[..], &["--discard-undecided"]].concat());
    let sign = ["federation", "recover", "sign", "empty.json", "--key", "validator-0/member.key"];
    let said = shell.fails(1, &sign);
    assert!(said.contains("keeps no block") && said.contains("--discard-undecided"), "{said}");
    let said = shell.fails(1, &[&sign[..], &["--discard-undecided"]].concat());
    assert!(said.contains(words), "{said}");

    federation.start_all();
    for node in &federation.nodes {
        until("it has copied the chain", || node.has(&acknowledged[0]).then_some(()));
    }
    recover(&federation, &[4, 0, 1, 2, 3]);
    federation.agrees_on(&acknowledged);
}

#[test]
fn a_removed_member_writes_nothing_and_reads_on_only_if_it_is_proposed_again() {
    run_in_simulator!();
    let mut federation = running("removed");
    elect(&federation, "remove validator-3", [0, 1, 2]);
    says(&federation.nodes[3], "not_voting_because", "not a validator");
    let removal = federation.nodes[3].height();
    let [create, _] = asset_and_transfer(0);
    let (status, text) = Client::new().commit(federation.nodes[3].api, &create).unwrap();
    assert!(status == 503 && text.contains("not a validator of the chain"), "{status} {text}");
    let written = federation.nodes[0].commits();
    says(&federation.nodes[3], "not_ready_because", "has removed it");
    std::thread::sleep(std::time::Duration::from_secs(30));
    assert_eq!(federation.nodes[3].height(), removal);

    // An empty volume asks for a snapshot, and for all blocks at once.
    federation.nodes[3].kill();
    empty(&federation.nodes[3]);
    federation.nodes[3].start_and_serve();
    says(&federation.nodes[3], "not_ready_because", "has removed it");
    assert_eq!(federation.nodes[3].height(), removal);

    propose(&federation, &addition(&federation.nodes[3]), 0);
    until("it follows again", || federation.nodes[3].has(&written).then_some(()));
    until("it is ready", || (federation.nodes[3].status()?["ready"] == true).then_some(()));
}
