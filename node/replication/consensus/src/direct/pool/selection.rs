//! When a batch of the pool is due, and which of the due batches a proposer puts into its block.
//!
//! A batch is *ready* when its transactions are checked and it may go into the next block. It is *due* when it has also
//! waited long enough: for the log to order it, and for the previous batch of its origin.

use std::time::Duration;

use cairn_ledger::{execution::Candidate, ids::Peer, limits::BLOCK_BYTES_MAX, planted};

use super::{Arrival, Entry, Pool, Queue};
use crate::direct::{
    BatchId,
    overrun::{self, Selected},
    quotas,
};

/// How long a batch waits for the one before it, which may have the inputs of its transactions.
const GAP_WAIT: Duration = Duration::from_millis(100);

/// The number of an origin's batches that a validator names in a [`Note::Holds`](crate::direct::Note::Holds).
const NAMED_PER_ORIGIN_MAX: usize = 8;

/// The batches for a block.
#[derive(Debug, Default)]
pub struct Selection {
    /// In the order of the block.
    pub batches: Vec<BatchId>,
    /// The checked transactions of these batches, in the same order.
    pub candidates: Vec<Candidate>,
    /// How many of the batches the log has ordered.
    pub ordered: u64,
    /// Whether it follows a selection that took too many steps.
    is_reduced: bool,
}

impl Selection {
    fn from_entries<'e>(entries: impl Iterator<Item = &'e Entry>) -> Self {
        let mut selection = Self::default();
        for entry in entries {
            selection.batches.push(entry.batch.id());
            selection.candidates.extend(entry.candidates.iter().flatten().cloned());
            selection.ordered += u64::from(entry.log_position.is_some());
        }
        selection
    }
}

/// Batches come into a block by their position in the log, and those without one by their arrival. The lowest value
/// comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    log_position: u64,
    arrived: Duration,
}

impl Priority {
    const LAST: Self = Self { log_position: u64::MAX, arrived: Duration::MAX };

    fn from_entry(entry: &Entry) -> Self {
        Self { log_position: entry.log_position.unwrap_or(u64::MAX), arrived: entry.arrived }
    }
}

impl Pool {
    /// The first batches of an origin that could go into the next block. They end before the first unchecked one,
    /// because the batches of an origin keep their order.
    fn ready<'q>(&self, queue: &'q Queue) -> impl Iterator<Item = &'q Entry> + use<'q> {
        let tip = self.tip;
        let is_current =
            move |entry: &&Entry| !entry.is_for_vote_only && entry.batch.origin().height <= tip;
        queue.entries.values().filter(is_current).take_while(|entry| entry.candidates.is_some())
    }

    /// When a batch has waited long enough. While the batch before it is missing, only [`GAP_WAIT`] counts, and the
    /// wait for the log does not.
    fn due_at(&self, queue: &Queue, entry: &Entry) -> Duration {
        if planted!(WaitForLog) && entry.log_position.is_none() {
            return entry.arrived + Duration::from_secs(3600);
        }
        if entry.batch.origin().previous.is_some_and(|previous| !self.knows(&previous)) {
            entry.arrived + GAP_WAIT
        } else if !queue.is_log_late
            && !entry.batch.origin().is_alone()
            && entry.log_position.is_none()
        {
            entry.arrived + self.log_wait
        } else {
            entry.arrived
        }
    }

    /// The batches of an origin that a proposer takes now. They keep their order, so those before a due one are due
    /// too.
    fn due<'q>(&self, queue: &'q Queue, now: Duration) -> Vec<&'q Entry> {
        let mut ready: Vec<_> = self.ready(queue).collect();
        let last_due = ready.iter().rposition(|entry| self.due_at(queue, entry) <= now);
        ready.truncate(last_due.map_or(0, |index| index + 1));
        ready
    }

    /// When the first batch is due, or was. `None` if none is ready.
    pub(crate) fn first_due(&self) -> Option<Duration> {
        let first = |queue| self.ready(queue).map(|entry| self.due_at(queue, entry)).min();
        self.queues.iter().filter_map(first).min()
    }

    pub(crate) fn due_transactions(&self, now: Duration) -> usize {
        let due = self.queues.iter().flat_map(|queue| self.due(queue, now));
        due.map(|entry| entry.batch.transactions().len()).sum()
    }

    /// The first batches of each origin that are ready and had arrived by a time, each with its origin.
    pub(crate) fn oldest_ready(&self, arrived_by: Duration) -> Vec<(Peer, BatchId)> {
        let first =
            self.queues.iter().flat_map(|queue| self.ready(queue).take(NAMED_PER_ORIGIN_MAX));
        let old = first.filter(|entry| entry.arrived <= arrived_by);
        old.map(|entry| (entry.batch.origin().validator, entry.batch.id())).collect()
    }

    /// The batches for the next block: each origin's quota, first in the order of the log and then in
    /// that of arrival. The batches of one origin keep their order.
    pub(crate) fn select(&self, now: Duration) -> Selection {
        let due: Vec<_> = self.queues.iter().map(|queue| self.due(queue, now)).collect();
        let counts =
            if planted!(NoQuotas) { divide_by_arrival(&due) } else { self.divide_by_quota(&due) };
        let mut chosen = Vec::new();
        for (entries, count) in due.iter().zip(counts) {
            // A batch inherits the priority of the later batches of its origin, so that it stays before them.
            let mut priority = Priority::LAST;
            for (index, entry) in entries[..count].iter().enumerate().rev() {
                priority = priority.min(Priority::from_entry(entry));
                chosen.push((priority, index, *entry));
            }
        }
        chosen.sort_by_key(|(priority, index, _)| (*priority, *index));
        Selection::from_entries(chosen.into_iter().map(|(_, _, entry)| entry))
    }

    /// How many of each origin's due batches go into the block. Another origin comes first at each height.
    fn divide_by_quota(&self, due: &[Vec<&Entry>]) -> Vec<usize> {
        let loads: Vec<Vec<usize>> = due
            .iter()
            .map(|entries| entries.iter().map(|entry| entry.batch.load()).collect())
            .collect();
        let first = usize::try_from(self.tip.0 % due.len() as u64).unwrap_or(0);
        quotas::divide(&loads, first)
    }

    /// Chooses again after the transactions of `failed` have taken these steps, which are too many. Also returns the
    /// batch that has left the pool as oversized, if there is one.
    pub(crate) fn reduce(
        &mut self,
        failed: &Selection,
        steps: &[usize],
        now: Duration,
    ) -> (Selection, Option<Selected>) {
        let selected = |id: &BatchId| {
            let batch = &self.entry(id).expect("it was selected just now").batch;
            let transactions = batch.transactions().len();
            Selected { id: *id, origin: batch.origin().validator, transactions }
        };
        let batches: Vec<_> = failed.batches.iter().map(selected).collect();
        // The second attempt changes the order. The third keeps it and only cuts it, so that attempt is sure to fit.
        let keeps_order = failed.is_reduced || planted!(ExpensiveFirst);
        let first_origin = if keeps_order { None } else { Some(self.me) };
        let reduced = overrun::reduce(&batches, steps, first_origin);
        if let Some(Selected { id, origin, .. }) = reduced.oversized {
            self.remove(&id);
            // The batch is remembered, so that it is not asked for when a peer says that it holds it.
            self.ended.add(id, Arrival { origin, time: now });
        }
        let entries = reduced.batches.iter().filter_map(|batch| self.entry(&batch.id));
        (Selection { is_reduced: true, ..Selection::from_entries(entries) }, reduced.oversized)
    }
}

/// The planted bug `NoQuotas`: the batches that have arrived first fill the block.
fn divide_by_arrival(due: &[Vec<&Entry>]) -> Vec<usize> {
    let mut entries: Vec<_> = due.iter().flatten().collect();
    entries.sort_by_key(|entry| entry.arrived);
    let mut counts = vec![0; due.len()];
    let mut load = 0;
    for origin in entries.iter().map(|entry| usize::from(entry.batch.origin().validator)) {
        load += due[origin][counts[origin]].batch.load();
        if load > BLOCK_BYTES_MAX {
            break;
        }
        counts[origin] += 1;
    }
    counts
}
