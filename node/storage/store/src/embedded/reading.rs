//! Reads: the state in memory answers first, and the query index and the block log answer the rest.

use std::{collections::HashMap, hash::Hash, ops::RangeInclusive, sync::Arc};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    cores::Cores,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputState, Reads, View},
    state::StateHash,
};
use tokio::sync::watch;

use super::{Embedded, replay::Decode};
use crate::{
    AssetRange, Located, Spent, StoreError, StoreReader,
    pending::TransactionStatus,
    pool::{self, AllCores},
    pruned::{Horizon, first_arrival},
    whole_blocks,
};

impl StoreReader for Embedded {
    fn tip(&self) -> (Tip, StateHash) {
        let state = self.state.read();
        (state.tip.clone(), state.hash.clone())
    }

    fn block_tree(&self) -> Arc<crate::BlockTree> {
        Arc::clone(&self.directory.block_tree)
    }

    fn tips(&self) -> watch::Receiver<Height> {
        self.tips.subscribe()
    }

    fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        self.index.read(|state, index| {
            let outputs = look_up(&reads.outputs, |at| state.output(index, at))?;
            // A transaction with an unspent output is committed, so the index is not needed.
            let unspent = reads.outputs.iter().zip(outputs.iter().flatten());
            let unspent = unspent.filter(|(_, output)| matches!(output, OutputState::Unspent(_)));
            let mut committed: Vec<_> = unspent.map(|(at, _)| at.transaction).collect();
            committed.sort_unstable();
            let is_committed = |id: &TransactionId| {
                Ok(committed.binary_search(id).is_ok()
                    || matches!(
                        state.status(index, id)?,
                        Some(TransactionStatus::Committed { .. })
                    ))
            };
            let ids = &reads.transactions;
            let (outputs, transactions) = pool::join(
                reads.outputs.len(),
                || by_key(&reads.outputs, outputs),
                || look_up(ids, is_committed).map(|found| by_key(ids, found)),
            );
            Ok(View { transactions: transactions?, outputs })
        })
    }

    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        let revision = self.blocks.revision();
        let block = self.committed_block(height, Block::decode)?;
        Ok(block.inspect(|block| self.blocks.cache(block, Some(revision))))
    }

    fn block_to_index(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.committed_block(height, Block::decode_own)
    }

    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        {
            let state = self.state.read();
            if height >= state.tip.height {
                return Ok(state.header.clone().filter(|header| header.height == height));
            }
        }
        if let Some(block) = self.blocks.cached(height) {
            return Ok(Some(block.header.clone()));
        }
        self.blocks.read_header(height)
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        if place.height > self.state.read().tip.height {
            return Ok(None);
        }
        if let Some(block) = self.blocks.cached(place.height) {
            return Ok(block.body.get(place.index as usize).cloned());
        }
        let (within, partial_to) = self.index.read(|state, index| {
            let within = match state.pending.rows(place.height) {
                Some(rows) => rows.body(place.index),
                None => index.body(place)?,
            };
            Horizon(index.pruned_to()).check(place.height)?;
            Ok((within, index.partial_to()))
        })?;
        if partial_to < Some(place.height) {
            let Some(within) = within else { return Ok(None) };
            if let Some(bytes) = self.blocks.read_transaction(place, within)? {
                return Ok(Some(bytes));
            }
        }
        let block = self.block_to_index(place.height)?;
        Ok(block.and_then(|block| block.body.get(place.index as usize).cloned()))
    }

    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        let status = self.index.read(|state, index| state.status(index, id))?;
        Ok(status.map(Located::from))
    }

    fn transactions_along(
        &self,
        asset: &TransactionId,
        range: &AssetRange,
    ) -> Result<Vec<Place>, StoreError> {
        let arrived = first_arrival(self, asset)?;
        self.index.read_whole(|state, index| {
            let made = state.creation(index, asset)?;
            let indexed = state.pending.indexed().min(range.to);
            let transfers = index.transfers_along(asset, indexed, range);
            let pending = state.pending.transfers(asset).map(Ok);
            let found = range.select(made.map(Ok).into_iter().chain(transfers).chain(pending))?;
            Horizon(index.pruned_to()).along(made.or(arrived), range, found)
        })
    }

    fn last_transaction_of(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError> {
        let arrived = first_arrival(self, asset)?;
        self.index.read_whole(|state, index| {
            if let Some(place) = state.pending.transfers(asset).next_back() {
                return Ok(Some(place));
            }
            let found = match index.transfers(asset, state.pending.indexed()).next_back() {
                Some(place) => place.map(Some),
                None => state.creation(index, asset),
            }?;
            Horizon(index.pruned_to()).last(found.or(arrived))
        })
    }

    fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        self.index.read_whole(|state, index| {
            let heights = Height(0)..=state.pending.indexed();
            let indexed = index.outputs(owner, &heights);
            let all = indexed.chain(state.pending.outputs(owner).map(Ok));
            let all = all.map(|output| output.map(|(_, at)| at));
            let wanted = |at: &Result<OutputReference, StoreError>| match (spent, at) {
                // Errors are returned, not filtered out.
                (Spent::Either, _) | (_, Err(_)) => true,
                (Spent::Yes, Ok(at)) => !state.outputs.contains(at),
                (Spent::No, Ok(at)) => state.outputs.contains(at),
            };
            let found = all.filter(wanted).take(most).collect();
            Horizon(index.pruned_to()).spent(spent).and(found)
        })
    }

    fn outputs_between(
        &self,
        owner: &PublicKey,
        heights: RangeInclusive<Height>,
        newest_first: bool,
        least: usize,
    ) -> Result<Vec<(Height, OutputReference)>, StoreError> {
        self.index.read_whole(|state, index| {
            let indexed = *heights.start()..=state.pending.indexed().min(*heights.end());
            let indexed = index.outputs(owner, &indexed);
            let pending = state.pending.outputs(owner);
            let pending = pending.filter(|(height, _)| heights.contains(height)).map(Ok);
            let found = if newest_first {
                whole_blocks(pending.rev().chain(indexed.rev()), least)
            } else {
                whole_blocks(indexed.chain(pending), least)
            }?;
            Horizon(index.pruned_to()).between(&heights, newest_first, least, found)
        })
    }

    fn pruned_to(&self) -> Height {
        self.blocks.log().pruned_to()
    }

    fn unavailable_because(&self) -> Option<String> {
        let is_closed = self.index.current().is_none();
        let lost = is_closed.then(|| self.index.check_replaceable().err()).flatten();
        lost.or_else(|| self.state.read().unindexed()).map(|error| error.to_string())
    }

    fn incomplete_because(&self) -> Option<String> {
        self.index.backfill().map(|backfill| backfill.to_string())
    }

    fn snapshot_height(&self) -> Option<Height> {
        Self::snapshot_height(self)
    }
}

impl Embedded {
    fn committed_block(
        &self,
        height: Height,
        decode: Decode,
    ) -> Result<Option<Arc<Block>>, StoreError> {
        // A block is in the log shortly before it is part of the state.
        if height > self.state.read().tip.height {
            return Ok(None);
        }
        self.blocks.block(height, decode)
    }
}

/// The value of each key, in shares.
fn look_up<K: Sync, V: Send>(
    keys: &[K],
    find: impl Fn(&K) -> Result<V, StoreError> + Sync,
) -> Result<Vec<Vec<V>>, StoreError> {
    let find_all = |_, share: &[K]| share.iter().map(&find).collect::<Result<_, _>>();
    AllCores.map(keys, find_all).into_iter().collect()
}

fn by_key<K: Copy + Eq + Hash, V>(keys: &[K], shares: Vec<Vec<V>>) -> HashMap<K, V> {
    let mut values = HashMap::with_capacity(keys.len());
    values.extend(keys.iter().copied().zip(shares.into_iter().flatten()));
    values
}
