//! Opens the sealed fields of a transaction, and passes them on to further readers.

use std::collections::BTreeMap;

use cairn_ledger::{
    ids::{Hash, PublicKey, TransactionId},
    json::Spelling,
    signature::SigningKey,
};
use serde::{Deserialize, Serialize};

use crate::{
    Reader, ReaderKey, ReaderKeys, SealError,
    envelope::{Envelope, Slot, info},
    tree,
};

/// The envelopes of one transaction. Anybody can seal: only its signatures say whose values they are.
#[derive(Clone, Debug)]
pub struct Sealed {
    id: TransactionId,
    pub(crate) context: Hash,
    envelopes: BTreeMap<String, Result<Envelope, OpenError>>,
}

/// A sealed field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Its path, such as `data.price`.
    pub path: String,
    /// The readers that its envelope names.
    pub readers: Vec<PublicKey>,
    /// Its JSON text.
    pub value: Result<String, OpenError>,
}

/// Why a field has no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// Neither a slot nor a valid grant is for one of the keys.
    #[error("it is not sealed for these reader keys")]
    NotAReader,
    /// The envelope, or the value in it, does not have the format.
    #[error("its envelope is malformed")]
    Malformed,
    /// The envelope has another version.
    #[error("its envelope has a version that this program does not know")]
    Version,
    /// The decryption failed.
    #[error("its envelope was changed, or made for another field or transaction")]
    Changed,
}

/// The key of one field, encrypted for a further reader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The transaction with the field.
    pub transaction: TransactionId,
    /// The path of the field.
    pub field: String,
    #[serde(flatten)]
    slot: Slot,
}

impl Grant {
    /// Reads the `asset.data` of a statement. Only [`Sealed::open`] shows whether the grant is valid.
    pub fn read(data: &str) -> Option<Self> {
        Self::deserialize(serde_json::from_str::<serde_json::Value>(data).ok()?.get("grant")?).ok()
    }

    /// The `asset.data` of its statement.
    pub fn to_json(&self) -> String {
        serde_json::json!({ "grant": self }).to_string()
    }

    /// The reader key that it is for.
    pub fn key(&self) -> ReaderKey {
        self.slot.key
    }
}

impl Sealed {
    /// Finds the envelopes in the JSON of a whole transaction, signed or not.
    pub fn read(transaction: &[u8]) -> Self {
        let transaction = tree::parse(transaction);
        let id = transaction.get("id").and_then(|id| id.as_str()?.parse().ok()).unwrap_or_default();
        let (context, found) = tree::context(transaction);
        let envelopes = found.into_iter().map(|(path, it)| (path, Envelope::read(&it))).collect();
        Self { id, context, envelopes }
    }

    /// All sealed fields in the order of their paths, with the values that these keys open.
    pub fn open(&self, keys: &ReaderKeys, grants: &[Grant]) -> Vec<Field> {
        let field = |path: &String| Field {
            path: path.clone(),
            readers: self.readers(path),
            value: self.unlock(path, keys, grants).map(|(_, value)| value),
        };
        self.envelopes.keys().map(field).collect()
    }

    /// The readers that the envelope of a field names; none if there is no envelope.
    pub fn readers(&self, path: &str) -> Vec<PublicKey> {
        let envelope = self.envelopes.get(path).into_iter().flatten();
        envelope.flat_map(|it| &it.readers).map(|slot| slot.reader).collect()
    }

    /// The same for the JSON of one value, if it is a well-formed envelope.
    pub fn readers_in(value: &str) -> Vec<PublicKey> {
        let envelope =
            Envelope::read(&tree::text(&tree::parse(value.as_bytes()), Spelling::Python));
        envelope.iter().flat_map(|it| &it.readers).map(|slot| slot.reader).collect()
    }

    /// Lets a further reader open a field that these keys and grants open.
    pub fn grant(
        &self,
        path: &str,
        (keys, grants): (&ReaderKeys, &[Grant]),
        to: &Reader,
    ) -> Result<Grant, SealError> {
        let closed = |error| SealError::Closed(path.to_owned(), error);
        let (field_key, _) = self.unlock(path, keys, grants).map_err(closed)?;
        let slot = Slot::new(to, &field_key, &info(self.context, path))?;
        Ok(Grant { transaction: self.id, field: path.to_owned(), slot })
    }

    /// The fields that do not differ from a draft in clear, with its values, and whether each of them could be
    /// compared. Only the key that was given to [`crate::protect`] can compare.
    pub fn compare(&self, draft: &[u8], signer: Option<&SigningKey>) -> (Vec<Field>, bool) {
        let draft = self.nested(draft);
        let mut draft = tree::parse(&draft);
        let mut fields = Vec::new();
        let mut is_certain = true;
        for (path, envelope) in &self.envelopes {
            let (Ok(envelope), Some(value)) = (envelope, tree::field(&mut draft, path)) else {
                continue;
            };
            let is_equal = signer.and_then(|signer| envelope.has_value(value, signer));
            is_certain &= is_equal.is_some();
            if is_equal != Some(false) {
                let value = Ok(tree::text(value, Spelling::Written));
                fields.push(Field { path: path.clone(), readers: self.readers(path), value });
            }
        }
        (fields, is_certain)
    }

    /// A draft in clear, with its names with dots nested as they were for these envelopes.
    #[doc(hidden)]
    pub fn nested(&self, draft: &[u8]) -> Vec<u8> {
        crate::nested(draft, self.envelopes.keys())
    }

    /// The key and the value of a field.
    fn unlock(
        &self,
        path: &str,
        keys: &ReaderKeys,
        grants: &[Grant],
    ) -> Result<([u8; 32], String), OpenError> {
        let envelope = self.envelopes.get(path).ok_or(OpenError::NotAReader)?;
        let envelope = envelope.as_ref().map_err(|it| *it)?;
        let info = info(self.context, path);
        let granted = grants.iter().filter(|it| it.transaction == self.id && it.field == path);
        let mut slots = envelope.readers.iter().chain(granted.map(|grant| &grant.slot));
        match slots.find_map(|slot| envelope.field_key(slot, keys, &info)) {
            Some(field_key) => Ok((field_key, envelope.open(&field_key, &info)?)),
            None if envelope.readers.iter().any(|it| keys.has(&it.key)) => Err(OpenError::Changed),
            None => Err(OpenError::NotAReader),
        }
    }
}

/// False only for JSON without an envelope. It does not parse the text.
pub fn may_be_sealed(json: &[u8]) -> bool {
    // Escapes can spell the name.
    str::from_utf8(json).is_ok_and(|it| it.contains("\"sealed\"") || it.contains("\\u00"))
}

/// A transaction with the opened values in place of their envelopes. Its id and signatures do not fit that text.
pub fn in_clear(transaction: &[u8], fields: &[Field]) -> String {
    let mut transaction = tree::parse(transaction);
    for Field { path, value, .. } in fields {
        if let (Some(place), Ok(value)) = (tree::field(&mut transaction, path), value) {
            *place = tree::parse(value.as_bytes());
        }
    }
    tree::text(&transaction, Spelling::Written)
}
