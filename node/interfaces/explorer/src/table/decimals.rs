//! The columns whose strings a table compares as numbers, although no schema declares them as decimal.
//!
//! The grammar of filters cannot say that, so the table's links repeat them in the parameter `decimals`.

use cairn_api::pages::ApiError;
use cairn_ledger::class::{Class, Schema};
use cairn_search::{Selection, SortBy};
use serde_json::json;

use super::{Column, path_of};

/// Most bytes of the parameter.
const BYTES_MAX: usize = 2048;

/// Most keys of a column.
const KEYS_MAX: usize = 32;

const WRONG: ApiError =
    ApiError::Parameter { name: "decimals", text: r#"must list a few fields, as in [["fee"]]"# };

pub(super) struct DecimalColumns(Vec<Column>);

impl DecimalColumns {
    pub(super) fn parse(parameter: Option<&str>) -> Result<Self, ApiError> {
        let text = Some(parameter.unwrap_or("[]")).filter(|text| text.len() <= BYTES_MAX);
        let columns = text.and_then(|text| serde_json::from_str::<Vec<Column>>(text).ok());
        let columns = columns.filter(|all| all.iter().all(|column| column.len() <= KEYS_MAX));
        columns.map(Self).ok_or(WRONG)
    }

    pub(super) fn parameter(&self) -> Option<String> {
        (!self.0.is_empty()).then(|| json!(self.0).to_string())
    }

    pub(super) fn add(&mut self, column: Option<Column>) {
        let new = column.filter(|column| !self.0.contains(column));
        self.0.extend(new);
    }

    /// Makes a selection compare these columns as numbers, and those that its class declares.
    pub(super) fn apply(
        &self,
        mut class: Class,
        selection: &mut Selection,
    ) -> Result<(), ApiError> {
        selection.apply_types(Some(&class));
        if self.0.is_empty() {
            return Ok(());
        }
        // The search takes decimal fields only from a class, so it gets one that declares these.
        let declarations = self.0.iter().map(|column| {
            let within = |inner, name: &String| json!({"properties": {name: inner}});
            column.iter().rev().fold(json!({"format": "decimal"}), within)
        });
        let schema = json!({"allOf": Vec::from_iter(declarations)}).to_string();
        class.data_schema = Some(Schema::parse(schema.as_bytes()).map_err(|_| WRONG)?);
        let declared_sort = selection.sort.clone();
        selection.apply_types(Some(&class));
        if let SortBy::Field(path) = &declared_sort
            && self.0.iter().all(|column| path_of(column) != path.to_string())
        {
            selection.sort = declared_sort;
        }
        Ok(())
    }
}
