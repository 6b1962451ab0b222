//! The metrics and traces of a node.
//!
//! [`metrics`] declares all metrics in one list, from which `make dashboards` writes `docs/reference/metrics.md`.
//! [`traces`] follows single transactions. A trace is made from recorded times, not from spans around code: each stage
//! writes its time into the transaction's `TransactionTrace`, and a thread turns that into spans afterwards.

pub mod metrics;
pub mod traces;
