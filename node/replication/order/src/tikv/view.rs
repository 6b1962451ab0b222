//! What this validator knows of the log: its end, and its last slots.

use std::{collections::VecDeque, sync::Arc};

use cairn_ledger::ids::Position;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::slot::Slot;

/// The maximum size of the slots in memory.
const RECENT_BYTES_MAX: usize = 32 << 20;
/// This many released slots stay in memory, in which a validator looks for its own appends.
const RELEASED_KEPT: usize = 16;
/// The maximum number of slots whose sizes are recorded. It is greater than the number that is
/// retained.
const SIZES_MAX: usize = 1 << 16;

#[derive(Debug, Default)]
struct State {
    /// The first position of the next slot.
    next: u64,
    /// The term of the last slot.
    term: u64,
    recent: VecDeque<Arc<Slot>>,
    recent_bytes: usize,
    /// The last position and the size of each known slot.
    sizes: VecDeque<(u64, usize)>,
    /// Older slots that were read again from TiKV.
    reread: Vec<Arc<Slot>>,
    /// This validator's blocks contain the log up to this position.
    released: u64,
    /// Why no more slots can be read.
    alarm: Option<String>,
}

/// Shared by the follower, the writer and readers.
#[derive(Debug)]
pub(super) struct LogView {
    state: Mutex<State>,
    end: watch::Sender<Position>,
}

impl LogView {
    /// Begins after a position that blocks contain.
    pub(super) fn after(released: u64) -> Self {
        let state = State { next: released + 1, released, ..State::default() };
        let (end, _) = watch::channel(Position(released));
        Self { state: Mutex::new(state), end }
    }

    pub(super) fn end(&self) -> &watch::Sender<Position> {
        &self.end
    }

    pub(super) fn next(&self) -> u64 {
        self.state.lock().next
    }

    pub(super) fn term(&self) -> u64 {
        self.state.lock().term
    }

    pub(super) fn released(&self) -> u64 {
        self.state.lock().released
    }

    pub(super) fn alarm(&self) -> Option<String> {
        self.state.lock().alarm.clone()
    }

    /// Adds the next slot. Returns false if the slot is not the next one.
    pub(super) fn take(&self, slot: Slot) -> bool {
        let mut state = self.state.lock();
        if slot.first != state.next {
            return false;
        }
        state.next = slot.last() + 1;
        state.term = state.term.max(slot.term);
        state.alarm = None;
        let bytes = slot.bytes();
        state.sizes.push_back((slot.last(), bytes));
        if state.sizes.len() > SIZES_MAX {
            state.sizes.pop_front();
        }
        state.recent_bytes += bytes;
        state.recent.push_back(Arc::new(slot));
        while state.recent_bytes > RECENT_BYTES_MAX && state.recent.len() > 1 {
            let oldest = state.recent.pop_front().expect("there are two");
            state.recent_bytes -= oldest.bytes();
        }
        // Under the lock, so that the end never decreases.
        self.end.send_replace(Position(state.next - 1));
        true
    }

    /// Continues at the beginning of another slot. `term` is that of the slot before it, if it is
    /// known.
    pub(super) fn restart_at(&self, next: u64, term: u64) {
        let mut state = self.state.lock();
        state.term = term;
        state.recent.clear();
        state.recent_bytes = 0;
        state.reread.clear();
        state.sizes.clear();
        state.alarm = None;
        state.next = next;
        self.end.send_replace(Position(next - 1));
    }

    /// Records that no more slots can be read. Returns whether the reason is new.
    pub(super) fn raise_alarm(&self, alarm: String) -> bool {
        let mut state = self.state.lock();
        let news = state.alarm.as_ref() != Some(&alarm);
        state.alarm = Some(alarm);
        news
    }

    /// Records that the invalid slot was removed, so that the log can be read again.
    pub(super) fn clear_alarm(&self) {
        if let Some(alarm) = self.state.lock().alarm.take() {
            tracing::info!(target: "cairn_node::order::tikv::view", alarm, "the log can be read again");
        }
    }

    /// Blocks contain the log up to this position.
    pub(super) fn release(&self, up_to: u64) {
        let mut state = self.state.lock();
        state.released = state.released.max(up_to);
        while state.recent.get(RELEASED_KEPT).is_some_and(|slot| slot.last() <= up_to) {
            let oldest = state.recent.pop_front().expect("it is at the front");
            state.recent_bytes -= oldest.bytes();
        }
        state.reread.retain(|slot| slot.last() > up_to);
    }

    /// The slot with a position, if it is in memory.
    pub(super) fn find(&self, position: u64) -> Option<Arc<Slot>> {
        let state = self.state.lock();
        let at = state.recent.partition_point(|slot| slot.last() < position);
        let holds = |slot: &&Arc<Slot>| slot.first <= position && position <= slot.last();
        let reread = || state.reread.iter().find(holds);
        state.recent.get(at).filter(holds).or_else(reread).cloned()
    }

    /// Replaces the slots that were read again.
    pub(super) fn keep_reread(&self, slots: Vec<Arc<Slot>>) {
        self.state.lock().reread = slots;
    }

    /// The last position of the slots that are more than this number of bytes or positions before
    /// the end.
    pub(super) fn exceeding(&self, bytes: usize, positions: u64) -> u64 {
        let state = self.state.lock();
        let mut sum = 0_usize;
        let by_bytes = state.sizes.iter().rev().find_map(|(last, size)| {
            sum = sum.saturating_add(*size);
            (sum > bytes).then_some(*last)
        });
        by_bytes.unwrap_or(0).max((state.next - 1).saturating_sub(positions))
    }
}
