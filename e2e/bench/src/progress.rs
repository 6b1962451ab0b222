//! Progress of long work: a bar on stderr if it is a terminal, otherwise lines of text.

use std::io::{self, IsTerminal};

use indicatif::{ProgressBar, ProgressStyle};

/// Prints a line about the current step.
pub(crate) fn say(what: &str) {
    eprintln!("{what}");
}

/// A progress bar over `of` items; it is removed when dropped.
pub(crate) fn bar(what: &str, of: usize) -> Bar {
    if !io::stderr().is_terminal() {
        return Bar(ProgressBar::hidden());
    }
    let style = ProgressStyle::with_template("  {msg} [{bar:30}] {percent:>3} % · {eta}");
    let bar = ProgressBar::new(of as u64).with_message(what.to_owned());
    Bar(bar.with_style(style.expect("the template is a constant")))
}

/// A progress bar.
pub(crate) struct Bar(ProgressBar);

impl Bar {
    /// Reports further items as done.
    pub(crate) fn advance(&self, by: usize) {
        self.0.inc(by as u64);
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
