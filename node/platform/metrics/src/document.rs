//! The documentation of the metrics.

use std::fmt::Write;

use crate::{Described, Values};

/// A table in Markdown with one row per metric.
#[must_use]
pub fn document(described: &[Described]) -> String {
    let mut table =
        String::from("| metric | kind | unit | labels | meaning |\n|---|---|---|---|---|\n");
    for metric in described {
        let labels: Vec<_> = metric
            .labels
            .iter()
            .map(|(name, values)| match values {
                Values::Of(values) => format!("`{name}`: {}", values.join(", ")),
                Values::UpTo(_, what) => format!("`{name}`: {what}"),
            })
            .collect();
        let Described { name, kind, unit, help, .. } = metric;
        // Writing to a String cannot fail.
        let _ = writeln!(
            table,
            "| `{name}` | {} | {unit} | {} | {help} |",
            kind.word(),
            labels.join("; ")
        );
    }
    table
}
