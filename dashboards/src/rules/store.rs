//! Alerts for TiKV. They never fire for clusters that do not use it.

use super::{Alert, AlertTest, Severity, alice};

pub(super) const ALERTS: &[Alert] =
    &[STORE_UNREACHABLE, STORE_DAMAGED, TIKV_BEHIND, TIKV_ERRORS, TIKV_NOT_RESUMABLE];

const STORE_UNREACHABLE: Alert = Alert {
    name: "CairnStoreUnreachable",
    severity: Severity::Critical,
    hold: "5m",
    expression: "
        max by (VALIDATOR) (cairn_store_reachable{SCOPE}) == 0
        and on (VALIDATOR) max by (VALIDATOR) (cairn_validators{SCOPE}) > 0
    ",
    cluster_expression: None,
    summary: "TiKV does not respond to {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }}",
    description: "Reads of older data get STORE_UNAVAILABLE. The validator stops voting once a block needs such data, or its volume is almost full; a chain's only validator stops at once. Validators that share this TiKV fail together. It continues automatically when TiKV responds.",
    tests: &[
        AlertTest::new("PD is unreachable")
            .series(&[
                ("cairn_store_reachable{alice}", "1+0x4 0+0x20"),
                ("cairn_validators{alice}", "4+0x25"),
            ])
            .fires_at("15m", &[alice("0")]),
        AlertTest::new("a leader election in TiKV")
            .series(&[
                ("cairn_store_reachable{alice}", "1+0x4 0 1+0x20"),
                ("cairn_validators{alice}", "4+0x25"),
            ])
            .silent_at("15m"),
        AlertTest::new("during the foundation, without a store")
            .series(&[
                ("cairn_store_reachable{alice}", "0+0x20"),
                ("cairn_validators{alice}", "0+0x20"),
            ])
            .silent_at("15m"),
    ],
};

const STORE_DAMAGED: Alert = Alert {
    name: "CairnStoreDamaged",
    severity: Severity::Critical,
    hold: "0m",
    expression: "sum by (VALIDATOR) (increase(cairn_store_damaged_rows_total{SCOPE}[1h])) > 0",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} found missing or damaged data in its store",
    description: "{{ $value | humanize }} blocks, files or rows within an hour. The validator never served them, and replaces them if a peer or its backup has a copy. But its disk fails, another program writes to its store, or TiKV lost data.",
    tests: &[
        AlertTest::new("the scrub found two")
            .series(&[("cairn_store_damaged_rows_total{alice}", "0+0x60 2+0x60")])
            .fires_at("70m", &[alice("2")]),
        AlertTest::new("two were found last week")
            .series(&[("cairn_store_damaged_rows_total{alice}", "2+0x120")])
            .silent_at("70m"),
    ],
};

const TIKV_BEHIND: Alert = Alert {
    name: "CairnTikvBehind",
    severity: Severity::Warning,
    hold: "5m",
    expression: "
        max by (VALIDATOR) (cairn_tikv_tail_age_seconds{SCOPE}) > 60
        unless on (VALIDATOR) max by (VALIDATOR) (cairn_store_reachable{SCOPE}) == 0
    ",
    cluster_expression: None,
    summary: "TiKV is {{ $value | humanizeDuration }} behind {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }}",
    description: "TiKV responds, but takes the validator's blocks too slowly or not at all. They stay on its volume. When that is almost full, commits wait for TiKV.",
    tests: &[
        AlertTest::new("TiKV stays five minutes behind")
            .series(&[
                ("cairn_tikv_tail_age_seconds{alice}", "1+0x4 300+0x20"),
                ("cairn_store_reachable{alice}", "1+0x25"),
            ])
            .fires_at("15m", &[alice("5m 0s")]),
        AlertTest::new("it catches up after an outage")
            .series(&[
                ("cairn_tikv_tail_age_seconds{alice}", "0+60x12 400 100 1+0x10"),
                ("cairn_store_reachable{alice}", "0+0x11 1+0x13"),
            ])
            .silent_at("14m"),
        AlertTest::new("it is unreachable, for which there is another alert")
            .series(&[
                ("cairn_tikv_tail_age_seconds{alice}", "0+60x25"),
                ("cairn_store_reachable{alice}", "0+0x25"),
            ])
            .silent_at("15m"),
    ],
};

const TIKV_ERRORS: Alert = Alert {
    name: "CairnTikvErrors",
    severity: Severity::Warning,
    hold: "10m",
    expression: "
        sum by (VALIDATOR) (rate(cairn_tikv_call_seconds_count{SCOPE, outcome=~\"unreachable|bug\"}[10m]))
          / sum by (VALIDATOR) (rate(cairn_tikv_call_seconds_count{SCOPE}[10m])) > 0.05
        unless on (VALIDATOR) max by (VALIDATOR) (cairn_store_reachable{SCOPE}) == 0
    ",
    cluster_expression: None,
    summary: "{{ $value | humanizePercentage }} of the calls to TiKV by {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} fail",
    description: "The validator retries them, which slows reads, and keeps blocks longer on its volume. TiKV or the network to it has a problem.",
    tests: &[
        AlertTest::new("one in ten")
            .series(&[
                ("cairn_tikv_call_seconds_count{alice, kind=\"get\", outcome=\"yes\"}", "0+90x40"),
                ("cairn_tikv_call_seconds_count{alice, kind=\"get\", outcome=\"unreachable\"}", "0+10x40"),
                ("cairn_store_reachable{alice}", "1+0x40"),
            ])
            .fires_at("30m", &[alice("10%")]),
        AlertTest::new("one in a hundred, and calls that TiKV refused because of a conflict")
            .series(&[
                ("cairn_tikv_call_seconds_count{alice, kind=\"get\", outcome=\"yes\"}", "0+80x40"),
                ("cairn_tikv_call_seconds_count{alice, kind=\"insert\", outcome=\"refused\"}", "0+19x40"),
                ("cairn_tikv_call_seconds_count{alice, kind=\"get\", outcome=\"unreachable\"}", "0+1x40"),
                ("cairn_store_reachable{alice}", "1+0x40"),
            ])
            .silent_at("30m"),
        AlertTest::new("it is unreachable, for which there is another alert")
            .series(&[
                ("cairn_tikv_call_seconds_count{alice, kind=\"get\", outcome=\"unreachable\"}", "0+10x40"),
                ("cairn_store_reachable{alice}", "0+0x40"),
            ])
            .silent_at("30m"),
    ],
};

/// Every node exports the gauge. Only a store in TiKV has a cache or a tail, and one that an earlier release began may
/// have no cache.
const TIKV_NOT_RESUMABLE: Alert = Alert {
    name: "CairnTikvNotResumable",
    severity: Severity::Warning,
    hold: "15m",
    expression: "
        max by (VALIDATOR) (cairn_tikv_resumable{SCOPE}) == 0
        and on (VALIDATOR) (cairn_tikv_cache_bytes{SCOPE} > 0 or max_over_time(cairn_tikv_tail_blocks{SCOPE}[10m]) > 0)
        unless on (VALIDATOR) cairn_observer{SCOPE} == 1
        unless on (VALIDATOR) max by (VALIDATOR) (cairn_store_reachable{SCOPE}) == 0
    ",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} may not resume from TiKV after the loss of its volume",
    description: "Its resume key or its resume point is not stored. If all such validators lose their volumes, only a backup restores the ledger.",
    tests: &[
        AlertTest::new("its Secret is out of reach")
            .series(&[
                ("cairn_tikv_resumable{alice}", "1+0x4 0+0x25"),
                ("cairn_tikv_cache_bytes{alice}", "1000+0x30"),
                ("cairn_store_reachable{alice}", "1+0x30"),
            ])
            .fires_at("25m", &[alice("0")]),
        AlertTest::new("a store without a cache has never had a key")
            .series(&[
                ("cairn_tikv_resumable{alice}", "0+0x30"),
                ("cairn_tikv_cache_bytes{alice}", "0+0x30"),
                ("cairn_tikv_tail_blocks{alice}", "1+0x30"),
            ])
            .fires_at("25m", &[alice("0")]),
        AlertTest::new("the store is embedded")
            .series(&[
                ("cairn_tikv_resumable{alice}", "0+0x30"),
                ("cairn_tikv_cache_bytes{alice}", "0+0x30"),
                ("cairn_tikv_tail_blocks{alice}", "0+0x30"),
            ])
            .silent_at("25m"),
        AlertTest::new("an observer has no resume key")
            .series(&[
                ("cairn_tikv_resumable{audit}", "0+0x30"),
                ("cairn_tikv_cache_bytes{audit}", "1000+0x30"),
                ("cairn_observer{audit}", "1+0x30"),
            ])
            .silent_at("25m"),
        AlertTest::new("TiKV is unreachable, for which there is another alert")
            .series(&[
                ("cairn_tikv_resumable{alice}", "0+0x30"),
                ("cairn_tikv_cache_bytes{alice}", "1000+0x30"),
                ("cairn_store_reachable{alice}", "0+0x30"),
            ])
            .silent_at("25m"),
    ],
};
