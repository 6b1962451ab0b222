//! Disk writes of a block. They are counted, because times depend on the machine.

use std::{fs, time::Duration};

use cairn_ledger::signature::SigningKey;

use super::{
    client::{Client, asset},
    federation::{Federation, Node, until},
};

/// Sent one after the other, so that each request becomes a block.
const REQUESTS: usize = 40;
const TRANSACTIONS: usize = 50;
/// The classes of files that are synced: the ordered log, the votes, the blocks.
const CLASSES: [&str; 3] = ["raft", "journal", "blocks"];

/// The number of fdatasync calls for a class of files since the start.
fn syncs(node: &Node, class: &str) -> u64 {
    let (_, page) = node.asks(node.admin, "/metrics").unwrap();
    let name = format!("cairn_fsync_seconds_count{{class=\"{class}\"}} ");
    page.lines().find_map(|line| line.strip_prefix(&name)).unwrap().parse().unwrap()
}

/// Bytes that the process passed to the kernel, read once it is idle: log files are preallocated.
/// Bytes that reach the disk are not counted, since they depend on the page size.
fn written_bytes(node: &Node) -> u64 {
    let mut before = 0;
    until("it has written all", || {
        std::thread::sleep(Duration::from_millis(300));
        let io = fs::read_to_string(format!("/proc/{}/io", node.process())).unwrap();
        let line = io.lines().find_map(|line| line.strip_prefix("wchar: "));
        let now: u64 = line.unwrap().parse().unwrap();
        (std::mem::replace(&mut before, now) == now).then_some(now)
    })
}

#[test]
fn a_block_is_synced_three_times_and_written_twice() {
    let mut federation = Federation::found("costs", 1);
    let node = &mut federation.nodes[0];
    node.start_and_serve();
    node.commits();
    // One sync of a spare segment may stall for so long that the process looks idle.
    until("the blocks have their spare segment", || {
        node.data().join("blocks/00000001.seg").exists().then_some(())
    });
    until("the log has its spare segment", || {
        let mut files = fs::read_dir(node.data().join("raft")).unwrap().flatten();
        files.find(|file| file.path().extension() == Some("spare".as_ref()))
    });
    let count = |node: &Node| (written_bytes(node), CLASSES.map(|class| syncs(node, class)));
    let (client, key) = (Client::new(), SigningKey::from_seed([7; 32]));
    let (written, synced) = count(node);
    let mut sent = 0;
    for request in 0..REQUESTS {
        let numbers = request * TRANSACTIONS..(request + 1) * TRANSACTIONS;
        let many: Vec<_> = numbers.map(|number| asset(number, &key, 765)).collect();
        sent += many.iter().map(Vec::len).sum::<usize>();
        client.commit_many(node.api, &many).expect("all are sound");
    }
    let (written_then, synced_then) = count(node);
    let blocks = REQUESTS as u64;
    for (class, (before, then)) in CLASSES.iter().zip(synced.into_iter().zip(synced_then)) {
        let syncs = then - before;
        // If the machine stalls for a second, a block may need another round, and so another vote.
        assert!((blocks..=blocks + 4).contains(&syncs), "{syncs} of {class} for {blocks} blocks");
    }
    // Each byte is written once to the log and once to the block store; the rest is votes, indexes
    // and partial pages.
    let times = (written_then - written) as f64 / sent as f64;
    // The measured value is 2.52; the limits are a tenth around it.
    assert!((2.3..2.8).contains(&times), "each byte was written {times:.2} times");
    assert!(node.stop().success());
}
