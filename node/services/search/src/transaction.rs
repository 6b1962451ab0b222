//! The searchable parts of a committed transaction.
//!
//! Its *terms* are the members of `metadata.$cairn`, which the ledger interprets. Its *origin* is the kind, class and
//! issuers of its asset. Parts that nobody can usefully search, such as the salt and the content of sealed fields, are
//! removed when it is parsed. Erased data and sealed fields get a marker: see `filter/unseen.rs`.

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

use crate::{
    Collection,
    filter::{ERASED_MARKER, SEALED_MARKER},
    skim::skim,
    text::TextQuery,
};

/// A committed transaction, parsed as JSON, without its salt, its binary proofs, and the content of its sealed fields
/// and of its move.
#[derive(Debug)]
pub(super) struct Transaction<'a> {
    json: Value<'a>,
    terms: Terms,
    id: TransactionId,
    /// The stored bytes, if it may declare or deliver classes. Counting those needs the ledger's parser.
    bytes_with_classes: Option<&'a [u8]>,
}

impl<'a> Transaction<'a> {
    /// Parses a committed transaction. `None` if it is not a transaction, which cannot happen in a
    /// valid block. Such bytes have no words and no fields.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        Self::from_json(json::parse(bytes, Strictness::Lenient).ok()?, bytes)
    }

    /// Like [`Self::parse`], but faster, because the index needs neither the outputs nor the inputs of a transfer.
    /// [`Self::output_count`] and [`Self::is_owner`] must not be used.
    pub(super) fn parse_for_index(bytes: &'a [u8]) -> Option<Self> {
        match skim(bytes) {
            Some(json) => Self::from_json(json, bytes),
            None => Self::parse(bytes),
        }
    }

    fn from_json(mut json: Value<'a>, bytes: &'a [u8]) -> Option<Self> {
        if let Some(metadata) = member_mut(&mut json, "metadata") {
            remove_salt(metadata);
            clear_envelopes(metadata);
        }
        if let Some(data) =
            member_mut(&mut json, "asset").and_then(|asset| member_mut(asset, "data"))
        {
            clear_envelopes(data);
        }
        let terms = terms_in(json.get("metadata"));
        if json.get("erased").is_some() {
            mark_erased(&mut json, &terms);
        }
        let has_classes = match terms.declares {
            Some(Declares::Delivery) => json.get("asset")?.get("data")?.get("classes").is_some(),
            Some(Declares::Class) => true,
            _ => false,
        };
        // The terms were read first, because they include the move.
        if let Some(metadata) = member_mut(&mut json, "metadata") {
            clear_move_terms(metadata);
        }
        // The data of such a declaration is a proof or a list of notices in base64, which nobody searches.
        if AssetKind::of(&terms).is_binary() {
            let asset = member_mut(&mut json, "asset")?;
            *member_mut(asset, "data")? = Value::Null;
        }
        let id = json.get("id")?.as_str()?.parse().ok()?;
        Some(Self { json, terms, id, bytes_with_classes: has_classes.then_some(bytes) })
    }

    pub(super) fn id(&self) -> TransactionId {
        self.id
    }

    /// Whether its data is erased. Of committed transactions, only an erased form has the member `erased`.
    pub(super) fn is_erased(&self) -> bool {
        self.json.get("erased").is_some()
    }

    pub(super) fn terms(&self) -> &Terms {
        &self.terms
    }

    /// The origin of its asset. `earlier` is the origin in the asset's CREATE, if this is a later transaction.
    pub(super) fn origin(&self, earlier: Option<AssetOrigin>) -> AssetOrigin {
        origin_of(&self.json, &self.terms, earlier)
    }

    /// The data of the asset that it creates. An election creates an asset, and so does a CREATE that is no further
    /// issue, arrival or refund.
    pub(super) fn created_data(&self) -> Option<&Value<'a>> {
        // A further issue, an arrival and a refund pay out shares of an asset that another CREATE has created.
        if self.terms.paid_asset().is_some() {
            return None;
        }
        self.json.get("asset")?.get("data")
    }

    pub(super) fn creates_asset(&self) -> bool {
        self.created_data().is_some()
    }

    /// Its number among the revisions of a record, from 1; `None` if it is no revision.
    pub(super) fn revision(&self) -> Option<u32> {
        register_terms_in(self.metadata()).revision_number()
    }

    pub(super) fn is_revision(&self) -> bool {
        self.revision().is_some()
    }

    /// The data that it gives its asset, as a CREATE or a later revision. A deletion gives `null`.
    pub(super) fn own_data(&self) -> Option<&Value<'a>> {
        if let Some(data) = self.created_data() {
            return Some(data);
        }
        if !self.is_revision() {
            return None;
        }
        let data = self.metadata().and_then(|metadata| metadata.get(DOCUMENT));
        Some(data.unwrap_or(&Value::Null))
    }

    /// [`Self::own_data`] as JSON text, for callers that do not keep the transaction.
    pub(super) fn own_data_text(&self) -> Option<Arc<[u8]>> {
        let mut text = Vec::new();
        json::write_canonical(self.own_data()?, &mut text);
        Some(text.into())
    }

    /// The asset that it creates or transfers.
    pub(super) fn asset(&self) -> Option<TransactionId> {
        match self.json.get("asset")?.get("id") {
            Some(id) => id.as_str()?.parse().ok(),
            None => Some(self.terms.paid_asset().unwrap_or(self.id)),
        }
    }

    pub(super) fn metadata(&self) -> Option<&Value<'a>> {
        self.json.get("metadata")
    }

    /// The score for a text search in a collection; `None` if it does not match.
    pub(super) fn score(&self, collection: Collection, query: &TextQuery) -> Option<f64> {
        if collection == Collection::Assets && !self.creates_asset() {
            // A later revision is found by its data, and by the id of its record.
            return query.score(self.own_data()?, &self.asset()?.to_string());
        }
        query.score(self.indexed_text(collection)?, self.json.get("id")?.as_str()?)
    }

    /// The value whose words the index has for a collection. The words of a later revision are in its metadata.
    /// A transaction whose value is `null` has no words, but is still found by its id.
    pub(super) fn indexed_text(&self, collection: Collection) -> Option<&Value<'a>> {
        match collection {
            Collection::Assets => self.created_data(),
            Collection::Metadata => self.metadata(),
        }
    }

    /// The number of classes whose first version it declares or delivers.
    pub(super) fn new_class_count(&self) -> u32 {
        let Some(bytes) = self.bytes_with_classes else { return 0 };
        let Ok(parsed) = parse_stored(bytes.into()) else { return 0 };
        new_classes(&parsed).len() as u32
    }

    pub(super) fn output_count(&self) -> u32 {
        u32::try_from(self.outputs().len()).unwrap_or(u32::MAX)
    }

    /// Whether the key is among the owners of an output.
    pub(super) fn is_owner(&self, output: u32, owner: &PublicKey) -> bool {
        let Some(output) = self.outputs().get(output as usize) else { return false };
        let keys = output.get("public_keys").and_then(Value::as_array).unwrap_or_default();
        keys.iter()
            .filter_map(|key| key.as_str()?.parse::<PublicKey>().ok())
            .any(|key| key == *owner)
    }

    fn outputs(&self) -> &[Value<'a>] {
        self.json.get("outputs").and_then(Value::as_array).unwrap_or_default()
    }
}

fn member_mut<'v, 'a>(value: &'v mut Value<'a>, name: &str) -> Option<&'v mut Value<'a>> {
    let Value::Object(members) = value else { return None };
    members.iter_mut().find(|(key, _)| key == name).map(|(_, member)| member)
}

/// Leaves the metadata as it was before a client added the salt.
fn remove_salt(metadata: &mut Value<'_>) {
    let Some(Value::Object(terms)) = member_mut(metadata, "$cairn") else { return };
    terms.retain(|(name, _)| name != "salt");
    if !terms.is_empty() {
        return;
    }
    let Value::Object(members) = metadata else { return };
    members.retain(|(name, _)| name != "$cairn");
    if members.is_empty() {
        *metadata = Value::Null;
    }
}

/// Replaces the terms of a move by empty objects. The index keeps values for ranges and sorting in a *column* for each
/// frequent path, and has a limited number of columns. The paths of these ids and keys would leave fewer for users.
fn clear_move_terms(metadata: &mut Value<'_>) {
    let Some(Value::Object(terms)) = member_mut(metadata, "$cairn") else { return };
    for (name, term) in terms {
        if matches!(name.as_ref(), "move" | "arrival" | "refund") {
            *term = Value::Object(Vec::new());
        }
    }
}

/// Puts the marker where an erased form has lost its data and metadata.
fn mark_erased(json: &mut Value<'_>, terms: &Terms) {
    let marker = || (ERASED_MARKER.into(), Value::Bool(true));
    if let Some(data) = member_mut(json, "asset").and_then(|asset| member_mut(asset, "data")) {
        *data = Value::Object(vec![marker()]);
    }
    let has_document =
        register_terms_in(json.get("metadata")).revision.is_some() && terms.retire.is_none();
    let Some(metadata) = member_mut(json, "metadata") else { return };
    let mut members = metadata.as_object().unwrap_or_default().to_vec();
    members.push(marker());
    if has_document {
        members.push((DOCUMENT.into(), Value::Object(vec![marker()])));
    }
    *metadata = Value::Object(members);
}

/// Replaces the content of sealed fields by the marker, so that a filter finds only that they exist. Arrays are not entered,
/// because a field inside an array cannot be sealed (`docs/reference/sealing.md`).
fn clear_envelopes(value: &mut Value<'_>) {
    let Value::Object(members) = value else { return };
    for (_, member) in members {
        if member.get("sealed").and_then(Value::as_str) == Some("cairn/1") {
            *member = Value::Object(vec![(SEALED_MARKER.into(), Value::Bool(true))]);
        } else {
            clear_envelopes(member);
        }
    }
}
