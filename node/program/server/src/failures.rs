//! The exit code and message for each error that ends a validator.

use std::path::Path;

use cairn_base::files::advise;
use cairn_store::StoreError;

use cairn_base::exit::{ExitCode, Failure};
use cairn_chain::{fatal::Fatal, journal};

/// The failure to make a directory.
pub(super) fn create_dir_failure(path: &Path, error: std::io::Error) -> Failure {
    let code = ExitCode::DataDirectory.or_full(&error);
    Failure::new(code, format!("{} cannot be made: {}", path.display(), advise(error)))
}

/// The exit code for an error of the store.
pub fn store_failure(error: StoreError) -> Failure {
    let code = match &error {
        StoreError::Full { .. } => ExitCode::DiskFull,
        StoreError::Io { .. } => ExitCode::StorageFailed,
        StoreError::Corrupt { .. } | StoreError::Damaged { .. } => ExitCode::Corrupt,
        StoreError::FormatTooNew { .. } => ExitCode::FormatTooNew,
        StoreError::Pruned { .. } | StoreError::InUse { .. } | StoreError::Foreign(_) => {
            ExitCode::DataDirectory
        }
        StoreError::Unreachable(_) => ExitCode::StorageFailed,
    };
    Failure::new(code, error)
}

pub(super) fn journal_failure(error: journal::JournalError) -> Failure {
    use journal::JournalError;
    let code = match &error {
        JournalError::Locked { .. } => ExitCode::SignStateLocked,
        JournalError::TooNew { .. } => ExitCode::FormatTooNew,
        JournalError::ForeignChain { .. } | JournalError::ForeignKey { .. } => {
            ExitCode::DataDirectory
        }
        JournalError::Missing { .. } | JournalError::Corrupt { .. } => ExitCode::Corrupt,
        JournalError::Disk { source, .. } => ExitCode::StorageFailed.or_full(source),
    };
    Failure::new(code, error)
}

pub(super) fn fatal_failure(fatal: Fatal) -> Failure {
    let code = match &fatal {
        Fatal::DiskFull(_) => ExitCode::DiskFull,
        Fatal::Storage(_) | Fatal::Interrupted(_) => ExitCode::StorageFailed,
        Fatal::Corrupt(_) => ExitCode::Corrupt,
        Fatal::Safety(_) => ExitCode::SafetyViolated,
        Fatal::Bug(_) => ExitCode::Failed,
    };
    Failure::new(code, fatal)
}
