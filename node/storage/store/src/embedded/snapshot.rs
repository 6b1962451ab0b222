//! The state on disk, so that opening a store does not replay the whole chain.
//!
//! A snapshot has all unspent outputs; deltas have the changes of later blocks. A snapshot is
//! copied partition by partition while blocks are being committed, so each partition is as of its own height.
//! The deltas since the first partition was copied bring all partitions to the same height. Missing or
//! damaged parts are computed from the blocks again.
//!
//! ```text
//! outputs.snapshot = head ‖ 256 partitions ‖ a delta of places alone    each a section
//! HEIGHT.delta     = head ‖ deltas, of the blocks after that height
//! tip              = the headers of the last block and of the one before it
//! partition   = height (u64) ‖ steps
//! delta   = height ‖ block ‖ state's hash ‖ blocks (u32) ‖ place of each ‖ steps
//! section = length (u32) ‖ CRC-32 over chain, section's number and bytes (u32) ‖ bytes
//! ```

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use cairn_base::{files::open_uncached, pace::Pace};
use cairn_ledger::{
    block::Header,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, ChainId, Height, OutputReference},
    state::StateHash,
};

use super::{
    cores::on_all_cores,
    outputs::{self, COMES_BYTES, Outputs, PARTITIONS},
    segments::{Log, Span},
};
use crate::{
    Findings, Problem, StoreError,
    files::{io_error, replace, set_aside},
};

/// The name of the directory with these files.
pub(super) const DIRECTORY: &str = "snapshot";
/// The version of the layout of both files.
const HEAD: &[u8] = b"cairn/snapshot/2";
/// The maximum size of a section.
const SECTION_BYTES_MAX: u32 = u32::MAX / 2;

/// The state at some height, without its outputs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct End {
    pub(super) height: Height,
    pub(super) block: BlockId,
    pub(super) state: StateHash,
    /// The header of the last block. It may be missing on the disk.
    pub(super) header: Option<Header>,
}

/// The state that was read from the disk.
#[derive(Debug)]
pub(super) struct SavedState {
    pub(super) outputs: Outputs,
    pub(super) end: End,
    /// The places of the blocks up to that height.
    pub(super) spans: Vec<Span>,
    /// The files with this state.
    parts: Vec<Part>,
    /// The number of bytes of the deltas.
    delta_bytes: u64,
    /// The intact beginnings of the files with a damaged delta.
    damaged: Vec<Part>,
}

/// A file with a part of the state. Its sections end at `bytes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) path: PathBuf,
    bytes: u64,
}

impl Part {
    /// Reads the file and compares its sections with their checksums.
    pub(super) fn check(&self, chain: &ChainId, pace: &Pace<'_>) -> io::Result<()> {
        let file = open_uncached(&self.path)?;
        let mut sections = Sections { chain, file: &file, number: 0, at: 0 };
        while sections.at < self.bytes {
            let before = sections.at;
            sections.next()?.ok_or_else(|| invalid("a checksum does not match"))?;
            if !pace.has_read(sections.at - before) {
                break;
            }
        }
        Ok(())
    }
}

impl SavedState {
    /// The state before the first block.
    pub(super) fn nothing(chain: &ChainId, seed: [u64; 2]) -> Self {
        let (height, block, state) = (Height(0), BlockId(chain.0), StateHash::default());
        let end = End { height, block, state, header: None };
        let (spans, parts) = (Vec::new(), Vec::new());
        Self { outputs: Outputs::new(seed), end, spans, parts, delta_bytes: 0, damaged: Vec::new() }
    }

    /// Reports the damaged deltas, and removes them from their files. Returns the number of these files.
    pub(super) fn cut_off_damaged(&self, findings: &Findings) -> u64 {
        let why = "a checksum does not match";
        for Part { path, bytes } in &self.damaged {
            tracing::warn!(target: "cairn_node::store::embedded::scrub", path = %path.display(), why, "a file is damaged or missing: it is made again");
            findings.add(Problem::DamagedSnapshotFile, path, why);
            // Ignore errors: the next start only reports it again.
            let _ = File::options().write(true).open(path).and_then(|file| file.set_len(*bytes));
        }
        self.damaged.len() as u64
    }
}

/// The changes by some blocks.
struct Delta<'a> {
    end: End,
    spans: Vec<Span>,
    steps: &'a [u8],
}

impl<'a> Delta<'a> {
    /// Everything except the steps, which are at the end.
    fn front(end: &End, spans: &[Span]) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u64(end.height.0).raw(&end.block.0).raw(&end.state.to_bytes());
        writer.u32(u32::try_from(spans.len()).expect("blocks are fewer than sectors"));
        for Span { segment, sector, sectors } in spans {
            writer.u32(*segment).u32(*sector).u32(*sectors);
        }
        writer.finish()
    }

    fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("delta of the state", bytes);
        let (height, block) = (Height(reader.u64()?), BlockId(reader.array()?));
        let state = StateHash::read(&mut reader)?;
        let count = reader.count(bytes.len() / size_of::<Span>())?;
        let mut spans = Vec::with_capacity(count);
        for _ in 0..count {
            let (segment, sector, sectors) = (reader.u32()?, reader.u32()?, reader.u32()?);
            spans.push(Span { segment, sector, sectors });
        }
        let steps = reader.rest();
        Ok(Self { end: End { height, block, state, header: None }, spans, steps })
    }

    /// The height before its first block.
    fn after(&self) -> Option<Height> {
        self.end.height.0.checked_sub(self.spans.len() as u64).map(Height)
    }
}

fn snapshot_path(directory: &Path) -> PathBuf {
    directory.join("outputs.snapshot")
}

fn delta_path(directory: &Path, after: Height) -> PathBuf {
    // Twenty digits, so that names sort by height.
    directory.join(format!("{:020}.delta", after.0))
}

/// The existing deltas, oldest first.
fn delta_paths(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let paths: io::Result<Vec<_>> = entries.map(|entry| Ok(entry?.path())).collect();
    let mut paths = paths?;
    paths.retain(|path| path.extension().is_some_and(|end| end == "delta"));
    paths.sort();
    Ok(paths)
}

fn tip_path(directory: &Path) -> PathBuf {
    directory.join("tip")
}

/// Reads the state at the last height for which the files are consistent.
pub(super) fn read(directory: &Path, chain: &ChainId, seed: [u64; 2]) -> io::Result<SavedState> {
    let mut saved = read_all(directory, chain, seed)?;
    saved.end.header = read_header(directory, saved.end.block);
    Ok(saved)
}

/// The header of a block, if it is one of the last two.
fn read_header(directory: &Path, block: BlockId) -> Option<Header> {
    let headers = fs::read(tip_path(directory)).unwrap_or_default();
    // One of them may be damaged, and their lengths differ between protocols.
    let starts = (0..headers.len()).map(|at| Reader::new("header", &headers[at..]));
    let mut headers = starts.filter_map(|mut reader| Header::read(&mut reader).ok());
    headers.find(|header| header.id() == block)
}

/// Renames an unusable snapshot, and removes its deltas.
pub(super) fn discard(directory: &Path, why: &str, findings: &Findings) {
    let aside = set_aside(&snapshot_path(directory));
    let path = aside.as_deref().unwrap_or(directory);
    tracing::warn!(target: "cairn_node::store::embedded::snapshot", path = %path.display(), why, "the state is computed from the blocks again");
    findings.add(Problem::UnusableSnapshot, path, why);
    for path in delta_paths(directory).unwrap_or_default() {
        // A delta that cannot be removed is skipped later, or belongs to the same chain.
        let _ = fs::remove_file(path);
    }
}

fn read_all(directory: &Path, chain: &ChainId, seed: [u64; 2]) -> io::Result<SavedState> {
    let mut saved = SavedState::nothing(chain, seed);
    let snapshot = match File::open(snapshot_path(directory)) {
        Ok(file) => Some(Snapshot::find(file, chain)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    let mut heights = vec![Height(0); PARTITIONS];
    if let Some(Snapshot { partitions, end, spans, .. }) = &snapshot {
        heights = partitions.iter().map(|(height, _)| *height).collect();
        (saved.end, saved.spans) = (end.clone(), spans.clone());
        let path = snapshot_path(directory);
        let bytes = path.metadata()?.len();
        saved.parts.push(Part { path, bytes });
    }
    let since = read_deltas(directory, chain, &heights, &mut saved)?;
    // Ids are hashes, so all partitions have nearly the same size.
    let each = usize::try_from(saved.end.state.rows()).map_err(|_| io::ErrorKind::FileTooLarge)?
        / PARTITIONS;
    let likely = each + each / 32;
    let numbered: Vec<_> = since.iter().enumerate().collect();
    let partitions = on_all_cores(&numbered, |(number, since)| {
        let section = match &snapshot {
            Some(snapshot) => snapshot.partition(*number, chain)?,
            None => vec![0; size_of::<Height>()],
        };
        let rows = section.get(size_of::<Height>()..).ok_or(io::ErrorKind::UnexpectedEof)?;
        saved.outputs.decode_partition(*number, rows, since, likely).map_err(malformed)
    });
    for (number, partition) in partitions.into_iter().enumerate() {
        saved.outputs.set_partition(number, partition?);
    }
    Ok(saved)
}

/// Applies the deltas to partitions of different heights. Returns the height that they reach.
fn read_deltas(
    directory: &Path,
    chain: &ChainId,
    partitions: &[Height],
    saved: &mut SavedState,
) -> io::Result<Vec<Vec<u8>>> {
    let mut since = vec![Vec::new(); PARTITIONS];
    let mut reached = partitions[0];
    for path in delta_paths(directory)? {
        let file = File::open(&path)?;
        let mut sections = Sections { chain, file: &file, number: 0, at: 0 };
        let mut next = |sections: &mut Sections<'_>| {
            let bytes = sections.at;
            let Some(place) = sections.skip()? else { return Ok(None) };
            let section = place.read(&file, chain)?;
            // A power failure can leave zeros at the end of a file.
            let is_damaged = section.is_none() && place.length > 0;
            saved.damaged.extend(is_damaged.then(|| Part { path: path.clone(), bytes }));
            io::Result::Ok(section)
        };
        if next(&mut sections)?.is_none_or(|bytes| bytes != HEAD) {
            continue;
        }
        let mut end = None;
        // An incomplete or damaged delta is the last one that counts. Its blocks are replayed.
        while let Some(bytes) = next(&mut sections)? {
            let delta = Delta::decode(&bytes).map_err(malformed)?;
            let height = delta.end.height;
            if height <= reached {
                continue;
            }
            if delta.after() != Some(reached) {
                break;
            }
            let hand = |at: OutputReference, step: &[u8]| {
                let partition = outputs::partition_of(&at);
                if partitions[partition] < height {
                    since[partition].extend(step);
                }
            };
            outputs::split(delta.steps, hand).map_err(malformed)?;
            saved.delta_bytes += bytes.len() as u64;
            reached = height;
            end = Some(sections.at);
            if saved.end.height < reached {
                saved.spans.extend(delta.spans);
                saved.end = delta.end;
            }
        }
        saved.parts.extend(end.map(|bytes| Part { path, bytes }));
    }
    if reached < saved.end.height || saved.spans.len() as u64 != reached.0 {
        return Err(invalid("deltas are missing"));
    }
    Ok(since)
}

/// An open snapshot whose rows have not been read.
struct Snapshot {
    file: File,
    /// The height and place of each partition.
    partitions: Vec<(Height, Place)>,
    end: End,
    spans: Vec<Span>,
}

impl Snapshot {
    fn find(file: File, chain: &ChainId) -> io::Result<Self> {
        let mut sections = Sections { chain, file: &file, number: 0, at: 0 };
        if sections.next()?.is_none_or(|bytes| bytes != HEAD) {
            return Err(invalid("another layout"));
        }
        let mut partitions = Vec::with_capacity(PARTITIONS);
        for _ in 0..PARTITIONS {
            let place = sections.skip()?.ok_or(io::ErrorKind::UnexpectedEof)?;
            let mut height = [0; 8];
            // Its checksum is verified together with the rows.
            file.read_exact_at(&mut height, place.at)?;
            partitions.push((Height(u64::from_be_bytes(height)), place));
        }
        let end = sections.next()?.ok_or(io::ErrorKind::UnexpectedEof)?;
        let Delta { end, spans, .. } = Delta::decode(&end).map_err(malformed)?;
        let last = partitions.last().map(|(height, _)| *height);
        if !partitions.is_sorted_by_key(|(height, _)| *height) || last != Some(end.height) {
            return Err(invalid("heights out of order"));
        }
        Ok(Self { file, partitions, end, spans })
    }

    /// The section of a partition. It begins with the height.
    fn partition(&self, number: usize, chain: &ChainId) -> io::Result<Vec<u8>> {
        let bytes = self.partitions[number].1.read(&self.file, chain)?;
        bytes.ok_or_else(|| invalid("a checksum does not match"))
    }
}

fn invalid(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn malformed(error: DecodeError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// A copy of a partition at some height, and the changes of all partitions since the last copy.
#[derive(Debug)]
pub(super) struct Copy {
    pub(super) end: End,
    pub(super) steps: Vec<u8>,
    pub(super) rows: Vec<u8>,
}

/// The file for deltas.
#[derive(Debug)]
enum Deltas {
    /// The next delta creates a file, so that a start without changes leaves none.
    Unbegun,
    To(Written<File>),
    /// None until the next snapshot, because writing failed.
    Nowhere,
}

/// Writes snapshots and deltas.
#[derive(Debug)]
pub(super) struct SnapshotWriter {
    directory: PathBuf,
    chain: ChainId,
    /// The height up to which it has received the changes.
    height: Height,
    /// The header of that block.
    header: Option<Header>,
    deltas: Deltas,
    /// The height of the last snapshot that it has written.
    snapshot: Height,
    /// The files with the state. The last delta is being written.
    parts: Vec<Part>,
    /// The size of the deltas since the snapshot.
    delta_bytes: u64,
    findings: Findings,
}

impl SnapshotWriter {
    /// Continues after the state that was read.
    pub(super) fn behind(
        saved: &SavedState,
        directory: &Path,
        chain: &ChainId,
        findings: Findings,
    ) -> Self {
        let (height, header) = (saved.end.height, saved.end.header.clone());
        let (directory, delta_bytes) = (directory.to_owned(), saved.delta_bytes);
        let (deltas, parts) = (Deltas::Unbegun, saved.parts.clone());
        Self {
            directory,
            chain: *chain,
            height,
            header,
            deltas,
            snapshot: Height(0),
            parts,
            delta_bytes,
            findings,
        }
    }

    /// Continues after a state that is not on the disk. The caller writes a snapshot next.
    pub(super) fn skip_to(&mut self, header: &Header) {
        (self.height, self.header) = (header.height, Some(header.clone()));
        // Without it, only a damaged last block costs more.
        let _ = self.write_headers(&[&self.header]);
    }

    /// The height up to which it has received the changes.
    pub(super) fn height(&self) -> Height {
        self.height
    }

    /// Whether it has written a snapshot after a later block, whose files are still there.
    pub(super) fn has_snapshot_above(&self, height: Height) -> bool {
        self.snapshot > height && self.parts.iter().all(|part| part.path.exists())
    }

    /// Whether a snapshot is worthwhile: reading the deltas would take a quarter of the time for
    /// reading the outputs. This limits snapshots to a small part of all writes.
    pub(super) fn is_snapshot_due(&self, outputs: u64, delta_bytes: u64) -> bool {
        self.delta_bytes >= delta_bytes.max(outputs * COMES_BYTES as u64 / 4)
    }

    /// The files with the state.
    pub(super) fn parts(&self) -> Vec<Part> {
        self.parts.clone()
    }

    /// Writes the header of the last block again if it cannot be read. Returns the path then.
    pub(super) fn restore_header(&self) -> io::Result<Option<PathBuf>> {
        let is_there = |header: &Header| read_header(&self.directory, header.id()).is_some();
        if self.header.as_ref().is_none_or(is_there) {
            return Ok(None);
        }
        self.write_headers(&[&self.header]).map(|()| Some(tip_path(&self.directory)))
    }

    /// Creates a file for the next deltas.
    fn begin(&mut self) -> io::Result<Written<File>> {
        let path = delta_path(&self.directory, self.height);
        let file = File::create(&path)?;
        let mut written = Written { number: 0, bytes: 0, file: BufWriter::new(file) };
        written.write(&self.chain, &[HEAD])?;
        self.parts.push(Part { path, bytes: written.bytes });
        Ok(written)
    }

    /// Records the changes of the blocks since its height.
    pub(super) fn follow(&mut self, log: &Log, end: &End, steps: &[u8]) {
        if end.height == self.height {
            return;
        }
        let front = Delta::front(end, &log.spans(self.height, end.height));
        self.delta_bytes += (front.len() + steps.len()) as u64;
        let written = self
            .write_headers(&[&end.header, &self.header])
            .and_then(|()| self.write_delta(&[&front, steps]));
        if let Err(error) = written {
            self.deltas = Deltas::Nowhere;
            let path = self.directory.display();
            tracing::warn!(target: "cairn_node::store::embedded::snapshot", %path, %error, "changes cannot be written down: the next start replays more");
            self.findings.add(Problem::DeltaNotWritten, &self.directory, error);
        }
        (self.height, self.header) = (end.height, end.header.clone());
    }

    /// Writes the headers of the last two blocks. The last one is needed if that block is damaged,
    /// the other one until the delta is written.
    fn write_headers(&self, headers: &[&Option<Header>]) -> io::Result<()> {
        let headers = headers.iter().copied().flatten();
        let bytes: Vec<_> = headers.flat_map(Header::encode).collect();
        fs::create_dir_all(&self.directory)?;
        let path = tip_path(&self.directory);
        let file = File::options().create(true).truncate(false).write(true).open(path)?;
        file.write_all_at(&bytes, 0)
    }

    fn write_delta(&mut self, pieces: &[&[u8]]) -> io::Result<()> {
        if matches!(self.deltas, Deltas::Unbegun) {
            self.deltas = Deltas::To(self.begin()?);
        }
        if let Deltas::To(written) = &mut self.deltas {
            written.write(&self.chain, pieces)?;
            self.parts.last_mut().expect("it is being written").bytes = written.bytes;
        }
        Ok(())
    }

    /// Syncs the deltas. Without it, more blocks are replayed after a power failure.
    pub(super) fn sync(&self) -> io::Result<()> {
        match &self.deltas {
            Deltas::Unbegun => Ok(()),
            Deltas::To(written) => written.file.get_ref().sync_data(),
            Deltas::Nowhere => Err(invalid("changes were not written")),
        }
    }

    /// Replaces the snapshot. `copy` copies one partition after the other.
    pub(super) fn write_snapshot(
        &mut self,
        log: &Log,
        mut copy: impl FnMut(usize) -> Copy,
    ) -> Result<(), StoreError> {
        // Also after an error, so that it is not repeated at once.
        self.delta_bytes = 0;
        let first = delta_path(&self.directory, self.height);
        self.deltas = Deltas::Unbegun;
        fs::create_dir_all(&self.directory).map_err(io_error("making", &self.directory))?;
        let mut snapshot = Part { path: snapshot_path(&self.directory), bytes: 0 };
        replace(&snapshot.path, |file| {
            let mut written = Written { number: 0, bytes: 0, file: BufWriter::new(file) };
            written.write(&self.chain, &[HEAD])?;
            let mut last = None;
            for number in 0..PARTITIONS {
                let Copy { end, steps, rows } = copy(number);
                self.follow(log, &end, &steps);
                written.write(&self.chain, &[&end.height.0.to_be_bytes(), &rows])?;
                last = Some(end);
            }
            let end = last.expect("there are partitions");
            let front = Delta::front(&end, &log.spans(Height(0), end.height));
            written.write(&self.chain, &[&front])?;
            snapshot.bytes = written.bytes;
            // The snapshot is useless without this delta.
            self.sync()
        })?;
        self.parts.retain(|part| part.path >= first && part.path != snapshot.path);
        self.parts.insert(0, snapshot);
        self.snapshot = self.height;
        let remove = || {
            let paths = delta_paths(&self.directory)?;
            paths.iter().filter(|path| **path < first).try_for_each(fs::remove_file)
        };
        remove().map_err(io_error("clearing", &self.directory))
    }
}

fn checksum(chain: &ChainId, number: u32, pieces: &[&[u8]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&chain.0);
    hasher.update(&number.to_be_bytes());
    for piece in pieces {
        hasher.update(piece);
    }
    hasher.finalize()
}

/// A file with sections.
#[derive(Debug)]
struct Written<F: Write> {
    number: u32,
    /// Its size.
    bytes: u64,
    file: BufWriter<F>,
}

impl<F: Write> Written<F> {
    /// Writes a section without a sync.
    fn write(&mut self, chain: &ChainId, pieces: &[&[u8]]) -> io::Result<()> {
        let length = pieces.iter().map(|piece| piece.len()).sum::<usize>();
        let length = u32::try_from(length).ok().filter(|length| *length < SECTION_BYTES_MAX);
        let length = length.ok_or(io::ErrorKind::FileTooLarge)?;
        self.file.write_all(&length.to_be_bytes())?;
        self.file.write_all(&checksum(chain, self.number, pieces).to_be_bytes())?;
        for piece in pieces {
            self.file.write_all(piece)?;
        }
        self.number += 1;
        self.bytes += 8 + u64::from(length);
        self.file.flush()
    }
}

/// Iterates over the sections of a file.
struct Sections<'a> {
    chain: &'a ChainId,
    file: &'a File,
    number: u32,
    at: u64,
}

/// The place of a section.
struct Place {
    number: u32,
    at: u64,
    length: u32,
    checksum: u32,
}

impl Sections<'_> {
    /// Skips a section; `None` if the file ends before it does.
    fn skip(&mut self) -> io::Result<Option<Place>> {
        let rest = self.file.metadata()?.len().saturating_sub(self.at);
        let Some(rest) = rest.checked_sub(8) else { return Ok(None) };
        let mut front = [0; 8];
        self.file.read_exact_at(&mut front, self.at)?;
        let [a, b, c, d, checksum @ ..] = front;
        let length = u32::from_be_bytes([a, b, c, d]);
        if u64::from(length) > rest {
            return Ok(None);
        }
        let checksum = u32::from_be_bytes(checksum);
        let place = Place { number: self.number, at: self.at + 8, length, checksum };
        self.number += 1;
        self.at = place.at + u64::from(length);
        Ok(Some(place))
    }

    /// Reads the next section; `None` if there is no intact one.
    fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let place = self.skip()?;
        place.map_or(Ok(None), |place| place.read(self.file, self.chain))
    }
}

impl Place {
    /// Reads the section; `None` if its checksum is wrong.
    fn read(&self, file: &File, chain: &ChainId) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = vec![0; self.length as usize];
        file.read_exact_at(&mut bytes, self.at)?;
        Ok((checksum(chain, self.number, &[&bytes]) == self.checksum).then_some(bytes))
    }
}
