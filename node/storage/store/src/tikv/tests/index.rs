//! An index that is lost, old, damaged or of another volume.

use super::*;
use crate::index::{EncodedRows, Index};

/// Checks that all reads are correct after a change of the index.
fn check_with(ledger: &StoredLedger, index: impl Fn(&Path)) {
    let scratch = Scratch::copy_of(&ledger.scratch.0);
    index(&scratch.0.join(INDEX_DIRECTORY));
    let genesis = &ledger.scenario.federation.genesis;
    let store = open(&ledger.memory_keys, &scratch.0, genesis).unwrap();
    ledger.scenario.check(&store);
    assert_eq!(store.index.index().height(), Height(4));
    assert!(store.scrub().unwrap().is_clean());
}

#[test]
fn a_lost_old_or_foreign_index_is_rebuilt() {
    let ledger = StoredLedger::new();
    let other = StoredLedger::new();
    check_with(&ledger, |_| ());
    check_with(&ledger, |index| fs::remove_dir_all(index).unwrap());
    let replace = |index: &Path, with: &Path| {
        fs::remove_dir_all(index).unwrap();
        copy_all(with, index);
    };
    // The index of another volume, and one of the same volume without blocks.
    check_with(&ledger, |index| replace(index, &other.scratch.0.join(INDEX_DIRECTORY)));
    let older = Scratch::copy_of(&ledger.scratch.0);
    fs::remove_dir_all(older.0.join(INDEX_DIRECTORY)).unwrap();
    let genesis = &ledger.scenario.federation.genesis;
    let memory_keys = MemoryKeys::new();
    drop(open(&memory_keys, &older.0, genesis).unwrap());
    check_with(&ledger, |index| replace(index, &older.0.join(INDEX_DIRECTORY)));
    // An index of a later block, after the tip was rolled back and advanced without it.
    let newer = Scratch::copy_of(&ledger.scratch.0);
    let rows = ledger.memory_keys.copy();
    let store = open(&ledger.memory_keys, &newer.0, genesis).unwrap();
    ledger.scenario.federation.commit(&store, &[]);
    store.stop();
    drop(store);
    ledger.memory_keys.put_back(rows);
    check_with(&ledger, |index| replace(index, &newer.0.join(INDEX_DIRECTORY)));
}

#[test]
fn a_rebuilt_index_has_the_registry() {
    let memory_keys = MemoryKeys::new();
    let scratch = Scratch::absent();
    let chain = contract::TermsChain::new();
    let start = || open(&memory_keys, &scratch.0, &chain.federation.genesis).unwrap();
    chain.set_up(&start());
    fs::remove_dir_all(scratch.0.join(INDEX_DIRECTORY)).unwrap();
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
    let index = ledger.scratch.0.join(INDEX_DIRECTORY);
    let files = files_below(&index);
    assert!(files.len() >= 3, "{files:?}");
    for file in files {
        let name = file.strip_prefix(&index).unwrap();
        for how in ["removed", "emptied", "garbled", "bent"] {
            let scratch = Scratch::copy_of(&ledger.scratch.0);
            let file = scratch.0.join(INDEX_DIRECTORY).join(name);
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
            println!("{} {how}", name.display());
            let store = open(&ledger.memory_keys, &scratch.0, genesis).unwrap();
            ledger.scenario.check(&crate::retrying::RetryingStore::new(Arc::new(store)));
        }
    }
}

#[test]
fn an_index_that_is_rebuilt_waits_for_a_missing_block() {
    let ledger = StoredLedger::new();
    ledger.memory_keys.rows.lock().remove(&families::blocks::key(Height(1), 0));
    fs::remove_dir_all(ledger.scratch.0.join(INDEX_DIRECTORY)).unwrap();
    let store = ledger.open().unwrap();
    assert_eq!(store.damaged(), [Height(1)]);
    let unknown = TransactionId([9; 32]);
    let awaited = |error: StoreError| {
        assert!(matches!(&error, StoreError::Unreachable(_)), "{error}");
        assert!(error.to_string().contains("block 1"), "{error}");
    };
    awaited(store.locate(&unknown).unwrap_err());
    awaited(store.outputs_of(&key(1).public(), Spent::Either, 9).unwrap_err());
    awaited(store.transactions_of(&unknown, 9).unwrap_err());
    // The same after another start.
    drop(store);
    let store = ledger.open().unwrap();
    awaited(store.locate(&unknown).unwrap_err());
    store.repair(&ledger.scenario.blocks[0]).unwrap();
    store.index.wait_for_repairs().unwrap();
    assert_eq!(store.locate(&unknown).unwrap(), None);
    ledger.scenario.check(&store);
    store.stop();
    drop(store);
    ledger.scenario.check(&ledger.open().unwrap());
}

#[test]
fn the_scrub_rebuilds_an_index_with_other_rows_than_the_blocks() {
    let ledger = StoredLedger::new();
    let directory = ledger.open().unwrap().index.directory.clone();
    let wrong = Index::create(&directory).unwrap();
    for block in &ledger.scenario.blocks {
        let rows = Rows { refused: Vec::new(), ..Rows::from_block(block).unwrap() };
        wrong.push(&block.header, EncodedRows::encode(&rows), None);
    }
    wrong.flush().unwrap();
    let store = ledger.open().unwrap();
    assert!(!store.scrub().unwrap().is_clean());
    ledger.scenario.check(&store);
    assert!(store.scrub().unwrap().is_clean());
}
