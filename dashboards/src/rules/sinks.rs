//! Alerts for sinks, inside a node or as processes of their own.

use super::{Alert, AlertTest, ExpectedAlert, Severity};

pub(super) const ALERTS: &[Alert] = &[
    SINK_STOPPED,
    SINK_BEHIND,
    SINK_FAILING,
    SINK_DEAD_LETTERS,
    OUTBOX_WAITING,
    PREPARED_TRANSACTION_WAITING,
];

const SINK_STOPPED: Alert = Alert {
    name: "CairnSinkStopped",
    severity: Severity::Warning,
    hold: "5m",
    expression: "
        max by (CLUSTER, sink) (
          cairn_sink_stopped{SCOPE} == 1
          or label_replace(1 - up{SCOPE, cairndb_io_sink!=\"\"} == 1, \"sink\", \"$1\", \"cairndb_io_sink\", \"(.+)\")
        )
    ",
    cluster_expression: None,
    summary: "The sink {{ $labels.sink }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has stopped",
    description: "Its database, stream or receiver gets nothing until a person removes the cause. The ledger keeps all that it lacks.",
    tests: &[
        AlertTest::new("inside a node, after a restore")
            .series(&[("cairn_sink_stopped{audit, sink=\"postgres\"}", "0 1+0x20")])
            .fires_at("10m", &[ExpectedAlert { labels: &[("sink", "postgres")], value: "1" }]),
        AlertTest::new("its own process has ended")
            .series(&[("up{, cairndb_io_sink=\"postgres\"}", "1 0+0x20")])
            .fires_at("10m", &[ExpectedAlert { labels: &[("sink", "postgres")], value: "1" }]),
        AlertTest::new("a restart")
            .series(&[
                ("cairn_sink_stopped{audit, sink=\"postgres\"}", "0+0x20"),
                ("up{, cairndb_io_sink=\"postgres\"}", "1+0x7 0 0 0 1+0x9"),
            ])
            .silent_at("10m"),
    ],
};

const SINK_BEHIND: Alert = Alert {
    name: "CairnSinkBehind",
    severity: Severity::Warning,
    hold: "10m",
    expression: "
        max by (CLUSTER, sink) (
          (cairn_sink_behind_seconds{SCOPE} > 300 unless delta(cairn_sink_behind_seconds{SCOPE}[5m]) < 0)
          unless cairn_sink_stopped{SCOPE} == 1
        )
        unless max by (CLUSTER, sink) (min_over_time(cairn_sink_failing{SCOPE}[10m])) == 1
    ",
    cluster_expression: None,
    summary: "The sink {{ $labels.sink }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is behind",
    description: "It lacks a block that is {{ $value | humanizeDuration }} old, and does not catch up. Readers of its target see an earlier state.",
    tests: &[
        AlertTest::new("it gains no block")
            .series(&[("cairn_sink_behind_seconds{audit, sink=\"postgres\"}", "0+60x40")])
            .fires_at("30m", &[ExpectedAlert { labels: &[("sink", "postgres")], value: "30m 0s" }]),
        AlertTest::new("a first load that catches up")
            .series(&[("cairn_sink_behind_seconds{audit, sink=\"postgres\"}", "90000-900x40")])
            .silent_at("30m"),
        AlertTest::new("it fails, for which there is another alert")
            .series(&[
                ("cairn_sink_behind_seconds{audit, sink=\"postgres\"}", "0+60x40"),
                ("cairn_sink_failing{audit, sink=\"postgres\"}", "1+0x40"),
            ])
            .silent_at("30m"),
    ],
};

const SINK_FAILING: Alert = Alert {
    name: "CairnSinkFailing",
    severity: Severity::Warning,
    hold: "10m",
    expression: "max by (CLUSTER, sink) (cairn_sink_failing{SCOPE} unless cairn_sink_stopped{SCOPE} == 1) == 1",
    cluster_expression: None,
    summary: "The sink {{ $labels.sink }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} keeps failing",
    description: "It cannot read the ledger or write to its target. It retries, and continues without a gap when the cause is gone.",
    tests: &[
        AlertTest::new("the database is down")
            .series(&[("cairn_sink_failing{audit, sink=\"postgres\"}", "0 1+0x20")])
            .fires_at("15m", &[ExpectedAlert { labels: &[("sink", "postgres")], value: "1" }]),
        AlertTest::new("a failover of the database")
            .series(&[("cairn_sink_failing{audit, sink=\"postgres\"}", "0+0x12 1 1 1 0")])
            .silent_at("15m"),
    ],
};

const SINK_DEAD_LETTERS: Alert = Alert {
    name: "CairnSinkDeadLetters",
    severity: Severity::Warning,
    hold: "5m",
    expression: "max by (CLUSTER, sink) (cairn_sink_dead_letters{SCOPE}) > 0",
    cluster_expression: None,
    summary: "The sink {{ $labels.sink }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has dead letters",
    description: "The receiver of a webhook has rejected {{ $value }} events. It lacks them until a person sends them again.",
    tests: &[
        AlertTest::new("two wait")
            .series(&[("cairn_sink_dead_letters{audit, sink=\"webhook.shop\"}", "0 2+0x20")])
            .fires_at("10m", &[ExpectedAlert { labels: &[("sink", "webhook.shop")], value: "2" }]),
        AlertTest::new("they were sent again")
            .series(&[("cairn_sink_dead_letters{audit, sink=\"webhook.shop\"}", "2+0x7 0+0x9")])
            .silent_at("10m"),
    ],
};

const OUTBOX_WAITING: Alert = Alert {
    name: "CairnOutboxWaiting",
    severity: Severity::Warning,
    hold: "5m",
    expression: "max by (CLUSTER, sink) (cairn_sink_pending_oldest_seconds{SCOPE, kind=\"outbox\"}) > 360",
    cluster_expression: None,
    summary: "A row of the outbox of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is not settled",
    description: "It has waited for {{ $value | humanizeDuration }}. The application shows its work as pending meanwhile.",
    tests: &[
        AlertTest::new("the ledger has no quorum")
            .series(&[(
                "cairn_sink_pending_oldest_seconds{audit, sink=\"postgres\", kind=\"outbox\"}",
                "0+60x20",
            )])
            .fires_at("15m", &[ExpectedAlert { labels: &[("sink", "postgres")], value: "15m 0s" }]),
        AlertTest::new("refused rows wait for their deadlines")
            .series(&[(
                "cairn_sink_pending_oldest_seconds{audit, sink=\"postgres\", kind=\"outbox\"}",
                "300+0x20",
            )])
            .silent_at("15m"),
    ],
};

const PREPARED_TRANSACTION_WAITING: Alert = Alert {
    name: "CairnPreparedTransactionWaiting",
    severity: Severity::Critical,
    hold: "1m",
    expression: "max by (CLUSTER, sink) (cairn_sink_pending_oldest_seconds{SCOPE, kind=\"prepared\"}) > 60",
    cluster_expression: None,
    summary: "A prepared transaction waits for the ledger {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }}",
    description: "It has waited for {{ $value | humanizeDuration }}. It keeps its locks in PostgreSQL, and holds up VACUUM in its database.",
    tests: &[
        AlertTest::new("the ledger has no quorum")
            .series(&[(
                "cairn_sink_pending_oldest_seconds{audit, sink=\"postgres\", kind=\"prepared\"}",
                "0+60x20",
            )])
            .fires_at("5m", &[ExpectedAlert { labels: &[("sink", "postgres")], value: "5m 0s" }]),
        AlertTest::new("each ends at its deadline")
            .series(&[
                (
                    "cairn_sink_pending_oldest_seconds{audit, sink=\"postgres\", kind=\"prepared\"}",
                    "31+0x20",
                ),
                (
                    "cairn_sink_pending_oldest_seconds{audit, sink=\"postgres\", kind=\"outbox\"}",
                    "200+0x20",
                ),
            ])
            .silent_at("5m"),
    ],
};
