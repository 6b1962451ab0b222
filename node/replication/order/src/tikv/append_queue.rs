//! The queue of batches that wait for the writer, on the validator that writes the log.

use std::collections::VecDeque;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::slot::{SLOT_BATCHES_MAX, SLOT_BYTES_TARGET};
use crate::forward::AppendOutcome;

/// The maximum size of the queue. More batches are rejected temporarily.
const QUEUED_BYTES_MAX: usize = 64 << 20;

/// A queued batch and the channel for its outcome. If it is dropped without an answer, the outcome
/// is unknown.
#[derive(Debug)]
pub(super) struct QueuedAppend {
    pub(super) batch: Bytes,
    pub(super) answer: oneshot::Sender<AppendOutcome>,
}

#[derive(Debug, Default)]
struct QueueState {
    is_open: bool,
    appends: VecDeque<QueuedAppend>,
    /// The total size of the batches in `appends`.
    bytes: usize,
}

/// The queue. It is open only while this validator writes the log.
#[derive(Debug, Default)]
pub(super) struct AppendQueue {
    state: Mutex<QueueState>,
    changed: Notify,
}

impl AppendQueue {
    /// Queues a batch, or returns why that is impossible.
    pub(super) fn push(
        &self,
        batch: Bytes,
    ) -> Result<oneshot::Receiver<AppendOutcome>, AppendOutcome> {
        let mut state = self.state.lock();
        if !state.is_open {
            return Err(AppendOutcome::NotLeader(None));
        }
        if state.bytes + batch.len() > QUEUED_BYTES_MAX {
            return Err(AppendOutcome::Unavailable);
        }
        let (answer, outcome) = oneshot::channel();
        state.bytes += batch.len();
        state.appends.push_back(QueuedAppend { batch, answer });
        drop(state);
        self.changed.notify_one();
        Ok(outcome)
    }

    /// Accepts batches from now on.
    pub(super) fn open(&self) {
        self.state.lock().is_open = true;
    }

    /// Accepts no more batches. The batches in the queue are reported as not appended.
    pub(super) fn close(&self) {
        let appends = {
            let mut state = self.state.lock();
            state.is_open = false;
            state.bytes = 0;
            std::mem::take(&mut state.appends)
        };
        for append in appends {
            // A caller that gave up has assumed an unknown outcome, which is also correct.
            let _ = append.answer.send(AppendOutcome::NotLeader(None));
        }
    }

    /// Waits for the *group* of batches that the next slot takes. It is unrelated to a group of transactions.
    pub(super) async fn next_group(&self) -> Vec<QueuedAppend> {
        loop {
            let group = self.take_group();
            if !group.is_empty() {
                return group;
            }
            self.changed.notified().await;
        }
    }

    /// Removes the batches that fit into one slot.
    fn take_group(&self) -> Vec<QueuedAppend> {
        let mut state = self.state.lock();
        let mut group: Vec<QueuedAppend> = Vec::new();
        let mut bytes = 0;
        while let Some(first) = state.appends.front() {
            let length = first.batch.len();
            let is_full = bytes + length > SLOT_BYTES_TARGET || group.len() == SLOT_BATCHES_MAX;
            // A batch above the target size gets a slot of its own.
            if is_full && !group.is_empty() {
                break;
            }
            state.bytes = state.bytes.checked_sub(length).expect("a queued batch is counted");
            let append = state.appends.pop_front().expect("it is at the front");
            // A caller that gave up may append the batch again, so it is dropped to avoid a
            // duplicate.
            if !append.answer.is_closed() {
                bytes += length;
                group.push(append);
            }
        }
        assert!(!state.appends.is_empty() || state.bytes == 0, "an empty queue counts no bytes");
        group
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn groups_are_limited_and_without_abandoned_batches() {
        let append_queue = AppendQueue::default();
        assert_eq!(append_queue.push(Bytes::new()).unwrap_err(), AppendOutcome::NotLeader(None));
        append_queue.open();
        let half = Bytes::from(vec![1; SLOT_BYTES_TARGET / 2]);
        let large = Bytes::from(vec![2; SLOT_BYTES_TARGET * 2]);
        let mut answers = Vec::new();
        for batch in [&half, &half, &half, &large, &half] {
            answers.push(append_queue.push(batch.clone()).unwrap());
        }
        // The caller of the second batch gives up, so the first group has the first and the third batch.
        drop(answers.remove(1));
        let sizes =
            |group: &[QueuedAppend]| group.iter().map(|it| it.batch.len()).collect::<Vec<_>>();
        assert_eq!(
            sizes(&append_queue.next_group().await),
            [half.len(), half.len()],
            "one has left"
        );
        assert_eq!(sizes(&append_queue.next_group().await), [large.len()], "it goes alone");
        append_queue.close();
        let last = answers.pop().unwrap().await;
        assert_eq!(last, Ok(AppendOutcome::NotLeader(None)), "certainly not in");
        for answer in answers {
            assert!(answer.await.is_err(), "taken and not answered: the outcome is unknown");
        }
    }

    #[test]
    fn the_queue_is_limited() {
        let append_queue = AppendQueue::default();
        append_queue.open();
        let batch = Bytes::from(vec![0; 1 << 20]);
        let answers: Vec<_> = (0..64).map(|_| append_queue.push(batch.clone()).unwrap()).collect();
        assert_eq!(append_queue.push(batch.clone()).unwrap_err(), AppendOutcome::Unavailable);
        drop(append_queue.take_group());
        assert!(append_queue.push(batch).is_ok(), "a batch was taken");
        drop(answers);
    }
}
