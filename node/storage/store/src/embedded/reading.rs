//! The reads of the embedded store. The block log answers those of blocks, and the index all others.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Header, Place},
    ids::Height,
    planted,
};

use super::{Embedded, replay::Decode};
use crate::{StoreError, StoreReader, index::read_from_index};

impl StoreReader for Embedded {
    read_from_index!();

    fn block_tree(&self) -> Arc<crate::BlockTree> {
        Arc::clone(&self.directory.block_tree)
    }

    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        // The revision is taken before the read, so that a block which is erased meanwhile stays out of the cache.
        let revision = self.blocks.revision();
        let block = self.committed_block(height, Block::decode)?;
        if let Some(block) = &block {
            self.blocks.cache_read(block, revision);
        }
        Ok(block)
    }

    fn last_written(&self) -> Height {
        self.blocks.log().height()
    }

    fn written_block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        if height <= self.index.height() || planted!(DamageHidesLaterBlocks) {
            return self.block(height);
        }
        self.blocks.block(height, Block::decode)
    }

    fn block_to_index(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        // Unlike in `block`, the Merkle root is not computed, and the block is not cached: an index that is far behind
        // would push the newest blocks out of the cache.
        self.committed_block(height, Block::decode_own)
    }

    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        if height > self.index.height() {
            return Ok(None);
        }
        if let Some(header) = self.index.header_at(height) {
            return Ok(Some(header));
        }
        match self.blocks.cached(height) {
            Some(block) => Ok(Some(block.header.clone())),
            None => self.blocks.read_header(height),
        }
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        if place.height > self.index.height() {
            return Ok(None);
        }
        match self.blocks.cached(place.height) {
            Some(block) => Ok(block.body.get(place.index as usize).cloned()),
            None => self.blocks.read_transaction(place),
        }
    }

    fn pruned_to(&self) -> Height {
        self.blocks.log().pruned_to()
    }
}

impl Embedded {
    fn committed_block(
        &self,
        height: Height,
        decode: Decode,
    ) -> Result<Option<Arc<Block>>, StoreError> {
        // A block is in the log shortly before it is part of the state.
        if height > self.index.height() {
            return Ok(None);
        }
        self.blocks.block(height, decode)
    }
}
