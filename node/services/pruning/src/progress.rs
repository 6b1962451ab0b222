//! What one round leaves to the next: when blocks were last dropped, and which blocks a joining node does without.

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::Height;

use crate::copies::OtherCopies;

#[derive(Default)]
pub(crate) struct Progress {
    pub(crate) last_step: Option<Stopwatch>,
    /// While the node joins: whether it has old blocks. They may be the last copies, so it gives up nothing then.
    has_history: Option<bool>,
    /// While the node joins: no validator has the blocks up to here.
    unavailable_to: Height,
}

impl Progress {
    /// Notes a round in which the node lacks blocks before its snapshot. No validator has those up to `dropped_to`.
    ///
    /// `has_history` is not asked again after a step, because the store then fetches later blocks first.
    pub(crate) fn joins(&mut self, dropped_to: Option<Height>, has_history: impl FnOnce() -> bool) {
        let has_stepped = self.last_step.is_some() || self.unavailable_to > Height(0);
        let has_history = self.has_history.filter(|_| has_stepped).unwrap_or_else(has_history);
        self.has_history = Some(has_history);
        if let Some(to) = dropped_to.filter(|_| !has_history) {
            self.unavailable_to = self.unavailable_to.max(to);
        }
    }

    /// Notes a round in which the node has no snapshot to complete.
    pub(crate) fn has_joined(&mut self) {
        (self.has_history, self.unavailable_to) = (None, Height(0));
    }

    /// The height up to which a joining node waits for blocks in vain.
    pub(crate) fn unavailable_to(&self) -> Height {
        self.unavailable_to
    }

    /// The height up to which a node with `retention` may do without blocks. One that joins relies on no validator
    /// that prunes either, whose volume may be replaced next.
    pub(crate) fn droppable(&self, copies: &OtherCopies<'_>) -> Height {
        copies.lasting().max(self.unavailable_to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_joining_node_gives_up_no_history_that_it_has_or_has_fetched() {
        #[rustfmt::skip]
        let table = [
            // In each round: the last block that no validator has, and whether the node seems to have history.
            ([(None, false),    (Some(7), false)], 7, "it is empty"),
            ([(Some(7), true),  (Some(7), true)],  0, "it has older blocks"),
            ([(None, false),    (Some(7), true)],  0, "it has fetched blocks from a validator that is lost"),
            ([(Some(7), false), (Some(9), true)],  9, "the validators prune on while it fetches the rest"),
        ];
        for (rounds, expected, why) in table {
            let mut progress = Progress::default();
            for (dropped_to, has_history) in rounds {
                progress.joins(dropped_to.map(Height), || has_history);
            }
            assert_eq!(progress.unavailable_to(), Height(expected), "{why}");
        }
    }
}
