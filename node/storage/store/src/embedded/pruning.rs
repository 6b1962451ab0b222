//! Drops old blocks. The steps are in an order that a crash cannot harm:
//!
//! 1. The index is flushed, and records the height of the last block to drop. It keeps all rows, but from now on it can
//!    be rebuilt only with a backup.
//! 2. The file `pruned` records that height too. Reads up to it fail.
//! 3. Segments are removed. Each later call removes those that are left, also if it drops no further block.

use std::collections::BTreeMap;

use cairn_ledger::ids::Height;

use super::Embedded;
use crate::StoreError;

impl Embedded {
    /// See [`crate::Maintenance::prune`].
    pub(super) fn prune_blocks(&self, to: Height) -> Result<Height, StoreError> {
        let _pruning = self.pruning.lock();
        let log = self.blocks.log();
        // The last block is never pruned.
        let to = to.min(Height(self.index.height().0.saturating_sub(1)));
        if to > log.pruned_to() {
            self.index.check_running()?;
            self.index.prepare_pruning(to)?;
            self.blocks.set_pruned(to)?;
        }
        if log.pruned_to() > Height(0) {
            self.remove_segments()?;
        }
        Ok(log.pruned_to())
    }

    /// Removes the segments without blocks, and compacts those of which at most half is in use.
    fn remove_segments(&self) -> Result<(), StoreError> {
        let log = self.blocks.log();
        let open_segment = log.last_segment();
        for (segment, usage) in log.usage()?.range(..open_segment) {
            if usage.bytes > usage.length / 2 {
                continue;
            }
            self.index.check_running()?;
            let _rewriting = self.blocks.rewriting();
            match log.compact(*segment, &BTreeMap::new()) {
                // There is no space for this copy. A later segment may be empty, and removing that needs no space.
                Ok(()) | Err(StoreError::Full { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
