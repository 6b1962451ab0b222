//! Alerts for the operator, and for clusters by its metrics. Two replicas may count the same clusters, so
//! the expressions take the maximum.

use super::{Alert, AlertTest, ExpectedAlert, Severity};

/// An alert for the operator of a namespace.
const fn operator(value: &'static str) -> ExpectedAlert {
    ExpectedAlert { labels: &[("namespace", "cairn-system")], value }
}

pub(super) const ALERTS: &[Alert] = &[
    OPERATOR_DOWN,
    OPERATOR_NO_LEADER,
    OPERATOR_RECONCILE_ERRORS,
    OPERATOR_RECONCILE_STUCK,
    OPERATOR_CRD_MISSING,
    OPERATOR_CRD_OUTDATED,
    OPERATOR_UNDECODABLE,
    OPERATOR_WATCH_FAILURES,
    CLUSTER_DEGRADED,
    BACKUP_STALE,
    BACKUP_UNVERIFIED,
    REHEARSAL_FAILED,
];

const OPERATOR_DOWN: Alert = Alert {
    name: "CairnOperatorDown",
    severity: Severity::Warning,
    hold: "10m",
    expression: "absent(cairn_operator_build_info)",
    cluster_expression: None,
    summary: "The Cairn operator does not respond",
    description: "Prometheus reads the metrics of no operator: none runs, or none can be reached. Validators run unchanged; nothing is changed or repaired, and no status is updated, until it is back.",
    tests: &[
        AlertTest {
            why: "both replicas are down",
            step: "1m",
            series: &[("cairn_operator_build_info{a}", "1+0x4 stale")],
            at: "20m",
            fires: &[ExpectedAlert { labels: &[], value: "1" }],
        },
        AlertTest {
            why: "one of two runs",
            step: "1m",
            series: &[
                ("cairn_operator_build_info{a}", "1+0x4 stale"),
                ("cairn_operator_build_info{b}", "1+0x30"),
            ],
            at: "20m",
            fires: &[],
        },
    ],
};

const OPERATOR_NO_LEADER: Alert = Alert {
    name: "CairnOperatorNoLeader",
    severity: Severity::Warning,
    hold: "5m",
    expression: "
        max by (namespace) (cairn_operator_leader) == 0
        unless on (namespace) cairn_operator_crd_missing == 1
    ",
    cluster_expression: None,
    summary: "The Cairn operator in {{ $labels.namespace }} has no leader",
    description: "Its replicas run, and none holds the Lease: nothing is changed or repaired, and no status is updated. Validators run unchanged.",
    tests: &[
        AlertTest {
            why: "no replica is leader",
            step: "1m",
            series: &[
                ("cairn_operator_leader{a}", "1+0x4 0+0x20"),
                ("cairn_operator_leader{b}", "0+0x25"),
            ],
            at: "15m",
            fires: &[operator("0")],
        },
        AlertTest {
            why: "the CRD is missing, for which there is another alert",
            step: "1m",
            series: &[
                ("cairn_operator_leader{a}", "0+0x20"),
                ("cairn_operator_crd_missing{a}", "1+0x20"),
            ],
            at: "15m",
            fires: &[],
        },
        AlertTest {
            why: "one replica is leader",
            step: "1m",
            series: &[
                ("cairn_operator_leader{a}", "1+0x20"),
                ("cairn_operator_leader{b}", "0+0x20"),
            ],
            at: "15m",
            fires: &[],
        },
    ],
};

const OPERATOR_RECONCILE_ERRORS: Alert = Alert {
    name: "CairnOperatorReconcileErrors",
    severity: Severity::Warning,
    hold: "15m",
    // `lost` is normal after the Lease was lost. Refused writes are retried every five minutes.
    expression: "sum by (namespace, kind) (increase(cairn_operator_errors_total{kind!=\"lost\"}[15m])) > 1",
    cluster_expression: None,
    summary: "Reconciliations of the Cairn operator in {{ $labels.namespace }} fail ({{ $labels.kind }})",
    description: "{{ $value | humanize }} failed within 15 minutes. trouble: the API server fails; refused, conflict: a person must act; bug: a defect in Cairn. The affected clusters are not managed.",
    tests: &[
        AlertTest {
            why: "a quota always refuses a pod",
            step: "1m",
            series: &[(
                "cairn_operator_errors_total{a, kind=\"refused\"}",
                "0 0 0 0 0 1 1 1 1 1 2 2 2 2 2 3 3 3 3 3 4 4 4 4 4 5 5 5 5 5 6 6 6 6 6 7 7 7 7 7 8 8 8 8 8 9",
            )],
            at: "44m",
            fires: &[ExpectedAlert {
                labels: &[("namespace", "cairn-system"), ("kind", "refused")],
                value: "3",
            }],
        },
        AlertTest {
            why: "the API server was unreachable for a minute",
            step: "1m",
            series: &[("cairn_operator_errors_total{a, kind=\"trouble\"}", "0+0x10 5 9+0x60")],
            at: "30m",
            fires: &[],
        },
        AlertTest {
            why: "the Lease was lost",
            step: "1m",
            series: &[("cairn_operator_errors_total{a, kind=\"lost\"}", "0+3x60")],
            at: "40m",
            fires: &[],
        },
    ],
};

const OPERATOR_RECONCILE_STUCK: Alert = Alert {
    name: "CairnOperatorReconcileStuck",
    severity: Severity::Warning,
    hold: "5m",
    expression: "max by (namespace) (cairn_operator_pass_age_seconds) > 300",
    cluster_expression: None,
    summary: "A reconciliation of the Cairn operator in {{ $labels.namespace }} does not end",
    description: "It began {{ $value | humanizeDuration }} ago; normal ones take milliseconds, or seconds if the API server is slow. The affected cluster is not managed.",
    tests: &[
        AlertTest {
            why: "one is stuck",
            step: "1m",
            series: &[("cairn_operator_pass_age_seconds{a}", "0 0+60x30")],
            at: "16m",
            fires: &[operator("15m 0s")],
        },
        AlertTest {
            why: "many short reconciliations",
            step: "1m",
            series: &[(
                "cairn_operator_pass_age_seconds{a}",
                "0 1 20 0 3 1 0 25 9 1 0 0 1 0 0 2 7",
            )],
            at: "16m",
            fires: &[],
        },
    ],
};

const OPERATOR_CRD_MISSING: Alert = Alert {
    name: "CairnOperatorCrdMissing",
    severity: Severity::Warning,
    hold: "5m",
    expression: "max by (namespace) (cairn_operator_crd_missing) == 1",
    cluster_expression: None,
    summary: "The CRD BlockchainCluster is not installed, and an operator in {{ $labels.namespace }} needs it",
    description: "The operator has nothing to manage. Deleting the CRD deletes the objects and pods of all clusters; the volumes remain.",
    tests: &[
        AlertTest {
            why: "the chart of the CRDs is not installed",
            step: "1m",
            series: &[("cairn_operator_crd_missing{a}", "1+0x20")],
            at: "10m",
            fires: &[operator("1")],
        },
        AlertTest {
            why: "it is installed",
            step: "1m",
            series: &[("cairn_operator_crd_missing{a}", "1 1 0+0x20")],
            at: "10m",
            fires: &[],
        },
    ],
};

const OPERATOR_CRD_OUTDATED: Alert = Alert {
    name: "CairnOperatorCrdOutdated",
    severity: Severity::Warning,
    hold: "15m",
    expression: "max by (namespace) (cairn_operator_crd_outdated) == 1",
    cluster_expression: None,
    summary: "The CRD BlockchainCluster does not match the version of the operator in {{ $labels.namespace }}",
    description: "The API server silently drops fields that the operator supports and the CRD lacks.",
    tests: &[
        AlertTest {
            why: "the operator was upgraded, the CRD was not",
            step: "1m",
            series: &[("cairn_operator_crd_outdated{a}", "0+0x4 1+0x30")],
            at: "25m",
            fires: &[operator("1")],
        },
        AlertTest {
            why: "an upgrade, CRDs first",
            step: "1m",
            series: &[("cairn_operator_crd_outdated{a}", "0+0x4 1+0x4 0+0x30")],
            at: "25m",
            fires: &[],
        },
    ],
};

const OPERATOR_UNDECODABLE: Alert = Alert {
    name: "CairnOperatorUndecodable",
    severity: Severity::Warning,
    hold: "5m",
    expression: "max by (namespace) (cairn_operator_clusters_undecodable) > 0",
    cluster_expression: None,
    summary: "The operator in {{ $labels.namespace }} cannot read {{ $value }} BlockchainClusters",
    description: "They contain something that this version of the operator does not support: it does not change them, nor update their status.",
    tests: &[
        AlertTest {
            why: "one was written for a later version",
            step: "1m",
            series: &[
                ("cairn_operator_clusters_undecodable{a}", "0+0x4 1+0x20"),
                ("cairn_operator_clusters_undecodable{b}", "0+0x4 1+0x20"),
            ],
            at: "15m",
            fires: &[operator("1")],
        },
        AlertTest {
            why: "all can be read",
            step: "1m",
            series: &[("cairn_operator_clusters_undecodable{a}", "0+0x20")],
            at: "15m",
            fires: &[],
        },
    ],
};

const OPERATOR_WATCH_FAILURES: Alert = Alert {
    name: "CairnOperatorWatchFailures",
    severity: Severity::Warning,
    hold: "15m",
    expression: "sum by (namespace, kind) (increase(cairn_operator_watch_failures_total[15m])) > 15",
    cluster_expression: None,
    summary: "The Cairn operator in {{ $labels.namespace }} cannot watch {{ $labels.kind }}",
    description: "{{ $value | humanize }} attempts failed within 15 minutes: the API server is down, or denies it. The operator detects changes late or not at all.",
    tests: &[
        AlertTest {
            why: "an RBAC permission is missing",
            step: "1m",
            series: &[("cairn_operator_watch_failures_total{a, kind=\"pods\"}", "0+6x60")],
            at: "40m",
            fires: &[ExpectedAlert {
                labels: &[("namespace", "cairn-system"), ("kind", "pods")],
                value: "90",
            }],
        },
        AlertTest {
            why: "the API server was restarted, twice",
            step: "1m",
            series: &[(
                "cairn_operator_watch_failures_total{a, kind=\"pods\"}",
                "0+0x10 3+0x10 6+0x60",
            )],
            at: "40m",
            fires: &[],
        },
    ],
};

const CLUSTER_DEGRADED: Alert = Alert {
    name: "CairnClusterDegraded",
    severity: Severity::Warning,
    hold: "15m",
    // These reasons are intended, or wait for an action that the user knows of.
    expression: "
        max by (namespace, reason) (cairn_operator_clusters{
          reason!~\"Ready|Founding|Restoring|Starting|Updating|Suspended|Suspending|Paused|AwaitingApproval|AwaitingDeletion|ElectionMissing\"
        }) > 0
    ",
    cluster_expression: None,
    summary: "{{ $value }} BlockchainClusters are not ready: {{ $labels.reason }}",
    description: "Reported by the operator in {{ $labels.namespace }} as the reason of their condition Ready. kubectl get bcc --all-namespaces lists them, kubectl describe bcc has the message.",
    tests: &[
        AlertTest {
            why: "an image cannot be pulled",
            step: "1m",
            series: &[
                ("cairn_operator_clusters{a, reason=\"Ready\"}", "3+0x4 2+0x30"),
                ("cairn_operator_clusters{a, reason=\"ImagePullFailed\"}", "_x4 1+0x30"),
                ("cairn_operator_clusters{b, reason=\"ImagePullFailed\"}", "_x4 1+0x30"),
            ],
            at: "30m",
            fires: &[ExpectedAlert { labels: &[("namespace", "cairn-system"), ("reason", "ImagePullFailed")], value: "1" }],
        },
        AlertTest {
            why: "ready, suspended, awaiting approval",
            step: "1m",
            series: &[
                ("cairn_operator_clusters{a, reason=\"Ready\"}", "3+0x40"),
                ("cairn_operator_clusters{a, reason=\"Suspended\"}", "1+0x40"),
                ("cairn_operator_clusters{a, reason=\"AwaitingApproval\"}", "1+0x40"),
                ("cairn_operator_clusters{a, reason=\"Founding\"}", "1+0x40"),
            ],
            at: "30m",
            fires: &[],
        },
    ],
};

const BACKUP_STALE: Alert = Alert {
    name: "CairnBackupStale",
    severity: Severity::Warning,
    hold: "15m",
    expression: "
        max by (namespace, reason) (cairn_operator_backup_schedules{
          reason!~\"Current|Scheduled|Suspended|Unverified\"
        }) > 0
    ",
    cluster_expression: None,
    summary: "{{ $value }} BlockchainClusters have no current backup: {{ $labels.reason }}",
    description: "Reported by the operator in {{ $labels.namespace }}. If all volumes of such a ledger are lost, its newest blocks are lost. kubectl get ledgerbackupschedules --all-namespaces lists them.",
    tests: &[
        AlertTest {
            why: "backups fail",
            step: "1m",
            series: &[("cairn_operator_backup_schedules{a, reason=\"BackupFailed\"}", "1+0x30")],
            at: "20m",
            fires: &[ExpectedAlert {
                labels: &[("namespace", "cairn-system"), ("reason", "BackupFailed")],
                value: "1",
            }],
        },
        AlertTest {
            why: "current and suspended schedules",
            step: "1m",
            series: &[
                ("cairn_operator_backup_schedules{a, reason=\"Current\"}", "2+0x30"),
                ("cairn_operator_backup_schedules{a, reason=\"Suspended\"}", "1+0x30"),
            ],
            at: "20m",
            fires: &[],
        },
    ],
};

const BACKUP_UNVERIFIED: Alert = Alert {
    name: "CairnBackupUnverified",
    severity: Severity::Warning,
    hold: "15m",
    expression: "max by (namespace) (cairn_operator_backup_schedules{reason=\"Unverified\"}) > 0",
    cluster_expression: None,
    summary: "The backups of {{ $value }} BlockchainClusters are not proven to restore",
    description: "Reported by the operator in {{ $labels.namespace }}: the last verification failed, or there never was one. kubectl get ledgerbackupschedules --all-namespaces lists them.",
    tests: &[
        AlertTest {
            why: "a file of a backup is missing",
            step: "1m",
            series: &[("cairn_operator_backup_schedules{a, reason=\"Unverified\"}", "1+0x30")],
            at: "20m",
            fires: &[operator("1")],
        },
        AlertTest {
            why: "the next backup was verified",
            step: "1m",
            series: &[("cairn_operator_backup_schedules{a, reason=\"Unverified\"}", "1+0x9 stale")],
            at: "20m",
            fires: &[],
        },
    ],
};

const REHEARSAL_FAILED: Alert = Alert {
    name: "CairnRestoreRehearsalFailed",
    severity: Severity::Warning,
    hold: "15m",
    expression: r#"
        sum by (namespace) (max by (namespace, reason) (cairn_operator_restore_rehearsals{
          reason!~"Restored|Scheduled|Suspended|Pending|Starting|Running"})) > 0"#,
    cluster_expression: None,
    summary: "The restore rehearsals of {{ $value }} BlockchainClusters have failed or are overdue",
    description: "Reported by the operator in {{ $labels.namespace }}: a real restore may fail, too. kubectl get ledgerrestorerehearsals --all-namespaces lists them.",
    tests: &[
        AlertTest {
            why: "the backup cannot be read",
            step: "1m",
            series: &[(
                "cairn_operator_restore_rehearsals{a, reason=\"RehearsalFailed\"}",
                "1+0x30",
            )],
            at: "20m",
            fires: &[operator("1")],
        },
        AlertTest {
            why: "one has succeeded, and one takes long",
            step: "1m",
            series: &[
                ("cairn_operator_restore_rehearsals{a, reason=\"Restored\"}", "1+0x30"),
                ("cairn_operator_restore_rehearsals{a, reason=\"Running\"}", "1+0x30"),
            ],
            at: "20m",
            fires: &[],
        },
    ],
};
