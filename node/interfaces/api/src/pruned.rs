//! Lets every failure name who has the history that this node has pruned.

use std::sync::Arc;

use cairn_api_types::HistoryHolders;

use crate::{Api, StoreError, error::ApiError};

tokio::task_local! {
    /// The API that answers the current request.
    pub(crate) static ANSWERING: Arc<Api>;
}

/// Who has the history, for the current request.
pub(crate) fn holders() -> HistoryHolders {
    ANSWERING.try_with(|api| api.holders()).unwrap_or_default()
}

impl Api {
    fn holders(&self) -> HistoryHolders {
        self.status.borrow().pruning.as_ref().map(|it| it.history.clone()).unwrap_or_default()
    }

    /// Fails if this node has pruned any block.
    pub(crate) fn require_history(&self) -> Result<(), ApiError> {
        let to = self.query.pruned_to();
        if to.0 == 0 { Ok(()) } else { Err(StoreError::Pruned { to }.into()) }
    }

    /// Fails if this node keeps no search index.
    pub(crate) fn require_search(&self) -> Result<(), ApiError> {
        let Some(mut off) = self.search.off().cloned() else { return self.require_history() };
        if off.nodes.is_empty() && off.url.is_none() {
            off.nodes = self.holders().validators;
        }
        Err(ApiError::SearchOff(off))
    }
}
