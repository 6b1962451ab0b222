//! The connection that all calls share, and its replacement.
//!
//! `tikv-client` has calls that hang as long as PD does, tasks that outlive a cancelled call, and a
//! region cache that a failed leader can leave stale for good. Therefore each connection has its
//! own runtime. When a connection may be stale, a new one replaces it; the old runtime ends with
//! all its tasks once no attempt uses it.
//!
//! A PD that has restarted knows no leaders until the stores report, which takes up to a minute. So
//! the last connection that reached the stores is kept, and used again when a new one finds no leader.

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use cairn_base::backoff::Backoff;
use parking_lot::Mutex;
use tikv_client::TransactionClient;
use tokio::{sync::OnceCell, time::Instant};

use crate::{
    call::Responder,
    dial::{Dialed, dial},
    error::{AttemptError, RetryAction},
    pd::Pd,
    runtime::{AbortOnDrop, OwnedRuntime},
};

/// Minimum age of a connection before it is replaced. After a connection that never worked, the
/// next attempt to connect waits this long, then twice as long each time, up to the maximum.
const RECONNECT_PAUSE_MIN: Duration = Duration::from_millis(250);
const RECONNECT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// A `tikv-client` client with its runtime.
pub(crate) struct Connection {
    client: TransactionClient,
    runtime: OwnedRuntime,
    opened_at: Instant,
    /// Whether an attempt on this connection has succeeded.
    has_worked: AtomicBool,
}

impl Connection {
    async fn open(pd: &Pd) -> ConnectResult {
        let leader = pd.leader_url().await?;
        // Checks the keyspace first, because `tikv-client` would take an unknown one for an outage, and would use a
        // disabled one.
        pd.keyspace().await?;
        let mut config = pd.settings().config();
        config.keyspace.clone_from(&pd.settings().keyspace);
        let Dialed { client, runtime } =
            dial(TransactionClient::new_with_config(vec![leader], config)).await?;
        Ok(Arc::new(Self {
            client,
            runtime,
            opened_at: Instant::now(),
            has_worked: AtomicBool::new(false),
        }))
    }

    pub(crate) fn spawn<T, F>(&self, request: impl FnOnce(TransactionClient) -> F) -> AbortOnDrop<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        AbortOnDrop::new(self.runtime.handle().spawn(request(self.client.clone())))
    }

    pub(crate) fn tasks(&self) -> usize {
        self.runtime.handle().metrics().num_alive_tasks()
    }
}

/// Holds the current connection and replaces it.
pub(crate) struct ConnectionManager {
    pd: Arc<Pd>,
    current: Mutex<ConnectionState>,
}

type ConnectResult = Result<Arc<Connection>, AttemptError>;

struct ConnectionState {
    /// Increases whenever the connection is replaced.
    generation: u64,
    /// Set by the first call that needs the connection; others wait for the same result.
    connection: Arc<OnceCell<ConnectResult>>,
    /// The earliest time for the next attempt to connect.
    not_before: Instant,
    backoff: Backoff,
    /// Why the previous connection was replaced.
    replacement_reason: String,
    /// The last connection that reached the stores. Its cache has their leaders.
    last_proven: Option<Arc<Connection>>,
}

impl ConnectionManager {
    pub(crate) fn new(pd: Arc<Pd>) -> Self {
        let current = ConnectionState {
            generation: 0,
            connection: Arc::default(),
            not_before: Instant::now(),
            backoff: Backoff::new(RECONNECT_PAUSE_MIN, RECONNECT_PAUSE_MAX),
            replacement_reason: String::new(),
            last_proven: None,
        };
        Self { pd, current: Mutex::new(current) }
    }

    /// The current connection. Connects if there is none, unless the last attempt failed a moment
    /// ago.
    pub(crate) async fn get(
        &self,
        runtime: &OwnedRuntime,
    ) -> Result<Arc<Connection>, AttemptError> {
        let (generation, connection) = {
            let current = self.current.lock();
            if Instant::now() < current.not_before {
                return Err(AttemptError::new(
                    RetryAction::Later,
                    current.replacement_reason.clone(),
                ));
            }
            (current.generation, Arc::clone(&current.connection))
        };
        let connected = match connection.get() {
            Some(connected) => connected.clone(),
            None => {
                // A task of its own, because passing over silent members of PD may outlast this attempt.
                let pd = Arc::clone(&self.pd);
                let connect =
                    async move { connection.get_or_init(|| Connection::open(&pd)).await.clone() };
                runtime.handle().spawn(connect).await.map_err(tikv_client::Error::from)?
            }
        };
        connected.inspect_err(|failure| self.replace(generation, &failure.message))
    }

    /// Changes whenever the connection is replaced.
    pub(crate) fn generation(&self) -> u64 {
        self.current.lock().generation
    }

    /// Records that a request on this connection was answered.
    pub(crate) fn record_success(&self, connection: Arc<Connection>, responder: Responder) {
        connection.has_worked.store(true, Ordering::Relaxed);
        if responder == Responder::Stores {
            self.current.lock().last_proven = Some(connection);
        }
    }

    /// Stops using a connection that may be stale, unless it was replaced already.
    pub(crate) fn record_failure(&self, failed: &Arc<Connection>, failure: &AttemptError) {
        let mut current = self.current.lock();
        let is_current = matches!(
            current.connection.get(),
            Some(Ok(connection)) if Arc::ptr_eq(connection, failed)
        );
        if !is_current {
            return;
        }
        if failure.lacks_leader
            && let Some(proven) = current.last_proven.clone()
            && !Arc::ptr_eq(&proven, failed)
        {
            current.generation += 1;
            current.connection = Arc::new(OnceCell::from(Ok(proven)));
            return;
        }
        let generation = current.generation;
        drop(current);
        self.replace(generation, &failure.message);
    }

    /// Drops the connection of `generation`, so that a later attempt opens a new one. Does nothing if it was replaced
    /// already, because many calls fail at the same time. A connection that has just been opened stays too, so that one
    /// unreachable store does not make the calls to all other stores reconnect again and again.
    fn replace(&self, generation: u64, why: &str) {
        let now = Instant::now();
        let mut current = self.current.lock();
        if current.generation != generation {
            return;
        }
        let has_worked = match current.connection.get() {
            Some(Ok(connection)) if now < connection.opened_at + RECONNECT_PAUSE_MIN => return,
            Some(Ok(connection)) => connection.has_worked.load(Ordering::Relaxed),
            _ => false,
        };
        if has_worked {
            current.backoff.reset();
            current.not_before = now;
        } else {
            current.not_before = now + current.backoff.next_pause();
        }
        current.generation += 1;
        why.clone_into(&mut current.replacement_reason);
        current.connection = Arc::default();
        tracing::info!(why, "reconnecting to TiKV");
    }

    /// Drops the current connection, the last proven connection, and the connection to PD.
    pub(crate) fn close(&self) {
        let mut current = self.current.lock();
        current.connection = Arc::default();
        current.last_proven = None;
        self.pd.disconnect();
    }

    /// Number of tasks of the current connection.
    pub(crate) fn tasks(&self) -> usize {
        match self.current.lock().connection.get() {
            Some(Ok(connection)) => connection.tasks(),
            _ => 0,
        }
    }
}
