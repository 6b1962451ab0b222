//! The run of batches that one origin has sent while no other sent any.
//!
//! The batches of one origin have their order anyway. So in a long run, the log has nothing to decide: the batches are
//! *alone*, and skip it. The first batch of another origin ends the run.

use cairn_ledger::{ids::Peer, planted};

/// After so many batches of a run, a proposer no longer waits for the log.
pub(super) const UNAWAITED_AFTER: u32 = 32;

/// After so many, the origin no longer appends to the log. It is later, because the peers may see another start of the
/// run, and would then wait in vain.
pub(super) const UNLOGGED_AFTER: u32 = 2 * UNAWAITED_AFTER;

#[derive(Default)]
pub(super) struct Run {
    origin: Peer,
    batches: u32,
}

impl Run {
    /// Counts a batch that has entered the pool. Returns whether it is alone.
    pub(super) fn add(&mut self, origin: Peer) -> bool {
        if origin != self.origin && !planted!(AloneForGood) {
            *self = Self { origin, batches: 0 };
        }
        self.batches = self.batches.saturating_add(1);
        self.batches > UNAWAITED_AFTER
    }

    /// Whether the next batch of this origin goes to the log.
    pub(super) fn needs_log(&self, origin: Peer) -> bool {
        origin != self.origin || self.batches < UNLOGGED_AFTER
    }
}
