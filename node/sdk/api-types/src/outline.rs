//! A schema as one tree of `type`, `properties` and `items`, for forms, columns and the check of paths.
//!
//! It is no verdict: it follows references, and merges combinations, so it describes each field that a value may have.

use serde_json::{Map, Value};

/// The deepest level of fields that an outline has. A schema may refer to itself.
const DEPTH_MAX: usize = 12;

/// The most schema objects that are visited for one outline.
const VISITS_MAX: usize = 20_000;

/// The outline of a schema. One without references and combinations is its own outline.
pub fn outline(schema: &Value) -> Value {
    Outliner { root: schema, visits: 0, open: Vec::new() }.of(schema, 0)
}

struct Outliner<'s> {
    root: &'s Value,
    visits: usize,
    /// The references that are being followed.
    open: Vec<&'s str>,
}

impl<'s> Outliner<'s> {
    fn of(&mut self, schema: &'s Value, depth: usize) -> Value {
        let Value::Object(keywords) = schema else { return schema.clone() };
        self.visits += 1;
        if self.visits > VISITS_MAX {
            return Value::Bool(true);
        }
        let mut own = Map::new();
        for (keyword, value) in keywords {
            let value = match (keyword.as_str(), value) {
                (
                    "$ref" | "allOf" | "anyOf" | "oneOf" | "$defs" | "definitions" | "components",
                    _,
                ) => continue,
                ("properties", Value::Object(all)) => {
                    all.iter().map(|(name, it)| (name.clone(), self.of(it, depth + 1))).collect()
                }
                ("items" | "additionalProperties", _) => self.of(value, depth + 1),
                _ => value.clone(),
            };
            own.insert(keyword.clone(), value);
        }
        if let Some(reference) = schema["$ref"].as_str()
            && let Some(target) =
                reference.split_once('#').and_then(|(_, pointer)| self.root.pointer(pointer))
            && depth <= DEPTH_MAX
            && self.open.len() <= 4 * DEPTH_MAX
            && !self.open.contains(&reference)
        {
            self.open.push(reference);
            add(&mut own, self.of(target, depth));
            self.open.pop();
        }
        for part in self.parts(&schema["allOf"], depth) {
            add(&mut own, part);
        }
        for keyword in ["anyOf", "oneOf"] {
            add(&mut own, either(self.parts(&schema[keyword], depth)));
        }
        Value::Object(own)
    }

    fn parts(&mut self, list: &'s Value, depth: usize) -> Vec<Value> {
        list.as_array().into_iter().flatten().map(|it| self.of(it, depth)).collect()
    }
}

/// Adds a schema that applies too. Of a keyword that both have, the first stays.
fn add(own: &mut Map<String, Value>, other: Value) {
    let Value::Object(other) = other else { return };
    for (keyword, value) in other {
        match (keyword.as_str(), own.get_mut(&keyword), value) {
            ("properties", Some(Value::Object(all)), Value::Object(more)) => {
                for (name, member) in more {
                    match all.get_mut(&name) {
                        Some(Value::Object(known)) => add(known, member),
                        Some(_) | None => drop(all.insert(name, member)),
                    }
                }
            }
            ("required", Some(Value::Array(all)), Value::Array(more)) => all.extend(more),
            (_, Some(_), _) => {}
            (_, None, value) => drop(own.insert(keyword, value)),
        }
    }
}

/// What some alternatives allow together. Beside `null`, a single one keeps all its keywords.
fn either(mut all: Vec<Value>) -> Value {
    let mut types = Vec::new();
    for given in all.iter().map(|it| &it["type"]) {
        types.extend(
            given.as_array().map_or(std::slice::from_ref(given), Vec::as_slice).iter().cloned(),
        );
    }
    let decimal = all.iter().find(|it| it["format"] == "decimal").map(|it| it["format"].clone());
    all.retain(|it| it["type"] != "null");
    let is_single = all.len() == 1;
    let mut merged = Map::new();
    for mut alternative in all {
        if let Some(keywords) = alternative.as_object_mut().filter(|_| !is_single) {
            keywords.retain(|keyword, _| ["properties", "items"].contains(&keyword.as_str()));
        }
        add(&mut merged, alternative);
    }
    merged.remove("type");
    merged.extend(decimal.map(|it| ("format".to_owned(), it)));
    types.dedup();
    if !types.is_empty() && !types.contains(&Value::Null) {
        merged.insert("type".to_owned(), types.into());
    }
    Value::Object(merged)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn references_and_optional_fields_become_one_tree() {
        let schema = json!({
            "$defs": {"Part": {"type": "object", "required": ["id"], "properties": {"id": {"type": "string"}, "of": {"$ref": "#/$defs/Part"}}}},
            "properties": {
                "part": {"anyOf": [{"$ref": "#/$defs/Part"}, {"type": "null"}]},
                "price": {"anyOf": [{"type": "number", "minimum": 0}, {"type": "string"}]},
            },
            "allOf": [{"properties": {"km": {"type": "integer"}}, "required": ["km"]}],
        });
        let part = json!({"type": ["object", "null"], "required": ["id"], "properties": {"id": {"type": "string"}, "of": {}}});
        let fields = json!({"part": part, "price": {"type": ["number", "string"]}, "km": {"type": "integer"}});
        assert_eq!(outline(&schema), json!({"properties": fields, "required": ["km"]}));
    }
}
