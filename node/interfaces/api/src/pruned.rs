//! Rejects reads that need history or a search index that this node does not keep. Each such failure names the
//! nodes that have the history.

use std::sync::Arc;

use cairn_api_types::HistoryHolders;
use cairn_ledger::ids::Height;
use cairn_query::StoreError;

use crate::{Api, error::ApiError};

tokio::task_local! {
    /// The API that answers the current request. `ApiError`'s `Display` takes no arguments, so it reads the nodes that
    /// have the history from here.
    pub(crate) static CURRENT_API: Arc<Api>;
}

/// The nodes that have the pruned history. Outside of a request there are none.
pub(crate) fn history_holders() -> HistoryHolders {
    CURRENT_API.try_with(|api| api.history_holders()).unwrap_or_default()
}

impl Api {
    /// Fails if this node has pruned any block.
    pub(crate) fn require_history(&self) -> Result<(), ApiError> {
        let pruned_to = self.query.pruned_to();
        if pruned_to > Height(0) {
            return Err(StoreError::Pruned { to: pruned_to }.into());
        }
        Ok(())
    }

    /// Fails if this node keeps no search index. It also fails if the node has pruned any block, because a search reads
    /// its results from the blocks.
    pub(crate) fn require_search(&self) -> Result<(), ApiError> {
        let Some(mut search_off) = self.search.off().cloned() else {
            return self.require_history();
        };
        // If the configuration names no place to search, the failure names the validators that keep the history.
        if search_off.nodes.is_empty() && search_off.url.is_none() {
            search_off.nodes = self.history_holders().validators;
        }
        Err(ApiError::SearchOff(search_off))
    }

    fn history_holders(&self) -> HistoryHolders {
        let status = self.status.borrow();
        status.pruning.as_ref().map(|pruning| pruning.history.clone()).unwrap_or_default()
    }
}
