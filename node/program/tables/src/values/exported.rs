//! The kind of a column whose values have their types from an export of Cairn.

use super::{Kind, is_boolean, without_voids};
use crate::{
    cells::{Cell, Origin},
    numbers::Decimal,
    schema::FieldType,
};

/// `None` for any other column, and if its texts have to be converted to the `wanted` type.
pub(super) fn kind(cells: &[(u64, &Cell)], wanted: Option<FieldType>) -> Option<Kind> {
    cells.first()?;
    let mut texts = Vec::new();
    let mut others = Vec::new();
    for (_, cell) in without_voids(cells) {
        match cell {
            Cell::Text(text, Origin::Exact) => texts.push(text.as_str()),
            Cell::Text(json, Origin::Json) => others.push(json.as_str()),
            _ => return None,
        }
    }
    let is_number = |json: &&str| json.starts_with(|c: char| c == '-' || c.is_ascii_digit());
    let own = match (&texts[..], &others[..]) {
        ([_, ..], []) => Kind::Text,
        ([], [_, ..]) if others.iter().all(is_number) => Kind::Number(Decimal::Point),
        ([], [_, ..]) if others.iter().all(|json| is_boolean(json)) => Kind::Boolean,
        _ => Kind::Nested,
    };
    let is_in_digits = |text: &&str| text.bytes().all(|byte| b"-.0123456789".contains(&byte));
    match (wanted, own) {
        (None, _) | (Some(FieldType::Number), Kind::Number(_)) => Some(own),
        (Some(FieldType::String), _) => Some(Kind::Text),
        (Some(FieldType::Decimal), Kind::Number(mark)) => Some(Kind::DecimalText(mark)),
        (Some(FieldType::Decimal), _) => texts.iter().all(is_in_digits).then_some(own),
        (Some(_), _) => None,
    }
}
