//! Keeps the height that the peers reported last in a file. A validator that is restarted while it is cut off
//! then still knows that it is behind.

use std::{fs, path::PathBuf, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::Height;

const LOG_TARGET: &str = "cairn_node::node::known_height";

/// The file in the data directory: a height, as text.
const FILE: &str = "known-height";

/// The file is written at most this often.
const WRITE_EVERY: Duration = Duration::from_secs(5);

/// The highest height that was known, and its file.
#[derive(Debug)]
pub(super) struct KnownHeight {
    path: PathBuf,
    written: Height,
    last_write: Option<Stopwatch>,
}

impl KnownHeight {
    /// Reads the height that an earlier process has left. An unreadable file counts as height 0.
    pub(super) fn open(data: &std::path::Path) -> Self {
        let path = data.join(FILE);
        let text = fs::read_to_string(&path).unwrap_or_default();
        let written = Height(text.trim().parse().unwrap_or(0));
        Self { path, written, last_write: None }
    }

    pub(super) fn get(&self) -> Height {
        self.written
    }

    /// Removes the height, because this validator is level with its peers. A recovery may have shortened the chain.
    pub(super) fn forget(&mut self) {
        if self.written > Height(0) {
            self.written = Height(0);
            // A file that is left only makes a validator unready while it is cut off.
            let _ = fs::remove_file(&self.path);
        }
    }

    /// Records a height that the peers report. The file is not synced, because it is only a hint.
    pub(super) fn record(&mut self, height: Height) {
        let is_due = self.last_write.is_none_or(|stopwatch| stopwatch.elapsed() >= WRITE_EVERY);
        if height <= self.written || !is_due {
            return;
        }
        self.written = height;
        self.last_write = Some(Stopwatch::start());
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
        known.record(Height(7));
        known.record(Height(9));
        assert_eq!(KnownHeight::open(&data.0).get(), Height(7), "the next one is written later");
        KnownHeight::open(&data.0).record(Height(3));
        assert_eq!(KnownHeight::open(&data.0).get(), Height(7), "a lower one changes nothing");
        KnownHeight::open(&data.0).forget();
        assert_eq!(KnownHeight::open(&data.0).get(), Height(0));
        fs::write(data.0.join(FILE), "7 o'clock").unwrap();
        assert_eq!(KnownHeight::open(&data.0).get(), Height(0));
    }
}
