//! Default requests and the container of a signer, in pods that the API server has accepted.

use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::environment::{Environment, four, four_with};

async fn settled_pod(environment: &Environment, ledger: &str, spec: Value) -> Value {
    environment.settle(ledger, spec).await;
    json!(environment.api::<Pod>().get(&format!("{ledger}-alice-0")).await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_new_ledger_gets_default_requests() {
    let environment = Environment::new("requests").await;
    let _operator = environment.operator();
    let resources = |pod: &Value| pod["spec"]["containers"][0]["resources"].clone();
    let new = settled_pod(&environment, "new", four()).await;
    assert_eq!(resources(&new), json!({"requests": {"cpu": "100m", "memory": "384Mi"}}));
    let without = settled_pod(&environment, "old", four_with("resources", json!({}))).await;
    assert_eq!(resources(&without), json!({}));
    assert_eq!(resources(&settled_pod(&environment, "old", four()).await), json!({}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signer_shares_only_its_socket_with_the_validator() {
    let environment = Environment::new("signer").await;
    let _operator = environment.operator();
    let mut spec = four();
    spec["validators"][0]["memberKeySecret"] = json!({"name": "files", "key": "alice"});
    spec["validators"][0]["memberKeySigner"] = json!({
        "image": "hsm:1", "envSecret": "pin", "filesSecret": "client", "egressPorts": [1792],
        "serviceAccountAnnotations": {"cloud.example/role": "alice"},
    });
    let pod = settled_pod(&environment, "demo", spec).await;
    let [validator, signer] = [0, 1].map(|at| &pod["spec"]["containers"][at]);
    let mounts = |it: &Value| it["volumeMounts"].as_array().unwrap().clone();
    let mut shared = mounts(signer);
    shared.retain(|it| mounts(validator).iter().any(|other| other["name"] == it["name"]));
    assert_eq!(shared, [json!({"name": "signer-socket", "mountPath": "/run/cairn-signer"})]);
    assert_eq!(signer["envFrom"][0]["secretRef"]["name"], "pin");
    assert_eq!(signer["securityContext"], validator["securityContext"]);
    for (name, has_role) in [("demo-alice", true), ("demo-bob", false)] {
        let account = environment.api::<ServiceAccount>().get(name).await.unwrap();
        assert_eq!(account.annotations().contains_key("cloud.example/role"), has_role);
    }
    let policies = environment.objects("networking.k8s.io/v1", "NetworkPolicy").await;
    assert!(policies.iter().any(|it| it.data["spec"]["egress"].to_string().contains("1792")));
}
