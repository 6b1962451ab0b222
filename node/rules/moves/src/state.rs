//! What a carrier reads of the ledger to which it writes.

use cairn_ledger::{
    ids::{ChainId, PublicKey, TransactionId},
    link::{Move, MoveState, Tallies},
    policy::Policy,
    registry::{Registry, class_key},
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
    /// Whether the ledger has declared a class of this name before it became a later shard.
    fn has_own_class(&mut self, _name: &str) -> bool {
        false
    }
    /// Whether this key has a successor.
    fn is_replaced(&mut self, _key: &PublicKey) -> bool {
        false
    }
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
    fn has_own_class(&mut self, name: &str) -> bool {
        let view = View::default();
        let first = class_key(name, 1);
        !self.is_shared_class(&view, first) && self.get(&view, first).is_some()
    }
    fn is_replaced(&mut self, key: &PublicKey) -> bool {
        self.successor(&View::default(), key).is_some()
    }
    fn policy(&mut self) -> Policy {
        Policy::clone(&Registry::policy(self, &View::default()))
    }
}
