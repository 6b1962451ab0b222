//! What the charts must render for TiKV 8.5 and its PD to work.

use std::fs;

use cairn_operator::quantity;
use serde_json::{Value, json};

use super::{releases::EXISTING_TIKV, render, root};
use crate::servers::shared;

pub(super) const WITH_TIKV: &str = "--set=preset=tikv-small,tikv.enabled=true";

pub(super) const MANAGED: &str = "--set=preset=tikv-small";

/// A founder that does not know the other members yet.
pub(super) const FOUNDER: &str = "--set=spec.bootstrap.genesisRef.name=agreed";

const MEMBERS: &str = "--set=spec.federation.members[0].name=erin";

pub(super) fn objects(chart: &str, values: &[&str]) -> Vec<Value> {
    serde_saphyr::from_multiple(&render(shared(), chart, values).unwrap()).unwrap()
}

pub(super) fn find<'a>(objects: &'a [Value], kind: &str, name: &str) -> &'a Value {
    let found = objects.iter().find(|it| it["kind"] == kind && it["metadata"]["name"] == name);
    found.unwrap_or_else(|| panic!("there is no {kind} {name}"))
}

/// A size of Kubernetes or of TiKV.
fn bytes(size: &Value) -> u64 {
    quantity::bytes(size.as_str().unwrap().trim_end_matches('B')).unwrap()
}

#[test]
fn a_store_fits_its_volume_its_memory_and_a_usual_limit_of_open_files() {
    let objects = objects("cairn-tikv", &[]);
    let config = find(&objects, "ConfigMap", "demo-tikv")["data"]["tikv.toml"].as_str().unwrap();
    let config: Value = toml::from_str(config).unwrap();
    let set = &find(&objects, "StatefulSet", "demo-tikv")["spec"];
    let rocksdb = &config["rocksdb"];

    let volume = &set["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"];
    // A placeholder file takes a fifth of the reserve once more.
    let overhead = bytes(&config["storage"]["reserve-space"]) * 6 / 5
        + bytes(&config["raft-engine"]["purge-threshold"])
        + bytes(&rocksdb["max-total-wal-size"]);
    assert!(overhead < bytes(volume) / 2);

    let memory = bytes(&set["template"]["spec"]["containers"][0]["resources"]["limits"]["memory"]);
    let families = ["defaultcf", "writecf", "lockcf", "raftcf"];
    let buffers: u64 = families.iter().map(|it| 5 * bytes(&rocksdb[it]["write-buffer-size"])).sum();
    // TiKV gives 45 % to its block cache, and plans to use 75 %.
    assert!(buffers < memory * 30 / 100);

    let files = |database: &str| config[database]["max-open-files"].as_u64().unwrap();
    assert!(1000 + 2 * files("rocksdb") + files("raftdb") <= 16384);
}

#[test]
fn three_pds_start_together_and_validators_know_all_of_them() {
    let objects = objects("cairn-cluster", &[WITH_TIKV]);
    let pd = &find(&objects, "StatefulSet", "demo-pd")["spec"];
    assert_eq!((&pd["replicas"], &pd["podManagementPolicy"]), (&json!(3), &json!("Parallel")));
    assert_eq!(find(&objects, "Service", "demo-pd")["spec"]["publishNotReadyAddresses"], true);
    let arguments = pd["template"]["spec"]["containers"][0]["args"].to_string();
    let ledger = &find(&objects, "BlockchainCluster", "demo")["spec"];
    for number in 0..3 {
        let host = format!("demo-pd-{number}.demo-pd.charts.svc");
        assert!(arguments.contains(&format!("demo-pd-{number}=http://{host}:2380")), "{arguments}");
        assert_eq!(ledger["tikv"]["pdEndpoints"][number], format!("{host}:2379"));
    }
}

#[test]
fn pds_and_stores_are_spread_evicted_one_at_a_time_and_closed_to_other_pods() {
    let objects = objects("cairn-cluster", &[WITH_TIKV]);
    let policy = &find(&objects, "NetworkPolicy", "demo-tikv")["spec"];
    assert!(policy["ingress"].as_array().unwrap().iter().all(|rule| rule["from"][0].is_object()));
    for name in ["demo-pd", "demo-tikv"] {
        let set = &find(&objects, "StatefulSet", name)["spec"];
        let budget = &find(&objects, "PodDisruptionBudget", name)["spec"];
        assert_eq!(*budget, json!({ "maxUnavailable": 1, "selector": set["selector"] }));
        let apart = &set["template"]["spec"]["affinity"]["podAntiAffinity"];
        let term = &apart["preferredDuringSchedulingIgnoredDuringExecution"][0]["podAffinityTerm"];
        assert_eq!(term["labelSelector"], set["selector"]);
        for (label, value) in policy["podSelector"]["matchLabels"].as_object().unwrap() {
            assert_eq!(set["template"]["metadata"]["labels"][label], *value);
        }
    }
}

#[test]
fn a_keyspace_needs_a_configuration_with_api_version_2() {
    for (config, has_keyspaces) in [
        ("[log]\nlevel = 'warn'", false),
        ("[storage]\napi-version = 1", false),
        ("[storage]\n# api-version = 2", false),
        ("# Keyspaces\n[storage]\napi-version = 2\nenable-ttl = true", true),
        ("storage.api-version=2\nstorage.enable-ttl=true", true),
    ] {
        let own = format!("--set-json=tikv.tikv.config={}", json!(config));
        let values = [WITH_TIKV, "--set=spec.tikv.keyspace=a", &own];
        let refusal = render(shared(), "cairn-cluster", &values).err();
        assert_eq!(refusal.is_none(), has_keyspaces, "{config}: {refusal:?}");
        assert!(refusal.is_none_or(|it| it.contains("replaces files/tikv.toml")), "{config}");
    }
}

#[test]
fn rendered_manifests_neither_guess_nor_change_the_order_of_a_federation() {
    for values in [[WITH_TIKV, MEMBERS], [WITH_TIKV, FOUNDER], [MANAGED, FOUNDER]] {
        let refusal = render(shared(), "cairn-cluster", &values).unwrap_err();
        assert!(refusal.contains("set spec.order.type=Raft for a new ledger"), "{refusal}");
    }
    #[rustfmt::skip]
    let table: &[(&[&str], &str)] = &[
        (&[WITH_TIKV],                                        "TiKV"),
        (&[WITH_TIKV, MEMBERS, "--set=spec.order.type=Raft"], "Raft"),
        (&[WITH_TIKV, MEMBERS, "--set=spec.order.type=TiKV"], "TiKV"),
        // These manifests may be those of a running ledger whose members share that TiKV.
        (&[EXISTING_TIKV, MEMBERS],                           "TiKV"),
    ];
    for (values, order) in table {
        let objects = objects("cairn-cluster", values);
        let spec = &find(&objects, "BlockchainCluster", "demo")["spec"];
        assert_eq!(spec["order"]["type"], *order, "{values:?}");
        assert_eq!(spec["store"]["type"], "TiKV", "{values:?}");
    }
}

#[test]
fn the_example_of_a_member_with_its_own_tikv_has_an_order_that_all_can_share() {
    let example = fs::read_to_string(root().join("examples/federation-tikv.yaml")).unwrap();
    let example: Value = serde_saphyr::from_str(&example).unwrap();
    assert_eq!(example["spec"]["order"]["type"], "Raft");
    assert_eq!(example["spec"]["store"]["type"], "TiKV");
}

#[test]
fn pds_and_stores_are_placed_together_or_each_on_their_own_nodes() {
    let placed = "--set=tikv.nodeSelector.pool=data,tikv.tolerations[0].key=data,\
        tikv.tikv.nodeSelector.disk=ssd,tikv.pd.tolerations[0].key=small,\
        tikv.antiAffinity=Required,tikv.topologyKey=topology.kubernetes.io/zone";
    let objects = objects("cairn-cluster", &[WITH_TIKV, placed]);
    for (name, nodes, taint) in [
        ("demo-pd", json!({ "pool": "data" }), "small"),
        ("demo-tikv", json!({ "disk": "ssd" }), "data"),
    ] {
        let pod = &find(&objects, "StatefulSet", name)["spec"]["template"]["spec"];
        assert_eq!(pod["nodeSelector"], nodes);
        assert_eq!(pod["tolerations"], json!([{ "key": taint }]));
        let apart = &pod["affinity"]["podAntiAffinity"];
        let term = &apart["requiredDuringSchedulingIgnoredDuringExecution"][0];
        assert_eq!(term["topologyKey"], "topology.kubernetes.io/zone");
    }
}

#[test]
fn presets_save_member_keys_and_get_a_managed_tikv_unless_the_values_name_another() {
    let unused = "--set=preset=tikv,spec.order.type=Raft,spec.store.type=Embedded";
    for (values, fields) in [
        ("--set=preset=dev", &[][..]),
        ("--set=preset=production", &[]),
        ("--set=preset=tikv", &["managed"]),
        (MANAGED, &["managed"]),
        (unused, &[]),
        (WITH_TIKV, &["keyPrefix", "pdEndpoints", "plaintext"]),
        (EXISTING_TIKV, &["keyPrefix", "pdEndpoints", "plaintext"]),
    ] {
        let objects = objects("cairn-cluster", &[values]);
        let spec = &find(&objects, "BlockchainCluster", "demo")["spec"];
        assert_eq!(spec["memberKeys"], "Secrets", "{values}");
        let found = spec["tikv"].as_object().into_iter().flat_map(|tikv| tikv.keys());
        assert_eq!(Vec::from_iter(found), fields, "{values}");
    }
}
