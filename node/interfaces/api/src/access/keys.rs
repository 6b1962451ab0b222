//! API keys: a file with the SHA-256 hash, name and rights of each key.
//!
//! Keys are 32 random bytes, so a fast hash protects them as well as a slow one. They are looked up
//! by their hash, so the duration of a lookup reveals nothing about a key.
//!
//! `file` parses the file. `salvage` finds the entries that still count when a running node reads an invalid file.

use std::{
    collections::HashMap,
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_keys::api::{PREFIX, hash};
use parking_lot::RwLock;

use super::{ClassIds, Rates, rights::Rights};
use crate::files::{FileWatcher, set_rejected};

mod file;
mod salvage;

const LOG_TARGET: &str = "cairn_node::api::access::keys";

/// Maximum length of a key's name in bytes.
const NAME_BYTES_MAX: usize = 64;

/// What the file says about one key.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct KeyEntry {
    pub(super) name: String,
    pub(super) rights: Rights,
    /// The classes that it may read, if it lacks the right to read everything.
    pub(super) classes: ClassIds,
    /// The key's own rate limits, which replace the general ones.
    pub(super) rates: Rates,
}

/// Entries by the SHA-256 of their key.
type KeyEntries = HashMap<[u8; 32], Arc<KeyEntry>>;

/// The keys that are valid now.
pub(super) struct Keys {
    path: PathBuf,
    entries: RwLock<KeyEntries>,
    /// The entries of the last file that was valid as a whole. An invalid file cannot give these keys more rights.
    last_valid_entries: RwLock<KeyEntries>,
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys of {}", self.path.display())
    }
}

impl Keys {
    /// Reads the file, and reads it again whenever it changes.
    pub(super) fn open(path: &Path) -> Result<Arc<Self>, String> {
        let watcher = FileWatcher::new(vec![path.to_owned()]);
        let entries = file::read(path)?;
        let keys = Arc::new(Self {
            path: path.to_owned(),
            entries: RwLock::new(entries.clone()),
            last_valid_entries: RwLock::new(entries),
        });
        watcher.spawn(&keys, Self::reload);
        Ok(keys)
    }

    /// Reads the file again. The valid entries of an invalid file count, so that a mistake neither locks out
    /// all clients nor keeps a revoked key.
    pub(super) fn reload(&self) {
        let parsed = file::read(&self.path);
        set_rejected(&self.path, parsed.as_ref().err().cloned());
        match parsed {
            Ok(entries) => {
                tracing::info!(
                    target: LOG_TARGET, file = %self.path.display(), keys = entries.len(),
                    "the API keys were replaced"
                );
                self.last_valid_entries.write().clone_from(&entries);
                *self.entries.write() = entries;
            }
            Err(why) => self.keep_valid_entries(&why),
        }
    }

    /// Replaces the keys with the valid entries of the file, which is invalid for the reason `why`. A file that cannot
    /// be read, such as a deleted one, leaves the keys as they were.
    fn keep_valid_entries(&self, why: &str) {
        let Ok(text) = salvage::read_lossy(&self.path) else {
            tracing::warn!(target: LOG_TARGET, why, "the API keys stay as they were");
            return;
        };
        let entries = salvage::valid_entries(&text, &self.last_valid_entries.read());
        tracing::warn!(
            target: LOG_TARGET, why, keys = entries.len(),
            "only the valid API keys of the file count"
        );
        *self.entries.write() = entries;
    }

    pub(super) fn find(&self, key: &str) -> Option<Arc<KeyEntry>> {
        self.entries.read().get(&hash(key)).cloned()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.entries.read().values().map(|entry| entry.name.clone()).collect()
    }
}

/// Whether the text has the form of an API key.
pub(super) fn is_key(text: &str) -> bool {
    text.starts_with(PREFIX)
}

/// Whether this is a valid name for a key: letters, digits, `-` and `_`, so that it needs no quotes
/// in the file or in logs.
pub fn is_key_name(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_name_character)
}

fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '-' || character == '_'
}

#[cfg(test)]
mod tests {
    use super::{file::parse, *};
    use crate::{
        access::{GeneratedKey, Rate, generate_key},
        rejected_files,
    };

    #[test]
    fn keys_are_found_by_their_hash() {
        let GeneratedKey { key: alice, line } = generate_key("alice");
        let GeneratedKey { key: bob, line: bobs } = generate_key("bob");
        let bobs = bobs.replace(" }", ", rights = [\"read\"], requests_per_s = 5 }");
        let file = std::env::temp_dir().join(format!("cairn-api-keys-{}", std::process::id()));
        std::fs::write(&file, format!("# ours\n{line}\n{bobs}\n")).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let _inside = runtime.enter();
        let keys = Keys::open(&file).unwrap();
        let entry = keys.find(&alice).unwrap();
        assert_eq!(
            (entry.name.as_str(), entry.rights, entry.rates.requests),
            ("alice", Rights::ALL, None)
        );
        let entry = keys.find(&bob).unwrap();
        assert_eq!(entry.rights, Rights { read: true, write: false });
        assert_eq!(entry.rates.requests, Some(Rate { per_second: 5, burst: 5 }));
        assert_eq!(keys.find(&alice[..alice.len() - 1]), None);

        let is_rejected = || rejected_files().iter().any(|why| why.contains("cairn-api-keys-"));
        let table = format!("[alice]\nsha256 = '{}'\n", hex::encode(hash(&alice)));
        for text in
            [format!("nonsense\r\n{line}\r\n"), format!("bob = 5\n{table}[carol]\nnonsense")]
        {
            std::fs::write(&file, text).unwrap();
            keys.reload();
            assert!(keys.find(&alice).is_some(), "a mistake elsewhere locks no one out");
            assert!(keys.find(&bob).is_none() && is_rejected(), "bob is revoked all the same");
        }
        std::fs::write(&file, [b"# caf\xe9\n", line.as_bytes(), b"\nx = '\xff'"].concat()).unwrap();
        keys.reload();
        assert!(keys.find(&alice).is_some() && is_rejected(), "bytes that are not text");
        let dotted = format!("bob.sha256 = '{}'\n", hex::encode(hash(&bob)));
        for (rights, expected) in [("['read']", Some(false)), ("['reed']", None)] {
            std::fs::write(&file, format!("{dotted}nonsense\nbob.rights = {rights}\n")).unwrap();
            keys.reload();
            assert_eq!(keys.find(&bob).map(|it| it.rights.write), expected, "{rights}");
            assert!(keys.find(&alice).is_none());
        }
        std::fs::write(&file, bobs).unwrap();
        keys.reload();
        assert!(keys.find(&alice).is_none() && keys.find(&bob).is_some(), "alice is gone");
        assert!(!is_rejected());
        let split =
            format!("[bob]\nsha256 = '{}'\n[nonsense\nrights = ['read']", hex::encode(hash(&bob)));
        std::fs::write(&file, split).unwrap();
        keys.reload();
        let entry = keys.find(&bob).unwrap();
        assert!(!entry.rights.write && entry.rates.requests.is_some(), "a mistake adds no rights");
        std::fs::write(&file, format!("{table}[nonsense\nrights = ['read']")).unwrap();
        keys.reload();
        assert!(keys.find(&alice).is_none(), "nor to a new key");
        for text in [format!("{line}\nrights = ['read']"), format!("{line}\nx{line}")] {
            std::fs::write(&file, &text).unwrap();
            keys.reload();
            assert!(keys.find(&alice).is_none(), "{text}");
        }
        let again = format!("bob = {{ sha256 = '{}' }}\nnonsense", hex::encode(hash(&bob)));
        std::fs::write(&file, again).unwrap();
        keys.reload();
        assert!(!keys.find(&bob).unwrap().rights.write, "as in the last valid file");
        std::fs::write(&file, format!("{line}\n[nonsense")).unwrap();
        keys.reload();
        assert!(keys.find(&alice).is_some(), "its line is complete");
        std::fs::remove_file(&file).unwrap();
    }

    #[test]
    fn no_mistake_gives_a_reader_of_classes_more() {
        let GeneratedKey { key, line } = generate_key("shop");
        let (one, two) = ("1".repeat(64), "2".repeat(64));
        let with = |fields: &str| line.replace(" }", &format!(", {fields} }}"));
        let table = format!("[shop]\nsha256 = '{}'\nrights = ['read']\n", hex::encode(hash(&key)));
        let valid = parse(&with(&format!("classes = ['{one}']"))).unwrap();
        let entry = &valid[&hash(&key)];
        assert_eq!((entry.rights, entry.classes.len()), (Rights::NONE, 1));
        for text in [
            with(&format!("clases = ['{one}']")),
            with(&format!("classes = '{one}'")),
            with(&format!("classes = ['{one}0']")),
            with("classes = ['stone']"),
            with(&format!("classes = ['{one}'], rights = ['read', 'write']")),
            format!("{line}, classes = ['{one}']"),
            format!("{line}\nclasses = ['{one}']"),
            format!("{}\nclases = ['{one}']", with("rights = ['read']")),
            format!("{table}[nonsense\nclasses = ['{one}']"),
        ] {
            assert!(parse(&text).is_err(), "{text}");
            for earlier in [&KeyEntries::new(), &valid] {
                let entries = salvage::valid_entries(&text, earlier);
                assert!(entries.values().all(|it| it.rights == Rights::NONE), "{text}");
            }
        }
        let more = with(&format!("classes = ['{one}', '{two}']")) + "\nnonsense";
        assert_eq!(salvage::valid_entries(&more, &valid), valid);
    }

    #[test]
    fn errors_in_key_files_have_their_line() {
        let good = generate_key("x").line.replace("x = ", "");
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
