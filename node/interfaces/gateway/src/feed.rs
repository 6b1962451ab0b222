//! The feed: the movements of all accounts that were opened, in one order.
//!
//! Validators have a statement for each account, and do not know which accounts belong together. So the gateway copies
//! the statements into an index of its own. The index is on disk, outlasts the process, and advances only while a
//! request waits for it. It has no names and no metadata: a page reads those from the ledger.
//!
//! | module | does |
//! |---|---|
//! | `rows` | turns the lines of a statement into rows, and reads their references |
//! | `origins` | finds the hold or the payment whose reference a row has |
//! | `index` | keeps the rows, and lists them by account, prefix, asset, counterparty and reference |
//! | `home` | finds a private directory for the index |
//! | `blocks` | identifies a branch of the chain, and finds the keys that new blocks concern |
//! | `builder` | brings the index up to date |
//! | `cursor` | a place in the feed, which is the same at every replica |
//! | `view` | walks through the rows of a selection |
//! | `groups` | walks through them by asset and counterparties, for sums |

mod blocks;
mod builder;
mod cursor;
mod groups;
mod home;
mod index;
mod origins;
mod rows;
#[cfg(test)]
mod tests;
mod view;

use std::{
    fmt,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use cairn_client::ErrorCode;
use parking_lot::{Condvar, Mutex};

pub(crate) use self::{
    blocks::transactions,
    index::Facet,
    origins::has_own_reference,
    rows::{Metadata, Row, readers_in},
    view::{Found, Selection, View},
};
use self::{builder::Builder, home::Home};
use crate::{rejection::Rejection, service::Service};

/// A request waits so long for the index, which goes on afterwards.
const WAIT_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Feed {
    demand: Mutex<Demand>,
    changed: Condvar,
    home: Home,
    /// The number of accounts in the index.
    accounts: AtomicU64,
}

/// Each request takes a number, and is answered by an update that has begun after it.
#[derive(Default)]
struct Demand {
    asked: u64,
    answered: u64,
    outcome: Option<Result<Arc<View>, Rejection>>,
}

impl Feed {
    /// See [`Home::new`].
    pub(crate) fn new(configured: Option<PathBuf>, default: PathBuf) -> Self {
        Self {
            demand: Mutex::default(),
            changed: Condvar::new(),
            home: Home::new(configured, default),
            accounts: AtomicU64::new(0),
        }
    }

    /// The index with every block that was decided before this call.
    pub(crate) fn current(&self) -> Result<Arc<View>, Rejection> {
        let mut demand = self.demand.lock();
        demand.asked += 1;
        let number = demand.asked;
        self.changed.notify_all();
        self.changed.wait_while_for(&mut demand, |demand| demand.answered < number, WAIT_MAX);
        demand.outcome.clone().filter(|_| demand.answered >= number).unwrap_or_else(|| {
            let why = format!(
                "the gateway is reading the movements of its accounts, and has {} accounts so far: repeat the request",
                self.accounts.load(Relaxed)
            );
            Err(Rejection::new(ErrorCode::IndexBehind, why))
        })
    }

    /// Updates the index whenever a request waits. It never returns.
    pub(crate) fn serve(&self, service: &Service) {
        let mut builder = None;
        loop {
            let mut demand = self.demand.lock();
            self.changed.wait_while(&mut demand, |demand| demand.answered == demand.asked);
            let number = demand.asked;
            drop(demand);
            let builder = builder.get_or_insert_with(|| Builder::reopen(service));
            let outcome = Builder::catch_up(builder, service).map(Arc::new);
            let mut demand = self.demand.lock();
            (demand.answered, demand.outcome) = (number, Some(outcome));
            self.changed.notify_all();
        }
    }

    /// Removes an index in `TMPDIR`, at the end of the process.
    pub(crate) fn remove_temporary_files(&self) {
        self.home.remove_temporary();
    }
}

impl fmt::Debug for Feed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Feed").finish_non_exhaustive()
    }
}
