//! The operations of transactions, and the part of the schema that differs between them.
//!
//! The schema files are `transaction_create_…`, `…_transfer_…`, `…_validator_election_…`,
//! `…_chain_migration_election_…` and `…_vote_v2.0.yaml`. The checks are in the order in which
//! BigchainDB reports faults.

use super::schema::{
    CheckResult, array, check_known_fields, check_object, missing_field, no_match, not_of_type,
    python_repr, schema_refusal, string,
};
use crate::{
    json::{Value, is_float},
    refusal::{Refusal, SchemaFault},
};

/// The operation of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Creates an asset.
    Create,
    /// Transfers shares of an asset.
    Transfer,
    /// Proposes the voting power of a new or existing validator. The shares of this asset are the
    /// votes.
    ValidatorElection,
    /// Proposes to end this chain and continue on another. The shares of this asset are the votes.
    ChainMigrationElection,
    /// Transfers votes: to the election's id, which means yes, or to a delegate.
    Vote,
}

impl Operation {
    /// All operations, in the order of BigchainDB's schema.
    pub const ALL: [Self; 5] = [
        Self::Create,
        Self::Transfer,
        Self::ValidatorElection,
        Self::ChainMigrationElection,
        Self::Vote,
    ];

    /// The name of the operation in a transaction.
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "CREATE",
            Self::Transfer => "TRANSFER",
            Self::ValidatorElection => "VALIDATOR_ELECTION",
            Self::ChainMigrationElection => "CHAIN_MIGRATION_ELECTION",
            Self::Vote => "VOTE",
        }
    }

    /// Whether the operation creates an asset, which then has the transaction's id. The others
    /// transfer one.
    pub fn makes_asset(self) -> bool {
        match self {
            Self::Create | Self::ValidatorElection | Self::ChainMigrationElection => true,
            Self::Transfer | Self::Vote => false,
        }
    }
}

/// Checks the part of the schema that is specific to an operation. The common part must have been
/// checked.
pub(super) fn check(operation: Operation, transaction: &Value<'_>) -> CheckResult {
    let field = |name| transaction.get(name).expect("required fields are there by now");
    let asset = field("asset");
    let outputs = field("outputs");
    check_inputs(operation, asset, field("inputs"))?;
    let data = asset.get("data").unwrap_or(&Value::Null);
    match operation {
        Operation::Create | Operation::Transfer => Ok(()),
        Operation::ValidatorElection => {
            check_proposal(data)?;
            check_uris(outputs)?;
            check_proposed_key(data)
        }
        Operation::ChainMigrationElection => {
            check_known_fields(data, &["seed"])?;
            check_optional_string(data, "seed")?;
            check_uris(outputs)
        }
        Operation::Vote => check_uris(outputs),
    }
}

/// Checks asset and inputs. Operations that create an asset have `asset.data` and one input that
/// spends nothing; the others have `asset.id` and spend outputs.
fn check_inputs(operation: Operation, asset: &Value<'_>, inputs: &Value<'_>) -> CheckResult {
    let makes = operation.makes_asset();
    let field = if makes { "data" } else { "id" };
    check_object(asset, &[field], &[field])?;
    let all = array(inputs)?;
    if makes && all.len() > 1 {
        return Err(schema_refusal(
            SchemaFault::Value,
            format!("{} is too long", python_repr(inputs)),
        ));
    }
    if all.is_empty() {
        return Err(schema_refusal(SchemaFault::Value, "[] is too short".to_owned()));
    }
    all.iter().try_for_each(|input| {
        let fulfills = input.get("fulfills").ok_or_else(|| missing_field("fulfills"))?;
        match (makes, fulfills.is_null()) {
            (true, false) => Err(not_of_type(fulfills, "null")),
            (false, true) => Err(not_of_type(fulfills, "object")),
            (true, true) | (false, false) => Ok(()),
        }
    })
}

const ENCODINGS: [&str; 3] = ["ed25519-base16", "ed25519-base32", "ed25519-base64"];

/// Checks the shape of a validator election's proposal: node, public key and power.
fn check_proposal(data: &Value<'_>) -> CheckResult {
    if data.is_null() {
        // BigchainDB's schema accepts null, and its validation then fails with an internal error.
        return Err(not_of_type(data, "object"));
    }
    check_known_fields(data, &["node_id", "seed", "public_key", "power"])?;
    check_optional_string(data, "node_id")?;
    check_optional_string(data, "seed")?;
    data.get("public_key").map_or(Ok(()), check_key_shape)?;
    data.get("power").map_or(Ok(()), check_power)?;
    let absent = |name: &&&str| data.get(name).is_none();
    ["node_id", "public_key", "power"]
        .iter()
        .find(absent)
        .map_or(Ok(()), |name| Err(missing_field(name)))
}

/// Checks that an optional field is a string.
fn check_optional_string(data: &Value<'_>, name: &str) -> CheckResult {
    data.get(name).map_or(Ok(()), |value| string(value).map(|_| ()))
}

fn check_key_shape(key: &Value<'_>) -> CheckResult {
    check_object(key, &["value", "type"], &["value", "type"])?;
    check_optional_string(key, "value")?;
    check_optional_string(key, "type")?;
    let encoding = key.get("type").expect("required fields are there by now");
    if ENCODINGS.iter().any(|known| encoding.as_str() == Some(known)) {
        return Ok(());
    }
    let known = ENCODINGS.map(|known| format!("'{known}'")).join(", ");
    let encoding = python_repr(encoding);
    Err(schema_refusal(SchemaFault::Value, format!("{encoding} is not one of [{known}]")))
}

fn check_power(power: &Value<'_>) -> CheckResult {
    match power {
        Value::Number(digits) if !is_float(digits) => {
            if digits.starts_with('-') && *digits != "-0" {
                let power = python_repr(power);
                let message = format!("{power} is less than the minimum of 0");
                return Err(schema_refusal(SchemaFault::Value, message));
            }
            Ok(())
        }
        Value::Null
        | Value::Bool(_)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_) => Err(not_of_type(power, "integer")),
    }
}

/// The voting power that a validator election proposes, capped at `u64::MAX`, which always exceeds
/// the limit of a third of all power.
pub(super) fn proposed_power(transaction: &Value<'_>) -> Option<u64> {
    let power = transaction.get("asset")?.get("data")?.get("power")?;
    let Value::Number(digits) = power else { return None };
    Some(if *digits == "-0" { 0 } else { digits.parse().unwrap_or(u64::MAX) })
}

const URI_PATTERN: &str = "^ni:///sha-256;([a-zA-Z0-9_-]{0,86})[?](fpt=ed25519-sha-256(&)?|cost=[0-9]+(&)?|subtypes=ed25519-sha-256(&)?){2,3}$";

/// Checks that each vote belongs to one key. The common schema also accepts thresholds here.
fn check_uris(outputs: &Value<'_>) -> CheckResult {
    array(outputs)?.iter().try_for_each(|output| {
        let uri = output.get("condition").and_then(|condition| condition.get("uri"));
        let uri = uri.expect("required fields are there by now");
        if string(uri)?.contains("fpt=threshold-sha-256") {
            return Err(no_match(SchemaFault::Value, uri, URI_PATTERN));
        }
        Ok(())
    })
}

/// Checks that the proposed key is 32 bytes in the encoding that its `type` names.
fn check_proposed_key(data: &Value<'_>) -> CheckResult {
    proposed_key(data).map(|_| ())
}

/// The key that an election proposes. The shape of `data` must have been checked.
pub(super) fn proposed_key(data: &Value<'_>) -> Result<[u8; 32], Refusal> {
    let key = data.get("public_key").expect("required fields are there by now");
    let text = |name| key.get(name).and_then(Value::as_str).expect("the shape was checked before");
    let (alphabet, bits, group): (&[u8], _, _) = match text("type") {
        "ed25519-base16" => (b"0123456789ABCDEF", 4, 2),
        "ed25519-base32" => (b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", 5, 8),
        _ => (b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/", 6, 4),
    };
    let bytes = decode(text("value").as_bytes(), alphabet, bits, group);
    let bytes = bytes.ok_or(Refusal::ProposedKeyEncoding)?;
    bytes.try_into().map_err(|_| Refusal::ProposedKeySize)
}

/// The bytes of an RFC 4648 text. Each digit of the alphabet has `bits` bits, and `=` pads the text
/// to a multiple of `group`. `None` when the text is invalid.
fn decode(text: &[u8], alphabet: &[u8], bits: usize, group: usize) -> Option<Vec<u8>> {
    let value = |digit: &u8| alphabet.iter().position(|known| known == digit);
    let digits: Vec<usize> = text.iter().map_while(value).collect();
    let padding = &text[digits.len()..];
    let is_whole = text.len().is_multiple_of(group) && digits.len() * bits % 8 < bits;
    if !is_whole || padding.len() >= group || padding.iter().any(|byte| *byte != b'=') {
        return None;
    }
    let mut bytes = Vec::with_capacity(digits.len() * bits / 8);
    let mut buffer = 0_usize;
    let mut held = 0;
    for digit in digits {
        buffer = buffer << bits | digit;
        held += bits;
        if held >= 8 {
            held -= 8;
            bytes.push(u8::try_from(buffer >> held).expect("eight bits are left"));
            buffer &= (1 << held) - 1;
        }
    }
    Some(bytes)
}

#[cfg(test)]
pub(super) mod tests;
