//! What the commands that reach validators share: the profile, the client with its messages, the choice of a
//! shard, and names and dates in flags.

#[macro_use]
extern crate cairn_console;

pub mod bulk;
pub mod client;
pub mod dates;
pub mod deadline;
pub mod ledgers;
pub mod names;
pub mod pages;
pub mod profile;
pub mod seals;

use std::path::PathBuf;

use cairn_console::{Output, interrupt, print};
use cairn_tables::json;

/// Settings that apply to every command.
pub struct Context {
    /// The format of results.
    pub output: Output,
    /// Whether CSV takes the place of the table.
    pub is_csv: bool,
    /// The default settings.
    pub profile: profile::Profile,
    /// The file that `--profile` names; it may not exist yet.
    pub profile_flag: Option<PathBuf>,
}
