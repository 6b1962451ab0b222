//! The payments that wait for the outputs of the same keys and asset.
//!
//! The library has no thread of its own. The callers take turns: one makes a [`Round`] of payments for all, and then
//! gives the turn to the caller of the first payment that still waits.

use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc},
    thread,
    time::Duration,
};

use cairn_base::clock::Stopwatch;

use super::{
    order::{Message, Order},
    payment::Payment,
    round::{Memory, Round},
    wallet::Wallet,
};
use crate::{BATCH_MAX, Client, PublicKey, Result, Sent, SigningKey, TransactionId};

/// Beyond this number of queues a client forgets the idle ones.
const QUEUES_MAX: usize = 1000;

/// The longest time for which a round waits until the callers of the last round have called again. Otherwise the
/// fastest of them would get a block to itself.
const REJOIN_MAX: Duration = Duration::from_millis(20);

/// After rounds have followed each other for `BUSY_MAX` without a gap of `IDLE_GAP`, the queue waits for `REST`. That
/// lets in another process that needs the output which this queue spends.
const BUSY_MAX: Duration = Duration::from_secs(10);
const IDLE_GAP: Duration = Duration::from_millis(25);
const REST: Duration = Duration::from_millis(250);

/// The queues of a client.
#[derive(Default)]
pub(crate) struct Queues(Mutex<HashMap<Account, Arc<Queue>>>);

#[derive(PartialEq, Eq, Hash)]
struct Account {
    asset: TransactionId,
    keys: Vec<PublicKey>,
}

#[derive(Default)]
struct Queue {
    line: Mutex<Line>,
    /// Notified when as many payments wait as the last round expects.
    rejoined: Condvar,
    /// Only the caller with the turn locks it.
    memory: Mutex<Memory>,
}

#[derive(Default)]
struct Line {
    waiting: VecDeque<Order>,
    /// Whether a caller has the turn, or is about to receive it.
    is_served: bool,
    last_round: Option<LastRound>,
    /// The amount of the change that the last round has left.
    change: u64,
}

#[derive(Clone, Copy)]
struct LastRound {
    ended: Stopwatch,
    /// How many payments wait once its callers have called again.
    expected: usize,
    /// How long the next round waits for them.
    patience: Duration,
    /// Since the last gap between two rounds.
    busy: Stopwatch,
}

/// The right to make a round. Dropping it passes it on, also in a panic.
struct Turn<'a>(&'a Queue);

impl Client {
    /// Makes payments of one asset in their order, together with those of other threads.
    pub(super) fn pay_in_turn(
        &self,
        wallet: &Wallet<'_>,
        keys: &[&SigningKey],
        payments: Vec<Payment>,
    ) -> Vec<Result<Sent>> {
        let queue = self.0.state.queues.of(wallet);
        let mut outcomes: Vec<Option<Result<Sent>>> = payments.iter().map(|_| None).collect();
        let (reply, messages) = mpsc::channel();
        queue.join(Order::all(payments, keys, reply));
        let mut own_panic = None;
        // The channel closes when no order of this call is left.
        for message in &messages {
            match message {
                Message::Turn => Turn(&queue).make_round(wallet),
                Message::Outcome { index, outcome } => outcomes[index] = Some(outcome),
                Message::Panic(panic) => own_panic = Some(panic),
            }
        }
        if let Some(panic) = own_panic {
            std::panic::resume_unwind(panic);
        }
        let known = |it: Option<_>| it.expect("the thread that sent this payment has panicked");
        outcomes.into_iter().map(known).collect()
    }

    /// The amount that the last payment of these keys has left for the next one.
    pub(crate) fn remembered_change(&self, asset: TransactionId, keys: &[PublicKey]) -> u64 {
        let account = Account { asset, keys: keys.to_vec() };
        let queue = lock(&self.0.state.queues.0).get(&account).cloned();
        queue.map_or(0, |it| lock(&it.line).change)
    }
}

impl Queues {
    fn of(&self, wallet: &Wallet<'_>) -> Arc<Queue> {
        let account = Account { asset: wallet.asset, keys: wallet.keys.to_vec() };
        let mut queues = lock(&self.0);
        if queues.len() >= QUEUES_MAX && !queues.contains_key(&account) {
            queues.retain(|_, queue| Arc::strong_count(queue) > 1);
        }
        Arc::clone(queues.entry(account).or_default())
    }
}

impl Queue {
    fn join(&self, orders: Vec<Order>) {
        let mut line = lock(&self.line);
        line.waiting.extend(orders);
        if !line.is_served {
            line.offer_turn();
        } else if line.last_round.is_some_and(|it| it.expected <= line.waiting.len()) {
            self.rejoined.notify_one();
        }
    }
}

impl Line {
    fn offer_turn(&mut self) {
        self.is_served = self.waiting.front().inspect(|first| first.offer_turn()).is_some();
    }
}

impl Turn<'_> {
    fn make_round(self, wallet: &Wallet<'_>) {
        let busy = self.rest_if_busy();
        let orders = self.take_orders();
        let began = Stopwatch::start();
        let taken = orders.len();
        let mut memory = lock(&self.0.memory);
        let ended = Round::new(wallet, &mut memory, orders).run();
        let mut line = lock(&self.0.line);
        line.last_round = Some(LastRound {
            ended: Stopwatch::start(),
            expected: (line.waiting.len() + taken).min(BATCH_MAX),
            patience: (began.elapsed() / 4).min(REJOIN_MAX),
            busy,
        });
        line.change = memory.change.as_ref().map_or(0, |it| it.amount);
        ended.unfinished.into_iter().rev().for_each(|order| line.waiting.push_front(order));
        drop((line, memory));
        ended.answers.into_iter().for_each(|answer| answer.deliver());
    }

    /// Returns the time since the last gap.
    fn rest_if_busy(&self) -> Stopwatch {
        let last = lock(&self.0.line).last_round.filter(|it| it.ended.elapsed() < IDLE_GAP);
        match last.map(|it| it.busy) {
            Some(busy) if busy.elapsed() < BUSY_MAX => return busy,
            Some(_) => thread::sleep(REST),
            None => {}
        }
        Stopwatch::start()
    }

    fn take_orders(&self) -> VecDeque<Order> {
        let mut line = lock(&self.0.line);
        if let Some(last) = line.last_round {
            let left = last.patience.saturating_sub(last.ended.elapsed());
            let lacks_callers = |line: &mut Line| line.waiting.len() < last.expected;
            let waited = self.0.rejoined.wait_timeout_while(line, left, lacks_callers);
            line = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        let count = line.waiting.len().min(BATCH_MAX);
        line.waiting.drain(..count).collect()
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut line = lock(&self.0.line);
        if thread::panicking() {
            line.waiting.retain(|order| !order.is_of_this_thread());
        }
        line.offer_turn();
    }
}

/// A round takes the change out of the memory before it uses it, so a panic leaves nothing false behind.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
