//! The index of accounts: balances, account statements, holders, supply and open escrows, at any height.
//!
//! It follows the stored blocks behind the commit path, and is rebuilt from them when it is lost, damaged or
//! of another branch. Adding a block changes no answer about an earlier height, so a reader needs no snapshot,
//! and no row is ever removed.
//!
//! Read in this order:
//!
//! * `table`: sorted rows, the newest in memory; `rows`: their keys and values.
//! * `names`: the numbers by which rows name keys and assets.
//! * `series`: a value at any height. `roster`: a list at any height.
//! * `posting`: a transaction's effect on each key. `source` gets it from the store, `writer` turns it into rows, and
//!   `reader` reads them. `prefetch` reads the writer's rows in advance.
//! * `cursor`: the threads that open the table and add blocks.
//! * `unindexed`: balances from the store alone, for keys with few outputs and while the index is behind.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    thread::{self, JoinHandle},
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::{Height, PublicKey};
use cairn_store::{StoreError, StoreReader};
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;

pub mod csv;
mod cursor;
mod names;
mod posting;
mod prefetch;
mod reader;
mod roster;
mod rows;
mod series;
mod source;
mod table;
#[cfg(test)]
mod tests;
mod unindexed;
mod writer;

pub use cursor::remove_if_unusable;
use cursor::{Cursor, Demand, Progress, Shared};
pub use posting::add_counterparties;
pub use reader::{AccountsAt, Listed, MovementRange};
pub use unindexed::{NotSummed, SumLimits, UnindexedAccount};

/// The name of the index in a validator's data directory.
pub const DIRECTORY: &str = "accounts";

/// The settings of the index.
#[derive(Clone, Debug, Default)]
pub struct AccountsSettings {
    /// A directory that belongs to the index alone. Without one, all rows stay in memory.
    pub directory: Option<PathBuf>,
    /// Whether it follows the chain also while nothing reads it.
    pub always_current: bool,
}

/// Why the index cannot answer at a height.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotIndexed {
    /// It is reading blocks, and has reached this height.
    Behind(Height),
    /// It cannot read further blocks at present, for this reason.
    Blocked(String),
    /// The node prunes, and keeps no index.
    Pruned,
}

/// The index of accounts.
pub struct Accounts {
    shared: Arc<Shared>,
    cursor: Mutex<Option<JoinHandle<()>>>,
    /// `None` on a node that prunes.
    store: Option<Arc<dyn StoreReader>>,
}

impl Accounts {
    /// Starts the thread of the index. It touches no file before it is needed.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn open(
        settings: AccountsSettings,
        store: Arc<dyn StoreReader>,
        metrics: Arc<Metrics>,
    ) -> Result<Self, StoreError> {
        let shared = Arc::new(Shared::default());
        let cursor =
            Cursor { shared: Arc::clone(&shared), settings, store: Arc::clone(&store), metrics };
        let started =
            thread::Builder::new().name("accounts".to_owned()).spawn(move || cursor.run());
        let cursor = Mutex::new(Some(started.map_err(cursor::not_started)?));
        Ok(Self { shared, cursor, store: Some(store) })
    }

    /// Removes the index of a node that prunes: it would grow with the history, and could not be rebuilt.
    ///
    /// # Errors
    /// When the directory cannot be removed.
    pub fn pruned(directory: &Path) -> Result<Self, StoreError> {
        cursor::remove(directory)?;
        Ok(Self { shared: Arc::default(), cursor: Mutex::default(), store: None })
    }

    /// The accounts after a stored block.
    ///
    /// # Errors
    /// When the index does not have the block within `timeout`. It keeps working towards it.
    pub async fn at(&self, height: Height, timeout: Duration) -> Result<AccountsAt, NotIndexed> {
        if self.store.is_none() {
            return Err(NotIndexed::Pruned);
        }
        {
            let mut demand = self.shared.demand.lock();
            let height = demand.as_ref().map_or(height, |it| it.height.max(height));
            *demand = Some(Demand { height, since: Stopwatch::start() });
        }
        if let Some(cursor) = &*self.cursor.lock() {
            cursor.thread().unpark();
        }
        let mut progress = self.shared.progress.subscribe();
        let has_height = |progress: &Progress| progress.at(height).is_ok();
        drop(tokio::time::timeout(timeout, progress.wait_for(has_height)).await);
        progress.borrow().at(height)
    }

    /// Reads the balances of a key after a stored block without the index; `None` on a node that prunes.
    pub fn unindexed(
        &self,
        owner: PublicKey,
        height: Height,
        limits: SumLimits,
    ) -> Option<UnindexedAccount> {
        Some(UnindexedAccount::new(Arc::clone(self.store.as_ref()?), owner, height, limits))
    }

    /// Writes the newest rows to disk, and ends the thread.
    pub fn stop(&self) {
        self.shared.is_stopping.store(true, Ordering::Relaxed);
        let Some(cursor) = self.cursor.lock().take() else { return };
        cursor.thread().unpark();
        // Ignore a panic: a flush is atomic.
        let _ = cursor.join();
    }
}

impl Drop for Accounts {
    fn drop(&mut self) {
        self.stop();
    }
}

impl std::fmt::Debug for Accounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Accounts").finish_non_exhaustive()
    }
}
