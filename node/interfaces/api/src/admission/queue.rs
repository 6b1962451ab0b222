//! The requests that wait for their check, and the places of lists. Clients take turns at both.

use std::collections::HashMap;

use cairn_mempool::{ClientId, FairQueue, Turn, has_room};
use parking_lot::Mutex;
use tokio::sync::mpsc::Receiver;

use super::AdmissionRequest;

/// Maximum number of requests that are put in order. As many can wait in the channel.
pub(super) const QUEUE_MAX: usize = 8192;

/// The limit of concurrent requests with more than one transaction.
const LISTS_MAX: usize = 64;

/// The requests of a channel, in the turns of their clients.
pub(super) struct RequestQueue {
    channel: Receiver<AdmissionRequest>,
    ordered: FairQueue<AdmissionRequest>,
}

impl RequestQueue {
    pub(super) fn new(channel: Receiver<AdmissionRequest>) -> Self {
        Self { channel, ordered: FairQueue::default() }
    }

    /// Waits for a request; `None` when all senders are dropped. Nothing is lost if the call is cancelled.
    pub(super) async fn next(&mut self) -> Option<AdmissionRequest> {
        match self.try_next() {
            None => self.channel.recv().await,
            request => request,
        }
    }

    /// The next request, if one waits.
    pub(super) fn try_next(&mut self) -> Option<AdmissionRequest> {
        while self.ordered.len() < QUEUE_MAX
            && let Ok(request) = self.channel.try_recv()
        {
            let cost = request.items.as_slice().len();
            self.ordered.push(request.client, cost, Turn::default(), request);
        }
        self.ordered.pop()
    }
}

/// The number of lists that each client has in admission.
#[derive(Debug, Default)]
pub(super) struct ListPlaces(Mutex<HashMap<ClientId, usize>>);

/// The place of one list. Dropping it frees the place.
pub(super) struct ListPlace<'a>(&'a ListPlaces, ClientId);

impl ListPlaces {
    /// `None` if there is no room for a further list of this client.
    pub(super) fn take(&self, client: ClientId) -> Option<ListPlace<'_>> {
        let mut taken = self.0.lock();
        let own = taken.get(&client).copied().unwrap_or(0);
        has_room(LISTS_MAX, taken.values().sum(), own, 1).then(|| {
            taken.insert(client, own + 1);
            ListPlace(self, client)
        })
    }
}

impl Drop for ListPlace<'_> {
    fn drop(&mut self) {
        let Self(ListPlaces(taken), client) = self;
        let mut taken = taken.lock();
        if let Some(own @ 2..) = taken.remove(client) {
            taken.insert(*client, own - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::{mpsc, oneshot};

    use super::{super::Items, *};

    const GREEDY: ClientId = ClientId::Network(1);
    const POLITE: ClientId = ClientId::Network(2);

    #[test]
    fn a_single_transaction_is_checked_before_the_lists_of_another_client() {
        let (sender, channel) = mpsc::channel(4);
        for (client, count) in [(GREEDY, 9), (GREEDY, 9), (POLITE, 1)] {
            let (items, reply) = (Items::List(vec![[0].into(); count]), oneshot::channel().0);
            let request = AdmissionRequest { client, items, may_wait: false, reply };
            assert!(sender.try_send(request).is_ok());
        }
        let mut queue = RequestQueue::new(channel);
        let clients: Vec<_> = std::iter::from_fn(|| Some(queue.try_next()?.client)).collect();
        assert_eq!(clients, [POLITE, GREEDY, GREEDY]);
    }

    #[test]
    fn one_client_cannot_take_all_places_for_lists() {
        let places = ListPlaces::default();
        let taken: Vec<_> = std::iter::from_fn(|| places.take(GREEDY)).collect();
        assert_eq!(taken.len(), LISTS_MAX);
        assert!(places.take(POLITE).is_some());
        drop(taken);
        assert!(places.0.lock().is_empty());
    }
}
