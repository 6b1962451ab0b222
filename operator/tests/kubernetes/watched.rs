//! Runs operators under load for `e2e/suites/monitoring`, where Prometheus reads their metrics.

use std::{env, fs, io::Read, path::PathBuf, time::Duration};

use serde_json::json;
use tokio::{task::spawn_blocking, time};

use crate::{
    environment::{Environment, four, four_with, until},
    kubelet::ValidatorFault,
    process::Process,
};

/// Time between two events. It is longer than the interval of passes, so that some passes find no
/// change.
const CALM: Duration = Duration::from_secs(45);

const OUTAGE: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "stays until its standard input ends: e2e/suites/monitoring"]
async fn operators_under_load() {
    let targets = PathBuf::from(env::var_os("CAIRN_TARGETS").expect("a file for Prometheus"));
    let environment = Environment::new("watched").await;
    let space = environment.namespace.as_str();
    let start =
        |name| Process::start(environment.servers, &[space], (space, "cairn-operator"), name);
    let first = start("first");
    let second = start("second");
    until("one of them leads", async || {
        if first.leads() || second.leads() { Ok(()) } else { Err(first.log()) }
    })
    .await;
    // The labels that the chart's ServiceMonitor would set.
    let labels = json!({"namespace": "cairn-system", "pod": "cairn-operator"});
    let addresses = [first.address(), second.address()];
    let file = json!([{"targets": addresses, "labels": labels}]).to_string();
    // Renamed when complete, so that Prometheus never reads a part.
    let half = targets.with_extension("half");
    fs::write(&half, file).unwrap();
    fs::rename(half, targets).unwrap();

    for name in ["orders", "assets"] {
        environment.settle(name, four()).await;
    }
    // Nothing is done for it.
    environment.apply("paused", four_with("paused", json!(true))).await;
    let life = async {
        let mut turn = 0;
        loop {
            turn += 1;
            let annotations = json!({"service": {"annotations": {"turn": turn.to_string()}}});
            environment.apply("orders", four_with("api", annotations)).await;
            time::sleep(CALM).await;
            environment.kubelet.set_fault("carol", ValidatorFault::NotReady);
            time::sleep(CALM).await;
            environment.kubelet.clear_fault("carol");
            time::sleep(CALM).await;
            // Shorter than the duration of the Lease.
            environment.servers.kill_api_server();
            time::sleep(OUTAGE).await;
            let servers = environment.servers;
            spawn_blocking(move || servers.start_api_server()).await.unwrap();
        }
    };
    let end = spawn_blocking(|| std::io::stdin().read_to_end(&mut vec![]));
    tokio::select! {
        () = life => {}
        _ = end => {}
    }
}
