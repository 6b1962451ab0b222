//! A container that runs `cairn backup`, for Jobs and for the pods of validators that are restored.

use serde_json::{Value, json};

use super::pod::container_security;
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
pub(crate) fn volumes(place: &BackupPlace) -> Vec<Value> {
    let claim = place
        .claim_name
        .iter()
        .map(|claim| json!({ "name": "backup", "persistentVolumeClaim": { "claimName": claim } }));
    let ca = place.ca_config_map.iter().map(|ca| {
        let items = json!([{ "key": ca.key, "path": "ca.crt" }]);
        json!({ "name": CA_VOLUME, "configMap": { "name": ca.name, "items": items } })
    });
    claim.chain(ca).collect()
}

/// Makes a container trust the certificate authority of the place, if it has one.
pub(crate) fn trust_ca(place: &BackupPlace, container: &mut Value) {
    if place.ca_config_map.is_some() {
        let further = json!({
            "env": [
                { "name": "SSL_CERT_FILE", "value": format!("{CA_MOUNT}/ca.crt") },
                // The file alone would replace the public authorities.
                { "name": "SSL_CERT_DIR", "value": "/etc/ssl/certs" },
            ],
            "volumeMounts": [{ "name": CA_VOLUME, "mountPath": CA_MOUNT, "readOnly": true }],
        });
        super::merge(container, &further);
    }
}

/// Gives a pod template the ServiceAccount with the workload identity for a place.
pub(crate) fn set_identity(place: &BackupPlace, account: Option<&str>, template: &mut Value) {
    let Some(account) = account else { return };
    template["spec"]["serviceAccountName"] = account.into();
    // Azure gives its workload identity only to pods with this label.
    if place.url.as_ref().is_some_and(|url| url.starts_with("az://")) {
        template["metadata"]["labels"]["azure.workload.identity/use"] = "true".into();
    }
}

/// The container, without an image. It is named after the subcommand, which is the first of `arguments`.
pub(crate) fn container(place: &BackupPlace, arguments: &[String], mount: Option<Value>) -> Value {
    let own = place.claim_name.as_ref().map(|_| json!({ "name": "backup", "mountPath": MOUNT }));
    let secret = place.credentials_secret.as_ref();
    json!({
        "name": arguments.first(),
        "command": ["cairn", "backup"],
        "args": arguments,
        "envFrom": secret.map(|name| json!([{ "secretRef": { "name": name } }])),
        "volumeMounts": super::unless_empty(own.into_iter().chain(mount).collect::<Vec<_>>()),
        // The last line of the output states why it failed.
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": container_security(),
    })
}
