//! Reads at a height that the caller chooses, at or below the last stored block. They read only
//! blocks up to that height, which never change.
//!
//! That height is called `as_of`. A *dropped* block is no longer in the node's own store, but may be read from a
//! backup. A *pruned* block cannot be read at all.

use std::{ops::RangeInclusive, sync::Arc};

use cairn_ledger::{
    block::{Block, Header, Place},
    ids::{Height, OutputReference, TransactionId},
    rules::{OutputState, Reads},
    validator_set::ValidatorSet,
};

use super::{Query, missing_at};
use cairn_store::{AssetRange, Located, StoreError, UnspentList, UnspentPart, UnspentRange};

/// The time of a block, in Unix milliseconds.
#[derive(Clone, Copy)]
pub(crate) struct BlockTime {
    height: Height,
    time_ms: u64,
}

impl Query {
    /// The header of a block; `None` if it is not stored.
    pub fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        self.store.header(height)
    }

    /// The headers of those blocks that are stored.
    pub fn headers(&self, heights: &[Height]) -> Result<Vec<Header>, StoreError> {
        let _scope = self.rehearse(heights, |height| self.header(**height));
        heights.iter().filter_map(|height| self.header(*height).transpose()).collect()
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
        // The cached time does not count once its block is pruned, so that the answer does not depend on earlier reads.
        let last = *self.last_time.lock();
        if let Some(last) = last
            && last.height == height
            && height > self.pruned_to()
        {
            return Ok(last.time_ms);
        }
        let time_ms = self.store.time_of(height)?;
        let time_ms = time_ms.ok_or_else(|| missing_at(Place { height, index: 0 }))?;
        *self.last_time.lock() = Some(BlockTime { height, time_ms });
        Ok(time_ms)
    }

    /// The blocks up to `as_of` with a time from `since_ms` to `until_ms`, both included. Times rise with heights.
    pub fn heights_between(
        &self,
        since_ms: Option<u64>,
        until_ms: Option<u64>,
        as_of: Height,
    ) -> Result<RangeInclusive<Height>, StoreError> {
        let first = match since_ms {
            Some(since_ms) => self.last_block_before(since_ms, as_of)?.next(),
            None => Height(1),
        };
        let last = match until_ms {
            Some(until_ms) => self.last_block_before(until_ms.saturating_add(1), as_of)?,
            None => as_of,
        };
        Ok(first..=last)
    }

    /// The last block up to `as_of` with an earlier time; 0 if there is none.
    fn last_block_before(&self, time_ms: u64, as_of: Height) -> Result<Height, StoreError> {
        let is_before = |height: u64| -> Result<bool, StoreError> {
            Ok(self.time_of(Height(height))? < time_ms)
        };
        // If the first kept block is early enough, the search reads no dropped block.
        let Height(dropped_to) = self.store.dropped_to();
        let is_among_kept =
            (1..as_of.0).contains(&dropped_to) && matches!(is_before(dropped_to + 1), Ok(true));
        let skipped = if is_among_kept { dropped_to } else { 0 };
        let offset = last_where(as_of.0 - skipped, |offset| is_before(skipped + offset))?;
        Ok(Height(skipped + offset))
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

    /// The length of a list of unspent outputs; `None` at an old height, and while the lists are built or far behind.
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
        let spent = view.outputs.values().filter_map(|state| match state {
            OutputState::Spent(spender) => Some(spender),
            _ => None,
        });
        let _scope = self.rehearse(spent, |spender| self.store.locate(spender));
        let mut spenders = Vec::with_capacity(reads.outputs.len());
        for output in &reads.outputs {
            spenders.push(match view.outputs.get(output) {
                // The state has the spender as of the last block, which may be above `as_of`.
                Some(OutputState::Spent(spender))
                    if self.committed_at(spender, as_of)?.is_some() =>
                {
                    Some(*spender)
                }
                _ => None,
            });
        }
        Ok(spenders)
    }

    /// The validators that vote on the block at a height.
    pub fn validators_at(&self, height: Height) -> Arc<ValidatorSet> {
        Arc::clone(self.history().at(height))
    }
}

/// Finds by binary search the last number from 1 to `most` for which `holds` is true; 0 if there is none. It must be
/// true for all smaller numbers too.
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
