//! Stores decided blocks and the state after them. One block is one atomic write.
//!
//! Each store implements the trait [`Store`]. Code that only reads takes a [`StoreReader`].
//!
//! | store | keeps the blocks |
//! |---|---|
//! | [`embedded`] | in files on the validator's volume |
//! | [`tikv`] | in TiKV, for ledgers that outgrow one machine |
//! | [`memory`] | in maps, for tests and simulation |
//! | [`retrying`] | in another store, and waits while that one does not answer |
//! | [`change`] | in one of two stores, while a running node moves from one to the other |
//!
//! The first two keep the state in the same kind of index (`index.rs`). With TiKV, its files are [`paged`]. The blocks
//! are the source of truth: the index follows from them, and is written behind the commits.
//!
//! # Terms
//!
//! | term | meaning |
//! |---|---|
//! | tip | the last committed block |
//! | pruned block | an old block that the node has removed on purpose |
//! | damaged block | a block that the store should have, and cannot read |
//! | snapshot | the state after a block, which a validator that joins installs instead of executing all blocks |
//! | absent block | a block before such a snapshot that the store has not fetched yet |
//! | query index | the index, as logs and errors call it |
//! | scrub | a pass over all stored data, which finds damage while it can still be repaired |
//! | the past | the part of the state's hash that protocol 4 adds: see [`add_past`] |
//!
//! # The path of a commit
//!
//! [`StoreWriter::commit`] gets a decided block, and the changes that its execution has computed. Both durable stores
//! then take these steps:
//!
//! 1. Assert that the block follows the tip (`next_block.rs`).
//! 2. Wait if the index has too many rows that are not on the disk.
//! 3. Make the block durable. This write commits it. Meanwhile another thread encodes the [`Rows`] of a large block.
//! 4. Add the rows to the index in memory, and move the tip. Readers see the block from now on.
//!
//! A thread of the index writes the rows to the disk later. After a crash, the store computes the lost rows again from
//! the blocks.
//!
//! # Errors and assertions
//!
//! Damaged files, and data from peers or backups, cause a [`StoreError`]. An assertion checks only what this process
//! has computed itself.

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
pub mod paged;
mod past;
pub mod pool;
mod progress_log;
mod pruned;
pub mod retrying;
mod rounds;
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
pub use files::{Directory, replace, replace_secret};
pub use findings::{DamageCounts, DamagedBlocks, Finding, Findings, Problem};
pub use index::{INDEX_MEMORY_MIB, SMALL_INDEX, set_index_memory};
pub use lookup::{
    AssetRange, Located, OutputPlace, OwnedOutput, OwnerRange, Spent, UnspentList, UnspentOutput,
    UnspentPart, UnspentRange,
};
pub use past::add_past;
pub use rounds::read_in_rounds;
pub use rows::{Committed, Created, Refused, Rows};
pub use snapshot::{
    IdRange, SnapshotPart, UnfinishedSnapshot, replacements, snapshot_not_ready, snapshot_parts,
};
pub use traits::{
    BlockWithChanges, Maintenance, Snapshots, Store, StoreReader, StoreStatus, StoreWriter,
    TikvStatus, TipAndState,
};
