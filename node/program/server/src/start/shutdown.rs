//! The signals that end a validator in order.

use std::time::Duration;

use cairn_base::exit::Failure;
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    time::{Instant, sleep_until},
};

use super::founding::LOG_TARGET;

/// Kubernetes sends SIGTERM before it has removed the pod from its Services. Clients still connect for this long,
/// so the validator goes on serving them.
const ENDPOINTS_PAUSE: Duration = Duration::from_secs(3);

/// SIGTERM and Ctrl-C.
pub(super) struct ShutdownSignal {
    terminate: Signal,
    interrupt: Signal,
    /// Set by the first signal.
    ends_at: Option<Instant>,
}

impl ShutdownSignal {
    pub(super) fn listen() -> Result<Self, Failure> {
        let listen = |kind| {
            signal(kind).map_err(|error| {
                Failure::general(format!("no handler for signals could be installed: {error}"))
            })
        };
        Ok(Self {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            ends_at: None,
        })
    }

    /// Returns when it is time to end. It is cancel safe: a later call remembers the signal.
    pub(super) async fn requested(&mut self) {
        let ends_at = match self.ends_at {
            Some(ends_at) => ends_at,
            None => {
                let pause = tokio::select! {
                    _ = self.terminate.recv() => {
                        tracing::info!(target: LOG_TARGET, "SIGTERM: ends");
                        let in_kubernetes = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
                        if in_kubernetes { ENDPOINTS_PAUSE } else { Duration::ZERO }
                    }
                    _ = self.interrupt.recv() => {
                        tracing::info!(target: LOG_TARGET, "SIGINT: ends");
                        Duration::ZERO
                    }
                };
                *self.ends_at.insert(Instant::now() + pause)
            }
        };
        sleep_until(ends_at).await;
    }
}
