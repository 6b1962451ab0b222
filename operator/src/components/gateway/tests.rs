use std::sync::LazyLock;

use super::*;
use crate::{manifest::annotated, objects::merge, observe::PodDefaults};

const FIRST: &str = "1111111111111111";
const SECOND: &str = "2222222222222222";

/// A ledger, and a stand-in for the API server that keeps what is written.
struct World {
    cluster: Value,
    objects: Vec<Value>,
}

impl World {
    fn new(spec: &Value) -> Self {
        let cluster = json!({
            "apiVersion": "cairndb.io/v1alpha1", "kind": "BlockchainCluster",
            "metadata": { "name": "demo", "namespace": "shop", "uid": "u" },
            "spec": { "validators": [{ "name": "alice" }], "gateway": {} },
            "status": { "secrets": { "gatewayFingerprint": FIRST } },
        });
        let mut world = Self { cluster, objects: vec![] };
        world.edit(spec);
        world
    }

    fn serving() -> Self {
        let mut world = Self::new(&json!({}));
        world.pass();
        world.start_pods();
        assert!(world.pass().1.ready);
        world
    }

    fn edit(&mut self, spec: &Value) {
        merge(&mut self.cluster["spec"], spec);
    }

    fn pass(&mut self) -> (Vec<Write>, ComponentState) {
        static DEFAULTS: LazyLock<PodDefaults> = LazyLock::new(PodDefaults::default);
        let ComponentPlan { writes, status } = plan(&ObservedComponents {
            now: jiff::Timestamp::UNIX_EPOCH,
            cluster: &BlockchainCluster::deserialize(&self.cluster).unwrap(),
            objects: self.objects.clone(),
            node_objects: vec![],
            has_pod_monitors: true,
            own_image: "operator:1",
            default_image: "cairn:1",
            pod_defaults: &DEFAULTS,
        });
        for write in &writes {
            match write {
                Write::Apply(object) => {
                    self.objects.retain(|live| Target::of(live) != Target::of(object));
                    self.objects.push(annotated(object));
                }
                Write::Patch { target, fields } => merge(self.object(&target.kind), fields),
                Write::Delete(target) | Write::Orphan(target) => {
                    self.objects.retain(|live| Target::of(live) != *target)
                }
            }
        }
        self.cluster["status"]["gateway"] = json!(status);
        (writes, status.unwrap_or_default().state)
    }

    fn object(&mut self, kind: &str) -> &mut Value {
        self.objects.iter_mut().find(|live| live["kind"] == kind).expect(kind)
    }

    fn start_pods(&mut self) {
        self.object("Deployment")["status"] =
            json!({ "replicas": 2, "updatedReplicas": 2, "availableReplicas": 2 });
    }

    /// The reason of a pass that must write nothing.
    fn held(&mut self) -> String {
        let (writes, state) = self.pass();
        assert_eq!(writes, []);
        state.reason
    }
}

fn own_secret(fingerprint: &str) -> Value {
    json!({ "gateway": { "secretName": "mine", "fingerprint": fingerprint } })
}

fn of_helm(kind: &str) -> Value {
    let labels = json!({ "app.kubernetes.io/name": "cairn-gateway", "app.kubernetes.io/managed-by": "Helm" });
    json!({
        "kind": kind, "status": { "availableReplicas": 2 },
        "metadata": { "name": "demo-gateway", "labels": labels, "annotations": { ANNOTATION_FINGERPRINT: SECOND } },
    })
}

#[test]
fn an_empty_gateway_waits_for_its_secret_and_then_lets_admin_do_everything() {
    let mut world = World::new(&json!({}));
    let secrets = world.cluster["status"]["secrets"].take();
    assert_eq!(world.held(), "GatewayStarting");
    world.cluster["status"]["secrets"] = secrets;
    assert_eq!(world.pass().1.reason, "GatewayStarting");

    let text = world.object("ConfigMap")["data"]["gateway.toml"].as_str().unwrap();
    let config: Value = toml::from_str(text).unwrap();
    assert_eq!(config["fingerprint"], FIRST);
    assert_eq!(config["grants"], json!([{ "key": "admin", "accounts": ["*"], "actions": ["*"] }]));
    world.start_pods();
    assert_eq!(world.held(), "Ready");
    assert_eq!(world.cluster["status"]["gateway"]["url"], "http://demo-gateway.shop.svc:9980");
}

#[test]
fn log_shippers_skip_the_pods_and_the_selector_stays() {
    let mut world = World::new(&json!({}));
    world.pass();
    let spec = &world.object("Deployment")["spec"];
    let pod = &spec["template"]["metadata"];
    assert_eq!(pod["annotations"]["fluentbit.io/exclude"], "true");
    assert_eq!(pod["labels"]["vector.dev/exclude"], "true");
    assert_eq!(spec["selector"]["matchLabels"].get("vector.dev/exclude"), None);
}

#[test]
fn the_index_outlasts_a_container_unless_the_user_names_its_place() {
    for (config, is_set) in [(json!({}), true), (json!({ "index_dir": "/mine" }), false)] {
        let mut world = World::new(&json!({ "gateway": { "config": config } }));
        world.pass();
        let pod = world.object("Deployment")["spec"]["template"]["spec"].to_string();
        assert_eq!(pod.contains("CAIRN_GATEWAY_INDEX_DIR"), is_set, "{pod}");
    }
}

#[test]
fn a_later_secret_is_mounted_where_the_configuration_names_it() {
    let mut world = World::new(&json!({ "gateway": { "laterSecretNames": ["second"] } }));
    world.pass();
    let text = world.object("ConfigMap")["data"]["gateway.toml"].as_str().unwrap();
    assert!(text.contains("/etc/cairn-gateway-secret-1/gateway.secret"), "{text}");
    let pod = world.object("Deployment")["spec"]["template"]["spec"].to_string();
    assert!(pod.contains(r#""mountPath":"/etc/cairn-gateway-secret-1""#), "{pod}");
    assert!(pod.contains(r#""secretName":"second""#), "{pod}");
}

#[test]
fn a_secret_that_was_made_anew_is_refused_even_after_the_gateway_was_removed() {
    let mut world = World::serving();
    world.cluster["status"]["secrets"]["gatewayFingerprint"] = SECOND.into();
    assert_eq!(world.held(), "FingerprintChanged");
    world.cluster["status"]["gateway"].take();
    assert_eq!(world.held(), "FingerprintChanged", "the Deployment restores a lost status");

    world.edit(&json!({ "gateway": null }));
    assert!(world.pass().1.ready);
    assert_eq!(world.objects, [] as [Value; 0]);
    world.pass();
    world.edit(&json!({ "gateway": {} }));
    assert_eq!(world.held(), "FingerprintChanged");
}

#[test]
fn an_abandoned_secret_stops_serving_before_the_next_one_starts() {
    let mut world = World::serving();
    world.edit(&own_secret(SECOND));
    world.edit(&json!({ "gateway": { "abandonFingerprint": SECOND } }));
    assert_eq!(world.held(), "FingerprintChanged");
    world.edit(&json!({ "gateway": { "abandonFingerprint": FIRST } }));
    let deployment = Target::of(world.object("Deployment"));
    assert_eq!(world.pass().0, [Write::Delete(deployment)]);
    world.pass();
    world.start_pods();
    assert_eq!(world.held(), "Ready");

    world.edit(&own_secret(FIRST));
    assert_eq!(world.held(), "FingerprintChanged", "the field allows one change");
}

#[test]
fn a_mistyped_fingerprint_is_named_and_can_be_corrected() {
    let mut world = World::new(&own_secret(SECOND));
    world.pass();
    let exit = json!({ "exitCode": 18, "message": "it has another secret" });
    world.objects.push(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": "p", "labels": { "app.kubernetes.io/name": "cairn-gateway" } },
        "status": { "containerStatuses": [{ "name": "gateway", "lastState": { "terminated": exit } }] },
    }));
    let failing = ComponentState::not_ready(Reason::GatewayFailing, "p: it has another secret");
    assert_eq!(world.pass().1, failing);
    world.edit(&own_secret(FIRST));
    world.pass();
    world.pass();
    assert_eq!(fingerprint_of(world.object("Deployment")), Some(FIRST));
}

#[test]
fn suspend_stops_the_pods_also_while_a_change_is_held() {
    for change in [json!({}), own_secret(SECOND)] {
        let mut world = World::serving();
        world.edit(&change);
        world.edit(&json!({ "suspend": true }));
        world.pass();
        assert_eq!(world.object("Deployment")["spec"]["replicas"], 0, "{change}");
    }
}

#[test]
fn the_charts_gateway_is_awaited_and_its_fingerprint_and_its_service_stay() {
    let mut world = World::new(&json!({}));
    world.objects = vec![of_helm("Service"), of_helm("Deployment")];
    assert_eq!(world.held(), "GatewayOfChart");
    world.objects.pop();
    assert_eq!(world.held(), "FingerprintChanged");
    world.edit(&own_secret(SECOND));
    world.pass();
    world.start_pods();
    assert_eq!(world.held(), "Ready");
    assert_eq!(*world.object("Service"), of_helm("Service"));
    world.edit(&json!({ "gateway": { "service": { "type": "NodePort" } } }));
    assert_eq!(world.held(), "GatewayOfChart");
}

#[test]
fn a_service_that_helm_has_taken_over_is_not_deleted() {
    let mut world = World::serving();
    world.object("Service")["metadata"]["labels"]["app.kubernetes.io/managed-by"] = "Helm".into();
    let service = world.object("Service").clone();
    world.edit(&json!({ "gateway": null }));
    world.pass();
    assert_eq!(world.objects, [service]);
}

#[test]
fn a_gateway_that_could_not_pay_is_refused_with_the_remedy() {
    #[rustfmt::skip]
    let table = [
        (json!({ "gateway": { "ledger": { "url": "https://a.example" } } }),  "ledger.apiKeySecret"),
        (json!({ "networkPolicy": { "enabled": false } }),                    "spec.api.plaintext"),
        (json!({ "api": { "hosts": ["a"] }, "gateway": { "ledger": { "url": "http://a" } } }), "in clear, to http://a"),
        (json!({ "api": { "tls": { "caBundle": "a", "dnsNames": ["b"] } } }), "lacks demo-api.shop.svc"),
    ];
    for (spec, remedy) in table {
        let mut world = World::new(&spec);
        assert_eq!(world.held(), "GatewayInvalid", "{spec}");
        assert!(world.pass().1.message.contains(remedy), "{spec}");
    }
    let mut shard = World::new(&json!({}));
    shard.cluster["metadata"]["labels"][LABEL_SHARDED_LEDGER] = "market".into();
    assert_eq!(shard.held(), "GatewayInvalid");
}

#[test]
fn a_gateway_follows_the_spec_of_its_ledger() {
    let tls = json!({ "api": { "tls": { "caBundle": "a", "dnsNames": ["b", "demo-api.shop"] } } });
    let open = json!({ "config": { "api": { "oidc": {}, "anonymous": ["write"] } } });
    let urls = json!({ "url": "https://a.example, https://b.example:81" });
    let foreign = json!({ "gateway": { "ledger": urls }, "api": { "hosts": ["a.example"] } });
    let own = json!({ "hosts": ["a.example", "b.example"] });
    let url = json!({ "gateway": { "ledger": urls }, "api": own });
    let unconfined = json!({ "networkPolicy": { "enabled": false }, "api": { "plaintext": true } });
    let oidc =
        json!({ "gateway": { "config": { "api": { "oidc": { "issuer": "https://a:8443" } } } } });
    let closed = json!({ "networkPolicy": { "apiFrom": [{ "podSelector": {} }] } });
    let ranked =
        json!({ "gateway": { "podOverrides": { "spec": { "priorityClassName": "high" } } } });
    let routed = json!({ "gateway": {
        "ingress": { "host": "a.example" }, "route": { "name": "g", "hostnames": ["*.example", "b.example"] },
    } });
    let balanced = json!({ "gateway": { "service": { "type": "LoadBalancer" } } });
    #[rustfmt::skip]
    let table = [
        (routed,                                            r#"cluster.local,a.example,b.example""#, true),
        (balanced,                                          r#""type":"LoadBalancer""#,      true),
        (json!({}),                                         "http://demo-api.shop.svc:9984", true),
        (json!({}),                                         "to-validators",                 false),
        (json!({}),                                         "PodMonitor",                    false),
        (json!({ "monitoring": { "podMonitor": true } }),   "PodMonitor",                    true),
        (unconfined,                                        "NetworkPolicy",                 false),
        (json!({ "image": { "tag": "7" } }),                "cairn:7",                       true),
        (tls.clone(),                                       "https://demo-api.shop:9984",    true),
        (tls,                                               "/etc/cairn-gateway/ca.crt",     true),
        (open,                                              "Deployment",                    true),
        (url.clone(),                                       r#""port":443"#,                 true),
        (url.clone(),                                       "https://a.example=$(OWN_KEY),",  true),
        (foreign,                                           "OWN_KEY",                       false),
        (url.clone(),                                       "CAIRN_PLAINTEXT",               false),
        (json!({}),                                         r#""key":"gateway-key""#,        true),
        (json!({}),                                         "CAIRN_PLAINTEXT",               true),
        (json!({}),                                         r#""from":[{"podSelector":{}}]"#, true),
        (json!({ "api": { "access": "Open" } }),            "CAIRN_API_KEY",                 false),
        (json!({ "gateway": { "hosts": ["pay.example"] } }), "shop.svc.cluster.local,pay.example", true),
        (url,                                               r#""port":81"#,                  true),
        (oidc,                                              r#""port":8443"#,                true),
        (closed,                                            "to-validators",                 true),
        (ranked,                                            r#""priorityClassName":"high""#, true),
    ];
    for (spec, text, is_there) in table {
        let mut world = World::new(&spec);
        world.pass();
        assert_eq!(json!(world.objects).to_string().contains(text), is_there, "{spec}: {text}");
    }
}

#[test]
fn a_gateway_is_placed_like_its_ledger_unless_it_has_its_own_placement() {
    let pod = |gateway: Value| {
        let zones = json!({
            "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": { "matchLabels": { "cairndb.io/cluster": "demo" } },
        });
        let mut world = World::new(&json!({
            "nodeSelector": { "pool": "ledger" }, "tolerations": [{ "key": "ledger" }], "priorityClassName": "high",
            "availability": { "topologySpreadConstraints": [zones] }, "gateway": gateway,
        }));
        world.pass();
        world.object("Deployment")["spec"].clone()
    };
    let inherited = pod(json!({}));
    let spec = &inherited["template"]["spec"];
    assert_eq!(spec["nodeSelector"], json!({ "pool": "ledger" }));
    assert_eq!(spec["tolerations"], json!([{ "key": "ledger" }]));
    assert_eq!(spec["priorityClassName"], "high");
    let spread = &spec["topologySpreadConstraints"];
    assert_eq!(spread[0]["topologyKey"], "zone");
    assert_eq!(spread[0]["labelSelector"], inherited["selector"]);
    assert_eq!(spread[1]["topologyKey"], "kubernetes.io/hostname");
    let own = pod(json!({ "nodeSelector": { "pool": "edge" } }));
    assert_eq!(own["template"]["spec"]["nodeSelector"], json!({ "pool": "edge" }));
}

#[test]
fn the_gateway_of_a_held_ledger_keeps_its_image_and_its_callers() {
    let mut world = World::new(&json!({}));
    merge(&mut world.cluster["status"], &json!({ "defaultImage": "cairn:1", "image": "cairn:1" }));
    world.pass();
    world.start_pods();
    assert!(world.object("NetworkPolicy")["spec"]["ingress"][0]["from"].is_null());
    assert!(!world.object("Deployment").to_string().contains("CAIRN_API_"));
    for new in ["/exclude", "INDEX_DIR", "scratch"] {
        assert!(!world.object("Deployment").to_string().contains(new), "{new} restarts its pods");
    }
    for image in [json!({ "image": { "tag": "2" } }), json!({ "gateway": { "image": "cairn:2" } })]
    {
        world.edit(&image);
        assert_eq!(world.held(), "Ready", "{image}");
    }
    world.edit(&json!({ "api": { "access": "Credentials" } }));
    assert!(!world.pass().1.ready, "the validators wait for its new pods");
    let deployment = world.object("Deployment").to_string();
    assert!(deployment.contains("cairn:2") && deployment.contains("gateway-key"), "{deployment}");
}

#[test]
fn the_gateway_keeps_its_image_while_the_validators_keep_theirs_for_an_upgrade() {
    for gateway in [json!({}), json!({ "image": "cairn:2" })] {
        let mut world = World::serving();
        merge(&mut world.cluster["status"], &json!({ "image": "cairn:1", "protocol": 5 }));
        world.edit(&json!({ "image": { "tag": "2" }, "gateway": gateway }));
        assert_eq!(world.held(), "Ready", "{gateway}");
        world.cluster["status"]["protocol"] = 6.into();
        world.pass();
        assert!(world.object("Deployment").to_string().contains("cairn:2"), "{gateway}");
    }
}
