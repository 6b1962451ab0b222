//! The evicted pages that were read last, in one file on the volume.
//!
//! A page has one slot, which follows from its key, and lies there encrypted as in TiKV. So the decryption tells a hit
//! from a miss. The cache needs no memory, lock or sync, survives a restart, and has nothing that an erasure must remove.

use std::{fs::File, io, os::unix::fs::FileExt, path::Path};

use cairn_base::files::{RESERVE_BYTES, check_room};
use xxhash_rust::xxh3::xxh3_64;

use super::{
    extent::{PAGE_BYTES, Page, SEAL_BYTES},
    local::{Wait, punch_hole, read_at},
};

pub(crate) const FILE: &str = "tikv.cache";
const SLOT_BYTES: u64 = PAGE_BYTES + SEAL_BYTES;
/// The size for a store that evicts nothing, and has not fetched all its pages yet.
const FALLBACK_BYTES: u64 = 32 << 20;

/// The part of the configured cache that is for this file. The rest is for the newest files.
pub(super) fn share_of(cache_bytes: u64) -> u64 {
    cache_bytes / 2
}

pub(super) struct PageCache {
    /// `None` if it cannot be opened. Each read then asks TiKV.
    file: Option<File>,
    slots: u64,
}

impl PageCache {
    pub(super) fn open(directory: &Path, bytes: Option<u64>) -> Self {
        let slots = (bytes.unwrap_or(FALLBACK_BYTES) / SLOT_BYTES).max(1);
        let mut options = File::options();
        let file = options.read(true).write(true).create(true).open(directory.join(FILE)).ok();
        // A cache that was made smaller gives its space back.
        let is_too_long =
            |file: &&File| file.metadata().is_ok_and(|it| it.len() > slots * SLOT_BYTES);
        if let Some(file) = file.as_ref().filter(is_too_long) {
            let _ = file.set_len(0);
        }
        Self { file, slots }
    }

    /// Whether the file system can free a part of a file. The test costs one slot its page.
    pub(super) fn can_punch_holes(&self) -> bool {
        match self.file.as_ref().map(|file| punch_hole(file, 1)) {
            Some(Err(error)) if error.kind() == io::ErrorKind::Unsupported => {
                tracing::warn!(target: super::LOG_TARGET, %error, "the file system cannot free parts of files: the indexes stay on the volume");
                false
            }
            _ => true,
        }
    }

    fn offset_of(&self, page: &Page) -> u64 {
        xxh3_64(&page.key()) % self.slots * SLOT_BYTES
    }

    pub(super) fn get(&self, page: &Page, wait: Wait) -> Option<Vec<u8>> {
        let mut value = vec![0; SLOT_BYTES as usize];
        read_at(self.file.as_ref()?, &mut value, self.offset_of(page), wait).ok()?;
        page.decrypt(&value)
    }

    /// Whether the volume can spare the space that new pages may take.
    pub(super) fn has_room(directory: &Path) -> bool {
        check_room(directory, 2 * RESERVE_BYTES).is_ok()
    }

    /// Keeps a value that the caller has decrypted.
    pub(super) fn put(&self, page: &Page, value: &[u8]) {
        assert_eq!(value.len() as u64, SLOT_BYTES, "a page fills its slot");
        if let Some(file) = &self.file {
            // Ignore errors: the next read of the page asks TiKV again.
            let _ = file.write_all_at(value, self.offset_of(page));
        }
    }
}
