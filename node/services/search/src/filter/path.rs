//! The path of a field, such as `asset.owner.name`, and the values that it selects.
//!
//! A name with dots is the same as nested names, in a row and in a path: see [`parts_of`].

use std::fmt;

use cairn_ledger::{
    class::{Class, Declared},
    json::Value,
    register::DOCUMENT,
};

use super::{FilterError, decimal_as_double, parser, times};

/// The member of the metadata with the ledger's terms. The names of the markers of hidden values begin with it too.
const RESERVED: &str = "$cairn";

/// The path of a field: `asset` or `metadata`, then keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Path {
    pub(crate) root: Root,
    /// As they are written. [`Path::parts`] identifies the field.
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
            // The nearest double is exact to about a quarter of a microsecond.
            Self::Time => times::nanos_of(text).map(|nanos| nanos as f64),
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

    /// The same field, whose strings are sorted as numbers although no class declares that.
    #[doc(hidden)]
    #[must_use]
    pub fn of_decimals(self) -> Self {
        Self { strings: StringType::Decimal, ..self }
    }

    /// Whether a query with this class compares the field as a time.
    #[doc(hidden)]
    pub fn is_time_in(&self, class: &Class) -> bool {
        self.type_in(Some(class)) == StringType::Time
    }

    /// The type that the schema of a class declares at this path by a `format`.
    pub(crate) fn type_in(&self, class: Option<&Class>) -> StringType {
        match class.and_then(|class| self.declared_in(class, None)) {
            Some(declared) if declared.is_decimal => StringType::Decimal,
            Some(declared) if declared.is_time => StringType::Time,
            Some(_) | None => StringType::Text,
        }
    }

    /// What the schema of a class says about the field, and about `value` in it. `None` if that takes too many steps.
    pub(super) fn declared_in(&self, class: &Class, value: Option<&Value<'_>>) -> Option<Declared> {
        let schema = match self.root {
            Root::Asset => class.data_schema.as_ref(),
            Root::Metadata => class.metadata_schema.as_ref(),
        };
        let Some(schema) = schema.filter(|_| !self.is_reserved()) else {
            return Some(Declared::ANY);
        };
        let parts = self.parts();
        let declared = schema.declared(&parts, value)?;
        // The metadata of a revision has the data of its record, whatever its schema says.
        let is_document = self.root == Root::Metadata && parts.first() == Some(&DOCUMENT);
        Some(if is_document { declared.widened_by(Declared::ANY) } else { declared })
    }

    /// Whether it names one of the ledger's terms, or a marker.
    pub(super) fn is_reserved(&self) -> bool {
        self.keys.iter().any(|key| key.starts_with(RESERVED))
    }

    /// The names of the nested members that it stands for.
    pub(crate) fn parts(&self) -> Vec<&str> {
        self.keys.iter().flat_map(|key| parts_of(key)).collect()
    }

    /// The values that a row has at this path, in order.
    pub(crate) fn values<'v, 'a>(&self, content: &'v RowContent<'a>) -> Vec<&'v Value<'a>> {
        self.find(content).values
    }

    /// Whether a row has a value other than `null` at this path.
    pub(super) fn exists(&self, content: &RowContent<'_>) -> bool {
        let found = self.find(content);
        found.has_longer_name || found.values.iter().any(|value| !value.is_null())
    }

    fn find<'v, 'a>(&self, content: &'v RowContent<'a>) -> Found<'v, 'a> {
        let mut found = Found { values: Vec::new(), has_longer_name: false };
        if let Some(root) = content.root(self.root) {
            found.collect(root, &self.parts());
        }
        found
    }
}

/// The nested names that a name with dots stands for. A name with an empty part, such as `No.`, stays whole. So does
/// one with [`RESERVED`], because no user's data may pass for the ledger's terms or for a marker.
pub(crate) fn parts_of(name: &str) -> impl Iterator<Item = &str> {
    let is_nested =
        name.contains('.') && !name.contains(RESERVED) && !name.split('.').any(str::is_empty);
    name.splitn(if is_nested { usize::MAX } else { 1 }, '.')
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

/// What a row has at a path.
struct Found<'v, 'a> {
    values: Vec<&'v Value<'a>>,
    /// Whether the path ends within a name with dots, which stands for an object there.
    has_longer_name: bool,
}

impl<'v, 'a> Found<'v, 'a> {
    /// Follows the parts of a path, and enters every element of the arrays along them.
    fn collect(&mut self, value: &'v Value<'a>, parts: &[&str]) {
        if let Value::Array(elements) = value {
            for element in elements {
                self.collect(element, parts);
            }
            return;
        }
        let Some(first) = parts.first() else {
            self.values.push(value);
            return;
        };
        for (name, member) in value.as_object().unwrap_or_default() {
            let agrees = name.starts_with(*first)
                && parts_of(name).zip(parts).all(|(own, wanted)| own == *wanted);
            if !agrees {
                continue;
            }
            match parts.get(parts_of(name).count()..) {
                Some(rest) => self.collect(member, rest),
                None => self.has_longer_name = true,
            }
        }
    }
}
