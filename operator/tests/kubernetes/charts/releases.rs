//! Installations and upgrades on a real API server, where the charts see what exists.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{folder, gateway, root, tikv::WITH_TIKV};
use crate::admission::installed;

pub(super) const EXISTING_TIKV: &str = "--set=preset=tikv,spec.tikv.pdEndpoints={pd:2379},spec.tikv.keyPrefix=a,spec.tikv.plaintext=true";

/// The release `demo` in a namespace of its own.
pub(super) struct Release(pub(super) &'static str);

impl Release {
    pub(super) fn helm(&self, arguments: &[&str]) -> Result<String, String> {
        installed().helm(&[arguments, &["--namespace", self.0]].concat())
    }

    pub(super) fn apply(&self, chart: &str, values: &str) -> Result<String, String> {
        self.helm(&["upgrade", "--install", "--create-namespace", "demo", chart, values])
    }

    pub(super) fn get(&self, what: &str) -> Value {
        let text = installed().kubectl(&["-n", self.0, "get", what, "-o", "json"]).unwrap();
        serde_json::from_str(&text).unwrap()
    }

    /// The member keys of the validators that have theirs in a Secret.
    fn keys(&self, ledger: &str) -> BTreeSet<String> {
        let spec = self.get(ledger)["spec"].take();
        let validators = spec.get("template").unwrap_or(&spec)["validators"].as_array().unwrap();
        let key = |it: &Value| {
            let secret = self.get(&format!("secret/{}", it["name"].as_str().unwrap()));
            secret["data"][it["key"].as_str().unwrap()].as_str().unwrap().to_owned()
        };
        validators.iter().filter_map(|it| it.get("memberKeySecret")).map(key).collect()
    }

    /// Stands in for the kubelets. A patched status of the Deployment would not last, because its controller
    /// derives that from the pods.
    fn roll_out(&self, deployment: &str) {
        let kubectl = |words: &[&str]| installed().kubectl(&[words, &["-n", self.0]].concat());
        let ready = r#"--patch={"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}"#;
        let is_complete = (0..90).any(|_| {
            for pod in kubectl(&["get", "pods", "--output=name"]).unwrap().lines() {
                // The rollout may have deleted it meanwhile.
                let _ = kubectl(&["patch", pod, "--subresource=status", ready]);
            }
            kubectl(&["rollout", "status", deployment, "--timeout=2s"]).is_ok()
        });
        assert!(is_complete, "{}", self.get(deployment)["status"]);
    }

    fn create_claim(&self, name: &str) {
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": name },
            "spec": { "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } },
        });
        installed().kubectl_with(&["-n", self.0, "apply", "-f", "-"], &claim.to_string()).unwrap();
    }
}

fn released(chart: &str) -> String {
    root().join(format!("operator/tests/charts/released/{chart}-0.1.0.tgz")).display().to_string()
}

#[test]
fn presets_make_member_keys_once_and_a_restore_finds_them() {
    let chart = folder("cairn-cluster");
    for (namespace, ledger, values) in [
        ("keys-production", "bcc/demo", "--set=preset=production"),
        ("keys-tikv", "bcc/demo", EXISTING_TIKV),
        (
            "keys-shards",
            "shardedledger/demo",
            "--set=preset=production,sharding.shards=2,sharding.keyedShards=2",
        ),
    ] {
        let release = Release(namespace);
        let restore = format!("{values},spec.bootstrap.restore.from.claimName=backups");
        let refusal = release.apply(&chart, &restore).unwrap_err();
        assert!(refusal.contains("create the Secret demo-alice-member-key"), "{refusal}");
        release.apply(&chart, values).unwrap();
        let keys = release.keys(ledger);
        assert_eq!(keys.len(), 4);
        release.apply(&chart, values).unwrap();
        assert_eq!(release.keys(ledger), keys);
        release.helm(&["rollback", "demo"]).unwrap();
        release.helm(&["uninstall", "demo", "--wait"]).unwrap();
        release.apply(&chart, &restore).unwrap();
        assert_eq!(release.keys(ledger), keys);
    }
}

#[test]
fn a_released_ledger_keeps_its_spec_and_the_keys_on_its_volumes() {
    let release = Release("released-ledger");
    let chart = folder("cairn-cluster");
    release.apply(&released("cairn-cluster"), EXISTING_TIKV).unwrap();
    let spec = release.get("bcc/demo")["spec"].take();
    for values in ["--reuse-values", EXISTING_TIKV] {
        release.apply(&chart, values).unwrap();
        assert_eq!(release.get("bcc/demo")["spec"], spec);
        assert!(!release.helm(&["get", "manifest", "demo"]).unwrap().contains("StatefulSet"));
    }
    release.helm(&["uninstall", "demo", "--wait"]).unwrap();
    for validator in ["alice", "bob", "carol", "dave"] {
        release.create_claim(&format!("data-demo-{validator}"));
    }
    release.apply(&chart, EXISTING_TIKV).unwrap();
    assert_eq!(release.get("bcc/demo")["spec"], spec);
}

#[test]
fn a_released_tikv_is_upgraded_and_keeps_its_one_pd_and_its_clients() {
    let release = Release("released-tikv");
    let chart = folder("cairn-tikv");
    release.apply(&released("cairn-tikv"), "--reset-values").unwrap();
    release.create_claim("data-demo-pd-0");
    for values in ["--reuse-values", "--reset-values"] {
        release.apply(&chart, values).unwrap();
        assert_eq!(release.get("statefulset/demo-pd")["spec"]["replicas"], 1);
        assert_eq!(release.get("networkpolicies")["items"], json!([]));
    }
    let refusal = release.apply(&chart, "--set=pd.replicas=3").unwrap_err();
    assert!(refusal.contains("set pd.replicas=1"), "{refusal}");
}

#[test]
fn an_upgrade_does_not_remove_the_tikv_that_a_ledger_uses() {
    let release = Release("own-tikv");
    let chart = folder("cairn-cluster");
    release.apply(&chart, "--set=tikv.enabled=true").unwrap();
    assert_eq!(release.keys("bcc/demo").len(), 4);
    let refusal = release.apply(&chart, "--set=spec.retention.age=30d").unwrap_err();
    assert!(refusal.contains("keep tikv.enabled=true"), "{refusal}");

    let leave = format!("{WITH_TIKV},spec.order.type=Raft,spec.store.type=Embedded");
    release.apply(&chart, &leave).unwrap();
    let generation = release.get("bcc/demo")["metadata"]["generation"].as_u64().unwrap();
    for (observed, has_left) in [(generation - 1, false), (generation, true)] {
        let status = json!({ "status": { "conditions": [{
            "type": "Ready", "status": "True", "reason": "Ready", "message": "",
            "observedGeneration": observed, "lastTransitionTime": "2026-01-01T00:00:00Z",
        }]}});
        let patch = ["patch", "bcc/demo", "--subresource=status", "--type=merge", "-n", release.0];
        installed().kubectl(&[&patch[..], &["--patch", &status.to_string()]].concat()).unwrap();
        let removed = release.apply(&chart, &format!("{leave},tikv.enabled=false"));
        assert_eq!(removed.is_ok(), has_left, "{removed:?}");
    }
}

#[test]
fn no_upgrade_or_uninstallation_replaces_the_secret_of_a_gateway() {
    let release = Release("gateway");
    let chart = folder("cairn-cluster");
    let kubectl = |words: &[&str]| installed().kubectl(&[words, &["-n", release.0]].concat());
    release.apply(&released("cairn-cluster"), "--reset-values").unwrap();
    kubectl(&["create", "secret", "generic", "secret", "--from-literal=gateway.secret=1"]).unwrap();
    let secret = release.get("secret/secret");
    let upgrade = |flag| release.helm(&["upgrade", "demo", &chart, flag, gateway::LEAST]);
    let refusal = upgrade("--reuse-values").unwrap_err();
    assert!(refusal.contains("upgrade with --reset-then-reuse-values"), "{refusal}");
    upgrade("--reset-then-reuse-values").unwrap();

    // A mistyped fingerprint can be corrected, because no pod serves with it.
    let other = format!("{},gateway.fingerprint=ffffffffffffffff", gateway::LEAST);
    release.apply(&chart, &other).unwrap();
    release.apply(&chart, gateway::LEAST).unwrap();
    release.roll_out("deployment/demo-gateway");
    let refusal = release.apply(&chart, &other).unwrap_err();
    assert!(refusal.contains("keep gateway.fingerprint"), "{refusal}");

    release.apply(&chart, "--reuse-values").unwrap();
    release.helm(&["uninstall", "demo", "--wait"]).unwrap();
    assert_eq!(release.get("secret/secret"), secret);
}

#[test]
fn the_command_in_the_notes_of_tikv_makes_a_ledger_for_three_nodes_of_two_cores() {
    let release = Release("notes");
    let notes =
        release.helm(&["install", "t", &folder("cairn-tikv"), "--create-namespace"]).unwrap();
    let command = notes.split_once("  helm ").unwrap().1.replace(['\\', '\''], "");
    let chart = folder("cairn-cluster");
    let words = command.split_whitespace();
    let words = words.map(|word| if word == "charts/cairn-cluster" { &chart } else { word });
    release.helm(&Vec::from_iter(words)).unwrap();
    let spec = release.get("bcc/demo")["spec"].take();
    assert_eq!(spec["store"]["type"], "TiKV");
    assert_eq!(spec["resources"]["requests"]["cpu"], "100m");
    assert_ne!(spec["availability"]["antiAffinity"], "Required");
}
