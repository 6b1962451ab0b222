//! Runs unchanged programs on a simulated clock, network and disk. The same seed gives the same run.
//!
//! The simulator starts a test again in a child process, and traces that process and all that it starts. Only one
//! thread runs at a time. It runs until a system call that waits, or whose result would differ between runs. The
//! simulator answers that call, and the seed chooses the next thread. When all threads wait, the clock jumps to the
//! next timer, so waiting costs nothing.
//!
//! | module | simulates |
//! |---|---|
//! | `kernel` | threads, processes and the clock; chooses what runs next |
//! | `calls` | the system calls, by subject |
//! | `network` | TCP connections with delays and cuts |
//! | `disk` | writes that are not synced yet, unreadable sectors, and free space |
//! | `fault` | what a test can do to the machines |
//! | `ptrace`, `vdso` | nothing: they stop and inspect real threads, and redirect their reads of the clock |
//!
//! # Limits
//!
//! * It needs Linux 5.6 and glibc on x86-64, and the right to trace a child process.
//! * Threads switch only at system calls. A race between two instructions is not found, and a thread that spins
//!   without a system call hangs the run.
//! * Computing takes no simulated time.
//! * All machines share one file system and one range of ports. An address is only its port. No connection leaves
//!   the simulation.
//! * A power cut takes back writes, but no creation, renaming or removal of a file. Files have real timestamps, and
//!   processes have real ids.
//! * An unreadable sector does not fail the reads of a file that is mapped into memory.
//! * It is no sandbox. A system call that it does not know of reaches the real kernel.
//! * A seed repeats its run with the same programs at the same path. Another build gives another run.

use std::{env, panic, process::ExitStatus, sync::LazyLock, thread, time::Duration};

mod fault;

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[path = "."]
mod supported {
    pub(crate) mod calls;
    pub(crate) mod disk;
    pub(crate) mod kernel;
    pub(crate) mod network;
    pub(crate) mod ptrace;
    pub(crate) mod vdso;
}
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
use supported::{calls, disk, kernel, network, ptrace, vdso};

pub use fault::{Fault, MACHINE};

/// The variable that has the seed, in every process of a simulation.
const SEED: &str = "SIMULATED_SEED";

/// One run of a test in the simulator.
pub struct Simulation {
    /// The full name of a test of this program.
    pub test: String,
    /// Decides every delay, every switch of threads and all random bytes.
    pub seed: u64,
    /// The variables that the test gets. Of the real environment it gets none.
    pub variables: Vec<(String, String)>,
    /// The run fails at this simulated time.
    pub time_limit: Duration,
}

/// How a run ended.
#[derive(Debug)]
pub struct Report {
    /// The exit status of the test, or why the simulator stopped it.
    pub result: Result<ExitStatus, Error>,
    /// What the test has printed.
    pub output: String,
    /// A hash of which thread made which system call at which time.
    pub trace: u64,
    /// The simulated time that has passed.
    pub elapsed: Duration,
}

impl Report {
    /// Whether the test ran, and passed.
    pub fn has_passed(&self) -> bool {
        self.result.as_ref().is_ok_and(ExitStatus::success) && self.output.contains("1 passed")
    }
}

/// Why the simulator stopped a run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No thread can ever run again.
    #[error("all threads wait, and no timer is set")]
    Deadlock,
    /// See [`Simulation::time_limit`].
    #[error("the simulated time is over")]
    TimeLimit,
    /// A program did something that would wait in real time.
    #[error("the simulator does not support {0}")]
    Unsupported(String),
    /// The real system failed.
    #[error("the simulator failed: {0}")]
    System(#[from] std::io::Error),
}

impl Simulation {
    /// The test that calls this, without variables and with an hour of simulated time.
    pub fn of_this_test(seed: u64) -> Self {
        let test = thread::current().name().expect("a test's thread has its name").to_owned();
        Self { test, seed, variables: Vec::new(), time_limit: Duration::from_secs(3600) }
    }

    /// Runs the test. All processes that it has started end with it.
    pub fn run(&self) -> Report {
        // A thread of its own, because it binds itself to one core and owns the traced processes.
        let ran = thread::scope(|scope| scope.spawn(|| self.run_on_this_thread()).join());
        ran.unwrap_or_else(|cause| panic::resume_unwind(cause))
    }

    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    fn run_on_this_thread(&self) -> Report {
        kernel::run(self)
    }

    #[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
    fn run_on_this_thread(&self) -> Report {
        let result = Err(Error::Unsupported("this platform".to_owned()));
        Report { result, output: String::new(), trace: 0, elapsed: Duration::ZERO }
    }
}

/// The seed of the simulation in which this process runs. `None`: it runs in real time.
pub fn seed() -> Option<u64> {
    env::var(SEED).ok()?.parse().ok()
}

/// Why the simulator cannot run on this machine, with the remedy. `None`: it can.
static OBSTACLE: LazyLock<Option<String>> = LazyLock::new(find_obstacle);

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn find_obstacle() -> Option<String> {
    let error = ptrace::probe().err()?;
    Some(format!(
        "ptrace, personality or pidfd_getfd fails ({error}): use Linux 5.6 or later, and start a container with \
         `--cap-add SYS_PTRACE --security-opt seccomp=unconfined`"
    ))
}

#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
fn find_obstacle() -> Option<String> {
    Some("this platform has no simulator: use Linux on x86-64".to_owned())
}

/// Whether a test that needs the simulator has to return on this machine. It reports the skip then.
pub fn skipped() -> bool {
    if seed().is_some() {
        return false;
    }
    let Some(obstacle) = OBSTACLE.as_deref() else { return false };
    cairn_testing::report_skip("a run in the simulator", obstacle);
    true
}

/// As the first line of a test, it runs the rest of the test in the simulator: see [`ran_in_simulator`].
#[macro_export]
macro_rules! run_in_simulator {
    () => {
        if $crate::ran_in_simulator() {
            return;
        }
    };
}

/// Runs the calling test in the simulator, with the seed in `CAIRN_SIM_SEED` or else 0.
///
/// Returns false where the rest of the test is to run: inside the simulator, with `CAIRN_REAL_TIME`, and on a machine
/// where the simulator cannot run.
///
/// # Panics
/// If the test fails in the simulator.
pub fn ran_in_simulator() -> bool {
    if seed().is_some() || env::var_os("CAIRN_REAL_TIME").is_some() || OBSTACLE.is_some() {
        return false;
    }
    let seed = env::var("CAIRN_SIM_SEED").map_or(0, |it| it.parse().expect("a seed is a number"));
    let mut simulation = Simulation::of_this_test(seed);
    let passed_on = ["CAIRN_PROGRAM", "CAIRN_OTHER_PROGRAM"].into_iter();
    simulation.variables.extend(passed_on.filter_map(|it| Some((it.into(), env::var(it).ok()?))));
    let report = simulation.run();
    eprint!("{}", report.output);
    assert!(report.has_passed(), "seed {seed}, after {:?}: {:?}", report.elapsed, report.result);
    true
}
