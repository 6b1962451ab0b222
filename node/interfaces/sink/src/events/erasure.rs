//! The event of an erasure.

use cairn_api_types::erasures::ErasureTarget;
use cairn_ledger::{
    erasure::{CommittedErasure, Ground},
    ids::{Height, PublicKey, TransactionId},
};
use cairn_query::streams::Filter;
use serde::Serialize;

/// Asks the receiver to remove its copies of the targets' data.
#[derive(Serialize)]
pub(crate) struct ErasureEvent {
    id: TransactionId,
    height: Height,
    pub(crate) index: u32,
    ground: Ground,
    signers: Vec<PublicKey>,
    before_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) targets: Option<Vec<ErasureTarget>>,
}

impl ErasureEvent {
    /// `None` if the filter cannot have selected a target. An erasure names no classes and no owners.
    pub(crate) fn selected(committed: &CommittedErasure, filter: &Filter) -> Option<Self> {
        let CommittedErasure { mark, index, signers, erasure } = committed;
        let targets = erasure.targets.iter();
        let has_asset =
            filter.assets.is_empty() || targets.clone().any(|it| filter.assets.contains(&it.asset));
        let targets =
            targets.map(|it| ErasureTarget { asset_id: it.asset, transaction_id: it.transaction });
        (filter.transactions && (has_asset || filter.refused)).then(|| Self {
            id: mark.erasure,
            height: mark.height,
            index: *index,
            ground: erasure.ground,
            signers: signers.clone(),
            before_ms: erasure.before_ms,
            targets: Some(targets.collect()),
        })
    }
}
