//! All erasures of the chain. They come from verified blocks, because the backup's own list proves nothing.
//!
//! The [`ErasureTable`] in `all-erasures` spares a start the reading of the whole backup. Without it the list is made
//! again. Earlier versions wrote one file, which a start converts:
//!
//! ```text
//! SHA-256 of the rest ‖ height (u64) ‖ id of that block ‖ the erasures and recoveries up to it, as JSON
//! ```

use std::{
    collections::{BTreeSet, HashSet},
    fmt,
    fs::File,
    io::{self, BufReader, Read, Seek, SeekFrom},
    path::Path,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::Block,
    digest,
    erasure::{CommittedErasure, Erasable, refused_names},
    execution::Outcome,
    ids::{BlockId, Height, TransactionId},
    recovery::is_recovery,
    transaction::claimed_id,
};
use cairn_store::{
    Store, StoreError,
    erasure_table::{ErasureTable, StoredErasure},
};
use parking_lot::{Mutex, RwLock};
use serde::{
    Deserialize, Serialize,
    de::{self, DeserializeSeed, SeqAccess, Visitor},
};
use sha2::{Digest, Sha256};

use cairn_store::paged::ResumePoint;

use super::classes;
use crate::trusted::Erasures;

const FILE: &str = "all-erasures";

/// The pause after a save that has failed.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// The list is saved when a start would have to read so many bytes of blocks again.
const UNSAVED_BYTES_MAX: usize = 64 << 20;

/// The cost of reading a block, apart from its transactions.
const BLOCK_BYTES: usize = 16 << 10;

/// It is also saved when so many bytes of its rows are only in memory.
const UNSAVED_ROW_BYTES_MAX: usize = 1 << 20;

/// Its locks are taken in the order of its fields.
pub(super) struct KnownErasures {
    saved: Mutex<Saved>,
    list: RwLock<List>,
    pub(super) table: ErasureTable,
}

#[derive(Default)]
struct Saved {
    height: Height,
    /// The value of [`List::read_bytes`] at that time.
    read_bytes: usize,
    failed_at: Option<Stopwatch>,
    /// The list is saved when it reaches this height, up to which a start would have to read the backup.
    due_at: Height,
}

/// The blocks whose erasures the table has.
#[derive(Default, Serialize, Deserialize)]
struct List {
    height: Height,
    block: BlockId,
    recoveries: Vec<Height>,
    /// The cost of the blocks that were added since the start.
    #[serde(skip)]
    read_bytes: usize,
    /// The height at which the table was found damaged and emptied. A reader may have seen that height.
    #[serde(skip)]
    lost_at: Height,
}

impl KnownErasures {
    /// The saved list if it is intact and of the store's branch, and otherwise an empty one.
    pub(super) fn read(data: &Path, store: &dyn Store) -> Result<Self, StoreError> {
        let path = data.join(FILE);
        let table = ErasureTable::open(path.clone())?;
        let list = serde_json::from_slice(&table.rows().state()).ok();
        let list = list.or_else(|| List::convert(&path, &table)).filter(|it| it.is_of(store));
        let list = list.unwrap_or_else(|| {
            table.clear();
            List::default()
        });
        let saved = Saved { height: list.height, due_at: store.pruned_to(), ..Saved::default() };
        Ok(Self { saved: Mutex::new(saved), list: RwLock::new(list), table })
    }

    /// The last block whose erasures are known.
    pub(super) fn read_to(&self) -> Height {
        self.list.read().height
    }

    /// The number of known erasures. A block to which so many were applied needs no other.
    pub(super) fn count(&self) -> Result<usize, StoreError> {
        let list = self.list.read();
        list.check_complete()?;
        Ok(self.table.count()? as usize)
    }

    /// The known erasures that name a transaction of a block, each with only its targets in that block.
    pub(super) fn of(&self, block: &Block) -> Result<Erasures, StoreError> {
        let list = self.list.read();
        list.check_complete()?;
        let mut erasures = Erasures { recoveries: list.recoveries.clone(), ..Erasures::default() };
        if self.table.count()? == 0 {
            return Ok(erasures);
        }
        let names = names_in(block);
        let mut slots = BTreeSet::new();
        for name in &names {
            slots.extend(self.table.slots_naming(name)?);
        }
        for slot in slots {
            let mut erasure = CommittedErasure::clone(&*self.table.get_at(slot)?);
            erasure.erasure.targets.retain(|it| names.contains(&it.transaction));
            erasure.erasure.targets.shrink_to_fit();
            erasures.set.add([erasure]);
        }
        Ok(erasures)
    }

    /// Counts the next block as read. It must have no erasure.
    pub(super) fn pass(&self, height: Height, block: BlockId, is_recovery: bool) {
        let mut list = self.list.write();
        if height == list.height.next() {
            list.recoveries.extend(is_recovery.then_some(height));
            list.height = height;
            list.block = block;
            list.read_bytes += BLOCK_BYTES;
        }
    }

    /// Adds the erasures of the next block. Any other block is ignored, so several threads may add.
    pub(super) fn add(&self, block: &Block) -> Result<(), StoreError> {
        let height = block.header.height;
        if may_hide_erasure(block) {
            // The eraser has it fetched again.
            return Err(StoreError::Damaged { height });
        }
        let mut list = self.list.write();
        if height != list.height.next() {
            return Ok(());
        }
        for erasure in block.erasures() {
            self.table.add(&erasure)?;
        }
        classes::keep(&self.table, block, 0..block.header.transactions);
        list.recoveries.extend(is_recovery(&block.header).then_some(height));
        list.height = height;
        list.block = block.header.id();
        list.read_bytes += BLOCK_BYTES + block.body.iter().map(|it| it.len()).sum::<usize>();
        Ok(())
    }

    /// Begins the list again if it is damaged, and saves it if enough is new.
    pub(super) fn save_if_due(&self) -> Result<(), StoreError> {
        let saved = &mut *self.saved.lock();
        if self.table.rows().is_damaged() {
            let mut list = self.list.write();
            self.table.clear();
            *list = List { lost_at: list.height.max(list.lost_at), ..List::default() };
            *saved = Saved { due_at: list.lost_at.max(saved.due_at), ..Saved::default() };
        }
        let unsaved_bytes = self.list.read().read_bytes - saved.read_bytes;
        let is_due = unsaved_bytes >= UNSAVED_BYTES_MAX
            || self.table.rows().added_bytes() >= UNSAVED_ROW_BYTES_MAX
            || saved.height < saved.due_at && saved.due_at <= self.read_to();
        let is_due = saved.failed_at.map_or(is_due, |it| it.elapsed() >= RETRY_AFTER);
        if is_due { self.save(saved) } else { Ok(()) }
    }

    /// Saves the list unless the file reaches a height. Returns the height in the file.
    pub(super) fn save_for(&self, wanted: Height) -> Height {
        let saved = &mut *self.saved.lock();
        if saved.height < wanted.min(self.read_to()) {
            // The returned height shows a failure, and `save_if_due` reports its cause.
            let _ = self.save(saved);
        }
        saved.height
    }

    pub(super) fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        let _saving = self.saved.lock();
        let list = self.list.read();
        list.save(&self.table)?;
        self.table.rows().add_to_resume_point(point)
    }

    /// Compares the files with their checksums. [`Self::save_if_due`] begins a damaged list again.
    pub(super) fn scrub(&self) -> Result<(), StoreError> {
        self.table.rows().scrub()
    }

    #[cfg(test)]
    pub(super) fn damage(&self) {
        self.table.rows().mark_damaged("a test says so");
    }

    fn save(&self, saved: &mut Saved) -> Result<(), StoreError> {
        let list = self.list.read();
        saved.failed_at = Some(Stopwatch::start());
        list.save(&self.table)?;
        saved.height = list.height;
        saved.read_bytes = list.read_bytes;
        saved.failed_at = None;
        Ok(())
    }
}

impl List {
    fn save(&self, table: &ErasureTable) -> Result<(), StoreError> {
        table.rows().save(serde_json::to_vec(self).expect("it has plain fields"))
    }

    fn check_complete(&self) -> Result<(), StoreError> {
        if self.height < self.lost_at {
            return Err(StoreError::Unreachable("its list of erasures is made again".to_owned()));
        }
        Ok(())
    }

    /// Fills an empty table from the file of an earlier version.
    fn convert(path: &Path, table: &ErasureTable) -> Option<Self> {
        let mut file = File::open(path).ok()?;
        let mut hash = [0; 32];
        let mut height = [0; 8];
        let mut block = [0; 32];
        file.read_exact(&mut hash).ok()?;
        (hash_of_rest(&mut file).ok()? == hash).then_some(())?;
        file.seek(SeekFrom::Start(hash.len() as u64)).ok()?;
        file.read_exact(&mut height).and_then(|()| file.read_exact(&mut block)).ok()?;
        let mut text = serde_json::Deserializer::from_reader(BufReader::new(file));
        let recoveries = de::Deserializer::deserialize_seq(&mut text, EarlierList(table)).ok()?;
        let height = Height(u64::from_be_bytes(height));
        let list = Self { height, block: BlockId(block), recoveries, ..Self::default() };
        // If this fails, the earlier file stays, and has the same.
        let _ = list.save(table);
        Some(list)
    }

    /// Whether its last block is the store's. Of a dropped block only the id is left.
    fn is_of(&self, store: &dyn Store) -> bool {
        if let Ok(Some(next)) = store.header(self.height.next()) {
            return next.parent == self.block;
        }
        match store.header(self.height) {
            Ok(header) => header.is_some_and(|it| it.id() == self.block),
            Err(_) => {
                let leaf = store.block_tree().roots(self.height.0.saturating_sub(1)..self.height.0);
                leaf.is_ok_and(|it| it == [digest::leaf(self.block)])
            }
        }
    }
}

/// Reads the JSON of an earlier version, which may be larger than the memory: the erasures go to a table one at a time,
/// and the recoveries are returned.
struct EarlierList<'a>(&'a ErasureTable);

struct EarlierErasures<'a>(&'a ErasureTable);

impl<'de> Visitor<'de> for EarlierList<'_> {
    type Value = Vec<Height>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("erasures and recoveries")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut pair: A) -> Result<Self::Value, A::Error> {
        pair.next_element_seed(EarlierErasures(self.0))?;
        pair.next_element()?.ok_or_else(|| de::Error::missing_field("recoveries"))
    }
}

impl<'de> DeserializeSeed<'de> for EarlierErasures<'_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, list: D) -> Result<(), D::Error> {
        list.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for EarlierErasures<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("erasures")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(stored) = list.next_element::<StoredErasure>()? {
            let erasure = stored.parse().ok_or_else(|| de::Error::custom("no erasure"))?;
            self.0.add(&erasure).map_err(de::Error::custom)?;
            if self.0.rows().added_bytes() >= UNSAVED_ROW_BYTES_MAX {
                // If this fails, the rows stay in memory.
                let _ = self.0.rows().spill();
            }
        }
        Ok(())
    }
}

/// The SHA-256 of the rest of a file.
fn hash_of_rest(file: &mut File) -> io::Result<[u8; 32]> {
    let mut hash = Sha256::new();
    let mut piece = vec![0; 64 << 10];
    loop {
        match file.read(&mut piece)? {
            0 => return Ok(hash.finalize().into()),
            count => hash.update(&piece[..count]),
        }
    }
}

/// The ids by which an erasure can name a transaction of a block, whole or erased.
fn names_in(block: &Block) -> HashSet<TransactionId> {
    let names = block.body.iter().zip(&block.outcomes).flat_map(|(bytes, outcome)| match outcome {
        Outcome::Committed => Vec::from_iter(claimed_id(bytes)),
        Outcome::Refused(_) => refused_names(bytes, outcome),
    });
    names.collect()
}

/// Whether a transaction lacks data that no erasure can cover. It may be an erasure itself: the Merkle root is the same
/// without its data.
pub(super) fn may_hide_erasure(block: &Block) -> bool {
    block.marks().any(|(index, _)| Erasable::at(block, index).is_err())
}
