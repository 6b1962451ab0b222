//! Compares a manifest with the object that exists. Defaults that the API server fills in, its
//! notation of quantities, omitted empty fields and fields of other managers are not differences.
//! Otherwise the operator would write an unchanged object again and again.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::quantity::billionths;

/// Whether `live` has everything that `desired` has.
pub(super) fn is_within(desired: &Value, live: &Value) -> bool {
    is_value_within("", desired, live, false)
}

/// The values of `live` that differ from those of `desired`, by the path of their field.
pub(super) fn differences(desired: &Value, live: &Value) -> BTreeMap<String, Value> {
    let mut differences = BTreeMap::new();
    let root = Comparison { path: String::new(), field: "", desired, live, quantities: false };
    let mut pending = vec![root];
    while let Some(Comparison { path, field, desired, live, quantities }) = pending.pop() {
        if is_value_within(field, desired, live, quantities) {
            continue;
        }
        match (desired, live, name_of_elements(field)) {
            (Value::Object(fields), Value::Object(_), _) => {
                for (key, value) in fields {
                    pending.push(Comparison {
                        path: format!("{path}.{key}"),
                        field: key,
                        desired: value,
                        live: &live[key],
                        quantities: quantities || has_quantities(field),
                    });
                }
            }
            (Value::Array(items), Value::Array(live_items), Some(key))
                if items.iter().all(|item| item[key].is_string()) =>
            {
                for item in items {
                    let live_item = live_items.iter().find(|live_item| live_item[key] == item[key]);
                    pending.push(Comparison {
                        path: format!("{path}[{}]", item[key].as_str().unwrap_or_default()),
                        field: "",
                        desired: item,
                        live: live_item.unwrap_or(&Value::Null),
                        quantities: false,
                    });
                }
            }
            _ => {
                differences.insert(path, live.clone());
            }
        }
    }
    differences
}

/// The two values at one place in an object.
struct Comparison<'a> {
    /// The place, such as `.spec.containers[cairn].image`.
    path: String,
    /// The name of the field that has the values; empty for elements of a list.
    field: &'a str,
    desired: &'a Value,
    live: &'a Value,
    /// Whether strings at this place are Kubernetes quantities.
    quantities: bool,
}

fn has_quantities(field: &str) -> bool {
    matches!(field, "requests" | "limits" | "sizeLimit" | "divisor")
}

/// Compares the value of a field. `quantities`: strings in it are Kubernetes quantities.
fn is_value_within(field: &str, desired: &Value, live: &Value, quantities: bool) -> bool {
    let quantities = quantities || has_quantities(field);
    match (desired, live) {
        (desired, Value::Null) => is_empty(desired),
        (Value::Null, live) => is_empty(live),
        (Value::Object(desired), Value::Object(live)) => {
            is_object_within(desired, live, quantities)
        }
        (Value::Array(desired), Value::Array(live)) => is_list_within(field, desired, live),
        (Value::Number(a), Value::Number(b)) => a == b || a.as_f64() == b.as_f64(),
        (Value::String(a), Value::String(b)) => {
            a == b || (quantities && billionths(a).is_some() && billionths(a) == billionths(b))
        }
        // A quantity may be a number or a string, and so may an IntOrString.
        (Value::String(text), Value::Number(number))
        | (Value::Number(number), Value::String(text)) => {
            let number = number.to_string();
            *text == number || (quantities && billionths(text) == billionths(&number))
        }
        (a, b) => a == b,
    }
}

fn is_object_within(
    desired: &Map<String, Value>,
    live: &Map<String, Value>,
    quantities: bool,
) -> bool {
    desired.iter().all(|(key, value)| {
        let live = live.get(key).unwrap_or(&Value::Null);
        is_value_within(key, value, live, quantities)
    })
}

/// Lists are compared element by element. Lists with named elements may have further elements.
fn is_list_within(field: &str, desired: &[Value], live: &[Value]) -> bool {
    let Some(key) = name_of_elements(field) else {
        return desired.len() == live.len()
            && desired.iter().zip(live).all(|(desired, live)| is_within(desired, live));
    };
    desired.iter().all(|element| {
        live.iter().any(|other| other.get(key) == element.get(key) && is_within(element, other))
    })
}

/// The field that identifies the elements of a list, for lists that several managers write to.
pub(crate) fn name_of_elements(field: &str) -> Option<&'static str> {
    match field {
        "containers" | "initContainers" | "volumes" | "env" | "imagePullSecrets" | "ports" => {
            Some("name")
        }
        "volumeMounts" => Some("mountPath"),
        "ownerReferences" => Some("uid"),
        _ => None,
    }
}

/// Whether the API server omits the value when it stores an object.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Bool(true) => false,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn defaults_of_the_api_server_are_no_difference_and_edits_are() {
        #[rustfmt::skip]
        let table = [
            (json!({"a": 1}),                 json!({"a": 1, "b": 2}),            true,  "a default is filled in"),
            (json!({"a": 1, "b": 2}),         json!({"a": 1}),                    false, "a field is gone"),
            (json!({"a": {"b": 1}}),          json!({"a": {"b": 2}}),             false, "a field within is another"),
            (json!({"a": {"b": 1}}),          json!({"a": 1}),                    false, "a field is of another kind"),
            (json!({"a": {}, "b": [], "c": null, "d": false, "e": 0, "f": ""}), json!({}), true, "empty values are not stored"),
            (json!({"a": true}),              json!({}),                          false, "true is not empty"),
            (json!({"a": null}),              json!({"a": {}}),                   true,  "null and empty are equal"),
            (json!({"a": null}),              json!({"a": 1}),                    false, "null means absent"),
            (json!({"a": 1.0}),               json!({"a": 1}),                    true,  "numbers are equal by value"),
            (json!({"port": "http"}),         json!({"port": 80}),                false, "a name is not a number"),
            (json!({"port": "80"}),           json!({"port": 80}),                true,  "an IntOrString may be either"),
            (json!({"requests": {"memory": "1024Mi"}}), json!({"requests": {"memory": "1Gi"}}),  true,  "quantities are equal by value"),
            (json!({"limits": {"cpu": "1000m"}}),       json!({"limits": {"cpu": "1"}}),         true,  "and so is a CPU"),
            (json!({"limits": {"cpu": 2}}),             json!({"limits": {"cpu": "2"}}),         true,  "even one that was written as a number"),
            (json!({"limits": {"cpu": "0.5"}}),         json!({"limits": {"cpu": "500m"}}),      true,  "or as a fraction"),
            (json!({"requests": {"memory": "1G"}}),     json!({"requests": {"memory": "1Gi"}}),  false, "decimal is not binary"),
            (json!({"requests": {"memory": "1e3"}}),    json!({"requests": {"memory": "1k"}}),   true,  "an exponent"),
            (json!({"requests": {"memory": "?"}}),      json!({"requests": {"memory": "!"}}),    false, "other strings are compared as text"),
            (json!({"labels": {"size": "1000m"}}),      json!({"labels": {"size": "1"}}),        false, "a label is not a quantity"),
            (json!({"command": ["a", "b"]}),  json!({"command": ["a", "b"]}),     true,  "a list"),
            (json!({"command": ["a", "b"]}),  json!({"command": ["a", "b", "c"]}), false, "a list of another length"),
            (json!({"command": ["a", "b"]}),  json!({"command": ["b", "a"]}),     false, "a list in another order"),
            (json!({"rules": [{"a": 1}]}),    json!({"rules": [{"a": 1, "b": 2}]}), true, "elements have defaults too"),
            (json!({"env": [{"name": "A", "value": "1"}]}), json!({"env": [{"name": "B"}, {"name": "A", "value": "1"}]}), true, "others add elements with other names"),
            (json!({"env": [{"name": "A", "value": "1"}]}), json!({"env": [{"name": "A", "value": "2"}]}), false, "our element was changed"),
            (json!({"env": [{"name": "A"}]}), json!({"env": []}),                 false, "our element was removed"),
            (json!({"env": [{"name": "A", "value": ""}]}), json!({"env": [{"name": "A"}]}), true, "an empty value is not stored"),
        ];
        for (desired, live, expected, why) in table {
            assert_eq!(is_within(&desired, &live), expected, "{why}: {desired} in {live}");
        }
    }
}
