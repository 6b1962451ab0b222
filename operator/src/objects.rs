//! The manifests of a cluster. Pure, and the same for the same spec: nothing depends on the
//! operator's version, the time, or existing objects. Fields that are not set are not written, so
//! that others can own them.
//!
//! They are grouped by when they may change: [`surroundings`] at any time, [`config`] and
//! [`stateful_set`] when their validator is updated, [`claim`] only to grow, and [`genesis`] never.
//!
//! Objects are built from the types of `k8s-openapi`, and become JSON before `podOverrides` is merged
//! over them: an override may have fields that those types would drop.

mod admissions;
mod assumed;
pub(crate) mod backup_container;
mod config;
mod connection;
mod disruption;
mod history;
mod ingress;
mod links;
mod members;
mod monitoring;
pub(crate) mod network;
mod observers;
mod overrides;
pub(crate) mod parts;
mod pod;
mod restore;
mod services;
mod signer;
mod validator;

use serde::Serialize;
use serde_json::Value;

pub(crate) use config::{DATA_DIRECTORY, member_key_path};
pub(crate) use connection::client_url;
pub use disruption::MissingVotes;
pub(crate) use overrides::merge;
pub(crate) use pod::{pod_security, proxy_variables};
pub(crate) use restore::restores_through;
pub(crate) use validator::claim_spec;
pub use validator::{claim, config, genesis, stateful_set, template_hash};

use self::parts::{string_map, to_json};
use crate::{
    check::Checked,
    crd::{BlockchainClusterSpec, Retention, ValidatorSpec},
    manifest::{Kind, Manifest},
    names::ANNOTATION_APPLIED,
    power::Power,
};

/// All manifests that can change at any time without affecting a validator: everything except for
/// their configurations, StatefulSets and volumes, and the genesis. Sorted in the order in which they are
/// applied, then by name. Only the disruption budget depends on `missing`.
#[must_use]
pub fn surroundings(checked: &Checked, missing: &MissingVotes) -> Vec<Manifest> {
    let mut manifests = services::all(checked);
    manifests.extend(observers::all(checked));
    if !checked.is_without_validators() {
        manifests.extend(network::all(checked));
        manifests.extend(disruption::budget(checked, missing));
        manifests.extend(members::desired(checked));
    }
    manifests.push(connection::details(checked));
    manifests.extend(ingress::all(checked));
    manifests.extend(monitoring::all(checked));
    manifests.sort_by(|a, b| (a.kind.rank(), &a.name).cmp(&(b.kind.rank(), &b.name)));
    manifests
}

/// The validators of the spec that get objects, by name: all that have a vote, or can get one.
#[must_use]
pub fn belonging(checked: &Checked) -> Vec<&ValidatorSpec> {
    let mut validators: Vec<_> = checked
        .spec
        .validators
        .iter()
        .filter(|validator| {
            let votes = |power: &Power| power.held_by(&validator.name) > 0;
            checked.members_can_change() || checked.power.as_ref().is_none_or(votes)
        })
        .collect();
    validators.sort_by(|a, b| a.name.cmp(&b.name));
    validators
}

/// A validator of the federation.
struct Member<'a> {
    name: &'a str,
    power: u64,
    /// The address of its mesh port, if another organisation runs it.
    endpoint: Option<&'a str>,
}

/// The validators that `power` lists, sorted by name. Before the genesis exists, the validators of the spec.
fn federation_members<'a>(checked: &'a Checked, power: Option<&'a Power>) -> Vec<Member<'a>> {
    let members = || checked.spec.federation.iter().flat_map(|f| &f.members);
    let endpoint = |name: &str| {
        let listed = members().find(|m| m.name == name).map(|m| &m.endpoint);
        let is_here = checked.membership.left_out.iter().any(|it| it == name);
        let unlisted = checked.membership.unlisted_endpoints.get(name).filter(|_| !is_here);
        listed.or(unlisted).map(String::as_str)
    };
    let mut all: Vec<_> = match power {
        Some(power) => power
            .iter()
            .map(|(name, power)| Member { name, power, endpoint: endpoint(name) })
            .collect(),
        None => {
            let own = checked.spec.validators.iter().map(|v| Member {
                name: &v.name,
                power: v.power.into(),
                endpoint: None,
            });
            let others = members().map(|m| Member {
                name: &m.name,
                power: m.power.into(),
                endpoint: Some(&m.endpoint),
            });
            own.chain(others).collect()
        }
    };
    all.sort_by(|a, b| a.name.cmp(b.name));
    all
}

/// Whether the spec stops a validator's pod.
fn is_stopped(checked: &Checked, validator: &str) -> bool {
    checked.spec.suspend || checked.spec.fenced_validators.iter().any(|name| name == validator)
}

/// An object that is deleted with the cluster.
fn owned(
    checked: &Checked,
    kind: Kind,
    name: String,
    validator: Option<&str>,
    rest: impl Serialize,
) -> Manifest {
    let mut rest = to_json(rest);
    rest["metadata"]["ownerReferences"] = to_json([&checked.owner]);
    object(checked, kind, name, validator, rest)
}

/// An object that outlives the cluster, unless its retention is `Delete`.
fn kept(
    checked: &Checked,
    kind: Kind,
    name: String,
    validator: Option<&str>,
    rest: impl Serialize,
) -> Manifest {
    match checked.spec.storage.retention.when_deleted {
        Retention::Retain => {
            // Argo CD takes an object without an owner for its own if `app.kubernetes.io/instance` is
            // the name of an application, and prunes it.
            let mut rest = to_json(rest);
            rest["metadata"]["annotations"] = to_json(string_map([
                ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
                ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
            ]));
            object(checked, kind, name, validator, rest)
        }
        Retention::Delete => owned(checked, kind, name, validator, rest),
    }
}

/// Adds the fields that all objects have. `rest` may have labels, annotations and owners in its
/// metadata.
fn object(
    checked: &Checked,
    kind: Kind,
    name: String,
    validator: Option<&str>,
    rest: Value,
) -> Manifest {
    let names = kind.names();
    let mut value = rest;
    value["apiVersion"] = names.api_version.into();
    value["kind"] = names.kind.into();
    value["metadata"]["name"] = name.as_str().into();
    value["metadata"]["namespace"] = checked.name.namespace.as_str().into();
    for (key, label) in checked.name.labels(validator) {
        value["metadata"]["labels"][key] = label.into();
    }
    add_common_metadata(&checked.spec, &mut value["metadata"]);
    // The hash of the manifest is set later. A hash from the spec would make the object differ for ever.
    if let Some(annotations) = value["metadata"]["annotations"].as_object_mut() {
        annotations.remove(ANNOTATION_APPLIED);
    }
    pruned(&mut value);
    Manifest { kind, name, value }
}

/// Adds the labels and annotations that the spec has for all objects. An object's own take precedence.
pub(crate) fn add_common_metadata(spec: &BlockchainClusterSpec, metadata: &mut Value) {
    for (map, common) in
        [("labels", &spec.common_labels), ("annotations", &spec.common_annotations)]
    {
        for (key, value) in common {
            if metadata[map][key].is_null() {
                metadata[map][key] = value.as_str().into();
            }
        }
    }
}

/// Removes null values, because fields that are not set are not written.
pub(crate) fn pruned(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(pruned);
        }
        Value::Array(items) => items.iter_mut().for_each(pruned),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
