//! Reads the terms and the issuers of committed transactions, without the hashes and checks of the rules.
//!
//! The *terms* of a transaction are the members of `metadata.$cairn`. The *origin* of an asset is its kind, class and
//! issuers. A *voucher* stands for an asset of another ledger, its *home*, and begins with an arrival instead of a
//! CREATE.

use cairn_api_types::{AssetClass, AssetHome, AssetKind, AssetOrigin};
use cairn_ledger::{
    block::Place,
    condition::Fulfillment,
    ids::{PublicKey, TransactionId},
    json::{self, Strictness, Value},
    register::RegisterTerms,
    terms::Terms,
};
use cairn_store::{Located, StoreReader};
use serde::de::DeserializeOwned;

use crate::{Query, StoreError, unreadable};

/// The terms in the metadata of a transaction. It has none if they are malformed, as a refused one's may be.
pub fn terms_in(metadata: Option<&Value<'_>>) -> Terms {
    // `Terms` has no field for these two. Most payments have no others, and so skip the slow parser.
    parse_terms(metadata, |name| name != "idempotency" && name != "salt")
}

/// The terms of registers in the metadata of a transaction. It has none if they are malformed.
pub fn register_terms_in(metadata: Option<&Value<'_>>) -> RegisterTerms {
    parse_terms(metadata, RegisterTerms::has_name)
}

/// Deserializes `metadata.$cairn`. That is slow, so it is skipped unless the name of a term is relevant.
fn parse_terms<T: DeserializeOwned + Default>(
    metadata: Option<&Value<'_>>,
    is_relevant: impl Fn(&str) -> bool,
) -> T {
    let Some(terms) = metadata.and_then(|metadata| metadata.get("$cairn")) else {
        return T::default();
    };
    let members = terms.as_object().unwrap_or_default();
    if !members.iter().any(|(name, _)| is_relevant(name)) {
        return T::default();
    }
    let mut text = Vec::new();
    json::write_canonical(terms, &mut text);
    serde_json::from_slice(&text).unwrap_or_default()
}

/// The keys with a signature in a fulfillment. `owners_before` also has those that a threshold does not need.
pub fn signers_in(fulfillment: &str) -> impl Iterator<Item = PublicKey> + use<> {
    let fulfillment = Fulfillment::parse(fulfillment, Strictness::Lenient);
    let signatures = fulfillment.map(|parsed| parsed.signatures()).unwrap_or_default();
    signatures.into_iter().map(|(key, _)| key)
}

/// The origin of a transaction's asset. `earlier` is the origin in the asset's CREATE, if this is a later transaction.
pub fn origin_of(
    transaction: &Value<'_>,
    terms: &Terms,
    earlier: Option<AssetOrigin>,
) -> AssetOrigin {
    let kind = AssetKind::of(terms);
    let class = AssetClass::of(terms);
    let home = AssetHome::of(terms);
    let mut origin = match earlier {
        Some(origin) if terms.issue.is_none() => return origin,
        // A further issue adds its signers to the issuers.
        Some(origin) => origin,
        None => AssetOrigin { kind, class, issuers: Vec::new(), home },
    };
    // The signer of an arrival is a carrier, and no issuer.
    if terms.arrival.is_some() {
        return origin;
    }
    let inputs = transaction.get("inputs").and_then(Value::as_array).unwrap_or_default();
    let fulfillments = inputs.iter().filter_map(|input| input.get("fulfillment")?.as_str());
    for key in fulfillments.flat_map(signers_in) {
        if !origin.issuers.contains(&key) {
            origin.issuers.push(key);
        }
    }
    origin
}

/// The transaction from which the origin of an asset follows: its CREATE, or the first arrival of a voucher.
pub fn first_transaction(
    store: &dyn StoreReader,
    asset: &TransactionId,
) -> Result<Option<Place>, StoreError> {
    match store.locate(asset)? {
        Some(Located::Committed(place)) => Ok(Some(place)),
        // Refused bytes can claim the id of a voucher.
        Some(Located::Refused(_)) | None => Ok(store.transactions_of(asset, 1)?.first().copied()),
    }
}

impl Query {
    /// The asset for which a voucher stands; `None` for any other id. It needs no block.
    pub fn home_of(&self, asset: TransactionId) -> Result<Option<AssetHome>, StoreError> {
        let home = self.in_registry(|registry, view| registry.voucher(view, asset))?;
        Ok(home.map(|(chain_id, asset_id)| AssetHome { chain_id, asset_id }))
    }

    /// The kind, class and issuers of an asset. `None` if no asset has this id.
    pub fn origin(&self, asset: &TransactionId) -> Result<Option<AssetOrigin>, StoreError> {
        let Some(place) = self.committed_at(asset, self.height())? else {
            return self.voucher_origin(*asset);
        };
        let bytes = self.body_of(place)?;
        let transaction =
            json::parse(&bytes, Strictness::Lenient).map_err(|error| unreadable(place, error))?;
        let terms = terms_in(transaction.get("metadata"));
        let is_transfer = transaction.get("asset").is_some_and(|asset| asset.get("id").is_some());
        if is_transfer || terms.paid_asset().is_some() {
            // The id is that of a later transaction of some asset.
            return Ok(None);
        }
        Ok(Some(origin_of(&transaction, &terms, None)))
    }

    fn voucher_origin(&self, asset: TransactionId) -> Result<Option<AssetOrigin>, StoreError> {
        let Some(home) = self.home_of(asset)? else { return Ok(None) };
        let class = self.in_registry(|registry, view| registry.class_of(view, asset))?;
        let class =
            class.map(|class| AssetClass { name: class.name.clone(), version: class.version });
        Ok(Some(AssetOrigin { class, home: Some(home), ..AssetOrigin::default() }))
    }
}
