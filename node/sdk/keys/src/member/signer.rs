//! Limits the requests to a signer, which may be slow, rate-limited and billed by the signature.

use std::{collections::VecDeque, time::Duration};

use cairn_base::{
    backoff::Backoff,
    clock::{self, Stopwatch},
};
use cairn_ledger::ids::PublicKey;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::member::{
    file::Settings,
    request::{self, SignerError},
};

pub(crate) const REQUESTS_PER_MINUTE: usize = 30;
const MINUTE: Duration = Duration::from_secs(60);

/// The number of signatures that are remembered. Governance builds the same ones again and again.
const REMEMBERED: usize = 256;

/// The most threads that a slow signer holds up.
const CALLERS_MAX: usize = 8;

/// The pauses after failed requests.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), MINUTE);

/// Domain tag of the message of [`Signer::check`]. Its signature means nothing.
const CHECK_TAG: &[u8] = b"cairn/signer-check/1";

/// A command or socket that signs with one key. It gets one request at a time.
#[derive(Debug)]
pub struct Signer {
    pub(super) settings: Settings,
    callers: Semaphore,
    /// Held during a request, unlike `state`.
    turn: Mutex<()>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    signatures: VecDeque<(Vec<u8>, [u8; 64])>,
    last_minute: Vec<Stopwatch>,
    requests: u64,
    outage: Option<Outage>,
}

#[derive(Debug)]
struct Outage {
    error: SignerError,
    since_request: Stopwatch,
    failures: u32,
}

impl Signer {
    pub(crate) fn new(settings: Settings) -> Self {
        let (turn, state) = Default::default();
        Self { settings, callers: Semaphore::new(CALLERS_MAX), turn, state }
    }

    /// The public key.
    pub fn public(&self) -> PublicKey {
        self.settings.public_key
    }

    /// The error of the last request, if it failed.
    pub fn problem(&self) -> Option<SignerError> {
        self.state.lock().outage.as_ref().map(|it| it.error.clone())
    }

    /// The number of requests that it was sent.
    pub fn requests(&self) -> u64 {
        self.state.lock().requests
    }

    /// Checks with two requests that it has the key and is deterministic: a validator finds its member's
    /// approval of a protocol by the id, which covers the signature.
    ///
    /// # Errors
    /// Why it cannot serve.
    pub fn check(&self) -> Result<(), SignerError> {
        self.check_with(&[CHECK_TAG, &clock::random::<16>()].concat())
    }

    /// The same with a message whose signature is needed anyway, and is then remembered.
    pub(crate) fn check_with(&self, message: &[u8]) -> Result<(), SignerError> {
        let _turn = self.turn.lock();
        let first = self.request(message)?;
        let second = self.request(message)?;
        if first == second { Ok(()) } else { Err(SignerError::NotDeterministic) }
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Result<[u8; 64], SignerError> {
        if let Some(signature) = self.remembered(message) {
            return Ok(signature);
        }
        let _place = self.callers.try_acquire().map_err(|_| SignerError::Busy)?;
        let _turn = self.turn.lock();
        self.remembered(message).map_or_else(|| self.request(message), Ok)
    }

    /// A payment needs a signature for each input, and no stranger can cause it, so it has no rate limit. It pauses
    /// only after a timeout, for which each waiting payment would otherwise wait in turn.
    pub(crate) fn sign_unlimited(&self, message: &[u8]) -> Result<[u8; 64], SignerError> {
        let _turn = self.turn.lock();
        if let Some(signature) = self.remembered(message) {
            return Ok(signature);
        }
        let paused = self.state.lock().paused_by();
        if let Some(error @ SignerError::Timeout(_)) = paused {
            return Err(error);
        }
        let answer = request::ask(&self.settings, message);
        self.state.lock().record(message, &answer);
        answer
    }

    fn remembered(&self, message: &[u8]) -> Option<[u8; 64]> {
        self.state.lock().signatures.iter().find(|it| it.0 == message).map(|it| it.1)
    }

    fn request(&self, message: &[u8]) -> Result<[u8; 64], SignerError> {
        self.state.lock().admit()?;
        let answer = request::ask(&self.settings, message);
        self.state.lock().record(message, &answer);
        answer
    }
}

impl State {
    /// The error of the last request, during the pause after it.
    fn paused_by(&self) -> Option<SignerError> {
        let outage = self.outage.as_ref()?;
        let is_paused = outage.since_request.elapsed() < BACKOFF.after_failures(outage.failures);
        is_paused.then(|| outage.error.clone())
    }

    fn admit(&mut self) -> Result<(), SignerError> {
        if let Some(error) = self.paused_by() {
            return Err(error);
        }
        self.last_minute.retain(|it| it.elapsed() < MINUTE);
        if self.last_minute.len() >= REQUESTS_PER_MINUTE {
            return Err(SignerError::Busy);
        }
        self.last_minute.push(Stopwatch::start());
        self.requests += 1;
        Ok(())
    }

    fn record(&mut self, message: &[u8], answer: &Result<[u8; 64], SignerError>) {
        let failures = self.outage.take().map_or(1, |it| it.failures.saturating_add(1));
        match answer {
            Ok(signature) => {
                self.signatures.push_front((message.to_vec(), *signature));
                self.signatures.truncate(REMEMBERED);
            }
            Err(error) => {
                let error = error.clone();
                let since_request = Stopwatch::start();
                self.outage = Some(Outage { error, since_request, failures });
            }
        }
    }
}
