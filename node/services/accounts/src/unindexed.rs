//! Balances without the index: the sums of a key's unspent outputs, which the store lists.
//!
//! The work follows the number of those outputs, and has limits. The amounts are those of the index, except for an
//! imported output that lists other keys than its condition has: it counts only for keys that are in both.

use std::{collections::hash_map::Entry, sync::Arc};

use cairn_api_types::accounts::{Amounts, Balance};
use cairn_ledger::{
    block::Place,
    ids::{Height, PublicKey, TransactionId},
    transaction::parse_stored,
};
use cairn_query::{origin::first_transaction, unreadable};
use cairn_store::{StoreError, StoreReader, UnspentList, UnspentOutput, UnspentRange};
use foldhash::HashMap;

use crate::{Listed, posting::Posting, source::simple_shares};

/// The outputs that are read from the store at a time.
const PART_OUTPUTS: usize = 4096;

/// The limits of one read.
#[derive(Clone, Copy, Debug)]
pub struct SumLimits {
    /// The outputs that it looks at.
    outputs: usize,
    /// The bytes of the transactions that it parses: the first of each asset, and those with outputs that are not simple.
    parsed_bytes: usize,
}

impl SumLimits {
    /// Work that costs less than keeping the index current.
    pub const SMALL: Self = Self { outputs: 100, parsed_bytes: 256 << 10 };
    /// As many outputs as other requests look at, and some thousand ordinary transactions.
    pub const LARGE: Self = Self { outputs: UnspentRange::PASSED_MAX, parsed_bytes: 16 << 20 };
}

/// Why the unspent outputs give no balance.
#[derive(Debug, thiserror::Error)]
pub enum NotSummed {
    /// A limit of the work is reached.
    #[error("the key has too many outputs to add them up")]
    TooMuch,
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// One read of a key's balances after a stored block. It blocks for the disk.
pub struct UnindexedAccount {
    store: Arc<dyn StoreReader>,
    owner: PublicKey,
    height: Height,
    limits: SumLimits,
    parsed_bytes: usize,
}

/// The unspent outputs of one asset that list the key.
#[derive(Default)]
struct Outputs {
    asset: TransactionId,
    /// The sum of the simple ones.
    simple: i128,
    /// The others, by their transaction and index. Only their text tells joint shares from an escrow.
    complex: Vec<(Place, u32)>,
}

impl UnindexedAccount {
    pub(crate) fn new(
        store: Arc<dyn StoreReader>,
        owner: PublicKey,
        height: Height,
        limits: SumLimits,
    ) -> Self {
        Self { store, owner, height, limits, parsed_bytes: 0 }
    }

    /// The same as [`crate::AccountsAt::balance_row`].
    pub fn balance_row(mut self, asset: TransactionId) -> Result<Balance, NotSummed> {
        let outputs = self.outputs_by_asset(UnspentList::Holding(self.owner, asset))?.pop();
        self.balance(&outputs.unwrap_or(Outputs { asset, ..Outputs::default() }))
    }

    /// The rows of [`crate::AccountsAt::balances`], in the order of their oldest unspent outputs. The two lists have
    /// different positions, so `from` must be 0 or from this list.
    pub fn balances(mut self, from: u64, most: usize) -> Result<Listed<Balance>, NotSummed> {
        let assets = self.outputs_by_asset(UnspentList::Owner(self.owner))?;
        let mut items = Vec::new();
        for (position, outputs) in (0..).zip(assets).filter(|(position, _)| *position >= from) {
            let balance = self.balance(&outputs)?;
            if balance.amounts == Amounts::default() {
                continue;
            }
            if items.len() == most {
                return Ok(Listed { items, next: Some(position) });
            }
            items.push(balance);
        }
        Ok(Listed { items, next: None })
    }

    fn outputs_by_asset(&self, list: UnspentList) -> Result<Vec<Outputs>, NotSummed> {
        let mut assets: Vec<Outputs> = Vec::new();
        let mut positions = HashMap::default();
        let most = PART_OUTPUTS.min(self.limits.outputs + 1);
        let mut range = UnspentRange::first(list, self.height, most);
        let mut examined = 0;
        while examined <= self.limits.outputs {
            let part = self.store.unspent_outputs(&range)?;
            examined += part.examined;
            for UnspentOutput { place, at, row } in part.outputs {
                let position = match positions.entry(row.asset) {
                    Entry::Occupied(known) => *known.get(),
                    Entry::Vacant(new) => {
                        assets.push(Outputs { asset: row.asset, ..Outputs::default() });
                        *new.insert(assets.len() - 1)
                    }
                };
                match simple_shares(&row) {
                    Some(shares) => assets[position].simple += i128::from(shares.amount),
                    None => assets[position].complex.push((place, at.index)),
                }
            }
            range.after = part.next;
            if range.after.is_none() {
                return Ok(assets);
            }
        }
        Err(NotSummed::TooMuch)
    }

    /// The balance is zero for an asset without shares, such as an election.
    fn balance(&mut self, outputs: &Outputs) -> Result<Balance, NotSummed> {
        let asset_id = outputs.asset;
        let creation = match first_transaction(&*self.store, &asset_id)? {
            Some(place) if place.height <= self.height => self.posting(place)?,
            _ => None,
        };
        let Some(Posting { home, .. }) = creation else {
            return Ok(Balance { asset_id, home: None, amounts: Amounts::default() });
        };
        let mut amounts = Amounts { own: outputs.simple, ..Amounts::default() };
        for of_transaction in outputs.complex.chunk_by(|(one, _), (other, _)| one == other) {
            let (place, _) = of_transaction[0];
            let Some(posting) = self.posting(place)? else { continue };
            for (index, shares) in &posting.outputs {
                let is_unspent = of_transaction.binary_search_by_key(index, |(_, index)| *index);
                if is_unspent.is_ok() && shares.owners.keys.contains(&self.owner) {
                    shares.owners.credit(&self.owner, i128::from(shares.amount), &mut amounts);
                }
            }
        }
        Ok(Balance { asset_id, home, amounts })
    }

    fn posting(&mut self, place: Place) -> Result<Option<Posting>, NotSummed> {
        if self.parsed_bytes >= self.limits.parsed_bytes {
            return Err(NotSummed::TooMuch);
        }
        let text = self.store.transaction(place)?;
        let text = text.ok_or(StoreError::Damaged { height: place.height })?;
        self.parsed_bytes += text.len();
        Ok(Posting::of(&parse_stored(text).map_err(|why| unreadable(place, why))?))
    }
}
