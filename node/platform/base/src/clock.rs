//! Time and random numbers. No other module reads them from the system.
#![expect(
    clippy::disallowed_methods,
    reason = "the only module that reads the clock and random bytes"
)]

mod jumps;

use std::{
    sync::{LazyLock, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use rustix::time::{ClockId, clock_gettime};

use self::jumps::{JumpDetector, Reading};

/// The clock that nobody can set, and that counts sleep.
#[cfg(any(target_os = "linux", target_os = "android"))]
const UPTIME: ClockId = ClockId::Boottime;
#[cfg(not(any(target_os = "linux", target_os = "android")))]
const UPTIME: ClockId = ClockId::Monotonic;

/// Both clocks are read again if the thread was interrupted for longer between them.
const READING_MS_MAX: i64 = 100;

/// Unix time in milliseconds, by this machine's clock.
pub fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Unix time in nanoseconds, by this machine's clock.
pub fn unix_ns() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}

/// Unix time in milliseconds, without the jumps that this machine's clock has made since the first call. A node uses it
/// for everything that cannot be undone.
///
/// A jump is accepted once it has lasted for its own size, and at least ten minutes.
pub fn steady_ms() -> u64 {
    // Another thread's later reading can overtake this one, which at most delays the acceptance of a jump.
    let reading = read_both();
    let jump_ms = detector().jump_ms(reading);
    u64::try_from(reading.unix_ms.saturating_sub(jump_ms)).unwrap_or(0)
}

/// How far this machine's clock is ahead of [`steady_ms`]. It is negative after a jump back.
pub fn jump_ms() -> i64 {
    let reading = read_both();
    detector().jump_ms(reading)
}

/// Lets [`steady_ms`] follow a jump that [`jump_ms`] has returned, because it was a correction.
pub fn accept_jump(jump_ms: i64) {
    detector().accept(jump_ms);
}

fn detector() -> MutexGuard<'static, JumpDetector> {
    static DETECTOR: LazyLock<Mutex<JumpDetector>> =
        LazyLock::new(|| Mutex::new(JumpDetector::new(read_both())));
    DETECTOR.lock().unwrap_or_else(PoisonError::into_inner)
}

fn read_both() -> Reading {
    let read_uptime_ms = || {
        let time = Duration::try_from(clock_gettime(UPTIME)).unwrap_or_default();
        i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
    };
    loop {
        let uptime_ms = read_uptime_ms();
        let unix_ms = i64::try_from(unix_ms()).unwrap_or(i64::MAX);
        if read_uptime_ms() - uptime_ms <= READING_MS_MAX {
            return Reading { unix_ms, uptime_ms };
        }
    }
}

/// A running stopwatch.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts now.
    pub fn start() -> Self {
        Self(Instant::now())
    }
    /// Since the start.
    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
    /// From its start to that of another; nothing when that one was the earlier.
    pub fn until(&self, later: &Self) -> Duration {
        later.0.saturating_duration_since(self.0)
    }
    /// Since the start, in seconds.
    pub fn seconds(&self) -> f64 {
        self.elapsed().as_secs_f64()
    }
}

/// Random bytes from the operating system.
///
/// # Panics
/// When the operating system has none to give: keys made without them would be worse.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the operating system gives random bytes");
    bytes
}
