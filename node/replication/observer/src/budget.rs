//! The limits of what a validator spends on observers. Most are for each admitting member, so that the
//! observers of one member cannot starve those of another.

use std::{num::NonZeroU32, sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::PublicKey;
use parking_lot::Mutex;
use tokio::{
    sync::Semaphore,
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

/// The limits of all observers.
pub(crate) struct Budget {
    /// One entry for each connection.
    connected: Mutex<Vec<(PublicKey, Arc<MemberBudget>)>>,
    /// Reads of blocks and checks of signatures run one at a time, and at most half of the time.
    work: Arc<tokio::sync::Mutex<Throttle>>,
    mib_per_second: NonZeroU32,
}

struct MemberBudget {
    member: String,
    answers: Arc<Semaphore>,
    requests: tokio::sync::Mutex<Throttle>,
    bandwidth: tokio::sync::Mutex<Throttle>,
    /// A member has one place in the queue for [`Budget::work`].
    turn: tokio::sync::Mutex<()>,
}

/// The share of one connection. Dropping it frees the place.
pub(crate) struct Allowance {
    pub(crate) key: PublicKey,
    all: Arc<Budget>,
    own: Arc<MemberBudget>,
}

impl Budget {
    pub(crate) fn new(mib_per_second: NonZeroU32) -> Arc<Self> {
        Arc::new(Self { connected: Mutex::default(), work: Arc::default(), mib_per_second })
    }

    /// `None` if a limit of connections is reached.
    pub(crate) fn connect(self: &Arc<Self>, key: PublicKey, member: &str) -> Option<Allowance> {
        let mut connected = self.connected.lock();
        let mut of_member = connected.iter().map(|it| &it.1).filter(|it| it.member == member);
        if connected.len() >= CONNECTIONS_MAX
            || of_member.clone().count() >= CONNECTIONS_PER_MEMBER
            || connected.iter().filter(|it| it.0 == key).count() >= CONNECTIONS_PER_KEY
        {
            return None;
        }
        let own = of_member.next().cloned().unwrap_or_else(|| {
            let (requests, bandwidth, turn) = Default::default();
            let answers = Arc::new(Semaphore::new(ANSWERS_PER_MEMBER));
            Arc::new(MemberBudget { member: member.to_owned(), answers, requests, bandwidth, turn })
        });
        connected.push((key, Arc::clone(&own)));
        Some(Allowance { key, all: Arc::clone(self), own })
    }
}

impl Allowance {
    /// Waits until the member may make another request.
    pub(crate) async fn request(&self) {
        let mut requests = self.own.requests.lock().await;
        requests.wait().await;
        requests.spend(Instant::now(), REQUEST_COST);
    }

    /// Waits until so many bytes may be sent. They are paid first, so that a new connection gains nothing.
    pub(crate) async fn send(&self, bytes: usize) {
        let cost = Duration::from_secs(bytes as u64) / (1 << 20) / self.all.mib_per_second.get();
        let mut bandwidth = self.own.bandwidth.lock().await;
        bandwidth.spend(Instant::now(), cost);
        bandwidth.wait().await;
    }

    /// The places for answers with blocks.
    pub(crate) fn answers(&self) -> Arc<Semaphore> {
        Arc::clone(&self.own.answers)
    }

    /// Runs work that may block, in its turn. It is charged also if the caller is dropped.
    pub(crate) async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, RequestError> + Send + 'static,
    ) -> Result<T, RequestError> {
        let _turn = self.own.turn.lock().await;
        let mut throttle = Arc::clone(&self.all.work).lock_owned().await;
        throttle.wait().await;
        let done = spawn_blocking(move || {
            let began = Instant::now();
            let watch = Stopwatch::start();
            let result = work();
            throttle.spend(began, 2 * watch.elapsed());
            result
        });
        done.await.map_err(|_| RequestError::Stopping)?
    }
}

impl Drop for Allowance {
    fn drop(&mut self) {
        let mut connected = self.all.connected.lock();
        let own = connected.iter().position(|it| it.0 == self.key && Arc::ptr_eq(&it.1, &self.own));
        connected.swap_remove(own.expect("each allowance has an entry"));
    }
}

/// The time up to which a budget is spent.
#[derive(Default)]
struct Throttle(Option<Instant>);

impl Throttle {
    async fn wait(&self) {
        if let Some(spent) = self.0.filter(|spent| *spent > Instant::now() + BURST) {
            sleep_until(spent - BURST).await;
        }
    }

    fn spend(&mut self, began: Instant, cost: Duration) {
        self.0 = Some(self.0.map_or(began, |spent| spent.max(began)) + cost);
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
            budget.connect(PublicKey([key; 32]), member).unwrap().send(6 << 20).await;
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
