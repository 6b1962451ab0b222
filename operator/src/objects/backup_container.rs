//! A container that runs `cairn backup`, for Jobs and for the pods of validators that are restored.

use k8s_openapi::{
    api::core::v1::{Container, PodSpec, Volume, VolumeMount},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};

use super::{
    parts::{
        claim_volume, config_map_volume, mount, only_key, push, read_only_mount, strings, variable,
        variables_from_secret,
    },
    pod::restricted_container,
};
use crate::crd::BackupPlace;

/// Where the volume of a backup is mounted.
const MOUNT: &str = "/backup";
const CA_VOLUME: &str = "backup-ca";
const CA_MOUNT: &str = "/etc/cairn-backup-ca";

/// The place as an argument of the command.
pub(crate) fn argument(place: &BackupPlace) -> &str {
    place.url.as_deref().unwrap_or(MOUNT)
}

/// The volumes that a pod with such a container needs. A claim is the first.
pub(crate) fn volumes(place: &BackupPlace) -> Vec<Volume> {
    let claim = place.claim_name.iter().map(|claim| claim_volume("backup", claim));
    let ca = place.ca_config_map.iter();
    let ca = ca.map(|ca| config_map_volume(CA_VOLUME, &ca.name, only_key(&ca.key, "ca.crt")));
    claim.chain(ca).collect()
}

/// Makes a container trust the certificate authority of the place, if it has one.
pub(crate) fn trust_ca(place: &BackupPlace, container: &mut Container) {
    if place.ca_config_map.is_some() {
        trust_volume(CA_VOLUME, container);
    }
}

/// Makes a container trust the certificates in the file `ca.crt` of a volume.
pub(super) fn trust_volume(volume: &str, container: &mut Container) {
    push(&mut container.env, variable("SSL_CERT_FILE", &format!("{CA_MOUNT}/ca.crt")));
    // The file alone would replace the public authorities.
    push(&mut container.env, variable("SSL_CERT_DIR", "/etc/ssl/certs"));
    push(&mut container.volume_mounts, read_only_mount(volume, CA_MOUNT));
}

/// Gives a pod the ServiceAccount with the workload identity for a place.
pub(crate) fn set_identity(
    place: &BackupPlace,
    account: Option<&str>,
    metadata: &mut ObjectMeta,
    pod: &mut PodSpec,
) {
    let Some(account) = account else { return };
    pod.service_account_name = Some(account.into());
    // Azure gives its workload identity only to pods with this label.
    if place.url.as_ref().is_some_and(|url| url.starts_with("az://")) {
        let labels = metadata.labels.get_or_insert_default();
        labels.insert("azure.workload.identity/use".into(), "true".into());
    }
}

/// The container, without an image. It is named after the subcommand, which is the first of `arguments`.
pub(crate) fn container(
    place: &BackupPlace,
    arguments: &[String],
    mounts: &[VolumeMount],
) -> Container {
    let own = place.claim_name.iter().map(|_| mount("backup", MOUNT));
    Container {
        command: Some(strings(&["cairn", "backup"])),
        args: Some(arguments.to_vec()),
        env_from: place.credentials_secret.as_deref().map(variables_from_secret),
        ..restricted_container(&arguments[0], own.chain(mounts.iter().cloned()).collect())
    }
}
