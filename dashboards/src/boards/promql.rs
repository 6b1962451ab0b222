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

/// Leaves out observers, and sinks that are processes of their own.
pub(super) fn only_validators(expression: &str) -> String {
    with_scope(expression, r#"@,cairndb_io_observer="",cairndb_io_sink="""#)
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
