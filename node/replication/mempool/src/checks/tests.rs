use std::sync::mpsc;

use cairn_ledger::{
    execution::{Candidate, candidates},
    json::Strictness,
    refusal::Refusal,
    transaction::parse,
};
use cairn_store::testing::{create, key};

use super::*;

/// A source with this number of small transactions.
#[derive(Default)]
struct Backlog(Mutex<usize>);

impl WorkSource for Backlog {
    fn load(&self) -> usize {
        *self.0.lock() * 1024
    }

    fn take(&self, room: usize) -> Vec<Work> {
        let mut waiting = self.0.lock();
        let count = room.div_ceil(1024).min(*waiting);
        *waiting -= count;
        if count == 0 {
            return Vec::new();
        }
        let texts = vec![Arc::from(&b"0"[..]); count];
        vec![Work { texts, is_suspect: false, finish: Box::new(|_, _| {}) }]
    }
}

/// A scheduler, its clients and its peers.
fn with_cores(cores: usize) -> (Scheduler, Arc<Backlog>, Arc<Backlog>) {
    let mut scheduler = Scheduler::new(cores);
    let clients = Arc::<Backlog>::default();
    let peers = Arc::<Backlog>::default();
    scheduler.register(Lane::Clients, &clients);
    scheduler.register(Lane::Peers, &peers);
    (scheduler, clients, peers)
}

fn sizes(check: Option<Check>) -> Vec<usize> {
    check.iter().flat_map(|check| &check.works).map(|work| work.texts.len()).collect()
}

#[test]
fn queued_work_of_clients_and_peers_is_checked_in_full_batches() {
    let (mut scheduler, clients, peers) = with_cores(2);
    scheduler.running = [1, 1];
    (*clients.0.lock(), *peers.0.lock()) = (1024 + 300, 724 + 1024);
    assert!(scheduler.begin().is_none(), "both cores are busy");
    assert_eq!(sizes(scheduler.begin_after(Lane::Clients)), [1024]);
    assert_eq!(sizes(scheduler.begin_after(Lane::Clients)), [724, 300]);
    assert_eq!(sizes(scheduler.begin_after(Lane::Peers)), [1024]);
    assert!(scheduler.begin_after(Lane::Peers).is_none(), "three checks took all");
}

#[test]
fn a_request_begins_at_once_and_alone_while_a_core_is_free() {
    let (mut scheduler, clients, peers) = with_cores(4);
    scheduler.running = [1, 1];
    (*clients.0.lock(), *peers.0.lock()) = (1, 200);
    assert_eq!(sizes(scheduler.begin()), [1]);
    assert!(scheduler.begin().is_none(), "few batches wait for the running check");
    *peers.0.lock() = 256;
    assert_eq!(sizes(scheduler.begin()), [256]);
}

#[test]
fn neither_clients_nor_peers_starve_the_others() {
    for (flooding, other) in [(Lane::Clients, Lane::Peers), (Lane::Peers, Lane::Clients)] {
        let (mut scheduler, clients, peers) = with_cores(2);
        let backlogs = [clients, peers];
        *backlogs[flooding as usize].0.lock() = 100_000;
        assert_eq!(std::iter::from_fn(|| scheduler.begin()).count(), 2);
        *backlogs[other as usize].0.lock() = 1;
        assert_eq!(sizes(scheduler.begin()), [1]);
    }
}

/// A transaction that was changed after signing, and has the right id.
fn forged() -> Arc<[u8]> {
    let signed = create(&key(1), "earlier", &[(&[key(1).public()], 1)]);
    let text = std::str::from_utf8(&signed.bytes).unwrap().replace("earlier", "later");
    let parsed = parse(text.as_bytes().into(), Strictness::Strict);
    let Err(Refusal::IdMismatch { computed, .. }) = parsed else { panic!("the id has changed") };
    text.replace(&signed.id.to_string(), &computed.to_string()).into_bytes().into()
}

#[test]
fn suspects_are_verified_apart_and_all_verdicts_are_those_of_a_block() {
    let valid = |note: &str| create(&key(1), note, &[(&[key(1).public()], 1)]).bytes;
    let forged = forged();
    let malformed = Arc::<[u8]>::from(&b"malformed"[..]);
    let bodies = [
        (true, vec![Arc::clone(&forged), valid("a")]),
        (false, vec![valid("b"), malformed, forged]),
        (false, vec![valid("c")]),
    ];
    let (sender, finished) = mpsc::channel();
    let works = bodies.iter().enumerate().map(|(at, (is_suspect, texts))| {
        let sender = sender.clone();
        let finish: Finish = Box::new(move |verdicts, _| sender.send((at, verdicts)).unwrap());
        Work { texts: texts.clone(), is_suspect: *is_suspect, finish }
    });
    assert_eq!(work::check(works.collect()), 2);
    for expected in [1, 2, 0] {
        let (at, verdicts) = finished.try_recv().unwrap();
        assert_eq!(at, expected);
        assert_eq!(verdicts.iter().any(|it| matches!(it, Verdict::Unsigned(_))), at < 2);
        let checked: Vec<_> = verdicts.into_iter().map(Candidate::from).collect();
        assert_eq!(format!("{checked:?}"), format!("{:?}", candidates(&bodies[at].1, |_| None)));
    }
}

#[test]
fn a_full_batch_of_a_peer_is_finished_before_the_request_behind_it() {
    let valid = create(&key(1), "a", &[(&[key(1).public()], 1)]).bytes;
    let (sender, finished) = mpsc::channel();
    let works = [BATCH_TRANSACTIONS_MAX, 1].map(|count| {
        let sender = sender.clone();
        let finish: Finish = Box::new(move |verdicts, _| sender.send(verdicts.len()).unwrap());
        Work { texts: vec![Arc::clone(&valid); count], is_suspect: false, finish }
    });
    assert_eq!(work::check(works.into()), 2);
    assert_eq!(finished.try_iter().collect::<Vec<_>>(), [BATCH_TRANSACTIONS_MAX, 1]);
}
