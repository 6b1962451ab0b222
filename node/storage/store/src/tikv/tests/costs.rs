//! The calls to TiKV that a long chain of small blocks costs, and the scrub in the background.

use std::cell::Cell;

use super::*;
use crate::{
    derive_changes,
    paged::{ReadScope, rehearse},
    scrub_position::PositionFile,
    snapshot_parts,
    tikv::{
        scrub::{Pass, schedule::Resumed},
        stripes::{in_stripe, stripe_of},
    },
};

const BLOCKS: u64 = 600;
const DAY: Duration = Duration::from_secs(86_400);

/// The blocks of a chain, and a place for a store.
struct SmallBlocks {
    federation: Federation,
    blocks: Vec<Arc<Block>>,
    keys: Arc<MemoryKeys>,
    scratch: Scratch,
}

impl SmallBlocks {
    fn new(count: u64) -> Self {
        let federation = Federation::newest(1);
        let memory = MemoryStore::new(&federation.genesis);
        let commit = |at: u64| {
            let asset = || create(&key(1), &at.to_string(), &[(&[key(1).public()], 1)]).bytes;
            federation.commit(&memory, (at % 10 == 1).then(asset).as_slice())
        };
        let blocks = (0..count).map(commit).collect();
        Self { federation, blocks, keys: MemoryKeys::new(), scratch: Scratch::absent() }
    }

    /// With all blocks in a stopped store.
    fn stored(count: u64) -> Self {
        let chain = Self::new(count);
        let store = chain.open();
        store.commit_all(&derive_changes(&store, chain.blocks.clone()).unwrap()).unwrap();
        store.stop();
        chain
    }

    fn open(&self) -> TikvStore {
        open(&self.keys, &self.scratch.0, &self.federation.genesis).unwrap()
    }

    fn calls(&self, work: impl FnOnce()) -> u64 {
        let before = self.keys.calls.load(Ordering::SeqCst);
        work();
        self.keys.calls.load(Ordering::SeqCst) - before
    }

    fn position(&self) -> PositionFile {
        PositionFile::new(self.scratch.0.join(SCRUB_POSITION_FILE))
    }

    fn resume(&self, store: &TikvStore) -> Pass {
        let Resumed::Pass(pass) = store.scrub.resume(&self.position().read()) else { panic!() };
        *pass
    }
}

fn wait_until(is_done: impl Fn() -> bool) {
    while !is_done() {
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn a_run_whose_answer_is_lost_may_be_repeated_with_other_blocks() {
    let chain = SmallBlocks::new(6);
    for (again, steps) in [2, 6].into_iter().flat_map(|it| (0..14).map(move |steps| (it, steps))) {
        let keys = MemoryKeys::new();
        let scratch = Scratch::absent();
        let store = open(&keys, &scratch.0, &chain.federation.genesis).unwrap();
        let plan = derive_changes(&store, chain.blocks.clone()).unwrap();
        keys.fail_after(steps, false);
        assert!(store.commit_all(&plan[..4]).is_err());
        assert_eq!(store.tip().height, Height(0));
        keys.restore();
        store.commit_all(&plan[..again]).unwrap();
        for next in &plan[again..] {
            store.commit(&next.block, &next.changes).unwrap();
        }
        assert!(store.scrub().unwrap().is_clean());
    }
}

#[test]
fn the_blocks_before_a_snapshot_are_stored_in_one_write() {
    let source = SmallBlocks::stored(100);
    let chain = SmallBlocks::new(0);
    let whole = source.open();
    let joined = chain.open();
    let mut parts = snapshot_parts(&whole, Height(100)).map(Result::unwrap);
    joined.block_tree().copy_from(&whole).unwrap();
    joined.install(&source.blocks[99], whole.tip().state_root, &mut parts).unwrap();
    let earlier = Vec::from_iter(source.blocks[..99].iter().map(|it| Block::clone(it)));
    let mut with_fork = earlier.clone();
    let fork = MemoryStore::new(&source.federation.genesis);
    source.federation.commit(&fork, &source.blocks[1].body);
    with_fork[1] = Block::clone(&source.federation.commit(&fork, &[]));
    assert!(matches!(joined.repair_all(&with_fork), Err(StoreError::Foreign(_))));
    assert_eq!(joined.first_absent(), Some(Height(1)));
    // The header after them, the write, and perhaps the watermark of a flush.
    let calls = chain.calls(|| joined.repair_all(&earlier).unwrap());
    assert!(calls <= 3, "{calls}");
    assert_eq!(joined.scrub().unwrap(), ScrubReport { blocks: 100, ..ScrubReport::default() });
}

#[test]
fn a_scrub_downloads_each_block_once() {
    let chain = SmallBlocks::stored(30);
    let store = chain.open();
    for block in 0..3 {
        let note = |number: u32| format!("{block} {number} {}", "x".repeat(10_000));
        let sign = |number| create(&key(1), &note(number), &[(&[key(1).public()], 1)]).bytes;
        chain.federation.commit(&store, &Vec::from_iter((0..30).map(sign)));
    }
    let stored: usize = chain.keys.copy().values().map(Vec::len).sum();
    chain.keys.read_bytes.store(0, Ordering::SeqCst);
    assert_eq!(store.scrub().unwrap(), ScrubReport { blocks: 33, ..ScrubReport::default() });
    let read = chain.keys.read_bytes.load(Ordering::SeqCst);
    assert!(read <= stored as u64 * 11 / 10, "{read} of {stored} bytes");
}

#[test]
fn small_blocks_are_read_in_batches_for_a_peer_a_scrub_and_a_new_index() {
    let chain = SmallBlocks::stored(BLOCKS);
    let store = chain.open();
    // Three peers, at different heights.
    let mut order = (0..200).flat_map(|at| [at, at + 200, at + 400]).map(|at| &chain.blocks[at]);
    let read = |block: &Arc<Block>| store.block(block.header.height).unwrap().unwrap() == *block;
    let for_peer = chain.calls(|| assert!(order.all(read)));
    let clean = ScrubReport { blocks: BLOCKS, ..ScrubReport::default() };
    let for_scrub = chain.calls(|| assert_eq!(store.scrub().unwrap(), clean));
    drop(store);
    fs::remove_dir_all(chain.scratch.0.join(INDEX_DIRECTORY)).unwrap();
    chain.keys.rows.lock().remove(families::WATERMARK);
    let for_start = chain.calls(|| assert_eq!(chain.open().index.index().height().0, BLOCKS));
    println!("{for_peer} {for_scrub} {for_start}");
    assert!([for_peer, for_scrub, for_start].iter().all(|calls| *calls < BLOCKS / 10));
}

#[test]
fn the_pauses_of_a_scrub_take_half_of_its_period_at_most() {
    let chain = SmallBlocks::stored(BLOCKS);
    let store = chain.open();
    let paused = Cell::new(Duration::ZERO);
    let wait = |time| {
        paused.set(paused.get() + time);
        true
    };
    // As long for each block as a day is for each of 30 million.
    let period = DAY * BLOCKS as u32 / 30_000_000;
    let mut pass = chain.resume(&store);
    assert!(store.scrub.run_paced(&mut pass, period, &mut chain.position(), &wait).unwrap());
    assert!((period / 4..=period / 2).contains(&paused.get()), "{paused:?} of {period:?}");
    assert!(matches!(store.scrub.resume(&chain.position().read()), Resumed::Ended { .. }));
}

#[test]
fn a_scrub_continues_after_each_restart_and_remembers_damaged_blocks() {
    let chain = SmallBlocks::stored(BLOCKS);
    let run_to_first_pause = || {
        let store = chain.open();
        let mut pass = chain.resume(&store);
        let has_ended = store.scrub.run_paced(&mut pass, DAY, &mut chain.position(), &|_| false);
        (has_ended.unwrap(), pass.report)
    };
    let mut blocks = 0;
    let mut starts = 0;
    loop {
        let (has_ended, report) = run_to_first_pause();
        assert!(report.is_clean(), "{report:?}");
        (blocks, starts) = (blocks + report.blocks, starts + 1);
        if has_ended {
            break;
        }
        assert!(chain.position().read().detail.len() > StateHash::BYTES, "it checks the state");
    }
    assert!(blocks == BLOCKS && starts > 10, "{blocks} blocks in {starts} starts");

    chain.position().clear();
    chain.keys.rows.lock().remove(&families::blocks::key(Height(3), 0));
    assert_eq!(run_to_first_pause().1.damaged, [Height(3)]);
    let before = chain.position().read().height;
    assert!(run_to_first_pause().1.is_clean() && chain.position().read().height > before);
    let store = chain.open();
    chain.resume(&store);
    assert_eq!(store.damaged(), [Height(3)]);
}

#[test]
fn after_a_damaged_row_the_scrub_follows_the_start_and_after_a_divergence_it_precedes_it() {
    let chain = SmallBlocks::stored(BLOCKS);
    let key = in_stripe(&families::ends::key(Height(500)), stripe_of(Height(500)));
    chain.keys.rows.lock().remove(&key);
    let place = Place { height: Height(500), index: 0 };
    assert!(matches!(chain.open().transaction(place), Err(StoreError::Damaged { .. })));
    let store = chain.open();
    let note = chain.scratch.0.join(DAMAGE_NOTE);
    assert!(store.damage_counts().blocks == 0 && note.exists());
    store.scrub_every(DAY).unwrap();
    wait_until(|| !note.exists());
    assert_eq!(store.damage_counts().blocks, BLOCKS);
    assert!(chain.keys.copy().contains_key(&key));

    store.report_divergence();
    drop(store);
    assert_eq!(chain.open().damage_counts().blocks, BLOCKS);
    assert_eq!(chain.open().damage_counts().blocks, 0);
}

#[test]
fn the_blocks_of_a_damaged_file_of_keys_come_from_a_peer_and_pruning_goes_on() {
    let chain = SmallBlocks::stored(80);
    let store = chain.open();
    let rewriting = store.blocks.rewriting.lock();
    let rewritten = Vec::from_iter(chain.blocks.iter().step_by(3).map(|it| &**it));
    store.blocks.switch_keys(&store.blocks.write_with_new_keys(&rewritten).unwrap()).unwrap();
    drop(rewriting);
    drop(store);
    fs::write(chain.scratch.0.join(KEYRING_PARTS_DIRECTORY).join("16"), "junk").unwrap();
    let store = chain.open();
    assert_eq!(store.prune(Height(20)).unwrap(), Height(20));
    let damaged = store.scrub().unwrap().damaged;
    assert_eq!(damaged, Vec::from_iter((21..32).map(Height)));
    damaged.iter().for_each(|it| store.repair(&chain.blocks[it.0 as usize - 1]).unwrap());
    assert_eq!(store.scrub().unwrap(), ScrubReport { blocks: 60, ..ScrubReport::default() });
}

#[test]
fn sizes_are_exact_and_older_ones_are_not_read() {
    let chain = SmallBlocks::stored(41);
    let store = chain.open();
    assert!(chain.calls(|| assert_eq!(store.prune_height_for(1), Height(41))) <= 1);
    for pruned in [0, 7, 20] {
        store.prune(Height(pruned)).unwrap();
        let mut kept = 0;
        for height in (pruned + 1..=41).rev() {
            kept += store.blocks.read_sizes([Height(height)].into_iter()).unwrap()[0];
            let found = [kept, kept - 1].map(|it| store.prune_height_for(it).0);
            assert_eq!(found, [height - 1, height]);
        }
        assert_eq!(store.block_bytes(), kept);
        let prunable = store.prune_height_for(kept / 2);
        assert_eq!(chain.calls(|| assert_eq!(store.prune_height_for(kept / 2), prunable)), 0);
    }
}

/// A stopped store with blocks of so many assets of 1 KB, and each of them with its place.
fn stored_assets(blocks: u64, assets: u32) -> (SmallBlocks, Vec<(Place, Signed)>) {
    let chain = SmallBlocks::new(0);
    let store = chain.open();
    let mut all = Vec::new();
    for height in (1..=blocks).map(Height) {
        let note = |index| format!("{height} {index} {}", "x".repeat(500));
        let sign = |index| create(&key(1), &note(index), &[(&[key(1).public()], 1)]);
        let signed =
            Vec::from_iter((0..assets).map(|index| (Place { height, index }, sign(index))));
        chain
            .federation
            .commit(&store, &Vec::from_iter(signed.iter().map(|it| it.1.bytes.clone())));
        all.extend(signed);
    }
    store.stop();
    drop(store);
    (chain, all)
}

#[test]
fn a_page_takes_two_calls_and_reads_each_piece_once() {
    for (blocks, assets, step) in [(100, 1, 1), (1, 400, 4)] {
        let (chain, all) = stored_assets(blocks, assets);
        let store = chain.open();
        // The start may have cached blocks.
        store.blocks.destroy_keys_through(Height(0)).unwrap();
        let page = Vec::from_iter(all.iter().step_by(step));
        let read = || {
            for (place, signed) in &page {
                assert_eq!(store.transaction(*place).unwrap().unwrap(), signed.bytes);
                assert_eq!(store.header(place.height).unwrap().unwrap().height, place.height);
            }
        };
        assert!(chain.calls(read) >= 200);
        chain.keys.read_bytes.store(0, Ordering::SeqCst);
        let _scope = ReadScope::enter();
        let places = Vec::from_iter(page.iter().map(|(place, _)| *place));
        assert!(chain.calls(|| store.prefetch(&places)) <= 2);
        assert_eq!(chain.calls(read), 0);
        let rows =
            chain.keys.copy().into_iter().filter(|(key, _)| families::LETTERS.contains(&key[0]));
        let stored: u64 = rows.map(|(_, value)| value.len() as u64).sum();
        assert!(chain.keys.read_bytes.load(Ordering::SeqCst) <= stored);
    }
}

#[test]
fn what_a_reader_keeps_goes_with_the_keys_and_hides_no_error() {
    let (chain, all) = stored_assets(8, 1);
    let store = chain.open();
    store.blocks.destroy_keys_through(Height(0)).unwrap();
    let places = Vec::from_iter(all.iter().map(|(place, _)| *place));
    chain.keys.rows.lock().remove(&families::blocks::key(Height(3), 0));
    let _scope = rehearse(&store, &places, |place| store.transaction(**place));
    assert_eq!(store.damaged(), []);
    assert_eq!(chain.calls(|| drop(store.transaction(places[5]))), 0);
    assert!(matches!(store.transaction(places[2]), Err(StoreError::Damaged { .. })));
    store.blocks.distrust(Height(4));
    assert!(matches!(store.transaction(places[3]), Err(StoreError::Damaged { .. })));
    store.prune(Height(2)).unwrap();
    assert!(matches!(store.transaction(places[0]), Err(StoreError::Pruned { .. })));
    assert!(matches!(store.header(Height(1)), Err(StoreError::Pruned { .. })));

    chain.keys.fails_gets.store(true, Ordering::SeqCst);
    store.prefetch(&places);
    assert!(matches!(store.transaction(places[5]), Err(StoreError::Unreachable(_))));
}

#[test]
fn a_reader_keeps_a_bounded_size_which_only_its_own_needs_displace() {
    let chain = SmallBlocks::new(0);
    let store = chain.open();
    let mut places = Vec::new();
    for height in (1..=10).map(Height) {
        let note = |index| format!("{height} {index} {}", "x".repeat(50_000));
        let sign = |index| create(&key(1), &note(index), &[(&[key(1).public()], 1)]).bytes;
        chain.federation.commit(&store, &Vec::from_iter((0..20).map(sign)));
        places.extend((0..20).map(|index| Place { height, index }));
    }
    store.stop();
    drop(store);
    let store = chain.open();
    store.blocks.destroy_keys_through(Height(0)).unwrap();
    let is_kept = |at: usize| chain.calls(|| drop(store.transaction(places[at]).unwrap())) == 0;
    let _scope = ReadScope::enter();
    store.prefetch(&places);
    assert!(is_kept(0) && is_kept(150) && !is_kept(199));
    std::thread::scope(|threads| drop(threads.spawn(|| store.prefetch(&places[100..]))));
    store.prefetch(&places[..1]);
    assert!(is_kept(1));
    store.prefetch(&places[150..]);
    assert!(!is_kept(1) && is_kept(150) && is_kept(199));
}
