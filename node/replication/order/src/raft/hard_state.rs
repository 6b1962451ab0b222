//! The vote and the committed position, in two small files that are overwritten in place.
//!
//! The vote has two slots that are written in turn, so that the previous vote survives a torn write.
//! The committed position is in a file of its own, which is never synced, so that a torn write of
//! it cannot damage the vote.
//!
//! Damage to the committed position, or to one slot of the vote, is no error at the start. A leader sends the position
//! again, and [`super::directory`] restores a newer vote from the [high-water mark](super::high_water). If both slots
//! are damaged, the log counts as corrupt.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::Path,
};

use cairn_base::files::sync_directory;
use cairn_ledger::{
    encoding::{Reader, Writer},
    ids::ChainId,
};
use parking_lot::Mutex;

use super::{
    sealed::{seal, unseal},
    segments::{Corruption, LogOpenError},
    types::{LogId, Vote, read_log_id, read_vote, write_log_id, write_vote},
};

pub(super) const VOTE_FILE: &str = "vote";
const COMMITTED_FILE: &str = "committed";
/// The slots are on different disk pages, so that a torn write damages only one slot.
const VOTE_SLOT_BYTES: usize = 4096;
/// The size of the file of the committed position, which has room for one sealed `LogId`.
const COMMITTED_BYTES: usize = 64;

/// The files for the vote and the committed position.
#[derive(Debug)]
pub(crate) struct HardState {
    chain: ChainId,
    vote_file: File,
    committed_file: File,
    written: Mutex<Written>,
}

/// What the files contain.
#[derive(Debug)]
struct Written {
    vote: Option<NumberedVote>,
    committed: Option<LogId>,
    /// Whether the write of a vote has failed. No vote is written after that.
    has_failed: bool,
}

/// The content of a slot.
#[derive(Clone, Copy, Debug)]
struct NumberedVote {
    /// Increases with each write. Its parity selects the slot.
    number: u64,
    vote: Vote,
}

impl HardState {
    pub(crate) fn open(directory: &Path, chain: &ChainId) -> Result<Self, LogOpenError> {
        let vote_path = directory.join(VOTE_FILE);
        let (vote_file, slots) = open_padded(&vote_path, 2 * VOTE_SLOT_BYTES)?;
        let vote = decode_newest_vote(chain, &slots);
        // The first vote may be torn while the other slot is empty. If both slots have data, one of
        // them was synced.
        let has_data = |slot: &[u8]| slot.iter().any(|byte| *byte != 0);
        if vote.is_none() && slots.chunks(VOTE_SLOT_BYTES).all(has_data) {
            return Err(Corruption::new(&vote_path, 0, "neither vote is whole").into());
        }
        let (committed_file, content) =
            open_padded(&directory.join(COMMITTED_FILE), COMMITTED_BYTES)?;
        let committed = decode_committed(chain, &content);
        sync_directory(directory)?;
        let written = Mutex::new(Written { vote, committed, has_failed: false });
        Ok(Self { chain: *chain, vote_file, committed_file, written })
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        self.written.lock().vote.map(|numbered| numbered.vote)
    }

    /// Writes and syncs the vote.
    pub(crate) fn save_vote(&self, vote: &Vote) -> io::Result<()> {
        let mut written = self.written.lock();
        if written.has_failed {
            return Err(io::Error::other("an earlier vote could not be written"));
        }
        let number = written.vote.map_or(0, |previous| previous.number) + 1;
        let mut writer = Writer::default();
        writer.u64(number);
        write_vote(&mut writer, vote);
        let offset = (number % 2) * VOTE_SLOT_BYTES as u64;
        let result = self
            .vote_file
            .write_all_at(&seal(&self.chain, &writer.finish()), offset)
            .and_then(|()| self.vote_file.sync_data());
        match result {
            Ok(()) => written.vote = Some(NumberedVote { number, vote: *vote }),
            Err(_) => written.has_failed = true,
        }
        result
    }

    pub(crate) fn committed(&self) -> Option<LogId> {
        self.written.lock().committed
    }

    pub(crate) fn save_committed(&self, id: &LogId) -> io::Result<()> {
        let mut writer = Writer::default();
        write_log_id(&mut writer, id);
        self.committed_file.write_all_at(&seal(&self.chain, &writer.finish()), 0)?;
        self.written.lock().committed = Some(*id);
        Ok(())
    }

    /// Compares the files with what was written. Returns the name of a damaged file.
    pub(crate) fn find_damaged_file(&self, directory: &Path) -> Option<&'static str> {
        let written = self.written.lock();
        // A file that cannot be read counts as empty, and so differs from what was written.
        let read = |name| fs::read(directory.join(name)).unwrap_or_default();
        let vote_on_disk = decode_newest_vote(&self.chain, &read(VOTE_FILE));
        if vote_on_disk.map(|numbered| numbered.vote) != written.vote.map(|numbered| numbered.vote)
        {
            return Some(VOTE_FILE);
        }
        // The file may be ahead, because it is written before the lock is taken.
        let committed_on_disk = decode_committed(&self.chain, &read(COMMITTED_FILE));
        (committed_on_disk < written.committed).then_some(COMMITTED_FILE)
    }
}

/// Opens or creates a file, pads it with zeros to `min_bytes`, and returns it with its content.
fn open_padded(path: &Path, min_bytes: usize) -> io::Result<(File, Vec<u8>)> {
    let mut options = OpenOptions::new();
    let file = options.read(true).write(true).create(true).truncate(false).open(path)?;
    let mut content = fs::read(path)?;
    if content.len() < min_bytes {
        content.resize(min_bytes, 0);
        file.write_all_at(&content, 0)?;
        file.sync_all()?;
    }
    Ok((file, content))
}

fn decode_newest_vote(chain: &ChainId, slots: &[u8]) -> Option<NumberedVote> {
    let votes = slots.chunks(VOTE_SLOT_BYTES).filter_map(|slot| decode_vote(chain, slot));
    votes.max_by_key(|numbered| numbered.number)
}

fn decode_vote(chain: &ChainId, slot: &[u8]) -> Option<NumberedVote> {
    let mut reader = Reader::new("vote", unseal(chain, slot, VOTE_SLOT_BYTES)?);
    let number = reader.u64().ok()?;
    let vote = read_vote(&mut reader).ok()?;
    reader.finish().ok()?;
    Some(NumberedVote { number, vote })
}

fn decode_committed(chain: &ChainId, content: &[u8]) -> Option<LogId> {
    read_log_id(&mut Reader::new("committed", unseal(chain, content, COMMITTED_BYTES)?)).ok()
}
