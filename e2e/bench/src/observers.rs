//! What observers cost a federation, and which share of their blocks each validator sends.
//!
//! Federations with and without observers are measured in turn. The observers share the cores with the
//! validators, so their processor time is taken out of the window's length.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, ensure};
use rustix::process::Pid;
use serde_json::json;

use crate::{
    federation::Federation,
    flags::{Flags, Output, Plan},
    joining::status,
    load::{self, Schedule},
    progress::say,
    usage::Usage,
    window::{prepared, settled},
    workload::{self, Script, Workload},
};

/// The transactions of the window that finds the rate.
const FIRST_LOOK: usize = 4000;

/// The result of one federation.
struct Observed {
    /// Committed transactions a second.
    rate: f64,
    /// The same without the time that the observers' work takes when it has all cores.
    rate_aside: f64,
    /// Processor time of all validators for a transaction, until the observers had every block.
    validators_us: f64,
    /// The blocks that each validator has sent to the observers.
    blocks: BTreeMap<String, u64>,
}

/// Measures each row of the plan, and prints the medians.
pub(crate) async fn measure(
    flags: &Flags,
    plan: &Plan,
    data: &Path,
    observers: u16,
) -> anyhow::Result<()> {
    ensure!(
        plan.kinds.order != "tikv" && plan.kinds.store != "tikv",
        "--observers runs without TiKV"
    );
    let mut results = Vec::new();
    for row @ (workload, per_request) in plan.rows() {
        let once = async |observers: u16, transactions| {
            let home = data.join("observed");
            let kinds = &plan.kinds;
            let started = Federation::start_with(
                &flags.cairn,
                &home,
                flags.base_port,
                (kinds, (observers > 0).then(|| format!("--observers={observers}"))),
            );
            let federation = started.await?;
            let observed = observe(&federation, plan, (row, transactions), observers).await?;
            say(&format!("  {workload}, {observers} observers: {:.0} /s", observed.rate));
            federation.remove().await.map(|()| observed)
        };
        let transactions = (once(0, FIRST_LOOK).await?.rate * plan.seconds) as usize + per_request;
        let mut pairs = Vec::new();
        let mut blocks = BTreeMap::<String, u64>::new();
        for _ in 0..flags.rounds {
            let pair = [once(0, transactions).await?, once(observers, transactions).await?];
            pair[1]
                .blocks
                .iter()
                .for_each(|(name, sent)| *blocks.entry(name.clone()).or_default() += sent);
            pairs.push(pair);
        }
        let median = |of: fn(&[Observed; 2]) -> f64| {
            let mut values: Vec<_> = pairs.iter().map(of).collect();
            values.sort_by(f64::total_cmp);
            values[(values.len() - 1) / 2]
        };
        let without = median(|it| it[0].rate);
        let with = median(|it| it[1].rate);
        let kept = median(|it| 100.0 * it[1].rate_aside / it[0].rate);
        let cost = median(|it| 100.0 * it[1].validators_us / it[0].validators_us);
        let all: u64 = blocks.values().sum();
        let share = 100.0 * blocks.values().copied().max().unwrap_or(0) as f64 / all as f64;
        if flags.output == Output::Table {
            println!(
                "{workload}, {per_request} a request: {without:.0} /s alone, {with:.0} /s beside {observers} \
                 observers; {kept:.1} % kept with their processor time aside; validators take {cost:.1} % of \
                 their time alone; the largest share of {all} blocks is {share:.1} %"
            );
        }
        results.push(json!({
            "workload": workload.to_string(), "per_request": per_request, "rate_alone": without,
            "rate_observed": with, "kept_percent": kept, "validators_time_percent": cost,
            "largest_share_percent": share, "blocks": blocks,
        }));
    }
    if flags.output == Output::Json {
        println!("{}", json!(results));
    }
    Ok(())
}

async fn observe(
    federation: &Federation,
    plan: &Plan,
    ((workload, per_request), transactions): ((Workload, usize), usize),
    observers: u16,
) -> anyhow::Result<Observed> {
    let processes = |kind: &str, count: u16| -> anyhow::Result<Vec<Pid>> {
        let read =
            |at| std::fs::read_to_string(federation.home().0.join(format!("{kind}-{at}/pid")));
        (0..count)
            .map(|at| Pid::from_raw(read(at)?.trim().parse()?).context("a process id"))
            .collect()
    };
    let groups =
        [processes("validator", plan.kinds.validators)?, processes("observer", observers)?];
    let Script { prepare, measured, .. } =
        workload::script(workload, plan.size(transactions, per_request));
    let addresses = federation.addresses();
    let connections = plan.connections(workload, per_request);
    prepared(&addresses, prepare).await?;
    followed(federation, plan, observers).await?;
    settled(&addresses, &groups.concat()).await?;
    let before = groups.each_ref().map(|group| Usage::now(group));
    let used = |group: usize| Usage::now(&groups[group]).since(&before[group]);
    let seen = load::run(&addresses, connections, Arc::new(measured), Schedule::Closed).await?;
    let observers_s = used(1).validators_s;
    let cores = std::thread::available_parallelism()?.get() as f64;
    ensure!(seen.wrong == 0, "an unexpected result: {}", seen.first_wrong.unwrap_or_default());
    let blocks = followed(federation, plan, observers).await?;
    settled(&addresses, &groups[0]).await?;
    Ok(Observed {
        rate: seen.rate(),
        rate_aside: seen.committed as f64 / (seen.took.as_secs_f64() - observers_s / cores),
        validators_us: used(0).validators_s * 1e6 / seen.committed as f64,
        blocks,
    })
}

/// Waits until the observers have every block. Returns the number that each validator has sent.
async fn followed(
    federation: &Federation,
    plan: &Plan,
    observers: u16,
) -> anyhow::Result<BTreeMap<String, u64>> {
    let mut blocks = BTreeMap::new();
    let first = status(&federation.admin_addresses()[0]).await.context("a validator is gone")?;
    for at in plan.kinds.validators..plan.kinds.validators + observers {
        let admin = format!("127.0.0.1:{}", federation.home().1 + 10 * at + 2);
        let observer = loop {
            let status = status(&admin).await.context("an observer is gone")?;
            if status.height >= first.height {
                break status.observer.context("it is no observer")?;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        observer
            .sources
            .into_iter()
            .for_each(|it| *blocks.entry(it.name).or_default() += it.blocks);
    }
    Ok(blocks)
}
