//! Ends a validator when the process that started it has ended, even by SIGKILL.

use std::io;

use cairn_base::exit::Failure;
use rustix::process::{self, Pid, Signal};

/// Has this process receive SIGTERM when its parent, which has this id, exits.
pub(super) fn end_with(parent: i32) -> Result<(), Failure> {
    request_signal()
        .map_err(|error| Failure::general(format!("cannot follow the parent process: {error}")))?;
    // The parent may have exited before the call above.
    if process::getppid() != Pid::from_raw(parent) {
        return Err(Failure::general("the process that started this one has ended"));
    }
    Ok(())
}

#[cfg(target_os = "linux")]
fn request_signal() -> io::Result<()> {
    Ok(process::set_parent_process_death_signal(Some(Signal::TERM))?)
}

/// Other kernels send no such signal, so a thread waits until this process has another parent.
#[cfg(not(target_os = "linux"))]
fn request_signal() -> io::Result<()> {
    use std::{thread, time::Duration};

    let parent = process::getppid();
    let watch = move || {
        while process::getppid() == parent {
            thread::sleep(Duration::from_millis(200));
        }
        // A process may always signal itself.
        let _ = process::kill_process(process::getpid(), Signal::TERM);
    };
    thread::Builder::new().name("parent".to_owned()).spawn(watch).map(drop)
}
