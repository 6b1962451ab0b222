//! The dashboard of one cluster.

mod consensus;
mod gateways;
mod links;
mod managed_tikv;
mod mempool;
mod mesh;
mod overview;
mod process;
mod readers;
mod requests;
mod store;

use super::{
    CLUSTER,
    board::{Annotation, Dashboard},
};

const SCOPE: &str =
    r#"namespace="$namespace",cairndb_io_cluster="$cluster",job=~"$job",instance=~"$instance""#;

pub(super) fn dashboard() -> Dashboard {
    Dashboard::new(
        CLUSTER,
        "Cairn / Cluster",
        "One cluster: health, requests, consensus, storage, and the resources of each validator.",
        SCOPE,
    )
    // By `up`, so that a cluster can be chosen however long it has been dead.
    .variable("namespace", "Namespace", r#"label_values(up{cairndb_io_cluster!=""}, namespace)"#)
    .variable(
        "cluster",
        "Cluster",
        r#"label_values(up{namespace="$namespace"}, cairndb_io_cluster)"#,
    )
    .multi_variable(
        "job",
        "Job",
        r#"label_values(up{namespace="$namespace",cairndb_io_cluster="$cluster"}, job)"#,
    )
    .multi_variable(
        "instance",
        "Instance",
        r#"label_values(up{namespace="$namespace",cairndb_io_cluster="$cluster",job=~"$job"}, instance)"#,
    )
    .annotation(Annotation::at_value(
        "Start",
        "blue",
        "process_start_time_seconds{@} * 1000",
        "{{instance}} started",
    ))
    .annotation(Annotation::while_present(
        "Alert",
        "red",
        r#"ALERTS{alertstate="firing",namespace="$namespace",cairndb_io_cluster="$cluster"}"#,
        "{{alertname}}",
    ))
    .row(overview::row().without_observers())
    .row(requests::row().without_gateways())
    .row(consensus::row().without_observers())
    .row(consensus::order().without_observers())
    .row(mempool::row().without_observers())
    .row(store::row())
    .row(store::retention())
    .row(store::tikv())
    .row(managed_tikv::row())
    .row(mesh::row().without_observers())
    .row(readers::row())
    .row(gateways::row())
    .row(links::row().without_observers())
    .row(process::row())
}
