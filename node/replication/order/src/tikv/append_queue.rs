//! The queue of batches that wait for the writer, on the validator that writes the log.

use std::collections::VecDeque;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::slot::{SLOT_BATCHES_MAX, SLOT_BYTES};
use crate::forward::Forwarded;

/// The maximum size of the queue. More batches are rejected temporarily.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// A queued batch and the channel for its outcome. If it is dropped without an answer, the outcome
/// is unknown.
#[derive(Debug)]
pub(super) struct Append {
    pub(super) batch: Bytes,
    pub(super) answer: oneshot::Sender<Forwarded>,
}

#[derive(Debug, Default)]
struct Waiting {
    open: bool,
    append_all: VecDeque<Append>,
    bytes: usize,
}

/// The queue. It is open only while this validator writes the log.
#[derive(Debug, Default)]
pub(super) struct AppendQueue {
    waiting: Mutex<Waiting>,
    changed: Notify,
}

impl AppendQueue {
    /// Queues a batch, or returns why that is impossible.
    pub(super) fn put(&self, batch: Bytes) -> Result<oneshot::Receiver<Forwarded>, Forwarded> {
        let mut waiting = self.waiting.lock();
        if !waiting.open {
            return Err(Forwarded::NotLeader(None));
        }
        if waiting.bytes + batch.len() > WAITING_BYTES_MAX {
            return Err(Forwarded::Unavailable);
        }
        let (answer, answered) = oneshot::channel();
        waiting.bytes += batch.len();
        waiting.append_all.push_back(Append { batch, answer });
        drop(waiting);
        self.changed.notify_one();
        Ok(answered)
    }

    /// Accepts batches from now on.
    pub(super) fn open(&self) {
        self.waiting.lock().open = true;
    }

    /// Accepts no more batches. Those in the queue are reported as not appended.
    pub(super) fn close(&self) {
        let append_all = {
            let mut waiting = self.waiting.lock();
            waiting.open = false;
            waiting.bytes = 0;
            std::mem::take(&mut waiting.append_all)
        };
        for append in append_all {
            // A caller that gave up has assumed an unknown outcome, which is also correct.
            let _ = append.answer.send(Forwarded::NotLeader(None));
        }
    }

    /// Waits for the batches of the next slot.
    pub(super) async fn next(&self) -> Vec<Append> {
        loop {
            let group = self.group();
            if !group.is_empty() {
                return group;
            }
            self.changed.notified().await;
        }
    }

    fn group(&self) -> Vec<Append> {
        let mut waiting = self.waiting.lock();
        let mut group: Vec<Append> = Vec::new();
        let mut bytes = 0;
        while let Some(first) = waiting.append_all.front() {
            let length = first.batch.len();
            let full = bytes + length > SLOT_BYTES || group.len() == SLOT_BATCHES_MAX;
            if full && !group.is_empty() {
                break;
            }
            waiting.bytes -= length;
            let append = waiting.append_all.pop_front().expect("it is at the front");
            // A caller that gave up may append the batch again, so it is dropped to avoid a
            // duplicate.
            if !append.answer.is_closed() {
                bytes += length;
                group.push(append);
            }
        }
        group
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn groups_are_limited_and_without_abandoned_batches() {
        let append_queue = AppendQueue::default();
        assert_eq!(append_queue.put(Bytes::new()).unwrap_err(), Forwarded::NotLeader(None));
        append_queue.open();
        let half = Bytes::from(vec![1; SLOT_BYTES / 2]);
        let large = Bytes::from(vec![2; SLOT_BYTES * 2]);
        let mut answers = Vec::new();
        for batch in [&half, &half, &half, &large, &half] {
            answers.push(append_queue.put(batch.clone()).unwrap());
        }
        drop(answers.remove(1));
        let sizes = |group: &[Append]| group.iter().map(|it| it.batch.len()).collect::<Vec<_>>();
        assert_eq!(sizes(&append_queue.next().await), [half.len(), half.len()], "one has left");
        assert_eq!(sizes(&append_queue.next().await), [large.len()], "it goes alone");
        append_queue.close();
        let last = answers.pop().unwrap().await;
        assert_eq!(last, Ok(Forwarded::NotLeader(None)), "certainly not in");
        for answer in answers {
            assert!(answer.await.is_err(), "taken and not answered: the outcome is unknown");
        }
    }

    #[test]
    fn the_queue_is_limited() {
        let append_queue = AppendQueue::default();
        append_queue.open();
        let batch = Bytes::from(vec![0; 1 << 20]);
        let answers: Vec<_> = (0..64).map(|_| append_queue.put(batch.clone()).unwrap()).collect();
        assert_eq!(append_queue.put(batch.clone()).unwrap_err(), Forwarded::Unavailable);
        drop(append_queue.group());
        assert!(append_queue.put(batch).is_ok(), "a batch was taken");
        drop(answers);
    }
}
