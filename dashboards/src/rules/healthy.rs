//! Series of healthy federations, from their foundation to an update. No alert may fire for them.

/// A healthy federation or operator.
pub(super) struct Scenario {
    pub(super) name: &'static str,
    /// Series with their values, one per minute.
    pub(super) series: Vec<(String, String)>,
}

/// The duration of each scenario in minutes. It is longer than any alert holds back.
pub(super) const MINUTES: usize = 80;

const VALIDATORS: [&str; 4] = ["alice", "bob", "carol", "dave"];

/// Values in the notation of promtool (`start+increment`), and the metrics that have them.
type Values = (&'static str, &'static [&'static str]);

/// Metrics that are the same in each state.
const ALWAYS: &[Values] = &[
    ("1", &["up", "cairn_build_info{version=\"0.1.0\"}"]),
    ("1000", &["process_start_time_seconds"]),
    ("60", &["process_open_fds"]),
    ("1048576", &["process_max_fds"]),
    (
        "0",
        &[
            "cairn_pending_transactions",
            "cairn_pending_bytes",
            "cairn_tls_certificate_expiry_seconds",
            "cairn_store_damaged_rows_total",
            "cairn_store_repaired_total",
            "cairn_tikv_tail_age_seconds",
            "cairn_log_recoveries_total",
            "cairn_duplicate_identity",
            "cairn_order_absent",
            "cairn_search_off",
            "cairn_reads_only",
            "cairn_clock_offset_seconds",
            "cairn_clock_jump_seconds",
            "cairn_ledger_ahead_seconds",
        ],
    ),
];

/// After the validator has received its genesis.
const FOUNDED: &[Values] = &[
    (
        "1",
        &[
            "cairn_voting",
            "cairn_ready",
            "cairn_quorum",
            "cairn_quorum_margin",
            "cairn_order_has_leader",
            "cairn_store_reachable",
        ],
    ),
    ("3", &["cairn_peers_connected", "cairn_protocol"]),
    ("4", &["cairn_validators", "cairn_voting_power", "cairn_voting_power_reachable"]),
    ("50000", &["cairn_pending_transactions_max"]),
    ("67108864", &["cairn_pending_bytes_max"]),
    ("20000000000", &["cairn_data_size_bytes"]),
];

/// Without write requests.
const IDLE: &[Values] = &[
    ("500", &["cairn_height", "cairn_best_peer_height", "cairn_search_height"]),
    ("15000000000", &["cairn_data_free_bytes"]),
    (
        "900",
        &[
            "cairn_rounds_count",
            "cairn_rounds_sum",
            "cairn_decision_seconds_count",
            "cairn_commit_latency_seconds_count",
        ],
    ),
    (
        "850",
        &[
            "cairn_decision_seconds_bucket{le=\"0.5\"}",
            "cairn_commit_latency_seconds_bucket{le=\"1.0\"}",
        ],
    ),
    (
        "900",
        &[
            "cairn_decision_seconds_bucket{le=\"+Inf\"}",
            "cairn_commit_latency_seconds_bucket{le=\"+Inf\"}",
        ],
    ),
    (
        "5000",
        &[
            "cairn_fsync_seconds_count{class=\"journal\"}",
            "cairn_fsync_seconds_bucket{class=\"journal\",le=\"0.01\"}",
            "cairn_fsync_seconds_bucket{class=\"journal\",le=\"+Inf\"}",
        ],
    ),
    ("70", &["cairn_http_requests_total{route=\"v2/transactions\",status=\"202\"}"]),
    ("2", &["cairn_http_requests_total{route=\"v2/transactions\",status=\"503\"}"]),
];

/// Under load: one proposal in ten is late, and one response in ten thousand is a 5xx.
const BUSY: &[Values] = &[
    ("500+120", &["cairn_height", "cairn_best_peer_height"]),
    ("400+120", &["cairn_search_height"]),
    ("15000000000+0", &["cairn_data_free_bytes"]),
    (
        "0+120",
        &[
            "cairn_rounds_count",
            "cairn_decision_seconds_count",
            "cairn_decision_seconds_bucket{le=\"+Inf\"}",
        ],
    ),
    ("0+400", &["cairn_batches_total{path=\"log\"}"]),
    ("0+8", &["cairn_batches_total{path=\"direct\"}"]),
    ("0+132", &["cairn_rounds_sum"]),
    ("0+119", &["cairn_decision_seconds_bucket{le=\"0.5\"}"]),
    (
        "0+40000",
        &["cairn_commit_latency_seconds_count", "cairn_commit_latency_seconds_bucket{le=\"+Inf\"}"],
    ),
    ("0+39500", &["cairn_commit_latency_seconds_bucket{le=\"1.0\"}"]),
    (
        "0+600",
        &[
            "cairn_fsync_seconds_count{class=\"journal\"}",
            "cairn_fsync_seconds_bucket{class=\"journal\",le=\"+Inf\"}",
        ],
    ),
    ("0+598", &["cairn_fsync_seconds_bucket{class=\"journal\",le=\"0.01\"}"]),
    ("0+10000", &["cairn_http_requests_total{route=\"v2/transactions\",status=\"202\"}"]),
    ("0+1", &["cairn_http_requests_total{route=\"v2/transactions\",status=\"503\"}"]),
    ("12000", &["cairn_pending_transactions"]),
];

/// With `order = "direct"`.
const DIRECT: &[Values] = &[
    ("1", &["cairn_order_absent"]),
    ("0", &["cairn_order_has_leader", "cairn_batches_total{path=\"log\"}"]),
    ("0+400", &["cairn_batches_total{path=\"direct\"}"]),
];

/// Before the validator has received its genesis: unknown values are 0.
const FOUNDING: &[Values] = &[(
    "0",
    &[
        "cairn_voting",
        "cairn_ready",
        "cairn_quorum",
        "cairn_order_has_leader",
        "cairn_protocol",
        "cairn_store_reachable",
        "cairn_peers_connected",
        "cairn_validators",
        "cairn_voting_power",
        "cairn_voting_power_reachable",
        "cairn_quorum_margin",
        "cairn_pending_transactions_max",
        "cairn_pending_bytes_max",
        "cairn_data_size_bytes",
        "cairn_data_free_bytes",
        "cairn_height",
        "cairn_best_peer_height",
        "cairn_search_height",
    ],
)];

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, series| Scenario { name, series };
    vec![
        scenario("a federation under load", federation(&[ALWAYS, FOUNDED, BUSY], &constant)),
        scenario(
            "a federation without a log",
            federation(&[ALWAYS, FOUNDED, BUSY, DIRECT], &constant),
        ),
        scenario(
            "a federation without write requests",
            federation(&[ALWAYS, FOUNDED, IDLE], &constant),
        ),
        scenario(
            "a federation that waits for its genesis",
            federation(&[ALWAYS, FOUNDING], &constant),
        ),
        scenario(
            "a federation shortly after its start",
            federation(&[ALWAYS, FOUNDED, BUSY], &|_, values| {
                format!("_x{} {values}x20", MINUTES - 20)
            }),
        ),
        scenario(
            "a suspended federation, whose pods and targets are gone",
            federation(&[ALWAYS, FOUNDED, IDLE], &|_, values| format!("{values}x20 stale")),
        ),
        scenario("a rolling update", federation(&[ALWAYS, FOUNDED, BUSY], &updated)),
        scenario("an operator of two replicas", operator()),
        scenario(
            "a federation beside other programs with problems",
            [federation(&[ALWAYS, FOUNDED, IDLE], &constant), other_programs()].concat(),
        ),
    ]
}

/// The values go on for the whole scenario.
fn constant(_: usize, values: &str) -> String {
    format!("{values}x{MINUTES}")
}

/// Each pod is replaced ten minutes after the one before it, which takes two minutes. Counters that begin at
/// 0 are reset.
fn updated(validator: usize, values: &str) -> String {
    let restart = 30 + 10 * validator;
    let (first, more) = values.split_once('+').unwrap_or((values, "0"));
    let number = |text: &str| text.parse::<usize>().unwrap_or_default();
    let then = if first == "0" { 0 } else { number(first) + number(more) * (restart + 3) };
    format!("{values}x{restart} stale _ {then}+{more}x{}", MINUTES - restart)
}

/// The series of four validators. `complete` turns the number of a validator and `start+increment` into its
/// values for the whole scenario.
fn federation(
    metrics: &[&[Values]],
    complete: &dyn Fn(usize, &str) -> String,
) -> Vec<(String, String)> {
    let mut series = vec![];
    for (number, validator) in VALIDATORS.into_iter().enumerate() {
        // A later definition of a metric replaces an earlier one.
        let mut series_values = std::collections::BTreeMap::new();
        for (values, names) in metrics.iter().copied().flatten() {
            let constant = !values.contains(['+', '-']);
            let values = if constant { format!("{values}+0") } else { (*values).to_owned() };
            series_values.extend(names.iter().map(|name| (*name, values.clone())));
        }
        for (name, values) in series_values {
            let name = match name.split_once('{') {
                Some((name, labels)) => format!("{name}{{{validator}, {labels}"),
                None => format!("{name}{{{validator}}}"),
            };
            series.push((name, complete(number, &values)));
        }
    }
    series.push(("cairn_operator_build_info{a, version=\"0.1.0\"}".to_owned(), constant(0, "1+0")));
    series
}

/// Series of other programs that the same Prometheus scrapes: they are down, restart, or lack file
/// descriptors.
fn other_programs() -> Vec<(String, String)> {
    let series = [
        ("up{job=\"machines\",instance=\"n1\"}", "0+0x80"),
        ("up{job=\"machines\",instance=\"n2\"}", "1+0x80"),
        ("process_start_time_seconds{job=\"machines\",instance=\"n2\"}", "1000+60x80"),
        ("process_open_fds{job=\"machines\",instance=\"n2\"}", "1024+0x80"),
        ("process_max_fds{job=\"machines\",instance=\"n2\"}", "1024+0x80"),
    ];
    series.map(|(name, values)| (name.to_owned(), values.to_owned())).into()
}

/// The Lease passes to the other replica, and the API server is unreachable for a moment.
fn operator() -> Vec<(String, String)> {
    #[rustfmt::skip]
    let series = [
        ("cairn_operator_build_info{a, version=\"0.1.0\"}", "1+0x80"),
        ("cairn_operator_build_info{b, version=\"0.1.0\"}", "1+0x80"),
        ("cairn_operator_leader{a}", "1+0x40 0+0x39"),
        ("cairn_operator_leader{b}", "0+0x41 1+0x38"),
        ("cairn_operator_errors_total{a, kind=\"lost\"}", "_x40 1+0x40"),
        ("cairn_operator_errors_total{a, kind=\"trouble\"}", "_x20 2+0x10 4+0x49"),
        ("cairn_operator_watch_failures_total{a, kind=\"pods\"}", "_x20 3+0x60"),
        ("cairn_operator_pass_age_seconds{a}", "0+0x40 2+0x3 0+0x36"),
        ("cairn_operator_crd_missing{a}", "0+0x80"),
        ("cairn_operator_crd_outdated{a}", "0+0x80"),
        ("cairn_operator_clusters_undecodable{a}", "0+0x80"),
        ("cairn_operator_ledger_condition{a, type=\"Ready\", reason=\"Ready\"}", "1+0x40 stale _x3 1+0x35"),
        ("cairn_operator_ledger_condition{a, type=\"Ready\", reason=\"Crashed\"}", "_x40 1+0x3 stale"),
    ];
    series.map(|(name, values)| (name.to_owned(), values.to_owned())).into()
}
