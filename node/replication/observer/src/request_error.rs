//! The reasons for which a validator declines a request of an observer.

use cairn_ledger::{ids::Height, refusal::Refusal};
use cairn_mempool::Busy;
use cairn_store::StoreError;

/// Why a request is declined. The observer gets the message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("the validator starts")]
    Starting,
    #[error("the validator stops")]
    Stopping,
    #[error("the observer is revoked")]
    Revoked,
    #[error("it takes no transactions of this observer")]
    NotWriter,
    #[error("it has pruned block {0}")]
    Pruned(Height),
    #[error("it cannot read block {0}")]
    Unreadable(Height),
    #[error(transparent)]
    Refused(Refusal),
    #[error(transparent)]
    Busy(#[from] Busy),
    #[error(transparent)]
    Store(#[from] StoreError),
}
