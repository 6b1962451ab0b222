//! The pod template of a validator: it meets the restricted Pod Security Standard, only its volume
//! is writable, and it has no access to the Kubernetes API.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Toleration;
use serde_json::{Value, json};

use super::{config::cairn_toml, overrides, signer, unless_empty};
use crate::{
    check::{Checked, PodDefaults},
    crd::{AntiAffinity, ApiTlsSpec, ImageSpec, ProxySpec, PullPolicy, ValidatorSpec},
    manifest::short_hash,
    names::{
        ANNOTATION_CONFIG, ANNOTATION_DEFAULT_REQUESTS, ANNOTATION_RESTARTED, CONFIG_KEY,
        CONTAINER, PORT_ADMIN, PORT_API, PORT_EVENTS, PORT_MESH, VOLUME_MEMBER_KEY,
        VOLUME_TIKV_TLS,
    },
};

/// Where the volumes of a validator are mounted.
pub(super) mod mounts {
    /// Its volume: keys, signing state, blocks, log.
    pub(in crate::objects) const DATA: &str = "/var/lib/cairn";
    pub(in crate::objects) const CONFIG: &str = "/etc/cairn";
    pub(in crate::objects) const GENESIS: &str = "/etc/cairn-genesis";
    pub(in crate::objects) const MEMBERS: &str = "/etc/cairn-members";
    pub(in crate::objects) const BACKUP_RESULT: &str = "/etc/cairn-backup-result";
    pub(in crate::objects) const MEMBER_KEY: &str = "/etc/cairn-member";
    pub(in crate::objects) const MEMBER_KEY_FILE: &str = "member.key";
    pub(in crate::objects) const API_TLS: &str = "/etc/cairn-api-tls";
    pub(in crate::objects) const API_KEYS: &str = "/etc/cairn-api-keys";
    pub(in crate::objects) const API_KEYS_FILE: &str = "keys.toml";
    pub(in crate::objects) const LINK_KEYS: &str = "/etc/cairn-link-keys";
    pub(in crate::objects) const TIKV_TLS: &str = "/etc/cairn-tikv-tls";
    pub(in crate::objects) const TEMPORARY: &str = "/tmp";
}

/// User and group `nonroot`, as in distroless images.
const USER: u32 = 65532;
/// A validator ends within a second or two. A slow disk may take longer.
const GRACE_SECONDS: u32 = 60;
/// A hung process does not react to SIGTERM, so the kubelet kills it soon.
const HUNG_GRACE_SECONDS: u32 = 5;
/// Read permission for owner and group, none for others.
pub(super) const SECRET_MODE: u32 = 0o440;

/// The pod template with overrides, without the annotation of its own hash.
pub(super) fn template(checked: &Checked, validator: &ValidatorSpec) -> Value {
    let spec = &checked.spec;
    let volumes = volumes(checked, validator);
    let (labels, selector) = (checked.name.labels(Some(&validator.name)), checked.name.selector());
    let config = short_hash(cairn_toml(checked, validator).as_bytes());
    let mut base = common(checked, validator, &labels, &config);
    base["spec"]["serviceAccountName"] = checked.name.validator(&validator.name).into();
    base["spec"]["affinity"] = affinity(checked, spec.availability.anti_affinity, &selector);
    base["spec"]["topologySpreadConstraints"] = spread(checked, &selector);
    let overrides = spec.pod_overrides.as_ref();
    // Not inside `json!`, which would copy them.
    base["spec"]["containers"] = vec![container(checked, validator, &volumes)].into();
    if checked.has_default_requests && !sets_resources(checked, validator, overrides) {
        base["metadata"]["annotations"][ANNOTATION_DEFAULT_REQUESTS] = "true".into();
        base["spec"]["containers"][0]["resources"] = default_resources();
    }
    base["spec"]["volumes"] = volumes.into_iter().map(|it| it.volume).collect();
    super::restore::add(checked, validator, &mut base);
    if let Some(spec) = &validator.member_key_signer {
        signer::add(&mut base["spec"], spec);
    }
    let mut template = overrides::apply(overrides, labels, base);
    super::pruned(&mut template);
    template
}

/// The fields that the templates of validators and observers share. `config` changes with `cairn.toml`.
pub(super) fn common(
    checked: &Checked,
    validator: &ValidatorSpec,
    labels: &BTreeMap<String, String>,
    config: &str,
) -> Value {
    let spec = &checked.spec;
    let mut base = json!({
        "metadata": {
            "labels": labels,
            "annotations": {
                // Nodes read the file only when they start, so a change of it must replace the
                // pod.
                ANNOTATION_CONFIG: config,
                "kubectl.kubernetes.io/default-container": CONTAINER,
            },
        },
        "spec": {
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "securityContext": pod_security(&checked.pod_defaults),
            "terminationGracePeriodSeconds": GRACE_SECONDS,
            "priorityClassName": spec.priority_class_name,
            "imagePullSecrets": pull_secrets(checked, validator),
            "nodeSelector": unless_empty(
                if validator.node_selector.is_empty() { &spec.node_selector } else { &validator.node_selector },
            ),
            "tolerations": tolerations(
                if validator.tolerations.is_empty() { &spec.tolerations } else { &validator.tolerations },
            ),
        },
    });
    if let Some(time) = &spec.restarted_at {
        base["metadata"]["annotations"][ANNOTATION_RESTARTED] = time.as_str().into();
    }
    super::add_common_metadata(spec, &mut base["metadata"]);
    base
}

/// From docs/guides/sizing.md. Other values would restart the validators that have these.
pub(super) fn default_resources() -> Value {
    json!({ "requests": { "cpu": "100m", "memory": "384Mi" } })
}

/// Whether the spec says anything about them. A default request could exceed a limit in `podOverrides`.
pub(super) fn sets_resources(
    checked: &Checked,
    validator: &ValidatorSpec,
    overrides: Option<&Value>,
) -> bool {
    let pod = &overrides.unwrap_or(&Value::Null)["spec"];
    let containers = pod["containers"].as_array().into_iter().flatten();
    let mut overrides = containers.filter(|it| it["name"] == CONTAINER).chain([pod]);
    validator.resources.is_some()
        || checked.spec.resources.is_some()
        || overrides.any(|it| it.get("resources").is_some())
}

/// The security context of a pod.
pub(crate) fn pod_security(defaults: &PodDefaults) -> Value {
    let user = (!defaults.platform_user).then_some(USER);
    json!({
        "runAsNonRoot": true,
        "runAsUser": user,
        "runAsGroup": user,
        "fsGroup": user,
        // Does not change the owner of every file at each start, which would take long on a large
        // volume.
        "fsGroupChangePolicy": "OnRootMismatch",
        "seccompProfile": { "type": "RuntimeDefault" },
    })
}

/// The security context of a container.
pub(super) fn container_security() -> Value {
    json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "runAsNonRoot": true,
        "capabilities": { "drop": ["ALL"] },
        "seccompProfile": { "type": "RuntimeDefault" },
    })
}

/// The spec's tolerations, and those for nodes without contact to the control plane. A validator's
/// volume is only available on its node, so another pod could not replace it; and if only the
/// control plane is cut off, the validator still votes, and would be stopped when the connection
/// returns.
fn tolerations(named: &[Toleration]) -> Vec<Toleration> {
    let ours = ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
    let not_named = |key: &&str| !named.iter().any(|it| it.key.as_deref() == Some(key));
    let ours = ours.into_iter().filter(not_named).map(|key| Toleration {
        key: Some(key.to_owned()),
        operator: Some("Exists".to_owned()),
        effect: Some("NoExecute".to_owned()),
        ..Toleration::default()
    });
    named.iter().cloned().chain(ours).collect()
}

pub(super) fn container(
    checked: &Checked,
    validator: &ValidatorSpec,
    volumes: &[MountedVolume],
) -> Value {
    let own = validator.image.as_ref();
    let pull_policy = own.and_then(|i| i.pull_policy).or(checked.spec.image.pull_policy);
    let port =
        |name: &str, port: u16| json!({ "name": name, "containerPort": port, "protocol": "TCP" });
    let ask = |path: &str| json!({ "path": path, "port": "admin" });
    json!({
        "name": CONTAINER,
        "image": checked.image_of(validator),
        "imagePullPolicy": pull_policy.unwrap_or(PullPolicy::IfNotPresent),
        "command": ["cairn", "node", "--config", format!("{}/{CONFIG_KEY}", mounts::CONFIG)],
        "env": checked.spec.proxy.as_ref().map(proxy_variables),
        "ports": [
            port("api", PORT_API),
            port("events", PORT_EVENTS),
            port("admin", PORT_ADMIN),
            port("mesh", PORT_MESH),
        ],
        "resources": validator.resources.as_ref().or(checked.spec.resources.as_ref()),
        // An hour, for a validator that has to read a long log and rebuild its indexes. A process
        // that hangs before its first answer is only restarted after that hour.
        "startupProbe": { "httpGet": ask("/livez"), "periodSeconds": 1, "timeoutSeconds": 2, "failureThreshold": 3600 },
        "livenessProbe": {
            "httpGet": ask("/livez"),
            "periodSeconds": 10,
            "timeoutSeconds": 5,
            "failureThreshold": 6,
            "terminationGracePeriodSeconds": HUNG_GRACE_SECONDS,
        },
        "readinessProbe": { "httpGet": ask("/readyz"), "periodSeconds": 5, "timeoutSeconds": 5, "failureThreshold": 2 },
        // The last line of a validator's log states why it ended.
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": container_security(),
        "volumeMounts": volumes.iter().map(MountedVolume::mount).collect::<Vec<_>>(),
    })
}

pub(crate) fn proxy_variables(proxy: &ProxySpec) -> Value {
    let local = ["localhost", "127.0.0.1", ".svc", ".cluster.local"];
    let direct: Vec<_> =
        local.into_iter().chain(proxy.no_proxy.iter().map(String::as_str)).collect();
    json!([
        { "name": "HTTP_PROXY", "value": proxy.url },
        { "name": "HTTPS_PROXY", "value": proxy.url },
        { "name": "NO_PROXY", "value": direct.join(",") },
    ])
}

/// A volume, and where it is mounted.
pub(super) struct MountedVolume {
    pub(super) volume: Value,
    path: &'static str,
    writable: bool,
}

impl MountedVolume {
    pub(super) fn read_only(path: &'static str, volume: Value) -> Self {
        Self { volume, path, writable: false }
    }

    pub(super) fn temporary() -> Self {
        let volume = json!({ "name": "tmp", "emptyDir": { "sizeLimit": "64Mi" } });
        Self { volume, path: mounts::TEMPORARY, writable: true }
    }

    fn mount(&self) -> Value {
        json!({
            "name": self.volume["name"],
            "mountPath": self.path,
            "readOnly": (!self.writable).then_some(true),
        })
    }
}

fn volumes(checked: &Checked, validator: &ValidatorSpec) -> Vec<MountedVolume> {
    let name = &checked.name;
    let read = MountedVolume::read_only;
    let write = |path, volume| MountedVolume { volume, path, writable: true };
    let mut volumes = vec![
        write(
            mounts::DATA,
            json!({
                "name": "data",
                "persistentVolumeClaim": { "claimName": name.claim(&validator.name) },
            }),
        ),
        MountedVolume::temporary(),
        read(
            mounts::CONFIG,
            json!({ "name": "config", "configMap": { "name": name.validator(&validator.name) } }),
        ),
        // Optional, because it is only published once every validator has reported its keys.
        read(
            mounts::GENESIS,
            json!({ "name": "genesis", "configMap": { "name": name.genesis(), "optional": true } }),
        ),
    ];
    if checked.members_can_change() {
        let members = json!({ "name": name.desired_members(), "optional": true });
        volumes.push(read(mounts::MEMBERS, json!({ "name": "members", "configMap": members })));
    }
    if checked.spec.retention_of(&validator.name).is_some() {
        let result = json!({ "name": name.backup_result(), "optional": true });
        volumes.push(read(
            mounts::BACKUP_RESULT,
            json!({ "name": "backup-result", "configMap": result }),
        ));
    }
    if let Some(key) = &validator.member_key_secret {
        let item = Some((key.key.as_str(), mounts::MEMBER_KEY_FILE));
        volumes.push(read(mounts::MEMBER_KEY, secret(VOLUME_MEMBER_KEY, &key.name, item)));
    }
    volumes.extend(api_volumes(checked));
    if let Some(keys) = checked.spec.links.as_ref().and_then(|it| it.keys_secret_name.as_ref()) {
        volumes.push(read(mounts::LINK_KEYS, secret("link-keys", keys, None)));
    }
    if let Some(tls) = checked.backend_of(validator).tikv.and_then(|tikv| tikv.tls) {
        volumes.push(read(mounts::TIKV_TLS, secret(VOLUME_TIKV_TLS, &tls.secret_name, None)));
    }
    volumes
}

/// The certificate and the keys of the client API.
pub(super) fn api_volumes(checked: &Checked) -> Vec<MountedVolume> {
    let (spec, name, read) = (&checked.spec, &checked.name, MountedVolume::read_only);
    let mut volumes = vec![];
    if let Some(ApiTlsSpec { secret_name, .. }) = &spec.api.tls {
        let made = name.api_certificate();
        let certificate = secret_name.as_ref().unwrap_or(&made);
        volumes.push(read(mounts::API_TLS, secret("api-tls", certificate, None)));
    }
    if let Some(keys) = &spec.api.keys_secret {
        let item = Some((keys.key.as_str(), mounts::API_KEYS_FILE));
        volumes.push(read(mounts::API_KEYS, secret("api-keys", &keys.name, item)));
    }
    volumes
}

/// The volume of a Secret. `item`: the only key that it has, and the name of its file.
pub(super) fn secret(volume: &str, secret: &str, item: Option<(&str, &str)>) -> Value {
    let items = item.map(|(key, path)| json!([{ "key": key, "path": path }]));
    json!({
        "name": volume,
        "secret": { "secretName": secret, "defaultMode": SECRET_MODE, "items": items },
    })
}

fn pull_secrets(checked: &Checked, validator: &ValidatorSpec) -> Value {
    let of = |image: &ImageSpec| -> Vec<Value> {
        image.pull_secrets.iter().map(|name| json!({ "name": name })).collect()
    };
    let own = validator.image.as_ref().map(of).unwrap_or_default();
    let common = || {
        let installed = &checked.pod_defaults.pull_secrets;
        installed.iter().map(|name| json!({ "name": name })).collect()
    };
    let found = [own, of(&checked.spec.image)].into_iter().find(|names| !names.is_empty());
    unless_empty(found.unwrap_or_else(common))
}

/// Keeps these pods on different nodes.
pub(super) fn affinity(
    checked: &Checked,
    apart: AntiAffinity,
    pods: &BTreeMap<String, String>,
) -> Value {
    let term = json!({
        "labelSelector": { "matchLabels": pods },
        "topologyKey": checked.spec.availability.topology_key,
    });
    match apart {
        AntiAffinity::None => Value::Null,
        AntiAffinity::Required => json!({
            "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": [term] }
        }),
        AntiAffinity::Preferred => json!({
            "podAntiAffinity": {
                "preferredDuringSchedulingIgnoredDuringExecution":
                    [{ "weight": 100, "podAffinityTerm": term }]
            }
        }),
    }
}

/// The spec's constraints. Without a selector of their own, they apply to these pods.
pub(super) fn spread(checked: &Checked, pods: &BTreeMap<String, String>) -> Value {
    let constraints = &checked.spec.availability.topology_spread_constraints;
    let with_selector = |constraint| {
        let mut constraint = json!(constraint);
        if constraint["labelSelector"].is_null() {
            constraint["labelSelector"] = json!({ "matchLabels": pods });
        }
        constraint
    };
    unless_empty(constraints.iter().map(with_selector).collect::<Vec<_>>())
}
