//! The mempool: transactions that wait for a decision, refusals, and the cost of checking signatures.

use crate::boards::{
    Panel, Query, Row,
    board::Unit,
    promql::{VALIDATOR, by_validator, mean_by, quantile_by, rate_by, rate_by_validator},
};

pub(super) fn row() -> Row {
    Row::new(
        "Mempool",
        vec![
            Panel::lines("Pending transactions", Unit::Count, "Transactions that wait for a decision at all validators, and the maximum. The number grows when more arrive than are decided; at the maximum, new ones are rejected with 503.")
                .query("pending", "sum(cairn_pending_transactions{@})")
                .add(Query::new("at most", "sum(cairn_pending_transactions_max{@})").colour("red").dashed()),
            Panel::lines("Pending, by validator", Unit::Count, "Transactions that wait, by the validator that received them. If one has many more than the others, clients do not spread their load, or it is disconnected from its peers.")
                .query(VALIDATOR, by_validator("cairn_pending_transactions")),
            Panel::lines("Mempool usage", Unit::Ratio, "Used share of each validator's mempool, by transactions or bytes, whichever is greater. Near 100 %: spread clients over the validators, or reduce the load.")
                .max(1.0)
                .query(VALIDATOR, "max by (cairndb_io_validator) (cairn_pending_transactions{@} / cairn_pending_transactions_max{@} > cairn_pending_bytes{@} / cairn_pending_bytes_max{@} or cairn_pending_bytes{@} / cairn_pending_bytes_max{@})"),
            Panel::lines("Pending bytes", Unit::Bytes, "Bytes of the transactions that wait at each validator. Large transactions fill the mempool before it reaches the maximum number.")
                .query(VALIDATOR, by_validator("cairn_pending_bytes")),
            Panel::stack("Refused, by code", Unit::PerSecond, "Refused transactions, by the code that clients get; docs/reference/errors.md explains each. Many of one code usually come from one client. Each validator counts a refusal in a block.")
                .query("{{code}}", rate_by("code", "cairn_refused_transactions_total")),
            Panel::lines("Transactions sent again", Unit::PerSecond, "Transactions that a block omitted and that were sent in another batch. Above 0 for long: batches are lost, see *Dropped frames, by reason* and *Appends, by outcome*.")
                .query(VALIDATOR, rate_by_validator("cairn_appended_again_transactions_total")),
            Panel::lines("Signatures: transactions per batch", Unit::Count, "Transactions that are checked together: `door` are those of clients, `log` those that other validators received. Larger batches cost less for each. Small batches are normal under low load.")
                .sized(12, 7)
                .query("{{at}}, mean", mean_by("at", "cairn_verification_transactions")),
            Panel::lines("Signatures: time per batch", Unit::Seconds, "Time to check the signatures of a batch. If it grows with batches of the same size, the CPU is overloaded: see *CPU*.")
                .sized(12, 7)
                .query("{{at}}, median", quantile_by("0.5", "at", "cairn_verification_seconds"))
                .query("{{at}}, p99", quantile_by("0.99", "at", "cairn_verification_seconds")),
        ],
    )
}
