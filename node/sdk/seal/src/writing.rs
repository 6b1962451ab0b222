//! Salts a transaction, and seals its fields.

use std::{collections::BTreeMap, mem};

use cairn_ledger::{
    ids::{Hash, PublicKey},
    json::{Spelling, Value},
    limits::READERS_MAX,
    signature::SigningKey,
    transaction::prepared::{Prepared, PreparedError},
};

use crate::{
    OpenError, Reader,
    envelope::{Envelope, info, is_envelope},
    nesting::nest,
    salt::needs_salt,
    tree::{self, RESERVED},
};

/// The paths of fields, each with its readers.
pub type Fields = BTreeMap<String, Vec<Reader>>;

/// Why a field was not sealed, or a grant not made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SealError {
    /// The field would have so many readers.
    #[error("`{0}` would have {1} readers; a field has 1 to {READERS_MAX}, and grants add more")]
    Readers(String, usize),
    /// The second field is a part of the first.
    #[error("`{1}` is a part of `{0}`: seal only one of them")]
    Nested(String, String),
    /// The value of this field is an envelope.
    #[error("`{0}` has an envelope, which opens only in its own transaction: give the value")]
    SealedAlready(String),
    /// The reader key of this signing key has a low order.
    #[error("the reader key of {0} protects nothing: the reader must rotate it")]
    WeakKey(PublicKey),
    /// A grant needs a field that opens.
    #[error("`{0}` does not open: {1}")]
    Closed(String, OpenError),
    /// The result is too large, or nested too deeply.
    #[error("with salt and envelopes, which double the size of a value: {0}")]
    Transaction(#[from] PreparedError),
}

/// Adds the salt to a draft with data, and seals those of the fields that it has. After that only its deadline and
/// its group may change. With `signer`, that key can [compare](crate::Sealed::compare) the values later.
///
/// A name with dots that spells the path of a field is nested. A draft with such fields must name its chain, and a CREATE must have an idempotency key.
pub fn protect(
    draft: &Prepared,
    salt: Hash,
    fields: &Fields,
    signer: Option<&SigningKey>,
) -> Result<Prepared, SealError> {
    check(fields)?;
    let text = draft.to_json();
    let mut values = Vec::new();
    let mut envelopes = Vec::new();
    let mut transaction = tree::parse(&text);
    if needs_salt(&transaction) {
        let salt = Value::String(salt.to_string().into());
        tree::add(&mut transaction, &["metadata", RESERVED, "salt"], salt);
    }
    for path in fields.keys() {
        nest(&mut transaction, path);
    }
    for path in fields.keys() {
        match tree::field(&mut transaction, path) {
            Some(value) if is_envelope(value) => {
                return Err(SealError::SealedAlready(path.clone()));
            }
            Some(value) => values.push((path, mem::replace(value, Value::Null))),
            None => {}
        }
    }
    if !values.is_empty() {
        let (context, _) = tree::context(transaction.clone());
        for (path, value) in values {
            let envelope = Envelope::seal(&value, &info(context, path), &fields[path], signer)?;
            envelopes.push((path, envelope.to_json()));
        }
    }
    for (path, envelope) in &envelopes {
        *tree::field(&mut transaction, path).expect("the value was there") =
            tree::parse(envelope.as_bytes());
    }
    prepared(&transaction)
}

/// Adds the terms of this metadata that a draft lacks.
pub fn with_terms(draft: &Prepared, metadata: &str) -> Result<Prepared, SealError> {
    let text = draft.to_json();
    let mut transaction = tree::parse(&text);
    let metadata = tree::parse(metadata.as_bytes());
    for (name, value) in metadata.get(RESERVED).and_then(Value::as_object).unwrap_or_default() {
        tree::add(&mut transaction, &["metadata", RESERVED, name], value.clone());
    }
    prepared(&transaction)
}

fn prepared(transaction: &Value<'_>) -> Result<Prepared, SealError> {
    Ok(Prepared::read(tree::text(transaction, Spelling::Written).as_bytes())?)
}

fn check(fields: &Fields) -> Result<(), SealError> {
    for (path, readers) in fields {
        if !(1..=READERS_MAX).contains(&readers.len()) {
            return Err(SealError::Readers(path.clone(), readers.len()));
        }
        if let Some(part) = fields.keys().find(|it| it.starts_with(&format!("{path}."))) {
            return Err(SealError::Nested(path.clone(), part.clone()));
        }
    }
    Ok(())
}
