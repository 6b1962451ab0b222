//! Connects `tikv-client` to PD, with a time limit for each member.
//!
//! Whichever endpoint it is given, `tikv-client` 0.4 first asks PD's followers, one after the other,
//! and waits for each without a limit. It goes on to the next member only after an error. Its sockets
//! belong to the runtime in whose context it was polled, and fail when that runtime ends. So when a
//! member stays silent, this module ends that runtime and continues in a new one.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    task::Poll,
    time::Duration,
};

use tikv_client::TransactionClient;
use tokio::time::{Instant, sleep};

use crate::{
    error::{AttemptError, RetryAction},
    runtime::OwnedRuntime,
};

/// How long a member may take for one step: a lookup, a handshake or an answer.
const SILENCE_MAX: Duration = Duration::from_secs(1);
/// A PD of seven members works while three of them are silent.
const SILENT_MEMBERS_MAX: usize = 3;

/// A connected client, which works until its runtime is dropped.
pub(crate) struct Dialed {
    pub(crate) client: TransactionClient,
    pub(crate) runtime: OwnedRuntime,
}

/// Runs a constructor of the client.
pub(crate) async fn dial(
    connecting: impl Future<Output = tikv_client::Result<TransactionClient>>,
) -> Result<Dialed, AttemptError> {
    let mut connecting = pin!(connecting);
    for _ in 0..=SILENT_MEMBERS_MAX {
        let runtime = OwnedRuntime::start("tikv-io").map_err(tikv_client::Error::from)?;
        if let Some(connected) = poll_until_silent(&runtime, connecting.as_mut()).await {
            return Ok(Dialed { client: connected?, runtime });
        }
    }
    Err(AttemptError::new(RetryAction::Later, "the members of PD do not answer"))
}

/// Polls a future in the context of a runtime, until it is ready or has not been woken for [`SILENCE_MAX`].
async fn poll_until_silent<F: Future>(
    runtime: &OwnedRuntime,
    mut future: Pin<&mut F>,
) -> Option<F::Output> {
    let mut silence = pin!(sleep(SILENCE_MAX));
    poll_fn(|context| {
        let _entered = runtime.handle().enter();
        if let Poll::Ready(output) = future.as_mut().poll(context) {
            return Poll::Ready(Some(output));
        }
        // Unless the timer has caused this poll, the future has made progress, and the silence begins anew.
        if !silence.is_elapsed() {
            silence.as_mut().reset(Instant::now() + SILENCE_MAX);
        }
        silence.as_mut().poll(context).map(|()| None)
    })
    .await
}
