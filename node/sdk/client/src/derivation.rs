//! Derives a key for each name from one secret, by SLIP-0010 for Ed25519. `docs/reference/gateway.md` has the paths.

use std::fmt;

use cairn_keys::seed::Seed;
use cairn_ledger::ids::Hash;
use ring::hmac;
use sha2::{Digest, Sha256};

use crate::{ReaderKeys, SigningKey};

/// The first index of every path. It keeps these keys apart from those that other programs derive from the same seed.
const PURPOSE: u32 = 9980;

/// The second index.
const SIGNING: u32 = 0;
const READING: u32 = 1;
const DIRECTORY: u32 = 2;

/// SLIP-0010 has only hardened children for Ed25519.
const HARDENED: u32 = 1 << 31;

/// The seed of the keys of any number of names. `Debug` shows only its fingerprint.
#[derive(Clone)]
pub struct MasterSecret {
    seed: Seed,
    /// The beginnings of the paths, which all names share.
    signing: ExtendedKey,
    reading: ExtendedKey,
    directory: ExtendedKey,
}

/// A private key with its chain code.
#[derive(Clone)]
struct ExtendedKey {
    key: [u8; 32],
    chain_code: [u8; 32],
}

impl MasterSecret {
    /// Makes a secret from the operating system's random numbers.
    pub fn generate() -> Self {
        Self::of(Seed::generate())
    }

    /// Reads 64 hexadecimal digits, with any white space around them.
    pub fn parse(text: &str) -> Option<Self> {
        Seed::parse(text).map(Self::of)
    }

    /// The text that [`Self::parse`] reads. Whoever has it can sign for every name.
    pub fn private_text(&self) -> String {
        self.seed.private_text()
    }

    /// Tells secrets apart, and does not reveal them: the first 16 hexadecimal digits of the SHA-256 of the text.
    pub fn fingerprint(&self) -> String {
        self.seed.fingerprint()
    }

    /// The signing key of a name. Names are compared byte by byte.
    pub fn signing_key(&self, name: &str) -> SigningKey {
        self.signing.of_name(name).first_valid_key()
    }

    /// The reader key of a name. Its signing key does not reveal it.
    pub fn reader_keys(&self, name: &str) -> ReaderKeys {
        ReaderKeys::parse(&self.reader_text(name)).expect("the text has the format")
    }

    /// The same as the text of a file of reader keys.
    pub fn reader_text(&self, name: &str) -> String {
        format!("cairn-reader-secret-{}\n", Hash(self.reading.of_name(name).key))
    }

    /// A signing key of the [directory](crate::directory).
    pub(crate) fn directory_key(&self, index: u32) -> SigningKey {
        self.directory.child(index).first_valid_key()
    }

    /// A symmetric key of the directory.
    pub(crate) fn directory_bytes(&self, index: u32) -> [u8; 32] {
        self.directory.child(index).key
    }

    fn of(seed: Seed) -> Self {
        let purpose = ExtendedKey::master(seed.bytes()).child(PURPOSE);
        Self {
            seed,
            signing: purpose.child(SIGNING),
            reading: purpose.child(READING),
            directory: purpose.child(DIRECTORY),
        }
    }
}

impl fmt::Debug for MasterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MasterSecret").field(&self.fingerprint()).finish()
    }
}

impl ExtendedKey {
    fn master(seed: &[u8]) -> Self {
        Self::of(b"ed25519 seed", seed)
    }

    fn child(&self, index: u32) -> Self {
        Self::of(
            &self.chain_code,
            &[&[0][..], &self.key, &(index | HARDENED).to_be_bytes()].concat(),
        )
    }

    fn of_name(&self, name: &str) -> Self {
        let hash: [u8; 32] = Sha256::digest(name).into();
        let indexes = hash.as_chunks::<4>().0.iter().map(|word| u32::from_be_bytes(*word));
        indexes.fold(self.clone(), |parent, index| parent.child(index))
    }

    fn of(key: &[u8], data: &[u8]) -> Self {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, key), data);
        let halves = tag.as_ref().as_chunks::<32>().0;
        Self { key: halves[0], chain_code: halves[1] }
    }

    /// One key in half a million does not fit transactions. Its child 0 takes its place.
    fn first_valid_key(mut self) -> SigningKey {
        loop {
            let key = SigningKey::from_seed(self.key);
            if key.public().fits_transactions() {
                return key;
            }
            self = self.child(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_agree_with_the_first_vector_of_slip_0010() {
        let master = ExtendedKey::master(&Vec::from_iter(0..16));
        assert_eq!(
            Hash(master.key).to_string(),
            "2b4be7f19ee27bbf30c667b642d5f4aa69fd169872f8fc3059c08ebae2eb19e7"
        );
        let last = [0, 1, 2, 2, 1_000_000_000].iter().fold(master, |it, index| it.child(*index));
        assert_eq!(
            Hash(last.key).to_string(),
            "8f94d394a8e8fd6b1bc2f3f49f5c47e385281d5c17e65324b0f62483e37e8793"
        );
    }

    /// Shares would be out of reach if these changed.
    #[test]
    fn names_keep_the_keys_of_the_reference() {
        let secret = MasterSecret::of(Seed(Hash(std::array::from_fn(|at| at as u8))));
        let page = include_str!("../../../../docs/reference/gateway.md");
        assert!(page.contains(&secret.private_text()) && page.contains(&secret.fingerprint()));
        for name in ["treasury", "customers:4711"] {
            let seed = Hash(secret.signing_key(name).seed());
            assert!(page.contains(&format!("| `{name}` | signing | `{seed}` |")), "{seed}");
        }
        let reader = Hash(secret.reading.of_name("treasury").key);
        assert!(page.contains(&format!("| `treasury` | reader | `{reader}` |")), "{reader}");
    }

    #[test]
    fn a_key_that_fits_no_transaction_is_replaced_by_its_child() {
        let mut key = [0; 32];
        key[..4].copy_from_slice(&133_013_u32.to_be_bytes());
        assert!(!SigningKey::from_seed(key).public().fits_transactions());
        let node = ExtendedKey { key, chain_code: [1; 32] };
        let child = node.child(0).key;
        assert_eq!(node.first_valid_key().seed(), child);
    }
}
