//! A Prometheus in a pod, which reads the targets of monitors. It stands in for the Prometheus operator.

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::{cluster::host_and_port, scenario::Scenario, validator::text};

/// Name of the Prometheus pod and its ConfigMap.
const NAME: &str = "prometheus";

/// The scrape configuration for each endpoint of a monitor, as the Prometheus operator would create it, for
/// the fields that these monitors use.
fn jobs(scenario: &Scenario, monitor: &Value) -> anyhow::Result<Vec<Value>> {
    let spec = &monitor["spec"];
    let name = text(&monitor["metadata"]["name"])?;
    let namespace = text(&monitor["metadata"]["namespace"])?;
    let selected = selector(&spec["selector"]["matchLabels"])?;
    let mut jobs = vec![];
    let mut add = |endpoint: &Value, targets: Vec<Value>| {
        let relabelings = json!(Vec::from_iter(items(&endpoint["relabelings"]))).to_string();
        let relabelings = relabelings.replace("targetLabel", "target_label");
        let relabelings: Value =
            serde_json::from_str(&relabelings.replace("sourceLabels", "source_labels"))?;
        jobs.push(json!({
            "job_name": format!("{name}/{}", jobs.len()), "metrics_path": endpoint["path"],
            "static_configs": targets, "relabel_configs": relabelings,
        }));
        anyhow::Ok(())
    };
    for endpoint in items(&spec["podMetricsEndpoints"]) {
        let copied: Vec<&str> = texts(&spec["podTargetLabels"]).collect();
        let pods = list(scenario, &namespace, "pods", &selected)?;
        let targets = pods.iter().map(|pod| target_of_pod(pod, &endpoint["port"], &copied));
        add(endpoint, targets.collect::<anyhow::Result<_>>()?)?;
    }
    for endpoint in items(&spec["endpoints"]) {
        let mut targets = vec![];
        for service in list(scenario, &namespace, "services", &selected)? {
            let owner =
                format!("kubernetes.io/service-name={}", text(&service["metadata"]["name"])?);
            for slice in list(scenario, &namespace, "endpointslices", &owner)? {
                // Prometheus drops the endpoints of other ports.
                if named(&slice["ports"], &endpoint["port"], "port").is_ok() {
                    targets.push(target_of_slice(&slice, &endpoint["port"])?);
                }
            }
        }
        add(endpoint, targets)?;
    }
    Ok(jobs)
}

fn target_of_pod(pod: &Value, port: &Value, copied: &[&str]) -> anyhow::Result<Value> {
    let metadata = &pod["metadata"];
    let address = pod["status"]["podIP"].as_str();
    let mut labels = json!({
        "namespace": metadata["namespace"],
        "pod": metadata["name"],
        "__meta_kubernetes_pod_name": metadata["name"],
    });
    for (label, value) in metadata["labels"].as_object().into_iter().flatten() {
        // Prometheus allows no other characters in labels.
        let plain = label.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        labels[format!("__meta_kubernetes_pod_label_{plain}")] = value.clone();
        if copied.contains(&label.as_str()) {
            labels[plain] = value.clone();
        }
    }
    let containers = items(&pod["spec"]["containers"]).chain(items(&pod["spec"]["initContainers"]));
    let ports = Value::from_iter(containers.flat_map(|it| items(&it["ports"])).cloned());
    let number = named(&ports, port, "containerPort")?;
    let address = host_and_port(address.context("a pod has an address")?, number);
    Ok(json!({ "targets": [address], "labels": labels }))
}

fn target_of_slice(slice: &Value, port: &Value) -> anyhow::Result<Value> {
    let number = named(&slice["ports"], port, "port")?;
    let endpoints = items(&slice["endpoints"]);
    let addresses = endpoints.flat_map(|endpoint| texts(&endpoint["addresses"]));
    let targets: Vec<String> = addresses.map(|address| host_and_port(address, number)).collect();
    let labels = json!({ "namespace": slice["metadata"]["namespace"] });
    Ok(json!({ "targets": targets, "labels": labels }))
}

/// The number of the port with this name.
fn named(ports: &Value, name: &Value, number: &str) -> anyhow::Result<u64> {
    let port = items(ports).find(|port| port["name"] == *name);
    port.and_then(|port| port[number].as_u64()).with_context(|| format!("no port is called {name}"))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    items(list).filter_map(Value::as_str)
}

fn selector(labels: &Value) -> anyhow::Result<String> {
    let labels = labels.as_object().context("a monitor selects by labels")?;
    let one = |(label, value): (&String, &Value)| {
        format!("{label}={}", value.as_str().unwrap_or_default())
    };
    Ok(labels.iter().map(one).collect::<Vec<_>>().join(","))
}

/// The objects with these labels, of which there must be some.
pub(crate) fn list(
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

/// Starts a Prometheus for the targets that these monitors have now.
pub(crate) fn start(scenario: &Scenario, monitors: &[Value]) -> anyhow::Result<()> {
    let jobs = monitors.iter().map(|monitor| jobs(scenario, monitor));
    let jobs = jobs.collect::<anyhow::Result<Vec<_>>>()?.concat();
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

pub(crate) fn stop(scenario: &Scenario) -> anyhow::Result<()> {
    scenario.kubectl(&["delete", "pod,configmap", NAME, "--wait=false"]).map(drop)
}

/// Waits until an expression has so many series.
pub(crate) fn finds(scenario: &Scenario, expression: &str, expected: usize) -> anyhow::Result<()> {
    scenario.until(&format!("{expression} finds {expected}"), || {
        let found = ask(scenario, expression)?;
        ensure!(found.len() == expected, "it finds {found:?}");
        Ok(())
    })
}

/// The labels of all series that match an expression.
pub(crate) fn ask(scenario: &Scenario, expression: &str) -> anyhow::Result<Vec<Value>> {
    let query: String = expression.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let pod = format!("/api/v1/namespaces/{}/pods/{NAME}:9090/proxy", scenario.namespace);
    let path = format!("{pod}/api/v1/query?query={query}");
    let mut answer: Value =
        serde_json::from_str(&scenario.cluster.kubectl(&["get", "--raw", &path], None)?)?;
    let found = answer["data"]["result"].as_array_mut().context("it finds a list")?;
    Ok(found.iter_mut().map(|it| it["metric"].take()).collect())
}
