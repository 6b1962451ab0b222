//! The requests that wait for their check, and the limit of concurrent lists. Clients share both fairly.
//!
//! The *load* of a request is the work of verifying it, by [`load_of`]. A *suspect* is a client that has sent an
//! invalid signature, or has used up its steps in a check. Its requests are checked apart from the others and after
//! them, so that they do not slow the others down.

use std::collections::{HashMap, HashSet};

use cairn_mempool::{ClientId, FairQueue, Turn, checks::load_of, has_room};
use parking_lot::Mutex;

use super::AdmissionRequest;
use crate::error::ApiError;

/// Maximum number of requests that wait for their check.
pub(super) const QUEUE_MAX: usize = 16_384;

/// Up to this many lists in admission, any client may add one, and no client ever has more. Clients with few lists may
/// exceed this total by up to a quarter: see [`has_room`].
const LISTS_MAX: usize = 64;

/// Bounds the memory for suspects. When there are more, all are forgotten: a client that misbehaves again is marked
/// again.
const SUSPECTS_MAX: usize = 4096;

/// The waiting requests, in the turns of their clients.
#[derive(Default)]
pub(super) struct RequestQueue {
    requests: FairQueue<AdmissionRequest>,
    /// The sum of [`load_of`] over all waiting requests.
    load: usize,
    /// A client stays a suspect until the set reaches [`SUSPECTS_MAX`].
    suspects: HashSet<ClientId>,
}

/// The requests of one check, by the kind of their client.
pub(super) struct TakenRequests {
    pub(super) ordinary: Vec<AdmissionRequest>,
    pub(super) suspect: Vec<AdmissionRequest>,
}

impl RequestQueue {
    /// Adds requests, and rejects those that exceed [`QUEUE_MAX`].
    pub(super) fn extend(&mut self, requests: Vec<AdmissionRequest>) {
        for request in requests {
            if self.requests.len() >= QUEUE_MAX {
                // The send fails only if the client has gone.
                let _ = request.reply.send(Err(ApiError::Overloaded));
                continue;
            }
            // Clients get equal shares of transactions, not of requests.
            let cost = request.items.as_slice().len();
            self.load += load_of(request.items.as_slice());
            // The default turn means that the request need not follow one of another client.
            self.requests.push(request.client, cost, Turn::default(), request);
        }
    }

    pub(super) fn load(&self) -> usize {
        self.load
    }

    /// Removes requests until their load reaches `wanted_load`, or none is left.
    pub(super) fn take(&mut self, wanted_load: usize) -> TakenRequests {
        let mut taken = TakenRequests { ordinary: Vec::new(), suspect: Vec::new() };
        let mut taken_load = 0;
        while taken_load < wanted_load
            && let Some(request) = self.requests.pop()
        {
            taken_load += load_of(request.items.as_slice());
            if self.suspects.contains(&request.client) {
                taken.suspect.push(request);
            } else {
                taken.ordinary.push(request);
            }
        }
        self.load -= taken_load;
        taken
    }

    pub(super) fn mark_suspect(&mut self, client: ClientId) {
        if self.suspects.len() >= SUSPECTS_MAX {
            self.suspects.clear();
        }
        self.suspects.insert(client);
    }
}

/// Limits the lists that are in admission.
#[derive(Debug, Default)]
pub(super) struct ListPermits {
    /// A client without lists has no entry.
    lists_by_client: Mutex<HashMap<ClientId, usize>>,
}

/// Counts one list of a client until it is dropped.
pub(super) struct ListPermit<'a> {
    permits: &'a ListPermits,
    client: ClientId,
}

impl ListPermits {
    /// `None` if this client may have no further list now.
    pub(super) fn try_acquire(&self, client: ClientId) -> Option<ListPermit<'_>> {
        let mut lists_by_client = self.lists_by_client.lock();
        let own_lists = lists_by_client.get(&client).copied().unwrap_or(0);
        let all_lists = lists_by_client.values().sum();
        // Beyond the limit, a client with few lists is still admitted, so that one client cannot take all places.
        if !has_room(LISTS_MAX, all_lists, own_lists, 1) {
            return None;
        }
        lists_by_client.insert(client, own_lists + 1);
        Some(ListPermit { permits: self, client })
    }
}

impl Drop for ListPermit<'_> {
    fn drop(&mut self) {
        let mut lists_by_client = self.permits.lists_by_client.lock();
        if let Some(own_lists) = lists_by_client.remove(&self.client)
            && own_lists > 1
        {
            lists_by_client.insert(self.client, own_lists - 1);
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
        assert_eq!(clients(&queue.take(CHECK_LOAD).ordinary), [POLITE, GREEDY, GREEDY]);
    }

    #[test]
    fn a_check_takes_1024_queued_transactions() {
        let mut queue = queue_of(&[(GREEDY, 64); 48]);
        let lists: Vec<_> = (0..4).map(|_| queue.take(CHECK_LOAD).ordinary.len()).collect();
        assert_eq!((lists, queue.load()), (vec![16, 16, 16, 0], 0));
    }

    #[test]
    fn a_client_that_has_sent_an_invalid_signature_is_checked_apart() {
        let mut queue = queue_of(&[(GREEDY, 9), (POLITE, 1)]);
        queue.mark_suspect(GREEDY);
        let TakenRequests { ordinary, suspect } = queue.take(CHECK_LOAD);
        assert_eq!((clients(&suspect), clients(&ordinary)), (vec![GREEDY], vec![POLITE]));
    }

    #[test]
    fn one_client_cannot_take_all_places_for_lists() {
        let permits = ListPermits::default();
        let taken: Vec<_> = std::iter::from_fn(|| permits.try_acquire(GREEDY)).collect();
        assert_eq!(taken.len(), LISTS_MAX);
        assert!(permits.try_acquire(POLITE).is_some());
        drop(taken);
        assert!(permits.lists_by_client.lock().is_empty());
    }
}
