//! Decisions that the status remembers, because a sync of a manifest may wipe every other part of the object.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{KubeSchema, ResourceExt};
use serde::{Deserialize, Serialize};

use super::{BlockchainCluster, SecretKeyRef};
use crate::names::{ANNOTATION_APPROVE, ANNOTATION_UPDATE_WITHOUT};

/// What the operator has seen of one validator on the chain.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberHistory {
    /// The validator's name.
    pub name: String,
    /// The height at which the operator last saw the validator gain or lose its vote, or change its member key.
    #[serde(default)]
    pub height: u64,
    /// Whether the validator was voted out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
    /// When the validator was voted out, or its member key was replaced. This is the time that spec.readmit needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<Time>,
    /// The validator's latest member key.
    pub member_key: String,
    /// The validator's earlier member keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub replaced_keys: Vec<String>,
    /// For a validator of this object, the places where its latest member key has been. Each place is SECRET/KEY, or
    /// the word volume.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub key_places: Vec<String>,
    /// The places where the validator's earlier member keys have been.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub replaced_places: Vec<String>,
    /// The consensus keys with which the validator has had a vote.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub consensus_keys: Vec<String>,
}

/// How [`MemberHistory`] names the place of a member key.
pub(crate) fn key_place(secret: Option<&SecretKeyRef>) -> String {
    secret.map_or_else(|| "volume".into(), |secret| format!("{}/{}", secret.name, secret.key))
}

/// What a person has approved by annotations, for one generation of the spec.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Approval {
    /// The generation of the spec that was approved.
    pub generation: i64,
    /// Whether the annotation cairndb.io/approve-update has approved the update to this generation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub update: bool,
    /// The absent validators that the annotation cairndb.io/update-without has named. The update does not wait for
    /// them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub without: Vec<String>,
}

impl BlockchainCluster {
    /// The history in the stored status.
    pub(crate) fn member_history(&self) -> &[MemberHistory] {
        self.status.as_ref().map_or(&[], |status| &status.member_history)
    }

    /// The history of a validator, unless `spec.readmit` lets all of it return.
    pub(crate) fn unreadmitted(&self, name: &str) -> Option<&MemberHistory> {
        let history = self.member_history().iter().find(|history| history.name == name)?;
        (self.spec.readmit.get(name) < history.changed_at.as_ref()).then_some(history)
    }

    /// The Secret of a validator's last member key, if it has replaced one. Without it, it would get its first key.
    pub(crate) fn secret_after_rotation(&self, name: &str) -> Option<SecretKeyRef> {
        let history = self.member_history().iter().find(|history| history.name == name)?;
        let place = history.key_places.last().filter(|_| !history.replaced_keys.is_empty())?;
        let (name, key) = place.split_once('/')?;
        Some(SecretKeyRef { name: name.into(), key: key.into() })
    }

    /// The approval of the present generation. An annotation that exists decides, so another value withdraws an
    /// approval. For one that is missing, the status does.
    pub(crate) fn approval(&self) -> Option<Approval> {
        let generation = self.metadata.generation.unwrap_or(0);
        let recorded = self.status.as_ref().and_then(|status| status.approval.clone());
        let recorded = recorded.filter(|approval| approval.generation == generation);
        let mut approval = recorded.unwrap_or(Approval { generation, ..Approval::default() });
        if let Some(value) = self.annotations().get(ANNOTATION_APPROVE) {
            approval.update = *value == generation.to_string();
        }
        if let Some(value) = self.annotations().get(ANNOTATION_UPDATE_WITHOUT) {
            let names = value.strip_prefix(&format!("{generation}:")).into_iter();
            let names = names.flat_map(|names| names.split(','));
            approval.without = names.map(|name| name.trim().to_owned()).collect();
        }
        (approval.update || !approval.without.is_empty()).then_some(approval)
    }
}

impl MemberHistory {
    /// The edit that lets the validator or its earlier keys return, as words of a message.
    pub(crate) fn readmission(&self) -> String {
        let time = self.changed_at.as_ref().map(|time| time.0.to_string()).unwrap_or_default();
        format!("set spec.readmit.{} to \"{time}\"", self.name)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn a_validator_that_has_replaced_its_key_returns_with_the_last_one() {
        let history = |name, replaced: &[&str]| json!({ "name": name, "memberKey": "k", "replacedKeys": replaced, "keyPlaces": ["second/member.key"] });
        let status =
            json!({ "memberHistory": [history("carol", &[]), history("dave", &["leaked"])] });
        let cluster: BlockchainCluster =
            from_value(json!({ "metadata": {}, "spec": {}, "status": status })).unwrap();
        let secrets = ["carol", "dave"].map(|name| cluster.secret_after_rotation(name));
        assert_eq!(json!(secrets), json!([null, { "name": "second", "key": "member.key" }]));
    }

    #[test]
    fn an_approval_lasts_until_another_value_or_generation_ends_it() {
        let both = json!({ "generation": 7, "update": true, "without": ["carol", "dave"] });
        let written =
            json!({ ANNOTATION_APPROVE: "7", ANNOTATION_UPDATE_WITHOUT: "7:carol, dave" });
        let withdrawn = json!({ ANNOTATION_APPROVE: "", ANNOTATION_UPDATE_WITHOUT: "" });
        for (generation, annotations, recorded, expected) in [
            (7, &written, &Value::Null, &both),
            (7, &json!({}), &both, &both),
            (7, &withdrawn, &both, &Value::Null),
            (8, &json!({}), &both, &Value::Null),
            (8, &written, &both, &Value::Null),
        ] {
            let cluster: BlockchainCluster = from_value(json!({
                "metadata": { "generation": generation, "annotations": annotations },
                "spec": {}, "status": { "approval": recorded },
            }))
            .unwrap();
            assert_eq!(json!(cluster.approval()), *expected, "{generation} {annotations}");
        }
    }
}
