//! Keeps a connection to each known address. Each connection asks its source for reports, one after the other.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_api_types::SourceState;
use cairn_base::{backoff::Backoff, clock::Stopwatch};
use cairn_ledger::{encoding::Reader, ids::Height};
use cairn_mesh::{Addresses, DialError, ObserverRefusal, SourceConnection};
use tokio::{
    task::{AbortHandle, JoinSet, block_in_place},
    time::{sleep, timeout},
};

use super::{ANSWER_WITHIN, ConnectedSource, REPORT_EVERY, Upstream};
use crate::{
    SourceAddresses,
    sources::{Fault, TimedReport},
    wire::{Report, Request, SignedConfirmation},
};

/// The pauses between attempts to connect.
const BACKOFF: Backoff = Backoff::from_millis(100, 1000);

/// A connection that lasted longer resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// The interval at which the addresses to dial are computed again.
const ADDRESSES_EVERY: Duration = Duration::from_millis(500);

/// The size of the addresses of the most validators.
const HINTS_BYTES_MAX: usize = 64 * 1024;

impl Upstream {
    /// Keeps a connection to each known address, until the future is dropped.
    pub async fn connect(self: Arc<Self>, mut addresses: SourceAddresses) {
        let mut tasks = JoinSet::new();
        let mut task_by_address = BTreeMap::<String, AbortHandle>::new();
        loop {
            let wanted = self.addresses_to_dial(&mut addresses);
            for (_, task) in
                task_by_address.extract_if(.., |address, _| !wanted.contains_key(address))
            {
                task.abort();
            }
            // A finished task takes memory until it is joined.
            while tasks.try_join_next().is_some() {}
            self.connections.lock().retain(|address, _| wanted.contains_key(address));
            self.sources.lock().by_address.retain(|address, _| wanted.contains_key(address));
            for address in wanted.keys() {
                let dial = || tasks.spawn(Arc::clone(&self).keep_dialling(address.clone()));
                task_by_address.entry(address.clone()).or_insert_with(dial);
            }
            *self.expected_names.lock() = wanted;
            sleep(ADDRESSES_EVERY).await;
        }
    }

    /// Returns when all validators answer, or shortly after the first source does. Without this wait, the first source
    /// would send all of a short chain.
    pub async fn wait_for_sources(&self) {
        self.source_ahead.notified().await;
        let all_answer = async {
            let validators = self.ledger.query.history().epoch().set.validators().len();
            while self.answering_validators(|_| true).len() < validators {
                sleep(REPORT_EVERY).await;
            }
        };
        let _ = timeout(BACKOFF.max(), all_answer).await;
    }

    /// Each address comes with the name that is expected there. Only the hints of validators count.
    fn addresses_to_dial(&self, addresses: &mut SourceAddresses) -> BTreeMap<String, String> {
        let answering = self.answering_validators(|_| true);
        let tip = self.ledger.query.history().tip();
        let mut hints = Vec::new();
        for validator in &answering {
            if let Some(source) = self.connections.lock().get(&validator.address) {
                hints.push(source.hints.clone());
            }
        }
        block_in_place(|| addresses.update(tip.record(), &answering, &hints))
    }

    async fn keep_dialling(self: Arc<Self>, address: String) {
        let mut backoff = BACKOFF;
        loop {
            let lasted = Stopwatch::start();
            let fault = self.run_connection(&address).await;
            self.connections.lock().remove(&address);
            self.sources.lock().note_disconnection(&address, fault);
            if lasted.elapsed() > STABLE_AFTER {
                backoff.reset();
            }
            sleep(backoff.next_pause()).await;
        }
    }

    /// Returns why the connection has ended.
    async fn run_connection(&self, address: &str) -> Fault {
        let chain = self.ledger.query.genesis().chain();
        let dialled = SourceConnection::dial(address, chain, self.credential.clone()).await;
        let connection = match dialled {
            Ok(connection) => connection,
            Err(error @ DialError::Refused(ObserverRefusal::NotAdmitted)) => {
                return Fault::new(SourceState::Refusing, error.to_string());
            }
            Err(error) => return Fault::new(SourceState::Unreachable, error.to_string()),
        };
        let hints = ask_for_hints(&connection).await;
        let source = ConnectedSource { connection: connection.clone(), hints };
        self.connections.lock().insert(address.to_owned(), source);
        self.sources.lock().note_connection(address, connection.member_key);
        // The source holds a request briefly, until it has this height. The first one is answered at once.
        let mut awaited = Height(0);
        loop {
            let asked = self.now();
            let pause = sleep(REPORT_EVERY);
            let Some(report) = ask_for_report(&connection, awaited).await else {
                return Fault::new(SourceState::Unreachable, "the connection has ended");
            };
            if report.votes {
                self.ask_for_consensus_key(address).await;
            }
            self.sources.lock().note_report(address, TimedReport { asked, report }, self.now());
            let is_first_report = awaited == Height(0);
            if is_first_report || report.height > self.ledger.query.height() {
                self.source_ahead.notify_one();
            }
            // A liar may report the greatest height.
            awaited = Height(report.height.0.saturating_add(1));
            pause.await;
        }
    }

    /// Asks a validator for a signature, unless it has shown the consensus key that the chain names.
    async fn ask_for_consensus_key(&self, address: &str) {
        if !self.is_unproven_validator(address) {
            return;
        }
        let request = Request::SignRead(Bytes::from_static(SignedConfirmation::REQUEST));
        let Ok(answer) = self.ask(address, &request, ANSWER_WITHIN).await else { return };
        let confirmation = SignedConfirmation::read(&mut Reader::new("confirmation", &answer));
        if let Ok(confirmation) = confirmation {
            self.sources.lock().note_signature(address, &confirmation);
        }
    }

    /// Whether a source has the member key of a validator, and has not shown its consensus key.
    fn is_unproven_validator(&self, address: &str) -> bool {
        let sources = self.sources.lock();
        let Some(source) = sources.by_address.get(address) else { return false };
        sources.validator(source).is_some() && !sources.has_consensus_key(source)
    }
}

/// The addresses that a source knows for the validators. A missing or malformed answer gives none.
async fn ask_for_hints(connection: &SourceConnection) -> Addresses {
    match connection.ask(Request::Addresses.encode(), ANSWER_WITHIN).await {
        Ok(text) if text.len() <= HINTS_BYTES_MAX => {
            serde_json::from_slice(&text).unwrap_or_default()
        }
        _ => Addresses::new(),
    }
}

async fn ask_for_report(connection: &SourceConnection, awaited: Height) -> Option<Report> {
    let answer = connection.ask(Request::Report(awaited).encode(), ANSWER_WITHIN).await.ok()?;
    Report::decode(&answer).ok()
}
