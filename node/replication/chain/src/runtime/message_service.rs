//! Receives proposals, votes and statuses, and the notes of the direct path. Verifies them, and queues them for the
//! chain.
//!
//! The table shows what one lying peer gains by each kind of message. A *guest*, which follows the chain without
//! being a validator, gains nothing: the verifier drops its messages, and the direct path ignores its notes.
//!
//! | message | gain |
//! |---|---|
//! | proposal | its own rounds fail. Two different ones are evidence |
//! | vote, certificate of votes | one vote: every signature is verified. Two different ones are evidence. Votes [wait](cairn_consensus::message::WaitingVotes) to be verified together. A forged one makes that check fail, so they are verified again one by one |
//! | status | with a height that is too great, it is asked for blocks until it fails to serve them, and gets no more time than other peers that are ahead. With a false height or round, statuses are sent more often. With a false block, it causes one line in the log for each height. Its height counts only with those of more than a third of the power |
//! | note, batch | see [`cairn_consensus::direct`] |
//! | many messages | it fills its own share of the queue |

use std::sync::Arc;

use bytes::Bytes;
use cairn_consensus::{direct::Note, message::Message};
use cairn_ledger::limits::VALIDATORS_MAX;
use cairn_mesh::{Decline, Peer, Service};

use super::inbox::{Inbox, QueuedMessages};
use crate::{
    deterministic::{DirectEvent, Event, MessageVerifier},
    requests::RequestError,
};

/// The service of [`cairn_mesh::Channel::Chain`].
pub(super) struct MessageService {
    pub(super) verifier: Arc<MessageVerifier>,
    pub(super) inbox: Inbox,
    pub(super) queued: Arc<QueuedMessages>,
}

#[async_trait::async_trait]
impl Service for MessageService {
    fn notify(&self, from: Peer, bytes: Bytes) {
        if Note::is_note(&bytes) {
            self.receive_note(from, &bytes);
        } else {
            self.receive_message(from, &bytes);
        }
    }

    async fn answer(&self, _from: Peer, _request: Bytes) -> Result<Bytes, Decline> {
        Err(RequestError::OneWayChannel.into())
    }
}

impl MessageService {
    fn receive_note(&self, from: Peer, bytes: &[u8]) {
        let Ok(note) = Note::decode(bytes) else {
            self.verifier.count_dropped(from, "malformed");
            return;
        };
        if self.reserve_room(from, note.weight()) {
            self.inbox.send(Event::Direct(DirectEvent::Note(from, note)));
        }
    }

    fn receive_message(&self, from: Peer, bytes: &[u8]) {
        // A sender that has the next block already may be in a new epoch with more validators. So any index is decoded,
        // and the verifier checks the signers.
        let Ok(message) = Message::decode(bytes, VALIDATORS_MAX) else {
            self.verifier.count_dropped(from, "malformed");
            return;
        };
        // The verifier may hold a vote back, or release waiting votes of other peers with it. So each message takes the
        // room of its own sender.
        let mut messages = self.verifier.receive(from, message);
        messages.retain(|received| self.reserve_room(received.from, 1));
        if !messages.is_empty() {
            self.inbox.send(Event::Messages(messages));
        }
    }

    /// Returns whether the queue has room for a message of a peer. If not, the message counts as dropped.
    fn reserve_room(&self, from: Peer, weight: usize) -> bool {
        let has_room = self.queued.try_add(from, weight);
        if !has_room {
            self.verifier.count_dropped(from, "full");
        }
        has_room
    }
}
