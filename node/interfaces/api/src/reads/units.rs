//! Adds the decimal places of their assets to answers with amounts. The released types cannot get further fields.

use std::collections::BTreeSet;

use cairn_ledger::{class::Decimals, ids::TransactionId};
use cairn_query::{Query, StoreError};
use serde::Serialize;

use crate::Api;

/// An answer or a row whose amounts are shares of one asset.
#[derive(Serialize)]
pub(crate) struct WithDecimals<T> {
    #[serde(flatten)]
    pub(crate) item: T,
    #[serde(skip_serializing_if = "Decimals::is_zero")]
    pub(crate) decimals: Decimals,
}

/// Whether an answer may have fields that earlier releases lack. All nodes must give the same bytes for a certified
/// read and for a list with `source=state`. Before protocol 5 (`has_living_registers`), some nodes may run such a
/// release.
pub(crate) fn may_add_fields(api: &Api, needs_same_bytes: bool) -> bool {
    !needs_same_bytes || api.query.history().rules().has_living_registers()
}

/// Adds the decimal places of its asset to each item. An item for which `asset_of` returns `None` gets none.
///
/// It looks up the classes of all assets together, and reads each class once. It needs no height, because the decimal
/// places of a class never change.
pub(crate) fn add_decimals<T>(
    query: &Query,
    items: Vec<T>,
    asset_of: impl Fn(&T) -> Option<TransactionId>,
) -> Result<Vec<WithDecimals<T>>, StoreError> {
    let has_registers = query.history().rules().has_registers();
    query.in_registry(|registry, view| {
        let mut assets = BTreeSet::<TransactionId>::new();
        if has_registers {
            assets.extend(items.iter().filter_map(&asset_of));
        }
        registry.prefetch_kinds(view, assets);

        let mut completed = Vec::with_capacity(items.len());
        for item in items {
            let mut decimals = Decimals::default();
            if has_registers
                && let Some(asset) = asset_of(&item)
                && let Some(rules) = registry.rules_of(view, asset)
            {
                decimals = rules.decimals;
            }
            completed.push(WithDecimals { item, decimals });
        }
        completed
    })
}
