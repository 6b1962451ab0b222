//! The path of transactions in protocols 1 and 2: the ordered log carries the transactions themselves, and a block
//! contains a *slice* of the log. Later protocols use [`cairn_consensus::direct`], and nothing of this module.
//!
//! The task `reader` reads the log, and checks its entries with [`check_entries`]. The chain keeps them in a
//! `LogPath`, which gives the executor the transactions of each block.

pub(crate) mod reader;
#[cfg(test)]
mod tests;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cairn_consensus::{ValidatorIndex, machine::Verdict};
use cairn_ledger::{
    block::{Block, Header},
    execution::{Candidate, candidates},
    ids::{BlockId, Position},
    limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX},
    transaction::Admitted,
    vote::Certificate,
};
use cairn_order::Ordered;
use cairn_store::StoreError;

use crate::executor::{BlockOrigin, CommitError, Executor, StoredBlock};

/// How long the log may take to provide the body of a proposal before the body is requested from a peer.
/// The entries and the proposal are sent at the same time.
pub(crate) const BODY_WAIT: Duration = Duration::from_millis(150);

/// An entry of the log whose transactions were checked independently of the state. The result is
/// the same on every validator. Only [`check_entries`] creates one with transactions.
#[derive(Clone, Debug)]
pub struct CheckedEntry {
    position: Position,
    candidates: Vec<Candidate>,
    /// The total size of the transactions.
    bytes: usize,
}

impl CheckedEntry {
    /// An entry without transactions, which only moves [`LogPath::end`] up to `position`. A header may name a position
    /// at which the log has no batch, and its slice is executed only once the end has reached that position.
    fn empty(position: Position) -> Self {
        Self { position, candidates: Vec::new(), bytes: 0 }
    }
}

/// Parses the transactions of some entries strictly, and verifies all their signatures together. `find_admitted`
/// returns a transaction that was checked before, by its exact bytes.
pub fn check_entries(
    entries: &[Ordered],
    find_admitted: impl Fn(&[u8]) -> Option<Arc<Admitted>>,
) -> Vec<CheckedEntry> {
    let batches: Vec<_> = entries.iter().map(|entry| entry.batch.transactions.as_slice()).collect();
    let mut candidates = candidates(&batches.concat(), find_admitted).into_iter();
    let mut checked = Vec::with_capacity(entries.len());
    for entry in entries {
        checked.push(CheckedEntry {
            position: entry.position,
            candidates: candidates.by_ref().take(entry.batch.transactions.len()).collect(),
            bytes: entry_bytes(entry),
        });
    }
    checked
}

fn entry_bytes(entry: &Ordered) -> usize {
    entry.batch.transactions.iter().map(|transaction| transaction.len()).sum()
}

/// The entries of the log that are in no block yet. Every block is stored through this type, which then drops the
/// block's entries.
#[derive(Debug, Default)]
pub(crate) struct LogPath {
    entries: VecDeque<CheckedEntry>,
}

impl LogPath {
    /// Adds the next entries of the log. Entries that are already here or in a block are ignored.
    pub(crate) fn extend(&mut self, executor: &Executor, entries: Vec<CheckedEntry>) {
        for entry in entries {
            if entry.position > self.end(executor) {
                self.entries.push_back(entry);
            }
        }
    }

    /// The last position that is here or in a block.
    pub(crate) fn end(&self, executor: &Executor) -> Position {
        match self.entries.back() {
            Some(last) => last.position,
            None => executor.tip().order,
        }
    }

    pub(crate) fn has_work(&self) -> bool {
        self.entries.iter().any(|entry| !entry.candidates.is_empty())
    }

    pub(crate) fn waiting_transactions(&self) -> usize {
        self.entries.iter().map(|entry| entry.candidates.len()).sum()
    }

    pub(crate) fn waiting_bytes(&self) -> usize {
        self.entries.iter().map(|entry| entry.bytes).sum()
    }

    /// Builds a block of as many whole entries as fit. `None` without transactions.
    pub(crate) fn build_block(
        &self,
        executor: &mut Executor,
        proposer: ValidatorIndex,
        now_ms: u64,
    ) -> Result<Option<Header>, StoreError> {
        if !self.has_work() {
            return Ok(None);
        }
        let mut candidates = Vec::new();
        let mut bytes = 0;
        let mut order_to = None;
        for entry in &self.entries {
            let count = candidates.len() + entry.candidates.len();
            bytes += entry.bytes;
            if count > BLOCK_TRANSACTIONS_MAX || bytes > BLOCK_BYTES_MAX {
                break;
            }
            candidates.extend_from_slice(&entry.candidates);
            order_to = Some(entry.position);
        }
        let order_to = order_to.expect("limits let at least one entry fit in a block");
        let tip = executor.tip();
        let executed = executor.execute(candidates.into(), BlockOrigin::Own { now_ms })?;
        Ok(Some(executor.build_header(executed, &tip, order_to, proposer, now_ms)))
    }

    /// Does [`Executor::examine`] with the header's slice of the log in place of batches. A slice that does not give
    /// the header proves nothing, because the log may be wrong. The verdict is then [`Verdict::Missing`], unless the
    /// journal or a peer has given a body.
    pub(crate) fn examine(
        &self,
        executor: &mut Executor,
        header: &Header,
        now_ms: u64,
    ) -> Result<Verdict, StoreError> {
        if let Err(verdict) = executor.check_header(header, now_ms, self.end(executor)) {
            return Ok(verdict);
        }
        self.validate(executor, header.id(), header)
    }

    /// Does [`Executor::commit`] with the header's slice of the log in place of batches, and drops that slice.
    pub(crate) fn commit(
        &mut self,
        executor: &mut Executor,
        header: &Header,
        certificate: Certificate,
    ) -> Result<StoredBlock, CommitError> {
        let id = header.id();
        // The verdict is not needed: `store_valid` fails unless the block is among the valid ones now.
        self.validate(executor, id, header)?;
        let stored = executor.store_valid(id, header, certificate)?;
        self.drop_decided(stored.tip.order);
        Ok(stored)
    }

    /// Does [`Executor::commit_run`], and drops the entries of the stored blocks.
    pub(crate) fn commit_run<'a>(
        &mut self,
        executor: &mut Executor,
        first: &Block,
        following: impl Iterator<Item = &'a Block>,
    ) -> Result<Vec<StoredBlock>, CommitError> {
        let run = executor.commit_run(first, following, |_| None)?;
        if let Some(last) = run.last() {
            self.drop_decided(last.tip.order);
        }
        Ok(run)
    }

    fn drop_decided(&mut self, up_to: Position) {
        while self.entries.front().is_some_and(|entry| entry.position <= up_to) {
            self.entries.pop_front();
        }
    }

    /// Looks for transactions that give the header: in an earlier execution, then in the slice of the log, and last in
    /// a body from the journal or a peer. The executor keeps a block that is valid.
    fn validate(
        &self,
        executor: &mut Executor,
        id: BlockId,
        header: &Header,
    ) -> Result<Verdict, StoreError> {
        if executor.refresh_valid(&id) {
            return Ok(Verdict::Valid);
        }
        if self.end(executor) >= header.order_to {
            let slice = self.entries.iter().take_while(|entry| entry.position <= header.order_to);
            let candidates = slice.flat_map(|entry| entry.candidates.iter().cloned()).collect();
            if executor.validate_candidates(id, header, candidates)? == Verdict::Valid {
                return Ok(Verdict::Valid);
            }
        }
        executor.validate_body(id, header)
    }
}
