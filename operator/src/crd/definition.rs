//! Makes the CRD from the types, and adjusts the generated schema for the API server, `kubectl
//! explain` and readers of the YAML.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use super::{
    BlockchainCluster, LedgerBackup, LedgerBackupSchedule, LedgerRestoreRehearsal, ShardedLedger,
};

/// Annotation of the CRD: the result of [`schema_hash`] for it.
pub const ANNOTATION_SCHEMA: &str = "cairndb.io/schema-hash";

/// Default limits. CEL's cost estimate needs a limit for every field, and they bound the operator's
/// memory.
const TEXT_MAX: u64 = 1024;
const ITEMS_MAX: u64 = 64;

/// The CRD of [`BlockchainCluster`]. All keys are sorted.
#[must_use]
pub fn crd() -> Value {
    finished(BlockchainCluster::crd())
}

/// All CRDs, that of [`BlockchainCluster`] first.
#[must_use]
pub fn crds() -> [Value; 5] {
    [
        BlockchainCluster::crd(),
        LedgerBackup::crd(),
        LedgerBackupSchedule::crd(),
        LedgerRestoreRehearsal::crd(),
        ShardedLedger::crd(),
    ]
    .map(finished)
}

/// The hash of this version's schema. An installed CRD with another value in the annotation
/// `cairndb.io/schema-hash` has another schema.
#[must_use]
pub fn schema_hash() -> String {
    hash(&bare(BlockchainCluster::crd())["spec"])
}

/// A CRD as YAML, as stored in `crds/`.
#[must_use]
pub fn yaml(crd: &Value) -> String {
    let text = serde_saphyr::to_string(crd).expect("texts, numbers and lists are YAML");
    format!(
        "# Written by `cairn-operator crds`, from operator/src/crd. Changes here are lost.\n{text}"
    )
}

fn finished(typed: CustomResourceDefinition) -> Value {
    let mut crd = bare(typed);
    crd["metadata"]["annotations"] = json!({ ANNOTATION_SCHEMA: hash(&crd["spec"]) });
    sorted(crd)
}

fn hash(spec: &Value) -> String {
    let text = sorted(spec.clone()).to_string();
    Sha256::digest(text).iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}

fn bare(typed: CustomResourceDefinition) -> Value {
    let mut crd = serde_json::to_value(typed).expect("a CRD is JSON");
    for version in crd["spec"]["versions"].as_array_mut().into_iter().flatten() {
        let root = &mut version["schema"]["openAPIV3Schema"];
        tidy(root);
        bound(&mut root["properties"]["spec"]);
        // Flux takes an object without a status for healthy.
        let status = &mut root["properties"]["status"];
        if status["properties"].get("observedGeneration").is_some() {
            status["default"] = json!({ "observedGeneration": -1 });
        }
    }
    crd
}

/// Calls `act` for this schema and every schema below it.
fn each(schema: &mut Value, act: &mut impl FnMut(&mut Map<String, Value>)) {
    let Value::Object(fields) = schema else { return };
    act(fields);
    for (key, value) in fields.iter_mut() {
        match key.as_str() {
            "properties" => {
                for property in value.as_object_mut().into_iter().flat_map(Map::values_mut) {
                    each(property, act);
                }
            }
            "items" | "additionalProperties" => each(value, act),
            _ => {}
        }
    }
}

fn tidy(schema: &mut Value) {
    each(schema, &mut |fields| {
        // A null counts as missing, and is not stored.
        fields.remove("nullable");
        // The API server does not know Rust's unsigned formats; minimum and maximum limit the
        // value.
        if fields.get("format").and_then(Value::as_str).is_some_and(|f| f.starts_with("uint")) {
            fields.remove("format");
        }
        for key in ["minimum", "maximum", "default"] {
            if let Some(number) = fields.get_mut(key) {
                whole(number);
            }
        }
        if let Some(Value::String(text)) = fields.get_mut("description") {
            *text = flowing(text);
        }
        let is_list = fields.get("type") == Some(&json!("array"));
        if is_list && !fields.contains_key("x-kubernetes-list-type") {
            fields.insert("x-kubernetes-list-type".into(), json!("atomic"));
        }
    });
}

/// Joins lines that were only wrapped in the source. Paragraphs and lists stay.
fn flowing(text: &str) -> String {
    let mut flowing = String::with_capacity(text.len());
    for line in text.lines().map(str::trim_end) {
        let begins = line.is_empty() || line.starts_with([' ', '\t', '-', '*']);
        let ends = flowing.is_empty() || flowing.ends_with('\n');
        match (begins, ends) {
            (true, _) => flowing.push('\n'),
            (false, true) => {}
            (false, false) => flowing.push(' '),
        }
        flowing.push_str(line);
        if line.is_empty() {
            flowing.push('\n');
        }
    }
    flowing
}

/// Converts `31.0` to `31`.
fn whole(number: &mut Value) {
    if let Some(float) = number.as_f64().filter(|f| number.is_f64() && f.fract() == 0.0)
        && let Ok(whole) = format!("{float:.0}").parse::<i64>()
    {
        *number = json!(whole);
    }
}

fn bound(schema: &mut Value) {
    each(schema, &mut |fields| {
        let (key, most) = match fields.get("type").and_then(Value::as_str) {
            Some("string") if fields.contains_key("enum") => return,
            Some("string") => ("maxLength", TEXT_MAX),
            Some("array") => ("maxItems", ITEMS_MAX),
            Some("object") if fields.contains_key("additionalProperties") => {
                ("maxProperties", ITEMS_MAX)
            }
            _ => return,
        };
        fields.entry(key).or_insert(json!(most));
    });
}

/// Sorts all keys: whether `serde_json` does it depends on the features that other crates enable.
fn sorted(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.into_iter().map(|(k, v)| (k, sorted(v))).collect();
            fields.sort_by(|(a, _), (b, _)| a.cmp(b));
            Value::Object(fields.into_iter().collect())
        }
        Value::Array(items) => items.into_iter().map(sorted).collect(),
        plain => plain,
    }
}
