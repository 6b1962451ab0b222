//! Lets calls share a read of the ledger. Those that come while one read is under way wait together for the next, so
//! each gets an answer that is younger than its request.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OnceCell;

/// Reads of one kind, of which one runs at a time.
#[derive(Debug)]
pub(crate) struct SharedLookup<K, V> {
    /// The batch that has not begun.
    open: Mutex<Option<Arc<Batch<K, V>>>>,
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct Batch<K, V> {
    keys: Mutex<Vec<K>>,
    answer: OnceCell<V>,
}

impl<K: Clone, V: Clone> SharedLookup<K, V> {
    /// The answer of a read for these keys and those of other calls. One of the calls makes it with its `read`.
    pub(crate) async fn join<F: Future<Output = V>>(
        &self,
        keys: &[K],
        read: impl FnOnce(Vec<K>) -> F,
    ) -> V {
        let batch = self.enter(keys);
        let lead = async {
            let _turn = self.turn.lock().await;
            let keys = self.close(&batch);
            read(keys).await
        };
        batch.answer.get_or_init(|| lead).await.clone()
    }

    fn enter(&self, keys: &[K]) -> Arc<Batch<K, V>> {
        let mut open = self.open.lock();
        let empty = || Arc::new(Batch { keys: Mutex::new(Vec::new()), answer: OnceCell::new() });
        let batch = open.get_or_insert_with(empty);
        batch.keys.lock().extend_from_slice(keys);
        Arc::clone(batch)
    }

    /// The batch keeps its keys, because after a panic another of its calls reads them.
    fn close(&self, batch: &Arc<Batch<K, V>>) -> Vec<K> {
        self.open.lock().take_if(|open| Arc::ptr_eq(open, batch));
        batch.keys.lock().clone()
    }
}

impl<K, V> Default for SharedLookup<K, V> {
    fn default() -> Self {
        Self { open: Mutex::new(None), turn: tokio::sync::Mutex::new(()) }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        future::ready,
        pin::pin,
        task::{Context, Poll, Waker},
    };

    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn calls_that_come_during_a_read_share_the_next_one() {
        let mut context = Context::from_waker(Waker::noop());
        let lookup = SharedLookup::<u8, Vec<u8>>::default();
        let (answer, answered) = oneshot::channel::<()>();
        let mut first =
            pin!(lookup.join(&[1], |keys| async move { answered.await.map(|()| keys).unwrap() }));
        let mut second = pin!(lookup.join(&[2], ready));
        let mut third = pin!(lookup.join(&[3], |_| ready(Vec::new())));
        assert!(first.as_mut().poll(&mut context).is_pending());
        assert!(second.as_mut().poll(&mut context).is_pending());
        assert!(third.as_mut().poll(&mut context).is_pending());
        answer.send(()).unwrap();
        assert_eq!(first.poll(&mut context), Poll::Ready(vec![1]));
        assert_eq!(second.poll(&mut context), Poll::Ready(vec![2, 3]));
        assert_eq!(third.poll(&mut context), Poll::Ready(vec![2, 3]));
    }
}
