//! The requests that wait for their check, and the places of lists. Clients take turns at both.

use std::collections::{HashMap, HashSet};

use cairn_mempool::{ClientId, FairQueue, Turn, checks::load_of, has_room};
use parking_lot::Mutex;

use super::{AdmissionRequest, ApiError};

/// Maximum number of requests that wait for their check.
pub(super) const QUEUE_MAX: usize = 16_384;

/// The limit of concurrent requests with more than one transaction.
const LISTS_MAX: usize = 64;

/// When there are more suspects, all are forgotten.
const SUSPECTS_MAX: usize = 4096;

/// The waiting requests, in the turns of their clients.
#[derive(Default)]
pub(super) struct RequestQueue {
    ordered: FairQueue<AdmissionRequest>,
    load: usize,
    /// The clients that have sent an invalid signature, or more steps than one check has. They are checked after the others.
    suspects: HashSet<ClientId>,
}

impl RequestQueue {
    /// Adds requests, and answers those for which there is no room.
    pub(super) fn extend(&mut self, requests: Vec<AdmissionRequest>) {
        for request in requests {
            if self.ordered.len() >= QUEUE_MAX {
                let _ = request.reply.send(Err(ApiError::Overloaded));
                continue;
            }
            let cost = request.items.as_slice().len();
            self.load += load_of(request.items.as_slice());
            self.ordered.push(request.client, cost, Turn::default(), request);
        }
    }

    pub(super) fn load(&self) -> usize {
        self.load
    }

    /// Removes requests until they have the load `room`. Returns those of suspects, and the others.
    pub(super) fn take(&mut self, room: usize) -> (Vec<AdmissionRequest>, Vec<AdmissionRequest>) {
        let mut taken = Vec::new();
        let before = self.load;
        while before - self.load < room
            && let Some(request) = self.ordered.pop()
        {
            self.load -= load_of(request.items.as_slice());
            taken.push(request);
        }
        taken.into_iter().partition(|request| self.suspects.contains(&request.client))
    }

    pub(super) fn suspect(&mut self, client: ClientId) {
        if self.suspects.len() >= SUSPECTS_MAX {
            self.suspects.clear();
        }
        self.suspects.insert(client);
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
    use cairn_mempool::checks::CHECK_LOAD;
    use tokio::sync::oneshot;

    use super::{super::Items, *};

    const GREEDY: ClientId = ClientId::Network(1);
    const POLITE: ClientId = ClientId::Network(2);

    /// A queue with lists of these clients and lengths.
    fn queue_of(lists: &[(ClientId, usize)]) -> RequestQueue {
        let requests = lists.iter().map(|&(client, count)| {
            let items = Items::List(vec![[0].into(); count]);
            let reply = oneshot::channel().0;
            AdmissionRequest { client, items, earlier: Vec::new(), may_wait: false, reply }
        });
        let mut queue = RequestQueue::default();
        queue.extend(requests.collect());
        queue
    }

    fn clients(requests: &[AdmissionRequest]) -> Vec<ClientId> {
        requests.iter().map(|request| request.client).collect()
    }

    #[test]
    fn a_single_transaction_is_checked_before_the_lists_of_another_client() {
        let mut queue = queue_of(&[(GREEDY, 9), (GREEDY, 9), (POLITE, 1)]);
        assert_eq!(clients(&queue.take(CHECK_LOAD).1), [POLITE, GREEDY, GREEDY]);
    }

    #[test]
    fn a_check_takes_1024_queued_transactions() {
        let mut queue = queue_of(&[(GREEDY, 64); 48]);
        let lists: Vec<_> = (0..4).map(|_| queue.take(CHECK_LOAD).1.len()).collect();
        assert_eq!((lists, queue.load()), (vec![16, 16, 16, 0], 0));
    }

    #[test]
    fn a_client_that_has_sent_an_invalid_signature_is_checked_apart() {
        let mut queue = queue_of(&[(GREEDY, 9), (POLITE, 1)]);
        queue.suspect(GREEDY);
        let (suspects, others) = queue.take(CHECK_LOAD);
        assert_eq!((clients(&suspects), clients(&others)), (vec![GREEDY], vec![POLITE]));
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
