//! Alerts and the recording rules that they use, with tests for each alert.
//!
//! From this list are generated the rule files for any Prometheus, the PrometheusRule of each
//! BlockchainCluster, the unit tests for `promtool`, and the table in docs/reference/alerts.md.
//!
//! This file has the model of a rule. `chain`, `order`, `validators`, `volumes`, `store`, `service`, `observers`,
//! `retention`, `sinks`, `gateways`, `links`, `managed_tikv`, `ledgers` and `operator` have the rules, `healthy` has series of healthy federations for which no alert may fire,
//! `write` writes the rule files, and `promtool` the unit tests.

mod chain;
mod gateways;
mod healthy;
mod ledgers;
mod links;
mod managed_tikv;
mod observers;
mod operator;
mod order;
mod promtool;
mod retention;
mod service;
mod sinks;
mod store;
mod validators;
mod volumes;
mod write;

pub use promtool::{Interval, tests};
pub use write::{file, table, value};

/// The repository on GitHub that has the runbooks. `images/build.py` sets it for the operator of a release.
const REPOSITORY: &str = match option_env!("RUNBOOKS_REPOSITORY") {
    Some(repository) => repository,
    None => "cairndb/cairn",
};

/// How urgent an alert is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Pages an operator: clients cannot write, or data will be lost.
    Critical,
    /// To be handled on the next working day.
    Warning,
}

impl Severity {
    /// The value of the label `severity`.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
        }
    }
}

/// An alerting rule. In expressions, `{SCOPE}` is replaced by the matchers of the cluster, and `CLUSTER` and
/// `VALIDATOR` by the labels that identify one.
#[derive(Clone, Copy, Debug)]
pub struct Alert {
    /// The name of the alert and of its runbook.
    pub name: &'static str,
    /// How urgent it is.
    pub severity: Severity,
    /// How long the expression must hold before the alert fires (`for` in Prometheus).
    pub hold: &'static str,
    /// The condition, in PromQL.
    pub expression: &'static str,
    /// Replaces `expression` in the rules of a single cluster, where the name of the cluster is known, so
    /// that missing targets can be detected.
    pub cluster_expression: Option<&'static str>,
    /// One line.
    pub summary: &'static str,
    /// What it means for users of the ledger.
    pub description: &'static str,
    /// Series for which it fires, and for which it does not.
    pub tests: &'static [AlertTest],
}

impl Alert {
    /// The URL of the runbook.
    #[must_use]
    pub fn runbook(&self) -> String {
        format!("https://github.com/{REPOSITORY}/blob/main/docs/runbooks/{}.md", self.name)
    }
}

/// A recording rule.
#[derive(Clone, Debug)]
pub struct Recording {
    /// The name of the recorded series: `level:metric:operations`.
    pub name: String,
    /// The recorded expression.
    pub expression: String,
    /// Series, and the value that is recorded for them.
    pub tests: &'static [RecordingTest],
}

/// A rule group: Prometheus evaluates its rules in order.
#[derive(Clone, Debug)]
pub struct Group {
    /// One word.
    pub name: &'static str,
    /// Evaluated first, because the alerts use them.
    pub recordings: Vec<Recording>,
    /// The alerts.
    pub alerts: &'static [Alert],
}

/// A unit test of an alert. A series is written `name{alice, more="labels"}`: the first label is the name of
/// the validator or operator process; the labels of the cluster are added.
#[derive(Clone, Copy, Debug)]
pub struct AlertTest {
    /// What is tested.
    pub why: &'static str,
    /// The interval between two values.
    pub step: &'static str,
    /// Series and their values, in the notation of promtool.
    pub series: &'static [(&'static str, &'static str)],
    /// The time of the evaluation.
    pub at: &'static str,
    /// The alerts that must fire at that time, and no others.
    pub fires: &'static [ExpectedAlert],
}

impl AlertTest {
    /// A test with one value a minute. [`Self::fires_at`] or [`Self::silent_at`] completes it.
    const fn new(why: &'static str) -> Self {
        Self { why, step: "1m", series: &[], at: "", fires: &[] }
    }

    const fn step(self, step: &'static str) -> Self {
        Self { step, ..self }
    }

    const fn series(self, series: &'static [(&'static str, &'static str)]) -> Self {
        Self { series, ..self }
    }

    const fn fires_at(self, at: &'static str, fires: &'static [ExpectedAlert]) -> Self {
        Self { at, fires, ..self }
    }

    const fn silent_at(self, at: &'static str) -> Self {
        self.fires_at(at, &[])
    }
}

/// An alert that must fire.
#[derive(Clone, Copy, Debug)]
pub struct ExpectedAlert {
    /// Its labels, without those of the rule and the cluster.
    pub labels: &'static [(&'static str, &'static str)],
    /// Its value, as formatted in the annotations.
    pub value: &'static str,
}

/// An alert for the whole cluster.
const fn cluster(value: &'static str) -> ExpectedAlert {
    ExpectedAlert { labels: &[], value }
}

/// An alert for the validator `alice`.
const fn alice(value: &'static str) -> ExpectedAlert {
    ExpectedAlert { labels: &[("cairndb_io_validator", "alice")], value }
}

/// A unit test of a recording rule.
#[derive(Clone, Copy, Debug)]
pub struct RecordingTest {
    /// The interval between two values.
    pub step: &'static str,
    /// Series and their values.
    pub series: &'static [(&'static str, &'static str)],
    /// The time of the evaluation.
    pub at: &'static str,
    /// Labels of the recorded series, without those of the cluster.
    pub labels: &'static [(&'static str, &'static str)],
    /// The recorded value.
    pub value: f64,
}

/// The clusters that rules apply to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope<'a> {
    /// Every cluster that Prometheus scrapes.
    All,
    /// The cluster of this namespace and name.
    One(&'a str, &'a str),
}

impl Scope<'_> {
    /// Replaces the placeholders of an expression.
    #[must_use]
    pub fn expression(self, template: &str) -> String {
        let selector = match self {
            Self::All => String::new(),
            Self::One(namespace, cluster) => {
                format!("namespace=\"{namespace}\",cairndb_io_cluster=\"{cluster}\"")
            }
        };
        let more = if selector.is_empty() { String::new() } else { format!("{selector},") };
        let alone = if selector.is_empty() { String::new() } else { format!("{{{selector}}}") };
        with_ledger_labels(dedent(template))
            .replace("{SCOPE, ", &format!("{{{more}"))
            .replace("{SCOPE}", &alone)
            .replace("VALIDATOR", "namespace, cairndb_io_cluster, cairndb_io_validator")
            .replace("CLUSTER", "namespace, cairndb_io_cluster")
    }
}

/// Expands `OF_LEDGER(series)`, which gives a series of the operator the labels that those of the ledger's validators
/// have. Its own `namespace` is that of the operator.
fn with_ledger_labels(expression: String) -> String {
    let Some((before, rest)) = expression.split_once("OF_LEDGER(") else { return expression };
    let (series, after) = rest.split_once(')').unwrap_or((rest, ""));
    format!(
        "{before}label_replace(label_replace(\n  {series},\n  \"namespace\", \"$1\", \"ledger_namespace\", \"(.+)\"), \"cairndb_io_cluster\", \"$1\", \"ledger\", \"(.+)\"){after}"
    )
}

/// Removes the common indentation.
fn dedent(text: &str) -> String {
    let lines = || text.trim_matches('\n').lines().filter(|line| !line.trim().is_empty());
    let depth = |line: &str| line.len() - line.trim_start().len();
    let least = lines().map(depth).min().unwrap_or(0);
    lines().map(|line| line[least..].trim_end()).collect::<Vec<_>>().join("\n")
}

/// The rules for clusters: their validators, observers, sinks and gateways.
#[must_use]
pub fn validators() -> Vec<Group> {
    let group = |name, alerts| Group { name, recordings: vec![], alerts };
    vec![
        group("chain", chain::ALERTS),
        group("order", order::ALERTS),
        Group { recordings: validators::recordings(), ..group("validators", validators::ALERTS) },
        group("volumes", volumes::ALERTS),
        group("store", store::ALERTS),
        group("tikv", managed_tikv::ALERTS),
        group("retention", retention::ALERTS),
        Group { recordings: service::recordings(), ..group("service", service::ALERTS) },
        group("observers", observers::ALERTS),
        group("sinks", sinks::ALERTS),
        group("gateways", gateways::ALERTS),
        group("links", links::ALERTS),
    ]
}

/// The rules for the operator.
#[must_use]
pub fn operator() -> Vec<Group> {
    let group = |name, alerts| Group { name, recordings: vec![], alerts };
    vec![group("operator", operator::ALERTS), group("ledgers", ledgers::ALERTS)]
}

/// All alerts.
pub fn alerts() -> impl Iterator<Item = &'static Alert> {
    validators().into_iter().chain(operator()).flat_map(|group| group.alerts)
}
