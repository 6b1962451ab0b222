//! The store in memory, for tests and simulation: maps behind one lock.
//!
//! An `Arc<MemoryStore>` that outlives a simulated validator is its disk: after a restart the
//! validator finds there what it committed.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use cairn_ledger::{
    block::{Block, Place, Tip},
    genesis::Genesis,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputRow, OutputState, Reads, View},
    state::{Changes, StateHash},
};
use parking_lot::RwLock;
use tokio::sync::watch;

use super::{
    AssetRange, Located, Maintenance, OutputPlace, OwnedOutput, OwnerRange, Refused, Spent, Store,
    StoreError, StoreReader, StoreWriter, TipAndState, UnspentOutput, UnspentPart, UnspentRange,
    block_cache::size_in_memory, erased::apply_edit, next_block::assert_follows, pruned::PrunedTo,
    rows::Rows,
};

/// Blocks and state in maps.
#[derive(Debug)]
pub struct MemoryStore {
    maps: RwLock<Maps>,
    tips: watch::Sender<Height>,
    block_tree: Arc<crate::BlockTree>,
    /// A test may change them at any time.
    pub faults: RwLock<StoreFaults>,
    /// What [`StoreReader::pager`] returns.
    pub pager: RwLock<Option<Arc<crate::paged::Pager>>>,
    /// What has been read, for tests of costs.
    pub counts: ReadCounts,
}

/// Counts the reads of a [`MemoryStore`].
#[derive(Debug, Default)]
pub struct ReadCounts {
    /// The outputs and entries of the registry that were looked up or listed.
    pub rows: AtomicUsize,
    /// The reads of a block, or of one of its transactions.
    pub blocks: AtomicUsize,
}

/// The faults that a [`MemoryStore`] reports.
#[derive(Debug, Default)]
pub struct StoreFaults {
    /// [`StoreReader::view`] fails. Other calls still succeed.
    pub is_unreachable: bool,
    /// The blocks that it lists as damaged.
    pub damaged: Vec<Height>,
}

#[derive(Debug)]
struct Maps {
    tip: Tip,
    state: StateHash,
    /// The blocks that are not pruned.
    blocks: BTreeMap<Height, Arc<Block>>,
    /// Pruning leaves all rows in the maps. Lists still fail like those of an index that lacks the rows of the pruned
    /// blocks. Only the lists of unspent outputs answer at every height.
    pruned_to: PrunedTo,
    unspent: HashMap<OutputReference, OutputRow>,
    /// The spender of each spent output, and the entries of the registry, which have the same form.
    spent: HashMap<OutputReference, TransactionId>,
    committed: HashMap<TransactionId, Place>,
    refused: HashMap<TransactionId, Place>,
    /// The transactions of each asset, and the outputs of each owner, in the order of the chain.
    assets: HashMap<TransactionId, Vec<Place>>,
    owners: HashMap<PublicKey, Vec<OutputReference>>,
    /// All outputs, spent or not, in the order of the chain.
    outputs: Vec<UnspentOutput>,
}

impl MemoryStore {
    /// An empty store of a chain.
    pub fn new(genesis: &Genesis) -> Self {
        let state = StateHash::default();
        let tip = Tip { state_root: state.root(), ..Tip::genesis(genesis.chain()) };
        Self {
            faults: RwLock::default(),
            pager: RwLock::default(),
            counts: ReadCounts::default(),
            block_tree: Arc::new(crate::BlockTree::in_memory()),
            maps: RwLock::new(Maps {
                tip,
                state,
                blocks: BTreeMap::new(),
                pruned_to: PrunedTo(Height(0)),
                unspent: HashMap::new(),
                spent: HashMap::new(),
                committed: HashMap::new(),
                refused: HashMap::new(),
                assets: HashMap::new(),
                owners: HashMap::new(),
                outputs: Vec::new(),
            }),
            tips: watch::Sender::new(Height(0)),
        }
    }
}

impl Maps {
    fn apply(&mut self, rows: Rows) {
        for transaction in &rows.committed {
            let place = rows.place(transaction.index);
            self.committed.insert(transaction.id, place);
            self.assets.entry(transaction.asset).or_default().push(place);
        }
        for Refused { id, index } in &rows.refused {
            self.refused.insert(*id, rows.place(*index));
        }
        for created in rows.created {
            let place = Place { height: rows.height, index: created.index };
            self.outputs.push(UnspentOutput { place, at: created.at, row: created.row.clone() });
            for owner in distinct_owners(&created.row) {
                self.owners.entry(*owner).or_default().push(created.at);
            }
            self.unspent.insert(created.at, created.row);
        }
        self.spent.extend(rows.entries);
        for (at, spender) in rows.spent {
            let row = self.unspent.remove(&at);
            assert!(row.is_some(), "only unspent outputs are spent");
            self.spent.insert(at, spender);
        }
    }

    fn output(&self, at: &OutputReference) -> OutputState {
        match (self.unspent.get(at), self.spent.get(at)) {
            (Some(row), _) => OutputState::Unspent(row.clone()),
            (None, Some(spender)) => OutputState::Spent(*spender),
            (None, None) => OutputState::Unknown,
        }
    }
}

impl StoreReader for MemoryStore {
    fn pager(&self) -> Option<Arc<crate::paged::Pager>> {
        self.pager.read().clone()
    }

    fn tip(&self) -> Tip {
        self.maps.read().tip.clone()
    }

    fn tip_and_state(&self) -> TipAndState {
        let maps = self.maps.read();
        TipAndState { tip: maps.tip.clone(), state: maps.state.clone() }
    }

    fn block_tree(&self) -> Arc<crate::BlockTree> {
        Arc::clone(&self.block_tree)
    }

    fn tips(&self) -> watch::Receiver<Height> {
        self.tips.subscribe()
    }

    fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        if self.faults.read().is_unreachable {
            return Err(StoreError::Unreachable("a test has stopped it".to_owned()));
        }
        self.counts.rows.fetch_add(reads.outputs.len(), Relaxed);
        let maps = self.maps.read();
        let transactions = reads.transactions.iter();
        let outputs = reads.outputs.iter();
        Ok(View {
            transactions: transactions.map(|id| (*id, maps.committed.contains_key(id))).collect(),
            outputs: outputs.map(|at| (*at, maps.output(at))).collect(),
        })
    }

    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.counts.blocks.fetch_add(1, Relaxed);
        let maps = self.maps.read();
        maps.pruned_to.check(height)?;
        Ok(maps.blocks.get(&height).cloned())
    }

    fn pruned_to(&self) -> Height {
        self.maps.read().pruned_to.0
    }

    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        let maps = self.maps.read();
        let committed = maps.committed.get(id).copied().map(Located::Committed);
        Ok(committed.or_else(|| maps.refused.get(id).copied().map(Located::Refused)))
    }

    fn transactions_along(
        &self,
        asset: &TransactionId,
        range: &AssetRange,
    ) -> Result<Vec<Place>, StoreError> {
        let maps = self.maps.read();
        let places = maps.assets.get(asset).into_iter().flatten().copied();
        let creation = places.clone().next();
        maps.pruned_to.check_transactions(creation, range, range.select(places.map(Ok))?)
    }

    fn last_transaction_of(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError> {
        let maps = self.maps.read();
        maps.pruned_to.check_last_transaction(
            maps.assets.get(asset).and_then(|places| places.last().copied()),
        )
    }

    fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        let maps = self.maps.read();
        maps.pruned_to.check_spent(spent)?;
        let wanted = |at: &&OutputReference| match spent {
            Spent::Either => true,
            Spent::Yes => maps.spent.contains_key(*at),
            Spent::No => maps.unspent.contains_key(*at),
        };
        let outputs = maps.owners.get(owner).into_iter().flatten();
        Ok(outputs.filter(wanted).take(most).copied().collect())
    }

    fn unspent_outputs(&self, range: &UnspentRange) -> Result<UnspentPart, StoreError> {
        let maps = self.maps.read();
        let place_of = |output: &UnspentOutput| OutputPlace {
            transaction: output.place,
            index: output.at.index,
        };
        let is_spent = |at: &OutputReference| {
            let spender = maps.spent.get(at);
            spender.is_some_and(|spender| maps.committed[spender].height <= range.as_of)
        };
        let listed = maps.outputs.iter().filter(|output| {
            range.list.has(&output.row.asset, &output.row.owners)
                && range.follows_start(place_of(output))
                && output.place.height <= range.as_of
                && !is_spent(&output.at)
        });
        let outputs: Vec<_> = if range.newest_first {
            listed.rev().take(range.most).cloned().collect()
        } else {
            listed.take(range.most).cloned().collect()
        };
        self.counts.rows.fetch_add(outputs.len(), Relaxed);
        let next = if outputs.len() == range.most { outputs.last().map(place_of) } else { None };
        Ok(UnspentPart { examined: outputs.len(), outputs, next })
    }

    fn outputs_between(
        &self,
        owner: &PublicKey,
        range: &OwnerRange,
    ) -> Result<Vec<OwnedOutput>, StoreError> {
        let maps = self.maps.read();
        let references = maps.owners.get(owner).into_iter().flatten();
        let outputs = references
            .map(|&at| OwnedOutput { height: maps.committed[&at.transaction].height, at });
        let within = outputs.filter(|output| range.heights.contains(&output.height)).map(Ok);
        let outputs = if range.newest_first {
            range.take_whole_blocks(within.rev())?
        } else {
            range.take_whole_blocks(within)?
        };
        maps.pruned_to.check_outputs(range, outputs)
    }
}

impl StoreWriter for MemoryStore {
    fn set_past(&self, state: StateHash) -> Result<(), StoreError> {
        let maps = &mut *self.maps.write();
        let has_past = maps.state.blocks().is_some();
        if !has_past {
            maps.tip.state_root = state.root();
            maps.state = state;
        }
        Ok(())
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        let rows = Rows::from_changes(block, changes);
        let mut maps = self.maps.write();
        assert_follows(&maps.tip, block);
        maps.apply(rows);
        assert_eq!(
            maps.unspent.len() as u64,
            changes.state.rows(),
            "changes and their state hash count the same outputs"
        );
        maps.tip = Tip::after(&block.header, changes.state.root());
        maps.state = changes.state.clone();
        maps.blocks.insert(block.header.height, Arc::clone(block));
        drop(maps);
        self.tips.send_replace(block.header.height);
        Ok(())
    }
}

impl Maintenance for MemoryStore {
    fn damaged(&self) -> Vec<Height> {
        self.faults.read().damaged.clone()
    }

    fn erase(
        &self,
        heights: &[Height],
        edit: &mut dyn FnMut(&mut Block),
    ) -> Result<(), StoreError> {
        for height in heights {
            let Some(stored) = self.maps.read().blocks.get(height).cloned() else { continue };
            if let Some(block) = apply_edit(&stored, edit)? {
                // A block that was pruned meanwhile must not return.
                self.maps.write().blocks.entry(*height).and_modify(|kept| *kept = Arc::new(block));
            }
        }
        Ok(())
    }

    fn prune(&self, to: Height) -> Result<Height, StoreError> {
        let mut maps = self.maps.write();
        // The last block is never pruned.
        let to = to.min(Height(maps.tip.height.0.saturating_sub(1))).max(maps.pruned_to.0);
        maps.blocks.retain(|height, _| *height > to);
        maps.pruned_to = PrunedTo(to);
        Ok(to)
    }

    fn prune_height_for(&self, bytes: u64) -> Height {
        let maps = self.maps.read();
        let mut kept_bytes = 0;
        for (height, block) in maps.blocks.iter().rev() {
            kept_bytes += size_in_memory(block) as u64;
            if kept_bytes > bytes {
                return *height;
            }
        }
        maps.pruned_to.0
    }

    fn block_bytes(&self) -> u64 {
        self.maps.read().blocks.values().map(|block| size_in_memory(block) as u64).sum()
    }
}

impl Store for MemoryStore {
    fn stop(&self) {}
}

/// The owners of an output in their order, each once.
fn distinct_owners(row: &OutputRow) -> impl Iterator<Item = &PublicKey> {
    let owners = row.owners.iter().enumerate();
    owners.filter(|(index, owner)| !row.owners[..*index].contains(owner)).map(|(_, owner)| owner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::contract;

    #[test]
    fn the_memory_store_fulfils_the_contract() {
        contract::suite(&|genesis| {
            let store: Arc<dyn Store> = Arc::new(MemoryStore::new(genesis));
            // The same object is the reopened store.
            let reopen = Arc::clone(&store);
            (store, Box::new(move |_stopped| Arc::clone(&reopen)))
        });
    }
}
