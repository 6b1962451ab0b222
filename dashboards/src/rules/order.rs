//! Alerts for faults that a chain works around: a log that orders nothing, and validators that are passed over.

use super::{Alert, AlertTest, ExpectedAlert, Severity, cluster};

pub(super) const ALERTS: &[Alert] =
    &[LOG_UNAVAILABLE, LOG_BYPASSED, LEADER_DEPOSED, PROPOSER_PASSED_OVER];

const DAVE: ExpectedAlert = ExpectedAlert { labels: &[("validator", "dave")], value: "1" };

const LOG_UNAVAILABLE: Alert = Alert {
    name: "CairnLogUnavailable",
    severity: Severity::Warning,
    // While `order` is changed one validator at a time, the log lacks a majority for some minutes.
    hold: "15m",
    expression: "
        max by (CLUSTER) (cairn_order_has_leader{SCOPE} unless on (VALIDATOR) cairn_order_absent{SCOPE} == 1) == 0
        and on (CLUSTER) max by (CLUSTER) (cairn_voting_power{SCOPE}) > 0
        and on (CLUSTER) max by (CLUSTER) (cairn_quorum_margin{SCOPE}) >= 0
    ",
    cluster_expression: None,
    summary: "{{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} decides blocks without its log",
    description: "No validator sees a leader of the log. Clients can write: batches go directly to all validators, and each proposer chooses their order.",
    tests: &[
        AlertTest::new("a quorum without a leader")
            .series(&[
                ("cairn_voting_power{alice}", "4+0x30"),
                ("cairn_quorum_margin{alice}", "0+0x30"),
                ("cairn_order_absent{alice}", "0+0x30"),
                ("cairn_order_has_leader{alice}", "1+0x4 0+0x26"),
            ])
            .fires_at("25m", &[cluster("0")]),
        AlertTest::new("there is no log")
            .series(&[
                ("cairn_voting_power{alice}", "4+0x30"),
                ("cairn_quorum_margin{alice}", "1+0x30"),
                ("cairn_order_absent{alice}", "1+0x30"),
                ("cairn_order_has_leader{alice}", "0+0x30"),
            ])
            .silent_at("25m"),
        AlertTest::new("the validator waits for its genesis")
            .series(&[
                ("cairn_voting_power{alice}", "0+0x30"),
                ("cairn_quorum_margin{alice}", "0+0x30"),
                ("cairn_order_has_leader{alice}", "0+0x30"),
            ])
            .silent_at("25m"),
        AlertTest::new("no quorum, for which there is another alert")
            .series(&[
                ("cairn_voting_power{alice}", "4+0x30"),
                ("cairn_quorum_margin{alice}", "-1+0x30"),
                ("cairn_order_has_leader{alice}", "0+0x30"),
            ])
            .silent_at("25m"),
    ],
};

const LOG_BYPASSED: Alert = Alert {
    name: "CairnLogBypassed",
    severity: Severity::Warning,
    hold: "30m",
    // The validator for which the log is most timely counts. One without a log has no leader.
    expression: "
        min by (CLUSTER) (
          sum by (VALIDATOR) (increase(cairn_batches_total{SCOPE, path=\"direct\"}[15m]))
          / (sum by (VALIDATOR) (increase(cairn_batches_total{SCOPE, path!=\"alone\"}[15m])) > 20)
          and on (VALIDATOR) cairn_order_has_leader{SCOPE} == 1
        ) > 0.9
    ",
    cluster_expression: None,
    summary: "{{ $value | humanizePercentage }} of the batches of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} bypass the log",
    description: "The log has a leader, and orders almost no batch in time. Clients can write. If the log is slow or busy, let proposers wait longer for it with log_wait_ms (spec.logWait on Kubernetes). If the members are too far apart for a log, the order direct is the remedy.",
    tests: &[
        AlertTest::new("the log is late for nineteen batches of twenty")
            .series(&[
                ("cairn_batches_total{alice, path=\"direct\"}", "0+95x60"),
                ("cairn_batches_total{alice, path=\"log\"}", "0+5x60"),
                ("cairn_order_has_leader{alice}", "1+0x60"),
            ])
            .fires_at("50m", &[cluster("95%")]),
        AlertTest::new("the log is late only at one distant member")
            .series(&[
                ("cairn_batches_total{alice, path=\"direct\"}", "0+100x60"),
                ("cairn_order_has_leader{alice}", "1+0x60"),
                ("cairn_batches_total{bob, path=\"direct\"}", "0+25x60"),
                ("cairn_batches_total{bob, path=\"log\"}", "0+75x60"),
                ("cairn_order_has_leader{bob}", "1+0x60"),
            ])
            .silent_at("50m"),
        AlertTest::new("there is no log, or it has no leader")
            .series(&[
                ("cairn_batches_total{alice, path=\"direct\"}", "0+100x60"),
                ("cairn_order_has_leader{alice}", "0+0x60"),
            ])
            .silent_at("50m"),
        AlertTest::new("too few batches for a share")
            .series(&[
                ("cairn_batches_total{alice, path=\"direct\"}", "0+1x60"),
                ("cairn_order_has_leader{alice}", "1+0x60"),
            ])
            .silent_at("50m"),
    ],
};

const LEADER_DEPOSED: Alert = Alert {
    name: "CairnLeaderDeposed",
    severity: Severity::Warning,
    // Longer than the range and one ban together, so that a single deposition fires nothing.
    hold: "1h",
    expression: "max by (CLUSTER, validator) (max_over_time(cairn_order_deposed{SCOPE}[30m])) == 1",
    cluster_expression: None,
    summary: "{{ $labels.validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is deposed as leader again and again",
    description: "It takes the lead of the log and does not order the batches of the others, who then replace it. Clients can write. Its disk or its line is too slow, or it is malicious.",
    tests: &[
        AlertTest::new("deposed every twenty minutes")
            .series(&[(
                "cairn_order_deposed{alice, validator=\"dave\"}",
                "1+0x4 0+0x14 1+0x4 0+0x14 1+0x4 0+0x14 1+0x4 0+0x14",
            )])
            .fires_at("70m", &[DAVE]),
        AlertTest::new("deposed once")
            .series(&[("cairn_order_deposed{alice, validator=\"dave\"}", "1+0x20 0+0x60")])
            .silent_at("61m"),
    ],
};

const PROPOSER_PASSED_OVER: Alert = Alert {
    name: "CairnProposerPassedOver",
    severity: Severity::Warning,
    // A proposer that is passed over gets one of at most 64 turns, and a block of it ends that state. So
    // it has failed again if the state outlasts 65 turns. The hold is longer than the range, so that the
    // blocks during one restart are not enough. Other alerts cover a validator that is down or does not vote.
    hold: "40m",
    expression: "
        max by (CLUSTER, validator) (cairn_proposer_passed_over{SCOPE} and on (VALIDATOR) cairn_quorum{SCOPE} == 1) == 1
        and on (CLUSTER) (
          max by (CLUSTER) (increase(cairn_certificates_total{SCOPE}[30m])) > 65 * max by (CLUSTER) (cairn_validators{SCOPE})
        )
        and on (CLUSTER, validator) (
          cairn_peer_round_trip_seconds{SCOPE}
          or label_replace(cairn_quorum{SCOPE} == 1, \"validator\", \"$1\", \"cairndb_io_validator\", \"(.+)\")
        )
        unless on (CLUSTER, validator) label_replace(cairn_voting{SCOPE} == 0, \"validator\", \"$1\", \"cairndb_io_validator\", \"(.+)\")
    ",
    cluster_expression: None,
    summary: "{{ $labels.validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} keeps failing as proposer",
    description: "It is connected, and its proposals are late or rejected, so the others take its turns. Clients can write. Its line, its disk or its CPU is too slow, or its clock is off.",
    tests: &[
        AlertTest::new("a connected peer fails each turn that it gets")
            .series(&[
                ("cairn_proposer_passed_over{alice, validator=\"bob\"}", "0+0x60"),
                ("cairn_proposer_passed_over{alice, validator=\"dave\"}", "1+0x60"),
                ("cairn_peer_round_trip_seconds{alice, validator=\"bob\"}", "0.01+0x60"),
                ("cairn_peer_round_trip_seconds{alice, validator=\"dave\"}", "0.9+0x60"),
                ("cairn_certificates_total{alice}", "0+100x60"),
                ("cairn_validators{alice}", "4+0x60"),
                ("cairn_quorum{alice}", "1+0x60"),
            ])
            .fires_at("50m", &[DAVE]),
        AlertTest::new("only the failing validator is scraped")
            .series(&[
                ("cairn_proposer_passed_over{dave, validator=\"dave\"}", "1+0x60"),
                ("cairn_certificates_total{dave}", "0+100x60"),
                ("cairn_validators{dave}", "4+0x60"),
                ("cairn_quorum{dave}", "1+0x60"),
            ])
            .fires_at("50m", &[DAVE]),
        AlertTest::new("it was restarted under load, and the chain has been quiet since")
            .series(&[
                ("cairn_proposer_passed_over{alice, validator=\"dave\"}", "0 1+0x60"),
                ("cairn_peer_round_trip_seconds{alice, validator=\"dave\"}", "0.01+0x60"),
                ("cairn_certificates_total{alice}", "0 5000+1x60"),
                ("cairn_validators{alice}", "4+0x60"),
                ("cairn_quorum{alice}", "1+0x60"),
            ])
            .silent_at("45m"),
        AlertTest::new("it is down, for which there is another alert")
            .series(&[
                ("cairn_proposer_passed_over{alice, validator=\"dave\"}", "1+0x60"),
                ("cairn_certificates_total{alice}", "0+100x60"),
                ("cairn_validators{alice}", "4+0x60"),
                ("cairn_quorum{alice}", "1+0x60"),
            ])
            .silent_at("50m"),
        AlertTest::new("it does not vote, for which there is another alert")
            .series(&[
                ("cairn_proposer_passed_over{dave, validator=\"dave\"}", "1+0x60"),
                ("cairn_certificates_total{dave}", "0+100x60"),
                ("cairn_validators{dave}", "4+0x60"),
                ("cairn_quorum{dave}", "1+0x60"),
                ("cairn_voting{dave}", "0+0x60"),
            ])
            .silent_at("50m"),
    ],
};
