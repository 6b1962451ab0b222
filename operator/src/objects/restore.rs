//! What the pod of a validator has while its cluster is restored.
//!
//! Every validator reads a bucket itself. A claim may be bound to one node, and would draw all validators
//! and their new volumes there. So only the first validator mounts it, and the others copy the blocks from
//! its admin port, and verify them as well.

use serde_json::{Value, json};

use super::{backup_container, pod::mounts};
use crate::{
    check::Checked,
    crd::{BackupPlace, StoreKind, ValidatorSpec},
    names::{CONFIG_KEY, FETCH_CONTAINER, PORT_ADMIN, RESTORE_CONTAINER},
};

/// The validator from which this one gets the backup, unless it reads the backup itself.
pub(crate) fn restores_through<'a>(
    checked: &'a Checked,
    validator: &ValidatorSpec,
) -> Option<&'a str> {
    checked.restore.as_ref()?.from.claim_name.as_ref()?;
    let first = checked.spec.validators.first()?;
    (first.name != validator.name).then_some(&first.name)
}

/// Adds the init containers that fill an empty volume, with the image and resources of the validator.
pub(super) fn add(checked: &Checked, validator: &ValidatorSpec, template: &mut Value) {
    let Some(restore) = &checked.restore else { return };
    let place = backup_container::argument(&restore.from);
    let arguments = [RESTORE_CONTAINER, place, "--data", mounts::DATA, "--unless-exists"];
    let mut arguments = Vec::from(arguments.map(str::to_owned));
    arguments.extend(restore.to_height.map(|height| format!("--to-height={height}")));
    arguments.extend(restore.to_time.as_ref().map(|time| format!("--to-time={}", time.0)));
    let is_into_tikv = checked.backend_of(validator).store == StoreKind::TiKV;
    arguments.extend(is_into_tikv.then(|| format!("--config={}/{CONFIG_KEY}", mounts::CONFIG)));
    let data = json!({ "name": "data", "mountPath": mounts::DATA });
    let mut containers = vec![backup_container::container(&restore.from, &arguments, Some(data))];
    if is_into_tikv {
        // The configuration loads only with the files that it names.
        let mounts = &template["spec"]["containers"][0]["volumeMounts"];
        super::merge(&mut containers[0], &json!({ "volumeMounts": mounts }));
    }
    let mut volumes = backup_container::volumes(&restore.from);
    if let Some(first) = restores_through(checked, validator) {
        containers.insert(0, fetch_container(&restore.from, &checked.name.validator(first)));
        volumes[0] = json!({ "name": volumes[0]["name"], "emptyDir": {} });
    }
    let pod = &mut template["spec"];
    for container in &mut containers {
        for field in ["image", "imagePullPolicy", "resources", "env"] {
            container[field] = pod["containers"][0][field].clone();
        }
        backup_container::trust_ca(&restore.from, container);
    }
    pod["initContainers"] = containers.into();
    pod["volumes"].as_array_mut().expect("the template has the list").extend(volumes);
    backup_container::set_identity(
        &restore.from,
        restore.service_account_name.as_deref(),
        template,
    );
}

fn fetch_container(place: &BackupPlace, host: &str) -> Value {
    let (to, admin) = (backup_container::argument(place), format!("{host}:{PORT_ADMIN}"));
    let arguments = ["create", "--to", to, "--admin", &admin].map(str::to_owned);
    let mut container = backup_container::container(place, &arguments, None);
    container["name"] = FETCH_CONTAINER.into();
    container
}
