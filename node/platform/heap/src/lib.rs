//! Returns free memory to the system.
//!
//! glibc keeps freed pages that lie between used ones. Under load they are soon used again, and returning
//! them would cost a page fault each. So they are returned while the process is quiet.

use std::{fs, io, thread, time::Duration};

/// The interval of looks at the process.
const PERIOD: Duration = Duration::from_secs(2);
/// A quiet process uses at most so many ticks of 10 ms in a period: a twentieth of a core.
const QUIET_TICKS: u64 = 10;

/// Starts the thread `heap`, which runs until the process ends.
///
/// # Errors
/// When the thread cannot be started.
pub fn trim_while_quiet() -> io::Result<()> {
    let watch = || {
        let mut schedule = Schedule::default();
        loop {
            thread::sleep(PERIOD);
            if used_ticks().is_some_and(|ticks| schedule.is_due(ticks)) {
                trim();
            }
        }
    };
    thread::Builder::new().name("heap".to_owned()).spawn(watch).map(drop)
}

/// The processor time at the last look and at the last trim, in ticks.
#[derive(Default)]
struct Schedule {
    looked: u64,
    trimmed: u64,
}

impl Schedule {
    /// Whether the last period was quiet, and the process has worked since the last trim.
    fn is_due(&mut self, ticks: u64) -> bool {
        let is_due = ticks <= self.looked + QUIET_TICKS && ticks > self.trimmed + QUIET_TICKS;
        self.looked = ticks;
        if is_due {
            self.trimmed = ticks;
        }
        is_due
    }
}

/// The sum of `utime` and `stime`.
fn used_ticks() -> Option<u64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    let (_, after_name) = stat.rsplit_once(')')?;
    after_name.split_whitespace().skip(11).take(2).map(|it| it.parse::<u64>().ok()).sum()
}

/// Returns the free pages now.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "malloc_trim(3) takes no pointer, and any thread may call it")]
pub fn trim() {
    unsafe extern "C" {
        safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
    }
    malloc_trim(0);
}

/// Does nothing without glibc.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub fn trim() {}

/// Keeps the resident size of a process with many threads near what it uses. Call it before they start.
///
/// By default glibc has eight arenas for each core, and each keeps the pages of its own largest request.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "mallopt(3) takes no pointer")]
pub fn share_between_threads() {
    use std::ffi::c_int;
    const M_MMAP_THRESHOLD: c_int = -3;
    const M_ARENA_MAX: c_int = -8;
    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }
    mallopt(M_ARENA_MAX, 2);
    // Once it is set, the threshold no longer grows, so a large buffer returns to the system when it is freed.
    mallopt(M_MMAP_THRESHOLD, 128 * 1024);
}

/// Does nothing without glibc.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub fn share_between_threads() {}

#[cfg(all(test, target_env = "gnu"))]
mod tests {
    use super::*;

    #[test]
    fn a_trim_is_due_once_after_work_and_never_under_load() {
        let mut schedule = Schedule::default();
        let looks = [1, 100, 200, 201, 202, 208, 214, 300].into_iter();
        assert_eq!(looks.filter(|it| schedule.is_due(*it)).collect::<Vec<_>>(), [201, 214]);
        assert!(used_ticks().is_some());
    }

    #[test]
    fn a_trim_returns_the_pages_between_used_ones() {
        let resident = || -> usize {
            let sizes = fs::read_to_string("/proc/self/statm").unwrap();
            sizes.split(' ').nth(1).unwrap().parse().unwrap()
        };
        let mut buffers: Vec<_> = (0..1000).map(|_| vec![1_u8; 50_000]).collect();
        let last = std::hint::black_box(&mut buffers).pop();
        drop(buffers);
        let before = resident();
        trim();
        assert!(resident() < before / 2);
        std::hint::black_box(last);
    }
}
