//! The names of accounts, and their keys.

pub(crate) mod cache;
pub(crate) mod later;

use std::{
    collections::BTreeMap,
    fmt, iter,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{
    PublicKey, ReaderKeys, SigningKey,
    keys::{MasterSecret, successor_of},
};
use cairn_keys::member::MemberKey;
use parking_lot::{Mutex, RwLock};
use tokio::task::block_in_place;

use self::{
    cache::Cache,
    later::{LaterKeys, Source},
};

const NAME_BYTES_MAX: usize = 128;

/// The size of each cache of accounts. A derived key takes about 450 bytes, a kept name 130, and a known key 80.
pub(crate) const ACCOUNTS_REMEMBERED: usize = 100_000;

/// So many letters and digits in a row may be a key or an id, also one that was cut or put into lower case.
const KEY_LIKE_FROM: usize = 40;

/// The keys of all names.
pub struct Accounts {
    /// The first secret, from which addresses follow.
    secret: MasterSecret,
    later: RwLock<Arc<LaterKeys>>,
    existing: BTreeMap<String, ExistingKey>,
    readers: BTreeMap<String, ReaderKeys>,
    derived: Cache<String, Arc<SigningKey>>,
}

/// A key file or a signer.
struct ExistingKey {
    file: MemberKey,
    /// A signer is contacted at its first use, so that the other accounts work while it is down.
    opened: Mutex<Option<Arc<SigningKey>>>,
}

/// Why a text is no name of an account. Names have one spelling, so that no two that look alike have different keys.
pub(crate) fn check_name(name: &str) -> Result<(), &'static str> {
    let is_key_like =
        |it: &str| it.len() >= KEY_LIKE_FROM && it.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let is_address = |it: &str| is_key_like(it) && it[..6].eq_ignore_ascii_case("cairn1");
    if is_key_like(name.trim()) || name.starts_with("cairn1") || name.split(':').any(is_address) {
        return Err(
            "looks like a key or an address, and is no name: another party's key goes into a field such as `to_address`",
        );
    }
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit();
    let is_part = |part: &str| {
        !part.is_empty() && part.chars().all(|it| is_plain(it) || "_-.@+".contains(it))
    };
    if name.len() <= NAME_BYTES_MAX && name.starts_with(is_plain) && name.split(':').all(is_part) {
        Ok(())
    } else {
        Err(
            "must be a name such as `customers:4711`: at most 128 of a-z, 0-9 and `_-.@+`, with `:` between its parts, and a letter or digit first",
        )
    }
}

impl Accounts {
    /// Reads the files of the accounts that have existing keys.
    pub(crate) fn open(
        secret: MasterSecret,
        later: LaterKeys,
        key_files: BTreeMap<String, PathBuf>,
        reader_files: BTreeMap<String, PathBuf>,
    ) -> Result<Self, Failure> {
        key_files.keys().chain(reader_files.keys()).try_for_each(|name| checked(name))?;
        let mut accounts = Self {
            secret,
            later: RwLock::new(later.into()),
            existing: BTreeMap::new(),
            readers: BTreeMap::new(),
            derived: Cache::new(ACCOUNTS_REMEMBERED),
        };
        for (name, path) in key_files {
            accounts.existing.insert(name, ExistingKey::read(&path)?);
        }
        for (name, path) in reader_files {
            accounts.readers.insert(name, ReaderKeys::load(path)?);
        }
        accounts.check_successors(&accounts.later())?;
        Ok(accounts)
    }

    /// The fingerprint of the first secret.
    pub fn fingerprint(&self) -> String {
        self.secret.fingerprint()
    }

    /// The signing key of an account by the last secret, and the text of the file with its reader keys.
    ///
    /// # Errors
    /// For an invalid name, or one that has a key file already.
    pub fn export(&self, name: &str) -> Result<(SigningKey, String), Failure> {
        checked(name)?;
        let later = self.later();
        let has_successor = self.sources(&later, name).any(|it| matches!(it, Source::Successor(_)));
        if self.existing.contains_key(name) || self.readers.contains_key(name) || has_successor {
            let why = format!("the configuration names a file for {name}: use that file");
            return Err(Failure::general(why));
        }
        let keys = later.secrets.iter().map(|secret| secret.signing_key(name));
        let key =
            keys.fold(self.secret.signing_key(name), |former, key| successor_of(&former, &key));
        let readers = self.secrets(&later).map(|secret| secret.reader_text(name));
        Ok((key, readers.collect()))
    }

    /// Those of all secrets, the oldest first.
    pub(crate) fn fingerprints(&self) -> Vec<String> {
        self.secrets(&self.later()).map(MasterSecret::fingerprint).collect()
    }

    pub(crate) fn later(&self) -> Arc<LaterKeys> {
        Arc::clone(&self.later.read())
    }

    pub(crate) fn replace_later(&self, later: LaterKeys) -> Result<Arc<LaterKeys>, Failure> {
        self.check_successors(&later)?;
        let later = Arc::new(later);
        *self.later.write() = Arc::clone(&later);
        Ok(later)
    }

    pub(crate) fn secret(&self) -> &MasterSecret {
        &self.secret
    }

    pub(crate) fn public_key(&self, name: &str) -> PublicKey {
        match self.existing.get(name) {
            Some(key) => key.file.public(),
            None => self.derived_key(name).public(),
        }
    }

    /// The accounts that have a key file or a signer.
    pub(crate) fn names_with_files(&self) -> impl Iterator<Item = &str> {
        self.existing.keys().map(String::as_str)
    }

    /// A text that changes with the keys in the files under `accounts` and `reader_keys`.
    pub(crate) fn describe_files(&self) -> String {
        let keys = self.existing.iter().map(|(name, key)| (name, key.file.public()));
        let readers = self.readers.iter().map(|(name, keys)| (name, keys.public()));
        serde_json::json!([Vec::from_iter(keys), Vec::from_iter(readers)]).to_string()
    }

    /// The key of the account's address, which may be replaced. Fails if that is a signer that is down.
    pub(crate) fn first_key(&self, name: &str) -> Result<Arc<SigningKey>, Failure> {
        self.existing.get(name).map_or_else(|| Ok(self.derived_key(name)), ExistingKey::key)
    }

    /// The keys of all secrets, and then those of the account's file.
    pub(crate) fn reader_keys(&self, name: &str) -> ReaderKeys {
        let mut keys = ReaderKeys::default();
        self.secrets(&self.later()).for_each(|secret| keys.extend(secret.reader_keys(name)));
        keys.extend(self.readers.get(name).cloned().unwrap_or_default());
        keys
    }

    /// Those that no secret before this one reveals. The last is the one to publish.
    pub(crate) fn current_reader_keys(&self, name: &str, secret: usize) -> ReaderKeys {
        let later = self.later();
        let mut keys = self.secrets(&later).nth(secret).unwrap_or(&self.secret).reader_keys(name);
        keys.extend(self.readers.get(name).cloned().unwrap_or_default());
        keys
    }

    fn secrets<'a>(&'a self, later: &'a LaterKeys) -> impl Iterator<Item = &'a MasterSecret> {
        iter::once(&self.secret).chain(&later.secrets)
    }

    fn derived_key(&self, name: &str) -> Arc<SigningKey> {
        self.derived.get(name).unwrap_or_else(|| {
            let key = Arc::new(self.secret.signing_key(name));
            self.derived.insert(name.to_owned(), Arc::clone(&key));
            key
        })
    }
}

impl ExistingKey {
    fn read(path: &Path) -> Result<Self, Failure> {
        Ok(Self { file: MemberKey::read(path)?, opened: Mutex::new(None) })
    }

    fn key(&self) -> Result<Arc<SigningKey>, Failure> {
        let opened = self.opened.try_lock().and_then(|opened| (*opened).clone());
        opened.map_or_else(|| block_in_place(|| self.open()), Ok)
    }

    /// The other first requests wait, because a signer can be checked only a few times a minute.
    fn open(&self) -> Result<Arc<SigningKey>, Failure> {
        let mut opened = self.opened.lock();
        if let Some(opened) = &*opened {
            return Ok(Arc::clone(opened));
        }
        Ok(Arc::clone(opened.insert(self.file.clone().for_owner()?.into())))
    }
}

impl fmt::Debug for Accounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Accounts").field("secret", &self.secret).finish_non_exhaustive()
    }
}

fn checked(name: &str) -> Result<(), Failure> {
    check_name(name).map_err(|why| Failure::new(ExitCode::Config, format!("{name:?} {why}")))
}

#[cfg(test)]
mod tests {
    use cairn_client::keys::address_of;

    use super::*;

    #[test]
    fn a_key_is_derived_once() {
        let secret = MasterSecret::generate();
        let later = LaterKeys::open(Vec::new(), BTreeMap::new()).unwrap();
        let accounts =
            Accounts::open(secret.clone(), later, BTreeMap::new(), BTreeMap::new()).unwrap();
        let key = accounts.first_key("treasury").unwrap();
        assert!(Arc::ptr_eq(&key, &accounts.first_key("treasury").unwrap()));
        assert_eq!(accounts.public_key("treasury"), secret.signing_key("treasury").public());
    }

    #[test]
    fn a_name_has_one_spelling_and_is_no_key() {
        let key = SigningKey::from_seed([1; 32]).public();
        let bare = key.to_string();
        let address = address_of(&key);
        let hashed = format!("customers:{}", "ab".repeat(32));
        for name in ["treasury", "customers:4711", "a:b:c", "users:ann+1@shop.example", &hashed] {
            assert_eq!(check_name(name), Ok(()), "{name}");
        }
        let long = "a:".repeat(64) + "a";
        for name in
            ["", "Treasury", "treasury ", "é", "ｔreasury", "a::b", "a:", ":a", "..", "a/b", &long]
        {
            assert!(check_name(name).unwrap_err().starts_with("must be"), "{name}");
        }
        let lower = bare.to_lowercase();
        let within = format!("customers:{address}");
        for name in [bare.as_str(), &lower, &address, &address[..20], &within, &hashed[10..]] {
            assert!(check_name(name).unwrap_err().contains("to_address"), "{name}");
        }
    }
}
