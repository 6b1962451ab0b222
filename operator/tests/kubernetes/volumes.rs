//! `Retain` holds whatever else is refused, and a size that could not be applied can be taken back.

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim};
use kube::{
    ResourceExt,
    api::{DeleteParams, Patch, PatchParams},
};
use serde_json::{Value, json};

use crate::{
    backups::Objects,
    environment::{Environment, until},
};

const LEDGER: &str = "BlockchainCluster";
const CLAIM: &str = "data-demo-solo";

/// One validator whose volume is deleted with the ledger, on a class without expansion.
fn disposable(environment: &Environment) -> Value {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": { "name": "fixed" }, "provisioner": "test.cairndb.io/none",
    });
    environment
        .servers
        .kubectl_with(&["apply", "--server-side", "-f", "-"], &class.to_string())
        .unwrap();
    json!({
        "validators": [{ "name": "solo" }],
        "storage": {
            "data": { "size": "1Gi", "storageClassName": "fixed" },
            "retention": { "whenDeleted": "Delete" },
        },
    })
}

fn with_retain(mut spec: Value) -> Value {
    spec["storage"]["retention"]["whenDeleted"] = "Retain".into();
    spec
}

fn size(size: &str) -> Value {
    json!({ "storage": { "data": { "size": size } } })
}

/// The claims and genesis documents that have an owner.
async fn owned(environment: &Environment) -> Vec<String> {
    let mut objects = environment.objects("v1", "ConfigMap").await;
    objects.retain(|object| {
        ["-genesis", "-shards"].iter().any(|end| object.name_any().ends_with(end))
    });
    objects.extend(environment.objects("v1", "PersistentVolumeClaim").await);
    objects.retain(|object| !object.owner_references().is_empty());
    objects.iter().map(ResourceExt::name_any).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn retain_keeps_the_volumes_although_their_size_is_refused() {
    let environment = Environment::new("retain-size").await;
    let _operator = environment.operator();
    let objects = Objects(&environment.client, &environment.namespace);
    environment.settle("demo", disposable(&environment)).await;
    objects.patch(LEDGER, "demo", with_retain(size("100Gi"))).await;
    environment
        .wait_for("demo", "it stalls", |status| status.because("Stalled", "ApplyRefused"))
        .await;
    assert_eq!(owned(&environment).await, [""; 0]);

    environment.clusters().delete("demo", &DeleteParams::foreground()).await.unwrap();
    objects.wait(LEDGER, "demo", Value::is_null).await;
    let claim = environment.api::<PersistentVolumeClaim>().get(CLAIM).await.unwrap();
    assert_eq!(claim.metadata.deletion_timestamp, None);
    assert!(claim.annotations()["argocd.argoproj.io/sync-options"].contains("Prune=false"));
}

#[tokio::test(flavor = "multi_thread")]
async fn retain_is_in_force_while_nothing_else_is_written() {
    let environment = Environment::new("retain-refused").await;
    let _operator = environment.operator();
    let objects = Objects(&environment.client, &environment.namespace);
    let mut spec = disposable(&environment);
    spec["observers"] = json!({ "keySecret": { "name": "observer", "key": "key" } });
    let ledgers =
        [("paused", json!({ "paused": true }), "Paused"), ("lost", json!({}), "GenesisMissing")];
    for (name, edit, reason) in ledgers {
        environment.apply(name, spec.clone()).await;
        environment.wait_for(name, "it decides", |status| status.is("Available", "True")).await;
        let expected = [
            format!("{name}-genesis"),
            format!("data-{name}-observers-0"),
            format!("data-{name}-solo"),
        ];
        assert_eq!(owned(&environment).await, expected);
        if reason == "GenesisMissing" {
            objects.patch(LEDGER, name, json!({ "suspend": true })).await;
            environment
                .wait_for(name, "it stops", |status| status.because("Suspended", "Suspended"))
                .await;
            let config_maps = environment.api::<ConfigMap>();
            config_maps.delete(&expected[0], &DeleteParams::default()).await.unwrap();
            environment
                .wait_for(name, reason, |status| status.because("Progressing", reason))
                .await;
        }
        objects.patch(LEDGER, name, with_retain(edit)).await;
        environment.wait_for(name, reason, |status| status.because("Progressing", reason)).await;
        assert_eq!(owned(&environment).await, [""; 0], "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retain_reaches_the_shards_of_a_ledger_that_is_refused() {
    let environment = Environment::new("retain-shards").await;
    let _operator = environment.operator();
    let objects = Objects(&environment.client, &environment.namespace);
    let ledger = json!({ "spec": { "shards": 1, "template": disposable(&environment) } });
    objects.create("ShardedLedger", "market", ledger).await.unwrap();
    objects.reason("ShardedLedger", "market", "Ready").await;
    assert_eq!(owned(&environment).await.len(), 3);

    let overrides = json!([{ "shard": 0, "spec": { "chain": [] } }]);
    let edit = json!({ "template": with_retain(size("512Mi")), "overrides": overrides });
    objects.patch("ShardedLedger", "market", edit).await;
    objects.reason("ShardedLedger", "market", "ShardInvalid").await;
    let shard = environment.clusters().get("market-0").await.unwrap();
    assert_eq!(json!(shard.spec.storage.retention.when_deleted), "Retain");
    environment.wait_until_settled("market-0").await;
    assert_eq!(owned(&environment).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_size_can_be_taken_back() {
    let environment = Environment::new("size-refused").await;
    let _operator = environment.operator();
    let objects = Objects(&environment.client, &environment.namespace);
    environment.settle("demo", disposable(&environment)).await;
    objects.patch(LEDGER, "demo", size("2000Gi")).await;
    environment
        .wait_for("demo", "it stalls", |status| status.because("Stalled", "ApplyRefused"))
        .await;
    for lower in ["1Gi", "512Mi"] {
        objects.patch(LEDGER, "demo", size(lower)).await;
        environment.wait_until_settled("demo").await;
        assert_eq!(requested(&environment).await, "1Gi");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_size_that_the_driver_cannot_provide_can_be_taken_back() {
    let environment = Environment::new("size-infeasible").await;
    let _operator = environment.operator();
    let objects = Objects(&environment.client, &environment.namespace);
    let mut spec = size("1Gi");
    spec["validators"] = json!([{ "name": "solo" }]);
    spec["storage"]["data"]["storageClassName"] = crate::kubelet::CLASS.into();
    environment.settle("demo", spec).await;
    objects.patch(LEDGER, "demo", size("2000Ti")).await;
    let is_stalled =
        |status: &crate::environment::Status| status.because("Stalled", "ResizeInfeasible");
    environment.wait_for("demo", "it stalls", is_stalled).await;

    objects.patch(LEDGER, "demo", size("1Gi")).await;
    environment.wait_until_settled("demo").await;
    until("the request is withdrawn", async || {
        let size = requested(&environment).await;
        if size == "1025Mi" { Ok(()) } else { Err(size.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retention_that_is_not_in_force_is_reported() {
    let environment = Environment::new("retain-denied").await;
    let _operator = environment.operator();
    let objects = Objects(&environment.client, &environment.namespace);
    environment.settle("demo", disposable(&environment)).await;
    let policy = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy",
        "metadata": { "name": "frozen-claims" },
        "spec": {
            "matchConstraints": { "resourceRules": [{
                "apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["persistentvolumeclaims"],
            }] },
            "validations": [{ "expression": format!("request.namespace != '{}'", environment.namespace) }],
        },
    });
    let binding = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": { "name": "frozen-claims" },
        "spec": { "policyName": "frozen-claims", "validationActions": ["Deny"] },
    });
    let manifests = format!("{policy}{binding}");
    environment.servers.kubectl_with(&["apply", "-f", "-"], &manifests).unwrap();
    until("the policy is in force", async || {
        let patch = Patch::Merge(json!({ "metadata": { "labels": { "a": "b" } } }));
        let claims = environment.api::<PersistentVolumeClaim>();
        let answer = claims.patch(CLAIM, &PatchParams::default().dry_run(), &patch).await;
        answer.err().ok_or_else(String::new)
    })
    .await;

    objects.patch(LEDGER, "demo", with_retain(json!({ "paused": true }))).await;
    environment
        .wait_for("demo", "it is paused", |status| status.is("ReconciliationPaused", "True"))
        .await;
    let status = json!(environment.clusters().get("demo").await.unwrap().status);
    assert_eq!(status["conditions"][0]["reason"], "RetentionNotInForce");
    assert!(status["conditions"][0]["message"].as_str().unwrap().contains(CLAIM), "{status}");
    assert_eq!(status["ownsVolumes"], true);

    environment.servers.kubectl_with(&["delete", "-f", "-"], &manifests).unwrap();
    environment.wait_until_settled("demo").await;
    assert_eq!(owned(&environment).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_waits_until_the_operator_has_seen_retain() {
    let environment = Environment::new("retain-unseen").await;
    let operator = environment.operator();
    let objects = Objects(&environment.client, &environment.namespace);
    let chart = format!("{}/../charts/cairn-operator", env!("CARGO_MANIFEST_DIR"));
    let scope = format!("watchNamespaces={{{}}}", environment.namespace);
    #[rustfmt::skip]
    let policy = environment.servers.helm(&[
        "template", "unseen", &chart, "--kube-version", "1.35.0", "--namespace", &environment.namespace,
        "--set", &scope, "--show-only", "templates/retention-policy.yaml",
    ]);
    environment.servers.kubectl_with(&["apply", "-f", "-"], &policy.unwrap()).unwrap();
    environment.settle("demo", disposable(&environment)).await;
    let ledger = json!({ "spec": { "shards": 1, "template": disposable(&environment) } });
    objects.create("ShardedLedger", "market", ledger).await.unwrap();
    objects.reason("ShardedLedger", "market", "Ready").await;
    operator.stop().await;

    let namespace = format!("--namespace={}", environment.namespace);
    let delete = |object| {
        environment.servers.kubectl_with(&["delete", &namespace, "--dry-run=server", object], "")
    };
    objects.patch(LEDGER, "demo", with_retain(json!({}))).await;
    let refusal =
        until("the policy is in force", async || delete("bcc/demo").err().ok_or_else(String::new))
            .await;
    assert!(refusal.contains("the volumes would still be deleted"), "{refusal}");
    delete("shardedledger/market").unwrap();
    objects.patch("ShardedLedger", "market", json!({ "template": with_retain(json!({})) })).await;
    delete("shardedledger/market").unwrap_err();

    let _operator = environment.operator();
    for object in ["bcc/demo", "shardedledger/market", "bcc/market-0"] {
        until("it may be deleted", async || delete(object)).await;
    }
    assert_eq!(owned(&environment).await, [""; 0]);
}

async fn requested(environment: &Environment) -> Value {
    let claim = environment.api::<PersistentVolumeClaim>().get(CLAIM).await.unwrap();
    json!(claim)["spec"]["resources"]["requests"]["storage"].take()
}
