//! The errors that stop a chain. The server gives each kind its exit code.

use cairn_ledger::chain::TrustFault;
use cairn_store::StoreError;

use crate::{
    executor::CommitError,
    journal::{JournalError, SignRefused},
};

/// Why the chain stopped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fatal {
    /// There is no space to write to. Nothing was damaged.
    #[error("{0}")]
    DiskFull(String),
    /// The store or the journal could not be opened, read, written or synced. The next start reads what is on the disk.
    #[error("{0}")]
    Storage(String),
    /// Stored data is damaged. The next start checks all of it.
    #[error("{0}")]
    Corrupt(String),
    /// Continuing could violate a guarantee. An administrator must act.
    #[error("{0}")]
    Safety(String),
    /// The chain's thread has panicked, or found its own state inconsistent.
    #[error("{0}")]
    Bug(String),
    /// The process was asked to stop while the store was unreachable.
    #[error("{0}")]
    Interrupted(String),
}

impl From<TrustFault> for Fatal {
    fn from(error: TrustFault) -> Self {
        Self::Safety(format!(
            "the peers have another chain than `join.trust`: {error}; check the file and [peers] with the members, then start on an empty data directory"
        ))
    }
}

impl From<StoreError> for Fatal {
    fn from(error: StoreError) -> Self {
        match &error {
            StoreError::Full { .. } => Self::DiskFull(error.to_string()),
            StoreError::Io { .. }
            | StoreError::InUse { .. }
            | StoreError::FormatTooNew { .. }
            | StoreError::Pruned { .. }
            | StoreError::Foreign(_) => Self::Storage(error.to_string()),
            StoreError::Corrupt { .. } | StoreError::Damaged { .. } => {
                Self::Corrupt(error.to_string())
            }
            // The store retries while it is unreachable, and gives up only when the process is asked to stop.
            StoreError::Unreachable(_) => Self::Interrupted(error.to_string()),
        }
    }
}

/// Only the disk errors of an open journal arrive here. [`JournalError::Corrupt`] and the other kinds arise when a
/// journal is opened, and the server handles those itself.
impl From<JournalError> for Fatal {
    fn from(error: JournalError) -> Self {
        let message = error.to_string();
        if error.is_full() { Self::DiskFull(message) } else { Self::Storage(message) }
    }
}

impl From<SignRefused> for Fatal {
    fn from(error: SignRefused) -> Self {
        Self::Safety(error.to_string())
    }
}

impl From<CommitError> for Fatal {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Store(error) => error.into(),
            // The chain answers a missing body and a false erasure by asking a peer, so only a divergence is expected
            // here.
            CommitError::BodyMissing(_)
            | CommitError::Diverged { .. }
            | CommitError::FalseErasure { .. } => Self::Safety(error.to_string()),
        }
    }
}
