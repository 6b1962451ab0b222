//! Reads the terms and the issuers of committed transactions, without the hashes and checks of the rules.

use cairn_api_types::{AssetClass, AssetKind, AssetOrigin};
use cairn_ledger::{
    condition::Fulfillment,
    ids::{PublicKey, TransactionId},
    json::{self, Strictness, Value},
    terms::Terms,
};

use crate::{Query, StoreError, unreadable};

/// The terms in the metadata of a transaction. It has none if they are malformed, as a refused one's may be.
pub fn terms_in(metadata: Option<&Value<'_>>) -> Terms {
    let Some(reserved) = metadata.and_then(|it| it.get("$cairn")) else { return Terms::default() };
    let mut text = Vec::new();
    json::write_canonical(reserved, &mut text);
    serde_json::from_slice(&text).unwrap_or_default()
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
    let mut origin = match earlier {
        Some(origin) if terms.issue.is_none() => return origin,
        Some(origin) => origin,
        None => AssetOrigin {
            kind: AssetKind::of(terms),
            class: AssetClass::of(terms),
            issuers: Vec::new(),
        },
    };
    let inputs = transaction.get("inputs").and_then(Value::as_array).unwrap_or_default();
    for key in inputs.iter().filter_map(|it| it.get("fulfillment")?.as_str()).flat_map(signers_in) {
        if !origin.issuers.contains(&key) {
            origin.issuers.push(key);
        }
    }
    origin
}

impl Query {
    /// The kind, class and issuers of an asset. `None` if no asset has this id.
    pub fn origin(&self, asset: &TransactionId) -> Result<Option<AssetOrigin>, StoreError> {
        let Some(place) = self.committed_at(asset, self.height())? else { return Ok(None) };
        let bytes = self.body_of(place)?;
        let read = json::parse(&bytes, Strictness::Lenient).map_err(|it| unreadable(place, it))?;
        let terms = terms_in(read.get("metadata"));
        let earlier = read.get("asset").and_then(|it| it.get("id"));
        Ok((earlier.is_none() && terms.issue.is_none()).then(|| origin_of(&read, &terms, None)))
    }
}
