//! Lets the API ask a quorum for its height, whichever epoch runs.

use std::sync::Arc;

use cairn_api as api;
use cairn_chain::shell::QuorumHeightReader;
use cairn_ledger::ids::Height;
use parking_lot::RwLock;

/// Asks the quorum of the current epoch.
#[derive(Default)]
pub(crate) struct CurrentQuorumHeight(RwLock<Option<Arc<QuorumHeightReader>>>);

impl CurrentQuorumHeight {
    pub(super) fn set(&self, reader: QuorumHeightReader) {
        *self.0.write() = Some(Arc::new(reader));
    }
}

impl std::fmt::Debug for CurrentQuorumHeight {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.read().fmt(f)
    }
}

#[async_trait::async_trait]
impl api::QuorumHeight for CurrentQuorumHeight {
    async fn highest(&self) -> Option<Height> {
        let reader = self.0.read().clone()?;
        reader.highest().await
    }
}
