//! An idle operator writes nothing.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::Service;
use kube::{Api, ResourceExt, api::DeleteParams};

use crate::{
    environment::{Environment, four, until},
    faults::Faults,
};

/// Full passes, of which there is one for every ten.
const PASSES: u64 = 20;
/// The time between two passes.
const LOOK: Duration = Duration::from_millis(20);

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_operator_writes_nothing() {
    let environment = Environment::new("idle").await;
    let faults: Arc<Faults> = Arc::default();
    let operator = environment.operator_with_interval(LOOK, faults.clone());
    let created = environment.apply("demo", four()).await;
    assert_eq!(created.status.unwrap().observed_generation, Some(-1), "Flux would not wait");
    environment.wait_until_settled("demo").await;
    let looked = || operator.metrics.passes.with_label_values(&["settled"]).get_sample_count();
    // The last status may still cause Events.
    let from = looked();
    until("it is idle", async || if looked() >= from + 3 { Ok(()) } else { Err(String::new()) })
        .await;
    let writes = faults.log();
    let from = looked();
    until("it has looked often", async || {
        let passes = looked() - from;
        if passes >= PASSES { Ok(()) } else { Err(format!("{passes}")) }
    })
    .await;
    assert_eq!(faults.log()[writes.len()..], [] as [String; 0]);
    let unchanged = operator.metrics.passes.with_label_values(&["unchanged"]).get_sample_count();
    assert!(unchanged >= PASSES, "only {unchanged} passes found that nothing had changed");
    // Neither does a new operator.
    drop(operator);
    let faults: Arc<Faults> = Arc::default();
    let next = environment.operator_with_interval(LOOK, faults.clone());
    until("the next operator has looked often", async || {
        let passes = next.metrics.passes.with_label_values(&["settled"]).get_sample_count();
        if passes >= 5 { Ok(()) } else { Err(format!("{passes}")) }
    })
    .await;
    assert_eq!(faults.log(), [] as [String; 0]);
}

/// Without periodic passes, a change must still cause one.
#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_in_an_idle_cluster_is_repaired_at_once() {
    let environment = Environment::new("rest").await;
    let operator = environment.operator_with_interval(Duration::from_secs(3600), Arc::default());
    environment.settle("demo", four()).await;
    let passes = |outcome| operator.metrics.passes.with_label_values(&[outcome]).get_sample_count();
    let mut last = (0, 0);
    until("it is idle", async || {
        let now = (passes("written"), passes("settled"));
        tokio::time::sleep(Duration::from_secs(1)).await;
        if now == std::mem::replace(&mut last, now) { Ok(()) } else { Err(format!("{now:?}")) }
    })
    .await;
    let services: Api<Service> = environment.api();
    let before = services.get("demo-api").await.unwrap().uid();
    services.delete("demo-api", &DeleteParams::default()).await.unwrap();
    until("the Service is back", async || {
        let now = services.get_opt("demo-api").await.unwrap();
        if now.is_some_and(|now| now.uid() != before) { Ok(()) } else { Err(String::new()) }
    })
    .await;
}
