//! Snapshots from and for the store in TiKV, and the history that follows them.

use super::*;
use crate::{
    DamagedBlocks, UnfinishedSnapshot, derive_changes, embedded::Embedded, snapshot::read_ranges,
    snapshot_parts,
};

fn parts_of(store: &dyn Snapshots, height: u64) -> Vec<SnapshotPart> {
    snapshot_parts(store, Height(height)).map(Result::unwrap).collect()
}

/// The scenario, and its snapshot after block 3.
struct Source(Scenario, Vec<SnapshotPart>);

impl Source {
    fn new() -> Self {
        let scratch = Scratch::absent();
        let federation = Federation::newest(4);
        let store = open(&MemoryKeys::new(), &scratch.0, &federation.genesis).unwrap();
        Self(Scenario::run(federation, &store), parts_of(&store, 3))
    }

    /// Opens the same store at each call.
    fn opener(&self, keys: &Arc<MemoryKeys>) -> impl Fn() -> TikvStore {
        let scratch = Scratch::absent();
        move || open(keys, &scratch.0, &self.0.federation.genesis).unwrap()
    }

    fn install(&self, store: &TikvStore, parts: &[SnapshotPart]) -> Result<(), StoreError> {
        let blocks = &self.0.blocks;
        let ids: Vec<_> = blocks[..3].iter().map(|it| it.header.id()).collect();
        store.block_tree().append(Default::default(), &ids)?;
        store.install(&blocks[2], blocks[3].header.state_root, &mut parts.iter().cloned())
    }

    fn resume(&self, store: &TikvStore, unfinished: &UnfinishedSnapshot) -> Result<(), StoreError> {
        let scratch = Scratch::absent();
        let peer = open(&MemoryKeys::new(), &scratch.0, &self.0.federation.genesis).unwrap();
        self.install(&peer, &self.1).unwrap();
        let ranges = unfinished.missing.iter().rev().copied().collect();
        let rest = read_ranges(&peer, unfinished.height, ranges).map(Result::unwrap);
        self.install(store, &Vec::from_iter([SnapshotPart::Kept].into_iter().chain(rest)))
    }

    fn complete(&self, store: &TikvStore) {
        while let Some(height) = store.first_absent() {
            store.repair(&self.0.blocks[height.0 as usize - 1]).unwrap();
        }
        commit_rest(store, &plan(&self.0)).unwrap();
        assert!(store.scrub().unwrap().is_clean());
    }
}

#[test]
fn both_stores_give_the_same_snapshots_and_terms_hold_after_one() {
    let scratches = [(); 3].map(|()| Scratch::absent());
    let chain = contract::TermsChain::new();
    let genesis = &chain.federation.genesis;
    let embedded =
        Embedded::open(&scratches[0].0, Arc::clone(genesis), DamagedBlocks::Refuse).unwrap();
    let [tikv, joined] =
        [1, 2].map(|at| open(&MemoryKeys::new(), &scratches[at].0, genesis).unwrap());
    chain.set_up(&embedded);
    let last = chain.federation.commit(&embedded, &[]);
    let later = [chain.scenario.refusals(), chain.scenario.continuation()].concat();
    let next = chain.commit(&embedded, &later);
    let tip = embedded.tip().height.0;
    let blocks: Vec<_> = (1..=tip).map(|it| embedded.block(Height(it)).unwrap().unwrap()).collect();
    for some in blocks.chunks(blocks.len().div_ceil(2)) {
        tikv.commit_all(&derive_changes(&tikv, some.to_vec()).unwrap()).unwrap();
    }
    for height in 1..=tip {
        assert!(parts_of(&tikv, height) == parts_of(&embedded, height), "{height}");
    }
    assert!(tikv.chunk(Height(tip + 1), IdRange::of_partition(0)).is_err());
    for range in (0..=u8::MAX).map(IdRange::of_partition) {
        let bytes = embedded.chunk(Height(tip), range).unwrap().unwrap().len();
        let fits = |most| tikv.index.index().chunk(Height(tip), range, most).unwrap().is_some();
        assert!(fits(bytes) && !fits(bytes - 1));
    }
    let mut parts = parts_of(&embedded, last.header.height.0).into_iter();
    joined.block_tree().copy_from(&embedded).unwrap();
    joined.install(&last, next[0].header.state_root, &mut parts).unwrap();
    assert_eq!(chain.commit(&joined, &later), next);
    assert!(parts_of(&joined, tip) == parts_of(&embedded, tip));
}

#[test]
fn a_snapshot_that_takes_several_flushes_has_the_outputs_of_an_owner_in_order() {
    let scratches = [Scratch::absent(), Scratch::absent()];
    let federation = Federation::newest(1);
    let owner = key(1);
    let [source, joined] =
        [0, 1].map(|at| open(&MemoryKeys::new(), &scratches[at].0, &federation.genesis).unwrap());
    let assets =
        (0..=150).map(|it| create(&owner, &it.to_string(), &[(&[owner.public()], 1)]).bytes);
    federation.commit(&source, &assets.collect::<Vec<_>>());
    let last = federation.commit(&source, &[]);
    joined.block_tree().copy_from(&source).unwrap();
    joined.install(&last, source.tip().state_root, &mut parts_of(&source, 2).into_iter()).unwrap();
    joined.prune(Height(1)).unwrap();
    let owned = |store: &TikvStore| store.outputs_of(&owner.public(), Spent::No, 999).unwrap();
    assert_eq!((owned(&joined), joined.output_count()), (owned(&source), source.output_count()));
}

#[test]
fn the_history_follows_a_snapshot_also_across_restarts() {
    let source = Source::new();
    let keys = MemoryKeys::new();
    let open = source.opener(&keys);
    let blocks = &source.0.blocks;
    source.install(&open(), &source.1).unwrap();
    let store = open();
    for refused in [
        store.block(Height(1)).err(),
        store.outputs_of(&key(1).public(), Spent::No, 9).err(),
        store.chunk(Height(2), IdRange::of_partition(0)).err(),
    ] {
        assert!(matches!(refused, Some(StoreError::Unreachable(_))), "{refused:?}");
    }
    assert!(store.scrub().unwrap().is_clean());
    [1, 0].into_iter().for_each(|at| store.repair(&blocks[at]).unwrap());
    drop(store);
    let store = open();
    assert_eq!((store.first_absent(), store.snapshot_height()), (Some(Height(2)), Some(Height(3))));
    let federation = &source.0.federation;
    let fork = MemoryStore::new(&source.0.federation.genesis);
    federation.commit(&fork, &blocks[0].body);
    let other =
        federation.commit(&fork, &[create(&key(9), "fork", &[(&[key(9).public()], 1)]).bytes]);
    assert!(matches!(store.repair(&other), Err(StoreError::Foreign(_))));
    source.complete(&store);
    source.0.check(&store);
}

#[test]
fn a_wrong_snapshot_changes_nothing_and_a_right_one_keeps_the_own_blocks() {
    let source = Source::new();
    let keys = MemoryKeys::new();
    let open = source.opener(&keys);
    let store = open();
    let right = &source.1;
    commit_rest(&store, &plan(&source.0)[..1]).unwrap();
    let (at, chunk) = right
        .iter()
        .enumerate()
        .filter_map(|(at, it)| match it {
            SnapshotPart::Chunk(chunk) => Some((at, chunk)),
            SnapshotPart::EndOfPartition | SnapshotPart::Kept => None,
        })
        .max_by_key(|it| it.1.len())
        .unwrap();
    let cut = [SnapshotPart::Chunk(chunk.slice(..20))];
    for (why, parts) in [
        ("a cut chunk", [&right[..at], &cut, &right[at + 1..]].concat()),
        ("a chunk twice", [&right[..=at], &right[at..]].concat()),
        ("a missing chunk", [&right[..at], &right[at + 1..]].concat()),
        ("an early end", right[..right.len() - 1].to_vec()),
    ] {
        assert!(matches!(source.install(&store, &parts), Err(StoreError::Foreign(_))), "{why}");
        assert_eq!((store.tip().height, store.incomplete_because()), (Height(1), None), "{why}");
    }
    source.install(&store, right).unwrap();
    assert_eq!(store.first_absent(), Some(Height(2)));
    source.complete(&store);
    source.0.check(&store);
}

#[test]
fn a_snapshot_is_installed_or_not_after_a_crash_at_any_step() {
    let source = Source::new();
    let mut heights = Vec::new();
    let mut resumed = 0;
    for steps in 0.. {
        let keys = MemoryKeys::new();
        let open = source.opener(&keys);
        let store = open();
        // A stopped store repeats no call.
        store.stop();
        keys.fail_after(steps, false);
        if source.install(&store, &source.1).is_ok() {
            break;
        }
        drop(store);
        keys.restore();
        let store = open();
        heights.push(store.tip().height.0);
        // Every other time, the store executes the blocks instead.
        if let Some(unfinished) = store.unfinished().filter(|_| steps % 2 == 0) {
            source.resume(&store, &unfinished).unwrap();
            resumed += 1;
        }
        source.complete(&store);
        source.0.check(&store);
    }
    heights.dedup();
    assert_eq!(heights, [0, 3]);
    assert!(resumed > 0);
}

#[test]
fn an_unfinished_snapshot_is_continued_after_a_restart() {
    let source = Source::new();
    let keys = MemoryKeys::new();
    let open = source.opener(&keys);
    assert!(source.install(&open(), &source.1[..400]).is_err());
    let store = open();
    let unfinished = store.unfinished().unwrap();
    assert!(store.tip().height == Height(0) && unfinished.missing.len() < 200);
    source.resume(&store, &unfinished).unwrap();
    source.complete(&store);
    source.0.check(&store);
}

#[test]
fn blocks_that_are_pruned_before_they_are_fetched_leave_whole_answers_or_none() {
    let source = Source::new();
    for (fetched, to) in [(0, 1), (0, 2), (1, 2)] {
        let keys = MemoryKeys::new();
        let open = source.opener(&keys);
        let store = open();
        source.install(&store, &source.1).unwrap();
        source.0.blocks[..fetched].iter().for_each(|block| store.repair(block).unwrap());
        assert_eq!(store.prune(Height(to)).unwrap(), Height(to));
        source.complete(&store);
        drop(store);
        source.0.check_pruned(&open(), to);
    }
}
