//! The history of a store that began with a snapshot. The blocks before it come from peers, oldest
//! first ([`super::block_files`]), and a whole query index is made of them ([`super::renewal`]).
//! Until then, reads that need either fail with [`crate::StoreError::Unreachable`].

use std::fmt;

use cairn_ledger::ids::Height;

/// How far a store is with the history before its snapshot.
#[derive(Debug)]
pub(crate) enum Backfill {
    /// This number of blocks is absent.
    Fetching(usize),
    /// All blocks are there, and the whole index needs the block `next`.
    Indexing { next: Height, snapshot: Height },
    /// The last attempt to make the whole index failed for this reason.
    Failed(String),
}

impl fmt::Display for Backfill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("it joined from a snapshot, and ")?;
        match self {
            Self::Fetching(absent) => {
                write!(f, "fetches the {absent} earlier blocks that it still lacks")
            }
            Self::Indexing { next, snapshot } => {
                write!(
                    f,
                    "indexes the earlier blocks, at block {} of {snapshot}",
                    next.min(snapshot)
                )
            }
            Self::Failed(error) => write!(f, "cannot index the earlier blocks: {error}"),
        }
    }
}
