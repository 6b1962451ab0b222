//! The first key and position of a page are its *fence*. The fences say which pages may have an entry.

use std::ops::Range;

use crate::index::entry::{Bounds, SortKey};

/// Key and position, big-endian as on the disk.
pub(super) type Fence = [u8; 16];

/// A search first tries so many fences on each side of its guess.
const GUESS_MARGIN: usize = 32;

fn number(SortKey { key, position }: SortKey) -> u128 {
    u128::from(key) << 64 | u128::from(position)
}

pub(super) fn of(first: SortKey) -> Fence {
    number(first).to_be_bytes()
}

/// The indexes of the fences whose pages may have entries within bounds.
pub(super) fn covering(fences: &[Fence], bounds: &Bounds) -> Range<usize> {
    let [start, end] = [*bounds.start(), *bounds.end()].map(number);
    // The last page that begins before the bounds may reach into them.
    let first = count_while(fences, start, |fence| fence < start).saturating_sub(1);
    first..count_while(fences, end, |fence| fence <= end)
}

/// The number of fences that are before a target. Most keys are hashes, and so evenly spread. A guess then saves most
/// steps of a binary search, each of which would miss the processor's cache in a large run.
fn count_while(fences: &[Fence], target: u128, is_before: impl Fn(u128) -> bool) -> usize {
    let is_before = |fence: &Fence| is_before(u128::from_be_bytes(*fence));
    let Some(last) = fences.last() else { return 0 };
    let keys_per_fence = ((u128::from_be_bytes(*last) >> 64) as u64 / fences.len() as u64).max(1);
    let guess = ((target >> 64) as u64 / keys_per_fence).min(fences.len() as u64) as usize;
    let mut start = guess.saturating_sub(GUESS_MARGIN);
    let mut end = fences.len().min(guess + GUESS_MARGIN);
    if !is_before(&fences[start]) {
        start = 0;
    }
    if is_before(&fences[end - 1]) {
        end = fences.len();
    }
    start + fences[start..end].partition_point(is_before)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::index::entry::key_bounds;

    proptest! {
        #[test]
        fn a_guess_changes_no_result_however_the_keys_are_spread(
            keys in prop::collection::vec((any::<u64>(), prop::sample::select(&[0, 0, 20, 60][..])), 0..400),
            other: u64,
        ) {
            let mut keys: Vec<u64> = keys.into_iter().map(|(key, shift)| key >> shift).collect();
            keys.sort_unstable();
            let fences: Vec<_> = keys.iter().map(|&key| of(SortKey { key, position: 1 })).collect();
            for wanted in keys.iter().copied().step_by(9).chain([0, other, u64::MAX]) {
                let first = keys.partition_point(|key| *key < wanted).saturating_sub(1);
                let end = keys.partition_point(|key| *key <= wanted);
                prop_assert_eq!(covering(&fences, &key_bounds(wanted..=wanted)), first..end);
            }
        }
    }
}
