//! Reads what a backup has, on a thread of its own, because a bucket may take minutes to answer.

use std::{error::Error, io, path::Path, sync::Arc, thread, time::Duration};

use cairn_archive::backup::{self, Manifest, Place};
use cairn_base::{clock::Stopwatch, text};
use cairn_ledger::ids::{BlockId, ChainId, Height};
use cairn_store::Store;
use parking_lot::Mutex;
use serde::Deserialize;

use crate::{BackupSource, LOG_TARGET, contradicts};

/// The intervals between readings.
const FILES_EVERY: Duration = Duration::from_secs(2);
const BUCKET_EVERY: Duration = Duration::from_secs(60);

/// An older reading counts for nothing.
const VALID_FOR: Duration = Duration::from_secs(300);

/// What a backup says about itself. Damage lowers both heights.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct BackupClaim {
    pub(crate) chain_id: String,
    pub(crate) verified: u64,
    /// The height of `block`.
    pub(crate) certified: u64,
    pub(crate) block: BlockId,
}

impl BackupClaim {
    fn read(source: &BackupSource) -> Result<Self, Box<dyn Error>> {
        let place = match source {
            BackupSource::ResultFile(file) => return Ok(serde_json::from_str(&text::read(file)?)?),
            BackupSource::Directory(directory) => directory,
            BackupSource::Bucket(url) => Path::new(url),
        };
        let Manifest { chain_id, verified, certified, block, .. } =
            backup::list(&Place::open(place, |_, _| {})?)?.manifest;
        Ok(Self { chain_id, verified, certified, block })
    }

    /// The height up to which the backup has verified the blocks of this store, or why it counts for nothing.
    pub(crate) fn covers(&self, store: &dyn Store, chain: ChainId) -> Result<Height, &'static str> {
        if self.chain_id != chain.to_string() {
            Err("the backup is of another chain")
        } else if self.certified == 0 {
            Err("the backup is empty or damaged")
        } else if self.verified == 0 {
            Err("the backup was never verified")
        } else if contradicts(store, Height(self.certified), self.block) {
            Err("the backup ends with a block that this node does not have")
        } else {
            Ok(Height(self.verified.min(self.certified)))
        }
    }
}

/// When a reading began, and its result unless it has failed.
type Reading = (Stopwatch, Option<BackupClaim>);

/// The last reading of a backup. Its thread ends when this is dropped.
pub(crate) struct BackupWatch(Arc<Mutex<Option<Reading>>>);

impl BackupWatch {
    pub(crate) fn start(source: BackupSource) -> io::Result<Self> {
        let watch = Self(Arc::default());
        let (shared, mut logged) = (Arc::downgrade(&watch.0), None);
        let pause =
            if matches!(source, BackupSource::Bucket(_)) { BUCKET_EVERY } else { FILES_EVERY };
        thread::Builder::new().name("backup-watch".to_owned()).spawn(move || {
            while let Some(last) = shared.upgrade() {
                let (begun, claim) = (Stopwatch::start(), BackupClaim::read(&source));
                // Clients see the status, so only the log has paths and the errors of a bucket.
                let problem = claim.as_ref().err().map(ToString::to_string);
                if let Some(why) = problem.as_ref().filter(|_| problem != logged) {
                    tracing::warn!(target: LOG_TARGET, why, "the backup of retention cannot be read");
                }
                (*last.lock(), logged) = (Some((begun, claim.ok())), problem);
                thread::sleep(pause);
            }
        })?;
        Ok(watch)
    }

    pub(crate) fn claim(&self) -> Result<BackupClaim, &'static str> {
        let last = self.0.lock();
        let valid = last.as_ref().filter(|(read, _)| read.elapsed() < VALID_FOR);
        valid.and_then(|(_, claim)| claim.clone()).ok_or("the backup is missing or cannot be read")
    }

    /// Whether the backup is not read yet, or claims to have this block verified. That allows no pruning.
    pub(crate) fn may_have(&self, chain: ChainId, Height(height): Height) -> bool {
        let is_unread = self.0.lock().is_none();
        let has_block = |it: BackupClaim| {
            it.chain_id == chain.to_string() && it.verified.min(it.certified) >= height
        };
        is_unread || self.claim().is_ok_and(has_block)
    }

    /// A watch that keeps this reading.
    #[cfg(test)]
    pub(crate) fn fixed(reading: Option<Reading>) -> Self {
        Self(Arc::new(Mutex::new(reading)))
    }
}
