//! Limits the number of connections, and closes idle ones when the limit is reached.
//!
//! When all slots are taken, the connection that has been idle for the longest time is closed for a
//! new one. A new connection waits only if all others have a request in progress.

use std::{collections::BTreeMap, pin::pin, sync::Arc};

use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The connection slots of the ports that share them.
#[derive(Debug)]
pub struct ConnectionSlots {
    connections_max: usize,
    state: Mutex<SlotsState>,
    freed: Notify,
    metrics: Arc<Metrics>,
}

#[derive(Debug, Default)]
struct SlotsState {
    taken: usize,
    /// How often a connection has become idle. It numbers the keys of `idle`.
    idle_periods: u64,
    /// The eviction signal of each idle connection, the longest idle first.
    idle: BTreeMap<u64, Arc<Notify>>,
    /// Whether a new connection waits, because no connection was idle when it arrived.
    has_waiter: bool,
}

impl ConnectionSlots {
    /// Creates `connections_max` free slots.
    pub fn new(connections_max: usize, metrics: Arc<Metrics>) -> Arc<Self> {
        Arc::new(Self { connections_max, state: Mutex::default(), freed: Notify::new(), metrics })
    }

    /// Takes a slot. Closes the longest idle connection if there is none free.
    pub(super) async fn take(self: &Arc<Self>) -> Arc<ConnectionSlot> {
        loop {
            // The wait is registered before the check, so that no notification is lost. It is registered anew for
            // each check: an old notification would cause a needless check, which closes another connection.
            let mut freed = pin!(self.freed.notified());
            freed.as_mut().enable();
            if let Some(slot) = self.try_take() {
                return slot;
            }
            freed.await;
        }
    }

    /// If no slot is free, it evicts a connection, or asks for the eviction of the next one that becomes idle.
    fn try_take(self: &Arc<Self>) -> Option<Arc<ConnectionSlot>> {
        let mut state = self.state.lock();
        if state.taken < self.connections_max {
            state.taken += 1;
            drop(state);
            self.metrics.http_connections.inc();
            return Some(ConnectionSlot::new(Arc::clone(self)));
        }
        match state.idle.pop_first() {
            Some((_, eviction_signal)) => self.evict(&eviction_signal),
            None => state.has_waiter = true,
        }
        None
    }

    fn evict(&self, eviction_signal: &Notify) {
        self.metrics.http_connections_evicted.inc();
        eviction_signal.notify_one();
    }
}

/// The slot of one connection; free again when it is dropped. It belongs to the socket, so an
/// upgraded connection keeps it.
#[derive(Debug)]
pub(super) struct ConnectionSlot {
    slots: Arc<ConnectionSlots>,
    activity: Mutex<Activity>,
    eviction_signal: Arc<Notify>,
}

#[derive(Debug, Default)]
struct Activity {
    /// The requests in progress.
    requests: usize,
    /// The connection's key in [`SlotsState::idle`]; `None` while it is busy.
    idle_period: Option<u64>,
}

impl ConnectionSlot {
    fn new(slots: Arc<ConnectionSlots>) -> Arc<Self> {
        let slot = Self { slots, activity: Mutex::default(), eviction_signal: Arc::default() };
        // A connection is idle until its first request.
        slot.become_idle(&mut slot.activity.lock());
        Arc::new(slot)
    }

    /// Returns when the connection must be closed for another one.
    pub(super) async fn eviction(&self) {
        self.eviction_signal.notified().await;
    }

    /// Whether a request is in progress.
    pub(super) fn is_busy(&self) -> bool {
        self.activity.lock().requests > 0
    }

    /// Marks the connection as busy until the result is dropped.
    pub(super) fn begin_request(self: &Arc<Self>) -> ActiveRequest {
        let mut activity = self.activity.lock();
        activity.requests += 1;
        if let Some(idle_period) = activity.idle_period.take() {
            self.slots.state.lock().idle.remove(&idle_period);
        }
        drop(activity);
        ActiveRequest(Arc::clone(self))
    }

    /// Lists the connection as idle, or evicts it at once if a new connection waits.
    fn become_idle(&self, activity: &mut Activity) {
        let mut state = self.slots.state.lock();
        if state.has_waiter {
            state.has_waiter = false;
            self.slots.evict(&self.eviction_signal);
            return;
        }
        state.idle_periods += 1;
        let idle_period = state.idle_periods;
        state.idle.insert(idle_period, Arc::clone(&self.eviction_signal));
        activity.idle_period = Some(idle_period);
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut state = self.slots.state.lock();
        state.taken -= 1;
        // A waiting connection gets this slot. Any other one that waits is woken too, and asks again.
        state.has_waiter = false;
        if let Some(idle_period) = self.activity.get_mut().idle_period {
            state.idle.remove(&idle_period);
        }
        drop(state);
        self.slots.metrics.http_connections.dec();
        self.slots.freed.notify_waiters();
    }
}

/// A request in progress, until hyper drops the body of its response. hyper does that when it has buffered the last
/// chunk, so an eviction can cut off a response that a slow client is still reading.
#[derive(Debug)]
pub(super) struct ActiveRequest(Arc<ConnectionSlot>);

impl ActiveRequest {
    /// Marks the connection as busy for the rest of its life, by counting a request that never ends.
    pub(super) fn keep_busy(self) {
        self.0.activity.lock().requests += 1;
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        let mut activity = self.0.activity.lock();
        activity.requests -= 1;
        if activity.requests == 0 {
            self.0.become_idle(&mut activity);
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

    fn is_evicted(slot: &ConnectionSlot) -> bool {
        now_or_never(slot.eviction()).is_some()
    }

    #[test]
    fn the_longest_idle_connection_is_closed_and_busy_ones_are_kept() {
        let slots = ConnectionSlots::new(3, Arc::new(Metrics::new()));
        let [first, second, third] = [(); 3].map(|()| now_or_never(slots.take()).unwrap());
        let busy = first.begin_request();
        // The second connection had a request since, so the third has been idle for longer.
        drop(second.begin_request());
        assert!(now_or_never(slots.take()).is_none());
        assert!(!is_evicted(&first) && !is_evicted(&second) && is_evicted(&third));
        drop(third);
        let fourth = now_or_never(slots.take()).unwrap();
        let others = [second.begin_request(), fourth.begin_request()];
        assert!(now_or_never(slots.take()).is_none(), "all are busy");
        drop(busy);
        assert!(
            is_evicted(&first),
            "a connection that becomes idle while another one waits is closed"
        );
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
        assert!(is_evicted(&idle[0]) && !is_evicted(&idle[1]));
    }

    #[test]
    fn a_connection_that_has_waited_for_a_websocket_to_end_stays_open() {
        let slots = ConnectionSlots::new(1, Arc::new(Metrics::new()));
        let websocket = now_or_never(slots.take()).unwrap();
        websocket.begin_request().keep_busy();
        assert!(now_or_never(slots.take()).is_none());
        drop(websocket);
        let waiter = now_or_never(slots.take()).unwrap();
        assert!(!is_evicted(&waiter));
    }

    #[test]
    fn closed_connections_leave_no_state() {
        let slots = ConnectionSlots::new(2, Arc::new(Metrics::new()));
        for _ in 0..10 {
            let slot = now_or_never(slots.take()).unwrap();
            drop(slot.begin_request());
            assert!(!slot.is_busy());
        }
        let state = slots.state.lock();
        assert_eq!((state.taken, state.idle.len(), state.has_waiter), (0, 0, false));
        assert_eq!(slots.metrics.http_connections.get(), 0);
    }
}
