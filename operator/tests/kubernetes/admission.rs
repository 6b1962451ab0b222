//! Tests the CRD against a real API server: each rule with an object that it accepts and one that
//! it rejects, and the message. The operator does not run.

use std::sync::OnceLock;

use cairn_operator::crd;
use kube::{
    Api, Client,
    api::PostParams,
    core::{ApiResource, DynamicObject, GroupVersionKind},
};
use serde_json::{Value, json};

use crate::servers::{Servers, shared};

mod chart;
mod examples;
mod plugin;
mod policies;
mod table;
mod tikv_production;
mod upgrade;

/// The shared servers, with the CRD installed.
pub(crate) fn installed() -> &'static Servers {
    static INSTALLED: OnceLock<()> = OnceLock::new();
    INSTALLED.get_or_init(|| {
        crd::crds().iter().for_each(|crd| install(shared(), crd));
    });
    shared()
}

fn install(servers: &Servers, crd: &Value) {
    let apply = ["apply", "--server-side", "--force-conflicts", "-f", "-"];
    servers.kubectl_with(&apply, &crd.to_string()).unwrap();
    servers.wait_for_crds();
}

fn namespace(servers: &Servers, name: &str) {
    let manifest = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
    servers.kubectl_with(&["apply", "-f", "-"], &manifest.to_string()).unwrap();
}

/// Clusters as untyped objects.
fn clusters(client: Client, namespace: &str) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk("cairndb.io", "v1alpha1", "BlockchainCluster");
    let resource = ApiResource::from_gvk_with_plural(&kind, "blockchainclusters");
    Api::namespaced_with(client, namespace, &resource)
}

fn yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// The smallest valid cluster, with the fields of `spec` replaced.
fn cluster(name: &str, spec: &str) -> Value {
    let mut cluster = json!({
        "apiVersion": "cairndb.io/v1alpha1", "kind": "BlockchainCluster",
        "metadata": { "name": name },
        "spec": { "validators": [{ "name": "alice" }, { "name": "bob" }] },
    });
    if let Value::Object(fields) = yaml(spec) {
        cluster["spec"].as_object_mut().unwrap().extend(fields);
    }
    cluster
}

fn object(value: Value) -> DynamicObject {
    serde_json::from_value(value).unwrap()
}

/// Whether an object may be created, with unknown fields rejected as kubectl does.
async fn may_create(api: &Api<DynamicObject>, cluster: Value) -> Result<(), String> {
    let url = format!("{}?dryRun=All&fieldValidation=Strict", api.resource_url());
    let request = hyper::Request::post(url)
        .header("content-type", "application/json")
        .body(cluster.to_string().into_bytes())
        .unwrap();
    let created = api.clone().into_client().request::<Value>(request).await;
    created.map(|_| ()).map_err(|error| sentence(&error))
}

/// Whether an object may be changed to this.
async fn may_become(api: &Api<DynamicObject>, cluster: Value) -> Result<(), String> {
    let asked = PostParams { dry_run: true, ..PostParams::default() };
    let mut next = object(cluster);
    let name = next.metadata.name.clone().unwrap();
    next.metadata.resource_version = api.get(&name).await.unwrap().metadata.resource_version;
    api.replace(&name, &asked, &next).await.map(|_| ()).map_err(|error| sentence(&error))
}

/// The message that kubectl shows.
fn sentence(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        other => panic!("not an answer: {other}"),
    }
}
