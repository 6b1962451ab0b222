//! Writes the tests of all rules as unit tests for `promtool test rules`.

use std::fmt::Write;

use serde_json::{Value, json};

use super::{
    Alert, AlertTest, ExpectedAlert, Group, Recording, RecordingTest, Scope, healthy, operator,
    validators, write,
};

/// The namespace and the cluster of the tests.
const NAMESPACE: &str = "ledgers";
const CLUSTER: &str = "demo";
/// A second cluster with the same series. The rules of [`CLUSTER`] alone must ignore it.
const OTHER_CLUSTER: &str = "other";

/// The evaluation interval of a file of tests. `promtool` evaluates all rules at each interval, so tests that
/// last for hours have a file with a long one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interval {
    /// One minute.
    Minute,
    /// One hour.
    Hour,
}

impl Interval {
    /// The interval for a test whose series have this step.
    fn for_step(step: &str) -> Self {
        if step.ends_with('h') || step == "10m" { Self::Hour } else { Self::Minute }
    }
}

/// The tests for these rule files, whose rules apply to `scope`: all clusters, or [`CLUSTER`]. For a single
/// cluster, only the tests in which an alert fires are written.
#[must_use]
pub fn tests(files: &[&str], scope: Scope<'_>, interval: Interval) -> String {
    let evaluation_interval = if interval == Interval::Hour { "1h" } else { "1m" };
    let mut text = format!(
        "# Unit tests for promtool. Generated from dashboards/src/rules.\nrule_files: [{}]\nevaluation_interval: {evaluation_interval}\ntests:\n",
        files.join(", ")
    );
    let mut groups = validators();
    if scope == Scope::All {
        groups.extend(operator());
    }
    // Writing to a String cannot fail.
    let _ = write_tests(&mut text, &groups, scope, interval);
    if scope == Scope::All && interval == Interval::Minute {
        let _ = write_healthy(&mut text);
    }
    text
}

fn write_tests(
    text: &mut String,
    groups: &[Group],
    scope: Scope<'_>,
    interval: Interval,
) -> std::fmt::Result {
    for group in groups {
        let recordings = group.recordings.iter();
        let tests = recordings.flat_map(|it| it.tests.iter().map(move |test| (it, test)));
        for (recording, test) in tests.filter(|(_, test)| Interval::for_step(test.step) == interval)
        {
            write_recording_test(text, recording, test, scope)?;
        }
        let tests = group.alerts.iter().flat_map(|it| it.tests.iter().map(move |test| (it, test)));
        for (alert, test) in tests.filter(|(_, test)| Interval::for_step(test.step) == interval) {
            if scope == Scope::All || !test.fires.is_empty() {
                write_alert_test(text, alert, test, scope)?;
            }
        }
    }
    Ok(())
}

fn write_healthy(text: &mut String) -> std::fmt::Result {
    for scenario in healthy::scenarios() {
        write_head(text, &format!("nothing fires: {}", scenario.name), "1m")?;
        for (series, values) in &scenario.series {
            write_series(text, series, values, Scope::All)?;
        }
        writeln!(text, "  promql_expr_test:")?;
        for at in ["20m", "66m", "80m"] {
            writeln!(text, "  - expr: 'ALERTS{{alertstate=\"firing\"}}'\n    eval_time: {at}")?;
        }
    }
    Ok(())
}

fn write_head(text: &mut String, name: &str, step: &str) -> std::fmt::Result {
    let name = write::quoted(&Value::from(name));
    writeln!(text, "- name: {name}\n  interval: {step}\n  input_series:")
}

fn write_series(
    text: &mut String,
    series: &str,
    values: &str,
    scope: Scope<'_>,
) -> std::fmt::Result {
    let clusters = if scope == Scope::All { &[CLUSTER][..] } else { &[CLUSTER, OTHER_CLUSTER] };
    for cluster in clusters {
        let series = with_all_labels(series, cluster);
        writeln!(text, "  - series: '{series}'\n    values: '{values}'")?;
    }
    Ok(())
}

fn write_alert_test(
    text: &mut String,
    alert: &Alert,
    test: &AlertTest,
    scope: Scope<'_>,
) -> std::fmt::Result {
    write_head(text, &format!("{}: {}", alert.name, test.why), test.step)?;
    for (series, values) in test.series {
        write_series(text, series, values, scope)?;
    }
    writeln!(
        text,
        "  alert_rule_test:\n  - eval_time: {}\n    alertname: {}",
        test.at, alert.name
    )?;
    if test.fires.is_empty() {
        return Ok(());
    }
    writeln!(text, "    exp_alerts:")?;
    for expected in test.fires {
        let labels = labels(alert, expected);
        let annotations = write::annotations(alert).into_iter().map(|(name, value)| {
            let template = value.as_str().unwrap_or_default();
            (name, Value::from(render(template, &labels, expected.value)))
        });
        let annotations: serde_json::Map<_, _> = annotations.collect();
        let mut labels = labels;
        labels.push(("severity", alert.severity.label()));
        let labels: serde_json::Map<_, _> =
            labels.into_iter().map(|(name, value)| (name.to_owned(), json!(value))).collect();
        writeln!(text, "    - exp_labels: {}", Value::Object(labels))?;
        writeln!(text, "      exp_annotations: {}", Value::Object(annotations))?;
    }
    Ok(())
}

fn write_recording_test(
    text: &mut String,
    recording: &Recording,
    test: &RecordingTest,
    scope: Scope<'_>,
) -> std::fmt::Result {
    let Recording { name, .. } = recording;
    write_head(text, &format!("{name} is {}", test.value), test.step)?;
    for (series, values) in test.series {
        write_series(text, series, values, scope)?;
    }
    let mut labels = vec![("namespace", NAMESPACE), ("cairndb_io_cluster", CLUSTER)];
    labels.extend(test.labels);
    let labels: Vec<_> = labels.iter().map(|(name, value)| format!("{name}=\"{value}\"")).collect();
    let labels = labels.join(",");
    // Rounded, because Prometheus adds floats in any order.
    let expression = format!("round({name}{{{labels}}}, 0.001)");
    writeln!(text, "  promql_expr_test:\n  - expr: '{expression}'\n    eval_time: {}", test.at)?;
    writeln!(text, "    exp_samples:\n    - labels: '{{{labels}}}'\n      value: {}", test.value)
}

/// Replaces the short form `name{alice, more="labels"}` by the series with all its labels. Series that begin
/// with the label `job` belong to other programs, and are complete.
fn with_all_labels(series: &str, cluster: &str) -> String {
    let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
    let labels = labels.trim_end_matches('}');
    if labels.starts_with("job=") {
        return series.to_owned();
    }
    let (instance, more) = labels.split_once(',').unwrap_or((labels, ""));
    let mut all = if name.starts_with("cairn_operator_") {
        format!("namespace=\"cairn-system\",job=\"cairn-operator\",instance=\"{instance}\"")
    } else {
        format!(
            "namespace=\"{NAMESPACE}\",cairndb_io_cluster=\"{cluster}\",cairndb_io_validator=\"{instance}\",job=\"{NAMESPACE}/{cluster}\",instance=\"{instance}\""
        )
    };
    if name.starts_with("cairn_operator_ledger_") {
        all += &format!(",ledger_namespace=\"{NAMESPACE}\",ledger=\"{cluster}\"");
    }
    if !more.is_empty() {
        all += ",";
        all += more.trim();
    }
    format!("{name}{{{all}}}")
}

/// The labels of a firing alert, without its severity.
fn labels(alert: &Alert, expected: &ExpectedAlert) -> Vec<(&'static str, &'static str)> {
    let of_the_operator = operator::ALERTS.iter().any(|other| other.name == alert.name);
    let mut labels = if of_the_operator {
        vec![]
    } else {
        vec![("namespace", NAMESPACE), ("cairndb_io_cluster", CLUSTER)]
    };
    labels.extend(expected.labels);
    labels
}

/// Renders an annotation, as Prometheus does.
fn render(template: &str, labels: &[(&str, &str)], value: &str) -> String {
    let mut filled = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{ ") {
        let (inside, after) = after.split_once(" }}").unwrap_or((after, ""));
        let label = inside.strip_prefix("$labels.");
        let of =
            |label: &str| labels.iter().find(|(name, _)| *name == label).map_or("", |(_, v)| v);
        filled.push_str(before);
        filled.push_str(label.map_or(value, of));
        rest = after;
    }
    filled + rest
}
