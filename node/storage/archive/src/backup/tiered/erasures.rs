//! All erasures of the chain. They come from verified blocks, because the backup's own list proves nothing.
//!
//! The file spares a start the reading of the whole backup. Without it the list is made again.
//!
//! ```text
//! SHA-256 of the rest ‖ height (u64) ‖ id of that block ‖ the erasures and recoveries up to it, as JSON
//! ```

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::Block,
    digest,
    erasure::Erasable,
    ids::{BlockId, Height},
};
use cairn_store::{Store, StoreError, replace};
use parking_lot::{Mutex, RwLock};
use sha2::{Digest, Sha256};

use crate::{backup::erasure_cache, trusted::Erasures};

const FILE: &str = "all-erasures";

const SAVE_EVERY: Duration = Duration::from_secs(30);

pub(super) struct KnownErasures {
    path: PathBuf,
    /// The height in the file, and the time of the last attempt to write it.
    saved: Mutex<(Height, Stopwatch)>,
    list: RwLock<List>,
}

/// The erasures of the blocks up to a height.
#[derive(Default)]
struct List {
    height: Height,
    block: BlockId,
    erasures: Erasures,
}

impl KnownErasures {
    /// The saved list if it is intact and of the store's branch, and otherwise an empty one.
    pub(super) fn read(data: &Path, store: &dyn Store) -> Self {
        let path = data.join(FILE);
        let list = fs::read(&path).ok().and_then(|bytes| List::decode(&bytes));
        let list = list.filter(|it| it.is_of(store)).unwrap_or_default();
        Self { path, saved: Mutex::new((list.height, Stopwatch::start())), list: RwLock::new(list) }
    }

    /// The last block whose erasures are known.
    pub(super) fn read_to(&self) -> Height {
        self.list.read().height
    }

    pub(super) fn with<T>(&self, work: impl FnOnce(&Erasures) -> T) -> T {
        work(&self.list.read().erasures)
    }

    /// Adds the erasures of the next block. Any other block is ignored, so several threads may add.
    pub(super) fn add(&self, block: &Block) -> Result<(), StoreError> {
        let height = block.header.height;
        if may_hide_erasure(block) {
            // The eraser has it fetched again.
            return Err(StoreError::Damaged { height });
        }
        let mut list = self.list.write();
        if height == list.height.next() {
            list.erasures.note(block);
            (list.height, list.block) = (height, block.header.id());
        }
        Ok(())
    }

    pub(super) fn save_if_due(&self) -> Result<(), StoreError> {
        let is_due = self.saved.lock().1.elapsed() >= SAVE_EVERY;
        if is_due { self.save() } else { Ok(()) }
    }

    /// Saves the list unless the file reaches a height. Returns the height in the file.
    pub(super) fn save_for(&self, wanted: Height) -> Height {
        let saved = self.saved.lock().0;
        if saved < wanted {
            // The returned height shows a failure, and `save_if_due` reports its cause.
            let _ = self.save();
        }
        self.saved.lock().0
    }

    fn save(&self) -> Result<(), StoreError> {
        let (mut saved, list) = (self.saved.lock(), self.list.read());
        saved.1 = Stopwatch::start();
        if list.height > saved.0 {
            let (height, bytes) = (list.height, list.encode());
            drop(list);
            replace(&self.path, |file| file.write_all(&bytes))?;
            saved.0 = height;
        }
        Ok(())
    }
}

impl List {
    fn encode(&self) -> Vec<u8> {
        let erasures = erasure_cache::encode(&self.erasures);
        let rest = [&self.height.0.to_be_bytes()[..], &self.block.0[..], &erasures[..]].concat();
        [&Sha256::digest(&rest)[..], &rest[..]].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (hash, rest) = bytes.split_first_chunk::<32>()?;
        (Sha256::digest(rest)[..] == hash[..]).then_some(())?;
        let (height, rest) = rest.split_first_chunk::<8>()?;
        let (block, text) = rest.split_first_chunk::<32>()?;
        let height = Height(u64::from_be_bytes(*height));
        Some(Self {
            height,
            block: BlockId(*block),
            erasures: erasure_cache::decode(text, height)?,
        })
    }

    /// Whether its last block is the store's. Of a dropped block only the id is left.
    fn is_of(&self, store: &dyn Store) -> bool {
        match store.header(self.height) {
            Ok(header) => header.is_some_and(|it| it.id() == self.block),
            Err(_) => {
                let leaf = store.block_tree().roots(self.height.0.saturating_sub(1)..self.height.0);
                leaf.is_ok_and(|it| it == [digest::leaf(self.block)])
            }
        }
    }
}

/// Whether a transaction lacks data that no erasure can cover. It may be an erasure itself: the Merkle root is the same
/// without its data.
pub(super) fn may_hide_erasure(block: &Block) -> bool {
    block.marks().any(|(index, _)| Erasable::at(block, index).is_err())
}
