//! Collects the confirmations and signatures of one read. Each step asks all validators at once, and ends
//! when enough have answered.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_api::certified::{Certify, Uncertified};
use cairn_base::{
    backoff::Backoff,
    clock::{Stopwatch, steady_ms},
};
use cairn_ledger::{
    encoding::Reader, ids::Height, receipt::SetChange, validator_set::ValidatorSet,
};
use cairn_mesh::{AskError, Decline, Peer};
use cairn_query::At;
use cairn_verifier::read::{Question, SignedBy};
use futures_util::{StreamExt, stream::FuturesUnordered};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{
    BLOCK_WITHIN, Certifier,
    messages::{Confirmations, ConfirmedRead, ReadRequest, SignedConfirmation, exceed, has_signed},
    signer::ReadSignError,
};
use crate::LOG_TARGET;

const CONFIRMATION_WITHIN: Duration = Duration::from_secs(2);

/// A validator may have to wait for the block, and then for an index.
const SIGNATURE_WITHIN: Duration = Duration::from_secs(8);

/// No attempt begins after this time. It covers the new connections after an election.
const ATTEMPTS_WITHIN: Duration = Duration::from_secs(4);

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(25), ATTEMPTS_WITHIN);

/// A confirmation that is dated back further counts only if no quorum answers without it.
const BACKDATED_MS: u64 = 1000;

/// A confirmation that is dated back further never counts. Verifiers would reject the read, while the next
/// attempt may find a quorum without it.
const BACKDATED_MS_MAX: u64 = 30_000;

/// Why a validator's confirmation or signature is missing from an attempt.
#[derive(Debug, thiserror::Error)]
enum CollectError {
    /// The validator is this process.
    #[error(transparent)]
    Own(#[from] ReadSignError),
    #[error("it is not connected")]
    Disconnected,
    #[error("it did not answer in time")]
    Silent,
    #[error("{:.200}", .0.to_string().replace(char::is_control, " "))]
    Declined(Decline),
    #[error("its confirmation is invalid")]
    InvalidConfirmation,
    #[error("its clock is {seconds} s behind the one here")]
    ClockBehind { seconds: u64 },
    #[error("it names block {0}, which has not arrived")]
    UnknownBlock(Height),
    #[error("it has signed another result")]
    OtherResult,
}

#[async_trait::async_trait]
impl Certify for Certifier {
    async fn certify(
        &self,
        question: &Question,
        checkpoint: Height,
    ) -> Result<At<String>, Uncertified> {
        let certified = self.attempts(question, checkpoint).await;
        let outcome = match &certified {
            Ok(_) => "certified",
            Err(Uncertified::Unavailable(_)) => "unavailable",
            Err(Uncertified::Failed(_)) => return certified,
        };
        self.metrics.certified_reads.with_label_values(&[outcome]).inc();
        certified
    }
}

impl Certifier {
    async fn attempts(
        &self,
        question: &Question,
        checkpoint: Height,
    ) -> Result<At<String>, Uncertified> {
        let since = Stopwatch::start();
        let mut backoff = BACKOFF;
        let Ok(_place) = timeout(ATTEMPTS_WITHIN, self.collections.acquire()).await else {
            return Err(Uncertified::Unavailable("too many certified reads wait here".to_owned()));
        };
        loop {
            let set = Arc::clone(&self.query.history().epoch().set);
            let me =
                self.signer.voter.read().as_ref().and_then(|it| set.index_of(&it.key.public()));
            let pause = backoff.next_pause();
            match (Attempt { certifier: self, set, me }).run(question, checkpoint).await {
                Err(Uncertified::Unavailable(_)) if since.elapsed() + pause < ATTEMPTS_WITHIN => {}
                ended => return ended,
            }
            sleep(pause).await;
        }
    }
}

/// One attempt, with the validators of one epoch.
struct Attempt<'a> {
    certifier: &'a Certifier,
    set: Arc<ValidatorSet>,
    me: Option<Peer>,
}

impl Attempt<'_> {
    async fn run(
        &self,
        question: &Question,
        checkpoint: Height,
    ) -> Result<At<String>, Uncertified> {
        let confirmations = self.confirmations().await?;
        let latest = self.certifier.query.height();
        let blocks = self.blocks(checkpoint, latest).await?;
        let read = ConfirmedRead { latest, question: question.clone(), confirmations };
        let claim = self.certifier.signer.claim(&read).await?;
        let signatures = self.signatures(&read, &claim.sign_bytes()).await?;
        let confirmations = read.confirmations.iter();
        let confirmations: Vec<_> =
            confirmations.map(|(by, it)| self.signed_by(*by, it.statement, it.signature)).collect();
        let file = claim.to_file(&signatures, &confirmations, &blocks);
        Ok(At { height: Height(claim.height), found: format!("{file:#}\n") })
    }

    /// The confirmations of a quorum, whose blocks are stored here.
    async fn confirmations(&self) -> Result<Confirmations, Uncertified> {
        let recent_ms = steady_ms().saturating_sub(BACKDATED_MS);
        let mut answers: FuturesUnordered<_> =
            self.validators().map(|it| async move { (it, self.confirmation(it).await) }).collect();
        let mut chosen = Confirmations::new();
        let mut backdated = Vec::new();
        let mut failures = Vec::new();
        while !exceed(&self.set, &chosen, 2) {
            match answers.next().await {
                Some((by, Ok(it))) if it.statement.time_ms < recent_ms => backdated.push((by, it)),
                Some((by, Ok(it))) => chosen.extend([(by, it)]),
                Some((by, Err(why))) => failures.push((by, why)),
                None if backdated.is_empty() => {
                    return Err(self.too_few("no quorum confirms the latest block", failures));
                }
                None => {
                    backdated.sort_by_key(|(_, it)| it.statement.time_ms);
                    chosen.extend(backdated.pop());
                }
            }
        }
        Ok(chosen)
    }

    async fn confirmation(&self, validator: Peer) -> Result<SignedConfirmation, CollectError> {
        let confirmation = if self.me == Some(validator) {
            self.certifier.signer.confirm()?
        } else {
            let bytes =
                self.ask(validator, ReadRequest::Confirm.encode(), CONFIRMATION_WITHIN).await?;
            let read = SignedConfirmation::read(&mut Reader::new("confirmation", &bytes)).ok();
            read.filter(|it| it.is_by(&self.set, validator))
                .ok_or(CollectError::InvalidConfirmation)?
        };
        let age_ms = steady_ms().saturating_sub(confirmation.statement.time_ms);
        if age_ms > BACKDATED_MS_MAX {
            return Err(CollectError::ClockBehind { seconds: age_ms / 1000 });
        }
        let height = Height(confirmation.statement.height);
        if self.certifier.query.reaches(height, BLOCK_WITHIN).await {
            Ok(confirmation)
        } else {
            Err(CollectError::UnknownBlock(height))
        }
    }

    /// The proof that the validators of this attempt are those after the latest block.
    async fn blocks(&self, checkpoint: Height, latest: Height) -> Result<Value, Uncertified> {
        if latest == Height(0) {
            return Ok(json!([]));
        }
        let history = self.certifier.query.history();
        let tip = history.tip();
        let block = self.certifier.signer.stored(move |query| query.whole_block(latest)).await?;
        let named = block.header.federation.as_ref().map(|connection| connection.next);
        if named != Some(tip.record().hash()) || *tip.set() != self.set {
            return Err(Uncertified::Unavailable("the federation is changing".to_owned()));
        }
        let last = SetChange::of(&block, history.at(latest), tip.record());
        Ok(last.proof(history.changes_between(checkpoint, latest)))
    }

    /// The signatures of more than a third of the power.
    async fn signatures(
        &self,
        read: &ConfirmedRead,
        claim: &[u8],
    ) -> Result<Vec<SignedBy<()>>, Uncertified> {
        let request = &ReadRequest::Sign(read.clone()).encode();
        let ask = |it| async move { (it, self.signature(it, request.clone(), claim).await) };
        let mut answers: FuturesUnordered<_> = self.validators().map(ask).collect();
        let mut signed = BTreeMap::new();
        let mut failures = Vec::new();
        while !exceed(&self.set, &signed, 1) {
            match answers.next().await {
                Some((by, Ok(signature))) => signed.extend([(by, signature)]),
                Some((by, Err(why))) => failures.push((by, why)),
                None => return Err(self.too_few("too few validators sign the result", failures)),
            }
        }
        Ok(signed.into_iter().map(|(by, signature)| self.signed_by(by, (), signature)).collect())
    }

    async fn signature(
        &self,
        validator: Peer,
        request: Bytes,
        claim: &[u8],
    ) -> Result<[u8; 64], CollectError> {
        if self.me == Some(validator) {
            return Ok(self.certifier.signer.voting()?.0.key.sign(claim));
        }
        let signature = self.ask(validator, request, SIGNATURE_WITHIN).await?[..].try_into().ok();
        signature.filter(|it| has_signed(&self.set, validator, claim, *it)).ok_or_else(|| {
            let disagreements = &self.certifier.metrics.read_disagreements;
            disagreements.inc();
            // A liar must not fill the log.
            if disagreements.get().is_power_of_two() {
                tracing::warn!(target: LOG_TARGET, validator = self.name(validator), "a validator has signed another result of a read");
            }
            CollectError::OtherResult
        })
    }

    async fn ask(
        &self,
        validator: Peer,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, CollectError> {
        let connections =
            self.certifier.connections.read().clone().ok_or(CollectError::Disconnected)?;
        connections.ask(validator, request, within).await.map_err(|error| match error {
            AskError::Disconnected(_) => CollectError::Disconnected,
            AskError::Silent(_) => CollectError::Silent,
            AskError::Declined { reason, .. } => CollectError::Declined(reason),
        })
    }

    fn too_few(&self, what: &str, mut failures: Vec<(Peer, CollectError)>) -> Uncertified {
        failures.sort_by_key(|(validator, _)| *validator);
        let named: Vec<_> =
            failures.iter().map(|(by, why)| format!("{}: {why}", self.name(*by))).collect();
        Uncertified::Unavailable(format!("{what} ({})", named.join("; ")))
    }

    fn validators(&self) -> impl Iterator<Item = Peer> {
        (0..).take(self.set.validators().len())
    }

    fn name(&self, validator: Peer) -> &str {
        &self.set.validators()[usize::from(validator)].name
    }

    fn signed_by<T>(&self, validator: Peer, statement: T, signature: [u8; 64]) -> SignedBy<T> {
        SignedBy { validator: self.name(validator).to_owned(), statement, signature }
    }
}
