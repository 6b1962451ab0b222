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

/// The age at which data that has outlived a period is looked at again: at most a quarter later, or one second. All
/// periods lead to the same few steps, because each has its own files.
pub(crate) fn step_after(period: u64) -> u64 {
    let unit = 1_u64 << period.max(4).ilog2().saturating_sub(2);
    (period / unit + 1) * unit
}

/// Whether an asset has or has had this period, or a longer one to which this is a step.
pub(crate) fn has_had_period(
    registry: &mut Registry<'_>,
    asset: TransactionId,
    period: u64,
) -> bool {
    let Some(first) = first_period(registry, asset) else { return false };
    if period <= first {
        return period == first;
    }
    let view = View::default();
    let series = Series::Acceptances(asset);
    (1..=registry.length(&view, series)).any(|number| {
        let acceptance = registry.get(&view, series.key(number));
        let accepted = acceptance.and_then(|it| registry.named_version(&view, it));
        accepted.is_some_and(|it| leads_to(period, seconds_in(&it)))
    })
}

/// Whether a period above zero is the accepted one, or a step to it.
fn leads_to(period: u64, accepted: u64) -> bool {
    period == accepted || (period < accepted && step_after(period - 1) == period)
}

fn seconds_in(class: &Class) -> u64 {
    class.erasure.retention_seconds.unwrap_or(ENDLESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_short_steps_lead_to_the_longest_period() {
        for first in [1, 9, 86_400] {
            let mut period = first;
            let mut steps = 0;
            while period < ENDLESS {
                let next = step_after(period).min(ENDLESS);
                assert!(period < next && next <= period + (period / 4).max(1), "{period}");
                assert!(leads_to(next, ENDLESS), "{next}");
                period = next;
                steps += 1;
            }
            assert!(steps < 128, "{steps}");
        }
        assert!(!leads_to(9, ENDLESS) && !leads_to(u64::MAX, ENDLESS));
    }
}
