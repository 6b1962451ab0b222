//! Creates a data directory from an exported ledger, atomically. The audit reads its state from the new store.

use std::{collections::HashSet, path::Path, sync::Arc, thread, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    audit::Audit,
    block::Block,
    erasure::{ErasureSet, Mark},
    genesis::Genesis,
    ids::Height,
    rules::{Reads, View},
    state::Changes,
};
use cairn_store::{DamagedBlocks, Store, StoreError, embedded::Embedded};

use super::{
    Replica,
    draft::{DraftDirectory, IMPORTED},
    records::LedgerReader,
    walk,
};
use crate::{Error, Monitor, Trusted, monitor::check_interrupt};

/// The ids of the erasures after the last block, whose marks the validator must not take for damage.
/// The height of that block follows each id.
const LATER_ERASURES: &str = "later-erasures";
/// How long a call to a store that does not answer is repeated, and the pause between two attempts.
const OUTAGE_MAX: Duration = Duration::from_secs(200);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Where an import stores a ledger.
pub trait Destination {
    /// The data directory to create. It must be missing or empty.
    fn directory(&self) -> &Path;

    /// Opens a new store, whose files move from `draft` to the data directory afterwards.
    fn open(&self, draft: &Path, genesis: &Arc<Genesis>) -> Result<Arc<dyn Store>, Error>;

    /// Deletes the data that the store of a failed import has outside of `draft`.
    fn discard(&self, _draft: &Path, _genesis: &Arc<Genesis>) -> Result<(), Error> {
        Ok(())
    }
}

/// The embedded store in this data directory.
#[derive(Debug)]
pub struct EmbeddedDestination<'a>(pub &'a Path);

impl Destination for EmbeddedDestination<'_> {
    fn directory(&self) -> &Path {
        self.0
    }

    fn open(&self, draft: &Path, genesis: &Arc<Genesis>) -> Result<Arc<dyn Store>, Error> {
        Ok(Arc::new(Embedded::open(draft, Arc::clone(genesis), DamagedBlocks::Refuse)?))
    }
}

/// Verifies a ledger, and creates a data directory from it. A failed import leaves no data. If it is killed or
/// its store does not answer, the next import removes the rest.
pub fn import(
    source: &mut LedgerReader,
    trusted: &Trusted,
    to: &dyn Destination,
    monitor: &dyn Monitor,
) -> Result<Audit, Error> {
    let discard = |draft: &Path| to.discard(draft, trusted.genesis());
    let draft = DraftDirectory::new(to.directory(), discard)?;
    let filled = to.open(&draft.path, trusted.genesis()).and_then(|store| {
        let new =
            NewStore { store, monitor, erasures: ErasureSet::default(), marks: HashSet::new() };
        new.fill(source, trusted, &draft)
    });
    match filled {
        Ok(audit) => draft.publish(to.directory()).map(|()| audit),
        Err(error) => {
            // Only the draft's files name its keys in TiKV, so it stays as long as they do.
            let is_unreachable = matches!(error, Error::Store(StoreError::Unreachable(_)));
            if !is_unreachable && discard(&draft.path).is_ok() {
                draft.remove();
            }
            Err(Error::NotImported(Box::new(error)))
        }
    }
}

struct NewStore<'a> {
    store: Arc<dyn Store>,
    monitor: &'a dyn Monitor,
    erasures: ErasureSet,
    marks: HashSet<Mark>,
}

impl NewStore<'_> {
    fn fill(
        mut self,
        source: &mut LedgerReader,
        trusted: &Trusted,
        draft: &DraftDirectory,
    ) -> Result<Audit, Error> {
        let audit = walk(source, trusted, self.monitor, &mut self)?;
        let last = audit.tip().height;
        self.apply_erasures(last)?;
        self.store.stop();
        // A validator that makes its keys itself finds its chain by this file.
        draft.write("genesis.json", &trusted.genesis().to_json())?;
        let later = self.marks.iter().filter(|it| it.height > last);
        let later: String = later.map(|it| format!("{} {last}", it.erasure) + "\n").collect();
        if !later.is_empty() {
            draft.write(LATER_ERASURES, &later)?;
        }
        draft.write(IMPORTED, "").map(|()| audit)
    }

    /// The ledger may have been written between an erasure and the removal of its data.
    fn apply_erasures(&self, last: Height) -> Result<(), Error> {
        if self.erasures.all().is_empty() {
            return Ok(());
        }
        let mut heights = Vec::new();
        for height in (1..=last.0).map(Height) {
            let block = self.retry(|| self.store.block_to_index(height))?;
            if block.is_some_and(|it| self.erasures.apply(&mut Arc::unwrap_or_clone(it))) {
                heights.push(height);
            }
        }
        self.retry(|| self.store.erase(&heights, &mut |block| _ = self.erasures.apply(block)))
    }

    fn retry<T>(&self, call: impl Fn() -> Result<T, StoreError>) -> Result<T, Error> {
        let watch = Stopwatch::start();
        loop {
            check_interrupt(self.monitor)?;
            match call() {
                Err(StoreError::Unreachable(_)) if watch.elapsed() < OUTAGE_MAX => {
                    thread::sleep(RETRY_PAUSE)
                }
                result => return Ok(result?),
            }
        }
    }
}

impl Replica for NewStore<'_> {
    fn view(&self, reads: &Reads) -> Result<View, Error> {
        self.retry(|| self.store.view(reads))
    }

    fn commit(&mut self, block: Block, changes: &Changes) -> Result<(), Error> {
        self.erasures.add(block.erasures());
        self.marks.extend(block.marks().map(|(_, mark)| mark));
        let block = Arc::new(block);
        self.retry(|| self.store.commit(&block, changes))
    }
}
