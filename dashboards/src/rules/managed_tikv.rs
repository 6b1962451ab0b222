//! Alerts for the TiKV of `spec.tikv.managed`. The sidecar of each PD reports all stores and members, so one is down
//! only if no sidecar sees it.

use super::{Alert, AlertTest, ExpectedAlert, Severity};

pub(super) const ALERTS: &[Alert] = &[STORE_FILLING, STORE_DOWN, PD_DOWN];

const CAPACITY: &str = r#"cairn_tikv_store_capacity_bytes{, store="s0"}"#;
const AVAILABLE: &str = r#"cairn_tikv_store_available_bytes{, store="s0"}"#;
const STORE_UP: &str = r#"cairn_tikv_store_up{, store="s0"}"#;
const PD_UP: &str = r#"cairn_tikv_pd_up{, member="p0"}"#;

const fn store(value: &'static str) -> ExpectedAlert {
    ExpectedAlert { labels: &[("store", "s0")], value }
}

/// PD places no more data on a store that has less than 20 % free.
const STORE_FILLING: Alert = Alert {
    name: "CairnTikvStoreFilling",
    severity: Severity::Warning,
    hold: "15m",
    expression: "
        min by (CLUSTER, store) (cairn_tikv_store_available_bytes{SCOPE} / cairn_tikv_store_capacity_bytes{SCOPE}) < 0.3
    ",
    cluster_expression: None,
    summary: "The TiKV store {{ $labels.store }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is filling up",
    description: "{{ $value | humanizePercentage }} of its volume is free. When the stores are full, the ledger takes no writes.",
    tests: &[
        AlertTest::new("a quarter is free")
            .series(&[(CAPACITY, "100+0x30"), (AVAILABLE, "25+0x30")])
            .fires_at("20m", &[store("25%")]),
        AlertTest::new("a compaction needs space for some minutes")
            .series(&[(CAPACITY, "100+0x30"), (AVAILABLE, "50+0x10 25+0x9 50+0x10")])
            .silent_at("20m"),
        AlertTest::new("a new store has not reported its size")
            .series(&[(CAPACITY, "0+0x30"), (AVAILABLE, "0+0x30")])
            .silent_at("20m"),
    ],
};

const STORE_DOWN: Alert = Alert {
    name: "CairnTikvStoreDown",
    severity: Severity::Warning,
    hold: "10m",
    expression: "max by (CLUSTER, store) (cairn_tikv_store_up{SCOPE}) == 0",
    cluster_expression: None,
    summary: "The TiKV store {{ $labels.store }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is down",
    description: "PD gets no heartbeat from it. If a second store fails, the ledger may stop.",
    tests: &[
        AlertTest::new("its node is gone")
            .series(&[(STORE_UP, "1 0+0x20")])
            .fires_at("15m", &[store("0")]),
        AlertTest::new("it restarts").series(&[(STORE_UP, "1+0x11 0+0x4 1+0x9")]).silent_at("15m"),
    ],
};

const PD_DOWN: Alert = Alert {
    name: "CairnTikvPdDown",
    severity: Severity::Warning,
    hold: "10m",
    expression: "max by (CLUSTER, member) (cairn_tikv_pd_up{SCOPE}) == 0",
    cluster_expression: None,
    summary: "The PD member {{ $labels.member }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is down",
    description: "TiKV works only while more than half of the members of PD do.",
    tests: &[
        AlertTest::new("its volume is lost")
            .series(&[(PD_UP, "1 0+0x20")])
            .fires_at("15m", &[ExpectedAlert { labels: &[("member", "p0")], value: "0" }]),
        AlertTest::new("it restarts").series(&[(PD_UP, "1+0x11 0+0x4 1+0x9")]).silent_at("15m"),
    ],
};
