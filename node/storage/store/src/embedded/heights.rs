//! A set of heights whose memory grows with its gaps, because a store that joins lacks millions of consecutive blocks.

use std::{collections::BTreeMap, ops::Range};

use cairn_ledger::ids::Height;

#[derive(Clone, Debug, Default)]
pub(super) struct Heights {
    /// The end of each range by its start. No two ranges touch.
    ranges: BTreeMap<Height, Height>,
    /// The sum of the lengths of the ranges.
    count: u64,
}

impl Heights {
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn first(&self) -> Option<Height> {
        self.ranges.keys().next().copied()
    }

    pub(super) fn last(&self) -> Option<Height> {
        self.ranges.values().next_back().map(|end| Height(end.0 - 1))
    }

    pub(super) fn contains(&self, height: Height) -> bool {
        self.ranges.range(..=height).next_back().is_some_and(|(_, end)| height < *end)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Height> {
        self.ranges.iter().flat_map(|(start, end)| start.0..end.0).map(Height)
    }

    pub(super) fn insert(&mut self, height: Height) {
        self.insert_all(height..height.next());
    }

    pub(super) fn insert_all(&mut self, heights: Range<Height>) {
        if heights.is_empty() {
            return;
        }
        self.remove_all(heights.clone());
        self.count += heights.end.0 - heights.start.0;
        // It is joined with a range that begins at its end, and with one that ends at its start.
        let end = self.ranges.remove(&heights.end).unwrap_or(heights.end);
        match self.ranges.range_mut(..heights.start).next_back() {
            Some((_, earlier_end)) if *earlier_end == heights.start => *earlier_end = end,
            _ => {
                self.ranges.insert(heights.start, end);
            }
        }
    }

    /// Returns whether it was in the set.
    pub(super) fn remove(&mut self, height: Height) -> bool {
        let before = self.count;
        self.remove_all(height..height.next());
        self.count < before
    }

    pub(super) fn remove_all(&mut self, heights: Range<Height>) {
        if heights.is_empty() {
            return;
        }
        while let Some((&start, &end)) = self.ranges.range(..heights.end).next_back()
            && end > heights.start
        {
            self.ranges.remove(&start);
            self.count -= end.min(heights.end).0 - start.max(heights.start).0;
            if start < heights.start {
                self.ranges.insert(start, heights.start);
            }
            if heights.end < end {
                self.ranges.insert(heights.end, end);
            }
        }
        assert_eq!(self.count == 0, self.ranges.is_empty(), "the count is that of the ranges");
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_set(steps in prop::collection::vec((any::<bool>(), 0..20_u64, 0..20_u64), 0..20)) {
            let mut heights = Heights::default();
            let mut model = BTreeSet::new();
            for (inserts, start, end) in steps {
                if inserts {
                    heights.insert_all(Height(start)..Height(end));
                    model.extend((start..end).map(Height));
                } else {
                    heights.remove_all(Height(start)..Height(end));
                    model.retain(|it| !(start..end).contains(&it.0));
                }
                prop_assert!(heights.iter().eq(model.iter().copied()));
                prop_assert_eq!(heights.count(), model.len() as u64);
                prop_assert_eq!(heights.last(), model.last().copied());
                prop_assert_eq!(heights.contains(Height(7)), model.contains(&Height(7)));
                let ends = model.iter().filter(|it| !model.contains(&it.next()));
                prop_assert_eq!(heights.ranges.len(), ends.count());
            }
        }
    }
}
