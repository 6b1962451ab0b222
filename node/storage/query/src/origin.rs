//! Reads the terms and the issuers of committed transactions, without the hashes and checks of the rules.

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

use crate::{Query, StoreError, unreadable};

/// The terms in the metadata of a transaction. It has none if they are malformed, as a refused one's may be.
pub fn terms_in(metadata: Option<&Value<'_>>) -> Terms {
    // Most payments have only terms that `Terms` lacks.
    let has_others = |reserved: &&Value<'_>| {
        let mut names = reserved.as_object().unwrap_or_default().iter().map(|(name, _)| name);
        names.any(|name| name != "idempotency" && name != "salt")
    };
    let reserved = metadata.and_then(|it| it.get("$cairn")).filter(has_others);
    let Some(reserved) = reserved else { return Terms::default() };
    serde_json::from_slice(&text_of(reserved)).unwrap_or_default()
}

/// The same for the terms of registers.
pub fn register_terms_in(metadata: Option<&Value<'_>>) -> RegisterTerms {
    let has_any = |it: &&Value<'_>| {
        it.as_object().unwrap_or_default().iter().any(|(name, _)| RegisterTerms::has_name(name))
    };
    let reserved = metadata.and_then(|it| it.get("$cairn")).filter(has_any);
    reserved.and_then(|it| serde_json::from_slice(&text_of(it)).ok()).unwrap_or_default()
}

fn text_of(value: &Value<'_>) -> Vec<u8> {
    let mut text = Vec::new();
    json::write_canonical(value, &mut text);
    text
}

/// The keys with a signature in a fulfillment. `owners_before` also has those that a threshold does not need.
pub fn signers_in(fulfillment: &str) -> impl Iterator<Item = PublicKey> + use<> {
    let fulfillment = Fulfillment::parse(fulfillment, Strictness::Lenient);
    fulfillment.map(|it| it.signatures()).unwrap_or_default().into_iter().map(|(key, _)| key)
}

/// The origin of a transaction's asset. `earlier` is that of the asset's CREATE, if this is a later transaction.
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
        Some(origin) => origin,
        None => AssetOrigin { kind, class, issuers: Vec::new(), home },
    };
    // The signer of an arrival is a carrier, and no issuer.
    if terms.arrival.is_some() {
        return origin;
    }
    let inputs = transaction.get("inputs").and_then(Value::as_array).unwrap_or_default();
    for key in inputs.iter().filter_map(|it| it.get("fulfillment")?.as_str()).flat_map(signers_in) {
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
        let read = json::parse(&bytes, Strictness::Lenient).map_err(|it| unreadable(place, it))?;
        let terms = terms_in(read.get("metadata"));
        let earlier = read.get("asset").and_then(|it| it.get("id"));
        Ok((earlier.is_none() && terms.paid_asset().is_none())
            .then(|| origin_of(&read, &terms, None)))
    }

    fn voucher_origin(&self, asset: TransactionId) -> Result<Option<AssetOrigin>, StoreError> {
        let home @ Some(_) = self.home_of(asset)? else { return Ok(None) };
        let class = self.in_registry(|registry, view| registry.class_of(view, asset))?;
        let class = class.map(|it| AssetClass { name: it.name.clone(), version: it.version });
        Ok(Some(AssetOrigin { class, home, ..AssetOrigin::default() }))
    }
}
