//! Locks of dead writers.

use std::time::Duration;

use cairn_tikv::Write;
use tikv_client::{
    BoundRange, CheckLevel, Key, TransactionClient, TransactionOptions,
    transaction::HeartbeatOption,
};
use tokio::runtime::Builder;

use super::common::{client, key, shared_pd, until};

const KEYS: usize = 300;

/// Starts a commit of all keys and kills the writer once some of them are locked. The key number
/// `decides` is the primary key.
async fn die_while_writing(locks: &Locks, test: &str, decides: usize) {
    let life = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let pd = locks.pd.clone();
    let own = test.to_owned();
    let writing = life.spawn(async move {
        let client = TransactionClient::new(vec![pd]).await.unwrap();
        let options = TransactionOptions::new_optimistic()
            .drop_check(CheckLevel::None)
            .heartbeat_option(HeartbeatOption::NoHeartbeat);
        let mut transaction = client.begin_with_options(options).await.unwrap();
        // The first key that is written becomes the primary key.
        for number in std::iter::once(decides).chain(0..KEYS) {
            transaction.put(key(&own, number), vec![9; 8 << 10]).await.unwrap();
        }
        let _ = transaction.commit().await;
    });
    while !writing.is_finished() && locks.of(test).await.is_empty() {}
    life.shutdown_background();
    // Requests that were sent before may still arrive.
    let mut seen = locks.of(test).await.len();
    until("no more locks come", async || {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let now = locks.of(test).await.len();
        (std::mem::replace(&mut seen, now) == now).then_some(())
    })
    .await;
}

/// Reads the locks in the store.
struct Locks {
    pd: String,
    client: TransactionClient,
}

impl Locks {
    async fn open() -> Self {
        client().await;
        let pd = shared_pd();
        Self { client: TransactionClient::new(vec![pd.clone()]).await.unwrap(), pd }
    }

    /// The locked keys of a test.
    async fn of(&self, test: &str) -> Vec<Vec<u8>> {
        let now = self.client.current_timestamp().await.unwrap();
        let all = key(test, 0)..key(test, KEYS);
        let range = BoundRange::from(Key::from(all.start.clone())..Key::from(all.end.clone()));
        let locks = self.client.scan_locks(&now, range, 1000).await.unwrap();
        locks.into_iter().map(|lock| lock.key).filter(|key| all.contains(key)).collect()
    }
}

/// Kills writers until one leaves locks without having committed, either with or without a lock of
/// the primary key. Returns the prefix of its keys.
async fn leave_locks(test: &str, with_the_one_that_decides: bool) -> String {
    let client = client().await;
    let locks = Locks::open().await;
    let mut round = 0;
    until("a writer dies in its first phase", async || {
        round += 1;
        // Which keys are locked first is random.
        let decides = [0, KEYS - 1, KEYS / 2][round % 3];
        let test = format!("{test}-{round}");
        die_while_writing(&locks, &test, decides).await;
        let locked = locks.of(&test).await;
        let decided = locked.contains(&key(&test, decides));
        if locked.is_empty() || decided != with_the_one_that_decides {
            return None;
        }
        let committed = !decided && client.get(key(&test, decides)).await.unwrap().is_some();
        (!committed).then_some(test)
    })
    .await
}

/// Checks that reads and writes succeed, and that the dead writer's transaction is either complete
/// or absent.
async fn gets_on(test: &str) {
    let client = client().await;
    let keys: Vec<_> = (0..KEYS).map(|number| key(test, number)).collect();
    let found = client.get_many(keys.clone()).await.unwrap().len();
    assert!([0, KEYS].contains(&found), "{found}");
    client.write(keys.into_iter().map(|key| Write::Put(key, vec![1])).collect()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn locks_of_a_dead_writer_do_not_block_others() {
    gets_on(&leave_locks("orphan", true).await).await;
}

/// `tikv-client` alone would retry for ever here.
#[tokio::test(flavor = "multi_thread")]
async fn locks_of_a_writer_that_died_before_locking_its_primary_key_do_not_block_others() {
    gets_on(&leave_locks("headless", false).await).await;

    // The same for a call that only writes, and for one that reads other keys than it writes.
    let all = |test: &str| -> Vec<Write> {
        (0..KEYS).map(|number| Write::Put(key(test, number), vec![1])).collect()
    };
    let client = client().await;
    let test = leave_locks("headless-write", false).await;
    client.write(all(&test)).await.unwrap();
    let test = leave_locks("headless-update", false).await;
    let decide = move |_: &[Option<Vec<u8>>]| Ok::<_, ()>((all(&test), ()));
    client.update(vec![key("zz-else", 0)], decide).await.unwrap().unwrap();
}
