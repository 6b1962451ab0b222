//! Runs every query of the dashboards in a Prometheus that has scraped a federation and an operator. No
//! query may fail, and results that should have data must not be empty.
//!
//! `make test-dashboards` starts these programs (`e2e/suites/monitoring/run.sh`) and then this test.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::{collections::BTreeMap, env, thread, time::Duration};

use cairn_dashboards::boards;
use serde_json::Value;

/// The value that Grafana uses with one scrape per second.
const RATE_INTERVAL: &str = "15s";

/// The interval and the number of attempts while a result is empty.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const ATTEMPTS: u32 = 180;

struct Prometheus {
    url: String,
    agent: ureq::Agent,
}

impl Prometheus {
    fn new() -> Self {
        let url = env::var("CAIRN_PROMETHEUS").expect("its URL, in CAIRN_PROMETHEUS");
        let config = ureq::Agent::config_builder().http_status_as_error(false).build();
        Self { url, agent: config.into() }
    }

    /// Data or error of a request to the API.
    fn get(&self, path: &str, parameters: &[(&str, &str)]) -> Result<Value, String> {
        let request = self.agent.get(format!("{}/api/v1/{path}", self.url));
        let mut answer = request.query_pairs(parameters.iter().copied()).call().unwrap();
        let answer: Value =
            serde_json::from_str(&answer.body_mut().read_to_string().unwrap()).unwrap();
        if answer["status"] == "success" {
            Ok(answer["data"].clone())
        } else {
            Err(format!("{}: {}", answer["errorType"], answer["error"]))
        }
    }

    /// The number of values in the result, without NaN.
    fn numbers(&self, expression: &str) -> Result<usize, String> {
        let data = self.get("query", &[("query", expression)])?;
        let series = data["result"].as_array().unwrap().iter();
        let values = series.filter_map(|series| series["value"][1].as_str());
        Ok(values.filter(|value| *value != "NaN").count())
    }

    /// The values of a label, queried as Grafana does for a variable.
    fn label_values(&self, query: &str) -> Vec<String> {
        let arguments = query.strip_prefix("label_values(").unwrap().strip_suffix(')').unwrap();
        let (selector, label) = arguments.rsplit_once(',').unwrap();
        let path = format!("label/{}/values", label.trim());
        let values = self.get(&path, &[("match[]", selector)]).unwrap();
        values.as_array().unwrap().iter().map(|value| value.as_str().unwrap().into()).collect()
    }
}

/// The variables with the values that Grafana selects by default: all, or the first.
fn chosen(board: &Value, prometheus: &Prometheus) -> BTreeMap<String, String> {
    let mut chosen = BTreeMap::new();
    for variable in board["templating"]["list"].as_array().unwrap() {
        if variable["type"] != "query" {
            continue;
        }
        let query = filled(variable["query"].as_str().unwrap(), &chosen);
        let values =
            wait(&query, || Some(prometheus.label_values(&query)).filter(|v| !v.is_empty()));
        let value = variable["allValue"].as_str().unwrap_or(&values[0]);
        chosen.insert(variable["name"].as_str().unwrap().to_owned(), value.to_owned());
    }
    chosen
}

fn filled(text: &str, chosen: &BTreeMap<String, String>) -> String {
    let mut text = text.replace("$__rate_interval", RATE_INTERVAL);
    for (name, value) in chosen {
        text = text.replace(&format!("${name}"), value);
    }
    assert!(!text.contains('$'), "undefined variable: {text}");
    text
}

/// Retries until there is a result.
fn wait<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    for _ in 0..ATTEMPTS {
        if let Some(answer) = ask() {
            return answer;
        }
        thread::sleep(RETRY_INTERVAL);
    }
    panic!("no result for {what}");
}

#[test]
#[ignore = "needs a Prometheus that scraped a federation and an operator: make test-dashboards"]
fn every_query_returns_data() {
    let prometheus = Prometheus::new();
    let without_operator = env::var_os("CAIRN_WITHOUT_OPERATOR").is_some();
    let mut empty = vec![];
    let mut asked = 0;
    for board in boards::all() {
        if board.uid == "cairn-operator" && without_operator {
            continue;
        }
        let chosen = chosen(&serde_json::from_str(&board.json()).unwrap(), &prometheus);
        for (title, expression, empty_reason) in board.queries() {
            asked += 1;
            let place = format!("{} / {title}", board.title);
            let expression = filled(expression, &chosen);
            let ask = || {
                let numbers = prometheus.numbers(&expression);
                numbers.unwrap_or_else(|error| panic!("{place}: {error}: {expression}"))
            };
            if empty_reason.is_none_or(str::is_empty) {
                let answered = (0..ATTEMPTS).any(|_| {
                    let answered = ask() > 0;
                    if !answered {
                        thread::sleep(RETRY_INTERVAL);
                    }
                    answered
                });
                if !answered {
                    empty.push(format!("{place}: {expression}"));
                }
            } else if ask() == 0 {
                println!("{place} is empty: {}", empty_reason.unwrap_or_default());
            }
        }
    }
    assert!(empty.is_empty(), "of {asked} queries, these are empty:\n{}", empty.join("\n"));
    println!("{asked} queries have results");
}

/// Shows that the test above can fail.
#[test]
#[ignore = "needs that Prometheus too: make test-dashboards"]
fn a_wrong_query_is_detected() {
    let prometheus = Prometheus::new();
    assert!(prometheus.numbers("rate(cairn_height)").is_err());
    assert_eq!(prometheus.numbers(r#"cairn_height{cairndb_io_cluster="unknown"}"#), Ok(0));
    assert_eq!(prometheus.numbers("0 * (cairn_height / 0)"), Ok(0), "NaN is no number");
}
