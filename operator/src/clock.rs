//! Time and random numbers. No other module reads them from the system.

use std::time::Duration;

pub(crate) use cairn_base::clock::Stopwatch;
use jiff::Timestamp;

/// The time of day by this machine's clock. It is compared with deadlines that are minutes away.
/// `plan::turns`, which decides whose turn it is to restart, first corrects it by the clocks of the validators.
#[must_use]
pub(crate) fn now() -> Timestamp {
    Timestamp::now()
}

/// A random number, to distinguish processes and to spread load. Not for secrets.
#[must_use]
pub(crate) fn random() -> u64 {
    u64::from_le_bytes(cairn_base::clock::random())
}

/// A random duration between 0.8 and 1.2 times this one, so that retries do not coincide.
#[must_use]
pub(crate) fn jittered(duration: Duration) -> Duration {
    cairn_base::backoff::jitter(duration, 0.8..1.2)
}
