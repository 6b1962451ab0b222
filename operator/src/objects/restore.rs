//! The init containers and volumes that a validator has while its cluster is restored.
//!
//! Every validator reads a bucket itself. A claim may be bound to one node, and would draw all validators
//! and their new volumes there. So only the first validator mounts it, and the others copy the blocks from
//! its admin port, and verify them as well.

use k8s_openapi::{
    api::core::v1::{Container, PodSpec},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};

use super::{
    backup_container,
    parts::{empty_volume, mount},
    pod::mounts,
};
use crate::{
    check::Checked,
    crd::{BackupPlace, StoreKind, ValidatorSpec},
    names::{CONFIG_KEY, FETCH_CONTAINER, PORT_ADMIN, RESTORE_CONTAINER},
};

/// The validator from which `validator` gets the backup, unless it reads the backup itself.
pub(crate) fn restores_through<'a>(
    checked: &'a Checked,
    validator: &ValidatorSpec,
) -> Option<&'a str> {
    checked.restore.as_ref()?.from.claim_name.as_ref()?;
    let first = checked.spec.validators.first()?;
    (first.name != validator.name).then_some(&first.name)
}

/// Adds the init containers that fill an empty volume, with the image and resources of the validator.
pub(super) fn add(
    checked: &Checked,
    validator: &ValidatorSpec,
    metadata: &mut ObjectMeta,
    pod: &mut PodSpec,
) {
    let Some(restore) = &checked.restore else { return };
    let place = backup_container::argument(&restore.from);
    let arguments = [RESTORE_CONTAINER, place, "--data", mounts::DATA, "--unless-exists"];
    let mut arguments = Vec::from(arguments.map(str::to_owned));
    arguments.extend(restore.to_height.map(|height| format!("--to-height={height}")));
    arguments.extend(restore.to_time.as_ref().map(|time| format!("--to-time={}", time.0)));
    let is_into_tikv = checked.backend_of(validator).store == StoreKind::TiKV;
    arguments.extend(is_into_tikv.then(|| format!("--config={}/{CONFIG_KEY}", mounts::CONFIG)));
    let (node, data) = (&pod.containers[0], [mount("data", mounts::DATA)]);
    // The configuration loads only with the files that it names.
    let mounts = node.volume_mounts.as_deref().filter(|_| is_into_tikv).unwrap_or(&data);
    let mut containers = vec![backup_container::container(&restore.from, &arguments, mounts)];
    let mut volumes = backup_container::volumes(&restore.from);
    if let Some(first) = restores_through(checked, validator) {
        containers.insert(0, fetch_container(&restore.from, &checked.name.validator(first)));
        volumes[0] = empty_volume(&volumes[0].name, None);
    }
    for container in &mut containers {
        container.image.clone_from(&node.image);
        container.image_pull_policy.clone_from(&node.image_pull_policy);
        container.resources.clone_from(&node.resources);
        container.env.clone_from(&node.env);
        backup_container::trust_ca(&restore.from, container);
    }
    pod.init_containers = Some(containers);
    pod.volumes.get_or_insert_default().extend(volumes);
    let account = restore.service_account_name.as_deref();
    backup_container::set_identity(&restore.from, account, metadata, pod);
}

fn fetch_container(place: &BackupPlace, host: &str) -> Container {
    let (to, admin) = (backup_container::argument(place), format!("{host}:{PORT_ADMIN}"));
    let arguments = ["create", "--to", to, "--admin", &admin].map(str::to_owned);
    let container = backup_container::container(place, &arguments, &[]);
    Container { name: FETCH_CONTAINER.into(), ..container }
}
