//! Stores the newest entry and the newest vote of a log in a small file beside its directory. The
//! directory must still have them at the next start.
//!
//! The file is written after the log is synced, and is never synced itself. So it lacks at most the last write after
//! the process was killed, and may lack more after a power loss. If it has missed a truncation, it names an entry that
//! the log has removed on purpose, and the next start counts that entry as lost.
//!
//! This file is the *record* of [`super::recovery`], which decides what a member may do after a loss.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use cairn_base::{files::in_file, salvage::write_over_damage};
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::ChainId,
};
use parking_lot::Mutex;

use super::{
    sealed::{seal, unseal},
    types::{
        LogId, Vote, missing_entry, read_optional_log_id, read_vote, write_optional_log_id,
        write_vote,
    },
};

/// More than any record needs.
const BODY_BYTES_MAX: usize = 128;

/// The newest vote and entry that a log had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HighWater {
    pub(crate) vote: Vote,
    pub(crate) entry: Option<LogId>,
}

/// The record, open for writing.
#[derive(Debug)]
pub(crate) struct HighWaterMark {
    chain: ChainId,
    file: File,
    state: Mutex<MarkState>,
}

#[derive(Debug, Default)]
struct MarkState {
    newest: HighWater,
    /// An entry that the log lost and has not received again yet.
    lost: Option<LogId>,
}

impl MarkState {
    /// What the file contains: a lost entry counts as if the log still had it.
    fn recorded(&self) -> HighWater {
        HighWater { vote: self.newest.vote, entry: self.newest.entry.max(self.lost) }
    }
}

/// The path of the record for a log's directory.
pub(crate) fn path(directory: &Path) -> PathBuf {
    directory.with_extension("newest")
}

fn decode(bytes: &[u8]) -> Result<HighWater, DecodeError> {
    let mut reader = Reader::new("newest entry", bytes);
    let newest =
        HighWater { vote: read_vote(&mut reader)?, entry: read_optional_log_id(&mut reader)? };
    reader.finish()?;
    Ok(newest)
}

/// Reads the record. `None` if it is missing or damaged.
pub(crate) fn read(path: &Path, chain: &ChainId) -> Option<HighWater> {
    decode(unseal(chain, &fs::read(path).ok()?, BODY_BYTES_MAX)?).ok()
}

impl HighWaterMark {
    /// Opens the record for writing. Its vote and its entry stay until each is set, so that a kill between the two
    /// hides no loss. A file or link at the path that cannot be opened is replaced.
    pub(crate) fn open(path: &Path, chain: ChainId) -> io::Result<Self> {
        let open =
            || File::options().read(true).write(true).create(true).truncate(false).open(path);
        let file = match open() {
            Ok(file) => file,
            // The file may be intact, and only closed to this user. Replacing it would lose the record.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                return Err(in_file(path)(error));
            }
            Err(_) => {
                fs::remove_file(path)?;
                open()?
            }
        };
        let newest = read(path, &chain).unwrap_or_default();
        Ok(Self { chain, file, state: Mutex::new(MarkState { newest, lost: None }) })
    }

    /// Records that the log lost an entry, until the log has a newer entry or the entry is given up.
    pub(crate) fn set_lost(&self, entry: Option<LogId>) -> io::Result<()> {
        self.update(|state| state.lost = entry)
    }

    /// Records the last entry of the log, which is synced.
    pub(crate) fn set_entry(&self, entry: Option<LogId>) -> io::Result<()> {
        self.update(|state| {
            state.lost = missing_entry(state.lost, entry);
            state.newest.entry = entry;
        })
    }

    /// Records the newest vote, which is synced.
    pub(crate) fn set_vote(&self, vote: Vote) -> io::Result<()> {
        self.update(|state| state.newest.vote = vote)
    }

    /// Whether the file at this path has what was written last.
    pub(crate) fn is_intact(&self, path: &Path) -> bool {
        let state = self.state.lock();
        read(path, &self.chain) == Some(state.recorded())
    }

    fn update(&self, update: impl FnOnce(&mut MarkState)) -> io::Result<()> {
        let mut state = self.state.lock();
        update(&mut state);
        let mut writer = Writer::default();
        let HighWater { vote, entry } = state.recorded();
        write_vote(&mut writer, &vote);
        write_optional_log_id(&mut writer, entry.as_ref());
        write_over_damage(&self.file, &seal(&self.chain, &writer.finish()), 0)
    }
}

#[cfg(test)]
mod tests {
    use super::{super::types::log_id, *};

    #[test]
    fn it_says_what_the_log_had_and_what_is_lost_until_there_is_newer() {
        let chain = ChainId([7; 32]);
        let path = std::env::temp_dir().join(format!("cairn-newest-{}", std::process::id()));
        let _ = fs::remove_file(&path);
        let had = || read(&path, &chain);
        let entry = |term, index| Some(log_id(term, 1, index));
        assert_eq!(had(), None, "nothing at the first start");
        let mark = HighWaterMark::open(&path, chain).unwrap();
        mark.set_vote(Vote::new(3, 2)).unwrap();
        mark.set_entry(entry(2, 9)).unwrap();
        // Entries were lost, and are replicated again.
        assert_eq!(had(), Some(HighWater { vote: Vote::new(3, 2), entry: entry(2, 9) }));
        mark.set_lost(entry(2, 9)).unwrap();
        mark.set_entry(entry(2, 5)).unwrap();
        assert_eq!(had().unwrap().entry, entry(2, 9), "still lost");
        mark.set_entry(entry(3, 6)).unwrap();
        assert_eq!(
            had().unwrap().entry,
            entry(3, 6),
            "a newer leader's log has what was committed"
        );
        mark.set_entry(entry(3, 4)).unwrap();
        assert_eq!(had().unwrap().entry, entry(3, 4), "a leader may replace entries");
        HighWaterMark::open(&path, chain).unwrap().set_vote(Vote::new(4, 2)).unwrap();
        assert_eq!(had().unwrap().entry, entry(3, 4), "the first write of a start keeps it");
        assert_eq!(read(&path, &ChainId([8; 32])), None, "of another chain");
        fs::write(&path, [0; 20]).unwrap();
        assert_eq!(had(), None, "damaged");
        fs::remove_file(&path).unwrap();
    }
}
