//! The blocks that the volume and TiKV still have above the tip, after TiKV has lost earlier ones.
//!
//! A start continues from the last block before the gap. Peers or the backup fill the gap, and the chain then takes
//! these *later blocks* one by one, as it takes a peer's. They may be the only copies of acknowledged writes.

use std::collections::HashMap;

use cairn_ledger::{block::Block, ids::Height};

use super::{
    TikvStore,
    families::blocks::{self, PIECES_MAX},
};
use crate::{StoreError, StoreReader};

impl TikvStore {
    /// The block at a height above the tip, if it continues the tip. A block of a branch that a recovery has abandoned
    /// does not, and one whose key an erasure has destroyed cannot be read.
    pub(super) fn later_block(&self, height: Height) -> Result<Option<Block>, StoreError> {
        let tip = self.tip();
        if height != tip.height.next() || height > self.lost_to {
            return Ok(None);
        }
        let Some(wanted) = self.tikv.wanted_blocks(height..height.next()).pop() else {
            return Ok(None);
        };
        let decode = |rows: HashMap<Vec<u8>, Vec<u8>>| {
            let block = wanted.decode(&rows, self.blocks.genesis());
            block.filter(|block| block.header.parent == tip.block)
        };
        let in_tail = self.tikv.tail.block_behind_gap(height);
        if let Some(block) = in_tail.and_then(|block| decode(HashMap::from_iter(block.rows))) {
            return Ok(Some(block));
        }
        // A missing or foreign row is no damage here, so this read leaves no note. The certificate is one more row.
        let range = self.tikv.keyring.version(height)?.range(&blocks::range(height));
        let rows = self.tikv.scan_all(range, PIECES_MAX + 1)?;
        Ok(decode(rows.into_iter().filter_map(|row| Some((row.key, row.value?))).collect()))
    }
}
