//! How far the chain was when this validator last heard of it: kept in a file, so that one that is
//! restarted while it is cut off still knows that it is behind.

use std::{fs, path::PathBuf, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::Height;

const LOG_TARGET: &str = "cairn_node::node::known_height";

/// The file in the data directory: a height, as text.
const FILE: &str = "known-height";

/// It is written at most this often.
const WRITE_EVERY: Duration = Duration::from_secs(5);

/// The highest height that was known, and its file.
#[derive(Debug)]
pub(super) struct KnownHeight {
    path: PathBuf,
    written: Height,
    last: Option<Stopwatch>,
}

impl KnownHeight {
    /// As an earlier process left it. What cannot be read is not known.
    pub(super) fn open(data: &std::path::Path) -> Self {
        let path = data.join(FILE);
        let text = fs::read_to_string(&path).unwrap_or_default();
        let written = Height(text.trim().parse().unwrap_or(0));
        Self { path, written, last: None }
    }

    pub(super) fn get(&self) -> Height {
        self.written
    }

    /// The chain is not that high: this validator is level with its peers, perhaps after a recovery.
    pub(super) fn forget(&mut self) {
        if std::mem::take(&mut self.written) > Height(0) {
            // A file that is left only makes a validator unready while it is cut off.
            let _ = fs::remove_file(&self.path);
        }
    }

    /// Peers say that the chain is so high. Nothing depends on the file being whole: it is not synced.
    pub(super) fn note(&mut self, height: Height) {
        let is_due = self.last.is_none_or(|last| last.elapsed() >= WRITE_EVERY);
        if height <= self.written || !is_due {
            return;
        }
        (self.written, self.last) = (height, Some(Stopwatch::start()));
        if let Err(error) = fs::write(&self.path, format!("{height}\n")) {
            tracing::debug!(
                target: LOG_TARGET, %error, path = %self.path.display(),
                "the known height was not written"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_height_outlives_the_process_and_junk_is_no_height() {
        let data = cairn_testing::Scratch::new("known-height");
        let mut known = KnownHeight::open(&data.0);
        assert_eq!(known.get(), Height(0));
        known.note(Height(7));
        known.note(Height(9));
        assert_eq!(KnownHeight::open(&data.0).get(), Height(7), "the next one is written later");
        KnownHeight::open(&data.0).note(Height(3));
        assert_eq!(KnownHeight::open(&data.0).get(), Height(7), "a lower one changes nothing");
        KnownHeight::open(&data.0).forget();
        assert_eq!(KnownHeight::open(&data.0).get(), Height(0));
        fs::write(data.0.join(FILE), "7 o'clock").unwrap();
        assert_eq!(KnownHeight::open(&data.0).get(), Height(0));
    }
}
