//! docs/reference/metrics.md is up to date, and other documents name only existing metrics.

use std::{collections::BTreeSet, fs, path::PathBuf};

use cairn_metrics::{Described, document};

/// The metrics of a validator, of the operator, and of the sidecar of a PD.
fn lists() -> [Vec<Described>; 3] {
    [
        cairn_telemetry::metrics::Metrics::new().described().to_vec(),
        cairn_operator::metrics::Metrics::new().described().to_vec(),
        cairn_operator::metrics::TikvMetrics::new().described().to_vec(),
    ]
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn text() -> String {
    let [validator, mut operator, mut tikv] = lists();
    for list in [&mut operator, &mut tikv] {
        list.retain(|metric| !metric.name.starts_with("process_"));
    }
    let most: usize = validator.iter().map(Described::series_max).sum();
    format!(
        "# Metrics\n\n\
         Generated from the lists in `node/platform/telemetry/src/metrics.rs` and `operator/src/metrics.rs` by `make dashboards`.\n\n\
         Both endpoints serve OpenMetrics to clients that accept it, as Prometheus does, and the older text format of\n\
         Prometheus to others. A histogram has the series `_bucket`, `_sum` and `_count`. Counters start at zero with each\n\
         process.\n\n\
         ## Validator\n\n\
         `GET /metrics` on its admin port (9986). An observer has the same endpoint, and `cairn sink postgres --listen` serves the\n\
         metrics of its sink.\n\n\
         Labels never contain data of clients. With 31 validators, every route answered with every status, and every kind of\n\
         TiKV failure, a validator has at most {most} series. `cairn_commit_latency_seconds` has exemplars: for each bucket\n\
         the id of the slowest transaction of a block.\n\n\
         {}\n\
         ## Operator\n\n\
         `GET /metrics` on its port 8080. It also has the `process_` metrics of a validator.\n\n\
         {}\n\
         ## Managed TiKV\n\n\
         `GET /metrics` on port 9988 of each PD's pod.\n\n\
         {}",
        document(&validator),
        document(&operator),
        document(&tikv)
    )
}

#[test]
fn the_metrics_reference_is_up_to_date() {
    let path = root().join("docs/reference/metrics.md");
    cairn_testing::assert_golden(&path, &text());
}

/// The words of a text that look like names of metrics.
fn named(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    let ends = ["_total", "_seconds", "_bytes", "_bucket", "_sum", "_count"];
    words.filter(move |word| {
        word.starts_with("cairn_") && ends.iter().any(|end| word.ends_with(end))
    })
}

#[test]
fn documents_name_existing_metrics() {
    let lists = lists();
    let all = || lists.iter().flatten();
    let mut known: BTreeSet<String> = all().flat_map(Described::series_names).collect();
    known.extend(all().map(|metric| metric.name.to_owned()));
    let docs = [
        "docs",
        "docs/guides",
        "docs/internals",
        "docs/internals/decisions",
        "docs/reference",
        "docs/runbooks",
    ];
    let documents = docs.map(|folder| root().join(folder)).into_iter().chain([root()]);
    let mut seen = 0;
    for folder in documents {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            if entry.path().extension().is_none_or(|end| end != "md") {
                continue;
            }
            let text = fs::read_to_string(entry.path()).unwrap();
            for name in named(&text) {
                seen += 1;
                assert!(
                    known.contains(name),
                    "{}: no metric has the name {name}",
                    entry.path().display()
                );
            }
        }
    }
    assert!(seen > 40, "only {seen} names were found");
}
