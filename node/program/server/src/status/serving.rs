//! Whether a validator may answer from its blocks. The API's refusals and the readiness both ask here, so a validator
//! that refuses every request is never ready.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use cairn_api::NodeStatus;
use cairn_ledger::ids::Height;
use cairn_store::Store;
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::{backup_check::BackupStanding, catching_up::CatchingUp};

/// The evidence that a validator lacks blocks which clients may have seen.
pub(crate) struct Serving {
    catching_up: Arc<CatchingUp>,
    store: Arc<dyn Store>,
    status: watch::Receiver<NodeStatus>,
    /// The highest block that was ever stored here, by the journal of the current epoch or by the store.
    highest_stored: RwLock<Height>,
    /// Whether the store's record of lost blocks counted at the last look. It counts again only after a start.
    has_lost_tip: AtomicBool,
    pub(crate) backup: watch::Sender<BackupStanding>,
}

impl Serving {
    pub(crate) fn new(
        catching_up: Arc<CatchingUp>,
        store: Arc<dyn Store>,
        status: watch::Receiver<NodeStatus>,
        backup: BackupStanding,
    ) -> Self {
        Self {
            catching_up,
            store,
            status,
            highest_stored: RwLock::default(),
            has_lost_tip: AtomicBool::new(true),
            backup: watch::Sender::new(backup),
        }
    }

    /// The height can fall, because a recovery gives up lost blocks together with the journal that knew them.
    pub(super) fn begin_epoch(&self, highest_stored: Height) {
        *self.highest_stored.write() = highest_stored;
    }

    /// Why a validator whose store ends at `tip` answers no request that depends on the ledger.
    pub(crate) fn refused_because(&self, tip: Height) -> Option<String> {
        let highest = *self.highest_stored.read();
        if tip < highest {
            return Some(format!("it has {tip} blocks of the {highest} that it had once"));
        }
        if self.has_lost_tip.load(Relaxed) {
            if has_lost_tip(&*self.store) {
                return Some("it once had later blocks than its present ones".to_owned());
            }
            self.has_lost_tip.store(false, Relaxed);
        }
        let withheld_because = self.backup.borrow().reason();
        withheld_because.or_else(|| self.catching_up_because())
    }

    fn catching_up_because(&self) -> Option<String> {
        let why = self.catching_up.pending_because()?;
        let tikv = self.store.status().tikv.and_then(|tikv| tikv.unreachable_because);
        let erasure = self.status.borrow().erasure.as_ref().and_then(|it| it.problem.clone());
        // Erasures are the obstacle only once it has the blocks of its peers.
        let erasure = erasure.filter(|_| self.catching_up.has_been_level());
        Some(after_obstacle(why, tikv, erasure))
    }
}

/// Whether TiKV has lost a later tip than the store's. Heights cannot tell, because TiKV may have gone back to a longer
/// branch that was abandoned.
pub(crate) fn has_lost_tip(store: &dyn Store) -> bool {
    store.status().tikv.is_some_and(|tikv| tikv.highest_stored.0 > 0)
}

/// Names what keeps a validator from catching up, because its peers may be healthy. A slow TiKV still counts as
/// reachable, and then shows in the problem of the erasures.
fn after_obstacle(why: String, tikv: Option<String>, erasure: Option<String>) -> String {
    match (tikv, erasure) {
        (Some(cause), _) => format!("it waits for TiKV: {cause}; {why}"),
        (None, Some(cause)) => format!("its erasures wait: {cause}; {why}"),
        (None, None) => why,
    }
}

#[cfg(test)]
mod tests {
    use super::after_obstacle;

    #[test]
    fn a_validator_that_catches_up_names_its_obstacle_first() {
        let table = [
            (None, None, "behind"),
            (Some("no PD"), Some("no key"), "it waits for TiKV: no PD; behind"),
            (None, Some("TiKV is slow"), "its erasures wait: TiKV is slow; behind"),
        ];
        for (tikv, erasure, expected) in table {
            let said =
                after_obstacle("behind".into(), tikv.map(String::from), erasure.map(String::from));
            assert_eq!(said, expected);
        }
    }
}
