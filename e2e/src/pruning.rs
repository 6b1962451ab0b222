//! The disk of a validator that prunes, beside that of one that keeps everything, under steady transfers.

use std::{collections::BTreeMap, fs, io, os::unix::fs::MetadataExt, path::Path, time::Duration};

use anyhow::{Context, ensure};
use tokio::time::{sleep, timeout};

use crate::{
    corpus::{self, Holding, Label},
    federation::Federation,
    flags::{Flags, Plan},
    growth::fill,
    joining::status,
    progress::say,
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
    let (kinds, size) = (&plan.kinds, plan.size(0, 100));
    ensure!(kinds.validators >= 2, "--prune needs two validators or more");
    let mut federation =
        Federation::start(&flags.cairn, &data.join("pruning"), flags.base_port, kinds).await?;
    let configs: Vec<_> =
        (0..kinds.validators).map(|it| federation.directory(it).join("cairn.toml")).collect();
    fs::write(&configs[1], format!("{RETENTION}\n{}", fs::read_to_string(&configs[1])?))?;
    federation.restart_with(configs).await?;
    let (addresses, admin) = (federation.addresses(), &federation.admin_addresses()[1]);
    let ready = async {
        for admin in federation.admin_addresses() {
            while !status(&admin).await.is_some_and(|it| it.ready && it.quorum) {
                sleep(Duration::from_millis(100)).await;
            }
        }
    };
    timeout(Duration::from_secs(60), ready).await.context("the validators do not start")?;

    let made = corpus::creates(&Label::next(), ASSETS.min(transfers), size.payload);
    let mut holdings: Vec<_> = made.iter().enumerate().map(Holding::of_create).collect();
    fill(&addresses, made, size.per_request).await?;
    for done in (0..transfers).step_by(ASSETS) {
        let moved = corpus::on_all_cores("signing TRANSFERs", ASSETS.min(transfers - done), |at| {
            let mut holding = holdings[at].clone();
            (holding.move_on("", size.transfer_bytes), holding)
        });
        let signed;
        (signed, holdings) = moved.into_iter().unzip();
        fill(&addresses, signed, size.per_request).await?;
        if done % (25 * ASSETS) == 0 {
            let [full, pruning] =
                [0, 1].map(|it| megabytes(&federation.directory(it).join("data")));
            say(&format!("  {} transfers: {pruning:.0} MB of {full:.0} MB", done + holdings.len()));
        }
    }
    sleep(SETTLES_IN).await;

    let pruning = status(admin)
        .await
        .and_then(|it| it.pruning)
        .context("the validator that prunes does not answer")?;
    println!("{transfers} transfers, {RETENTION}: it {pruning}");
    let [full, pruned] = [0, 1].map(|it| federation.directory(it).join("data"));
    let ratio = print_parts("pruning", &pruned)? / print_parts("full", &full)?;
    let growth = megabytes(&pruned.join("index")) * 1e6 / transfers as f64;
    println!("ratio {ratio:.3}; the pruned index has {growth:.0} bytes a transfer");
    federation.remove().await
}

/// Returns the whole size.
fn print_parts(name: &str, data: &Path) -> io::Result<f64> {
    let parts: BTreeMap<_, _> =
        fs::read_dir(data)?.flatten().map(|it| (it.file_name(), megabytes(&it.path()))).collect();
    let large = parts
        .iter()
        .filter(|it| *it.1 >= 1.0)
        .map(|(name, size)| format!("{} {size:.0}", name.display()));
    let total = parts.values().sum();
    println!("{name}: {total:.0} MB ({})", large.collect::<Vec<_>>().join(", "));
    Ok(total)
}

/// The space of a file or a directory. A running validator may remove files meanwhile.
fn megabytes(path: &Path) -> f64 {
    let below = fs::read_dir(path).into_iter().flatten().flatten().map(|it| megabytes(&it.path()));
    path.metadata().map_or(0, |it| it.blocks() * 512) as f64 / 1e6 + below.sum::<f64>()
}
