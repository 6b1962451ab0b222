//! Stores the newest entry and the newest vote of a log in a small file beside its directory. The
//! directory must still have them at the next start.
//!
//! The file is written after the log is synced, and is never synced itself. So it is exact after
//! the process was killed. After a power loss it may be older than the log, but never newer.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use cairn_base::files::in_file;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::ChainId,
};
use parking_lot::Mutex;

use super::{
    slots::{seal, unseal},
    types::{LogId, Vote, read_optional, read_vote, write_optional, write_vote},
};

/// The size of the file, which is larger than any record.
const BYTES: usize = 128;

/// The newest vote and entry that a log had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Newest {
    pub(crate) vote: Vote,
    pub(crate) entry: Option<LogId>,
}

/// The record, open for writing.
#[derive(Debug)]
pub(crate) struct HighWaterMark {
    chain: ChainId,
    file: File,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    newest: Newest,
    /// An entry that the log lost and has not received again yet.
    lost: Option<LogId>,
}

/// The path of the record for a log's directory.
pub(crate) fn path(directory: &Path) -> PathBuf {
    directory.with_extension("newest")
}

fn decode(bytes: &[u8]) -> Result<Newest, DecodeError> {
    let mut reader = Reader::new("newest entry", bytes);
    let newest = Newest { vote: read_vote(&mut reader)?, entry: read_optional(&mut reader)? };
    reader.finish()?;
    Ok(newest)
}

/// Reads the record. `None` if it is missing or damaged.
pub(crate) fn read(path: &Path, chain: &ChainId) -> Option<Newest> {
    decode(unseal(chain, &fs::read(path).ok()?, BYTES)?).ok()
}

impl HighWaterMark {
    /// Opens the record for writing. Its content stays until the first change.
    pub(crate) fn open(path: &Path, chain: ChainId) -> io::Result<Self> {
        let open = || File::options().write(true).create(true).truncate(false).open(path);
        // Anything else at this path is replaced. But a file without write permission may have been
        // unreadable too, and its content matters.
        let file = open().or_else(|error| match error.kind() {
            io::ErrorKind::PermissionDenied => Err(in_file(path)(error)),
            _ => fs::remove_file(path).and_then(|()| open()),
        })?;
        Ok(Self { chain, file, state: Mutex::default() })
    }

    /// Records that the log lost an entry, until the log has a newer one or the entry is given up.
    pub(crate) fn set_lost(&self, entry: Option<LogId>) -> io::Result<()> {
        self.change(|state| state.lost = entry)
    }

    /// Records the last entry of the log, which is synced.
    pub(crate) fn set_entry(&self, entry: Option<LogId>) -> io::Result<()> {
        self.change(|state| {
            state.lost = state.lost.filter(|lost| Some(*lost) > entry);
            state.newest.entry = entry;
        })
    }

    /// Records the newest vote, which is synced.
    pub(crate) fn set_vote(&self, vote: Vote) -> io::Result<()> {
        self.change(|state| state.newest.vote = vote)
    }

    /// Whether the file at this path has what was written last.
    pub(crate) fn is_intact(&self, path: &Path) -> bool {
        let state = self.state.lock();
        let Newest { vote, entry } = state.newest;
        read(path, &self.chain) == Some(Newest { vote, entry: entry.max(state.lost) })
    }

    fn change(&self, change: impl FnOnce(&mut State)) -> io::Result<()> {
        let mut state = self.state.lock();
        change(&mut state);
        let mut writer = Writer::default();
        write_vote(&mut writer, &state.newest.vote);
        write_optional(&mut writer, state.newest.entry.max(state.lost).as_ref());
        self.file.write_all_at(&seal(&self.chain, &writer.finish()), 0)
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
        assert_eq!(had(), Some(Newest { vote: Vote::new(3, 2), entry: entry(2, 9) }));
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
        assert_eq!(read(&path, &ChainId([8; 32])), None, "of another chain");
        fs::write(&path, [0; 20]).unwrap();
        assert_eq!(had(), None, "damaged");
        fs::remove_file(&path).unwrap();
    }
}
