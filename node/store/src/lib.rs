//! Stores decided blocks and the state after them. One block is one atomic write.
//!
//! [`embedded`] stores blocks in files on the validator's volume and unspent outputs in memory;
//! `tikv` stores blocks in TiKV, for ledgers that outgrow one machine; [`memory`] is
//! for tests and simulation. [`retrying`] wraps a store and waits while its backend does not answer.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    genesis::Genesis,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    protocol::Protocol,
    rules::{OutputRow, Reads, View},
    state::{Changes, StateHash},
};
use tokio::sync::watch;

mod certified;
pub mod embedded;
mod files;
pub mod memory;
mod pending;
mod recent;
pub mod retrying;
mod rows;
mod sorted;
pub mod tikv;

#[cfg(any(test, feature = "testing"))]
pub mod testing;

#[cfg(test)]
mod contract;

#[cfg(test)]
#[path = "../../tests/tikv/servers.rs"]
mod servers;

pub use files::{Directory, replace};

/// Why a call failed. Requests of clients are never the reason.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// There is no space left to write to.
    #[error("there is no space for {path}: {source}")]
    Full {
        /// The path of the file.
        path: String,
        /// What the operating system says.
        source: std::io::Error,
        /// Whether nothing was written, so that the same call again is right once there is space.
        again: bool,
    },
    /// A system call failed.
    #[error("{doing} failed on {path}: {source}")]
    Io {
        /// The action that failed.
        doing: &'static str,
        /// The path of the file.
        path: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The stored data is damaged.
    #[error("{path} is damaged at byte {at}: {what}")]
    Corrupt {
        /// The path of the file.
        path: String,
        /// The offset in the file.
        at: u64,
        /// What is wrong.
        what: String,
    },
    /// A decided block is damaged. The validator fetches it from its peers.
    #[error("block {height} is damaged here")]
    Damaged {
        /// Its height.
        height: Height,
    },
    /// The directory belongs to another chain, format or process.
    #[error("{0}")]
    Foreign(String),
    /// The store is temporarily unavailable: its backend cannot be reached, or its index is being
    /// rebuilt. The call, including `commit`, may be repeated.
    #[error("the store does not answer: {0}")]
    Unreachable(String),
}

/// Selects the outputs of an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spent {
    /// All.
    Either,
    /// Only spent outputs.
    Yes,
    /// Only unspent outputs.
    No,
}

/// The stored outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Located {
    /// It was committed at this place.
    Committed(Place),
    /// It was refused at this place; the last one if it was refused several times.
    Refused(Place),
}

/// Selects a part of an asset's transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// Up to this height.
    pub to: Height,
    /// Newest first, instead of the order of the chain.
    pub newest_first: bool,
    /// Only those after this one, in the selected order.
    pub after: Option<Place>,
    /// The maximum number.
    pub most: usize,
}

impl Stretch {
    /// Whether a transaction at this place is selected.
    fn holds(&self, place: Place) -> bool {
        let order = |place: Place| (place.height, place.index);
        let behind = self.after.is_none_or(|after| {
            if self.newest_first {
                order(place) < order(after)
            } else {
                order(place) > order(after)
            }
        });
        behind && place.height <= self.to
    }

    /// Selects from an asset's transactions, which are given in the order of the chain. Errors are
    /// returned, not filtered out.
    fn select(
        &self,
        places: impl DoubleEndedIterator<Item = Result<Place, StoreError>>,
    ) -> Result<Vec<Place>, StoreError> {
        let held = places.filter(|place| place.as_ref().map_or(true, |place| self.holds(*place)));
        if self.newest_first {
            held.rev().take(self.most).collect()
        } else {
            held.take(self.most).collect()
        }
    }
}

/// How to handle damaged blocks when a store is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DamagedBlocks {
    /// Opening fails without a change, because there is no peer, or the validator does not run.
    Refuse,
    /// The store opens without them. The caller fetches [`Store::damaged`] and the blocks after the
    /// last one from peers.
    Fetch,
}

/// What was checked, damaged and repaired since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DamageCounts {
    /// Blocks that were read to find damage, and in TiKV compared with their rows.
    pub blocks: u64,
    /// Missing or wrong blocks, rows and files.
    pub damaged: u64,
    /// Blocks that were replaced by the copy of a peer, and files that were made again.
    pub repaired: u64,
    /// When everything had last been read, in Unix time in milliseconds.
    pub read_ms: Option<u64>,
}

/// A store for blocks and state.
///
/// All calls may block for disk I/O. One thread calls `commit`, in the order of heights. Any thread
/// may read at any time, and sees only complete blocks.
///
/// When `commit` returns, the block, its certificate, the state and the position in the log are
/// durable; before that, none of them is. A reopened store returns the same data. The tests in
/// `contract.rs` check this for every implementation.
pub trait Store: Send + Sync + 'static {
    /// The last block, and the hash of the state after it.
    fn tip(&self) -> (Tip, StateHash);

    /// The height of the last block. Receivers are notified after each commit, when reads return
    /// the block.
    fn tips(&self) -> watch::Receiver<Height>;

    /// The selected rows, as of the last block.
    fn view(&self, reads: &Reads) -> Result<View, StoreError>;

    /// Stores the next block durably and atomically. After an error, the store is unchanged, or all
    /// later commits fail; it never contains a part of the block. After [`StoreError::Unreachable`]
    /// the block may be stored; repeating the call ensures that it is.
    ///
    /// # Panics
    /// When the block is not the next one.
    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError>;

    /// Marks the data directory of an upgraded chain, so that programs without this protocol refuse it.
    fn require(&self, _protocol: Protocol) -> Result<(), StoreError> {
        Ok(())
    }

    /// The block at a height.
    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError>;

    /// The block at a height, for indexes that follow the store and may be far behind. It skips
    /// checks of data that a checksum covers, and does not displace newer blocks in the cache.
    fn block_to_index(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.block(height)
    }

    /// The header of a block. This is cheaper than reading the block.
    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        Ok(self.block(height)?.map(|block| block.header.clone()))
    }

    /// One transaction of a block, as it was ordered. This is cheaper than reading the block.
    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        let block = self.block(place.height)?;
        Ok(block.and_then(|block| block.body.get(place.index as usize).cloned()))
    }

    /// The outcome of a transaction. Committed has precedence over refused.
    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError>;

    /// Up to `most` committed transactions of an asset in the order of the chain, its CREATE first.
    fn transactions_of(
        &self,
        asset: &TransactionId,
        most: usize,
    ) -> Result<Vec<Place>, StoreError> {
        let all = Stretch { to: Height(u64::MAX), newest_first: false, after: None, most };
        self.transactions_along(asset, &all)
    }

    /// The selected committed transactions of an asset, including its CREATE.
    fn transactions_along(
        &self,
        asset: &TransactionId,
        stretch: &Stretch,
    ) -> Result<Vec<Place>, StoreError>;

    /// The last committed transaction of an asset.
    fn last_transaction_of(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError>;

    /// Up to `most` outputs that have `owner` among their public keys, in the order of the chain.
    fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError>;

    /// The outputs that have `owner` among their public keys in a range of heights. It ends with the
    /// block that makes them `least` or more, and has that block's outputs in any order.
    fn outputs_between(
        &self,
        owner: &PublicKey,
        heights: RangeInclusive<Height>,
        newest_first: bool,
        least: usize,
    ) -> Result<Vec<(Height, OutputReference)>, StoreError>;

    /// Why the store is unavailable, if it is.
    fn unavailable_because(&self) -> Option<String> {
        None
    }

    /// What the store still lacks of the history before the snapshot that it began with, in one
    /// sentence; `None` if it has everything.
    fn incomplete_because(&self) -> Option<String> {
        None
    }

    /// The store, if it is of the kind that gives and takes snapshots.
    fn embedded(&self) -> Option<&embedded::Embedded> {
        None
    }

    /// Counters of damage and repairs since the start.
    fn damage_counts(&self) -> DamageCounts {
        DamageCounts::default()
    }

    /// Reads everything at once, and repairs what can be repaired without peers. What cannot is
    /// reported by [`Store::damaged`], also after the next opening.
    ///
    /// # Errors
    /// When that cannot be recorded, or the backend cannot be reached.
    fn scrub(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// From now on, reads everything that is stored once in each period, or as fast as it may, and
    /// repairs what is damaged. Is called once.
    ///
    /// # Errors
    /// When no thread can be started.
    fn scrub_every(&self, _period: Duration) -> Result<(), StoreError> {
        Ok(())
    }

    /// Reports that data from the store led to a state that differs from that of the federation.
    /// The next opening then compares all rows with the blocks. Does nothing for stores that no
    /// other program can change.
    fn suspect(&self) {}

    /// Committed blocks that are known to be unreadable. Peers have them.
    fn damaged(&self) -> Vec<Height> {
        Vec::new()
    }

    /// Replaces a block of [`Store::damaged`] by the copy of a peer, or adds a block from before the
    /// snapshot that the store began with. Other blocks are ignored.
    ///
    /// # Errors
    /// [`StoreError::Foreign`] when the certificate is not valid for the block, or another block
    /// was stored at its height.
    fn repair(&self, _block: &Block) -> Result<(), StoreError> {
        Ok(())
    }

    /// Ends calls to a remote backend early, because the process is about to exit. Local stores
    /// ignore it.
    fn interrupt(&self) {}

    /// Ends background work and writes pending data.
    fn stop(&self);
}

/// The genesis, which is needed to verify blocks.
pub type Chain = Arc<Genesis>;

/// The distinct owners of an output, in its order.
fn owners(row: &OutputRow) -> impl Iterator<Item = &PublicKey> {
    let owners = row.owners.iter().enumerate();
    owners.filter(|(at, owner)| !row.owners[..*at].contains(owner)).map(|(_, owner)| owner)
}

/// Takes outputs up to the end of the block that makes them `least` or more.
fn whole_blocks(
    outputs: impl Iterator<Item = Result<(Height, OutputReference), StoreError>>,
    least: usize,
) -> Result<Vec<(Height, OutputReference)>, StoreError> {
    let mut found: Vec<(Height, OutputReference)> = Vec::new();
    for output in outputs {
        let output = output?;
        if found.len() >= least && found.last().is_none_or(|(height, _)| *height != output.0) {
            break;
        }
        found.push(output);
    }
    Ok(found)
}

/// Panics unless the block follows the last one.
fn assert_next(tip: &Tip, block: &Block) {
    let header = &block.header;
    assert_eq!(header.height, tip.height.next(), "blocks are committed in height order");
    assert_eq!(header.parent, tip.block, "a block names the one before it");
    assert_eq!(header.chain, tip.chain, "a block belongs to the chain of the store");
}
