//! The pod template of observers. It is as restricted as that of a validator, and has the same probes.

use serde_json::{Value, json};

use super::{
    config::{KEY_FILE, KEY_FOLDER, cairn_toml},
    sinks::{self, SinkSetup},
};
use crate::{
    check::Checked,
    crd::{AntiAffinity, ObserversSpec, ValidatorSpec},
    names::{ANNOTATION_CONFIG, CONFIG_KEY},
    objects::{
        merge, overrides,
        pod::{self, MountedVolume, mounts},
        pruned,
    },
};

pub(super) fn template(checked: &Checked, observers: &ObserversSpec) -> Value {
    let (spec, name) = (&checked.spec, &checked.name);
    let sinks = SinkSetup::of(&observers.sinks);
    // These fields default to those of the spec in the same way as a validator's.
    let settings = ValidatorSpec {
        resources: observers.resources.clone(),
        node_selector: observers.node_selector.clone(),
        tolerations: observers.tolerations.clone(),
        ..ValidatorSpec::default()
    };
    let (labels, config) =
        (name.observer_labels(), cairn_toml(checked, observers, &sinks.sections));
    let mut base = pod::common(checked, &settings, &labels, &config);
    // An autoscaler may ask for more replicas than there are nodes.
    let apart = match spec.availability.anti_affinity {
        AntiAffinity::None => AntiAffinity::None,
        AntiAffinity::Preferred | AntiAffinity::Required => AntiAffinity::Preferred,
    };
    base["spec"]["affinity"] = pod::affinity(checked, apart, &name.observer_selector());
    base["spec"]["topologySpreadConstraints"] = pod::spread(checked, &name.observer_selector());
    base["spec"]["serviceAccountName"] = name.observers().into();
    let volumes = volumes(checked, observers, &sinks);
    let mut container = pod::container(checked, &settings, &volumes);
    adapt(&mut container, &sinks);
    let overrides = observers.pod_overrides.as_ref().or(spec.pod_overrides.as_ref());
    // An autoscaler measures the use of the processor against the request.
    if !pod::sets_resources(checked, &settings, overrides) {
        container["resources"] = pod::default_resources();
    }
    base["spec"]["containers"] = json!([container]);
    base["spec"]["volumes"] = volumes.into_iter().map(|it| it.volume).collect();
    let mut template = overrides::apply(overrides, labels, base);
    pruned(&mut template);
    template
}

/// Changes what differs from the container of a validator.
fn adapt(container: &mut Value, sinks: &SinkSetup) {
    if let Some(ports) = container["ports"].as_array_mut() {
        ports.retain(|port| port["name"] != "mesh");
    }
    // Only replica 0 runs the sinks.
    let ordinal =
        json!({ "fieldRef": { "fieldPath": "metadata.labels['apps.kubernetes.io/pod-index']" } });
    let mut variables = vec![json!({ "name": "CAIRN_REPLICA", "valueFrom": ordinal })];
    variables.extend_from_slice(&sinks.variables);
    let own = json!({
        "env": variables,
        // The StatefulSet adds this volume.
        "volumeMounts": [{ "name": "data", "mountPath": mounts::DATA }],
        // Readiness alone takes an observer that is behind out of the Service.
        "readinessProbe": { "periodSeconds": 2 },
    });
    merge(container, &own);
}

fn volumes(checked: &Checked, observers: &ObserversSpec, sinks: &SinkSetup) -> Vec<MountedVolume> {
    let (name, key) = (&checked.name, &observers.key_secret);
    // The file comes from the pod's own annotation, so a pod that is not updated yet keeps the one that fits it.
    let annotation = json!({ "fieldPath": format!("metadata.annotations['{ANNOTATION_CONFIG}']") });
    let sources = json!([
        { "downwardAPI": { "items": [{ "path": CONFIG_KEY, "fieldRef": annotation }] } },
        { "configMap": { "name": name.observers() } },
    ]);
    let read = MountedVolume::read_only;
    let mut volumes = vec![
        MountedVolume::temporary(),
        read(mounts::CONFIG, json!({ "name": "config", "projected": { "sources": sources } })),
        read(
            mounts::GENESIS,
            json!({ "name": "genesis", "configMap": { "name": name.genesis() } }),
        ),
        read(KEY_FOLDER, pod::secret("observer-key", &key.name, Some((&key.key, KEY_FILE)))),
    ];
    volumes.extend(pod::api_volumes(checked));
    volumes.extend(sinks.volume().map(|volume| read(sinks::FOLDER, volume)));
    volumes
}
