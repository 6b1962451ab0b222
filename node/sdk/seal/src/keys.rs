//! Reader keys, their file, and HPKE.

use std::{
    fmt,
    fs::{File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use cairn_base::{
    clock,
    exit::{ExitCode, Failure},
    files::{advise, sync_directory_of},
    text,
};
use cairn_ledger::ids::Hash;
use hpke::{
    Deserializable, Kem, OpModeR, OpModeS, Serializable, aead::AesGcm256, kdf::HkdfSha256,
    kem::X25519HkdfSha256 as X25519,
};
use serde::{Deserialize, Serialize};

const HEADING: &str = "# Cairn reader keys (X25519). They open sealed fields, and cannot sign.\n";
const SECRET_PREFIX: &str = "cairn-reader-secret-";
/// Enough for 10,000 keys.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The X25519 public key for which fields are sealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReaderKey(Hash);

/// The secrets of reader keys, oldest first. Its `Debug` shows only the public keys.
#[derive(Clone, Default)]
pub struct ReaderKeys(Vec<(ReaderKey, <X25519 as Kem>::PrivateKey)>);

/// Why a file of reader keys cannot be used. The message never has its content.
#[derive(Debug, thiserror::Error)]
#[error("cannot use the reader keys in {}: {cause}", path.display())]
pub struct ReaderFileError {
    /// The file.
    pub path: PathBuf,
    /// The error of the system, or what is wrong with the content.
    pub cause: io::Error,
}

impl From<ReaderFileError> for Failure {
    fn from(error: ReaderFileError) -> Self {
        Self::new(ExitCode::Key.or_full(&error.cause), error)
    }
}

impl ReaderKey {
    /// Encrypts a field key. `None` if this key has a low order, so that anybody could decrypt it.
    pub(crate) fn wrap(&self, field_key: &[u8; 32], info: &str) -> Option<String> {
        let key = Deserializable::from_bytes(self.0.as_bytes()).ok()?;
        let seal = hpke::single_shot_seal::<AesGcm256, HkdfSha256, X25519>;
        let (enc, ciphertext) = seal(&OpModeS::Base, &key, info.as_bytes(), field_key, &[]).ok()?;
        Some(hex::encode([&enc.to_bytes()[..], &ciphertext].concat()))
    }
}

impl fmt::Display for ReaderKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl ReaderKeys {
    /// Reads a file.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ReaderFileError> {
        let read = || Self::parse(&text::decode(content(&File::open(&path)?)?)?);
        read().map_err(failed(path.as_ref()))
    }

    /// Parses the text of a file.
    pub fn parse(file: &str) -> io::Result<Self> {
        let lines = (1..).zip(file.lines().map(text::bare));
        let read = |(number, line): (usize, &str)| {
            let secret = line.strip_prefix(SECRET_PREFIX).and_then(|it| it.parse().ok());
            secret.map(|Hash(secret)| pair(secret)).ok_or_else(|| {
                io::Error::other(format!(
                    "line {number} is not `{SECRET_PREFIX}` with 64 hexadecimal digits; a signing key opens nothing"
                ))
            })
        };
        let secrets = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        secrets.map(read).collect::<Result<_, _>>().map(Self)
    }

    /// Appends a new key to a file and syncs it. A new file can be read only by its owner.
    pub fn generate_in(path: impl AsRef<Path>) -> Result<ReaderKey, ReaderFileError> {
        let append = |path: &Path| {
            let mut file =
                OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
            file.lock()?;
            let before = String::from_utf8(content(&file)?).map_err(io::Error::other)?;
            Self::parse(before.trim_start_matches('\u{feff}'))?;
            let start = if before.is_empty() { HEADING } else { "\n" };
            let secret = clock::random();
            let line = format!("{start}{SECRET_PREFIX}{}\n", Hash(secret));
            if let Err(error) = file.write_all(line.as_bytes()) {
                // Half a line would make the earlier keys unreadable.
                return file.set_len(before.len() as u64).and(Err(error));
            }
            file.sync_all()?;
            sync_directory_of(path).map(|()| pair(secret).0)
        };
        append(path.as_ref()).map_err(failed(path.as_ref()))
    }

    /// Adds the keys of another file.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// The public keys, oldest first.
    pub fn public(&self) -> Vec<ReaderKey> {
        self.0.iter().map(|(public, _)| *public).collect()
    }

    /// Whether it has the secret of a key.
    pub fn has(&self, key: &ReaderKey) -> bool {
        self.0.iter().any(|(public, _)| public == key)
    }

    /// Decrypts the result of [`ReaderKey::wrap`].
    pub(crate) fn field_key(&self, key: &ReaderKey, wrapped: &str, info: &str) -> Option<[u8; 32]> {
        let (_, secret) = self.0.iter().find(|(public, _)| public == key)?;
        let wrapped = hex::decode(wrapped).ok()?;
        let (enc, ciphertext) = wrapped.split_at_checked(32)?;
        let enc = Deserializable::from_bytes(enc).ok()?;
        let open = hpke::single_shot_open::<AesGcm256, HkdfSha256, X25519>;
        open(&OpModeR::Base, secret, &enc, info.as_bytes(), ciphertext, &[]).ok()?.try_into().ok()
    }
}

impl fmt::Debug for ReaderKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.public()).finish()
    }
}

fn pair(secret: [u8; 32]) -> (ReaderKey, <X25519 as Kem>::PrivateKey) {
    let secret = Deserializable::from_bytes(&secret).expect("any 32 bytes are a secret");
    (ReaderKey(Hash(X25519::sk_to_pk(&secret).to_bytes().into())), secret)
}

fn content(file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 {
        0..=FILE_BYTES_MAX => Ok(bytes),
        _ => Err(io::Error::other("it has more than 1 MiB")),
    }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> ReaderFileError {
    |cause| ReaderFileError { path: path.to_owned(), cause: advise(cause) }
}
