//! One running shard: its transfers and moves, and their outcomes.

use std::time::Duration;

use anyhow::{Context, ensure};
use cairn_api_types::links::{LedgerLinks, MoveReport, MoveStage};
use cairn_ledger::ids::{ChainId, TransactionId};
use rustix::process::Pid;
use serde::de::DeserializeOwned;

use crate::{
    clock::now,
    corpus::{self, Holding, Label},
    federation::Federation,
    growth::fill,
    http::Connection,
    interrupt,
};

/// The longest wait for moves.
const PATIENCE: Duration = Duration::from_secs(120);

pub(super) struct Shard {
    pub(super) chain: ChainId,
    pub(super) addresses: Vec<String>,
    pub(super) processes: Vec<Pid>,
}

impl Shard {
    /// The shards in the list that `cairn dev` has written.
    pub(super) fn all(federation: &Federation) -> anyhow::Result<Vec<Self>> {
        let (data, _) = federation.home();
        let list = cairn_client::ShardList::read(&std::fs::read(data.join("shards.json"))?)?;
        let shard = |(index, entry): (usize, cairn_client::ShardEntry)| {
            let home = if index == 0 { data.clone() } else { data.join(&entry.name) };
            let address = |url: &String| url.trim_start_matches("http://").to_owned();
            Ok(Self {
                chain: entry.chain_id.context("the list of shards names no chain")?,
                addresses: entry.urls.iter().map(address).collect(),
                processes: interrupt::validators(&home),
            })
        };
        list.shards.into_iter().enumerate().map(shard).collect()
    }

    /// Commits at least so many outputs.
    pub(super) async fn holdings(&self, count: usize) -> anyhow::Result<Vec<Holding>> {
        let made = corpus::outputs(&Label::next(), count, corpus::OUTPUTS_EACH);
        let holdings = corpus::holdings(&made, 1);
        fill(&self.addresses, made, 10).await?;
        Ok(holdings)
    }

    pub(super) async fn connect(&self) -> anyhow::Result<Connection> {
        Connection::open(&self.addresses[0]).await
    }

    /// Waits until none of its moves is under way. `last` is one of the newest locks.
    pub(super) async fn drain(&self, last: TransactionId) -> anyhow::Result<()> {
        let mut connection = self.connect().await?;
        let start = now();
        settled(&mut connection, last).await?;
        loop {
            let LedgerLinks { links, .. } = read(&mut connection, "/api/v2/links").await?;
            let Some(open) = links.iter().find(|it| it.status.open_moves > 0) else {
                return Ok(());
            };
            ensure!(start.elapsed() < PATIENCE, "moves are not settled: {}", open.status);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Waits until the move of a lock is settled, which proves its arrival.
pub(super) async fn settled(
    connection: &mut Connection,
    lock: TransactionId,
) -> anyhow::Result<()> {
    let start = now();
    loop {
        let MoveReport { state, problem, .. } =
            read(connection, &format!("/api/v2/moves/{lock}?wait_ms=10000")).await?;
        if state == MoveStage::Settled {
            return Ok(());
        }
        let is_under_way = state == MoveStage::Locked && start.elapsed() < PATIENCE;
        ensure!(is_under_way, "the move of {lock} is {state}. {}", problem.unwrap_or_default());
    }
}

async fn read<T: DeserializeOwned>(connection: &mut Connection, path: &str) -> anyhow::Result<T> {
    let answer = connection.get(path).await?;
    ensure!(answer.status == 200, "{path}: {}", String::from_utf8_lossy(&answer.body));
    Ok(serde_json::from_slice(&answer.body)?)
}
