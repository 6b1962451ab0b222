//! The outputs that the last blocks have spent. A snapshot for a validator that joins is a few blocks
//! old and still has them, and a pruned store cannot read them from their transactions.

use std::{
    collections::VecDeque,
    fs,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use cairn_ledger::{ids::OutputReference, state::Changes};
use parking_lot::Mutex;

use super::outputs::{self, Outputs};

/// So much is kept while no snapshot is served: about 70,000 outputs.
const IDLE_BYTES: usize = 8 * 1024 * 1024;
/// So much is kept while one is served.
const SERVING_BYTES: usize = 128 * 1024 * 1024;
/// So much is saved for the next start, and at least the outputs of one block.
const SAVED_BYTES: usize = 256 * 1024;

/// It is empty unless the store prunes.
#[derive(Debug)]
pub(super) struct LastSpent {
    /// The file has steps ‖ CRC-32. Without it, a snapshot may have to wait for the next block.
    path: PathBuf,
    is_enabled: AtomicBool,
    kept: Mutex<Kept>,
}

#[derive(Debug, Default)]
struct Kept {
    /// For each block, the steps that create the outputs; the newest first.
    blocks: VecDeque<Arc<[u8]>>,
    bytes: usize,
    is_unsaved: bool,
}

impl LastSpent {
    pub(super) fn open(path: PathBuf, is_enabled: bool) -> Self {
        let saved = fs::read(&path).unwrap_or_default();
        let opened = Self { path, is_enabled: is_enabled.into(), kept: Mutex::default() };
        if let Some((steps, checksum)) = saved.split_last_chunk()
            && crc32fast::hash(steps).to_be_bytes() == *checksum
            && outputs::split(steps, |_, _| ()).is_ok()
        {
            opened.push(steps);
        }
        opened
    }

    pub(super) fn enable(&self) {
        self.is_enabled.store(true, Relaxed);
    }

    /// Remembers the outputs that a block is about to spend.
    pub(super) fn add(&self, unspent: &Outputs, changes: &Changes) {
        if self.is_enabled.load(Relaxed) && !changes.spent.is_empty() {
            self.push(&unspent.encode_these(changes.spent.iter().map(|(at, _)| at)));
        }
    }

    fn push(&self, steps: &[u8]) {
        let mut kept = self.kept.lock();
        kept.blocks.push_front(steps.into());
        kept.bytes += steps.len();
        kept.is_unsaved = true;
    }

    /// Forgets the oldest outputs.
    pub(super) fn trim(&self, is_serving: bool) {
        let (mut kept, most) =
            (self.kept.lock(), if is_serving { SERVING_BYTES } else { IDLE_BYTES });
        while kept.bytes > most && kept.blocks.len() > 1 {
            kept.bytes -= kept.blocks.pop_back().map_or(0, |steps| steps.len());
        }
    }

    /// The steps that create those of the sorted outputs that it has. It removes them from the list.
    pub(super) fn restore(&self, wanted: &mut Vec<OutputReference>) -> Vec<u8> {
        let (blocks, mut steps, mut found) = (self.kept.lock().blocks.clone(), vec![], vec![]);
        for block in blocks.iter().take_while(|_| !wanted.is_empty()) {
            let take = |at, step: &[u8]| {
                if wanted.binary_search(&at).is_ok() {
                    steps.extend_from_slice(step);
                    found.push(at);
                }
            };
            outputs::split(block, take).expect("only steps are kept");
        }
        found.sort_unstable();
        wanted.retain(|at| found.binary_search(at).is_err());
        steps
    }

    /// Writes the newest outputs to the file, if they have changed.
    pub(super) fn save(&self) {
        let (mut kept, mut bytes) = (self.kept.lock(), Vec::new());
        if !std::mem::take(&mut kept.is_unsaved) {
            return;
        }
        for steps in &kept.blocks {
            if !bytes.is_empty() && bytes.len() + steps.len() > SAVED_BYTES {
                break;
            }
            bytes.extend_from_slice(steps);
        }
        drop(kept);
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        let _ = fs::write(&self.path, bytes);
    }
}
