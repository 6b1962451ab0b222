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
    let idempotency = members(reserved, "metadata.$cairn", &["idempotency"], &[])?[0];
    let fields = members(idempotency, PATH, &["key", "payer"], &["request"])?;
    let invalid = |name, why| fault(SchemaFault::Value, format!("`{PATH}.{name}` must be {why}"));
    let hash = |name, value: &Value<'_>| {
        let hash = value.as_str().and_then(|text| text.parse::<Hash>().ok());
        let hash = hash.filter(|hash| value.as_str() == Some(&hash.to_string()));
        hash.ok_or_else(|| invalid(name, "64 hexadecimal digits in lower case"))
    };
    idempotency.get("request").map(|request| hash("request", request)).transpose()?;
    let hash = hash("key", fields[0])?;
    let payer = fields[1].as_str().and_then(|text| text.parse::<PublicKey>().ok());
    let payer = payer.filter(|payer| claims.iter().any(|claim| claim.key == *payer));
    let payer = payer.ok_or_else(|| invalid("payer", "a public key that signs an input"))?;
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

/// The values of an object that has these names, and no others but the optional ones.
fn members<'v, 'a>(
    value: &'v Value<'a>,
    path: &str,
    names: &[&str],
    optional: &[&str],
) -> Result<Vec<&'v Value<'a>>, Refusal> {
    let Some(object) = value.as_object() else {
        return Err(fault(SchemaFault::Type, format!("`{path}` must be an object")));
    };
    let is_known = |name: &str| names.contains(&name) || optional.contains(&name);
    if let Some((name, _)) = object.iter().find(|(name, _)| !is_known(name)) {
        let name = truncated(name, 100);
        return Err(fault(SchemaFault::Unknown, format!("`{path}` has no member `{name}`")));
    }
    let missing = |name| fault(SchemaFault::Missing, format!("`{path}` lacks `{name}`"));
    names.iter().map(|name| value.get(name).ok_or_else(|| missing(name))).collect()
}

fn fault(fault: SchemaFault, message: String) -> Refusal {
    Refusal::Schema { fault, message }
}
