//! Measures time and peak memory of `cairn backup verify`, and of `cairn backup restore` into both stores.

mod chain;

use std::{
    cell::RefCell,
    fs,
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::ensure;
use cairn_archive::{
    Unattended,
    backup::{self, AdminPort, Place, Upstream},
};
use rustix::process::Pid;
use serde::Serialize;
use serde_json::{Value, json};

use self::chain::GeneratedChain;
use crate::{
    clock,
    flags::{Flags, Output, Plan},
    interrupt, progress,
    usage::status_kib,
};

/// The unspent outputs without `--live-outputs`.
const OUTPUTS: usize = 100_000;
/// The interval at which the kernel's record of the peak is read. It is gone when the process has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Serialize)]
struct Measured {
    command: &'static str,
    seconds: f64,
    peak_mib: u64,
}

pub(crate) fn measure(
    flags: &Flags,
    plan: &Plan,
    data: &Path,
    transactions: usize,
) -> anyhow::Result<()> {
    let outputs =
        if flags.live_outputs == 0 { OUTPUTS } else { flags.live_outputs }.min(transactions);
    progress::say(&format!("making a backup of {transactions} transactions"));
    write_backup(
        GeneratedChain::new(flags.validators, transactions, outputs)?,
        &data.join("backup"),
    )?;
    let mut commands = vec![
        ("verify", ["verify", "--scratch", "data"]),
        ("restore, embedded", ["restore", "--data", "data"]),
    ];
    if let Some(pd) = &plan.kinds.pd {
        let prefix = format!("bench-restore-{}", std::process::id());
        let config = format!(
            "name = 'restored'\ndata = 'data'\ngenesis = 'backup/genesis.json'\nmember_key = 'member.key'\n\
             store = 'tikv'\n[tikv]\npd = ['{pd}']\nprefix = '{prefix}'\n"
        );
        fs::write(data.join("cairn.toml"), config)?;
        commands.push(("restore, TiKV", ["restore", "--config", "cairn.toml"]));
    }
    let mut rows = Vec::new();
    for (name, arguments) in commands {
        let mut command = Command::new(fs::canonicalize(&flags.cairn)?);
        command
            .current_dir(data)
            .env_remove("CAIRN_DATA")
            .env_remove("CAIRN_STORE")
            .arg("backup")
            .args(arguments);
        command.args(["backup", "--genesis", "backup/genesis.json", "--output", "json"]);
        rows.push(run(name, command, transactions)?);
        fs::remove_dir_all(data.join("data"))?;
    }
    match flags.output {
        Output::Json => println!(
            "{}",
            json!({"transactions": transactions, "unspent_outputs": outputs, "commands": rows})
        ),
        Output::Table => {
            println!("{transactions} transactions; the peak includes {outputs} unspent outputs");
            for Measured { command, seconds, peak_mib } in rows {
                let rate = transactions as f64 / seconds;
                println!(
                    "{command:18} {peak_mib:5} MiB {seconds:8.1} s {rate:8.0} transactions a second"
                );
            }
        }
    }
    Ok(())
}

fn write_backup(chain: GeneratedChain, to: &Path) -> anyhow::Result<()> {
    let chain = RefCell::new(chain);
    let get = Box::new(|path: &str| Ok(chain.borrow_mut().serve(path)));
    let upstream =
        Upstream::choose(vec![AdminPort { url: "the generated chain".to_owned(), get }], None)?;
    backup::create(&Place::open(to, |_, _| {})?, &upstream, &Unattended)?;
    Ok(())
}

fn run(name: &'static str, mut command: Command, transactions: usize) -> anyhow::Result<Measured> {
    let start = clock::now();
    let mut peak_mib = 0;
    let mut child = command.stdout(Stdio::piped()).process_group(0).spawn()?;
    interrupt::register_script(child.id());
    while child.try_wait()?.is_none() {
        peak_mib =
            peak_mib.max(status_kib(Pid::from_child(&child), "VmHWM:").unwrap_or(0).div_ceil(1024));
        std::thread::sleep(POLL_INTERVAL);
    }
    interrupt::forget(child.id());
    let seconds = start.elapsed().as_secs_f64();
    let ended = child.wait_with_output()?;
    ensure!(ended.status.success(), "{name} has failed: {}", ended.status);
    let result: Value = serde_json::from_slice(&ended.stdout)?;
    ensure!(
        result["committed"] == transactions,
        "{name} has not checked all transactions: {result}"
    );
    progress::say(&format!("{name}: {peak_mib} MiB, {seconds:.1} s"));
    Ok(Measured { command: name, seconds, peak_mib })
}
