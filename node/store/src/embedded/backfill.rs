//! The history of a store that began with a snapshot. The blocks before it come from peers, oldest
//! first ([`Shared::repair`]), and a whole query index is made of them ([`Shared::renew_index`]).
//! Until then, reads that need either fail with [`StoreError::Unreachable`].

use cairn_ledger::ids::Height;

use super::{Embedded, Shared, State, index::Index};
use crate::StoreError;

impl Embedded {
    /// The first block before the snapshot that was not fetched yet.
    pub fn first_absent(&self) -> Option<Height> {
        self.shared.damage.lock().absent.first().copied()
    }

    /// The number of such blocks.
    pub fn absent_count(&self) -> usize {
        self.shared.damage.lock().absent.len()
    }

    /// The height of the snapshot, until the history before it is complete.
    pub fn snapshot_height(&self) -> Option<Height> {
        self.shared.partial_to()
    }
}

impl Shared {
    /// The height of the snapshot, as long as the index is the one that came with it.
    pub(super) fn partial_to(&self) -> Option<Height> {
        self.index.read().as_ref()?.partial_to()
    }

    pub(super) fn incomplete_because(&self) -> Option<String> {
        let absent = self.damage.lock().absent.len();
        let partial_to = self.partial_to();
        let work = self.work.lock();
        let what = match (&work.renewal_error, work.renewal) {
            _ if absent > 0 => format!("fetches the {absent} earlier blocks that it still lacks"),
            _ if partial_to.is_none() => return None,
            (Some((error, _)), _) => format!("cannot index the earlier blocks: {error}"),
            (None, next) => format!(
                "indexes the earlier blocks, at block {} of {}",
                next?.min(partial_to?),
                partial_to?
            ),
        };
        Some(format!("it joined from a snapshot, and {what}"))
    }

    /// Writes a snapshot, which has the places of all blocks, so that the log need not list those
    /// that were fetched late.
    pub(super) fn record_places(&self) {
        let (mut keeper, moved) = (self.keeper.lock(), self.log.moved());
        if self.write_snapshot(&mut keeper) {
            self.log.forget_moved(&moved);
        }
    }

    /// The error of a read that needs more history than there is.
    pub(super) fn backfill_error(&self) -> StoreError {
        let why = self.incomplete_because();
        StoreError::Unreachable(why.unwrap_or_else(|| "it joined from a snapshot".to_owned()))
    }

    /// Reads rows that a partial index lacks.
    pub(super) fn with_whole_index<T>(
        &self,
        read: impl FnOnce(&State, &Index) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let found = self.with_index(|state, index| {
            index.partial_to().is_none().then(|| read(state, index)).transpose()
        })?;
        found.ok_or_else(|| self.backfill_error())
    }
}
