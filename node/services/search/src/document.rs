//! The searchable parts of a committed transaction.

use std::sync::Arc;

use cairn_api_types::{AssetKind, AssetOrigin};
use cairn_ledger::{
    ids::{PublicKey, TransactionId},
    json::{self, Strictness, Value},
    register::DOCUMENT,
    terms::{Declares, Terms},
    transaction::parse_stored,
};
use cairn_query::{
    carried::new_classes,
    origin::{origin_of, register_terms_in, terms_in},
};

use super::{Collection, skim::skim, text::Wanted};

/// The first part of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Root {
    Asset,
    Metadata,
}

impl Root {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Asset => "asset",
            Self::Metadata => "metadata",
        }
    }
}

/// A committed transaction, parsed as JSON, without its salt, its binary proofs, and the content of its sealed fields
/// and of its move. The bytes are those of a transaction that may bring classes.
#[derive(Debug)]
pub(super) struct Transaction<'a>(Value<'a>, Terms, TransactionId, Option<&'a [u8]>);

impl<'a> Transaction<'a> {
    /// Parses a committed transaction. `None` if it is not a transaction, which cannot happen in a
    /// valid block. Such bytes have no words and no fields.
    pub(super) fn read(bytes: &'a [u8]) -> Option<Self> {
        Self::of(json::parse(bytes, Strictness::Lenient).ok()?, bytes)
    }

    /// Like [`Self::read`], but faster, because a document needs neither the outputs nor the inputs of a transfer.
    /// [`Self::outputs`] and [`Self::is_owner`] must not be used.
    pub(super) fn read_to_index(bytes: &'a [u8]) -> Option<Self> {
        skim(bytes).map_or_else(|| Self::read(bytes), |value| Self::of(value, bytes))
    }

    fn of(mut value: Value<'a>, bytes: &'a [u8]) -> Option<Self> {
        if let Some(metadata) = member_mut(&mut value, "metadata") {
            remove_salt(metadata);
            empty_envelopes(metadata);
        }
        if let Some(asset) = member_mut(&mut value, "asset") {
            empty_envelopes(asset);
        }
        let terms = terms_in(value.get("metadata"));
        let has_classes = match terms.declares {
            Some(Declares::Delivery) => value.get("asset")?.get("data")?.get("classes").is_some(),
            other => other == Some(Declares::Class),
        };
        member_mut(&mut value, "metadata").into_iter().for_each(empty_move);
        if AssetKind::of(&terms).is_binary() {
            *member_mut(member_mut(&mut value, "asset")?, "data")? = Value::Null;
        }
        let id = value.get("id")?.as_str()?.parse().ok()?;
        Some(Self(value, terms, id, has_classes.then_some(bytes)))
    }

    pub(super) fn id(&self) -> TransactionId {
        self.2
    }

    pub(super) fn is_erased(&self) -> bool {
        self.0.get("erased").is_some()
    }

    pub(super) fn terms(&self) -> &Terms {
        &self.1
    }

    /// The origin of its asset. `earlier` is that of the asset's CREATE, if this is a later transaction.
    pub(super) fn origin(&self, earlier: Option<AssetOrigin>) -> AssetOrigin {
        origin_of(&self.0, self.terms(), earlier)
    }

    /// The asset's data, if this transaction creates an asset: an election, or a CREATE that is no further issue,
    /// arrival or refund.
    pub(super) fn data(&self) -> Option<&Value<'a>> {
        self.0.get("asset")?.get("data").filter(|_| self.terms().paid_asset().is_none())
    }

    /// The number of the revision of a record that it is.
    pub(super) fn revision(&self) -> Option<u32> {
        register_terms_in(self.metadata()).revision_number()
    }

    /// The data that it gives its asset, as a CREATE or a later revision. A deletion and an erased revision give `null`.
    pub(super) fn own_data(&self) -> Option<&Value<'a>> {
        let revised = || {
            self.revision()
                .map(|_| self.metadata().and_then(|it| it.get(DOCUMENT)).unwrap_or(&Value::Null))
        };
        self.data().or_else(revised)
    }

    /// The asset's data as JSON text, for callers that do not keep the transaction.
    pub(super) fn data_text(&self) -> Option<Arc<[u8]>> {
        let mut text = Vec::new();
        json::write_canonical(self.own_data()?, &mut text);
        Some(text.into())
    }

    /// Whether it creates an asset.
    pub(super) fn makes(&self) -> bool {
        self.data().is_some()
    }

    /// The asset that it creates or transfers.
    pub(super) fn asset(&self) -> Option<TransactionId> {
        match self.0.get("asset")?.get("id") {
            Some(id) => id.as_str()?.parse().ok(),
            None => Some(self.terms().paid_asset().unwrap_or(self.id())),
        }
    }

    pub(super) fn metadata(&self) -> Option<&Value<'a>> {
        self.0.get("metadata")
    }

    /// The score for a text search in a collection; `None` if it does not match.
    pub(super) fn score(&self, collection: Collection, wanted: &Wanted) -> Option<f64> {
        if collection == Collection::Assets && !self.makes() {
            return wanted.score(self.own_data()?, &self.asset()?.to_string());
        }
        wanted.score(self.text(collection)?, self.0.get("id")?.as_str()?)
    }

    /// The words that the index has. Those of a later revision are in its metadata. `null` has none, and is found by its id.
    pub(super) fn text(&self, collection: Collection) -> Option<&Value<'a>> {
        match collection {
            Collection::Assets => self.data(),
            Collection::Metadata => self.metadata(),
        }
    }

    /// The number of classes whose first version it declares or delivers.
    pub(super) fn new_classes(&self) -> u32 {
        let parsed = self.3.and_then(|bytes| parse_stored(bytes.into()).ok());
        parsed.map_or(0, |it| new_classes(&it).len() as u32)
    }

    /// The number of its outputs.
    pub(super) fn outputs(&self) -> u32 {
        let outputs = self.0.get("outputs").and_then(Value::as_array).unwrap_or_default();
        u32::try_from(outputs.len()).unwrap_or(u32::MAX)
    }

    /// Whether the key is among the owners of an output.
    pub(super) fn is_owner(&self, output: u32, owner: &PublicKey) -> bool {
        let outputs = self.0.get("outputs").and_then(Value::as_array).unwrap_or_default();
        let output = outputs.get(output as usize);
        let keys = output.and_then(|output| output.get("public_keys")).and_then(Value::as_array);
        let named = |key: &Value<'_>| key.as_str().and_then(|key| key.parse().ok()) == Some(*owner);
        keys.unwrap_or_default().iter().any(named)
    }
}

/// The input of a filter: the asset's data, and the metadata of the transaction that created the
/// row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Document<'a> {
    pub(super) asset: Option<&'a Value<'a>>,
    pub(super) metadata: Option<&'a Value<'a>>,
}

impl<'a> Document<'a> {
    pub(super) fn root(&self, root: Root) -> Option<&'a Value<'a>> {
        match root {
            Root::Asset => self.asset,
            Root::Metadata => self.metadata,
        }
    }
}

fn member_mut<'v, 'a>(value: &'v mut Value<'a>, name: &str) -> Option<&'v mut Value<'a>> {
    let Value::Object(members) = value else { return None };
    members.iter_mut().find(|(key, _)| key == name).map(|(_, member)| member)
}

/// Leaves the metadata as it was before a client added the salt.
fn remove_salt(metadata: &mut Value<'_>) {
    let is_empty_without = |value: &mut Value<'_>, name: &str| {
        let Value::Object(members) = value else { return false };
        members.retain(|(key, _)| key != name);
        members.is_empty()
    };
    if member_mut(metadata, "$cairn").is_some_and(|terms| is_empty_without(terms, "salt"))
        && is_empty_without(metadata, "$cairn")
    {
        *metadata = Value::Null;
    }
}

/// The term of a move exists, and has no members. Its ids and keys would take the columns of the users' fields.
fn empty_move(metadata: &mut Value<'_>) {
    let Some(Value::Object(terms)) = member_mut(metadata, "$cairn") else { return };
    for (name, term) in terms {
        if matches!(name.as_ref(), "move" | "arrival" | "refund") {
            *term = Value::Object(Vec::new());
        }
    }
}

/// A sealed field exists, and has no words and no members.
fn empty_envelopes(value: &mut Value<'_>) {
    let is_envelope = value.get("sealed").and_then(Value::as_str) == Some("cairn/1");
    let Value::Object(members) = value else { return };
    if is_envelope {
        members.clear();
    }
    members.iter_mut().for_each(|(_, member)| empty_envelopes(member));
}
