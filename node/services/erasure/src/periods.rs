//! The period of retention of an asset.
//!
//! The rules know only the period of the CREATE, and allow an erasure from its end on. Validators wait longer for a
//! record whose owner has accepted a version of its class with a longer period, or with none.

use cairn_ledger::{
    class::Class, erasure::Ground, ids::TransactionId, register::Series, registry::Registry,
    rules::View,
};

/// Stands for no period. It is the longest that a class can have: 136 years.
const ENDLESS: u64 = u32::MAX as u64;

/// The seconds after which validators erase the data of an asset. `None` if the rules never allow that.
pub(crate) fn period_of(registry: &mut Registry<'_>, asset: TransactionId) -> Option<u64> {
    let first = first_period(registry, asset)?;
    let accepted = registry.erasing_class(&View::default(), asset, Ground::Issuer);
    Some(accepted.map_or(first, |it| seconds_in(&it).max(first)))
}

/// The period of the CREATE, under which a block is noted.
pub(crate) fn first_period(registry: &mut Registry<'_>, asset: TransactionId) -> Option<u64> {
    registry.erasing_class(&View::default(), asset, Ground::Retention)?.erasure.retention_seconds
}

/// Whether an asset has this period, or has had it.
pub(crate) fn has_had_period(
    registry: &mut Registry<'_>,
    asset: TransactionId,
    period: u64,
) -> bool {
    let Some(first) = first_period(registry, asset) else { return false };
    if period <= first {
        return period == first;
    }
    let (view, series) = (View::default(), Series::Acceptances(asset));
    (1..=registry.length(&view, series)).any(|number| {
        let acceptance = registry.get(&view, series.key(number));
        let accepted = acceptance.and_then(|it| registry.named_version(&view, it));
        accepted.is_some_and(|it| seconds_in(&it) == period)
    })
}

fn seconds_in(class: &Class) -> u64 {
    class.erasure.retention_seconds.unwrap_or(ENDLESS)
}
