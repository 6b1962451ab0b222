//! The errors of calls, and the mapping from the errors of `tikv-client` to them and to retries.

use std::time::Duration;

use tikv_client::{Error, ProtoKeyError, ProtoRegionError};

use crate::wording;

/// Why a call has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The request is invalid, for example too large. Repeating it cannot succeed.
    #[error("TiKV rejects the request: {0}")]
    Refused(String),
    /// TiKV or PD did not answer, or could not serve the request. A write may have succeeded or
    /// not; every write of this crate may be repeated with the same arguments.
    #[error("TiKV does not answer: {0}")]
    Unreachable(String),
    /// TiKV or `tikv-client` returned something unexpected: a bug in one of them, or in this crate.
    #[error("unexpected answer from TiKV: {0}")]
    Bug(String),
}

impl CallError {
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Refused(_) => "refused",
            Self::Unreachable(_) => "unreachable",
            Self::Bug(_) => "bug",
        }
    }
}

impl From<Error> for CallError {
    fn from(error: Error) -> Self {
        AttemptError::from(error).into_call_error()
    }
}

/// What to do after a failed attempt. If an attempt has several errors, the greatest
/// of their actions is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RetryAction {
    /// Retry soon: another writer was faster.
    Soon,
    /// Retry in two phases: TiKV could not commit in one phase. It has locked the keys, and committed nothing.
    TwoPhases,
    /// Request less: the answer exceeds the size of a message.
    Smaller,
    /// Retry after a longer pause: TiKV is busy or has no leader.
    Later,
    /// Retry with a new connection: this one may be stale.
    Reconnect,
    /// Give up: the answer is unexpected.
    Bug,
    /// Give up: the request is invalid.
    Never,
}

/// The error of an attempt, and what to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AttemptError {
    pub(crate) action: RetryAction,
    pub(crate) message: String,
    /// The start timestamp of a transaction whose locks remain, although its primary key is not locked; see
    /// [`crate::orphaned_locks`].
    pub(crate) orphaned_writer: Option<u64>,
    /// Whether the attempt timed out. Then the error of an earlier attempt may explain more.
    pub(crate) is_timeout: bool,
    /// Whether PD knows no leader of a region. An earlier connection may still have it in its cache.
    pub(crate) lacks_leader: bool,
}

impl AttemptError {
    pub(crate) fn new(action: RetryAction, message: impl Into<String>) -> Self {
        Self {
            action,
            message: message.into(),
            orphaned_writer: None,
            is_timeout: false,
            lacks_leader: false,
        }
    }

    /// `elapsed` is the time since the call began.
    pub(crate) fn timeout(action: RetryAction, call: &str, elapsed: Duration) -> Self {
        Self {
            is_timeout: true,
            ..Self::new(action, format!("{call}: no answer within {elapsed:.1?}"))
        }
    }

    pub(crate) fn into_call_error(self) -> CallError {
        match self.action {
            RetryAction::Never => CallError::Refused(self.message),
            RetryAction::Bug => CallError::Bug(self.message),
            RetryAction::Soon
            | RetryAction::TwoPhases
            | RetryAction::Smaller
            | RetryAction::Later
            | RetryAction::Reconnect => CallError::Unreachable(self.message),
        }
    }

    /// Whether retrying cannot help.
    pub(crate) fn is_final(&self) -> bool {
        matches!(self.action, RetryAction::Never | RetryAction::Bug)
    }

    /// Whether TiKV was unavailable, as opposed to a conflict with other writers.
    pub(crate) fn is_unavailable(&self) -> bool {
        matches!(self.action, RetryAction::Later | RetryAction::Reconnect)
    }
}

impl From<Error> for AttemptError {
    fn from(error: Error) -> Self {
        let action = retry_action(&error);
        let orphaned_writer = orphaned_writer(&error);
        let message = wording::sentence(&error);
        Self {
            action,
            message,
            orphaned_writer,
            is_timeout: false,
            lacks_leader: lacks_leader(&error),
        }
    }
}

/// There is no wildcard arm, so that every error of a new version of `tikv-client` is considered.
fn retry_action(error: &Error) -> RetryAction {
    match error {
        Error::Unimplemented
        | Error::DuplicateKeyInsertion
        | Error::InvalidTransactionType
        | Error::OperationAfterCommitError
        | Error::NoPrimaryKey
        | Error::UnsupportedMode
        | Error::ColumnFamilyError(_)
        | Error::MaxScanLimitExceeded { .. }
        | Error::InvalidSemver(_) => RetryAction::Bug,
        Error::KeyspaceNotFound(_) => RetryAction::Never,
        Error::OnePcFailure => RetryAction::TwoPhases,
        // The writer that holds the lock is alive, or died within the last 3 s, the locks' time to
        // live.
        Error::ResolveLockError(_) | Error::TxnNotFound(_) => RetryAction::Soon,
        Error::NoCurrentRegions | Error::RegionNotFoundInResponse { .. } => RetryAction::Later,
        // The client's connections may be broken, or its region cache stale. Only a new client has an empty cache.
        Error::EntryNotFoundInRegionCache
        | Error::RegionForKeyNotFound { .. }
        | Error::RegionForRangeNotFound { .. }
        | Error::LeaderNotFound { .. }
        | Error::Io(_)
        | Error::Channel(_)
        | Error::Canceled(_)
        | Error::Grpc(_)
        | Error::Url(_)
        | Error::JoinError(_)
        | Error::KvError { .. }
        | Error::InternalError { .. }
        | Error::StringError(_) => RetryAction::Reconnect,
        Error::GrpcAPI(status) => match status.code() {
            // A message exceeds the limit of its sender or of its receiver.
            tonic::Code::ResourceExhausted | tonic::Code::OutOfRange => RetryAction::Smaller,
            _ => RetryAction::Reconnect,
        },
        Error::RegionError(error) => region_error_action(error),
        Error::KeyError(error) => key_error_action(error),
        Error::UndeterminedError(inner) | Error::PessimisticLockError { inner, .. } => {
            retry_action(inner)
        }
        Error::ExtractedErrors(errors) | Error::MultipleKeyErrors(errors) => {
            errors.iter().map(retry_action).max().unwrap_or(RetryAction::Later)
        }
    }
}

/// Whether PD has named no leader for a key: it knows the region without a leader, or does not know the region.
fn lacks_leader(error: &Error) -> bool {
    match error {
        Error::LeaderNotFound { .. }
        | Error::RegionForKeyNotFound { .. }
        | Error::RegionForRangeNotFound { .. } => true,
        Error::UndeterminedError(inner) | Error::PessimisticLockError { inner, .. } => {
            lacks_leader(inner)
        }
        Error::ExtractedErrors(errors) | Error::MultipleKeyErrors(errors) => {
            errors.iter().any(lacks_leader)
        }
        _ => false,
    }
}

fn orphaned_writer(error: &Error) -> Option<u64> {
    match error {
        Error::TxnNotFound(writer) => Some(writer.start_ts),
        Error::KeyError(error) => error.txn_not_found.as_ref().map(|writer| writer.start_ts),
        Error::UndeterminedError(inner) | Error::PessimisticLockError { inner, .. } => {
            orphaned_writer(inner)
        }
        Error::ExtractedErrors(errors) | Error::MultipleKeyErrors(errors) => {
            errors.iter().find_map(orphaned_writer)
        }
        // Other errors never refer to a transaction.
        _ => None,
    }
}

fn region_error_action(error: &ProtoRegionError) -> RetryAction {
    if error.raft_entry_too_large.is_some() {
        RetryAction::Never
    } else if error.mismatch_peer_id.is_some() || error.store_not_match.is_some() {
        // The request has reached another replica or store than the client's cache names.
        RetryAction::Reconnect
    } else {
        // No leader, busy, disk full, or moving. The state is transient, or an operator resolves it.
        RetryAction::Later
    }
}

fn key_error_action(error: &ProtoKeyError) -> RetryAction {
    let is_contention = error.conflict.is_some()
        || error.already_exist.is_some()
        || error.locked.is_some()
        || error.deadlock.is_some()
        || error.txn_not_found.is_some()
        || error.commit_ts_expired.is_some()
        || error.commit_ts_too_large.is_some()
        || error.primary_mismatch.is_some()
        || !error.retryable.is_empty();
    if is_contention {
        RetryAction::Soon
    } else if wording::is_other_api_version(error) {
        RetryAction::Never
    } else if error.assertion_failed.is_some() {
        // This crate sends no assertions.
        RetryAction::Bug
    } else {
        RetryAction::Later
    }
}

/// Whether a commit has certainly failed in its first phase. Then nothing of it will be committed,
/// and its locks can be released at once.
///
/// They must be released: when the keys lie in two regions and one refuses, the other region keeps
/// its locks. Each further attempt would run into them and leave locks of its own.
pub(crate) fn failed_before_commit(error: &Error) -> bool {
    // Only errors of the first phase have these types. Errors of the second phase are
    // `ExtractedErrors`, and that phase never meets the locks of other writers.
    matches!(error, Error::OnePcFailure | Error::MultipleKeyErrors(_) | Error::ResolveLockError(_))
}

#[cfg(test)]
mod tests {
    use std::io::{self, ErrorKind};

    use super::*;

    fn of_region(fill: impl FnOnce(&mut ProtoRegionError)) -> Error {
        let mut error = ProtoRegionError::default();
        fill(&mut error);
        Error::RegionError(Box::new(error))
    }

    fn of_key(fill: impl FnOnce(&mut ProtoKeyError)) -> Error {
        let mut error = ProtoKeyError::default();
        fill(&mut error);
        Error::KeyError(Box::new(error))
    }

    #[test]
    fn every_error_maps_to_one_action() {
        let conflict = || of_key(|error| error.conflict = Some(Default::default()));
        let too_large = || of_region(|error| error.raft_entry_too_large = Some(Default::default()));
        let busy = || of_region(|error| error.server_is_busy = Some(Default::default()));
        let undetermined = |inner| Error::UndeterminedError(Box::new(inner));
        let internal = || Error::InternalError { message: "PD cluster failed to respond".into() };
        #[rustfmt::skip]
        let table = [
            (conflict(),                                                   RetryAction::Soon,      "another writer"),
            (of_key(|error| error.already_exist = Some(Default::default())), RetryAction::Soon,    "the insert reads the value"),
            (of_key(|error| error.locked = Some(Default::default())),      RetryAction::Soon,      "the lock has a time to live"),
            (of_key(|error| error.deadlock = Some(Default::default())),    RetryAction::Soon,      "one of two writers retries"),
            (of_key(|error| error.txn_not_found = Some(Default::default())), RetryAction::Soon,    "its locks were resolved"),
            (of_key(|error| error.commit_ts_expired = Some(Default::default())), RetryAction::Soon, "a reader advanced the timestamp"),
            (of_key(|error| error.retryable = "again".into()),             RetryAction::Soon,      "TiKV reports it as retryable"),
            (of_key(|error| error.abort = "schema".into()),                RetryAction::Later,     "any other error of TiKV"),
            (of_key(|error| error.assertion_failed = Some(Default::default())), RetryAction::Bug,  "there are no assertions"),
            (Error::ResolveLockError(vec![]),                              RetryAction::Soon,      "the writer may be alive"),
            (Error::OnePcFailure,                                          RetryAction::TwoPhases, "nothing is committed"),
            (too_large(),                                                  RetryAction::Never,     "an entry has a limit"),
            (busy(),                                                       RetryAction::Later,     "flow control"),
            (of_region(|error| error.disk_full = Some(Default::default())), RetryAction::Later,    "an operator resolves it"),
            (of_region(|error| error.not_leader = Some(Default::default())), RetryAction::Later,   "an election"),
            (of_region(|error| error.store_not_match = Some(Default::default())), RetryAction::Reconnect, "a store moved"),
            (internal(),                                                   RetryAction::Reconnect, "PD is unreachable"),
            (Error::StringError("Concurrent PD requests failed".into()),   RetryAction::Reconnect, "the cache is stuck"),
            (Error::EntryNotFoundInRegionCache,                            RetryAction::Reconnect, "the cache is wrong"),
            (Error::GrpcAPI(io::Error::from(ErrorKind::ConnectionReset).into()), RetryAction::Reconnect, "a store died"),
            (Error::GrpcAPI(tonic::Status::out_of_range("too large")),      RetryAction::Smaller, "larger than a message"),
            (Error::OperationAfterCommitError,                             RetryAction::Bug,       "a bug of this crate"),
            (Error::KeyspaceNotFound("x".into()),                          RetryAction::Never,     "invalid settings"),
            (undetermined(internal()),                                     RetryAction::Reconnect, "like the inner error"),
            (Error::PessimisticLockError { inner: Box::new(conflict()), success_keys: vec![] }, RetryAction::Soon, "like the inner error"),
            (Error::ExtractedErrors(vec![conflict(), too_large()]),        RetryAction::Never,     "the greatest action counts"),
            (Error::MultipleKeyErrors(vec![busy(), conflict()]),           RetryAction::Later,     "the greatest action counts"),
            (Error::MultipleKeyErrors(vec![]),                             RetryAction::Later,     "no details"),
        ];
        for (error, expected, why) in table {
            let message = error.to_string();
            assert_eq!(AttemptError::from(error).action, expected, "{why}: {message}");
        }
    }

    #[test]
    fn only_commits_that_certainly_failed_are_rolled_back() {
        let conflict = || of_key(|error| error.conflict = Some(Default::default()));
        let lost = || of_key(|error| error.txn_not_found = Some(Default::default()));
        #[rustfmt::skip]
        let table = [
            (Error::MultipleKeyErrors(vec![conflict()]), true,  "the first phase failed"),
            (Error::OnePcFailure,                        true,  "only locks were written"),
            (Error::MultipleKeyErrors(vec![lost()]),     true,  "a dead writer's lock was in the way"),
            (Error::ResolveLockError(vec![]),            true,  "a living writer's lock was in the way"),
            (Error::ExtractedErrors(vec![conflict()]),   false, "from the second phase"),
            (conflict(),                                 false, "from the second phase"),
            (Error::StringError("lost".into()),          false, "the result is unknown"),
        ];
        for (error, expected, why) in table {
            assert_eq!(failed_before_commit(&error), expected, "{why}");
        }
    }

    #[test]
    fn the_writer_of_orphaned_locks_is_found() {
        let unknown =
            || of_key(|error| error.txn_not_found.insert(Default::default()).start_ts = 7);
        let busy = || of_region(|error| error.server_is_busy = Some(Default::default()));
        #[rustfmt::skip]
        let table = [
            (unknown(),                                                     Some(7)),
            (Error::MultipleKeyErrors(vec![busy(), unknown()]),             Some(7)),
            (Error::UndeterminedError(Box::new(Error::ExtractedErrors(vec![unknown()]))), Some(7)),
            (busy(),                                                        None),
        ];
        for (error, expected) in table {
            assert_eq!(AttemptError::from(error).orphaned_writer, expected);
        }
    }

    #[test]
    fn messages_have_neither_debug_output_nor_source_paths() {
        let electing =
            || of_region(|error| error.not_leader.insert(Default::default()).region_id = 4);
        let full =
            of_region(|error| error.disk_full.insert(Default::default()).store_id = vec![1, 5]);
        let conflict = of_key(|error| error.conflict = Some(Default::default()));
        #[rustfmt::skip]
        let table = [
            (Error::ExtractedErrors(vec![electing(), electing()]),        "region 4 is electing a leader"),
            (full,                                                        "the disk is full at store 1, 5, apart from storage.reserve-space"),
            (Error::MultipleKeyErrors(vec![conflict]),                    "a write conflicts with another transaction"),
            (Error::GrpcAPI(tonic::Status::unavailable("not leader")),    "not leader"),
            (tikv_client::internal_err!("failed to connect to [Member]"), "failed to connect to the leader of PD"),
        ];
        for (error, expected) in table {
            assert_eq!(AttemptError::from(error).message, expected);
        }
    }

    #[test]
    fn long_texts_are_cut() {
        let failure = AttemptError::from(Error::StringError("ö".repeat(10_000)));
        assert!(failure.message.chars().count() <= 301);
    }
}
