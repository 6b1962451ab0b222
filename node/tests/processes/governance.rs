//! One member cannot block, replay or flood the changes of a federation, and a change is the one that its
//! proposer named.

use std::{
    fs,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use cairn_base::clock;
use cairn_ledger::{
    federation::{Federation as Record, Member, PROPOSALS_AT_ONCE},
    genesis::{Genesis, Validator},
    ids::Height,
    signature::SigningKey,
    transaction::build,
};
use cairn_node::keys;
use cairn_simulator::run_in_simulator;
use serde_json::{Value, json};

use super::{
    client::Client,
    commands::{Shell, text},
    federation::{Federation, NEWEST, Node, Scratch, until},
    members::{validators, votes, want},
};

fn found(protocol: u16, test: &str, validators: usize, founders: usize) -> Federation {
    Federation::found_of(protocol, test, validators, founders, &super::backend())
}

fn configure(federation: &Federation, line: &str) {
    for node in &federation.nodes {
        node.edit_config(|text| format!("{line}\n{text}"));
    }
}

fn member_key(node: &Node) -> SigningKey {
    keys::read(&node.directory.join("member.key")).unwrap()
}

/// A new proposal to remove the last founder of a chain.
fn removal(genesis: &Genesis, proposer: &SigningKey) -> Vec<u8> {
    let validator = Validator { power: 0, ..genesis.validators().last().unwrap().clone() };
    let change = Member { validator, address: String::new() };
    let seed = clock::random::<8>();
    let voters = genesis.validators();
    build::propose_change(&change, &hex::encode(seed), genesis.chain(), voters, proposer).unwrap()
}

/// The answer of API v2 to a transaction.
fn post(port: u16, transaction: &[u8]) -> String {
    let answer = Client::new().post(port, "/api/v2/transactions?wait=committed", transaction);
    answer.map(|(_, text)| text).unwrap_or_default()
}

/// Runs `cairn federation` with the key of a member.
fn by(shell: &Shell, member: usize, line: &[&str]) -> Value {
    let key = format!("validator-{member}/member.key");
    shell.value(&[&["federation"], line, &["--key", &key]].concat())
}

/// The field `blocks` of each line with this message.
fn logged_blocks(node: &Node, message: &str) -> Vec<u64> {
    let blocks = |line: &str| line.rsplit_once("blocks=").unwrap().1.parse().unwrap();
    node.logged().lines().filter(|line| line.contains(message)).map(blocks).collect()
}

/// Sets the flag also when the test fails, so that its threads end.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn a_member_cannot_hold_up_its_removal_by_proposing_it_again_and_again() {
    for protocol in [2, NEWEST] {
        let mut federation = found(protocol, "own-removal", 4, 4);
        let three = "[validator-0]\n[validator-1]\n[validator-2]\n";
        configure(&federation, "federation.members = 'members.toml'");
        want(&federation.nodes, &format!("{three}[validator-3]\n"));
        // Their comparisons of file and federation come at different times.
        for node in &mut federation.nodes {
            node.start_and_serve();
            thread::sleep(Duration::from_millis(300));
        }
        let nodes = &federation.nodes;
        let genesis = &federation.genesis;
        let liar = member_key(&nodes[3]);
        let port = nodes[3].api;
        let is_over = AtomicBool::new(false);
        thread::scope(|scope| {
            let _stop = SetOnDrop(&is_over);
            for _ in 0..2 {
                scope.spawn(|| {
                    while !is_over.load(Ordering::Relaxed) {
                        post(port, &removal(genesis, &liar));
                        thread::sleep(Duration::from_millis(10));
                    }
                });
            }
            until("it has proposed", || nodes[0].status()?["elections"][0]["votes"].as_u64());
            want(&nodes[..3], three);
            until("it is removed", || (validators(&nodes[0]).len() == 3).then_some(()));
        });
        federation.nothing_alarming();
    }
}

#[test]
fn registrations_and_elections_of_another_chain_are_refused() {
    run_in_simulator!();
    for protocol in [2, 3] {
        let mut federation = found(protocol, "replay", 1, 1);
        federation.start_all();
        let node = &federation.nodes[0];
        let founders = federation.genesis.validators();
        let member = member_key(node);
        let key = keys::generate().public();
        node.commits();
        let mut replayed = vec![build::registration(&node.name, &key, Height(0), &member).unwrap()];
        for other in [2, 3] {
            let other = Genesis::of_protocol(other, "test".to_owned(), [7; 16], founders.to_vec());
            let other = other.unwrap();
            replayed.extend(Record::founded(&other).registration(&key, Height(0), &member));
            let moved = Member { validator: founders[0].clone(), address: "host:1".to_owned() };
            let election = build::propose_change(&moved, "1", other.chain(), founders, &member);
            replayed.push(election.unwrap());
        }
        for transaction in replayed {
            let said = post(node.api, &transaction);
            assert!(said.contains("CHAIN_MISMATCH"), "protocol {protocol}: {said}");
        }
        assert_eq!(validators(node), founders);
        node.commits();
    }
}

#[test]
fn proposals_have_a_rate_and_cost_nothing_once_they_have_ended() {
    run_in_simulator!();
    for (protocol, proposals_fetched) in [(2, 4 * PROPOSALS_AT_ONCE), (NEWEST, 1)] {
        let mut federation = found(protocol, "flood", 4, 4);
        configure(&federation, "join.min_outputs = 20");
        federation.start_all();
        let port = federation.nodes[0].api;
        federation.nodes[0].commits();
        for proposer in federation.nodes.iter().map(member_key) {
            for _ in 0..PROPOSALS_AT_ONCE {
                let said = post(port, &removal(&federation.genesis, &proposer));
                assert!(said.contains("\"committed\""), "{said}");
            }
            if protocol == NEWEST {
                // The admission may be a block behind. Then the proposal is committed without effect.
                let said = || post(port, &removal(&federation.genesis, &proposer));
                until("one more is refused", || said().contains("ELECTION_RATE").then_some(()));
            }
        }
        federation.agrees_on(&[federation.nodes[0].commits()]);

        let node = &mut federation.nodes[1];
        node.kill();
        let copies = fs::read_dir(node.data().join("federation")).unwrap().count();
        assert_eq!(copies, 2, "the last proposal, and the elections before it");
        // A damaged checkpoint costs one start that reads all blocks.
        for (is_damaged, read) in [(false, 1), (true, 4 * PROPOSALS_AT_ONCE), (false, 1)] {
            for file in fs::read_dir(node.data().join("federation")).unwrap().flatten() {
                if is_damaged && file.path().extension().is_some() {
                    fs::write(file.path(), [7; 64]).unwrap();
                }
            }
            node.start_and_serve();
            assert_eq!(logged_blocks(node, "read the changes of the federation").pop(), Some(read));
            node.kill();
        }
        node.start_and_serve();
        until("it votes", || votes(node));

        let lost = &mut federation.nodes[3];
        lost.kill();
        fs::remove_dir_all(lost.data()).unwrap();
        lost.start_and_serve();
        until("it votes with a new key", || votes(lost));
        assert!(lost.logged().contains("joined from a snapshot"));
        // Its own registration may be decided meanwhile.
        let fetched: u64 =
            logged_blocks(lost, "fetched the changes of the federation").iter().sum();
        assert!((1..=proposals_fetched + 1).contains(&fetched), "{fetched} in protocol {protocol}");
        federation.nothing_alarming();
    }
}

#[test]
fn equal_proposals_add_up_and_change_only_the_fields_that_they_name() {
    run_in_simulator!();
    for protocol in [2, NEWEST] {
        let mut federation = found(protocol, "fields", 4, 4);
        federation.start_all();
        let node = &federation.nodes[0];
        let shell = Shell::at(&federation.scratch.0, node.api);
        node.commits();
        let more = ["propose", "power", "validator-3", "2"];
        by(&shell, 0, &more);
        let second = by(&shell, 1, &more);
        let open = shell.says(&["federation", "elections"]);
        let key = "validator-2/member.key";
        assert!(open.contains("propose the same"), "{open}");
        for line in [&more[..], &["approve", text(&second, "election")]] {
            let said =
                shell.run(&[&["federation"], line, &["--key", key, "--dry-run"]].concat()).stderr;
            assert!(String::from_utf8(said).unwrap().contains("proposes the same"), "{line:?}");
        }
        let last = by(&shell, 2, &["approve", text(&second, "election")]);
        let shown =
            json!({"validator": "validator-3", "before": {"power": 1}, "after": {"power": 2}});
        assert_eq!(last["change"], shown, "protocol {protocol}");
        let before = validators(node);
        assert_eq!(before[3].power, 2, "three members have voted for it");

        let address = format!("localhost:{}", federation.nodes[3].mesh);
        let moved = by(&shell, 3, &["propose", "add", "validator-3", "--address", &address]);
        assert_eq!(moved["change"]["after"], json!({ "address": address }));
        let approve = ["approve", text(&moved, "election")];
        by(&shell, 0, &approve);
        let key = ["--key", "validator-1/member.key"];
        let said = shell.says(&[&["federation"], &approve[..], &key].concat());
        for part in ["before", "after", &address, "The change is in force"] {
            assert!(said.contains(part), "{said}");
        }
        assert_eq!(validators(node), before);
        let new = ["federation", "propose", "add", "erin", "--address", "erin.example"];
        assert!(shell.fails(2, &[&new[..], &key].concat()).contains("--consensus-key"));
    }
}

#[test]
fn a_federation_of_one_or_two_admits_another_member() {
    run_in_simulator!();
    for (protocol, founders) in [(2, 2), (NEWEST, 1)] {
        let mut federation = found(protocol, "small", founders + 1, founders);
        federation.start_all();
        let nodes = &federation.nodes;
        let new = &federation.nodes[founders];
        let shell = Shell::at(&federation.scratch.0, nodes[0].api);
        let first = nodes[0].commits();
        let consensus = keys::read(&new.data().join("consensus.key")).unwrap().public().to_string();
        let member = member_key(new).public().to_string();
        let address = format!("127.0.0.1:{}", new.mesh);
        let keys = ["--consensus-key", &consensus, "--member-key", &member, "--address", &address];
        let add = [&["propose", "add", &new.name], &keys[..]].concat();
        if protocol == 2 {
            let line = [&["federation"], &add[..], &["--key", "validator-0/member.key"]].concat();
            let said = shell.fails(1, &line);
            assert!(said.contains("no election can change it in protocol 2: upgrade"), "{said}");
            (0..founders).for_each(|at| drop(by(&shell, at, &["upgrade"])));
            until("it is upgraded", || nodes[0].status().filter(|it| it["protocol"] == 7));
        }
        let election = by(&shell, 0, &add);
        for at in 1..founders {
            by(&shell, at, &["approve", text(&election, "election")]);
        }
        until("the new member votes", || votes(new));
        assert_eq!(validators(new).len(), founders + 1);
        federation.agrees_on(&[first, new.commits()]);
        federation.nothing_alarming();
    }
}

#[test]
fn a_file_of_founders_keeps_the_protocol_with_which_it_was_begun() {
    run_in_simulator!();
    let scratch = Scratch::new("founders-protocol");
    let shell = Shell::offline(&scratch.0);
    // Earlier programs have written these files. That of protocol 2 names none.
    for (name, field, protocol) in
        [("new", r#""protocol": 7,"#, 7), ("fourth", r#""protocol": 4,"#, 4), ("second", "", 2)]
    {
        let file = format!("{name}.federation");
        let home = format!("{name}-bob");
        let init = ["init", name, "--members", "2", "--as", "alice", "--address", "a.example"];
        shell.says(&[&["federation"], &init[..], &["--home", name]].concat());
        let written = fs::read_to_string(scratch.0.join(&file)).unwrap();
        fs::write(scratch.0.join(&file), written.replace(r#""protocol": 7,"#, field)).unwrap();
        let own = ["--as", "bob", "--address", "b.example", "--home", &home];
        let said = shell.says(&[&["federation", "join", &file], &own[..]].concat());
        assert_eq!(said.contains("cairn federation upgrade"), protocol < 7, "{said}");
        let genesis = fs::read_to_string(scratch.0.join(home).join("genesis.json")).unwrap();
        assert_eq!(Genesis::from_json(&genesis).unwrap().protocol(), protocol);
    }
}
