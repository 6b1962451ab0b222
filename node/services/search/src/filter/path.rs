//! The path of a field, such as `asset.owner.name`, and the values that it selects.

use std::fmt;

use cairn_ledger::{class::Class, json::Value};

use super::{FilterError, Instant, decimal_as_double, parser};

/// The path of a field: `asset` or `metadata`, then keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Path {
    pub(crate) root: Root,
    pub(crate) keys: Vec<String>,
    /// See [`crate::Selection::apply_types`].
    pub(crate) strings: StringType,
}

/// What the strings at a path are compared as.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum StringType {
    Text,
    Decimal,
    Time,
}

impl StringType {
    /// The double by which the index has a string of this type; `None` for text, and for a string of another type.
    pub(crate) fn as_double(self, text: &str) -> Option<f64> {
        match self {
            Self::Text => None,
            Self::Decimal => decimal_as_double(text),
            Self::Time => Instant::parse(text).map(Instant::as_double),
        }
    }
}

/// The first part of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Root {
    Asset,
    Metadata,
}

/// The values in which the paths of a row begin.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowContent<'a> {
    /// The data of the row's asset.
    pub(crate) asset: Option<&'a Value<'a>>,
    /// The metadata of the transaction that created the row.
    pub(crate) metadata: Option<&'a Value<'a>>,
}

impl Path {
    /// Parses `asset.a.b` or `metadata.a`.
    ///
    /// # Errors
    /// When the text is not a path.
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        parser::parse_path(text)
    }

    /// The path of a field in the data of an asset.
    pub fn in_data(keys: Vec<String>) -> Self {
        Self { root: Root::Asset, keys, strings: StringType::Text }
    }

    /// `asset.a` for `asset.data.a`, and `None` for other paths. `asset` already stands for the asset's data, so the
    /// search suggests the shorter path if the longer one finds nothing.
    pub(crate) fn without_data(&self) -> Option<Self> {
        let (first, rest) = self.keys.split_first()?;
        if self.root != Root::Asset || first != "data" || rest.is_empty() {
            return None;
        }
        Some(Self::in_data(rest.to_vec()))
    }

    /// The type that the schema of a class declares at this path by a `format`.
    pub(crate) fn type_in(&self, class: Option<&Class>) -> StringType {
        let schema = class.and_then(|class| match self.root {
            Root::Asset => class.data_schema.as_ref(),
            Root::Metadata => class.metadata_schema.as_ref(),
        });
        match schema {
            Some(schema) if schema.declares_decimal(&self.keys) => StringType::Decimal,
            Some(schema) if schema.declares_time(&self.keys) => StringType::Time,
            Some(_) | None => StringType::Text,
        }
    }

    /// The values that a row has at this path, in order.
    pub(crate) fn values<'v, 'a>(&self, content: &'v RowContent<'a>) -> Vec<&'v Value<'a>> {
        let mut values = Vec::new();
        if let Some(root) = content.root(self.root) {
            collect_values(root, &self.keys, &mut values);
        }
        values
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.root.name())?;
        for key in &self.keys {
            if parser::is_bare_key(key) {
                write!(f, ".{key}")?;
            } else {
                write!(f, ".{}", serde_json::Value::from(key.as_str()))?;
            }
        }
        Ok(())
    }
}

impl Root {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Asset => "asset",
            Self::Metadata => "metadata",
        }
    }
}

impl<'a> RowContent<'a> {
    pub(super) fn root(&self, root: Root) -> Option<&'a Value<'a>> {
        match root {
            Root::Asset => self.asset,
            Root::Metadata => self.metadata,
        }
    }
}

/// Follows the keys, and enters every element of the arrays along them.
fn collect_values<'v, 'a>(value: &'v Value<'a>, keys: &[String], values: &mut Vec<&'v Value<'a>>) {
    if let Value::Array(elements) = value {
        for element in elements {
            collect_values(element, keys, values);
        }
        return;
    }
    match keys {
        [] => values.push(value),
        [key, rest @ ..] => {
            if let Some(member) = value.get(key) {
                collect_values(member, rest, values);
            }
        }
    }
}
