//! The balances of a key on one shard at one height, for reads that add up all shards.

use std::collections::HashMap;

use cairn_api_types::accounts::{Amounts, BalanceEntry};

use super::lists::is_absent;
use crate::{
    Client, Height, Page, PublicKey, Query, Result, TransactionId,
    accounts::{account_path, sorted_page},
};

/// One request reads the balances of most keys. Each further asset of a key with more takes a request of its own.
pub(super) struct Holdings<'a> {
    pub(super) shard: &'a Client,
    pub(super) as_of: Height,
    owner: PublicKey,
    rows: HashMap<TransactionId, BalanceEntry>,
    is_complete: bool,
    /// Whether the rows are sums of unspent outputs, and so lack the rules of their assets.
    is_summed: bool,
}

impl<'a> Holdings<'a> {
    /// `query` has the height, and may have an asset. If `is_present`, a validator that prunes gives its last height.
    pub(super) fn read(
        shard: &'a Client,
        owner: PublicKey,
        query: Query,
        is_present: bool,
    ) -> Result<Self> {
        let asset = query.asset_id();
        let mut holdings = Self {
            shard,
            as_of: Height(0),
            owner,
            rows: HashMap::new(),
            is_complete: true,
            is_summed: false,
        };
        let path = account_path(&owner, "balances");
        let rows = match shard.first_page::<BalanceEntry>(&path, query.clone().page_size(1000)) {
            Ok(page) => {
                holdings.as_of = page.as_of;
                holdings.is_complete = page.next_cursor.is_none();
                page.items
            }
            // The asset has never reached this shard. A move of it may still be under way at this height.
            Err(error) if asset.is_some() && is_absent(&error) => {
                let cutoff = query.without(&["asset_id"]).page_size(1);
                holdings.as_of = match cutoff.value("as_of").and_then(|height| height.parse().ok())
                {
                    Some(height) => Height(height),
                    None => shard.first_page::<BalanceEntry>(&path, cutoff)?.as_of,
                };
                Vec::new()
            }
            Err(error) if is_present && error.is_pruned() => {
                let (as_of, balances) = shard.summed_balances(&owner, asset)?;
                holdings.as_of = as_of;
                holdings.is_summed = true;
                balances.into_iter().map(BalanceEntry::from).collect()
            }
            Err(error) => return Err(error),
        };
        holdings.rows = rows.into_iter().map(|row| (row.balance.asset_id, row)).collect();
        Ok(holdings)
    }

    /// The row of an asset by its id on this shard; `None` if the key has nothing.
    pub(super) fn row(&self, asset: &TransactionId) -> Result<Option<BalanceEntry>> {
        let row = match self.rows.get(asset) {
            None if !self.is_complete => {
                let query = Query::new().asset(asset).as_of(self.as_of);
                match self.shard.first_page(&account_path(&self.owner, "balances"), query) {
                    Err(error) if is_absent(&error) => None,
                    page => page?.items.pop(),
                }
            }
            row => row.copied(),
        };
        Ok(row.filter(|row| row.balance.amounts != Amounts::default()))
    }

    /// A page for a query with only a cursor and a limit.
    pub(super) fn page(&self, query: Query) -> Result<Page<BalanceEntry>> {
        if !self.is_complete {
            return self
                .shard
                .first_page(&account_path(&self.owner, "balances"), query.as_of(self.as_of));
        }
        let rows = self.rows.values().copied().collect();
        Ok(sorted_page(self.as_of, rows, &query, |row| row.balance.asset_id.to_string()))
    }

    pub(super) fn with_rules(&self, row: BalanceEntry) -> Result<BalanceEntry> {
        if self.is_summed { self.shard.with_rules(&self.owner, row.balance) } else { Ok(row) }
    }

    /// The row of the asset in the query, also if it is zero.
    pub(super) fn only_row(&self) -> Option<BalanceEntry> {
        self.rows.values().next().copied()
    }
}

/// Adds or subtracts each part.
pub(super) fn plus(amounts: Amounts, sign: i128, other: Amounts) -> Amounts {
    let amounts = <[i128; 4]>::from(amounts);
    let other = <[i128; 4]>::from(other);
    std::array::from_fn(|part| amounts[part].saturating_add(other[part].saturating_mul(sign)))
        .into()
}
