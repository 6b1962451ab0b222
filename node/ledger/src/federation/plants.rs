//! Rules that are broken on purpose. The simulation must find each.

use std::cell::Cell;

thread_local! {
    /// A run of the simulation has one thread.
    static PLANTED: Cell<Option<Plant>> = const { Cell::new(None) };
}

/// A broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
    /// A registration counts whichever chain it names.
    RegistrationOfAnyChain,
    /// A member may propose at any rate.
    ProposalsWithoutRate,
    /// A payer can use an idempotency key again.
    KeyUsedTwice,
}

/// Breaks this rule, and no other, for all records in this thread.
pub fn plant(plant: Option<Plant>) {
    PLANTED.set(plant);
}

impl Plant {
    pub(crate) fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}
