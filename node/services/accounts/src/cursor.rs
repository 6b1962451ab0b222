//! The thread that opens the index and adds stored blocks to it while it is in use.
//!
//! Requests wake it, and commits do not, so that an unused index costs nothing. That is why it has its own loop.
//!
//! Blocks pass through a pipeline: [`read_ahead`] prepares them, this thread adds them, and the [`flusher`] writes their
//! rows.
//!
//! A request waits for the newest blocks, so the thread adds those at the normal priority. Long work runs on other
//! threads with a low priority: opening the files, catching up from far behind, and flushing.

mod flusher;
mod read_ahead;

use std::{
    fmt::Display,
    fs, io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, Scope},
    time::Duration,
};

use cairn_base::{clock::Stopwatch, pace::pause, priority::run_with_nice};
use cairn_ledger::ids::Height;
use cairn_store::{StoreError, StoreReader, sorted};
use cairn_telemetry::metrics::{Metrics, value_of};
use parking_lot::Mutex;
use tokio::sync::watch;

use self::{flusher::Flusher, read_ahead::ReadAhead};
use crate::{
    AccountsAt, AccountsSettings, DIRECTORY, NotIndexed,
    rows::{FORMAT, LastBlock},
    table::{Check, FREE_BYTES_MIN, IndexError, Result, Table},
    writer::{LAST_BLOCK, add_block},
};

const LOG_TARGET: &str = "cairn_node::accounts";

/// How long the index follows the chain after a request.
const IN_USE: Duration = Duration::from_secs(60);

/// The pause between two looks for new blocks, and before a retry. A request ends the former.
const POLL: Duration = Duration::from_millis(500);

const SEE_LOG: &str = "cannot advance; the validator's log has the reason";

/// The nice value of long work. It lets the threads of the commit path run first.
pub(crate) const BACKGROUND_NICE: i32 = 5;

/// The index adds so many of the newest blocks at the normal priority. A search reads as many itself.
pub(crate) const NEWEST_BLOCKS: u64 = 256;

/// The state that requests and the thread share.
#[derive(Default)]
pub(crate) struct Shared {
    pub(crate) demand: Mutex<Option<Demand>>,
    pub(crate) progress: watch::Sender<Progress>,
    pub(crate) is_stopping: AtomicBool,
}

/// The greatest requested height, and the time since the last request.
pub(crate) struct Demand {
    pub(crate) height: Height,
    pub(crate) since: Stopwatch,
}

#[derive(Default)]
pub(crate) struct Progress {
    table: Option<Arc<Table>>,
    /// The last block of which the table has all rows.
    height: Height,
    blocked_because: Option<String>,
}

impl Progress {
    pub(crate) fn at(&self, height: Height) -> std::result::Result<AccountsAt, NotIndexed> {
        match (self.table.as_ref().filter(|table| table.check().is_ok()), &self.blocked_because) {
            (Some(table), _) if height <= self.height => {
                Ok(AccountsAt { table: Arc::clone(table), height })
            }
            (_, Some(why)) => Err(NotIndexed::Blocked(why.clone())),
            (table, None) => Err(NotIndexed::Behind(table.map_or(Height(0), |_| self.height))),
        }
    }
}

/// Checks the index of a validator that does not run. An unusable index is removed, and the reason returned.
///
/// # Errors
/// When it cannot be removed.
pub fn remove_if_unusable(
    directory: &Path,
    store: &dyn StoreReader,
) -> std::result::Result<Option<String>, StoreError> {
    match catching(|| open(Some(directory), store, Check::Full).map(drop)) {
        Err(IndexError::Unusable(why)) => remove(directory).map(|()| Some(why)),
        // The first use checks it again.
        Err(IndexError::Transient(_)) | Ok(()) => Ok(None),
    }
}

pub(crate) struct Cursor {
    pub(crate) shared: Arc<Shared>,
    pub(crate) settings: AccountsSettings,
    pub(crate) store: Arc<dyn StoreReader>,
    pub(crate) metrics: Arc<Metrics>,
}

impl Cursor {
    pub(crate) fn run(self) {
        let mut last_rebuild: Option<Stopwatch> = None;
        let mut check = Check::Quick;
        while self.goes_on() {
            if !self.is_in_use() {
                thread::park();
                continue;
            }
            let ended = catching(|| self.follow(check));
            // The failure of an open table, such as of a compaction, may come from a damaged file.
            if self.shared.progress.borrow().table.is_some() {
                check = Check::Full;
            }
            self.close();
            match ended {
                Ok(()) => {}
                Err(IndexError::Transient(error)) => self.back_off(&error),
                Err(IndexError::Unusable(why)) => {
                    tracing::warn!(target: LOG_TARGET, why, "the index of accounts is built again from the blocks");
                    if let Some(Err(error)) = self.settings.directory.as_deref().map(remove) {
                        self.back_off(&error);
                    } else if last_rebuild
                        .replace(Stopwatch::start())
                        .is_some_and(|it| it.elapsed() < IN_USE)
                    {
                        self.block(SEE_LOG, &why);
                    }
                }
            }
        }
    }

    /// Opens the table and adds blocks, until the validator stops or the table must be opened again.
    fn follow(&self, check: Check) -> Result<()> {
        let directory = self.settings.directory.as_deref();
        let (table, mut height) = if directory.is_some_and(Path::exists) {
            in_background(|| open(directory, &*self.store, check))?
        } else {
            open(directory, &*self.store, check)?
        };
        let table = Arc::new(table);
        self.publish(&table, height);
        thread::scope(|scope| {
            let mut flusher = Flusher::start(scope, &table)?;
            while self.goes_on() {
                table.check()?;
                if !self.needs_block_after(height) {
                    flusher.finish()?;
                    // The flush may have consumed the wake-up of a request, or left a false one.
                    while self.goes_on() && !self.needs_block_after(height) {
                        thread::park();
                    }
                    continue;
                }
                let is_far_behind = self.is_far_behind(height);
                let mut add = || self.add_blocks(&table, &mut flusher, &mut height, is_far_behind);
                let obstacle = if is_far_behind { in_background(add) } else { add() };
                if let Some(obstacle) = obstacle? {
                    self.back_off(&obstacle);
                }
            }
            flusher.finish()
        })
    }

    /// Adds and publishes the blocks after `height` while they are needed, and are the old ones or the newest, as
    /// `is_far_behind` says. Returns an obstacle that leaves the table usable.
    fn add_blocks(
        &self,
        table: &Arc<Table>,
        flusher: &mut Flusher<'_>,
        height: &mut Height,
        is_far_behind: bool,
    ) -> Result<Option<StoreError>> {
        thread::scope(|scope| {
            let read_ahead = ReadAhead::start(scope, &*self.store, table, *height)?;
            while self.goes_on() && self.needs_block_after(*height) {
                table.check()?;
                if self.is_far_behind(*height) != is_far_behind {
                    break;
                }
                let tip = self.store.tip().height;
                let limit =
                    if is_far_behind { Height(tip.0.saturating_sub(NEWEST_BLOCKS)) } else { tip };
                if *height >= limit {
                    thread::park_timeout(POLL);
                    continue;
                }
                let batch = read_ahead.next(limit)?;
                for block in batch.blocks {
                    if table.needs_flush() {
                        match flusher.begin() {
                            Err(IndexError::Transient(full @ StoreError::Full { .. })) => {
                                return Ok(Some(full));
                            }
                            begun => begun?,
                        }
                    }
                    add_block(table, block)?;
                    *height = height.next();
                    self.publish(table, *height);
                }
                if batch.obstacle.is_some() {
                    return Ok(batch.obstacle);
                }
            }
            Ok(None)
        })
    }

    fn publish(&self, table: &Arc<Table>, height: Height) {
        self.metrics.accounts_height.set(value_of(height.0));
        let table = Some(Arc::clone(table));
        self.shared.progress.send_replace(Progress { table, height, blocked_because: None });
    }

    /// Withdraws the table, and waits until its readers have finished.
    fn close(&self) {
        let mut table = None;
        self.shared.progress.send_modify(|progress| table = progress.table.take());
        self.metrics.accounts_height.set(0);
        while table.as_ref().is_some_and(|it| Arc::strong_count(it) > 1) && self.goes_on() {
            thread::park_timeout(Duration::from_millis(5));
        }
    }

    fn back_off(&self, error: &StoreError) {
        let why = match (error, self.store.incomplete_because()) {
            (StoreError::Full { .. }, _) => {
                format!("needs {} MiB of free disk space", FREE_BYTES_MIN >> 20)
            }
            (_, Some(why)) => format!("needs all blocks, and {why}"),
            (StoreError::Damaged { height }, _) => {
                format!("waits for the repair of block {height}")
            }
            (StoreError::Unreachable(why), _) => format!("cannot advance: {why}"),
            _ => SEE_LOG.to_owned(),
        };
        self.block(&why, error);
    }

    /// Publishes why no block can be added, and pauses. Clients get `why`, so it names no file.
    fn block(&self, why: &str, error: &dyn Display) {
        let why = format!("the index of accounts {why}");
        let mut is_new = false;
        self.shared.progress.send_modify(|it| is_new = it.blocked_because.replace(why).is_none());
        if is_new {
            tracing::warn!(target: LOG_TARGET, %error, "the index of accounts takes no blocks, and tries again");
        }
        pause(POLL, || self.goes_on());
    }

    fn is_far_behind(&self, height: Height) -> bool {
        self.store.tip().height.0.saturating_sub(height.0) > NEWEST_BLOCKS
    }

    /// Whether the index is in use, or has not reached the greatest requested height.
    fn needs_block_after(&self, height: Height) -> bool {
        self.is_in_use()
            || self.shared.demand.lock().as_ref().is_some_and(|demand| demand.height > height)
    }

    fn is_in_use(&self) -> bool {
        self.settings.always_current
            || self.shared.demand.lock().as_ref().is_some_and(|it| it.since.elapsed() < IN_USE)
    }

    fn goes_on(&self) -> bool {
        !self.shared.is_stopping.load(Ordering::Relaxed)
    }
}

/// Opens a table whose last block is a block of the store, and returns that height.
fn open(
    directory: Option<&Path>,
    store: &dyn StoreReader,
    check: Check,
) -> Result<(Table, Height)> {
    let table = Table::open(directory, check)?;
    // Other formats begin this row with their number too, and continue differently.
    let format = table.bytes(LAST_BLOCK)?.and_then(|row| row.first().copied());
    if let Some(format) = format.filter(|it| *it != FORMAT) {
        return Err(table.unusable(format_args!("it has format {format}, not {FORMAT}")));
    }
    let Some(last) = table.get::<LastBlock>(LAST_BLOCK)? else {
        // Every flush writes the last block.
        return if directory.is_some_and(Path::exists) {
            Err(table.unusable("it names no block"))
        } else {
            Ok((table, Height(0)))
        };
    };
    if store.header(last.height)?.is_none_or(|it| (it.chain, it.id()) != (last.chain, last.block)) {
        return Err(table.unusable(format_args!("its block {} is not in this ledger", last.height)));
    }
    Ok((table, last.height))
}

/// Runs long work at a low priority, and waits for it. The tree is opened by such work, so its thread for compactions
/// inherits that priority.
fn in_background<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    run_with_nice("accounts", BACKGROUND_NICE, work).map_err(not_started)?
}

fn spawn<'s>(scope: &'s Scope<'s, '_>, name: &str, work: impl FnOnce() + Send + 's) -> Result<()> {
    thread::Builder::new().name(name.to_owned()).spawn_scoped(scope, work).map_err(not_started)?;
    Ok(())
}

pub(crate) fn not_started(source: io::Error) -> StoreError {
    StoreError::Io { doing: "starting a thread", path: DIRECTORY.to_owned(), source }
}

/// The tree is a library, which may panic on damaged files.
fn catching(work: impl FnOnce() -> Result<()>) -> Result<()> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(panicked()))
}

fn panicked() -> IndexError {
    IndexError::Unusable("it cannot be read".to_owned())
}

pub(crate) fn remove(path: &Path) -> std::result::Result<(), StoreError> {
    let removed = match fs::metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    };
    removed.map_err(|error| sorted::store_error("removing", path, error.into()))
}
