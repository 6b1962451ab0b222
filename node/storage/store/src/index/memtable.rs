//! The rows and entries that are not on the disk yet.
//!
//! A block is first encoded by itself, as [`EncodedRows`], which needs no lock. Adding these to the [`Memtable`] then
//! only copies them. [`super`] explains rows and entries.

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, TransactionId},
    rules::OutputRow,
};
use hashbrown::HashTable;

use super::{
    cache::CachedOutput,
    entry::{Bounds, Entry, Family, id_key, mix, output_key, owner_key, position},
    row::RowWriter,
};
use crate::{Committed, Refused, Rows};

/// The weight of a block beside its rows, because reading it again after a crash takes time, too.
const BLOCK_WEIGHT: usize = 16;
/// So many bytes of rows weigh as much as an entry.
const BYTES_PER_WEIGHT: usize = 64;

/// Rows with their entries, ready to be added to any index. Offsets count from the first of these rows.
#[derive(Debug, Default)]
pub(crate) struct EncodedRows {
    rows: RowWriter,
    entries: Vec<(Family, Entry)>,
    /// The outputs that the rows create.
    pub(super) created: Vec<CachedOutput>,
}

impl EncodedRows {
    /// All rows of a block.
    pub(crate) fn encode(block: &Rows) -> Self {
        let mut encoded = Self::default();
        encoded.entries.reserve(block.len() + block.committed.len() + 1);
        let mut created = block.created.iter().peekable();
        let mut spent = &block.spent[..];
        let mut outputs = Vec::new();
        // All three lists are in the order of the block, so each transaction takes their next elements.
        for Committed { id, index, asset } in &block.committed {
            outputs.clear();
            while let Some(output) = created.next_if(|output| output.at.transaction == *id) {
                outputs.push(Some(&output.row));
            }
            let input_count = spent.iter().take_while(|(_, spender)| spender == id).count();
            let (inputs, later) = spent.split_at(input_count);
            spent = later;
            encoded.add_transaction(block.place(*index), id, asset, inputs, &outputs);
        }
        // An entry of the registry has the same kind of row as a spender. `spent` is empty by now, unless it was out of
        // order. Its rest is then written too, because an output without its spender's row could be spent again.
        for (key, value) in spent.iter().chain(&block.entries) {
            encoded.add_spender(block.height, key, value);
        }
        for Refused { id, index } in &block.refused {
            encoded.add_refusal(block.place(*index), id);
        }
        let row = encoded.rows.block(block.height);
        encoded.add_entry(Family::Blocks, block.height.0, block.place(0), row);
        encoded
    }

    fn add_entry(&mut self, family: Family, key: u64, place: Place, row: u64) {
        self.entries.push((family, Entry { key, position: position(place), row }));
    }

    /// Adds a committed transaction. An output is `None` if it was spent before the snapshot that the row is from.
    pub(super) fn add_transaction(
        &mut self,
        place: Place,
        id: &TransactionId,
        asset: &TransactionId,
        spent: &[(OutputReference, TransactionId)],
        outputs: &[Option<&OutputRow>],
    ) {
        let transaction = Committed { id: *id, index: place.index, asset: *asset };
        let row = self.rows.transaction(transaction, spent, outputs);
        self.add_entry(Family::Transactions, id_key(id), place, row);
        if id != asset && *asset != UNKNOWN_ASSET {
            self.add_entry(Family::Assets, id_key(asset), place, row);
        }
        for (at, _) in spent {
            self.add_entry(Family::Spenders, output_key(at), place, row);
        }
        let mut last_owner = None;
        for (index, output) in (0..).zip(outputs) {
            let Some(output) = output else { continue };
            let key = output_key(&OutputReference { transaction: *id, index });
            self.created.push(CachedOutput { key, row });
            for owner in &output.owners {
                // Consecutive outputs of one owner share an entry. Reads ignore any other duplicates.
                if last_owner != Some(owner) {
                    self.add_entry(Family::Owners, owner_key(owner), place, row);
                }
                last_owner = Some(owner);
            }
        }
    }

    /// Adds a spender from a snapshot, or an entry of the registry. Reads need only its height, so its place is the
    /// start of the block.
    pub(super) fn add_spender(
        &mut self,
        height: Height,
        at: &OutputReference,
        spender: &TransactionId,
    ) {
        let row = self.rows.spender(at, spender);
        self.add_entry(Family::Spenders, output_key(at), Place { height, index: 0 }, row);
    }

    pub(super) fn add_refusal(&mut self, place: Place, id: &TransactionId) {
        let row = self.rows.refusal(id, place.index);
        self.add_entry(Family::Refusals, id_key(id), place, row);
    }

    /// The number of its entries.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The keys of the outputs that the rows spend, and of their entries of the registry.
    pub(super) fn spent(&self) -> impl Iterator<Item = u64> {
        let spenders = self.entries.iter().filter(|(family, _)| *family == Family::Spenders);
        spenders.map(|(_, entry)| entry.key)
    }
}

/// Stands for the asset of a transfer that came with a snapshot, and has no unspent output. A snapshot names an asset
/// only in unspent outputs.
pub(super) const UNKNOWN_ASSET: TransactionId = TransactionId([0; 32]);

#[derive(Debug)]
pub(super) struct Memtable {
    salt: u64,
    /// The offset that its rows will have in the file.
    pub(super) start: u64,
    pub(super) rows: Vec<u8>,
    /// By family, in the order in which they were added.
    entries: [Vec<Entry>; Family::ALL.len()],
    /// For the first three families, which have point lookups: the index of each entry, by the hash of its key.
    hashed: [HashTable<u32>; 3],
}

impl Memtable {
    pub(super) fn new(start: u64, salt: u64) -> Self {
        Self {
            salt,
            start,
            rows: Vec::new(),
            entries: Default::default(),
            hashed: Default::default(),
        }
    }

    /// The offset of the next row.
    pub(super) fn end(&self) -> u64 {
        self.start + self.rows.len() as u64
    }

    pub(super) fn add(&mut self, encoded: EncodedRows) {
        let offset = self.end();
        let salt = self.salt;
        self.rows.extend_from_slice(&encoded.rows.rows.finish());
        for (family, entry) in encoded.entries {
            let entries = &mut self.entries[family as usize];
            if family.has_point_lookups() {
                let hash = |number: &u32| mix(entries[*number as usize].key, salt);
                let table = &mut self.hashed[family as usize];
                table.insert_unique(mix(entry.key, salt), entries.len() as u32, hash);
            }
            entries.push(Entry { row: offset + entry.row, ..entry });
        }
        // The zip ends after the families with point lookups.
        for (table, entries) in self.hashed.iter().zip(&self.entries) {
            assert_eq!(
                table.len(),
                entries.len(),
                "each entry of such a family is in its hash table"
            );
        }
    }

    /// A measure of its memory, and of the time to compute it again.
    pub(super) fn weight(&self) -> usize {
        let entries: usize = self.entries.iter().map(Vec::len).sum();
        entries + BLOCK_WEIGHT * self.count(Family::Blocks) + self.rows.len() / BYTES_PER_WEIGHT
    }

    pub(super) fn count(&self, family: Family) -> usize {
        self.entries[family as usize].len()
    }

    /// Adds the entries with a key to a list.
    pub(super) fn find(&self, family: Family, key: u64, found: &mut Vec<Entry>) {
        let entries = &self.entries[family as usize];
        if family.has_point_lookups() {
            let numbers = self.hashed[family as usize].iter_hash(mix(key, self.salt));
            let candidates = numbers.map(|number| entries[*number as usize]);
            found.extend(candidates.filter(|entry| entry.key == key));
        } else {
            found.extend(entries.iter().filter(|entry| entry.key == key));
        }
    }

    /// The entries within bounds, in no order.
    pub(super) fn within(&self, family: Family, bounds: &Bounds) -> impl Iterator<Item = Entry> {
        self.entries[family as usize].iter().filter(|entry| entry.is_in(bounds)).copied()
    }

    pub(super) fn sorted(&self, family: Family) -> Vec<Entry> {
        let mut entries = self.entries[family as usize].clone();
        entries.sort_unstable();
        entries
    }
}
