//! The dashboards: one cluster, all clusters, the operator.
//!
//! `board` has the model of a dashboard, `promql` common expressions, and `grafana` writes the JSON. The
//! other modules contain the dashboards.

mod board;
mod cluster;
mod fleet;
mod grafana;
mod operator;
mod promql;

use std::sync::LazyLock;

use serde_json::{Value, json};

pub use board::{Dashboard, Panel, Query, Row};

/// The tag that all dashboards have.
const TAG: &str = "cairn";

/// The `uid`s, which are also the file names. Links and bookmarks contain them, so they never change.
const CLUSTER: &str = "cairn-cluster";
const FLEET: &str = "cairn-fleet";
const OPERATOR: &str = "cairn-operator";

/// All dashboards.
#[must_use]
pub fn all() -> Vec<Dashboard> {
    vec![cluster::dashboard(), fleet::dashboard(), operator::dashboard()]
}

/// The dashboard of one cluster, fixed to that ledger, as compact JSON. It has no links, because the other dashboards
/// may not be installed.
#[must_use]
pub fn of_ledger(uid: &str, namespace: &str, name: &str) -> String {
    // The operator asks in each pass.
    static OF_ANY: LazyLock<Value> = LazyLock::new(|| cluster::dashboard().value());
    let mut board = OF_ANY.clone();
    board["uid"] = uid.into();
    board["title"] = format!("Cairn / Ledger {namespace}/{name}").into();
    board["links"] = json!([]);
    for variable in board["templating"]["list"].as_array_mut().into_iter().flatten() {
        let value = match variable["name"].as_str() {
            Some("namespace") => namespace,
            Some("cluster") => name,
            _ => continue,
        };
        *variable = json!({
            "current": { "text": value, "value": value }, "hide": 2, "name": variable["name"],
            "query": value, "skipUrlSync": true, "type": "constant",
        });
    }
    board.to_string()
}
