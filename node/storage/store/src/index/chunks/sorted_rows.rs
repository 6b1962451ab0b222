//! The part of the rows that chunks need, in the order of the ids. One *pass* makes it: it reads the rows in order,
//! sorts them in [scratch files](super::scratch), and takes the place of each from the entries, which have that order.
//!
//! ```text
//! record = id ‖ 0 ‖ number (u64) ‖ index ‖ spender      a spent output, or an entry of the registry
//!        | id ‖ 1 ‖ number (u64) ‖ asset ‖ outputs      a committed transaction
//! ```
//!
//! The number is the offset of the row during the pass, and then the position of its entry. The spenders of a
//! transaction's outputs sort before the transaction.

use std::{
    collections::HashMap,
    io::{BufReader, Read},
    iter::Peekable,
    mem,
    ops::{Range, RangeInclusive},
};

use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{Height, OutputReference, TransactionId},
};

use super::{
    ChunkRows,
    scratch::{FileWriter, Scratch, Sort, SortedFile},
};
use crate::{
    IdRange, StoreError,
    files::corrupt,
    index::{
        Index, ROWS,
        entry::{Entries, Entry, Family, id_key},
        row::{self, Row, TransactionRow},
    },
    varint::{put, take_u32},
};

const SPENDER: u8 = 0;
const TRANSACTION: u8 = 1;
/// Where a record has its number.
const NUMBER: Range<usize> = 33..41;
/// The usual size of a spender's record in a file.
const SPENDER_BYTES: u64 = 75;

#[derive(Debug)]
pub(super) struct SortedRows {
    /// The salt of the index, which tells it from one that has replaced it.
    pub(super) salt: u64,
    /// The first bytes of its ids.
    pub(super) partitions: RangeInclusive<u8>,
    /// The offset of the first row that it lacks.
    pub(super) end: u64,
    /// The snapshots that need no later row.
    pub(super) heights: RangeInclusive<Height>,
    pub(super) file: SortedFile,
}

impl SortedRows {
    /// About the most disk space that a pass over all partitions takes: each record is in two files.
    pub(super) fn scratch_bytes(index: &Index) -> u64 {
        2 * (index.row_bytes() + SPENDER_BYTES * index.count(Family::Spenders))
    }

    /// Makes a pass. Commits go on meanwhile.
    pub(super) fn sort(
        index: &Index,
        partitions: RangeInclusive<u8>,
        scratch: &Scratch,
    ) -> Result<Self, StoreError> {
        let tables = index.tables.read();
        let heights = super::snapshot_heights(&tables.progress);
        let end = tables.active.end();
        let unflushed = Vec::from_iter(tables.memtables().map(|memtable| &memtable.rows[..]));
        let unflushed = unflushed.concat();
        drop(tables);

        let path = index.directory.path.join(ROWS);
        let read = |bytes: &mut [u8], at| scratch.read(&index.rows, bytes, at);
        let flushed = row::FileRange { offsets: 0..end - unflushed.len() as u64, read };
        let rows = BufReader::with_capacity(scratch.limits.read_bytes, flushed);
        let mut sort = Sort::new(scratch);
        let mut buffer = Vec::new();
        for row in row::read_all(rows.chain(&unflushed[..]), &path, 0..end) {
            let (offsets, row) = row?;
            let mut add = |id: &TransactionId, kind, write_rest: &dyn Fn(&mut Writer)| {
                if !partitions.contains(&id.0[0]) {
                    return Ok(());
                }
                buffer.clear();
                let mut record = Writer::after(mem::take(&mut buffer));
                write_rest(record.raw(&id.0).u8(kind).u64(offsets.start));
                buffer = record.finish();
                sort.add(&buffer)
            };
            for (at, spender) in row.spenders() {
                add(&at.transaction, SPENDER, &|record| {
                    put(record, at.index);
                    record.raw(&spender.0);
                })?;
            }
            if let Row::Transaction(row) = &row {
                add(&row.id, TRANSACTION, &|record| row.write_outputs(record))?;
            }
        }
        drop(unflushed);

        let first = *IdRange::of_partition(*partitions.start()).ids().start();
        let last = *IdRange::of_partition(*partitions.end()).ids().end();
        let mut positions = Positions::new(index, &(first..=last));
        let mut writer = FileWriter::create(scratch)?;
        sort.finish(|record| {
            let (id, _, offset) = read_head(&mut reader_of(record)).expect("it was just written");
            let position = positions.find(id_key(&id), offset)?;
            let position = position.ok_or_else(|| corrupt(&path, offset, "no entry has it"))?;
            record[NUMBER].copy_from_slice(&position.to_be_bytes());
            writer.add(record)
        })?;
        Ok(Self { salt: index.salt, partitions, end, heights, file: writer.finish()? })
    }

    /// Adds its rows of a range to a chunk, until that is too large.
    pub(super) fn add_to(
        &self,
        chunk: &mut ChunkRows,
        scratch: &Scratch,
    ) -> Result<(), StoreError> {
        let keys = chunk.range.fronts();
        let mut records = self.file.records(scratch, &keys, scratch.limits.read_bytes);
        while !chunk.is_too_large()
            && let Some(record) = records.next_record()?
        {
            add_record(chunk, record).expect("the piece has its checksum");
        }
        Ok(())
    }
}

fn reader_of(record: &[u8]) -> Reader<'_> {
    Reader::new("sorted row", record)
}

/// Reads the id, the kind and the number of a record.
fn read_head(reader: &mut Reader<'_>) -> Result<(TransactionId, u8, u64), DecodeError> {
    Ok((TransactionId(reader.array()?), reader.u8()?, reader.u64()?))
}

fn add_record(chunk: &mut ChunkRows, record: &[u8]) -> Result<(), DecodeError> {
    let mut reader = reader_of(record);
    let (id, kind, position) = read_head(&mut reader)?;
    let place = Entry { key: id_key(&id), position, row: 0 }.place();
    if place.height > chunk.height || !chunk.ids.contains(&id) {
        return Ok(());
    }
    if kind == SPENDER {
        let at = OutputReference { transaction: id, index: take_u32(&mut reader)? };
        chunk.spent.insert(at, TransactionId(reader.array()?));
    } else {
        let row = TransactionRow::read_outputs(id, place.index, &mut reader)?;
        chunk.add_transaction(place, &row);
    }
    Ok(())
}

/// Finds the positions of rows, for ascending keys of ids.
struct Positions<'a> {
    /// The later entries of each family.
    entries: [(Family, Peekable<Entries<'a>>); 2],
    key: Option<u64>,
    /// The positions in the entries of `key`, by the offsets of their rows.
    by_row: HashMap<u64, u64>,
}

impl<'a> Positions<'a> {
    fn new(index: &'a Index, ids: &RangeInclusive<TransactionId>) -> Self {
        let entries = [Family::Spenders, Family::Transactions]
            .map(|family| (family, index.entries_of_ids(family, ids).peekable()));
        Self { entries, key: None, by_row: HashMap::new() }
    }

    fn find(&mut self, key: u64, row: u64) -> Result<Option<u64>, StoreError> {
        if self.key.replace(key) != Some(key) {
            self.by_row.clear();
            // One key with many outputs must not slow the clearing for all others.
            self.by_row.shrink_to(16);
            for (family, entries) in &mut self.entries {
                let key_of = |entry: &Entry| super::id_key_of(*family, entry);
                let is_due = |entry: &Result<Entry, StoreError>| match entry {
                    Ok(entry) => key_of(entry) <= key,
                    Err(_) => true,
                };
                while let Some(entry) = entries.next_if(is_due).transpose()? {
                    if key_of(&entry) == key {
                        self.by_row.insert(entry.row, entry.position);
                    }
                }
            }
        }
        Ok(self.by_row.get(&row).copied())
    }
}
