//! Writes objects to the cluster, or prints them for GitOps.

use std::collections::BTreeMap;

use clap::Args;
use serde_json::{Value, json};

use super::{kubectl::Kubectl, tracking};
use crate::{
    crd::BlockchainCluster,
    names::{ANNOTATION_APPROVE, ANNOTATION_RETURNS},
};

/// Annotations that describe the live object, and do not belong into Git.
const LIVE_ANNOTATIONS: [&str; 2] =
    ["kubectl.kubernetes.io/last-applied-configuration", ANNOTATION_APPROVE];

/// The chart cairn-cluster notes its values there, and a policy refuses a manifest whose members differ from them.
const ANNOTATION_CHART: &str = "cairndb.io/chart-members";

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct Writer {
    /// Change nothing in the cluster, and print the manifests instead. They never include a Secret
    #[arg(long)]
    pub(super) print: bool,
    /// Patch a ledger although Flux or Argo CD tracks it, and may undo the edit
    #[arg(long, conflicts_with = "print")]
    force: bool,
}

impl Writer {
    /// Fails if the object exists.
    pub(super) fn create(self, kubectl: &Kubectl, manifest: &Value) -> Result<(), String> {
        if self.print {
            return print_manifest(manifest);
        }
        let said = kubectl.filter(&["create", "--filename=-"], manifest.to_string().as_bytes())?;
        print!("{}", String::from_utf8_lossy(&said));
        Ok(())
    }

    /// As [`Kubectl::edit`]. For a tracked ledger it prints the change and fails.
    pub(super) fn edit(
        self,
        kubectl: &Kubectl,
        ledger: &str,
        change: impl Fn(&BlockchainCluster) -> Result<Vec<Value>, String>,
    ) -> Result<(), String> {
        if self.print {
            return Self::print_edit(kubectl, ledger, change);
        }
        kubectl.edit(ledger, |cluster| {
            let patch = change(cluster)?;
            let tool = tracking::tool(cluster).filter(|_| !self.force && !patch.is_empty());
            let Some(tool) = tool else { return Ok(patch) };
            Self::print_edit(kubectl, ledger, &change)?;
            Err(format!(
                "nothing was changed, because {tool} tracks {ledger}, and its next sync could undo the edit: commit the output of this command with --print, or patch the ledger with --force"
            ))
        })
    }

    /// It needs only the right to read, and keeps fields that this version lacks.
    fn print_edit(
        kubectl: &Kubectl,
        ledger: &str,
        change: impl Fn(&BlockchainCluster) -> Result<Vec<Value>, String>,
    ) -> Result<(), String> {
        let ledger = ledger.trim_start_matches("bcc/");
        let live = kubectl.output(&["get", "blockchainclusters", ledger, "--output=json"])?;
        let cluster: BlockchainCluster =
            serde_json::from_slice(&live).map_err(|error| error.to_string())?;
        let patch = format!("--patch={}", Value::from(change(&cluster)?));
        let line = ["patch", "--local", "--filename=-", "--type=json", &patch, "--output=json"];
        let edited = kubectl.filter(&line, &live)?;
        let edited: Value = serde_json::from_slice(&edited).map_err(|error| error.to_string())?;
        let Some(noted) = edited["metadata"]["annotations"][ANNOTATION_CHART].as_str() else {
            return print_manifest(&declared(&edited));
        };
        let live: Value = serde_json::from_slice(&live).map_err(|error| error.to_string())?;
        if let Some(name) = ignored_by_chart(noted, &live, &edited) {
            return Err(format!(
                "kubectl has changed {name}, so the values of the chart have this edit already, and Helm would change nothing: run this command without --print, and under Flux or Argo CD with --force"
            ));
        }
        eprintln!(
            "The chart cairn-cluster renders {ledger}, so the first document has values for that chart."
        );
        print_manifest(&chart_values(&edited))
    }

    /// Prints a message, apart from any manifests.
    pub(super) fn say(self, message: &str) {
        if self.print { eprintln!("{message}") } else { println!("{message}") }
    }
}

fn print_manifest(manifest: &Value) -> Result<(), String> {
    print!("---\n{}", serde_saphyr::to_string(manifest).map_err(|error| error.to_string())?);
    Ok(())
}

/// A live object without its status, and without the metadata that the API server adds.
fn declared(live: &Value) -> Value {
    let mut metadata = json!({ "name": live["metadata"]["name"] });
    for field in ["labels", "annotations"] {
        let mut entries = live["metadata"][field].as_object().cloned().unwrap_or_default();
        entries
            .retain(|key, _| !LIVE_ANNOTATIONS.contains(&key.as_str()) && !tracking::is_mark(key));
        if !entries.is_empty() {
            metadata[field] = entries.into();
        }
    }
    json!({
        "apiVersion": live["apiVersion"], "kind": live["kind"], "metadata": metadata, "spec": live["spec"],
    })
}

/// A validator whose edit is no change of the values that the chart has `noted`. The chart applies only such changes.
fn ignored_by_chart<'a>(noted: &str, live: &'a Value, edited: &'a Value) -> Option<&'a str> {
    if noted == "unchecked" {
        return None;
    }
    for list in ["validators", "federation.members"] {
        let pointer = format!("/spec/{}", list.replace('.', "/"));
        let before = entries_by_name(live, &pointer);
        let after = entries_by_name(edited, &pointer);
        for &name in before.keys().chain(after.keys()) {
            let is_noted = |field: &str, entry: &Value| {
                let line = format!("{list}[{name}].{field}={}", entry[field]);
                noted.lines().any(|noted_line| noted_line == line)
            };
            let is_ignored = match (before.get(name).copied(), after.get(name).copied()) {
                (Some(removed), None) => !is_noted("name", removed),
                (None, Some(added)) => {
                    is_noted("name", added)
                        && (added["consensusKey"].is_null() || is_noted("consensusKey", added))
                }
                (Some(old), Some(new)) => ["endpoint", "power", "consensusKey", "memberKey"]
                    .into_iter()
                    .any(|field| old[field] != new[field] && is_noted(field, new)),
                (None, None) => false,
            };
            if is_ignored {
                return Some(name);
            }
        }
    }
    None
}

fn entries_by_name<'a>(ledger: &'a Value, pointer: &str) -> BTreeMap<&'a str, &'a Value> {
    let entries = ledger.pointer(pointer).and_then(Value::as_array).into_iter().flatten();
    entries.filter_map(|entry| Some((entry["name"].as_str()?, entry))).collect()
}

/// The values with the fields that these commands change.
fn chart_values(live: &Value) -> Value {
    let mut spec = live["spec"].as_object().cloned().unwrap_or_default();
    spec.retain(|field, _| {
        ["validators", "federation", "readmit", "chain"].contains(&field.as_str())
    });
    let mut values = json!({ "spec": spec });
    if let Some(chain) = live["metadata"]["annotations"].get(ANNOTATION_RETURNS) {
        values["annotations"] = json!({ ANNOTATION_RETURNS: chain });
    }
    values
}
