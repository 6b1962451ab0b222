//! Recognises a ledger that Flux or Argo CD deploys, whose next sync would undo an edit of the live object.

use kube::ResourceExt;

use crate::crd::BlockchainCluster;

/// Each tool, with the labels and annotations that it sets, and its field managers.
const TOOLS: [(&str, [&str; 2], [&str; 2]); 2] = [
    (
        "Flux",
        ["kustomize.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/name"],
        ["kustomize-controller", "helm-controller"],
    ),
    (
        "Argo CD",
        ["argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"],
        ["argocd-controller", "argocd-application-controller"],
    ),
];

/// The name of the tool that tracks a ledger.
pub(super) fn tool(cluster: &BlockchainCluster) -> Option<&'static str> {
    let has_mark = |key: &&str| {
        cluster.labels().contains_key(*key) || cluster.annotations().contains_key(*key)
    };
    let has_written = |manager: &&str| {
        cluster.managed_fields().iter().any(|fields| fields.manager.as_deref() == Some(*manager))
    };
    let mut tools = TOOLS.iter();
    let (name, ..) = tools.find(|(_, marks, managers)| {
        marks.iter().any(has_mark) || managers.iter().any(has_written)
    })?;
    Some(name)
}

/// Whether a tool sets this label or annotation by itself. Flux adds `…/namespace` to each `…/name`.
pub(super) fn is_mark(key: &str) -> bool {
    TOOLS.iter().flat_map(|(_, marks, _)| marks).any(|mark| key.starts_with(mark))
}

/// A warning for `status`, if a sync into an empty namespace would found another chain.
pub(super) fn warn_of_unpinned_chain(cluster: &BlockchainCluster) -> Option<String> {
    if cluster.spec.chain.chain_id.is_some() {
        return None;
    }
    let (tool, chain) = (tool(cluster)?, cluster.status.as_ref()?.chain_id.as_ref()?);
    Some(format!(
        "\n  Warning: the chain is not pinned\n    After the loss of this namespace, {tool} could found an empty ledger of the same name.\n    -> commit spec.chain.chainId: {chain}\n"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_label_an_annotation_or_a_field_manager_shows_the_tool() {
        for (metadata, expected) in [
            (json!({ "labels": { "helm.toolkit.fluxcd.io/name": "a" } }), Some("Flux")),
            (json!({ "annotations": { "argocd.argoproj.io/tracking-id": "a" } }), Some("Argo CD")),
            (json!({ "managedFields": [{ "manager": "argocd-controller" }] }), Some("Argo CD")),
            (
                json!({ "labels": { "app.kubernetes.io/instance": "a" }, "managedFields": [{ "manager": "helm" }] }),
                None,
            ),
        ] {
            let cluster = from_value(json!({ "metadata": metadata, "spec": {} })).unwrap();
            assert_eq!(tool(&cluster), expected, "{metadata}");
        }
    }
}
