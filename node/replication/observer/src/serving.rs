//! Answers observers at a validator. No request reaches the chain's thread or the queues of the mesh.

use std::{collections::BTreeMap, num::NonZeroU32, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_base::clock::Stopwatch;
use cairn_chain::{
    deterministic::ChainStatus,
    requests::{CertifiedHeader, SnapshotRequest, answer_snapshot},
};
use cairn_ledger::{
    block::Body,
    encoding,
    execution::{Candidate, candidates},
    federation::Observer,
    ids::{Height, PublicKey},
};
use cairn_mempool::{AdmissionMode, ClientId};
use cairn_mesh::{Decline, ObserverConnection, ObserverRefusal, ObserverService, Peer, Service};
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, watch},
    time::sleep,
};

use crate::{
    LOG_TARGET, LocalLedger,
    budget::{Allowance, Budget},
    request_error::RequestError,
    wire::{BLOCKS_WAIT, REPORT_WAIT, Report, Request},
};

/// An answer ends with the block that brings it to this size.
const ANSWER_BYTES: usize = 1 << 20;

/// No further block is read for an answer after this time, because observers at the tip wait behind it.
const READ_WITHIN: Duration = Duration::from_millis(10);

/// The interval at which a connection checks whether its observer is revoked.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Observers whose transactions a validator takes. They bypass the access control of its API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllowedWriter {
    /// All that its own member has admitted.
    Own,
    /// The one that its own member has admitted under this name.
    Named(String),
    /// The one with this key, whichever member has admitted it.
    Key(PublicKey),
}

impl AllowedWriter {
    /// Whether the validator with this name takes the transactions of an observer that is enrolled so.
    pub(crate) fn covers(&self, enrolment: &Observer, validator: &str) -> bool {
        let is_own = enrolment.is_of(validator);
        match self {
            Self::Own => is_own,
            Self::Named(name) => is_own && enrolment.name == *name,
            Self::Key(key) => enrolment.key == *key,
        }
    }
}

/// What a validator allows its observers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortSettings {
    /// The observers whose transactions it takes.
    pub writers: Vec<AllowedWriter>,
    /// The rate at which it sends blocks to the observers of one member.
    pub mib_per_second: NonZeroU32,
}

/// The validator's side of all connections of observers. It outlives the epochs.
pub struct ObserverPort {
    ledger: LocalLedger,
    member_key: PublicKey,
    writers: Vec<AllowedWriter>,
    /// The encoded answer to [`Request::Addresses`].
    addresses: Mutex<Bytes>,
    budget: Arc<Budget>,
    epoch: Mutex<Option<ServedEpoch>>,
}

#[derive(Clone)]
struct ServedEpoch {
    chain: watch::Receiver<ChainStatus>,
    read_signer: Arc<dyn Service>,
}

impl ObserverPort {
    /// `peers` are the configured addresses of the other validators.
    pub fn new(
        ledger: LocalLedger,
        member_key: PublicKey,
        PortSettings { writers, mib_per_second }: PortSettings,
        peers: &BTreeMap<String, String>,
    ) -> Arc<Self> {
        let port = Arc::new(Self {
            ledger,
            member_key,
            writers,
            addresses: Mutex::default(),
            budget: Budget::new(mib_per_second),
            epoch: Mutex::default(),
        });
        port.set_addresses(peers);
        port
    }

    /// Replaces the addresses of validators that observers get.
    pub fn set_addresses(&self, peers: &BTreeMap<String, String>) {
        *self.addresses.lock() = serde_json::to_vec(peers).expect("texts are JSON").into();
    }

    /// Points the port at a new epoch. `read_signer` signs certified reads.
    pub fn attach(&self, chain: watch::Receiver<ChainStatus>, read_signer: Arc<dyn Service>) {
        *self.epoch.lock() = Some(ServedEpoch { chain, read_signer });
    }

    fn enrolment(&self, key: &PublicKey) -> Option<Observer> {
        self.ledger.query.history().tip().record().observer(key).cloned()
    }

    async fn serve(self: Arc<Self>, key: PublicKey, connection: ObserverConnection) {
        let Some(Observer { name, member, .. }) = self.enrolment(&key) else {
            return connection.refuse(ObserverRefusal::NotAdmitted).await;
        };
        let Some(allowance) = self.budget.connect(key, &member).map(Arc::new) else {
            return connection.refuse(ObserverRefusal::Full).await;
        };
        tracing::debug!(target: LOG_TARGET, peer = name, "an observer has connected");
        self.ledger.metrics.observers_connected.inc();
        let revoked = async {
            while self.enrolment(&key).is_some() {
                sleep(CHECK_EVERY).await;
            }
        };
        let answer = |request| Arc::clone(&self).answer(Arc::clone(&allowance), request);
        tokio::select! {
            _ = connection.serve(answer) => {}
            () = revoked => {
                tracing::info!(target: LOG_TARGET, peer = name, "an observer is revoked: its connection is closed");
            }
        }
        self.ledger.metrics.observers_connected.dec();
    }

    async fn answer(
        self: Arc<Self>,
        allowance: Arc<Allowance>,
        request: Bytes,
    ) -> Result<Bytes, Decline> {
        allowance.charge_request().await;
        let key = allowance.key;
        match Request::decode(&request)? {
            Request::Report(height) => {
                self.ledger.query.reaches(height, REPORT_WAIT).await;
                Ok(self.report(&key).encode())
            }
            Request::Blocks { from, max_blocks } => {
                if !self.ledger.query.reaches(from, BLOCKS_WAIT).await {
                    return Ok(Bytes::new());
                }
                let read = move || self.read_blocks(&key, from, max_blocks);
                Ok(read_large_answer(&allowance, read).await?)
            }
            Request::CertifiedHeader(height) => {
                let header = allowance.run_blocking(move || self.read_header(height)).await?;
                allowance.charge_bytes(header.len()).await;
                Ok(header)
            }
            Request::Snapshot(request) => {
                let read = move || self.read_snapshot(&key, request);
                Ok(read_large_answer(&allowance, read).await?)
            }
            Request::Addresses => Ok(self.addresses.lock().clone()),
            Request::Forward(body) => {
                if !self.takes_writes(&key) {
                    return Err(RequestError::NotWriter.into());
                }
                allowance.run_blocking(move || self.submit(&key, &body)).await?;
                Ok(Bytes::new())
            }
            Request::SignRead(request) => {
                let epoch = self.epoch.lock().clone().ok_or(RequestError::Starting)?;
                // An observer has no index, and counts like any peer that is no validator.
                epoch.read_signer.answer(Peer::MAX, request).await
            }
        }
    }

    fn report(&self, key: &PublicKey) -> Report {
        let precommitted = self.highest_precommit();
        let tip = self.ledger.query.tip();
        Report {
            height: tip.height,
            block: tip.block,
            votes: precommitted.is_some(),
            is_deciding: precommitted > Some(tip.height),
            takes_writes: self.takes_writes(key),
        }
    }

    /// `None` if this validator does not vote.
    fn highest_precommit(&self) -> Option<Height> {
        let epoch = self.epoch.lock();
        let chain = &epoch.as_ref()?.chain;
        let height = chain.borrow().highest_precommit();
        // The status of an epoch that has ended says nothing about the next.
        let has_ended = chain.has_changed().is_err();
        if has_ended { None } else { height }
    }

    fn takes_writes(&self, key: &PublicKey) -> bool {
        let tip = self.ledger.query.history().tip();
        let mut validators = tip.set().validators().iter();
        let Some(me) = validators.find(|validator| validator.member_key == self.member_key) else {
            return false;
        };
        // Several members may have admitted the same key.
        let mut enrolments =
            tip.record().observers().iter().filter(|observer| observer.key == *key);
        let is_writer = enrolments
            .any(|enrolment| self.writers.iter().any(|writer| writer.covers(enrolment, &me.name)));
        is_writer && self.ledger.mempool.admission_mode() == AdmissionMode::Open
    }

    fn read_snapshot(
        &self,
        key: &PublicKey,
        request: SnapshotRequest,
    ) -> Result<Vec<u8>, RequestError> {
        let answer = answer_snapshot(&*self.ledger.store, &self.ledger.query.history(), request);
        // Checked after the read, so that no state after a revocation is sent.
        self.enrolment(key).ok_or(RequestError::Revoked)?;
        Ok(answer?)
    }

    fn read_blocks(
        &self,
        key: &PublicKey,
        first: Height,
        max_blocks: u16,
    ) -> Result<Vec<u8>, RequestError> {
        let LocalLedger { store, query, metrics, .. } = &self.ledger;
        // The height is read before the enrolment, so that no block after a revocation is sent.
        let last = query.height();
        self.enrolment(key).ok_or(RequestError::Revoked)?;
        if first <= store.pruned_to() {
            return Err(RequestError::Pruned(first));
        }
        let mut writer = encoding::Writer::default();
        let watch = Stopwatch::start();
        for height in (first.0..=last.0).take(max_blocks.into()).map(Height) {
            // The observer checks the block.
            let Ok(Some(block)) = store.block_to_index(height) else { break };
            writer.bytes(&block.encode(query.genesis().validators().len()));
            metrics.observers_sent_blocks.inc();
            if writer.len() >= ANSWER_BYTES || watch.elapsed() >= READ_WITHIN {
                break;
            }
        }
        if writer.is_empty() { Err(RequestError::Unreadable(first)) } else { Ok(writer.finish()) }
    }

    fn read_header(&self, at_most: Height) -> Result<Bytes, RequestError> {
        let height = at_most.min(self.ledger.query.height());
        let LocalLedger { query, store, .. } = &self.ledger;
        let block = query.history().block_to_compare(&**store, height).ok().flatten();
        let block = block.ok_or(RequestError::Unreadable(height))?;
        Ok(CertifiedHeader::from_block(&block).encode().into())
    }

    /// Submits forwarded transactions without checking them against the state. The observer has done that, and only a
    /// block can answer its client.
    fn submit(&self, observer: &PublicKey, body: &Body) -> Result<(), RequestError> {
        let LocalLedger { query, mempool, .. } = &self.ledger;
        let tip = query.history().tip();
        let next = query.height().next();
        let mut admitted = Vec::with_capacity(body.len());
        for candidate in candidates(body, |bytes| mempool.find_admitted(bytes)) {
            match candidate {
                Candidate::Admitted(transaction) => admitted.push(transaction),
                Candidate::Refused { refusal, .. } => return Err(RequestError::Refused(refusal)),
            }
        }
        admitted.retain(|transaction| tip.record().admits(next, transaction).is_ok());
        query.count_steps(&admitted)?;
        Ok(mempool.submit_all(ClientId::from_credential(&observer.0), admitted, None)?)
    }
}

impl ObserverService for ObserverPort {
    fn keys(&self) -> Vec<PublicKey> {
        let tip = self.ledger.query.history().tip();
        tip.record().observers().iter().map(|observer| observer.key).collect()
    }

    fn accept(self: Arc<Self>, key: PublicKey, connection: ObserverConnection) {
        tokio::spawn(self.serve(key, connection));
    }
}

/// Reads an answer with blocks or a part of a snapshot, within the member's limits on memory, work and bandwidth.
async fn read_large_answer(
    allowance: &Allowance,
    read: impl FnOnce() -> Result<Vec<u8>, RequestError> + Send + 'static,
) -> Result<Bytes, RequestError> {
    let permit = allowance.reserve_answer().await;
    let bytes = allowance.run_blocking(read).await?;
    allowance.charge_bytes(bytes.len()).await;
    Ok(Bytes::from_owner(UnsentAnswer { bytes, _permit: permit }))
}

/// An answer that counts against its member's budget until the connection has written it.
struct UnsentAnswer {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for UnsentAnswer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
