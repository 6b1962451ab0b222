//! The dashboard of the operator.

use super::{
    OPERATOR, Panel, Query, Row,
    board::{AFTER_ERRORS, Annotation, Dashboard, Unit, rising},
    promql::{mean, quantile, quantile_by, rate_by, while_up},
};

const SCOPE: &str = r#"namespace=~"$namespace",job=~"$job",instance=~"$instance""#;

/// The legend of lines with one process each.
const LEGEND: &str = "{{instance}}";

pub(super) fn dashboard() -> Dashboard {
    Dashboard::new(
        OPERATOR,
        "Cairn / Operator",
        "The operator: its leader, its reconciliations, and its requests to the API server.",
        SCOPE,
    )
    .multi_variable("namespace", "Namespace", "label_values(cairn_operator_leader, namespace)")
    .multi_variable(
        "job",
        "Job",
        r#"label_values(cairn_operator_leader{namespace=~"$namespace"}, job)"#,
    )
    .multi_variable(
        "instance",
        "Instance",
        r#"label_values(cairn_operator_leader{namespace=~"$namespace",job=~"$job"}, instance)"#,
    )
    .annotation(Annotation::at_value(
        "Start",
        "blue",
        &of_the_operator("process_start_time_seconds{@} * 1000"),
        "{{instance}} started",
    ))
    .row(Row::new("Overview", overview()))
    .row(Row::new("Clusters", clusters()))
    .row(Row::new("Reconciliations", reconciliations()))
    .row(Row::new("API server and validators", requests()))
    .row(Row::new("Process", process()))
}

/// Restricts a metric that all programs have to the processes of the operator, because others may have the
/// same job or namespace.
fn of_the_operator(expression: &str) -> String {
    format!("{expression} and on (namespace, job, instance) cairn_operator_leader{{@}}")
}

fn overview() -> Vec<Panel> {
    vec![
        Panel::stat("Leaders", Unit::Count, "Operator processes that are leader: always one. 0 for more than 15 seconds: none runs, or none gets the Lease; check the operator's pods and log. Validators run without it.")
            .sized(4, 4)
            .thresholds(vec![(None, "red"), (Some(1.0), "green"), (Some(2.0), "red")])
            .query("leaders", "sum(cairn_operator_leader{@}) or vector(0)"),
        Panel::stat("Clusters", Unit::Count, "BlockchainClusters in the namespaces that the operator watches.")
            .sized(4, 4)
            .query("clusters", "sum(max by (reason) (cairn_operator_clusters{@}))"),
        Panel::stat("Clusters not ready", Unit::Count, "BlockchainClusters whose condition Ready is not True. *Clusters, by reason* has the reasons, and `kubectl describe` the remedy.")
            .sized(4, 4)
            .thresholds(rising(1.0, 1000.0))
            .query("clusters", r#"sum(max by (reason) (cairn_operator_clusters{@})) - (max(cairn_operator_conditions{@,type="Ready"}) or vector(0))"#),
        Panel::stat("Oldest active reconciliation", Unit::Seconds, "Age of the oldest reconciliation that is still running. After minutes, it waits for the API server or for a validator that does not respond: see the log.")
            .sized(4, 4)
            .thresholds(rising(30.0, 120.0))
            .query("age", "max(cairn_operator_pass_age_seconds{@})"),
        Panel::stat("CRD", Unit::Count, "Whether the CRD in the API server matches the operator. *missing* or *outdated*: upgrade the chart cairn-crds. Until then the operator waits, or ignores newer fields.")
            .sized(4, 4)
            .thresholds(rising(1.0, 2.0))
            .mappings(&[(0, "current", "green"), (1, "outdated", "orange"), (2, "missing", "red")])
            .query("CRD", "max(cairn_operator_crd_outdated{@} + 2 * cairn_operator_crd_missing{@})"),
        Panel::stat("Undecodable clusters", Unit::Count, "BlockchainClusters with fields that this version does not support. The operator ignores them until it is upgraded or the fields are removed.")
            .sized(4, 4)
            .thresholds(rising(1.0, 1000.0))
            .query("clusters", "max(cairn_operator_clusters_undecodable{@})"),
    ]
}

fn clusters() -> Vec<Panel> {
    vec![
        Panel::stack("Clusters, by reason", Unit::Count, "All clusters by the reason of their condition Ready. If the cluster does not become ready by itself, its status says what to do.")
            .sized(12, 8)
            .query("{{reason}}", "max by (reason) (cairn_operator_clusters{@})"),
        Panel::lines("Clusters, by condition", Unit::Count, "Number of clusters for which each condition is True. Ready, Available and StorageHealthy should equal the number of clusters; Degraded and QuorumAtRisk should be 0: see `kubectl get blockchainclusters -A`.")
            .sized(12, 8)
            .query("{{type}}", "max by (type) (cairn_operator_conditions{@})"),
    ]
}

fn reconciliations() -> Vec<Panel> {
    let heatmap = |title, outcome: &str, description| {
        let increase = format!(
            r#"increase(cairn_operator_passes_seconds_bucket{{@,outcome{outcome}}}[$__rate_interval])"#
        );
        let expression = format!("sum by (le) {}", while_up(&increase));
        Panel::heatmap(title, Unit::Seconds, description).query("{{le}}", expression)
    };
    vec![
        heatmap("Reconciliation duration, unchanged", r#"="unchanged""#, "Reconciliations of unchanged clusters. They take milliseconds, or as long as the slowest validator takes to respond. If the duration grows, validators or the API server respond slowly."),
        heatmap("Reconciliation duration, changed", r#"!="unchanged""#, "Reconciliations that planned or wrote something, or failed. If the duration grows, the API server is slow or validators do not respond: see *Requests, by code* and *Probe duration*."),
        Panel::stack("Reconciliations, by outcome", Unit::PerSecond, "Reconciliations per second: *unchanged*, *settled* (nothing to do), *written*, *failed*. If *written* never stops, another program changes the same objects. *Failed reconciliations, by kind* has the causes of *failed*.")
            .query("{{outcome}}", rate_by("outcome", "cairn_operator_passes_seconds_count")),
        Panel::lines("Reconciliation duration, p99, by outcome", Unit::Seconds, "99th percentile of the duration. Seconds are normal for *written*, but not for *unchanged*: see *Probe duration*.")
            .query("{{outcome}}", quantile_by("0.99", "outcome", "cairn_operator_passes_seconds")),
        Panel::lines("Failed reconciliations, by kind", Unit::PerSecond, "Failed reconciliations: *trouble* is a transient error and is retried, *conflict* a concurrent write, *refused* a rejection by the API server (permissions, quotas, policies), *bug* a defect in Cairn: report it with the log.")
            .add(Query::new("{{kind}}", rate_by("kind", "cairn_operator_errors_total")).may_be_empty(AFTER_ERRORS)),
        Panel::lines("Active reconciliations", Unit::Count, "Number of concurrent reconciliations. If it stays at `concurrency`, clusters wait for each other: raise it in the values of the chart.")
            .query(LEGEND, "max by (instance) (cairn_operator_passes_active{@})"),
        Panel::lines("Reconciliation queue", Unit::Count, "Clusters in the queue of the leader. Above 0 for long: `concurrency` in the values of the chart is too low, or reconciliations are stuck: see *Oldest reconciliation*.")
            .query(LEGEND, "max by (instance) (cairn_operator_queue_depth{@} and cairn_operator_leader{@} == 1)"),
        Panel::lines("Oldest reconciliation", Unit::Seconds, "Age of the oldest active reconciliation over time. If it keeps growing, the reconciliation is stuck: see the log.")
            .query(LEGEND, "max by (instance) (cairn_operator_pass_age_seconds{@})"),
    ]
}

fn requests() -> Vec<Panel> {
    vec![
        Panel::stack("Requests, by code", Unit::RequestsPerSecond, "Requests to the API server by status code; *none*: no response. 403: permissions of the chart were changed; 409: another program writes the same objects; 429 and 5xx: the API server is overloaded.")
            .query("{{code}}", rate_by("code", "cairn_operator_requests_total")),
        Panel::lines("Requests, by verb and kind", Unit::RequestsPerSecond, "Requests to the API server. While nothing changes, the operator only renews its Lease and keeps its watches open. Report any other requests that do not stop.")
            .query("{{verb}} {{kind}}", rate_by("verb, kind", "cairn_operator_requests_total")),
        Panel::lines("Writes, by kind", Unit::RequestsPerSecond, "Writes to the API server. The Lease is renewed all the time; other kinds are written only while a cluster changes. If those writes do not stop, another program reverts them.")
            .query("{{verb}} {{kind}}", rate_by("verb, kind", "cairn_operator_writes_total")),
        Panel::lines("Restarted watches", Unit::PerSecond, "Watches that failed and were restarted. A few are normal after a restart of the API server. If it lasts, the operator detects changes late: check the network to the API server and the permissions.")
            .add(Query::new("{{kind}}", rate_by("kind", "cairn_operator_watch_failures_total")).may_be_empty(AFTER_ERRORS)),
        Panel::lines("Probe duration", Unit::Seconds, "Response time of the admin ports of validators. The timeout is 2 s: then a validator does not respond, or a NetworkPolicy blocks the connection.")
            .query("median", quantile("0.5", "cairn_operator_probe_seconds"))
            .query("p99", quantile("0.99", "cairn_operator_probe_seconds"))
            .query("mean", mean("cairn_operator_probe_seconds")),
        Panel::states("Leader", &[(0, "standby", "text"), (1, "leader", "green")], "Which process is the leader. It changes at upgrades and drains. If it changes more often, the Lease cannot be renewed: the API server is slow or its network is.")
            .query(LEGEND, "max by (instance) (cairn_operator_leader{@})"),
    ]
}

fn process() -> Vec<Panel> {
    let line = |title, unit, expression: &str, description| {
        Panel::lines(title, unit, description).query(LEGEND, of_the_operator(expression))
    };
    vec![
        line("CPU", Unit::Count, "rate(process_cpu_seconds_total{@}[$__rate_interval])", "CPU cores that each operator process uses. It depends on the number of clusters. If it jumps without new clusters, a reconciliation is repeated without end: see *Reconciliations, by outcome*."),
        line("Memory", Unit::Bytes, "process_resident_memory_bytes{@}", "Resident memory of each operator process. Most of it is the cache, so it depends on the number of objects. Above `resources.limits` of the chart, Kubernetes kills the pod."),
        line("Open files", Unit::Count, "process_open_fds{@}", "Open file descriptors of each operator process. If their number only grows, there is a leak: report it."),
        line("Threads", Unit::Count, "process_threads{@}", "Threads of each operator process. The number is constant after the start. If it grows, report it with the log."),
        Panel::table("Operators", "Each operator process. Two versions for long: an upgrade is stuck, check the Deployment.")
            .sized(16, 7)
            .key("instance", "Instance")
            .add(Query::new("Leader", "max by (instance) (cairn_operator_leader{@})").mappings(&[(0, "standby", "text"), (1, "leader", "green")]))
            .add(Query::new("Uptime", format!("time() - max by (instance) ({})", of_the_operator("process_start_time_seconds{@}"))).unit(Unit::Seconds))
            .add(Query::new("Version", "max by (instance, version) (cairn_operator_build_info{@})").show_label("version")),
    ]
}
