//! The stored blocks that the index does not have yet. The search for a page of rows reads them itself while they are
//! few, so that a client finds what it has just written without waiting for a commit of the index. Text searches and
//! counts do not read them.

use std::collections::HashSet;

use cairn_ledger::{block::Place, ids::Height};
use cairn_store::{StoreError, StoreReader};

use crate::Rows;

/// The most blocks that a search reads itself.
const BLOCKS_MAX: u64 = 256;
/// The most transactions in those blocks. Reading so many takes about a tenth as long as waiting for the index.
const TRANSACTIONS_MAX: usize = 1024;
/// If those blocks have more transactions than this, a search asks the index to commit them, so that later searches
/// need not read them too.
const UNCOMMITTED_MAX: usize = 32;

pub(super) struct NewestBlocks {
    /// What the store records of each block, such as its committed transactions. These are no [`Rows`] of a selection.
    blocks: Vec<cairn_store::Rows>,
}

impl NewestBlocks {
    /// The blocks after `indexed`, up to `to`. `None` if they are too many, or not stored.
    pub(super) fn read(
        store: &dyn StoreReader,
        indexed: Height,
        to: Height,
    ) -> Result<Option<Self>, StoreError> {
        if to.0.saturating_sub(indexed.0) > BLOCKS_MAX || to > store.tip().height {
            return Ok(None);
        }
        let mut blocks = Vec::new();
        let mut transactions = 0;
        for height in (indexed.0 + 1..=to.0).map(Height) {
            let block = store.rows(height)?;
            transactions += block.committed.len();
            if transactions > TRANSACTIONS_MAX {
                return Ok(None);
            }
            blocks.push(block);
        }
        Ok(Some(Self { blocks }))
    }

    /// Whether the index should commit these blocks soon. An empty block costs a read too, so it counts as one
    /// transaction.
    pub(super) fn needs_commit(&self) -> bool {
        let transactions = self.blocks.iter().map(|block| block.committed.len().max(1));
        transactions.sum::<usize>() > UNCOMMITTED_MAX
    }

    /// The transactions that may have rows of a kind. The row of an asset is in its CREATE or in a revision, and every
    /// revision writes an entry of the registry.
    pub(super) fn candidates(&self, rows: Rows) -> Vec<Place> {
        let selects_assets = matches!(rows, Rows::Assets | Rows::Records | Rows::Revisions);
        let mut places = Vec::new();
        for block in &self.blocks {
            let registered: HashSet<_> = block.entries.iter().map(|(_, id)| id).collect();
            for transaction in &block.committed {
                let creates_asset = transaction.id == transaction.asset;
                if !selects_assets || creates_asset || registered.contains(&transaction.id) {
                    places.push(Place { height: block.height, index: transaction.index });
                }
            }
        }
        places
    }
}
