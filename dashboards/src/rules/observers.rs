//! Alerts for observers, and for answers of validators that fail verification.

use super::{Alert, AlertTest, ExpectedAlert, Severity};

pub(super) const ALERTS: &[Alert] =
    &[OBSERVER_DOWN, OBSERVER_BEHIND, SOURCE_LYING, READ_DISAGREEMENT];

const OBSERVER_DOWN: Alert = Alert {
    name: "CairnObserverDown",
    severity: Severity::Warning,
    hold: "5m",
    expression: "max by (VALIDATOR) (up{SCOPE, cairndb_io_observer!=\"\"}) == 0",
    cluster_expression: None,
    summary: "The observer {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is down",
    description: "Prometheus cannot scrape it. Its readers and its sinks get nothing; the validators are not affected.",
    tests: &[
        AlertTest::new("it has crashed")
            .series(&[("up{audit, cairndb_io_observer=\"true\"}", "1 0+0x20")])
            .fires_at(
                "10m",
                &[ExpectedAlert { labels: &[("cairndb_io_validator", "audit")], value: "0" }],
            ),
        AlertTest::new("a validator is down")
            .series(&[
                ("up{audit, cairndb_io_observer=\"true\"}", "1+0x20"),
                ("up{alice}", "0+0x20"),
            ])
            .silent_at("10m"),
    ],
};

const OBSERVER_BEHIND: Alert = Alert {
    name: "CairnObserverBehind",
    severity: Severity::Warning,
    hold: "10m",
    expression: "
        max by (VALIDATOR) (cairn_observer_staleness_seconds{SCOPE} and cairn_observer{SCOPE} == 1) > 60
        unless on (VALIDATOR) delta(cairn:validator_behind:blocks{SCOPE}[5m]) < 0
    ",
    cluster_expression: None,
    summary: "The observer {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is behind",
    description: "It has not been current for {{ $value | humanizeDuration }}, and does not catch up. It refuses reads, unless stale ones are allowed, and its sinks are behind too.",
    tests: &[
        AlertTest::new("it reaches no validator")
            .series(&[
                ("cairn_observer{audit}", "1+0x30"),
                ("cairn_observer_staleness_seconds{audit}", "0+60x30"),
            ])
            .fires_at("20m", &[ExpectedAlert { labels: &[("cairndb_io_validator", "audit")], value: "20m 0s" }]),
        AlertTest::new("a new observer that catches up")
            .series(&[
                ("cairn_observer{audit}", "1+0x30"),
                ("cairn_observer_staleness_seconds{audit}", "0+60x30"),
                ("cairn_height{audit}", "0+1000x30"),
                ("cairn_best_peer_height{audit}", "90000+10x30"),
            ])
            .silent_at("20m"),
    ],
};

const SOURCE_LYING: Alert = Alert {
    name: "CairnSourceLying",
    severity: Severity::Warning,
    hold: "0m",
    expression: "
        sum by (CLUSTER, validator) (increase(cairn_observer_source_lies_total{SCOPE}[1h])) > 0
        or sum by (CLUSTER, validator) (cairn_observer_source_lies_total{SCOPE} unless cairn_observer_source_lies_total{SCOPE} offset 1h) > 0
        or sum by (CLUSTER, sink) (increase(cairn_sink_source_faults_total{SCOPE, fault=\"invalid\"}[1h])) > 0
        or sum by (CLUSTER, sink) (cairn_sink_source_faults_total{SCOPE, fault=\"invalid\"} unless cairn_sink_source_faults_total{SCOPE, fault=\"invalid\"} offset 1h) > 0
    ",
    cluster_expression: None,
    summary: "An observer or a sink of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} got an invalid block",
    description: "It used another source, and stored nothing of that block. The source is damaged, is on another branch, or lies.",
    tests: &[
        AlertTest::new("the first lie to an observer")
            .series(&[("cairn_observer_source_lies_total{audit, validator=\"bob\"}", "_x5 1+0x9")])
            .fires_at("10m", &[ExpectedAlert { labels: &[("validator", "bob")], value: "1" }]),
        AlertTest::new("a lie to a sink")
            .series(&[("cairn_sink_source_faults_total{audit, sink=\"postgres\", fault=\"invalid\"}", "0+0x60 2+0x20")])
            .fires_at("70m", &[ExpectedAlert { labels: &[("sink", "postgres")], value: "2" }]),
        AlertTest::new("an old lie, and a source that is down")
            .series(&[
                ("cairn_observer_source_lies_total{audit, validator=\"bob\"}", "1+0x80"),
                ("cairn_sink_source_faults_total{audit, sink=\"postgres\", fault=\"unreachable\"}", "0+5x80"),
            ])
            .silent_at("70m"),
    ],
};

const READ_DISAGREEMENT: Alert = Alert {
    name: "CairnReadDisagreement",
    severity: Severity::Warning,
    hold: "0m",
    expression: "sum by (VALIDATOR) (increase(cairn_read_disagreements_total{SCOPE}[1h])) > 0",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} and a validator disagree on a certified read",
    description: "That signature was not used. One of the two has a damaged index or another version, or lies.",
    tests: &[
        AlertTest::new("two signatures for another result")
            .series(&[("cairn_read_disagreements_total{audit}", "0+0x60 2+0x20")])
            .fires_at(
                "70m",
                &[ExpectedAlert { labels: &[("cairndb_io_validator", "audit")], value: "2" }],
            ),
        AlertTest::new("last week")
            .series(&[("cairn_read_disagreements_total{audit}", "2+0x80")])
            .silent_at("70m"),
    ],
};
