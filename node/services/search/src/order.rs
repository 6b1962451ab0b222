//! The order of rows, and the page tokens for the ends of pages.
//!
//! A *row* is one result of a selection, such as an asset or an output. Its [`Position`] is its sort key and its place
//! in the chain. A page token encodes the position of a page's last row, and the next page starts after it.

use std::cmp::Ordering;

use cairn_ledger::{
    block::Place,
    encoding::{DecodeError, Reader, Writer},
    ids::Height,
    json::Value,
};
use cairn_store::OutputPlace;

use crate::{
    PageToken, Row, SearchError, SortBy,
    filter::{Path, RowContent, StringType, number_as_double},
};

/// Only this many bytes of a string are used for sorting.
pub(super) const KEY_BYTES_MAX: usize = 256;

/// The sort key of a row.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum SortKey {
    /// Never NaN or negative zero.
    Number(f64),
    Text(String),
    /// The field has no number or string, or rows are not sorted by a field. Comes last in both
    /// directions.
    None,
}

impl SortKey {
    /// The key of the first value at the path. A filter compares times as such in any field, so among undeclared strings
    /// it is that of the first time.
    fn at_path(path: &Path, content: &RowContent<'_>) -> Self {
        let values = path.values(content);
        let Some(first) = values.first() else { return Self::None };
        let Value::String(text) = first else {
            return number_as_double(first).map_or(Self::None, Self::Number);
        };
        let number = match path.strings {
            StringType::Text => {
                values.iter().find_map(|value| StringType::Time.as_double(value.as_str()?))
            }
            declared => declared.as_double(text),
        };
        number.map_or_else(|| Self::Text(sort_prefix(text).to_owned()), Self::Number)
    }

    fn compare(&self, other: &Self, descending: bool) -> Ordering {
        let directed = |order: Ordering| if descending { order.reverse() } else { order };
        match (self, other) {
            (Self::None, Self::None) => Ordering::Equal,
            (Self::None, _) => Ordering::Greater,
            (_, Self::None) => Ordering::Less,
            (Self::Number(a), Self::Number(b)) => directed(a.total_cmp(b)),
            (Self::Text(a), Self::Text(b)) => directed(a.cmp(b)),
            (Self::Number(_), Self::Text(_)) => directed(Ordering::Less),
            (Self::Text(_), Self::Number(_)) => directed(Ordering::Greater),
        }
    }
}

/// The part of a string that is used for sorting.
pub(super) fn sort_prefix(text: &str) -> &str {
    &text[..text.floor_char_boundary(KEY_BYTES_MAX)]
}

/// The position of a row in the order.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Position {
    pub(super) key: SortKey,
    pub(super) place: Place,
    /// [`Row::output`], or 0 if the row has none.
    pub(super) output: u32,
}

/// A row with its position in the order.
pub(super) struct PositionedRow {
    pub(super) position: Position,
    pub(super) row: Row,
}

/// The requested order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Order<'s> {
    pub(super) sort: &'s SortBy,
    pub(super) descending: bool,
}

impl Order<'_> {
    /// Compares two rows. Rows with equal keys are in the order of the chain in both directions;
    /// only a selection without a sort field reverses that order.
    pub(super) fn compare(&self, a: &Position, b: &Position) -> Ordering {
        match self.sort {
            SortBy::Chain => a.compare_in_chain(b, self.descending),
            SortBy::Field(_) => a.compare_by_key(b, self.descending),
        }
    }

    pub(super) fn sort_rows(&self, rows: &mut [PositionedRow]) {
        rows.sort_by(|a, b| self.compare(&a.position, &b.position));
    }

    /// The key of a row in this order.
    pub(super) fn key(&self, content: &RowContent<'_>) -> SortKey {
        match self.sort {
            SortBy::Chain => SortKey::None,
            SortBy::Field(path) => SortKey::at_path(path, content),
        }
    }
}

// The tags of the sort key in a page token.
const TAG_NONE: u8 = 0;
const TAG_NUMBER: u8 = 1;
const TAG_TEXT: u8 = 2;

impl Position {
    /// The position of an output in the order of the chain.
    pub(super) fn from_output(output: OutputPlace) -> Self {
        Self { key: SortKey::None, place: output.transaction, output: output.index }
    }

    pub(super) fn compare_in_chain(&self, other: &Self, descending: bool) -> Ordering {
        let in_chain = |row: &Self| (row.place.height, row.place.index, row.output);
        let order = in_chain(self).cmp(&in_chain(other));
        if descending { order.reverse() } else { order }
    }

    /// Rows with equal keys are in the ascending order of the chain.
    pub(super) fn compare_by_key(&self, other: &Self, descending: bool) -> Ordering {
        self.key.compare(&other.key, descending).then_with(|| self.compare_in_chain(other, false))
    }

    pub(super) fn output_place(&self) -> OutputPlace {
        OutputPlace { transaction: self.place, index: self.output }
    }

    /// The token of a page that ends with this row: place, output and sort key.
    pub(super) fn page_token(&self) -> PageToken {
        let mut writer = Writer::default();
        writer.u64(self.place.height.0).u32(self.place.index).u32(self.output);
        match &self.key {
            SortKey::None => writer.u8(TAG_NONE),
            SortKey::Number(number) => writer.u8(TAG_NUMBER).u64(number.to_bits()),
            SortKey::Text(text) => writer.u8(TAG_TEXT).bytes(text.as_bytes()),
        };
        PageToken(writer.finish())
    }

    /// Parses a page token. The order of the chain refuses a token with a sort key. A token names neither field nor
    /// direction, so one of another order can pass. The API ties a token to its query by the checksum of its cursor.
    pub(super) fn from_token(
        page_token: &PageToken,
        order: &Order<'_>,
    ) -> Result<Self, SearchError> {
        let position = Self::decode(&page_token.0).map_err(|_| SearchError::PageToken)?;
        match (order.sort, &position.key) {
            (SortBy::Chain, SortKey::Number(_) | SortKey::Text(_)) => Err(SearchError::PageToken),
            (SortBy::Chain, SortKey::None) | (SortBy::Field(_), _) => Ok(position),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("page token", bytes);
        let malformed = reader.malformed();
        let place = Place { height: Height(reader.u64()?), index: reader.u32()? };
        let output = reader.u32()?;
        let key = match reader.u8()? {
            TAG_NONE => SortKey::None,
            TAG_NUMBER => {
                let number = f64::from_bits(reader.u64()?);
                if number.is_nan() || number.to_bits() == (-0.0_f64).to_bits() {
                    return Err(malformed);
                }
                SortKey::Number(number)
            }
            TAG_TEXT => {
                let text = std::str::from_utf8(reader.bytes(KEY_BYTES_MAX)?);
                SortKey::Text(text.map_err(|_| malformed)?.to_owned())
            }
            _ => return Err(malformed),
        };
        reader.finish()?;
        Ok(Self { key, place, output })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows() -> Vec<Position> {
        let place = |height, index| Place { height: Height(height), index };
        let text = |text: &str| SortKey::Text(text.to_owned());
        [
            (SortKey::Number(f64::NEG_INFINITY), place(9, 0), 0),
            (SortKey::Number(-1.5), place(8, 0), 0),
            (SortKey::Number(0.0), place(1, 70_000), 3),
            (SortKey::Number(2.0), place(1, 1), 0),
            (SortKey::Number(2.0), place(1, 1), 1),
            (text(""), place(3, 0), 0),
            (text("Z"), place(2, 0), 0),
            (text("a"), place(1, 0), 0),
            (text(&"é".repeat(128)), place(1, 0), 0),
            (SortKey::None, place(1, 0), 0),
            (SortKey::None, place(u64::MAX, u32::MAX), u32::MAX),
        ]
        .map(|(key, place, output)| Position { key, place, output })
        .to_vec()
    }

    #[test]
    fn numbers_come_before_strings_and_what_has_neither_is_last() {
        let sort = SortBy::Field(Path::parse("asset.a").unwrap());
        let up = Order { sort: &sort, descending: false };
        assert!(rows().is_sorted_by(|a, b| up.compare(a, b) == Ordering::Less));
        let down = Order { sort: &sort, descending: true };
        let mut turned = rows();
        turned.sort_by(|a, b| down.compare(a, b));
        let at = |wanted: usize| turned.iter().position(|row| *row == rows()[wanted]).unwrap();
        // The keys are reversed, but rows 3 and 4 have equal keys and keep their order. Rows 9 and 10 stay last.
        assert_eq!([8, 7, 6, 5, 3, 4, 2, 1, 0, 9, 10].map(at), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    }

    #[test]
    fn page_tokens_come_back_and_others_are_refused() {
        let sort = SortBy::Field(Path::parse("asset.a").unwrap());
        let order = Order { sort: &sort, descending: false };
        for row in rows() {
            let page_token = row.page_token();
            assert_eq!(Position::from_token(&page_token, &order).unwrap(), row);
            let chain = Order { sort: &SortBy::Chain, descending: false };
            assert_eq!(Position::from_token(&page_token, &chain).is_ok(), row.key == SortKey::None);
            for cut in 0..page_token.0.len() {
                let cut = PageToken(page_token.0[..cut].to_vec());
                assert!(matches!(Position::from_token(&cut, &order), Err(SearchError::PageToken)));
            }
            let longer = PageToken([&page_token.0[..], &[0]].concat());
            assert!(matches!(Position::from_token(&longer, &order), Err(SearchError::PageToken)));
        }
        let nan = Position { key: SortKey::Number(f64::NAN), ..rows().remove(0) };
        assert!(Position::from_token(&nan.page_token(), &order).is_err());
    }

    #[test]
    fn long_strings_are_cut_between_characters() {
        assert_eq!(sort_prefix("short"), "short");
        assert_eq!(sort_prefix(&"a".repeat(300)).len(), KEY_BYTES_MAX);
        assert_eq!(sort_prefix(&format!("a{}", "é".repeat(300))).len(), KEY_BYTES_MAX - 1);
    }
}
