//! `kubectl cairn report`.

use std::{fs, path::PathBuf};

use jiff::Timestamp;
use kube::ResourceExt;

use super::{details::Details, kubectl::Kubectl, status};
use crate::crd::BlockchainCluster;

/// What is written besides the status and the logs: a file name and a command. None of these objects has a
/// private key or a password.
const FILES: &[(&str, &[&str])] = &[
    ("ledger.yaml", &["get", "blockchainclusters", "--output=yaml"]),
    (
        "objects.yaml",
        &[
            "get",
            "statefulsets,services,persistentvolumeclaims,poddisruptionbudgets",
            "--output=yaml",
        ],
    ),
    ("shards.yaml", &["get", "shardedledgers", "--output=yaml"]),
    ("rehearsals.yaml", &["get", "ledgerrestorerehearsals", "--output=yaml"]),
    ("backups.yaml", &["get", "ledgerbackups,ledgerbackupschedules", "--output=yaml"]),
    ("pods.yaml", &["get", "pods", "--output=yaml"]),
    ("pods.txt", &["describe", "pods"]),
    ("events.txt", &["get", "events", "--sort-by=.lastTimestamp"]),
    ("nodes.txt", &["get", "nodes", "--output=wide"]),
    ("versions.txt", &["version"]),
];

/// Lines of each validator's log.
const LOG_LINES: &str = "--tail=20000";

pub(super) fn write(kubectl: &Kubectl, cluster: &BlockchainCluster) -> Result<(), String> {
    let now = Timestamp::now();
    let name = format!("cairn-report-{}-{}", cluster.name_any(), now.strftime("%Y%m%d-%H%M%S"));
    let directory = PathBuf::from(&name);
    fs::create_dir(&directory).map_err(|error| format!("cannot make {name}: {error}"))?;
    let save = |file: &str, content: Vec<u8>| {
        fs::write(directory.join(file), content).map_err(|error| format!("{name}/{file}: {error}"))
    };
    // What cannot be read does not keep back the rest.
    let of =
        |line: &[&str]| kubectl.output(line).unwrap_or_else(|error| error.to_string().into_bytes());
    save(
        "status.txt",
        status::screen(cluster, &Details::read(kubectl, cluster), now).into_bytes(),
    )?;
    for (file, line) in FILES {
        save(file, of(line))?;
    }
    let names = cluster.cluster_name();
    let validators = cluster.spec.validators.iter().map(|it| names.pod(&it.name));
    let observers = (0..cluster.spec.observer_replicas()).map(|at| names.observer_pod(at));
    for pod in validators.chain(observers) {
        save(&format!("{pod}.log"), of(&["logs", &pod, LOG_LINES]))?;
        save(&format!("{pod}.previous.log"), of(&["logs", &pod, LOG_LINES, "--previous"]))?;
    }
    println!("{name} has the report: look through it before you share it");
    Ok(())
}
