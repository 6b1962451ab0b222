//! The entries of the [`crate::registry`] for replacements and allowances, and how they are read.

use super::{Allowance, AllowanceEnd, AllowanceState, GrantedAllowance, Price, Replacement};
use crate::{
    ids::{OutputReference, PublicKey, TransactionId},
    limits::SUCCESSORS_MAX,
    registry::{Entry, REPLACEMENT, Registry, SUCCESSOR, hashed, number_in, padded},
    rules::{OutputState, View},
    work::ENTRY_STEPS,
};

/// The key whose value is the successor of a key. It is no hash, so that a scan of the state finds all replacements.
pub fn successor_key(key: &PublicKey) -> OutputReference {
    OutputReference { transaction: TransactionId(key.0), index: SUCCESSOR }
}

/// The key whose value is the statement that has replaced a key, or the delivery that has brought it to this shard.
pub fn replacement_key(key: &PublicKey) -> OutputReference {
    OutputReference { transaction: TransactionId(key.0), index: REPLACEMENT }
}

/// The key whose value is the total after a use of an allowance.
pub(crate) fn use_key(allowance: TransactionId, number: u32) -> OutputReference {
    hashed(&[b"cairn/allowance-use/1", &allowance.0, &number.to_be_bytes()])
}

/// The keys of the values that [`allowance_entries`] lists.
pub(crate) fn allowance_keys(id: TransactionId) -> [OutputReference; 6] {
    std::array::from_fn(|part| hashed(&[b"cairn/allowance/1", &id.0, &[part as u8]]))
}

/// The entries of the statement `id`. They outlast its block, which may be pruned. A price of 0 stands for none.
pub(crate) fn allowance_entries(
    id: TransactionId,
    granted: &GrantedAllowance,
) -> impl Iterator<Item = Entry> + use<> {
    let GrantedAllowance { owner, granted_by, spender, allowance } = *granted;
    let price = allowance.price.unwrap_or(Price::new(TransactionId([0; 32]), 0));
    let numbers = [allowance.amount, allowance.until, price.amount].map(u64::to_be_bytes);
    let numbers = padded(numbers.as_flattened());
    let values = [owner.0, granted_by.0, spender.0, allowance.asset.0, price.asset.0, numbers.0];
    allowance_keys(id).into_iter().zip(values.map(TransactionId))
}

#[doc(hidden)]
impl Replacement {
    /// The replacement that an entry of the registry records, if it has a [`successor_key`].
    pub fn in_entry((key, value): &Entry) -> Option<Self> {
        (key.index == SUCCESSOR)
            .then(|| Self::new(PublicKey(key.transaction.0), PublicKey(value.0)))
    }

    /// The entries of the statement or the delivery `id`.
    pub(crate) fn entries(self, id: TransactionId) -> [Entry; 2] {
        let successor = TransactionId(self.successor.0);
        [(successor_key(&self.key), successor), (replacement_key(&self.key), id)]
    }
}

impl Registry<'_> {
    /// The key that has replaced this one.
    pub fn successor(&mut self, view: &View, key: &PublicKey) -> Option<PublicKey> {
        self.get(view, successor_key(key)).map(|value| PublicKey(value.0))
    }

    /// The only key that signs for an address: its last successor, or the address itself. `None` beyond
    /// [`SUCCESSORS_MAX`]. That also ends a circle, which a shard's own replacements can form with inherited ones.
    pub fn present_signer(&mut self, view: &View, address: &PublicKey) -> Option<PublicKey> {
        let mut signer = *address;
        for _ in 0..=SUCCESSORS_MAX {
            let Some(successor) = self.successor(view, &signer) else { return Some(signer) };
            // An entry that the block has read before is not counted again, so the walk itself is.
            self.meter.add(ENTRY_STEPS / 10);
            signer = successor;
        }
        None
    }

    /// The allowance that the statement with this id grants.
    pub fn granted_allowance(
        &mut self,
        view: &View,
        id: TransactionId,
    ) -> Option<GrantedAllowance> {
        let keys = allowance_keys(id);
        self.prefetch(view, keys);
        let [owner, granted_by, spender, asset, price_asset, numbers] =
            keys.map(|key| self.get(view, key));
        let numbers = numbers?.0;
        let [amount, until, price] = [0, 8, 16].map(|at| number_in(padded(&numbers[at..])));
        let price = Some(Price::new(price_asset?, price)).filter(|price| price.amount > 0);
        Some(GrantedAllowance {
            owner: PublicKey(owner?.0),
            granted_by: PublicKey(granted_by?.0),
            spender: PublicKey(spender?.0),
            allowance: Allowance::new(asset?, amount, until, price),
        })
    }

    /// The allowance that the statement with this id grants, with its uses.
    pub fn allowance(&mut self, view: &View, id: TransactionId) -> Option<AllowanceState> {
        let granted = self.granted_allowance(view, id)?;
        let uses = self.last_number(view, |number| use_key(id, number));
        let total = self.total_after(view, id, uses)?;
        Some(AllowanceState {
            id,
            granted,
            uses,
            total,
            end: self.allowance_end(view, id, &granted),
        })
    }

    /// The total after so many uses of an allowance; `None` if it has fewer.
    pub(crate) fn total_after(&mut self, view: &View, id: TransactionId, uses: u32) -> Option<u64> {
        if uses == 0 { Some(0) } else { self.get(view, use_key(id, uses)).map(number_in) }
    }

    pub(crate) fn allowance_end(
        &mut self,
        view: &View,
        id: TransactionId,
        granted: &GrantedAllowance,
    ) -> Option<AllowanceEnd> {
        // The value of a spent output is its spender.
        if let Some(OutputState::Spent(by)) =
            self.state(view, OutputReference { transaction: id, index: 0 })
        {
            return Some(AllowanceEnd::Revoked(*by));
        }
        self.successor(view, &granted.granted_by).map(|_| AllowanceEnd::Replaced)
    }
}
