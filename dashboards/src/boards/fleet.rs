//! The dashboard of all clusters.

use super::{
    FLEET, Panel, Query, Row,
    board::{AFTER_ERRORS, Dashboard, NO_ANSWER, Unit, falling, rising},
    promql::{BEHIND, UP, only_validators, or_silent},
};

const SCOPE: &str =
    r#"namespace=~"$namespace",cairndb_io_cluster=~"$cluster",job=~"$job",instance=~"$instance""#;

/// The legend of lines with one cluster each.
const LEGEND: &str = "{{namespace}}/{{cairndb_io_cluster}}";

/// Opens the cluster of the clicked row, with the same time range.
const TO_THE_CLUSTER: (&str, &str) = (
    "Open this cluster",
    "/d/cairn-cluster?var-datasource=${datasource}&var-namespace=${__data.fields.namespace}&var-cluster=${__data.fields.cairndb_io_cluster}&${__url_time_range}",
);

pub(super) fn dashboard() -> Dashboard {
    Dashboard::new(
        FLEET,
        "Cairn / Fleet",
        "All clusters, to find those with problems.",
        SCOPE,
    )
    .multi_variable("namespace", "Namespace", r#"label_values(up{cairndb_io_cluster!=""}, namespace)"#)
    .multi_variable(
        "cluster",
        "Cluster",
        r#"label_values(up{namespace=~"$namespace"}, cairndb_io_cluster)"#,
    )
    .multi_variable(
        "job",
        "Job",
        r#"label_values(up{namespace=~"$namespace",cairndb_io_cluster=~"$cluster"}, job)"#,
    )
    .multi_variable(
        "instance",
        "Instance",
        r#"label_values(up{namespace=~"$namespace",cairndb_io_cluster=~"$cluster",job=~"$job"}, instance)"#,
    )
    .row(Row::new("Now", now()).without_observers())
    .row(Row::new("Over time", over_time()))
}

/// Aggregates by cluster.
fn by_cluster(of: &str, expression: &str) -> String {
    format!("{of} by (namespace, cairndb_io_cluster) ({expression})")
}

fn median_rate(counter: &str) -> String {
    format!(
        "quantile by (namespace, cairndb_io_cluster) (0.5, rate({counter}{{@}}[$__rate_interval]))"
    )
}

fn quantile(share: &str, histogram: &str) -> String {
    format!(
        "histogram_quantile({share}, sum by (le, namespace, cairndb_io_cluster) (rate({histogram}_bucket{{@}}[$__rate_interval])))"
    )
}

fn now() -> Vec<Panel> {
    let up = by_cluster("max", UP);
    let margin = or_silent(&by_cluster("max", "cairn_quorum_margin{@}"), &up);
    let few = format!("({} or 0 * {up})", by_cluster("sum", "cairn_ready{@}"));
    let all = by_cluster("max", "cairn_validators{@}");
    vec![
        Panel::stat("Clusters", Unit::Count, "Clusters whose validators are targets of Prometheus, whether they answer or not. If one is missing, it has no running pod or is not scraped: check the targets of Prometheus.")
            .sized(4, 4)
            .query("clusters", format!("count({up})")),
        Panel::stat("Without a quorum", Unit::Count, "Clusters that decide nothing at the moment, or of which no validator answers. Open them from the table and restart their validators.")
            .sized(4, 4)
            .thresholds(vec![(None, "green"), (Some(1.0), "red")])
            .query("clusters", format!("sum({margin} < bool 0)")),
        Panel::stat("No fault tolerance", Unit::Count, "Clusters that decide nothing after one more failure, or already now: stop none of their validators, and restart the missing ones.")
            .sized(4, 4)
            .thresholds(vec![(None, "green"), (Some(1.0), "orange")])
            .query("clusters", format!("sum({margin} <= bool 0)")),
        Panel::stat("Not all ready", Unit::Count, "Clusters with a validator that is not ready or not scraped. The table shows which clusters.")
            .sized(4, 4)
            .thresholds(vec![(None, "green"), (Some(1.0), "orange")])
            .query("clusters", format!("sum({few} < bool {all} or 1 - {up})")),
        Panel::stat("Committed", Unit::PerSecond, "Committed transactions per second of all clusters. If it falls, the graphs below show which cluster is the cause.")
            .sized(4, 4)
            .query("committed", format!("sum({})", median_rate("cairn_committed_transactions_total"))),
        Panel::stat("Versions", Unit::Count, "Number of different versions of Cairn that validators run. More than one for long: an upgrade is incomplete; the table shows where.")
            .sized(4, 4)
            .query("versions", "count(count by (version) (cairn_build_info{@}))"),
        clusters(margin, few, all),
    ]
}

fn clusters(margin: String, few: String, all: String) -> Panel {
    Panel::table("All clusters", "Click on the name of a cluster to open it. Check first the clusters without a quorum margin, then those that are behind or slow. During an upgrade, the version is that of most validators.")
        .sized(24, 7)
        .key("namespace", "Namespace")
        .key_with_link("cairndb_io_cluster", "Cluster", TO_THE_CLUSTER)
        .add(Query::new("Ready", few))
        .add(Query::new("Of", all))
        .add(Query::new("Quorum margin", margin).thresholds(falling(0.0, 1.0)).mappings(&[(-1, "no quorum", "red"), NO_ANSWER]))
        .add(Query::new("Height", by_cluster("max", "cairn_height{@}")).unit(Unit::Exact))
        .add(Query::new("Furthest behind", by_cluster("max", BEHIND)).unit(Unit::Exact).thresholds(rising(10.0, 100.0)))
        .add(Query::new("Committed", median_rate("cairn_committed_transactions_total")).unit(Unit::PerSecond))
        .add(Query::new("Commit latency, p99", quantile("0.99", "cairn_commit_latency_seconds")).unit(Unit::Seconds).thresholds(rising(1.0, 5.0)))
        .add(Query::new("Pending", by_cluster("sum", "cairn_pending_transactions{@}")))
        .add(Query::new("Disk used, worst", by_cluster("max", "1 - cairn_data_free_bytes{@} / cairn_data_size_bytes{@}")).unit(Unit::Ratio).thresholds(rising(0.8, 0.9)))
        .add(Query::new("Version", "topk by (namespace, cairndb_io_cluster) (1, count by (namespace, cairndb_io_cluster, version) (cairn_build_info{@}))").show_label("version"))
}

fn over_time() -> Vec<Panel> {
    vec![
        Panel::lines("Committed, by cluster", Unit::PerSecond, "Committed transactions per second of each cluster. If it falls to 0 while *Pending* grows, the cluster decides nothing.")
            .query(LEGEND, median_rate("cairn_committed_transactions_total"))
            .without_observers(),
        Panel::lines("Commit latency, p99, by cluster", Unit::Seconds, "99th percentile of the commit latency. If one cluster is slow, open it. If all are slow at once, check what they share: storage, network, machines.")
            .query(LEGEND, quantile("0.99", "cairn_commit_latency_seconds"))
            .without_observers(),
        Panel::lines("Pending, by cluster", Unit::Count, "Transactions that wait for a decision. The number grows when more arrive than are decided.")
            .query(LEGEND, by_cluster("sum", "cairn_pending_transactions{@}")),
        Panel::lines("Quorum margin, by cluster", Unit::Count, "Number of validators of each cluster that may still fail. Below 0 the cluster decides nothing.")
            .min(-1.0)
            .query(LEGEND, by_cluster("max", "cairn_quorum_margin{@}")),
        Panel::lines("Furthest behind, by cluster", Unit::Exact, "Number of blocks that the slowest validator of each cluster is behind. If it does not fall again, that validator cannot keep up: open the cluster.")
            .query(LEGEND, by_cluster("max", &only_validators(BEHIND))),
        Panel::lines("Failed requests, by cluster", Unit::RequestsPerSecond, "Responses with status 500 and above. Open the cluster: *Failed requests, by route* shows the routes.")
            .add(Query::new(LEGEND, r#"sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{@,status=~"5.."}[$__rate_interval]))"#).may_be_empty(AFTER_ERRORS)),
        Panel::lines("Data, by cluster", Unit::Bytes, "Data size of all validators of each cluster. Its growth shows when volumes must be enlarged.")
            .query(LEGEND, by_cluster("sum", "cairn_data_bytes{@}")),
        Panel::lines("CPU, by cluster", Unit::Count, "CPU cores that all validators of each cluster use. A cluster with too much load slows others on the same machines down.")
            .query(LEGEND, by_cluster("sum", "rate(process_cpu_seconds_total{@}[$__rate_interval])")),
        Panel::lines("Memory, by cluster", Unit::Bytes, "Resident memory of all validators of each cluster. If it grows while the load does not, there is a memory leak: compare versions.")
            .query(LEGEND, by_cluster("sum", "process_resident_memory_bytes{@}")),
    ]
}
