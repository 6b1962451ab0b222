//! A key store in memory that fails, delays and loses calls as a seed determines.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use cairn_testing::Random;
use cairn_tikv::{CallError, Inserted, Pair, Write};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{LogKeys, Peer, slot};
use crate::tikv::keys::SetOutcome;

/// The probabilities of faults, in thousandths.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Faults {
    /// A request is lost.
    pub(super) lost: u64,
    /// A response is lost.
    pub(super) unanswered: u64,
    /// An insert is reported as failed and executed later.
    pub(super) late: u64,
    /// The maximum delay.
    pub(super) late_ms: u64,
    /// The maximum latency of a request or response, in milliseconds.
    pub(super) slow_ms: u64,
}

#[derive(Default)]
struct Links {
    cut: bool,
    hold: bool,
    /// Inserts are executed, and their responses are delayed.
    mute: bool,
    held: usize,
}

#[derive(Default)]
struct State {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The first value of every slot that was ever written.
    history: BTreeMap<u64, Vec<u8>>,
    overwritten: usize,
    links: HashMap<Peer, Links>,
    faults: Faults,
    dice: Random,
    lose_next: Option<bool>,
    lost: usize,
    began: Option<Instant>,
    trace: DefaultHasher,
}

impl State {
    /// Adds a call to the hash of all calls. Random bytes in it are ignored.
    fn note(&mut self, me: Peer, what: &str, key: &[u8], arrived: bool) {
        let now = Instant::now();
        let since = now.duration_since(*self.began.get_or_insert(now));
        (since, me, what, key, arrived).hash(&mut self.trace);
    }

    fn insert(&mut self, key: &[u8], value: &[u8]) -> Inserted {
        match self.rows.get(key) {
            Some(there) if there == value => Inserted::Written,
            Some(there) => Inserted::Taken(there.clone()),
            None => {
                self.rows.insert(key.to_vec(), value.to_vec());
                if let Some(first) = slot::position(key) {
                    let before = self.history.entry(first).or_insert_with(|| value.to_vec());
                    self.overwritten += usize::from(before != value);
                }
                Inserted::Written
            }
        }
    }
}

/// The keys that all validators share.
pub(super) struct FakeKeys(Mutex<State>);

impl FakeKeys {
    pub(super) fn new(seed: u64) -> Arc<Self> {
        Arc::new(Self(Mutex::new(State { dice: Random::new(seed), ..State::default() })))
    }

    /// The connection of one validator.
    pub(super) fn line(self: &Arc<Self>, me: Peer) -> Box<dyn LogKeys> {
        Box::new(Connection { fake_keys: Arc::clone(self), me })
    }

    pub(super) fn faults(&self, faults: Faults) {
        self.0.lock().faults = faults;
    }

    /// Disconnects or reconnects a validator.
    pub(super) fn cut(&self, me: Peer, cut: bool) {
        self.0.lock().links.entry(me).or_default().cut = cut;
    }

    /// Delays the inserts of a validator before they are sent, as if the process were suspended.
    pub(super) fn hold_inserts(&self, me: Peer, hold: bool) {
        self.0.lock().links.entry(me).or_default().hold = hold;
    }

    /// Delays the responses of a validator's inserts.
    pub(super) fn hold_answers(&self, me: Peer, mute: bool) {
        self.0.lock().links.entry(me).or_default().mute = mute;
    }

    /// The hash of all calls so far.
    pub(super) fn transcript(&self) -> u64 {
        self.0.lock().trace.finish()
    }

    pub(super) fn held(&self, me: Peer) -> usize {
        self.0.lock().links.entry(me).or_default().held
    }

    /// The response of the next insert is lost, whether it was executed or not.
    pub(super) fn lose_next_insert(&self, effect: bool) {
        self.0.lock().lose_next = Some(effect);
    }

    pub(super) fn lost(&self) -> usize {
        self.0.lock().lost
    }

    /// Changes a key with the rights of an administrator.
    pub(super) fn tamper(&self, key: Vec<u8>, value: Option<Vec<u8>>) {
        let rows = &mut self.0.lock().rows;
        match value {
            Some(value) => rows.insert(key, value),
            None => rows.remove(&key),
        };
    }

    /// The first positions of the existing slots.
    pub(super) fn slots(&self) -> Vec<u64> {
        self.0.lock().rows.keys().filter_map(|key| slot::position(key)).collect()
    }

    /// Every slot that was ever written.
    pub(super) fn history(&self) -> BTreeMap<u64, Vec<u8>> {
        self.0.lock().history.clone()
    }

    /// The number of keys that had two different slots.
    pub(super) fn overwritten(&self) -> usize {
        self.0.lock().overwritten
    }
}

struct Connection {
    fake_keys: Arc<FakeKeys>,
    me: Peer,
}

fn unreachable<T>(why: &str) -> Result<T, CallError> {
    Err(CallError::Unreachable(why.to_owned()))
}

impl Connection {
    /// Executes a call with the latency of request and response.
    async fn call<T>(
        &self,
        what: &str,
        key: &[u8],
        effect: impl FnOnce(&mut State) -> T + Send,
    ) -> Result<T, CallError> {
        let (there, back) = {
            let mut state = self.fake_keys.0.lock();
            let slow = state.faults.slow_ms;
            (state.dice.below(slow + 1), state.dice.below(slow + 1))
        };
        tokio::time::sleep(Duration::from_millis(there)).await;
        let result = {
            let mut state = self.fake_keys.0.lock();
            let lost = state.faults.lost;
            let unanswered = state.faults.unanswered;
            let cut = state.links.entry(self.me).or_default().cut;
            let lost = !cut && state.dice.permille(lost);
            state.note(self.me, what, key, !cut && !lost);
            if cut {
                return unreachable("cut off");
            }
            if lost {
                return unreachable("lost");
            }
            let result = effect(&mut state);
            if state.dice.permille(unanswered) {
                return unreachable("unanswered");
            }
            result
        };
        tokio::time::sleep(Duration::from_millis(back)).await;
        if self.fake_keys.0.lock().links.entry(self.me).or_default().cut {
            return unreachable("cut off");
        }
        Ok(result)
    }

    /// Whether responses are delayed.
    fn is_mute(&self) -> bool {
        let mut state = self.fake_keys.0.lock();
        let links = state.links.entry(self.me).or_default();
        links.held += usize::from(links.mute);
        links.mute
    }

    fn is_held(&self) -> bool {
        let mut state = self.fake_keys.0.lock();
        let links = state.links.entry(self.me).or_default();
        links.held += usize::from(links.hold);
        links.hold
    }
}

#[async_trait::async_trait]
impl LogKeys for Connection {
    async fn get(&self, keys: Vec<Vec<u8>>) -> Result<HashMap<Vec<u8>, Vec<u8>>, CallError> {
        let first = keys.first().cloned().unwrap_or_default();
        self.call("get", &first, |state| {
            let pair = |key: Vec<u8>| state.rows.get(&key).cloned().map(|value| (key, value));
            keys.into_iter().filter_map(pair).collect()
        })
        .await
    }

    async fn scan(&self, from: Vec<u8>, to: Vec<u8>, limit: u32) -> Result<Vec<Pair>, CallError> {
        self.call("scan", &from.clone(), |state| {
            let range = if from < to { state.rows.range(from..to) } else { Default::default() };
            range.take(limit as usize).map(|(key, value)| (key.clone(), value.clone())).collect()
        })
        .await
    }

    async fn last_pair(&self, from: Vec<u8>, to: Vec<u8>) -> Result<Option<Pair>, CallError> {
        self.call("last", &from.clone(), |state| {
            let mut range = if from < to { state.rows.range(from..to) } else { Default::default() };
            range.next_back().map(|(key, value)| (key.clone(), value.clone()))
        })
        .await
    }

    async fn scan_keys(
        &self,
        from: Vec<u8>,
        to: Vec<u8>,
        limit: u32,
    ) -> Result<Vec<Vec<u8>>, CallError> {
        let pairs = self.scan(from, to, limit).await?;
        Ok(pairs.into_iter().map(|(key, _)| key).collect())
    }

    async fn insert(&self, key: Vec<u8>, value: Vec<u8>) -> Result<Inserted, CallError> {
        while self.is_held() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let lose = {
            let mut state = self.fake_keys.0.lock();
            let lose = state.lose_next.take();
            if let Some(effect) = lose {
                state.lost += 1;
                if effect {
                    state.insert(&key, &value);
                }
            }
            lose
        };
        if lose.is_some() {
            return unreachable("lost on purpose");
        }
        let late = {
            let mut state = self.fake_keys.0.lock();
            let late = state.faults.late;
            let most = state.faults.late_ms;
            state.dice.permille(late).then(|| state.dice.below(most))
        };
        if let Some(late) = late {
            let fake_keys = Arc::clone(&self.fake_keys);
            let key = key.clone();
            let value = value.clone();
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_millis(late)).await;
                fake_keys.0.lock().insert(&key, &value);
            });
            return unreachable("late");
        }
        let answer = self.call("insert", &key, |state| state.insert(&key, &value)).await;
        while self.is_mute() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        answer
    }

    async fn compare_and_set(
        &self,
        key: Vec<u8>,
        expected: Option<Vec<u8>>,
        value: Vec<u8>,
    ) -> Result<SetOutcome, CallError> {
        self.call("replace", &key.clone(), |state| {
            let there = state.rows.get(&key).cloned();
            if there == expected || there.as_ref() == Some(&value) {
                state.rows.insert(key, value);
                SetOutcome::Set
            } else {
                SetOutcome::Mismatch(there)
            }
        })
        .await
    }

    async fn write(&self, writes: Vec<Write>) -> Result<(), CallError> {
        self.call("write", &[], |state| {
            for write in writes {
                match write {
                    Write::Put(key, value) => drop(state.rows.insert(key, value)),
                    Write::Delete(key) => drop(state.rows.remove(&key)),
                }
            }
        })
        .await
    }
}
