//! A Prometheus in a pod reads the targets of the charts' monitors, with the labels that dashboards
//! and alerts use.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::{
    client::Client,
    cluster::host_and_port,
    federation::Federation,
    scenario::{Scenario, Unsupported},
};

/// Namespace and name of the operator's release.
const OPERATOR: (&str, &str) = ("cairn-system", "cairn-operator");

/// Name of the Prometheus pod and its ConfigMap.
const NAME: &str = "prometheus";

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    if !scenario.cluster.has_our_nodes() {
        let why = "the nodes of this cluster have no Prometheus image";
        return Err(Unsupported(why.into()).into());
    }
    let spec = json!({ "monitoring": { "podMonitor": true } });
    let federation = Federation::of_four(scenario, spec)?;
    let client = Client::start(&federation.service(scenario)?, 2);
    let of_validators = scenario.until("the operator has created a PodMonitor", || {
        scenario.object("podmonitor", &federation.name)
    })?;
    start(
        scenario,
        &json!([job(scenario, &of_validators)?, job(scenario, &monitor_of_operator(scenario)?)?]),
    )?;

    scenario.until("it reads four validators and two operators", || {
        let read = ask(scenario, "up == 1")?;
        let validators: BTreeSet<_> =
            read.iter().filter_map(|it| it["cairndb_io_validator"].as_str()).collect();
        let operators = read.iter().filter(|it| it["namespace"] == OPERATOR.0).count();
        let all = federation.validators.iter().map(String::as_str).collect();
        ensure!(validators == all && operators == 2, "{validators:?} and {operators} operators");
        ensure!(read.len() == 6, "it reads other targets as well: {read:?}");
        Ok(())
    })?;
    let namespace = &scenario.namespace;
    let name = &federation.name;
    let of = format!(r#"{{namespace="{namespace}",cairndb_io_cluster="{name}"}}"#);
    for (expression, expected) in
        [(format!("cairn_height{of} > 0"), 4), ("cairn_operator_leader == 1".to_owned(), 1)]
    {
        // The first scrape of a validator may precede its first block.
        scenario.until(&format!("{expression} finds {expected}"), || {
            let found = ask(scenario, &expression)?.len();
            ensure!(found == expected, "it finds {found}");
            Ok(())
        })?;
    }
    scenario.check(&federation, client)
}

/// The scrape configuration for a monitor, as the Prometheus operator would create it, for the
/// fields that these monitors use.
fn job(scenario: &Scenario, monitor: &Value) -> anyhow::Result<Value> {
    let kind = monitor["kind"].as_str().context("it has a kind")?;
    let spec = &monitor["spec"];
    let namespace = monitor["metadata"]["namespace"].as_str().context("it has a namespace")?;
    let selected = selector(&spec["selector"]["matchLabels"])?;
    let (endpoint, targets) = if kind == "PodMonitor" {
        let endpoint = &spec["podMetricsEndpoints"][0];
        let copied: Vec<&str> = texts(&spec["podTargetLabels"]).collect();
        let pods = list(scenario, namespace, "pods", &selected)?;
        (endpoint, pods.iter().map(|pod| target_of_pod(pod, &endpoint["port"], &copied)).collect())
    } else {
        let endpoint = &spec["endpoints"][0];
        let mut targets = vec![];
        for service in list(scenario, namespace, "services", &selected)? {
            let name = service["metadata"]["name"].as_str().context("a Service has a name")?;
            let of_service = format!("kubernetes.io/service-name={name}");
            for slice in list(scenario, namespace, "endpointslices", &of_service)? {
                // Prometheus drops the endpoints of other ports.
                if named(&slice["ports"], &endpoint["port"], "port").is_ok() {
                    targets.push(target_of_slice(&slice, &endpoint["port"]));
                }
            }
        }
        (endpoint, targets)
    };
    let targets = targets.into_iter().collect::<anyhow::Result<Vec<Value>>>()?;
    Ok(json!({ "job_name": kind, "metrics_path": endpoint["path"], "static_configs": targets }))
}

fn target_of_pod(pod: &Value, port: &Value, copied: &[&str]) -> anyhow::Result<Value> {
    let metadata = &pod["metadata"];
    let address = pod["status"]["podIP"].as_str();
    let mut labels = json!({ "namespace": metadata["namespace"], "pod": metadata["name"] });
    for label in copied {
        // Prometheus allows no other characters in labels.
        let plain = label.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        labels[plain] = metadata["labels"][label].clone();
    }
    let number = named(&pod["spec"]["containers"][0]["ports"], port, "containerPort")?;
    let address = host_and_port(address.context("a pod has an address")?, number);
    Ok(json!({ "targets": [address], "labels": labels }))
}

fn target_of_slice(slice: &Value, port: &Value) -> anyhow::Result<Value> {
    let number = named(&slice["ports"], port, "port")?;
    let endpoints = slice["endpoints"].as_array().into_iter().flatten();
    let addresses = endpoints.flat_map(|endpoint| texts(&endpoint["addresses"]));
    let targets: Vec<String> = addresses.map(|address| host_and_port(address, number)).collect();
    let labels = json!({ "namespace": slice["metadata"]["namespace"] });
    Ok(json!({ "targets": targets, "labels": labels }))
}

/// The number of the port with this name.
fn named(ports: &Value, name: &Value, number: &str) -> anyhow::Result<u64> {
    let port = ports.as_array().into_iter().flatten().find(|port| port["name"] == *name);
    port.and_then(|port| port[number].as_u64()).with_context(|| format!("no port is called {name}"))
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

fn selector(labels: &Value) -> anyhow::Result<String> {
    let labels = labels.as_object().context("a monitor selects by labels")?;
    let one = |(label, value): (&String, &Value)| {
        format!("{label}={}", value.as_str().unwrap_or_default())
    };
    Ok(labels.iter().map(one).collect::<Vec<_>>().join(","))
}

fn list(
    scenario: &Scenario,
    namespace: &str,
    kind: &str,
    selector: &str,
) -> anyhow::Result<Vec<Value>> {
    let get = ["--namespace", namespace, "get", kind, "--selector", selector, "--output", "json"];
    scenario.print(format!("$ kubectl {}", get[..6].join(" ")));
    let mut found: Value = serde_json::from_str(&scenario.cluster.kubectl(&get, None)?)?;
    let items = found["items"].as_array_mut().context("a list has items")?;
    ensure!(!items.is_empty(), "it finds none");
    Ok(std::mem::take(items))
}

/// Starts a Prometheus with this scrape configuration.
fn start(scenario: &Scenario, jobs: &Value) -> anyhow::Result<()> {
    // JSON is valid YAML.
    let configuration = json!({ "global": { "scrape_interval": "2s" }, "scrape_configs": jobs });
    let configuration = format!("--from-literal=prometheus.yml={configuration}");
    scenario.kubectl_quiet(&["create", "configmap", NAME, &configuration])?;
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": NAME, "labels": { "app.kubernetes.io/name": "prometheus" } },
        "spec": {
            "automountServiceAccountToken": false,
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "containers": [{
                // `make e2e` loads this image onto the nodes.
                "name": NAME, "image": "cairn.test/prometheus:1",
                "args": ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/tmp/data"],
                "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
                "volumeMounts": [{ "name": "configuration", "mountPath": "/etc/prometheus" }],
            }],
            "volumes": [{ "name": "configuration", "configMap": { "name": NAME } }],
        },
    });
    scenario.apply("a Prometheus with these targets", &pod)
}

/// The labels of all series that match an expression.
fn ask(scenario: &Scenario, expression: &str) -> anyhow::Result<Vec<Value>> {
    let query: String = expression.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let pod = format!("/api/v1/namespaces/{}/pods/{NAME}:9090/proxy", scenario.namespace);
    let path = format!("{pod}/api/v1/query?query={query}");
    let mut answer: Value =
        serde_json::from_str(&scenario.cluster.kubectl(&["get", "--raw", &path], None)?)?;
    let found = answer["data"]["result"].as_array_mut().context("it finds a list")?;
    Ok(found.iter_mut().map(|it| it["metric"].take()).collect())
}

/// The ServiceMonitor of the operator's chart.
fn monitor_of_operator(scenario: &Scenario) -> anyhow::Result<Value> {
    let (namespace, release) = OPERATOR;
    let template = format!(
        "template {release} charts/cairn-operator --namespace {namespace} --validate \
         --set serviceMonitor.enabled=true --show-only templates/servicemonitor.yaml"
    );
    scenario.print(format!("$ helm {template}"));
    let monitor = scenario.cluster.helm(&template.split(' ').collect::<Vec<_>>())?;
    // A dry run: the API server checks it without storing it.
    let apply = ["apply", "--dry-run=server", "--output", "json", "-f", "-"];
    Ok(serde_json::from_str(&scenario.cluster.kubectl(&apply, Some(&monitor))?)?)
}
