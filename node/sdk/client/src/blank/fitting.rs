//! Searches for the least value that a JSON Schema allows.
//!
//! The keywords only suggest candidates. The ledger's own check decides which of them fit.

use cairn_ledger::class::Schema;
use serde_json::{Map, Value, json};

use super::{numbers::numbers, texts::texts};
use crate::terms::value_of;

/// The deepest level of fields and references. A schema may refer to itself.
const DEPTH_MAX: usize = 24;

/// The most combinations of alternatives that are tried for one value.
const VARIANTS_MAX: usize = 16;

/// The most bytes of schemas and candidates that one search reads.
const WORK_MAX: usize = 8 << 20;

/// What following one reference or combination counts as, in bytes.
const VISIT_WORK: usize = 64;

/// Schemas that all apply to one value.
#[derive(Clone, Default)]
pub(super) struct Keywords<'s>(Vec<&'s Value>);

struct Search<'s> {
    /// The whole schema as `$defs/root`, so that its references hold beside any of its parts.
    document: &'s Value,
    work_left: usize,
    invents: bool,
}

/// The least object that fits, if the search finds one. Unless it `invents`, it has no text for a pattern, and never
/// chooses among the values of an `enum`.
pub(super) fn least_object(mut schema: Value, invents: bool) -> Option<Value> {
    let root = schema.as_object_mut()?;
    root.remove("$id");
    root.remove("id");
    let dialect = root.remove("$schema");
    move_references(&mut schema);
    let mut document = json!({"$defs": {"root": schema}});
    if let Some(dialect) = dialect {
        document["$schema"] = dialect;
    }
    let schemas = [&json!({"type": "object"}), &document["$defs"]["root"]];
    Search { document: &document, work_left: WORK_MAX, invents }.least(&schemas, &[], 0)
}

impl<'s> Keywords<'s> {
    /// Each value of a keyword.
    pub(super) fn all(&self, keyword: &str) -> impl Iterator<Item = &'s Value> {
        self.0.iter().filter_map(move |schema| schema.get(keyword))
    }

    /// The greatest value of a keyword such as `minLength`, or 0.
    pub(super) fn least_count(&self, keyword: &str) -> usize {
        self.all(keyword).filter_map(Value::as_f64).fold(0.0, f64::max) as usize
    }

    fn allow(&self, kind: &str) -> bool {
        self.all("type").all(|types| {
            types == kind || types.as_array().is_some_and(|types| types.contains(&kind.into()))
        })
    }

    /// The schemas of an element of an array, by any draft.
    fn of_element(&self, at: usize) -> Vec<&'s Value> {
        let mut schemas = Vec::new();
        for schema in &self.0 {
            let (first, rest) = match &schema["items"] {
                first @ Value::Array(_) => (first, schema.get("additionalItems")),
                _ => (&schema["prefixItems"], schema.get("items")),
            };
            schemas.extend(first.get(at).or(rest));
            let contained = schema["minContains"].as_u64().unwrap_or(1);
            schemas.extend(schema.get("contains").filter(|_| (at as u64) < contained));
        }
        schemas
    }

    /// The names that an object needs.
    fn needed_names(&self) -> Vec<&'s str> {
        let names_in =
            |list: &'s Value| list.as_array().into_iter().flatten().filter_map(Value::as_str);
        let mut names = Vec::new();
        let mut pending = Vec::from_iter(self.all("required").flat_map(names_in));
        let listed = self.all("properties").filter_map(Value::as_object).flatten();
        let mut listed =
            listed.filter(|(_, schema)| **schema != false).map(|(name, _)| name.as_str());
        let count = self.least_count("minProperties");
        while let Some(name) =
            pending.pop().or_else(|| listed.next().filter(|_| names.len() < count))
        {
            if !names.contains(&name) {
                names.push(name);
                let dependencies = self.all("dependentRequired").chain(self.all("dependencies"));
                pending.extend(dependencies.flat_map(|by_name| names_in(&by_name[name])));
            }
        }
        names
    }
}

impl<'s> Search<'s> {
    /// The first candidate that fits all schemas, and is not `taken`.
    fn least(&mut self, schemas: &[&'s Value], taken: &[Value], depth: usize) -> Option<Value> {
        if depth > DEPTH_MAX {
            return None;
        }
        let rules = self.rules(schemas)?;
        let accepts = |search: &mut Self, candidate: &Value| {
            !taken.contains(candidate) && search.fits(&rules, candidate)
        };
        if accepts(self, &Value::Null) {
            return Some(Value::Null);
        }
        for keywords in self.variants(schemas, 0) {
            let mut scalars = scalars(&keywords, taken.len(), self.invents);
            while let Some(scalar) = scalars.next().filter(|_| self.work_left > 0) {
                if accepts(self, &scalar) {
                    return Some(scalar);
                }
            }
            let array = keywords.allow("array").then(|| self.array(&keywords, depth)).flatten();
            if let Some(array) = array.filter(|array| accepts(self, array)) {
                return Some(array);
            }
            let object = keywords.allow("object").then(|| self.object(&keywords, depth)).flatten();
            if let Some(object) = object.filter(|object| accepts(self, object)) {
                return Some(object);
            }
        }
        None
    }

    fn array(&mut self, keywords: &Keywords<'s>, depth: usize) -> Option<Value> {
        let contained = keywords.all("contains").count().min(1);
        let count = keywords.least_count("minItems").max(keywords.least_count("minContains"));
        let is_unique = keywords.all("uniqueItems").any(|is_set| *is_set == true);
        let mut elements = Vec::new();
        for at in 0..count.max(contained) {
            let taken = if is_unique { &elements[..] } else { &[] };
            elements.push(self.least(&keywords.of_element(at), taken, depth + 1)?);
        }
        Some(elements.into())
    }

    fn object(&mut self, keywords: &Keywords<'s>, depth: usize) -> Option<Value> {
        let mut members = Map::new();
        for name in keywords.needed_names() {
            let mut schemas = Vec::new();
            for schema in &keywords.0 {
                let mut own = Vec::from_iter(schema["properties"].get(name));
                for (pattern, member) in
                    schema["patternProperties"].as_object().into_iter().flatten()
                {
                    let rules = self.rules(&[&json!({"pattern": pattern})])?;
                    own.extend(self.fits(&rules, &name.into()).then_some(member));
                }
                schemas.extend(schema.get("additionalProperties").filter(|_| own.is_empty()));
                schemas.extend(own);
            }
            members.insert(name.to_owned(), self.least(&schemas, &[], depth + 1)?);
        }
        Some(members.into())
    }

    /// The keywords of these schemas and of their parts, for each choice among their alternatives.
    fn variants(&mut self, schemas: &[&'s Value], depth: usize) -> Vec<Keywords<'s>> {
        let mut variants = vec![Keywords(schemas.to_vec())];
        if depth > DEPTH_MAX || self.spend(VISIT_WORK * (1 + schemas.len())).is_none() {
            return Vec::new();
        }
        for choices in schemas.iter().flat_map(|schema| choices_in(self.document, schema)) {
            let choices = choices.iter().flat_map(|parts| self.variants(parts, depth + 1));
            let choices = Vec::from_iter(choices.take(VARIANTS_MAX));
            let combined = variants.iter().flat_map(|known| {
                choices.iter().map(move |choice| Keywords([&known.0[..], &choice.0].concat()))
            });
            variants = combined.take(VARIANTS_MAX).collect();
        }
        variants
    }

    /// The ledger's check for these schemas.
    fn rules(&mut self, schemas: &[&Value]) -> Option<Schema> {
        let mut whole = Value::Object(Map::new());
        if !schemas.is_empty() {
            whole["allOf"] = schemas.iter().copied().cloned().collect();
        }
        if whole.to_string().contains("\"$ref\"") {
            whole["$defs"] = self.document["$defs"].clone();
        }
        if let Some(dialect) = self.document.get("$schema") {
            whole["$schema"] = dialect.clone();
        }
        let text = whole.to_string();
        self.spend(VISIT_WORK + text.len())?;
        Schema::parse(text.as_bytes()).ok()
    }

    fn fits(&mut self, rules: &Schema, candidate: &Value) -> bool {
        let text = candidate.to_string();
        self.spend(VISIT_WORK + text.len()).is_some()
            && value_of("metadata", &text).is_ok_and(|value| rules.check_value(&value, "").is_ok())
    }

    fn spend(&mut self, work: usize) -> Option<()> {
        self.work_left = self.work_left.saturating_sub(work);
        (self.work_left > 0).then_some(())
    }
}

/// The candidates that need no search, the blank ones first. They suffice for `taken` other values and one more.
fn scalars(
    keywords: &Keywords<'_>,
    taken: usize,
    invents: bool,
) -> impl Iterator<Item = Value> + use<> {
    let listed = keywords.all("enum").filter_map(Value::as_array).flatten();
    let mut listed = Vec::from_iter(keywords.all("const").chain(listed).cloned());
    let has_list = !listed.is_empty();
    if !invents
        && listed.iter().any(|value| *value != listed[0])
        && keywords.all("const").next().is_none()
    {
        listed.clear();
    }
    let has_texts =
        keywords.allow("string") && (invents || keywords.all("pattern").next().is_none());
    let numbers = numbers(keywords, taken);
    let is_decimal = keywords.all("format").any(|format| format == "decimal");
    let decimals = Vec::from_iter(numbers.iter().filter(|_| is_decimal).map(Value::to_string));
    let texts = (!has_list && has_texts).then(|| texts(keywords, taken));
    let texts = decimals.into_iter().chain(texts.into_iter().flatten()).map(Value::from);
    let others = texts.chain(numbers).chain([json!(false), json!(true)]).filter(move |_| !has_list);
    [json!(""), json!(0), json!(false)].into_iter().chain(listed).chain(others)
}

/// For each keyword that brings in other schemas, its alternatives. Each alternative is a list of schemas.
fn choices_in<'s>(document: &'s Value, schema: &'s Value) -> Vec<Vec<Vec<&'s Value>>> {
    let parts = |keyword: &str| Vec::from_iter(schema[keyword].as_array().into_iter().flatten());
    let present =
        |keywords: &[&str]| Vec::from_iter(keywords.iter().filter_map(|name| schema.get(name)));
    let mut always = parts("allOf");
    always.extend(schema["$ref"].as_str().and_then(|target| document.pointer(target.get(1..)?)));
    let mut choices = Vec::from_iter((!always.is_empty()).then(|| vec![always]));
    for alternatives in [parts("anyOf"), parts("oneOf")] {
        choices.push(alternatives.into_iter().map(|alternative| vec![alternative]).collect());
    }
    if schema.get("if").is_some() {
        choices.push(vec![present(&["else"]), present(&["if", "then"])]);
    }
    let dependent = ["dependentSchemas", "dependencies"].map(|keyword| schema[keyword].as_object());
    for (_, part) in dependent.into_iter().flatten().flatten().filter(|(_, part)| part.is_object())
    {
        choices.push(vec![Vec::new(), vec![part]]);
    }
    choices.retain(|alternatives| !alternatives.is_empty());
    choices
}

/// Lets each reference point into `$defs/root`.
fn move_references(schema: &mut Value) {
    match schema {
        Value::Array(elements) => elements.iter_mut().for_each(move_references),
        Value::Object(members) => {
            for (name, member) in members {
                match member.as_str().and_then(|target| target.split_once('#')) {
                    Some((_, pointer)) if name == "$ref" => {
                        *member = format!("#/$defs/root{pointer}").into();
                    }
                    _ => move_references(member),
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The least value of a required field.
    fn least(field: &Value) -> Option<Value> {
        let code = json!({"type": "string", "pattern": "^[A-Z]{3}$"});
        let schema =
            json!({"$defs": {"code": code}, "required": ["a"], "properties": {"a": field}});
        least_object(schema, true).map(|object| object["a"].clone())
    }

    #[test]
    fn a_required_field_gets_the_least_value_that_fits() {
        let code = json!({"$ref": "#/$defs/code"});
        #[rustfmt::skip]
        let table = [
            (json!({}),                                                                json!(null)),
            (json!({"type": ["string", "null"]}),                                      json!(null)),
            (json!({"type": "boolean"}),                                               json!(false)),
            (json!({"type": "string", "minLength": 3}),                                json!("---")),
            (json!({"type": "string", "format": "date"}),                              json!("")),
            (json!({"type": "string", "format": "decimal", "exclusiveMinimum": 0}),    json!("1")),
            (json!({"type": "string", "pattern": "^O-[0-9]+$"}),                       json!("O-0")),
            (json!({"type": "string", "pattern": "^O-\\d+$", "minLength": 5}),         json!("O-000")),
            (json!({"type": "string", "pattern": "^(a|bcd)$", "minLength": 2}),        json!("bcd")),
            (json!({"type": "string", "pattern": "^[^@\\s]+@[\\wä]+\\.\\S{2,}$"}),     json!("0@0.00")),
            (json!({"type": "string", "pattern": "^x", "minLength": 3}),               json!("x--")),
            (json!({"enum": ["sale", "gift"]}),                                        json!("sale")),
            (json!({"enum": ["sale", ""]}),                                            json!("")),
            (json!({"const": {"b": 1}}),                                               json!({"b": 1})),
            (json!({"type": "number", "minimum": -5}),                                 json!(0)),
            (json!({"type": "number", "minimum": 0.01}),                               json!(0.01)),
            (json!({"type": "integer", "exclusiveMinimum": 7, "multipleOf": 5}),       json!(10)),
            (json!({"type": "number", "exclusiveMinimum": 0.2, "multipleOf": 0.1}),    json!(0.3)),
            (json!({"type": "number", "exclusiveMinimum": 0, "exclusiveMaximum": 1}),  json!(0.5)),
            (json!({"type": "integer", "exclusiveMaximum": -3}),                       json!(-4)),
            (json!({"type": "array", "minItems": 2, "items": code}),                   json!(["AAA", "AAA"])),
            (json!({"type": "array", "minItems": 2, "items": code, "uniqueItems": true}), json!(["AAA", "BBB"])),
            (json!({"type": "array", "contains": {"const": 4}}),                       json!([4])),
            (json!({"oneOf": [code, {"type": "array", "minItems": 1}]}),               json!("AAA")),
            (json!({"type": "string", "not": {"const": ""}}),                          json!("0")),
            (json!({"type": "object", "minProperties": 1, "properties": {"b": code}}), json!({"b": "AAA"})),
            (json!({"type": "object", "required": ["b"], "dependentRequired": {"b": ["c"]},
                    "patternProperties": {"^c": code}}),                               json!({"b": null, "c": "AAA"})),
            (json!({"type": "object", "required": ["b"], "if": {"required": ["b"]},
                    "then": {"required": ["c"]}}),                                     json!({"b": null, "c": null})),
        ];
        for (field, expected) in table {
            assert_eq!(least(&field), Some(expected), "{field}");
        }
    }

    #[test]
    fn without_inventing_only_blank_and_single_values_fit() {
        let table = [
            (json!({"type": "string", "minLength": 2}), Some(json!({"a": "--"}))),
            (json!({"enum": ["sale"]}), Some(json!({"a": "sale"}))),
            (json!({"enum": ["sale", "gift"]}), None),
            (json!({"type": "string", "pattern": "^O-[0-9]+$"}), None),
        ];
        for (field, expected) in table {
            let schema = json!({"required": ["a"], "properties": {"a": field}});
            assert_eq!(least_object(schema, false), expected, "{field}");
        }
    }

    #[test]
    fn the_search_ends_where_nothing_fits() {
        for field in [
            json!(false),
            json!({"type": "string", "pattern": "^(?=sale)"}),
            json!({"type": "string", "minLength": 1_000_000_000}),
            json!({"type": "array", "minItems": 1_000_000_000}),
            json!({"type": "object", "$ref": "#"}),
        ] {
            assert_eq!(least(&field), None, "{field}");
        }
    }
}
