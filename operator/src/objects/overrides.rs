//! Merges `spec.podOverrides`, a PodTemplateSpec of the user, over the operator's template. Fields
//! that the operator depends on are restored afterwards.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::{
    manifest::name_of_elements,
    names::{ANNOTATION_CONFIG, CONTAINER},
};

/// The template, with the overrides merged over it. It keeps these labels.
pub(super) fn apply(
    overrides: Option<&Value>,
    labels: BTreeMap<String, String>,
    base: Value,
) -> Value {
    let Some(written @ Value::Object(_)) = overrides else { return base };
    let mut template = base.clone();
    merge(&mut template, written);
    for section in ["metadata", "spec"] {
        if !template[section].is_object() {
            template[section] = base[section].clone();
        }
    }
    for map in ["labels", "annotations"] {
        if !template["metadata"][map].is_object() {
            template["metadata"][map] = base["metadata"][map].clone();
        }
    }
    // Services, disruption budgets and policies select pods by these labels.
    for (key, value) in labels {
        template["metadata"]["labels"][key] = value.into();
    }
    let config = &base["metadata"]["annotations"][ANNOTATION_CONFIG];
    template["metadata"]["annotations"][ANNOTATION_CONFIG] = config.clone();
    restore_element(&mut template, &base, "containers", CONTAINER, Restore::IfMissing);
    restore_element(&mut template, &base, "volumes", "data", Restore::Always);
    template
}

/// When an element of the operator's template replaces what the overrides have made of it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Restore {
    IfMissing,
    Always,
}

/// Restores the element of that name in a list of the pod's spec.
fn restore_element(template: &mut Value, base: &Value, list: &str, name: &str, when: Restore) {
    let original = base["spec"][list]
        .as_array()
        .and_then(|items| items.iter().find(|item| item["name"] == name));
    let Some(original) = original else { return };
    if !template["spec"][list].is_array() {
        template["spec"][list] = base["spec"][list].clone();
    }
    let Some(items) = template["spec"][list].as_array_mut() else { return };
    match items.iter_mut().find(|item| item["name"] == name) {
        Some(item) if when == Restore::Always => *item = original.clone(),
        Some(_) => {}
        None => items.insert(0, original.clone()),
    }
}

/// Merges `over` into `base`: objects by field, lists of named elements by name, tolerations as the
/// union of both; anything else is replaced. Null removes a field.
pub(crate) fn merge(base: &mut Value, over: &Value) {
    match (base, over) {
        (Value::Object(base), Value::Object(over)) => {
            for (key, value) in over {
                merge_field(base, key, value);
            }
        }
        (base, over) => *base = over.clone(),
    }
}

fn merge_field(base: &mut Map<String, Value>, key: &str, over: &Value) {
    match (base.get_mut(key), over) {
        (_, Value::Null) => {
            base.remove(key);
        }
        (Some(Value::Array(base)), Value::Array(over)) if key == "tolerations" => {
            let further: Vec<_> =
                over.iter().filter(|item| !base.contains(item)).cloned().collect();
            base.extend(further);
        }
        (Some(Value::Array(base)), Value::Array(over)) => match name_of_elements(key) {
            Some(name) => merge_named(base, over, name),
            None => base.clone_from(over),
        },
        (Some(base), over) => merge(base, over),
        (None, over) => {
            base.insert(key.to_owned(), over.clone());
        }
    }
}

fn merge_named(base: &mut Vec<Value>, over: &[Value], name: &str) {
    for item in over {
        let same =
            |other: &&mut Value| item.get(name).is_some() && other.get(name) == item.get(name);
        match base.iter_mut().find(same) {
            Some(other) => merge(other, item),
            None => base.push(item.clone()),
        }
    }
}
