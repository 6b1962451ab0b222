//! The contract tests of erasing and pruning.

use std::collections::BTreeSet;

use cairn_ledger::erasure::Mark;

use super::*;
use crate::StoreError;

/// Erases the transactions of a block at these indexes.
pub(crate) fn erase_in(block: &mut Block, indexes: impl IntoIterator<Item = u32>) {
    let mark = Mark { erasure: TransactionId([9; 32]), height: Height(99), time_ms: 99_000 };
    for index in indexes {
        block.erase(index, mark).unwrap();
    }
}

pub(super) fn erasing_changes_only_the_data(make: Make<'_>) {
    let federation = Federation::newest(4);
    let (store, reopen) = make(&federation.genesis);
    let mut scenario = Scenario::run(federation, &*store);
    let forged = store.erase(&[Height(1)], &mut |block| block.body.swap(0, 1));
    assert!(matches!(forged, Err(StoreError::Foreign(_))), "{forged:?}");
    scenario.check(&*store);
    // A CREATE, a refused copy, and a transfer in the last block.
    let mut erase = |block: &mut Block| erase_in(block, [u32::from(block.header.height.0 == 3)]);
    [0, 2, 3].into_iter().for_each(|at| erase(Arc::make_mut(&mut scenario.blocks[at])));
    for _ in 0..2 {
        store.erase(&[1, 3, 4, 5].map(Height), &mut erase).unwrap();
        scenario.check(&*store);
    }
    store.stop();
    let store = reopen(store);
    store.scrub().unwrap();
    assert_eq!(store.damage_counts().damaged, 0);
    scenario.check(&*store);
}

pub(super) fn a_pruned_store_gives_whole_answers_or_none(make: Make<'_>) {
    let federation = Federation::newest(4);
    let (store, reopen) = make(&federation.genesis);
    let scenario = Scenario::run(federation, &*store);
    let bytes = store.block_bytes();
    assert_eq!([bytes, bytes - 1].map(|it| store.prune_height_for(it)), [0, 1].map(Height));
    for (asked, to) in [(1, 1), (0, 1), (9, 3)] {
        assert_eq!(store.prune(Height(asked)).unwrap(), Height(to));
        scenario.check_pruned(&*store, to);
    }
    assert!(store.block_bytes() < bytes);
    store.stop();
    let store = reopen(store);
    store.scrub().unwrap();
    assert_eq!(store.damage_counts().damaged, 0);
    scenario.check_pruned(&*store, 3);
    let again = [&scenario.first, &scenario.double_spend].map(|it| Arc::clone(&it.bytes));
    assert_eq!(scenario.federation.commit(&*store, &again).header.committed, 0);
    assert_eq!(scenario.spend_old_output(&*store).header.committed, 1);
}

impl Scenario {
    /// Commits a transfer of an output of the first block.
    pub(crate) fn spend_old_output(&self, store: &dyn Store) -> Arc<Block> {
        let inputs = [(&key(2), self.second.output(0))];
        let spend = transfer(self.second.id, &inputs, &[(&[key(3).public()], 1)]);
        self.federation.commit(store, &[spend.bytes])
    }

    /// Compares the answers of a store that has pruned up to a height with those of a whole one.
    pub(crate) fn check_pruned(&self, store: &dyn Store, to: u64) {
        let whole = crate::memory::MemoryStore::new(&self.federation.genesis);
        self.blocks.iter().for_each(|block| drop(self.federation.commit(&whole, &block.body)));
        let whole: &dyn Store = &whole;
        // Whether the store answers.
        macro_rules! answers {
            ($($read:tt)*) => {
                match store.$($read)* {
                    Err(StoreError::Pruned { to: named }) if named.0 == to => false,
                    found => {
                        assert_eq!(found.unwrap(), whole.$($read)*.unwrap());
                        true
                    }
                }
            };
        }
        assert_eq!((store.pruned_to(), store.incomplete_because()), (Height(to), None));
        self.check_view(store);
        for height in 1..=5 {
            assert_eq!(answers!(transaction(place(height, 0))), height > to);
            assert_eq!(answers!(header(Height(height))), height > to);
            assert_eq!(answers!(block(Height(height))), height > to);
        }
        for owner in [1, 2, 3].map(|seed| key(seed).public()) {
            assert!(answers!(outputs_of(&owner, Spent::No, 9)));
            answers!(outputs_of(&owner, Spent::Yes, 9));
            answers!(outputs_of(&owner, Spent::Either, 9));
            for (from, newest_first) in (0..5).flat_map(|it| [(it, false), (it, true)]) {
                let read = |store: &dyn Store| {
                    let range =
                        OwnerRange { heights: Height(from)..=Height(4), newest_first, least: 2 };
                    store.outputs_between(&owner, &range).map(BTreeSet::from_iter)
                };
                match read(store) {
                    Err(StoreError::Pruned { .. }) => assert!(from <= to),
                    found => assert_eq!(found.unwrap(), read(whole).unwrap()),
                }
            }
        }
        for asset in [self.first.id, self.second.id, self.split.id] {
            assert!(answers!(locate(&asset)));
            assert!(answers!(last_transaction_of(&asset)) || asset == self.second.id);
            for (most, newest_first) in (1..6).flat_map(|it| [(it, false), (it, true)]) {
                for after in [None, Some(place(1, 0)), Some(place(3, 0)), Some(place(4, 0))] {
                    let range = AssetRange { to: Height(4), newest_first, after, most };
                    let is_recent = newest_first && after.is_none() && most <= 2;
                    let is_answered = answers!(transactions_along(&asset, &range));
                    assert!(is_answered || !is_recent || asset == self.second.id);
                }
            }
        }
    }
}
