//! The client, and the state that its clones share.

use std::{
    fmt,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use cairn_ledger::ids::ChainId;
use ureq::Agent;

use crate::{
    Builder, Height, Notice, Result, Trust,
    builder::Limits,
    bulk::{Joiner, View},
    classes::ConfirmedClasses,
    credentials::Credentials,
    proofs::SeenChains,
    protocol::KnownProtocol,
    recovery::LastRecovery,
    sender::Sender,
    shards::Membership,
    transfer::TakenOutputs,
    writes::{Queues, RequestSecrets},
};

/// A client of one federation. Clones share the connections, the current validator, the highest height that was seen
/// and the queues of payments, and any thread may use them.
#[derive(Clone)]
pub struct Client(pub(crate) Arc<Shared>, pub(crate) Option<Membership>, pub(crate) Option<View>);

pub(crate) type Observer = Arc<dyn Fn(&Notice<'_>) + Send + Sync>;

pub(crate) struct Shared {
    pub(crate) agent: Agent,
    /// At least one, without a trailing slash.
    pub(crate) urls: Vec<String>,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) observer: Option<Observer>,
    pub(crate) limits: Limits,
    /// The trust file and the greatest age, if reads are certified.
    pub(crate) certified: Option<(Trust, Duration)>,
    /// The client that asks through this one for the opinion of one validator.
    pub(crate) parent: Option<Client>,
    pub(crate) state: State,
}

/// What the requests so far have shown.
#[derive(Default)]
pub(crate) struct State {
    /// The index of the URL at which requests begin.
    current: AtomicUsize,
    /// The index of the URL that was last too slow with a second opinion.
    pub(crate) slow: Mutex<Option<usize>>,
    pub(crate) seen_height: AtomicU64,
    pub(crate) last_recovery: Mutex<LastRecovery>,
    pub(crate) recoveries_noticed: AtomicU64,
    pub(crate) is_writable: AtomicBool,
    pub(crate) classes: Mutex<ConfirmedClasses>,
    /// The indexes of the URLs that are known to be the root of an API.
    pub(crate) roots: Mutex<Vec<usize>>,
    pub(crate) protocol: Mutex<KnownProtocol>,
    pub(crate) confirmed_time: Mutex<Option<crate::ledger_time::ConfirmedTime>>,
    pub(crate) chains: Mutex<SeenChains>,
    /// The chain of the first proof that rested on a genesis from a node.
    pub(crate) proven_chain: OnceLock<ChainId>,
    /// The time since the ledger was seen to have no other shards.
    pub(crate) unsharded: Mutex<Option<cairn_base::clock::Stopwatch>>,
    /// The classes of which this shard is known to have the freezes.
    pub(crate) has_freezes: Mutex<std::collections::HashSet<String>>,
    pub(crate) queues: Queues,
    pub(crate) taken: TakenOutputs,
    pub(crate) sender: Sender,
    pub(crate) joiner: Joiner,
    pub(crate) request_secrets: RequestSecrets,
    pub(crate) predecessors: crate::replacements::Predecessors,
}

impl Client {
    /// A client with the default settings. Each URL is the root of a validator's API, such as
    /// `https://alice.example:9984`.
    ///
    /// # Errors
    /// [`crate::Error::Settings`] without a URL, or for an invalid one.
    pub fn new(urls: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self> {
        Self::builder(urls).build()
    }

    /// Begins a client with an API key, a private CA or other timeouts.
    pub fn builder(urls: impl IntoIterator<Item = impl AsRef<str>>) -> Builder {
        Builder::new(urls.into_iter().map(|url| url.as_ref().to_owned()).collect())
    }

    /// The URLs of all validators.
    pub fn urls(&self) -> &[String] {
        &self.0.urls
    }

    /// The URL at which the next request begins.
    pub fn url(&self) -> &str {
        &self.0.urls[self.current()]
    }

    /// The highest height that this client has written or read. Its reads see at least that height.
    pub fn seen_height(&self) -> Height {
        Height(self.0.state.seen_height.load(Relaxed))
    }

    /// Makes later reads see at least this height, such as that of a write by another process.
    pub fn advance_to(&self, height: Height) {
        self.0.state.seen_height.fetch_max(height.0, Relaxed);
    }

    pub(crate) fn current(&self) -> usize {
        self.0.state.current.load(Relaxed)
    }

    /// Returns the index of the URL after one that has failed, and makes it the current one. Many
    /// threads that see the same failure advance by one.
    pub(crate) fn fail_over(&self, failed: usize) -> usize {
        let next = (failed + 1) % self.0.urls.len();
        let _ = self.0.state.current.compare_exchange(failed, next, Relaxed, Relaxed);
        next
    }

    /// Makes the URL with this index the current one.
    pub(crate) fn prefer(&self, at: usize) {
        self.0.state.current.store(at, Relaxed);
    }

    /// The indexes of all other URLs, in the order of a failover.
    pub(crate) fn others(&self, at: usize) -> impl Iterator<Item = usize> + use<> {
        (at + 1..self.0.urls.len()).chain(0..at)
    }

    /// The indexes of all URLs, the current one first.
    pub(crate) fn in_turn(&self) -> impl Iterator<Item = usize> + use<> {
        let first = self.current();
        [first].into_iter().chain(self.others(first))
    }

    /// A client for one attempt at one validator, whose answers change this one only if they name a recovery.
    pub(crate) fn only(&self, at: usize, timeout: Duration) -> Self {
        self.alone(at, timeout, None)
    }

    /// The same with certified reads.
    pub(crate) fn only_certified(&self, at: usize, trust: (Trust, Duration)) -> Self {
        self.alone(at, self.0.limits.request_timeout, Some(trust))
    }

    fn alone(&self, at: usize, timeout: Duration, certified: Option<(Trust, Duration)>) -> Self {
        let request_timeout = timeout;
        let decision_timeout = timeout;
        let last_recovery = self.0.state.last_recovery.lock();
        let last_recovery =
            Mutex::new(last_recovery.unwrap_or_else(PoisonError::into_inner).clone());
        let view = self.2.as_ref().filter(|_| certified.is_none());
        Self(
            Arc::new(Shared {
                agent: self.0.agent.clone(),
                urls: vec![self.0.urls[at].clone()],
                credentials: Arc::clone(&self.0.credentials),
                observer: self.0.observer.clone(),
                limits: Limits { request_timeout, decision_timeout, retries: 0, ..self.0.limits },
                certified,
                parent: Some(self.clone()),
                state: State { last_recovery, ..State::default() },
            }),
            None,
            view.map(|view| view.of_validator(at)),
        )
    }

    pub(crate) fn notify(&self, notice: &Notice<'_>) {
        if let Some(observer) = &self.0.observer {
            observer(notice);
        }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("urls", &self.0.urls).finish_non_exhaustive()
    }
}
