//! Who reaches a ledger: a new one is closed, one of an earlier operator is held, and no key travels in clear.

use cairn_operator::{
    check::Checked,
    crd::{ComponentState, GatewayStatus},
    manifest::Kind,
    names::LABEL_SHARDED_LEDGER,
    objects::stateful_set,
    plan::PlanStep,
};
use serde_json::{Value, json};

use super::{
    orders::{FOUR, config_of, edit, restarts},
    released::released,
    serving::says,
    simulation::Simulation,
};

const OWN_KEYS: &str = "/etc/cairn-own-api-keys/api-keys.toml";

fn new_ledger(mut spec: Value) -> Simulation {
    spec["validators"] = json!(FOUR.map(|name| json!({ "name": name })));
    Simulation::new(spec)
}

fn running(spec: Value) -> Simulation {
    let mut simulation = new_ledger(spec);
    restarts(&mut simulation);
    simulation
}

fn object<'a>(simulation: &'a Simulation, kind: Kind, name: &str) -> &'a Value {
    &simulation.objects[&(kind, name.to_owned())]
}

fn container<'a>(simulation: &'a Simulation, name: &str) -> &'a Value {
    &object(simulation, Kind::StatefulSet, name)["spec"]["template"]["spec"]["containers"][0]
}

fn variable<'a>(container: &'a Value, name: &str) -> &'a str {
    let mut all = container["env"].as_array().into_iter().flatten();
    all.find(|it| it["name"] == name).and_then(|it| it["value"].as_str()).unwrap_or_default()
}

/// The peers that the policy admits to the API; null for everyone.
fn callers(simulation: &Simulation) -> &Value {
    &object(simulation, Kind::NetworkPolicy, "demo-api")["spec"]["ingress"][0]["from"]
}

fn restart_count(simulation: &mut Simulation) -> usize {
    restarts(simulation).split_whitespace().count()
}

#[test]
fn a_new_ledger_serves_only_callers_of_its_namespace_with_a_key() {
    let simulation = running(json!({ "observers": { "keySecret": { "name": "a", "key": "b" } } }));
    assert_eq!(config_of(&simulation, "alice")["api"], json!({ "keys": { "file": OWN_KEYS } }));
    assert_eq!(*callers(&simulation), json!([{ "podSelector": {} }]));
    let observers = object(&simulation, Kind::StatefulSet, "demo-observers").to_string();
    assert!(observers.contains(OWN_KEYS) && observers.contains("demo-api-credentials"));
    let policy = &object(&simulation, Kind::NetworkPolicy, "demo-observers")["spec"];
    assert_eq!(policy["ingress"][0]["from"], *callers(&simulation));
    says(&simulation, "AccessDecided", "True CredentialsNeeded");
    let validator = container(&simulation, "demo-alice");
    assert_eq!(variable(validator, "CAIRN_API_PLAINTEXT"), "true");
    assert_eq!(variable(validator, "CAIRN_PLAINTEXT"), "", "it sends no credential in clear");
}

#[test]
fn only_the_spec_opens_an_api() {
    let open = running(json!({ "api": { "access": "Open" } }));
    assert_eq!(config_of(&open, "alice")["api"], json!({ "anonymous": ["read", "write"] }));
    assert_eq!(*callers(&open), json!([{ "podSelector": {} }]));
    says(&open, "AccessDecided", "True ApiOpen: callers without a credential may read and write");

    let config = json!({ "api": { "anonymous": ["read"] } });
    let mut narrower = running(json!({ "api": { "access": "Open" }, "config": config }));
    assert_eq!(config_of(&narrower, "alice")["api"], config["api"]);
    edit(&mut narrower, "/config", "null");
    edit(&mut narrower, "/api/access", "null");
    assert_eq!(restart_count(&mut narrower), 4);
    assert_eq!(config_of(&narrower, "alice")["api"], json!({ "keys": { "file": OWN_KEYS } }));
}

#[test]
fn public_classes_reach_all_nodes_of_a_ledger_that_is_otherwise_closed() {
    let classes = json!(["c1".repeat(32)]);
    let mut simulation = running(json!({
        "api": { "publicClasses": classes },
        "observers": { "keySecret": { "name": "a", "key": "b" } },
    }));
    let wanted = json!({ "keys": { "file": OWN_KEYS }, "public_classes": classes });
    assert_eq!(config_of(&simulation, "alice")["api"], wanted);
    let observers = object(&simulation, Kind::StatefulSet, "demo-observers").to_string();
    assert!(observers.contains("public_classes"), "{observers}");
    assert_eq!(*callers(&simulation), json!([{ "podSelector": {} }]));
    let said = says(&simulation, "AccessDecided", "True CredentialsNeeded");
    assert!(said.contains("spec.networkPolicy.apiFrom"), "{said}");

    edit(&mut simulation, "/api/publicClasses", "[]");
    restarts(&mut simulation);
    assert_eq!(config_of(&simulation, "alice")["api"], json!({ "keys": { "file": OWN_KEYS } }));

    for spec in [
        json!({ "api": { "publicClasses": classes, "access": "Open" } }),
        json!({ "api": { "publicClasses": classes }, "config": { "api": { "anonymous": ["read"] } } }),
    ] {
        let mut simulation = new_ledger(spec);
        simulation.pass(usize::MAX);
        says(&simulation, "SpecValid", "False SpecInvalid: spec.api.publicClasses: the other");
    }
}

#[test]
fn scrapers_get_no_blocks_from_a_ledger_that_anybody_may_read() {
    let open = json!({ "access": "Open" });
    for (spec, keys) in [
        (json!({ "api": open }), OWN_KEYS),
        (json!({ "config": { "api": { "anonymous": ["read"] } } }), OWN_KEYS),
        (json!({ "api": open, "networkPolicy": { "enabled": false } }), ""),
    ] {
        let simulation = running(spec);
        assert_eq!(variable(container(&simulation, "demo-alice"), "CAIRN_ADMIN_KEYS"), keys);
        let set = object(&simulation, Kind::StatefulSet, "demo-alice").to_string();
        assert_eq!(set.contains(r#""secretName":"demo-api-credentials""#), !keys.is_empty());
    }
}

#[test]
fn the_keys_of_the_spec_count_beside_the_own_ones() {
    let simulation = running(json!({ "api": { "keysSecret": { "name": "a", "key": "b" } } }));
    let file = &config_of(&simulation, "alice")["api"]["keys"]["file"];
    assert_eq!(file, "/etc/cairn-api-keys/keys.toml");
    assert_eq!(variable(container(&simulation, "demo-alice"), "CAIRN_API_OWN_KEYS"), OWN_KEYS);
}

#[test]
fn a_validator_answers_the_names_that_lead_to_it_and_a_newcomer_changes_none() {
    let ingress = json!({ "host": "ledger.example", "tlsSecretName": "a" });
    let mut simulation = running(json!({ "api": { "ingress": ingress, "hosts": ["b.example"] } }));
    let before = container(&simulation, "demo-alice").clone();
    let hosts: Vec<_> = variable(&before, "CAIRN_API_HOSTS").split(',').collect();
    for host in [
        "demo-api",
        "demo-api.ledgers",
        "demo-api.ledgers.svc",
        "demo-api.ledgers.svc.cluster.local",
        "demo-alice",
        "$(POD_NAME).demo-alice.ledgers.svc",
        "ledger.example",
        "b.example",
    ] {
        assert!(hosts.contains(&host), "{host}: {hosts:?}");
    }
    edit(
        &mut simulation,
        "/validators",
        r#"[{"name": "alice"}, {"name": "bob"}, {"name": "carol"}, {"name": "dave"}, {"name": "erin"}]"#,
    );
    restarts(&mut simulation);
    assert_eq!(*container(&simulation, "demo-alice"), before);
}

#[test]
fn keys_travel_in_clear_only_inside_the_policy_or_where_the_spec_allows_it() {
    let balanced = json!({ "type": "LoadBalancer" });
    let link = |url: &str| {
        let link = json!({ "name": "other", "chainId": "0".repeat(64), "urls": [url], "apiKey": "a", "cluster": "b" });
        json!({ "links": { "keysSecretName": "a", "ledgers": [link] } })
    };
    let observers = json!({ "keySecret": { "name": "a", "key": "b" }, "service": balanced });
    #[rustfmt::skip]
    let table = [ // spec, the refused field
        (json!({ "networkPolicy": { "enabled": false } }),                       Some("spec.networkPolicy.enabled")),
        (json!({ "api": { "service": balanced } }),                              Some("spec.api.service.type")),
        (json!({ "observers": observers }),                                      Some("spec.observers.service.type")),
        (json!({ "api": { "ingress": { "host": "a.example" } } }),               Some("spec.api.ingress")),
        (link("http://other.example"),                                           Some("spec.links.ledgers[other]")),
        (json!({ "config": { "traces": { "endpoint": "http://a", "headers": { "a": "b" } } } }), Some("spec.config.traces")),
        (link("https://other.example"),                                          None),
        (link("http://b-api.ledgers.svc:9984"),                                  None),
        (json!({ "api": { "service": balanced, "tls": { "secretName": "a" } } }), None),
        (json!({ "api": { "service": balanced, "access": "Open" } }),            None),
    ];
    for (spec, field) in table {
        let mut simulation = new_ledger(spec);
        simulation.pass(usize::MAX);
        if let Some(field) = field {
            says(&simulation, "SpecValid", &format!("False SpecInvalid: {field}: API keys would"));
            assert!(simulation.objects.is_empty(), "{field}");
            edit(&mut simulation, "/api/plaintext", "true");
            simulation.pass(usize::MAX);
        }
        says(&simulation, "SpecValid", "True");
        assert!(!simulation.objects.is_empty());
    }
}

#[test]
fn shards_read_each_other_with_their_common_key() {
    let link = |name: &str, cluster: Option<&str>| {
        let urls = ["http://m-1-api.ledgers.svc:9984"];
        json!({ "name": name, "chainId": "0".repeat(64), "urls": urls, "shard": cluster.is_some(), "cluster": cluster })
    };
    let links = [link("shard-1", Some("m-1")), link("partner", None)];
    let mut simulation = new_ledger(json!({ "links": { "ledgers": links } }));
    simulation.cluster.metadata.labels = Some([(LABEL_SHARDED_LEDGER.into(), "m".into())].into());
    restarts(&mut simulation);
    let files = &object(&simulation, Kind::ConfigMap, "demo-desired-federation-members")["data"];
    let file: Value = toml::from_str(files["links.toml"].as_str().unwrap()).unwrap();
    assert_eq!(file["links"]["shard-1"]["api_key_file"], "/etc/cairn-own-api-keys/link-key");
    assert_eq!(file["links"]["partner"]["api_key_file"], Value::Null);
    let set = object(&simulation, Kind::StatefulSet, "demo-alice").to_string();
    assert!(set.contains("m-shards-api-credentials") && set.contains(r#""path":"link-key""#));
    let validator = container(&simulation, "demo-alice");
    assert_eq!(variable(validator, "CAIRN_LINKS_PLAINTEXT"), "true");
    assert_eq!(variable(validator, "CAIRN_PLAINTEXT"), "", "only links send a key in clear");

    edit(&mut simulation, "/links/ledgers/0/connect", r#"["http://other.example"]"#);
    simulation.pass(usize::MAX);
    says(&simulation, "SpecValid", "False SpecInvalid: spec.links.ledgers[shard-1]: API keys");
}

/// A ledger of the released operator whose validators have voted for protocol 6.
fn upgraded() -> Simulation {
    let mut simulation = released("minimal");
    simulation.protocols.insert("alice".into(), 6);
    simulation
}

#[test]
fn a_ledger_of_an_earlier_operator_keeps_its_policy_and_image_until_the_spec_has_decided() {
    for (access, has_lost_status) in [("Credentials", false), ("Open", false), ("Open", true)] {
        let mut simulation = upgraded();
        let before = container(&simulation, "demo-alice").clone();
        simulation.cluster.status.take_if(|_| has_lost_status);
        assert_eq!(restart_count(&mut simulation), 0);
        says(&simulation, "Ready", "True");
        let step = says(&simulation, "AccessDecided", "False AccessUndecided");
        assert!(step.contains("set spec.api.access"), "{step}");

        edit(&mut simulation, "/image/tag", "next");
        edit(&mut simulation, "/validators/1/image", r#"{"tag": "own"}"#);
        assert_eq!(restart_count(&mut simulation), 0);
        says(&simulation, "Stalled", "True AccessUndecided: spec.image");
        assert_eq!(*container(&simulation, "demo-alice"), before);
        assert_eq!(*callers(&simulation), Value::Null);

        edit(&mut simulation, "/api/access", access);
        assert_eq!(restart_count(&mut simulation), 4, "image and access change together");
        says(&simulation, "Ready", "True");
        assert_eq!(container(&simulation, "demo-alice")["image"], "r.example/cairn:next");
        assert_eq!(container(&simulation, "demo-bob")["image"], "r.example/cairn:own");
        assert_eq!(*callers(&simulation), json!([{ "podSelector": {} }]));
        let api = config_of(&simulation, "alice")["api"].take();
        let fields: Vec<_> = api.as_object().unwrap().keys().collect();
        assert_eq!(
            fields,
            [if access == "Open" { "anonymous" } else { "keys" }],
            "all images know it"
        );

        edit(&mut simulation, "/api/access", "null");
        restarts(&mut simulation);
        says(&simulation, "AccessDecided", "True CredentialsNeeded");
    }
}

#[test]
fn validators_close_only_after_the_job_has_run_and_the_gateway_has_its_key() {
    let mut simulation = upgraded();
    edit(&mut simulation, "/gateway", "{}");
    edit(&mut simulation, "/image/tag", "next");
    edit(&mut simulation, "/api/access", "Credentials");
    let generation = simulation.cluster.metadata.generation.unwrap();
    let set_gateway = |simulation: &mut Simulation, observed_generation| {
        let state = ComponentState { observed_generation, ..ComponentState::ready("") };
        let gateway = GatewayStatus { state, ..GatewayStatus::default() };
        simulation.cluster.status.as_mut().unwrap().gateway = Some(gateway);
    };
    let waits = |simulation: &mut Simulation, awaited: &str| {
        let settled = simulation.settle(|pass, _| {
            for step in &pass.plan.as_ref().unwrap().steps {
                let changes_node =
                    matches!(step, PlanStep::Apply(it) if it.kind == Kind::StatefulSet);
                assert!(!changes_node, "{awaited}");
            }
        });
        assert!(settled.is_some());
        says(simulation, "Progressing", &format!("False AwaitingKeys: waiting for {awaited}"));
        says(simulation, "Stalled", "False");
    };
    set_gateway(&mut simulation, generation - 1);
    waits(&mut simulation, "the Job");
    let secrets = simulation.cluster.status.as_mut().unwrap().secrets.get_or_insert_default();
    secrets.present.insert("demo-api-credentials".into());
    waits(&mut simulation, "all pods of the gateway");
    set_gateway(&mut simulation, generation);
    assert_eq!(restart_count(&mut simulation), 4);
}

#[test]
fn restored_validators_copy_the_blocks_with_the_key_and_without_a_quorum() {
    let restore = json!({ "restore": { "from": { "claimName": "backups" } } });
    for access in ["Credentials", "Open"] {
        let simulation = new_ledger(json!({ "bootstrap": restore, "api": { "access": access } }));
        let checked = Checked::assumed(&simulation.cluster, None, "cairn:1");
        let set = stateful_set(&checked, &checked.spec.validators[1]).value;
        let fetch = &set["spec"]["template"]["spec"]["initContainers"][0];
        assert!(fetch["env"].to_string().contains("demo-api-credentials"), "{fetch}");
        for name in ["CAIRN_PLAINTEXT", "CAIRN_BACKUP_STALE"] {
            assert_eq!(variable(fetch, name), "true", "{name}");
        }
    }
}
