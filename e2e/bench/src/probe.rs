//! Detects CPU time that the host takes away, with one probe thread on each core.
//!
//! A busy probe would be preempted by the load that is measured, and would count that as stolen.
//! These threads sleep instead, wake a thousand times a second, and have real-time priority
//! (SCHED_FIFO). If one wakes later than usual, no other thread of this machine can be the reason,
//! so the delay counts as stolen. After each wake, the thread runs a small, fixed piece of work; if
//! that takes longer than usual, time was stolen during it, or other virtual machines slowed the
//! core down.
//!
//! The probe measures steals of more than a millisecond completely, shorter ones in part. It does
//! not detect slower memory or disks. Kernel code with preemption disabled looks like a steal.
//!
//! Without permission for real-time priority, late wakes mean nothing and are ignored.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};

#[cfg(target_os = "linux")]
use rustix::thread::{CpuSet, gettid, sched_setaffinity};
use serde::Serialize;

use crate::{clock::now, latency::median, usage::SystemUsage};

/// Time between two wakes.
const PERIOD: Duration = Duration::from_millis(1);

/// A delay counts as a gap if it exceeds the usual one by this much.
const GAP: Duration = Duration::from_micros(30);

/// A window is measured again if a larger share of its time was stolen.
pub(crate) const STOLEN_MAX: f64 = 0.03;

/// Steps of the fixed piece of work, which takes some microseconds.
const WORK_STEPS: u64 = 4000;

/// One wake of a probe thread.
#[derive(Clone, Copy, Debug)]
struct Wake {
    /// How late it woke.
    late: Duration,
    /// How long the fixed piece of work took.
    worked: Duration,
}

/// What the probe detected during a window.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Stolen {
    /// Whether all probe threads had real-time priority; otherwise `share` means nothing.
    pub(crate) first: bool,
    /// Share of the time that was stolen, on the core with the largest share.
    pub(crate) share: f64,
    /// The longest gap, in milliseconds.
    pub(crate) longest_ms: f64,
    /// Number of gaps, on all cores.
    pub(crate) gaps: usize,
    /// How long the fixed piece of work usually took, in microseconds, on the slowest core.
    pub(crate) work_us: f64,
    /// Share of all cores' time that the host reports as stolen (`steal` in /proc/stat).
    pub(crate) said_by_host: f64,
}

impl Stolen {
    /// Whether so much was stolen that the window has to be measured again.
    pub(crate) fn is_too_much(&self) -> bool {
        (self.first && self.share > STOLEN_MAX) || self.said_by_host > STOLEN_MAX
    }
}

/// Running probe threads, one on each core.
pub(crate) struct Probe {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<CoreWakes>>,
    before: SystemUsage,
}

/// The measurements of one core.
struct CoreWakes {
    first: bool,
    wakes: Vec<Wake>,
}

impl Probe {
    /// Starts a thread on each core.
    pub(crate) fn start() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let stop = Arc::new(AtomicBool::new(false));
        let threads = (0..cores)
            .map(|core| {
                let stop = Arc::clone(&stop);
                std::thread::spawn(move || watch(core, &stop))
            })
            .collect();
        Self { stop, threads, before: SystemUsage::now() }
    }

    /// Stops the threads and returns what they measured.
    pub(crate) fn end(self) -> Stolen {
        let said_by_host = SystemUsage::now().since(&self.before).stolen_share();
        self.stop.store(true, Ordering::Relaxed);
        let cores = self.threads.into_iter().map(|thread| thread.join());
        let cores: Vec<CoreWakes> = cores.map(|core| core.expect("probes do not panic")).collect();
        sum(&cores, said_by_host)
    }
}

fn watch(core: usize, stop: &AtomicBool) -> CoreWakes {
    let first = run_first_on(core);
    let mut wakes = Vec::with_capacity(64 * 1024);
    let mut due = now();
    while !stop.load(Ordering::Relaxed) {
        // After a late wake, the next one is due a period from now: its delay has been counted.
        due = (due + PERIOD).max(now());
        std::thread::sleep(due.saturating_duration_since(now()));
        let woke = now();
        work();
        wakes.push(Wake { late: woke.saturating_duration_since(due), worked: woke.elapsed() });
    }
    CoreWakes { first, wakes }
}

#[cfg(not(target_os = "linux"))]
fn run_first_on(_core: usize) -> bool {
    false
}

/// Binds this thread to a core, and requests real-time priority for it. Returns whether both were granted.
#[cfg(target_os = "linux")]
fn run_first_on(core: usize) -> bool {
    let mut here = CpuSet::new();
    here.set(core);
    if sched_setaffinity(None, &here).is_err() {
        return false;
    }
    let thread = gettid().as_raw_nonzero().to_string();
    let asked = std::process::Command::new("chrt")
        .args(["--fifo", "--pid", "1", &thread])
        .stdout(std::process::Stdio::null())
        .stderr(std::process::Stdio::null())
        .status();
    asked.is_ok_and(|status| status.success())
}

/// The fixed piece of work. Each step depends on the one before it.
fn work() {
    let mut state = std::hint::black_box(88_172_645_463_325_252_u64);
    for _ in 0..WORK_STEPS {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
    }
    std::hint::black_box(state);
}

fn sum(cores: &[CoreWakes], said_by_host: f64) -> Stolen {
    let seen: Vec<Gaps> = cores.iter().map(|core| gaps(&core.wakes)).collect();
    let most = |of: fn(&Gaps) -> f64| seen.iter().map(of).fold(0.0, f64::max);
    Stolen {
        first: !cores.is_empty() && cores.iter().all(|core| core.first),
        share: most(|gaps| gaps.share),
        longest_ms: most(|gaps| gaps.longest.as_secs_f64() * 1e3),
        gaps: seen.iter().map(|gaps| gaps.count).sum(),
        work_us: most(|gaps| gaps.work.as_secs_f64() * 1e6),
        said_by_host,
    }
}

/// The gaps of one core.
struct Gaps {
    share: f64,
    longest: Duration,
    count: usize,
    work: Duration,
}

fn gaps(wakes: &[Wake]) -> Gaps {
    let usual = |of: fn(&Wake) -> Duration| {
        let all: Vec<f64> = wakes.iter().map(|wake| of(wake).as_secs_f64()).collect();
        Duration::from_secs_f64(median(&all).unwrap_or(0.0))
    };
    let late = usual(|wake| wake.late);
    let work = usual(|wake| wake.worked);
    let mut seen = Gaps { share: 0.0, longest: Duration::ZERO, count: 0, work };
    let mut stolen = Duration::ZERO;
    let mut watched = Duration::ZERO;
    for wake in wakes {
        watched += PERIOD + wake.late.saturating_sub(late);
        for (took, usual) in [(wake.late, late), (wake.worked, work)] {
            let gap = took.saturating_sub(usual);
            if gap > GAP {
                stolen += gap;
                seen.count += 1;
                seen.longest = seen.longest.max(gap);
            }
        }
    }
    if !watched.is_zero() {
        seen.share = stolen.as_secs_f64() / watched.as_secs_f64();
    }
    seen
}

#[cfg(test)]
mod tests {
    use super::*;

    fn micros(us: u64) -> Duration {
        Duration::from_micros(us)
    }

    #[test]
    fn a_gap_is_a_delay_of_thirty_microseconds_more_than_usual() {
        #[rustfmt::skip]
        let table = [ // usual lateness, usual work, then one wake: late, worked; gaps, stolen share of 100 ms
            (50,  5,    50,    5, 0, 0.0,   "nothing happened"),
            (50,  5,    79,    5, 0, 0.0,   "less than a gap"),
            (50,  5,    90,    5, 1, 0.0004, "woken late"),
            (50,  5,    50,  105, 1, 0.001, "held while it worked"),
            (50,  5, 10_050,   5, 1, 0.091, "ten milliseconds, measured completely"),
            (500, 5,   520,    5, 0, 0.0,   "slow timers are not stolen time"),
        ];
        for (late, worked, once_late, once_worked, count, share, why) in table {
            let usual = Wake { late: micros(late), worked: micros(worked) };
            let mut wakes = vec![usual; 99];
            wakes.push(Wake { late: micros(once_late), worked: micros(once_worked) });
            let seen = gaps(&wakes);
            assert_eq!(seen.count, count, "{why}");
            assert!((seen.share - share).abs() < 0.0005, "{why}: {}", seen.share);
        }
        assert_eq!(gaps(&[]).count, 0, "no wake in the window");
    }

    #[test]
    fn a_window_is_discarded_only_if_time_was_certainly_stolen() {
        #[rustfmt::skip]
        let table = [ // ran first, share, said by the host
            (true,  0.0,   0.0,  false, "quiet"),
            (true,  0.03,  0.0,  false, "the most that is accepted"),
            (true,  0.031, 0.0,  true,  "more"),
            (false, 0.5,   0.0,  false, "without real-time priority, delays mean nothing"),
            (false, 0.0,   0.04, true,  "the host reports it"),
        ];
        for (first, share, said_by_host, again, why) in table {
            let longest_ms = 0.0;
            let gaps = 0;
            let work_us = 0.0;
            let stolen = Stolen { first, share, longest_ms, gaps, work_us, said_by_host };
            assert_eq!(stolen.is_too_much(), again, "{why}");
        }
    }

    #[test]
    fn the_probe_starts_and_stops() {
        let probe = Probe::start();
        std::thread::sleep(Duration::from_millis(50));
        let stolen = probe.end();
        assert!((0.0..=1.0).contains(&stolen.share), "{stolen:?}");
    }
}
