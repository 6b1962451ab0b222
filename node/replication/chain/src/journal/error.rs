//! The errors of the journal, each with its remedy for the administrator.

use std::io;

use cairn_base::files::is_full;
use cairn_ledger::ids::{ChainId, PublicKey};

/// Why the journal cannot be opened or written. Each message begins with a stable code.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// The file does not exist.
    #[error("SIGN_STATE_MISSING: {path} is not there; {NEW_KEY}")]
    Missing {
        /// The path at which the file was expected.
        path: String,
    },
    /// A part of the file is damaged, so the earlier signatures are unknown.
    #[error("SIGN_STATE_CORRUPT: {what} of the signing state is damaged; {NEW_KEY}")]
    Corrupt {
        /// The damaged part, such as "the header".
        what: &'static str,
    },
    /// Another process has locked the file.
    #[error(
        "SIGN_STATE_LOCKED: another process signs with {path}; stop it first, and never copy the file"
    )]
    Locked {
        /// The path of the locked file.
        path: String,
    },
    /// A later version of Cairn wrote the file.
    #[error(
        "FORMAT_TOO_NEW: the signing state has format {found}, {supported} is the newest that is read here; run the version that wrote it"
    )]
    TooNew {
        /// The format of the file.
        found: u32,
        /// The newest format that this program reads.
        supported: u32,
    },
    /// The file belongs to another chain.
    #[error(
        "SIGN_STATE_FOREIGN_CHAIN: the signing state is of chain {found}, not {wanted}; give this chain its own data directory"
    )]
    ForeignChain {
        /// The chain in the file.
        found: ChainId,
        /// This validator's chain.
        wanted: ChainId,
    },
    /// The file belongs to another key.
    #[error(
        "SIGN_STATE_FOREIGN_KEY: the signing state is of key {found}, not {wanted}; bring back the key that belongs to it, or {NEW_KEY}"
    )]
    ForeignKey {
        /// The key in the file.
        found: PublicKey,
        /// This validator's key.
        wanted: PublicKey,
    },
    /// The disk failed. The process must end, because it is not known what is durable.
    #[error("{code}: {action} of the signing state failed: {source}")]
    Disk {
        /// `FSYNC_FAILED` or `SIGN_STATE_IO`.
        code: &'static str,
        /// The operation that failed, such as "writing".
        action: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
}

const NEW_KEY: &str = "this node follows the chain without signing until a new consensus key is registered for it: move consensus.key out of the data directory, and restart";

impl JournalError {
    /// Whether the node may follow the chain without signing. That holds if the key's earlier signatures are unknown,
    /// which a new consensus key mends. With any other error the node does not run.
    pub fn may_follow(&self) -> bool {
        match self {
            Self::Missing { .. } | Self::Corrupt { .. } | Self::ForeignKey { .. } => true,
            Self::Locked { .. }
            | Self::TooNew { .. }
            | Self::ForeignChain { .. }
            | Self::Disk { .. } => false,
        }
    }

    /// Whether there was no space to write to.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Disk { source, .. } if is_full(source))
    }

    pub(super) fn io(action: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Disk { code: "SIGN_STATE_IO", action, source }
    }

    pub(super) fn failed_sync(source: io::Error) -> Self {
        Self::Disk { code: "FSYNC_FAILED", action: "syncing", source }
    }
}
