//! Writes the log while this validator holds the lease: one slot at a time, each under a key that
//! has no value yet.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_tikv::{Inserted, Write};
use parking_lot::Mutex;
use tokio::{sync::watch, task::JoinSet, time::Instant};

use super::{
    Inner,
    append_queue::Append,
    follow::AcquiredLease,
    lease::{self, Lease},
    read::damaged,
    retention,
    slot::Slot,
};
use crate::forward::{APPEND_WITHIN, Forwarded};
use cairn_base::clock;

/// The interval between attempts to insert the same slot.
const PAUSE: Duration = Duration::from_millis(50);

/// The time between acquiring and losing the lease.
struct Term {
    inner: Arc<Inner>,
    number: u64,
    /// The time before the last successful renewal.
    renewed: Mutex<Instant>,
    began: watch::Sender<u64>,
    over: watch::Sender<bool>,
}

impl Term {
    /// Whether no other validator can have acquired the lease.
    fn holds(&self) -> bool {
        !*self.over.borrow() && self.renewed.lock().elapsed() < self.inner.tuning.lease
    }

    /// Ends the term. Batches in the queue are reported as not appended.
    fn end(&self, why: &str) {
        if !self.over.send_replace(true) {
            tracing::info!(target: "cairn_node::order::tikv::write", epoch = self.number, why, "writes the log no more");
        }
        self.inner.append_queue.close();
    }
}

/// Writes until the lease is lost or the validator stops.
pub(super) async fn lead(inner: &Arc<Inner>, (lease, since): AcquiredLease) {
    let term = Arc::new(Term {
        inner: Arc::clone(inner),
        number: lease.term,
        renewed: Mutex::new(since),
        began: watch::Sender::new(0),
        over: watch::Sender::new(false),
    });
    tracing::info!(target: "cairn_node::order::tikv::write", epoch = lease.term, "writes the log");
    inner.set_writer(lease.holder, lease.term, true);
    // The task is aborted when this function returns.
    let mut keeping = JoinSet::new();
    keeping.spawn(renew_lease(Arc::clone(&term), lease));
    write(&term).await;
    term.end("stopped or deposed");
    inner.set_writer(None, term.number, false);
    // A released lease is free immediately.
    if *inner.stopping.borrow() {
        while keeping.join_next().await.is_some() {}
    }
}

/// Renews the lease until it is lost or released.
async fn renew_lease(term: Arc<Term>, mut lease: Lease) {
    let Inner { keys, tuning, .. } = &*term.inner;
    let mut over = term.over.subscribe();
    let mut began = term.began.subscribe();
    let mut there = lease.encode();
    loop {
        let done = tokio::select! {
            biased;
            _ = over.wait_for(|over| *over) => true,
            // The record contains the first position.
            _ = began.changed() => false,
            () = tokio::time::sleep(tuning.renew) => false,
        };
        lease.renewals += 1;
        lease.began = *term.began.borrow();
        let unfit = term.inner.unfit_because();
        if done || unfit.is_some() {
            lease.holder = None;
        }
        let renewing = Instant::now();
        let value = lease.encode();
        let asked = keys.replace(lease::KEY.to_vec(), Some(there.clone()), value.clone());
        if done {
            // The result is ignored: without a release the lease expires.
            let _ = asked.await;
            return;
        }
        let until = *term.renewed.lock() + tuning.lease;
        if let Some(why) = unfit {
            // The end of the term aborts this task, so the release comes first.
            drop(tokio::time::timeout_at(until, asked).await);
            return term.end(why);
        }
        // After a timeout, the next attempt finds out whether the lease was renewed.
        if let Ok(Ok(answer)) =
            tokio::time::timeout_at(until, asked).await.map(|it| term.inner.record_result(it))
        {
            match answer {
                Ok(()) => {
                    (there, *term.renewed.lock()) = (value, renewing);
                    *term.inner.renewal.lock() = Some(renewing);
                }
                Err(Some(other)) if is_of(&other, &lease) => there = other,
                Err(_) => return term.end("another took the lease"),
            }
        }
        if !term.holds() {
            return term.end("the lease could not be renewed");
        }
        term.inner.broadcast_hint(term.number);
    }
}

/// Whether a record belongs to this term, from a renewal whose response was lost.
fn is_of(record: &[u8], lease: &Lease) -> bool {
    Lease::decode(record).is_ok_and(|other| other.process == lease.process)
}

async fn write(term: &Term) {
    let inner = &*term.inner;
    let mut over = term.over.subscribe();
    let mut stopping = inner.stopping.subscribe();
    let WriteOutcome::At(first) = write_slot(term, Vec::new()).await else { return };
    term.began.send_replace(first);
    inner.broadcast_hint(term.number);
    inner.append_queue.open();
    loop {
        let group = tokio::select! {
            biased;
            _ = over.wait_for(|over| *over) => return,
            _ = stopping.wait_for(|stopping| *stopping) => return,
            group = inner.append_queue.next() => group,
        };
        if !write_batches(term, group).await {
            return;
        }
    }
}

/// Writes batches and reports the outcome to the callers. Returns false if this validator must stop
/// writing.
async fn write_batches(term: &Term, group: Vec<Append>) -> bool {
    let batches = group.iter().map(|append| append.batch.clone()).collect();
    let placed = write_slot(term, batches).await;
    for (index, append) in (0..).zip(group) {
        let answer = match placed {
            WriteOutcome::At(first) => Forwarded::In(first + index),
            WriteOutcome::NotWritten => Forwarded::NotLeader(None),
            WriteOutcome::Unknown => Forwarded::Unknown,
        };
        // A caller that gave up has assumed an unknown outcome.
        let _ = append.answer.send(answer);
    }
    matches!(placed, WriteOutcome::At(_))
}

/// The outcome of writing a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteOutcome {
    At(u64),
    /// It was not written, and this validator must stop writing.
    NotWritten,
    Unknown,
}

/// Writes batches to the next free slot.
async fn write_slot(term: &Term, batches: Vec<Bytes>) -> WriteOutcome {
    let inner = &*term.inner;
    if inner.view.released() >= inner.view.next() {
        // Blocks go beyond the log. What is written at their positions would be skipped: the next writer continues after them.
        return WriteOutcome::NotWritten;
    }
    loop {
        let slot = Slot {
            term: term.number,
            entry: clock::random(),
            first: inner.view.next(),
            writer: inner.me(),
            batches: batches.clone(),
        };
        let there = match insert_slot(term, &slot).await {
            InsertOutcome::Inserted(value) => {
                let first = slot.first;
                if !inner.view.take(slot) {
                    return WriteOutcome::Unknown;
                }
                inner.broadcast_slot(first, &value);
                return WriteOutcome::At(first);
            }
            InsertOutcome::Taken(there) => there,
            InsertOutcome::NotAttempted => return WriteOutcome::NotWritten,
            InsertOutcome::Unknown => return WriteOutcome::Unknown,
        };
        match Slot::decode(inner.chain(), slot.first, there) {
            Ok(other) => {
                let newer = other.term >= term.number;
                inner.view.take(other);
                if newer {
                    return WriteOutcome::NotWritten;
                }
                // The last slot of an earlier writer. This one follows it.
            }
            Err(error) => {
                inner.alarm(damaged(slot.first, &error));
                return WriteOutcome::NotWritten;
            }
        }
    }
}

/// The outcome of an insert.
enum InsertOutcome {
    /// The key has this value.
    Inserted(Vec<u8>),
    Taken(Vec<u8>),
    NotAttempted,
    Unknown,
}

/// Inserts a slot, and retries until its outcome is known.
async fn insert_slot(term: &Term, slot: &Slot) -> InsertOutcome {
    let inner = &*term.inner;
    // Measured before the lease is checked, so that the check below covers any pause of the
    // process.
    let begun = Instant::now();
    if !term.holds() {
        return InsertOutcome::NotAttempted;
    }
    let key = slot.key();
    let value = slot.encode(inner.chain());
    loop {
        match inner.record_result(inner.keys.insert(key.clone(), value.clone()).await) {
            Ok(Inserted::Written) => break,
            Ok(Inserted::Taken(there)) => return InsertOutcome::Taken(there),
            // No caller waits any more, and the next writer will find out.
            Err(_) if !term.holds() && begun.elapsed() >= APPEND_WITHIN => {
                return InsertOutcome::Unknown;
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
    if begun.elapsed() < inner.tuning.trusted_insert {
        return InsertOutcome::Inserted(value);
    }
    // After a long time, another slot may have been written at this key and deleted again.
    match inner.record_result(retention::floor(&*inner.keys).await) {
        Ok(floor) if floor < slot.first => InsertOutcome::Inserted(value),
        Ok(_) => {
            // The slot is below the deleted positions. It is removed, because it would look like a
            // part of the log.
            let _ = inner.record_result(inner.keys.write(vec![Write::Delete(key)]).await);
            InsertOutcome::Unknown
        }
        Err(_) => InsertOutcome::Unknown,
    }
}
