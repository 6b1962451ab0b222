//! What a validator reports about itself: its [`metrics`], and [`traces`] of single transactions.

pub mod metrics;
pub mod traces;
