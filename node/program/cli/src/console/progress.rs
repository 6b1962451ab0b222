//! Progress bars on stderr, shown only if it is a terminal and stdout is not.

use std::io::{self, IsTerminal};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// A progress bar that may be hidden.
pub(crate) struct Progress(ProgressBar);

impl Progress {
    /// A bar for a number of bytes, if it is known.
    pub(crate) fn bytes(doing: &'static str, of: Option<u64>) -> Self {
        let template = match of {
            Some(_) => "{msg} [{bar:30}] {percent:>3} % · {bytes} of {total_bytes} · {eta}",
            None => "{spinner} {msg} {bytes}",
        };
        Self::new(doing, of, template)
    }

    /// A bar for a number of blocks.
    pub(crate) fn blocks(doing: &'static str, of: u64) -> Self {
        Self::new(doing, Some(of), "{msg} [{bar:30}] {percent:>3} % · block {pos} of {len} · {eta}")
    }

    /// A bar for a number of things.
    pub(crate) fn items(doing: &'static str, of: u64) -> Self {
        Self::new(doing, Some(of), "{msg} [{bar:30}] {percent:>3} % · {pos} of {len} · {eta}")
    }

    /// A counter without a known end.
    pub(crate) fn counted(doing: &'static str, what: &str) -> Self {
        Self::new(doing, None, &format!("{{spinner}} {{msg}} · {{pos}} {what}"))
    }

    fn new(doing: &'static str, of: Option<u64>, template: &str) -> Self {
        // Rows and a bar on the same terminal would overwrite each other.
        let shown = io::stderr().is_terminal() && !io::stdout().is_terminal();
        Self::on(shown, doing, of, template)
    }

    /// Shows the bar also if stdout is a terminal, for commands that print only at their end.
    pub(crate) fn alone(self) -> Self {
        if io::stderr().is_terminal() {
            self.0.set_draw_target(ProgressDrawTarget::stderr_with_hz(10));
        }
        self
    }

    fn on(shown: bool, doing: &'static str, of: Option<u64>, template: &str) -> Self {
        let target = if shown {
            ProgressDrawTarget::stderr_with_hz(10)
        } else {
            ProgressDrawTarget::hidden()
        };
        let style = ProgressStyle::with_template(template).expect("the templates above are sound");
        let bar = ProgressBar::with_draw_target(of, target);
        Self(bar.with_style(style.progress_chars("##-")).with_message(doing))
    }

    /// Sets the position.
    pub(crate) fn at(&self, now: u64) {
        self.0.set_position(now);
    }

    /// Removes the bar.
    pub(crate) fn done(&self) {
        self.0.finish_and_clear();
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        // An error is printed on a line of its own.
        self.0.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_template_is_valid() {
        for progress in [
            Progress::bytes("a", Some(10)),
            Progress::bytes("a", None),
            Progress::blocks("a", 0),
            Progress::counted("a", "b"),
        ] {
            progress.at(5);
            progress.done();
        }
    }
}
