//! Commits blocks: makes them durable, and only then shows them to readers.
//!
//! A block is appended to the [tail](super::tail), and the [`Mover`] brings it to TiKV later. The commit waits for TiKV
//! only if the tail must not or cannot have the block:
//!
//! * Its certificate has one signature, so no peer is known to have it.
//! * It is [committed in clear](is_committed_in_clear), so no erasure could destroy it in the tail.
//! * The volume is short of room.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::block::{Block, Tip};
use parking_lot::Mutex;

use super::{
    keyring::is_committed_in_clear, mover::Mover, remote_blocks::RemoteBlocks,
    stored_tip::StoredTip, tail::TailBlock,
};
use crate::{StoreError, index::Indexer, next_block::NextBlock, pool};

/// The tail leaves this much of the volume to the journal and the indexes.
const TAIL_RESERVE_BYTES: u64 = 2 * RESERVE_BYTES;

/// The only part of an open store that moves the tip that reads see.
pub(super) struct Committer {
    /// Locked for a whole commit. [`super`] gives the order of the locks.
    pub(super) commits: Mutex<()>,
    pub(super) mover: Arc<Mover>,
    pub(super) blocks: Arc<RemoteBlocks>,
    pub(super) index: Arc<Indexer>,
    /// The data directory.
    pub(super) directory: PathBuf,
    /// Every commit waits for TiKV. The simulation sets it, whose runs must not depend on the timing of a thread.
    pub(super) always_waits: bool,
    /// Whether the last block was of a kind that the tail must not have.
    pub(super) needs_tikv: AtomicBool,
}

/// Whether the tail must not have a block.
pub(super) fn needs_tikv(block: &Block) -> bool {
    block.certificate.signatures.len() < 2 || is_committed_in_clear(&block.header)
}

impl Committer {
    /// Whether the next commit will probably wait for TiKV.
    pub(super) fn waits_for_tikv(&self) -> bool {
        self.always_waits
            || self.needs_tikv.load(Relaxed)
            || check_room(&self.directory, TAIL_RESERVE_BYTES).is_err()
    }

    pub(super) fn commit(&self, blocks: &[NextBlock<'_>]) -> Result<(), StoreError> {
        if blocks.is_empty() {
            return Ok(());
        }
        let _commits = self.commits.lock();
        self.index.assert_next(blocks);
        self.index.wait_for_capacity()?;
        // The rows for the index are encoded during the write. The number of transactions tells the pool whether a
        // second thread is worthwhile.
        let transactions: usize = blocks.iter().map(|next| next.block.body.len()).sum();
        let encode = || Vec::from_iter(blocks.iter().map(NextBlock::encode_rows));
        let (rows, written) = pool::join(transactions, encode, || self.write_blocks(blocks));
        written?;
        for (NextBlock { block, changes }, rows) in blocks.iter().zip(rows) {
            self.blocks.cache(block);
            self.index.commit(&block.header, rows, &changes.state);
        }
        Ok(())
    }

    fn write_blocks(&self, blocks: &[NextBlock<'_>]) -> Result<(), StoreError> {
        let encode = |NextBlock { block, changes }: &NextBlock<'_>| {
            let tip = Tip::after(&block.header, changes.state.root());
            let stored =
                StoredTip { tip, state: changes.state.clone(), writer: self.mover.process };
            Ok(TailBlock {
                parent: block.header.parent,
                stored,
                rows: self.blocks.encode_pairs(block)?,
            })
        };
        let encoded = blocks.iter().map(encode).collect::<Result<Vec<_>, StoreError>>()?;
        self.needs_tikv.store(blocks.iter().any(|next| needs_tikv(next.block)), Relaxed);
        if self.waits_for_tikv() {
            self.mover.write_through(encoded)
        } else {
            self.mover.append(&encoded)
        }
    }
}
