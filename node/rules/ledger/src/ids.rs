//! Identifiers: one type for each, so that they cannot be confused, with their text forms.

use std::{fmt, str::FromStr};

/// Why a text is not an identifier.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The text is not a 32-byte hash in hexadecimal.
    #[error("not a hash: 64 hexadecimal digits would be fine")]
    Hash,
    /// The text is not a 32-byte key in base58.
    #[error("not a public key: 32 bytes in base58 (43 or 44 characters) would be fine")]
    PublicKey,
}

macro_rules! hash_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub [u8; 32]);

        impl $name {
            /// The bytes of the hash.
            pub fn as_bytes(&self) -> &[u8; 32] {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write_hash(&self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({})", stringify!($name), hex::encode(&self.0[..6]))
            }
        }

        impl FromStr for $name {
            type Err = IdError;

            fn from_str(text: &str) -> Result<Self, IdError> {
                read_hash(text).map(Self).ok_or(IdError::Hash)
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}

hash_id!(
    /// The id of a transaction: SHA3-256 of its canonical JSON with `"id": null` (BigchainDB
    /// transaction spec 2.0).
    TransactionId
);
hash_id!(
    /// The id of a block: the SHA-256 of its header.
    BlockId
);
hash_id!(
    /// The id of a chain: the SHA-256 of its genesis record. All signed bytes contain it.
    ChainId
);
hash_id!(
    /// Any other SHA-256 hash, such as a Merkle root or a state root.
    Hash
);

fn write_hash(bytes: &[u8; 32], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut digits = [0; 64];
    hex::encode_to_slice(bytes, &mut digits).expect("32 bytes are 64 digits");
    f.write_str(str::from_utf8(&digits).expect("digits are ASCII"))
}

/// Decodes 64 hexadecimal digits. It does not branch on them, because a processor cannot predict a hash.
fn read_hash(text: &str) -> Option<[u8; 32]> {
    let digits: &[u8; 64] = text.as_bytes().try_into().ok()?;
    // Only a letter has bit 6, and the low four bits of `a` to `f` are 1 to 6.
    let value = |index: usize| (digits[index] & 15) + 9 * (digits[index] >> 6);
    let is_valid = digits.iter().fold(true, |all, digit| all & digit.is_ascii_hexdigit());
    is_valid.then(|| std::array::from_fn(|byte| value(2 * byte) << 4 | value(2 * byte + 1)))
}

/// The base58 form of 32 bytes, as in keys.
#[doc(hidden)]
pub fn base58(bytes: &[u8; 32]) -> String {
    let mut text = [0; 44];
    let length = five8::encode_32(bytes, &mut text);
    text[..usize::from(length)].iter().copied().map(char::from).collect()
}

/// An ed25519 public key. It may be any 32 bytes: `signature::is_sound` checks that they
/// encode a usable point.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey(pub [u8; 32]);

/// Minimum length of a public key in a transaction, in base58 characters (BigchainDB 2.x).
#[doc(hidden)]
pub const KEY_CHARACTERS_MIN: usize = 43;

impl PublicKey {
    /// Whether transactions can contain this key. BigchainDB's schema rejects keys of fewer than 43
    /// characters, which is the case for one key in half a million. Such a key begins with at least
    /// 15 zero bits. Key generators must discard such keys.
    pub fn fits_transactions(&self) -> bool {
        self.to_string().len() >= KEY_CHARACTERS_MIN
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&base58(&self.0))
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicKey({self})")
    }
}

impl FromStr for PublicKey {
    type Err = IdError;

    fn from_str(text: &str) -> Result<Self, IdError> {
        let mut bytes = [0; 32];
        five8::decode_32(text, &mut bytes).map_err(|_| IdError::PublicKey)?;
        Ok(Self(bytes))
    }
}

impl serde::Serialize for PublicKey {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> serde::Deserialize<'de> for PublicKey {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

macro_rules! number_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default,
            serde::Serialize, serde::Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl $name {
            /// The next number.
            ///
            /// # Panics
            /// At `u64::MAX`.
            pub fn next(self) -> Self {
                Self(self.0.checked_add(1).expect("heights and positions stay below 2^64"))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number_id!(
    /// The height of a block. The genesis has height 0, the first block height 1.
    Height
);
number_id!(
    /// The position of an entry in the ordered log. Positions ascend but are not contiguous,
    /// because the log also has entries that are not batches. 0 is before the first entry.
    Position
);

/// A reference to an output of a transaction, which a transfer spends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OutputReference {
    /// The transaction that created the output.
    pub transaction: TransactionId,
    /// The index of the output in the transaction, from 0.
    pub index: u32,
}

/// The index of a validator among those that vote. Guests have greater ones.
#[doc(hidden)]
pub type Peer = u16;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn hashes_parse_as_printed() {
        let id = TransactionId(std::array::from_fn(|i| i as u8));
        let text = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
        assert_eq!(id.to_string(), text);
        assert_eq!(text.parse(), Ok(id));
        assert_eq!(text.to_uppercase().parse(), Ok(id));
        assert_eq!(serde_json::to_string(&id).unwrap(), format!("\"{text}\""));
        assert_eq!(serde_json::from_str::<TransactionId>(&format!("\"{text}\"")).unwrap(), id);
        for text in ["", &text[1..], &text[2..], &format!("{text}00"), &text.replace('0', "g")] {
            assert_eq!(text.parse::<TransactionId>(), Err(IdError::Hash), "{text}");
        }
    }

    #[test]
    fn keys_parse_as_printed() {
        let text = "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD";
        let key: PublicKey = text.parse().unwrap();
        assert_eq!(key.to_string(), text);
        let zeros = PublicKey([0; 32]);
        assert_eq!(zeros.to_string().parse(), Ok(zeros));
        let long = "1".repeat(1_000_000);
        for text in ["", "1", &text[2..], &format!("{text}2"), &text.replace('4', "0"), &long] {
            assert_eq!(text.parse::<PublicKey>(), Err(IdError::PublicKey), "{text:.50}");
        }
    }

    proptest! {
        #[test]
        fn every_key_has_one_spelling(key: [u8; 32], zeros in 0..=32_usize, at in 0..44_usize, other: char) {
            let mut key = PublicKey(key);
            key.0[..zeros].fill(0);
            let text = key.to_string();
            prop_assert_eq!(text.parse(), Ok(key));
            let mut changed: Vec<char> = text.chars().collect();
            changed[at % text.len()] = other;
            let changed: String = changed.into_iter().collect();
            if let Ok(read) = changed.parse::<PublicKey>() {
                prop_assert_eq!(read.to_string(), changed);
            }
        }
    }

    #[test]
    fn next_is_one_more() {
        assert_eq!(Height(1).next(), Height(2));
        assert_eq!(serde_json::to_string(&Position(7)).unwrap(), "7");
    }

    #[test]
    #[should_panic(expected = "heights and positions stay below 2^64")]
    fn the_largest_number_has_no_next() {
        let _ = Height(u64::MAX).next();
    }
}
