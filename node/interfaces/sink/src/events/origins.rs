//! The class and the issuers of assets, which only their CREATE has, or the first arrival of a voucher.

use std::collections::HashMap;

use cairn_api_types::{AssetOrigin, Report};
use cairn_feed::{Ledger, SinkError};
use cairn_ledger::{
    ids::{Height, TransactionId},
    json::{self, Strictness, Value},
    transaction::{self, Parsed},
};
use cairn_query::origin::{origin_of, terms_in};

/// The cache is emptied when it has this many issuers. It then takes about 30 MB.
const ISSUERS_MAX: usize = 100_000;

#[derive(Default)]
pub(crate) struct OriginCache {
    known: HashMap<TransactionId, AssetOrigin>,
    issuers: usize,
}

impl OriginCache {
    /// The origin of the asset of a transaction that was committed at `height`.
    pub(crate) async fn of(
        &mut self,
        transaction: &Parsed,
        height: Height,
        ledger: &Ledger,
    ) -> Result<AssetOrigin, SinkError> {
        let asset = transaction.asset();
        if asset == transaction.id() || transaction.payout().is_some_and(|it| it.first) {
            return Ok(self.insert(transaction));
        }
        Ok(origin(transaction, Some(self.of_asset(asset, height, ledger).await?)))
    }

    /// The origin of an asset that exists at `height`.
    pub(crate) async fn of_asset(
        &mut self,
        asset: TransactionId,
        height: Height,
        ledger: &Ledger,
    ) -> Result<AssetOrigin, SinkError> {
        match self.known.get(&asset) {
            Some(known) => Ok(known.clone()),
            None => Ok(self.insert(&fetch(asset, height, ledger).await?)),
        }
    }

    fn insert(&mut self, create: &Parsed) -> AssetOrigin {
        if self.issuers >= ISSUERS_MAX {
            *self = Self::default();
        }
        let origin = origin(create, None);
        self.issuers += origin.issuers.len().max(1);
        self.known.insert(create.asset(), origin.clone());
        origin
    }
}

fn origin(transaction: &Parsed, earlier: Option<AssetOrigin>) -> AssetOrigin {
    let read = json::parse(transaction.bytes(), Strictness::Lenient).unwrap_or(Value::Null);
    origin_of(&read, &terms_in(read.get("metadata")), earlier)
}

/// A certified block has named the id, which is the hash of the CREATE. So the source cannot change it.
/// An erased CREATE and the first arrival of a voucher do not have that hash, and are taken from their blocks.
async fn fetch(asset: TransactionId, height: Height, ledger: &Ledger) -> Result<Parsed, SinkError> {
    let path = format!("/api/v2/transactions/{asset}?min_height={height}");
    match ledger.get_verified(&path, |body| transaction_in(body, asset)).await {
        Err(error) => ledger.first_transaction(asset).await.ok_or(error),
        found => found,
    }
}

/// Refuses the id of an asset's later transaction in a filter, where it would match nothing. An id that no source
/// has passes, because its asset may still be created.
pub(crate) async fn require_assets(
    ids: &[TransactionId],
    ledger: &Ledger,
) -> Result<(), SinkError> {
    for &id in ids {
        let path = format!("/api/v2/transactions/{id}");
        let found = ledger.get_verified(&path, |body| transaction_in(body, id)).await;
        if let Some(asset) = found.ok().map(|it| it.asset()).filter(|asset| *asset != id) {
            return Err(SinkError::config(format!(
                "the filter `asset_id` has {id}, which is a transaction of the asset {asset}: name that asset"
            )));
        }
    }
    Ok(())
}

/// The transaction of a report, if it has this hash.
fn transaction_in(report: &[u8], id: TransactionId) -> Option<Parsed> {
    let text = serde_json::from_slice::<Report>(report).ok()?.transaction?;
    let parsed = transaction::parse(text.get().as_bytes().into(), Strictness::Strict);
    parsed.ok().filter(|it| it.id() == id)
}
