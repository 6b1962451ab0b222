//! A cache of the assets that were transferred recently. The document of a transfer has the terms of its asset, whose
//! CREATE may be in an old block.

use std::{collections::HashMap, sync::Arc};

use cairn_api_types::AssetOrigin;
use cairn_ledger::ids::{Height, PublicKey, TransactionId};
use cairn_query::origin::first_transaction;
use cairn_store::{StoreError, StoreReader};

use crate::document::Transaction;

/// A larger cache is emptied.
const BYTES_MAX: usize = 8 << 20;

/// The memory of an asset besides its data and its issuers.
const ASSET_BYTES: usize = 400;

/// What the later transactions of an asset need of its CREATE. The whole CREATE may have hundreds of outputs.
#[derive(Clone)]
pub(super) struct KeptAsset {
    /// The data as JSON text. A voucher has none.
    pub(super) data: Option<Arc<[u8]>>,
    pub(super) origin: AssetOrigin,
    /// Whether it is a record, whose data changes.
    pub(super) is_record: bool,
}

#[derive(Default)]
pub(super) struct KeptAssets {
    assets: HashMap<TransactionId, KeptAsset>,
    bytes: usize,
}

impl KeptAssets {
    /// The asset of a transfer or a further issue.
    pub(super) fn of(
        &mut self,
        transfer: &Transaction<'_>,
        store: &dyn StoreReader,
    ) -> Result<Option<KeptAsset>, StoreError> {
        let Some(asset) = transfer.asset() else { return Ok(None) };
        if let Some(kept) = self.assets.get(&asset) {
            return Ok(Some(kept.clone()));
        }
        let Some(place) = first_transaction(store, &asset)? else { return Ok(None) };
        let Some(bytes) = store.transaction(place)? else { return Ok(None) };
        let Some(made) = Transaction::read_to_index(&bytes) else { return Ok(None) };
        let kept = KeptAsset {
            data: made.data_text(),
            origin: made.origin(None),
            is_record: made.revision().is_some(),
        };
        self.keep(asset, kept.clone());
        Ok(Some(kept))
    }

    /// Announces the reads for the transfers of a block, so that a backup's file is downloaded once for all of them.
    pub(super) fn prefetch(&self, height: Height, store: &dyn StoreReader) {
        if store.dropped_to() == Height(0) {
            return;
        }
        // The reads themselves report errors.
        let Ok(rows) = store.rows(height) else { return };
        let transfers = rows.committed.iter().filter(|it| it.asset != it.id);
        let unknown = transfers.filter(|it| !self.assets.contains_key(&it.asset));
        let made = unknown.filter_map(|it| first_transaction(store, &it.asset).ok()?);
        store.prefetch(&Vec::from_iter(made));
    }

    pub(super) fn clear(&mut self) {
        self.assets.clear();
        self.bytes = 0;
    }

    fn keep(&mut self, asset: TransactionId, kept: KeptAsset) {
        if self.bytes >= BYTES_MAX {
            self.clear();
        }
        self.bytes += ASSET_BYTES
            + kept.data.as_ref().map_or(0, |it| it.len())
            + kept.origin.issuers.len() * size_of::<PublicKey>();
        self.assets.insert(asset, kept);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_keeps_many_small_assets_and_few_large_ones() {
        let count = |bytes: usize| {
            let mut cache = KeptAssets::default();
            let data = Arc::<[u8]>::from(vec![0_u8; bytes]);
            for number in 0..10_000_u32 {
                let mut id = TransactionId::default();
                id.0[..4].copy_from_slice(&number.to_be_bytes());
                let data = Some(Arc::clone(&data));
                cache
                    .keep(id, KeptAsset { data, origin: AssetOrigin::default(), is_record: false });
            }
            cache.assets.len()
        };
        assert_eq!(count(300), 10_000);
        assert!(count(1 << 20) <= 8);
    }
}
