//! The newest assets of a class. Their values show the types of the fields that no schema describes.

use std::collections::BTreeMap;

use cairn_api::{
    pages::ApiError,
    reads::{Measured, records::present_asset},
};
use cairn_api_types::Raw;
use cairn_ledger::json::{self, Strictness, Value};
use cairn_search::{Filter, Label, Rows, Selection};

use crate::{reader::Reader, typed::FieldType};

/// Rows that show a type.
const ROWS: usize = 100;

/// Rows that show which fields there are.
const ROWS_MAX: usize = 500;

/// Most bytes of transactions that are read.
const BYTES_MAX: usize = 8 << 20;

/// The data of some rows.
pub(crate) struct Sample {
    rows: Vec<Raw>,
}

impl Sample {
    /// The newest rows that match a filter; none while the index is not available.
    pub(crate) fn of(reader: &Reader, class: &str, filter: Option<&str>) -> Result<Self, ApiError> {
        Self::read(reader, class, filter, ROWS)
    }

    /// More of the newest rows.
    pub(super) fn many(reader: &Reader, class: &str) -> Result<Self, ApiError> {
        Self::read(reader, class, None, ROWS_MAX)
    }

    fn read(
        reader: &Reader,
        class: &str,
        filter: Option<&str>,
        most: usize,
    ) -> Result<Self, ApiError> {
        let filter = filter.map(Filter::parse).transpose();
        let selection = Selection {
            filter: filter
                .map_err(|error| ApiError::Filter { at: error.at, wanted: error.wanted })?,
            labels: vec![Label::Class(class.to_owned())],
            descending: true,
            most,
            ..Selection::all(Rows::Assets, reader.height)
        };
        let mut sample = Self { rows: Vec::new() };
        let Some(page) = reader.select(selection)? else { return Ok(sample) };
        let mut total = 0;
        for row in &page.rows {
            let Measured { value: asset, bytes } =
                present_asset(reader.query(), row.place, row.body.as_ref(), reader.height)?;
            sample.rows.push(asset.data);
            total += bytes;
            if total > BYTES_MAX {
                break;
            }
        }
        Ok(sample)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(super) fn data(&self) -> Vec<Value<'_>> {
        let texts = self.rows.iter().flatten();
        texts
            .filter_map(|text| json::parse(text.get().as_bytes(), Strictness::Lenient).ok())
            .collect()
    }

    /// The values of a column. As in a filter, each element of a list counts.
    pub(super) fn cells<'v>(data: &'v [Value<'v>], column: &[String]) -> Vec<&'v Value<'v>> {
        let values = data
            .iter()
            .filter_map(|row| column.iter().try_fold(row, |value, name| value.get(name)));
        values.flat_map(|value| value.as_array().unwrap_or(std::slice::from_ref(value))).collect()
    }

    /// A JSON object with the most decimal places of each member of the data that has numbers, for `fields.js`.
    pub(crate) fn places(&self) -> String {
        let data = self.data();
        let mut members = BTreeMap::<&str, usize>::new();
        for (name, value) in data.iter().filter_map(Value::as_object).flatten() {
            if matches!(FieldType::of_value(value), Some(FieldType::Number | FieldType::Decimal)) {
                let places =
                    crate::data::plain(value).split_once('.').map_or(0, |(_, it)| it.len());
                let most = members.entry(name).or_default();
                *most = places.max(*most);
            }
        }
        serde_json::Value::from_iter(members).to_string()
    }

    /// A JSON object with the type of each member of the data, for `fields.js`.
    pub(crate) fn types(&self) -> String {
        let data = self.data();
        let mut members = BTreeMap::<&str, Vec<&Value<'_>>>::new();
        for (name, value) in data.iter().filter_map(Value::as_object).flatten() {
            members.entry(name).or_default().push(value);
        }
        let types = members.into_iter().filter_map(|(name, values)| {
            let found = FieldType::of_values(values.iter().copied())?;
            // Whole numbers in strings are mostly codes, and the next one may have a letter.
            let has_point =
                values.iter().filter_map(|value| value.as_str()).any(|text| text.contains('.'));
            let found =
                if found == FieldType::Decimal && !has_point { FieldType::Text } else { found };
            Some((name, found.name()))
        });
        serde_json::Value::from_iter(types).to_string()
    }
}
