//! Stores decided blocks and the state after them. One block is one atomic write.
//!
//! [`embedded`] stores blocks in files on the validator's volume, and [`tikv`] in TiKV, for ledgers that outgrow one
//! machine. Both keep the state in one `index` on the volume. [`memory`] is
//! for tests and simulation. [`retrying`] wraps a store and waits while its backend does not answer.
//! Each is a [`Store`]; code that only reads takes a [`StoreReader`]. [`change`] moves a running node from one
//! store to the other.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Tip},
    genesis::Genesis,
    ids::PublicKey,
    rules::OutputRow,
};

mod backup_blocks;
mod block_tree;
mod certified;
pub mod change;
mod chunk;
mod copied;
mod declarations;
pub mod embedded;
mod erased;
pub mod erasure_table;
mod error;
mod files;
mod findings;
mod forwarding;
mod index;
mod lookup;
pub mod memory;
mod packed_block;
mod past;
pub mod pool;
mod progress_log;
mod pruned;
mod recent;
pub mod retrying;
mod rows;
mod scrub_position;
mod snapshot;
pub mod sorted;
mod threads;
pub mod tikv;
mod traits;
mod varint;

#[cfg(any(test, feature = "testing"))]
pub mod testing;

#[cfg(test)]
mod tests;

pub use backup_blocks::{BackupBlocks, BackupCursor, EncodedBlocks};
pub use block_tree::BlockTree;
pub use copied::derive_changes;
pub use declarations::blocks_with_declarations;
pub use error::StoreError;
pub use files::{Directory, replace};
pub use findings::{DamageCounts, DamagedBlocks, Finding, Findings, Problem};
pub use index::SMALL_INDEX;
pub use lookup::{
    AssetRange, Located, OutputPlace, OwnedOutput, OwnerRange, Spent, UnspentList, UnspentOutput,
    UnspentPart, UnspentRange,
};
pub use past::add_past;
pub use rows::{Committed, Created, Refused, Rows};
pub use snapshot::{IdRange, SnapshotPart, snapshot_parts};
pub use traits::{
    BlockWithChanges, Maintenance, Snapshots, Store, StoreReader, StoreStatus, StoreWriter,
    TipAndState,
};

/// The genesis, which is needed to verify blocks.
pub type Chain = Arc<Genesis>;

/// The distinct owners of an output, in its order.
fn owners(row: &OutputRow) -> impl Iterator<Item = &PublicKey> {
    let owners = row.owners.iter().enumerate();
    owners.filter(|(at, owner)| !row.owners[..*at].contains(owner)).map(|(_, owner)| owner)
}

/// Why a store that began with a snapshot cannot answer yet.
fn lacks_history(blocks: u64) -> String {
    format!(
        "it joined from a snapshot, and fetches the {blocks} earlier blocks that it still lacks"
    )
}

/// Panics unless the block follows the last one, and can be decoded again. Callers verify a block from outside first.
fn assert_next(tip: &Tip, block: &Block) {
    let header = &block.header;
    assert_eq!(header.height, tip.height.next(), "blocks are committed in height order");
    assert_eq!(header.parent, tip.block, "a block names the one before it");
    assert_eq!(header.chain, tip.chain, "a block belongs to the chain of the store");
    assert!(block.certificate.is_for(header), "a block is stored with its own certificate");
    assert_eq!(block.body.len(), header.transactions as usize, "the header counts the body");
    assert_eq!(block.body.len(), block.outcomes.len(), "each transaction has one outcome");
}
