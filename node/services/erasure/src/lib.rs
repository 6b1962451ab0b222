//! The eraser carries out committed erasures in a validator or an observer, behind the commits.
//!
//! | module | does |
//! |---|---|
//! | `scan` | reads each block once, for erasures, refused copies and marks |
//! | `catalog` | the erasures, and where the copies of their targets are, on disk |
//! | `marks` | checks peers' *marks*, which claim that a transaction was erased, and erases a repaired block before it is stored |
//! | `unproven` | lists the marks that the node keeps without proof after a recovery |
//! | `work` | has the store and then the other holders purge the copies |
//! | `recheck` | checks finished erasures again, and keeps their data from readers |
//! | `retention` | declares the erasures that the periods of classes call for |
//! | `handover` | gives the ids of what expires to a validator that has skipped their blocks |
//! | `plan`, `contents` | list the data that an erasure would remove, and its ground |
//! | `reports` | lists, progress, and whether an erasure can be confirmed |
//! | `notes` | the files that spare a start from reading all blocks again |
//! | `resuming` | adds the notes to a resume point |
//! | `tasks` | runs the scan and the work, with their pauses |
//!
//! The catalog and the notes are saved in one atomic step, and the notes list all work that is unfinished then. A start
//! continues that work, and finds later work again in the later blocks. So a kill loses none.

mod catalog;
mod contents;
mod handover;
mod marks;
mod notes;
mod periods;
mod plan;
mod recheck;
mod reports;
mod resuming;
mod retention;
mod scan;
mod tasks;
#[cfg(test)]
mod tests;
mod unproven;
mod work;

use std::{collections::HashMap, path::PathBuf, sync::Arc, time::Duration};

use cairn_api_types::erasures::{ConfirmationRequest, ErasureProgress, ErasureValidator};
use cairn_ledger::{
    block::Place,
    erasure::CommittedErasure,
    ids::{Height, TransactionId},
    signature::SigningKey,
};
use cairn_query::Query;
use cairn_store::{Store, StoreError};
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use self::{catalog::Catalog, notes::Files, recheck::Recheck, scan::Scan, work::Backlog};
pub use self::{handover::ExpiringPage, marks::ProvenMarks, plan::PlanError, reports::Selection};

const LOG_TARGET: &str = "cairn_node::erasure";

/// What the eraser needs of the node around it.
pub trait ErasureHost: Send + Sync {
    /// Removes the copies that some erasures cover from everything but the store. These are in ascending order.
    ///
    /// # Errors
    /// Why that is not complete yet. The call is repeated.
    fn purge(
        &self,
        erasures: &[CommittedErasure],
        copies: &[(TransactionId, Place)],
    ) -> Result<(), String>;

    /// Destroys the copies of keys that the node has left elsewhere, after a purge has replaced these keys.
    ///
    /// # Errors
    /// Why that is not complete yet. The call is repeated.
    fn forget_keys(&self) -> Result<(), String> {
        Ok(())
    }

    /// Those of these committed transactions whose words the search index may have. It reads no block.
    ///
    /// # Errors
    /// Why that is not known now.
    fn searchable(&self, places: Vec<Place>) -> Result<Vec<Place>, String> {
        Ok(places)
    }

    /// The number of purges since the start that have found words in the search index.
    fn effective_purges(&self) -> u64 {
        0
    }

    /// Whether the node has all blocks that its peers have.
    fn is_current(&self) -> bool;

    /// The Unix time in milliseconds with which the periods of retention are compared.
    fn expiry_ms(&self) -> u64;

    /// Its index among the validators, while it can get transactions decided.
    fn rank(&self) -> Option<u16>;

    /// Its consensus key, if that is the key of a current validator.
    fn validator_key(&self) -> Option<SigningKey> {
        None
    }

    /// Submits a transaction. It may get lost.
    fn submit(&self, transaction: Vec<u8>);

    /// Shows the progress in the node's status.
    fn show(&self, progress: Option<ErasureProgress>);
}

/// The validators, as a node reaches them.
#[async_trait::async_trait]
pub trait Confirmers: std::fmt::Debug + Send + Sync {
    /// The verified answer of each current validator.
    async fn ask_all(&self, request: ConfirmationRequest) -> Vec<ErasureValidator>;
}

/// What an eraser works on.
pub struct EraserParts {
    /// The blocks.
    pub store: Arc<dyn Store>,
    /// The reader of that store.
    pub query: Arc<Query>,
    /// The metrics of the process.
    pub metrics: Arc<Metrics>,
    /// The data directory.
    pub data: PathBuf,
    /// Whether the node drops old blocks. The notes then keep their erasures.
    pub prunes: bool,
    /// The time in which all finished erasures are checked again.
    pub scrub_every: Duration,
}

/// Carries out erasures. Its locks are taken in the order of its fields.
pub struct Eraser {
    store: Arc<dyn Store>,
    query: Arc<Query>,
    metrics: Arc<Metrics>,
    /// The erasures above the last block of the restore that made this directory, each with that block.
    restored: HashMap<TransactionId, Height>,
    /// Whoever holds it may change the catalog, so no erasure appears in the middle of a repair.
    files: Mutex<Files>,
    scan: Mutex<Scan>,
    catalog: Catalog,
    backlog: Mutex<Backlog>,
    recheck: Mutex<Recheck>,
    /// A block in which a read has met covered data, until it is checked.
    suspect: Mutex<Option<Height>>,
    wake_scan: Notify,
    /// Ends the pause after a round of the scan, because a request waits for the next.
    end_pause: Notify,
    wake_work: Notify,
    /// Changes after each round of the scan.
    rounds: watch::Sender<()>,
}

impl Eraser {
    /// Reads the notes. No block may be stored between the opening of the store and this call.
    ///
    /// # Errors
    /// When the notes may be intact, and cannot be opened now.
    pub fn open(parts: EraserParts) -> Result<Arc<Self>, StoreError> {
        let EraserParts { store, query, metrics, data, prunes, scrub_every } = parts;
        let files = Files::new(data.join("erasure"), prunes);
        let restored = std::fs::read_to_string(data.join("later-erasures")).unwrap_or_default();
        let restored = restored.lines().filter_map(|line| {
            let (erasure, last) = line.split_once(' ')?;
            Some((erasure.parse().ok()?, Height(last.parse().ok()?)))
        });
        let catalog = files.catalog()?;
        let mut notes = files.notes(&*store, &catalog);
        let unfinished = std::mem::take(&mut notes.unfinished);
        let scan = Scan::new(notes, &unfinished);
        let recheck = Recheck::new(scrub_every, files.position(), catalog.may_have_erasures());
        metrics.erasures.inc_by(catalog.erasures.count().unwrap_or(0));
        let eraser = Self {
            store,
            query,
            metrics,
            restored: restored.collect(),
            files: Mutex::new(files),
            scan: Mutex::new(scan),
            catalog,
            backlog: Mutex::default(),
            recheck: Mutex::new(recheck),
            suspect: Mutex::default(),
            wake_scan: Notify::new(),
            end_pause: Notify::new(),
            wake_work: Notify::new(),
            rounds: watch::Sender::new(()),
        };
        eraser.resume_work(&unfinished);
        if eraser.scan.lock().notes.skipped > Height(0) {
            eraser.queue_leftovers();
        }
        let hidden = eraser.scan.lock().hidden_in(|_| true);
        if !hidden.is_empty() {
            eraser.queue_copies(hidden);
        }
        let eraser = Arc::new(eraser);
        eraser.query.apply_erasures(Arc::downgrade(&eraser) as _);
        Ok(eraser)
    }
}

impl std::fmt::Debug for Eraser {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Eraser").finish_non_exhaustive()
    }
}
