//! Whether a validator may answer from its blocks. The API's refusals and the readiness both ask here, so a validator
//! that refuses every request is never ready.

use std::sync::Arc;

use cairn_ledger::ids::Height;
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::{backup_check::BackupStanding, catching_up::CatchingUp};

/// The evidence that a validator lacks blocks which clients may have seen.
pub(crate) struct Serving {
    catching_up: Arc<CatchingUp>,
    /// The highest block that was ever stored here, by the journal of the current epoch.
    highest_stored: RwLock<Height>,
    pub(crate) backup: watch::Sender<BackupStanding>,
}

impl Serving {
    pub(crate) fn new(catching_up: Arc<CatchingUp>, backup: BackupStanding) -> Self {
        Self { catching_up, highest_stored: RwLock::default(), backup: watch::Sender::new(backup) }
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
        self.backup.borrow().reason().or_else(|| self.catching_up.pending_because())
    }
}
