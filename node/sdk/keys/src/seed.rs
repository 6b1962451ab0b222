//! The secret from which a gateway derives its keys.

use cairn_base::clock;
use cairn_ledger::ids::Hash;
use sha2::{Digest, Sha256};

/// 32 secret bytes, written as 64 hexadecimal digits.
#[derive(Clone)]
pub struct Seed(pub Hash);

impl Seed {
    /// Makes a seed from the operating system's random numbers.
    pub fn generate() -> Self {
        Self(Hash(clock::random()))
    }

    /// Reads the digits, with any white space around them.
    pub fn parse(text: &str) -> Option<Self> {
        text.trim().to_ascii_lowercase().parse().ok().map(Self)
    }

    /// The secret itself.
    pub fn bytes(&self) -> &[u8; 32] {
        &self.0.0
    }

    /// The text that [`Self::parse`] reads.
    pub fn private_text(&self) -> String {
        self.0.to_string()
    }

    /// The first 16 hexadecimal digits of the SHA-256 of the text.
    pub fn fingerprint(&self) -> String {
        Hash(Sha256::digest(self.private_text()).into()).to_string()[..16].to_owned()
    }
}
