//! Erasing and pruning: crashes, old values of TiKV, and lost files.

use cairn_ledger::erasure::Mark;

use super::*;

pub(super) const NAME: &str = "Zorblat Quuxington";

/// Three blocks, of which the first has [`NAME`].
pub(super) fn commit_names(federation: &Federation, store: &TikvStore) {
    for note in [NAME, "second", "third"] {
        federation.commit(store, &[create(&key(1), note, &[(&[key(1).public()], 1)]).bytes]);
    }
    store.index.flush(&store.index.index()).unwrap();
}

pub(super) fn erase_name(store: &TikvStore) -> Result<(), StoreError> {
    let mark = Mark { erasure: TransactionId([1; 32]), height: Height(3), time_ms: 1 };
    store.erase(&[Height(1)], &mut |block| _ = block.erase(0, mark).unwrap())
}

pub(super) fn has_name(bytes: &[u8]) -> bool {
    memchr::memmem::find(bytes, NAME.as_bytes()).is_some()
}

#[test]
fn an_erasure_that_fails_at_any_step_leaves_a_whole_block_and_ends_with_its_key_destroyed() {
    let federation = Federation::newest(1);
    let place = Place { height: Height(1), index: 0 };
    for steps in 0.. {
        let keys = MemoryKeys::new();
        let scratch = Scratch::absent();
        let store = open(&keys, &scratch.0, &federation.genesis).unwrap();
        commit_names(&federation, &store);
        store.stop();
        let before = keys.copy();
        let (old, _mac) =
            before[&families::blocks::key(Height(1), 0)][1..].split_last_chunk::<16>().unwrap();
        let opens =
            |store: &TikvStore| store.tikv.keyring.version(Height(1)).unwrap().0.decrypt(old);
        assert!(has_name(&families::blocks::decode_piece(&opens(&store).unwrap()).unwrap().bytes));
        keys.fail_after(steps, false);
        let erased = erase_name(&store);
        drop(store);
        keys.restore();
        let store = open(&keys, &scratch.0, &federation.genesis).unwrap();
        assert_eq!(store.blocks.read_uncached(Height(1)).unwrap().body.len(), 1);
        erase_name(&store).unwrap();
        assert!(!has_name(&store.transaction(place).unwrap().unwrap()));
        assert_eq!((opens(&store), keys.copy().len()), (None, before.len()), "step {steps}");
        assert!(store.scrub().unwrap().is_clean());
        keys.put_back(before);
        assert!(matches!(store.transaction(place), Err(StoreError::Damaged { .. })));
        if erased.is_ok() {
            break;
        }
    }
}

#[test]
fn a_pruned_store_frees_tikv_and_does_not_open_without_its_keys_or_rows() {
    let federation = Federation::newest(1);
    let keys = MemoryKeys::new();
    let scratch = Scratch::absent();
    let open = || open(&keys, &scratch.0, &federation.genesis);
    let store = open().unwrap();
    commit_names(&federation, &store);
    assert_eq!(store.prune(Height(9)).unwrap(), Height(2));
    assert!(keys.copy().keys().all(|key| key[0] == b'0' || key[8] == 3));
    drop(store);
    keys.rows.lock().remove(families::WATERMARK);
    for name in ["tikv.keys", "rows"] {
        let path = scratch.0.join(name);
        let aside = scratch.0.join("aside");
        fs::rename(&path, &aside).unwrap();
        assert!(matches!(open(), Err(StoreError::Corrupt { .. })), "{name}");
        let _ = fs::remove_dir_all(&path);
        fs::rename(&aside, &path).unwrap();
        let store = open().unwrap();
        assert_eq!(store.scrub().unwrap(), ScrubReport { blocks: 1, ..ScrubReport::default() });
    }
}
