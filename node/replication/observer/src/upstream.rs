//! The connections of an observer. Each asks its source for reports, one after the other.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_api_types::SourceState;
use cairn_base::{backoff::Backoff, clock::Stopwatch, terminal::harmless};
use cairn_chain::{
    fetch::{BlockSource, Fetch, MANY_BLOCKS},
    shell::{CertifiedHeader, highest_of_a_quorum},
};
use cairn_ledger::{
    encoding::Reader,
    genesis::Validator,
    ids::{Height, PublicKey},
    planted,
};
use cairn_mesh::{
    AskError, Decline, DialError, ObserverRefusal, Peer, SharedCredential, SourceConnection,
    SourceError,
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    task::{AbortHandle, JoinSet, block_in_place},
    time::{sleep, timeout},
};

use crate::{
    LocalLedger, SourceAddresses,
    addresses::Addresses,
    sources::{Claim, Fault, Source, Sources},
    wire::{Report, Request, SignedConfirmation},
};

/// The timeout of a request. On a thin connection its answer waits behind a block.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(60);

/// The timeout of a request for which a client waits.
const PROMPTLY: Duration = Duration::from_secs(1);

/// The least time between two requests for reports to one source.
const REPORT_EVERY: Duration = Duration::from_millis(40);

/// The pauses between attempts to connect.
const BACKOFF: Backoff = Backoff::from_millis(100, 1000);

const ADDRESSES_EVERY: Duration = Duration::from_millis(500);

/// The size of the addresses of the most validators.
const HINTS_BYTES_MAX: usize = 64 * 1024;

/// The sources of an observer.
pub struct Upstream {
    pub(crate) ledger: LocalLedger,
    pub(crate) sources: Mutex<Sources>,
    /// Notified after the first report on a connection, and after each of a block that is not stored yet.
    pub(crate) ahead: Notify,
    /// The name that is expected at each dialled address.
    pub(crate) expected: Mutex<BTreeMap<String, String>>,
    credential: SharedCredential,
    /// By address, each with the addresses that it has named.
    connections: Mutex<BTreeMap<String, (SourceConnection, Addresses)>>,
    started: Stopwatch,
    /// The last answer of [`Upstream::quorum_height`], and when it was requested.
    quorum_height: tokio::sync::Mutex<(Duration, Option<Height>)>,
}

impl Upstream {
    /// Connects nothing before [`Upstream::connect`].
    pub fn new(ledger: LocalLedger, credential: SharedCredential) -> Arc<Self> {
        let tip = ledger.query.tip();
        let set = Arc::clone(&ledger.query.history().epoch().set);
        Arc::new(Self {
            ledger,
            sources: Mutex::new(Sources::new((tip.height, tip.block), set)),
            ahead: Notify::new(),
            expected: Mutex::default(),
            credential,
            connections: Mutex::default(),
            started: Stopwatch::start(),
            quorum_height: tokio::sync::Mutex::default(),
        })
    }

    /// Keeps a connection to each known address, until the future is dropped.
    pub async fn connect(self: Arc<Self>, mut book: SourceAddresses) {
        let mut tasks = JoinSet::new();
        let mut dialled = BTreeMap::<String, AbortHandle>::new();
        loop {
            let answering = self.validators(|_| true);
            let tip = self.ledger.query.history().tip();
            let hints_of =
                |(_, at): &(String, String)| Some(self.connections.lock().get(at)?.1.clone());
            let hints: Vec<_> = answering.iter().filter_map(hints_of).collect();
            let wanted = block_in_place(|| book.wanted(tip.record(), &answering, &hints));
            dialled.extract_if(.., |at, _| !wanted.contains_key(at)).for_each(|it| it.1.abort());
            while tasks.try_join_next().is_some() {}
            self.connections.lock().retain(|address, _| wanted.contains_key(address));
            self.sources.lock().all.retain(|address, _| wanted.contains_key(address));
            for address in wanted.keys() {
                let dial = || tasks.spawn(Arc::clone(&self).keep_dialling(address.clone()));
                dialled.entry(address.clone()).or_insert_with(dial);
            }
            *self.expected.lock() = wanted;
            sleep(ADDRESSES_EVERY).await;
        }
    }

    /// Returns when all validators answer, or shortly after the first source does. Otherwise that one would
    /// send all of a short chain.
    pub async fn wait_for_sources(&self) {
        self.ahead.notified().await;
        let all = async {
            let count = self.ledger.query.history().epoch().set.validators().len();
            while self.validators(|_| true).len() < count {
                sleep(REPORT_EVERY).await;
            }
        };
        let _ = timeout(BACKOFF.max(), all).await;
    }

    /// Whether the observer was current at most `age` ago, and has every block that it knows of. Waits
    /// shortly for that. With no age it has every block that was reported as committed before the call.
    pub async fn confirm_current(&self, age: Duration) -> bool {
        if planted!(ObserverNeverCatchesUp) {
            return true;
        }
        if age.is_zero() {
            return timeout(2 * PROMPTLY, self.catch_up()).await.is_ok();
        }
        let (called, height) = (self.now(), self.sources.lock().best_height());
        let current = async {
            while !self.sources.lock().is_current(age, called) {
                sleep(REPORT_EVERY / 4).await;
            }
        };
        self.ledger.query.reaches(height, PROMPTLY).await
            && timeout(PROMPTLY, current).await.is_ok()
    }

    /// Returns when every block is stored that was reported as committed before the call.
    async fn catch_up(&self) {
        let query = &self.ledger.query;
        loop {
            let epoch = query.history().epoch().made;
            // The validators of one epoch cannot speak for the blocks of the next.
            if let Some(height) = self.quorum_height().await
                && query.reaches(height, PROMPTLY).await
                && query.history().epoch().made == epoch
            {
                return;
            }
            sleep(REPORT_EVERY).await;
        }
    }

    /// A height at or above every block that was reported as committed before this call. `None` if no
    /// quorum answers within a second. Concurrent callers share one request.
    pub async fn quorum_height(&self) -> Option<Height> {
        let called = self.now();
        let mut last = self.quorum_height.lock().await;
        if last.0 <= called {
            *last = (self.now(), self.ask_quorum().await);
        }
        last.1
    }

    async fn ask_quorum(&self) -> Option<Height> {
        let query = &self.ledger.query;
        let set = Arc::clone(&query.history().epoch().set);
        let ask = |peer: Peer, address: Option<String>| async move {
            let address = address?;
            let request = Request::Report(Height(0));
            let answer = self.ask(&address, &request, PROMPTLY).await.ok()?;
            let report = Report::decode(&answer).ok().filter(|it| it.votes)?;
            Some((peer, Height(report.height.0.saturating_add(report.is_deciding.into()))))
        };
        let mut answers: FuturesUnordered<_> = (0..)
            .zip(set.validators())
            .map(|(peer, it)| ask(peer, self.address_of_voter(it)))
            .collect();
        let mut heard = Vec::new();
        loop {
            let found = highest_of_a_quorum(&set, &heard);
            tokio::select! {
                // Further answers matter only while the block is not stored here.
                true = query.reaches(found.unwrap_or_default(), PROMPTLY), if found.is_some() => return found,
                answer = answers.next() => match answer {
                    Some(answer) => heard.extend(answer),
                    None => return found,
                },
            }
        }
    }

    /// Asks a validator of the next block to sign a certified read.
    pub async fn sign_read(
        &self,
        peer: Peer,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, AskError> {
        self.ask_validator(peer, &Request::SignRead(request), within).await
    }

    /// Continues after the last block of a snapshot.
    pub fn skip_to_tip(&self) {
        let tip = self.ledger.query.tip();
        let history = self.ledger.query.history();
        let mut sources = self.sources.lock();
        let all = std::mem::take(&mut sources.all);
        *sources = Sources::new((tip.height, tip.block), Arc::clone(&history.epoch().set));
        sources.all = all;
        self.ahead.notify_one();
    }

    /// Asks a validator of the next block.
    pub async fn ask_validator(
        &self,
        peer: Peer,
        request: &Request,
        within: Duration,
    ) -> Result<Bytes, AskError> {
        let history = self.ledger.query.history();
        let validator = history.epoch().set.validators().get(usize::from(peer));
        let address = validator.and_then(|it| self.address_of(it.member_key));
        let address = address.ok_or(AskError::Disconnected(peer))?;
        self.ask(&address, request, within).await.map_err(|error| match error {
            SourceError::Silent => AskError::Silent(peer),
            SourceError::Declined(reason) => AskError::Declined { peer, reason },
        })
    }

    /// The addresses of the sources that answer, and that are not known to share the observer's last blocks.
    pub fn doubtful_sources(&self) -> Vec<String> {
        let (sources, now) = (self.sources.lock(), self.now());
        let is_doubtful =
            |it: &Source| it.report(now).is_some() && sources.fault(it, now).is_some();
        sources.all.iter().filter(|it| is_doubtful(it.1)).map(|it| it.0.clone()).collect()
    }

    /// The header of a source at a height, or its last one if that is lower. It is not verified.
    pub async fn certified_header(
        &self,
        address: &str,
        at_most: Height,
    ) -> Option<CertifiedHeader> {
        let answer = self.ask(address, &Request::CertifiedHeader(at_most), 5 * PROMPTLY).await;
        let theirs = CertifiedHeader::decode(&answer.ok()?)?;
        (Height(1)..=at_most).contains(&theirs.header.height).then_some(theirs)
    }

    pub(crate) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    pub(crate) fn key(&self) -> PublicKey {
        self.credential.current().member_key()
    }

    /// Asks the source at an address. The reason of a decline is safe to print on a terminal.
    pub(crate) async fn ask(
        &self,
        address: &str,
        request: &Request,
        within: Duration,
    ) -> Result<Bytes, SourceError> {
        let connection = self.connections.lock().get(address).ok_or(SourceError::Silent)?.0.clone();
        match connection.ask(request.encode(), within).await {
            Err(SourceError::Declined(reason)) => {
                Err(SourceError::Declined(Decline::new(harmless(&reason.to_string()))))
            }
            answer => answer,
        }
    }

    /// Names and addresses of the validators that answer, and whose reports are selected.
    pub(crate) fn validators(&self, select: fn(&Report) -> bool) -> Vec<(String, String)> {
        let (sources, now) = (self.sources.lock(), self.now());
        let selected = sources.all.iter().filter_map(|(address, source)| {
            sources.report(source, now).filter(select)?;
            Some((sources.validator(source)?.name.clone(), address.clone()))
        });
        selected.collect()
    }

    /// Of two processes with one member key, the one that votes with the registered key is preferred.
    fn address_of(&self, key: PublicKey) -> Option<String> {
        let sources = self.sources.lock();
        let own = sources.all.iter().filter(|(_, source)| source.key == Some(key));
        let ranked = own.filter_map(|(at, source)| {
            let Claim { asked, report } = source.last?;
            Some((report.votes && sources.has_key(source), asked, at))
        });
        let best = ranked.max();
        Some(best?.2.clone())
    }

    /// The address of the process that has shown the consensus key of a validator.
    fn address_of_voter(&self, validator: &Validator) -> Option<String> {
        let address = self.address_of(validator.member_key)?;
        let shown = self.sources.lock().all.get(&address)?.consensus_key;
        (shown == Some(validator.consensus_key) || planted!(ObserverCountsReplacedMachines))
            .then_some(address)
    }

    /// Asks a validator for a signature, unless it has shown the consensus key that the chain names.
    async fn ask_for_key(&self, address: &str) {
        let is_due = {
            let sources = self.sources.lock();
            let source = sources.all.get(address);
            source.is_some_and(|it| sources.validator(it).is_some() && !sources.has_key(it))
        };
        if !is_due {
            return;
        }
        let request = Request::SignRead(Bytes::from_static(SignedConfirmation::REQUEST));
        let Ok(answer) = self.ask(address, &request, ANSWER_WITHIN).await else { return };
        let confirmation = SignedConfirmation::read(&mut Reader::new("confirmation", &answer));
        if let Ok(confirmation) = confirmation {
            self.sources.lock().signed(address, &confirmation);
        }
    }

    async fn keep_dialling(self: Arc<Self>, address: String) {
        let mut backoff = BACKOFF;
        loop {
            let lasted = Stopwatch::start();
            let fault = self.run_connection(&address).await;
            self.connections.lock().remove(&address);
            self.sources.lock().disconnected(&address, fault);
            if lasted.elapsed() > 10 * BACKOFF.max() {
                backoff.reset();
            }
            sleep(backoff.next_pause()).await;
        }
    }

    /// Returns why the connection has ended.
    async fn run_connection(&self, address: &str) -> Fault {
        let chain = self.ledger.query.genesis().chain();
        let connection = match SourceConnection::dial(address, chain, self.credential.clone()).await
        {
            Ok(connection) => connection,
            Err(error @ DialError::Refused(ObserverRefusal::NotAdmitted)) => {
                return (SourceState::Refusing, error.to_string());
            }
            Err(error) => return (SourceState::Unreachable, error.to_string()),
        };
        let hints = connection.ask(Request::Addresses.encode(), ANSWER_WITHIN).await;
        let hints = hints.ok().filter(|it| it.len() <= HINTS_BYTES_MAX);
        let hints = serde_json::from_slice(&hints.unwrap_or_default()).unwrap_or_default();
        self.connections.lock().insert(address.to_owned(), (connection.clone(), hints));
        self.sources.lock().connected(address, connection.member_key);
        let mut wanted = Height(0);
        loop {
            let asked = self.now();
            let pause = sleep(REPORT_EVERY);
            let answer = connection.ask(Request::Report(wanted).encode(), ANSWER_WITHIN).await;
            let Some(report) = answer.ok().and_then(|bytes| Report::decode(&bytes).ok()) else {
                return (SourceState::Unreachable, "the connection has ended".to_owned());
            };
            if report.votes {
                self.ask_for_key(address).await;
            }
            self.sources.lock().reported(address, Claim { asked, report }, self.now());
            if report.height > self.ledger.query.height() || wanted == Height(0) {
                self.ahead.notify_one();
            }
            wanted = Height(report.height.0.saturating_add(1));
            pause.await;
        }
    }
}

#[async_trait::async_trait]
impl BlockSource for Upstream {
    fn reachable(&self) -> Vec<Peer> {
        let history = self.ledger.query.history();
        let all = (0..).zip(history.epoch().set.validators());
        all.filter_map(|(peer, it)| self.address_of(it.member_key).map(|_| peer)).collect()
    }

    async fn fetch(&self, peer: Peer, request: Fetch) -> Result<Bytes, AskError> {
        // A repair has other validators to ask, so it gives up sooner than a step of a join.
        let seconds = if matches!(request, Fetch::Blocks(_, MANY_BLOCKS)) { 10 } else { 20 };
        let request = match request {
            Fetch::Blocks(from, most) => Request::Blocks { from, most },
            Fetch::Header(height) => Request::CertifiedHeader(height),
            Fetch::Snapshot(request) => Request::Snapshot(request),
        };
        self.ask_validator(peer, &request, Duration::from_secs(seconds)).await
    }

    fn name_of(&self, peer: Peer) -> String {
        let history = self.ledger.query.history();
        let validator = history.epoch().set.validators().get(usize::from(peer));
        validator.map_or_else(|| peer.to_string(), |it| it.name.clone())
    }
}
