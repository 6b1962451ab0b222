//! The manifest names the files of an index, and says which blocks they have. Replacing it commits a flush or a merge.

use std::{fs, io::Write, ops::Range, path::Path};

use cairn_ledger::{
    block::Header,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
    state::StateHash,
};

use super::{IndexDirectory, run::RunInfo};
use crate::{
    StoreError,
    files::{corrupt, read_error, replace},
};

pub(super) const FILE: &str = "manifest";
/// The version of the layout of all files of the index.
const TAG: &[u8] = b"cairn/index/5";

/// The blocks whose rows an index has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The last block.
    pub(crate) height: Height,
    /// Its id.
    pub(crate) block: BlockId,
    /// Its header, for a start at which that block is damaged.
    pub(crate) header: Option<Header>,
    /// The hash of the state after it. It is unknown while the index is rebuilt.
    pub(crate) state: Option<StateHash>,
    /// The height of the snapshot with which the index began; 0 if it began with the first block. For an index that was
    /// converted from an earlier embedded store, the saved state of that store counts as the snapshot.
    pub(crate) snapshot: Height,
    /// The blocks up to `height` whose own rows the index lacks, in order. It began with the state after them, from a
    /// snapshot or from the files of an earlier version. Those up to `snapshot` are also *unlisted*: the lists of
    /// owners and assets lack them. The later ones are listed, because they come from the earlier index of a store in
    /// TiKV, which has the asset and the outputs of their transactions.
    pub(crate) unread: Vec<Range<Height>>,
    /// The last pruned block. A store saves this height before it removes the blocks, so they may still exist.
    pub(crate) pruned_to: Height,
}

impl Progress {
    /// The value of [`Progress::unread`] for an index that has read no block before a height.
    pub(crate) fn unread_before(height: Height) -> Vec<Range<Height>> {
        let mut unread = Vec::new();
        if height > Height(1) {
            unread.push(Height(1)..height);
        }
        unread
    }

    pub(crate) fn is_unread(&self, height: Height) -> bool {
        self.unread.iter().any(|range| range.contains(&height))
    }

    /// The first unread blocks after a height.
    pub(crate) fn unread_after(&self, height: Height) -> Option<Range<Height>> {
        let mut later = self.unread.iter().map(|range| range.start.max(height.next())..range.end);
        later.find(|range| !range.is_empty())
    }

    /// The first blocks after a height whose rows the lists lack.
    pub(crate) fn unlisted_after(&self, height: Height) -> Option<Range<Height>> {
        let unread = self.unread_after(height)?;
        let unlisted = unread.start..unread.end.min(self.snapshot.next());
        if unlisted.is_empty() { None } else { Some(unlisted) }
    }

    pub(super) fn mark_read(&mut self, height: Height) {
        let split = |range: &Range<Height>| {
            [range.start..range.end.min(height), range.start.max(height.next())..range.end]
        };
        self.unread =
            self.unread.iter().flat_map(split).filter(|range| !range.is_empty()).collect();
    }

    fn write(&self, writer: &mut Writer) {
        writer.u64(self.height.0).raw(&self.block.0).u8(self.header.is_some().into());
        if let Some(header) = &self.header {
            writer.raw(&header.encode());
        }
        writer.u8(self.state.is_some().into());
        if let Some(state) = &self.state {
            writer.raw(&state.to_bytes());
        }
        writer.u64(self.snapshot.0).u64(self.pruned_to.0).u64(self.unread.len() as u64);
        for range in &self.unread {
            writer.u64(range.start.0).u64(range.end.0);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let height = Height(reader.u64()?);
        let block = BlockId(reader.array()?);
        let header = if reader.flag()? { Some(Header::read(reader)?) } else { None };
        let state = if reader.flag()? { Some(StateHash::read(reader)?) } else { None };
        let snapshot = Height(reader.u64()?);
        let pruned_to = Height(reader.u64()?);
        let mut unread = Vec::new();
        for _ in 0..reader.u64()? {
            unread.push(Height(reader.u64()?)..Height(reader.u64()?));
        }
        Ok(Self { height, block, header, state, snapshot, unread, pruned_to })
    }
}

#[derive(Clone, Debug)]
pub(super) struct Manifest {
    pub(super) salt: u64,
    /// The length of the file with the rows. Any bytes after it are from a flush that did not end.
    pub(super) row_bytes: u64,
    pub(super) runs: Vec<RunInfo>,
    /// The number of the last run that was begun.
    pub(super) last_run: u64,
    pub(super) progress: Progress,
}

impl Manifest {
    pub(super) fn empty() -> Self {
        let salt = u64::from_le_bytes(cairn_base::clock::random());
        Self { salt, row_bytes: 0, runs: Vec::new(), last_run: 0, progress: Progress::default() }
    }

    pub(super) fn write(&self, directory: &IndexDirectory) -> Result<(), StoreError> {
        replace(&directory.path.join(FILE), |file| file.write_all(&self.encode(directory)))
    }

    pub(super) fn encode(&self, directory: &IndexDirectory) -> Vec<u8> {
        let mut writer = Writer::tagged(TAG);
        writer.raw(&directory.label).u64(self.salt).u64(self.row_bytes).u64(self.last_run);
        write_runs(&mut writer, &self.runs);
        self.progress.write(&mut writer);
        with_checksum(writer.finish())
    }

    pub(super) fn read(directory: &IndexDirectory) -> Result<Self, StoreError> {
        let path = directory.path.join(FILE);
        let bytes = read_checked(&path)?;
        let own = bytes.strip_prefix(TAG).and_then(|rest| rest.strip_prefix(&directory.label));
        let own = own.ok_or_else(|| corrupt(&path, 0, "it belongs to another store"))?;
        Self::decode(own).map_err(|error| corrupt(&path, 0, error.to_string()))
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("manifest of the index", bytes);
        let salt = reader.u64()?;
        let row_bytes = reader.u64()?;
        let last_run = reader.u64()?;
        let runs = read_runs(&mut reader)?;
        let progress = Progress::read(&mut reader)?;
        reader.finish()?;
        Ok(Self { salt, row_bytes, runs, last_run, progress })
    }
}

pub(super) fn write_runs(writer: &mut Writer, runs: &[RunInfo]) {
    writer.u64(runs.len() as u64);
    for RunInfo { number, bytes, pages, checksum } in runs {
        writer.u64(*number).u64(*bytes).u64(*pages).u64(*checksum);
    }
}

pub(super) fn read_runs(reader: &mut Reader<'_>) -> Result<Vec<RunInfo>, DecodeError> {
    let mut runs = Vec::new();
    for _ in 0..reader.u64()? {
        let number = reader.u64()?;
        let bytes = reader.u64()?;
        let pages = reader.u64()?;
        runs.push(RunInfo { number, bytes, pages, checksum: reader.u64()? });
    }
    Ok(runs)
}

pub(super) fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    bytes
}

/// Reads a file whose content is from [`with_checksum`], and returns the bytes before the checksum.
pub(super) fn read_checked(path: &Path) -> Result<Vec<u8>, StoreError> {
    let bytes = fs::read(path).map_err(read_error(path, 0))?;
    match bytes.split_last_chunk() {
        Some((content, checksum)) if crc32fast::hash(content).to_be_bytes() == *checksum => {
            Ok(content.to_vec())
        }
        _ => Err(corrupt(path, 0, "its checksum does not match")),
    }
}
