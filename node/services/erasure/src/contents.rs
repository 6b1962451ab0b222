//! What a transaction has that an erasure removes.

use std::collections::BTreeMap;

use cairn_ledger::ids::TransactionId;
use serde::Deserialize;
use serde_json::value::RawValue;

const RESERVED: &str = "$cairn";

/// The free-form parts of a transaction. Bytes that are no transaction have none.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Contents<'a> {
    pub(crate) id: Option<TransactionId>,
    #[serde(borrow)]
    asset: AssetMember<'a>,
    #[serde(borrow)]
    metadata: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AssetMember<'a> {
    id: Option<TransactionId>,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
}

impl<'a> Contents<'a> {
    pub(crate) fn of(transaction: &'a [u8]) -> Self {
        serde_json::from_slice(transaction).unwrap_or_default()
    }

    pub(crate) fn transferred(&self) -> Option<TransactionId> {
        self.asset.id
    }

    /// Its asset, if that may have a class, and the transaction has anything to erase or replaces a revision.
    pub(crate) fn expiring_asset(&self) -> Option<TransactionId> {
        let terms = self.metadata.map(|_| self.terms())?;
        let issued = terms.get("issue").and_then(|it| serde_json::from_str(it.get()).ok());
        let names_class = terms.contains_key("class") || terms.contains_key("custody_class");
        let asset = self.asset.id.or(issued).or(self.id.filter(|_| names_class));
        asset.filter(|_| terms.contains_key("revision") || !self.fields().is_empty())
    }

    /// The paths of the fields that go.
    pub(crate) fn fields(&self) -> Vec<String> {
        let mut fields = Vec::new();
        for (part, value) in [("data", self.asset.data), ("metadata", self.metadata)] {
            match value.map(members) {
                Some(Some(members)) => {
                    let names = members.into_keys().filter(|name| name != RESERVED);
                    fields.extend(names.map(|name| format!("{part}.{name:.64}")));
                }
                Some(None) => fields.push(part.to_owned()),
                None => {}
            }
        }
        fields.extend(self.terms().contains_key("files").then(|| "files".to_owned()));
        fields
    }

    fn terms(&self) -> BTreeMap<String, &'a RawValue> {
        let reserved = self.metadata.and_then(members).and_then(|mut it| it.remove(RESERVED));
        reserved.and_then(members).unwrap_or_default()
    }
}

fn members(object: &RawValue) -> Option<BTreeMap<String, &RawValue>> {
    serde_json::from_str(object.get()).ok()
}
