//! Random chains in two stores, which must give the same answer to every query.

use super::{memory_keys::MemoryKeys, *};
use crate::OwnerRange;

/// A random number generator that repeats its values for the same seed.
pub(super) struct Random(u64);

impl Random {
    pub(super) fn below(&mut self, most: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        ((self.0 >> 33) % most as u64) as usize
    }
}

/// A random chain: assets are created, transferred, divided, spent twice, and spent too early.
pub(super) struct RandomChain {
    pub(super) random: Random,
    made: Vec<(Signed, TransactionId, u32, usize)>,
    number: u32,
}

impl RandomChain {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: Random(seed), made: Vec::new(), number: 0 }
    }

    pub(super) fn next(&mut self) -> Signed {
        let owners = [1, 2, 3].map(key);
        let to = self.random.below(3);
        let count = 1 + self.random.below(3);
        let public = owners[to].public();
        let outputs: Vec<(&[PublicKey], u64)> = vec![(std::slice::from_ref(&public), 1); count];
        self.number += 1;
        let made = if self.made.is_empty() || self.random.below(4) == 0 {
            let made = create(&owners[0], &format!("{}", self.number), &outputs);
            let asset = made.id;
            (made, asset)
        } else {
            let at = self.random.below(self.made.len());
            let (spent, asset, outputs_of_it, owner) = &self.made[at];
            let asset = *asset;
            let owner = *owner;
            let output = spent.output(self.random.below(*outputs_of_it as usize) as u32);
            (transfer(asset, &[(&owners[owner], output)], &outputs[..1]), asset)
        };
        let outputs = if made.0.id == made.1 { count } else { 1 };
        self.made.push((made.0.clone(), made.1, outputs as u32, to));
        made.0
    }

    /// All its transactions and their outputs, and one more output of each.
    pub(super) fn all_reads(&self) -> Reads {
        let mut reads = Reads::default();
        for (made, _, outputs, _) in &self.made {
            reads.transactions.push(made.id);
            reads.outputs.extend((0..outputs + 1).map(|index| made.output(index)));
        }
        reads
    }

    /// Checks that both stores return the same data.
    pub(super) fn compare(&self, one: &dyn Store, other: &dyn Store) {
        assert_eq!(one.tip_and_state(), other.tip_and_state());
        let reads = self.all_reads();
        for (made, asset, ..) in &self.made {
            assert_eq!(one.locate(&made.id).unwrap(), other.locate(&made.id).unwrap());
            for most in [1, 3, 99] {
                let [found, expected] =
                    [one, other].map(|store| store.transactions_of(asset, most).unwrap());
                assert_eq!(found, expected);
            }
            let last = [one, other].map(|store| store.last_transaction_of(asset).unwrap());
            assert_eq!(last[0], last[1]);
        }
        let [found, expected] = [one, other].map(|store| store.view(&reads).unwrap());
        assert_eq!(found.transactions, expected.transactions);
        assert_eq!(found.outputs, expected.outputs);
        for owner in [1, 2, 3].map(|seed| key(seed).public()) {
            for (spent, most) in [(Spent::Either, 99), (Spent::Yes, 7), (Spent::No, 9999)] {
                let of = |store: &dyn Store| store.outputs_of(&owner, spent, most).unwrap();
                assert_eq!(of(one), of(other));
            }
            for (newest_first, least) in [(false, 1), (true, 1), (false, 70), (true, 70)] {
                let heights = Height(2)..=one.tip().height;
                let range = OwnerRange { heights, newest_first, least };
                let mut found = one.outputs_between(&owner, &range).unwrap();
                let mut expected = other.outputs_between(&owner, &range).unwrap();
                found.sort();
                expected.sort();
                assert_eq!(found, expected);
            }
        }
    }
}

#[test]
fn random_chains_equal_those_in_memory() {
    for seed in 0..12 {
        let memory_keys = MemoryKeys::new();
        let scratch = Scratch::absent();
        let federation = Federation::new(1);
        let memory = MemoryStore::new(&federation.genesis);
        let mut chain = RandomChain::new(seed);
        let mut store = open(&memory_keys, &scratch.0, &federation.genesis).unwrap();
        for _ in 0..14 {
            let count = chain.random.below(6);
            let mut slice: Vec<_> = (0..count).map(|_| chain.next().bytes).collect();
            if chain.random.below(3) == 0 {
                // Some transactions come before those that they depend on.
                slice.reverse();
            }
            if let Some((retry, ..)) = chain.made.first().filter(|_| count == 2) {
                slice.push(Arc::clone(&retry.bytes));
            }
            let (block, changes) = federation.decide(&memory, &slice);
            let (same, same_changes) = federation.decide(&store, &slice);
            assert_eq!((&same, &same_changes), (&block, &changes), "seed {seed}");
            memory.commit(&block, &changes).unwrap();
            store.commit(&block, &changes).unwrap();
            chain.compare(&store, &memory);
            if chain.random.below(4) == 0 {
                if chain.random.below(2) == 0 {
                    store.stop();
                }
                drop(store);
                store = open(&memory_keys, &scratch.0, &federation.genesis).unwrap();
                chain.compare(&store, &memory);
            }
        }
        store.stop();
        chain.compare(&store, &memory);
        let report = store.scrub().unwrap();
        assert!(report.is_clean(), "seed {seed}: {report:?}");
    }
}

/// An administrator rolled the tip back, and left the rows of later blocks.
#[test]
fn rows_above_the_tip_are_ignored() {
    let memory_keys = MemoryKeys::new();
    let scratch = Scratch::absent();
    let federation = Federation::new(1);
    let mut chain = RandomChain::new(7);
    let mut plan = Vec::new();
    let mut tips = Vec::new();
    for _ in 0..8 {
        let store = open(&memory_keys, &scratch.0, &federation.genesis).unwrap();
        tips.push(memory_keys.rows.lock()[families::TIP].clone());
        let slice: Vec<_> = (0..5).map(|_| chain.next().bytes).collect();
        let (block, changes) = federation.decide(&store, &slice);
        store.commit(&block, &changes).unwrap();
        plan.push((block, changes));
        store.stop();
    }
    let whole = memory_keys.copy();
    for (height, tip) in tips.iter().enumerate() {
        let mut rows = whole.clone();
        rows.insert(families::TIP.to_vec(), tip.clone());
        // Without the blocks above it, the pinned tip is not used either.
        rows.retain(|key, _| key[0] != b'b' || usize::from(key[8]) <= height);
        memory_keys.put_back(rows);
        let copy = Scratch::copy_of(&scratch.0);
        let store = open(&memory_keys, &copy.0, &federation.genesis).unwrap();
        let memory = MemoryStore::new(&federation.genesis);
        commit_rest(&memory, &plan[..height]).unwrap();
        chain.compare(&store, &memory);
        commit_rest(&store, &plan).unwrap();
        commit_rest(&memory, &plan).unwrap();
        chain.compare(&store, &memory);
    }
}

/// The blocks of a random chain.
pub(super) fn decided(
    seed: u64,
    federation: &Federation,
) -> (RandomChain, Vec<(Arc<Block>, Changes)>) {
    let memory = MemoryStore::new(&federation.genesis);
    let mut chain = RandomChain::new(seed);
    let blocks = (0..10).map(|_| {
        let slice: Vec<_> = (0..chain.random.below(5)).map(|_| chain.next().bytes).collect();
        let (block, changes) = federation.decide(&memory, &slice);
        memory.commit(&block, &changes).unwrap();
        (block, changes)
    });
    let blocks = blocks.collect();
    (chain, blocks)
}

#[test]
fn random_crashes_and_tampering_are_repaired() {
    for seed in 0..20 {
        let memory_keys = MemoryKeys::new();
        let scratch = Scratch::absent();
        let federation = Federation::new(1);
        let (mut chain, plan) = decided(seed, &federation);
        for _ in 0..12 {
            memory_keys.fail_after(chain.random.below(60) as i64, chain.random.below(2) == 0);
            // The process ends here, whatever the result is.
            let _ = open(&memory_keys, &scratch.0, &federation.genesis).map(|store| {
                let next = store.tip().height.0 as usize;
                commit_rest(&store, &plan[..(next + chain.random.below(4)).min(plan.len())])
            });
            memory_keys.restore();
            let mut rows = memory_keys.rows.lock();
            for _ in 0..chain.random.below(3) {
                let at = chain.random.below(rows.len().max(1));
                let Some(key) = rows.keys().nth(at).cloned() else { continue };
                match chain.random.below(2) {
                    0 => rows.remove(&key),
                    _ => rows.insert(key, b"forged".to_vec()),
                };
            }
        }
        let store = open(&memory_keys, &scratch.0, &federation.genesis).unwrap();
        commit_rest(&store, &plan).unwrap();
        store.stop();
        for height in store.scrub().unwrap().damaged {
            store.repair(&plan[height.0 as usize - 1].0).unwrap();
        }
        let report = store.scrub().unwrap();
        assert!(report.is_clean(), "seed {seed}: {report:?}");
        let memory = MemoryStore::new(&federation.genesis);
        commit_rest(&memory, &plan).unwrap();
        chain.compare(&store, &memory);
        drop(store);
        chain.compare(&open(&memory_keys, &scratch.0, &federation.genesis).unwrap(), &memory);
    }
}
