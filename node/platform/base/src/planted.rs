//! Bugs that are planted in the program, to show that the simulation of whole nodes finds them.

use std::{env, sync::LazyLock};

/// Names the planted bug of a process.
pub const VARIABLE: &str = "CAIRN_PLANTED_BUG";

/// Whether this process has the bug with this name. It is always false without the feature `testing`, which only
/// the builds of tests have. `node/tests/nodes/bugs.rs` lists the names.
pub fn is_planted(bug: &str) -> bool {
    static PLANTED: LazyLock<Option<String>> = LazyLock::new(|| env::var(VARIABLE).ok());
    cfg!(feature = "testing") && PLANTED.as_deref() == Some(bug)
}
