//! Receives the batches of peers.
//!
//! Each batch comes as a request, and the empty answer acknowledges it to the sender's `flow_control`. Only the
//! signature of the batch is verified here; its transactions are checked later. The *load* of a batch is the room that
//! it takes in a block: see [`cairn_consensus::direct::Limits`].

use std::sync::Arc;

use bytes::Bytes;
use cairn_consensus::direct::SignedBatch;
use cairn_ledger::validator_set::ValidatorSet;
use cairn_mesh::{
    Decline, Peer, Service,
    packing::{self, Payload},
};
use tokio::sync::Semaphore;

use crate::{
    deterministic::{DirectEvent, Event},
    requests::RequestError,
    runtime::inbox::Inbox,
};

/// The load of one peer's batches that may wait for the chain's thread. Further ones are acknowledged
/// later, which slows their sender.
const WAITING_LOAD_MAX: usize = 8 << 20;

/// The service of [`cairn_mesh::Channel::Batches`].
pub(super) struct BatchReceiver {
    set: Arc<ValidatorSet>,
    inbox: Inbox,
    /// For each validator, one permit for each unit of load that may still be queued.
    room: Vec<Arc<Semaphore>>,
}

impl BatchReceiver {
    pub(super) fn new(set: Arc<ValidatorSet>, inbox: Inbox) -> Self {
        let room = set.validators().iter().map(|_| Arc::new(Semaphore::new(WAITING_LOAD_MAX)));
        Self { room: room.collect(), set, inbox }
    }
}

#[async_trait::async_trait]
impl Service for BatchReceiver {
    fn notify(&self, _from: Peer, _message: Bytes) {}

    async fn answer(&self, from: Peer, request: Bytes) -> Result<Bytes, Decline> {
        self.answer_payload(from, request.into()).await
    }

    async fn answer_payload(&self, from: Peer, request: Payload) -> Result<Bytes, Decline> {
        let room = self.room.get(usize::from(from)).ok_or(RequestError::BatchOfGuest)?;
        let batch = SignedBatch::verify(request.plain, &self.set)?;
        // The batch keeps its packed form, which the journal and the sending to other peers use again.
        let packed = request.packed.or_else(|| packing::pack(batch.bytes()));
        let batch = batch.with_packed(packed);
        let load = u32::try_from(batch.load()).expect("a batch is far below 4 GiB");
        let permit = Arc::clone(room).acquire_many_owned(load).await;
        let permit = permit.expect("the semaphore is never closed");
        self.inbox
            .send_with_permit(Event::Direct(DirectEvent::Batch(from, Arc::new(batch))), permit);
        Ok(Bytes::new())
    }
}
