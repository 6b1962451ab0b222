//! Alerts for single ledgers, by the operator's metrics. They have the ledger's `namespace` and
//! `cairndb_io_cluster`, as the alerts for its validators do. Two replicas may report the same ledger, so the
//! expressions take the maximum.

use super::{Alert, AlertTest, ExpectedAlert, Severity, cluster};

pub(super) const ALERTS: &[Alert] = &[
    CLUSTER_DEGRADED,
    NOT_RESTORABLE,
    BACKUP_STALE,
    BACKUP_UNVERIFIED,
    REHEARSAL_FAILED,
    TIKV_CERTIFICATE_EXPIRING,
];

const CLUSTER_DEGRADED: Alert = Alert {
    name: "CairnClusterDegraded",
    severity: Severity::Warning,
    hold: "15m",
    // These reasons are intended, or wait for an action that the user knows of.
    expression: r#"
        max by (CLUSTER, reason) (OF_LEDGER(cairn_operator_ledger_condition{type="Ready", reason!~"Ready|Founding|Restoring|Starting|Updating|Suspended|Suspending|Paused|AwaitingApproval|AwaitingTurn|AwaitingDeletion|ElectionMissing"})) > 0
    "#,
    cluster_expression: None,
    summary: "{{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is not ready: {{ $labels.reason }}",
    description: "This is the reason of its condition Ready. kubectl cairn status --namespace {{ $labels.namespace }} {{ $labels.cairndb_io_cluster }} has the message and the next step.",
    tests: &[
        AlertTest::new("an image cannot be pulled")
            .series(&[
                (r#"cairn_operator_ledger_condition{a, type="Ready", reason="ImagePullFailed"}"#, "_x4 1+0x30"),
                (r#"cairn_operator_ledger_condition{b, type="Ready", reason="ImagePullFailed"}"#, "_x4 1+0x30"),
            ])
            .fires_at("30m", &[ExpectedAlert { labels: &[("reason", "ImagePullFailed")], value: "1" }]),
        AlertTest::new("it awaits an approval, and has no spare validator")
            .series(&[
                (r#"cairn_operator_ledger_condition{a, type="Ready", reason="AwaitingApproval"}"#, "1+0x40"),
                (r#"cairn_operator_ledger_condition{a, type="QuorumAtRisk", reason="NoSpare"}"#, "1+0x40"),
            ])
            .silent_at("30m"),
    ],
};

const NOT_RESTORABLE: Alert = Alert {
    name: "CairnNotRestorable",
    severity: Severity::Warning,
    hold: "1h",
    expression: "max by (CLUSTER, message) (OF_LEDGER(cairn_operator_ledger_not_restorable)) > 0",
    cluster_expression: None,
    summary: "{{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is not restorable",
    description: "Its condition Restorable says: {{ $labels.message }}.",
    tests: &[
        AlertTest::new("its member keys are only on the volumes")
            .series(&[(
                r#"cairn_operator_ledger_not_restorable{a, message="save the keys"}"#,
                "1+0x70",
            )])
            .fires_at(
                "65m",
                &[ExpectedAlert { labels: &[("message", "save the keys")], value: "1" }],
            ),
        AlertTest::new("the keys were saved")
            .series(&[(
                r#"cairn_operator_ledger_not_restorable{a, message="save the keys"}"#,
                "1+0x30 stale",
            )])
            .silent_at("65m"),
    ],
};

const BACKUP_STALE: Alert = Alert {
    name: "CairnBackupStale",
    severity: Severity::Warning,
    hold: "15m",
    expression: r#"
        max by (CLUSTER, reason) (OF_LEDGER(cairn_operator_ledger_backup_schedules{reason!~"Current|Scheduled|Suspended|Unverified|NotRestorable"})) > 0
    "#,
    cluster_expression: None,
    summary: "{{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has no current backup: {{ $labels.reason }}",
    description: "If all its volumes are lost, its newest blocks are lost. kubectl get ledgerbackupschedules --namespace {{ $labels.namespace }} --output wide has the cause.",
    tests: &[
        AlertTest::new("backups fail")
            .series(&[(
                r#"cairn_operator_ledger_backup_schedules{a, reason="BackupFailed"}"#,
                "1+0x30",
            )])
            .fires_at(
                "20m",
                &[ExpectedAlert { labels: &[("reason", "BackupFailed")], value: "1" }],
            ),
        AlertTest::new("schedules that work or are suspended")
            .series(&[
                (r#"cairn_operator_ledger_backup_schedules{a, reason="Current"}"#, "2+0x30"),
                (r#"cairn_operator_ledger_backup_schedules{a, reason="NotRestorable"}"#, "1+0x30"),
                (r#"cairn_operator_ledger_backup_schedules{a, reason="Suspended"}"#, "1+0x30"),
            ])
            .silent_at("20m"),
    ],
};

const BACKUP_UNVERIFIED: Alert = Alert {
    name: "CairnBackupUnverified",
    severity: Severity::Warning,
    hold: "15m",
    expression: r#"max by (CLUSTER) (OF_LEDGER(cairn_operator_ledger_backup_schedules{reason="Unverified"})) > 0"#,
    cluster_expression: None,
    summary: "The backups of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} are not proven to restore",
    description: "The last verification failed, or there never was one. kubectl get ledgerbackupschedules --namespace {{ $labels.namespace }} --output wide has the cause.",
    tests: &[
        AlertTest::new("a file of a backup is missing")
            .series(&[(
                r#"cairn_operator_ledger_backup_schedules{a, reason="Unverified"}"#,
                "1+0x30",
            )])
            .fires_at("20m", &[cluster("1")]),
        AlertTest::new("the next backup was verified")
            .series(&[(
                r#"cairn_operator_ledger_backup_schedules{a, reason="Unverified"}"#,
                "1+0x9 stale",
            )])
            .silent_at("20m"),
    ],
};

const REHEARSAL_FAILED: Alert = Alert {
    name: "CairnRestoreRehearsalFailed",
    severity: Severity::Warning,
    hold: "15m",
    expression: r#"
        max by (CLUSTER) (OF_LEDGER(cairn_operator_ledger_restore_rehearsals{reason!~"Restored|Scheduled|Suspended|Pending|Starting|Running"})) > 0
    "#,
    cluster_expression: None,
    summary: "A restore rehearsal of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has failed or is overdue",
    description: "A real restore may fail, too. kubectl get ledgerrestorerehearsals --namespace {{ $labels.namespace }} --output wide has the cause.",
    tests: &[
        AlertTest::new("the backup cannot be read")
            .series(&[(
                r#"cairn_operator_ledger_restore_rehearsals{a, reason="RehearsalFailed"}"#,
                "1+0x30",
            )])
            .fires_at("20m", &[cluster("1")]),
        AlertTest::new("one has succeeded, and one takes long")
            .series(&[
                (r#"cairn_operator_ledger_restore_rehearsals{a, reason="Restored"}"#, "1+0x30"),
                (r#"cairn_operator_ledger_restore_rehearsals{a, reason="Running"}"#, "1+0x30"),
            ])
            .silent_at("20m"),
    ],
};

/// The certificates are renewed when 60 days are left, so renewals have failed for a month.
const TIKV_CERTIFICATE_EXPIRING: Alert = Alert {
    name: "CairnTikvCertificateExpiring",
    severity: Severity::Warning,
    hold: "15m",
    expression: "
        max by (CLUSTER) (OF_LEDGER(cairn_operator_ledger_tikv_certificate_expiry_seconds)) - time() < 30 * 86400
    ",
    cluster_expression: None,
    summary: "The certificates of the TiKV of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} are not renewed",
    description: "They expire in {{ $value | humanizeDuration }}. Then the ledger stops.",
    tests: &[
        AlertTest::new("the Job fails")
            .series(&[("cairn_operator_ledger_tikv_certificate_expiry_seconds{a}", "865200+0x30")])
            .fires_at("20m", &[cluster("10d 0h 0m 0s")]),
        AlertTest::new("a renewal is due")
            .series(&[("cairn_operator_ledger_tikv_certificate_expiry_seconds{a}", "5184000+0x30")])
            .silent_at("20m"),
    ],
};
