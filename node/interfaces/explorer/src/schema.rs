//! The schemas of a class, as a table to read and as a form to fill in.

use cairn_api_types::{ClassVersion, outline::outline};
use cairn_ledger::{
    class::{RegisterRules, UniqueField},
    json::{self, Strictness, Value},
};
use maud::{Markup, html};

use crate::{
    data::{self, visible},
    typed::FieldType,
};

/// Keywords with the words before and after their values.
const BOUNDS: [(&str, &str, &str); 9] = [
    ("minimum", "at least", ""),
    ("exclusiveMinimum", "more than", ""),
    ("maximum", "at most", ""),
    ("exclusiveMaximum", "less than", ""),
    ("multipleOf", "a multiple of", ""),
    ("minLength", "length at least", ""),
    ("maxLength", "length at most", ""),
    ("minItems", "at least", " in the list"),
    ("maxItems", "at most", " in the list"),
];

/// Most rows of a table for fields within others. References can make a small schema describe very many.
const NESTED_MAX: usize = 300;

/// A member of an object.
struct Field<'v> {
    name: &'v str,
    schema: &'v Value<'v>,
    is_required: bool,
}

/// The fields of `part`, which is `data_schema` or `metadata_schema`. Empty if the class lacks that schema.
pub(super) fn table(
    class: &ClassVersion,
    rules: &RegisterRules,
    part: &str,
    heading: &str,
) -> Markup {
    let definition = parsed(class.definition.get());
    let Some(schema) = definition.get(part) else { return html! {} };
    let outline = outlined(schema);
    let outline = parsed(&outline);
    let fields = fields(&outline, &demanded(&definition, rules, part));
    html! {
        h2 { (heading) }
        @if !fields.is_empty() {
            table.fields { thead { tr { th { "Field" } th { "Value" } } } tbody { (rows(&fields, "", &mut 0)) } }
        }
        details { summary { "The whole schema" } pre { (visible(&data::text(schema))) } }
    }
}

/// A row for each field, and below it those within it. `nested` counts these.
fn rows(fields: &[Field<'_>], prefix: &str, nested: &mut usize) -> Markup {
    html! {
        @for field in fields {
            @let path = format!("{prefix}{}", field.name);
            tr { td { bdi { (visible(&path)) } } td { bdi { (field.hint(true)) } } }
            @let (joint, inner) = field.inner();
            @if *nested + inner.len() <= NESTED_MAX {
                @let () = *nested += inner.len();
                (rows(&inner, &format!("{path}{joint}"), nested))
            }
        }
    }
}

/// An input for each field of `part`; `None` if the class names no field. `fields.js` reads them.
pub(super) fn inputs(class: &ClassVersion, rules: &RegisterRules, part: &str) -> Option<Markup> {
    let definition = parsed(class.definition.get());
    let outline = outlined(definition.get(part).unwrap_or(&Value::Null));
    let outline = parsed(&outline);
    let mut named = demanded(&definition, rules, part);
    let mut sealed = sealed_members(&definition, "data.");
    if part != "data_schema" {
        // `--seal price` names the field in both parts, and one input is enough.
        let in_metadata = sealed_members(&definition, "metadata.").into_iter();
        sealed = in_metadata.filter(|name| !sealed.contains(name)).collect();
    }
    named.extend(sealed.into_iter().map(|name| (name, false)));
    let fields = fields(&outline, &named);
    (!fields.is_empty()).then(|| html! { @for field in &fields { (field.input()) } })
}

/// The members of the data or the metadata in which a class seals something. `root` begins their paths.
fn sealed_members<'v>(definition: &'v Value<'v>, root: &str) -> Vec<&'v str> {
    let sealed = definition.get("sealed").and_then(Value::as_array).unwrap_or_default();
    let paths = sealed.iter().filter_map(|it| it.get("field")?.as_str());
    paths.filter_map(|path| path.strip_prefix(root)?.split('.').next()).collect()
}

/// Whether the data may have fields for which [`inputs`] has none.
pub(super) fn allows_further_fields(class: &ClassVersion) -> bool {
    let definition = parsed(class.definition.get());
    let Some(schema) = definition.get("data_schema") else { return true };
    !matches!(schema.get("additionalProperties"), Some(Value::Bool(false)))
        || schema.get("patternProperties").is_some()
}

/// The fields of the data that have one of a few values. They tend to say what state a record is in.
pub(super) fn choice_fields(class: &ClassVersion) -> Vec<String> {
    let definition = parsed(class.definition.get());
    let outline = outlined(definition.get("data_schema").unwrap_or(&Value::Null));
    let outline = parsed(&outline);
    let with_choices = fields(&outline, &[]).into_iter().filter(|it| it.choices().is_some());
    with_choices.map(|it| it.name.to_owned()).collect()
}

/// The type that the schema gives to a field of the data, or to the elements of its list. `None` for a text without a
/// known format too, because its values may all be dates or numbers.
pub(super) fn declared_type(class: &ClassVersion, path: &[String]) -> Option<FieldType> {
    let definition = parsed(class.definition.get());
    let outline = outlined(definition.get("data_schema")?);
    let outline = parsed(&outline);
    let schema =
        path.iter().try_fold(&outline, |object, name| object.get("properties")?.get(name))?;
    let field =
        Field { name: "", schema: schema.get("items").unwrap_or(schema), is_required: false };
    match field.input_types()[..] {
        ["decimal"] => Some(FieldType::Decimal),
        ["date"] => Some(FieldType::Date),
        ["date-time"] => Some(FieldType::Time),
        ["time"] => Some(FieldType::TimeOfDay),
        ["number" | "integer"] => Some(FieldType::Number),
        ["boolean"] => Some(FieldType::Boolean),
        _ => None,
    }
}

/// The paths of the fields that the rules and the schema of a class name in the data, the unique ones first.
pub(super) fn paths(class: &ClassVersion, rules: &RegisterRules) -> Vec<Vec<String>> {
    let definition = parsed(class.definition.get());
    let outline = outlined(definition.get("data_schema").unwrap_or(&Value::Null));
    let outline = parsed(&outline);
    let demanded = demanded(&definition, rules, "data_schema");
    let mut fields = fields(&outline, &demanded);
    fields.sort_by_key(|it| {
        (demanded.iter().all(|(name, _)| *name != it.name), !data::is_state(it.name))
    });
    let mut paths = Vec::new();
    add_paths(&fields, &[], &mut paths);
    // A rule can name a field within an object that the schema does not describe.
    for (nested, _) in demanded_paths(&definition, rules) {
        let nested = Vec::from_iter(nested.split('.').map(str::to_owned));
        if let Some(outer) = paths.iter_mut().find(|it| nested.starts_with(it)) {
            *outer = nested;
        }
    }
    paths
}

fn add_paths(within: &[Field<'_>], parent: &[String], paths: &mut Vec<Vec<String>>) {
    for field in within {
        let path = [parent, &[field.name.to_owned()]].concat();
        match &fields(field.schema, &[])[..] {
            inner if !inner.is_empty() && paths.len() < NESTED_MAX => {
                add_paths(inner, &path, paths)
            }
            _ => paths.push(path),
        }
    }
}

fn parsed(text: &str) -> Value<'_> {
    json::parse(text.as_bytes(), Strictness::Lenient).unwrap_or(Value::Null)
}

/// The outline of a schema as JSON text. One that is its own outline keeps the spelling of its numbers.
fn outlined(schema: &Value<'_>) -> String {
    let text = data::text(schema);
    let outline = |schema| Some(outline(&schema)).filter(|it| *it != schema);
    serde_json::from_str(&text).ok().and_then(outline).map_or(text, |it| it.to_string())
}

/// The members of `part` that the rules of a class name, and whether each is required.
fn demanded<'v>(
    definition: &'v Value<'v>,
    rules: &'v RegisterRules,
    part: &str,
) -> Vec<(&'v str, bool)> {
    if part != "data_schema" {
        return Vec::new();
    }
    let paths = demanded_paths(definition, rules).into_iter();
    paths.map(|(path, is_required)| (path.split('.').next().unwrap_or(path), is_required)).collect()
}

/// The paths in the data that the rules of a class name, and whether each is required.
fn demanded_paths<'v>(definition: &'v Value<'v>, rules: &'v RegisterRules) -> Vec<(&'v str, bool)> {
    let unique = definition.get("unique").and_then(Value::as_array).unwrap_or_default();
    let unique =
        unique.iter().filter_map(Value::as_str).map(|it| UniqueField::new(it, rules.compare));
    let figures =
        rules.expires_field.iter().chain(&rules.conserved_field).map(|it| (it.as_str(), true));
    unique
        .flat_map(|it| it.paths().map(move |path| (path, !it.is_optional())))
        .chain(figures)
        .collect()
}

/// The required fields of an object in their order, then the others.
fn fields<'v>(object: &'v Value<'v>, demanded: &[(&'v str, bool)]) -> Vec<Field<'v>> {
    let required = object.get("required").and_then(Value::as_array).unwrap_or_default();
    let properties = object.get("properties").and_then(Value::as_object).unwrap_or_default();
    let mut names = Vec::from_iter(required.iter().filter_map(Value::as_str).map(|it| (it, true)));
    names.extend(demanded);
    names.extend(properties.iter().map(|(name, _)| (name.as_ref(), false)));
    names.sort_by_key(|(_, is_required)| !is_required);
    let mut fields: Vec<Field<'v>> = Vec::new();
    for (name, is_required) in names {
        let schema = json::member(properties, name)
            .or(object.get("additionalProperties"))
            .unwrap_or(&Value::Null);
        if !matches!(schema, Value::Bool(false)) && fields.iter().all(|known| known.name != name) {
            fields.push(Field { name, schema, is_required });
        }
    }
    fields
}

impl<'v> Field<'v> {
    /// The fields of its object, or of the objects in its list, and what joins their paths to its own.
    fn inner(&self) -> (&'static str, Vec<Field<'v>>) {
        match self.schema.get("items") {
            Some(items) => ("[].", fields(items, &[])),
            None => (".", fields(self.schema, &[])),
        }
    }

    fn is_decimal(&self) -> bool {
        self.text("format") == Some("decimal")
    }

    fn text(&self, keyword: &str) -> Option<&str> {
        self.schema.get(keyword)?.as_str()
    }

    fn choices(&self) -> Option<&[Value<'_>]> {
        self.schema
            .get("const")
            .map(std::slice::from_ref)
            .or_else(|| self.schema.get("enum")?.as_array())
    }

    fn types(&self) -> Vec<&str> {
        let types =
            self.schema.get("type").map(|it| it.as_array().unwrap_or(std::slice::from_ref(it)));
        types.unwrap_or_default().iter().filter_map(Value::as_str).collect()
    }

    fn hint(&self, is_in_table: bool) -> String {
        let mut parts = vec![if self.is_required { "Required" } else { "Optional" }.to_owned()];
        let words = self.types().into_iter().map(|name| match name {
            "string" if self.is_decimal() => "decimal number as text",
            "string" if self.text("format") == Some("date") => "date such as 2027-01-31",
            "string" if self.text("format") == Some("date-time") => {
                "time such as 2027-01-31T14:30:00Z"
            }
            "string" => "text",
            "integer" => "whole number",
            "boolean" => "true or false",
            "array" => "JSON list",
            "object" => "JSON object",
            other => other,
        });
        parts.push(words.collect::<Vec<_>>().join(" or "));
        if let Some(choices) = self.choices().filter(|_| is_in_table) {
            parts.push(choices.iter().map(data::plain).collect::<Vec<_>>().join(" or "));
        }
        for (keyword, before, after) in BOUNDS {
            parts.extend(
                self.schema.get(keyword).map(|it| format!("{before} {}{after}", data::text(it))),
            );
        }
        parts.extend(
            self.text("format")
                .filter(|format| {
                    !["decimal", "date", "date-time"].contains(format) || self.types().is_empty()
                })
                .map(|it| format!("in the format {it}")),
        );
        parts.extend(self.text("pattern").map(|it| format!("with the pattern {it}")));
        let inner = Vec::from_iter(self.inner().1.iter().map(|it| it.name));
        if !is_in_table && !inner.is_empty() {
            parts.push(format!("with the fields {}", inner.join(", ")));
        }
        parts.retain(|part| !part.is_empty());
        visible(&format!("{}. {}", parts.join(", "), self.text("description").unwrap_or_default()))
    }

    /// The types that `fields.js` may read it as; none if the schema allows all.
    fn input_types(&self) -> Vec<&str> {
        // Text keeps every digit of a decimal.
        if self.is_decimal() {
            return vec!["decimal"];
        }
        let format =
            self.text("format").filter(|format| ["date", "date-time", "time"].contains(format));
        let names =
            self.types().into_iter().filter(|name| *name != "null").map(|name| match name {
                "string" => format.unwrap_or(name),
                "array" | "object" => "json",
                _ => name,
            });
        let mut names = Vec::from_iter(names);
        names.extend(format.filter(|_| names.is_empty()));
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Whether an emptied input means `null`. Without a type, it does only if the field cannot be left out.
    fn is_nullable(&self) -> bool {
        match self.choices() {
            Some(choices) => choices.iter().any(Value::is_null),
            None => self.types().contains(&"null") || self.is_required && self.types().is_empty(),
        }
    }

    fn input(&self) -> Markup {
        let types = self.input_types();
        let kind = if let [kind] = types[..] { kind } else { "any" };
        let offered = (kind == "any").then(|| types.join(" "));
        let nullable =
            self.is_nullable().then_some(if self.is_required { "required" } else { "optional" });
        // A forgotten field must not become `null` unless the schema names that.
        let needs_value = self.is_required && !self.types().contains(&"null");
        let booleans = [Value::Bool(true), Value::Bool(false)];
        html! {
            label {
                bdi { (visible(self.text("title").unwrap_or(self.name))) }
                @match self.choices().or((kind == "boolean").then_some(&booleans[..])) {
                    Some(choices) => {
                        select data-field=(self.name) data-type="choice" data-nullable=[nullable] required[needs_value] {
                            @if choices.len() > 1 || !self.is_required { option value="" {} }
                            @for choice in choices { option value=(data::text(choice)) { (visible(&data::plain(choice))) } }
                        }
                    }
                    None => { input data-field=(self.name) data-type=(kind) data-types=[offered] data-nullable=[nullable] required[needs_value] autocomplete="off"; }
                }
                small { bdi { (self.hint(false)) } }
            }
        }
    }
}
