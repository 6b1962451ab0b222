//! Authenticates rows: each ends with a keyed hash over its key and its value, and the secret never
//! leaves the validator's own volume.
//!
//! So an administrator of TiKV can remove rows and restore old ones, and cannot forge, change or
//! move any.

use std::{
    collections::HashMap,
    fs,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::{encoding::DecodeError, ids::ChainId};
use cairn_tikv::Pair;

use super::{
    keyring::Keyring,
    remote::{RemoteKeys, Update, remove_range},
};
use crate::{
    Findings, Problem, StoreError,
    files::{corrupt, io_error, replace_secret},
};

/// The size of the keyed hash (MAC). Guessing one takes 2^128 attempts.
pub(super) const MAC_BYTES: usize = 16;
/// The context for the derivation of the MAC key.
const CONTEXT: &str = "cairn 2026 rows of a store in TiKV";

/// The secret of a validator, from which all keys are derived.
#[derive(Clone)]
pub(super) struct Secret([u8; 32]);

impl Secret {
    /// Reads the secret from a file, which is created the first time.
    pub(super) fn read_or_make(path: &Path) -> Result<Self, StoreError> {
        if path.exists() {
            return Self::read(path);
        }
        let secret: [u8; 32] = cairn_base::clock::random();
        replace_secret(path, &secret)?;
        Ok(Self(secret))
    }

    pub(super) fn read(path: &Path) -> Result<Self, StoreError> {
        let bytes = fs::read(path).map_err(io_error("reading", path))?;
        bytes.try_into().map(Self).map_err(|bytes: Vec<u8>| {
            corrupt(path, 0, format!("has {} bytes, 32 were written", bytes.len()))
        })
    }

    /// The prefix of this volume's keys. It differs from that of an earlier volume of the same
    /// validator.
    pub(super) fn volume(&self) -> String {
        // It is short, because each key begins with it and a validator rarely changes its volume.
        hex::encode(&blake3::derive_key("cairn 2026 name of a volume in TiKV", &self.0)[..4])
    }
}

/// Binds the index to a volume, a chain and a key prefix in TiKV.
pub(super) struct IndexBinding {
    /// The key with which an earlier version has hashed ids in it.
    pub(super) key: [u8; 32],
    /// Identifies the index.
    pub(super) label: [u8; 32],
}

/// The result of a scan that accepts foreign values.
pub(super) struct ScannedKey {
    pub(super) key: Vec<u8>,
    /// The size of its value.
    pub(super) bytes: usize,
    /// Whether the MAC of the value is valid.
    pub(super) is_ours: bool,
}

/// The keys of a validator. Values are authenticated when they are written and verified when they
/// are read.
pub(super) struct AuthenticatedKeys {
    remote: Arc<dyn RemoteKeys>,
    name: String,
    pub(super) keyring: Keyring,
    key: [u8; 32],
    /// A file that exists after damage was found. The scrub then verifies all rows without delay.
    note: PathBuf,
    findings: Findings,
}

impl AuthenticatedKeys {
    pub(super) fn new(
        remote: Arc<dyn RemoteKeys>,
        (secret, keyring): (&Secret, Keyring),
        chain: &ChainId,
        note: PathBuf,
        findings: Findings,
    ) -> Self {
        let name = remote.name();
        let material = [&secret.0[..], &chain.0, name.as_bytes()].concat();
        Self { remote, name, keyring, key: blake3::derive_key(CONTEXT, &material), note, findings }
    }

    /// The binding for the index of these blocks.
    pub(super) fn binding(&self) -> IndexBinding {
        let key = blake3::derive_key("cairn 2026 names of rows in TiKV", &self.key);
        let label = blake3::derive_key("cairn 2026 label of a register of rows", &self.key);
        IndexBinding { key, label }
    }

    /// The values of those keys that exist.
    pub(super) fn get_many(
        &self,
        keys: Vec<Vec<u8>>,
    ) -> Result<HashMap<Vec<u8>, Vec<u8>>, StoreError> {
        let mut found = self.remote.get_many(keys)?;
        for (key, value) in &mut found {
            self.verify(key, value)?;
        }
        Ok(found)
    }

    /// The first or the last pairs of a range.
    pub(super) fn scan(
        &self,
        range: Range<Vec<u8>>,
        most: u32,
        backwards: bool,
    ) -> Result<Vec<Pair>, StoreError> {
        let mut found = self.remote.scan(range, most, backwards)?;
        for (key, value) in &mut found {
            self.verify(key, value)?;
        }
        Ok(found)
    }

    /// The keys of a range, including those with foreign values.
    pub(super) fn scan_all(
        &self,
        range: Range<Vec<u8>>,
        most: u32,
    ) -> Result<Vec<ScannedKey>, StoreError> {
        let found = self.remote.scan(range, most, false)?;
        let scanned = found.into_iter().map(|(key, mut value)| {
            let bytes = value.len();
            let is_ours = self.remove_mac(&key, &mut value);
            ScannedKey { key, bytes, is_ours }
        });
        Ok(scanned.collect())
    }

    /// Like [`AuthenticatedKeys::get_many`], but ignores foreign values.
    pub(super) fn get_authentic(
        &self,
        keys: Vec<Vec<u8>>,
    ) -> Result<HashMap<Vec<u8>, Vec<u8>>, StoreError> {
        let mut found = self.remote.get_many(keys)?;
        found.retain(|key, value| self.remove_mac(key, value));
        Ok(found)
    }

    /// Writes all rows.
    pub(super) fn put_each(&self, rows: Vec<Pair>) -> Result<(), StoreError> {
        self.remote.put_each(self.add_macs(rows))
    }

    fn add_macs(&self, rows: Vec<Pair>) -> Vec<Pair> {
        let add_mac = |(key, value): Pair| {
            let with_mac = self.add_mac(&key, value);
            (key, with_mac)
        };
        rows.into_iter().map(add_mac).collect()
    }

    /// Removes all keys.
    pub(super) fn remove_each(&self, keys: Vec<Vec<u8>>) -> Result<(), StoreError> {
        self.remote.remove_each(keys)
    }

    pub(super) fn remove_range(&self, range: Range<Vec<u8>>) -> Result<(), StoreError> {
        remove_range(&*self.remote, range)
    }

    /// Replaces the value of a key atomically by the result of `decide`. A foreign value counts as
    /// missing.
    pub(super) fn update(
        self: &Arc<Self>,
        key: &'static [u8],
        decide: impl Fn(Option<&[u8]>) -> Result<Option<Vec<u8>>, StoreError> + Send + Sync + 'static,
    ) -> Result<(), StoreError> {
        self.remote.update(key, self.authenticating(key, decide))
    }

    /// Executes [`AuthenticatedKeys::update`] and [`AuthenticatedKeys::put_each`] concurrently. After an error, a part of
    /// both may have been executed.
    pub(super) fn update_and_put(
        self: &Arc<Self>,
        key: &'static [u8],
        decide: impl Fn(Option<&[u8]>) -> Result<Option<Vec<u8>>, StoreError> + Send + Sync + 'static,
        rows: Vec<Pair>,
    ) -> Result<(), StoreError> {
        self.remote.update_and_put(key, self.authenticating(key, decide), self.add_macs(rows))
    }

    fn authenticating(
        self: &Arc<Self>,
        key: &'static [u8],
        decide: impl Fn(Option<&[u8]>) -> Result<Option<Vec<u8>>, StoreError> + Send + Sync + 'static,
    ) -> Update {
        let tikv = Arc::clone(self);
        Arc::new(move |value: Option<&[u8]>| {
            let mut value = value.map(<[u8]>::to_vec);
            value.take_if(|value| !tikv.remove_mac(key, value));
            Ok(decide(value.as_deref())?.map(|value| tikv.add_mac(key, value)))
        })
    }

    /// Why the keys are unreachable, if they are.
    pub(super) fn unavailable_because(&self) -> Option<String> {
        self.remote.unavailable_because()
    }

    /// All calls end soon from now on.
    pub(super) fn close(&self) {
        self.remote.close();
    }

    /// The common prefix of the keys.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// The path of the damage note.
    pub(super) fn note(&self) -> &Path {
        &self.note
    }

    /// Creates the damage note, unless it exists.
    pub(super) fn suspect(&self) {
        if !self.note.exists() {
            self.leave_note(&self.note);
        }
    }

    /// Creates or empties a file.
    pub(super) fn leave_note(&self, note: &Path) {
        if let Err(error) = fs::write(note, b"") {
            tracing::warn!(target: "cairn_node::store::tikv::vault", %error, "a note of a damaged row could not be left");
            self.findings.add(Problem::NoteNotWritten, note, error);
        }
    }

    /// The error for a key with an unexpected value. Creates the damage note.
    pub(super) fn damaged(&self, key: &[u8], what: impl Into<String>) -> StoreError {
        self.suspect();
        StoreError::Corrupt { path: self.readable(key), at: 0, what: what.into() }
    }

    /// The error for a value that cannot be decoded. Creates the damage note.
    pub(super) fn malformed(&self, key: &[u8]) -> impl Fn(DecodeError) -> StoreError {
        move |error| self.damaged(key, error.to_string())
    }

    /// A readable form of a key: the letter of the family, and the rest in hexadecimal.
    pub(super) fn readable(&self, key: &[u8]) -> String {
        let (family, rest) = key.split_at(key.len().min(1));
        if key.is_ascii() && key.starts_with(b"0") {
            return format!("TiKV key {}{}", self.name, String::from_utf8_lossy(key));
        }
        let family = String::from_utf8_lossy(family);
        format!("TiKV key {}{family}:{}", self.name, hex::encode(rest))
    }

    fn verify(&self, key: &[u8], value: &mut Vec<u8>) -> Result<(), StoreError> {
        if self.remove_mac(key, value) {
            return Ok(());
        }
        Err(self.damaged(key, "it holds what this validator did not write"))
    }

    fn add_mac(&self, key: &[u8], mut value: Vec<u8>) -> Vec<u8> {
        let mac = self.mac(key, &value);
        value.extend(mac);
        value
    }

    /// Verifies and removes the MAC.
    fn remove_mac(&self, key: &[u8], value: &mut Vec<u8>) -> bool {
        let Some((rest, mac)) = value.split_last_chunk::<MAC_BYTES>() else { return false };
        if self.mac(key, rest) != *mac {
            return false;
        }
        value.truncate(value.len() - MAC_BYTES);
        true
    }

    fn mac(&self, key: &[u8], value: &[u8]) -> [u8; MAC_BYTES] {
        let mut hasher = blake3::Hasher::new_keyed(&self.key);
        hasher.update(&(key.len() as u64).to_be_bytes()).update(key).update(value);
        let mut mac = [0; MAC_BYTES];
        hasher.finalize_xof().fill(&mut mac);
        mac
    }
}
