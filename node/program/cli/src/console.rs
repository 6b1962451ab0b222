//! Input and output of all commands: results in both formats, progress bars, Ctrl-C, and values as people type them.

/// Prints a message to stderr and ignores errors. `eprintln!` panics if stderr is closed, and the result of the
/// command would be lost.
macro_rules! note {
    ($($part:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stderr(), $($part)*);
    }};
}

pub(crate) mod interrupt;
pub(crate) mod number;
pub(crate) mod pasted;
pub(crate) mod print;
pub(crate) mod progress;

use clap::ValueEnum;

/// The formats that every command has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// For people.
    Table,
    /// For programs: one JSON value on stdout; for lists, one value a line.
    Json,
}

impl Output {
    /// The value of `--output`.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Json => "json",
        }
    }
}
