//! Schemas that cannot be derived from types: objects with open fields, and Kubernetes' types with
//! stricter checks.
//! `schemars` takes schemas as JSON, so they are built with `json!`.

use kube::core::Rule;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

use super::rules;

/// A property that only exists so that a CEL rule can reject it: CEL does not see fields without a
/// schema.
fn refused(kind: &str) -> Value {
    match kind {
        "object" => json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true }),
        "string" => json!({ "type": "string", "maxLength": 1024 }),
        "array" => json!({ "type": "array", "items": refused("string") }),
        _ => json!({ "type": kind }),
    }
}

fn open(properties: Value) -> Value {
    json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true, "properties": properties })
}

/// An object whose fields the API server does not check.
pub(super) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

fn texts(most: usize, length: usize) -> Value {
    json!({
        "type": "object", "maxProperties": most,
        "additionalProperties": { "type": "string", "maxLength": length },
    })
}

fn with_rules(mut schema: Value, rules: Vec<Rule>) -> Schema {
    schema["x-kubernetes-validations"] = json!(rules);
    Schema::try_from(schema).expect("an object is a schema")
}

/// Times by the names of validators.
pub(super) fn times(_: &mut SchemaGenerator) -> Schema {
    let mut schema = texts(128, 40);
    schema["additionalProperties"]["format"] = "date-time".into();
    // The format alone admits times that the operator could not read.
    schema["additionalProperties"]["pattern"] = r"^2\d{3}-\d\d-\d\dT\d\d:\d\d:\d\dZ$".into();
    Schema::try_from(schema).expect("an object is a schema")
}

/// A PodTemplateSpec. Only the rejected fields have a schema.
pub(super) fn pod_overrides(_: &mut SchemaGenerator) -> Schema {
    let spec: serde_json::Map<_, _> =
        rules::POD_FIELDS.iter().map(|(field, kind)| ((*field).into(), refused(kind))).collect();
    let metadata = json!({ "labels": texts(32, 63), "annotations": texts(64, 4096) });
    let all = open(json!({ "metadata": open(metadata), "spec": open(spec.into()) }));
    with_rules(all, [rules::pod_metadata_is_ours(), rules::pod_fields_are_ours()].concat())
}

/// Fields of `cairn.toml`. Only the rejected ones have a schema.
pub(super) fn config(_: &mut SchemaGenerator) -> Schema {
    let mut top = serde_json::Map::new();
    let mut api = serde_json::Map::new();
    for (field, kind, _) in rules::CONFIG_FIELDS {
        match field.split_once('.') {
            None => top.insert(field.into(), refused(kind)),
            Some((_, field)) => api.insert(field.into(), refused(kind)),
        };
    }
    top.insert("api".into(), open(api.into()));
    let tikv = [
        ("pd", "array"),
        ("prefix", "string"),
        ("keyspace", "string"),
        ("tls", "object"),
        ("cache_mib", "integer"),
    ];
    let tikv: serde_json::Map<_, _> =
        tikv.into_iter().map(|(field, kind)| (field.into(), refused(kind))).collect();
    top.insert("tikv".into(), open(tikv.into()));
    with_rules(open(top.into()), rules::config_fields_are_ours())
}

/// A quantity as text, with a limit so that CEL can compare it.
pub(super) fn quantity(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "maxLength": 24 })
}

/// CPU and memory, without the claims of devices, which validators do not need. Numbers are allowed
/// as well as texts, because `cpu: 2` is common. CEL is too expensive for such a field, so a
/// pattern checks the syntax. The chart's admission policies reject a request above its limit.
pub(super) fn resources(_: &mut SchemaGenerator) -> Schema {
    let quantities = |description: &str| {
        json!({
            "description": description, "type": "object", "maxProperties": 16,
            "additionalProperties": {
                "x-kubernetes-int-or-string": true,
                "pattern": r"^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$",
            },
        })
    };
    json_schema!({
        "type": "object",
        "properties": {
            "requests": quantities("What the scheduler reserves, by resource, such as cpu: 500m and memory: 2Gi. None by default."),
            "limits": quantities("The most that the container may use, by resource. None by default."),
        },
    })
}

/// Labels for objects that the operator creates.
pub(super) fn labels(_: &mut SchemaGenerator) -> Schema {
    with_rules(texts(32, 63), vec![rules::no_managed_keys()])
}

/// Annotations for objects that the operator creates.
pub(super) fn annotations(_: &mut SchemaGenerator) -> Schema {
    with_rules(texts(64, 16_384), vec![rules::no_managed_keys()])
}

/// Labels of nodes.
pub(super) fn node_labels(_: &mut SchemaGenerator) -> Schema {
    Schema::try_from(texts(32, 63)).expect("an object is a schema")
}

/// Conditions with the schema that controller-gen writes; the type of k8s-openapi has no patterns.
pub(super) fn conditions(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "maxItems": 32,
        "items": {
            "type": "object",
            "required": ["lastTransitionTime", "message", "reason", "status", "type"],
            "properties": {
                "lastTransitionTime": {
                    "description": "When the status changed last.",
                    "type": "string", "format": "date-time",
                },
                "message": {
                    "description": "One sentence. May be empty.",
                    "type": "string", "maxLength": 32768,
                },
                "observedGeneration": {
                    "description": "The generation of the spec that this condition describes.",
                    "type": "integer", "format": "int64", "minimum": 0,
                },
                "reason": {
                    "description": "The reason, in CamelCase.",
                    "type": "string", "minLength": 1, "maxLength": 1024,
                    "pattern": "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$",
                },
                "status": {
                    "description": "True, False, or Unknown if it could not be determined.",
                    "type": "string", "enum": ["True", "False", "Unknown"],
                },
                "type": {
                    "description": "The condition, in CamelCase.",
                    "type": "string", "maxLength": 316,
                    "pattern": "^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$",
                },
            },
        },
    })
}
