//! Keeps the signer of a member key off the paths of connections, batches and votes.
//!
//! The signer certifies a delegate key, which is kept on the volume: the validator runs and restarts
//! without its signer until the delegation expires. Each renewal certifies a new key, so a copy of the
//! volume cannot connect after that. The renewal also shows that the signer works.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use cairn_base::clock::{self, Stopwatch};
use cairn_keys::member::{MemberKey, Signer, SignerError};
use cairn_ledger::{
    delegation::{Credential, Delegation},
    encoding::{Reader, Writer},
    ids::ChainId,
    signature::SigningKey,
};
use cairn_mesh::SharedCredential;
use cairn_telemetry::metrics::{Metrics, advance_to, value_of};
use tokio::{task::block_in_place, time::sleep};

use crate::LOG_TARGET;

/// In the data directory: `seed | delegation`. A missing or damaged file is made again.
const FILE: &str = "delegate.key";

const VALID_SECONDS: u64 = 30 * 24 * 3600;
const RENEW_AFTER_SECONDS: u64 = 3600;

/// The signer has its own backoff, so most attempts send no request.
const ATTEMPT_EVERY: Duration = Duration::from_millis(500);

/// How long a first start waits for a signer that starts beside it.
const SIGNER_TIMEOUT: Duration = Duration::from_secs(20);

/// Gets and renews the credential of a validator.
pub(crate) struct Delegator {
    pub(crate) member: MemberKey,
    pub(crate) chain: ChainId,
    pub(crate) data: PathBuf,
    pub(crate) metrics: Arc<Metrics>,
}

impl Delegator {
    /// Blocks only if there is a signer, and the volume has no delegation of its key.
    pub(crate) fn start(self) -> Result<SharedCredential, SignerError> {
        let signer = match &self.member {
            MemberKey::Local(key) => return Ok(SharedCredential::from_member_key(key)),
            MemberKey::External(signer) => Arc::clone(signer),
        };
        let stored = self.read_stored();
        // A stored credential does not show that the signer works, so it is renewed at once.
        let is_renewal_due = stored.is_some();
        let credential = SharedCredential::new(match stored {
            Some(stored) => stored,
            None => retry_transient(|| signer.check().and_then(|()| self.certify()))?,
        });
        tokio::spawn(self.keep_renewing(signer, credential.clone(), is_renewal_due));
        Ok(credential)
    }

    async fn keep_renewing(self, signer: Arc<Signer>, shared: SharedCredential, mut is_due: bool) {
        let mut logged = None;
        loop {
            let problem = signer.problem();
            let metrics = &self.metrics;
            let expires = shared.current().delegation.map_or(0, |delegation| delegation.expires);
            metrics.signer_failing.set(i64::from(problem.is_some()));
            metrics.delegation_expiry.set(value_of(expires));
            advance_to(&metrics.signer_requests, signer.requests());
            if problem != logged {
                log_signer_state(problem.as_ref());
            }
            // The difference is absolute, because the clock may have been set back.
            is_due |= problem.is_some() || next_expiry().abs_diff(expires) >= RENEW_AFTER_SECONDS;
            logged = problem;
            if is_due && let Ok(renewed) = block_in_place(|| self.certify()) {
                shared.renew(renewed);
                is_due = false;
            }
            sleep(ATTEMPT_EVERY).await;
        }
    }

    fn certify(&self) -> Result<Credential, SignerError> {
        let key = cairn_keys::generate();
        let delegation = self
            .member
            .sign_with(|member| Delegation::new(self.chain, key.public(), next_expiry(), member))?;
        let mut content = Writer::default();
        delegation.write(content.raw(&key.seed()));
        let stored = cairn_store::replace_secret(&self.data.join(FILE), &content.finish());
        if let Err(why) = stored {
            tracing::warn!(target: LOG_TARGET, %why, "the delegate key cannot be stored");
        }
        Ok(Credential { key, delegation: Some(delegation) })
    }

    /// The credential may have expired. The validator then serves reads until its signer is back.
    fn read_stored(&self) -> Option<Credential> {
        let content = fs::read(self.data.join(FILE)).ok()?;
        let mut reader = Reader::new(FILE, &content);
        let key = SigningKey::from_seed(reader.array().ok()?);
        let delegation = Delegation::read(&mut reader).ok()?;
        let is_valid = delegation.member_key == self.member.public()
            && delegation.delegate == key.public()
            && delegation.holds(self.chain);
        is_valid.then_some(Credential { key, delegation: Some(delegation) })
    }
}

/// Checks a signer before its public key is shown, which a genesis would name for ever.
pub(crate) fn check_signer(member: &MemberKey) -> Result<(), SignerError> {
    member.signer().map_or(Ok(()), |signer| retry_transient(|| signer.check()))
}

fn retry_transient<T>(ask: impl Fn() -> Result<T, SignerError>) -> Result<T, SignerError> {
    let started = Stopwatch::start();
    let mut has_warned = false;
    loop {
        match ask() {
            Err(error) if error.is_transient() && started.elapsed() < SIGNER_TIMEOUT => {
                if !has_warned {
                    has_warned = true;
                    log_signer_state(Some(&error));
                }
                std::thread::sleep(ATTEMPT_EVERY);
            }
            answer => return answer,
        }
    }
}

/// Peers may have either time after a jump of the clock, and refuse a delegation that has expired by theirs.
fn next_expiry() -> u64 {
    clock::unix_ms().max(clock::steady_ms()) / 1000 + VALID_SECONDS
}

fn log_signer_state(problem: Option<&SignerError>) {
    match problem.map(SignerError::detailed) {
        Some(why) => tracing::warn!(target: LOG_TARGET, why, "the signer of the member key fails"),
        None => tracing::info!(target: LOG_TARGET, "the signer of the member key works again"),
    }
}
