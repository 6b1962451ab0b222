//! Limits the number of connections, and closes idle ones when the limit is reached.
//!
//! When all slots are taken, the connection that has been idle for the longest time is closed for a
//! new one. A new connection waits only if all others have a request in progress.

use std::{collections::BTreeMap, pin::pin, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::Notify;

use cairn_telemetry::metrics::Metrics;

/// The connection slots of the ports that share them.
#[derive(Debug)]
pub struct ConnectionSlots {
    most: usize,
    state: Mutex<State>,
    freed: Notify,
    metrics: Arc<Metrics>,
}

#[derive(Debug, Default)]
struct State {
    taken: usize,
    /// Incremented whenever a connection becomes idle.
    turns: u64,
    /// Idle connections, the longest idle first.
    idle: BTreeMap<u64, Arc<Notify>>,
    /// A new connection waits because none was idle when it arrived.
    wanted: bool,
}

impl ConnectionSlots {
    /// Creates `most` free slots.
    pub fn new(most: usize, metrics: Arc<Metrics>) -> Arc<Self> {
        Arc::new(Self { most, state: Mutex::default(), freed: Notify::new(), metrics })
    }

    /// Takes a slot. Closes the longest idle connection if there is none free.
    pub(super) async fn take(self: &Arc<Self>) -> Arc<ConnectionSlot> {
        loop {
            // Registered before the check, so that no notification is lost, and anew for each
            // check: an old notification would cause a needless check, which closes another
            // connection.
            let mut freed = pin!(self.freed.notified());
            freed.as_mut().enable();
            if let Some(slot) = self.try_take() {
                return slot;
            }
            freed.await;
        }
    }

    fn try_take(self: &Arc<Self>) -> Option<Arc<ConnectionSlot>> {
        let mut state = self.state.lock();
        if state.taken < self.most {
            state.taken += 1;
            drop(state);
            self.metrics.http_connections.inc();
            return Some(ConnectionSlot::new(Arc::clone(self)));
        }
        match state.idle.pop_first() {
            Some((_, leave)) => self.evict(&leave),
            None => state.wanted = true,
        }
        None
    }

    fn evict(&self, leave: &Notify) {
        self.metrics.http_connections_evicted.inc();
        leave.notify_one();
    }
}

/// The slot of one connection; free again when it is dropped. It belongs to the socket, so an
/// upgraded connection keeps it.
#[derive(Debug)]
pub(super) struct ConnectionSlot {
    slots: Arc<ConnectionSlots>,
    use_of: Mutex<Use>,
    leave: Arc<Notify>,
}

#[derive(Debug, Default)]
struct Use {
    requests: usize,
    /// The number of its idle period; `None` while it is busy.
    turn: Option<u64>,
}

impl ConnectionSlot {
    fn new(slots: Arc<ConnectionSlots>) -> Arc<Self> {
        let slot = Self { slots, use_of: Mutex::default(), leave: Arc::default() };
        // A connection is idle until its first request.
        slot.idle(&mut slot.use_of.lock());
        Arc::new(slot)
    }

    /// Returns when the connection must be closed for another one.
    pub(super) async fn eviction(&self) {
        self.leave.notified().await;
    }

    /// Whether a request is in progress.
    pub(super) fn is_busy(&self) -> bool {
        self.use_of.lock().requests > 0
    }

    /// Marks the connection as busy until the result is dropped.
    pub(super) fn begin(self: &Arc<Self>) -> ActiveRequest {
        let mut used = self.use_of.lock();
        used.requests += 1;
        if let Some(turn) = used.turn.take() {
            self.slots.state.lock().idle.remove(&turn);
        }
        drop(used);
        ActiveRequest(Arc::clone(self))
    }

    fn idle(&self, used: &mut Use) {
        let mut state = self.slots.state.lock();
        if std::mem::take(&mut state.wanted) {
            self.slots.evict(&self.leave);
            return;
        }
        state.turns += 1;
        let turn = state.turns;
        state.idle.insert(turn, Arc::clone(&self.leave));
        used.turn = Some(turn);
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut state = self.slots.state.lock();
        state.taken -= 1;
        if let Some(turn) = self.use_of.get_mut().turn {
            state.idle.remove(&turn);
        }
        drop(state);
        self.slots.metrics.http_connections.dec();
        self.slots.freed.notify_waiters();
    }
}

/// A request in progress, until the last byte of its response is sent.
#[derive(Debug)]
pub(super) struct ActiveRequest(Arc<ConnectionSlot>);

impl ActiveRequest {
    /// Marks the connection as busy for the rest of its life.
    pub(super) fn keep_busy(self) {
        self.0.use_of.lock().requests += 1;
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        let mut used = self.0.use_of.lock();
        used.requests -= 1;
        if used.requests == 0 {
            self.0.idle(&mut used);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_now::now_or_never;

    use super::*;

    /// Polls a future once.
    mod futures_now {
        use std::{
            pin::pin,
            task::{Context, Poll, Waker},
        };

        pub(super) fn now_or_never<T>(future: impl Future<Output = T>) -> Option<T> {
            match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(done) => Some(done),
                Poll::Pending => None,
            }
        }
    }

    fn asked(slot: &ConnectionSlot) -> bool {
        now_or_never(slot.eviction()).is_some()
    }

    #[test]
    fn the_longest_idle_connection_is_closed_and_busy_ones_are_kept() {
        let slots = ConnectionSlots::new(3, Arc::new(Metrics::new()));
        let [first, second, third] = [(); 3].map(|()| now_or_never(slots.take()).unwrap());
        let busy = first.begin();
        // The second connection had a request since, so the third has been idle for longer.
        drop(second.begin());
        assert!(now_or_never(slots.take()).is_none());
        assert!(!asked(&first) && !asked(&second) && asked(&third));
        drop(third);
        let fourth = now_or_never(slots.take()).unwrap();
        let others = [second.begin(), fourth.begin()];
        assert!(now_or_never(slots.take()).is_none(), "all are busy");
        drop(busy);
        assert!(asked(&first), "a connection that becomes idle while another one waits is closed");
        drop((others, first));
        assert!(now_or_never(slots.take()).is_some());
        assert_eq!(slots.metrics.http_connections_evicted.get(), 2);
    }

    #[test]
    fn a_new_connection_closes_at_most_one_idle_connection() {
        let slots = ConnectionSlots::new(2, Arc::new(Metrics::new()));
        drop([(); 2].map(|()| now_or_never(slots.take()).unwrap()));
        let idle = [(); 2].map(|()| now_or_never(slots.take()).unwrap());
        assert!(now_or_never(slots.take()).is_none());
        assert_eq!(slots.metrics.http_connections_evicted.get(), 1);
        assert!(asked(&idle[0]) && !asked(&idle[1]));
    }

    #[test]
    fn closed_connections_leave_no_state() {
        let slots = ConnectionSlots::new(2, Arc::new(Metrics::new()));
        for _ in 0..10 {
            let slot = now_or_never(slots.take()).unwrap();
            drop(slot.begin());
            assert!(!slot.is_busy());
        }
        let state = slots.state.lock();
        assert_eq!((state.taken, state.idle.len(), state.wanted), (0, 0, false));
        assert_eq!(slots.metrics.http_connections.get(), 0);
    }
}
