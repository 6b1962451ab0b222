//! The submitters that wait for the outcome of one transaction.

use tokio::sync::oneshot;

use crate::SubmitOutcome;

/// The channel on which one submitter waits.
pub(crate) type Waiter = oneshot::Sender<SubmitOutcome>;

/// Adds waiters. Whenever their number is a power of two, it first drops those that have disconnected, so that
/// repeated requests do not fill memory. A scan at every call would take quadratic time.
pub(crate) fn add_waiters(waiters: &mut Vec<Waiter>, new: impl IntoIterator<Item = Waiter>) {
    if waiters.len().is_power_of_two() {
        waiters.retain(|waiter| !waiter.is_closed());
    }
    waiters.extend(new);
}

pub(crate) fn send_outcome(waiters: impl IntoIterator<Item = Waiter>, outcome: &SubmitOutcome) {
    for waiter in waiters {
        // The submitter may have disconnected.
        let _ = waiter.send(outcome.clone());
    }
}
