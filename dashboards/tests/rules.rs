//! Tests of the alerting and recording rules: the generated files are up to date, every alert has a runbook,
//! and rules use only existing metrics. `make test-alerts` tests with `promtool` when alerts fire.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
};

use cairn_dashboards::rules::{self, Scope, Severity};
use rusty_promql_parser::{Expr, LabelMatchOp, VectorSelector, expr};

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_default()
}

/// The cluster of the tests for the PrometheusRule of a single cluster.
const DEMO: Scope<'_> = Scope::One("ledgers", "demo");

#[test]
fn the_rule_files_are_up_to_date() {
    let validators = rules::validators();
    let operator = rules::operator();
    let files = [
        ("dashboards/rules/cairn-validators.yaml", rules::file(&validators, Scope::All)),
        ("dashboards/rules/cairn-operator.yaml", rules::file(&operator, Scope::All)),
        (
            "charts/cairn-operator/files/rules/cairn-operator.yaml",
            rules::file(&operator, Scope::All),
        ),
        (
            "docs/reference/alerts.md",
            between(&read("docs/reference/alerts.md"), "alerts", &rules::table()),
        ),
    ];
    for (file, expected) in files {
        cairn_testing::assert_golden(&root().join(file), &expected);
    }
}

/// Replaces the text between two markers.
fn between(text: &str, marker: &str, new: &str) -> String {
    let begin = format!("<!-- {marker} -->\n");
    let end = format!("<!-- end of {marker} -->");
    let (before, rest) = text.split_once(&begin).expect("the text has the marker");
    let (_, after) = rest.split_once(&end).expect("and its end");
    format!("{before}{begin}{new}{end}{after}")
}

/// Names of all series of validators and the operator, and `up`, which Prometheus adds.
fn known() -> BTreeSet<String> {
    let validator = cairn_telemetry::metrics::Metrics::new();
    let operator = cairn_operator::metrics::Metrics::new();
    let tikv = cairn_operator::metrics::TikvMetrics::new();
    let described =
        validator.described().iter().chain(operator.described()).chain(tikv.described());
    described.flat_map(cairn_metrics::Described::series_names).chain(["up".to_owned()]).collect()
}

/// The name of a series, and its equality matchers.
type Selector = (String, BTreeMap<String, String>);

/// All selectors of an expression.
fn selectors(expression: &str) -> Vec<Selector> {
    let (rest, parsed) = expr(expression).unwrap_or_else(|why| panic!("{why}: {expression}"));
    assert!(rest.trim().is_empty(), "not parsed: {rest}");
    let mut found = vec![];
    walk(&parsed, &mut found);
    found
}

fn walk(expression: &Expr, found: &mut Vec<Selector>) {
    let mut put = |selector: &VectorSelector| {
        let equal = selector.matchers.iter().filter(|matcher| matcher.op == LabelMatchOp::Equal);
        let matchers = equal.map(|matcher| (matcher.name.clone(), matcher.value.clone()));
        found.push((
            selector.name.clone().expect("a selector names its metric"),
            matchers.collect(),
        ));
    };
    match expression {
        Expr::Number(_) | Expr::String(_) => {}
        Expr::VectorSelector(selector) => put(selector),
        Expr::MatrixSelector(matrix) => put(&matrix.selector),
        Expr::Call(call) => call.args.iter().for_each(|argument| walk(argument, found)),
        Expr::Aggregation(of) => walk(&of.expr, found),
        Expr::Binary(two) => {
            walk(&two.lhs, found);
            walk(&two.rhs, found);
        }
        Expr::Unary(one) => walk(&one.expr, found),
        Expr::Paren(inside) => walk(inside, found),
        Expr::Subquery(of) => walk(&of.expr, found),
    }
}

/// Expressions of all rules, with the names of the rules.
fn expressions(scope: Scope<'_>) -> Vec<(String, String)> {
    let mut all = vec![];
    let groups = if scope == Scope::All {
        rules::validators().into_iter().chain(rules::operator()).collect()
    } else {
        rules::validators()
    };
    for group in rules::value(&groups, "x", scope)["groups"].as_array().unwrap() {
        for rule in group["rules"].as_array().unwrap() {
            let name = rule["alert"].as_str().or(rule["record"].as_str()).unwrap();
            all.push((name.to_owned(), rule["expr"].as_str().unwrap().to_owned()));
        }
    }
    all
}

#[test]
fn rules_use_existing_metrics() {
    let recorded = rules::validators().into_iter().flat_map(|group| group.recordings);
    let mut known = known();
    known.extend(recorded.map(|recording| recording.name));
    for (rule, expression) in expressions(Scope::All) {
        let series = selectors(&expression);
        assert!(!series.is_empty(), "{rule} has no selector");
        for (name, _) in series {
            assert!(known.contains(&name), "{rule}: no metric has the name {name}");
        }
    }
}

#[test]
fn rules_of_one_cluster_query_only_that_cluster() {
    for (rule, expression) in expressions(DEMO) {
        for (name, matchers) in selectors(&expression) {
            let is = |label: &str, value: &str| matchers.get(label).is_some_and(|is| is == value);
            let selected = is("namespace", "ledgers") && is("cairndb_io_cluster", "demo");
            assert!(selected, "{rule}: {name} is not restricted to the cluster: {expression}");
        }
    }
}

#[test]
fn rules_of_all_clusters_distinguish_them() {
    for (rule, expression) in expressions(Scope::All) {
        let of_the_operator = expression.contains("cairn_operator_");
        assert!(
            !expression.contains("SCOPE") && !expression.contains("CLUSTER"),
            "{rule}: {expression}"
        );
        assert!(
            of_the_operator || expression.contains("namespace, cairndb_io_cluster"),
            "{rule}: {expression}"
        );
        // These labels depend on how metrics are collected.
        assert!(
            !expression.contains("pod") && !expression.contains("instance"),
            "{rule}: {expression}"
        );
    }
}

#[test]
fn every_alert_is_complete() {
    let names: Vec<_> = rules::alerts().map(|alert| alert.name).collect();
    assert_eq!(names.len(), names.iter().collect::<BTreeSet<_>>().len(), "names are unique");
    for alert in rules::alerts() {
        let name = alert.name;
        assert!(name.starts_with("Cairn"), "{name}");
        assert!(
            alert.tests.iter().any(|test| !test.fires.is_empty()),
            "{name} never fires in a test"
        );
        assert!(
            alert.tests.iter().any(|test| test.fires.is_empty()),
            "{name} always fires in its tests"
        );
        assert!(
            alert.summary.len() < 200 && !alert.summary.ends_with('.'),
            "{name}: {}",
            alert.summary
        );
        assert!(alert.description.ends_with('.'), "{name}: {}", alert.description);
        // The summary must identify the affected cluster.
        let identifies_cluster = ["namespace }}", "operator", "BlockchainCluster"]
            .iter()
            .any(|word| alert.summary.contains(word));
        assert!(identifies_cluster, "{name}: {}", alert.summary);
        let hold = alert.hold.strip_suffix(['m', 'h']).and_then(|n| n.parse::<u32>().ok());
        assert!(hold.is_some(), "{name}: {}", alert.hold);
    }
    let critical = rules::alerts().filter(|alert| alert.severity == Severity::Critical).count();
    assert!(critical * 2 < names.len(), "most alerts are warnings");
}

#[test]
fn every_alert_has_a_runbook_and_every_runbook_an_alert() {
    let folder = root().join("docs/runbooks");
    let pages: BTreeSet<_> = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name != "README.md")
        .collect();
    let expected: BTreeSet<_> = rules::alerts().map(|alert| format!("{}.md", alert.name)).collect();
    assert_eq!(pages, expected);
    for alert in rules::alerts() {
        let page = read(&format!("docs/runbooks/{}.md", alert.name));
        let headings: Vec<_> = page.lines().filter(|line| line.starts_with('#')).collect();
        let title = format!("# {}", alert.name);
        let wanted = [&title, "## Meaning", "## Impact", "## Diagnosis", "## Mitigation"];
        assert_eq!(headings, wanted, "{}", alert.name);
        let parts = page.split("\n## ").skip(1);
        for part in parts {
            let (heading, text) = part.split_once('\n').unwrap();
            assert!(text.trim().len() > 40, "{}: {heading} is empty", alert.name);
        }
    }
}

/// In text and in examples.
#[test]
fn runbooks_name_existing_metrics() {
    let recorded = rules::validators().into_iter().flat_map(|group| group.recordings);
    let recorded: BTreeSet<_> = recorded.map(|recording| recording.name).collect();
    let known = known();
    for alert in rules::alerts() {
        let page = read(&format!("docs/runbooks/{}.md", alert.name));
        let word = |c: char| c == '_' || c == ':' || c.is_ascii_alphanumeric();
        for name in page.split(|c| !word(c)) {
            let is_metric = name.starts_with("cairn_") && !name.starts_with("cairn_node");
            if is_metric && !name.ends_with('_') {
                let whole = known.contains(name) || known.contains(&format!("{name}_bucket"));
                assert!(whole, "{}: there is no {name}", alert.name);
            }
            if name.strip_prefix("cairn:").is_some_and(|rest| !rest.is_empty()) {
                assert!(recorded.contains(name), "{}: there is no {name}", alert.name);
            }
        }
    }
}

/// The queries of a runbook: lines of its PromQL blocks, and expressions in its text.
fn queries(page: &str) -> Vec<String> {
    let mut found = vec![];
    for (at, block) in page.split("```").enumerate() {
        if at % 2 == 1 {
            let lines = block.strip_prefix("promql\n").into_iter().flat_map(str::lines);
            // A comment follows the query.
            found.extend(lines.filter_map(|line| line.split("   #").next()).map(str::to_owned));
        } else {
            let spans = block.split('`').skip(1).step_by(2);
            let is_query = |span: &&str| {
                span.contains("cairn_") && span.contains('(') && !span.starts_with("curl")
            };
            found.extend(spans.filter(is_query).map(str::to_owned));
        }
    }
    found
}

#[test]
fn queries_in_runbooks_are_valid() {
    let mut seen = 0;
    for alert in rules::alerts() {
        for query in queries(&read(&format!("docs/runbooks/{}.md", alert.name))) {
            seen += 1;
            assert!(!selectors(&query).is_empty(), "{}: {query}", alert.name);
        }
    }
    assert!(seen > 40, "only {seen} queries were found");
}
