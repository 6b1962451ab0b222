//! Finds the entries that still count in an invalid key file.
//!
//! A key without the fields `rights` and `classes` has all rights, and a mistake can separate a key from them. So these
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
use crate::access::{ClassIds, Rights};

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
    let has_stray_field = sections.iter().any(|(name, section)| is_stray_field(name, section));
    let mut entries = KeyEntries::new();
    let mut duplicates = HashSet::new();
    for section in sections.values() {
        let Ok(section_entries) = parse(section) else { continue };
        // A new key may read everything only by an inline table, from which no mistake can separate a field.
        let may_read_everything = has_inline_table(section) && !has_stray_field;
        for (hash, entry) in section_entries {
            let entry = match last_valid.get(&hash) {
                Some(earlier) => Arc::new(limit_to_earlier(&entry, earlier)),
                None if !entry.rights.read || may_read_everything => entry,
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

/// Whether a line outside of any table looks like `rights` or `classes`, perhaps misspelled. It was probably meant for a
/// key, and it is unknown for which.
fn is_stray_field(name: &str, section: &str) -> bool {
    let value = section.lines().next().and_then(|line| line.split_once('='));
    let is_list = value.is_some_and(|(_, value)| value.trim_start().starts_with('['));
    matches!(name, "rights" | "classes") || (is_list && !name.is_empty())
}

fn has_inline_table(section: &str) -> bool {
    section.lines().any(|line| {
        let before_comment = line.split('#').next().unwrap_or_default();
        before_comment.contains('{')
    })
}

/// The entry with at most the rights and classes, and with the rates, that its key had in the last valid file.
fn limit_to_earlier(entry: &KeyEntry, earlier: &KeyEntry) -> KeyEntry {
    let rights = Rights {
        read: entry.rights.read && earlier.rights.read,
        write: entry.rights.write && earlier.rights.write,
    };
    let classes: ClassIds = match (entry.rights.read, earlier.rights.read) {
        (true, _) => earlier.classes.clone(),
        (false, true) => entry.classes.clone(),
        (false, false) => &entry.classes & &earlier.classes,
    };
    KeyEntry { name: entry.name.clone(), rights, classes, rates: earlier.rates }
}
