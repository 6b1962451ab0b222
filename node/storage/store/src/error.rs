//! The error of every store.

use cairn_ledger::ids::Height;

/// Why a call to a store failed. None of these errors is the fault of a client's request.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// There is no space left to write to.
    #[error("there is no space for {path}: {source}")]
    Full {
        /// The path of the file.
        path: String,
        /// The error of the operating system.
        source: std::io::Error,
        /// Whether nothing was written, so that the call may be repeated once there is space.
        may_retry: bool,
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
    #[error("{path} is {}: {what}", damage_at(*at))]
    Corrupt {
        /// The path of the file.
        path: String,
        /// The offset in the file; 0 also for a whole file or directory.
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
    /// The store refuses data or a call: the directory belongs to another chain or writer, a block or snapshot is not
    /// the certified one, or this store cannot do what was asked.
    #[error("{0}")]
    Foreign(String),
    /// The store is temporarily unavailable: its backend cannot be reached, or the call has to wait for other work,
    /// such as the rebuild of an index, the fetching of earlier blocks, or a change of the store. The call, including
    /// `commit`, may be repeated.
    #[error("the store does not answer: {0}")]
    Unreachable(String),
}

impl StoreError {
    /// Whether the same read can succeed later: a peer sends the block, or the backend answers again.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Unreachable(_))
    }
}

/// Why a store that began with a snapshot cannot answer yet.
pub(crate) fn missing_history(blocks: u64) -> String {
    format!(
        "it joined from a snapshot, and fetches the {blocks} earlier blocks that it still lacks"
    )
}

fn damage_at(offset: u64) -> String {
    match offset {
        0 => "damaged or missing".to_owned(),
        _ => format!("damaged at byte {offset}"),
    }
}
