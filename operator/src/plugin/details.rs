//! Reads what the status of a BlockchainCluster lacks: heights, volumes and backups.

use std::{collections::BTreeMap, thread};

use serde_json::Value;

use super::kubectl::{Kubectl, KubectlError};
use crate::crd::{BlockchainCluster, LedgerBackup, LedgerBackupSchedule, LedgerRestoreRehearsal};

/// Objects that the user may not read, and validators that do not answer, are left out.
#[derive(Debug, Default)]
pub struct Details {
    /// The last block of each validator.
    pub heights: BTreeMap<String, u64>,
    /// The size of each claim's volume, or its phase while it has none.
    pub volumes: BTreeMap<String, String>,
    /// The ledger's backups.
    pub backups: Vec<LedgerBackup>,
    /// The ledger's rehearsals.
    pub rehearsals: Vec<LedgerRestoreRehearsal>,
    /// The ledger's schedules. `None` if they cannot be read.
    pub schedules: Option<Vec<LedgerBackupSchedule>>,
}

impl Details {
    pub(super) fn read(kubectl: &Kubectl, cluster: &BlockchainCluster) -> Self {
        let name = cluster.cluster_name();
        let height = |validator: &str| {
            let height = kubectl.validator_status(&name.pod(validator))?["height"].as_u64()?;
            Some((validator.to_owned(), height))
        };
        let members = cluster.status.iter().flat_map(|status| &status.members);
        // Only validators that answer the operator. A command in a pod on a lost node would wait for long.
        let running = members.filter(|member| member.lag.is_some());
        let heights = thread::scope(|scope| {
            let asked: Vec<_> = running.map(|it| scope.spawn(|| height(&it.name))).collect();
            asked.into_iter().filter_map(|it| it.join().ok()?).collect()
        });
        let volume = |claim: Value| {
            let status = &claim["status"];
            let size = status["capacity"]["storage"].as_str().or(status["phase"].as_str())?;
            Some((claim["metadata"]["name"].as_str()?.to_owned(), size.to_owned()))
        };
        let claims = kubectl.list("persistentvolumeclaims").unwrap_or_default();
        let mut backups: Vec<LedgerBackup> = kubectl.list("ledgerbackups").unwrap_or_default();
        backups.retain(|backup| backup.spec.cluster == name.name);
        let mut rehearsals: Vec<LedgerRestoreRehearsal> =
            kubectl.list("ledgerrestorerehearsals").unwrap_or_default();
        rehearsals.retain(|rehearsal| rehearsal.spec.cluster == name.name);
        let schedules = schedules_of(kubectl, &name.name).ok();
        Self {
            heights,
            volumes: claims.into_iter().filter_map(volume).collect(),
            backups,
            rehearsals,
            schedules,
        }
    }
}

pub(super) fn schedules_of(
    kubectl: &Kubectl,
    ledger: &str,
) -> Result<Vec<LedgerBackupSchedule>, KubectlError> {
    let mut schedules: Vec<LedgerBackupSchedule> = kubectl.list("ledgerbackupschedules")?;
    schedules.retain(|schedule| schedule.spec.backup.cluster == ledger);
    Ok(schedules)
}
