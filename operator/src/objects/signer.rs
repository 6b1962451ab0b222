//! The container of `memberKeySigner`. It shares only the directory of its socket with the validator.

use k8s_openapi::api::core::v1::{Container, PodSpec};

use super::{
    parts::{
        empty_volume, mount, optional, push, read_only_mount, secret_volume, unless_empty,
        variables_from_secret,
    },
    pod::{TEMPORARY_SIZE, restricted_container},
};
use crate::{crd::SignerSpec, names::SIGNER_CONTAINER};

/// Adds the signer to a validator's pod. As an init container, it could keep the validator from starting.
pub(super) fn add(pod: &mut PodSpec, signer: &SignerSpec) {
    let socket = mount("signer-socket", "/run/cairn-signer");
    let mut mounts = vec![socket.clone(), mount("signer-tmp", "/tmp")];
    for mount in &mounts {
        push(&mut pod.volumes, empty_volume(&mount.name, Some(TEMPORARY_SIZE)));
    }
    if let Some(secret) = &signer.files_secret {
        // Optional, because a volume that cannot be mounted would stop the validator too.
        push(&mut pod.volumes, optional(secret_volume("signer-files", secret, None)));
        mounts.push(read_only_mount("signer-files", "/etc/cairn-signer"));
    }
    push(&mut pod.containers[0].volume_mounts, socket);
    pod.containers.push(Container {
        image: Some(signer.image.clone()),
        command: unless_empty(&signer.command),
        env_from: signer.env_secret.as_deref().map(variables_from_secret),
        resources: signer.resources.clone(),
        ..restricted_container(SIGNER_CONTAINER, mounts)
    });
}
