//! Records how far a scrub has come, so that a node that restarts often still reads all its data.
//!
//! ```text
//! file = height (u64) ‖ detail ‖ CRC-32
//! ```
//!
//! The file is not synced. Without it, or with a damaged one, the scrub only begins anew.

use std::{fs, path::PathBuf, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::Height;

/// A crash of the process repeats about this much of a scrub. A loss of power may repeat all of it.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// The place at which a pass continues. The default is its beginning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScrubPosition {
    /// The last block that was read.
    pub(crate) height: Height,
    /// Whatever else the scrub of a store needs to continue.
    pub(crate) detail: Vec<u8>,
}

/// The file with the position of one store's scrub.
#[derive(Debug)]
pub(crate) struct PositionFile {
    path: PathBuf,
    since_saved: Stopwatch,
}

impl PositionFile {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, since_saved: Stopwatch::start() }
    }

    /// The saved position, or else the beginning.
    pub(crate) fn read(&self) -> ScrubPosition {
        decode(&fs::read(&self.path).unwrap_or_default()).unwrap_or_default()
    }

    /// Saves a position, unless one was saved a moment ago.
    pub(crate) fn save_if_due(&mut self, position: impl FnOnce() -> ScrubPosition) {
        if self.since_saved.elapsed() >= SAVE_INTERVAL {
            self.save(&position());
        }
    }

    /// Writes the file. It ignores errors: the next start only repeats more of the pass.
    pub(crate) fn save(&mut self, position: &ScrubPosition) {
        let mut bytes = [&position.height.0.to_be_bytes()[..], &position.detail].concat();
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        let _ = fs::write(&self.path, bytes);
        self.since_saved = Stopwatch::start();
    }

    /// Ends a pass, so that the next one starts at the beginning.
    pub(crate) fn clear(&self) {
        // Ignore errors: a short pass never writes the file, and a leftover only lets the next pass begin later in the
        // data.
        let _ = fs::remove_file(&self.path);
    }
}

fn decode(bytes: &[u8]) -> Option<ScrubPosition> {
    let (bytes, checksum) = bytes.split_last_chunk()?;
    let (height, detail) = bytes.split_first_chunk()?;
    let height = Height(u64::from_be_bytes(*height));
    if crc32fast::hash(bytes).to_be_bytes() != *checksum {
        return None;
    }
    Some(ScrubPosition { height, detail: detail.to_vec() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_read_back_and_a_damaged_one_is_the_beginning() {
        let directory = cairn_testing::Scratch::in_memory();
        fs::create_dir_all(&directory.0).unwrap();
        let path = directory.0.join("scrub");
        let mut file = PositionFile::new(path.clone());
        assert_eq!(file.read(), ScrubPosition::default());

        let position = ScrubPosition { height: Height(7), detail: vec![1, 2, 3] };
        file.save(&position);
        assert_eq!(PositionFile::new(path.clone()).read(), position);

        let bytes = fs::read(&path).unwrap();
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            for damaged in [&flipped[..], &bytes[..at]] {
                fs::write(&path, damaged).unwrap();
                assert_eq!(file.read(), ScrubPosition::default(), "byte {at}");
            }
        }

        file.save(&position);
        file.clear();
        assert_eq!(file.read(), ScrubPosition::default());
    }
}
