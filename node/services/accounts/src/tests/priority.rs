//! The priority at which the index reads blocks. Only Linux has one for each thread.

use cairn_ledger::{
    block::{Block, Place, Tip},
    ids::{OutputReference, TransactionId},
    rules::{Reads, View},
};
use cairn_store::{
    AssetRange, BlockTree, Located, OwnedOutput, OwnerRange, Rows, Spent, TipAndState, UnspentPart,
    UnspentRange, forward,
};
use tokio::sync::watch;

use super::*;
use crate::cursor::{BACKGROUND_NICE, NEWEST_BLOCKS};

/// Records the nice value of the thread that reads each block.
struct RecordingStore {
    store: Arc<MemoryStore>,
    nice_values: Mutex<Vec<i32>>,
}

impl StoreReader for RecordingStore {
    fn block_to_follow(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        self.nice_values.lock().push(thread_nice());
        self.store.block_to_follow(height)
    }

    forward! {
        self => self.store;
        fn tip() -> Tip;
        fn tip_and_state() -> TipAndState;
        fn tips() -> watch::Receiver<Height>;
        fn block_tree() -> Arc<BlockTree>;
        fn view(reads: &Reads) -> Result<View, StoreError>;
        fn block(height: Height) -> Result<Option<Arc<Block>>, StoreError>;
        fn rows(height: Height) -> Result<Rows, StoreError>;
        fn locate(id: &TransactionId) -> Result<Option<Located>, StoreError>;
        fn transactions_of(asset: &TransactionId, most: usize) -> Result<Vec<Place>, StoreError>;
        fn transactions_along(asset: &TransactionId, range: &AssetRange) -> Result<Vec<Place>, StoreError>;
        fn last_transaction_of(asset: &TransactionId) -> Result<Option<Place>, StoreError>;
        fn outputs_of(owner: &PublicKey, spent: Spent, most: usize) -> Result<Vec<OutputReference>, StoreError>;
        fn outputs_between(owner: &PublicKey, range: &OwnerRange) -> Result<Vec<OwnedOutput>, StoreError>;
        fn unspent_outputs(range: &UnspentRange) -> Result<UnspentPart, StoreError>;
    }
}

fn thread_nice() -> i32 {
    let stat = fs::read_to_string("/proc/thread-self/stat").unwrap();
    // The nice value is the 17th field after the name, which may contain spaces.
    let (_, fields) = stat.rsplit_once(')').unwrap();
    fields.split_whitespace().nth(16).unwrap().parse().unwrap()
}

#[tokio::test]
async fn the_newest_blocks_are_indexed_at_the_normal_priority_and_older_ones_at_a_low_one() {
    const OLD_BLOCKS: usize = 3;
    let chain = Chain::new();
    for _ in 0..OLD_BLOCKS + NEWEST_BLOCKS as usize {
        chain.federation.commit(&*chain.store, &[]);
    }
    let store =
        Arc::new(RecordingStore { store: Arc::clone(&chain.store), nice_values: Mutex::default() });
    let accounts =
        Accounts::open(AccountsSettings::default(), store.clone(), Arc::default()).unwrap();
    chain.now(&accounts).await;
    chain.give(1);
    chain.now(&accounts).await;

    let nice_values = store.nice_values.lock().clone();
    let (old, newest) = nice_values.split_at(OLD_BLOCKS);
    assert!(old.iter().all(|nice| *nice >= BACKGROUND_NICE), "{old:?}");
    assert_eq!(newest, vec![thread_nice(); NEWEST_BLOCKS as usize + 1]);
}
