//! What the files hold after an erasure, also after crashes and repairs.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::{damage::open_fetching, *};
use crate::tests::contract::erase_in;

const SECRET: &str = "confidential";

/// Commits a block whose first transaction has the secret. Erasing makes it longer or shorter.
fn commit_secret(federation: &Federation, store: &Embedded) -> Arc<Block> {
    let height = store.tip().height.0;
    let alice = key(1);
    // The second one makes the blocks fill several segments.
    let notes =
        [SECRET.repeat(if height.is_multiple_of(3) { 150 } else { 2 }), "public".repeat(170)];
    let sign = |note| create(&alice, &format!("{note}{height}"), &[(&[alice.public()], 1)]).bytes;
    federation.commit(store, &notes.map(sign))
}

fn erase_all(store: &Embedded) -> Result<(), StoreError> {
    let heights: Vec<_> = (1..=store.tip().height.0).map(Height).collect();
    store.erase(&heights, &mut |block| erase_in(block, [0]))
}

fn erased(block: &Block) -> Block {
    let mut block = block.clone();
    erase_in(&mut block, [0]);
    block
}

fn files_with_secret(store: &Embedded) -> Vec<PathBuf> {
    store.blocks.log().finish_preparing();
    let has_it =
        |path: &PathBuf| String::from_utf8_lossy(&fs::read(path).unwrap()).contains(SECRET);
    files(store.blocks.directory()).into_iter().filter(has_it).collect()
}

fn check_erased(store: &Embedded, blocks: &[Arc<Block>]) {
    assert_eq!(files_with_secret(store), [""; 0].map(PathBuf::from));
    for block in blocks.iter().map(|block| erased(block)) {
        let height = block.header.height;
        for (index, bytes) in (0..).zip(&block.body) {
            let read = store.blocks.read_transaction(Place { height, index });
            assert_eq!(read.unwrap().as_ref(), Some(bytes));
        }
        assert_eq!(*store.block(height).unwrap().unwrap(), block);
    }
    assert_eq!(store.damaged(), []);
}

fn stored_secrets(validators: u8) -> (Scratch, Federation, Vec<Arc<Block>>) {
    let scratch = Scratch::in_memory();
    let federation = Federation::newest(validators);
    let store = open(&scratch.0, &federation).unwrap();
    let blocks = (0..14).map(|_| commit_secret(&federation, &store)).collect();
    assert!(files_with_secret(&store).len() >= 3);
    store.stop();
    (scratch, federation, blocks)
}

#[test]
fn a_single_validator_goes_on_after_a_crash_at_any_segment() {
    let (before, federation, blocks) = stored_secrets(1);
    let after = Scratch::copy_of(&before.0);
    erase_all(&open(&after.0, &federation).unwrap()).unwrap();
    for compacted in files(&after.0.join("blocks")).into_iter().filter(|it| !it.ends_with("places"))
    {
        let old = before.0.join("blocks").join(compacted.file_name().unwrap());
        fs::copy(&compacted, old).unwrap();
        for has_index in [true, false] {
            let crashed = Scratch::copy_of(&before.0);
            let mut blocks = blocks.clone();
            fs::write(crashed.0.join("blocks/packing"), SECRET).unwrap();
            if !has_index {
                keep_only_blocks(&crashed.0);
            }
            let store = open(&crashed.0, &federation).unwrap();
            assert_eq!(store.tip().height, Height(14));
            blocks.push(commit_secret(&federation, &store));
            erase_all(&store).unwrap();
            drop(store);
            check_erased(&open(&crashed.0, &federation).unwrap(), &blocks);
        }
    }
}

#[test]
fn copies_from_before_a_repair_and_torn_writes_are_removed() {
    let (scratch, federation, blocks) = stored_secrets(4);
    let mut segments = files(&scratch.0.join("blocks"));
    segments.retain(|it| !it.ends_with("places"));
    for segment in [&segments[0], segments.last().unwrap()] {
        let file = fs::File::options().write(true).open(segment).unwrap();
        file.write_all_at(SECRET.as_bytes(), 2 * SECTOR as u64 + 498).unwrap();
    }
    let store = open_fetching(&scratch.0, &federation).unwrap();
    assert!(matches!(erase_all(&store), Err(StoreError::Damaged { height: Height(1) })));
    store.repair(&erased(&blocks[0])).unwrap();
    assert_eq!(files_with_secret(&store), segments[..1]);
    store.erase(&[], &mut |_| ()).unwrap();
    check_erased(&store, &blocks);

    store.distrust(Height(2));
    assert!(matches!(store.block(Height(2)), Err(StoreError::Damaged { .. })));
    store.repair(&blocks[1]).unwrap();
    assert_eq!(store.block(Height(2)).unwrap().as_ref(), Some(&blocks[1]));
    erase_all(&store).unwrap();
    drop(store);
    check_erased(&open(&scratch.0, &federation).unwrap(), &blocks);
}

#[test]
fn commits_and_reads_go_on_during_erasures() {
    let (scratch, federation, mut blocks) = stored_secrets(1);
    let store = open(&scratch.0, &federation).unwrap();
    let is_done = AtomicBool::new(false);
    let added: Vec<_> = thread::scope(|scope| {
        scope.spawn(|| {
            for block in blocks.iter().cycle().take_while(|_| !is_done.load(Relaxed)) {
                let place = Place { height: block.header.height, index: 1 };
                assert_eq!(store.transaction(place).unwrap().as_ref(), Some(&block.body[1]));
            }
        });
        scope.spawn(|| {
            while !is_done.load(Relaxed) {
                erase_all(&store).unwrap();
            }
        });
        let commit = || (0..40).map(|_| commit_secret(&federation, &store)).collect();
        let added = scope.spawn(commit).join();
        is_done.store(true, Relaxed);
        added.unwrap()
    });
    blocks.extend(added);
    erase_all(&store).unwrap();
    check_erased(&store, &blocks);
    let unused: u64 =
        store.blocks.log().usage().unwrap().values().map(|it| it.length - it.bytes).sum();
    assert!(unused < 3 * OPTIONS.segment_bytes, "{unused}");
    drop(store);
    check_erased(&open(&scratch.0, &federation).unwrap(), &blocks);
}
