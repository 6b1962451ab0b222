//! The disk of a validator that drops old blocks, beside that of one that keeps everything, under steady transfers.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, ensure};
use cairn_ledger::ids::TransactionId;
use serde_json::json;
use tokio::{
    process::Command,
    time::{sleep, timeout},
};

use crate::{
    check::read_back,
    corpus::{self, Holding, Label},
    disk,
    federation::Federation,
    flags::{Flags, Plan},
    growth::fill,
    joining::status,
    progress::say,
    window::caught_up,
};

const ASSETS: usize = 10_000;

const RETENTION: &str = "retention.size = \"32MiB\"";

/// The time of two steps of pruning.
const SETTLES_IN: Duration = Duration::from_secs(12);

/// Transfers each asset in turn, and prints the sizes of both data directories.
pub(crate) async fn measure(
    flags: &Flags,
    plan: &Plan,
    data: &Path,
    transfers: usize,
) -> anyhow::Result<()> {
    let kinds = &plan.kinds;
    ensure!(kinds.validators >= 2, "--prune needs two validators or more");
    let mut federation =
        Federation::start(&flags.cairn, &data.join("pruning"), flags.base_port, kinds).await?;
    restart(&mut federation, 1, RETENTION).await?;
    transfer(&[federation.addresses()], plan, transfers).await?;
    sleep(SETTLES_IN).await;

    let pruning = status(&federation.admin_addresses()[1])
        .await
        .and_then(|it| it.pruning)
        .context("the validator that prunes does not answer")?;
    println!("{transfers} transfers, {RETENTION}: it {pruning}");
    let [full, pruned] = [0, 1].map(|it| federation.directory(it).join("data"));
    let ratio = print_parts("pruning", &pruned) / print_parts("full", &full);
    let growth = disk::allocated(&pruned.join("index")) as f64 / transfers as f64;
    println!("ratio {ratio:.3}; the pruned index has {growth:.0} bytes a transfer");
    federation.remove().await
}

/// Sends the same transfers to a federation of each program. Then the first validator of `--cairn` leaves its
/// history to a backup. Prints its disk and that of the other program's first validator as JSON.
pub(crate) async fn measure_against(
    flags: &Flags,
    plan: &Plan,
    data: &Path,
    (transfers, against): (usize, &Path),
) -> anyhow::Result<()> {
    let kinds = &plan.kinds;
    let port = flags.base_port;
    let mut federation =
        Federation::start(&flags.cairn, &data.join("program"), port, kinds).await?;
    let other_port = port + 10 * kinds.validators;
    let mut other = Federation::start(against, &data.join("against"), other_port, kinds).await?;
    let oldest = transfer(&[federation.addresses(), other.addresses()], plan, transfers).await?;
    caught_up(&other, false).await?;
    other.stop().await?;

    let backup = std::path::absolute(data.join("backup"))?;
    back_up(&flags.cairn, &federation, &backup).await?;
    let place = json!(backup);
    let lines = format!("{RETENTION}\nretention.backup = {place}\nretention.history = \"backup\"");
    let blocks = federation.directory(0).join("data/blocks");
    let all = disk::allocated(&blocks);
    restart(&mut federation, 0, &lines).await?;
    let mut left = all;
    loop {
        sleep(SETTLES_IN).await;
        let before = std::mem::replace(&mut left, disk::allocated(&blocks));
        if left >= before {
            break;
        }
    }
    ensure!(left < all, "no segment of blocks was dropped; 300000 transfers are enough for that");
    read_back(&federation.addresses()[..1], &[oldest], true).await?;
    caught_up(&federation, false).await?;
    federation.stop().await?;

    let [program, against] = [&federation, &other].map(|it| {
        let data = it.directory(0).join("data");
        json!({ "allocated": disk::parts(&data, disk::allocated), "kept": disk::parts(&data, disk::kept) })
    });
    println!("{}", json!({ "transfers": transfers, "program": program, "against": against }));
    Ok(())
}

/// Starts all validators again, one of them with further lines in its configuration.
async fn restart(federation: &mut Federation, changed: usize, lines: &str) -> anyhow::Result<()> {
    let admins = federation.admin_addresses();
    let configs: Vec<_> =
        (0..admins.len()).map(|it| federation.directory(it as u16).join("cairn.toml")).collect();
    fs::write(&configs[changed], format!("{lines}\n{}", fs::read_to_string(&configs[changed])?))?;
    let log = configs[changed].with_extension("log");
    federation.restart_with(configs).await?;
    let ready = async {
        for admin in &admins {
            while !status(admin).await.is_some_and(|it| it.ready && it.quorum) {
                sleep(Duration::from_millis(100)).await;
            }
        }
    };
    let said = || fs::read_to_string(&log).unwrap_or_default();
    let started = timeout(Duration::from_secs(60), ready).await;
    started.with_context(|| format!("the validators do not start\n{}", said()))
}

/// Commits the same assets and transfers at the addresses of each ledger. Returns the id of the first asset.
async fn transfer(
    ledgers: &[Vec<String>],
    plan: &Plan,
    transfers: usize,
) -> anyhow::Result<TransactionId> {
    let size = plan.size(0, 100);
    let made = corpus::creates(&Label::next(), ASSETS.min(transfers), size.payload);
    let oldest = made.first().context("--prune needs a transfer")?.id;
    let mut holdings: Vec<_> = made.iter().enumerate().map(Holding::of_create).collect();
    for addresses in ledgers {
        fill(addresses, made.clone(), size.per_request).await?;
    }
    for done in (0..transfers).step_by(ASSETS) {
        let moved = corpus::on_all_cores("signing TRANSFERs", ASSETS.min(transfers - done), |at| {
            let mut holding = holdings[at].clone();
            (holding.move_on("", size.transfer_bytes), holding)
        });
        let signed: Vec<_>;
        (signed, holdings) = moved.into_iter().unzip();
        for addresses in ledgers {
            fill(addresses, signed.clone(), size.per_request).await?;
        }
        if done % (25 * ASSETS) == 0 {
            say(&format!("  {} transfers", done + holdings.len()));
        }
    }
    Ok(oldest)
}

/// Makes a backup and verifies it.
async fn back_up(cairn: &Path, federation: &Federation, place: &Path) -> anyhow::Result<()> {
    say("making a backup and verifying it ...");
    let mut create = Command::new(cairn);
    let mut verify = Command::new(cairn);
    let admin = federation.admin_addresses().swap_remove(0);
    create.args(["backup", "create", "--admin", admin.as_str(), "--to"]).arg(place);
    let genesis = federation.home().0.join("genesis.json");
    verify.args(["backup", "verify"]).arg(place).arg("--genesis").arg(genesis);
    for mut command in [create, verify] {
        let done = command.kill_on_drop(true).output().await?;
        ensure!(done.status.success(), "cairn backup: {}", String::from_utf8_lossy(&done.stderr));
    }
    Ok(())
}

/// Returns the whole size in megabytes.
fn print_parts(name: &str, data: &Path) -> f64 {
    let parts = disk::parts(data, disk::allocated);
    let large = parts
        .iter()
        .filter(|it| *it.1 >= 1_000_000)
        .map(|(name, size)| format!("{name} {}", size / 1_000_000));
    let total = parts.values().sum::<u64>() as f64 / 1e6;
    println!("{name}: {total:.0} MB ({})", large.collect::<Vec<_>>().join(", "));
    total
}
