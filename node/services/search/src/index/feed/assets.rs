//! A cache of the assets that were transferred recently. The document of a transfer has the data and the origin of
//! its asset, whose CREATE may be in an old block. The *origin* is the asset's kind, class and issuers.

use std::{collections::HashMap, sync::Arc};

use cairn_api_types::AssetOrigin;
use cairn_ledger::ids::{Height, PublicKey, TransactionId};
use cairn_query::origin::first_transaction;
use cairn_store::{StoreError, StoreReader};

use crate::transaction::Transaction;

/// A larger cache is emptied.
const BYTES_MAX: usize = 8 << 20;

/// The memory of an asset besides its data and its issuers.
const ASSET_BYTES: usize = 400;

/// The parts of an asset's CREATE that its later transactions need. The whole CREATE may have hundreds of outputs.
#[derive(Clone)]
pub(super) struct CachedAsset {
    /// The data as JSON text. A voucher, which stands for an asset of another ledger, has none: it begins with an
    /// arrival, which takes the place of the CREATE here.
    pub(super) data: Option<Arc<[u8]>>,
    pub(super) origin: AssetOrigin,
    /// Whether it is a record, whose data changes by revisions. The CREATE of a record is its first revision.
    pub(super) is_record: bool,
}

#[derive(Default)]
pub(super) struct AssetCache {
    assets: HashMap<TransactionId, CachedAsset>,
    /// An estimate of the memory of `assets`.
    bytes: usize,
}

impl AssetCache {
    /// `None` if the store has no transaction that created the asset.
    pub(super) fn get_or_read(
        &mut self,
        id: TransactionId,
        store: &dyn StoreReader,
    ) -> Result<Option<CachedAsset>, StoreError> {
        if let Some(asset) = self.assets.get(&id) {
            return Ok(Some(asset.clone()));
        }
        let Some(place) = first_transaction(store, &id)? else { return Ok(None) };
        let Some(bytes) = store.transaction(place)? else { return Ok(None) };
        let Some(creation) = Transaction::parse_for_index(&bytes) else { return Ok(None) };
        let asset = CachedAsset {
            data: creation.own_data_text(),
            origin: creation.origin(None),
            is_record: creation.is_revision(),
        };
        self.insert(id, asset.clone());
        Ok(Some(asset))
    }

    /// Announces the CREATEs that the transfers of a block need. A store that has dropped old blocks reads them from a
    /// backup, and can then download each file once for all of them.
    pub(super) fn prefetch(&self, height: Height, store: &dyn StoreReader) {
        // A store that has dropped no block reads nothing from a backup.
        if store.dropped_to() == Height(0) {
            return;
        }
        // Errors are ignored here, because the later read reports them.
        let Ok(rows) = store.rows(height) else { return };
        let mut creations = Vec::new();
        for transaction in &rows.committed {
            let creates_asset = transaction.asset == transaction.id;
            if !creates_asset
                && !self.assets.contains_key(&transaction.asset)
                && let Ok(Some(place)) = first_transaction(store, &transaction.asset)
            {
                creations.push(place);
            }
        }
        store.prefetch(&creations);
    }

    pub(super) fn clear(&mut self) {
        self.assets.clear();
        self.bytes = 0;
    }

    fn insert(&mut self, id: TransactionId, asset: CachedAsset) {
        if self.bytes >= BYTES_MAX {
            self.clear();
        }
        let data_bytes = asset.data.as_ref().map_or(0, |data| data.len());
        let issuer_bytes = asset.origin.issuers.len() * size_of::<PublicKey>();
        self.bytes += ASSET_BYTES + data_bytes + issuer_bytes;
        self.assets.insert(id, asset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_keeps_many_small_assets_and_few_large_ones() {
        let count = |bytes: usize| {
            let mut cache = AssetCache::default();
            let data = Arc::<[u8]>::from(vec![0_u8; bytes]);
            for number in 0..10_000_u32 {
                let mut id = TransactionId::default();
                id.0[..4].copy_from_slice(&number.to_be_bytes());
                let data = Some(Arc::clone(&data));
                cache.insert(
                    id,
                    CachedAsset { data, origin: AssetOrigin::default(), is_record: false },
                );
            }
            cache.assets.len()
        };
        assert_eq!(count(300), 10_000);
        assert!(count(1 << 20) <= 8);
    }
}
