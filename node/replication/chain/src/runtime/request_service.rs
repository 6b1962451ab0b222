//! Answers the [`Request`]s of peers. Whatever reads the store runs on a thread that may block.

use std::sync::Arc;

use bytes::Bytes;
use cairn_history::History;
use cairn_ledger::ids::Height;
use cairn_mesh::{Decline, FORMER_MEMBER, Peer, Service};
use cairn_store::Store;
use tokio::{
    sync::{Semaphore, watch},
    task::spawn_blocking,
};

use super::{ChainParts, SignConsent, process_host::ProcessHost, quorum_height};
use crate::{
    deterministic::{Chain, ChainStatus, MessageVerifier, PeerReports},
    requests::{
        ProposedBodies, Request, RequestError, SnapshotRequest, answer_snapshot, blocks, bodies,
        certified, last_block_for,
    },
};

/// The number of answers about snapshots that are computed at the same time, so that votes get a core, too.
const SNAPSHOT_ANSWERS_MAX: usize = 2;

/// The service of [`cairn_mesh::Channel::Blocks`].
pub(super) struct RequestService {
    history: Arc<History>,
    store: Arc<dyn Store>,
    bodies: ProposedBodies,
    status: watch::Receiver<ChainStatus>,
    verifier: Arc<MessageVerifier>,
    reports: Arc<PeerReports>,
    sign_consent: SignConsent,
    snapshot_permits: Arc<Semaphore>,
}

#[async_trait::async_trait]
impl Service for RequestService {
    fn notify(&self, _from: Peer, _message: Bytes) {}

    async fn answer(&self, from: Peer, request: Bytes) -> Result<Bytes, Decline> {
        let request = Request::decode(&request)?;
        let last = last_block_for(&self.history, from);
        if let Some(last) = last
            && request.reads_after(last)
        {
            return Err(RequestError::Removed(last).into());
        }
        let answer = match request {
            Request::CertifiedHeader(height) => self.answer_header(from, height).await?,
            // A former member may ask only for a header, to learn whether a recovery has abandoned its branch.
            _ if from == FORMER_MEMBER => return Err(RequestError::FormerMember.into()),
            Request::BlocksFrom(height) => self.answer_blocks(height, last).await?,
            Request::Body(block) => bodies::answer(&self.bodies, &block)?,
            Request::QuorumHeight => quorum_height::answer(&self.status.borrow())?,
            Request::Report => self.reports.own_report(&self.status.borrow()).encode().into(),
            Request::Consent(protocol) => self.answer_consent(protocol).await?,
            Request::OwnSignature => self.answer_own_signature(from).await?,
            Request::Snapshot(request) => self.answer_snapshot(request).await?,
        };
        Ok(answer)
    }
}

impl RequestService {
    pub(super) fn new(
        parts: &ChainParts,
        chain: &mut Chain<ProcessHost>,
        status: watch::Receiver<ChainStatus>,
    ) -> Self {
        Self {
            history: parts.history.clone(),
            store: parts.store.clone(),
            bodies: chain.host().bodies.clone(),
            status,
            verifier: chain.verifier().clone(),
            reports: chain.reports().clone(),
            sign_consent: parts.sign_consent.clone(),
            snapshot_permits: Arc::new(Semaphore::new(SNAPSHOT_ANSWERS_MAX)),
        }
    }

    async fn answer_header(&self, from: Peer, height: Height) -> Result<Bytes, RequestError> {
        let store = self.store.clone();
        let history = self.history.clone();
        let task = spawn_blocking(move || certified::answer(&*store, &history, from, height));
        let answer = task.await.map_err(|_| RequestError::BlocksTaskFailed)?;
        Ok(answer?)
    }

    async fn answer_blocks(
        &self,
        first: Height,
        last: Option<Height>,
    ) -> Result<Bytes, RequestError> {
        let store = self.store.clone();
        let founders = self.history.epoch().set.founders();
        let task = spawn_blocking(move || blocks::answer(&*store, first, last, founders));
        task.await.map_err(|_| RequestError::BlocksTaskFailed)?
    }

    async fn answer_consent(&self, protocol: u16) -> Result<Bytes, Decline> {
        let sign = self.sign_consent.clone();
        let task = spawn_blocking(move || sign(protocol));
        let consent = task.await.map_err(|_| RequestError::ConsentTaskFailed)??;
        Ok(serde_json::to_vec(&consent)?.into())
    }

    /// The newest message that the asking validator has signed, or no bytes.
    async fn answer_own_signature(&self, from: Peer) -> Result<Bytes, RequestError> {
        let verifier = self.verifier.clone();
        let store = self.store.clone();
        let history = self.history.clone();
        let task = spawn_blocking(move || {
            let asker = history.epoch().set.validators().get(usize::from(from));
            // The certificates of an earlier epoch may name the asker by another index, so its key is looked up.
            let index_at = |height| history.at(height).index_of(&asker?.consensus_key);
            match verifier.newest_signatures().find(from, &*store, &index_at) {
                Some(message) => Bytes::from(message.encode()),
                None => Bytes::new(),
            }
        });
        task.await.map_err(|_| RequestError::BlocksTaskFailed)
    }

    async fn answer_snapshot(&self, request: SnapshotRequest) -> Result<Bytes, RequestError> {
        // These two answers are cheap, so they do not queue behind chunks. A peer that is behind waits for offers
        // before it fetches blocks.
        let permit = match request {
            SnapshotRequest::Offer | SnapshotRequest::Stored(_) => None,
            // The semaphore is never closed, so this always gives a permit.
            _ => Arc::clone(&self.snapshot_permits).acquire_owned().await.ok(),
        };
        let store = self.store.clone();
        let history = self.history.clone();
        let task = spawn_blocking(move || {
            // The task holds the permit, because it goes on even if the request is dropped.
            let _permit = permit;
            answer_snapshot(&*store, &history, request)
        });
        let answer = task.await.map_err(|_| RequestError::SnapshotTaskFailed)?;
        Ok(answer?.into())
    }
}
