//! The reasons for which the chain's services decline a request of a peer.

use cairn_ledger::ids::Height;
use cairn_store::StoreError;

/// Why a request is declined. The peer gets the message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("this channel answers no requests")]
    OneWayChannel,
    #[error("only validators send batches")]
    BatchOfGuest,
    #[error("a former member gets only headers")]
    FormerMember,
    #[error("block {0} has removed the asking validator, which gets nothing later")]
    Removed(Height),
    #[error("this validator does not vote")]
    NotVoting,
    #[error("there is no block {0} here")]
    NoBlock(Height),
    #[error("that body is not here")]
    NoBody,
    #[error(transparent)]
    Store(#[from] StoreError),
    // The last three errors mean that the blocking task of the request has panicked, or the runtime is shutting down.
    #[error("reading blocks failed")]
    BlocksTaskFailed,
    #[error("reading the store failed")]
    SnapshotTaskFailed,
    #[error("signing failed")]
    ConsentTaskFailed,
}
