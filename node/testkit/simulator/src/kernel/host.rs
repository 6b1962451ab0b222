//! What a run takes of the real machine: a core, a directory and a name.

use std::{
    fs, io,
    path::Path,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
};

use cairn_testing::{Scratch, memory_directory};
use rustix::{
    process::{Resource, Rlimit, getrlimit, setrlimit},
    thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity},
};

/// The core of each run of this process.
static BUSY_CORES: Mutex<Vec<usize>> = Mutex::new(Vec::new());

pub(super) struct Host {
    /// Unique on the machine. All names have the same length, because the length of a path moves addresses in memory.
    pub(super) name: String,
    pub(super) directory: Scratch,
    core: usize,
}

impl Host {
    /// Binds the calling thread, and so its children, to one core. A switch of threads is several times quicker there.
    pub(super) fn reserve() -> io::Result<Self> {
        static RUNS: AtomicU32 = AtomicU32::new(0);
        let run = RUNS.fetch_add(1, Ordering::Relaxed);
        let name = format!("cairn-simulated-{:07}-{run:06}", std::process::id());
        let parent = memory_directory().unwrap_or(Path::new("/var/tmp"));
        let directory = Scratch(parent.join(&name));
        let _ = fs::remove_dir_all(&directory.0);
        fs::create_dir_all(&directory.0)?;

        // The simulator holds both ends of every connection.
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

        let allowed = sched_getaffinity(None)?;
        let here = sched_getcpu();
        let mut busy = BUSY_CORES.lock().unwrap_or_else(PoisonError::into_inner);
        let cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
        let runs_on = |core: usize| busy.iter().filter(|it| **it == core).count();
        let core = cores.min_by_key(|core| (runs_on(*core), *core != here)).unwrap_or(here);
        let mut only = CpuSet::new();
        only.set(core);
        sched_setaffinity(None, &only)?;
        busy.push(core);
        Ok(Self { name, directory, core })
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let mut busy = BUSY_CORES.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(at) = busy.iter().position(|it| *it == self.core) {
            busy.swap_remove(at);
        }
    }
}
