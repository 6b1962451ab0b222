//! The Deployment of the gateway. Its pods are as restricted as a validator's.

use k8s_openapi::{
    api::{
        apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment},
        core::v1::{
            ConfigMap, Container, EnvVar, Lifecycle, LifecycleHandler, PodSpec, PodTemplateSpec,
            ResourceRequirements, SleepAction, Volume, VolumeMount,
        },
    },
    apimachinery::pkg::{
        api::resource::Quantity, apis::meta::v1::ObjectMeta, util::intstr::IntOrString,
    },
};
use serde_json::Value;

use super::{ANNOTATION_FINGERPRINT, Gateway, config::FOLDER};
use crate::{
    access::Access,
    manifest::hash,
    names::{ANNOTATION_CONFIG, PORT_GATEWAY, PORT_GATEWAY_ADMIN},
    objects::{
        container_port, customize, hosts_of,
        parts::{
            config_map_volume, default, empty_volume, mount, only_key, read_only_mount, references,
            secret_volume, selector, string_map, strings, to_json, unless_empty, variable,
            variant_name, with_annotations, with_labels,
        },
        pod_security, probe, restricted_container,
    },
};

pub(crate) const CONTAINER: &str = "gateway";

/// The directory for the index of the feed, which lasts as long as the pod.
const SCRATCH: &str = "/var/cache/cairn-gateway";

/// The pod serves until Kubernetes has taken it out of the Service.
const PAUSE_SECONDS: i64 = 5;
/// That pause, and 40 s for the payments in progress.
const GRACE_SECONDS: i64 = 60;

pub(super) fn deployment(gateway: &Gateway<'_>, files: &ConfigMap) -> Value {
    // A pod with a wrong secret never becomes ready, and so replaces none that works.
    let rolling_update = Some(RollingUpdateDeployment {
        max_surge: Some(IntOrString::Int(1)),
        max_unavailable: Some(IntOrString::Int(0)),
    });
    let spec = DeploymentSpec {
        replicas: Some(gateway.replicas().into()),
        selector: selector(gateway.own_selector()),
        strategy: Some(DeploymentStrategy { rolling_update, ..default() }),
        ..default()
    };
    let metadata = with_annotations(&string_map([(ANNOTATION_FINGERPRINT, gateway.fingerprint)]));
    let mut deployment = to_json(Deployment { metadata, spec: Some(spec), ..default() });
    deployment["spec"]["template"] = template(gateway, files);
    deployment
}

fn template(gateway: &Gateway<'_>, files: &ConfigMap) -> Value {
    let Gateway { spec, ledger, observed, .. } = gateway;
    // The gateway reads these files only when it starts.
    let config = hash(&to_json(files));
    let mut annotations = string_map([(ANNOTATION_CONFIG, config.as_str())]);
    let mut labels = gateway.own_selector();
    // Fluent Bit and Vector then skip these pods, whose log would return to the gateway as events. The pods of a held
    // ledger do not restart for that.
    if gateway.access != Access::Held {
        annotations.extend(string_map([("fluentbit.io/exclude", "true")]));
        labels.extend(string_map([("vector.dev/exclude", "true")]));
    }
    let metadata = ObjectMeta { annotations: Some(annotations), ..with_labels(labels) };
    let (mounts, volumes) = volumes(gateway).into_iter().unzip();
    let mut spread = observed.spread(&gateway.own_selector(), Some("kubernetes.io/hostname"));
    for constraint in &mut spread {
        // The pods that an update replaces do not count.
        constraint.match_label_keys = Some(strings(&["pod-template-hash"]));
    }
    let pod = PodSpec {
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(GRACE_SECONDS),
        security_context: Some(pod_security(observed.pod_defaults)),
        image_pull_secrets: unless_empty(&references(observed.pull_secrets())),
        priority_class_name: ledger.priority_class_name.clone(),
        node_selector: unless_empty(&spec.node_selector)
            .or_else(|| unless_empty(&ledger.node_selector)),
        tolerations: unless_empty(&spec.tolerations).or_else(|| unless_empty(&ledger.tolerations)),
        topology_spread_constraints: Some(spread),
        containers: vec![container(gateway, mounts)],
        volumes: Some(volumes),
        ..default()
    };
    let base = PodTemplateSpec { metadata: Some(metadata), spec: Some(pod) };
    customize(ledger, base, spec.pod_overrides.as_ref(), gateway.own_selector())
}

fn container(gateway: &Gateway<'_>, mounts: Vec<VolumeMount>) -> Container {
    let config = format!("{FOLDER}/gateway.toml");
    let sleep = Some(SleepAction { seconds: PAUSE_SECONDS });
    let pre_stop = Some(LifecycleHandler { sleep, ..default() });
    Container {
        image: Some(gateway.image.clone()),
        image_pull_policy: Some(variant_name(gateway.ledger.image.pull_policy.unwrap_or_default())),
        command: Some(strings(&["cairn", "gateway", "--config", &config])),
        env: Some(variables(gateway)),
        ports: Some(vec![
            container_port("api", PORT_GATEWAY),
            container_port("admin", PORT_GATEWAY_ADMIN),
        ]),
        readiness_probe: Some(probe("/readyz", 2, 3)),
        liveness_probe: Some(probe("/livez", 10, 6)),
        lifecycle: Some(Lifecycle { pre_stop, ..default() }),
        resources: Some(gateway.spec.resources.clone().unwrap_or_else(default_resources)),
        ..restricted_container(CONTAINER, mounts)
    }
}

fn default_resources() -> ResourceRequirements {
    let amount = |name: &str, amount: &str| (name.to_owned(), Quantity(amount.into()));
    ResourceRequirements {
        requests: Some([amount("cpu", "50m"), amount("memory", "128Mi")].into()),
        limits: Some([amount("memory", "512Mi")].into()),
        ..default()
    }
}

fn variables(gateway: &Gateway<'_>) -> Vec<EnvVar> {
    let access = &gateway.spec.ledger;
    let mut variables =
        vec![variable("CAIRN_LOG_FORMAT", "json"), variable("CAIRN_URL", &gateway.connection.urls)];
    // An image of 0.4.0, which a held ledger runs, keeps names only with it.
    variables.push(variable("CAIRN_GATEWAY_KEEP_NAMES", "true"));
    if access.ca_secret.is_some() {
        variables.push(variable("CAIRN_CA", &format!("{FOLDER}-ca/ca.crt")));
    } else if gateway.ca_bundle().is_some() {
        variables.push(variable("CAIRN_CA", &format!("{FOLDER}/ca.crt")));
    }
    variables.extend_from_slice(&gateway.connection.key);
    if gateway.access != Access::Held {
        // Variables, because an image of 0.4.0 would refuse these settings in `gateway.toml`.
        let mut hosts = gateway.name.service_hosts(&gateway.name.gateway()).to_vec();
        // A gateway matches a wildcard only in its certificate.
        let routed = hosts_of(gateway.spec.ingress.as_ref(), gateway.spec.route.as_ref());
        hosts.extend(routed.filter(|host| !host.starts_with('*')).cloned());
        hosts.extend_from_slice(&gateway.spec.hosts);
        variables.push(variable("CAIRN_API_HOSTS", &hosts.join(",")));
        if gateway.spec.tls_secret_name.is_none() {
            variables.push(variable("CAIRN_API_PLAINTEXT", "true"));
        }
        // The variable would replace the user's directory.
        if gateway.spec.config.as_ref().is_none_or(|config| config.get("index_dir").is_none()) {
            variables.push(variable("CAIRN_GATEWAY_INDEX_DIR", SCRATCH));
        }
    }
    variables
}

fn volumes(gateway: &Gateway<'_>) -> Vec<(VolumeMount, Volume)> {
    let Gateway { spec, name, .. } = gateway;
    let secret = spec.secret_name.clone().unwrap_or_else(|| name.gateway_secret());
    let keys = match &spec.keys_secret_name {
        Some(keys) => secret_volume("keys", keys, None),
        // The Job's Secret also has the first credential itself.
        None => {
            secret_volume("keys", &name.gateway_keys(), only_key("api-keys.toml", "api-keys.toml"))
        }
    };
    let tls = spec.tls_secret_name.as_ref().map(|tls| secret_volume("tls", tls, None));
    // Only this file: the Secret may also have the validators' private key.
    let ca = spec.ledger.ca_secret.as_ref();
    let ca = ca.map(|ca| secret_volume("ca", &ca.name, only_key(&ca.key, "ca.crt")));
    let secrets = [secret_volume("secret", &secret, None), keys].into_iter().chain(tls).chain(ca);
    let later = spec.later_secret_names.iter().zip(1..);
    let later = later.map(|(name, number)| secret_volume(&format!("secret-{number}"), name, None));
    let mounted = secrets.chain(later).map(|volume| {
        (read_only_mount(&volume.name, &format!("{FOLDER}-{}", volume.name)), volume)
    });
    let config = config_map_volume("config", &name.gateway_server(), None);
    // The image of a held ledger has no feed, and its pods do not restart for a volume.
    let scratch = (gateway.access != Access::Held)
        .then(|| (mount("scratch", SCRATCH), empty_volume("scratch", None)));
    [(read_only_mount("config", FOLDER), config)]
        .into_iter()
        .chain(mounted)
        .chain(scratch)
        .collect()
}
