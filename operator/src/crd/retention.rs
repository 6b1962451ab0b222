//! `spec.retention` and `spec.observers.retention`.

use kube::{KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{BackupPlace, rules};

/// Which blocks nodes drop from their stores: those beyond either limit.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = has_a_limit(), validation = history_has_a_bucket())]
#[x_kube(validation = bucket_is_for_history())]
pub struct BlockRetention {
    /// Blocks that are older than this may be dropped. Give the age in m, h or d, such as 30d. No limit by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    #[x_kube(validation = super::backup::period())]
    pub age: Option<String>,
    /// The oldest blocks may be dropped while all blocks together are larger than this. Give the size in Mi, Gi or Ti,
    /// such as 20Gi. No limit by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    #[x_kube(validation = size())]
    pub size: Option<String>,
    /// The names of validators that keep all blocks and their indexes. You cannot set this field for observers. None by
    /// default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Set)]
    #[schemars(length(max = 31), inner(length(max = 20)))]
    pub except: Vec<String>,
    /// Where a node finds the blocks that it has dropped. The schema has the description of its type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<BlockHistory>,
    /// The bucket from which a node reads dropped blocks, if the field history is Backup. A LedgerBackupSchedule of
    /// this ledger must write to that bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupPlace>,
    /// The ServiceAccount of the pods that read the bucket, for the workload identity of a cloud. A restore and a
    /// memberKeySigner in these pods then use that account too. The pods' own accounts by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub service_account_name: Option<String>,
    /// Further TCP ports that the NetworkPolicy opens for the bucket, and for the service that issues its credentials.
    /// Port 443 is always open. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(range(min = 1, max = 65_535)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub egress_ports: Vec<u16>,
}

/// Where a node finds the blocks that it has dropped. With None, a request that needs those blocks fails. With Backup,
/// the node reads them from the bucket in the field backup, keeps all indexes, and answers like a node that has all
/// blocks. None by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BlockHistory {
    /// Nowhere: a request that needs them fails.
    None,
    /// In the backup.
    Backup,
}

impl BlockRetention {
    /// The bucket from which the nodes read dropped blocks, if they do.
    #[must_use]
    pub fn history_place(&self) -> Option<&BackupPlace> {
        self.backup.as_ref().filter(|_| self.history == Some(BlockHistory::Backup))
    }
}

impl super::BlockchainClusterSpec {
    /// Whether validators or observers read dropped blocks from this place.
    #[must_use]
    pub fn reads_history_from(&self, place: &BackupPlace) -> bool {
        let of_observers = self.observers.as_ref().and_then(|it| it.retention.as_ref());
        let all = self.retention.iter().chain(of_observers);
        all.filter_map(BlockRetention::history_place).any(|it| it.is_same(place))
    }

    /// The limits of a validator; `None` if it keeps all blocks.
    #[must_use]
    pub fn retention_of(&self, validator: &String) -> Option<&BlockRetention> {
        self.retention.as_ref().filter(|it| !it.except.contains(validator))
    }
}

/// A mistyped name would let that validator drop its blocks.
pub(super) fn exceptions_exist() -> Rule {
    Rule::new("!has(self.retention) || !has(self.retention.except) || self.retention.except.all(e, self.validators.exists(v, v.name == e))")
        .message("each of retention.except must be the name of one of spec.validators")
}

/// Readers expect the whole history from an observer, and its replicas share one configuration.
pub(super) fn observers_keep_the_history() -> Rule {
    Rule::new("!has(self.retention) || (has(self.retention.history) && self.retention.history == 'Backup' && !has(self.retention.except))")
        .message("the retention of observers needs history: Backup, and takes no except")
}

/// All pods would have to mount a claim, and the Jobs of backups too.
fn history_has_a_bucket() -> Rule {
    Rule::new("!has(self.history) || self.history != 'Backup' || (has(self.backup) && has(self.backup.url))")
        .message("history: Backup needs a bucket that all pods can read: set backup.url")
}

fn bucket_is_for_history() -> Rule {
    Rule::new("(has(self.history) && self.history == 'Backup') || !(has(self.backup) || has(self.serviceAccountName) || has(self.egressPorts))")
        .message("backup, serviceAccountName and egressPorts have no effect without history: Backup")
}

fn has_a_limit() -> Rule {
    Rule::new("has(self.age) || has(self.size)").message("set age, size, or both of them")
}

fn size() -> Rule {
    Rule::new("self.matches('^[1-9][0-9]{0,5}[MGT]i$')")
        .message("a size is a number with Mi, Gi or Ti, for example \"20Gi\"")
}
