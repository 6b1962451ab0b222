//! The index of a pruned store. Of pruned blocks it keeps the outcomes, the spenders, and the owners
//! of unspent outputs.

use std::{iter, ops::Bound};

use cairn_ledger::{
    block::Place,
    encoding::Reader,
    ids::{ChainId, Height, OutputReference},
    rules::OutputRow,
};
use fjall::{AbstractTree as _, Keyspace, UserKey, UserValue};

use super::{Coverage, Index, IndexedBlock, MARK, assets, owners, owners_of};
use crate::{
    StoreError,
    pending::Stored,
    sorted::{self, failed},
};

/// A family that the rules do not read.
#[derive(Clone, Copy, Debug)]
pub(in crate::embedded) enum History {
    Bodies,
    Assets,
    Owners,
}

impl History {
    pub(in crate::embedded) const ALL: [Self; 3] = [Self::Bodies, Self::Assets, Self::Owners];
}

/// Rows for the family of owners.
#[derive(Default)]
pub(in crate::embedded) struct OwnerRows(Vec<(UserKey, UserValue)>);

impl OwnerRows {
    pub(in crate::embedded) fn add(&mut self, place: Place, at: &OutputReference, row: &OutputRow) {
        let keys = owners_of(row).map(|owner| owners::key(owner, place, at.index));
        self.0.extend(keys.map(|key| (key.into(), at.transaction.0.into())));
    }

    pub(in crate::embedded) fn len(&self) -> usize {
        self.0.len()
    }
}

impl Index {
    /// The last block of which it may lack rows for good; 0 if there is none.
    pub(in crate::embedded) fn pruned_to(&self) -> Height {
        match *self.coverage.lock() {
            Coverage::Pruned(to) => to,
            Coverage::Whole | Coverage::Partial(_) => Height(0),
        }
    }

    /// Records that height, in the smallest family. The others get it with their next rows.
    pub(in crate::embedded) fn set_pruned(
        &self,
        chain: &ChainId,
        to: Height,
    ) -> Result<(), StoreError> {
        let coverage = Coverage::Pruned(to.max(self.pruned_to()));
        let mark = IndexedBlock { coverage, ..self.mark(chain)? }.encode(chain);
        self.take_in(&self.bodies, iter::empty::<([u8; 0], [u8; 0])>(), &mark)?;
        *self.coverage.lock() = coverage;
        Ok(())
    }

    /// Writes the rows of blocks that are not above its height.
    pub(in crate::embedded) fn add_earlier(
        &self,
        chain: &ChainId,
        blocks: &[Stored],
    ) -> Result<(), StoreError> {
        self.write_marked(blocks, &self.mark(chain)?.encode(chain))
    }

    pub(in crate::embedded) fn add_owners(&self, rows: OwnerRows) -> Result<(), StoreError> {
        if rows.0.is_empty() {
            return Ok(());
        }
        sorted::ingest(&self.owners, rows.0).map_err(|error| failed("writing", &self.path, error))
    }

    fn mark(&self, chain: &ChainId) -> Result<IndexedBlock, StoreError> {
        let empty = || StoreError::Unreachable("the query index is being rebuilt".to_owned());
        self.indexed_block(chain)?.ok_or_else(empty)
    }

    fn family(&self, family: History) -> &Keyspace {
        match family {
            History::Bodies => &self.bodies,
            History::Assets => &self.assets,
            History::Owners => &self.owners,
        }
    }

    /// The approximate number of rows in these families.
    pub(in crate::embedded) fn history_rows(&self) -> u64 {
        History::ALL.into_iter().map(|it| self.family(it).approximate_len() as u64).sum()
    }

    /// Reads up to `most` rows after a key, and adds those that are no longer needed to `keys`.
    /// Returns the last key that it read; `None` at the end.
    pub(in crate::embedded) fn pruned_keys(
        &self,
        family: History,
        (after, most): (Option<UserKey>, usize),
        is_unspent: impl Fn(&OutputReference) -> bool,
        keys: &mut Vec<UserKey>,
    ) -> Result<Option<UserKey>, StoreError> {
        let (to, mut last) = (self.pruned_to(), None);
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        for guard in self.family(family).range::<UserKey, _>(range).take(most) {
            let (key, value) = guard.into_inner().map_err(|error| self.unreadable(error))?;
            let is_pruned = match family {
                _ if *key == *MARK => Ok(false),
                History::Bodies => {
                    Reader::new("height of a block", &key).u64().map(|it| it <= to.0)
                }
                History::Assets => assets::decode(&key).map(|place| place.height <= to),
                History::Owners => owners::decode(&key, &value)
                    .map(|(height, at)| height <= to && !is_unspent(&at)),
            };
            if is_pruned.map_err(|error| self.malformed(error))? {
                // A copy, because the key may hold a whole block of the tree in memory.
                keys.push(UserKey::from(&*key));
            }
            last = Some(key);
        }
        Ok(last)
    }

    /// Removes the rows with these keys, which are sorted. They take space until [`Index::merge`].
    pub(in crate::embedded) fn remove_rows(
        &self,
        family: History,
        keys: Vec<UserKey>,
    ) -> Result<(), StoreError> {
        let removed = self.family(family).start_ingestion().and_then(|mut ingestion| {
            keys.into_iter().try_for_each(|key| ingestion.write_tombstone(key))?;
            ingestion.finish()
        });
        removed.map_err(|error| failed("writing", &self.path, error))
    }

    /// Merges all files of a family.
    pub(in crate::embedded) fn merge(&self, family: History) -> Result<(), StoreError> {
        self.family(family).major_compact().map_err(|error| failed("merging", &self.path, error))
    }

    /// The version that a read sees if it begins now.
    pub(in crate::embedded) fn version(&self) -> u64 {
        self.database.visible_seqno()
    }

    /// Removes the files that only reads of earlier versions need. The tree itself keeps the input of
    /// a merge until the next one, which can double its size.
    pub(in crate::embedded) fn remove_files_before(&self, version: u64) -> Result<(), StoreError> {
        self.families().into_iter().try_for_each(|family| {
            let removed =
                family.tree.get_version_history_lock().maintenance(family.path(), version);
            removed.map_err(|error| failed("clearing", &self.path, error.into()))
        })
    }
}
