//! What follows from the other copies of the blocks. Pure.

use std::cmp::Reverse;

use cairn_chain::requests::StoredRange;
use cairn_ledger::{genesis::Validator, ids::Height, quorum::includes_correct};

/// What the other validators and the backup have at one moment.
pub(crate) struct OtherCopies<'a> {
    /// The validators that have answered.
    pub(crate) ranges: Vec<(&'a Validator, StoredRange)>,
    pub(crate) total_power: u64,
    /// The height up to which the backup is verified, or why it counts for nothing.
    pub(crate) backup: Result<Height, &'static str>,
}

impl OtherCopies<'_> {
    /// The height up to which blocks may be dropped, because their other copies stay.
    pub(crate) fn lasting(&self) -> Height {
        self.reached_by(is_full).max(self.backup.unwrap_or_default())
    }

    /// The height up to which all blocks exist elsewhere. A validator that prunes counts for the blocks above
    /// [`Self::lasting`], which it may not drop either.
    pub(crate) fn existing(&self) -> Height {
        let lasting = self.lasting();
        self.reached_by(|it| it.after <= lasting).max(lasting)
    }

    /// Whether a correct validator has only later blocks than this one.
    pub(crate) fn have_dropped(&self, height: Height) -> bool {
        includes_correct(self.power_of(|it| it.after >= height), self.total_power)
    }

    /// If all that have answered have dropped this block, a correct one among them: the last block that none has.
    pub(crate) fn dropped_by_all(&self, height: Height) -> Option<Height> {
        let least = self.ranges.iter().map(|(_, it)| it.after).min();
        least.filter(|least| *least >= height && self.have_dropped(height))
    }

    /// Whether a correct validator has dropped this block, and all that offer it may be faulty.
    pub(crate) fn is_scarce(&self, height: Height) -> bool {
        self.have_dropped(height)
            && !includes_correct(self.power_of(|it| it.after < height), self.total_power)
    }

    /// The validators with all blocks up to a height.
    pub(crate) fn holders(&self, to: Height) -> Vec<String> {
        let has_all = |it: &StoredRange| it.after == Height(0) && it.last >= to;
        let any_full = self.ranges.iter().any(|(_, it)| has_all(it) && is_full(it));
        // One that prunes has no indexes, so it is named only if no other is left.
        let named = self
            .ranges
            .iter()
            .filter(|(_, it)| has_all(it) && (is_full(it) || !any_full && to > Height(0)));
        named.map(|(validator, _)| validator.name.clone()).collect()
    }

    /// The height up to which the backup counts, and why it counts no further.
    pub(crate) fn in_backup(&self) -> (Height, String) {
        match self.backup {
            Ok(to) => (to, format!("the backup is verified only up to block {to}")),
            Err(why) => (Height(0), why.to_owned()),
        }
    }

    /// Why the block after [`Self::lasting`] has too few copies.
    pub(crate) fn shortfall(&self) -> String {
        let next = self.lasting().next();
        let total = self.total_power;
        let power = self.power_of(|it| is_full(it) && it.last >= next);
        let (_, backup) = self.in_backup();
        format!(
            "{backup}, and connected validators that have block {next} and do not prune have {power} of {total} of the voting power, not more than a third"
        )
    }

    fn power_of(&self, counts: impl Fn(&StoredRange) -> bool) -> u64 {
        self.ranges.iter().filter(|(_, it)| counts(it)).map(|(it, _)| it.power).sum()
    }

    /// The greatest height that selected validators with more than a third of the power have.
    fn reached_by(&self, counts: impl Fn(&StoredRange) -> bool) -> Height {
        let mut heights: Vec<_> = self.ranges.iter().map(|(_, it)| it.last).collect();
        heights.sort_by_key(|it| Reverse(*it));
        let is_reached = |height: &Height| {
            includes_correct(self.power_of(|it| counts(it) && it.last >= *height), self.total_power)
        };
        heights.into_iter().find(is_reached).unwrap_or_default()
    }
}

fn is_full(range: &StoredRange) -> bool {
    !range.prunes && range.after == Height(0)
}
