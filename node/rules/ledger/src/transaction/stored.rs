//! Reads committed transactions, whose data may be erased.
//!
//! An erasure replaces the free-form data of a transaction in the store by hashes. The id is not the hash of this
//! [`ErasedForm`], so the usual parser refuses it, and `parse_erased` reads it.
//!
//! The lenient rules apply, because a store may have transactions that were imported from BigchainDB. Only the replay
//! of a block reads an erased form by the strict rules, as it reads all other transactions of that block.

use std::sync::Arc;

use super::{Admitted, Operation, Parsed, Reserved, body, parse_all, reserved, schema};
use crate::{
    block::PartHashes,
    erasure::form::ErasedForm,
    execution::Outcome,
    field::Field,
    json::{self, Strictness},
    protocol::Protocol,
    refusal::Refusal,
};

/// Parses a transaction that a block has committed. An erased transaction has the same result as before, except for its
/// data, salt and files. Its id cannot be checked: only its block proves it.
pub fn parse_stored(bytes: Arc<[u8]>) -> Result<Parsed, Refusal> {
    parse_all_stored(&[bytes]).pop().expect("there is one result per transaction")
}

/// Like [`parse_stored`] for many transactions. The results are in the order of `texts`.
pub fn parse_all_stored(texts: &[Arc<[u8]>]) -> Vec<Result<Parsed, Refusal>> {
    let mut results = parse_all(texts, Strictness::Lenient);
    for (result, bytes) in results.iter_mut().zip(texts) {
        if result.is_err()
            && let Some(erased) = parse_erased(bytes, Strictness::Lenient)
        {
            *result = Ok(erased);
        }
    }
    results
}

impl Admitted {
    /// An erased transaction of a certified block, whose voters have verified its signatures.
    pub(crate) fn from_erased(bytes: &Arc<[u8]>) -> Option<Self> {
        let parsed = parse_erased(bytes, Strictness::Strict)?;
        Some(Self::new(parsed, PartHashes::of(bytes, &Outcome::Committed)))
    }
}

/// `None` unless `bytes` are the erased form of a committed transaction, with no free-form data left in it.
fn parse_erased(bytes: &Arc<[u8]>, strictness: Strictness) -> Option<Parsed> {
    let ErasedForm { text, erased } = ErasedForm::read(bytes, &Outcome::Committed)?;
    let value = json::parse(&text, strictness).ok()?;
    let operation = schema::check(&value).ok()?;
    let has_data = value.get("asset")?.get("data").is_some_and(|data| !data.is_null());
    let members = value.get("metadata")?.as_object().unwrap_or_default();
    let has_metadata = members.iter().any(|(name, _)| name != reserved::RESERVED);
    // No erasure covers an election, so bytes that claim to be an erased one are not accepted.
    let is_erasable =
        matches!(operation, Operation::Create | Operation::Transfer | Operation::Vote);
    if has_data || has_metadata || !is_erasable {
        return None;
    }
    let id = Field::root(value.get("id")?, "id").hash().ok()?;
    let body = body::read(&value, operation, strictness, Protocol::NEWEST).ok()?;
    let mut parsed = Parsed::new(bytes, id, operation, body, strictness);
    parsed.is_erased = true;
    // The signed messages cannot be computed without the data. `admit` needs one for each input, so zeros take their
    // place; it never admits an erased transaction.
    parsed.messages = vec![[0; 32]; parsed.inputs.len()];
    let member = reserved::member(&value);
    // A CREATE whose only terms were erased, such as `files`, still has the entry of its body hash.
    if member.is_some() || erased.kept.body_hash.is_some() {
        parsed.set_reserved(Reserved::restore(member, &parsed, erased.kept)?);
    }
    Some(parsed)
}
