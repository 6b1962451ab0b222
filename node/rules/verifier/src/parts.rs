//! From protocol 2 on, a leaf commits to the free-form data of a transaction (`asset.data` and
//! `metadata`) by a hash of its own. So the data can be removed from a receipt, which stays valid.

use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};

use crate::{
    Outcome, VerifyError,
    merkle::{self, length_prefix},
    receipt::Receipt,
};

/// The leaf of the receipt's transaction.
pub(crate) fn leaf(receipt: &Receipt) -> Result<[u8; 32], VerifyError> {
    let Receipt { format, transaction, data_hash, index, outcome, .. } = receipt;
    if *format == 1 {
        return Ok(merkle::leaf(*index, transaction, outcome));
    }
    let Parts { rest, data } = Parts::split(transaction, outcome);
    let hash = match data_hash {
        None => Sha256::digest(data).into(),
        // With `data_hash`, the leaf does not cover data that is left in the transaction. So without this check, a
        // receipt could show data that nobody has signed.
        Some(_) if rest != *transaction => {
            let wanted = "must have null as asset.data and metadata, or be empty if it was refused, because data_hash stands for the data";
            return Err(VerifyError::field("receipt.transaction", wanted));
        }
        Some(hash) => *hash,
    };
    Ok(merkle::leaf_of_parts(*index, &rest, &hash, receipt.kept_hash.as_ref(), outcome))
}

/// Replaces the free-form data in a receipt by its hash. The result proves all that the receipt does, apart from that
/// data. Of a refused transaction nothing is left but the reason.
///
/// Unless the transaction has salt, data that can be guessed, such as a date of birth, can be found by trying.
///
/// # Errors
/// When the receipt cannot be read, or has format 1, which does not allow this.
pub fn without_data(receipt: &[u8]) -> Result<String, VerifyError> {
    let parsed = Receipt::read(receipt)?;
    if parsed.format == 1 {
        let wanted = "is 1, in which a receipt needs the whole transaction: chains of protocol 2 and later allow this";
        return Err(VerifyError::field("receipt.format", wanted));
    }
    // `Receipt::read` has accepted a byte-order mark, which serde_json would not.
    let text = receipt.strip_prefix(b"\xef\xbb\xbf").unwrap_or(receipt);
    let mut file: serde_json::Map<String, serde_json::Value> = serde_json::from_slice(text)
        .map_err(|error| VerifyError::Syntax { file: "receipt", why: error.to_string() })?;
    if parsed.data_hash.is_none() {
        let Parts { rest, data } = Parts::split(&parsed.transaction, &parsed.outcome);
        file.insert("transaction".to_owned(), String::from_utf8_lossy(&rest).into());
        file.insert("encoding".to_owned(), "text".into());
        file.insert("data_hash".to_owned(), hex::encode(Sha256::digest(data)).into());
    }
    Ok(format!("{:#}\n", serde_json::Value::Object(file)))
}

/// A transaction in two parts.
struct Parts {
    /// The transaction with `null` in place of its free-form data. Empty if it was refused.
    rest: Vec<u8>,
    /// `asset.data` and `metadata` as they were written, each after its length. The whole transaction if
    /// it was refused.
    data: Vec<u8>,
}

impl Parts {
    fn split(transaction: &[u8], outcome: &Outcome) -> Self {
        if *outcome != Outcome::Committed {
            return Self { rest: Vec::new(), data: transaction.to_vec() };
        }
        // A forged receipt may have any bytes here. If they do not parse, both values count as missing.
        let FreeForm { asset, metadata } = serde_json::from_slice(transaction).unwrap_or_default();
        let values = [asset.data, metadata].map(|Member(value)| value.unwrap_or_default());
        let data =
            values.map(|value| [&length_prefix(value.as_bytes()), value.as_bytes()].concat());
        // A value that is present is a slice of the transaction, so its address gives its offset.
        let mut in_text_order = values;
        in_text_order.sort_unstable_by_key(|value| value.as_ptr().addr());
        let mut rest = Vec::new();
        let mut from = 0;
        for value in in_text_order.into_iter().filter(|value| !value.is_empty()) {
            let offset = value.as_ptr().addr() - transaction.as_ptr().addr();
            rest.extend_from_slice(&transaction[from..offset]);
            rest.extend_from_slice(b"null");
            from = offset + value.len();
        }
        rest.extend_from_slice(&transaction[from..]);
        Self { rest, data: data.concat() }
    }
}

/// The members of a transaction that have free-form data, as they were written.
#[derive(Default, Deserialize)]
struct FreeForm<'a> {
    #[serde(borrow, default)]
    asset: Asset<'a>,
    #[serde(borrow, default)]
    metadata: Member<'a>,
}

#[derive(Default, Deserialize)]
struct Asset<'a> {
    #[serde(borrow, default)]
    data: Member<'a>,
}

/// A value as it was written; `None` if the member is missing. A plain `Option` would be `None` for `null` too.
#[derive(Default)]
struct Member<'a>(Option<&'a str>);

impl<'de: 'a, 'a> Deserialize<'de> for Member<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&RawValue>::deserialize(deserializer).map(|value| Self(Some(value.get())))
    }
}
