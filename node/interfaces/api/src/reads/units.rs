//! Adds the decimal places of their assets to answers with amounts. The released types cannot get further fields.

use std::collections::BTreeSet;

use cairn_ledger::{class::Decimals, ids::TransactionId};
use cairn_query::{Query, StoreError};
use serde::Serialize;

use crate::Api;

/// An answer or a row whose amounts are shares of one asset.
#[derive(Serialize)]
pub(crate) struct InUnit<T> {
    #[serde(flatten)]
    pub(crate) item: T,
    #[serde(skip_serializing_if = "Decimals::is_zero")]
    pub(crate) decimals: Decimals,
}

/// Whether an answer may have members that earlier releases lack. Validators must give the same bytes for a certified
/// read, and before protocol 5 some of them may run such a release.
pub(crate) fn may_add_members(api: &Api, is_certified: bool) -> bool {
    !is_certified || api.query.history().rules().has_living_registers()
}

/// The rows with their decimal places. It reads the kinds of all assets together, and each class once.
pub(crate) fn in_units<T>(
    query: &Query,
    items: Vec<T>,
    asset_of: impl Fn(&T) -> Option<TransactionId>,
) -> Result<Vec<InUnit<T>>, StoreError> {
    let has_registers = query.history().rules().has_registers();
    query.in_registry(|registry, view| {
        let assets = items.iter().filter_map(&asset_of).filter(|_| has_registers);
        registry.prefetch_kinds(view, BTreeSet::from_iter(assets));
        let in_unit = |item| {
            let asset = asset_of(&item).filter(|_| has_registers);
            let rules = asset.and_then(|it| registry.rules_of(view, it));
            InUnit { item, decimals: rules.map(|it| it.decimals).unwrap_or_default() }
        };
        items.into_iter().map(in_unit).collect()
    })
}
