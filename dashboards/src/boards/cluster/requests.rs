//! Requests to the API: rates, errors, durations, connections.

use crate::boards::{
    Panel, Query, Row,
    board::{AFTER_ERRORS, Unit, falling},
    promql::{VALIDATOR, by_validator, quantile_by, rate_by, rate_by_validator, with_scope},
};

pub(super) fn row() -> Row {
    let mut panels = requests();
    panels.extend(connections());
    Row::new("API", panels)
}

fn requests() -> Vec<Panel> {
    vec![
        Panel::lines("Requests, by route", Unit::RequestsPerSecond, "Requests per second to all validators. A sudden rise on one route usually comes from one client. The configuration has rate limits by key and address.")
            .query("{{route}}", rate_by("route", "cairn_http_requests_total")),
        Panel::stack("Responses, by status", Unit::RequestsPerSecond, "Responses per second by HTTP status. 4xx are errors of clients (409: refused, 429: rate limit); 5xx are errors of the server. 503 means that the validator cannot answer at the moment, and the error code has the reason.")
            .query("{{status}}", rate_by("status", "cairn_http_requests_total")),
        Panel::lines("Failed requests, by route", Unit::RequestsPerSecond, "Responses with status 500 and above. Check *Ready*, *Store reachable* and the logs of the validators at that time.")
            .add(Query::new("{{route}}", r#"sum by (route) (rate(cairn_http_requests_total{@,status=~"5.."}[$__rate_interval]))"#).may_be_empty(AFTER_ERRORS)),
        Panel::lines("Request duration, median", Unit::Seconds, "Time from the head of the request to the head of the response. Writes that wait for their commit take as long as a commit. If reads are slow, the disk is slow or searches are expensive.")
            .query("{{route}}", duration("0.5")),
        Panel::lines("Request duration, p99", Unit::Seconds, "99th percentile of the request duration. If writes are slow, see *Commit latency*; if reads are slow, see *Search behind* and *CPU*.")
            .query("{{route}}", duration("0.99")),
    ]
}

fn connections() -> Vec<Panel> {
    vec![
        Panel::lines("Open connections", Unit::Count, "HTTP connections to each validator. If one has many more than the others, clients are not distributed over the validators.")
            .query(VALIDATOR, by_validator("cairn_http_connections")),
        Panel::lines("Open streams", Unit::Count, "Open event streams, by kind. A drop to 0 while clients run means that they were disconnected: see *Disconnected stream readers*.")
            .query("{{kind}}", "sum by (kind) (cairn_streams{@})"),
        Panel::lines("Events sent", Unit::PerSecond, "Events per second that were sent to readers of streams, by kind. The expected rate is *Committed* times the number of readers. If it is lower, readers are slow.")
            .add(Query::new("{{kind}}", rate_by("kind", "cairn_stream_events_total")).may_be_empty("only with readers of streams")),
        Panel::lines("Disconnected stream readers", Unit::PerSecond, "Readers of streams that were disconnected, by reason. *slow* and *silent* are caused by the client; *trouble* is an error of the server, which is in its log. Clients resume where they stopped.")
            .add(Query::new("{{reason}}", rate_by("reason", "cairn_stream_readers_dropped_total")).may_be_empty(AFTER_ERRORS)),
        Panel::lines("Evicted connections", Unit::PerSecond, "Idle connections that were closed because a new one arrived at the connection limit. If it is above 0 for long, clients keep too many connections open, or the limit in the configuration is too low.")
            .sized(12, 7)
            .query(VALIDATOR, rate_by_validator("cairn_http_connections_evicted_total")),
        Panel::stat("API certificate expires in", Unit::Seconds, "Time until the first API certificate expires. Validators reload a certificate when its files change: renew it before this is 0.")
            .sized(12, 7)
            .thresholds(falling(259_200.0, 1_209_600.0))
            .add(Query::new("valid for", "min(cairn_tls_certificate_expiry_seconds{@} > 0) - time()").may_be_empty("only with TLS")),
    ]
}

/// Without the long polls of sinks, carriers and moves.
fn duration(quantile: &str) -> String {
    with_scope(
        &quantile_by(quantile, "route", "cairn_http_request_seconds"),
        r#"@,route!~"v2/feed|v2/notices|v2/moves/id""#,
    )
}
