//! `BlockchainCluster.status`: conditions, and the state of each validator. Values that change all
//! the time, such as heights, are metrics instead, so that the status of an idle cluster is not
//! written.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{KubeSchema, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    BlockchainCluster, GatewayStatus, ObserversStatus, OrderKind, SecretsStatus, StoreState,
    TikvStatus, schemas,
};
use crate::names::ClusterName;

/// The state of the cluster, as the operator observed it.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BlockchainClusterStatus {
    /// The generation of the spec that this status describes; -1 until the operator has seen the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The chain id: the hash of the genesis document. It never changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain_id: Option<String>,
    /// Number of validators that this object runs.
    #[serde(default)]
    pub validators: u32,
    /// Number of validators that are ready.
    #[serde(default)]
    pub ready_validators: u32,
    /// Number of validators that run the current spec.
    #[serde(default)]
    pub updated_validators: u32,
    /// The image of the validators that have no image of their own in spec.validators.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The operator's default image at the time when this object was created. It fills the fields that
    /// spec.image lacks. It never changes, so that an upgrade of the operator restarts no validator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_image: Option<String>,
    /// The value that applies if spec.memberKeys is missing. For a new ledger it is Secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub default_member_keys: Option<super::MemberKeyPlace>,
    /// The version of Cairn that the validators run. During an update, the field has several versions, separated by
    /// commas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_version: Option<String>,
    /// The voting power that votes now, and the power that a quorum needs. For example, 4/3 means that a power of 4
    /// votes, and 3 is needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum: Option<String>,
    /// The protocol of the next block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<u16>,
    /// The number of validators in the federation. During a change, the field also has the number that the spec asks
    /// for, and the state of the election. For example, "4→5, vote 2 of 3" means that the election of a fifth validator
    /// has a voting power of 2, and needs 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<String>,
    /// Whether the chain that was restored from spec.bootstrap.restore has had a quorum again. From then on, the
    /// validators do not read the backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
    /// A copy of spec.bootstrap.restore, made once the chain is restored. The copy stays when you remove that field
    /// from the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::any_object")]
    pub finished_restore: Option<super::RestoreSpec>,
    /// The newest completed LedgerBackup of this ledger's history. A backup does not count if a later verification at
    /// the same place has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<super::LastBackup>,
    /// Whether the volumes would be deleted with this object. After you change storage.retention.whenDeleted to Retain,
    /// the change is in force once this field is absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub owns_volumes: bool,
    /// The order that all validators last had in common: Raft, TiKV or Direct. During a change, the field still has the
    /// earlier order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub order: Option<OrderKind>,
    /// Where the validators have their blocks: Embedded, TiKV, or Mixed during a change. The field is absent if the
    /// validators' image cannot change the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub store: Option<StoreState>,
    /// The names of the links in spec.links that are open and work.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub open_links: Vec<String>,
    /// The heights of this chain's recoveries, shown only if spec.links is set. Another ledger that links to this
    /// ledger lists these heights in the field recoveries of its link.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recoveries: Vec<u64>,
    /// The validator that leads the ordered log. Absent with the order Direct.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The validators of the federation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<MemberStatus>,
    /// All validators that have had a vote, with their keys. The operator uses this list to keep an old manifest from
    /// bringing back a removed validator or a replaced key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub member_history: Vec<super::MemberHistory>,
    /// What the annotations cairndb.io/approve-update and cairndb.io/update-without have approved for the present
    /// generation of the spec. The approval stays even if the annotations are removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<super::Approval>,
    /// The observers that this object runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observers: Option<ObserversStatus>,
    /// The Secrets that a Job makes for this ledger.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets: Option<SecretsStatus>,
    /// The TiKV of spec.tikv.managed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tikv: Option<TikvStatus>,
    /// The gateway of spec.gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewayStatus>,
    /// The LedgerBackupSchedule of spec.backupSchedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<super::OwnScheduleStatus>,
    /// How the voting power is distributed over organisations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust: Option<TrustStatus>,
    /// The change that the operator is making to a validator. It changes only one validator at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<OperationStatus>,
    /// When each certificate expires, by the name of its Secret.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub certificates: BTreeMap<String, Time>,
    /// The ledger's conditions, such as Ready. docs/guides/kubernetes.md describes each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schemas::conditions")]
    pub conditions: Vec<Condition>,
}

impl BlockchainCluster {
    /// The namespace and the name, from which the names of the cluster's objects follow.
    pub(crate) fn cluster_name(&self) -> ClusterName {
        ClusterName { namespace: self.namespace().unwrap_or_default(), name: self.name_any() }
    }

    /// The conditions in the stored status, which an earlier pass wrote.
    pub(crate) fn conditions(&self) -> &[Condition] {
        match &self.status {
            Some(status) => &status.conditions,
            None => &[],
        }
    }

    /// The validators in the stored status, which an earlier pass wrote.
    pub(crate) fn recorded_members(&self) -> &[MemberStatus] {
        match &self.status {
            Some(status) => &status.members,
            None => &[],
        }
    }
}

/// A validator of the federation.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// The validator's name.
    pub name: String,
    /// The validator's role. A Founding validator waits for the genesis, and a Validator has a vote. A Fenced validator
    /// is stopped by spec.fencedValidators, and another organisation runs an External validator. A Pending validator
    /// waits for the election that admits it, and a Removing validator for the election that removes it.
    pub role: MemberRole,
    /// Whether the validator is ready. The field is absent if the operator could not ask the validator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<bool>,
    /// Why the validator is not ready or does not vote, or why the operator could not ask it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The validator's public consensus key, in base58.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consensus_key: Option<String>,
    /// The validator's public member key, in base58.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_key: Option<String>,
    /// The Secret with the validator's member key, if the validator has no memberKeySecret and the key is not on its
    /// volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_secret: Option<super::KeySecret>,
    /// The validator's voting power.
    #[serde(default)]
    pub power: u32,
    /// The version of Cairn that the validator runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// How far it is behind the highest block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<Lag>,
    /// The host:port at which other organisations reach the validator's mesh port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The PersistentVolumeClaim of the validator's volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
}

/// The role of a validator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MemberRole {
    /// It has created its keys, and waits for the genesis.
    #[default]
    Founding,
    /// It has a vote.
    Validator,
    /// Its pod is stopped, because it is in spec.fencedValidators.
    Fenced,
    /// Another organisation runs it.
    External,
    /// It is in the spec and has no vote: an election has to admit it.
    Pending,
    /// It has a vote and is not in the spec: an election has to remove it.
    Removing,
}

/// How far the validator is behind the highest block. None means at most update.maxLagBlocks blocks, Blocks means up to
/// a thousand, and Far means more. The steps are coarse so that the status rarely changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Lag {
    /// At most update.maxLagBlocks.
    None,
    /// Up to a thousand blocks.
    Blocks,
    /// More than a thousand blocks.
    Far,
}

/// How the voting power is distributed over organisations.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrustStatus {
    /// Number of validators of the federation.
    pub validators: u32,
    /// Number of organisations that run the validators.
    pub admin_domains: u32,
    /// The voting power of the largest organisation and the total voting power, such as 3/4.
    pub largest_domain: String,
    /// How much voting power may be faulty while the federation still decides correctly.
    pub byzantine_tolerated: u32,
    /// True if no single organisation has enough voting power to stop or fork the chain.
    pub byzantine_effective: bool,
}

/// The validator that is being changed.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OperationStatus {
    /// The kind of change.
    #[serde(rename = "type")]
    pub kind: OperationKind,
    /// The name of the validator that is being changed.
    pub target: String,
    /// For an Update, the hash of the new pod template. For a VolumeGrowth, the new size.
    pub to: String,
    /// When the change began.
    pub started_at: Time,
    /// The uid of the pod that this change replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// With update.strategy Supervised, the generation of the spec whose approval allowed this change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved: Option<i64>,
}

/// Kinds of changes that are made to one validator at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OperationKind {
    /// Its pod is replaced: image, configuration, resources.
    Update,
    /// Its volume grows.
    VolumeGrowth,
}
