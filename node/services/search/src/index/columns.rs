//! Selects the paths that have a column. A column contains the numbers and strings at one path, so that
//! ranges and sorting need not read the transactions.
//!
//! Columns use memory whenever the index is written, and clients choose the paths. So the number of
//! columns is limited, and a path gets one after it occurred in several documents. The earlier documents
//! are not added to it. A document whose values are not in a column is *irregular* at that path: it has
//! [`super::terms::irregular_term`], and a search reads its transaction.

use std::{collections::HashMap, sync::LazyLock};

use super::terms::{PathHash, hash_path};
use crate::{Path, filter::StringType};

/// Maximum number of columns.
const COLUMNS_MAX: usize = 256;
/// The number of documents in which a path must occur before it gets a column.
const OCCURRENCES_MIN: u8 = 4;
/// Maximum number of counted paths without a column. Beyond it, counting begins again.
const COUNTED_PATHS_MAX: usize = 16 * 1024;

/// Assigns columns to paths. A path keeps its column for ever.
#[derive(Debug, Default)]
pub(super) struct Columns {
    assigned: HashMap<PathHash, Column>,
    /// The number of documents with each path that has no column yet.
    occurrences: HashMap<PathHash, u8>,
}

/// The number of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Column(usize);

/// The columns at a commit, for searches.
#[derive(Clone, Debug, Default)]
pub(super) struct ColumnMap(HashMap<PathHash, Column>);

impl Columns {
    /// The inverse of [`Self::encode`]. `None` for a malformed or repeated hash, and for too many.
    pub(super) fn decode(hashes: &[String]) -> Option<Self> {
        let mut assigned = HashMap::new();
        for (number, text) in hashes.iter().enumerate().take(COLUMNS_MAX) {
            let mut path = PathHash::default();
            hex::decode_to_slice(text, &mut path).ok()?;
            assigned.insert(path, Column(number));
        }
        if assigned.len() != hashes.len() {
            return None;
        }
        Some(Self { assigned, occurrences: HashMap::new() })
    }

    /// The hashes of the paths in the order of their columns. Each commit of the index stores them.
    pub(super) fn encode(&self) -> Vec<String> {
        let mut assigned: Vec<_> = self.assigned.iter().collect();
        assigned.sort_by_key(|(_, Column(number))| *number);
        assigned.into_iter().map(|(path, _)| hex::encode(path)).collect()
    }

    pub(super) fn to_map(&self) -> ColumnMap {
        ColumnMap(self.assigned.clone())
    }

    /// Counts one more document with this path. Returns the path's column, if it has one now.
    pub(super) fn count_occurrence(&mut self, path: &PathHash) -> Option<Column> {
        if let Some(column) = self.assigned.get(path) {
            return Some(*column);
        }
        if self.assigned.len() >= COLUMNS_MAX {
            return None;
        }
        if self.occurrences.len() >= COUNTED_PATHS_MAX {
            self.occurrences.clear();
        }
        let occurrences = self.occurrences.entry(*path).or_default();
        *occurrences += 1;
        if *occurrences < OCCURRENCES_MIN {
            return None;
        }
        self.occurrences.remove(path);
        let column = Column(self.assigned.len());
        self.assigned.insert(*path, column);
        Some(column)
    }
}

impl ColumnMap {
    /// The paths that have a column.
    pub(super) fn paths(&self) -> impl Iterator<Item = &PathHash> {
        self.0.keys()
    }

    /// The column in which the values of a path are compared.
    pub(super) fn column_name(&self, path: &Path) -> Option<&'static str> {
        let column = self.0.get(&hash_path(path))?;
        Some(column.name_for(path.strings))
    }
}

impl Column {
    pub(super) fn name(self) -> &'static str {
        static NAMES: LazyLock<[String; COLUMNS_MAX]> = LazyLock::new(|| names_with_prefix('c'));
        &NAMES[self.0]
    }

    /// Two further columns have the path's decimal strings and its times as numbers.
    pub(super) fn name_for(self, strings: StringType) -> &'static str {
        static DECIMALS: LazyLock<[String; COLUMNS_MAX]> = LazyLock::new(|| names_with_prefix('d'));
        static TIMES: LazyLock<[String; COLUMNS_MAX]> = LazyLock::new(|| names_with_prefix('t'));
        match strings {
            StringType::Text => self.name(),
            StringType::Decimal => &DECIMALS[self.0],
            StringType::Time => &TIMES[self.0],
        }
    }
}

fn names_with_prefix(letter: char) -> [String; COLUMNS_MAX] {
    std::array::from_fn(|number| format!("{letter}{number}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_gets_a_column_when_it_was_seen_and_there_is_room() {
        let mut columns = Columns::default();
        let path_hash = |number: usize| {
            let mut hash = PathHash::default();
            hash[..8].copy_from_slice(&number.to_be_bytes());
            hash
        };
        for _ in 1..OCCURRENCES_MIN {
            assert_eq!(columns.count_occurrence(&path_hash(0)), None);
        }
        assert_eq!(columns.count_occurrence(&path_hash(0)).map(Column::name), Some("c0"));
        for path in 1..10 * COUNTED_PATHS_MAX {
            let _ = columns.count_occurrence(&path_hash(path));
        }
        assert!(columns.occurrences.len() <= COUNTED_PATHS_MAX);
        for path in 1..2 * COLUMNS_MAX {
            for _ in 0..OCCURRENCES_MIN {
                let _ = columns.count_occurrence(&path_hash(path));
            }
        }
        assert_eq!(columns.assigned.len(), COLUMNS_MAX);
        let again = Columns::decode(&columns.encode()).unwrap();
        assert_eq!(again.assigned, columns.assigned);
        assert_eq!(again.to_map().0.get(&path_hash(0)), Some(&Column(0)));
        assert!(Columns::decode(&["xy".to_owned()]).is_none());
    }
}
