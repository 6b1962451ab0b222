//! Long lists, which are read in pages.

use super::{memory_keys::MemoryKeys, *};

/// An owner, an asset and a refused transaction that have a row in each of many blocks.
fn long_lists(blocks: u32) -> (Federation, Vec<(Arc<Block>, Changes)>, TransactionId, Signed) {
    let federation = Federation::new(1);
    let alice = key(1);
    let owner = alice.public();
    let memory = MemoryStore::new(&federation.genesis);
    let made = create(&alice, "moved often", &[(&[owner], 1)]);
    let retry = transfer(made.id, &[(&alice, made.output(0))], &[(&[key(2).public()], 1)]);
    let mut last = made.clone();
    let plan = (0..blocks).map(|at| {
        let slice = match at {
            0 => vec![Arc::clone(&made.bytes)],
            _ => {
                last = transfer(made.id, &[(&alice, last.output(0))], &[(&[owner], 1)]);
                vec![Arc::clone(&last.bytes), Arc::clone(&retry.bytes)]
            }
        };
        let (block, changes) = federation.decide(&memory, &slice);
        memory.commit(&block, &changes).unwrap();
        (block, changes)
    });
    let plan = plan.collect();
    (federation, plan, made.id, retry)
}

#[test]
fn long_lists_equal_those_in_memory() {
    const BLOCKS: u32 = 140;
    let (federation, plan, asset, retry) = long_lists(BLOCKS);
    let memory = MemoryStore::new(&federation.genesis);
    commit_rest(&memory, &plan).unwrap();
    let memory_keys = MemoryKeys::new();
    let scratch = Scratch::absent();
    let store = open(&memory_keys, &scratch.0, &federation.genesis).unwrap();
    commit_rest(&store, &plan).unwrap();
    store.stop();
    assert_eq!(store.locate(&retry.id).unwrap(), memory.locate(&retry.id).unwrap());
    for (spent, most) in [(Spent::Either, 9999), (Spent::Yes, 65), (Spent::No, 9999)] {
        let of = |store: &dyn Store| store.outputs_of(&key(1).public(), spent, most).unwrap();
        assert_eq!(of(&store), of(&memory), "{most} {spent:?}");
    }
    let places = [1, 62, 63, 64, 65, 66, 128, 129, 130].map(|height| (Height(height), 0));
    for after in
        places.map(|(height, index)| Some(Place { height, index })).into_iter().chain([None])
    {
        for (newest_first, most) in [(false, 9999), (true, 9999), (false, 65), (true, 1)] {
            let range = AssetRange { to: Height(u64::MAX), newest_first, after, most };
            let along = |store: &dyn Store| store.transactions_along(&asset, &range).unwrap();
            assert_eq!(along(&store), along(&memory), "{range:?}");
        }
    }
}
