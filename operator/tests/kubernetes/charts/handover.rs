//! Upgrades of releases with the TiKV of `tikv.enabled` and the gateway of `gateway.enabled`. No operator runs.

use serde_json::{Value, json};

use super::{
    folder,
    releases::{Release, released},
    render,
    tikv::MANAGED,
};
use crate::{admission::installed, servers::shared};

/// The values that the gateway of the released chart needs.
pub(crate) const WITH_GATEWAY: &str = "--set=gateway.enabled=true,gateway.secretName=secret,gateway.fingerprint=0123456789abcdef,\
    gateway.keysSecretName=keys,gateway.grants[0].key=shop,gateway.grants[0].accounts={*},gateway.grants[0].actions={*}";
const WITH_TIKV: &str = "--set=preset=tikv-small,tikv.enabled=true";
const SAME_SECRET: &str =
    "--set=spec.gateway.secretName=secret,spec.gateway.fingerprint=0123456789abcdef";
const LEAVE: &str = "--set=spec.store.type=Embedded,spec.order.type=Direct";
const GUIDE: &str = "docs/guides/upgrade.md#move-from-the-charts-tikv-and-gateway";

const TIKV_OBJECTS: [&str; 2] = [
    "statefulsets,services,configmaps,networkpolicies,poddisruptionbudgets",
    "--selector=app.kubernetes.io/name=cairn-tikv",
];

impl Release {
    fn install_released(&self, values: &[&str]) {
        self.helm(&[&["install", "--create-namespace", "demo", &released()], values].concat())
            .unwrap();
    }

    fn upgrade(&self, values: &[&str]) -> Result<String, String> {
        self.helm(&[&["upgrade", "demo", &folder("cairn-cluster")], values].concat())
    }

    /// Helm records a revision before it changes anything.
    fn refuses(&self, values: &[&str], cause: &str) {
        let revisions = || self.helm(&["history", "demo"]).unwrap();
        let before = revisions();
        let refusal = self.upgrade(values).unwrap_err();
        assert!(refusal.contains(cause) && refusal.contains(GUIDE), "{values:?}: {refusal}");
        assert_eq!(revisions(), before, "{values:?}");
    }

    fn on_tikv(&self, verb: &str, words: &[&str]) -> String {
        installed().kubectl(&[&["-n", self.0, verb], &TIKV_OBJECTS[..], words].concat()).unwrap()
    }

    fn tikv_uids(&self) -> String {
        self.on_tikv("get", &["--output=jsonpath={.items[*].metadata.uid}"])
    }

    fn keep_tikv(&self) {
        self.on_tikv("annotate", &["helm.sh/resource-policy=keep"]);
    }

    fn ledger_spec(&self) -> Value {
        self.get("bcc/demo")["spec"].take()
    }
}

#[test]
fn the_values_are_refused_without_a_cluster_too() {
    for value in ["--set=tikv.enabled=true", "--set=gateway.enabled=true"] {
        let refusal = render(shared(), "cairn-cluster", &[value]).unwrap_err();
        assert!(refusal.contains(GUIDE), "{refusal}");
    }
    let disabled = "--set=tikv.enabled=false,gateway.enabled=false,gateway.replicas=2";
    assert_eq!(
        render(shared(), "cairn-cluster", &[disabled]).unwrap(),
        render(shared(), "cairn-cluster", &[]).unwrap()
    );
}

#[test]
fn an_upgrade_changes_nothing_until_the_steps_are_done_in_their_order() {
    let release = Release("handover");
    release.install_released(&[WITH_TIKV, WITH_GATEWAY]);
    let tikv = release.tikv_uids();
    let service = || release.get("service/demo-gateway")["metadata"]["uid"].take();
    let address = service();

    release.refuses(&[], "are gone");
    release.refuses(&["--reuse-values", "--set=tikv.enabled=false"], "are gone");
    release.refuses(&[MANAGED, LEAVE, SAME_SECRET], "would delete the TiKV");

    release.keep_tikv();
    release.refuses(&["--reset-values"], "neither leave it");
    release.refuses(&[MANAGED, SAME_SECRET], "neither leave it");
    release.refuses(&[MANAGED, LEAVE], "would delete the gateway");
    release.refuses(&[MANAGED, LEAVE, "--set-json=spec.gateway={}"], "repeat its secretName");

    for _ in 0..2 {
        release.upgrade(&[MANAGED, LEAVE, SAME_SECRET]).unwrap();
        assert_eq!((release.tikv_uids(), service()), (tikv.clone(), address.clone()));
        assert_eq!(release.ledger_spec()["tikv"], Value::Null);
    }
    release.refuses(&[MANAGED, SAME_SECRET], "neither leave it");

    release.on_tikv("delete", &[]);
    release.upgrade(&[MANAGED, SAME_SECRET]).unwrap();
    let spec = release.ledger_spec();
    assert!(spec["tikv"]["managed"].is_object(), "{spec}");
    assert_eq!((&spec["store"]["type"], &spec["order"]["type"]), (&json!("TiKV"), &json!("TiKV")));
    assert_eq!(service(), address);
}

#[test]
fn a_ledger_can_keep_the_tikv_as_an_existing_one() {
    let release = Release("handover-existing");
    release.install_released(&[WITH_TIKV]);
    let (tikv, spec) = (release.tikv_uids(), release.ledger_spec());
    let existing = format!("--set-json=spec.tikv={}", spec["tikv"]);
    release.refuses(&[MANAGED, &existing], "would delete the TiKV");
    release.keep_tikv();
    release.upgrade(&[MANAGED, &existing]).unwrap();
    assert_eq!((release.tikv_uids(), release.ledger_spec()), (tikv, spec));
}
