//! The errors after which a call is repeated.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

use crate::{Store, StoreError, memory::MemoryStore, retrying::RetryingStore, testing::Federation};

fn retrying() -> Arc<RetryingStore> {
    Arc::new(RetryingStore::new(Arc::new(MemoryStore::new(&Federation::new(1).genesis))))
}

fn away() -> StoreError {
    StoreError::Unreachable("away".to_owned())
}

#[test]
fn calls_wait_during_an_outage() {
    let calls = AtomicUsize::new(0);
    let outage = || match calls.fetch_add(1, Ordering::Relaxed) {
        0..3 => Err(away()),
        _ => Ok("there"),
    };
    assert_eq!(retrying().retry("testing", outage).unwrap(), "there");
    assert_eq!(calls.into_inner(), 4);
}

fn full(may_retry: bool) -> StoreError {
    let source = std::io::ErrorKind::StorageFull.into();
    StoreError::Full { path: "here".to_owned(), source, may_retry }
}

#[test]
fn space_is_waited_for_when_nothing_was_written() {
    let mut answers = [Ok(()), Err(full(true))].into_iter();
    assert!(retrying().retry("testing", || answers.next_back().unwrap()).is_ok());
}

#[test]
fn other_errors_are_returned_immediately() {
    for error in [StoreError::Foreign("not ours".to_owned()), full(false)] {
        let text = error.to_string();
        let mut answers = [Err::<(), _>(error)].into_iter();
        let returned = retrying().retry("testing", || answers.next().unwrap()).unwrap_err();
        assert_eq!(returned.to_string(), text);
    }
}

#[test]
fn calls_fail_after_the_end() {
    let retrying = retrying();
    let waiting = Arc::clone(&retrying);
    let waits = thread::spawn(move || waiting.retry("testing", || Err::<(), _>(away())));
    retrying.interrupt();
    assert!(matches!(waits.join().unwrap(), Err(StoreError::Unreachable(_))));
}
