//! Alerts for links to other ledgers and shards. They never fire for clusters without links.

use super::{Alert, AlertTest, ExpectedAlert, Severity, alice};

pub(super) const ALERTS: &[Alert] = &[FROZEN, MOVES_STUCK, UNCHECKED, NOT_ELECTED];

const fn partners(value: &'static str) -> ExpectedAlert {
    ExpectedAlert { labels: &[("link", "partners")], value }
}

const FROZEN: Alert = Alert {
    name: "CairnLinkFrozen",
    severity: Severity::Critical,
    hold: "1m",
    expression: "max by (CLUSTER, link) (cairn_link_frozen{SCOPE}) == 1",
    cluster_expression: None,
    summary: "The link {{ $labels.link }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is frozen",
    description: "The other ledger had a recovery or a fork. No shares move over the link until the members have compared both ledgers and reopened it.",
    tests: &[
        AlertTest::new("the other ledger was restored")
            .series(&[("cairn_link_frozen{alice, link=\"partners\"}", "0+0x5 1+0x40")])
            .fires_at("40m", &[partners("1")]),
        AlertTest::new("it was reopened")
            .series(&[("cairn_link_frozen{alice, link=\"partners\"}", "1+0x5 0+0x40")])
            .silent_at("40m"),
    ],
};

const MOVES_STUCK: Alert = Alert {
    name: "CairnMovesStuck",
    severity: Severity::Warning,
    hold: "5m",
    expression: "min by (CLUSTER, link) (cairn_link_oldest_move_seconds{SCOPE}) > 300",
    cluster_expression: None,
    summary: "The link {{ $labels.link }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has moves that do not end",
    description: "Their shares stay locked until the other ledger proves an arrival or an expiry. Usually it has no quorum, or one ledger cannot reach the other.",
    tests: &[
        AlertTest::new("the other ledger is down")
            .series(&[("cairn_link_oldest_move_seconds{alice, link=\"partners\"}", "900+0x45")])
            .fires_at("40m", &[partners("900")]),
        AlertTest::new("one validator lags")
            .series(&[
                ("cairn_link_oldest_move_seconds{alice, link=\"partners\"}", "900+0x45"),
                ("cairn_link_oldest_move_seconds{bob, link=\"partners\"}", "0+0x45"),
            ])
            .silent_at("40m"),
    ],
};

const UNCHECKED: Alert = Alert {
    name: "CairnLinkUnchecked",
    severity: Severity::Warning,
    hold: "5m",
    expression: "min by (CLUSTER, link) (cairn_link_unchecked_seconds{SCOPE} and cairn_link_open{SCOPE} == 1 unless on (VALIDATOR) cairn_observer{SCOPE} == 1) > 600",
    cluster_expression: None,
    summary: "The link {{ $labels.link }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} does not follow the other ledger",
    description: "No validator has seen the other ledger for ten minutes. Nothing arrives from it, and the link may trust validators that have left.",
    tests: &[
        AlertTest::new("an API key was revoked")
            .series(&[
                ("cairn_link_unchecked_seconds{alice, link=\"partners\"}", "900+0x45"),
                ("cairn_link_open{alice, link=\"partners\"}", "1+0x45"),
            ])
            .fires_at("40m", &[partners("900")]),
        AlertTest::new("the link is closed")
            .series(&[
                ("cairn_link_unchecked_seconds{alice, link=\"partners\"}", "900+0x45"),
                ("cairn_link_open{alice, link=\"partners\"}", "0+0x45"),
            ])
            .silent_at("40m"),
    ],
};

const NOT_ELECTED: Alert = Alert {
    name: "CairnLinkNotElected",
    severity: Severity::Warning,
    hold: "30m",
    expression: "max by (VALIDATOR) (cairn_links_file_problem{SCOPE}) == 1",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} lacks a link that it is configured with",
    description: "Its file of links is invalid, or a link of it cannot be elected. Its status has the reason.",
    tests: &[
        AlertTest::new("the chain id is wrong")
            .series(&[("cairn_links_file_problem{alice}", "1+0x45")])
            .fires_at("40m", &[alice("1")]),
        AlertTest::new("a new shard starts")
            .series(&[("cairn_links_file_problem{alice}", "0+0x35 1+0x10")])
            .silent_at("40m"),
    ],
};
