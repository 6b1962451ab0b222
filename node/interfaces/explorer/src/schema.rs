//! The schemas of a class, as a table to read and as a form to fill in.

use cairn_api_types::ClassVersion;
use cairn_ledger::json::{self, Strictness, Value};
use maud::{Markup, html};

use crate::data::{self, visible};

/// Keywords with the words before and after their values.
const BOUNDS: [(&str, &str, &str); 8] = [
    ("minimum", "at least", ""),
    ("exclusiveMinimum", "more than", ""),
    ("maximum", "at most", ""),
    ("exclusiveMaximum", "less than", ""),
    ("minLength", "length at least", ""),
    ("maxLength", "length at most", ""),
    ("minItems", "at least", " in the list"),
    ("maxItems", "at most", " in the list"),
];

/// A member at the top of the data or the metadata.
struct Field<'v> {
    name: &'v str,
    schema: &'v Value<'v>,
    is_required: bool,
}

/// The fields of `part`, which is `data_schema` or `metadata_schema`. Empty if the class lacks that schema.
pub(super) fn table(class: &ClassVersion, part: &str, heading: &str) -> Markup {
    let definition = definition(class);
    let fields = fields(&definition, part);
    html! {
        @if let Some(schema) = definition.get(part) {
            h2 { (heading) }
            @if !fields.is_empty() {
                table.fields {
                    thead { tr { th { "Field" } th { "Value" } } }
                    tbody { @for field in &fields { tr { td { bdi { (visible(field.name)) } } td { bdi { (field.hint(true)) } } } } }
                }
            }
            details { summary { "The whole schema" } pre { (visible(&data::text(schema))) } }
        }
    }
}

/// An input for each field of `part`; `None` if the class names no field. `fields.js` reads them.
pub(super) fn inputs(class: &ClassVersion, part: &str) -> Option<Markup> {
    let definition = definition(class);
    let fields = fields(&definition, part);
    (!fields.is_empty()).then(|| html! { @for field in &fields { (field.input()) } })
}

fn definition(class: &ClassVersion) -> Value<'_> {
    json::parse(class.definition.get().as_bytes(), Strictness::Lenient).unwrap_or(Value::Null)
}

/// The required fields in their order, then the others. Unique fields are required.
fn fields<'v>(definition: &'v Value<'v>, part: &str) -> Vec<Field<'v>> {
    let keyword = |name: &str| definition.get(part)?.get(name);
    let unique = definition.get("unique").filter(|_| part == "data_schema");
    let required =
        [keyword("required"), unique].into_iter().flatten().filter_map(Value::as_array).flatten();
    let required = required.filter_map(Value::as_str).map(|name| (name, true));
    let properties = keyword("properties").and_then(Value::as_object).unwrap_or_default();
    let mut fields: Vec<Field<'v>> = Vec::new();
    for (name, is_required) in
        required.chain(properties.iter().map(|(name, _)| (name.as_ref(), false)))
    {
        let schema = json::member(properties, name)
            .or(keyword("additionalProperties"))
            .unwrap_or(&Value::Null);
        if !matches!(schema, Value::Bool(false)) && fields.iter().all(|known| known.name != name) {
            fields.push(Field { name, schema, is_required });
        }
    }
    fields
}

impl Field<'_> {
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

    fn hint(&self, with_choices: bool) -> String {
        let mut parts = vec![if self.is_required { "Required" } else { "Optional" }.to_owned()];
        let words = self.types().into_iter().map(|name| match name {
            "string" => "text",
            "integer" => "whole number",
            "boolean" => "true or false",
            "array" => "JSON list",
            "object" => "JSON object",
            other => other,
        });
        parts.push(words.collect::<Vec<_>>().join(" or "));
        if let Some(choices) = self.choices().filter(|_| with_choices) {
            parts.push(choices.iter().map(data::plain).collect::<Vec<_>>().join(" or "));
        }
        for (keyword, before, after) in BOUNDS {
            parts.extend(
                self.schema.get(keyword).map(|it| format!("{before} {}{after}", data::text(it))),
            );
        }
        parts.retain(|part| !part.is_empty());
        visible(&format!("{}. {}", parts.join(", "), self.text("description").unwrap_or_default()))
    }

    fn input(&self) -> Markup {
        let kind = self.types().into_iter().find(|name| *name != "null").unwrap_or("string");
        let booleans = [Value::Bool(true), Value::Bool(false)];
        html! {
            label {
                bdi { (visible(self.text("title").unwrap_or(self.name))) }
                @match self.choices().or((kind == "boolean").then_some(&booleans[..])) {
                    Some(choices) => {
                        select data-field=(self.name) data-type="choice" required[self.is_required] {
                            @if choices.len() > 1 || !self.is_required { option value="" {} }
                            @for choice in choices { option value=(data::text(choice)) { (visible(&data::plain(choice))) } }
                        }
                    }
                    None => { input data-field=(self.name) data-type=(kind) required[self.is_required] autocomplete="off"; }
                }
                small { bdi { (self.hint(false)) } }
            }
        }
    }
}
