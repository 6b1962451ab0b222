//! Two threads that prepare the next blocks while earlier ones are added. `accounts read` gets their postings from the
//! store. `accounts lookup` computes their changes, and brings the rows that those need into the cache.

use std::{
    sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel},
    thread::Scope,
};

use cairn_ledger::{block::Header, ids::Height};
use cairn_store::{StoreError, StoreReader};

use super::{NEWEST_BLOCKS, panicked, spawn};
use crate::{
    posting::Posting,
    prefetch::prefetch,
    source::postings,
    table::{Result, Table},
    writer::PreparedBlock,
};

/// A batch ends with the block that gives it so many transactions. Small blocks share the cost of waking a thread.
const BATCH_TRANSACTIONS: usize = 1024;

/// Consecutive blocks.
pub(super) struct Batch<B> {
    pub(super) blocks: Vec<B>,
    /// Why the store cannot give the next block. No batch follows then.
    pub(super) obstacle: Option<StoreError>,
}

struct ReadBlock {
    header: Header,
    postings: Vec<(u32, Posting)>,
}

/// The threads have the priority of the one that starts them, and end when this value is dropped.
pub(super) struct ReadAhead {
    limits: Sender<Height>,
    batches: Receiver<Batch<PreparedBlock>>,
}

impl ReadAhead {
    /// Begins with the block after `height`.
    pub(super) fn start<'s>(
        scope: &'s Scope<'s, '_>,
        store: &'s dyn StoreReader,
        table: &'s Table,
        height: Height,
    ) -> Result<Self> {
        let (limits, requested) = channel();
        // Each thread holds one batch, which bounds the memory.
        let (read, unprepared) = sync_channel(0);
        let (prepared, batches) = sync_channel(0);
        spawn(scope, "accounts read", move || read_batches(store, height, &requested, &read))?;
        spawn(scope, "accounts lookup", move || {
            for batch in unprepared {
                if prepared.send(prepare(table, batch)).is_err() {
                    return;
                }
            }
        })?;
        Ok(Self { limits, batches })
    }

    /// The next blocks. The threads go on up to `limit`, a stored block that has not been returned yet.
    pub(super) fn next(&self, limit: Height) -> Result<Batch<PreparedBlock>> {
        // The reading thread has ended if it has met an obstacle, which is then in one of the next batches.
        let _ = self.limits.send(limit);
        self.batches.recv().map_err(|_| panicked())
    }
}

fn read_batches(
    store: &dyn StoreReader,
    mut height: Height,
    limits: &Receiver<Height>,
    batches: &SyncSender<Batch<ReadBlock>>,
) {
    while let Ok(mut limit) = limits.recv() {
        while height < limit {
            let batch = read_batch(store, height, limit);
            height = Height(height.0 + batch.blocks.len() as u64);
            let is_last = batch.obstacle.is_some();
            if batches.send(batch).is_err() || is_last {
                return;
            }
            limit = limits.try_iter().fold(limit, Height::max);
        }
    }
}

/// The first blocks after `height`, up to `limit`.
fn read_batch(store: &dyn StoreReader, height: Height, limit: Height) -> Batch<ReadBlock> {
    let mut blocks = Vec::new();
    let mut transactions = 0;
    for next in (height.0 + 1..=limit.0.min(height.0 + NEWEST_BLOCKS)).map(Height) {
        let read = store.block_to_follow(next).and_then(|block| {
            transactions += block.body.len();
            Ok(ReadBlock { header: block.header.clone(), postings: postings(store, &block)? })
        });
        match read {
            Ok(block) => blocks.push(block),
            Err(error) => return Batch { blocks, obstacle: Some(error) },
        }
        if transactions >= BATCH_TRANSACTIONS {
            break;
        }
    }
    Batch { blocks, obstacle: None }
}

fn prepare(table: &Table, batch: Batch<ReadBlock>) -> Batch<PreparedBlock> {
    let prepare_block = |block: ReadBlock| PreparedBlock::new(block.header, block.postings);
    let mut blocks: Vec<_> = batch.blocks.into_iter().map(prepare_block).collect();
    prefetch(table, blocks.iter_mut().flat_map(|block| &mut block.postings));
    Batch { blocks, obstacle: batch.obstacle }
}
