//! The run of own batches while no other origin sends any.
//!
//! The batches of one origin have their order anyway. So in a long run the log has nothing to decide, and the batches
//! are [*alone*](super::Origin::is_alone): they skip it. Some still go through the log, and end the run if it has failed
//! them. So a bad leader is deposed, and the alerts see a broken log, as without a run.

use cairn_ledger::planted;

use super::Ending;

/// So many own batches are in blocks before one is alone.
pub(super) const ALONE_AFTER: u32 = 32;

/// In a long run, one of so many batches goes through the log.
const LOGGED_EVERY: u64 = 16;

/// The number of own batches that are in blocks since the last batch of another origin, or the last failure of the log.
#[derive(Default)]
pub(super) struct Run(u32);

impl Run {
    pub(super) fn note_other_origin(&mut self) {
        if !planted!(AloneForGood) {
            self.0 = 0;
        }
    }

    pub(super) fn note_own(&mut self, ending: Ending) {
        self.0 = match ending {
            Ending::Ordered | Ending::Alone => self.0.saturating_add(1),
            Ending::Direct | Ending::Expired => 0,
        };
    }

    pub(super) fn is_long(&self) -> bool {
        self.0 >= ALONE_AFTER
    }
}

/// The [`Origin::sequence`](super::Origin::sequence) of a validator's batch with this number.
pub fn sequence_of(number: u64, is_in_long_run: bool) -> u64 {
    2 * number + u64::from(is_in_long_run && !number.is_multiple_of(LOGGED_EVERY))
}
