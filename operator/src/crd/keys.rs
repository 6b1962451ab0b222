//! Public keys in a spec, which may be written as addresses.

use cairn_api_types::address::parse_key;
use serde::{Deserialize, Deserializer};

/// Reads a key as base58, so that the operator compares one form. An invalid text stays, and the checks report it.
pub(super) fn bare<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let text = String::deserialize(from)?;
    Ok(parse_key(&text).map_or(text, |key| key.to_string()))
}
