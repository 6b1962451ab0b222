//! Progress and interruption of long calls.

use std::path::Path;

use crate::Error;

/// Watches a long call.
pub trait Monitor {
    /// Reports progress: in blocks while an export or a backup is written, in bytes while one is read.
    fn progress(&self, done: u64, total: Option<u64>);

    /// Reports that no more blocks follow. A call that fails does not report this.
    fn finish(&self);

    /// Reports that the state of a verification has become large. It moves to this directory, which an interrupted
    /// call removes. Without one it stays in memory.
    fn spills_to(&self, _directory: Option<&Path>) {}

    /// Whether the call should clean up and fail with [`Error::Interrupted`].
    fn is_interrupted(&self) -> bool;
}

/// Ignores progress, and never interrupts.
#[derive(Clone, Copy, Debug)]
pub struct Unattended;

impl Monitor for Unattended {
    fn progress(&self, _: u64, _: Option<u64>) {}

    fn finish(&self) {}

    fn is_interrupted(&self) -> bool {
        false
    }
}

pub(crate) fn check_interrupt(monitor: &dyn Monitor) -> Result<(), Error> {
    if monitor.is_interrupted() { Err(Error::Interrupted { resumes_at: None }) } else { Ok(()) }
}
