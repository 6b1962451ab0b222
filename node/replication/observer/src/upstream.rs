//! The requests of an observer to its sources. `dialling` keeps the connections, and `freshness` decides whether a read
//! may be answered.

mod dialling;
mod freshness;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_base::{clock::Stopwatch, terminal::harmless};
use cairn_chain::{
    fetch::{BlockSource, Fetch, MANY_BLOCKS},
    requests::CertifiedHeader,
};
use cairn_ledger::ids::{Height, PublicKey};
use cairn_mesh::{
    Addresses, AskError, Decline, Peer, SharedCredential, SourceConnection, SourceError,
};
use parking_lot::Mutex;
use tokio::sync::Notify;

use self::freshness::QuorumAnswer;
use crate::{
    LocalLedger, NamedAddress,
    sources::{Sources, TimedReport},
    wire::{Report, Request},
};

/// The timeout of a request. On a thin connection its answer waits behind a block.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(60);

/// The timeout of a request for a header.
const HEADER_WITHIN: Duration = Duration::from_secs(5);

/// The least time between two requests for reports to one source.
const REPORT_EVERY: Duration = Duration::from_millis(40);

/// The sources of an observer.
pub struct Upstream {
    pub(crate) ledger: LocalLedger,
    pub(crate) sources: Mutex<Sources>,
    /// Notified after the first report on a connection, and after each report of a block that is not stored yet.
    pub(crate) source_ahead: Notify,
    /// The name that is expected at each dialled address.
    pub(crate) expected_names: Mutex<BTreeMap<String, String>>,
    credential: SharedCredential,
    /// By address.
    connections: Mutex<BTreeMap<String, ConnectedSource>>,
    started: Stopwatch,
    last_quorum_answer: tokio::sync::Mutex<QuorumAnswer>,
}

struct ConnectedSource {
    connection: SourceConnection,
    /// The addresses that this source has named for the validators.
    hints: Addresses,
}

/// Orders the processes that have one member key. The greatest is asked, and earlier fields decide.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate<'a> {
    votes_with_registered_key: bool,
    last_asked: Duration,
    address: &'a str,
}

impl Upstream {
    /// Connects nothing before [`Upstream::connect`].
    pub fn new(ledger: LocalLedger, credential: SharedCredential) -> Arc<Self> {
        let tip = ledger.query.tip();
        let set = Arc::clone(&ledger.query.history().epoch().set);
        Arc::new(Self {
            ledger,
            sources: Mutex::new(Sources::new(tip.height, tip.block, set)),
            source_ahead: Notify::new(),
            expected_names: Mutex::default(),
            credential,
            connections: Mutex::default(),
            started: Stopwatch::start(),
            last_quorum_answer: tokio::sync::Mutex::default(),
        })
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
        let by_address = std::mem::take(&mut sources.by_address);
        *sources = Sources::new(tip.height, tip.block, Arc::clone(&history.epoch().set));
        sources.by_address = by_address;
        self.source_ahead.notify_one();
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
        let address = validator.and_then(|validator| self.find_address(validator.member_key));
        let address = address.ok_or(AskError::Disconnected(peer))?;
        self.ask(&address, request, within).await.map_err(|error| match error {
            SourceError::Silent => AskError::Silent(peer),
            SourceError::Declined(reason) => AskError::Declined { peer, reason },
        })
    }

    /// The addresses of the sources that answer, and that are not known to share the observer's last blocks.
    pub fn doubtful_sources(&self) -> Vec<String> {
        let sources = self.sources.lock();
        let now = self.now();
        let mut doubtful = Vec::new();
        for (address, source) in &sources.by_address {
            if source.fresh_report(now).is_some() && sources.fault(source, now).is_some() {
                doubtful.push(address.clone());
            }
        }
        doubtful
    }

    /// The header of a source at a height, or its last one if that is lower. It is not verified.
    pub async fn certified_header(
        &self,
        address: &str,
        at_most: Height,
    ) -> Option<CertifiedHeader> {
        let answer = self.ask(address, &Request::CertifiedHeader(at_most), HEADER_WITHIN).await;
        let certified = CertifiedHeader::decode(&answer.ok()?)?;
        (Height(1)..=at_most).contains(&certified.header.height).then_some(certified)
    }

    /// The time since the start, which is the clock of [`Sources`].
    pub(crate) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// The key with which this observer connects.
    pub(crate) fn own_key(&self) -> PublicKey {
        self.credential.current().member_key()
    }

    /// Asks the source at an address. The reason of a decline is safe to print on a terminal.
    pub(crate) async fn ask(
        &self,
        address: &str,
        request: &Request,
        within: Duration,
    ) -> Result<Bytes, SourceError> {
        let connection =
            self.connections.lock().get(address).map(|source| source.connection.clone());
        let connection = connection.ok_or(SourceError::Silent)?;
        match connection.ask(request.encode(), within).await {
            Err(SourceError::Declined(reason)) => {
                Err(SourceError::Declined(Decline::new(harmless(&reason.to_string()))))
            }
            answer => answer,
        }
    }

    /// The validators that answer with a report for which `is_selected` holds, once for each of their addresses.
    pub(crate) fn answering_validators(
        &self,
        is_selected: fn(&Report) -> bool,
    ) -> Vec<NamedAddress> {
        let sources = self.sources.lock();
        let now = self.now();
        let mut selected = Vec::new();
        for (address, source) in &sources.by_address {
            if let Some(report) = sources.verified_report(source, now)
                && is_selected(&report)
                && let Some(validator) = sources.validator(source)
            {
                selected
                    .push(NamedAddress { name: validator.name.clone(), address: address.clone() });
            }
        }
        selected
    }

    /// The address of the connected process that has a member key.
    fn find_address(&self, member_key: PublicKey) -> Option<String> {
        let sources = self.sources.lock();
        let mut best: Option<Candidate<'_>> = None;
        for (address, source) in &sources.by_address {
            if source.member_key == Some(member_key)
                && let Some(TimedReport { asked, report }) = source.last_report
            {
                let votes_with_registered_key = report.votes && sources.has_consensus_key(source);
                best = best.max(Some(Candidate {
                    votes_with_registered_key,
                    last_asked: asked,
                    address,
                }));
            }
        }
        best.map(|candidate| candidate.address.to_owned())
    }
}

#[async_trait::async_trait]
impl BlockSource for Upstream {
    fn reachable(&self) -> Vec<Peer> {
        let history = self.ledger.query.history();
        let mut reachable = Vec::new();
        for (peer, validator) in (0..).zip(history.epoch().set.validators()) {
            if self.find_address(validator.member_key).is_some() {
                reachable.push(peer);
            }
        }
        reachable
    }

    async fn fetch(&self, peer: Peer, request: Fetch) -> Result<Bytes, AskError> {
        // A repair has other validators to ask, so it gives up sooner than a step of a join.
        let seconds =
            if matches!(request, Fetch::Blocks { count: MANY_BLOCKS, .. }) { 10 } else { 20 };
        let request = match request {
            Fetch::Blocks { from, count: max_blocks } => Request::Blocks { from, max_blocks },
            Fetch::Header(height) => Request::CertifiedHeader(height),
            Fetch::Snapshot(request) => Request::Snapshot(request),
        };
        self.ask_validator(peer, &request, Duration::from_secs(seconds)).await
    }

    fn name_of(&self, peer: Peer) -> String {
        let history = self.ledger.query.history();
        let validator = history.epoch().set.validators().get(usize::from(peer));
        validator.map_or_else(|| peer.to_string(), |validator| validator.name.clone())
    }
}
