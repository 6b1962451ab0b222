//! Carries out what [`crate::components::chart_tikv`] plans. It needs only the permissions and the CRD of released
//! charts, because a rollback may have brought those back.

use std::sync::Arc;

use kube::{Api, Client, ResourceExt, api::ListParams};
use tracing::info;

use super::{Settings, namespaces::NamespaceChanges, writer::Writer};
use crate::{
    components::{
        Target,
        chart_tikv::{KINDS, LABEL_TIKV_RELEASE, SELECTOR, plan},
        kinds,
    },
    crd::BlockchainCluster,
    metrics::Metrics,
    names::LABEL_CLUSTER,
};

/// Runs until it is dropped.
pub(super) async fn run(client: Client, metrics: Arc<Metrics>, settings: Settings) {
    let watched = [
        (
            kube::core::ApiResource::erase::<BlockchainCluster>(&()),
            Some(LABEL_TIKV_RELEASE.to_owned()),
        ),
        (kinds::STATEFUL_SET.api_resource(), Some(SELECTOR.to_owned())),
    ];
    let changes = NamespaceChanges::watch(&client, &settings, &watched).await;
    let client = &client;
    let run_pass = move |namespace: String| async move {
        pass(&Writer { client, namespace: &namespace }).await
    };
    changes.run(&metrics, "the TiKV of a chart", run_pass).await;
}

/// Returns whether the namespace has a TiKV of a chart.
async fn pass(writer: &Writer<'_>) -> Result<bool, kube::Error> {
    let mut objects = Vec::new();
    for kind in KINDS {
        objects.extend(writer.list(kind, &ListParams::default().labels(SELECTOR)).await?);
    }
    if objects.is_empty() {
        return Ok(false);
    }
    let clusters = Api::<BlockchainCluster>::namespaced(writer.client.clone(), writer.namespace);
    for cluster in clusters.list(&ListParams::default()).await? {
        let of_nodes =
            ListParams::default().labels(&format!("{LABEL_CLUSTER}={}", cluster.name_any()));
        let configs = writer.list(kinds::CONFIG_MAP, &of_nodes).await?;
        for write in plan(&cluster, &objects, &configs) {
            writer.send(&write).await?;
            let Target { kind, name, .. } = write.target();
            info!(
                namespace = writer.namespace,
                kind, name, "wrote an object of the TiKV of a chart"
            );
        }
    }
    Ok(true)
}
