//! Validators whose copy of the ordered log lost entries while they were stopped, under load. Each
//! has to recover without help, so that another validator may fail afterwards.

use std::{fs, path::Path};

use cairn_ledger::ids::TransactionId;
use cairn_simulator::run_in_simulator;

use super::{
    client::{Client, Load, asset_and_transfer},
    crashes::further,
    federation::{Federation, Node, until},
};

/// Changes a data directory; the second path is an earlier copy of it.
type Loss = fn(&Path, &Path);

/// The bytes at the beginning of each record of the log.
const MARKER: [u8; 4] = 0xca1e_0a27_u32.to_be_bytes();

/// The offset in a record of the position up to which its file was synced before.
const SYNCED: usize = 12;

/// Edits the newest file of the log; `change` also gets the offsets of its synced records. Records that were
/// not synced when the validator was killed were never acknowledged, so their loss needs no recovery.
fn edit(data: &Path, change: impl FnOnce(&mut [u8], &[usize])) {
    let path = newest_file(data);
    let mut bytes = fs::read(&path).unwrap();
    let mut places: Vec<_> =
        (0..bytes.len()).filter(|at| bytes[*at..].starts_with(&MARKER)).collect();
    let synced = &bytes[places.last().unwrap() + SYNCED..][..4];
    let synced = u32::from_be_bytes(synced.try_into().unwrap()) as usize;
    places.retain(|at| *at < synced);
    change(&mut bytes, &places);
    fs::write(&path, bytes).unwrap();
}

fn newest_file(data: &Path) -> std::path::PathBuf {
    let files = fs::read_dir(data.join("raft")).unwrap().map(|file| file.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|it| it == "log")).max().unwrap()
}

fn put_back(data: &Path, before: &Path) {
    fs::remove_dir_all(data.join("raft")).unwrap();
    copy_log(before, data);
}

fn copy_log(from: &Path, to: &Path) {
    fs::create_dir_all(to.join("raft")).unwrap();
    for file in fs::read_dir(from.join("raft")).unwrap() {
        let file = file.unwrap();
        // A running validator creates and removes preallocated files.
        let _ = fs::copy(file.path(), to.join("raft").join(file.file_name()));
    }
}

const LOSSES: [(&str, Loss); 8] = [
    ("the last entry cut off", |data, _| {
        edit(data, |bytes, places| bytes[*places.last().unwrap()..].fill(0));
    }),
    ("a byte changed near the end", |data, _| {
        edit(data, |bytes, places| bytes[places.last().unwrap() + 20] ^= 1);
    }),
    ("a byte changed in the middle", |data, _| {
        edit(data, |bytes, places| bytes[places[places.len() / 2] + 20] ^= 1);
    }),
    ("the newest file deleted", |data, _| fs::remove_file(newest_file(data)).unwrap()),
    ("put back", put_back),
    ("put back with its record, as when a copy ran elsewhere", |data, before| {
        put_back(data, before);
        fs::copy(before.join("raft.newest"), data.join("raft.newest")).unwrap();
    }),
    ("deleted", |data, _| fs::remove_dir_all(data.join("raft")).unwrap()),
    ("unreadable", |data, _| {
        fs::remove_dir_all(data.join("raft")).unwrap();
        fs::write(data.join("raft"), "").unwrap();
    }),
];

/// The number of times its log recovered from lost entries since its start.
fn recoveries(node: &Node) -> Option<u64> {
    let (_, page) = node.asks(node.admin, "/metrics")?;
    let value = page.lines().find_map(|line| line.strip_prefix("cairn_log_recoveries_total "))?;
    value.parse().ok()
}

/// The position of the last entry of its log; `None` while it waits for other validators.
fn end_of_log(node: &Node) -> Option<u64> {
    let status = node.status()?;
    let (_, end) = status["order"].as_str()?.split_once("last index ")?;
    end.parse().ok()
}

#[test]
fn a_validator_whose_log_lost_entries_votes_again() {
    let mut federation = Federation::start("lost-log", 4);
    let load = Load::start(&federation.ports(), 4);
    let before = federation.scratch.0.join("before");
    for (round, (what, lose)) in LOSSES.into_iter().enumerate() {
        eprintln!("{what}");
        // Some rounds use the leader of the log.
        let leader = federation.leader();
        let victim = if round % 3 == 2 { leader } else { (leader + 1) % 4 };
        let data = federation.nodes[victim].data();
        further(&load, 10);
        // The log is copied while no process writes to it.
        federation.nodes[victim].kill();
        let _ = fs::remove_dir_all(&before);
        copy_log(&data, &before);
        let _ = fs::copy(data.join("raft.newest"), before.join("raft.newest"));
        federation.nodes[victim].start_and_serve();
        // The entries that it has when it is level for the first time are synced before the second.
        for _ in 0..2 {
            further(&load, 15);
            let other = &federation.nodes[(victim + 1) % 4];
            // The load may have gathered at one validator, and then most of its batches skip the log.
            commits_through_the_log(other);
            let goal = until("the other log is complete", || end_of_log(other));
            until("its log is newer than the copy", || {
                (end_of_log(&federation.nodes[victim])? >= goal).then_some(())
            });
        }
        federation.nodes[victim].kill();
        lose(&data, &before);
        further(&load, 10);
        federation.nodes[victim].start_and_serve();
        let node = &federation.nodes[victim];
        let other = (victim + 1 + round % 3) % 4;
        let goal = until("the other log is complete", || end_of_log(&federation.nodes[other]));
        until("its log is level", || (end_of_log(node)? >= goal).then_some(()));
        // Three of four are enough if the victim participates.
        federation.nodes[other].kill();
        further(&load, 10);
        until("the loss is counted", || {
            (recoveries(&federation.nodes[victim])? == 1).then_some(())
        });
        federation.nodes[other].start_and_serve();
        further(&load, 5);
    }
    let acknowledged = load.stop();
    federation.agrees_on(&acknowledged);
    federation.nothing_alarming();
}

#[test]
fn a_federation_continues_from_its_blocks_when_all_logs_are_lost() {
    run_in_simulator!();
    for validators in [1, 4] {
        let mut federation = Federation::start(&format!("no-log-{validators}"), validators);
        let load = Load::start(&federation.ports(), 2);
        let mut acknowledged = Vec::new();
        further(&load, 30);
        acknowledged.extend(load.stop());
        let losses: [Loss; 3] = [
            |data, _| fs::remove_dir_all(data.join("raft")).unwrap(),
            |data, _| {
                fs::remove_dir_all(data.join("raft")).unwrap();
                fs::remove_file(data.join("raft.newest")).unwrap();
            },
            |data, _| edit(data, |bytes, places| bytes[places[places.len() / 2]..].fill(0)),
        ];
        for lose in losses {
            for node in &mut federation.nodes {
                node.kill();
                lose(&node.data(), Path::new(""));
            }
            federation.start_all();
            for node in &federation.nodes {
                acknowledged.push(commits_through_the_log(node));
            }
        }
        federation.agrees_on(&acknowledged);
        federation.nothing_alarming();
    }
}

/// Only the leader and one follower have the last entry. The leader is away, and the follower's log is cut.
#[test]
fn three_go_on_without_an_entry_that_only_an_absent_validator_has() {
    run_in_simulator!();
    let mut federation = Federation::start("cut-and-away", 4);
    let mut acknowledged: Vec<_> = federation.nodes.iter().map(Node::commits).collect();
    federation.agrees_on(&acknowledged);
    let leader = federation.leader();
    let [follower, third, fourth] = [1, 2, 3].map(|step| (leader + step) % 4);
    let before = federation.scratch.0.join("before");
    copy_log(&federation.nodes[follower].data(), &before);
    let end = until("its log is complete", || end_of_log(&federation.nodes[follower]));
    federation.nodes[third].kill();
    federation.nodes[fourth].kill();
    let [create, _] = asset_and_transfer(0);
    let port = federation.nodes[leader].api;
    let client = std::thread::spawn(move || Client::new().commit(port, &create));
    until("the follower has the entry", || {
        end_of_log(&federation.nodes[follower]).filter(|it| *it > end)
    });
    federation.nodes[follower].stop();
    federation.nodes[leader].kill();
    put_back(&federation.nodes[follower].data(), &before);
    [follower, third, fourth].iter().for_each(|at| federation.nodes[*at].start());
    acknowledged.push(federation.nodes[follower].commits());
    until("it gives up the entry", || {
        federation.nodes[follower].logged().contains("goes on without them").then_some(())
    });
    acknowledged.push(commits_through_the_log(&federation.nodes[follower]));
    federation.nodes[leader].start_and_serve();
    acknowledged.push(federation.nodes[leader].commits());
    federation.agrees_on(&acknowledged);
    client.join().unwrap();
}

#[test]
fn a_lost_log_costs_nothing() {
    run_in_simulator!();
    let mut federation = Federation::found("independent-log", 4);
    federation.start_all();
    let mut acknowledged = vec![commits_through_the_log(&federation.nodes[0])];
    federation.nodes.iter_mut().for_each(Node::kill);
    // The first validator keeps its log, and the second the record of it.
    for (at, node) in federation.nodes.iter().enumerate().skip(1) {
        fs::remove_dir_all(node.data().join("raft")).unwrap();
        if at > 1 {
            fs::remove_file(node.data().join("raft.newest")).unwrap();
        }
    }
    federation.nodes[0].start_and_serve();
    federation.start_all();
    acknowledged.extend(federation.nodes.iter().map(commits_through_the_log));
    let counted: Vec<_> = federation.nodes[2..].iter().map(recoveries).collect();
    assert_eq!(counted, [Some(0); 2], "a log without a record is new, not damaged");
    federation.agrees_on(&acknowledged);
    federation.nothing_alarming();
}

/// Commits until a validator's copy of the log has grown.
fn commits_through_the_log(node: &Node) -> TransactionId {
    let before = until("its log is complete", || end_of_log(node));
    until("its log grows", || {
        node.tries_to_commit().filter(|_| end_of_log(node) > Some(before + 1))
    })
}
