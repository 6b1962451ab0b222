//! The requests that wait, and the threads that make their rounds.
//!
//! `calls` keeps the calls of each account in their order, and `schedule` says what a thread does next. A thread starts
//! when work is due and none is free, and ends when it has been idle for a moment.

mod calls;
mod schedule;

use std::{
    collections::VecDeque,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use sha2::{Digest, Sha256};

pub(super) use self::calls::CallId;
use self::schedule::Schedule;
use super::queued::QueuedRequest;
use crate::{Client, PublicKey, TransactionId};

/// A few threads serve any load. Each account that waits for its signer or for a rival occupies a further one.
const THREADS_MAX: usize = 1024;

/// So many idle threads stay, each for so long.
const IDLE_MAX: usize = 8;
const IDLE_FOR: Duration = Duration::from_secs(1);

/// The queues of a client.
pub(crate) struct Queues {
    state: Mutex<QueueState>,
    /// Wakes an idle thread.
    summons: Condvar,
    /// The times of the schedule count from here.
    epoch: Stopwatch,
}

/// What some keys hold of an asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Account {
    asset: TransactionId,
    /// The only key, or the hash of several.
    owners: [u8; 32],
}

#[derive(Default)]
struct QueueState {
    schedule: Schedule,
    threads: usize,
    idle_threads: usize,
    /// Whether a thread was woken or started, and has not looked at the schedule yet.
    is_summoned: bool,
    /// When an idle thread looks at the schedule by itself.
    alarm: Option<Duration>,
}

type Locked<'a> = MutexGuard<'a, QueueState>;

impl Account {
    pub(crate) fn new(asset: TransactionId, keys: &[PublicKey]) -> Self {
        let owners = match keys {
            [key] => key.0,
            _ => keys
                .iter()
                .fold(Sha256::new(), |hash, key| hash.chain_update(key.0))
                .finalize()
                .into(),
        };
        Self { asset, owners }
    }
}

impl Client {
    /// Puts the requests of one call behind the earlier calls of their accounts.
    pub(super) fn enqueue(&self, requests: VecDeque<QueuedRequest>) {
        if requests.is_empty() {
            return;
        }
        let queues = &self.0.state.queues;
        let mut accounts = Vec::from_iter(requests.iter().flat_map(QueuedRequest::accounts));
        accounts.sort_unstable();
        accounts.dedup();
        let mut state = queues.lock();
        state.schedule.join(self, requests, accounts, queues.now());
        // Without any thread the call would never end.
        if !queues.summon(state, self) && queues.lock().threads == 0 {
            queues.lock().threads += 1;
            queues.work(self, Duration::ZERO);
        }
    }

    /// The amount that the last payment of these keys has left for the next one.
    pub(crate) fn remembered_change(&self, asset: TransactionId, keys: &[PublicKey]) -> u64 {
        self.0.state.queues.lock().schedule.memories.amount(&Account::new(asset, keys))
    }
}

impl Default for Queues {
    fn default() -> Self {
        Self { state: Mutex::default(), summons: Condvar::new(), epoch: Stopwatch::start() }
    }
}

impl Queues {
    /// Makes each account read its outputs again. A running round finds out by a refusal.
    pub(crate) fn forget_outputs(&self) {
        self.lock().schedule.memories = <_>::default();
    }

    /// Sees to it that a thread is free when the next work is due. Returns false if the system has refused a thread.
    fn summon(&self, mut state: Locked<'_>, client: &Client) -> bool {
        let Some(due) = state.schedule.next_due() else { return true };
        if state.is_summoned || state.alarm.is_some_and(|alarm| alarm <= due) {
            return true;
        }
        if state.idle_threads > 0 {
            state.is_summoned = true;
            drop(state);
            self.summons.notify_one();
            return true;
        }
        if state.threads >= THREADS_MAX {
            return true;
        }
        state.is_summoned = true;
        state.threads += 1;
        drop(state);
        let client = client.without_view();
        let builder = thread::Builder::new().name("cairn-writes".to_owned());
        let has_started =
            builder.spawn(move || client.0.state.queues.work(&client, IDLE_FOR)).is_ok();
        if !has_started {
            let mut state = self.lock();
            state.is_summoned = false;
            state.threads -= 1;
        }
        has_started
    }

    /// Runs jobs, until this thread has had none for `idle_for`.
    fn work(&self, client: &Client, idle_for: Duration) {
        let mut state = self.lock();
        let mut idle_since = self.now();
        state.is_summoned = false;
        loop {
            if let Some(mut job) = state.schedule.take_job(self.now()) {
                self.summon(state, client);
                job.run();
                state = self.lock();
                let answers = state.schedule.finish(job, self.now());
                if !answers.is_empty() {
                    self.summon(state, client);
                    drop(answers);
                    state = self.lock();
                }
                idle_since = self.now();
                continue;
            }
            let due = state.schedule.next_due();
            let own_alarm = due.filter(|due| state.alarm.is_none_or(|alarm| *due < alarm));
            let idle_until = idle_since + idle_for;
            if own_alarm.is_none() && (self.now() >= idle_until || state.idle_threads >= IDLE_MAX) {
                state.threads -= 1;
                return;
            }
            state.alarm = own_alarm.or(state.alarm);
            state.idle_threads += 1;
            let timeout = own_alarm.unwrap_or(idle_until).saturating_sub(self.now());
            let woken = self.summons.wait_timeout(state, timeout);
            state = woken.unwrap_or_else(PoisonError::into_inner).0;
            state.idle_threads -= 1;
            state.is_summoned = false;
            if state.alarm == own_alarm {
                state.alarm = None;
            }
        }
    }

    fn now(&self) -> Duration {
        self.epoch.elapsed()
    }

    fn lock(&self) -> Locked<'_> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
