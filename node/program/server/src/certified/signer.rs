//! Confirms this validator's height, and signs the results that it has computed.

use std::{sync::Arc, time::Duration};

use axum::http::StatusCode;
use bytes::Bytes;
use cairn_api::certified::{ReadResults, Uncertified};
use cairn_base::clock::steady_ms;
use cairn_chain::{deterministic::ChainStatus, requests::last_block_for};
use cairn_erasure::Eraser;
use cairn_ledger::{ids::Height, limits::VALIDATORS_MAX, planted, signature::SigningKey};
use cairn_mesh::{Decline, Peer, Service};
use cairn_query::{At, Query, StoreError};
use cairn_telemetry::metrics::Metrics;
use cairn_verifier::{
    BlockReference,
    read::{Confirmation, ReadClaim},
};
use parking_lot::RwLock;
use tokio::{
    sync::{Semaphore, watch},
    task::spawn_blocking,
};

use super::{
    BLOCK_WITHIN,
    messages::{ConfirmedRead, ReadRequest, SignedConfirmation, exceed},
};

/// The requests of one share that are open at a time. It is half of what a connection of the mesh allows,
/// so that batches and blocks keep their room.
const OPEN_MAX: usize = 64;

/// The results of one share that are computed at a time.
const COMPUTING_MAX: usize = 4;

/// How long a read waits for the eraser to check the marks in its blocks.
const MARKS_WITHIN: Duration = Duration::from_secs(2);

/// Why this validator gives no signature. A peer that has asked for one gets the message.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadSignError {
    #[error("it does not vote")]
    NotVoting,
    #[error("it lacks its consensus key")]
    NoConsensusKey,
    #[error("it signs nothing for a removed validator")]
    AskerRemoved,
    #[error("it has too many open requests")]
    Overloaded,
    #[error("it lacks block {0}")]
    NoBlock(Height),
    #[error("no quorum has confirmed block {0}")]
    Unconfirmed(Height),
    #[error(
        "it prunes, and this read needs validators with all blocks and more than a third of the power; \
        `cairn asset list --certified` needs none"
    )]
    Pruned,
    /// The read has no result here, for a reason that the API words.
    #[error("{0}")]
    NoResult(String),
    /// The erasure is not complete here, for a reason that the eraser words.
    #[error("{0}")]
    NotErased(String),
}

pub(super) struct ReadSigner {
    query: Arc<Query>,
    metrics: Arc<Metrics>,
    pub(super) eraser: Arc<Eraser>,
    pub(super) results: RwLock<Option<Arc<ReadResults>>>,
    pub(super) voter: RwLock<Option<Arc<Voter>>>,
    /// Each validator has the one at its index, and all other peers have the next one together.
    shares: Vec<PeerShare>,
}

/// The consensus key of an epoch, and the chain that votes with it.
pub(super) struct Voter {
    pub(super) key: SigningKey,
    pub(super) status: watch::Receiver<ChainStatus>,
}

pub(super) struct PeerShare {
    open: Semaphore,
    computing: Semaphore,
    /// Held while a page of what expires is read.
    pub(super) listing: Semaphore,
}

impl ReadSigner {
    pub(super) fn new(query: Arc<Query>, metrics: Arc<Metrics>, eraser: Arc<Eraser>) -> Self {
        let share = |_| PeerShare {
            open: Semaphore::new(OPEN_MAX),
            computing: Semaphore::new(COMPUTING_MAX),
            listing: Semaphore::new(1),
        };
        let shares = (0..=VALIDATORS_MAX).map(share).collect();
        Self {
            query,
            metrics,
            eraser,
            results: RwLock::default(),
            voter: RwLock::default(),
            shares,
        }
    }

    /// The voter, and the highest block that it may have precommitted. A key that does not vote now may
    /// have signed more than this process knows.
    pub(super) fn voting(&self) -> Result<(Arc<Voter>, Height), ReadSignError> {
        let voting = self.voter.read().clone().and_then(|voter| {
            let height = voter.status.borrow().highest_precommit()?;
            // The status of an epoch that has ended says nothing about the next.
            voter.status.has_changed().is_ok().then_some((voter, height))
        });
        voting.ok_or(ReadSignError::NotVoting)
    }

    pub(super) fn confirm(&self) -> Result<SignedConfirmation, ReadSignError> {
        // The clock is read first, so that a pause of this task cannot make the statement false.
        let time_ms = steady_ms();
        let (voter, height) = self.voting()?;
        let statement = Confirmation { height: height.max(self.query.height()).0, time_ms };
        let signature = voter.key.sign(&statement.sign_bytes(&self.query.genesis().chain().0));
        Ok(SignedConfirmation { statement, signature })
    }

    /// The claim that follows from the blocks here, which include the latest one of the read. There is none while
    /// a peer may have hidden data in them behind a false mark of erasure.
    pub(super) async fn claim(&self, read: &ConfirmedRead) -> Result<ReadClaim, Uncertified> {
        let latest = read.latest;
        let chain_id = self.query.genesis().chain().0;
        let block_id = match latest {
            Height(0) => chain_id,
            _ => self.stored(move |query| query.header(latest)).await?.id().0,
        };
        let results = self.results.read().clone();
        let results =
            results.ok_or_else(|| Uncertified::Unavailable("it does not serve".to_owned()))?;
        // No mark changes the state or the validators, so a node that still fetches old blocks signs such a read.
        let has_data = read.question.parameter("source") != Some("state")
            && read.question.path() != "/api/v2/validators";
        let proven_marks = move || async move {
            if has_data && !planted!(SignerBelievesMarks) {
                self.eraser.proven_marks(latest, MARKS_WITHIN).await.map(Some)
            } else {
                Ok(None)
            }
        };
        let before = proven_marks().await.map_err(Uncertified::Unavailable)?;
        let At { height, found } =
            results.compute(&read.question, latest).await.map_err(Uncertified::Failed)?;
        if proven_marks().await.map_err(Uncertified::Unavailable)? != before {
            return Err(Uncertified::Unavailable(
                "a block was replaced during the read".to_owned(),
            ));
        }
        Ok(ReadClaim {
            chain_id,
            latest: BlockReference { height: latest.0, block_id },
            time_ms: read.time_ms(),
            question: read.question.clone(),
            height: height.0,
            result: found,
        })
    }

    /// Reads a part of the latest block, on a thread that may block.
    pub(super) async fn stored<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Query) -> Result<Option<T>, StoreError> + Send + 'static,
    ) -> Result<T, Uncertified> {
        let query = Arc::clone(&self.query);
        let found = spawn_blocking(move || read(&query).ok()?).await.ok().flatten();
        found.ok_or_else(|| Uncertified::Unavailable("the latest block cannot be read".to_owned()))
    }

    pub(super) fn share_of(&self, peer: Peer) -> &PeerShare {
        let validators = self.query.history().epoch().set.validators().len();
        &self.shares[usize::from(peer).min(validators)]
    }

    async fn sign(&self, from: Peer, read: &ConfirmedRead) -> Result<[u8; 64], ReadSignError> {
        let share = self.share_of(from);
        let _open = share.open.try_acquire().map_err(|_| ReadSignError::Overloaded)?;
        if !self.query.reaches(read.latest, BLOCK_WITHIN).await {
            return Err(ReadSignError::NoBlock(read.latest));
        }
        let _computing = share.computing.acquire().await.expect("it is never closed");
        let (voter, _) = self.voting()?;
        let set = self.query.validators_at(read.latest.next());
        let is_valid = |(validator, it): (&Peer, &SignedConfirmation)| {
            it.statement.height <= read.latest.0 && it.is_by(&set, *validator)
        };
        if !exceed(&set, &read.confirmations, 2) || !read.confirmations.iter().all(is_valid) {
            return Err(ReadSignError::Unconfirmed(read.latest));
        }
        match self.claim(read).await {
            Ok(claim) => Ok(voter.key.sign(&claim.sign_bytes())),
            Err(Uncertified::Unavailable(why)) => Err(ReadSignError::NoResult(why)),
            // The route's own text would advise an observer, which cannot sign.
            Err(Uncertified::Failed(response)) if response.status() == StatusCode::GONE => {
                Err(ReadSignError::Pruned)
            }
            Err(Uncertified::Failed(response)) => {
                let body = axum::body::to_bytes(response.into_body(), usize::MAX).await;
                let problem: serde_json::Value =
                    serde_json::from_slice(&body.unwrap_or_default()).unwrap_or_default();
                let detail = problem["detail"].as_str().unwrap_or("its route has failed");
                Err(ReadSignError::NoResult(detail.to_owned()))
            }
        }
    }
}

#[async_trait::async_trait]
impl Service for ReadSigner {
    fn notify(&self, _from: Peer, _message: Bytes) {}

    async fn answer(&self, from: Peer, request: Bytes) -> Result<Bytes, Decline> {
        // A signature would confirm a guess at the later state.
        if last_block_for(&self.query.history(), from).is_some() {
            return Err(ReadSignError::AskerRemoved.into());
        }
        match ReadRequest::decode(&request)? {
            ReadRequest::Confirm => Ok(self.confirm()?.encode().into()),
            ReadRequest::Erasure(request) => Ok(self.confirm_erasure(request).await?),
            ReadRequest::Expiring { after, to } => Ok(self.list_expiring(from, after, to).await),
            ReadRequest::Sign(read) => {
                let signature = self.sign(from, &read).await;
                let outcome = if signature.is_ok() { "signed" } else { "declined" };
                self.metrics.read_signatures.with_label_values(&[outcome]).inc();
                Ok(signature?.to_vec().into())
            }
        }
    }
}
