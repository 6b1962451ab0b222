//! Erases transactions in the copies of blocks.

use std::{collections::BTreeSet, sync::Arc};

use cairn_ledger::{
    block::Block,
    erasure::{CommittedErasure, Erasable},
    ids::Height,
};
use cairn_store::{StoreError, StoreReader};

use crate::History;

impl History {
    /// Makes the copies at these heights equal to the blocks in the store, which has erased them.
    ///
    /// # Errors
    /// When a block cannot be read, or a file cannot be written.
    pub fn refresh_copies(
        &self,
        store: &dyn StoreReader,
        heights: &BTreeSet<Height>,
    ) -> Result<(), StoreError> {
        let Some(copies) = &self.copies else { return Ok(()) };
        for height in copies.heights().into_iter().filter(|it| heights.contains(it)) {
            let stored = match store.block(height) {
                Err(StoreError::Pruned { .. }) => None,
                stored => stored?,
            };
            if let Some(block) = stored.filter(|it| copies.block(height).as_ref() != Some(it)) {
                copies.replace_block(&block)?;
            }
        }
        Ok(())
    }

    /// Applies erasures to the copies up to a height, whose blocks the store has pruned.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn erase_in_copies(
        &self,
        to: Height,
        erasures: &[CommittedErasure],
    ) -> Result<(), StoreError> {
        let Some(copies) = &self.copies else { return Ok(()) };
        let heights = copies.heights().into_iter().filter(|height| *height <= to);
        for mut block in heights.filter_map(|it| copies.block(it)).map(Arc::unwrap_or_clone) {
            if erase_covered(&mut block, erasures) {
                copies.replace_block(&block)?;
            }
        }
        Ok(())
    }
}

/// Returns whether the block has changed.
fn erase_covered(block: &mut Block, erasures: &[CommittedErasure]) -> bool {
    let erased: BTreeSet<u32> = block.marks().map(|(index, _)| index).collect();
    let mut has_changed = false;
    for index in (0..block.header.transactions).filter(|index| !erased.contains(index)) {
        let Ok(erasable) = Erasable::at(block, index) else { continue };
        if let Some(first) = erasures.iter().find(|it| it.erasure.covers(&erasable).is_ok()) {
            has_changed |= block.erase(index, first.mark).is_ok_and(|changed| changed);
        }
    }
    has_changed
}

#[cfg(test)]
mod tests {
    use cairn_ledger::erasure::{Erasure, Ground, Mark, Target};
    use cairn_store::{
        Maintenance,
        memory::MemoryStore,
        testing::{Federation, create, key},
    };

    use super::*;

    #[test]
    fn a_copy_loses_the_erased_text_whether_the_store_has_its_block_or_not() {
        let data = std::env::temp_dir().join(format!("cairn-erased-copies-{}", std::process::id()));
        let federation = Federation::newest(1);
        let store = MemoryStore::new(&federation.genesis);
        let history = History::read(&store, &federation.genesis, &data).unwrap();
        let notes = ["first name", "second name", "third name"];
        let assets = notes.map(|note| create(&key(1), note, &[(&[key(1).public()], 1)]));
        let block = federation.commit(&store, &assets.each_ref().map(|it| Arc::clone(&it.bytes)));
        assert!(history.copies.as_ref().unwrap().write_block(&block));
        let found = || {
            let file = std::fs::read(data.join("federation/1")).unwrap();
            notes.map(|note| String::from_utf8_lossy(&file).contains(note))
        };

        let mark = Mark { erasure: assets[2].id, height: Height(2), time_ms: 1 };
        store.erase(&[Height(1)], &mut |block| _ = block.erase(0, mark).unwrap()).unwrap();
        history.refresh_copies(&store, &[Height(1)].into()).unwrap();
        assert_eq!(found(), [false, true, true]);

        let targets = vec![Target::new(assets[1].id, assets[1].id)];
        let erasure = Erasure::split(Ground::Election, targets, None).remove(0);
        let committed = CommittedErasure { mark, index: 0, signers: Vec::new(), erasure };
        history.erase_in_copies(Height(1), &[committed]).unwrap();
        assert_eq!(found(), [false, false, true]);
        std::fs::remove_dir_all(data).unwrap();
    }
}
