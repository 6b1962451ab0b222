//! Gives nodes their access: the own keys, the host names, and whether credentials may travel in clear.
//!
//! An image that lacks a setting refuses it in `cairn.toml` and `links.toml`, and the operator cannot tell which image
//! has it. So the file has only what all images know, and the rest is in variables, which those images ignore.
//! Public classes are the exception: an image that cannot serve them must not seem to.

use k8s_openapi::{
    api::core::v1::{EnvVar, KeyToPath, PodSpec},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use serde_json::{Value, json};

use super::{
    ingress::routed_hosts,
    merge,
    parts::{
        default, field_variable, push, read_only_mount, secret_variable, secret_volume, variable,
    },
};
use crate::{
    access::{ADMIN_KEY, Access, KEYS_FILE, LINK_KEY, READ_KEY, names_credentials},
    check::Checked,
    crd::{ApiSpec, LinkSpec},
    names::{ANNOTATION_ACCESS, ClusterName},
};

const VOLUME: &str = "own-api-keys";
const FOLDER: &str = "/etc/cairn-own-api-keys";

/// Adds the fields of `cairn.toml`. An `api.anonymous` of the user stays.
pub(super) fn configure(checked: &Checked, config: &mut Value) {
    if checked.access == Access::Open && config["api"]["anonymous"].is_null() {
        merge(config, &json!({ "api": { "anonymous": ["read", "write"] } }));
    }
    if checked.own_keys().is_some() && checked.spec.api.keys_secret.is_none() {
        merge(config, &json!({ "api": { "keys": { "file": format!("{FOLDER}/{KEYS_FILE}") } } }));
    }
    // A ledger that is being closed keeps its former access until its callers have their keys.
    let classes = &checked.spec.api.public_classes;
    if !classes.is_empty() && checked.access.can_grant_classes(&checked.spec) {
        merge(config, &json!({ "api": { "public_classes": classes } }));
    }
}

/// Adds what the pod of a validator needs. The commands that run in it get the key for people.
pub(super) fn add_to_validator(
    checked: &Checked,
    validator: &str,
    metadata: &mut ObjectMeta,
    pod: &mut PodSpec,
) {
    add(checked, &checked.name.validator(validator), metadata, pod);
    let variables = &mut pod.containers[0].env;
    if let Some(secret) = checked.own_keys() {
        push(variables, optional(secret_variable("CAIRN_API_KEY", secret, ADMIN_KEY)));
        // `kubectl cairn reopen` asks the other shard from this pod.
        if checked.is_shard {
            push(variables, secret_variable("CAIRN_OTHER_API_KEY", secret, READ_KEY));
        }
    }
    // `check` has refused a link whose key this would expose. Neither cause changes with a further link.
    let spec = &checked.spec;
    let has_link_keys =
        checked.is_shard || spec.links.iter().any(|links| links.keys_secret_name.is_some());
    if has_link_keys
        && checked.access != Access::Held
        && spec.network_policy.enabled
        && !spec.api.plaintext
    {
        push(variables, variable("CAIRN_LINKS_PLAINTEXT", "true"));
    }
}

/// Adds what the pod of an observer needs. The commands that run in it get the key that only reads.
pub(super) fn add_to_observer(checked: &Checked, metadata: &mut ObjectMeta, pod: &mut PodSpec) {
    add(checked, &checked.name.observers(), metadata, pod);
    if let Some(secret) = checked.own_keys() {
        let key = optional(secret_variable("CAIRN_API_KEY", secret, READ_KEY));
        push(&mut pod.containers[0].env, key);
    }
}

/// Adds what the pod of any node needs. `service` is the Service of its StatefulSet.
fn add(checked: &Checked, service: &str, metadata: &mut ObjectMeta, pod: &mut PodSpec) {
    let Some(access) = checked.access.annotation() else { return };
    metadata.annotations.get_or_insert_default().insert(ANNOTATION_ACCESS.into(), access.into());
    let name = &checked.name;
    let mut hosts = api_hosts(name, &checked.spec.api);
    hosts.extend(name.service_hosts(service));
    // A pod's own name is known only in the pod, because observers share their template.
    hosts.extend(name.service_hosts(&format!("$(POD_NAME).{service}")));
    let node = &mut pod.containers[0];
    push(&mut node.env, field_variable("POD_NAME", "metadata.name"));
    push(&mut node.env, variable("CAIRN_API_HOSTS", &hosts.join(",")));
    if checked.spec.api.plaintext {
        push(&mut node.env, plaintext_variable());
    }
    if !checked.access.needs_own_keys(&checked.spec) {
        return;
    }
    let keys_file = format!("{FOLDER}/{KEYS_FILE}");
    if checked.own_keys().is_some() {
        // `check` has refused a listener that nothing confines.
        push(&mut node.env, variable("CAIRN_API_PLAINTEXT", "true"));
    }
    if checked.spec.api.keys_secret.is_some() {
        push(&mut node.env, variable("CAIRN_API_OWN_KEYS", &keys_file));
    }
    if checked.access.closes_admin_port_alone(&checked.spec) {
        push(&mut node.env, variable("CAIRN_ADMIN_KEYS", &keys_file));
    }
    let entries = [KEYS_FILE].into_iter().chain(checked.is_shard.then_some(LINK_KEY));
    let items = entries.map(|key| KeyToPath { key: key.into(), path: key.into(), ..default() });
    push(&mut node.volume_mounts, read_only_mount(VOLUME, FOLDER));
    push(&mut pod.volumes, secret_volume(VOLUME, &checked.own_keys_secret, Some(items.collect())));
}

/// The file with the own key for a link to another shard, unless the link has a key that the spec makes valid.
pub(super) fn key_file_of_shards(checked: &Checked, link: &LinkSpec) -> Option<String> {
    let is_to_own_shard = checked.is_shard && link.shard && link.cluster.is_some();
    let has_key = link.api_key.is_some() && names_credentials(&checked.spec);
    (is_to_own_shard && !has_key && checked.own_keys().is_some())
        .then(|| format!("{FOLDER}/{LINK_KEY}"))
}

/// The host names under which callers reach any node of a ledger.
pub(crate) fn api_hosts(ledger: &ClusterName, api: &ApiSpec) -> Vec<String> {
    let mut hosts = ledger.service_hosts(&ledger.api()).to_vec();
    // A node matches a wildcard only in its certificate.
    let routed = routed_hosts(api).filter(|host| !host.starts_with('*'));
    hosts.extend(routed.chain(&api.hosts).cloned());
    hosts
}

/// Lets a client send its key over plain HTTP.
pub(crate) fn plaintext_variable() -> EnvVar {
    variable("CAIRN_PLAINTEXT", "true")
}

/// Lets a pod start although a person has removed the variable's entry from its Secret.
fn optional(mut variable: EnvVar) -> EnvVar {
    if let Some(key) = variable.value_from.as_mut().and_then(|from| from.secret_key_ref.as_mut()) {
        key.optional = Some(true);
    }
    variable
}
