//! What every store can do, and the types of its calls. `cairn_store` has the stores, and exports all of this.

use cairn_ledger::{block::Place, ids::Height};

mod findings;
pub mod retrying;
mod snapshot;
mod traits;

pub use findings::{Finding, Findings, Problem};
pub use snapshot::{IdRange, SnapshotPart, snapshot_parts};
pub use traits::{Maintenance, Snapshots, Store, StoreReader, StoreStatus, StoreWriter};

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
    /// The answer needs blocks that this node has dropped. Repeating the call does not help.
    #[error("this node has pruned the blocks up to height {to}")]
    Pruned {
        /// The last pruned block.
        to: Height,
    },
    /// Another process has locked the directory.
    #[error("{path} is in use by another process")]
    InUse {
        /// The path of the directory.
        path: String,
    },
    /// A later version wrote the directory.
    #[error(
        "FORMAT_TOO_NEW: {path} has format {found}, this version reads up to {supported}; \
         run the version that wrote it"
    )]
    FormatTooNew {
        /// The path of the file that names the format.
        path: String,
        /// The format of the directory.
        found: u32,
        /// The newest format that this version reads.
        supported: u32,
    },
    /// The directory, or data from a peer, belongs to another chain or writer.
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
pub struct AssetRange {
    /// Up to this height.
    pub to: Height,
    /// Newest first, instead of the order of the chain.
    pub newest_first: bool,
    /// Only those after this one, in the selected order.
    pub after: Option<Place>,
    /// The maximum number.
    pub most: usize,
}

/// Another name of [`AssetRange`].
pub type Stretch = AssetRange;

impl AssetRange {
    /// Whether a transaction at this place is selected.
    pub fn holds(&self, place: Place) -> bool {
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
    pub fn select(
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
    /// The store opens without them. The caller fetches [`Maintenance::damaged`] and the blocks after the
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
