//! The container of `memberKeySigner`. It shares only the directory of its socket with the validator.

use serde_json::{Value, json};

use super::{
    pod::{SECRET_MODE, container_security},
    unless_empty,
};
use crate::{crd::SignerSpec, names::SIGNER_CONTAINER};

/// Adds it to the spec of a pod. As an init container, it could keep the validator from starting.
pub(super) fn add(pod: &mut Value, signer: &SignerSpec) {
    let socket = json!({ "name": "signer-socket", "mountPath": "/run/cairn-signer" });
    let mut mounts = vec![socket.clone(), json!({ "name": "signer-tmp", "mountPath": "/tmp" })];
    for name in ["signer-socket", "signer-tmp"] {
        push(&mut pod["volumes"], json!({ "name": name, "emptyDir": { "sizeLimit": "64Mi" } }));
    }
    if let Some(secret) = &signer.files_secret {
        // Optional, because a volume that cannot be mounted would stop the validator too.
        let secret = json!({ "secretName": secret, "defaultMode": SECRET_MODE, "optional": true });
        push(&mut pod["volumes"], json!({ "name": "signer-files", "secret": secret }));
        mounts.push(
            json!({ "name": "signer-files", "mountPath": "/etc/cairn-signer", "readOnly": true }),
        );
    }
    push(&mut pod["containers"][0]["volumeMounts"], socket);
    let container = json!({
        "name": SIGNER_CONTAINER,
        "image": signer.image,
        "command": unless_empty(&signer.command),
        "envFrom": signer.env_secret.as_ref().map(|name| json!([{ "secretRef": { "name": name } }])),
        "resources": signer.resources,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": container_security(),
        "volumeMounts": mounts,
    });
    push(&mut pod["containers"], container);
}

fn push(list: &mut Value, item: Value) {
    list.as_array_mut().expect("the template has this list").push(item);
}
