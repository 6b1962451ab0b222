//! Finds the records in the files of a validator, without the code under test.

use std::{
    fs::{self, File},
    io::Read,
    ops::Range,
    path::PathBuf,
};

use cairn_ledger::ids::ChainId;

use crate::node::Node;

pub(super) const SECTOR: usize = 512;
const PIECE_BYTES: usize = SECTOR - 8;
/// The blocks of a test take less of a segment.
const USED_BYTES_MAX: u64 = 1 << 20;

/// The offset of the first record in a journal. The header and the two slots have a page each.
pub(super) const JOURNAL_RECORDS: u64 = 3 * 4096;

/// Some bytes of a file.
#[derive(Clone, Debug)]
pub(super) struct Extent {
    pub(super) path: PathBuf,
    pub(super) bytes: Range<u64>,
}

impl Extent {
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.path == other.path
            && self.bytes.start < other.bytes.end
            && other.bytes.start < self.bytes.end
    }
}

/// The record of a block.
#[derive(Clone, Debug)]
pub(super) struct BlockRecord {
    pub(super) height: u64,
    pub(super) extent: Extent,
}

pub(super) fn segments(node: &Node) -> Vec<PathBuf> {
    let files =
        fs::read_dir(node.data().join("blocks")).unwrap().map(|entry| entry.unwrap().path());
    let mut segments =
        Vec::from_iter(files.filter(|path| path.extension().is_some_and(|end| end == "seg")));
    segments.sort();
    segments
}

/// The records whose checksums are right.
pub(super) fn intact_blocks(node: &Node, chain: ChainId) -> Vec<BlockRecord> {
    let mut records = Vec::new();
    for path in segments(node) {
        let mut bytes = Vec::new();
        File::open(&path).unwrap().take(USED_BYTES_MAX).read_to_end(&mut bytes).unwrap();
        for start in (0..bytes.len()).step_by(SECTOR).filter(|at| bytes[*at..].starts_with(b"CRNb"))
        {
            let length = number(&bytes[start + 4..start + 8]) as usize;
            let height = number(&bytes[start + 8..start + 16]);
            let end = start + (16 + length).div_ceil(PIECE_BYTES) * SECTOR;
            if bytes.get(start..end).is_some_and(|record| is_intact(record, chain, height)) {
                let extent = Extent { path: path.clone(), bytes: start as u64..end as u64 };
                records.push(BlockRecord { height, extent });
            }
        }
    }
    records
}

fn is_intact(record: &[u8], chain: ChainId, height: u64) -> bool {
    record.chunks(SECTOR).zip(0_u64..).all(|(sector, number)| {
        let (piece, tail) = sector.split_at(PIECE_BYTES);
        let mut hasher = crc32fast::Hasher::new_with_initial(crc32fast::hash(&chain.0));
        hasher.update(&[&height.to_be_bytes(), &number.to_be_bytes(), piece].concat());
        tail == [&hasher.finalize().to_be_bytes(), &b"CRNs"[..]].concat()
    })
}

/// The newest records of a journal, which begin at [`JOURNAL_RECORDS`].
pub(super) struct JournalRecords {
    pub(super) height: u64,
    pub(super) extent: Extent,
}

pub(super) fn journal_records(node: &Node) -> JournalRecords {
    let path = node.data().join("journal");
    let bytes = fs::read(&path).unwrap();
    let first = JOURNAL_RECORDS as usize;
    let generation = |at: usize| bytes.get(at + 8..at + 16);
    let mut end = first;
    while generation(end) == generation(first) && number(&bytes[end + 4..end + 8]) > 0 {
        end = (end + 32 + number(&bytes[end + 4..end + 8]) as usize).next_multiple_of(8);
    }
    let extent =
        Extent { path, bytes: JOURNAL_RECORDS..end.min(bytes.len()).max(first + 1) as u64 };
    JournalRecords { height: number(&bytes[first + 16..first + 24]), extent }
}

fn number(big_endian: &[u8]) -> u64 {
    big_endian.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
