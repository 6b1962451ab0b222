//! Upgrades of releases with TiKV, on a real API server.

use serde_json::{Value, json};

use super::{
    folder,
    releases::{EXISTING_TIKV, Release},
    tikv::{FOUNDER, MANAGED, WITH_TIKV},
};
use crate::admission::installed;

const CLAIMS: [&str; 3] = ["data-demo-tikv-0", "data-demo-tikv-1", "data-demo-tikv-2"];

#[test]
fn a_new_member_gets_raft_and_no_upgrade_changes_the_order_by_itself() {
    for (namespace, tikv) in
        [("order-own", WITH_TIKV), ("order-existing", EXISTING_TIKV), ("order-managed", MANAGED)]
    {
        let release = Release(namespace);
        let order_after = |values: &[&str]| {
            let chart = folder("cairn-cluster");
            let upgrade = ["upgrade", "--install", "--create-namespace", "demo", &chart];
            release.helm(&[&upgrade[..], &[tikv, FOUNDER], values].concat()).unwrap();
            release.get("bcc/demo")["spec"]["order"]["type"].take()
        };
        assert_eq!(order_after(&[]), "Raft");
        assert_eq!(order_after(&["--set=spec.order.type=TiKV"]), "TiKV");
        // As in a release of an earlier chart: the ledger has the order TiKV, and the values have none.
        assert_eq!(order_after(&["--set=spec.retention.age=30d"]), "TiKV");
    }
}

#[test]
fn an_upgrade_keeps_a_patched_order_until_the_values_change_theirs() {
    let release = Release("order-patched");
    let chart = folder("cairn-cluster");
    let order_after = |values: &str| {
        release.helm(&["upgrade", "demo", &chart, "--reuse-values", values]).unwrap();
        release.get("bcc/demo")["spec"]["order"]["type"].take()
    };
    let patch = |order: &str| {
        let patch = format!("--patch={}", json!({ "spec": { "order": { "type": order } } }));
        let line = ["-n", release.0, "patch", "bcc/demo", "--type=merge", &patch];
        installed().kubectl(&line).unwrap();
    };
    release.apply(&chart, EXISTING_TIKV).unwrap();
    assert_eq!(order_after("--set=spec.order.type=Raft"), "Raft");
    patch("Direct");
    assert_eq!(order_after("--set=spec.retention.age=30d"), "Direct");

    release.helm(&["uninstall", "demo", "--wait"]).unwrap();
    release.apply(&chart, EXISTING_TIKV).unwrap();
    patch("Direct");
    for age in ["--set=spec.retention.age=30d", "--set=spec.retention.age=60d"] {
        assert_eq!(order_after(age), "Direct");
    }
}

#[test]
fn stores_grow_by_the_commands_that_the_upgrade_names_and_never_shrink() {
    let release = Release("growth");
    let resize = |size: &str| {
        let values = format!("{WITH_TIKV},tikv.storageClassName=growing,tikv.tikv.storage={size}");
        release.apply(&folder("cairn-cluster"), &values)
    };
    let kubectl = |words: &[&str]| installed().kubectl(&[words, &["-n", release.0]].concat());
    provide_volumes(release.0);
    resize("1.5Gi").unwrap();
    for claim in CLAIMS {
        for state in ["--for=create", "--for=jsonpath={.status.phase}=Bound"] {
            kubectl(&["wait", "--timeout=3m", state, "pvc", claim]).unwrap();
        }
    }
    kubectl(&["wait", "--timeout=3m", "--for=create", "pod/demo-tikv-0"]).unwrap();
    let pod = release.get("pod/demo-tikv-0")["metadata"]["uid"].take();

    // The API server has rewritten this size as 1536Mi.
    resize("1.5Gi").unwrap();
    let refusal = resize("1Gi").unwrap_err();
    assert!(refusal.contains("cannot shrink: set tikv.tikv.storage=1536Mi"), "{refusal}");

    let refusal = resize("8Gi").unwrap_err();
    for line in refusal.lines().filter_map(|line| line.strip_prefix("  kubectl ")) {
        let command = line.replace(['\'', '&'], "");
        installed().kubectl(&Vec::from_iter(command.split_whitespace())).expect(&refusal);
    }
    assert_eq!(release.get("pod/demo-tikv-0")["metadata"]["uid"], pod);
    resize("8Gi").unwrap();

    let size = |claim: &Value| claim["spec"]["resources"]["requests"]["storage"].clone();
    for claim in CLAIMS {
        assert_eq!(size(&release.get(&format!("pvc/{claim}"))), "8Gi");
    }
    let set = release.get("statefulset/demo-tikv")["spec"].take();
    assert_eq!(size(&set["volumeClaimTemplates"][0]), "8Gi");
    let arguments = set["template"]["spec"]["containers"][0]["args"].to_string();
    assert!(arguments.contains("--capacity=8GiB"), "{arguments}");
}

/// Stands in for a provisioner, because only a bound claim can grow.
fn provide_volumes(namespace: &str) {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": { "name": "growing" },
        "provisioner": "test.cairndb.io/none", "allowVolumeExpansion": true,
    });
    let volumes = CLAIMS.map(|claim| {
        let volume = json!({
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": { "name": format!("{namespace}-{claim}") },
            "spec": {
                "capacity": { "storage": "2Gi" }, "accessModes": ["ReadWriteOnce"],
                "storageClassName": "growing", "hostPath": { "path": "/nowhere" },
                "claimRef": { "namespace": namespace, "name": claim },
            },
        });
        volume.to_string()
    });
    let manifests = class.to_string() + &volumes.concat();
    installed().kubectl_with(&["apply", "-f", "-"], &manifests).unwrap();
}
