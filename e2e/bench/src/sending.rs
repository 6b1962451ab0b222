//! Load for validators that another program has started.

use std::sync::Arc;

use anyhow::{Context, bail};
use serde_json::json;

use crate::{
    flags::Plan,
    load::{self, Schedule},
    window::prepared,
    workload::{self, Script},
};

/// Commits so many transactions of each row. Prints a line of JSON for each, with the ids of some of them.
pub(crate) async fn send(
    plan: &Plan,
    addresses: &[String],
    transactions: Option<u32>,
) -> anyhow::Result<()> {
    let transactions = transactions.context("--send needs --transactions")? as usize;
    for (workload, per_request) in plan.rows() {
        let Script { prepare, measured, committed, .. } =
            workload::script(workload, plan.size(transactions, per_request));
        prepared(addresses, prepare).await?;
        let connections = plan.connections(workload, per_request);
        let seen = load::run(addresses, connections, Arc::new(measured), Schedule::Closed).await?;
        if let Some(first) = &seen.first_wrong {
            bail!("{} transactions had an unexpected result, the first: {first}", seen.wrong);
        }
        let ids: Vec<String> = committed.iter().map(ToString::to_string).collect();
        let latency = seen.latencies.percentiles();
        println!("{}", json!({ "rate": seen.rate(), "latency": latency, "ids": ids }));
    }
    Ok(())
}
