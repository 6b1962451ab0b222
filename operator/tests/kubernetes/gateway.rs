//! `spec.gateway` against a real API server, with the real controller of Deployments. No gateway runs: the tests
//! mark its pods as ready.

use serde_json::{Value, json};

use crate::{
    charts::{folder, handover::WITH_GATEWAY, releases::released},
    environment::{Environment, until},
    servers::Servers,
};

const FINGERPRINT: &str = "0123456789abcdef";
const OTHER: &str = "ffffffffffffffff";

/// The ledger `name` in a namespace.
struct Ledger<'a> {
    servers: &'static Servers,
    namespace: &'a str,
    name: &'a str,
}

impl Ledger<'_> {
    fn kubectl(&self, words: &[&str]) -> Result<String, String> {
        self.servers.kubectl(&[words, &["--namespace", self.namespace]].concat())
    }

    /// A missing object is null.
    fn get(&self, object: &str) -> Value {
        let text = self.kubectl(&["get", object, "--ignore-not-found", "--output=json"]).unwrap();
        serde_json::from_str(&text).unwrap_or_default()
    }

    fn apply(&self, mut spec: Value) -> Result<String, String> {
        if spec["validators"].is_null() {
            spec["validators"] = json!([{ "name": "solo" }]);
        }
        let ledger = json!({
            "apiVersion": "cairndb.io/v1alpha1", "kind": "BlockchainCluster",
            "metadata": { "name": self.name, "namespace": self.namespace }, "spec": spec,
        });
        self.servers.kubectl_with(&["apply", "-f", "-"], &ledger.to_string())
    }

    /// Stands in for the kubelets.
    fn start_pods(&self) {
        let ready = r#"--patch={"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}"#;
        let list =
            ["get", "pods", "--selector=app.kubernetes.io/name=cairn-gateway", "--output=name"];
        for pod in self.kubectl(&list).unwrap().lines() {
            // A rollout may have deleted it meanwhile.
            let _ = self.kubectl(&["patch", pod, "--subresource=status", ready]);
        }
    }

    /// Waits for this reason in the gateway's status of the present generation, and returns that status.
    async fn reason(&self, reason: &str) -> Value {
        until(reason, async || {
            self.start_pods();
            let ledger = self.get(&format!("bcc/{}", self.name));
            let gateway = &ledger["status"]["gateway"];
            let is_current =
                gateway["state"]["observedGeneration"] == ledger["metadata"]["generation"];
            let holds = is_current && gateway["state"]["reason"] == reason;
            if holds { Ok(gateway.clone()) } else { Err(gateway.to_string()) }
        })
        .await
    }

    async fn gone(&self, kind: &str) {
        let object = format!("{kind}/{}-gateway-server", self.name);
        until("an object goes", async || {
            self.get(&object).is_null().then_some(()).ok_or(object.clone())
        })
        .await;
    }
}

fn own_secrets(fingerprint: &str) -> Value {
    json!({
        "secretName": "secret", "fingerprint": fingerprint, "keysSecretName": "keys",
        "grants": [{ "key": "shop", "accounts": ["*"], "actions": ["*"] }],
    })
}

/// Makes the operator use all of its permissions for a gateway. The test of the chart calls it.
pub(crate) async fn exercise(servers: &'static Servers, namespace: &str) {
    let ledger = Ledger { servers, namespace, name: "shop" };
    let mut gateway = own_secrets(FINGERPRINT);
    gateway["tlsSecretName"] = "tls".into();
    gateway["resources"] = json!({ "requests": { "cpu": "0.5" } });
    gateway["apiFrom"] = json!([{ "podSelector": {} }]);
    gateway["ledger"] = json!({
        "apiKeySecret": { "name": "a", "key": "b" }, "caSecret": { "name": "c", "key": "d" },
    });
    gateway["service"] = json!({ "type": "NodePort" });
    gateway["ingress"] = json!({ "host": "pay.example", "tlsSecretName": "pay" });
    let closed = json!({ "apiFrom": [{ "podSelector": {} }] });
    ledger.apply(json!({ "gateway": gateway, "networkPolicy": closed })).unwrap();
    let status = ledger.reason("Ready").await;
    assert_eq!(
        (&status["readyReplicas"], &status["fingerprint"]),
        (&json!(2), &json!(FINGERPRINT))
    );

    assert_eq!(ledger.get("service/shop-gateway")["spec"]["type"], "NodePort");
    until("the Ingress exists", async || {
        ledger.get("ingress/shop-gateway").is_object().then_some(()).ok_or_else(String::new)
    })
    .await;

    let template = || ledger.get("deployment/shop-gateway-server")["spec"]["template"].take();
    let before = template();
    ledger.apply(json!({ "gateway": own_secrets(OTHER) })).unwrap();
    ledger.reason("FingerprintChanged").await;
    assert_eq!(template(), before);

    ledger.apply(json!({ "gateway": gateway, "suspend": true })).unwrap();
    assert_eq!(ledger.reason("Ready").await["readyReplicas"], 0);
    for spec in [json!({}), json!({ "gateway": null })] {
        let refusal = ledger.apply(spec).unwrap_err();
        assert!(refusal.contains("would remove a gateway that has served"), "{refusal}");
    }
    gateway["replicas"] = 0.into();
    let mut with_later = |names: &[&str], abandoned: &str| {
        gateway["laterSecretNames"] = json!(names);
        gateway["abandonFingerprint"] = abandoned.into();
        ledger.apply(json!({ "gateway": gateway, "suspend": true }))
    };
    with_later(&["b"], OTHER).unwrap();
    with_later(&["b", "c"], OTHER).unwrap();
    for names in [&["b"][..], &["c", "b"], &[]] {
        assert!(with_later(names, OTHER).unwrap_err().contains("can only grow"), "{names:?}");
    }
    assert!(ledger.apply(json!({})).unwrap_err().contains("can only grow"));
    with_later(&[], FINGERPRINT).unwrap();
    ledger.apply(json!({ "gateway": gateway })).unwrap();
    ledger.apply(json!({})).unwrap();
    for kind in ["deployment", "configmap", "poddisruptionbudget", "networkpolicy"] {
        ledger.gone(kind).await;
    }
    assert_eq!(ledger.reason("Ready").await["fingerprint"], FINGERPRINT);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_runs_restricted_keeps_its_secret_and_is_removed() {
    let environment = Environment::new("gateway").await;
    let restricted = "pod-security.kubernetes.io/enforce=restricted";
    environment
        .servers
        .kubectl(&["label", "namespace", &environment.namespace, restricted])
        .unwrap();
    let _operator = environment.operator();
    exercise(environment.servers, &environment.namespace).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_that_cannot_work_is_rejected_with_the_remedy() {
    let environment = Environment::new("gateway-rules").await;
    let ledger =
        Ledger { servers: environment.servers, namespace: &environment.namespace, name: "a" };
    let tls = json!({ "tls": { "secretName": "a" } });
    #[rustfmt::skip]
    let table = [
        (json!({ "gateway": { "secretName": "a" } }),                             "needs fingerprint"),
        (json!({ "gateway": { "fingerprint": "abc" } }),                          "16 of 0-9 and a-f"),
        (json!({ "gateway": { "keysSecretName": "a" } }),                         "needs grants"),
        (json!({ "gateway": { "grants": [{ "accounts": [], "actions": [] }] } }), "either key or subject"),
        (json!({ "gateway": { "config": { "fingerprint": "a" } } }),              "the operator writes"),
        (json!({ "gateway": { "ledger": { "url": "https://a:b@c" } } }),          "without credentials"),
        (json!({ "gateway": {}, "validators": [{ "name": "gateway-1" }] }),       "rename the validator"),
        (json!({ "gateway": { "service": { "type": "LoadBalancer" } } }),         "in clear"),
        (json!({ "gateway": { "ingress": { "host": "a.example" } } }),            "in clear"),
        (json!({ "gateway": {}, "api": tls }),                                    "set api.tls.caBundle"),
    ];
    for (spec, remedy) in table {
        let refusal = ledger.apply(spec).unwrap_err();
        assert!(refusal.contains(remedy), "{refusal}");
    }
    ledger.apply(json!({ "gateway": {} })).unwrap();
    let open = json!({ "service": { "type": "NodePort" }, "ingress": { "host": "a.example" } });
    ledger.apply(json!({ "gateway": open, "api": { "plaintext": true } })).unwrap();
    let public = json!({ "ledger": { "url": "https://a.example,https://b.example:9984" } });
    ledger.apply(json!({ "gateway": public, "api": tls })).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_charts_gateway_moves_to_the_operator_and_back_by_a_rollback() {
    let environment = Environment::new("gateway-moves").await;
    let Environment { servers, namespace, .. } = &environment;
    let ledger = Ledger { servers, namespace, name: "demo" };
    let _operator = environment.operator();
    let chart = folder("cairn-cluster");
    let helm = |words: &[&str]| servers.helm(&[words, &["--namespace", namespace]].concat());
    let upgrade = |gateway: Value| {
        let values = format!("--set-json=spec.gateway={gateway}");
        helm(&["upgrade", "demo", &chart, "--reuse-values", "--set=gateway.enabled=false", &values])
    };
    let service = || ledger.get("service/demo-gateway")["metadata"]["uid"].take();
    helm(&["install", "demo", &released(), WITH_GATEWAY]).unwrap();
    let address = service();

    let patch = |spec: Value| {
        let patch = format!("--patch={}", json!({ "spec": spec }));
        ledger.kubectl(&["patch", "bcc/demo", "--type=merge", &patch]).unwrap();
    };
    let mut stopped = own_secrets(FINGERPRINT);
    stopped["replicas"] = 0.into();
    patch(json!({ "gateway": stopped }));
    ledger.reason("GatewayOfChart").await;
    assert!(ledger.get("deployment/demo-gateway-server").is_null());
    patch(json!({ "gateway": null }));

    let refusal = upgrade(json!({})).unwrap_err();
    assert!(refusal.contains("repeat its secretName and fingerprint"), "{refusal}");
    upgrade(own_secrets(FINGERPRINT)).unwrap();
    assert_eq!(ledger.reason("Ready").await["readyReplicas"], 2);
    assert!(ledger.get("deployment/demo-gateway").is_null());
    assert_eq!(service(), address);

    upgrade(stopped).unwrap();
    helm(&["rollback", "demo", "1"]).unwrap();
    ledger.gone("deployment").await;
    ledger.reason("Ready").await;
    for kind in ["deployment", "configmap", "poddisruptionbudget", "networkpolicy"] {
        assert!(ledger.get(&format!("{kind}/demo-gateway")).is_object(), "{kind}");
    }
    assert_eq!(service(), address);
}
