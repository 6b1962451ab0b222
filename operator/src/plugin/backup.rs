//! `kubectl cairn backup`.
//! `k8s-openapi` lacks `LedgerBackup`, so the object is built with `json!`.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{details::schedules_of, kubectl::Kubectl};
use crate::{
    crd::{BackupPhase, BackupPlace, LedgerBackup, LedgerBackupSchedule},
    names::LABEL_SCHEDULE,
};

/// How often the backup is read while the command waits.
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// The BlockchainCluster
    ledger: String,
    /// s3://BUCKET/PREFIX, gs://… or az://… [default: as the ledger's LedgerBackupSchedule]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    /// The Secret with the credentials for --to
    #[arg(long, value_name = "NAME", requires = "to")]
    secret: Option<String>,
    /// Do not wait for the result
    #[arg(long)]
    no_wait: bool,
}

/// The exit code is 1 if the backup fails.
pub(super) fn run(kubectl: &Kubectl, arguments: &Arguments) -> Result<u8, String> {
    let ledger = kubectl.ledger(&arguments.ledger)?.name_any();
    let name = format!("{ledger}-{}", Timestamp::now().strftime("%Y%m%d-%H%M%S"));
    let mut backup = json!({ "apiVersion": "cairndb.io/v1alpha1", "kind": "LedgerBackup", "metadata": { "name": name } });
    if arguments.to.is_some() {
        let url = arguments.to.clone();
        let credentials_secret = arguments.secret.clone();
        let to = BackupPlace { url, credentials_secret, ..BackupPlace::default() };
        backup["spec"] = json!({ "cluster": ledger, "to": to });
    } else {
        like_the_schedule(kubectl, &ledger, &mut backup)?;
    }
    kubectl.filter(&["create", "--filename=-"], backup.to_string().as_bytes())?;
    println!("ledgerbackup/{name} created");
    if arguments.no_wait { Ok(0) } else { wait(kubectl, &name) }
}

/// The backup counts as one of the schedule, whose status then shows its result.
fn like_the_schedule(kubectl: &Kubectl, ledger: &str, backup: &mut Value) -> Result<(), String> {
    let schedules = schedules_of(kubectl, ledger)?;
    let first = schedules.iter().max_by_key(|it| it.spec.backup.verify);
    let is_usual = |first: &&LedgerBackupSchedule| {
        schedules.iter().all(|it| it.spec.backup.to.is_same(&first.spec.backup.to))
    };
    let Some(schedule) = first.filter(is_usual) else {
        let count = schedules.len();
        return Err(format!(
            "{ledger} has {count} LedgerBackupSchedules: name the place with --to, or apply a LedgerBackup for a claim"
        ));
    };
    backup["metadata"]["labels"][LABEL_SCHEDULE] = schedule.name_any().into();
    backup["spec"] = json!(schedule.spec.backup);
    Ok(())
}

/// Prints each change of the backup's condition.
fn wait(kubectl: &Kubectl, name: &str) -> Result<u8, String> {
    let mut shown = String::new();
    loop {
        let text = kubectl.output(&["get", "ledgerbackups", name, "--output=json"])?;
        let backup: LedgerBackup = serde_json::from_slice(&text).map_err(|it| it.to_string())?;
        let status = backup.status.unwrap_or_default();
        let line = match status.conditions.first() {
            Some(condition) => format!("{}: {}", condition.reason, condition.message),
            None => "waiting for the operator; after Ctrl-C the backup continues".to_owned(),
        };
        if line != shown {
            println!("{line}");
            shown = line;
        }
        match status.phase {
            BackupPhase::Completed => return Ok(0),
            BackupPhase::Failed => return Ok(1),
            BackupPhase::Pending | BackupPhase::Running => std::thread::sleep(INTERVAL),
        }
    }
}
