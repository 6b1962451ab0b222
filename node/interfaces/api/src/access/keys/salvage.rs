//! Finds the entries that still count in an invalid key file.
//!
//! A key without the field `rights` has all rights, and a mistake can separate a key from that field. So these
//! rules make sure that no key gains a right through a mistake.

use std::{
    collections::{BTreeMap, HashSet},
    fs::File,
    io::{self, Read},
    path::Path,
    sync::Arc,
};

use super::{
    KeyEntries, KeyEntry,
    file::{FILE_BYTES_MAX, parse},
    is_name_character,
};
use crate::access::Rights;

/// The text of a file up to the limit of its size. Bytes that are not text are replaced.
pub(super) fn read_lossy(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    let is_truncated = bytes.len() as u64 == FILE_BYTES_MAX;
    // `decode` also handles byte-order marks and old line ends, as for a valid file, but fails on invalid bytes.
    let lossy = String::from_utf8_lossy(&bytes).into_owned();
    let mut text = cairn_base::text::decode(bytes).unwrap_or(lossy);
    if is_truncated {
        // This makes the last entry invalid, because it may have lost the line with its rights.
        text.push('\0');
    }
    Ok(text)
}

/// Parses each entry of an invalid file alone. `last_valid` has the entries of the last valid file.
pub(super) fn valid_entries(text: &str, last_valid: &KeyEntries) -> KeyEntries {
    let sections = split_by_name(text);
    // A line `rights = …` outside of any table was probably meant for a key, and it is unknown for which.
    let has_stray_rights = sections.contains_key("rights");
    let mut entries = KeyEntries::new();
    let mut duplicates = HashSet::new();
    for section in sections.values() {
        let Ok(section_entries) = parse(section) else { continue };
        // A new key gets all rights only from an inline table, from which no mistake can separate a field.
        let may_grant_all_rights = has_inline_table(section) && !has_stray_rights;
        for (hash, entry) in section_entries {
            let entry = match last_valid.get(&hash) {
                Some(earlier) => Arc::new(limit_to_earlier(&entry, earlier)),
                None if entry.rights != Rights::ALL || may_grant_all_rights => entry,
                None => continue,
            };
            if entries.insert(hash, entry).is_some() {
                duplicates.insert(hash);
            }
        }
    }
    // A key with two entries gets neither, because either could be the intended one.
    entries.retain(|hash, _| !duplicates.contains(hash));
    entries
}

/// The lines of each entry, by its name: a table with the lines below it, or all lines that begin with the name.
fn split_by_name(text: &str) -> BTreeMap<&str, String> {
    let mut sections = BTreeMap::<&str, String>::new();
    let mut table_name = None;
    for line in text.split_inclusive('\n') {
        let from_name = line.trim_start_matches([' ', '\t', '[', '"', '\'']);
        let name =
            from_name.split(|character| !is_name_character(character)).next().unwrap_or_default();
        if line.trim_start().starts_with('[') {
            table_name = Some(name);
        }
        sections.entry(table_name.unwrap_or(name)).or_default().push_str(line);
    }
    sections
}

fn has_inline_table(section: &str) -> bool {
    section.lines().any(|line| {
        let before_comment = line.split('#').next().unwrap_or_default();
        before_comment.contains('{')
    })
}

/// The entry with at most the rights, and with the rates, that its key had in the last valid file.
fn limit_to_earlier(entry: &KeyEntry, earlier: &KeyEntry) -> KeyEntry {
    let rights = Rights {
        read: entry.rights.read && earlier.rights.read,
        write: entry.rights.write && earlier.rights.write,
    };
    KeyEntry { name: entry.name.clone(), rights, rates: earlier.rates }
}
