//! The messages between validators: hints and slots from the writer, and batches to it. Each message
//! begins with the id of the chain and a byte for its type.
//!
//! A *hint* announces the writer's term and the end of the log. [`super`] lists what a lying validator gains by each
//! message.

use std::sync::Arc;

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    limits::BATCH_BYTES_MAX,
};
use cairn_mesh::{Decline, Peer, Service};
use tokio::time::Instant;

use super::{
    slot::{SLOT_BYTES_MAX, Slot, SlotError},
    state::{Hint, SharedState},
};
use crate::{
    NUMBER_MAX,
    forward::{APPEND_TIMEOUT, FORWARD},
    request_error::RequestError,
};

/// The type of a message with the end of the log. The types 4 and 7 are [`FORWARD`] and
/// [`COMPLAINT`](crate::supervision::COMPLAINT), which the log in Raft uses too.
pub(super) const HINT: u8 = 5;
/// The type of a message with a new slot.
pub(super) const SLOT: u8 = 6;

impl SharedState {
    /// Sends the end of the log to the other validators.
    pub(super) fn broadcast_hint(&self, term: u64) {
        let mut message = Writer::tagged(self.chain().as_bytes());
        message.u8(HINT).u64(term).u64(self.view.end().0);
        self.forwarder.transport.send_to_all(Bytes::from(message.finish()));
    }

    /// Sends a new slot to the other validators, so that they need not read it.
    pub(super) fn broadcast_slot(&self, first: u64, value: &[u8]) {
        let mut message = Writer::tagged(self.chain().as_bytes());
        message.u8(SLOT).u64(first).bytes(value);
        self.forwarder.transport.send_to_all(Bytes::from(message.finish()));
    }
}

/// The service for [`cairn_mesh::Channel::Order`].
pub(super) struct TikvService(pub(super) Arc<SharedState>);

#[async_trait::async_trait]
impl Service for TikvService {
    /// Handles a complaint, a hint or a slot. A hint is not trusted: it never moves the end of the view, and only makes
    /// the follower read from TiKV.
    fn notify(&self, from: Peer, message: Bytes) {
        let shared = &*self.0;
        // Guests of the mesh have greater indexes than the validators, and their messages are ignored.
        if from >= shared.forwarder.validators {
            return;
        }
        let is_complaint = shared.supervisor.receive(from, &message);
        if is_complaint {
            return;
        }
        let hint = match self.receive(from, &message) {
            Ok(hint) => hint,
            Err(error) => {
                tracing::debug!(target: "cairn_node::order::tikv", from, %error, "a hint makes no sense");
                return;
            }
        };
        let writer = shared.writer();
        // The hint is about another log if a different validator is renewing the lease of this one.
        let is_renewed = shared.has_lease_changed_within(shared.tuning.lease);
        let live_writer = if is_renewed { writer.holder } else { None };
        shared.other_writers.lock().record(from, live_writer, Instant::now());
        // Only the writer's hints count. A higher term may come from a new writer whose lease was not read here yet.
        if writer.holder == Some(from) || hint.term > writer.term {
            shared.set_hint(hint);
        }
    }

    async fn answer(&self, from: Peer, request: Bytes) -> Result<Bytes, Decline> {
        if from >= self.0.forwarder.validators {
            return Err(RequestError::NotValidator.into());
        }
        let batch = self.decode_forwarded_batch(&request)?;
        Ok(self.0.append_here(batch, APPEND_TIMEOUT).await.encode())
    }
}

impl TikvService {
    /// Handles a hint or a slot, and returns the end of the log that the message implies.
    fn receive(&self, from: Peer, message: &[u8]) -> Result<Hint, SlotError> {
        let mut reader = self.read_past_chain(message)?;
        let malformed = reader.malformed();
        match reader.u8()? {
            HINT => {
                let term = reader.u64()?;
                let end = reader.u64()?;
                reader.finish()?;
                if term > NUMBER_MAX || end > NUMBER_MAX {
                    return Err(malformed.into());
                }
                Ok(Hint { term, end, received_at: Some(Instant::now()) })
            }
            SLOT => {
                let first = reader.u64()?;
                let value = reader.bytes(SLOT_BYTES_MAX)?;
                reader.finish()?;
                let slot = Slot::decode(self.0.chain(), first, value.to_vec())?;
                Ok(self.receive_slot(from, slot))
            }
            _ => Err(malformed.into()),
        }
    }

    /// Adds a slot that was received from the writer, if it is the next slot of its term. The first
    /// slot of a term is always read from TiKV, which proves that the writer held the lease.
    ///
    /// Later slots are not compared with TiKV, so a malicious writer can send different slots to different validators.
    /// That delays blocks. It cannot fork the chain, because validators vote on the content of blocks.
    fn receive_slot(&self, from: Peer, slot: Slot) -> Hint {
        let view = &self.0.view;
        let term = slot.term;
        let end = slot.last();
        let writer = self.0.writer();
        let is_from_writer = writer.holder == Some(from) && slot.writer == from;
        if is_from_writer && !writer.is_writing && writer.term == term && view.term() == term {
            view.push(slot);
        }
        Hint { term, end, received_at: Some(Instant::now()) }
    }

    fn decode_forwarded_batch(&self, request: &Bytes) -> Result<Bytes, DecodeError> {
        let mut reader = self.read_past_chain(request)?;
        if reader.u8()? != FORWARD {
            return Err(reader.malformed());
        }
        let batch = Bytes::copy_from_slice(reader.bytes(BATCH_BYTES_MAX)?);
        reader.finish()?;
        Ok(batch)
    }

    /// Returns a reader at the type of a message, if the message belongs to this chain.
    fn read_past_chain<'a>(&self, message: &'a [u8]) -> Result<Reader<'a>, DecodeError> {
        let mut reader = Reader::new("log message", message);
        if &reader.array::<32>()? == self.0.chain().as_bytes() {
            Ok(reader)
        } else {
            Err(reader.malformed())
        }
    }
}
