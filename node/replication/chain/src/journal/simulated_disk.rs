//! A disk in memory that loses or tears the writes that were not synced, for tests and the simulation.

use std::{io, sync::Arc};

use parking_lot::Mutex;

use super::Disk;

/// A crash keeps or loses each sector as a whole, and independently of the others.
const SECTOR_BYTES: usize = 512;

/// An entry in the history of a [`SimulatedDisk`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskOperation {
    /// A call of [`Disk::write_at`].
    Write {
        /// Counts from the beginning of the disk.
        offset: u64,
        /// A crash before the next sync may keep any of their sectors.
        bytes: Vec<u8>,
    },
    /// All earlier writes became durable.
    Sync,
}

/// Clones share the bytes, so that a test can simulate a crash while the journal holds the disk.
#[derive(Clone, Debug, Default)]
pub struct SimulatedDisk(Arc<Mutex<DiskState>>);

#[derive(Debug, Default)]
struct DiskState {
    /// The bytes that survive every crash.
    durable: Vec<u8>,
    /// The bytes that reads return.
    cached: Vec<u8>,
    /// The writes since the last sync, in order.
    unsynced: Vec<UnsyncedWrite>,
    /// Set by [`SimulatedDisk::recording`].
    history: Option<Vec<DiskOperation>>,
    syncs: u64,
    fails_syncs: bool,
}

#[derive(Debug)]
struct UnsyncedWrite {
    offset: u64,
    bytes: Vec<u8>,
}

impl SimulatedDisk {
    /// A disk that already holds `bytes`, durably.
    pub fn holding(bytes: Vec<u8>) -> Self {
        let state = DiskState { durable: bytes.clone(), cached: bytes, ..DiskState::default() };
        Self(Arc::new(Mutex::new(state)))
    }

    /// An empty disk that keeps a [history](Self::history).
    pub fn recording() -> Self {
        let state = DiskState { history: Some(Vec::new()), ..DiskState::default() };
        Self(Arc::new(Mutex::new(state)))
    }

    /// All writes and syncs so far. It is empty unless [`SimulatedDisk::recording`] created the disk.
    pub fn history(&self) -> Vec<DiskOperation> {
        self.0.lock().history.clone().unwrap_or_default()
    }

    /// The number of successful syncs.
    pub fn syncs(&self) -> u64 {
        self.0.lock().syncs
    }

    /// Makes every further sync fail.
    pub fn fail_syncs(&self) {
        self.0.lock().fails_syncs = true;
    }

    /// The content, including the writes that are not synced.
    pub fn bytes(&self) -> Vec<u8> {
        self.0.lock().cached.clone()
    }

    /// Whether these bytes occur anywhere in the synced content.
    pub fn holds_durably(&self, bytes: &[u8]) -> bool {
        memchr::memmem::find(&self.0.lock().durable, bytes).is_some()
    }

    /// Simulates a crash. `keeps_sector` is called for each sector that was written since the last sync, and
    /// decides whether it survives.
    pub fn crash(&self, mut keeps_sector: impl FnMut() -> bool) {
        let mut state = self.0.lock();
        for write in std::mem::take(&mut state.unsynced) {
            for (offset, sector) in split_into_sectors(write.offset, &write.bytes) {
                if keeps_sector() {
                    write_into(&mut state.durable, offset, sector);
                }
            }
        }
        state.cached = state.durable.clone();
    }
}

impl Disk for SimulatedDisk {
    fn read_at(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        let state = self.0.lock();
        let start = usize::try_from(offset).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        let end = start.checked_add(bytes.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        let cached = state.cached.get(start..end).ok_or(io::ErrorKind::UnexpectedEof)?;
        bytes.copy_from_slice(cached);
        Ok(())
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.0.lock();
        write_into(&mut state.cached, offset, bytes);
        state.unsynced.push(UnsyncedWrite { offset, bytes: bytes.to_vec() });
        if let Some(history) = &mut state.history {
            history.push(DiskOperation::Write { offset, bytes: bytes.to_vec() });
        }
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let mut state = self.0.lock();
        if state.fails_syncs {
            return Err(io::Error::other("simulated fault"));
        }
        for write in std::mem::take(&mut state.unsynced) {
            write_into(&mut state.durable, write.offset, &write.bytes);
        }
        state.syncs += 1;
        if let Some(history) = &mut state.history {
            history.push(DiskOperation::Sync);
        }
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.lock().cached.len() as u64)
    }
}

/// Splits a write where the disk may tear it. Returns each piece with its offset.
pub(super) fn split_into_sectors(mut offset: u64, bytes: &[u8]) -> Vec<(u64, &[u8])> {
    let mut pieces = Vec::new();
    let mut rest = bytes;
    while !rest.is_empty() {
        let room = SECTOR_BYTES - (offset % SECTOR_BYTES as u64) as usize;
        let (piece, after) = rest.split_at(room.min(rest.len()));
        pieces.push((offset, piece));
        offset += piece.len() as u64;
        rest = after;
    }
    pieces
}

/// Extends the image where needed. A hole reads as zeros.
pub(super) fn write_into(image: &mut Vec<u8>, offset: u64, bytes: &[u8]) {
    let start = usize::try_from(offset).expect("a simulated disk fits memory");
    let end = start + bytes.len();
    if image.len() < end {
        image.resize(end, 0);
    }
    image[start..end].copy_from_slice(bytes);
}
