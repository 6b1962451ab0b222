//! Reads at one height. All of them may block for the disk.

use std::sync::Arc;

use cairn_api_types::accounts::{Amounts, Balance, Holding, Movement, OpenEscrow, Supply};
use cairn_ledger::ids::{Height, PublicKey, TransactionId};
use cairn_store::StoreError;

use crate::{
    roster::Roster,
    rows::{Family, Owners, Totals, ordinal},
    series::Series,
    table::Table,
};

/// The accounts after one block. A rebuild of the index waits until this value is dropped.
pub struct AccountsAt {
    pub(crate) table: Arc<Table>,
    pub(crate) height: Height,
}

/// A part of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed<T> {
    /// The rows.
    pub items: Vec<T>,
    /// The `from` of the next part, if there are more rows. It is the same on every validator.
    pub next: Option<u64>,
}

/// Selects movements.
#[derive(Clone, Copy, Debug)]
pub struct MovementRange {
    /// Those of this key.
    pub owner: PublicKey,
    /// Only those of this asset.
    pub asset: Option<TransactionId>,
    /// Only those after this block.
    pub opening: Height,
    /// Reverses the order of the chain.
    pub newest_first: bool,
    /// [`Listed::next`] of the previous part.
    pub from: Option<u64>,
    /// The maximum number.
    pub most: usize,
}

impl AccountsAt {
    /// The accounts at `height`, if that is earlier.
    #[must_use]
    pub fn earlier(&self, height: Height) -> Self {
        Self { table: Arc::clone(&self.table), height: height.min(self.height) }
    }

    /// What a key has of an asset.
    pub fn balance(&self, owner: &PublicKey, asset: &TransactionId) -> Result<Amounts, StoreError> {
        let series = Series(&self.table, Family::Balance.key(&(*owner, *asset)));
        Ok(series.at::<(Amounts, u64)>(self.height)?.unwrap_or_default().0)
    }

    /// The same as a row of a list.
    pub fn balance_row(
        &self,
        owner: &PublicKey,
        asset_id: TransactionId,
    ) -> Result<Balance, StoreError> {
        let home = self.supply(&asset_id)?.and_then(|it| it.home);
        Ok(Balance { asset_id, home, amounts: self.balance(owner, &asset_id)? })
    }

    /// The balances of a key that are not zero, the oldest first. The list begins with `from` 0.
    pub fn balances(
        &self,
        owner: &PublicKey,
        from: u64,
        most: usize,
    ) -> Result<Listed<Balance>, StoreError> {
        let assets = Roster(&self.table, Family::Assets.key(owner)).at(self.height, from, most)?;
        assets.try_map(|asset_id| self.balance_row(owner, asset_id))
    }

    /// The holders of an asset, the oldest first. Their amounts add up to the circulating shares.
    pub fn holders(
        &self,
        asset: &TransactionId,
        from: u64,
        most: usize,
    ) -> Result<Listed<Holding>, StoreError> {
        let holders =
            Roster(&self.table, Family::Holders.key(asset)).at(self.height, from, most)?;
        holders.try_map(|owners: Owners| {
            let series = Series(&self.table, Family::Holding.key(&(*asset, owners.clone())));
            let holding = series.at::<(i128, u64)>(self.height)?;
            let (amount, _) = holding.ok_or_else(|| self.table.unusable("a holding is missing"))?;
            let Owners { keys: public_keys, signatures, receiver: escrow_receiver } = owners;
            Ok(Holding { public_keys, signatures, escrow_receiver, amount: amount.unsigned_abs() })
        })
    }

    /// The sums of an asset; `None` if no asset with shares has this id.
    pub fn supply(&self, asset: &TransactionId) -> Result<Option<Supply>, StoreError> {
        let totals = Series(&self.table, Family::Supply.key(asset)).at(self.height)?;
        Ok(totals.map(|Totals { issued, retired, moved_out, moved_in, home, holders }| {
            let [issued, retired, moved_out, moved_in] =
                [issued, retired, moved_out, moved_in].map(i128::unsigned_abs);
            let circulating = issued + moved_in - retired - moved_out;
            Supply {
                asset_id: *asset,
                home,
                issued,
                retired,
                moved_out,
                moved_in,
                circulating,
                holders,
            }
        }))
    }

    /// The unspent escrows of which a key is the sender or the receiver, the oldest first.
    pub fn escrows(
        &self,
        party: &PublicKey,
        from: u64,
        most: usize,
    ) -> Result<Listed<OpenEscrow>, StoreError> {
        Ok(Roster(&self.table, Family::Escrows.key(party)).at(self.height, from, most)?)
    }

    /// The transactions that changed a balance of a key.
    pub fn movements(&self, range: &MovementRange) -> Result<Listed<Movement>, StoreError> {
        let MovementRange { owner, asset, opening, newest_first, from, most } = *range;
        let mut first = ordinal(opening.min(self.height).next(), 0);
        let mut last = ordinal(self.height.next(), 0) - 1;
        match from {
            Some(from) if newest_first => last = last.min(from),
            Some(from) => first = first.max(from),
            None => {}
        }
        let key = |place: u64| Family::Movement.key(&(owner, place));
        // One more row is the start of the next part.
        let rows = most.saturating_add(1);
        let items: Vec<Movement> = match asset {
            None => self.table.scan(key(first)..=key(last), newest_first, rows)?,
            Some(asset) => {
                let bound = |place| Family::MovementOfAsset.key(&((owner, asset), place));
                let places = self.table.scan(bound(first)..=bound(last), newest_first, rows)?;
                places
                    .into_iter()
                    .map(|it| self.table.required(&key(it)))
                    .collect::<Result<_, _>>()?
            }
        };
        let mut listed = Listed { items, next: None };
        listed.truncate(most);
        Ok(listed)
    }
}

impl Listed<Movement> {
    /// Leaves the rows after the first `most` to the next part.
    pub fn truncate(&mut self, most: usize) {
        let next = self.items.get(most).map(|it| ordinal(it.decided.height, it.decided.index));
        self.next = next.or(self.next);
        self.items.truncate(most);
    }
}

impl<T> Listed<T> {
    fn try_map<U>(
        self,
        convert: impl FnMut(T) -> Result<U, StoreError>,
    ) -> Result<Listed<U>, StoreError> {
        let items = self.items.into_iter().map(convert).collect::<Result<_, _>>()?;
        Ok(Listed { items, next: self.next })
    }
}
