//! Answers observers at a validator. No request reaches the chain's thread or the queues of the mesh.

use std::{collections::BTreeMap, num::NonZeroU32, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_base::clock::Stopwatch;
use cairn_chain::shell::{CertifiedHeader, ChainStatus, answer_snapshot};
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

/// The interval at which the admission of a connection is checked.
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
    pub(crate) fn covers(&self, admission: &Observer, validator: &str) -> bool {
        let is_own = admission.is_of(validator);
        match self {
            Self::Own => is_own,
            Self::Named(name) => is_own && admission.name == *name,
            Self::Key(key) => admission.key == *key,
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
        let addresses = Mutex::default();
        let budget = Budget::new(mib_per_second);
        let epoch = Mutex::default();
        let port = Arc::new(Self { ledger, member_key, writers, addresses, budget, epoch });
        port.set_addresses(peers);
        port
    }

    /// Replaces the addresses of validators that observers are told.
    pub fn set_addresses(&self, peers: &BTreeMap<String, String>) {
        *self.addresses.lock() = serde_json::to_vec(peers).expect("texts are JSON").into();
    }

    /// Points the port at a new epoch. `read_signer` signs certified reads.
    pub fn attach(&self, chain: watch::Receiver<ChainStatus>, read_signer: Arc<dyn Service>) {
        *self.epoch.lock() = Some(ServedEpoch { chain, read_signer });
    }

    fn admission(&self, key: &PublicKey) -> Option<Observer> {
        self.ledger.query.history().tip().record().observer(key).cloned()
    }

    async fn serve(self: Arc<Self>, key: PublicKey, connection: ObserverConnection) {
        let Some(Observer { name, member, .. }) = self.admission(&key) else {
            return connection.refuse(ObserverRefusal::NotAdmitted).await;
        };
        let Some(allowance) = self.budget.connect(key, &member).map(Arc::new) else {
            return connection.refuse(ObserverRefusal::Full).await;
        };
        tracing::debug!(target: LOG_TARGET, peer = name, "an observer has connected");
        self.ledger.metrics.observers_connected.inc();
        let revoked = async {
            while self.admission(&key).is_some() {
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
        from: Arc<Allowance>,
        request: Bytes,
    ) -> Result<Bytes, Decline> {
        from.request().await;
        let key = from.key;
        match Request::decode(&request)? {
            Request::Report(height) => {
                self.ledger.query.reaches(height, REPORT_WAIT).await;
                Ok(self.report(&key).encode())
            }
            Request::Blocks { from: first, most } => {
                if !self.ledger.query.reaches(first, BLOCKS_WAIT).await {
                    return Ok(Bytes::new());
                }
                let place = from.answers().acquire_owned().await.expect("it is never closed");
                let bytes = from.work(move || self.blocks(&key, first, most)).await?;
                from.send(bytes.len()).await;
                Ok(Bytes::from_owner(UnsentAnswer { bytes, _place: place }))
            }
            Request::CertifiedHeader(height) => {
                let bytes = from.work(move || self.header(height)).await?;
                from.send(bytes.len()).await;
                Ok(bytes)
            }
            Request::Snapshot(request) => {
                let place = from.answers().acquire_owned().await.expect("it is never closed");
                let read = move || {
                    let answer =
                        answer_snapshot(&*self.ledger.store, &self.ledger.query.history(), request);
                    self.admission(&key).ok_or(RequestError::Revoked)?;
                    answer.map_err(RequestError::Store)
                };
                let bytes = from.work(read).await?;
                from.send(bytes.len()).await;
                Ok(Bytes::from_owner(UnsentAnswer { bytes, _place: place }))
            }
            Request::Addresses => Ok(self.addresses.lock().clone()),
            Request::Forward(body) if self.takes_writes(&key) => {
                from.work(move || self.submit(&key, &body)).await?;
                Ok(Bytes::new())
            }
            Request::Forward(_) => Err(RequestError::NotWriter.into()),
            Request::SignRead(request) => {
                let epoch = self.epoch.lock().clone().ok_or(RequestError::Starting)?;
                epoch.read_signer.answer(Peer::MAX, request).await
            }
        }
    }

    fn report(&self, key: &PublicKey) -> Report {
        let heard = self.epoch.lock().as_ref().and_then(|it| {
            let height = it.chain.borrow().highest_precommit();
            // The status of an epoch that has ended says nothing about the next.
            height.filter(|_| it.chain.has_changed().is_ok())
        });
        let tip = self.ledger.query.tip();
        Report {
            height: tip.height,
            block: tip.block,
            votes: heard.is_some(),
            is_deciding: heard > Some(tip.height),
            takes_writes: self.takes_writes(key),
        }
    }

    fn takes_writes(&self, key: &PublicKey) -> bool {
        let tip = self.ledger.query.history().tip();
        let me = tip.set().validators().iter().find(|it| it.member_key == self.member_key);
        let Some(me) = me else { return false };
        let mut admissions = tip.record().observers().iter().filter(|it| it.key == *key);
        admissions.any(|it| self.writers.iter().any(|writer| writer.covers(it, &me.name)))
            && self.ledger.mempool.admission_mode() == AdmissionMode::Open
    }

    fn blocks(&self, key: &PublicKey, first: Height, most: u16) -> Result<Vec<u8>, RequestError> {
        let LocalLedger { store, query, metrics, .. } = &self.ledger;
        // In this order, so that no block after a revocation is sent.
        let last = query.height();
        self.admission(key).ok_or(RequestError::Revoked)?;
        if first <= store.pruned_to() {
            return Err(RequestError::Pruned(first));
        }
        let mut writer = encoding::Writer::default();
        let watch = Stopwatch::start();
        for height in (first.0..=last.0).take(most.into()).map(Height) {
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

    fn header(&self, at_most: Height) -> Result<Bytes, RequestError> {
        let height = at_most.min(self.ledger.query.height());
        let LocalLedger { query, store, .. } = &self.ledger;
        let block = query.history().block_to_compare(&**store, height).ok().flatten();
        Ok(CertifiedHeader::of(&*block.ok_or(RequestError::Unreadable(height))?).encode().into())
    }

    /// The state rejects nothing here: the observer has checked it, and only a block can answer its client.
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
        self.ledger.query.history().tip().record().observers().iter().map(|it| it.key).collect()
    }

    fn accept(self: Arc<Self>, key: PublicKey, connection: ObserverConnection) {
        tokio::spawn(self.serve(key, connection));
    }
}

/// Keeps its place in the budget until the connection has written it.
struct UnsentAnswer {
    bytes: Vec<u8>,
    _place: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for UnsentAnswer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
