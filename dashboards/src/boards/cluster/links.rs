//! Links to other ledgers, and the moves over them.

use crate::boards::{
    Panel, Query, Row,
    board::Unit,
    promql::{VALIDATOR, by_validator, quantile, rate_by},
};

const LINK: &str = "{{link}}";

pub(super) fn row() -> Row {
    let by_link = |gauge: &str| linked(LINK, format!("max by (link) ({gauge}{{@}})"));
    let states = [(0, "closed", "blue"), (1, "open", "green"), (2, "frozen", "red")];
    let panels = vec![
        Panel::table("Links", "The current state of each link to another ledger or shard. A frozen link needs an election. If a link fails, /status of the validator has the cause.")
            .sized(8, 7)
            .key("link", "Link")
            .add(linked("State", "max by (link) (2 * cairn_link_frozen{@} + cairn_link_open{@})").mappings(&states))
            .add(linked("Carriers", "sum by (link) (cairn_link_carrying{@})"))
            .add(linked("Failing", "sum by (link) (cairn_link_failing{@})")),
        Panel::lines("Moves", Unit::PerSecond, "Moves from this ledger per second. Settlements follow the locks. Refunds mean that moves did not arrive before their deadlines.")
            .add(linked("{{outcome}}", "max by (outcome) (rate(cairn_moves_total{@}[$__rate_interval]))")),
        Panel::lines("Duration of moves", Unit::Seconds, "Time from a lock to its settlement, which takes a commit on each ledger. It rises while another validator takes over from a carrier.")
            .add(linked("median", quantile("0.5", "cairn_move_seconds")))
            .add(linked("p99", quantile("0.99", "cairn_move_seconds"))),
        Panel::lines("Open moves", Unit::Count, "Moves that are locked here for each other ledger. They grow while that ledger has no quorum or cannot reach this one.")
            .add(by_link("cairn_link_open_moves")),
        Panel::lines("Oldest open move", Unit::Seconds, "Age of the oldest lock of each link. Nobody can spend its shares until the other ledger proves the arrival or the expiry.")
            .add(by_link("cairn_link_oldest_move_seconds")),
        Panel::lines("Links unchecked", Unit::Seconds, "Time since any validator saw that the other ledger still has the validators of the link. If it grows, the link may trust former validators.")
            .add(linked(LINK, "min by (link) (cairn_link_unchecked_seconds{@})")),
        Panel::lines("Carried", Unit::PerSecond, "Deliveries, arrivals and refunds per second that the validators write for each link. They follow the moves in both directions.")
            .add(linked(LINK, rate_by("link", "cairn_link_carried_transactions_total"))),
        Panel::lines("Errors of links", Unit::PerSecond, "Requests to each other ledger that failed or got a false proof. A few are normal while one of its validators restarts.")
            .add(linked(LINK, rate_by("link", "cairn_link_source_errors_total"))),
        Panel::lines("Links not as configured", Unit::Count, "1 while a validator cannot read its file of links, or cannot have a link of it elected. /status of the validator has the cause.")
            .query(VALIDATOR, by_validator("cairn_links_file_problem")),
    ];
    Row::collapsed("Links and shards", panels)
}

fn linked(legend: &'static str, expression: impl Into<String>) -> Query {
    Query::new(legend, expression).may_be_empty("only with links")
}
