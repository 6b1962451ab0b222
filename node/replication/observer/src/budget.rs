//! The limits of what a validator spends on observers. Most are for each admitting member, so that the
//! observers of one member cannot starve those of another.

use std::{num::NonZeroU32, sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::PublicKey;
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::spawn_blocking,
    time::{Instant, sleep_until},
};

use crate::request_error::RequestError;

const CONNECTIONS_PER_KEY: usize = 32;
const CONNECTIONS_PER_MEMBER: usize = 64;
const CONNECTIONS_MAX: usize = 256;

/// The answers with blocks that are in memory for the observers of one member.
const ANSWERS_PER_MEMBER: usize = 16;

/// The observers of one member get 5,000 answers a second.
const REQUEST_COST: Duration = Duration::from_micros(200);

/// So much time may be spent without a pause.
const BURST: Duration = Duration::from_millis(20);

const MIB: u32 = 1 << 20;

/// The limits of all observers.
pub(crate) struct Budget {
    connections: Mutex<Vec<CountedConnection>>,
    /// Reads of blocks and checks of signatures run one at a time, and at most half of the time.
    work: Arc<tokio::sync::Mutex<Throttle>>,
    mib_per_second: NonZeroU32,
}

struct CountedConnection {
    key: PublicKey,
    member: Arc<MemberBudget>,
}

/// The limits that the observers of one member have together. It lives while one of them is connected.
struct MemberBudget {
    name: String,
    answers: Arc<Semaphore>,
    requests: tokio::sync::Mutex<Throttle>,
    bandwidth: tokio::sync::Mutex<Throttle>,
    /// A member has one place in the queue for [`Budget::work`].
    turn: tokio::sync::Mutex<()>,
}

/// The limits that apply to one connection. The connection counts until this is dropped.
pub(crate) struct Allowance {
    pub(crate) key: PublicKey,
    budget: Arc<Budget>,
    member: Arc<MemberBudget>,
}

impl Budget {
    pub(crate) fn new(mib_per_second: NonZeroU32) -> Arc<Self> {
        Arc::new(Self { connections: Mutex::default(), work: Arc::default(), mib_per_second })
    }

    /// Counts a connection of an observer that this member has admitted. `None` if a limit of connections is reached.
    pub(crate) fn connect(
        self: &Arc<Self>,
        key: PublicKey,
        member_name: &str,
    ) -> Option<Allowance> {
        let mut connections = self.connections.lock();
        let is_of_member = |connection: &&CountedConnection| connection.member.name == member_name;
        let member_connections = connections.iter().filter(is_of_member).count();
        let key_connections = connections.iter().filter(|connection| connection.key == key).count();
        if connections.len() >= CONNECTIONS_MAX
            || member_connections >= CONNECTIONS_PER_MEMBER
            || key_connections >= CONNECTIONS_PER_KEY
        {
            return None;
        }
        let member = match connections.iter().find(is_of_member) {
            Some(connection) => Arc::clone(&connection.member),
            None => Arc::new(MemberBudget::new(member_name)),
        };
        connections.push(CountedConnection { key, member: Arc::clone(&member) });
        Some(Allowance { key, budget: Arc::clone(self), member })
    }
}

impl MemberBudget {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            answers: Arc::new(Semaphore::new(ANSWERS_PER_MEMBER)),
            requests: tokio::sync::Mutex::default(),
            bandwidth: tokio::sync::Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        }
    }
}

impl Allowance {
    /// Waits until the member may make another request.
    pub(crate) async fn charge_request(&self) {
        let mut requests = self.member.requests.lock().await;
        requests.wait().await;
        requests.spend(Instant::now(), REQUEST_COST);
    }

    /// Waits until so many bytes may be sent. They are paid first, so that a new connection gains nothing.
    pub(crate) async fn charge_bytes(&self, bytes: usize) {
        let cost = Duration::from_secs(bytes as u64) / MIB / self.budget.mib_per_second.get();
        let mut bandwidth = self.member.bandwidth.lock().await;
        bandwidth.spend(Instant::now(), cost);
        bandwidth.wait().await;
    }

    /// Waits until the member may have another answer with blocks in memory.
    pub(crate) async fn reserve_answer(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.member.answers).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Runs work that may block, in the member's turn. It is charged even if the caller is dropped.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, RequestError> + Send + 'static,
    ) -> Result<T, RequestError> {
        let _turn = self.member.turn.lock().await;
        let mut throttle = Arc::clone(&self.budget.work).lock_owned().await;
        throttle.wait().await;
        let task = spawn_blocking(move || {
            let began = Instant::now();
            let watch = Stopwatch::start();
            let result = work();
            // Twice the time is charged, so an equally long pause follows.
            throttle.spend(began, 2 * watch.elapsed());
            result
        });
        task.await.map_err(|_| RequestError::Stopping)?
    }
}

impl Drop for Allowance {
    fn drop(&mut self) {
        let mut connections = self.budget.connections.lock();
        let index = connections.iter().position(|connection| {
            connection.key == self.key && Arc::ptr_eq(&connection.member, &self.member)
        });
        connections.swap_remove(index.expect("each allowance is counted"));
    }
}

/// Limits a rate. Each use costs time, and a caller waits while more than [`BURST`] is spent in advance.
#[derive(Default)]
struct Throttle {
    spent_until: Option<Instant>,
}

impl Throttle {
    async fn wait(&self) {
        if let Some(spent_until) = self.spent_until
            && spent_until > Instant::now() + BURST
        {
            sleep_until(spent_until - BURST).await;
        }
    }

    /// Unused time before `began` earns no credit.
    fn spend(&mut self, began: Instant, cost: Duration) {
        let start = self.spent_until.map_or(began, |spent_until| spent_until.max(began));
        self.spent_until = Some(start + cost);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_observers_of_one_member_share_its_bandwidth() {
        let budget = Budget::new(NonZeroU32::new(2).unwrap());
        let began = Instant::now();
        let send = async |key, member| {
            budget.connect(PublicKey([key; 32]), member).unwrap().charge_bytes(6 << 20).await;
            (began.elapsed() + BURST).as_secs()
        };
        assert_eq!(tokio::join!(send(0, "a"), send(1, "a"), send(2, "b")), (3, 6, 3));
    }

    #[test]
    fn connections_are_limited_for_a_key_for_a_member_and_in_all() {
        let budget = Budget::new(NonZeroU32::MIN);
        let mut held = Vec::new();
        let mut connect = |keys: std::ops::Range<u8>, member: &str| {
            let before = held.len();
            let attempts = keys.flat_map(|key| [PublicKey([key; 32]); 100]);
            held.extend(attempts.filter_map(|key| budget.connect(key, member)));
            held.len() - before
        };
        assert_eq!([connect(0..1, "a"), connect(1..9, "a")], [32, 32]);
        assert_eq!([connect(10..19, "b"), connect(20..29, "c"), connect(30..39, "d")], [64; 3]);
        assert_eq!(connect(40..41, "e"), 0);
        held.remove(0);
        assert!(budget.connect(PublicKey([0; 32]), "a").is_some());
    }
}
