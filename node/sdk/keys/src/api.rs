//! API keys. A server's file of keys has only their hashes.

use cairn_base::clock;
use cairn_ledger::ids::{Hash, base58};
use sha2::{Digest, Sha256};

/// The prefix of all keys, by which secret scanners recognise them.
pub const PREFIX: &str = "cairn_";

/// A new API key.
pub struct GeneratedKey {
    /// The secret that the client sends.
    pub key: String,
    /// The line for the key file, which has only the hash of the secret.
    pub line: String,
}

/// Generates a key with all rights.
pub fn generate_key(name: &str) -> GeneratedKey {
    let key = format!("{PREFIX}{}", base58(&clock::random()));
    let line = format!("{name} = {{ sha256 = \"{}\" }}", Hash(hash(&key)));
    GeneratedKey { key, line }
}

/// The hash by which a server looks up a key.
pub fn hash(key: &str) -> [u8; 32] {
    Sha256::digest(key.as_bytes()).into()
}
