//! Writes the rules for Prometheus, for the Prometheus operator, and for the documentation.

use std::fmt::Write;

use serde_json::{Value, json};

use super::{Alert, Group, Recording, Scope};

/// A rule file for Prometheus.
#[must_use]
pub fn file(groups: &[Group], scope: Scope<'_>) -> String {
    let mut text = String::from(
        "# Alerts and recording rules of Cairn. Generated from dashboards/src/rules. docs/reference/alerts.md describes them.\n\
         groups:\n",
    );
    // Writing to a String cannot fail.
    let _ = groups.iter().try_for_each(|group| write_group(&mut text, group, scope));
    text
}

fn write_group(text: &mut String, group: &Group, scope: Scope<'_>) -> std::fmt::Result {
    writeln!(text, "- name: cairn.{}\n  rules:", group.name)?;
    for Recording { name, expression, .. } in &group.recordings {
        writeln!(text, "  - record: {name}")?;
        write_expression(text, &scope.expression(expression))?;
    }
    for alert in group.alerts {
        writeln!(text, "  - alert: {}", alert.name)?;
        write_expression(text, &expression(alert, scope))?;
        writeln!(text, "    for: {}", alert.hold)?;
        writeln!(text, "    labels:\n      severity: {}", alert.severity.label())?;
        writeln!(text, "    annotations:")?;
        for (name, value) in annotations(alert) {
            writeln!(text, "      {name}: {}", quoted(&value))?;
        }
    }
    Ok(())
}

fn write_expression(text: &mut String, expression: &str) -> std::fmt::Result {
    writeln!(text, "    expr: |-")?;
    expression.lines().try_for_each(|line| writeln!(text, "      {line}"))
}

/// The spec of a PrometheusRule. `prefix` makes the names of the groups unique in Prometheus.
#[must_use]
pub fn value(groups: &[Group], prefix: &str, scope: Scope<'_>) -> Value {
    let recording = |recording: &Recording| json!({ "record": recording.name, "expr": scope.expression(&recording.expression) });
    let alert = |alert: &Alert| {
        json!({
            "alert": alert.name,
            "expr": expression(alert, scope),
            "for": alert.hold,
            "labels": { "severity": alert.severity.label() },
            "annotations": annotations(alert).into_iter().collect::<serde_json::Map<_, _>>(),
        })
    };
    let groups = groups.iter().map(|group| {
        let recordings = group.recordings.iter().map(recording);
        let rules: Vec<_> = recordings.chain(group.alerts.iter().map(alert)).collect();
        json!({ "name": format!("{prefix}.{}", group.name), "rules": rules })
    });
    json!({ "groups": groups.collect::<Vec<_>>() })
}

fn expression(alert: &Alert, scope: Scope<'_>) -> String {
    let one = matches!(scope, Scope::One(..));
    scope.expression(alert.cluster_expression.filter(|_| one).unwrap_or(alert.expression))
}

pub(super) fn annotations(alert: &Alert) -> [(String, Value); 3] {
    [
        ("summary".to_owned(), alert.summary.into()),
        ("description".to_owned(), alert.description.into()),
        ("runbook_url".to_owned(), alert.runbook().into()),
    ]
}

/// A string for YAML: every JSON string is one.
pub(super) fn quoted(value: &Value) -> String {
    value.to_string()
}

/// The tables of docs/reference/alerts.md, one per group.
#[must_use]
pub fn table() -> String {
    let mut text = String::new();
    for group in super::validators().iter().chain(&super::operator()) {
        let _ =
            writeln!(text, "| {} | severity | after | meaning |\n|---|---|---|---|", group.name);
        for alert in group.alerts {
            let Alert { name, severity, hold, summary, .. } = alert;
            let _ = writeln!(
                text,
                "| [{name}](../runbooks/{name}.md) | {} | {} | {} |",
                severity.label(),
                if *hold == "0m" { "at once" } else { hold },
                untemplated(summary).replace(" of *namespace*/*cluster*", "").trim_end_matches('.')
            );
        }
        text.push('\n');
    }
    text
}

/// Replaces the placeholders of an annotation by constant text.
fn untemplated(text: &str) -> String {
    let mut plain = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{") {
        let (inside, after) = after.split_once("}}").unwrap_or((after, ""));
        plain.push_str(before);
        match inside.split_once("$labels.").and_then(|it| it.1.split_whitespace().next()) {
            Some(label) => _ = write!(plain, "*{}*", label.trim_start_matches("cairndb_io_")),
            None => plain.push('…'),
        }
        rest = after;
    }
    plain + rest
}
