//! The replicas of `cairn gateway`, and the requests of applications to them.

use crate::boards::{
    Panel, Query, Row,
    board::{AFTER_ERRORS, NO_ANSWER, Unit, YES_OR_NO},
    promql::{or_silent, quantile_by, rate_by, with_scope},
};

pub(super) fn row() -> Row {
    let reaches_ledger = or_silent(
        "max by (cairndb_io_gateway) (cairn_gateway_ledger_up{@})",
        r#"max by (cairndb_io_gateway) (up{@,cairndb_io_gateway!=""})"#,
    );
    let connections = of_gateways("max by (cairndb_io_gateway) (cairn_http_connections{@})");
    let failures = r#"sum by (action) (rate(cairn_gateway_writes_total{@,outcome=~"unknown|failed"}[$__rate_interval])) > 0"#;
    Row::collapsed(
        "Gateway",
        vec![
            Panel::table("Gateway replicas", "The current state of each replica. If one does not reach the ledger, its log has the cause: no validator is current, or they refuse its API key, or it does not trust their certificate.")
                .sized(12, 7)
                .key("cairndb_io_gateway", "Replica")
                .add(Query::new("Reaches the ledger", reaches_ledger).mappings(&YES_OR_NO).mappings(&[NO_ANSWER]))
                .add(Query::new("Connections", connections).unit(Unit::Exact)),
            Panel::stack("Gateway writes, by outcome", Unit::PerSecond, "Writes per second. *repeated*: the Idempotency-Key was used before. *refused*: the request breaks a rule, such as too few shares. *unknown*: the caller has to repeat it with the same key. *failed*: the ledger did not take it.")
                .sized(12, 7)
                .query("{{outcome}}", rate_by("outcome", "cairn_gateway_writes_total")),
            Panel::stack("Gateway responses, by status", Unit::RequestsPerSecond, "Responses per second by HTTP status. 401 and 403 mean that a caller lacks a credential or a grant. With 503, see the state of the replicas and the quorum of the ledger.")
                .query("{{status}}", of_gateways(&rate_by("status", "cairn_http_requests_total"))),
            Panel::lines("Gateway duration, p99", Unit::Seconds, "99th percentile of the request duration. A write waits for its block, and for earlier payments of its account. Compare it with *Commit latency*.")
                .query("{{route}}", of_gateways(&quantile_by("0.99", "route", "cairn_http_request_seconds"))),
            Panel::lines("Gateway failures, by action", Unit::PerSecond, "Writes per second that failed or have an unknown outcome. Some are normal when a validator stops. The log of the gateway has their causes.")
                .add(Query::new("{{action}}", failures).may_be_empty(AFTER_ERRORS)),
            Panel::stack("Gateway events, by outcome", Unit::PerSecond, "Events of log shippers per second. *repeated*: the ledger had it. *stand_in*: it cannot be stored as it is, and a stand-in has the cause.")
                .query("{{outcome}}", rate_by("outcome", "cairn_gateway_events_total")),
        ],
    )
}

/// Nodes have the same metrics of HTTP.
fn of_gateways(expression: &str) -> String {
    with_scope(expression, r#"@,cairndb_io_gateway!="""#)
}
