//! Selects the paths that have a column. A column contains the numbers and strings at one path for
//! all documents, so that ranges and sorting need not read the documents.
//!
//! Columns use memory whenever the index is written, and clients choose the paths. So the number of
//! columns is limited, and a path gets one after it occurred in several documents. Documents with
//! values that are not in a column have a special term, and are read during a search.

use std::{collections::HashMap, sync::LazyLock};

use super::schema::{Name, path_name};
use crate::Path;

/// Maximum number of columns.
pub(super) const COLUMNS_MAX: usize = 256;
/// The number of documents in which a path must occur before it gets a column.
const SEEN_MIN: u8 = 4;
/// Maximum number of counted paths without a column.
const WAITING_MAX: usize = 16 * 1024;

/// The columns, and the counts of paths that may get one.
#[derive(Debug, Default)]
pub(super) struct Columns {
    numbers: HashMap<Name, usize>,
    waiting: HashMap<Name, u8>,
}

/// The number of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Column(usize);

/// The columns at a commit, for searches.
#[derive(Clone, Debug, Default)]
pub(super) struct Known(HashMap<Name, usize>);

impl Columns {
    /// Restores the columns from the watermark.
    pub(super) fn read(names: &[String]) -> Option<Self> {
        let mut numbers = HashMap::new();
        for (number, text) in names.iter().enumerate().take(COLUMNS_MAX) {
            let mut name = Name::default();
            hex::decode_to_slice(text, &mut name).ok()?;
            numbers.insert(name, number);
        }
        (numbers.len() == names.len()).then_some(Self { numbers, waiting: HashMap::new() })
    }

    /// The columns for the watermark.
    pub(super) fn write(&self) -> Vec<String> {
        let mut names: Vec<_> = self.numbers.iter().collect();
        names.sort_by_key(|(_, number)| **number);
        names.into_iter().map(|(name, _)| hex::encode(name)).collect()
    }

    pub(super) fn known(&self) -> Known {
        Known(self.numbers.clone())
    }

    /// Counts one more document with this path. Returns the path's column, if it has one.
    pub(super) fn seen(&mut self, path: &Name) -> Option<Column> {
        if let Some(number) = self.numbers.get(path) {
            return Some(Column(*number));
        }
        if self.numbers.len() >= COLUMNS_MAX {
            return None;
        }
        if self.waiting.len() >= WAITING_MAX {
            self.waiting.clear();
        }
        let seen = self.waiting.entry(*path).or_default();
        *seen += 1;
        if *seen < SEEN_MIN {
            return None;
        }
        self.waiting.remove(path);
        let number = self.numbers.len();
        self.numbers.insert(*path, number);
        Some(Column(number))
    }
}

impl Known {
    /// The paths that have a column.
    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.0.keys()
    }

    /// The column of a path; that of its decimals if it is compared as such.
    pub(super) fn column(&self, path: &Path) -> Option<String> {
        let column = Column(*self.0.get(&path_name(path))?);
        Some(if path.is_decimal { column.decimal_name() } else { column.name() }.to_owned())
    }
}

impl Column {
    pub(super) fn name(self) -> &'static str {
        static NAMES: LazyLock<[String; COLUMNS_MAX]> = LazyLock::new(|| names('c'));
        &NAMES[self.0]
    }

    /// The name under which it has its decimal strings as numbers.
    pub(super) fn decimal_name(self) -> &'static str {
        static NAMES: LazyLock<[String; COLUMNS_MAX]> = LazyLock::new(|| names('d'));
        &NAMES[self.0]
    }
}

fn names(letter: char) -> [String; COLUMNS_MAX] {
    std::array::from_fn(|number| format!("{letter}{number}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_gets_a_column_when_it_was_seen_and_there_is_room() {
        let mut columns = Columns::default();
        let name = |number: usize| {
            let mut name = Name::default();
            name[..8].copy_from_slice(&number.to_be_bytes());
            name
        };
        for _ in 1..SEEN_MIN {
            assert_eq!(columns.seen(&name(0)), None);
        }
        assert_eq!(columns.seen(&name(0)).map(Column::name), Some("c0"));
        for path in 1..10 * WAITING_MAX {
            let _ = columns.seen(&name(path));
        }
        assert!(columns.waiting.len() <= WAITING_MAX);
        for path in 1..2 * COLUMNS_MAX {
            for _ in 0..SEEN_MIN {
                let _ = columns.seen(&name(path));
            }
        }
        assert_eq!(columns.numbers.len(), COLUMNS_MAX);
        let again = Columns::read(&columns.write()).unwrap();
        assert_eq!(again.numbers, columns.numbers);
        assert_eq!(again.known().0.get(&name(0)), Some(&0));
        assert!(Columns::read(&["xy".to_owned()]).is_none());
    }
}
