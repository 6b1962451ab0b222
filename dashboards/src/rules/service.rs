//! Service level objectives over 30 days, with alerts on the burn rate of their error budgets: at most one in
//! a thousand write requests fails, and at most five in a hundred commits take longer than a second.
//!
//! The alerts use multiple windows and burn rates (Site Reliability Workbook, chapter 5): the long window
//! shows that the errors matter, the short one that they continue. At a burn rate of 14.4, 2 % of the budget
//! is used within an hour; at 6, 5 % within six hours; at 3, 10 % within a day; at 1, 10 % within three days.

use super::{Alert, AlertTest, Recording, RecordingTest, Severity, cluster};

const WINDOWS: [&str; 7] = ["5m", "30m", "1h", "2h", "6h", "1d", "3d"];

/// Error ratios over the windows of the alerts.
pub(super) fn recordings() -> Vec<Recording> {
    // Before the first error there is no series of errors. Then the ratio is 0, if there are requests.
    // 501 answers a list of transactions on a node without the search index.
    let errors = |window: &str| {
        let all = format!(
            "sum by (CLUSTER) (rate(cairn_http_requests_total{{SCOPE, cairndb_io_observer=\"\", route=~\"v1/transactions|v2/transactions\"}}[{window}]))"
        );
        let failed =
            all.replace("transactions\"}", "transactions\", status=~\"5..\", status!=\"501\"}");
        format!("(\n  {failed}\n  or 0 * {all}\n)\n/ {all}")
    };
    // The label of the bucket is `1` or `1.0`, depending on the exposition format.
    let slow = |window: &str| {
        let all = format!(
            "sum by (CLUSTER) (rate(cairn_commit_latency_seconds_count{{SCOPE}}[{window}]))"
        );
        let soon = format!(
            "sum by (CLUSTER) (rate(cairn_commit_latency_seconds_bucket{{SCOPE, le=~\"1|1\\\\.0\"}}[{window}]))"
        );
        format!("1 - {soon}\n/ {all}")
    };
    let mut recordings = vec![];
    for window in WINDOWS {
        recordings.push(Recording {
            name: format!("cairn:write_errors:ratio_rate{window}"),
            expression: errors(window),
            tests: if window == "5m" { ERRORS } else { &[] },
        });
    }
    for window in WINDOWS {
        recordings.push(Recording {
            name: format!("cairn:slow_commits:ratio_rate{window}"),
            expression: slow(window),
            tests: if window == "5m" { SLOW } else { &[] },
        });
    }
    recordings
}

const ERRORS: &[RecordingTest] = &[
    RecordingTest {
        step: "1m",
        series: &[
            (
                "cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}",
                "0+90x20",
            ),
            (
                "cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"503\"}",
                "0+5x20",
            ),
            ("cairn_http_requests_total{bob, route=\"v1/transactions\", status=\"202\"}", "0+5x20"),
            ("cairn_http_requests_total{bob, route=\"v2/assets\", status=\"500\"}", "0+50x20"),
        ],
        at: "15m",
        labels: &[],
        value: 0.05,
    },
    RecordingTest {
        step: "1m",
        series: &[(
            "cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}",
            "0+90x20",
        )],
        at: "15m",
        labels: &[],
        value: 0.0,
    },
];

const SLOW: &[RecordingTest] = &[
    RecordingTest {
        step: "1m",
        series: &[
            ("cairn_commit_latency_seconds_bucket{alice, le=\"1.0\"}", "0+75x20"),
            ("cairn_commit_latency_seconds_count{alice}", "0+100x20"),
        ],
        at: "15m",
        labels: &[],
        value: 0.25,
    },
    RecordingTest {
        step: "1m",
        series: &[
            ("cairn_commit_latency_seconds_bucket{alice, le=\"1\"}", "0+100x20"),
            ("cairn_commit_latency_seconds_count{alice}", "0+100x20"),
        ],
        at: "15m",
        labels: &[],
        value: 0.0,
    },
];

pub(super) const ALERTS: &[Alert] = &[
    WRITE_ERRORS_BURN_FAST,
    WRITE_ERRORS_BURN_SLOW,
    COMMIT_LATENCY_BURN_FAST,
    COMMIT_LATENCY_BURN_SLOW,
];

const WRITE_ERRORS_BURN_FAST: Alert = Alert {
    name: "CairnWriteErrorsBurnFast",
    severity: Severity::Critical,
    hold: "2m",
    // A single error among a few requests must not fire the alert.
    expression: "
        (
          cairn:write_errors:ratio_rate1h{SCOPE} > 14.4 * 0.001 and cairn:write_errors:ratio_rate5m{SCOPE} > 14.4 * 0.001
          or
          cairn:write_errors:ratio_rate6h{SCOPE} > 6 * 0.001 and cairn:write_errors:ratio_rate30m{SCOPE} > 6 * 0.001
        )
        and on (CLUSTER) sum by (CLUSTER) (
          increase(cairn_http_requests_total{SCOPE, cairndb_io_observer=\"\", route=~\"v1/transactions|v2/transactions\", status=~\"5..\", status!=\"501\"}[1h])
        ) > 10
    ",
    cluster_expression: None,
    summary: "{{ $value | humanizePercentage }} of the writes to {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} fail",
    description: "Requests with transactions are answered with a 5xx. At this rate, the allowance for 30 days (one in a thousand) is used up within days. A retry may succeed.",
    tests: &[
        AlertTest::new("one in ten for an hour")
            .series(&[
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}", "0+90x90"),
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"503\"}", "0+10x90"),
            ])
            .fires_at("75m", &[cluster("10%")]),
        AlertTest::new("it has ended, as the short window shows")
            .series(&[
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}", "0+90x90"),
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"503\"}", "0+10x30 300+0x60"),
            ])
            .silent_at("75m"),
        AlertTest::new("half of four requests")
            .series(&[
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}", "0+0x50 1+0x4 2+0x30"),
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"503\"}", "0+0x50 1+0x4 2+0x30"),
            ])
            .silent_at("58m"),
        AlertTest::new("a high burn rate with only five errors")
            .series(&[
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}", "0+3x90"),
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"503\"}", "0+0x60 1+1x4 5+0x20"),
            ])
            .silent_at("67m"),
        AlertTest::new("errors of clients")
            .series(&[
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}", "0+10x90"),
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"400\"}", "0+90x90"),
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"429\"}", "0+90x90"),
            ])
            .silent_at("75m"),
    ],
};

const WRITE_ERRORS_BURN_SLOW: Alert = Alert {
    name: "CairnWriteErrorsBurnSlow",
    severity: Severity::Warning,
    hold: "15m",
    expression: "
        (
          cairn:write_errors:ratio_rate1d{SCOPE} > 3 * 0.001 and cairn:write_errors:ratio_rate2h{SCOPE} > 3 * 0.001
          or
          cairn:write_errors:ratio_rate3d{SCOPE} > 0.001 and cairn:write_errors:ratio_rate6h{SCOPE} > 0.001
        )
        and on (CLUSTER) sum by (CLUSTER) (
          increase(cairn_http_requests_total{SCOPE, cairndb_io_observer=\"\", route=~\"v1/transactions|v2/transactions\", status=~\"5..\", status!=\"501\"}[1d])
        ) > 10
    ",
    cluster_expression: None,
    summary: "{{ $value | humanizePercentage }} of the writes to {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} have failed for hours",
    description: "More than the allowed one in a thousand requests with transactions are answered with a 5xx. Few clients notice it, and it does not end without intervention.",
    tests: &[
        AlertTest::new("four of a thousand for a day")
            .step("10m")
            .series(&[
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}", "0+4980x160"),
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"503\"}", "0+20x160"),
            ])
            .fires_at("26h", &[cluster("0.4%")]),
        AlertTest::new("four errors among few requests")
            .step("10m")
            .series(&[
                (
                    "cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}",
                    "0+1x160",
                ),
                (
                    "cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"503\"}",
                    "0+0x140 1+1x3 4+0x20",
                ),
            ])
            .silent_at("26h"),
        AlertTest::new("four of ten thousand")
            .step("10m")
            .series(&[
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"202\"}", "0+4998x160"),
                ("cairn_http_requests_total{alice, route=\"v2/transactions\", status=\"503\"}", "0+2x160"),
            ])
            .silent_at("26h"),
    ],
};

const COMMIT_LATENCY_BURN_FAST: Alert = Alert {
    name: "CairnCommitLatencyBurnFast",
    severity: Severity::Critical,
    hold: "2m",
    expression: "
        (
          cairn:slow_commits:ratio_rate1h{SCOPE} > 14.4 * 0.05 and cairn:slow_commits:ratio_rate5m{SCOPE} > 14.4 * 0.05
          or
          cairn:slow_commits:ratio_rate6h{SCOPE} > 6 * 0.05 and cairn:slow_commits:ratio_rate30m{SCOPE} > 6 * 0.05
        )
        and on (CLUSTER) sum by (CLUSTER) (increase(cairn_commit_latency_seconds_count{SCOPE}[1h])) > 100
    ",
    cluster_expression: None,
    summary: "{{ $value | humanizePercentage }} of the commits of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} take longer than a second",
    description: "Every client that writes is affected. At this rate, the allowance for 30 days (five of a hundred) is used up within days.",
    tests: &[
        AlertTest::new("nine of ten")
            .series(&[
                ("cairn_commit_latency_seconds_bucket{alice, le=\"1.0\"}", "0+1x90"),
                ("cairn_commit_latency_seconds_count{alice}", "0+10x90"),
            ])
            .fires_at("75m", &[cluster("90%")]),
        AlertTest::new("a proposer that is down delays one block in four")
            .series(&[
                ("cairn_commit_latency_seconds_bucket{alice, le=\"1.0\"}", "0+75x90"),
                ("cairn_commit_latency_seconds_count{alice}", "0+100x90"),
            ])
            .silent_at("75m"),
        AlertTest::new("too few commits")
            .series(&[
                ("cairn_commit_latency_seconds_bucket{alice, le=\"1.0\"}", "0+0x90"),
                ("cairn_commit_latency_seconds_count{alice}", "0+1x90"),
            ])
            .silent_at("75m"),
    ],
};

const COMMIT_LATENCY_BURN_SLOW: Alert = Alert {
    name: "CairnCommitLatencyBurnSlow",
    severity: Severity::Warning,
    hold: "15m",
    expression: "
        (
          cairn:slow_commits:ratio_rate1d{SCOPE} > 3 * 0.05 and cairn:slow_commits:ratio_rate2h{SCOPE} > 3 * 0.05
          or
          cairn:slow_commits:ratio_rate3d{SCOPE} > 0.05 and cairn:slow_commits:ratio_rate6h{SCOPE} > 0.05
        )
        and on (CLUSTER) sum by (CLUSTER) (increase(cairn_commit_latency_seconds_count{SCOPE}[1d])) > 100
    ",
    cluster_expression: None,
    summary: "{{ $value | humanizePercentage }} of the commits of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} have taken longer than a second for hours",
    description: "That is more than the allowed five of a hundred, and it does not end without intervention.",
    tests: &[
        AlertTest::new("a quarter for a day")
            .step("10m")
            .series(&[
                ("cairn_commit_latency_seconds_bucket{alice, le=\"1.0\"}", "0+75x160"),
                ("cairn_commit_latency_seconds_count{alice}", "0+100x160"),
            ])
            .fires_at("26h", &[cluster("25%")]),
        AlertTest::new("too few commits for a day")
            .step("10m")
            .series(&[
                ("cairn_commit_latency_seconds_bucket{alice, le=\"1.0\"}", "0+0x160"),
                ("cairn_commit_latency_seconds_count{alice}", "0+0x100 1+1x60"),
            ])
            .silent_at("26h"),
        AlertTest::new("three of a hundred")
            .step("10m")
            .series(&[
                ("cairn_commit_latency_seconds_bucket{alice, le=\"1.0\"}", "0+97x160"),
                ("cairn_commit_latency_seconds_count{alice}", "0+100x160"),
            ])
            .silent_at("26h"),
    ],
};
