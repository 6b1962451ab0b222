//! Every metric in a dashboard exists and has the labels that are used.

use std::collections::{BTreeMap, BTreeSet};

use cairn_dashboards::boards;
use cairn_metrics::{Described, Kind, Values};
use rusty_promql_parser::{LabelMatchOp, LabelMatcher};

use crate::promql;

/// Series that Prometheus creates: firing alerts, and whether a scrape succeeded.
const PROMETHEUS_SERIES: &[&str] = &["ALERTS", "up"];

/// Labels that the scrape configuration adds: docs/guides/monitoring.md.
const TARGET_LABELS: &[&str] = &[
    "job",
    "instance",
    "namespace",
    "cairndb_io_cluster",
    "cairndb_io_validator",
    "cairndb_io_observer",
    "cairndb_io_sink",
    "cairndb_io_gateway",
];

/// Metrics that are on no dashboard, with the reason.
const NOT_SHOWN: &[(&str, &str)] = &[
    ("process_virtual_memory_bytes", "address space costs nothing and limits nothing"),
    ("cairn_accounts_height", "by default the index is behind whenever nothing reads it"),
    ("cairn_clock_jump_seconds", "its alert matters; the offset between clocks is shown"),
    ("cairn_ledger_ahead_seconds", "it is 0 unless its alert fires"),
    ("cairn_expiry_wait_seconds", "the wait ends by itself within an hour"),
    ("cairn_reads_only", "the free space, which decides it, is shown"),
    (
        "cairn_search_repairs_total",
        "the index repairs itself, and the status counts it with other damage",
    ),
    ("cairn_store_scrubbed_timestamp_seconds", "the blocks that the scrub reads are shown"),
    ("cairn_signer_failing", "few validators have a signer, and its alert matters"),
    ("cairn_signer_requests_total", "it is compared with the bill of a KMS"),
    ("cairn_delegation_expiry_seconds", "it matters only after the alert for the signer"),
    (
        "cairn_operator_restore_rehearsals",
        "its alert matters; `kubectl get rehearsal` has the names",
    ),
    ("cairn_tikv_sidecar_build_info", "it is the operator's version"),
    ("cairn_tikv_store_capacity_bytes", "its alert matters; the free space is shown"),
    ("cairn_operator_ledger_condition", "it names the ledger in an alert; the counts are shown"),
    ("cairn_operator_ledger_not_restorable", "its alert matters"),
    ("cairn_operator_ledger_last_backup_timestamp_seconds", "`kubectl cairn status` shows it"),
    ("cairn_operator_ledger_backup_schedules", "its alerts matter"),
    ("cairn_operator_ledger_restore_rehearsals", "its alert matters"),
    ("cairn_operator_ledger_tikv_certificate_expiry_seconds", "its alert matters"),
    ("cairn_recoveries", "it changes only when the members sign a recovery"),
    (
        "cairn_operator_backup_schedules",
        "its alerts matter; `kubectl get ledgerbackupschedules` has the names",
    ),
];

/// All metrics of validators and the operator, by the names of their series.
fn known() -> BTreeMap<String, Described> {
    let validator = cairn_telemetry::metrics::Metrics::new();
    let operator = cairn_operator::metrics::Metrics::new();
    let tikv = cairn_operator::metrics::TikvMetrics::new();
    let all = validator.described().iter().chain(operator.described()).chain(tikv.described());
    all.flat_map(|metric| metric.series_names().into_iter().map(|name| (name, metric.clone())))
        .collect()
}

/// What is wrong with a matcher, if anything.
fn wrong(metric: &Described, matcher: &LabelMatcher) -> Option<String> {
    let LabelMatcher { name, op, value } = matcher;
    if TARGET_LABELS.contains(&name.as_str()) || (name == "le" && metric.kind == Kind::Histogram) {
        return None;
    }
    let Some((_, values)) = metric.labels.iter().find(|(label, _)| label == name) else {
        return Some(format!("{} has no label {name}", metric.name));
    };
    let Values::Of(values) = values else { return None };
    let plain = matches!(op, LabelMatchOp::Equal | LabelMatchOp::NotEqual);
    (plain && !values.contains(&value.as_str()))
        .then(|| format!("{name} of {} is never {value}", metric.name))
}

#[test]
fn every_metric_and_label_in_every_expression_exists() {
    let known = known();
    for board in boards::all() {
        for (title, expression, _) in board.queries() {
            let place = format!("{} / {title}", board.title);
            let parsed = promql::parse(expression)
                .unwrap_or_else(|error| panic!("{place}: {error}: {expression}"));
            for selector in promql::selectors(&parsed) {
                let series = selector.name().expect("a selector without a name matches all series");
                if PROMETHEUS_SERIES.contains(&series) {
                    continue;
                }
                let metric = known.get(series);
                let metric =
                    metric.unwrap_or_else(|| panic!("{place}: no metric has the name {series}"));
                let matchers = selector.vector.matchers.iter();
                let wrong: Vec<_> = matchers.filter_map(|matcher| wrong(metric, matcher)).collect();
                assert!(wrong.is_empty(), "{place}: {wrong:?}");
            }
            let labels: Vec<_> = known.values().flat_map(|metric| metric.labels).collect();
            for label in promql::groupings(&parsed) {
                let of_a_metric = labels.iter().any(|(name, _)| *name == label);
                let there = of_a_metric || label == "le" || TARGET_LABELS.contains(&label);
                assert!(there, "{place}: no metric has the label {label}");
            }
        }
    }
}

#[test]
fn every_metric_is_on_a_dashboard_or_has_a_reason_to_be_missing() {
    let known = known();
    let boards = boards::all();
    let mut shown = BTreeSet::new();
    for (_, expression, _) in boards.iter().flat_map(boards::Dashboard::queries) {
        let parsed = promql::parse(expression).unwrap();
        let names = promql::selectors(&parsed).into_iter().filter_map(|s| known.get(s.name()?));
        shown.extend(names.map(|metric| metric.name));
    }
    let is_left_out = |name: &str| NOT_SHOWN.iter().any(|(left_out, _)| *left_out == name);
    let names = known.values().map(|metric| metric.name);
    let wrong: BTreeSet<_> =
        names.filter(|name| shown.contains(name) == is_left_out(name)).collect();
    assert!(wrong.is_empty(), "must be either on a dashboard or in NOT_SHOWN: {wrong:?}");
}

#[test]
fn unknown_names_are_detected() {
    let known = known();
    #[rustfmt::skip]
    let table = [
        ("cairn_height", true, "a gauge has one series name"),
        ("cairn_rounds_bucket", true, "a histogram has buckets"),
        ("cairn_rounds", false, "a histogram has no series of its own name"),
        ("cairn_height_bucket", false, "a gauge has no buckets"),
        ("cairn_heigth", false, "a typo"),
    ];
    for (series, there, why) in table {
        assert_eq!(known.contains_key(series), there, "{series}: {why}");
    }
    #[rustfmt::skip]
    let table = [
        (r#"cairn_appends_total{outcome="done"}"#, true, "an existing value"),
        (r#"cairn_appends_total{outcome="well"}"#, false, "no such outcome"),
        (r#"cairn_appends_total{kind="done"}"#, false, "no such label"),
        (r#"cairn_http_requests_total{status=~"5.."}"#, true, "a pattern on a label without fixed values"),
        (r#"cairn_height{le="1"}"#, false, "a gauge has no buckets"),
    ];
    for (expression, sound, why) in table {
        let parsed = promql::parse(expression).unwrap();
        let selector = &promql::selectors(&parsed)[0];
        let found = wrong(&known[selector.name().unwrap()], &selector.vector.matchers[0]);
        assert_eq!(found.is_none(), sound, "{expression}: {why}: {found:?}");
    }
}
