//! Answers the reads of a store from its index, or says why the index cannot answer them.
//!
//! The index cannot answer while it is being rebuilt. Lists also need the rows of all blocks, which an index that began
//! with a snapshot lacks until those blocks are fetched.

use std::sync::Arc;

use cairn_ledger::{
    block::{Place, Tip},
    ids::{Height, OutputReference, PublicKey, TransactionId},
    link,
};
use tokio::sync::watch;

use super::Indexer;
use crate::{
    AssetRange, IdRange, OwnedOutput, OwnerRange, Spent, StoreError, TipAndState, UnspentList,
    UnspentPart, UnspentRange,
    index::{Index, entry::Family},
    pruned::PrunedTo,
};

/// The methods of [`crate::StoreReader`] that both stores answer from their field `index`.
macro_rules! read_from_index {
    () => {
        fn tip_and_state(&self) -> crate::TipAndState {
            self.index.tip_and_state()
        }

        fn tip(&self) -> cairn_ledger::block::Tip {
            self.index.tip()
        }

        fn tips(&self) -> tokio::sync::watch::Receiver<Height> {
            self.index.tips()
        }

        fn view(
            &self,
            reads: &cairn_ledger::rules::Reads,
        ) -> Result<cairn_ledger::rules::View, StoreError> {
            self.index.read(|index| index.view(reads))
        }

        fn view_if_cached(
            &self,
            reads: &cairn_ledger::rules::Reads,
        ) -> Option<cairn_ledger::rules::View> {
            self.index.complete_index().ok()?.view_if_cached(reads)
        }

        fn locate(
            &self,
            id: &cairn_ledger::ids::TransactionId,
        ) -> Result<Option<crate::Located>, StoreError> {
            self.index.read(|index| index.locate(id))
        }

        fn rows(&self, height: Height) -> Result<crate::Rows, StoreError> {
            match self.index.read(|index| index.rows(height))? {
                Some(rows) => Ok(rows),
                // The index has not read this block, because it began with a state that includes it.
                None => crate::Rows::read_from(self, height),
            }
        }

        fn output_rows(
            &self,
            outputs: &[cairn_ledger::ids::OutputReference],
        ) -> Result<Vec<Option<cairn_ledger::rules::OutputRow>>, StoreError> {
            self.index.read(|index| index.output_rows(outputs))
        }

        fn transactions_along(
            &self,
            asset: &cairn_ledger::ids::TransactionId,
            range: &crate::AssetRange,
        ) -> Result<Vec<Place>, StoreError> {
            self.index.transactions_along(asset, range)
        }

        fn last_transaction_of(
            &self,
            asset: &cairn_ledger::ids::TransactionId,
        ) -> Result<Option<Place>, StoreError> {
            self.index.last_transaction_of(asset)
        }

        fn outputs_of(
            &self,
            owner: &cairn_ledger::ids::PublicKey,
            spent: crate::Spent,
            most: usize,
        ) -> Result<Vec<cairn_ledger::ids::OutputReference>, StoreError> {
            self.index.outputs_of(owner, spent, most)
        }

        fn outputs_between(
            &self,
            owner: &cairn_ledger::ids::PublicKey,
            range: &crate::OwnerRange,
        ) -> Result<Vec<crate::OwnedOutput>, StoreError> {
            self.index.outputs_between(owner, range)
        }

        fn unspent_outputs(
            &self,
            range: &crate::UnspentRange,
        ) -> Result<crate::UnspentPart, StoreError> {
            self.index.unspent_outputs(range)
        }

        fn unspent_count(
            &self,
            list: crate::UnspentList,
            as_of: Height,
        ) -> Result<Option<usize>, StoreError> {
            self.index.unspent_count(list, as_of)
        }

        fn incomplete_because(&self) -> Option<String> {
            self.index.incomplete_because()
        }

        fn snapshot_height(&self) -> Option<Height> {
            self.index.snapshot_height()
        }
    };
}
pub(crate) use read_from_index;

impl Indexer {
    pub(crate) fn tip(&self) -> Tip {
        self.head.read().tip.clone()
    }

    pub(crate) fn tip_and_state(&self) -> TipAndState {
        let head = self.head.read();
        TipAndState { tip: head.tip.clone(), state: head.state.clone() }
    }

    pub(crate) fn tips(&self) -> watch::Receiver<Height> {
        self.tips.subscribe()
    }

    /// The index, if it has all blocks up to the tip.
    pub(crate) fn complete_index(&self) -> Result<Arc<Index>, StoreError> {
        let head = self.head.read();
        let indexed = head.index.height();
        let tip = head.tip.height;
        if indexed < tip {
            let next = indexed.next();
            return Err(StoreError::Unreachable(format!(
                "the query index is being rebuilt, and needs block {next} of {tip}"
            )));
        }
        Ok(Arc::clone(&head.index))
    }

    /// Reads from the index. If that meets damage, the index is rebuilt.
    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&Arc<Index>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let index = self.complete_index()?;
        let error = match read(&index) {
            Err(error @ StoreError::Corrupt { .. }) => error,
            result => return result,
        };
        self.report_damage(&index, &error);
        Err(if self.is_irreplaceable() {
            self.directory.irreplaceable(&error)
        } else {
            StoreError::Unreachable("the query index is being rebuilt".to_owned())
        })
    }

    /// Reads a list, which needs the rows of all blocks. `read` also gets the last pruned block, or 0 if the index has
    /// the rows of the pruned blocks too.
    fn read_list<T>(
        &self,
        read: impl FnOnce(&Index, PrunedTo) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.read(|index| {
            let pruned_to = self.blocks.pruned_to();
            if let Some(why) = incomplete_because(index, pruned_to) {
                return Err(StoreError::Unreachable(why));
            }
            let lacks_rows =
                index.progress(|progress| progress.unlisted_after(Height(0)).is_some());
            read(index, PrunedTo(if lacks_rows { pruned_to } else { Height(0) }))
        })
    }

    pub(crate) fn transactions_along(
        &self,
        asset: &TransactionId,
        range: &AssetRange,
    ) -> Result<Vec<Place>, StoreError> {
        self.read_list(|index, pruned_to| {
            let creation = first_place(index, asset)?;
            pruned_to.check_transactions(creation, range, index.transactions_along(asset, range)?)
        })
    }

    pub(crate) fn last_transaction_of(
        &self,
        asset: &TransactionId,
    ) -> Result<Option<Place>, StoreError> {
        let last = AssetRange { to: Height(u64::MAX), newest_first: true, after: None, most: 1 };
        self.read_list(|index, pruned_to| {
            let place = match index.transactions_along(asset, &last)?.pop() {
                Some(place) => Some(place),
                // A voucher can exist and still have an empty list: it has no CREATE, and a snapshot does not name the
                // asset of a transaction whose outputs are all spent.
                None => first_place(index, asset)?,
            };
            pruned_to.check_last_transaction(place)
        })
    }

    pub(crate) fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        if spent == Spent::No {
            let all = UnspentRange::first(UnspentList::Owner(*owner), self.height(), most);
            let outputs = all.read_all(|range| self.unspent_outputs(range))?;
            return Ok(outputs.into_iter().map(|output| output.at).collect());
        }
        self.read_list(|index, pruned_to| {
            pruned_to.check_spent(spent)?;
            index.outputs_of(owner, spent, most)
        })
    }

    pub(crate) fn unspent_outputs(&self, range: &UnspentRange) -> Result<UnspentPart, StoreError> {
        self.read_unspent(range.as_of, |index| index.unspent_outputs(range))
    }

    pub(crate) fn unspent_count(
        &self,
        list: UnspentList,
        as_of: Height,
    ) -> Result<Option<usize>, StoreError> {
        self.read_unspent(as_of, |index| index.unspent_count(list, as_of))
    }

    fn read_unspent<T>(
        &self,
        as_of: Height,
        read: impl FnOnce(&Index) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.read_list(|index, pruned_to| {
            // Below the height of the snapshot, a list needs outputs that the snapshot lacks because they were spent by
            // then. Only the rows of the earlier blocks have these.
            pruned_to.require(as_of >= index.progress(|progress| progress.snapshot))?;
            let result = read(index);
            // The read may have found that the lists must be merged, or built again.
            if index.unspent.has_work() {
                self.wake();
            }
            result
        })
    }

    pub(crate) fn outputs_between(
        &self,
        owner: &PublicKey,
        range: &OwnerRange,
    ) -> Result<Vec<OwnedOutput>, StoreError> {
        self.read_list(|index, pruned_to| {
            pruned_to.check_outputs(range, index.outputs_between(owner, range)?)
        })
    }

    /// See [`crate::Snapshots::output_count`].
    pub(crate) fn output_count(&self) -> u64 {
        let head = self.head.read();
        // The hash of the state counts the unspent outputs, and each spent one has a spender. The sum may be too high,
        // because the family of the spenders also has the registry.
        head.state.rows() + head.index.count(Family::Spenders)
    }

    /// See [`crate::Snapshots::chunk`].
    pub(crate) fn chunk(
        &self,
        height: Height,
        range: IdRange,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        self.read(|index| self.sorter.chunk(index, height, range, self.limits.chunk_bytes))
    }

    /// See [`crate::Snapshots::wait_for_chunk`].
    pub(crate) fn wait_for_chunk(&self, height: Height, range: IdRange) {
        let is_pending = |index| self.sorter.wait_if_pending(&index, height, range);
        while self.check_running().is_ok() && self.complete_index().is_ok_and(is_pending) {}
    }

    /// See [`crate::StoreReader::incomplete_because`].
    pub(crate) fn incomplete_because(&self) -> Option<String> {
        incomplete_because(&self.index(), self.blocks.pruned_to())
    }

    /// See [`crate::StoreReader::snapshot_height`].
    pub(crate) fn snapshot_height(&self) -> Option<Height> {
        let pruned_to = self.blocks.pruned_to();
        self.index().progress(|progress| {
            let is_incomplete = progress.unlisted_after(pruned_to).is_some();
            is_incomplete.then_some(progress.snapshot)
        })
    }

    /// See [`crate::Maintenance::first_unindexed`].
    pub(crate) fn first_unindexed(&self) -> Option<Height> {
        let first = self.index().progress(|progress| progress.unread_after(Height(0)))?.start;
        (first <= self.blocks.pruned_to()).then_some(first)
    }
}

/// Why lists cannot be read yet: they lack blocks before the snapshot that are not pruned, and are still to be fetched.
fn incomplete_because(index: &Index, pruned_to: Height) -> Option<String> {
    index.progress(|progress| {
        progress.unlisted_after(pruned_to)?;
        let first = pruned_to.next();
        let counts = progress
            .unread
            .iter()
            .map(|range| range.end.0.saturating_sub(range.start.max(first).0));
        Some(crate::error::missing_history(counts.sum()))
    })
}

/// The place of an asset's CREATE, or of the first transaction of a voucher, which has no CREATE.
fn first_place(index: &Index, asset: &TransactionId) -> Result<Option<Place>, StoreError> {
    if let Some(place) = index.creation(asset)? {
        return Ok(Some(place));
    }
    // The registry has the id of a voucher's first arrival, and its values are read like spenders.
    index.with_lookup(|lookup| match lookup.spender(&link::first_arrival_key(*asset))? {
        Some(arrival) => Ok(lookup.transaction(&arrival.spender)?.map(|(place, _)| place)),
        None => Ok(None),
    })
}
