//! The folder `erasures/`, which spares a backup the reading of all its blocks for each erasure.
//!
//! It has tables from ids to heights: where a transaction is, and where an erasure names it. A table is a few sorted
//! *segments*, each much smaller than the one before. A segment is divided into files by the first bits of the ids. So a
//! search reads one small file of each segment, and an entry is written again only a few times in its life.
//!
//! The tables follow from the blocks, and are made again if a file is lost. No verification and no restore uses them.

use std::{
    collections::{BTreeSet, HashSet},
    io::Read,
};

use cairn_base::clock;
use cairn_ledger::{block::Block, execution::Outcome, ids::TransactionId};
use flate2::bufread::GzDecoder;
use serde::{Deserialize, Serialize};

use super::{
    place::Place,
    reader::{FILE_BYTES_MAX, compress},
};
use crate::Error;

const FOLDER: &str = "erasures";

/// The length of the beginning of an id in a table. A collision only makes a backup read a file in vain.
const KEY_BYTES: usize = 6;
const ENTRY_BYTES: usize = KEY_BYTES + 8;

/// A segment is merged with later ones unless it is so many times as large.
const GROWTH: u64 = 8;

/// The most entries that wait in memory.
const PENDING_MAX: usize = 1 << 20;

/// A segment has at most 2 to this power files.
const BITS_MAX: u32 = 24;

/// The manifest's record of the tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IdIndex {
    /// The last block in the tables. The erasures up to it are applied.
    pub(super) height: u64,
    /// The blocks that have the data of a transaction, or of a refused copy.
    pub(super) transactions: Table,
    /// The blocks with an erasure that names a transaction.
    pub(super) targets: Table,
    /// The same for the few targets that may be committed after their erasure. No id is committed twice.
    open_targets: Table,
}

/// Segments, the largest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Table(Vec<Segment>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Segment {
    /// Random, so that no file is ever replaced.
    name: String,
    entries: u64,
    /// So many bits of a key are the number of its file.
    bits: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    key: u64,
    height: u64,
}

/// Adds blocks to an index. The result counts once a manifest has it.
pub(super) struct IndexWriter<'a> {
    place: &'a Place,
    index: IdIndex,
    /// The average number of entries in a file, at most.
    file_entries: u64,
    transactions: Vec<Entry>,
    targets: Vec<Entry>,
    open_targets: Vec<Entry>,
}

impl<'a> IndexWriter<'a> {
    pub(super) fn new(place: &'a Place, index: IdIndex, file_entries: u64) -> Self {
        Self {
            place,
            index,
            file_entries,
            transactions: Vec::new(),
            targets: Vec::new(),
            open_targets: Vec::new(),
        }
    }

    /// Adds the next blocks. `committed` has targets that are known to be committed.
    pub(super) fn add(
        &mut self,
        blocks: &[Block],
        committed: &HashSet<TransactionId>,
    ) -> Result<(), Error> {
        for block in blocks {
            let height = block.header.height.0;
            let entry = |id| Entry { key: key(id), height };
            self.transactions.extend(block.unerased().map(|(_, id)| entry(id)));
            let targets = block.erasures().into_iter().flat_map(|it| it.erasure.targets);
            for id in targets.map(|it| it.transaction) {
                self.targets.push(entry(id));
                self.open_targets.extend((!committed.contains(&id)).then(|| entry(id)));
            }
            self.index.height = height;
        }
        if self.transactions.len() + self.targets.len() >= PENDING_MAX {
            self.flush()?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<IdIndex, Error> {
        self.flush()?;
        Ok(self.index)
    }

    fn flush(&mut self) -> Result<(), Error> {
        let transactions = std::mem::take(&mut self.transactions);
        self.index.transactions.add(self.place, transactions, self.file_entries)?;
        let open_targets = std::mem::take(&mut self.open_targets);
        self.index.open_targets.add(self.place, open_targets, self.file_entries)?;
        self.index.targets.add(self.place, std::mem::take(&mut self.targets), self.file_entries)
    }
}

impl IdIndex {
    /// The indexed blocks with an erasure that names a transaction of these blocks. The blocks must continue the
    /// indexed ones.
    pub(super) fn erasures_of(
        &self,
        place: &Place,
        blocks: &[Block],
    ) -> Result<BTreeSet<u64>, Error> {
        let mut committed = Vec::new();
        let mut others = Vec::new();
        for block in blocks {
            for (index, id) in block.unerased() {
                let is_committed = block.outcomes[index as usize] == Outcome::Committed;
                if is_committed { committed.push(id) } else { others.push(id) }
            }
        }
        let mut heights = self.open_targets.find(place, committed.into_iter())?;
        heights.extend(self.targets.find(place, others.into_iter())?);
        Ok(heights)
    }

    /// The files in the folder that this index does not use.
    pub(super) fn unused_files(&self, place: &Place) -> Vec<String> {
        // Credentials that may not list suffice for a backup.
        let mut found = place.list(FOLDER).unwrap_or_default();
        for segment in
            [&self.transactions, &self.targets, &self.open_targets].into_iter().flat_map(|it| &it.0)
        {
            let prefix = segment.prefix();
            found.retain(|name, _| !name.starts_with(&prefix));
        }
        found.into_keys().collect()
    }
}

impl Table {
    /// The heights of the entries for these ids.
    pub(super) fn find(
        &self,
        place: &Place,
        ids: impl Iterator<Item = TransactionId>,
    ) -> Result<BTreeSet<u64>, Error> {
        let mut heights = BTreeSet::new();
        if self.0.is_empty() {
            return Ok(heights);
        }
        let keys: BTreeSet<u64> = ids.map(key).collect();
        for segment in &self.0 {
            let numbers: BTreeSet<u64> = keys.iter().map(|it| segment.file_of(*it)).collect();
            for number in numbers {
                let found = segment.read(place, number)?.into_iter();
                heights.extend(found.filter(|it| keys.contains(&it.key)).map(|it| it.height));
            }
        }
        Ok(heights)
    }

    /// Writes a segment with the new entries and those of the small segments, one file at a time.
    fn add(&mut self, place: &Place, mut new: Vec<Entry>, file_entries: u64) -> Result<(), Error> {
        if new.is_empty() {
            return Ok(());
        }
        new.sort_unstable();
        let mut entries = new.len() as u64;
        let mut bits = 0;
        let mut sources = Vec::new();
        while let Some(segment) =
            self.0.pop_if(|it| it.entries < file_entries.max(entries.saturating_mul(GROWTH)))
        {
            entries = entries.saturating_add(segment.entries);
            bits = bits.max(segment.bits);
            sources.push(segment);
        }
        while entries >> bits.min(BITS_MAX) > file_entries && bits < BITS_MAX {
            bits += 1;
        }
        let merged = Segment { name: hex::encode(clock::random::<8>()), entries, bits };
        merged.check(place)?;
        // For each source, the entries of its current file.
        let mut current = vec![Vec::new(); sources.len()];
        for number in 0..1 << bits {
            let mut entries = merged.select(&new, number).to_vec();
            for (source, current) in sources.iter().zip(&mut current) {
                let share = 1 << (bits - source.bits);
                if number % share == 0 {
                    *current = source.read(place, number / share)?;
                }
                entries.extend(merged.select(current, number));
            }
            entries.sort_unstable();
            merged.write(place, number, &entries)?;
        }
        self.0.push(merged);
        Ok(())
    }
}

impl Segment {
    fn file_of(&self, key: u64) -> u64 {
        key.checked_shr(u64::BITS.saturating_sub(self.bits)).unwrap_or(0)
    }

    /// Those of sorted entries that belong in a file.
    fn select<'e>(&self, sorted: &'e [Entry], number: u64) -> &'e [Entry] {
        let rest = &sorted[sorted.partition_point(|it| self.file_of(it.key) < number)..];
        &rest[..rest.partition_point(|it| self.file_of(it.key) == number)]
    }

    fn prefix(&self) -> String {
        format!("{FOLDER}/{}-", self.name)
    }

    fn file_name(&self, number: u64) -> String {
        format!("{}{number}.gz", self.prefix())
    }

    /// Files are read by these names, and others may write to the place.
    fn check(&self, place: &Place) -> Result<(), Error> {
        let is_valid = self.bits <= BITS_MAX && hex::decode(&self.name).is_ok();
        if is_valid { Ok(()) } else { Err(lost(place)) }
    }

    /// A file begins with its name, so that no other file passes for it.
    fn write(&self, place: &Place, number: u64, entries: &[Entry]) -> Result<(), Error> {
        let name = self.file_name(number);
        let mut bytes = name.clone().into_bytes();
        for entry in entries {
            bytes.extend(&entry.key.to_be_bytes()[..KEY_BYTES]);
            bytes.extend(entry.height.to_be_bytes());
        }
        place.put(&name, &compress(&bytes))
    }

    fn read(&self, place: &Place, number: u64) -> Result<Vec<Entry>, Error> {
        self.check(place)?;
        let name = self.file_name(number);
        let packed = place.get(&name)?.ok_or_else(|| lost(place))?.content;
        let mut bytes = Vec::new();
        let unpacked = GzDecoder::new(&*packed).take(FILE_BYTES_MAX).read_to_end(&mut bytes);
        let entries = unpacked.ok().and_then(|_| bytes.strip_prefix(name.as_bytes()));
        let decode = |entry: &[u8; ENTRY_BYTES]| Entry {
            key: key_of(entry),
            height: u64::from_be_bytes(*entry.last_chunk().expect("an entry ends with its height")),
        };
        Ok(entries.ok_or_else(|| lost(place))?.as_chunks().0.iter().map(decode).collect())
    }
}

/// Removes the folder.
pub(super) fn clear(place: &Place) -> Result<(), Error> {
    place.list(FOLDER)?.keys().try_for_each(|name| place.remove(name))
}

fn key(id: TransactionId) -> u64 {
    key_of(&id.0)
}

fn key_of(bytes: &[u8]) -> u64 {
    let mut key = [0; 8];
    key[..KEY_BYTES].copy_from_slice(&bytes[..KEY_BYTES]);
    u64::from_be_bytes(key)
}

fn lost(place: &Place) -> Error {
    Error::IndexLost { place: place.to_string() }
}

#[cfg(test)]
mod tests {
    use cairn_testing::Scratch;
    use sha2::{Digest, Sha256};

    use super::*;

    #[test]
    fn a_table_finds_each_entry_in_few_segments() {
        let scratch = Scratch::in_memory();
        let place = Place::open(&scratch.0, |_, _| {}).unwrap();
        let id = |number: u64| TransactionId(Sha256::digest(number.to_be_bytes()).into());
        let mut table = Table::default();
        for height in 0..100 {
            let new = (height * 7..height * 7 + 7).map(|it| Entry { key: key(id(it)), height });
            table.add(&place, new.collect(), 16).unwrap();
            assert!(table.0.len() <= 3, "{table:?}");
        }
        for number in 0..720 {
            let before = place.traffic().requests;
            let found = table.find(&place, [id(number)].into_iter()).unwrap();
            assert_eq!(found, BTreeSet::from_iter((number < 700).then_some(number / 7)));
            assert_eq!(place.traffic().requests - before, table.0.len() as u64);
        }
    }
}
