//! Addresses: public keys with a checksum, so that a typing error is found before anything is paid.
//!
//! An address is the 32 bytes of a key in bech32m (BIP 350), with the prefix `cairn`. Transactions have bare keys.

use bech32::{Bech32m, Hrp};
use cairn_ledger::ids::PublicKey;
use serde::{Deserialize, Deserializer, de::Error as _};

const PREFIX: Hrp = Hrp::parse_unchecked("cairn");

/// Why a text names no key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AddressError {
    /// It begins like an address, and is none.
    #[error(
        "the address has a typing error, because its checksum does not match: copy all its 64 characters again"
    )]
    Mistyped,
    /// It is neither a key nor an address.
    #[error(
        "not a public key: 32 bytes in base58 (43 or 44 characters) would be fine, or an address (cairn1…)"
    )]
    NoKey,
}

/// The address of a key, in small letters.
pub fn address_of(key: &PublicKey) -> String {
    bech32::encode::<Bech32m>(PREFIX, &key.0).expect("32 bytes are within the limit of bech32m")
}

/// Reads a bare key, or an address in small letters or in capitals.
pub fn parse_key(text: &str) -> Result<PublicKey, AddressError> {
    // An address that was cut can be valid base58, so the prefix decides.
    if !text.get(..6).is_some_and(|start| start.eq_ignore_ascii_case("cairn1")) {
        return text.parse().map_err(|_| AddressError::NoKey);
    }
    let bytes = bech32::decode(text).ok().and_then(|(_, bytes)| <[u8; 32]>::try_from(bytes).ok());
    // The decoder also takes the older checksum, and any padding.
    let key = bytes.map(PublicKey).filter(|key| address_of(key).eq_ignore_ascii_case(text));
    key.ok_or(AddressError::Mistyped)
}

/// Reads a key or an address in the body of a request.
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<PublicKey, D::Error> {
    parse_key(&String::deserialize(from)?).map_err(D::Error::custom)
}

/// The same for a list.
pub(crate) fn deserialize_all<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Vec<PublicKey>, D::Error> {
    Vec::<String>::deserialize(from)?
        .iter()
        .map(|it| parse_key(it).map_err(D::Error::custom))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_agree_with_the_vectors() {
        let vectors: serde_json::Value =
            serde_json::from_str(include_str!("../../../../clients/address-vectors.json")).unwrap();
        for case in vectors["valid"].as_array().unwrap() {
            let [bare, address] = ["key", "address"].map(|name| case[name].as_str().unwrap());
            let key: PublicKey = bare.parse().unwrap();
            assert_eq!(address_of(&key), address);
            for text in [bare, address, &address.to_uppercase()] {
                assert_eq!(parse_key(text), Ok(key), "{text}");
            }
        }
        for case in vectors["invalid"].as_array().unwrap() {
            assert!(parse_key(case["address"].as_str().unwrap()).is_err(), "{case}");
        }
    }

    #[test]
    fn every_mistyped_character_and_every_cut_of_an_address_is_found() {
        let address = address_of(&PublicKey([7; 32]));
        for at in 0..address.len() {
            assert!(parse_key(&address[..at]).is_err(), "cut at {at}");
            for typed in '0'..='z' {
                let text = format!("{}{typed}{}", &address[..at], &address[at + 1..]);
                assert_eq!(parse_key(&text).is_ok(), text == address, "{text}");
            }
        }
    }
}
