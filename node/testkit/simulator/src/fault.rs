//! What a test in the simulator can do to its machines.

use std::{env, fs::File, io::Write, path::PathBuf, time::Duration};

use serde::{Deserialize, Serialize};

/// The variable that puts a program on the machine of that name. Without it, a program runs on the machine of its
/// parent. The test's own machine has the empty name.
pub const MACHINE: &str = "SIMULATED_MACHINE";

/// The variable with the path of a file. The simulator takes each write to that file as a [`Fault`] in JSON.
pub(crate) const FAULTS: &str = "SIMULATED_FAULTS";

/// A change of the simulated machines, which are named as in [`MACHINE`].
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Fault {
    /// No bytes pass between two machines. Connections stay open, and new ones open.
    Cut(String, String),
    /// Ends the cut between two machines. The bytes that waited arrive.
    Mend(String, String),
    /// The time that bytes take from one machine to another. Each piece takes up to a quarter more.
    Delay(Duration),
    /// A machine's wall clock is ahead by so many milliseconds.
    Clock(String, i64),
    /// A machine's files can grow by so many bytes. `None`: without a limit.
    FreeSpace(String, Option<u64>),
    /// A machine cannot read the sector of a file at this offset, and so its page, until it writes that page whole.
    BadSector(String, PathBuf, u64),
    /// Kills the processes of a machine, and tears the writes that they have not synced.
    PowerCut(String),
    /// The same in the middle of a later sync on that machine, after so many others. `None` calls that off.
    PowerCutAtSync(String, Option<u64>),
}

impl Fault {
    /// Makes it happen.
    ///
    /// # Panics
    /// Outside the simulator.
    pub fn inject(&self) {
        let path = env::var_os(FAULTS).expect("faults need the simulator");
        let mut file =
            File::options().append(true).open(path).expect("the simulator made the file");
        let text = serde_json::to_vec(self).expect("a fault is JSON");
        file.write_all(&text).expect("the simulator takes the fault");
    }
}
