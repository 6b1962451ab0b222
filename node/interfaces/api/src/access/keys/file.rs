//! Parses the key file: a TOML table for each key, under the key's name.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use serde::Deserialize;

use super::{KeyEntries, KeyEntry, is_key_name};
use crate::{
    access::{Rate, Rates, Rights, parse_classes},
    files::read_text,
};

/// Maximum size of a key file in bytes.
pub(super) const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The table of one key, as it is written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenKey {
    sha256: String,
    rights: Option<Vec<String>>,
    classes: Option<Vec<String>>,
    requests_per_s: Option<u32>,
    requests_burst: Option<u32>,
    transactions_per_s: Option<u32>,
    transactions_burst: Option<u32>,
}

/// Reads a file in which all entries must be valid. The error names the file.
pub(super) fn read(path: &Path) -> Result<KeyEntries, String> {
    let entries = read_text(path, FILE_BYTES_MAX).and_then(|text| parse(&text));
    entries.map_err(|reason| format!("{}: {reason}", path.display()))
}

pub(super) fn parse(text: &str) -> Result<KeyEntries, String> {
    let written_keys: BTreeMap<String, WrittenKey> = cairn_base::toml_text::parse_toml(text)?;
    let mut entries = KeyEntries::new();
    for (name, written) in written_keys {
        if !is_key_name(&name) {
            return Err(format!(
                "{name:?} is not a valid name: it must be 1 to 64 of A-Z, a-z, 0-9, - and _"
            ));
        }
        let mut hash = [0; 32];
        hex::decode_to_slice(&written.sha256, &mut hash)
            .map_err(|_| format!("{name}.sha256: must be 64 hexadecimal digits"))?;
        let entry = written.to_entry(&name).map_err(|reason| format!("{name}.{reason}"))?;
        if let Some(earlier) = entries.insert(hash, Arc::new(entry)) {
            return Err(format!("{name}.sha256: {} has the same key", earlier.name));
        }
    }
    Ok(entries)
}

impl WrittenKey {
    /// The error begins with the name of the invalid field.
    fn to_entry(&self, name: &str) -> Result<KeyEntry, String> {
        let mut rights = match &self.rights {
            None if self.classes.is_some() => Rights { read: true, write: false },
            None => Rights::ALL,
            Some(names) => Rights::from_names(names.iter().map(String::as_str))
                .map_err(|unknown| format!("rights: {unknown:?} is unknown: use read or write"))?,
        };
        let classes = parse_classes("classes", self.classes.as_deref().unwrap_or_default())?;
        if self.classes.is_some() {
            if !rights.read {
                return Err("classes: they limit the right `read`, which `rights` lacks".to_owned());
            }
            if rights.write {
                return Err("classes: a writer learns of other classes from refusals: remove `write` from `rights`, or remove `classes`".to_owned());
            }
            rights.read = false;
        }
        let requests = Rate::from_fields("requests", self.requests_per_s, self.requests_burst)?;
        let transactions =
            Rate::from_fields("transactions", self.transactions_per_s, self.transactions_burst)?;
        let rates = Rates { requests, transactions };
        Ok(KeyEntry { name: name.to_owned(), rights, classes, rates })
    }
}
