//! The results of the scenarios: a table on the terminal, and in a Markdown file.

use std::{fmt::Write as _, fs, path::Path, time::Duration};

use crate::{catalogue::Definition, checker::CheckedLedger};

/// The result of a scenario.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It passed.
    Passed,
    /// It cannot run on this cluster, for this reason.
    Skipped(String),
    /// It failed, with this error.
    Failed(String),
}

/// One run of a scenario.
#[derive(Debug)]
pub(crate) struct ScenarioResult {
    pub(crate) outcome: Outcome,
    pub(crate) took: Duration,
    /// One for each federation that clients used.
    pub(crate) checked: Vec<CheckedLedger>,
}

/// All runs, in order.
#[derive(Default)]
pub(crate) struct Report(Vec<(&'static str, &'static str, ScenarioResult)>);

impl Report {
    pub(crate) fn add(&mut self, definition: &Definition, result: ScenarioResult) {
        self.0.push((definition.name, definition.title, result));
    }

    pub(crate) fn all_passed(&self) -> bool {
        !self.0.iter().any(|(_, _, result)| matches!(result.outcome, Outcome::Failed(_)))
    }

    /// The results as a Markdown table.
    pub(crate) fn table(&self) -> String {
        let mut text = String::from(
            "| scenario | what happens | outcome | took | longest silence | transactions checked | blocks | sent again |\n\
             |---|---|---|---|---|---|---|---|\n",
        );
        for (name, title, ScenarioResult { outcome, took, checked }) in &self.0 {
            let outcome = match outcome {
                Outcome::Passed => "passed",
                Outcome::Skipped(_) => "skipped",
                Outcome::Failed(_) => "FAILED",
            };
            let silence = checked.iter().map(|it| it.longest_silence).max().unwrap_or_default();
            let transactions: usize = checked.iter().map(|it| it.transactions).sum();
            let blocks: u64 = checked.iter().map(|it| it.blocks).sum();
            let again: usize = checked.iter().map(|it| it.again).sum();
            let took = took.as_secs_f64();
            let silence = silence.as_secs_f64();
            writeln!(
                text,
                "| {name} | {title} | {outcome} | {took:.0} s | {silence:.1} s | {transactions} | {blocks} | {again} |"
            )
            .expect("writing to a String does not fail");
        }
        text
    }

    /// Writes the document with the table.
    pub(crate) fn write(&self, file: &Path) -> anyhow::Result<()> {
        let text = format!(
            "# End-to-end scenarios on Kubernetes\n\n\
             Written by `make e2e REPORT=FILE`, from one run on a cluster of three nodes on\n\
             one machine of two cores. While each scenario runs, clients create and transfer assets through the\n\
             Service. Afterwards every acknowledged transaction must be on every validator, once, in the same\n\
             blocks. The longest silence is the longest time without an acknowledgement for any client.\n\n{}",
            self.table()
        );
        Ok(fs::write(file, text)?)
    }
}
