//! Snapshots for a store that joins, and the history that follows them.

use super::{damage::open_fetching, *};

type Partitions = Vec<Vec<Vec<u8>>>;

fn chunks_of(store: &Embedded, height: u64, range: IdRange) -> Vec<Vec<u8>> {
    match store.chunk(Height(height), range).unwrap() {
        Some(chunk) => vec![chunk],
        None => range.halves().unwrap().map(|half| chunks_of(store, height, half)).concat(),
    }
}

pub(super) fn snapshot_of(store: &Embedded, height: u64) -> Partitions {
    (0..=u8::MAX)
        .map(|partition| chunks_of(store, height, IdRange::of_partition(partition)))
        .collect()
}

/// A store that has installed the snapshot after a block of the scenario.
pub(super) fn joined(
    scenario: &Scenario,
    source: &Embedded,
    height: usize,
) -> (Scratch, Arc<Embedded>) {
    let scratch = Scratch::in_memory();
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    let last = &scenario.blocks[height - 1];
    let root = scenario.blocks[height].header.state_root;
    store.install_all(last, root, snapshot_of(source, height as u64).into_iter()).unwrap();
    (scratch, store)
}

/// Does what a validator does with the blocks of its peers, and checks all reads.
pub(super) fn complete(store: &Arc<Embedded>, scenario: &Scenario) {
    let first_damaged =
        || store.damaged().first().copied().filter(|height| *height <= store.tip().height);
    while let Some(height) = store.first_absent().or_else(first_damaged) {
        store.repair(&scenario.blocks[usize::try_from(height.0 - 1).unwrap()]).unwrap();
    }
    let retrying = RetryingStore::new(Arc::clone(store) as Arc<dyn Store>);
    for block in &scenario.blocks[usize::try_from(store.tip().height.0).unwrap()..] {
        assert_eq!(scenario.federation.commit(&retrying, &block.body), *block);
    }
    assert_eq!(store.incomplete_because(), None);
    scenario.check(&retrying);
}

#[test]
fn a_snapshot_is_the_same_whatever_was_committed_after_it() {
    let scratch = Scratch::in_memory();
    let federation = Federation::new(4);
    let store = open(&scratch.0, &federation).unwrap();
    let alice = key(1);
    let owners = [key(1).public(), key(2).public()];
    // So many have the same first byte that chunks are divided.
    let assets = (0..).map(|n| create(&alice, &n.to_string(), &[(&owners[..1], 1), (&owners, 1)]));
    let assets: Vec<_> = assets.filter(|it| it.id.0[0] == b'm').take(6).collect();
    let spend = |at: usize| {
        transfer(assets[at].id, &[(&alice, assets[at].output(0))], &[(&owners[1..], 1)]).bytes
    };
    let bytes = |at: usize| Arc::clone(&assets[at].bytes);
    let blocks = [
        vec![bytes(0), bytes(1), bytes(2), spend(5)],
        vec![bytes(3), spend(0), spend(3), bytes(1)],
        vec![bytes(4), bytes(5), spend(1), spend(2)],
        vec![spend(5), spend(4), spend(0)],
    ];
    let mut snapshots = Vec::new();
    for (height, block) in (1..).zip(&blocks) {
        federation.commit(&store, block);
        snapshots.push(snapshot_of(&store, height));
        for (earlier, snapshot) in (1..).zip(&snapshots) {
            assert!(snapshot_of(&store, earlier) == *snapshot, "{earlier} at {height}");
        }
    }
    assert!(snapshots[3][usize::from(b'm')].len() > 2);
    assert!(store.chunk(Height(5), IdRange::of_partition(0)).is_err());
    store.stop();
    drop(store);
    let store = open(&scratch.0, &federation).unwrap();
    for (height, snapshot) in (1..).zip(&snapshots) {
        assert!(snapshot_of(&store, height) == *snapshot, "{height}, from the index alone");
    }
    assert_eq!(store.output_count(), 18);
}

#[test]
fn a_snapshot_has_the_idempotency_keys_of_its_height() {
    let scratch = Scratch::in_memory();
    let federation = Federation::newest(4);
    let alice = key(1);
    let source = open(&scratch.0, &federation).unwrap();
    let once = |key, note| crate::testing::create_once(&alice, key, note).bytes;
    federation.commit(&source, &[once("a", "first")]);
    let last = federation.commit(&source, &[once("b", "first")]);
    let snapshot = snapshot_of(&source, 2);
    let next = federation.commit(&source, &[once("c", "first")]);
    assert!(snapshot_of(&source, 2) == snapshot, "a later key is in it");
    let scratch = Scratch::in_memory();
    let store = open_fetching(&scratch.0, &federation).unwrap();
    let install = |snapshot: Partitions| {
        store.install_all(&last, next.header.state_root, snapshot.into_iter())
    };
    assert!(install(snapshot.clone()).is_err(), "the header also commits to the ids of all blocks");
    store.block_tree().copy_from(&source).unwrap();
    // The id of a committed transaction is also the value of its entries in the registry.
    let id = cairn_ledger::transaction::claimed_id(&last.body[0]).unwrap().0;
    let mut forgeries = 0;
    for (partition, chunk) in snapshot.iter().map(|it| &it[0]).enumerate() {
        for at in (0..chunk.len()).filter(|at| chunk[*at..].starts_with(&id)) {
            let mut forged = snapshot.clone();
            forged[partition][0][at + 31] ^= 1;
            assert!(install(forged).is_err(), "byte {at} of partition {partition}");
            forgeries += 1;
        }
    }
    assert!(forgeries >= 3, "a transaction, its output and its key");
    install(snapshot).unwrap();
    let again = ["a", "b", "c"].map(|key| once(key, "second"));
    let (_, changes) = federation.decide(&RetryingStore::new(store), &again);
    assert_eq!(changes.committed.iter().map(|it| it.1).collect::<Vec<_>>(), [2]);
}

#[test]
fn a_store_enforces_terms_from_a_snapshot_alone_and_from_blocks_alone() {
    let scratch = Scratch::in_memory();
    let chain = contract::TermsChain::new();
    let contract::TermsChain { federation, scenario } = &chain;
    // The entries of a declaration have one id, so they are in one chunk.
    let options = Options { index: Limits { chunk_bytes: 2_000, ..OPTIONS.index }, ..OPTIONS };
    let genesis = Arc::clone(&federation.genesis);
    let source = open_with(&scratch.0, genesis, DamagedBlocks::Refuse, options).unwrap();
    chain.set_up(&source);
    let last = federation.commit(&source, &[]);
    let snapshot = snapshot_of(&source, last.header.height.0);
    let later = [scenario.refusals(), scenario.continuation()].concat();
    let next = chain.commit(&source, &later);
    assert!(snapshot_of(&source, last.header.height.0) == snapshot, "a later block changed it");

    let joined = Scratch::in_memory();
    let store = open_fetching(&joined.0, federation).unwrap();
    store.block_tree().copy_from(&source).unwrap();
    store.install_all(&last, next[0].header.state_root, snapshot.into_iter()).unwrap();
    assert_eq!(chain.commit(&*store, &later), next);
    assert_eq!(store.first_absent(), Some(Height(1)));
    // The tree ends before blocks that are absent, and that holds up no pruning.
    let tree = crate::BlockTree::in_memory();
    assert_eq!((tree.follow(&*store).unwrap(), tree.size().unwrap()), (true, 0));

    source.stop();
    drop(source);
    keep_only_blocks(&scratch.0);
    chain.check(&open(&scratch.0, federation).unwrap());
}

#[test]
fn a_retrying_store_reports_what_its_store_lacks() {
    let (source, scenario) = stored_scenario();
    let source = open(&source.0, &scenario.federation).unwrap();
    let (_scratch, store) = joined(&scenario, &source, 2);
    let retrying = RetryingStore::new(Arc::clone(&store) as Arc<dyn Store>);
    assert_eq!(retrying.snapshots().unwrap().first_absent(), Some(Height(1)));
    assert!(retrying.snapshot_height().is_some());
    assert!(retrying.incomplete_because().is_some());
    assert_eq!(retrying.status(), store.status());
}

#[test]
fn a_store_decides_after_a_snapshot_as_one_with_all_blocks() {
    let (source, scenario) = stored_scenario();
    let federation = &scenario.federation;
    let blocks = &scenario.blocks;
    let source = open(&source.0, federation).unwrap();
    // Duplicates, and the double spend.
    let again = [blocks[0].body.clone(), blocks[2].body.clone()].concat();
    for height in 1..=3 {
        let (scratch, store) = joined(&scenario, &source, height);
        let store = RetryingStore::new(store);
        for block in &blocks[height..] {
            assert_eq!(federation.commit(&store, &block.body), *block);
        }
        // Without a stop, as after a crash.
        drop(store);
        let store = open_fetching(&scratch.0, federation).unwrap();
        if height > 1 {
            assert_eq!(federation.decide(&*store, &again), federation.decide(&source, &again));
            let why = store.incomplete_because().unwrap();
            assert!(why.contains(&format!("the {} earlier blocks", height - 1)), "{why}");
            let first = Place { height: Height(1), index: 0 };
            for refused in [
                store.block(Height(1)).err(),
                store.transaction(first).err(),
                store.outputs_of(&key(1).public(), Spent::Either, 9).err(),
            ] {
                assert!(matches!(refused, Some(StoreError::Unreachable(it)) if it == why));
            }
            store.scrub().unwrap();
        }
        complete(&store, &scenario);
        assert_eq!((store.damage_counts().damaged, store.damage_counts().repaired), (0, 0));
        store.stop();
        drop(store);
        scenario.check(&open(&scratch.0, federation).unwrap());
        keep_only_blocks(&scratch.0);
        scenario.check(&open(&scratch.0, federation).unwrap());
    }
}

#[test]
fn a_wrong_snapshot_is_refused_and_changes_nothing() {
    let (source, scenario) = stored_scenario();
    let right = snapshot_of(&open(&source.0, &scenario.federation).unwrap(), 3);
    let last = &scenario.blocks[2];
    let root = scenario.blocks[3].header.state_root;
    let used = right.iter().position(|chunks| chunks[0].len() > 8).unwrap();
    type Change = fn(&mut Partitions, usize, &mut Hash);
    #[rustfmt::skip]
    let table: [(&str, Change); 7] = [
        ("another owner",      |all, at, _| *all[at][0].last_mut().unwrap() ^= 1),
        ("a cut chunk",        |all, at, _| all[at][0].truncate(20)),
        ("a chunk twice",      |all, at, _| all[at].extend_from_within(..)),
        ("a missing chunk",    |all, at, _| all[at].clear()),
        ("another partition",      |all, at, _| all.swap(at, at ^ 1)),
        ("an early end",       |all, _, _| all.truncate(255)),
        ("another state_root", |_, _, root| root.0[0] ^= 1),
    ];
    let scratch = Scratch::in_memory();
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    scenario.federation.commit(&*store, &scenario.blocks[0].body);
    for (why, change) in table {
        let mut partitions = right.clone();
        let mut root = root;
        change(&mut partitions, used, &mut root);
        let refused = store.install_all(last, root, partitions.into_iter());
        assert!(matches!(refused, Err(StoreError::Foreign(_))), "{why}: {refused:?}");
        assert_eq!((store.tip().height, store.incomplete_because()), (Height(1), None), "{why}");
        assert_eq!(scratch.0.join("index-partial").exists(), why == "an early end", "{why}");
    }
    store.install_all(last, root, right.iter().cloned()).unwrap();
    assert!(store.install_all(last, root, right.into_iter()).is_err(), "the same height again");
    assert_eq!(store.first_absent(), Some(Height(2)));
    complete(&store, &scenario);
}

/// A chain whose snapshot takes many flushes.
struct Source {
    federation: Federation,
    store: Embedded,
    last: Arc<Block>,
    next: Arc<Block>,
    _scratch: Scratch,
}

impl Source {
    fn new(federation: Federation) -> Self {
        let scratch = Scratch::in_memory();
        let store = open(&scratch.0, &federation).unwrap();
        let alice = key(1);
        let owner = [alice.public()];
        let assets =
            Vec::from_iter((0..30).map(|n| create(&alice, &n.to_string(), &[(&owner, 1)])));
        let spend = |at: usize| {
            transfer(assets[at].id, &[(&alice, assets[at].output(0))], &[(&owner, 1)]).bytes
        };
        let created = Vec::from_iter(assets.iter().map(|asset| Arc::clone(&asset.bytes)));
        federation.commit(&store, &created);
        let last = federation.commit(&store, &Vec::from_iter((0..15).map(spend)));
        let next = federation.commit(&store, &Vec::from_iter((10..20).map(spend)));
        Self { federation, store, last, next, _scratch: scratch }
    }

    fn open(&self, scratch: &Scratch) -> Arc<Embedded> {
        let store = open_fetching(&scratch.0, &self.federation).unwrap();
        store.block_tree().copy_from(&self.store).unwrap();
        store
    }

    fn first_id(&self) -> cairn_ledger::ids::TransactionId {
        self.store.rows(Height(1)).unwrap().committed.iter().map(|row| row.id).min().unwrap()
    }

    fn parts(&self) -> Vec<SnapshotPart> {
        crate::snapshot_parts(&self.store, Height(2)).map(Result::unwrap).collect()
    }

    fn install(
        &self,
        store: &Embedded,
        mut parts: impl Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError> {
        store.install(&self.last, self.next.header.state_root, &mut parts)
    }

    /// The parts that continue an unfinished snapshot.
    fn rest(&self, store: &Embedded) -> Vec<SnapshotPart> {
        let unfinished = store.unfinished().unwrap();
        assert_eq!((unfinished.height, unfinished.block), (Height(2), self.last.header.id()));
        let ranges = unfinished.missing.into_iter().rev().collect();
        let parts = crate::snapshot::read_ranges(&self.store, Height(2), ranges);
        [SnapshotPart::Kept].into_iter().chain(parts.map(Result::unwrap)).collect()
    }

    fn check(&self, store: Arc<Embedded>) {
        assert_eq!(store.unfinished(), None);
        assert!(snapshot_of(&store, 2) == snapshot_of(&self.store, 2));
        let store = RetryingStore::new(store);
        assert_eq!(self.federation.commit(&store, &self.next.body), self.next);
    }
}

#[test]
fn an_installation_continues_after_a_kill_at_any_part() {
    for federation in [Federation::new(4), Federation::newest(4)] {
        let source = Source::new(federation);
        let scratch = Scratch::in_memory();
        let store = source.open(&scratch);
        let mut killed = Vec::new();
        let mut manifest = None;
        // The files change only with a flush.
        let mut kill = || {
            let saved = fs::read(scratch.0.join("index-partial/manifest")).ok();
            if std::mem::replace(&mut manifest, saved) != manifest {
                killed.push(Scratch::copy_of(&scratch.0));
            }
        };
        source.install(&store, source.parts().into_iter().inspect(|_| kill())).unwrap();
        let mut rests = Vec::new();
        for scratch in &killed {
            let store = source.open(scratch);
            assert_eq!(store.tip().height, Height(0));
            assert_eq!(store.locate(&source.first_id()).unwrap(), None);
            let rest = store.unfinished().map_or_else(|| source.parts(), |_| source.rest(&store));
            rests.push(rest.len());
            // It is interrupted a second time.
            assert!(source.install(&store, rest[..rest.len() - 1].iter().cloned()).is_err());
            drop(store);
            let store = source.open(scratch);
            source.install(&store, source.rest(&store).into_iter()).unwrap();
            source.check(store);
        }
        assert!(rests.len() > 3 && rests.is_sorted_by(|more, fewer| more > fewer), "{rests:?}");
    }
}

#[test]
fn an_interrupted_store_ends_the_check_of_an_unfinished_snapshot_and_keeps_it() {
    let source = Source::new(Federation::newest(4));
    let scratch = Scratch::in_memory();
    let store = source.open(&scratch);
    assert!(source.install(&store, source.parts().into_iter().take(256)).is_err());
    let unfinished = store.unfinished();
    // A check that went on would find this damage, and remove the draft.
    let rows = &scratch.0.join("index-partial/rows");
    let intact = fs::read(rows).unwrap();
    let rest = source.rest(&store);
    let mut damaged = intact.clone();
    damaged[intact.len() / 3] ^= 1;
    fs::write(rows, damaged).unwrap();
    store.interrupt();
    assert!(source.install(&store, rest.iter().cloned()).is_err());
    drop(store);
    fs::write(rows, intact).unwrap();
    let store = source.open(&scratch);
    assert_eq!(store.unfinished(), unfinished);
    source.install(&store, rest.into_iter()).unwrap();
    source.check(store);
}

#[test]
fn an_unfinished_snapshot_that_is_forged_damaged_or_of_another_block_is_dropped() {
    let source = Source::new(Federation::newest(4));
    let right = source.parts();
    let is_used = |part: &SnapshotPart| matches!(part, SnapshotPart::Chunk(it) if it.len() > 150);
    let used = right.iter().position(is_used).unwrap();
    for case in ["a lie", "rows", "a run", "manifest", "another block", "discarded"] {
        let mut half = right[..256].to_vec();
        if let ("a lie", SnapshotPart::Chunk(chunk)) = (case, &mut half[used]) {
            let mut forged = chunk.to_vec();
            *forged.last_mut().unwrap() ^= 1;
            *chunk = forged.into();
        }
        let scratch = Scratch::in_memory();
        let store = source.open(&scratch);
        assert!(source.install(&store, half.into_iter()).is_err());
        let rest = source.rest(&store);
        drop(store);
        let draft = scratch.0.join("index-partial");
        let is_hit = |path: &PathBuf| {
            path.ends_with(case) || case == "a run" && path.extension() == Some("run".as_ref())
        };
        if let Some(path) = files_below(&draft).into_iter().find(is_hit) {
            let mut bytes = fs::read(&path).unwrap();
            bytes[20] ^= 1;
            fs::write(path, bytes).unwrap();
        }
        let store = source.open(&scratch);
        if case == "discarded" {
            store.discard_unfinished();
        }
        let last = if case == "another block" { &source.next } else { &source.last };
        let refused = store.install(last, source.next.header.state_root, &mut rest.into_iter());
        assert!(matches!(refused, Err(StoreError::Foreign(_))), "{case}: {refused:?}");
        assert!(!draft.exists() && store.tip().height == Height(0), "{case}");
        source.install(&store, right.iter().cloned()).unwrap();
        source.check(store);
    }
}

/// A crash during the installation leaves the same files.
#[test]
fn a_store_that_joined_survives_the_loss_of_its_index_or_blocks() {
    let (source, scenario) = stored_scenario();
    let (scratch, store) = joined(&scenario, &open(&source.0, &scenario.federation).unwrap(), 3);
    store.stop();
    drop(store);
    for lost in ["index", "blocks"] {
        let copy = Scratch::copy_of(&scratch.0);
        fs::remove_dir_all(copy.0.join(lost)).unwrap();
        let store = open_fetching(&copy.0, &scenario.federation).unwrap();
        // A validator starts with a damaged last block, but not with an absent one.
        let last = store.block(store.tip().height);
        assert!(matches!(last, Ok(_) | Err(StoreError::Damaged { .. })), "{lost:?}: {last:?}");
        complete(&store, &scenario);
        store.stop();
        drop(store);
        scenario.check(&open(&copy.0, &scenario.federation).unwrap());
    }
}

#[test]
fn an_earlier_block_must_follow_the_one_before_it() {
    let (source, scenario) = stored_scenario();
    let federation = &scenario.federation;
    let last = federation.commit(&open(&source.0, federation).unwrap(), &[]);
    let partitions = snapshot_of(&open(&source.0, federation).unwrap(), 4);
    let scratch = Scratch::in_memory();
    let fork = MemoryStore::new(&federation.genesis);
    let store = open_fetching(&scratch.0, federation).unwrap();
    store.install_all(&scenario.blocks[3], last.header.state_root, partitions.into_iter()).unwrap();
    store.repair(&scenario.blocks[0]).unwrap();
    federation.commit(&fork, &[]);
    let refused = store.repair(&federation.commit(&fork, &[])).unwrap_err();
    assert!(refused.to_string().contains("two blocks of one height"), "{refused}");
    assert_eq!(store.first_absent(), Some(Height(2)));
}
