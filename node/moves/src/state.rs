//! What a carrier reads of the ledger to which it writes.

use cairn_ledger::{
    ids::{ChainId, TransactionId},
    link::{Move, MoveState, Tallies},
    policy::Policy,
    registry::Registry,
    rules::View,
};

/// The state of a ledger. A wrong answer only leads to transactions that are refused or left out.
pub trait State {
    /// Names the moves with `other` that are read next, so that a store can read them together.
    fn prepare(&mut self, _other: ChainId, _records: &[&Move]) {}
    /// What the ledger knows of a move.
    fn move_state(&mut self, record: &Move) -> MoveState;
    /// The tallies of an asset, by its id on this ledger.
    fn tallies(&mut self, other: ChainId, asset: TransactionId) -> Tallies;
    /// Whether this voucher has ever arrived.
    fn has_voucher(&mut self, id: TransactionId) -> bool;
    /// The current version of a class; 0 if there is none.
    fn class_version(&mut self, name: &str) -> u32;
    /// The policy in force.
    fn policy(&mut self) -> Policy;
}

impl State for Registry<'_> {
    fn prepare(&mut self, other: ChainId, records: &[&Move]) {
        self.prefetch(&View::default(), records.iter().flat_map(|it| it.keys(other)));
    }
    fn move_state(&mut self, record: &Move) -> MoveState {
        Registry::move_state(self, &View::default(), record.id())
    }
    fn tallies(&mut self, other: ChainId, asset: TransactionId) -> Tallies {
        Registry::tallies(self, &View::default(), other, asset)
    }
    fn has_voucher(&mut self, id: TransactionId) -> bool {
        self.is_voucher(&View::default(), id)
    }
    fn class_version(&mut self, name: &str) -> u32 {
        self.version(&View::default(), name)
    }
    fn policy(&mut self) -> Policy {
        Policy::clone(&Registry::policy(self, &View::default()))
    }
}
