//! Shared parts of these tests: a temporary directory, a client that reconnects, and a writer that
//! records acknowledged keys.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use tikv_client::{
    CheckLevel, Config, TransactionClient, TransactionOptions, transaction::HeartbeatOption,
};
use tokio::{task::JoinHandle, time};

/// Timeout of [`until`].
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// Timeout of one attempt; after it, the write counts as lost.
const ATTEMPT: Duration = Duration::from_secs(3);

/// TiKV limits a response by pairs, not by bytes.
const ANSWER_BYTES_MAX: usize = 64 << 20;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Two-phase commit, no panic on drop, no task that outlives the transaction.
pub(crate) fn options() -> TransactionOptions {
    TransactionOptions::new_optimistic()
        .drop_check(CheckLevel::None)
        .heartbeat_option(HeartbeatOption::NoHeartbeat)
}

/// A new client, as soon as PD responds.
pub(crate) async fn connect(pd: &str) -> TransactionClient {
    let connecting = connect_with_retries(pd.to_owned());
    time::timeout(DEADLINE, connecting).await.expect("PD lets a client in")
}

async fn connect_with_retries(pd: String) -> TransactionClient {
    loop {
        let config = Config::default().with_grpc_max_decoding_message_size(ANSWER_BYTES_MAX);
        let connecting = TransactionClient::new_with_config(vec![pd.clone()], config);
        if let Ok(Ok(client)) = time::timeout(ATTEMPT, connecting).await {
            return client;
        }
        time::sleep(POLL_INTERVAL).await;
    }
}

/// Polls until a value is there.
pub(crate) async fn until<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let looking = async {
        loop {
            if let Ok(Some(found)) = time::timeout(ATTEMPT, look()).await {
                return found;
            }
            time::sleep(POLL_INTERVAL).await;
        }
    };
    let found = time::timeout(DEADLINE, looking).await;
    found.unwrap_or_else(|_| panic!("waited {DEADLINE:?} in vain: {what}"))
}

/// Inserts keys one after the other, each with its own value, and records the acknowledged ones.
/// After an error it continues with a new client and the next key.
pub(crate) struct Writer {
    pub(crate) acknowledged: Arc<AtomicUsize>,
    stop: Arc<AtomicBool>,
    writing: JoinHandle<Vec<usize>>,
}

impl Writer {
    pub(crate) fn start(pd: &str) -> Self {
        let acknowledged = Arc::<AtomicUsize>::default();
        let stop = Arc::<AtomicBool>::default();
        let writing = tokio::spawn(write(pd.to_owned(), acknowledged.clone(), stop.clone()));
        Self { acknowledged, stop, writing }
    }

    /// Waits until this many more keys were acknowledged.
    pub(crate) async fn progress(&self, more: usize) {
        let goal = self.acknowledged.load(Ordering::Relaxed) + more;
        until("writes go on", async || {
            (self.acknowledged.load(Ordering::Relaxed) >= goal).then_some(())
        })
        .await;
    }

    /// Stops the writer. Returns the acknowledged keys.
    pub(crate) async fn stop(self) -> Vec<usize> {
        self.stop.store(true, Ordering::Relaxed);
        self.writing.await.unwrap()
    }
}

async fn write(pd: String, acknowledged: Arc<AtomicUsize>, stop: Arc<AtomicBool>) -> Vec<usize> {
    let mut kept = Vec::new();
    let mut client = connect_with_retries(pd.clone()).await;
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        // Alternates between both kinds of commit.
        let insert = insert(client.clone(), number, number % 2 == 0);
        if let Ok(Ok(())) = time::timeout(ATTEMPT, insert).await {
            kept.push(number);
            acknowledged.fetch_add(1, Ordering::Relaxed);
        } else {
            client = connect_with_retries(pd.clone()).await;
        }
    }
    kept
}

async fn insert(client: TransactionClient, number: usize, one: bool) -> tikv_client::Result<()> {
    let kind = if one { options().try_one_pc() } else { options() };
    let mut transaction = client.begin_with_options(kind).await?;
    transaction.insert(key(number), value(number)).await?;
    // `tikv-client` may report a commit as done that it could not send (see
    // `node/storage/tikv/src/commit.rs`). This test checks the servers, so a write counts as acknowledged
    // if it can be read at the commit's timestamp.
    let at = transaction.commit().await?.expect("it has something to commit");
    match client.snapshot(at, options()).get(key(number)).await? {
        Some(there) if there == value(number) => Ok(()),
        _ => Err(tikv_client::Error::StringError("it was not sent".into())),
    }
}

/// All keys are in one region.
pub(crate) fn key(number: usize) -> Vec<u8> {
    format!("a/{number:08}").into_bytes()
}

/// Values differ in size and content.
pub(crate) fn value(number: usize) -> Vec<u8> {
    format!("value {number} ").repeat(1 + number % 200).into_bytes()
}

/// Checks that all acknowledged keys have their values.
pub(crate) async fn assert_all_there(pd: &str, acknowledged: &[usize]) {
    for numbers in acknowledged.chunks(200) {
        let found = until("reads are answered", async || {
            let client = connect(pd).await;
            let now = client.current_timestamp().await.ok()?;
            let keys: Vec<_> = numbers.iter().map(|number| key(*number)).collect();
            let found = client.snapshot(now, options()).batch_get(keys).await.ok()?;
            Some(found.map(|pair| (pair.0.into(), pair.1)).collect::<Vec<(Vec<u8>, Vec<u8>)>>())
        })
        .await;
        let there = |number: &&usize| {
            found.iter().any(|(k, v)| *k == key(**number) && *v == value(**number))
        };
        let lost: Vec<_> = numbers.iter().filter(|number| !there(number)).collect();
        assert!(lost.is_empty(), "{lost:?} were acknowledged and are lost");
    }
}
