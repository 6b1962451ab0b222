//! Removes validators and data when the benchmark is interrupted.
//!
//! Threads that sign or check cannot be interrupted. So the signal handler does not involve them:
//! it kills everything that was passed to [`register`], removes the data, and exits.

use std::{
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::signal::unix::{SignalKind, signal};

/// Exit code of a program that Ctrl-C ended, as shells report it.
const ENDED_BY_INTERRUPT: i32 = 130;

/// Processes that run now.
static RUNNING: Mutex<Vec<Running>> = Mutex::new(Vec::new());

/// Processes to end together with this one.
enum Running {
    /// A run of `cairn dev`: its process, and the directory with the validators' data and process
    /// ids.
    Federation { parent: u32, data: PathBuf },
    /// A script in a process group of its own.
    Script(u32),
}

/// Waits for SIGINT or SIGTERM, then kills everything that is registered, removes `data`, and
/// exits.
pub(crate) fn watch(data: PathBuf) -> anyhow::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        eprintln!("\ninterrupted: ending all validators");
        end_all();
        crate::shards::quota::remove_all();
        let _ = std::fs::remove_dir_all(&data);
        std::process::exit(ENDED_BY_INTERRUPT);
    });
    Ok(())
}

/// These validators are killed when the benchmark is interrupted.
pub(crate) fn register(parent: u32, data: &Path) {
    running().push(Running::Federation { parent, data: data.to_owned() });
}

/// This script and its children get SIGTERM when the benchmark is interrupted.
pub(crate) fn register_script(leader: u32) {
    running().push(Running::Script(leader));
}

/// Removes the registration of a process that has ended.
pub(crate) fn forget(process: u32) {
    running().retain(|running| match running {
        Running::Federation { parent, .. } => *parent != process,
        Running::Script(leader) => *leader != process,
    });
}

/// Sends SIGTERM to a script and its children, so that they can clean up.
pub(crate) fn end_script(leader: u32) {
    if let Some(leader) = pid(leader) {
        let _ = kill_process_group(leader, Signal::TERM);
    }
}

/// Kills the validators of a federation and the process that started them.
pub(crate) fn end(parent: u32, data: &Path) {
    // The parent first: otherwise it would report the death of each validator.
    let shards =
        (1..).map(|shard| data.join(format!("shard-{shard}"))).take_while(|it| it.exists());
    let later = shards.flat_map(|shard| validators(&shard));
    for process in pid(parent).into_iter().chain(validators(data)).chain(later) {
        let _ = kill_process(process, Signal::KILL);
    }
}

/// Process ids of the validators whose data is in this directory.
pub(crate) fn validators(data: &Path) -> Vec<Pid> {
    let Ok(homes) = std::fs::read_dir(data) else { return Vec::new() };
    let of = |home: PathBuf| {
        let text = std::fs::read_to_string(home.join("pid")).ok()?;
        Pid::from_raw(text.trim().parse().ok()?)
    };
    homes.filter_map(|home| of(home.ok()?.path())).collect()
}

fn end_all() {
    for running in running().drain(..) {
        match running {
            Running::Federation { parent, data } => end(parent, &data),
            Running::Script(leader) => end_script(leader),
        }
    }
}

fn pid(number: u32) -> Option<Pid> {
    i32::try_from(number).ok().and_then(Pid::from_raw)
}

fn running() -> std::sync::MutexGuard<'static, Vec<Running>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}
