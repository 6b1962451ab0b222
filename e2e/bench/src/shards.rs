//! What further shards give when each has the same share of the processor, and how long a move takes.

mod costs;
pub(crate) mod quota;
mod shard;

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::ensure;
use cairn_ledger::ids::TransactionId;
use serde::Serialize;
use tokio::task::JoinSet;

use self::{
    costs::{Costs, Counters},
    quota::Quota,
    shard::{Shard, settled},
};
use crate::{
    clock::now,
    corpus,
    federation::Federation,
    flags::{Flags, Output, Plan},
    latency::median,
    load::{self, Schedule},
    progress::say,
    workload::{Request, good_requests},
};

/// One of so many transfers is a move.
const MOVE_IN: usize = 20;
/// The share of the machine that the most shards get together. The rest is for the load generator.
const MACHINE_SHARE: f64 = 0.8;
/// About what a transfer costs a validator, in seconds. It gives the number of transfers in a window.
const TRANSFER_COST: f64 = 40e-6;
/// The transfers and moves whose latencies are compared.
const PAIRS: usize = 40;
const PER_REQUEST: usize = 100;
const CONNECTIONS: usize = 32;

#[derive(Default, Serialize)]
struct Report {
    cores_each: f64,
    windows: Vec<Window>,
    /// The latencies of lone transfers, and of lone moves until they are settled.
    commit_ms: Vec<f64>,
    move_ms: Vec<f64>,
}

#[derive(Serialize)]
struct Window {
    shards: usize,
    moves: bool,
    /// Transactions of clients a second. A move counts once.
    rate: f64,
    /// Against the first window of its round.
    ratio: f64,
    costs: Costs,
}

/// Measures each number of shards in turns, and prints the ratios to the first.
pub(crate) async fn measure(flags: &Flags, plan: &Plan, data: &Path) -> anyhow::Result<()> {
    let most = f64::from(flags.shards.iter().copied().max().unwrap_or(1));
    let cores = std::thread::available_parallelism()?.get() as f64;
    let cores_each = flags.shard_cores.unwrap_or(MACHINE_SHARE * cores / most);
    ensure!(
        (0.05..=cores / most).contains(&cores_each),
        "{most} shards cannot have {cores_each} of {cores} cores each; the least is 0.05"
    );
    let mut report = Report { cores_each, ..Report::default() };
    let result = report.fill(flags, plan, data).await;
    quota::remove_all();
    result?;
    match flags.output {
        Output::Table => report.print(flags.rounds),
        Output::Json => println!("{}", serde_json::to_string(&report)?),
    }
    Ok(())
}

impl Report {
    async fn fill(&mut self, flags: &Flags, plan: &Plan, data: &Path) -> anyhow::Result<()> {
        // Without control groups it fails before anything is started.
        Quota::hold(0, &[], self.cores_each)?;
        for _ in 0..flags.rounds {
            let mut first = None;
            let cases = flags.shards.iter().flat_map(|count| [(*count, false), (*count, true)]);
            // Each window has new ledgers, so that the periodic work of stores falls into all alike.
            for (count, moves) in cases.filter(|case| *case != (1, true)) {
                let home = data.join("shards");
                let kinds = (&plan.kinds, Some(format!("--shards={count}")));
                let federation =
                    Federation::start_with(&flags.cairn, &home, flags.base_port, kinds).await?;
                let shards = Shard::all(&federation)?;
                if moves {
                    self.time_moves(&shards[0], &shards[1]).await?;
                }
                let (rate, costs) = window(&shards, plan, self.cores_each, moves).await?;
                let with = if moves { "with" } else { "without" };
                say(&format!("  --shards {count}, {with} moves: {rate:.0}/s; {costs}"));
                let ratio = rate / *first.get_or_insert(rate);
                self.windows.push(Window { shards: shards.len(), moves, rate, ratio, costs });
                federation.remove().await?;
            }
        }
        Ok(())
    }

    /// Times transfers and moves in turns, without other load and without a quota.
    async fn time_moves(&mut self, from: &Shard, to: &Shard) -> anyhow::Result<()> {
        let holdings = from.holdings(2 * PAIRS).await?;
        let mut connection = from.connect().await?;
        for (holding, is_move) in
            holdings[..2 * PAIRS].iter().zip([false, true].into_iter().cycle())
        {
            let signed = if is_move {
                holding.lock(from.chain, to.chain)
            } else {
                holding.spend_only("", 0)
            };
            let id = signed.id;
            let request = good_requests(vec![signed], 1).remove(0);
            tokio::time::sleep(Duration::from_millis(20)).await;
            let start = now();
            let answer = connection.send(&request.bytes).await?;
            ensure!(answer.status == 200, "{}", String::from_utf8_lossy(&answer.body));
            if is_move {
                settled(&mut connection, id).await?;
            }
            let times = if is_move { &mut self.move_ms } else { &mut self.commit_ms };
            times.push(start.elapsed().as_secs_f64() * 1e3);
        }
        Ok(())
    }

    fn print(&self, rounds: usize) {
        println!("each shard has {:.2} cores; medians of {rounds} rounds", self.cores_each);
        println!("shards  moves  a second  µs a validator  ratio  least  greatest");
        let cases = self.windows.len() / rounds;
        for (case, Window { shards, moves, .. }) in self.windows[..cases].iter().enumerate() {
            let all = |of: fn(&Window) -> f64| self.windows[case..].iter().step_by(cases).map(of);
            let middle = |of| median(&all(of).collect::<Vec<_>>()).unwrap_or_default();
            println!(
                "{shards:>6}  {:>3} %  {:>8.0}  {:>14.0}  {:>5.2}  {:>5.2}  {:>8.2}",
                usize::from(*moves) * 100 / MOVE_IN,
                middle(|it| it.rate),
                middle(|it| it.costs.processor_us),
                middle(|it| it.ratio),
                all(|it| it.ratio).fold(f64::MAX, f64::min),
                all(|it| it.ratio).fold(0.0, f64::max),
            );
        }
        if let (Some(commit), Some(moved)) = (median(&self.commit_ms), median(&self.move_ms)) {
            let commits = moved / commit;
            println!(
                "a lone move is settled after {moved:.1} ms: {commits:.2} commits of {commit:.1} ms"
            );
        }
    }
}

/// Sends the same number of transfers to each shard. The time ends when the last move is settled.
async fn window(
    shards: &[Shard],
    plan: &Plan,
    cores: f64,
    moves: bool,
) -> anyhow::Result<(f64, Costs)> {
    let each = plan.seconds * cores / TRANSFER_COST / f64::from(plan.kinds.validators);
    let each = (each as usize).max(PER_REQUEST);
    let mut requests = Vec::new();
    let mut locks = Vec::new();
    for shard in shards {
        let others: Vec<_> = shards.iter().filter(|it| moves && it.chain != shard.chain).collect();
        let (made, locked) = sign(shard, &others, each, plan.size(0, 0).transfer_bytes).await?;
        requests.push(Arc::new(made));
        locks.push(locked);
    }
    // The indexes finish with those outputs.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let hold = |(index, shard): (_, &Shard)| Quota::hold(index, &shard.processes, cores);
    let quotas = shards.iter().enumerate().map(hold).collect::<Result<Vec<_>, _>>()?;
    let counters = Counters::now(shards.iter().flat_map(|it| it.processes.clone()).collect());
    let start = now();
    let send = |(shard, requests): (&Shard, _)| {
        let addresses = shard.addresses.clone();
        async move { load::run(&addresses, CONNECTIONS, requests, Schedule::Closed).await }
    };
    for seen in shards.iter().zip(requests).map(send).collect::<JoinSet<_>>().join_all().await {
        let seen = seen?;
        ensure!(seen.committed == each, "a transfer has failed: {:?}", seen.first_wrong);
    }
    for (shard, last) in shards.iter().zip(locks.iter().filter_map(|locks| locks.last())) {
        shard.drain(*last).await?;
    }
    let rate = (each * shards.len()) as f64 / start.elapsed().as_secs_f64();
    let costs = counters.costs(each as f64);
    drop(quotas);
    for (shard, locks) in shards.iter().zip(locks) {
        let mut connection = shard.connect().await?;
        for lock in locks {
            settled(&mut connection, lock).await?;
        }
    }
    Ok((rate, costs))
}

/// The requests for one shard, and the ids of their locks, which go to the `others` in turns.
async fn sign(
    shard: &Shard,
    others: &[&Shard],
    count: usize,
    bytes: usize,
) -> anyhow::Result<(Vec<Request>, Vec<TransactionId>)> {
    let holdings = shard.holdings(count).await?;
    let destination = |number: usize| {
        let other = (number / MOVE_IN).checked_rem(others.len())?;
        number.is_multiple_of(MOVE_IN).then(|| others[other].chain)
    };
    let made =
        corpus::on_all_cores("signing TRANSFERs", count, |number| match destination(number) {
            Some(to) => holdings[number].lock(shard.chain, to),
            None => holdings[number].spend_only("", bytes),
        });
    let locks = (0..count).filter_map(|at| destination(at).map(|_| made[at].id)).collect();
    Ok((good_requests(made, PER_REQUEST), locks))
}
