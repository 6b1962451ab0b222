//! Committed erasures on disk, found by their places, their ids and their targets.
//!
//! An erasure is a transaction that orders the data of other transactions, its *targets*, to be removed. A [`Slot`] is
//! its place in the chain. The *owner* is the service that keeps the table.
//!
//! | key | value |
//! |---|---|
//! | `E` ‖ id | the [`StoredErasure`], as JSON |
//! | `N` | the number of erasures (u64) |
//! | `S` ‖ slot | the id |
//! | `T` ‖ target | the slots of the erasures that name it, in order |
//!
//! The owner may add rows whose keys begin with a lower-case letter.

use std::{collections::HashMap, ops::RangeInclusive, path::PathBuf, sync::Arc};

use cairn_ledger::{
    erasure::{CommittedErasure, Erasure, Mark},
    ids::{Height, PublicKey, TransactionId},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{StoreError, sorted::Table};

/// The cache is emptied when its erasures together have more targets than this. It then takes about 400 kB.
const CACHED_TARGETS_MAX: usize = 4096;

/// The memory of a cached erasure besides its targets, counted in targets.
const ERASURE_OVERHEAD: usize = 4;

const SLOT_BYTES: usize = 12;

/// The place of a transaction. Unlike the ledger's `Place`, slots sort in the order of the chain, and have a JSON form:
/// the array `[height, index]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(Height, u32)", into = "(Height, u32)")]
pub struct Slot {
    /// The height of the transaction's block.
    pub height: Height,
    /// The transaction's index in that block.
    pub index: u32,
}

impl From<(Height, u32)> for Slot {
    fn from((height, index): (Height, u32)) -> Self {
        Self { height, index }
    }
}

impl From<Slot> for (Height, u32) {
    fn from(slot: Slot) -> Self {
        (slot.height, slot.index)
    }
}

/// A committed erasure, as files have it.
#[derive(Serialize, Deserialize)]
pub struct StoredErasure {
    id: TransactionId,
    height: Height,
    index: u32,
    time_ms: u64,
    signers: Vec<PublicKey>,
    data: String,
}

impl StoredErasure {
    /// The stored form of an erasure.
    pub fn new(erasure: &CommittedErasure) -> Self {
        let Mark { erasure: id, height, time_ms } = erasure.mark;
        let signers = erasure.signers.clone();
        Self { id, height, index: erasure.index, time_ms, signers, data: erasure.erasure.to_json() }
    }

    /// `None` if its data is no erasure.
    pub fn parse(self) -> Option<CommittedErasure> {
        let Self { id, height, index, time_ms, signers, data } = self;
        let erasure = Erasure::parse(data.as_bytes()).ok()?;
        let mark = Mark { erasure: id, height, time_ms };
        Some(CommittedErasure { mark, index, signers, erasure })
    }
}

/// The table of erasures, with a cache of the decoded ones. One thread at a time may add, save or clear.
pub struct ErasureTable {
    rows: Table,
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    erasures: HashMap<TransactionId, Arc<CommittedErasure>>,
    /// The size of `erasures`, counted in targets.
    targets: usize,
}

impl ErasureTable {
    /// See [`Table::open`].
    pub fn open(path: PathBuf) -> Result<Self, StoreError> {
        Ok(Self { rows: Table::open(path)?, cache: Mutex::default() })
    }

    /// The table, for saving and for the owner's rows.
    pub fn rows(&self) -> &Table {
        &self.rows
    }

    /// Removes everything.
    pub fn clear(&self) {
        let mut cache = self.cache.lock();
        self.rows.clear();
        *cache = Cache::default();
    }

    /// Adds an erasure, and returns whether it is new. After an error nothing is added.
    pub fn add(&self, erasure: &CommittedErasure) -> Result<bool, StoreError> {
        let slot = Slot { height: erasure.mark.height, index: erasure.index };
        if self.rows.get(&slot_key(b'S', slot))?.is_some() {
            return Ok(false);
        }
        let count = self.count()? + 1;
        let mut target_rows = Vec::new();
        for target in &erasure.erasure.targets {
            let mut slots = self.slots_naming(&target.transaction)?;
            slots.insert(slots.partition_point(|earlier| *earlier < slot), slot);
            target_rows.push((id_key(b'T', &target.transaction), slots));
        }
        // Readers run meanwhile, so each row is written before the rows that refer to it.
        let id = erasure.mark.erasure;
        let text = serde_json::to_vec(&StoredErasure::new(erasure)).expect("it has plain fields");
        self.rows.put(id_key(b'E', &id), text);
        self.rows.put(slot_key(b'S', slot), id.0.to_vec());
        for (key, slots) in target_rows {
            self.rows.put(key, slots.into_iter().flat_map(slot_bytes).collect());
        }
        self.rows.put(vec![b'N'], count.to_be_bytes().to_vec());
        Ok(true)
    }

    /// The number of erasures.
    pub fn count(&self) -> Result<u64, StoreError> {
        let Some(value) = self.rows.get(b"N")? else { return Ok(0) };
        Ok(u64::from_be_bytes(self.decode_array(&value)?))
    }

    /// The erasure with an id, from the cache if it was read lately.
    pub fn get(&self, id: &TransactionId) -> Result<Option<Arc<CommittedErasure>>, StoreError> {
        // The lock is held during the read, so that no erasure from before a `clear` enters the cache after it.
        let mut cache = self.cache.lock();
        if let Some(erasure) = cache.erasures.get(id) {
            return Ok(Some(Arc::clone(erasure)));
        }
        let Some(text) = self.rows.get(&id_key(b'E', id))? else { return Ok(None) };
        let erasure = serde_json::from_slice(&text).ok().and_then(StoredErasure::parse);
        let erasure =
            Arc::new(erasure.ok_or_else(|| self.rows.mark_damaged("an erasure is invalid"))?);
        if cache.targets > CACHED_TARGETS_MAX {
            *cache = Cache::default();
        }
        cache.targets += erasure.erasure.targets.len() + ERASURE_OVERHEAD;
        let replaced = cache.erasures.insert(*id, Arc::clone(&erasure));
        assert!(replaced.is_none(), "a cached erasure is counted once");
        Ok(Some(erasure))
    }

    /// The erasure in a slot that the table has named. It is missing only if the table was cleared since.
    pub fn get_at(&self, slot: Slot) -> Result<Arc<CommittedErasure>, StoreError> {
        let cleared = || StoreError::Unreachable("its list of erasures is made again".to_owned());
        let id = self.rows.get(&slot_key(b'S', slot))?.ok_or_else(cleared)?;
        self.get(&TransactionId(self.decode_array(&id)?))?.ok_or_else(cleared)
    }

    /// The erasures that name a transaction, in the order of the chain.
    pub fn slots_naming(&self, target: &TransactionId) -> Result<Vec<Slot>, StoreError> {
        let value = self.rows.get(&id_key(b'T', target))?.unwrap_or_default();
        value.chunks(SLOT_BYTES).map(|bytes| self.decode_slot(bytes)).collect()
    }

    /// Up to `most` erasures of a range, in the order of the chain or, with `newest_first`, in the reverse one.
    pub fn slots(
        &self,
        within: RangeInclusive<Slot>,
        newest_first: bool,
        most: usize,
    ) -> Result<Vec<Slot>, StoreError> {
        let keys = slot_key(b'S', *within.start())..=slot_key(b'S', *within.end());
        let rows = self.rows.range(keys, newest_first, most)?;
        rows.iter().map(|row| self.decode_slot(&row.key[1..])).collect()
    }

    /// Reads a slot, as [`slot_key`] writes it after the letter.
    pub fn decode_slot(&self, bytes: &[u8]) -> Result<Slot, StoreError> {
        let bytes = self.decode_array::<SLOT_BYTES>(bytes)?;
        let (height, index) = bytes.split_at(size_of::<u64>());
        let height = Height(u64::from_be_bytes(self.decode_array(height)?));
        Ok(Slot { height, index: u32::from_be_bytes(self.decode_array(index)?) })
    }

    /// Reads a field of a row. Another length is damage.
    pub fn decode_array<const N: usize>(&self, bytes: &[u8]) -> Result<[u8; N], StoreError> {
        bytes.try_into().map_err(|error| self.rows.mark_damaged(error))
    }
}

/// The key of a slot. `family` is the letter with which the key begins.
pub fn slot_key(family: u8, slot: Slot) -> Vec<u8> {
    [family].into_iter().chain(slot_bytes(slot)).collect()
}

fn slot_bytes(Slot { height, index }: Slot) -> impl Iterator<Item = u8> {
    height.0.to_be_bytes().into_iter().chain(index.to_be_bytes())
}

fn id_key(family: u8, id: &TransactionId) -> Vec<u8> {
    [&[family][..], &id.0].concat()
}
