//! Common PromQL expressions. `@` in braces is replaced by the matchers of the dashboard's variables:
//! `cairn_height{@}`, `cairn_appends_total{@,outcome="done"}`.
//!
//! Every validator counts the same blocks and commits, so these counters must not be summed.

/// Validators are identified by this label and not by their pods, which are replaced, and which exist only
/// on Kubernetes.
pub(super) const VALIDATOR: &str = "{{cairndb_io_validator}}";

/// Replaces `@` by the dashboard's scope.
pub(super) fn with_scope(expression: &str, scope: &str) -> String {
    expression.replace("{@", &format!("{{{scope}"))
}

/// Keeps the series of those processes that answered the last scrape.
pub(super) fn while_up(expression: &str) -> String {
    format!("({expression} and on (job, instance) up{{@}} == 1)")
}

/// Lets every `rate` of an expression end with its process. Prometheus ends a gauge at the first failed
/// scrape, but computes a rate for as long as its window has two samples.
pub(super) fn with_live_rates(expression: &str) -> String {
    let parts = expression.split_inclusive("[$__rate_interval])");
    parts
        .map(|part| match part.rsplit_once("rate(") {
            Some((before, range)) => before.to_owned() + &while_up(&format!("rate({range}")),
            None => part.to_owned(),
        })
        .collect()
}

/// The increase of a counter of faults. A fault stays visible after the process has ended, perhaps because
/// of it, but only a process that answers can report that it had none.
pub(super) fn faults(counter: &str) -> String {
    let increase = format!("increase({counter}{{@}}[$__rate_interval])");
    format!("{increase} > 0 or {}", while_up(&increase))
}

/// Whether each validator or observer answered the last scrape. Its other series end when it dies.
pub(super) const UP: &str = r#"up{@,cairndb_io_validator!=""}"#;

/// The value that stands for processes that do not answer. It is below every state and quorum margin.
pub(super) const SILENT: i32 = -2;

/// A state, or `SILENT` where `up` is 0. Both expressions have the same labels.
pub(super) fn or_silent(state: &str, up: &str) -> String {
    format!("({state} or {SILENT} + ({up} == 0))")
}

/// Leaves out gateways, which have the metrics of HTTP and of the process too.
pub(super) fn without_gateways(expression: &str) -> String {
    with_scope(expression, r#"@,cairndb_io_gateway="""#)
}

/// Leaves out observers, gateways, and sinks that are processes of their own.
pub(super) fn only_validators(expression: &str) -> String {
    with_scope(&without_gateways(expression), r#"@,cairndb_io_observer="",cairndb_io_sink="""#)
}

/// A gauge, by validator.
pub(super) fn by_validator(gauge: &str) -> String {
    format!("max by (cairndb_io_validator) ({gauge}{{@}})")
}

/// The rate of a counter, by validator.
pub(super) fn rate_by_validator(counter: &str) -> String {
    rate_by("cairndb_io_validator", counter)
}

/// The rate of a counter, summed over all validators, by a label.
pub(super) fn rate_by(label: &str, counter: &str) -> String {
    format!("sum by ({label}) (rate({counter}{{@}}[$__rate_interval]))")
}

/// The rate of a counter, summed over all validators.
pub(super) fn rate(counter: &str) -> String {
    format!("sum(rate({counter}{{@}}[$__rate_interval]))")
}

/// The rate of events that every validator counts: the median of their rates. A validator that catches up
/// counts faster, and one that is disconnected counts nothing.
pub(super) fn median_rate(counter: &str) -> String {
    format!("quantile(0.5, rate({counter}{{@}}[$__rate_interval]))")
}

/// A quantile of a histogram.
pub(super) fn quantile(q: &str, histogram: &str) -> String {
    format!(
        "histogram_quantile({q}, sum by (le) (rate({histogram}_bucket{{@}}[$__rate_interval])))"
    )
}

/// A quantile of a histogram, by a label.
pub(super) fn quantile_by(q: &str, label: &str, histogram: &str) -> String {
    format!(
        "histogram_quantile({q}, sum by (le, {label}) (rate({histogram}_bucket{{@}}[$__rate_interval])))"
    )
}

/// The mean of a histogram.
pub(super) fn mean(histogram: &str) -> String {
    format!(
        "sum(rate({histogram}_sum{{@}}[$__rate_interval])) / sum(rate({histogram}_count{{@}}[$__rate_interval]))"
    )
}

/// The mean of a histogram, by a label.
pub(super) fn mean_by(label: &str, histogram: &str) -> String {
    format!(
        "sum by ({label}) (rate({histogram}_sum{{@}}[$__rate_interval])) / sum by ({label}) (rate({histogram}_count{{@}}[$__rate_interval]))"
    )
}

/// The highest block that any validator has or has seen at a peer.
pub(super) const HIGHEST_BLOCK: &str =
    "max(cairn_best_peer_height{@} > cairn_height{@} or cairn_height{@})";

/// How many blocks each validator is behind its peers, by its own metrics. The heights of two validators are
/// scraped at different times, so their difference includes the blocks decided in between.
pub(super) const BEHIND: &str = "clamp_min(cairn_best_peer_height{@} - cairn_height{@}, 0)";
