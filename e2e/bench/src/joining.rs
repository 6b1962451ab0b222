//! How long a validator with an empty volume takes to reach the height of the others: from a snapshot,
//! and by executing all blocks.

use std::{fs, path::Path, process::Stdio, time::Duration};

use anyhow::{Context, ensure};
use cairn_api_types::NodeStatus;
use tokio::{process::Command, time::sleep};

use crate::{
    clock::now,
    corpus::{self, Label},
    federation::Federation,
    flags::{Flags, Plan},
    growth::fill,
    http::Connection,
    progress::say,
    suite::Suite,
    window::settled,
};

/// How many outputs are signed and held in memory at a time.
const FILLED_AT_ONCE: usize = 250_000;

/// The number of outputs in a request.
const REQUEST_OUTPUTS: usize = 1000;

/// The interval between two looks at the status.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Fills a ledger, lets its last validator join in both ways, and prints the times.
pub(crate) async fn measure(
    flags: &Flags,
    plan: Plan,
    data: &Path,
    outputs: usize,
) -> anyhow::Result<()> {
    let kinds = plan.kinds.clone();
    let each = usize::from(flags.outputs_each);
    ensure!(kinds.validators >= 4, "--join needs four validators or more");
    let mut suite = Suite::new(plan, data.to_owned(), flags.base_port);
    let federation = suite.start(&flags.cairn, &kinds).await?;
    let last = kinds.validators - 1;
    let mut others = federation.addresses();
    others.pop();
    federation.kill_one(last)?;
    for filled in (0..outputs).step_by(FILLED_AT_ONCE) {
        let made = corpus::outputs(&Label::next(), FILLED_AT_ONCE.min(outputs - filled), each);
        fill(&others, made, REQUEST_OUTPUTS / each).await?;
        say(&format!("  {} outputs", outputs.min(filled + FILLED_AT_ONCE)));
    }
    settled(&others, &federation.processes()).await?;
    let [snapshot, history] = join(&federation, &flags.cairn, last, true).await?;
    let [replay, _] = join(&federation, &flags.cairn, last, false).await?;
    println!(
        "{outputs} outputs, {each} to a CREATE: from a snapshot {snapshot:.1} s, with the history \
         {history:.1} s; by all blocks {replay:.1} s; ratio {:.3}",
        snapshot / replay
    );
    Ok(())
}

/// Starts a validator without its data. Returns the seconds until it has the height of the others,
/// and until it is ready.
async fn join(
    federation: &Federation,
    cairn: &Path,
    validator: u16,
    from_snapshot: bool,
) -> anyhow::Result<[f64; 2]> {
    let directory = federation.directory(validator);
    let ports = federation.admin_addresses();
    let config = directory.join("joining.toml");
    let written = directory.join("cairn.toml");
    fs::write(
        &config,
        format!("join.snapshot = {from_snapshot}\n{}", fs::read_to_string(written)?),
    )?;
    fs::remove_dir_all(directory.join("data"))?;
    // An idle ledger, so that both ways do the same work.
    let height = status(&ports[0]).await.context("the first validator does not answer")?.height;
    let start = now();
    let mut command = Command::new(cairn);
    command.args(["node", "--end-with-parent", &std::process::id().to_string(), "--config"]);
    let mut child = command.arg(config).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    let mut level = None;
    loop {
        ensure!(child.try_wait()?.is_none(), "the validator that joins has ended");
        if let Some(status) = status(&ports[usize::from(validator)]).await
            && status.height >= height
        {
            let seconds = start.elapsed().as_secs_f64();
            let level = *level.get_or_insert(seconds);
            if status.ready {
                child.kill().await?;
                return Ok([level, seconds]);
            }
        }
        sleep(LOOK_EVERY).await;
    }
}

pub(crate) async fn status(address: &str) -> Option<NodeStatus> {
    let answer = Connection::open(address).await.ok()?.get("/status").await.ok()?;
    serde_json::from_slice(&answer.body).ok()
}
