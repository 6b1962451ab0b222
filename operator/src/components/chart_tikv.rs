//! Keeps the TiKV that the chart's value `tikv.enabled` installs, while validators may have blocks in it. Pure.
//!
//! A rollback, or a sync of values without it, would delete its objects. Helm, Argo CD and Flux each spare an object
//! with their annotation, so the operator sets these. Once the chart has dropped the TiKV and the validators have
//! left it, the operator deletes it in the chart's place. Its claims stay.

use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::{Target, Write, kinds, tikv::is_in_use};
use crate::{crd::BlockchainCluster, manifest::KindNames};

/// Label of a ledger: the Helm release that has its TiKV.
pub const LABEL_TIKV_RELEASE: &str = "cairndb.io/tikv-release";
/// Label of the TiKV's objects: the ledger for which they are kept.
pub const LABEL_KEPT_FOR: &str = "cairndb.io/kept-for";
/// Selects the objects of every such TiKV.
pub const SELECTOR: &str = "app.kubernetes.io/name=cairn-tikv,app.kubernetes.io/managed-by=Helm";
/// Their kinds. The StatefulSets are deleted last, because they make the operator look.
pub const KINDS: [KindNames; 5] = [
    kinds::CONFIG_MAP,
    kinds::SERVICE,
    kinds::NETWORK_POLICY,
    kinds::DISRUPTION_BUDGET,
    kinds::STATEFUL_SET,
];

/// The writes for one ledger. `objects` are those of [`SELECTOR`], and `node_objects` has the validators' ConfigMaps.
#[must_use]
pub fn plan(cluster: &BlockchainCluster, objects: &[Value], node_objects: &[Value]) -> Vec<Write> {
    let ledger = cluster.name_any();
    let plan_object = |object: &Value| {
        let metadata = &object["metadata"];
        let release = metadata["labels"]["app.kubernetes.io/instance"].as_str()?;
        let is_in_chart =
            cluster.labels().get(LABEL_TIKV_RELEASE).is_some_and(|own| own == release);
        if !is_in_chart && metadata["labels"][LABEL_KEPT_FOR] != ledger.as_str() {
            return None;
        }
        if !is_in_chart && !is_in_use(cluster, node_objects, &format!("{release}-pd")) {
            return (!cluster.spec.paused).then(|| Write::Delete(Target::of(object)));
        }
        // An uninstallation does not know an object that the chart has dropped, so the ledger takes it along.
        let owners = if is_in_chart { Value::Null } else { json!([cluster.owner_ref(&())]) };
        let wanted = json!({
            "labels": { LABEL_KEPT_FOR: ledger },
            "annotations": {
                "helm.sh/resource-policy": "keep",
                "argocd.argoproj.io/sync-options": "Prune=false",
                "kustomize.toolkit.fluxcd.io/prune": "disabled",
            },
            "ownerReferences": owners,
        });
        let has_all = |map: &str| {
            wanted[map]
                .as_object()
                .into_iter()
                .flatten()
                .all(|(key, value)| metadata[map][key] == *value)
        };
        let is_kept =
            has_all("labels") && has_all("annotations") && metadata["ownerReferences"] == owners;
        (!is_kept).then(|| Write::Patch {
            target: Target::of(object),
            fields: json!({ "metadata": wanted }),
        })
    };
    objects.iter().filter_map(plan_object).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_tikv_is_deleted_only_when_every_validator_has_left_it() {
        let labels = json!({ "app.kubernetes.io/instance": "demo", LABEL_KEPT_FOR: "demo" });
        let objects =
            [json!({ "kind": "StatefulSet", "metadata": { "name": "demo-pd", "labels": labels } })];
        let names_it = "pd = [\"demo-pd-0.demo-pd.shop.svc:2379\"]";
        #[rustfmt::skip]
        let table = [
            (json!({ "store": "Embedded", "order": "Raft" }), "",       true),
            (json!({ "store": "Embedded", "order": "Raft" }), names_it, false),
            (json!({ "store": "Embedded", "order": "TiKV" }), "",       false),
            (json!({ "store": "Mixed", "order": "Raft" }),    "",       false),
            (json!({}),                                       "",       false),
        ];
        for (status, config, is_deleted) in table {
            let cluster = json!({ "metadata": { "name": "demo", "namespace": "shop", "uid": "1" }, "spec": {}, "status": status });
            let configs = [json!({ "data": { "cairn.toml": config } })];
            let writes = plan(&serde_json::from_value(cluster).unwrap(), &objects, &configs);
            assert_eq!(matches!(writes[..], [Write::Delete(_)]), is_deleted, "{status} {config}");
        }
    }
}
