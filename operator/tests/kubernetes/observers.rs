//! Observers against a real API server and its controllers: the scale subresource, and changes of a
//! StatefulSet that has immutable fields.

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{PersistentVolumeClaim, Pod},
};
use kube::{
    ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;

use crate::environment::{Environment, four_with, until};

#[tokio::test(flavor = "multi_thread")]
async fn the_scale_subresource_scales_only_observers_and_their_volumes_grow() {
    let environment = Environment::new("observers").await;
    let _operator = environment.operator();
    let mut spec =
        four_with("observers", json!({ "keySecret": { "name": "observer", "key": "key" } }));
    environment.apply("demo", spec.clone()).await;
    environment.wait_for("demo", "validators decide", |it| it.is("Available", "True")).await;

    let clusters = environment.clusters();
    let three = Patch::Merge(json!({ "spec": { "replicas": 3 } }));
    clusters.patch_scale("demo", &PatchParams::default(), &three).await.unwrap();
    let selector = until("the scale has three pods", async || {
        let status = clusters.get_scale("demo").await.unwrap().status.unwrap();
        status.selector.filter(|_| status.replicas == 3).ok_or_else(String::new)
    })
    .await;
    let pods =
        environment.api::<Pod>().list(&ListParams::default().labels(&selector)).await.unwrap();
    let names: Vec<_> = pods.iter().map(ResourceExt::name_any).collect();
    assert_eq!(names, ["demo-observers-0", "demo-observers-1", "demo-observers-2"]);

    spec["observers"]["storage"] = json!({ "size": "2Gi" });
    spec["update"] = json!({ "strategy": "OnDelete" });
    environment.apply("demo", spec).await;
    until("the claim has grown, and the StatefulSet is changed", async || {
        let claim = json!(
            environment.api::<PersistentVolumeClaim>().get("data-demo-observers-2").await.unwrap()
        );
        let set = json!(environment.api::<StatefulSet>().get("demo-observers").await.unwrap().spec);
        let size = &claim["spec"]["resources"]["requests"]["storage"];
        let found = json!([size, set["updateStrategy"]["type"], set["replicas"]]);
        (found == json!(["2Gi", "OnDelete", 3])).then_some(()).ok_or_else(|| found.to_string())
    })
    .await;
    assert_eq!(environment.kubelet.record().stopped, [""; 0]);
}
