//! What a node with `history: Backup` needs to read its old blocks: settings, credentials and open ports.

use k8s_openapi::{
    api::core::v1::{EnvFromSource, PodSpec, SecretEnvSource},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use serde_json::{Value, json};

use super::{
    backup_container,
    parts::{config_map_volume, default, only_key, optional, push},
};
use crate::crd::BlockRetention;

/// The port of the clouds' object stores.
pub(super) const PORT_HTTPS: u16 = 443;

/// A restore in the same pod may have another authority, in a volume of its own.
const CA_VOLUME: &str = "history-ca";

/// The table `retention` of `cairn.toml`; `None` without `history: Backup`.
pub(super) fn settings(retention: &BlockRetention) -> Option<Value> {
    let place = retention.history_place()?;
    Some(json!({
        "age": retention.age,
        "size": retention.size,
        "history": "backup",
        "backup": place.url,
        // Removes it from the user's `config`, because the node refuses it beside `backup`.
        "backup_result": null,
    }))
}

/// The TCP ports that the pods connect to for the bucket.
pub(super) fn ports(retention: Option<&BlockRetention>) -> Vec<u16> {
    match retention {
        Some(retention) if retention.history_place().is_some() => {
            let mut ports = vec![PORT_HTTPS];
            ports.extend_from_slice(&retention.egress_ports);
            ports
        }
        _ => vec![],
    }
}

/// Gives the node's container access to the bucket. Call it after the init containers are added, because they
/// copy the node's variables. The Secret and the ConfigMap are optional, so that a validator votes without them.
pub(super) fn add(
    retention: Option<&BlockRetention>,
    metadata: &mut ObjectMeta,
    pod: &mut PodSpec,
) {
    let Some(retention) = retention else { return };
    let Some(place) = retention.history_place() else { return };
    if let Some(name) = &place.credentials_secret {
        let secret_ref = Some(SecretEnvSource { name: name.clone(), optional: Some(true) });
        push(&mut pod.containers[0].env_from, EnvFromSource { secret_ref, ..default() });
    }
    if let Some(ca) = &place.ca_config_map {
        let volume = config_map_volume(CA_VOLUME, &ca.name, only_key(&ca.key, "ca.crt"));
        push(&mut pod.volumes, optional(volume));
        backup_container::trust_volume(CA_VOLUME, &mut pod.containers[0]);
    }
    backup_container::set_identity(place, retention.service_account_name.as_deref(), metadata, pod);
}
