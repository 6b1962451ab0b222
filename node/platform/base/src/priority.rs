//! The priority of background threads.

/// Sets the nice value of this thread, and of the threads that it starts afterwards.
///
/// It does nothing outside Linux, where the value belongs to the whole process and would slow the votes too.
pub fn set_thread_nice(nice: i32) {
    if cfg!(target_os = "linux") {
        // Without permission, the priority stays as it is.
        let _ = rustix::process::setpriority_process(None, nice);
    }
}
