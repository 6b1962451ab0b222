//! `spec.memberKeys`, and what the status says of the Secrets that a ledger's Job makes.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{KubeSchema, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{BlockchainCluster, SecretKeyRef, ValidatorSpec};
use crate::names::{LABEL_SHARDED_LEDGER, MEMBER_KEY_ENTRY, member_key_secret};

/// Where a new validator keeps its member key, if it has no memberKeySecret. With Secrets, the key is in the Secret
/// LEDGER-VALIDATOR-member-key, which a Job makes unless it exists. With Volumes, the key is only on the validator's
/// volume, so no backup can continue the chain after the loss of all volumes. A change does not affect existing
/// validators. status.defaultMemberKeys shows the value that applies without this field. Secrets by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MemberKeyPlace {
    /// On their volumes.
    Volumes,
    /// In Secrets that a Job makes.
    Secrets,
}

/// The Secret with the member key of a validator that has no memberKeySecret.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySecret {
    /// The name of the Secret.
    pub name: String,
    /// What happens if the Secret is missing. With New, the Job may make the Secret. With Required, the Secret has held
    /// this validator's key, so the Job never makes it again. With Possible, the validator returns to an earlier
    /// volume, and uses the Secret only if it exists.
    #[schemars(with = "String")]
    pub need: SecretNeed,
}

impl KeySecret {
    /// The entry with the key, unless the key may be on the volume.
    pub(crate) fn reference(&self) -> Option<SecretKeyRef> {
        (self.need != SecretNeed::Possible)
            .then(|| SecretKeyRef { name: self.name.clone(), key: MEMBER_KEY_ENTRY.into() })
    }
}

/// What the absence of a Secret means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecretNeed {
    /// It has never existed, and is to be made.
    New,
    /// It is lost, and a person has to bring it back.
    Required,
    /// The ledger does without it.
    Possible,
}

/// What the Job that makes the Secrets has reported.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SecretsStatus {
    /// Whether the ledger has all of its Secrets.
    #[serde(default)]
    pub state: super::ComponentState,
    /// The names of the Secrets that exist. Keep a copy of each outside the Kubernetes cluster, but keep no copy of the
    /// Secret with the resume keys.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(with = "Vec<String>")]
    pub present: BTreeSet<String>,
    /// The Secrets that are missing, and that the Job does not make.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(with = "Vec<String>")]
    pub absent: BTreeSet<String>,
    /// The fingerprint of the gateway's secret, as the Job has last found it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway_fingerprint: Option<String>,
    /// The earliest time at which one of TiKV's certificates expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tikv_certificates_expire: Option<Time>,
    /// A hash of the value that the annotation cairndb.io/renew-certificates had when TiKV's certificates were last
    /// renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<String>,
}

impl BlockchainCluster {
    /// Whether a Job makes the member keys of new validators.
    #[must_use]
    pub fn has_keys_in_secrets(&self) -> bool {
        let place = self.spec.member_keys.unwrap_or_else(|| self.default_member_keys(false));
        place == MemberKeyPlace::Secrets
    }

    /// The place that applies without `spec.memberKeys`. A ledger of an earlier operator keeps the one that it has.
    /// If its status is lost, only its nodes show that it is one.
    pub(crate) fn default_member_keys(&self, has_earlier_nodes: bool) -> MemberKeyPlace {
        let status = self.status.as_ref();
        if let Some(recorded) = status.and_then(|status| status.default_member_keys) {
            recorded
        } else if has_earlier_nodes || status.is_some_and(|status| status.default_image.is_some()) {
            // The field may have been removed before this operator's first pass.
            let has_secret = self.recorded_members().iter().any(|it| it.key_secret.is_some());
            let present =
                if has_secret { MemberKeyPlace::Secrets } else { MemberKeyPlace::Volumes };
            self.spec.member_keys.unwrap_or(present)
        } else {
            MemberKeyPlace::Secrets
        }
    }

    /// What the stored status says of the Secret of a validator that names none.
    pub(crate) fn recorded_key_secret(&self, validator: &str) -> Option<&KeySecret> {
        self.recorded_members().iter().find(|member| member.name == validator)?.key_secret.as_ref()
    }

    /// A validator with the Secret that the stored status has for it, unless it names one.
    pub(crate) fn with_key_secret(&self, validator: &ValidatorSpec) -> ValidatorSpec {
        let recorded = || self.recorded_key_secret(&validator.name)?.reference();
        let member_key_secret = validator.member_key_secret.clone().or_else(recorded);
        ValidatorSpec { member_key_secret, ..validator.clone() }
    }

    /// If this is a shard: the Secret in which the chart cairn-cluster 0.3 kept a validator's key for all shards.
    pub(crate) fn key_secret_of_all_shards(&self, validator: &str) -> Option<String> {
        Some(member_key_secret(self.labels().get(LABEL_SHARDED_LEDGER)?, validator))
    }
}
