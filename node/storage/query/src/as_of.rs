//! Reads at a height that the caller chooses, at or below the last stored block. They read only
//! blocks up to that height, which never change.

use std::{ops::RangeInclusive, sync::Arc};

use cairn_ledger::{
    block::{Block, Header, Place},
    ids::{Height, OutputReference, TransactionId},
    rules::{OutputState, Reads},
    validator_set::ValidatorSet,
};

use super::{Query, missing_at};
use cairn_store::{AssetRange, Located, StoreError, UnspentList, UnspentPart, UnspentRange};

impl Query {
    /// The header of a block.
    pub fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        self.store.header(height)
    }

    /// A block with all its transactions and its certificate.
    pub fn whole_block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.read_block(height)
    }

    /// The time of a stored block by its proposer's clock, in Unix milliseconds.
    ///
    /// # Errors
    /// When the store cannot be read or has no such block.
    pub fn time_of(&self, height: Height) -> Result<u64, StoreError> {
        let last = *self.last_time.lock();
        if let Some((_, time_ms)) = last.filter(|it| it.0 == height && height > self.pruned_to()) {
            return Ok(time_ms);
        }
        let time_ms = self.store.time_of(height)?;
        let time_ms = time_ms.ok_or_else(|| missing_at(Place { height, index: 0 }))?;
        *self.last_time.lock() = Some((height, time_ms));
        Ok(time_ms)
    }

    /// The blocks up to `as_of` with a time from `since_ms` to `until_ms`, both included. Times rise with heights.
    pub fn heights_between(
        &self,
        since_ms: Option<u64>,
        until_ms: Option<u64>,
        as_of: Height,
    ) -> Result<RangeInclusive<Height>, StoreError> {
        let before = |ms| self.last_before(ms, as_of);
        let first = since_ms.map_or(Ok(0), before)? + 1;
        let last = until_ms.map_or(Ok(as_of.0), |ms| before(ms.saturating_add(1)))?;
        Ok(Height(first)..=Height(last))
    }

    /// The last block up to `as_of` with an earlier time; 0 if there is none. A time among the kept blocks needs no
    /// dropped one.
    fn last_before(&self, time_ms: u64, Height(as_of): Height) -> Result<u64, StoreError> {
        let is_before = |height| Ok(self.time_of(Height(height))? < time_ms);
        let Height(dropped_to) = self.store.dropped_to();
        let is_kept =
            (1..as_of).contains(&dropped_to) && matches!(is_before(dropped_to + 1), Ok(true));
        let skipped = if is_kept { dropped_to } else { 0 };
        Ok(skipped + last_where(as_of - skipped, |it| is_before(skipped + it))?)
    }

    /// The place of a transaction that was committed at or before `as_of`.
    pub fn committed_at(
        &self,
        id: &TransactionId,
        as_of: Height,
    ) -> Result<Option<Place>, StoreError> {
        Ok(match self.store.locate(id)? {
            Some(Located::Committed(place)) if place.height <= as_of => Some(place),
            Some(Located::Committed(_) | Located::Refused(_)) | None => None,
        })
    }

    /// A range of an asset's committed transactions.
    pub fn transactions_along(
        &self,
        asset: &TransactionId,
        range: &AssetRange,
    ) -> Result<Vec<Place>, StoreError> {
        self.store.transactions_along(asset, range)
    }

    /// A part of a list of unspent outputs. It needs no block.
    pub fn unspent_part(&self, range: &UnspentRange) -> Result<UnspentPart, StoreError> {
        self.store.unspent_outputs(range)
    }

    /// The length of such a list; `None` at an old height.
    pub fn unspent_count(
        &self,
        list: UnspentList,
        as_of: Height,
    ) -> Result<Option<usize>, StoreError> {
        self.store.unspent_count(list, as_of)
    }

    /// As many outputs as a range allows, or all that it has. At an old height it may end early.
    pub fn unspent_outputs(&self, range: UnspentRange) -> Result<UnspentPart, StoreError> {
        range.read_bounded(|range| self.unspent_part(range))
    }

    /// The transaction that had spent each output at `as_of`, in the order of `outputs`.
    pub fn spenders(
        &self,
        outputs: Vec<OutputReference>,
        as_of: Height,
    ) -> Result<Vec<Option<TransactionId>>, StoreError> {
        let reads = Reads { transactions: Vec::new(), outputs };
        let view = self.store.view(&reads)?;
        let spender = |output| match view.outputs.get(output) {
            // The state has the spender as of the last block, which may be above `as_of`.
            Some(OutputState::Spent(by)) => {
                Ok(self.committed_at(by, as_of)?.is_some().then_some(*by))
            }
            Some(OutputState::Unspent(_) | OutputState::Unknown) | None => Ok(None),
        };
        reads.outputs.iter().map(spender).collect()
    }

    /// The validators that vote on the block at a height.
    pub fn validators_at(&self, height: Height) -> Arc<ValidatorSet> {
        Arc::clone(self.history().at(height))
    }
}

/// The last number from 1 to `most` with a property that all smaller ones have too; 0 if there is none.
pub(crate) fn last_where(
    most: u64,
    holds: impl Fn(u64) -> Result<bool, StoreError>,
) -> Result<u64, StoreError> {
    let mut low = 0;
    let mut high = most;
    while low < high {
        let middle = high - (high - low) / 2;
        if holds(middle)? { low = middle } else { high = middle - 1 }
    }
    Ok(low)
}
