//! The send queues of one connection, bounded in frames and in bytes. Votes and requests of the log are sent
//! before blocks.

use std::{collections::VecDeque, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout_at},
};

use super::{
    Channel,
    frame::{Frame, PAYLOAD_BYTES_MAX},
};

#[derive(Clone, Copy, Debug)]
struct Bounds {
    frames: usize,
    bytes: usize,
}

/// For votes and the log: hundreds of rounds, or about thirty of the log's largest batches.
const URGENT: Bounds = Bounds { frames: 8192, bytes: 32 << 20 };

/// For the other channels, such as blocks and the batches of the direct path: a few of the largest blocks.
const BULK: Bounds = Bounds { frames: 1024, bytes: 32 << 20 };

// Each queue takes at least two of the largest frames.
const _: () = assert!(2 * PAYLOAD_BYTES_MAX <= URGENT.bytes && 2 * PAYLOAD_BYTES_MAX <= BULK.bytes);

/// How long a deferred frame waits for another one.
const DEFERRED_MAX: Duration = Duration::from_millis(20);

/// Why a frame was not queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PushError {
    Full,
    Closed,
}

#[derive(Debug)]
struct Queue {
    frames: VecDeque<Frame>,
    bytes: usize,
    bounds: Bounds,
}

impl Queue {
    fn new(bounds: Bounds) -> Self {
        Self { frames: VecDeque::new(), bytes: 0, bounds }
    }

    fn push(&mut self, frame: Frame) -> Result<(), PushError> {
        let bytes = self.bytes + frame.wire_bytes();
        if self.frames.len() >= self.bounds.frames || bytes > self.bounds.bytes {
            return Err(PushError::Full);
        }
        self.bytes = bytes;
        self.frames.push_back(frame);
        Ok(())
    }

    fn pop(&mut self) -> Option<Frame> {
        let frame = self.frames.pop_front()?;
        self.bytes -= frame.wire_bytes();
        Some(frame)
    }
}

#[derive(Debug)]
struct Queues {
    urgent: Queue,
    bulk: Queue,
    /// Set while all queued frames are deferred: when the first of them is due.
    deferred_until: Option<Instant>,
    is_closed: bool,
}

impl Queues {
    fn new() -> Self {
        Self {
            urgent: Queue::new(URGENT),
            bulk: Queue::new(BULK),
            deferred_until: None,
            is_closed: false,
        }
    }

    fn push(&mut self, frame: Frame) -> Result<(), PushError> {
        if self.is_closed {
            return Err(PushError::Closed);
        }
        match frame.channel {
            Channel::Chain | Channel::Order => self.urgent.push(frame),
            Channel::Blocks | Channel::Recovery | Channel::Batches | Channel::Reads => {
                self.bulk.push(frame)
            }
        }
    }
}

/// The two queues. Any number of tasks push, one pops.
#[derive(Debug)]
pub(super) struct Outbox {
    queues: Mutex<Queues>,
    /// Wakes the task that pops.
    changed: Notify,
    /// Wakes all tasks that wait in [`Outbox::closed`].
    closed: watch::Sender<bool>,
}

impl Outbox {
    pub(super) fn new() -> Self {
        Self {
            queues: Mutex::new(Queues::new()),
            changed: Notify::new(),
            closed: watch::Sender::new(false),
        }
    }

    /// Queues a frame. It never waits for room.
    pub(super) fn push(&self, frame: Frame) -> Result<(), PushError> {
        {
            let mut queues = self.queues.lock();
            queues.push(frame)?;
            queues.deferred_until = None;
        }
        self.changed.notify_one();
        Ok(())
    }

    /// Queues a frame that leaves with the next one, or after [`DEFERRED_MAX`]. That saves a write here, and
    /// a read at the peer.
    pub(super) fn push_deferred(&self, frame: Frame) -> Result<(), PushError> {
        let mut queues = self.queues.lock();
        let is_first = queues.urgent.frames.is_empty() && queues.bulk.frames.is_empty();
        queues.push(frame)?;
        // Behind other frames it needs no deadline and no wake-up, because it leaves with them.
        if is_first {
            queues.deferred_until = Some(Instant::now() + DEFERRED_MAX);
            drop(queues);
            self.changed.notify_one();
        }
        Ok(())
    }

    /// Bytes in both queues.
    pub(super) fn bytes(&self) -> usize {
        let queues = self.queues.lock();
        queues.urgent.bytes + queues.bulk.bytes
    }

    /// The next frame to send, urgent ones first, if there is one now.
    pub(super) fn pop(&self) -> Option<Frame> {
        let mut queues = self.queues.lock();
        queues.deferred_until = None;
        queues.urgent.pop().or_else(|| queues.bulk.pop())
    }

    /// The next frame to send; `None` when the outbox is closed.
    pub(super) async fn next(&self) -> Option<Frame> {
        loop {
            let Queues { is_closed, deferred_until, .. } = *self.queues.lock();
            if is_closed {
                return None;
            }
            // Deferred frames leave at their deadline. Any change before it starts the loop again.
            if let Some(until) = deferred_until
                && timeout_at(until, self.changed.notified()).await.is_ok()
            {
                continue;
            }
            if let Some(frame) = self.pop() {
                return Some(frame);
            }
            // A push between the pop and this wait is not lost: `notify_one` keeps a permit.
            self.changed.notified().await;
        }
    }

    /// Drops the queued frames, rejects further ones, and wakes all waiting tasks.
    pub(super) fn close(&self) {
        *self.queues.lock() = Queues { is_closed: true, ..Queues::new() };
        self.changed.notify_one();
        self.closed.send_replace(true);
    }

    /// Waits until the outbox is closed.
    pub(super) async fn closed(&self) {
        // The sender lives as long as `self`, so this ends only with `true`.
        let _ = self.closed.subscribe().wait_for(|is_closed| *is_closed).await;
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::frame::Kind;

    fn frame(channel: Channel, id: u64, size: usize) -> Frame {
        Frame { channel, kind: Kind::OneWay, id, payload: Bytes::from(vec![0; size]) }
    }

    #[test]
    fn votes_and_the_log_are_sent_before_blocks() {
        let outbox = Outbox::new();
        let order = [(Channel::Blocks, 1), (Channel::Chain, 2), (Channel::Order, 3)];
        for (channel, id) in order {
            outbox.push(frame(channel, id, 10)).unwrap();
        }
        let sent: Vec<u64> = std::iter::from_fn(|| outbox.pop()).map(|frame| frame.id).collect();
        assert_eq!(sent, [2, 3, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_deferred_frame_leaves_with_another_or_after_its_time() {
        #[rustfmt::skip]
        let table = [
            ([true, true],  DEFERRED_MAX),
            ([true, false], Duration::ZERO),
            ([false, true], Duration::ZERO),
        ];
        let outbox = Outbox::new();
        for (deferred, waited) in table {
            let began = Instant::now();
            for (is_deferred, id) in deferred.into_iter().zip(1..) {
                let push = if is_deferred { Outbox::push_deferred } else { Outbox::push };
                push(&outbox, frame(Channel::Batches, id, 0)).unwrap();
            }
            let sent = [outbox.next().await.unwrap().id, outbox.next().await.unwrap().id];
            assert_eq!((sent, began.elapsed()), ([1, 2], waited), "{deferred:?}");
        }
    }

    #[test]
    fn a_full_queue_rejects_frames_until_one_is_taken() {
        #[rustfmt::skip]
        let table = [
            (Channel::Chain,  10,        URGENT.frames, "by frames"),
            (Channel::Order,   1 << 20,   31,            "by bytes: heads count too"),
            (Channel::Blocks, 4 << 20,   7,             "by bytes"),
        ];
        for (channel, size, fit, why) in table {
            let outbox = Outbox::new();
            let pushed = (0..).take_while(|n| outbox.push(frame(channel, *n, size)).is_ok());
            assert_eq!(pushed.count(), fit, "{why}");
            assert_eq!(outbox.push(frame(channel, 0, size)), Err(PushError::Full), "{why}");
            outbox.pop().unwrap();
            assert_eq!(outbox.push(frame(channel, 0, size)), Ok(()), "{why}");
        }
    }

    #[test]
    fn queued_blocks_leave_room_for_votes() {
        let outbox = Outbox::new();
        while outbox.push(frame(Channel::Blocks, 0, 1 << 20)).is_ok() {}
        assert_eq!(outbox.push(frame(Channel::Chain, 1, 100)), Ok(()));
    }

    #[test]
    fn a_closed_outbox_is_empty_and_rejects_frames() {
        let outbox = Outbox::new();
        outbox.push(frame(Channel::Chain, 1, 10)).unwrap();
        outbox.close();
        assert_eq!(outbox.push(frame(Channel::Chain, 2, 10)), Err(PushError::Closed));
        assert_eq!(outbox.pop(), None);
    }
}
