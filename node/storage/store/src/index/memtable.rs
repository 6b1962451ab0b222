//! The rows and entries that are not on the disk yet.

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, TransactionId},
    rules::OutputRow,
};
use hashbrown::HashTable;

use super::{
    entry::{Bounds, Entry, Family, id_key, mix, output_key, owner_key, position},
    row::RowWriter,
};
use crate::{Refused, Rows};

/// The weight of a block beside its rows, because reading it again after a crash takes time, too.
const BLOCK_WEIGHT: usize = 16;
/// So many bytes of rows weigh as much as an entry.
const BYTES_PER_WEIGHT: usize = 64;

/// Rows with their entries, ready to be added to any index. Offsets count from the first of these rows.
#[derive(Debug, Default)]
pub(crate) struct EncodedRows {
    rows: RowWriter,
    entries: Vec<(Family, Entry)>,
    /// The keys of the outputs, and their rows.
    pub(super) created: Vec<(u64, u64)>,
}

impl EncodedRows {
    /// All rows of a block.
    pub(crate) fn encode(block: &Rows) -> Self {
        let mut encoded = Self::default();
        encoded.entries.reserve(block.len() + block.committed.len() + 1);
        let mut created = block.created.iter().peekable();
        let mut spent = &block.spent[..];
        let mut outputs = Vec::new();
        for it in &block.committed {
            outputs.clear();
            while let Some(made) = created.next_if(|made| made.at.transaction == it.id) {
                outputs.push(Some(&made.row));
            }
            let own;
            (own, spent) = spent.split_at(spent.iter().take_while(|by| by.1 == it.id).count());
            encoded.add_transaction(block.place(it.index), (&it.id, &it.asset), own, &outputs);
        }
        for (at, by) in spent.iter().chain(&block.entries) {
            encoded.add_spender(block.height, at, by);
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

    pub(super) fn add_transaction(
        &mut self,
        place: Place,
        (id, asset): (&TransactionId, &TransactionId),
        spent: &[(OutputReference, TransactionId)],
        outputs: &[Option<&OutputRow>],
    ) {
        let row = self.rows.transaction((place.index, id, asset), spent, outputs);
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
            self.created.push((output_key(&OutputReference { transaction: *id, index }), row));
            for owner in output.owners.iter().filter(|it| last_owner.replace(*it) != Some(*it)) {
                let entry = Entry { key: owner_key(owner), position: position(place), row };
                self.entries.push((Family::Owners, entry));
            }
        }
    }

    pub(super) fn add_spender(&mut self, height: Height, at: &OutputReference, by: &TransactionId) {
        let row = self.rows.spender(at, by);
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

    /// The keys of what is spent.
    pub(super) fn spent(&self) -> impl Iterator<Item = u64> {
        self.entries.iter().filter(|it| it.0 == Family::Spenders).map(|it| it.1.key)
    }
}

/// The asset in the row of a transfer without unspent outputs, which a snapshot does not name.
pub(super) const UNKNOWN_ASSET: TransactionId = TransactionId([0; 32]);

#[derive(Debug)]
pub(super) struct Memtable {
    salt: u64,
    /// The offset that its rows will have in the file.
    pub(super) start: u64,
    pub(super) rows: Vec<u8>,
    /// By family, in the order in which they were added.
    entries: [Vec<Entry>; Family::ALL.len()],
    /// The numbers of the entries of the three hot families, by the hashes of their keys.
    hashed: [HashTable<u32>; 3],
}

impl Memtable {
    pub(super) fn new(start: u64, salt: u64) -> Self {
        let (entries, hashed) = Default::default();
        Self { salt, start, rows: Vec::new(), entries, hashed }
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
            if family.is_hot() {
                let hash = |number: &u32| mix(entries[*number as usize].key, salt);
                let table = &mut self.hashed[family as usize];
                table.insert_unique(mix(entry.key, salt), entries.len() as u32, hash);
            }
            entries.push(Entry { row: offset + entry.row, ..entry });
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
        if family.is_hot() {
            let numbers = self.hashed[family as usize].iter_hash(mix(key, self.salt));
            found.extend(numbers.map(|it| entries[*it as usize]).filter(|it| it.key == key));
        } else {
            found.extend(entries.iter().filter(|it| it.key == key));
        }
    }

    /// The entries within bounds, in no order.
    pub(super) fn within(&self, family: Family, bounds: &Bounds) -> impl Iterator<Item = Entry> {
        self.entries[family as usize].iter().filter(|it| it.is_in(bounds)).copied()
    }

    pub(super) fn sorted(&self, family: Family) -> Vec<Entry> {
        let mut entries = self.entries[family as usize].clone();
        entries.sort_unstable();
        entries
    }
}
