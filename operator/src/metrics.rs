//! Every metric of the operator. Names begin with `cairn_operator_` and end with their unit. Only those
//! that begin with `cairn_operator_ledger_` have labels with names that users choose.

pub use cairn_metrics::{Described, Format};
use cairn_metrics::{Label, Values};

/// From the duration of a pass over an unchanged cluster to the longest timeout of the API server.
const PASS_SECONDS: &[f64] =
    &[0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];

/// How a pass ended. `unchanged`: nothing has changed since the last pass; `settled`: nothing had to be written.
const OUTCOME: Label = ("outcome", Values::Of(&["unchanged", "settled", "written", "failed"]));
/// Why a pass failed; `ReconcileError::retry_policy` chooses the value. `trouble`: a request to the API server failed,
/// and may succeed if repeated; `lost`: this process no longer leads.
const ERROR: Label = ("kind", Values::Of(&["trouble", "refused", "conflict", "bug", "lost"]));
const VERB: Label = ("verb", Values::UpTo(5, "verb of the request, as in Kubernetes RBAC"));
const KIND: Label = ("kind", Values::UpTo(24, "plural name of the resource, such as `configmaps`"));
const CODE: Label = ("code", Values::UpTo(8, "HTTP status, or `none` without an answer"));
const REASON: Label = ("reason", Values::UpTo(32, "reason of the condition Ready"));
const CONDITION: Label =
    ("type", Values::UpTo(21, "type of a condition, see docs/guides/kubernetes.md"));
const STATUS: Label = ("status", Values::Of(&["True", "False", "Unknown"]));
const ANY_REASON: Label = ("reason", Values::UpTo(1, "its reason"));
const MESSAGE: Label = ("message", Values::UpTo(1, "cause and remedy"));
/// Prometheus would rename a label `namespace`, which the operator's own target has. The rules of alerts turn these
/// two into `namespace` and `cairndb_io_cluster`.
const NAMESPACE: Label =
    ("ledger_namespace", Values::UpTo(500, "namespace of the BlockchainCluster"));
const LEDGER: Label = ("ledger", Values::UpTo(500, "its name"));

cairn_metrics::metrics! {
    /// All metrics of the operator.
    Metrics, "cairn_operator_build_info"

    /// Duration of the reconciliation of one cluster.
    passes: Histograms = histograms("cairn_operator_passes_seconds", "seconds", &[OUTCOME], PASS_SECONDS);
    /// Reconciliations in progress.
    active: Gauge = gauge("cairn_operator_passes_active", "passes");
    /// Age of the oldest reconciliation in progress; 0 if there is none.
    pass_age: Real = real("cairn_operator_pass_age_seconds", "seconds");
    /// Clusters that wait for a worker.
    queue_depth: Gauge = gauge("cairn_operator_queue_depth", "clusters");
    /// Failed reconciliations.
    errors: Counters = counters("cairn_operator_errors_total", "passes", &[ERROR]);
    /// Requests to the API server.
    requests: Counters = counters("cairn_operator_requests_total", "requests", &[VERB, KIND, CODE]);
    /// Requests that change an object; an idle operator renews only its Lease.
    writes: Counters = counters("cairn_operator_writes_total", "requests", &[VERB, KIND]);
    /// 1 when this process leads, else 0.
    leader: Gauge = gauge("cairn_operator_leader", "boolean");
    /// Clusters by the reason of their condition Ready.
    clusters: Gauges = gauges("cairn_operator_clusters", "clusters", &[REASON]);
    /// Clusters in which a condition is true.
    conditions: Gauges = gauges("cairn_operator_conditions", "clusters", &[CONDITION]);
    /// LedgerBackupSchedules by the reason of their condition Ready. Only the leader reports them.
    backup_schedules: Gauges = gauges("cairn_operator_backup_schedules", "schedules", &[REASON]);
    /// LedgerRestoreRehearsals by the reason of their condition Ready. Only the leader reports them.
    restore_rehearsals: Gauges = gauges("cairn_operator_restore_rehearsals", "rehearsals", &[REASON]);
    /// Always 1, for each condition of each ledger.
    ledger_conditions: Gauges = gauges("cairn_operator_ledger_condition", "boolean", &[NAMESPACE, LEDGER, CONDITION, STATUS, ANY_REASON]);
    /// Always 1, for each ledger whose condition Restorable is false.
    ledger_not_restorable: Gauges = gauges("cairn_operator_ledger_not_restorable", "boolean", &[NAMESPACE, LEDGER, MESSAGE]);
    /// Unix time at which the first certificate of a ledger's managed TiKV expires.
    ledger_tikv_expiry: Gauges = gauges("cairn_operator_ledger_tikv_certificate_expiry_seconds", "seconds", &[NAMESPACE, LEDGER]);
    /// Unix time at which the last LedgerBackup of a ledger completed. Only the leader reports it.
    ledger_last_backup: Gauges = gauges("cairn_operator_ledger_last_backup_timestamp_seconds", "seconds", &[NAMESPACE, LEDGER]);
    /// The LedgerBackupSchedules of a ledger. Only the leader reports them.
    ledger_backup_schedules: Gauges = gauges("cairn_operator_ledger_backup_schedules", "schedules", &[NAMESPACE, LEDGER, REASON]);
    /// The LedgerRestoreRehearsals of a ledger. Only the leader reports them.
    ledger_restore_rehearsals: Gauges = gauges("cairn_operator_ledger_restore_rehearsals", "rehearsals", &[NAMESPACE, LEDGER, REASON]);
    /// BlockchainClusters that cannot be read: the CRD accepted something that this version does not support.
    undecodable: Gauge = gauge("cairn_operator_clusters_undecodable", "clusters");
    /// 1 when the CRD is not installed, else 0.
    crd_missing: Gauge = gauge("cairn_operator_crd_missing", "boolean");
    /// 1 when the installed CRD does not match this version, else 0.
    crd_outdated: Gauge = gauge("cairn_operator_crd_outdated", "boolean");
    /// Watches that failed and were restarted.
    watch_failures: Counters = counters("cairn_operator_watch_failures_total", "watches", &[KIND]);
    /// Time to read the status of one validator.
    probes: Histogram = histogram("cairn_operator_probe_seconds", "seconds", PASS_SECONDS);
}

const STORE: Label = ("store", Values::UpTo(64, "pod of the store"));
const MEMBER: Label = ("member", Values::UpTo(7, "pod of the PD"));

cairn_metrics::metrics! {
    /// What the sidecar of a PD reports of a managed TiKV.
    TikvMetrics, "cairn_tikv_sidecar_build_info"

    /// Size of a store's volume.
    store_capacity: Gauges = gauges("cairn_tikv_store_capacity_bytes", "bytes", &[STORE]);
    /// Free space on a store's volume.
    store_available: Gauges = gauges("cairn_tikv_store_available_bytes", "bytes", &[STORE]);
    /// 1 when PD gets the heartbeats of a store, else 0.
    store_up: Gauges = gauges("cairn_tikv_store_up", "boolean", &[STORE]);
    /// 1 when a member of PD is healthy, else 0.
    pd_up: Gauges = gauges("cairn_tikv_pd_up", "boolean", &[MEMBER]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_metrics_follow_the_conventions() {
        cairn_metrics::assert_sound(Metrics::new().described(), "cairn_operator_");
        cairn_metrics::assert_sound(TikvMetrics::new().described(), "cairn_tikv_");
    }
}
