//! The operations of transactions, and the part of the schema that differs between them.
//!
//! BigchainDB's schema files are `transaction_create_…`, `…_transfer_…`, `…_validator_election_…`,
//! `…_chain_migration_election_…` and `…_vote_v2.0.yaml`. The checks are in the order in which
//! BigchainDB reports faults.

use super::{
    free_form::asset_data,
    python::python_repr,
    schema::{
        CheckResult, as_array, as_string, check_known_fields, check_object, missing_field,
        no_match, not_of_type, required_field, schema_refusal,
    },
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

    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|operation| operation.name() == name)
    }

    /// Whether the operation creates an asset, which then has the transaction's id. The others
    /// transfer one. The terms of a CREATE can make an exception: see [`super::Parsed::asset`].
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
    let asset = required_field(transaction, "asset");
    let outputs = required_field(transaction, "outputs");
    check_inputs(operation, asset, required_field(transaction, "inputs"))?;
    // Only the elections read `data`, and `check_inputs` has found it in them.
    let data = asset.get("data").unwrap_or(&Value::Null);
    match operation {
        Operation::Create | Operation::Transfer => Ok(()),
        Operation::ValidatorElection => {
            check_proposal(data)?;
            check_uris(outputs)?;
            // Only the refusal of a key that does not decode matters here.
            proposed_key(data)?;
            Ok(())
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
    let makes_asset = operation.makes_asset();
    let field = if makes_asset { "data" } else { "id" };
    check_object(asset, &[field], &[field])?;
    let elements = as_array(inputs)?;
    if makes_asset && elements.len() > 1 {
        let message = format!("{} is too long", python_repr(inputs));
        return Err(schema_refusal(SchemaFault::Value, message));
    }
    if elements.is_empty() {
        return Err(schema_refusal(SchemaFault::Value, "[] is too short".to_owned()));
    }
    for input in elements {
        let fulfills = input.get("fulfills").ok_or_else(|| missing_field("fulfills"))?;
        if makes_asset && !fulfills.is_null() {
            return Err(not_of_type(fulfills, "null"));
        }
        if !makes_asset && fulfills.is_null() {
            return Err(not_of_type(fulfills, "object"));
        }
    }
    Ok(())
}

/// Checks the shape of a validator election's proposal: node, public key and power.
fn check_proposal(data: &Value<'_>) -> CheckResult {
    if data.is_null() {
        // BigchainDB's schema accepts null, and its validation then fails with an internal error.
        return Err(not_of_type(data, "object"));
    }
    check_known_fields(data, &["node_id", "seed", "public_key", "power"])?;
    check_optional_string(data, "node_id")?;
    check_optional_string(data, "seed")?;
    if let Some(key) = data.get("public_key") {
        check_key_shape(key)?;
    }
    if let Some(power) = data.get("power") {
        check_power(power)?;
    }
    for name in ["node_id", "public_key", "power"] {
        if data.get(name).is_none() {
            return Err(missing_field(name));
        }
    }
    Ok(())
}

fn check_optional_string(data: &Value<'_>, name: &str) -> CheckResult {
    if let Some(value) = data.get(name) {
        as_string(value)?;
    }
    Ok(())
}

fn check_key_shape(key: &Value<'_>) -> CheckResult {
    check_object(key, &["value", "type"], &["value", "type"])?;
    check_optional_string(key, "value")?;
    let encoding = required_field(key, "type");
    if KeyEncoding::from_name(as_string(encoding)?).is_some() {
        return Ok(());
    }
    let names = KEY_ENCODINGS.map(|encoding| format!("'{}'", encoding.name)).join(", ");
    let encoding = python_repr(encoding);
    Err(schema_refusal(SchemaFault::Value, format!("{encoding} is not one of [{names}]")))
}

fn check_power(power: &Value<'_>) -> CheckResult {
    let Value::Number(digits) = power else { return Err(not_of_type(power, "integer")) };
    if is_float(digits) {
        return Err(not_of_type(power, "integer"));
    }
    // Python reads `-0` as 0, so it is not negative.
    if digits.starts_with('-') && *digits != "-0" {
        let message = format!("{} is less than the minimum of 0", python_repr(power));
        return Err(schema_refusal(SchemaFault::Value, message));
    }
    Ok(())
}

/// The voting power that a validator election proposes. A number beyond 64 bits becomes `u64::MAX`. That changes no
/// outcome: the rules refuse either number as too large a change of the voting power.
pub(super) fn proposed_power(transaction: &Value<'_>) -> Option<u64> {
    let Value::Number(digits) = asset_data(transaction)?.get("power")? else { return None };
    Some(if *digits == "-0" { 0 } else { digits.parse().unwrap_or(u64::MAX) })
}

/// The pattern of a condition's URI in the schemas of elections and votes. Only the message of a refusal uses it.
const URI_PATTERN: &str = "^ni:///sha-256;([a-zA-Z0-9_-]{0,86})[?](fpt=ed25519-sha-256(&)?|cost=[0-9]+(&)?|subtypes=ed25519-sha-256(&)?){2,3}$";

/// Checks that no output of an election or a VOTE has a threshold, because votes belong to single keys. The common
/// schema has checked the rest of each URI.
fn check_uris(outputs: &Value<'_>) -> CheckResult {
    for output in as_array(outputs)? {
        let uri = required_field(required_field(output, "condition"), "uri");
        if as_string(uri)?.contains("fpt=threshold-sha-256") {
            return Err(no_match(SchemaFault::Value, uri, URI_PATTERN));
        }
    }
    Ok(())
}

/// The key that an election proposes, which must be 32 bytes in the encoding that its `type` names. The shape of `data`
/// must have been checked.
pub(super) fn proposed_key(data: &Value<'_>) -> Result<[u8; 32], Refusal> {
    let key = required_field(data, "public_key");
    let text = |name| key.get(name).and_then(Value::as_str).expect("the shape was checked before");
    // `check_key_shape` has refused every other `type`, so the default never applies.
    let encoding = KeyEncoding::from_name(text("type")).unwrap_or(BASE64);
    let bytes = encoding.decode(text("value").as_bytes()).ok_or(Refusal::ProposedKeyEncoding)?;
    bytes.try_into().map_err(|_| Refusal::ProposedKeySize)
}

/// An encoding of RFC 4648.
struct KeyEncoding {
    /// The `type` of a proposed key in this encoding.
    name: &'static str,
    alphabet: &'static [u8],
    bits_per_digit: usize,
    /// `=` pads a text to a multiple of this length.
    group_length: usize,
}

const BASE16: KeyEncoding = KeyEncoding {
    name: "ed25519-base16",
    alphabet: b"0123456789ABCDEF",
    bits_per_digit: 4,
    group_length: 2,
};

const BASE32: KeyEncoding = KeyEncoding {
    name: "ed25519-base32",
    alphabet: b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567",
    bits_per_digit: 5,
    group_length: 8,
};

const BASE64: KeyEncoding = KeyEncoding {
    name: "ed25519-base64",
    alphabet: b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/",
    bits_per_digit: 6,
    group_length: 4,
};

const KEY_ENCODINGS: [KeyEncoding; 3] = [BASE16, BASE32, BASE64];

impl KeyEncoding {
    fn from_name(name: &str) -> Option<Self> {
        KEY_ENCODINGS.into_iter().find(|encoding| encoding.name == name)
    }

    /// `None` when the text is invalid.
    fn decode(&self, text: &[u8]) -> Option<Vec<u8>> {
        let Self { alphabet, bits_per_digit, group_length, .. } = *self;
        let digit_value = |character: &u8| alphabet.iter().position(|digit| digit == character);
        let digits: Vec<usize> = text.iter().map_while(digit_value).collect();
        let bits = digits.len() * bits_per_digit;
        // The last digit must add bits to a whole byte. Otherwise no bytes have this text as their encoding.
        let has_unused_digit = bits % 8 >= bits_per_digit;
        let padding = &text[digits.len()..];
        let is_padded = text.len().is_multiple_of(group_length)
            && padding.len() < group_length
            && padding.iter().all(|byte| *byte == b'=');
        if has_unused_digit || !is_padded {
            return None;
        }
        let mut bytes = Vec::with_capacity(bits / 8);
        let mut buffer = 0_usize;
        let mut buffered_bits = 0;
        for digit in digits {
            buffer = buffer << bits_per_digit | digit;
            buffered_bits += bits_per_digit;
            if buffered_bits >= 8 {
                buffered_bits -= 8;
                bytes.push(u8::try_from(buffer >> buffered_bits).expect("eight bits are left"));
                buffer &= (1 << buffered_bits) - 1;
            }
        }
        Some(bytes)
    }
}

#[cfg(test)]
pub(super) mod tests;
