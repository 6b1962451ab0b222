//! The index of an earlier version beside a pruned store. It is written here as the program of commit 89aec61a wrote it.

use cairn_ledger::encoding::Writer;

use super::*;
use crate::{sorted, varint::put};

/// Its rows for the rules and for refusals. The lists are not converted, but computed.
fn earlier_rows(rows: &Rows, hash_key: &[u8; 32]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut pairs = Vec::new();
    for it in &rows.committed {
        let mut row = Writer::default();
        [rows.height.0, it.index.into()].into_iter().for_each(|number| put(&mut row, number));
        let is_transfer = it.asset != it.id;
        row.u8(is_transfer.into()).raw(if is_transfer { &it.asset.0 } else { &[] });
        let outputs = Vec::from_iter(rows.created.iter().filter(|made| made.index == it.index));
        put(&mut row, outputs.len() as u64);
        for output in outputs.into_iter().map(|made| &made.row) {
            put(&mut row, output.amount);
            put(
                row.u8(1 + u8::from(output.condition.threshold)).raw(&output.condition.sha256),
                output.condition.cost,
            );
            put(&mut row, output.owners.len() as u64);
            output.owners.iter().for_each(|owner| _ = row.raw(&owner.0));
        }
        pairs.push(([&b"t"[..], &it.id.0].concat(), row.finish()));
    }
    for (at, by) in rows.spenders() {
        let mut key = Writer::tagged(b"s");
        let mut row = Writer::tagged(&by.0);
        put(key.raw(&at.transaction.0), at.index);
        put(&mut row, rows.height.0);
        pairs.push((key.finish(), row.finish()));
    }
    for crate::Refused { id, index } in &rows.refused {
        let hash = blake3::keyed_hash(hash_key, &[&b"r"[..], &id.0].concat());
        let key = [b"r", &hash.as_bytes()[..16], &[1, rows.height.0 as u8]].concat();
        pairs.push((key, vec![*index as u8]));
    }
    pairs
}

#[test]
fn the_earlier_index_of_a_pruned_store_is_converted_with_its_lists_and_refusals() {
    for height in [3_u64, 4] {
        let ledger = StoredLedger::new();
        let store = ledger.open().unwrap();
        let path = ledger.scratch.0.join(INDEX_DIRECTORY);
        let binding = store.tikv.binding();
        let all = Vec::from_iter((1..=height).map(|it| store.rows(Height(it)).unwrap()));
        let refused = all.iter().flat_map(|rows| &rows.refused).map(|refused| refused.id);
        let refused = Vec::from_iter(refused.map(|id| (id, store.locate(&id).unwrap())));
        assert!(refused.iter().any(|it| matches!(it.1, Some(Located::Refused(_)))));
        store.prune(Height(3)).unwrap();
        drop(store);
        fs::remove_dir_all(&path).unwrap();
        let mut pairs = Vec::from_iter(all.iter().flat_map(|it| earlier_rows(it, &binding.key)));
        pairs.push((b"born".into(), [&[3][..], &binding.label].concat()));
        pairs.push((b"reach".into(), [height, 0].map(u64::to_be_bytes).concat()));
        let database = sorted::open(&path, 1 << 20).unwrap();
        let pairs = pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        sorted::ingest(&database.keyspace("rows", sorted::partitioned_options).unwrap(), pairs)
            .unwrap();
        drop(database);
        for _ in 0..2 {
            let store = ledger.open().unwrap();
            ledger.scenario.check_pruned(&store, 3);
            store.outputs_of(&key(1).public(), Spent::Either, 9).unwrap();
            refused.iter().for_each(|(id, found)| assert_eq!(store.locate(id).unwrap(), *found));
            assert!(store.scrub().unwrap().is_clean());
        }
    }
}
