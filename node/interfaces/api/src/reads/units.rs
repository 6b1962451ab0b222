//! Adds the decimal places of their assets to answers with amounts. The released types cannot get further fields.

use cairn_ledger::{class::Decimals, ids::TransactionId};
use cairn_query::{Query, StoreError};
use serde::Serialize;

/// An answer or a row whose amounts are shares of one asset.
#[derive(Serialize)]
pub(crate) struct InUnit<T> {
    #[serde(flatten)]
    pub(crate) item: T,
    #[serde(skip_serializing_if = "Decimals::is_zero")]
    pub(crate) decimals: Decimals,
}

/// The rows with their decimal places. It reads each class once.
pub(crate) fn in_units<T>(
    query: &Query,
    items: Vec<T>,
    asset_of: impl Fn(&T) -> Option<TransactionId>,
) -> Result<Vec<InUnit<T>>, StoreError> {
    let has_registers = query.history().rules().has_registers();
    query.in_registry(|registry, view| {
        let in_unit = |item| {
            let asset = asset_of(&item).filter(|_| has_registers);
            let rules = asset.and_then(|it| registry.rules_of(view, it));
            InUnit { item, decimals: rules.map(|it| it.decimals).unwrap_or_default() }
        };
        items.into_iter().map(in_unit).collect()
    })
}
