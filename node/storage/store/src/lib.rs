//! Stores decided blocks and the state after them. One block is one atomic write.
//!
//! [`embedded`] stores blocks in files on the validator's volume, and [`tikv`] in TiKV, for ledgers that outgrow one
//! machine. Both keep the state in one `index` on the volume. [`memory`] is
//! for tests and simulation. [`retrying`] wraps a store and waits while its backend does not answer.
//! Each is a [`Store`]; code that only reads takes a [`StoreReader`]. [`change`] moves a running node from one
//! store to the other.

use std::sync::Arc;

use cairn_ledger::genesis::Genesis;

mod backup_blocks;
mod block_cache;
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
mod next_block;
mod packed_block;
mod past;
pub mod pool;
mod progress_log;
mod pruned;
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
