//! Checks the signatures of the next blocks on all cores, while the caller executes and stores earlier ones.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        mpsc::{Receiver, sync_channel},
    },
};

use cairn_ledger::{
    audit::PreparedBlock,
    cores::{Cores, SHARE},
    encoding::DecodeError,
    ids::Height,
    limits::BLOCK_BYTES_MAX,
    validator_set::ValidatorSet,
};
use rayon::prelude::*;

use super::LedgerReader;
use crate::error::LedgerFault;

/// No further block is read while the waiting ones have this size, or this number. Two full blocks fit.
const WAITING_BYTES: usize = BLOCK_BYTES_MAX * 5 / 4;
const WAITING_BLOCKS: usize = 256;

pub(super) struct ReadAhead<'a> {
    pub(super) source: &'a mut LedgerReader,
    /// The last block that was read.
    read: Height,
    /// Each block with its size.
    waiting: VecDeque<(usize, Receiver<Result<PreparedBlock, DecodeError>>)>,
    waiting_bytes: usize,
    /// How the source has ended. It counts after the waiting blocks, so that the first fault is the one reported.
    end: Option<Result<(), Box<LedgerFault>>>,
}

impl<'a> ReadAhead<'a> {
    pub(super) fn new(source: &'a mut LedgerReader) -> Self {
        Self { source, read: Height(0), waiting: VecDeque::new(), waiting_bytes: 0, end: None }
    }

    /// The block at `height`, which is the next one; `None` at the end.
    pub(super) fn next(
        &mut self,
        height: Height,
        voters: &Arc<ValidatorSet>,
    ) -> Result<Option<PreparedBlock>, Box<LedgerFault>> {
        while self.end.is_none()
            && self.waiting_bytes < WAITING_BYTES
            && self.waiting.len() < WAITING_BLOCKS
        {
            self.read = self.read.next();
            match self.source.next(self.read) {
                Ok(Some(bytes)) => self.prepare(bytes, Arc::clone(voters)),
                end => self.end = Some(end.map(drop)),
            }
        }
        let Some((bytes, result)) = self.waiting.pop_front() else {
            return self.end.take().expect("without an end, a block waits").map(|()| None);
        };
        self.waiting_bytes -= bytes;
        let prepared = result.recv().expect("each task sends its result");
        prepared
            .map(Some)
            .map_err(|error| LedgerFault::Invalid { height, source: error.into() }.into())
    }

    fn prepare(&mut self, bytes: Vec<u8>, voters: Arc<ValidatorSet>) {
        let (sender, result) = sync_channel(1);
        self.waiting_bytes += bytes.len();
        self.waiting.push_back((bytes.len(), result));
        // After an error nobody receives the result.
        rayon::spawn_fifo(move || {
            drop(sender.send(PreparedBlock::new(&GlobalPool, &bytes, &voters)))
        });
    }
}

/// In the pool of the stores, the look-ups for the current block would wait behind the signatures of all later ones.
struct GlobalPool;

impl Cores for GlobalPool {
    fn map<T: Sync, R: Send>(&self, items: &[T], work: impl Fn(usize, &[T]) -> R + Sync) -> Vec<R> {
        items
            .par_chunks(SHARE)
            .enumerate()
            .map(|(number, share)| work(number * SHARE, share))
            .collect()
    }
}
