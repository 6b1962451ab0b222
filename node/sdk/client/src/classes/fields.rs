//! Checks the sealed and unique fields of a class against its schemas. A path that matches nothing would leave values
//! in clear, and a mistyped unique field would spoil the class for ever.

use cairn_api_types::outline::outline;
use serde_json::{Value, value::RawValue};

use super::{ClassDefinition, SealedDefinition};
use crate::{
    PublicKey, Result, TermsError,
    ledger::{
        class::{Class, RegisterRules, UniqueField},
        limits::SEALED_FIELDS_MAX,
    },
};

/// What the schemas say about a path.
#[derive(Debug, PartialEq)]
enum Lookup {
    /// It has this schema.
    Listed(Value),
    /// No schema lists any property there.
    Open,
    /// The schema lists other properties, and allows further ones.
    Unlisted,
    Forbidden,
    /// The field of this name is on the way, and is no object.
    Within(String),
}

impl ClassDefinition {
    /// Demands a seal for `data.price` or `metadata.price`; `price` is that member of both. Set the schemas first.
    ///
    /// # Errors
    /// [`TermsError::ClassField`] if the schemas list other fields, and not this one.
    pub fn seal(&mut self, name: &str, readers: &[PublicKey]) -> Result<()> {
        let mut paths = paths_of(name);
        if self.sealed.iter().all(|it| !paths.contains(&it.field)) {
            self.check_sealed(name, &paths)?;
        }
        paths.retain(|path| self.look_up(path) != Lookup::Forbidden);
        self.sealed.retain(|it| !paths.contains(&it.field));
        self.sealed.extend(
            paths.into_iter().map(|field| SealedDefinition { field, readers: readers.to_vec() }),
        );
        match self.sealed.len() {
            ..=SEALED_FIELDS_MAX => Ok(()),
            _ => invalid(
                name,
                format!(
                    "a class seals at most {SEALED_FIELDS_MAX} paths, and a bare name counts for the data and for the metadata. Write paths such as `data.{name}`"
                ),
            ),
        }
    }

    /// Takes that demand back.
    pub fn unseal(&mut self, name: &str) {
        // The last release took `asset.price` for a bare name.
        let literal = vec![format!("data.{name}"), format!("metadata.{name}")];
        let is_literal =
            name.starts_with("asset.") && self.sealed.iter().any(|it| literal.contains(&it.field));
        let paths = if is_literal { literal } else { paths_of(name) };
        self.sealed.retain(|it| !paths.contains(&it.field));
    }

    /// Checks the fields that the `current` version lacks, so that a class with a mistake can still change.
    pub(super) fn check_fields(
        &self,
        current: Option<&Class>,
        rules: &RegisterRules,
    ) -> Result<()> {
        let member = |path: &str| path.split_once('.').map(|it| it.1.to_owned());
        for SealedDefinition { field, .. } in &self.sealed {
            if current.is_none_or(|class| class.sealed.iter().all(|it| it.field != *field)) {
                let twins = self
                    .sealed
                    .iter()
                    .map(|it| it.field.clone())
                    .filter(|it| member(it) == member(field));
                self.check_sealed(field, &twins.collect::<Vec<_>>())?;
            }
        }
        for path in [&rules.expires_field, &rules.conserved_field].into_iter().flatten() {
            if !matches!(self.look_up(&format!("data.{path}")), Lookup::Listed(_) | Lookup::Open) {
                return invalid(
                    path,
                    "the schema has no such property. Correct it, or add it to the schema",
                );
            }
        }
        let mut paths =
            self.unique.iter().flat_map(|it| UniqueField::new(it, rules.compare).paths());
        paths.try_for_each(|path| if current.is_none() { self.check_unique(path) } else { Ok(()) })
    }

    /// Fails for a unique field that has the syntax of `compare`, unless a schema lists a field of that name.
    pub(super) fn check_without_compare(&self) -> Result<()> {
        let mut marked = self.unique.iter().filter(|it| it.contains('+') || it.ends_with('?'));
        marked.find(|it| self.look_up(&format!("data.{it}")) == Lookup::Open).map_or(
            Ok(()),
            |field| {
                invalid(
                    field,
                    "`+` and `?` in a unique field need `compare`, or a schema with that name",
                )
            },
        )
    }

    fn check_sealed(&self, name: &str, paths: &[String]) -> Result<()> {
        let found: Vec<_> = paths.iter().map(|path| self.look_up(path)).collect();
        let is_literal =
            found.iter().any(|it| matches!(it, Lookup::Listed(schema) if !schema.is_null()));
        if !is_literal && paths.iter().any(|it| is_malformed(it)) {
            return invalid(
                name,
                "a path is names with dots between them, such as `data.deal.price`. Seal an array as a whole. A schema has to list a field that really has such a name",
            );
        }
        if found.iter().any(|it| matches!(it, Lookup::Listed(_))) {
            return Ok(());
        }
        match found.into_iter().find(|it| *it != Lookup::Open) {
            None => Ok(()),
            Some(Lookup::Within(outer)) => {
                invalid(name, format!("`{outer}` is no object. Seal `{outer}` as a whole"))
            }
            Some(_) => invalid(
                name,
                "the schemas have no such property. Correct it, or add it to a schema. A field of a part without a schema is written as `metadata.NAME` or `data.NAME`",
            ),
        }
    }

    fn check_unique(&self, field: &str) -> Result<()> {
        match self.look_up(&format!("data.{field}")) {
            Lookup::Listed(schema) if !allows(&schema, &["string", "integer", "number"]) => {
                invalid(
                    field,
                    "a unique value is a string or an integer, and the schema allows neither",
                )
            }
            Lookup::Listed(_) | Lookup::Open => Ok(()),
            _ => invalid(
                field,
                "the schema has no such property. Unique fields never change: correct it, or add it to the schema",
            ),
        }
    }

    fn look_up(&self, path: &str) -> Lookup {
        let mut names = path.split('.');
        let mut outer = names.next().unwrap_or_default();
        let text = if outer == "data" { &self.data_schema } else { &self.metadata_schema };
        let text = text.as_deref().map_or("null", RawValue::get);
        let mut schema = outline(&serde_json::from_str(text).unwrap_or_default());
        for name in names {
            let is_required =
                schema["required"].as_array().is_some_and(|all| all.iter().any(|it| it == name));
            schema = match schema["properties"].get(name) {
                _ if !allows(&schema, &["object"]) => return Lookup::Within(outer.to_owned()),
                Some(inner) => inner.clone(),
                // A schema that lists an object and says nothing of its members lists them all.
                None if is_required
                    || schema["properties"].is_null()
                        && !path.starts_with(&format!("{outer}.")) =>
                {
                    Value::Null
                }
                None if schema["additionalProperties"] == false => return Lookup::Forbidden,
                None if schema["properties"].is_null() => return Lookup::Open,
                None => return Lookup::Unlisted,
            };
            outer = name;
        }
        Lookup::Listed(schema)
    }
}

/// Whether a path has the marks of another syntax, or a root in another case.
fn is_malformed(path: &str) -> bool {
    let first = path.split('.').nth(1).unwrap_or_default().to_lowercase();
    path.contains(['[', ']', '*', '$', '/', ',', ';'])
        || path.starts_with("data.Asset.")
        || path.starts_with("data.ASSET.")
        || ["data", "metadata"].contains(&first.as_str())
}

/// Whether a schema allows one of these types.
fn allows(schema: &Value, wanted: &[&str]) -> bool {
    let types =
        schema["type"].as_array().map_or(std::slice::from_ref(&schema["type"]), Vec::as_slice);
    types.iter().any(|it| it.as_str().is_none_or(|it| wanted.contains(&it)))
}

/// Filters write a field of the data as `asset.price` or `asset.data.price`.
fn paths_of(name: &str) -> Vec<String> {
    let whole = name.strip_prefix("asset.").unwrap_or(name);
    match whole.split_once('.') {
        Some(("data" | "metadata", _)) => vec![whole.to_owned()],
        _ if whole != name => vec![format!("data.{whole}")],
        _ => vec![format!("data.{name}"), format!("metadata.{name}")],
    }
}

fn invalid(field: &str, why: impl Into<String>) -> Result<()> {
    Err(TermsError::ClassField(field.to_owned(), why.into()).into())
}
