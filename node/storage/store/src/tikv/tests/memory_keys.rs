//! TiKV in memory: its contents can be copied, restored and changed.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering},
    },
};

use cairn_tikv::Pair;
use parking_lot::Mutex;

use crate::{
    StoreError,
    tikv::remote::{RemoteKeys, UpdateFn},
};

/// Keys in memory, whose calls fail after a number of steps: permanently, or once.
pub(super) struct MemoryKeys {
    pub(super) rows: Mutex<BTreeMap<Vec<u8>, Vec<u8>>>,
    pub(super) calls_left: AtomicI64,
    /// The number of calls so far.
    pub(super) calls: AtomicU64,
    /// The bytes of the values that reads have returned.
    pub(super) read_bytes: AtomicU64,
    /// Only one call fails.
    fails_once: AtomicBool,
    /// Reads of single keys fail. Scans and writes go on.
    pub(super) fails_gets: AtomicBool,
}

impl MemoryKeys {
    pub(super) fn new() -> Arc<Self> {
        let calls_left = AtomicI64::new(i64::MAX);
        Arc::new(Self {
            rows: Mutex::default(),
            calls_left,
            calls: AtomicU64::new(0),
            read_bytes: AtomicU64::new(0),
            fails_once: AtomicBool::new(false),
            fails_gets: AtomicBool::new(false),
        })
    }

    pub(super) fn fail_after(&self, steps: i64, fails_once: bool) {
        self.fails_once.store(fails_once, Ordering::SeqCst);
        self.calls_left.store(steps, Ordering::SeqCst);
    }

    pub(super) fn restore(&self) {
        self.calls_left.store(i64::MAX, Ordering::SeqCst);
    }

    fn step(&self) -> Result<(), StoreError> {
        let left = self.calls_left.fetch_sub(1, Ordering::SeqCst);
        if left > 0 || (self.fails_once.load(Ordering::SeqCst) && left < 0) {
            return Ok(());
        }
        Err(StoreError::Unreachable("the fuse is out".to_owned()))
    }

    fn read(&self, value: &[u8]) -> Vec<u8> {
        self.read_bytes.fetch_add(value.len() as u64, Ordering::SeqCst);
        value.to_vec()
    }

    pub(super) fn copy(&self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        self.rows.lock().clone()
    }

    pub(super) fn put_back(&self, rows: BTreeMap<Vec<u8>, Vec<u8>>) {
        *self.rows.lock() = rows;
    }
}

impl RemoteKeys for MemoryKeys {
    fn name(&self) -> String {
        "shelf/".to_owned()
    }

    fn get_many(&self, keys: Vec<Vec<u8>>) -> Result<HashMap<Vec<u8>, Vec<u8>>, StoreError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        if self.fails_gets.load(Ordering::SeqCst) {
            return Err(StoreError::Unreachable("a read has timed out".to_owned()));
        }
        let rows = self.rows.lock();
        Ok(keys
            .into_iter()
            .filter_map(|key| Some((key.clone(), self.read(rows.get(&key)?))))
            .collect())
    }

    fn scan(&self, range: Range<Vec<u8>>, most: u32) -> Result<Vec<Pair>, StoreError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        if range.start >= range.end {
            return Ok(Vec::new());
        }
        let rows = self.rows.lock();
        let found = rows.range(range).map(|(key, value)| (key.clone(), self.read(value)));
        Ok(found.take(most as usize).collect())
    }

    fn put_each(&self, rows: Vec<Pair>) -> Result<(), StoreError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        for (key, value) in rows {
            self.step()?;
            self.rows.lock().insert(key, value);
        }
        Ok(())
    }

    fn remove_each(&self, keys: Vec<Vec<u8>>) -> Result<(), StoreError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        for key in keys {
            self.step()?;
            self.rows.lock().remove(&key);
        }
        Ok(())
    }

    fn update(&self, key: &[u8], decide: UpdateFn) -> Result<(), StoreError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        self.step()?;
        {
            let mut rows = self.rows.lock();
            if let Some(value) = decide(rows.get(key).map(Vec::as_slice))? {
                rows.insert(key.to_vec(), value);
            }
        }
        // The value was written, and the response is lost.
        self.step()
    }

    fn close(&self) {}
}
