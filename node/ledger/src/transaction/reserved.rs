//! `metadata.$cairn`: what a transaction asks of the rules beyond BigchainDB's format. BigchainDB and
//! protocols 1 and 2 refuse the name, so no ledger ignores it.

use super::{OwnedClaim, check_id, free_form, hash_as_written, read, schema};
use crate::{
    idempotency::IdempotencyKey,
    ids::{Hash, PublicKey},
    json::{Strictness, Value, truncated},
    refusal::{Refusal, SchemaFault},
};

/// The reserved name in the metadata.
pub(crate) const RESERVED: &str = "$cairn";

/// The reserved member of a transaction's metadata.
pub(super) fn member<'v, 'a>(transaction: &'v Value<'a>) -> Option<&'v Value<'a>> {
    transaction.get("metadata")?.get(RESERVED)
}

/// Reads the reserved member. `claims` are the signatures of the transaction.
pub(super) fn idempotency_key(
    reserved: &Value<'_>,
    claims: &[OwnedClaim],
) -> Result<IdempotencyKey, Refusal> {
    const PATH: &str = "metadata.$cairn.idempotency";
    let idempotency = members(reserved, "metadata.$cairn", &["idempotency"])?[0];
    let fields = members(idempotency, PATH, &["key", "payer"])?;
    let invalid = |why: &str| fault(SchemaFault::Value, format!("`{PATH}.{why}"));
    let hash = fields[0]
        .as_str()
        .and_then(|text| text.parse::<Hash>().ok().filter(|hash| hash.to_string() == text));
    let hash = hash.ok_or_else(|| invalid("key` must be 64 hexadecimal digits in lower case"))?;
    let payer = fields[1].as_str().and_then(|text| text.parse::<PublicKey>().ok());
    let payer = payer.filter(|payer| claims.iter().any(|claim| claim.key == *payer));
    let payer = payer.ok_or_else(|| invalid("payer` must be a public key that signs an input"))?;
    Ok(IdempotencyKey { payer, hash })
}

/// The refusal that a chain without the reserved name has for these bytes in place of the result of
/// [`super::parse`]. `None` if that result applies.
pub(crate) fn refusal_without_reserved_name(bytes: &[u8]) -> Option<Refusal> {
    let (value, canonical) = read(bytes, Strictness::Strict).ok()?;
    member(&value)?;
    if check_id(&value, canonical.hash().0).is_err() {
        hash_as_written(&value)?;
    }
    schema::check(&value).ok()?;
    free_form::check_names(&value).err()
}

/// The values of an object that has exactly these names.
fn members<'v, 'a>(
    value: &'v Value<'a>,
    path: &str,
    names: &[&str],
) -> Result<Vec<&'v Value<'a>>, Refusal> {
    let Some(object) = value.as_object() else {
        return Err(fault(SchemaFault::Type, format!("`{path}` must be an object")));
    };
    if let Some((name, _)) = object.iter().find(|(name, _)| !names.contains(&&**name)) {
        let name = truncated(name, 100);
        return Err(fault(SchemaFault::Unknown, format!("`{path}` has no member `{name}`")));
    }
    let missing = |name| fault(SchemaFault::Missing, format!("`{path}` lacks `{name}`"));
    names.iter().map(|name| value.get(name).ok_or_else(|| missing(name))).collect()
}

fn fault(fault: SchemaFault, message: String) -> Refusal {
    Refusal::Schema { fault, message }
}
