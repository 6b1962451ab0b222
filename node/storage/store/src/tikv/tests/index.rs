//! An index that is lost, old, damaged or of another volume, and what its keys reveal.

use super::*;
use crate::tikv::families::{assets, rows_of, transactions};

const INDEX: &str = "rows";

/// Checks that all reads are correct after a change of the index.
fn check_with(ledger: &StoredLedger, index: impl Fn(&Path)) {
    let scratch = Scratch::copy_of(&ledger.scratch.0);
    index(&scratch.0.join(INDEX));
    let genesis = &ledger.scenario.federation.genesis;
    let store = open(&ledger.memory_keys, &scratch.0, genesis).unwrap();
    ledger.scenario.check(&store);
    assert_eq!(store.index.height(), Height(4));
    assert!(store.scrub().unwrap().is_clean());
}

#[test]
fn a_lost_old_or_foreign_index_is_rebuilt() {
    let (ledger, other) = (StoredLedger::new(), StoredLedger::new());
    check_with(&ledger, |_| ());
    check_with(&ledger, |index| fs::remove_dir_all(index).unwrap());
    let replace = |index: &Path, with: &Path| {
        fs::remove_dir_all(index).unwrap();
        copy_all(with, index);
    };
    // The index of another volume, and one of the same volume without blocks.
    check_with(&ledger, |index| replace(index, &other.scratch.0.join(INDEX)));
    let older = Scratch::copy_of(&ledger.scratch.0);
    fs::remove_dir_all(older.0.join(INDEX)).unwrap();
    let (genesis, memory_keys) = (&ledger.scenario.federation.genesis, MemoryKeys::new());
    drop(open(&memory_keys, &older.0, genesis).unwrap());
    check_with(&ledger, |index| replace(index, &older.0.join(INDEX)));
    // An index of a later block, after the tip was rolled back and advanced without it.
    let newer = Scratch::copy_of(&ledger.scratch.0);
    let rows = ledger.memory_keys.copy();
    let store = open(&ledger.memory_keys, &newer.0, genesis).unwrap();
    ledger.scenario.federation.commit(&store, &[]);
    store.stop();
    drop(store);
    ledger.memory_keys.put_back(rows);
    check_with(&ledger, |index| replace(index, &newer.0.join(INDEX)));
}

#[test]
fn a_rebuilt_index_has_the_registry() {
    let (memory_keys, scratch, chain) =
        (MemoryKeys::new(), Scratch::absent(), contract::TermsChain::new());
    let start = || open(&memory_keys, &scratch.0, &chain.federation.genesis).unwrap();
    chain.set_up(&start());
    fs::remove_dir_all(scratch.0.join(INDEX)).unwrap();
    let store = start();
    chain.check(&store);
    assert!(store.scrub().unwrap().is_clean());
}

#[test]
fn an_index_with_a_damaged_file_never_hides_a_row() {
    let ledger = StoredLedger::new();
    let store = ledger.open().unwrap();
    store.stop();
    drop(store);
    let genesis = &ledger.scenario.federation.genesis;
    let index = ledger.scratch.0.join(INDEX);
    let files = files_below(&index);
    assert!(files.len() > 3, "{files:?}");
    for file in files {
        let name = file.strip_prefix(&index).unwrap();
        for how in ["removed", "emptied", "garbled", "bent"] {
            let scratch = Scratch::copy_of(&ledger.scratch.0);
            let file = scratch.0.join(INDEX).join(name);
            match how {
                "removed" => fs::remove_file(&file).unwrap(),
                "emptied" => fs::write(&file, b"").unwrap(),
                "bent" => {
                    let mut bytes = fs::read(&file).unwrap();
                    let middle = bytes.len() / 2;
                    bytes.get_mut(middle).into_iter().for_each(|byte| *byte ^= 1);
                    fs::write(&file, bytes).unwrap();
                }
                _ => {
                    let garbled: Vec<_> =
                        fs::read(&file).unwrap().iter().map(|byte| byte ^ 0x55).collect();
                    fs::write(&file, garbled).unwrap();
                }
            }
            let what = format!("{} {how}", name.display());
            let partial = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                let store = open(&ledger.memory_keys, &scratch.0, genesis).unwrap();
                ledger.scenario.check(&store);
            }));
            if let Err(panic) = partial {
                // A failed read is allowed, a wrong result is not.
                let why = panic.downcast_ref::<String>().unwrap();
                assert!(why.contains("Err`") && why.contains(INDEX), "{what}: {why}");
                let store = open(&ledger.memory_keys, &scratch.0, genesis).unwrap();
                ledger.scenario.check(&store);
            }
        }
    }
}

#[test]
fn with_a_gap_a_missing_row_is_an_error() {
    let ledger = StoredLedger::new();
    ledger.memory_keys.rows.lock().remove(&families::blocks::key(Height(1), 0));
    fs::remove_dir_all(ledger.scratch.0.join(INDEX)).unwrap();
    let store = ledger.open().unwrap();
    assert_eq!(store.damaged(), [Height(1)]);
    let (known, unknown) = (&ledger.scenario.blocks[2], TransactionId([9; 32]));
    let awaited = |error: StoreError| {
        assert!(matches!(&error, StoreError::Unreachable(_)), "{error}");
        assert!(error.to_string().contains("block 1"), "{error}");
    };
    awaited(store.locate(&unknown).unwrap_err());
    awaited(store.outputs_of(&key(1).public(), Spent::Either, 9).unwrap_err());
    awaited(store.transactions_of(&unknown, 9).unwrap_err());
    // Existing rows are returned.
    let id = Rows::replayed(known).unwrap().committed[0].id;
    assert!(matches!(store.locate(&id).unwrap(), Some(Located::Committed(_))));
    // The same after another start.
    drop(store);
    let store = ledger.open().unwrap();
    awaited(store.locate(&unknown).unwrap_err());
    store.repair(&ledger.scenario.blocks[0]).unwrap();
    assert_eq!(store.locate(&unknown).unwrap(), None);
    ledger.scenario.check(&store);
    store.stop();
    drop(store);
    ledger.scenario.check(&ledger.open().unwrap());
}

#[test]
fn the_scrub_restores_missing_rows_of_the_index() {
    let ledger = StoredLedger::new();
    let (path, binding) = (ledger.scratch.0.join(INDEX), ledger.open().unwrap().tikv.binding());
    fs::remove_dir_all(&path).unwrap();
    let empty = Index::open(&path, &binding, Height(4), &Findings::ignored()).unwrap();
    empty.write(&[], Height(4)).unwrap();
    drop(empty);
    let of_block = |block: &Arc<Block>| rows_of(&Rows::replayed(block).unwrap());
    let rows: Vec<_> = ledger.scenario.blocks.iter().flat_map(of_block).collect();
    let store = ledger.open().unwrap();
    assert_eq!(store.scrub().unwrap().rewritten, rows.len() as u64);
    ledger.scenario.check(&store);
    assert!(store.scrub().unwrap().is_clean());
    for (key, _) in rows {
        store.index.write(&[(key, b"wrong".to_vec())], Height(0)).unwrap();
        assert_eq!(store.scrub().unwrap().rewritten, 1);
    }
    ledger.scenario.check(&store);
}

#[test]
fn written_rows_are_read_in_order() {
    let scratch = Scratch::absent();
    let binding = || super::super::authenticated::IndexBinding { key: [3; 32], label: [4; 32] };
    let open = || {
        Index::open(&scratch.0.join(INDEX), &binding(), Height(9), &Findings::ignored()).unwrap()
    };
    let (asset, other) = (TransactionId([1; 32]), TransactionId([2; 32]));
    let all = |asset| assets::range(asset, Height(0), Height(u64::MAX));
    let of = |asset, height| {
        (assets::range(asset, Height(height), Height(height)).start, height.to_be_bytes().to_vec())
    };
    let heights = [1_u64, 2, 255, 256, 70_000];
    let mut rows: Vec<_> = heights.iter().map(|height| of(&asset, *height)).collect();
    let index = open();
    index.write(&rows, Height(7)).unwrap();
    let made = (transactions::key(&asset), b"made".to_vec());
    index.write(&[of(&other, 2), made.clone()], Height(8)).unwrap();
    drop(index);
    let index = open();
    assert_eq!(index.height(), Height(8));
    assert_eq!(index.get(&made.0).unwrap(), Some(made.1));
    assert_eq!(index.get(&transactions::key(&other)).unwrap(), None);
    assert_eq!(index.scan(&all(&asset), 99, false).unwrap(), rows);
    assert_eq!(index.scan(&all(&other), 99, false).unwrap(), [of(&other, 2)]);
    let part = assets::range(&asset, Height(2), Height(256));
    assert_eq!(index.scan(&part, 99, false).unwrap(), rows[1..4]);
    assert_eq!(index.scan(&all(&asset), 2, false).unwrap(), rows[..2]);
    rows.reverse();
    assert_eq!(index.scan(&all(&asset), 3, true).unwrap(), rows[..3]);
    drop(index);
    // It is ahead of the tip, so it is replaced.
    let index =
        Index::open(&scratch.0.join(INDEX), &binding(), Height(7), &Findings::ignored()).unwrap();
    assert_eq!(index.height(), Height(0));
    assert_eq!(index.scan(&all(&asset), 9, false).unwrap(), []);
}
