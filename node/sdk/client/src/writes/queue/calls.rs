//! The order of the calls. Each follows the last earlier call of each of its accounts, so an account is in one round at a
//! time, and serves its calls in their order.
//!
//! A call stays here until it has no request left and all calls before it are gone. So nothing behind a round is ready
//! until that round is released.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, HashMap, VecDeque},
    time::Duration,
};

use super::Account;
use crate::{BATCH_MAX, Client, writes::queued::QueuedRequest};

/// The number of a call. A later call has a higher one.
pub(in crate::writes) type CallId = u64;

#[derive(Default)]
pub(super) struct Calls {
    open: HashMap<CallId, Call>,
    /// The last open call of each account.
    last_of: HashMap<Account, CallId>,
    /// The calls that follow no other and are in no round, each with the time since when.
    ready: VecDeque<(CallId, Duration)>,
    so_far: CallId,
}

struct Call {
    client: Client,
    /// Those that are in no round.
    requests: VecDeque<QueuedRequest>,
    accounts: Vec<Account>,
    /// The number of calls that have this one among their successors.
    predecessors: usize,
    successors: Vec<CallId>,
}

/// The requests of a round.
pub(super) struct Taken {
    /// The call that all others follow.
    pub(super) first: CallId,
    pub(super) client: Client,
    pub(super) requests: VecDeque<QueuedRequest>,
}

impl Calls {
    /// `accounts` are those of the requests, each once.
    pub(super) fn join(
        &mut self,
        client: &Client,
        mut requests: VecDeque<QueuedRequest>,
        accounts: Vec<Account>,
        now: Duration,
    ) {
        self.so_far += 1;
        let id = self.so_far;
        requests.iter_mut().for_each(|request| request.call = id);
        let mut predecessors = 0;
        for account in &accounts {
            let Some(last) = self.last_of.insert(*account, id) else { continue };
            let successors = &mut self.call(last).successors;
            if successors.last() != Some(&id) {
                successors.push(id);
                predecessors += 1;
            }
        }
        if predecessors == 0 {
            self.ready.push_back((id, now));
        }
        let client = client.without_view();
        let successors = Vec::new();
        self.open.insert(id, Call { client, requests, accounts, predecessors, successors });
    }

    /// Since when the first ready call waits.
    pub(super) fn ready_since(&self) -> Option<Duration> {
        self.ready.front().map(|(_, since)| *since)
    }

    /// Takes the requests of the first ready call, and of the calls that follow only those that are taken.
    pub(super) fn take(&mut self) -> Option<Taken> {
        let (first, _) = self.ready.pop_front()?;
        let mut requests = VecDeque::new();
        let mut joining = BinaryHeap::from([Reverse(first)]);
        let mut taken_predecessors = HashMap::<CallId, usize>::new();
        while let Some(Reverse(id)) = joining.pop() {
            let waiting = &mut self.call(id).requests;
            let count = waiting.len().min(BATCH_MAX - requests.len());
            requests.extend(waiting.drain(..count));
            if requests.len() == BATCH_MAX {
                break;
            }
            for successor in &self.open[&id].successors {
                let taken = taken_predecessors.entry(*successor).or_default();
                *taken += 1;
                if *taken == self.open[successor].predecessors {
                    joining.push(Reverse(*successor));
                }
            }
        }
        Some(Taken { first, client: self.open[&first].client.clone(), requests })
    }

    /// Returns requests of a round to their calls.
    pub(super) fn put_back(&mut self, requests: VecDeque<QueuedRequest>) {
        let mut requests = Vec::from(requests);
        requests.sort_by_key(|request| (request.call, request.index));
        let first_call = requests.first().map(|request| request.call);
        for mut request in requests.into_iter().rev() {
            // An earlier call may be in a round without it, and send another form of its idempotency key.
            if request.is_lone_transfer && Some(request.call) != first_call {
                request.is_looked_up = false;
            }
            self.call(request.call).requests.push_front(request);
        }
    }

    /// Ends the round that began with this call. Returns the number of calls that have ended.
    pub(super) fn release(&mut self, first: CallId, now: Duration) -> usize {
        let mut unblocked = VecDeque::from([first]);
        let mut ended = 0;
        while let Some(id) = unblocked.pop_front() {
            if !self.open[&id].requests.is_empty() {
                self.ready.push_back((id, now));
                continue;
            }
            let call = self.open.remove(&id).expect("an unblocked call is open");
            ended += 1;
            for account in &call.accounts {
                if self.last_of.get(account) == Some(&id) {
                    self.last_of.remove(account);
                }
            }
            for successor in call.successors {
                let predecessors = &mut self.call(successor).predecessors;
                *predecessors -= 1;
                if *predecessors == 0 {
                    unblocked.push_back(successor);
                }
            }
        }
        ended
    }

    fn call(&mut self, id: CallId) -> &mut Call {
        self.open.get_mut(&id).expect("only open calls are named")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::writes::{queued::payments_by, round::tests::offline};

    const NOW: Duration = Duration::ZERO;

    /// Each call has one payment by each of its payers.
    fn calls_of(payers: &[&[u8]]) -> Calls {
        let client = offline();
        let mut calls = Calls::default();
        for payers in payers {
            let requests = payments_by(&client, payers);
            let mut accounts = Vec::from_iter(requests.iter().flat_map(QueuedRequest::accounts));
            accounts.dedup();
            calls.join(&client, requests, accounts, NOW);
        }
        calls
    }

    fn ids(taken: &Taken) -> Vec<CallId> {
        taken.requests.iter().map(|request| request.call).collect()
    }

    #[test]
    fn a_call_waits_only_for_the_earlier_calls_of_its_accounts() {
        let mut calls = calls_of(&[&[1], &[2], &[1], &[1, 2], &[2], &[3]]);
        let rounds = [(); 3].map(|()| calls.take().unwrap());
        assert_eq!(rounds.each_ref().map(ids), [vec![1, 3], vec![2], vec![6]]);
        assert!(calls.take().is_none());
        assert_eq!(calls.release(1, NOW), 2);
        assert!(calls.take().is_none(), "the second payer is still in a round");
        calls.release(2, NOW);
        assert_eq!(ids(&calls.take().unwrap()), [4, 4, 5]);
        assert_eq!([4, 6].map(|first| calls.release(first, NOW)), [2, 1]);
        assert!(calls.open.is_empty() && calls.last_of.is_empty());
    }

    #[test]
    fn an_unfinished_request_stays_before_the_later_calls_of_its_account() {
        let mut calls = calls_of(&[&[1], &[1], &[1]]);
        let mut round = calls.take().unwrap();
        round.requests.retain(|request| request.call != 2);
        round.requests.swap(0, 1);
        calls.put_back(round.requests);
        assert_eq!(calls.release(round.first, NOW), 0);
        assert_eq!(ids(&calls.take().unwrap()), [1, 3]);
        assert!(calls.take().is_none());
    }

    #[test]
    fn a_long_call_is_not_overtaken() {
        let mut calls = calls_of(&[&[1; BATCH_MAX + 1], &[1]]);
        assert_eq!(ids(&calls.take().unwrap()), [1; BATCH_MAX]);
        calls.release(1, NOW);
        assert_eq!(ids(&calls.take().unwrap()), [1, 2]);
    }
}
