//! Whether the cores are busy, by the time that the chain's thread waits for one. Only Linux reports it; elsewhere they
//! never count as busy.

use std::{fs, time::Duration};

use cairn_base::clock::Stopwatch;

/// The shortest time between two looks.
const PERIOD: Duration = Duration::from_secs(1);

/// The nanoseconds that a thread has spent on a core, and waiting for one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Times {
    running: u64,
    waiting: u64,
}

impl Times {
    fn parse(schedstat: &str) -> Option<Self> {
        let mut numbers = schedstat.split_whitespace().map(str::parse);
        Some(Self { running: numbers.next()?.ok()?, waiting: numbers.next()?.ok()? })
    }

    fn has_mostly_waited_since(self, before: Self) -> bool {
        self.waiting.saturating_sub(before.waiting) > self.running.saturating_sub(before.running)
    }
}

/// The last look at the cores.
pub(super) struct CoreLoad {
    looked: Stopwatch,
    times: Times,
    is_busy: bool,
}

impl CoreLoad {
    pub(super) fn new() -> Self {
        Self { looked: Stopwatch::start(), times: Times::default(), is_busy: false }
    }

    /// Whether the calling thread, which must always be the same, has lately waited longer than it has run.
    pub(super) fn is_busy(&mut self) -> bool {
        if self.looked.elapsed() >= PERIOD {
            let text = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
            let times = Times::parse(&text).unwrap_or(self.times);
            let is_busy = times.has_mostly_waited_since(self.times);
            *self = Self { looked: Stopwatch::start(), times, is_busy };
        }
        self.is_busy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cores_are_busy_if_the_thread_has_waited_longer_than_it_has_run() {
        let before = Times::parse("1000 9000 7\n").unwrap();
        for (now, expected) in
            [("1500 9600 8", Some(true)), ("1500 9400 8", Some(false)), ("", None)]
        {
            assert_eq!(Times::parse(now).map(|it| it.has_mostly_waited_since(before)), expected);
        }
    }
}
