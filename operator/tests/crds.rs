//! Checks the generated CRD files, and properties that API servers and readers need.

#![expect(clippy::unwrap_used, reason = "only tests")]

use std::{fmt::Write, path::PathBuf};

use cairn_operator::crd::{self, definition};
use serde_json::Value;

/// The folder for people, and that of the copies in the chart.
const FOLDERS: [&str; 2] = ["crds", "charts/cairn-crds/files"];

#[test]
fn the_crd_files_are_up_to_date() {
    for crd in crd::crds() {
        for folder in FOLDERS {
            let file =
                format!("{folder}/cairndb.io_{}.yaml", plain(&crd["spec"]["names"]["plural"]));
            let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..").join(&file);
            cairn_testing::assert_golden(&path, &definition::yaml(&crd));
        }
    }
}

#[test]
fn the_printed_crd_is_the_applied_one() {
    let printed: Value = serde_saphyr::from_str(&definition::yaml(&crd::crd())).unwrap();
    assert_eq!(printed, crd::crd());
    assert_eq!(printed["metadata"]["annotations"][crd::ANNOTATION_SCHEMA], crd::schema_hash());
}

/// Calls `seen` for each schema below `schema`, with its path.
fn each(path: &str, schema: &Value, seen: &mut impl FnMut(&str, &Value)) {
    seen(path, schema);
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        each(&format!("{path}.{name}"), property, seen);
    }
    for below in ["items", "additionalProperties"] {
        if schema[below].is_object() {
            each(&format!("{path}[]"), &schema[below], seen);
        }
    }
}

fn root(crd: &Value) -> &Value {
    &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
}

/// Calls `seen` for each schema of each CRD.
fn each_of_all(mut seen: impl FnMut(&str, &Value)) {
    crd::crds().iter().for_each(|crd| each("", root(crd), &mut seen));
}

const INTRODUCTION: &str = "\
# Custom resources

The fields of [BlockchainCluster](#blockchaincluster) (`bcc`), [LedgerBackup](#ledgerbackup),
[LedgerBackupSchedule](#ledgerbackupschedule), [LedgerRestoreRehearsal](#ledgerrestorerehearsal) and
[ShardedLedger](#shardedledger), `cairndb.io/v1alpha1`. Generated from
`operator/src/crd` by `make crds`. `kubectl explain bcc.spec` shows the same descriptions;
`examples/` has a commented manifest for each common setup.

`validators[].name` is the field `name` of each item of `validators`. The type \"like `api.service`\" has the same
fields as `api.service`, which lists them.
";

/// Fields whose content Kubernetes or another section defines, with the name of the type there, and open objects, whose schema
/// lists only what they refuse.
const DEFINED_ELSEWHERE: [(&str, &str); 8] = [
    ("apiFrom", "list of NetworkPolicyPeer"),
    ("backupSchedule", "spec of a LedgerBackupSchedule"),
    ("config", "object"),
    ("metricsFrom", "list of NetworkPolicyPeer"),
    ("podOverrides", "PodTemplateSpec"),
    ("template", "spec of a BlockchainCluster"),
    ("tolerations", "list of Toleration"),
    ("topologySpreadConstraints", "list of TopologySpreadConstraint"),
];

/// The type of a field and, where they are few, its values.
fn type_of(schema: &Value) -> String {
    let values: Vec<_> = schema["enum"].as_array().into_iter().flatten().collect();
    if !values.is_empty() {
        let values: Vec<_> = values.iter().map(|value| format!("`{}`", plain(value))).collect();
        return values.join(", ");
    }
    let name = schema["type"].as_str();
    match name {
        Some("array") => format!("list of {}", type_of(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => {
            format!("map of {}", type_of(&schema["additionalProperties"]))
        }
        _ if schema["x-kubernetes-int-or-string"] == true => "integer or string".to_owned(),
        _ => name.unwrap_or("any").to_owned(),
    }
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// A field as the reference shows it.
#[derive(Clone, PartialEq)]
struct Field {
    name: String,
    kind: String,
    default: String,
    description: String,
    is_list: bool,
    /// The fields of the object, or of each item of the list.
    children: Vec<Self>,
}

impl Field {
    fn new(name: &str, schema: &Value, is_required: bool) -> Self {
        let default = match &schema["default"] {
            Value::Null if is_required => "required".to_owned(),
            Value::Null | Value::Object(_) => String::new(),
            default => format!("`{}`", plain(default)),
        };
        let description = schema["description"].as_str().unwrap_or_default();
        let is_list = schema["type"] == "array";
        let object = if is_list { &schema["items"] } else { schema };
        let elsewhere = DEFINED_ELSEWHERE
            .iter()
            .find(|(known, _)| *known == name && schema["type"] != "string");
        let mut field = Self {
            name: name.to_owned(),
            kind: elsewhere.map_or_else(|| type_of(schema), |(_, kind)| (*kind).to_owned()),
            default,
            description: description.replace('|', "\\|").replace('\n', " "),
            is_list,
            children: if elsewhere.is_some() { Vec::new() } else { fields_of(object) },
        };
        field.move_default_to_its_column();
        field
    }

    /// Descriptions have a sentence such as "20Gi by default." for `kubectl explain`. It stays if the column differs.
    fn move_default_to_its_column(&mut self) {
        let mut kept = String::new();
        for sentence in self.description.split_inclusive(". ") {
            match sentence.trim().strip_suffix(" by default.") {
                Some(value) if self.default.is_empty() => self.default.push_str(value),
                Some(value) if value.eq_ignore_ascii_case(self.default.trim_matches('`')) => {}
                _ => kept.push_str(sentence),
            }
        }
        kept.trim_end().clone_into(&mut self.description);
    }
}

fn fields_of(object: &Value) -> Vec<Field> {
    let required = object["required"].as_array().cloned().unwrap_or_default();
    let mut fields = Vec::new();
    for (name, schema) in object["properties"].as_object().into_iter().flatten() {
        fields.push(Field::new(name, schema, required.iter().any(|it| it == name)));
    }
    fields
}

/// An object whose fields the page has listed.
struct ListedType {
    /// The kind of the custom resource in whose section they are.
    resource: String,
    path: String,
    fields: Vec<Field>,
}

impl ListedType {
    /// How a row in the section of `resource` refers to this type.
    fn reference(&self, resource: &str) -> String {
        if self.resource == resource {
            format!("like `{}`", self.path)
        } else {
            format!("like [`{}`](#{})", self.path, self.resource.to_lowercase())
        }
    }
}

/// A row for each field and for the fields below it. The fields of a type are listed only at its first use.
fn rows(resource: &str, prefix: &str, fields: &[Field], listed: &mut Vec<ListedType>) -> String {
    let mut table = String::new();
    for Field { name, kind, default, description, is_list, children } in fields {
        let earlier = listed.iter().find(|it| it.fields == *children);
        let kind = match earlier {
            Some(earlier) if *is_list => format!("list, each {}", earlier.reference(resource)),
            Some(earlier) => earlier.reference(resource),
            None => kind.clone(),
        };
        writeln!(table, "| `{prefix}{name}` | {kind} | {default} | {description} |").unwrap();
        if earlier.is_none() && !children.is_empty() {
            let brackets = if *is_list { "[]" } else { "" };
            let path = format!("{prefix}{name}{brackets}");
            table.push_str(&rows(resource, &format!("{path}."), children, listed));
            listed.push(ListedType {
                resource: resource.to_owned(),
                path,
                fields: children.clone(),
            });
        }
    }
    table
}

fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    let mut listed = Vec::new();
    for crd in crd::crds() {
        page.push_str(&section(&crd, &mut listed));
    }
    page
}

fn section(crd: &Value, listed: &mut Vec<ListedType>) -> String {
    let resource = plain(&crd["spec"]["names"]["kind"]);
    let mut page = format!("\n## {resource}\n");
    for part in ["spec", "status"] {
        write!(
            page,
            "\n### {part}\n\n| field | type | default | description |\n|---|---|---|---|\n"
        )
        .unwrap();
        let fields = fields_of(&root(crd)["properties"][part]);
        page.push_str(&rows(&resource, "", &fields, listed));
        listed.push(ListedType { resource: resource.clone(), path: part.to_owned(), fields });
    }
    page.push_str(
        "\n### Columns of `kubectl get`\n\n| column | shown | description |\n|---|---|---|\n",
    );
    let columns = crd["spec"]["versions"][0]["additionalPrinterColumns"].as_array();
    for column in columns.into_iter().flatten() {
        let shown = if column["priority"] == 1 { "with `-o wide`" } else { "always" };
        let description = column["description"].as_str().unwrap_or("Time since it was created");
        writeln!(page, "| {} | {shown} | {description} |", plain(&column["name"])).unwrap();
    }
    page
}

#[test]
fn the_reference_lists_every_field() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/crd.md");
    cairn_testing::assert_golden(&path, &page());
}

#[test]
fn every_field_is_documented() {
    let mut silent = Vec::new();
    each_of_all(|path, schema| {
        // The fields of open objects are only listed to be rejected.
        let refused = path.contains(".podOverrides.") || path.contains(".config.");
        let named = !path.is_empty() && !path.ends_with("[]") && !refused;
        if named && schema["description"].as_str().unwrap_or_default().is_empty() {
            silent.push(path.to_owned());
        }
    });
    // The API server documents these itself.
    silent.retain(|path| !path.starts_with(".metadata"));
    assert!(silent.is_empty(), "{silent:?}");
}

#[test]
fn every_field_has_a_limit() {
    let mut endless = Vec::new();
    each_of_all(|path, schema| {
        let bounded = match schema["type"].as_str() {
            Some("string") => schema["maxLength"].is_u64() || schema["enum"].is_array(),
            Some("array") => schema["maxItems"].is_u64(),
            Some("object") => {
                schema["additionalProperties"].is_null() || schema["maxProperties"].is_u64()
            }
            _ => true,
        };
        if !bounded && path.starts_with(".spec") {
            endless.push(path.to_owned());
        }
    });
    assert!(endless.is_empty(), "{endless:?}");
}

#[test]
fn lists_have_a_merge_strategy_and_nothing_is_nullable() {
    let mut odd = Vec::new();
    each_of_all(|path, schema| {
        let unsaid = schema["type"] == "array" && schema["x-kubernetes-list-type"].is_null();
        let of_rust = schema["format"].as_str().is_some_and(|format| format.starts_with("uint"));
        if unsaid || of_rust || !schema["nullable"].is_null() {
            odd.push(path.to_owned());
        }
    });
    assert!(odd.is_empty(), "{odd:?}");
    assert!(!definition::yaml(&crd::crd()).contains("imum: 1.0"), "bounds are whole numbers");
}

#[test]
fn each_rule_has_a_message() {
    let mut silent = Vec::new();
    each_of_all(|path, schema| {
        for rule in schema["x-kubernetes-validations"].as_array().into_iter().flatten() {
            if rule["message"].as_str().is_none_or(|message| message.contains('\n')) {
                silent.push(format!("{path}: {}", rule["rule"]));
            }
        }
    });
    assert!(silent.is_empty(), "{silent:#?}");
}
