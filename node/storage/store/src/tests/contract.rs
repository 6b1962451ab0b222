//! Contract tests that every implementation of [`crate::Store`] must pass.

mod removal;
mod terms;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use cairn_ledger::{
    block::{Block, Place, Tip},
    genesis::Genesis,
    idempotency::IdempotencyKey,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputState, Reads},
    signature,
    state::{Changes, StateHash},
};

pub(crate) use self::{removal::erase_in, terms::TermsChain};
use crate::{
    AssetRange, Located, OwnedOutput, OwnerRange, Spent, Store, TipAndState,
    testing::{Federation, Signed, create, create_once, key, transfer},
};

/// Opens the same store again after it was stopped.
pub(crate) type Reopen = Box<dyn Fn(Arc<dyn Store>) -> Arc<dyn Store>>;

/// Creates an empty store of a chain.
pub(crate) type Make<'a> = &'a dyn Fn(&Arc<Genesis>) -> (Arc<dyn Store>, Reopen);

/// Runs all tests, each on a new store.
pub(crate) fn suite(make: Make<'_>) {
    an_empty_store_is_at_genesis(make);
    reads_are_the_same_after_reopening(make);
    the_latest_refusal_counts_until_it_is_committed(make);
    elections_are_stored_like_assets(make);
    an_idempotency_key_stays_used(make);
    terms::terms_are_enforced_after_reopening_and_a_scrub(make);
    removal::erasing_changes_only_the_data(make);
    removal::a_pruned_store_gives_whole_answers_or_none(make);
    readers_see_complete_blocks(make);
    a_block_that_does_not_follow_panics(make);
}

fn place(height: u64, index: u32) -> Place {
    Place { height: Height(height), index }
}

fn an_empty_store_is_at_genesis(make: Make<'_>) {
    let federation = Federation::new(4);
    let (store, reopen) = make(&federation.genesis);
    let check = |store: &dyn Store| {
        let TipAndState { tip, state } = store.tip_and_state();
        assert_eq!(tip, Tip::genesis(federation.genesis.chain()));
        assert_eq!(state, StateHash::default());
        let nothing = TransactionId([1; 32]);
        assert_eq!(store.block(Height(0)).unwrap(), None);
        assert_eq!(store.block(Height(1)).unwrap(), None);
        assert_eq!(store.block(Height(u64::MAX)).unwrap(), None);
        assert_eq!(store.locate(&nothing).unwrap(), None);
        assert_eq!(store.last_transaction_of(&nothing).unwrap(), None);
        assert_eq!(store.transactions_of(&nothing, 9).unwrap(), []);
        assert_eq!(store.outputs_of(&key(1).public(), Spent::Either, 9).unwrap(), []);
    };
    check(&*store);
    store.stop();
    check(&*reopen(store));
}

/// Two assets. One is divided and transferred, then transferred twice within a block. Its last
/// output is spent twice.
pub(crate) struct Scenario {
    pub(crate) federation: Federation,
    pub(crate) blocks: Vec<Arc<Block>>,
    first: Signed,
    second: Signed,
    split: Signed,
    moved: Signed,
    moved_on: Signed,
    double_spend: Signed,
}

impl Scenario {
    pub(crate) fn run(federation: Federation, store: &dyn Store) -> Self {
        let alice = key(1);
        let bob = key(2);
        let carol = key(3);
        let [a, b, c] = [&alice, &bob, &carol].map(|key| key.public());
        let first = create(&alice, "first", &[(&[a], 10), (&[a, b], 5)]);
        let second = create(&bob, "second", &[(&[b], 1)]);
        let split = transfer(first.id, &[(&alice, first.output(0))], &[(&[b], 4), (&[a], 6)]);
        let moved = transfer(first.id, &[(&bob, split.output(0))], &[(&[c], 4)]);
        let moved_on = transfer(first.id, &[(&carol, moved.output(0))], &[(&[a], 4)]);
        let double_spend = transfer(first.id, &[(&alice, first.output(0))], &[(&[c], 10)]);
        let slices: [&[&Signed]; 4] =
            [&[&first, &second], &[], &[&split, &double_spend], &[&moved, &moved_on]];
        let blocks = slices.map(|slice| {
            let bytes: Vec<_> = slice.iter().map(|signed| Arc::clone(&signed.bytes)).collect();
            federation.commit(store, &bytes)
        });
        let blocks = blocks.to_vec();
        Self { federation, blocks, first, second, split, moved, moved_on, double_spend }
    }

    /// Checks that every kind of read returns the data of the scenario.
    pub(crate) fn check(&self, store: &dyn Store) {
        let TipAndState { tip, state } = store.tip_and_state();
        let last = self.blocks.last().unwrap();
        assert_eq!(tip, Tip::after(&last.header, state.root()));
        assert_eq!(state.rows(), 4);
        assert_eq!(*store.tips().borrow(), tip.height);
        // Single transactions first, because reading a block caches it.
        for (height, block) in (1..).zip(&self.blocks) {
            for (index, bytes) in (0..).zip(&block.body) {
                let read = store.transaction(place(height, index)).unwrap();
                assert_eq!(read.as_ref(), Some(bytes), "transaction {index} of block {height}");
            }
            let beyond = place(height, block.header.transactions);
            assert_eq!(store.transaction(beyond).unwrap(), None);
        }
        for nowhere in [place(0, 0), place(tip.height.0 + 1, 0), place(u64::MAX, u32::MAX)] {
            assert_eq!(store.transaction(nowhere).unwrap(), None);
        }
        for (height, block) in (1..).zip(&self.blocks) {
            // The header first, because reading the block caches it.
            assert_eq!(store.header(Height(height)).unwrap().as_ref(), Some(&block.header));
            assert_eq!(store.block_to_index(Height(height)).unwrap().as_ref(), Some(block));
            assert_eq!(store.block(Height(height)).unwrap().as_ref(), Some(block));
        }
        assert_eq!(store.block(tip.height.next()).unwrap(), None);
        assert_eq!(store.block_to_index(tip.height.next()).unwrap(), None);
        assert_eq!(store.header(tip.height.next()).unwrap(), None);
        assert_eq!(store.header(Height(0)).unwrap(), None);
        self.check_view(store);
        self.check_places(store);
        self.check_outputs(store);
    }

    fn check_view(&self, store: &dyn Store) {
        let unknown = OutputReference { transaction: TransactionId([9; 32]), index: 0 };
        let reads = Reads {
            transactions: vec![self.first.id, self.double_spend.id, TransactionId([9; 32])],
            outputs: vec![
                self.first.output(0),
                self.first.output(1),
                self.first.output(2),
                self.moved.output(0),
                self.double_spend.output(0),
                unknown,
            ],
        };
        let view = store.view(&reads).unwrap();
        assert_eq!(view.transactions.len(), 3);
        assert!(view.transactions[&self.first.id]);
        assert!(!view.transactions[&self.double_spend.id]);
        assert!(!view.transactions[&TransactionId([9; 32])]);
        assert_eq!(view.outputs.len(), 6);
        assert_eq!(view.outputs[&self.first.output(0)], OutputState::Spent(self.split.id));
        assert_eq!(view.outputs[&self.first.output(2)], OutputState::Unknown);
        assert_eq!(view.outputs[&self.moved.output(0)], OutputState::Spent(self.moved_on.id));
        assert_eq!(view.outputs[&self.double_spend.output(0)], OutputState::Unknown);
        assert_eq!(view.outputs[&unknown], OutputState::Unknown);
        let OutputState::Unspent(row) = &view.outputs[&self.first.output(1)] else {
            panic!("the shared output is unspent");
        };
        assert_eq!((row.asset, row.amount), (self.first.id, 5));
        assert_eq!(*row.owners, [key(1).public(), key(2).public()]);
        assert!(row.condition.threshold);
    }

    fn check_places(&self, store: &dyn Store) {
        let committed = |height, index| Some(Located::Committed(place(height, index)));
        assert_eq!(store.locate(&self.first.id).unwrap(), committed(1, 0));
        assert_eq!(store.locate(&self.second.id).unwrap(), committed(1, 1));
        assert_eq!(store.locate(&self.moved_on.id).unwrap(), committed(4, 1));
        let refused = Some(Located::Refused(place(3, 1)));
        assert_eq!(store.locate(&self.double_spend.id).unwrap(), refused);

        let places = [place(1, 0), place(3, 0), place(4, 0), place(4, 1)];
        assert_eq!(store.transactions_of(&self.first.id, 9).unwrap(), places);
        assert_eq!(store.transactions_of(&self.first.id, 2).unwrap(), places[..2]);
        assert_eq!(store.transactions_of(&self.first.id, 0).unwrap(), []);
        assert_eq!(store.transactions_of(&self.second.id, 9).unwrap(), [place(1, 1)]);
        self.check_ranges(store, &places);
        // The places of transfers and refused transactions are no assets.
        assert_eq!(store.transactions_of(&self.split.id, 9).unwrap(), []);
        assert_eq!(store.last_transaction_of(&self.first.id).unwrap(), Some(place(4, 1)));
        assert_eq!(store.last_transaction_of(&self.second.id).unwrap(), Some(place(1, 1)));
        assert_eq!(store.last_transaction_of(&self.split.id).unwrap(), None);
    }

    /// Checks that every range of an asset's transactions equals the filtered list of all.
    fn check_ranges(&self, store: &dyn Store, places: &[Place]) {
        let order = |place: &Place| (place.height, place.index);
        let afters = places.iter().copied().map(Some).chain([None, Some(place(2, 7))]);
        for after in afters {
            for (to, most, newest_first) in (0..=5)
                .flat_map(|to| [0, 1, 2, 9].map(move |most| (to, most)))
                .flat_map(|(to, most)| [(to, most, false), (to, most, true)])
            {
                let mut expected: Vec<_> =
                    places.iter().filter(|place| place.height <= Height(to)).copied().collect();
                if newest_first {
                    expected.reverse();
                    expected.retain(|it| after.is_none_or(|after| order(it) < order(&after)));
                } else {
                    expected.retain(|it| after.is_none_or(|after| order(it) > order(&after)));
                }
                expected.truncate(most);
                let range = AssetRange { to: Height(to), newest_first, after, most };
                let found = store.transactions_along(&self.first.id, &range).unwrap();
                assert_eq!(found, expected, "{range:?}");
            }
        }
    }

    fn check_outputs(&self, store: &dyn Store) {
        let first = &self.first;
        let second = &self.second;
        let split = &self.split;
        let alice = [first.output(0), first.output(1), split.output(1), self.moved_on.output(0)];
        let bob = [first.output(1), second.output(0), split.output(0)];
        let cases: [(u32, Spent, usize, &[OutputReference]); 9] = [
            (1, Spent::Either, 9, &alice),
            (1, Spent::Either, 2, &alice[..2]),
            (1, Spent::Yes, 9, &alice[..1]),
            (1, Spent::No, 9, &alice[1..]),
            (1, Spent::No, 1, &alice[1..2]),
            (2, Spent::Either, 9, &bob),
            (2, Spent::No, 9, &bob[..2]),
            (3, Spent::Yes, 9, &[self.moved.output(0)]),
            (3, Spent::No, 9, &[]),
        ];
        for (owner, spent, most, expected) in cases {
            let found = store.outputs_of(&key(owner).public(), spent, most).unwrap();
            assert_eq!(found, expected, "owner {owner}, {spent:?}, at most {most}");
        }
        self.check_outputs_by_block(store);
    }

    /// The same outputs, in parts that end with a block.
    fn check_outputs_by_block(&self, store: &dyn Store) {
        let tip = store.tip().height;
        let ranges = [(0, tip.0), (1, 1), (2, 3), (3, u64::MAX), (4, 2)];
        for owner in (1..=3).map(|owner| key(owner).public()) {
            let made = store.outputs_of(&owner, Spent::Either, 99).unwrap();
            let made = made.into_iter().map(|at| match store.locate(&at.transaction).unwrap() {
                Some(Located::Committed(place)) => OwnedOutput { height: place.height, at },
                other => panic!("{other:?}"),
            });
            let made: Vec<_> = made.collect();
            for ((from, to), least) in
                ranges.into_iter().flat_map(|it| [(it, 1), (it, 2), (it, 99)])
            {
                let heights = Height(from)..=Height(to);
                let within = made.iter().copied().filter(|output| heights.contains(&output.height));
                for newest_first in [false, true] {
                    let mut expected: Vec<_> = within.clone().collect();
                    if newest_first {
                        expected.reverse();
                    }
                    if let Some(&OwnedOutput { height: last, .. }) = expected.get(least - 1) {
                        let beyond = |height: Height| {
                            if newest_first { height < last } else { height > last }
                        };
                        expected.retain(|output| !beyond(output.height));
                    }
                    let range = OwnerRange { heights: heights.clone(), newest_first, least };
                    let mut found = store.outputs_between(&owner, &range).unwrap();
                    assert!(found.is_sorted_by_key(|OwnedOutput { height, .. }| {
                        if newest_first { u64::MAX - height.0 } else { height.0 }
                    }));
                    found.sort();
                    expected.sort();
                    assert_eq!(found, expected, "{heights:?}, {newest_first}, {least}");
                }
            }
        }
    }
}

fn reads_are_the_same_after_reopening(make: Make<'_>) {
    let federation = Federation::new(4);
    let (store, reopen) = make(&federation.genesis);
    let mut scenario = Scenario::run(federation, &*store);
    scenario.check(&*store);
    store.stop();
    let store = reopen(store);
    scenario.check(&*store);
    // It can store more blocks.
    scenario.blocks.push(scenario.federation.commit(&*store, &[]));
    scenario.check(&*store);
}

fn the_latest_refusal_counts_until_it_is_committed(make: Make<'_>) {
    let federation = Federation::new(1);
    let (store, reopen) = make(&federation.genesis);
    let alice = key(1);
    let made = create(&alice, "made", &[(&[alice.public()], 1)]);
    let moved = transfer(made.id, &[(&alice, made.output(0))], &[(&[alice.public()], 1)]);
    let located = |store: &dyn Store| store.locate(&moved.id).unwrap();
    // Refused twice, because its input does not exist yet.
    for height in 1..=2 {
        federation.commit(&*store, &[Arc::clone(&moved.bytes)]);
        assert_eq!(located(&*store), Some(Located::Refused(place(height, 0))));
    }
    let both = [&made, &moved].map(|signed| Arc::clone(&signed.bytes));
    federation.commit(&*store, &both);
    assert_eq!(located(&*store), Some(Located::Committed(place(3, 1))));
    // Refused as a duplicate, which does not change its committed place.
    federation.commit(&*store, &both);
    assert_eq!(located(&*store), Some(Located::Committed(place(3, 1))));
    store.stop();
    assert_eq!(located(&*reopen(store)), Some(Located::Committed(place(3, 1))));
}

/// Votes are ordinary outputs, even if the election's id, which is their owner, is not a valid
/// point of the curve.
fn elections_are_stored_like_assets(make: Make<'_>) {
    let federation = Federation::new(4);
    let called = |point| {
        let elections = (0..).map(|number| federation.election(1, &format!("{number}")));
        let is_point = |one: &Signed| signature::is_point(&PublicKey(one.id.0));
        elections.into_iter().find(|one| is_point(one) == point).unwrap()
    };
    let (store, reopen) = make(&federation.genesis);
    let both = [called(true), called(false)];
    let votes = both.each_ref().map(|one| federation.vote(one, 0, None));
    federation.commit(&*store, &both.each_ref().map(|one| Arc::clone(&one.bytes)));
    federation.commit(&*store, &votes.each_ref().map(|one| Arc::clone(&one.bytes)));
    let check = |store: &dyn Store| {
        for ((index, election), vote) in (0..).zip(&both).zip(&votes) {
            let places = [place(1, index), place(2, index)];
            assert_eq!(store.transactions_of(&election.id, 9).unwrap(), places);
            assert_eq!(store.last_transaction_of(&election.id).unwrap(), Some(places[1]));
            let box_key = PublicKey(election.id.0);
            assert_eq!(store.outputs_of(&box_key, Spent::No, 9).unwrap(), [vote.output(0)]);
            let reads = Reads {
                transactions: vec![vote.id],
                outputs: vec![election.output(0), election.output(1)],
            };
            let view = store.view(&reads).unwrap();
            assert!(view.transactions[&vote.id]);
            assert_eq!(view.outputs[&election.output(0)], OutputState::Spent(vote.id));
            let OutputState::Unspent(row) = &view.outputs[&election.output(1)] else { panic!() };
            assert_eq!((row.asset, row.amount), (election.id, 1));
        }
    };
    check(&*store);
    store.stop();
    check(&*reopen(store));
}

fn an_idempotency_key_stays_used(make: Make<'_>) {
    let federation = Federation::newest(4);
    let alice = key(1);
    let (store, reopen) = make(&federation.genesis);
    let first = create_once(&alice, "used", "first");
    federation.commit(&*store, &[Arc::clone(&first.bytes)]);
    let check = |store: &dyn Store, note| {
        let [used, free] =
            ["used", "free"].map(|it| IdempotencyKey::of_text(alice.public(), it).row());
        let view =
            store.view(&Reads { transactions: Vec::new(), outputs: vec![used, free] }).unwrap();
        assert_eq!(view.outputs[&used], OutputState::Spent(first.id));
        assert_eq!(view.outputs[&free], OutputState::Unknown);
        let block = federation.commit(store, &[create_once(&alice, "used", note).bytes]);
        assert_eq!((block.header.committed, store.tip_and_state().state.rows()), (0, 1));
    };
    check(&*store, "second");
    store.stop();
    let store = reopen(store);
    check(&*store, "third");
    store.scrub().unwrap();
    assert_eq!(store.damage_counts().damaged, 0);
    check(&*store, "fourth");
}

fn readers_see_complete_blocks(make: Make<'_>) {
    let federation = Federation::new(1);
    let (store, _reopen) = make(&federation.genesis);
    let alice = key(1);
    let owner = alice.public();
    // Each block spends one output and creates one, so that a reader of a complete block always
    // counts one unspent output.
    let mut last = create(&alice, "hot", &[(&[owner], 1)]);
    let asset = last.id;
    federation.commit(&*store, &[Arc::clone(&last.bytes)]);
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    let unspent = store.outputs_of(&owner, Spent::No, 9).unwrap();
                    assert_eq!(unspent.len(), 1);
                    let TipAndState { tip, state } = store.tip_and_state();
                    assert_eq!(state.rows(), 1);
                    let place = store.last_transaction_of(&asset).unwrap().unwrap();
                    assert!(place.height >= tip.height);
                    assert!(store.block(tip.height).unwrap().is_some());
                }
            });
        }
        for _ in 0..20 {
            last = transfer(asset, &[(&alice, last.output(0))], &[(&[owner], 1)]);
            federation.commit(&*store, &[Arc::clone(&last.bytes)]);
        }
        done.store(true, Ordering::Relaxed);
    });
    store.stop();
}

fn a_block_that_does_not_follow_panics(make: Make<'_>) {
    let federation = Federation::new(1);
    let (store, _reopen) = make(&federation.genesis);
    let (first, changes) = federation.decide(&*store, &[]);
    store.commit(&first, &changes).unwrap();
    let refused = |block: &Arc<Block>, changes: &Changes| {
        let committed = AssertUnwindSafe(|| store.commit(block, changes));
        assert!(catch_unwind(committed).is_err());
        assert_eq!(store.tip().height, Height(1), "a bug of the caller changes nothing");
    };
    refused(&first, &changes);
    let (next, changes) = federation.decide(&*store, &[]);
    let mut later = Block::clone(&next);
    later.header.height = Height(3);
    refused(&Arc::new(later), &changes);
    store.commit(&next, &changes).unwrap();
    store.stop();
}
