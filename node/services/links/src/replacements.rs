//! Lets a later shard inherit the replacements of keys that it has not seen when they were made.
//!
//! There can be too many for a request to name those that it has, and a proof may need a new announcement. So the first
//! shard *lists* its replaced keys without proofs, in the order of their blocks. The other one looks them up in its
//! state, asks for the proofs that it lacks, and goes on in the list once it has them.

use std::sync::Arc;

use cairn_api_types::links::{KnownReplacements, ListedKey};
use cairn_ledger::{
    ids::{Height, PublicKey},
    signers::{replacement_key, successor_key},
};
use cairn_store::StoreError;

use crate::{Linker, index::Index};

impl Index {
    /// A later block may announce a replacement again, so the first height counts.
    pub(crate) fn add_replaced(&mut self, key: PublicKey, height: Height) {
        let first = self.replaced.entry(key).or_insert(height);
        *first = height.min(*first);
    }

    /// The next part of the list. `None` while an earlier part may still grow.
    pub(crate) fn replaced_after(&self, after: Option<ListedKey>) -> Option<Vec<ListedKey>> {
        if !self.unread.is_empty() || self.replaced_read_to < self.lost_to {
            return None;
        }
        let all = self.replaced.iter().map(|(&key, &height)| ListedKey { height, key });
        let mut later = Vec::from_iter(all.filter(|it| Some(*it) > after));
        later.sort_unstable();
        later.truncate(KnownReplacements::KEYS_MAX);
        Some(later)
    }
}

impl Linker {
    /// Adds the replacements of blocks that were pruned before the index read them. That reads the whole state, once.
    pub(crate) fn read_lost_replacements(&self) -> Result<(), StoreError> {
        let index = self.index.lock();
        let lost_to = index.lost_to;
        // Only the first shard needs all blocks.
        if index.replaced_read_to >= lost_to || index.needed_from != Some(Height(1)) {
            return Ok(());
        }
        drop(index);
        if self.node.query.electorate().rules().delegates_signing() {
            for replacement in cairn_store::replacements(&*self.node.state)? {
                let key = replacement.key;
                let id = self.in_registry(|it, view| it.get(view, replacement_key(&key)))?;
                let height = id.map(|id| self.height_of(&id)).transpose()?.flatten();
                self.index.lock().add_replaced(key, height.unwrap_or_default());
            }
        }
        self.index.lock().replaced_read_to = lost_to;
        Ok(())
    }

    /// What to ask for next, given the part of the list that follows `after`.
    pub(crate) async fn next_replacements(
        self: &Arc<Self>,
        after: Option<ListedKey>,
        listed: Vec<ListedKey>,
    ) -> Result<KnownReplacements, StoreError> {
        let mut known = KnownReplacements { after, lacking: Vec::new() };
        if listed.is_empty() {
            return Ok(known);
        }
        self.blocking(move |linker| {
            linker.in_registry(|registry, view| {
                registry.prefetch(view, listed.iter().map(|it| successor_key(&it.key)));
                for listed in listed {
                    if registry.successor(view, &listed.key).is_none() {
                        known.lacking.push(listed.key);
                    } else if known.lacking.is_empty() {
                        known.after = Some(listed);
                    }
                }
                known
            })
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_has_each_key_at_its_first_block_and_waits_for_all_blocks() {
        let listed = |key, height| ListedKey { height: Height(height), key: PublicKey([key; 32]) };
        let mut index = Index::default();
        for ListedKey { key, height } in [listed(1, 9), listed(2, 5), listed(1, 7), listed(2, 8)] {
            index.add_replaced(key, height);
        }
        assert_eq!(index.replaced_after(None), Some(vec![listed(2, 5), listed(1, 7)]));
        assert_eq!(index.replaced_after(Some(listed(2, 5))), Some(vec![listed(1, 7)]));
        index.skip_to(Height(3));
        assert_eq!(index.replaced_after(None), None, "blocks are unread");
        index.mark_read(&(1..=3));
        index.lost_to = Height(3);
        assert_eq!(index.replaced_after(None), None, "they were pruned");
    }
}
