//! The queue of the chain's thread. Sending never blocks, so each source limits its own events.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, Sender, channel},
    },
};

use cairn_mesh::Peer;
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;

use super::ChainEnd;
use crate::deterministic::Event;

/// The maximum number of queued messages from one peer. Dropped messages are sent again after the
/// exchange of statuses.
const QUEUED_MESSAGES_MAX: usize = 1024;

/// An entry of the queue.
pub(super) enum Delivery {
    /// An event for the chain. The permit limits its source until the thread has handled the event.
    Event(Event, Option<OwnedSemaphorePermit>),
    /// The thread must end, for this reason.
    End(ChainEnd),
}

/// The sending side of the queue.
#[derive(Clone)]
pub(super) struct Inbox {
    sender: Sender<Delivery>,
    is_closed: Arc<AtomicBool>,
}

impl Inbox {
    pub(super) fn new() -> (Self, Receiver<Delivery>) {
        let (sender, receiver) = channel();
        (Self { sender, is_closed: Arc::default() }, receiver)
    }

    pub(super) fn send(&self, event: Event) {
        self.deliver(Delivery::Event(event, None));
    }

    pub(super) fn send_with_permit(&self, event: Event, permit: OwnedSemaphorePermit) {
        self.deliver(Delivery::Event(event, Some(permit)));
    }

    /// Ends the chain after the events that are queued.
    pub(super) fn end_chain(&self, reason: ChainEnd) {
        self.deliver(Delivery::End(reason));
    }

    /// Whether the chain's thread has ended.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// The flag behind [`Inbox::is_closed`]. The chain's thread sets it.
    pub(super) fn closed_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_closed)
    }

    fn deliver(&self, delivery: Delivery) {
        // After the end of the thread, there is no receiver.
        let _ = self.sender.send(delivery);
    }
}

/// The number of messages of each peer in the queue. A large [note](cairn_consensus::direct::Note) of the direct path
/// weighs as much as several messages.
#[derive(Default)]
pub(super) struct QueuedMessages(Mutex<BTreeMap<Peer, usize>>);

impl QueuedMessages {
    /// Counts a message. Returns false, and counts nothing, if the peer has reached its limit.
    pub(super) fn try_add(&self, peer: Peer, weight: usize) -> bool {
        let mut counts = self.0.lock();
        let count = counts.entry(peer).or_default();
        if *count >= QUEUED_MESSAGES_MAX {
            return false;
        }
        *count += weight;
        true
    }

    pub(super) fn remove(&self, peer: Peer, weight: usize) {
        if let Some(count) = self.0.lock().get_mut(&peer) {
            *count -= weight;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_floods_takes_no_place_from_the_others() {
        let queued = QueuedMessages::default();
        assert_eq!((0..10_000).filter(|_| queued.try_add(3, 1)).count(), QUEUED_MESSAGES_MAX);
        assert!(queued.try_add(1, 1));
        queued.remove(3, 1);
        assert!(queued.try_add(3, 1) && !queued.try_add(3, 1));
    }
}
