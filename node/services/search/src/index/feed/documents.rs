//! Reads committed transactions, and the earlier ones that their documents need.
//!
//! The document of a transfer also has the data and the origin of its asset, so that a search for outputs needs no
//! join. They come from the asset's CREATE, or from the last revision if the asset is a record. The *watermark* names
//! the last block that was added.

use std::sync::Arc;

use cairn_ledger::{
    block::Place,
    execution::Outcome,
    json::{self, Strictness},
};
use cairn_store::StoreError;

use super::{Feed, FeedError};
use crate::{
    index::{
        columns::Columns, opening::OpenIndex, paths::PathCollector, schema::Inherited,
        writer::IndexDocument,
    },
    records,
    transaction::Transaction,
};

impl Feed {
    /// Builds the documents of the block after the watermark, and advances the watermark.
    pub(super) fn read_next_block(
        &mut self,
        open: &mut OpenIndex,
        paths: &mut PathCollector,
    ) -> Result<Vec<IndexDocument>, FeedError> {
        let height = open.watermark.height.next();
        let block = self.store.block_to_follow(height)?;
        // A single transaction reads at most one CREATE, so there are no reads to combine.
        self.assets.next_block = (block.body.len() > 1).then_some(height);
        let mut documents = Vec::with_capacity(block.body.len());
        for (index, (bytes, outcome)) in (0..).zip(block.body.iter().zip(&block.outcomes)) {
            if *outcome != Outcome::Committed {
                continue;
            }
            let place = Place { height, index };
            documents.extend(self.build_document(place, bytes, paths, &mut open.columns)?);
            self.uncommitted.bytes += bytes.len();
        }
        self.uncommitted.documents += documents.len();
        open.watermark.advance(height, block.header.id(), documents.len());
        open.watermark.set_columns(&open.columns);
        self.publish_read_height(height);
        Ok(documents)
    }

    /// The document of a committed transaction; `None` if the bytes are no transaction, which a valid block excludes.
    pub(super) fn build_document(
        &mut self,
        place: Place,
        bytes: &[u8],
        paths: &mut PathCollector,
        columns: &mut Columns,
    ) -> Result<Option<IndexDocument>, StoreError> {
        let Some(transaction) = Transaction::parse_for_index(bytes) else { return Ok(None) };
        let store = &*self.store;
        let mut data_text: Option<Arc<[u8]>> = None;
        let mut origin = None;
        let mut replaced = None;
        if !transaction.creates_asset()
            && let Some(asset_id) = transaction.asset()
            && let Some(asset) = self.assets.get_or_read(asset_id, store)?
        {
            data_text = asset.data;
            origin = Some(asset.origin);
            if asset.is_record {
                if let Some(number) = transaction.revision() {
                    // The CREATE is revision 1, so a later transaction has at least the number 2.
                    replaced = records::revision_place(store, asset_id, number - 1)?;
                } else {
                    // A transfer of a record has the data of the last revision, and not that of the CREATE.
                    let revision = records::revision_at(store, asset_id, place)?;
                    data_text = revision
                        .and_then(|bytes| Transaction::parse_for_index(&bytes)?.own_data_text());
                }
            }
        }
        let data = data_text.as_ref().and_then(|text| json::parse(text, Strictness::Lenient).ok());
        let inherited = Inherited { data, origin, replaced };
        Ok(Some(self.state.fields.build_document(place, &transaction, inherited, paths, columns)))
    }
}
