//! Reads at one height. All of them may block for the disk.

use std::sync::Arc;

use cairn_api_types::{
    DecisionTime,
    accounts::{Amounts, Balance, Holding, Movement, OpenEscrow, Supply},
};
use cairn_ledger::{
    class::Decimals,
    ids::{Height, PublicKey, TransactionId},
};
use cairn_store::StoreError;

use crate::{
    names::{name_of, number_of},
    roster::Roster,
    rows::{Account, Effect, Family, Owners, Posted, Totals, ordinal, place_of},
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

    /// The keys from `first` to `last` that have ever had shares, or some if there are more than `most`. The ids of assets
    /// in that range pass for keys, so it should be narrow.
    pub fn keys_between(
        &self,
        first: &PublicKey,
        last: &PublicKey,
        most: usize,
    ) -> Result<Vec<PublicKey>, StoreError> {
        let range = Family::Number.key(&first.0)..=Family::Number.key(&last.0);
        let rows = self.table.keys_within(range, most)?;
        Ok(rows.iter().filter_map(|row| row.last_chunk().copied().map(PublicKey)).collect())
    }

    /// What a key has of an asset.
    pub fn balance(&self, owner: &PublicKey, asset: &TransactionId) -> Result<Amounts, StoreError> {
        match (number_of(&self.table, &owner.0)?, number_of(&self.table, &asset.0)?) {
            (Some(owner), Some(asset)) => self.amounts(owner, asset),
            _ => Ok(Amounts::default()),
        }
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
        let Some(owner) = number_of(&self.table, &owner.0)? else { return Ok(Listed::empty()) };
        let assets = Roster(&self.table, Family::Assets.key(&owner)).at(self.height, from, most)?;
        assets.try_map(|asset: u64| {
            let asset_id = TransactionId(name_of(&self.table, asset)?);
            let home = self.totals(asset)?.and_then(|it| it.home);
            Ok(Balance { asset_id, home, amounts: self.amounts(owner, asset)? })
        })
    }

    /// The holders of an asset, the oldest first. Their amounts add up to the circulating shares.
    pub fn holders(
        &self,
        asset: &TransactionId,
        from: u64,
        most: usize,
    ) -> Result<Listed<Holding>, StoreError> {
        let Some(asset) = number_of(&self.table, &asset.0)? else { return Ok(Listed::empty()) };
        let holders =
            Roster(&self.table, Family::Holders.key(&asset)).at(self.height, from, most)?;
        holders.try_map(|owners: Owners| {
            let amount = self.holding(asset, &owners)?.filter(|it| *it > 0);
            let amount = amount.ok_or_else(|| self.table.unusable("a holding is missing"))?;
            let Owners { keys: public_keys, signatures, receiver: escrow_receiver } = owners;
            Ok(Holding {
                public_keys,
                signatures,
                escrow_receiver,
                amount: amount.unsigned_abs(),
                decimals: Decimals(0),
            })
        })
    }

    /// The sums of an asset; `None` if no asset with shares has this id.
    pub fn supply(&self, asset: &TransactionId) -> Result<Option<Supply>, StoreError> {
        let Some(number) = number_of(&self.table, &asset.0)? else { return Ok(None) };
        let totals = self.totals(number)?;
        Ok(totals.map(|Totals { issued, retired, moved_out, moved_in, home, holders, .. }| {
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
                ..Supply::default()
            }
        }))
    }

    /// The part of an asset's retired shares that its authority has withdrawn.
    pub fn withdrawn(&self, asset: &TransactionId) -> Result<u128, StoreError> {
        let Some(number) = number_of(&self.table, &asset.0)? else { return Ok(0) };
        Ok(self.totals(number)?.map_or(0, |totals| totals.withdrawn.unsigned_abs()))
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
        let table = &*self.table;
        let Some(owner) = number_of(table, &owner.0)? else { return Ok(Listed::empty()) };
        let key = |asset: u64, place: u64| Family::Movement.key(&((owner, asset), place));
        let posted = |place: u64| table.required::<Posted>(&Family::Transaction.key(&place));
        // One more row is the start of the next part.
        let rows = most.saturating_add(1);
        let mut items = Vec::new();
        if let Some(asset) = asset {
            let Some(asset) = number_of(table, &asset.0)? else { return Ok(Listed::empty()) };
            let keys = key(asset, first)..=key(asset, last);
            for effect in table.scan::<Effect>(keys, newest_first, rows)? {
                items.push(self.movement(&posted(effect.place)?, effect)?);
            }
        } else {
            let bound = |place: u64| Family::MovementOfKey.key(&(owner, place));
            for place in table.scan::<u64>(bound(first)..=bound(last), newest_first, rows)? {
                let posted = posted(place)?;
                items.push(self.movement(&posted, table.required(&key(posted.asset, place))?)?);
            }
        }
        let mut listed = Listed { items, next: None };
        listed.truncate(most);
        Ok(listed)
    }

    /// A balance by the numbers of its key and asset. An earlier one is in the last movement up to that height.
    fn amounts(&self, owner: u64, asset: u64) -> Result<Amounts, StoreError> {
        let account: Account =
            self.table.get(&Family::Account.key(&(owner, asset)))?.unwrap_or_default();
        if account.since <= self.height {
            return Ok(account.balance);
        }
        let key = |place: u64| Family::Movement.key(&((owner, asset), place));
        let keys = key(0)..=key(ordinal(self.height.next(), 0) - 1);
        let last = self.table.scan::<Effect>(keys, true, 1)?.pop();
        Ok(last.map(|it| it.balance).unwrap_or_default())
    }

    fn totals(&self, asset: u64) -> Result<Option<Totals>, StoreError> {
        Ok(Series(&self.table, Family::Supply.key(&asset)).at(self.height)?)
    }

    /// The holding of a sole owner follows from its balance.
    fn holding(&self, asset: u64, owners: &Owners) -> Result<Option<i128>, StoreError> {
        let Some(key) = owners.only_key().filter(|_| owners.signatures == 1) else {
            let series = Series(&self.table, Family::Holding.key(&(asset, owners.clone())));
            return Ok(series.at::<(i128, u64)>(self.height)?.map(|(amount, _)| amount));
        };
        let Some(owner) = number_of(&self.table, &key.0)? else { return Ok(None) };
        let repeated = Series(&self.table, Family::Repeated.key(&(owner, asset)));
        Ok(Some(self.amounts(owner, asset)?.own - repeated.at::<i128>(self.height)?.unwrap_or(0)))
    }

    fn movement(&self, posted: &Posted, effect: Effect) -> Result<Movement, StoreError> {
        let Effect { place, kind, net, balance, retired, counterparties, counterparties_complete } =
            effect;
        let (height, index) = place_of(place);
        let keys = counterparties.into_iter().map(|it| name_of(&self.table, it).map(PublicKey));
        Ok(Movement {
            transaction_id: posted.id,
            asset_id: TransactionId(name_of(&self.table, posted.asset)?),
            home: self.totals(posted.asset)?.and_then(|it| it.home),
            decided: DecisionTime { height, index, time_ms: posted.time_ms },
            kind,
            net,
            balance,
            retired,
            counterparties: keys.collect::<Result<Vec<_>, _>>()?,
            counterparties_complete,
            group: posted.group,
        })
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
    fn empty() -> Self {
        Self { items: Vec::new(), next: None }
    }

    fn try_map<U>(
        self,
        convert: impl FnMut(T) -> Result<U, StoreError>,
    ) -> Result<Listed<U>, StoreError> {
        let items = self.items.into_iter().map(convert).collect::<Result<_, _>>()?;
        Ok(Listed { items, next: self.next })
    }
}
