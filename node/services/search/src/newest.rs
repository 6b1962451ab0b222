//! The stored blocks that the index does not have yet. A search reads them itself while they are few, so that a client
//! finds what it has just written without waiting for a commit of the index.

use std::collections::HashSet;

use cairn_ledger::{block::Place, ids::Height};
use cairn_store::{StoreError, StoreReader};

use crate::Rows;

/// The most blocks, and the most transactions in them. Reading so many takes about a tenth as long as the wait.
const BLOCKS_MAX: u64 = 256;
const TRANSACTIONS_MAX: usize = 1024;
/// With more transactions, the index should commit them before further searches read them too.
const UNCOMMITTED_MAX: usize = 32;

pub(super) struct NewestBlocks(Vec<cairn_store::Rows>);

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
        Ok(Some(Self(blocks)))
    }

    pub(super) fn deserve_commit(&self) -> bool {
        self.0.iter().map(|it| it.committed.len().max(1)).sum::<usize>() > UNCOMMITTED_MAX
    }

    /// The transactions that may have rows of a kind. An asset has one in its CREATE, or in a revision, which the
    /// registry names.
    pub(super) fn places(&self, rows: Rows) -> Vec<Place> {
        let is_of_assets = matches!(rows, Rows::Assets | Rows::Records | Rows::Revisions);
        let mut places = Vec::new();
        for block in &self.0 {
            let registered: HashSet<_> = block.entries.iter().map(|(_, id)| id).collect();
            let committed = block.committed.iter();
            let candidates = committed
                .filter(|it| !is_of_assets || it.id == it.asset || registered.contains(&it.id));
            places.extend(candidates.map(|it| Place { height: block.height, index: it.index }));
        }
        places
    }
}
