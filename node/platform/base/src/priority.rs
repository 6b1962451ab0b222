//! The priority of background threads.

use std::{io, panic::resume_unwind, thread};

/// Sets the nice value of this thread, and of the threads that it starts afterwards.
///
/// It does nothing outside Linux, where the value belongs to the whole process and would slow the votes too.
pub fn set_thread_nice(nice: i32) {
    if cfg!(target_os = "linux") {
        // Without permission, the priority stays as it is.
        let _ = rustix::process::setpriority_process(None, nice);
    }
}

/// Runs `work` on a new thread with a nice value, and waits for it. The calling thread keeps its priority, which
/// without privileges it could not raise again. A panic of `work` continues in the calling thread.
///
/// # Errors
/// When the thread cannot be started.
pub fn run_with_nice<T: Send>(
    name: &str,
    nice: i32,
    work: impl FnOnce() -> T + Send,
) -> io::Result<T> {
    thread::scope(|scope| {
        let handle =
            thread::Builder::new().name(name.to_owned()).spawn_scoped(scope, move || {
                set_thread_nice(nice);
                work()
            })?;
        Ok(handle.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })
}
