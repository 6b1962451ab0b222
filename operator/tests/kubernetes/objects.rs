//! Applies every manifest to a real API server: it must be accepted without unknown fields and
//! under the restricted Pod Security Standard, and must not differ when it is read back.
#![expect(clippy::unwrap_used, reason = "only tests")]

use std::{fs, path::Path};

use cairn_ledger::genesis::Genesis;
use cairn_operator::{
    check::Checked,
    crd::BlockchainCluster,
    manifest::{Kind, KindNames, Manifest},
    names::FIELD_MANAGER,
    render::manifests,
};
use cairn_testing::chain::validator;
use kube::{
    Api, Client,
    api::{
        ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams,
        ValidationDirective,
    },
};
use serde_json::{Value, json};

use crate::servers::shared;

/// A client for one kind of object.
fn api(client: &Client, kind: Kind, namespace: &str) -> Api<DynamicObject> {
    let KindNames { api_version, kind, plural } = kind.names();
    let (group, version) = api_version.rsplit_once('/').unwrap_or(("", api_version));
    let resource =
        ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), plural);
    Api::namespaced_with(client.clone(), namespace, &resource)
}

/// Applies a manifest as the operator does, with unknown fields rejected.
async fn apply(client: &Client, namespace: &str, manifest: &Manifest) -> Value {
    let parameters = PatchParams {
        field_validation: Some(ValidationDirective::Strict),
        ..PatchParams::apply(FIELD_MANAGER).force()
    };
    let patch = Patch::Apply(manifest.annotated());
    let api = api(client, manifest.kind, namespace);
    let applied = api.patch(&manifest.name, &parameters, &patch).await;
    json!(applied.unwrap_or_else(|error| panic!("{:?} {}: {error}", manifest.kind, manifest.name)))
}

async fn read(client: &Client, namespace: &str, manifest: &Manifest) -> Value {
    json!(api(client, manifest.kind, namespace).get(&manifest.name).await.unwrap())
}

/// Changes an object as another manager.
async fn change_as_other(
    client: &Client,
    namespace: &str,
    manifest: &Manifest,
    patch: &Value,
) -> Value {
    let api = api(client, manifest.kind, namespace);
    let parameters = PatchParams { field_manager: Some("somebody".into()), ..Default::default() };
    json!(api.patch(&manifest.name, &parameters, &Patch::Merge(patch)).await.unwrap())
}

/// Creates the cluster of `tests/objects/NAME.yaml` in its own namespace. Returns its manifests.
async fn cluster(client: &Client, name: &str) -> (String, Vec<Manifest>) {
    crate::environment::install(shared());
    let namespace = format!("objects-{name}");
    let file = if matches!(name, "drift" | "pods") { "everything" } else { name };
    let restricted = json!({
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {
            "name": namespace,
            "labels": { "pod-security.kubernetes.io/enforce": "restricted" },
        },
    });
    shared().kubectl_with(&["apply", "-f", "-"], &restricted.to_string()).unwrap();
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/objects/{file}.yaml"));
    let mut written = cairn_operator::render::parse(&fs::read_to_string(file).unwrap()).unwrap();
    written.metadata.namespace = Some(namespace.clone());
    written.metadata.uid = None;
    let api: Api<BlockchainCluster> = Api::namespaced(client.clone(), &namespace);
    let made = api.create(&PostParams::default(), &written).await.unwrap();
    let genesis = matches!(name, "founded" | "observers").then(founders);
    let mut manifests = manifests(&Checked::assumed(&made, genesis, "registry.example/cairn:1.0"));
    // The CRDs of optional kinds are not installed.
    manifests.retain(|manifest| !manifest.kind.is_optional());
    (namespace, manifests)
}

fn founders() -> Genesis {
    let validators =
        (1_u8..).zip(["alice", "bob", "carol"]).map(|(seed, name)| validator(name, seed, 1));
    Genesis::of_protocol(2, "demo".into(), [7; 16], validators.collect()).unwrap()
}

#[tokio::test]
async fn an_applied_manifest_does_not_differ() {
    let client = shared().client().await;
    for name in [
        "minimal",
        "everything",
        "tikv",
        "federation",
        "suspended",
        "founded",
        "platform",
        "observers",
    ] {
        let (namespace, manifests) = cluster(&client, name).await;
        for manifest in &manifests {
            let applied = apply(&client, &namespace, manifest).await;
            assert!(!manifest.differs(&applied), "{name}: {manifest:?}\n{applied}");
        }
        // Other controllers have changed the objects by now.
        for manifest in &manifests {
            let live = read(&client, &namespace, manifest).await;
            assert!(!manifest.differs(&live), "{name}, later: {manifest:?}\n{live}");
        }
    }
}

#[tokio::test]
async fn changed_fields_are_a_difference_and_added_ones_are_not() {
    let client = shared().client().await;
    let (namespace, manifests) = cluster(&client, "drift").await;
    let mut kinds = vec![];
    for manifest in &manifests {
        apply(&client, &namespace, manifest).await;
        let beside = json!({ "metadata": {
            "labels": { "theirs": "yes" }, "annotations": { "example.com/note": "theirs" },
        }});
        let live = change_as_other(&client, &namespace, manifest, &beside).await;
        assert!(!manifest.differs(&live), "{live}");

        let change = match manifest.kind {
            Kind::ServiceAccount => json!({ "automountServiceAccountToken": true }),
            Kind::ConfigMap => {
                let files = manifest.value["data"].as_object().into_iter().flatten();
                let emptied = files.map(|(name, _)| (name.clone(), json!(""))).collect();
                json!({ "data": serde_json::Value::Object(emptied) })
            }
            Kind::Service => {
                json!({ "spec": { "selector": { "app.kubernetes.io/name": "other" } } })
            }
            Kind::NetworkPolicy => json!({ "spec": { "podSelector": { "matchLabels": null } } }),
            Kind::PodDisruptionBudget => json!({ "spec": { "minAvailable": 9 } }),
            Kind::StatefulSet => {
                json!({ "spec": { "template": { "spec": { "securityContext": null } } } })
            }
            _ => json!({ "metadata": { "labels": { "cairndb.io/cluster": null } } }),
        };
        let live = change_as_other(&client, &namespace, manifest, &change).await;
        assert!(manifest.differs(&live), "{change}: {live}");

        let live = apply(&client, &namespace, manifest).await;
        assert!(!manifest.differs(&live), "restored: {live}");
        assert_eq!(live["metadata"]["labels"]["theirs"], "yes", "theirs stays");
        kinds.push(manifest.kind);
    }
    kinds.dedup();
    assert_eq!(kinds.len(), 8, "{kinds:?}");
}

#[tokio::test]
async fn pods_meet_the_restricted_pod_security_standard() {
    let client = shared().client().await;
    let (namespace, manifests) = cluster(&client, "pods").await;
    let pods: Api<k8s_openapi::api::core::v1::Pod> = Api::namespaced(client.clone(), &namespace);
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let mut checked = 0;
    for manifest in &manifests {
        apply(&client, &namespace, manifest).await;
        if manifest.kind != Kind::StatefulSet {
            continue;
        }
        let mut pod = manifest.value["spec"]["template"].clone();
        pod["metadata"]["name"] = format!("{}-try", manifest.name).into();
        pods.create(&dry_run, &serde_json::from_value(pod.clone()).unwrap()).await.unwrap();
        checked += 1;
        pod["spec"]["hostNetwork"] = true.into();
        let refused = pods.create(&dry_run, &serde_json::from_value(pod).unwrap()).await;
        let refused = refused.unwrap_err().to_string();
        assert!(refused.contains("PodSecurity"), "the standard is enforced: {refused}");
    }
    assert_eq!(checked, 3);
}
