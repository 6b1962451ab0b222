//! Reads the directory `snapshot/` of an earlier embedded store: its unspent outputs, and the places of its blocks.
//!
//! A *partition* has the unspent outputs whose transaction ids have one first byte. The earlier version copied the
//! partitions one after the other while it committed blocks, so each is as of its own height. A *delta* has the changes
//! of some blocks, and the deltas bring all partitions to the same height. [`steps`] describes the steps, each of which
//! creates or spends an output.
//!
//! ```text
//! outputs.snapshot = head ‖ 256 partitions ‖ a delta without steps      each a section
//! HEIGHT.delta     = head ‖ deltas, of the blocks after that height
//! partition = height (u64) ‖ steps
//! delta     = height ‖ block ‖ state's hash ‖ blocks (u32) ‖ (segment ‖ sector ‖ sectors)* ‖ steps
//! section   = length (u32) ‖ CRC-32 over chain, section's number and bytes (u32) ‖ bytes
//! ```

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use cairn_ledger::{
    block::Header,
    encoding::{DecodeError, Reader},
    ids::{BlockId, ChainId, Height, OutputReference},
    rules::OutputRow,
    state::StateHash,
};

use crate::chunk::{PARTITIONS, steps};

const HEAD: &[u8] = b"cairn/snapshot/2";

/// The state at the last height for which the files are consistent.
pub(crate) struct SavedState {
    pub(crate) height: Height,
    pub(crate) block: BlockId,
    /// The header of that block, if the file `tip` has it.
    pub(super) header: Option<Header>,
    pub(crate) state: StateHash,
    /// Segment, first sector and number of sectors of each block.
    pub(crate) places: Vec<[u32; 3]>,
    /// `None` if the state has only deltas.
    snapshot: Option<SnapshotFile>,
    /// For each partition, the steps after its height.
    since: Vec<Vec<u8>>,
}

/// The file `outputs.snapshot`.
struct SnapshotFile {
    sections: SectionReader,
    /// The section of each partition.
    partitions: Vec<Section>,
}

fn invalid(why: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_string())
}

impl SavedState {
    pub(crate) fn read(directory: &Path, chain: ChainId) -> io::Result<Self> {
        let mut saved = Self {
            height: Height(0),
            block: BlockId::default(),
            header: None,
            state: StateHash::default(),
            places: Vec::new(),
            snapshot: None,
            since: vec![vec![]; PARTITIONS],
        };
        let heights = match SectionReader::open(&directory.join("outputs.snapshot"), chain) {
            Ok(sections) => {
                saved.find_partitions(sections.ok_or_else(|| invalid("another layout"))?)?
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => vec![Height(0); PARTITIONS],
            Err(error) => return Err(error),
        };
        let mut paths: Vec<PathBuf> =
            fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "delta"));
        // The heights in the names are padded with zeros, so the files sort by height.
        paths.sort();
        // The first partition is the oldest, so the deltas must continue it without a gap.
        let mut reached = heights[0];
        for path in paths {
            // A file without an intact head is skipped. If its deltas were needed, the state ends before them, or the
            // check after this loop fails.
            let Some(mut sections) = SectionReader::open(&path, chain)? else { continue };
            // An incomplete or damaged delta ends its file: neither it nor the deltas after it are used.
            while let Some(bytes) = sections.next()? {
                let delta = Delta::decode(&bytes).map_err(invalid)?;
                if delta.height <= reached {
                    continue;
                }
                // A delta has one place for each of its blocks, so another height means a gap or an overlap.
                if delta.height.0 != reached.0 + delta.places.len() as u64 {
                    break;
                }
                reached = delta.height;
                saved.add(delta, &heights).map_err(invalid)?;
            }
        }
        if reached < saved.height || saved.places.len() as u64 != reached.0 {
            return Err(invalid("deltas are missing"));
        }
        // The file `tip` has the last two headers. The wanted one is the only one with this id, at whatever offset.
        let tip = fs::read(directory.join("tip")).unwrap_or_default();
        let read_header = |offset| Header::read(&mut Reader::new("header", &tip[offset..])).ok();
        saved.header =
            (0..tip.len()).filter_map(read_header).find(|header| header.id() == saved.block);
        Ok(saved)
    }

    /// Returns the height of each partition.
    fn find_partitions(&mut self, mut sections: SectionReader) -> io::Result<Vec<Height>> {
        let mut heights = Vec::new();
        let mut partitions = Vec::new();
        for _ in 0..PARTITIONS {
            let section = sections.skip()?.ok_or(io::ErrorKind::UnexpectedEof)?;
            let mut height = [0; 8];
            // The height is not verified here. `Self::outputs` compares the whole section with its checksum.
            sections.file.read_exact_at(&mut height, section.at)?;
            heights.push(Height(u64::from_be_bytes(height)));
            partitions.push(section);
        }
        let end = sections.next()?.ok_or(io::ErrorKind::UnexpectedEof)?;
        self.add(Delta::decode(&end).map_err(invalid)?, &heights).map_err(invalid)?;
        self.snapshot = Some(SnapshotFile { sections, partitions });
        Ok(heights)
    }

    /// Adds the steps of a delta to each partition that is older. `heights` has the height of each partition.
    fn add(&mut self, delta: Delta<'_>, heights: &[Height]) -> Result<(), DecodeError> {
        let mut reader = Reader::new("changes of unspent outputs", delta.steps);
        while !reader.is_done() {
            let start = reader.at();
            let partition = usize::from(steps::take(&mut reader)?.at.transaction.0[0]);
            if heights[partition] < delta.height {
                self.since[partition].extend(&delta.steps[start..reader.at()]);
            }
        }
        // The delta that ends `outputs.snapshot` is added first, and has the places up to its height. An earlier delta
        // only brings the older partitions up to date.
        if self.height < delta.height {
            self.places.extend(delta.places);
            self.height = delta.height;
            self.block = delta.block;
            self.state = delta.state;
        }
        Ok(())
    }

    /// The unspent outputs of the transactions whose ids begin with a byte, in order.
    pub(super) fn outputs(&self, partition: u8) -> io::Result<Vec<(OutputReference, OutputRow)>> {
        let section = match &self.snapshot {
            Some(SnapshotFile { sections, partitions }) => {
                sections.read(&partitions[usize::from(partition)])?
            }
            // Without the file, each partition is empty: it has only its height, which is 0.
            None => Some(vec![0; 8]),
        };
        let section = section.ok_or_else(|| invalid("a checksum does not match"))?;
        let mut outputs = BTreeMap::new();
        // The steps of a section follow the eight bytes of its height.
        for bytes in [section.get(8..).unwrap_or_default(), &self.since[usize::from(partition)]] {
            let mut reader = Reader::new("unspent outputs", bytes);
            while !reader.is_done() {
                let step = steps::take(&mut reader).map_err(invalid)?;
                match step.created {
                    Some(row) => outputs.insert(step.at, row),
                    None => outputs.remove(&step.at),
                };
            }
        }
        Ok(Vec::from_iter(outputs))
    }
}

/// The changes by some blocks.
struct Delta<'a> {
    height: Height,
    block: BlockId,
    state: StateHash,
    places: Vec<[u32; 3]>,
    steps: &'a [u8],
}

impl<'a> Delta<'a> {
    fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("delta of the state", bytes);
        let height = Height(reader.u64()?);
        let block = BlockId(reader.array()?);
        let state = StateHash::read(&mut reader)?;
        let places = (0..reader.u32()?).map(|_| Ok([reader.u32()?, reader.u32()?, reader.u32()?]));
        let places = places.collect::<Result<_, DecodeError>>()?;
        Ok(Self { height, block, state, places, steps: reader.rest() })
    }
}

/// Iterates over the sections of a file.
struct SectionReader {
    chain: ChainId,
    file: File,
    /// The number of the next section, counted from 0.
    number: u32,
    /// The offset at which the next section begins.
    at: u64,
}

struct Section {
    number: u32,
    /// The offset of its bytes, which follow its length and its checksum.
    at: u64,
    length: u32,
    checksum: u32,
}

impl SectionReader {
    /// `None` if the file does not begin with the head.
    fn open(path: &Path, chain: ChainId) -> io::Result<Option<Self>> {
        let mut sections = Self { chain, file: File::open(path)?, number: 0, at: 0 };
        Ok(sections.next()?.is_some_and(|section| section == HEAD).then_some(sections))
    }

    /// Skips a section; `None` if the file ends before it does.
    fn skip(&mut self) -> io::Result<Option<Section>> {
        let Some(rest) = self.file.metadata()?.len().checked_sub(self.at + 8) else {
            return Ok(None);
        };
        let mut front = [[0; 4]; 2];
        self.file.read_exact_at(front.as_flattened_mut(), self.at)?;
        let [length, checksum] = front.map(u32::from_be_bytes);
        let section = Section { number: self.number, at: self.at + 8, length, checksum };
        self.number += 1;
        self.at = section.at + u64::from(length);
        Ok((u64::from(length) <= rest).then_some(section))
    }

    /// Reads the next section; `None` if there is no intact one.
    fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let Some(section) = self.skip()? else { return Ok(None) };
        self.read(&section)
    }

    /// `None` if its checksum is wrong.
    fn read(&self, section: &Section) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = vec![0; section.length as usize];
        let mut hasher = crc32fast::Hasher::new();
        self.file.read_exact_at(&mut bytes, section.at)?;
        hasher.update(&self.chain.0);
        hasher.update(&section.number.to_be_bytes());
        hasher.update(&bytes);
        Ok((hasher.finalize() == section.checksum).then_some(bytes))
    }
}
