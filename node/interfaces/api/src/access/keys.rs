//! API keys: a file with the SHA-256 hash, name and rights of each key.
//!
//! Keys are 32 random bytes, so a fast hash protects them as well as a slow one. They are looked up
//! by their hash, so the duration of a lookup reveals nothing about a key.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::ids::base58;
use parking_lot::RwLock;
use serde::Deserialize;
use sha2::{Digest, Sha256};

use super::{
    super::files::{Watcher, set_rejected},
    rates::Rate,
    rights::Rights,
};
use cairn_base::clock;

const LOG_TARGET: &str = "cairn_node::api::access::keys";

/// The prefix of all keys, by which secret scanners recognise them.
const PREFIX: &str = "cairn_";

/// Maximum size of a key file in bytes.
const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Maximum length of a key's name in bytes.
const NAME_BYTES_MAX: usize = 64;

/// Name and rights of a key.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) name: String,
    pub(super) rights: Rights,
    /// The key's own rate limit, instead of the general one.
    pub(super) requests: Option<Rate>,
    pub(super) transactions: Option<Rate>,
}

type Owners = HashMap<[u8; 32], Arc<Owner>>;

/// The valid keys.
pub(super) struct Keys {
    file: PathBuf,
    owners: RwLock<Owners>,
    /// The keys of the last valid file.
    known: RwLock<Owners>,
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys of {}", self.file.display())
    }
}

impl Keys {
    /// Reads the file, and reads it again whenever it changes.
    pub(super) fn open(file: &Path) -> Result<Arc<Self>, String> {
        let watcher = Watcher::of(vec![file.to_owned()]);
        let owners = parse(&read(file)?).map_err(in_file(file))?;
        let known = RwLock::new(owners.clone());
        let owners = RwLock::new(owners);
        let keys = Arc::new(Self { file: file.to_owned(), owners, known });
        watcher.follow(&keys, Self::reload);
        Ok(keys)
    }

    /// Reads the file again. Of an invalid file the valid entries count, so that a mistake neither locks out
    /// all clients nor keeps a revoked key.
    pub(super) fn reload(&self) {
        let parsed = read(&self.file).and_then(|text| parse(&text).map_err(in_file(&self.file)));
        set_rejected(&self.file, parsed.as_ref().err().cloned());
        let why = match parsed {
            Ok(owners) => {
                tracing::info!(
                    target: LOG_TARGET, file = %self.file.display(), keys = owners.len(),
                    "the API keys were replaced"
                );
                self.known.write().clone_from(&owners);
                *self.owners.write() = owners;
                return;
            }
            Err(why) => why,
        };
        let Ok(text) = readable_part(&self.file) else {
            tracing::warn!(target: LOG_TARGET, why, "the API keys stay as they were");
            return;
        };
        let mut owners = valid_entries(&text, &self.known.read());
        // A mistake may separate a key from its `rights` and limits, so a known key gains nothing.
        for (hash, owner) in &mut owners {
            if let Some(known) = self.known.read().get(hash) {
                let Rights { read, write } = known.rights;
                let rights =
                    Rights { read: read && owner.rights.read, write: write && owner.rights.write };
                let requests = known.requests;
                let transactions = known.transactions;
                *owner =
                    Arc::new(Owner { name: owner.name.clone(), rights, requests, transactions });
            }
        }
        tracing::warn!(
            target: LOG_TARGET, why, keys = owners.len(),
            "only the valid API keys of the file count"
        );
        *self.owners.write() = owners;
    }

    pub(super) fn owner(&self, key: &str) -> Option<Arc<Owner>> {
        self.owners.read().get(&hash(key)).cloned()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.owners.read().values().map(|it| it.name.clone()).collect()
    }
}

/// Whether the text has the form of an API key.
pub(super) fn is_key(text: &str) -> bool {
    text.starts_with(PREFIX)
}

/// Generates a key, and its line for the file.
pub fn generate_key(name: &str) -> (String, String) {
    let key = format!("{PREFIX}{}", base58(&clock::random()));
    let line = format!("{name} = {{ sha256 = \"{}\" }}", hex::encode(hash(&key)));
    (key, line)
}

/// Whether this is a valid name for a key: letters, digits, `-` and `_`, so that it needs no quotes
/// in the file or in logs.
pub fn is_key_name(name: &str) -> bool {
    let fine = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(fine)
}

fn hash(key: &str) -> [u8; 32] {
    Sha256::digest(key.as_bytes()).into()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenKey {
    sha256: String,
    rights: Option<Vec<String>>,
    requests_per_s: Option<u32>,
    requests_burst: Option<u32>,
    transactions_per_s: Option<u32>,
    transactions_burst: Option<u32>,
}

fn in_file(file: &Path) -> impl Fn(String) -> String {
    move |why| format!("{}: {why}", file.display())
}

fn read(file: &Path) -> Result<String, String> {
    let fail = in_file(file);
    let size = std::fs::metadata(file).map_err(|error| fail(error.to_string()))?.len();
    if size > FILE_BYTES_MAX {
        return Err(fail(format!("has {size} bytes, at most {FILE_BYTES_MAX} are read")));
    }
    cairn_base::text::read(file).map_err(|error| fail(error.to_string()))
}

/// The text of a file up to the limit of its size. Bytes that are not text are replaced.
fn readable_part(file: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(file)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    let is_cut = bytes.len() as u64 == FILE_BYTES_MAX;
    let lossy = String::from_utf8_lossy(&bytes).into_owned();
    let mut text = cairn_base::text::decode(bytes).unwrap_or(lossy);
    // Makes the last entry invalid, because it may have lost the line with its rights.
    text += if is_cut { "\0" } else { "" };
    Ok(text)
}

/// Parses each entry alone: a table with the lines below it, or all lines that begin with one name.
/// Its lines stay together, because a key without `rights` has all of them. A new key gets all rights
/// only from an inline table, from which no mistake can separate a field.
fn valid_entries(text: &str, known: &Owners) -> Owners {
    let mut entries = BTreeMap::<&str, String>::new();
    let mut table = None;
    for line in text.split_inclusive('\n') {
        let bare = line.trim_start_matches([' ', '\t', '[', '"', '\'']);
        let name = bare.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_').next();
        if line.trim_start().starts_with('[') {
            table = name;
        }
        entries.entry(table.or(name).unwrap_or_default()).or_default().push_str(line);
    }
    let has_stray_rights = entries.contains_key("rights");
    let found = entries.values().flat_map(|entry| {
        let is_inline =
            entry.lines().any(|line| line.split('#').next().is_some_and(|it| it.contains('{')));
        let owners = parse(entry).into_iter().flatten();
        owners.filter(move |(hash, it)| {
            (is_inline && !has_stray_rights) || it.rights != Rights::ALL || known.contains_key(hash)
        })
    });
    // Of a key with two entries it is not known which one is meant.
    let mut owners = HashMap::new();
    for (hash, owner) in found {
        owners.entry(hash).and_modify(|first| *first = None).or_insert(Some(owner));
    }
    owners.into_iter().filter_map(|(hash, owner)| Some((hash, owner?))).collect()
}

fn parse(text: &str) -> Result<Owners, String> {
    let written: BTreeMap<String, WrittenKey> = cairn_base::toml_text::parse_toml(text)?;
    let mut owners = Owners::new();
    for (name, key) in written {
        if !is_key_name(&name) {
            return Err(format!(
                "{name:?} is not a valid name: it must be 1 to 64 of A-Z, a-z, 0-9, - and _"
            ));
        }
        let (hash, owner) = key.checked(name.clone()).map_err(|why| format!("{name}.{why}"))?;
        if let Some(other) = owners.insert(hash, Arc::new(owner)) {
            return Err(format!("{name}.sha256: {} has the same key", other.name));
        }
    }
    Ok(owners)
}

impl WrittenKey {
    fn checked(self, name: String) -> Result<([u8; 32], Owner), String> {
        let mut hash = [0; 32];
        hex::decode_to_slice(&self.sha256, &mut hash)
            .map_err(|_| "sha256: must be 64 hexadecimal digits".to_owned())?;
        let rights = match &self.rights {
            None => Rights::ALL,
            Some(names) => Rights::named(names.iter().map(String::as_str))
                .map_err(|other| format!("rights: {other:?} is unknown: use read or write"))?,
        };
        let requests = Rate::written("requests", self.requests_per_s, self.requests_burst)?;
        let transactions =
            Rate::written("transactions", self.transactions_per_s, self.transactions_burst)?;
        Ok((hash, Owner { name, rights, requests, transactions }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rejected_files;

    #[test]
    fn keys_are_found_by_their_hash() {
        let (alice, line) = generate_key("alice");
        let (bob, bobs) = generate_key("bob");
        let bobs = bobs.replace(" }", ", rights = [\"read\"], requests_per_s = 5 }");
        let file = std::env::temp_dir().join(format!("cairn-api-keys-{}", std::process::id()));
        std::fs::write(&file, format!("# ours\n{line}\n{bobs}\n")).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let _inside = runtime.enter();
        let keys = Keys::open(&file).unwrap();
        let owner = keys.owner(&alice).unwrap();
        assert_eq!(
            (owner.name.as_str(), owner.rights, owner.requests),
            ("alice", Rights::ALL, None)
        );
        let owner = keys.owner(&bob).unwrap();
        assert_eq!(owner.rights, Rights { read: true, write: false });
        assert_eq!(owner.requests, Some(Rate { per_second: 5, burst: 5 }));
        assert_eq!(keys.owner(&alice[..alice.len() - 1]), None);

        let is_rejected = || rejected_files().iter().any(|why| why.contains("cairn-api-keys-"));
        let table = format!("[alice]\nsha256 = '{}'\n", hex::encode(hash(&alice)));
        for text in
            [format!("nonsense\r\n{line}\r\n"), format!("bob = 5\n{table}[carol]\nnonsense")]
        {
            std::fs::write(&file, text).unwrap();
            keys.reload();
            assert!(keys.owner(&alice).is_some(), "a mistake elsewhere locks no one out");
            assert!(keys.owner(&bob).is_none() && is_rejected(), "bob is revoked all the same");
        }
        std::fs::write(&file, [b"# caf\xe9\n", line.as_bytes(), b"\nx = '\xff'"].concat()).unwrap();
        keys.reload();
        assert!(keys.owner(&alice).is_some() && is_rejected(), "bytes that are not text");
        let dotted = format!("bob.sha256 = '{}'\n", hex::encode(hash(&bob)));
        for (rights, expected) in [("['read']", Some(false)), ("['reed']", None)] {
            std::fs::write(&file, format!("{dotted}nonsense\nbob.rights = {rights}\n")).unwrap();
            keys.reload();
            assert_eq!(keys.owner(&bob).map(|it| it.rights.write), expected, "{rights}");
            assert!(keys.owner(&alice).is_none());
        }
        std::fs::write(&file, bobs).unwrap();
        keys.reload();
        assert!(keys.owner(&alice).is_none() && keys.owner(&bob).is_some(), "alice is gone");
        assert!(!is_rejected());
        let split =
            format!("[bob]\nsha256 = '{}'\n[nonsense\nrights = ['read']", hex::encode(hash(&bob)));
        std::fs::write(&file, split).unwrap();
        keys.reload();
        let owner = keys.owner(&bob).unwrap();
        assert!(!owner.rights.write && owner.requests.is_some(), "a mistake adds no rights");
        std::fs::write(&file, format!("{table}[nonsense\nrights = ['read']")).unwrap();
        keys.reload();
        assert!(keys.owner(&alice).is_none(), "nor to a new key");
        for text in [format!("{line}\nrights = ['read']"), format!("{line}\nx{line}")] {
            std::fs::write(&file, &text).unwrap();
            keys.reload();
            assert!(keys.owner(&alice).is_none(), "{text}");
        }
        let again = format!("bob = {{ sha256 = '{}' }}\nnonsense", hex::encode(hash(&bob)));
        std::fs::write(&file, again).unwrap();
        keys.reload();
        assert!(!keys.owner(&bob).unwrap().rights.write, "as in the last valid file");
        std::fs::write(&file, format!("{line}\n[nonsense")).unwrap();
        keys.reload();
        assert!(keys.owner(&alice).is_some(), "its line is complete");
        std::fs::remove_file(&file).unwrap();
    }

    #[test]
    fn errors_in_key_files_have_their_line() {
        let good = generate_key("x").1.replace("x = ", "");
        #[rustfmt::skip]
        let table = [
            ("x = 5".to_owned(),                             "line 1",         "no table"),
            ("x = { sha256 = 'ab' }".to_owned(),             "x.sha256",       "too short"),
            (format!("'a b' = {good}"),                      "a b",            "no name"),
            (format!("x = {good}\ny = {good}"),              "y.sha256",       "one key twice"),
            (good.replace(" }", ", admin = true }").replace("{", "x = {"), "admin", "an unknown field"),
            (good.replace(" }", ", rights = ['admin'] }").replace("{", "x = {"), "x.rights", "an unknown right"),
            (good.replace(" }", ", requests_per_s = 0 }").replace("{", "x = {"), "x.requests_per_s", "never"),
            (good.replace(" }", ", requests_burst = 5 }").replace("{", "x = {"), "x.requests_per_s", "a burst of nothing"),
        ];
        for (text, named, why) in table {
            let error = parse(&text).unwrap_err();
            assert!(error.contains(named), "{why}: {error}");
        }
        assert!(parse("").unwrap().is_empty(), "a file without keys");
    }
}
