//! Alerts for the operator. Two replicas may count the same clusters, so the expressions take the maximum.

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
        AlertTest::new("both replicas are down")
            .series(&[("cairn_operator_build_info{a}", "1+0x4 stale")])
            .fires_at("20m", &[ExpectedAlert { labels: &[], value: "1" }]),
        AlertTest::new("one of two runs")
            .series(&[
                ("cairn_operator_build_info{a}", "1+0x4 stale"),
                ("cairn_operator_build_info{b}", "1+0x30"),
            ])
            .silent_at("20m"),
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
        AlertTest::new("no replica is leader")
            .series(&[
                ("cairn_operator_leader{a}", "1+0x4 0+0x20"),
                ("cairn_operator_leader{b}", "0+0x25"),
            ])
            .fires_at("15m", &[operator("0")]),
        AlertTest::new("the CRD is missing, for which there is another alert")
            .series(&[
                ("cairn_operator_leader{a}", "0+0x20"),
                ("cairn_operator_crd_missing{a}", "1+0x20"),
            ])
            .silent_at("15m"),
        AlertTest::new("one replica is leader")
            .series(&[
                ("cairn_operator_leader{a}", "1+0x20"),
                ("cairn_operator_leader{b}", "0+0x20"),
            ])
            .silent_at("15m"),
    ],
};

const OPERATOR_RECONCILE_ERRORS: Alert = Alert {
    name: "CairnOperatorReconcileErrors",
    severity: Severity::Warning,
    hold: "15m",
    // `lost` is normal after the Lease was lost. A refused write is retried until it succeeds.
    expression: "sum by (namespace, kind) (increase(cairn_operator_errors_total{kind!=\"lost\"}[15m])) > 1",
    cluster_expression: None,
    summary: "Reconciliations of the Cairn operator in {{ $labels.namespace }} fail ({{ $labels.kind }})",
    description: "{{ $value | humanize }} failed within 15 minutes. trouble: the API server fails; refused, conflict: a person must act; bug: a defect in Cairn. The affected clusters are not managed.",
    tests: &[
        AlertTest::new("a quota always refuses a pod")
            .series(&[(
                "cairn_operator_errors_total{a, kind=\"refused\"}",
                "0 0 0 0 0 1 1 1 1 1 2 2 2 2 2 3 3 3 3 3 4 4 4 4 4 5 5 5 5 5 6 6 6 6 6 7 7 7 7 7 8 8 8 8 8 9",
            )])
            .fires_at("44m", &[ExpectedAlert {
                labels: &[("namespace", "cairn-system"), ("kind", "refused")],
                value: "3",
            }]),
        AlertTest::new("the API server was unreachable for a minute")
            .series(&[("cairn_operator_errors_total{a, kind=\"trouble\"}", "0+0x10 5 9+0x60")])
            .silent_at("30m"),
        AlertTest::new("the Lease was lost")
            .series(&[("cairn_operator_errors_total{a, kind=\"lost\"}", "0+3x60")])
            .silent_at("40m"),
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
        AlertTest::new("one is stuck")
            .series(&[("cairn_operator_pass_age_seconds{a}", "0 0+60x30")])
            .fires_at("16m", &[operator("15m 0s")]),
        AlertTest::new("many short reconciliations")
            .series(&[(
                "cairn_operator_pass_age_seconds{a}",
                "0 1 20 0 3 1 0 25 9 1 0 0 1 0 0 2 7",
            )])
            .silent_at("16m"),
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
        AlertTest::new("the chart of the CRDs is not installed")
            .series(&[("cairn_operator_crd_missing{a}", "1+0x20")])
            .fires_at("10m", &[operator("1")]),
        AlertTest::new("it is installed")
            .series(&[("cairn_operator_crd_missing{a}", "1 1 0+0x20")])
            .silent_at("10m"),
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
        AlertTest::new("the operator was upgraded, the CRD was not")
            .series(&[("cairn_operator_crd_outdated{a}", "0+0x4 1+0x30")])
            .fires_at("25m", &[operator("1")]),
        AlertTest::new("an upgrade, CRDs first")
            .series(&[("cairn_operator_crd_outdated{a}", "0+0x4 1+0x4 0+0x30")])
            .silent_at("25m"),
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
        AlertTest::new("one was written for a later version")
            .series(&[
                ("cairn_operator_clusters_undecodable{a}", "0+0x4 1+0x20"),
                ("cairn_operator_clusters_undecodable{b}", "0+0x4 1+0x20"),
            ])
            .fires_at("15m", &[operator("1")]),
        AlertTest::new("all can be read")
            .series(&[("cairn_operator_clusters_undecodable{a}", "0+0x20")])
            .silent_at("15m"),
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
        AlertTest::new("an RBAC permission is missing")
            .series(&[("cairn_operator_watch_failures_total{a, kind=\"pods\"}", "0+6x60")])
            .fires_at(
                "40m",
                &[ExpectedAlert {
                    labels: &[("namespace", "cairn-system"), ("kind", "pods")],
                    value: "90",
                }],
            ),
        AlertTest::new("the API server was restarted, twice")
            .series(&[(
                "cairn_operator_watch_failures_total{a, kind=\"pods\"}",
                "0+0x10 3+0x10 6+0x60",
            )])
            .silent_at("40m"),
    ],
};
