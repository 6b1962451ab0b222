//! Observers, sinks and certified reads.

use crate::boards::{
    Panel, Query, Row,
    board::{AFTER_ERRORS, NO_ANSWER, Unit, YES_OR_NO, rising},
    promql::{BEHIND, VALIDATOR, by_validator, or_silent, rate, rate_by, rate_by_validator},
};

const SINK: &str = "{{sink}}";
const WITH_CERTIFIED_READS: &str = "only after a certified read";

pub(super) fn row() -> Row {
    let panels = [tables(), sinks(), observers()].into_iter().flatten();
    Row::collapsed("Observers and sinks", panels.collect())
}

fn by_sink(gauge: &str) -> String {
    format!("max by (sink) ({gauge}{{@}})")
}

/// Validators have some of the same series.
fn by_observer(expression: &str) -> String {
    format!("max by (cairndb_io_validator) ({expression} and cairn_observer{{@}} == 1)")
}

fn tables() -> Vec<Panel> {
    let states =
        [(0, "running", "green"), (1, "failing", "orange"), (2, "stopped", "red"), NO_ANSWER];
    let sink_state = or_silent(
        "max by (sink) (2 * cairn_sink_stopped{@} > 0 or cairn_sink_failing{@})",
        r#"max by (sink) (label_join(up{@,cairndb_io_sink!=""}, "sink", "", "cairndb_io_sink"))"#,
    );
    let observer_ready = or_silent(
        &by_observer("cairn_ready{@}"),
        r#"max by (cairndb_io_validator) (up{@,cairndb_io_observer!=""})"#,
    );
    vec![
        Panel::table("Sinks", "The current state of each sink. A failing sink retries by itself, and a stopped one needs a person: /status has the error. Dead letters are events that the receiver of a webhook has rejected.")
            .sized(12, 6)
            .key("sink", "Sink")
            .add(Query::new("State", sink_state).mappings(&states))
            .add(Query::new("Height", by_sink("cairn_sink_height")).unit(Unit::Exact))
            .add(Query::new("Behind", by_sink("cairn_sink_behind_blocks")).unit(Unit::Exact).thresholds(rising(100.0, 1000.0)))
            .add(Query::new("Dead letters", "max by (sink) (cairn_sink_dead_letters{@} or 0 * cairn_sink_stopped{@})").thresholds(rising(1.0, 100.0))),
        Panel::table("Observers", "The current state of each observer that Prometheus scrapes. If one is not ready, /readyz on its admin port has the cause and the remedy.")
            .sized(12, 6)
            .key("cairndb_io_validator", "Observer")
            .add(Query::new("Ready", observer_ready).mappings(&YES_OR_NO).mappings(&[NO_ANSWER]))
            .add(Query::new("Admitted", by_observer("cairn_observer_admitted{@}")).mappings(&YES_OR_NO))
            .add(Query::new("Height", by_observer("cairn_height{@}")).unit(Unit::Exact))
            .add(Query::new("Behind", by_observer(BEHIND)).unit(Unit::Exact).thresholds(rising(10.0, 100.0))),
    ]
}

fn sinks() -> Vec<Panel> {
    vec![
        Panel::lines("Lag of sinks", Unit::Seconds, "Age of the oldest block that each sink lacks. It falls during a first load. If it grows, the target is too slow or fails: see *Errors of sinks*.")
            .query(SINK, by_sink("cairn_sink_behind_seconds")),
        Panel::lines("Delivered by sinks", Unit::PerSecond, "Transactions or events per second that each sink writes, settles or sends. Without a filter it follows the committed transactions.")
            .query(SINK, rate_by("sink", "cairn_sink_delivered_total")),
        Panel::lines("Errors of sinks", Unit::PerSecond, "Failed attempts of each sink, and sources of blocks that it passed over. The log of the sink has the causes, and names the sources.")
            .query(SINK, rate_by("sink", "cairn_sink_errors_total"))
            .add(Query::new("source {{fault}}", rate_by("fault", "cairn_sink_source_faults_total")).may_be_empty(AFTER_ERRORS)),
        Panel::lines("Unsettled in PostgreSQL", Unit::Count, "Rows of the outbox and prepared transactions that wait for their outcome in the ledger. They grow while the ledger has no quorum or the sink is behind.")
            .query("{{kind}}", "max by (kind) (cairn_sink_pending{@})"),
        Panel::lines("Oldest unsettled", Unit::Seconds, "Age of the oldest row of the outbox and of the oldest prepared transaction. A prepared transaction keeps its locks and holds up VACUUM.")
            .query("{{kind}}", "max by (kind) (cairn_sink_pending_oldest_seconds{@})"),
    ]
}

fn observers() -> Vec<Panel> {
    vec![
        Panel::lines("Staleness of observers", Unit::Seconds, "Time since a quorum last confirmed that each observer has the newest block. If it grows, the observer catches up or reaches too few validators.")
            .query(VALIDATOR, by_observer("cairn_observer_staleness_seconds{@}")),
        Panel::stack("Fetched by observers, by source", Unit::PerSecond, "Blocks per second that the scraped observers get from each validator. The shares are equal unless a source is passed over.")
            .query("{{validator}}", rate_by("validator", "cairn_observer_source_blocks_total")),
        Panel::lines("Sources passed over", Unit::Count, "Observers that pass over each validator because it lags, is slow or does not answer, and the invalid blocks that it sent. /status of the observer has the reason.")
            .query("{{validator}}", "sum by (validator) (cairn_observer_source_passed_over{@})")
            .add(Query::new("invalid from {{validator}}", "sum by (validator) (increase(cairn_observer_source_lies_total{@}[$__rate_interval])) > 0").may_be_empty(AFTER_ERRORS)),
        Panel::lines("Certified reads", Unit::PerSecond, "Certified reads, and requests for signatures, by outcome. *unavailable*: too few validators signed in time. A disagreement means that two processes computed different results.")
            .add(Query::new("{{outcome}}", rate_by("outcome", "cairn_certified_reads_total")).may_be_empty(WITH_CERTIFIED_READS))
            .add(Query::new("{{outcome}}", rate_by("outcome", "cairn_read_signatures_total")).may_be_empty(WITH_CERTIFIED_READS))
            .add(Query::new("disagreements", rate("cairn_read_disagreements_total")).colour("red")),
        Panel::lines("Connected observers", Unit::Count, "Connections of observers to each validator, also of observers that other organisations run. A validator with fewer than the others is unreachable for some.")
            .sized(12, 7)
            .query(VALIDATOR, by_validator("cairn_observers_connected"))
            .without_observers(),
        Panel::lines("Sent to observers", Unit::PerSecond, "Blocks per second that each validator sends to observers. The rate rises for all validators while a new observer copies the chain.")
            .sized(12, 7)
            .query(VALIDATOR, rate_by_validator("cairn_observers_sent_blocks_total"))
            .without_observers(),
    ]
}
