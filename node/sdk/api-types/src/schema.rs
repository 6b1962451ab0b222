//! Types that exist only for the OpenAPI document, to describe the format of texts.
#![expect(dead_code, reason = "only its schema is used")]

mod receipt;
mod transaction;

use utoipa::ToSchema;

pub use self::{
    receipt::Receipt,
    transaction::{AllowTerm, Condition, Subject, Transaction},
};

/// The id of a transaction: 64 hexadecimal digits.
#[derive(ToSchema)]
#[schema(
    pattern = "^[0-9a-f]{64}$",
    example = "3b5ddc4a5a3e6bd2b3e3d2d5b5b5d3c1f6a3a7c3cbe8e1c4ad0d4c2f4f6f0a11"
)]
pub struct Id(String);

/// A SHA-256 hash: 64 hexadecimal digits.
#[derive(ToSchema)]
#[schema(pattern = "^[0-9a-f]{64}$")]
pub struct Hash(String);

/// An ed25519 public key: 32 bytes in base58.
#[derive(ToSchema)]
#[schema(
    pattern = "^[1-9A-HJ-NP-Za-km-z]{32,44}$",
    example = "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD"
)]
pub struct PublicKey(String);

/// A public key in base58, or its address, which has a checksum: bech32m with the prefix `cairn`.
#[derive(ToSchema)]
#[schema(
    pattern = "^([1-9A-HJ-NP-Za-km-z]{32,44}|cairn1[02-9ac-hj-np-z]{58}|CAIRN1[02-9AC-HJ-NP-Z]{58})$",
    example = "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD"
)]
pub struct KeyOrAddress(String);

/// A number of shares, as decimal digits in a string, because a double cannot represent large ones
/// exactly.
#[derive(ToSchema)]
#[schema(pattern = "^[1-9][0-9]{0,18}$", example = "1")]
pub struct Amount(String);

/// A sum or a difference of shares, as decimal digits in a string. It can exceed 64 bits.
#[derive(ToSchema)]
#[schema(pattern = "^(0|-?[1-9][0-9]{0,38})$", example = "5000")]
pub struct Total(String);

/// Bytes in hexadecimal.
#[derive(ToSchema)]
#[schema(pattern = "^([0-9a-f]{2})*$")]
pub struct Hex(String);

/// The cursor for the next page. Send it unchanged as `cursor`, with the same query.
#[derive(ToSchema)]
#[schema(pattern = "^[A-Za-z0-9_-]+$")]
pub struct Cursor(String);

/// Any JSON object, or null.
#[derive(ToSchema)]
#[schema(value_type = Option<Object>)]
pub struct FreeForm(serde_json::Value);

/// Why a transaction is no part of the ledger.
#[derive(ToSchema)]
pub(crate) struct Refused {
    /// A stable code, as in `DOUBLE_SPEND`.
    code: String,
    /// The reason, in the same words on every validator.
    message: String,
}
