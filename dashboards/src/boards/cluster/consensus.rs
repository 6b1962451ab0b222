//! Blocks, votes, and the ordered log.

use crate::boards::{
    Panel, Query, Row,
    board::{AFTER_ERRORS, Unit},
    promql::{
        VALIDATOR, by_validator, faults, mean, median_rate, quantile, rate_by, rate_by_validator,
        while_up,
    },
};

pub(super) fn row() -> Row {
    let mut panels = blocks();
    panels.extend(votes());
    Row::new("Consensus", panels)
}

pub(super) fn order() -> Row {
    let mut panels = paths();
    panels.extend(log());
    Row::new("Order", panels)
}

fn blocks() -> Vec<Panel> {
    vec![
        Panel::lines("Block interval", Unit::Seconds, "Time between two stored blocks. A block is proposed as soon as transactions are pending, so the interval is long while the load is low. A long interval under load means failed rounds (*Rounds*) or a slow *Decision*.")
            .query("median", quantile("0.5", "cairn_block_interval_seconds"))
            .query("p99", quantile("0.99", "cairn_block_interval_seconds")),
        Panel::lines("Decision", Unit::Seconds, "Time from the arrival of a proposal to the decision: a prevote and a precommit. It grows with the network latency between validators, and when a quorum is slow to execute or to vote.")
            .query("median", quantile("0.5", "cairn_decision_seconds"))
            .query("p99", quantile("0.99", "cairn_decision_seconds")),
        Panel::lines("Transactions per block", Unit::Count, "Number of transactions per block. If blocks are always at the limit, the federation is at its capacity, and more load only increases the latency.")
            .query("mean", mean("cairn_block_transactions"))
            .query("p99", quantile("0.99", "cairn_block_transactions")),
        Panel::lines("Rounds", Unit::Count, "Rounds per height, and the highest current round (the first is 0). Above one, proposers are down or late. If the current round keeps growing, the validators cannot agree: compare their versions and logs.")
            .query("mean", mean("cairn_rounds"))
            .query("p99", quantile("0.99", "cairn_rounds"))
            .query("current round", "max(cairn_round{@})"),
        Panel::lines("Blocks fetched from peers", Unit::PerSecond, "Blocks that a validator fetched because it missed the votes, and for comparison the rate of decided blocks. A validator that keeps fetching is too slow: check its CPU, disk and network.")
            .query(VALIDATOR, rate_by_validator("cairn_sync_blocks_total"))
            .add(Query::new("decided by votes", median_rate("cairn_certificates_total")).colour("text").dashed()),
    ]
}

fn votes() -> Vec<Panel> {
    vec![
        Panel::lines("Missing votes, by validator", Unit::PerSecond, "Decided blocks per second whose certificate lacks the vote of this validator, as seen by the others. A certificate needs only a quorum, so occasional missing votes are normal. If every block lacks its vote, the validator does not vote: check *Ready* and its log.")
            .add(Query::new("{{validator}}", "max by (validator) (rate(cairn_votes_missing_total{@}[$__rate_interval]))").may_be_empty("only when votes are missing")),
        Panel::stack("Proposals, by outcome", Unit::PerSecond, "Proposals that validators checked. *missing*: the validator did not have the transactions yet, which only causes a delay. *invalid*: the proposer and this validator computed different results. That is a defect or an attack: keep the logs of both.")
            .query("{{outcome}}", rate_by("outcome", "cairn_proposals_total")),
        Panel::lines("Double signing", Unit::Count, "Conflicting votes or proposals of one validator for one round, signatures that a validator refused because it had signed something else (it then exits), and validators that run twice. Any value above 0 means that a key is used twice: stop that validator.")
            .add(Query::new("two {{kind}}", format!("sum by (kind) ({})", faults("cairn_evidence_total"))).may_be_empty(AFTER_ERRORS))
            .query("refused to sign twice", format!("sum({})", faults("cairn_double_sign_refusals_total")))
            .query("two processes with one key", "sum(cairn_duplicate_identity{@})"),
        Panel::states("Voting", &[(0, "does not vote", "orange"), (1, "votes", "green")], "Whether each validator signs votes. After a start it first catches up. If a validator stays without a vote, its /status has the reason.")
            .query(VALIDATOR, by_validator("cairn_voting")),
    ]
}

fn paths() -> Vec<Panel> {
    let batches = |matcher: &str| {
        format!(
            "sum by (cairndb_io_validator) (rate(cairn_batches_total{{@{matcher}}}[$__rate_interval]))"
        )
    };
    vec![
        Panel::lines("Batches that the log ordered", Unit::Ratio, "Share of the batches in blocks that the log had ordered at each validator. Those that skip the log, because only one validator takes writes, do not count. Without a log it is 0. A low share means that the log has no leader (see *Leader of the log*), or takes longer than a proposer waits: `log_wait_ms`, or `spec.logWait` on Kubernetes. If *Round trip* shows that members are far apart, choose the order `direct`.")
            .min(0.0)
            .max(1.0)
            .query(VALIDATOR, format!("{} / {}", batches(r#",path="log""#), batches(r#",path!="alone""#))),
        Panel::states("Passed over", &[(0, "takes its turns", "green"), (1, "as proposer", "orange"), (2, "as leader", "purple"), (3, "as both", "red")], "Validators that lose their turns as proposer because they failed them, or may not lead the log because they did not serve. After a restart that is normal, and ends within 64 of its turns. If it lasts under load, check its *Round trip*, *fsync* and *CPU*.")
            .query("{{validator}}", "max by (validator) (cairn_proposer_passed_over{@}) + 2 * max by (validator) (cairn_order_deposed{@})"),
        Panel::lines("Bytes in batches", Unit::BytesPerSecond, "Bytes of transactions per second that each validator sends in batches. They are sent to all validators and written to all disks. Near the capacity of disks or network, only fewer or smaller transactions help.")
            .query(VALIDATOR, rate_by_validator("cairn_appended_bytes_total")),
    ]
}

fn log() -> Vec<Panel> {
    vec![
        Panel::states("Leader of the log", &[(0, "no leader known", "orange"), (1, "follower", "blue"), (2, "leader", "green"), (3, "no log", "text")], "Which validator leads the ordered log, and which validators know a leader. Raft needs a majority of the validators. Blocks are decided without a leader too. *no log*: the order is `direct`.")
            .query(VALIDATOR, format!("3 * ({} == 1) or {} + {}", by_validator("cairn_order_absent"), by_validator("cairn_order_leader"), by_validator("cairn_order_has_leader"))),
        Panel::lines("Leader changes of the log", Unit::Count, "Number of leader changes, and the Raft term. Changes without restarts mean that heartbeats of the leader arrive too late: check its CPU, its disk (*raft* in *fsync*) and its network.")
            .query("changes", format!("max{}", while_up("increase(cairn_order_leader_changes_total{@}[$__rate_interval])")))
            .query("term", "max(cairn_order_term{@})"),
        Panel::lines("Ordered batches not yet in blocks", Unit::Count, "Batches that the log has ordered and that are in no stored block. The number grows when more transactions are ordered than decided: then *Decision* or the CPU of a validator is the bottleneck.")
            .query(VALIDATOR, by_validator("cairn_order_backlog")),
        Panel::lines("Append latency of the log", Unit::Seconds, "Time until an entry of the log is on the disks of a majority. Slow appends are caused by slow disks (*fsync*, raft) or a slow network between validators.")
            .sized(12, 7)
            .query("median", quantile("0.5", "cairn_append_seconds"))
            .query("p99", quantile("0.99", "cairn_append_seconds")),
        Panel::stack("Appends, by outcome", Unit::PerSecond, "Appends to the log. *unavailable* and *unknown*: there was no leader, or it did not answer. Such batches go into blocks directly. If it lasts, see *Leader of the log*.")
            .sized(12, 7)
            .query("{{outcome}}", rate_by("outcome", "cairn_appends_total")),
    ]
}
