//! Tells the edits of a spec's validators from entries that are only outdated.
//!
//! Organisations edit their specs at different times, so a spec may differ from the chain because the others have
//! elected something. An edit therefore counts until the chain has agreed with it once, and a validator that the
//! spec never had is not voted out. Without `spec.federation` there is only one list, and every difference counts.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Membership, volumes::claim};
use crate::{
    crd::{BlockchainCluster, BlockchainClusterSpec},
    manifest::Kind,
    names::{ANNOTATION_LISTED, ClusterName, MEMBERS_KEY},
    observe::{NodeReport, Observed},
};

/// How the spec is behind the chain for one validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outdated {
    /// It has a vote, and no edit has deleted it.
    Unlisted,
    /// An election has removed it.
    Removed,
    /// An election has given it another member key.
    MemberKey,
    /// An election has given it another power.
    Power,
}

/// A part of an entry that an election can fulfil.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Change {
    /// That it is a validator. To return, it needs another consensus key than this one.
    Admission(String),
    MemberKey(String),
    Power(u32),
}

/// The validators that the spec lists, or has deleted and that may still have a vote. Each has the changes with
/// which the chain has agreed since their last edit. An annotation of the desired members keeps it between passes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed(BTreeMap<String, BTreeSet<Change>>);

/// Updates `membership.listed`, and moves the differences that no edit has asked for to `membership.outdated`.
pub(super) fn sift(
    membership: &mut Membership,
    cluster: &BlockchainCluster,
    name: &ClusterName,
    observed: &Observed,
) {
    if cluster.spec.federation.is_none() {
        return;
    }
    let listed = Listed::stored(cluster, name, observed).updated(&cluster.spec, observed);
    let mut outdated: BTreeMap<String, BTreeSet<Outdated>> = BTreeMap::new();
    let mut counts = |validator: &String, part: Outdated| {
        let is_outdated = match listed.0.get(validator) {
            Some(fulfilled) => fulfilled.iter().any(|change| change.outdated_as() == part),
            None => claim(name, validator, observed).is_none(),
        };
        if is_outdated {
            outdated.entry(validator.clone()).or_default().insert(part);
        }
        !is_outdated
    };
    membership.removing.retain(|it| counts(it, Outdated::Unlisted));
    membership.pending.retain(|it| counts(it, Outdated::Removed));
    membership.new_keys.retain(|it, _| counts(it, Outdated::MemberKey));
    membership.reweighted.retain(|(it, ..)| counts(it, Outdated::Power));
    membership.joining.retain(|it, _| !outdated.contains_key(it));
    membership.outdated = outdated;
    membership.listed = Some(listed);
}

impl Listed {
    /// What the last pass has left, or else what is known without it.
    fn stored(cluster: &BlockchainCluster, name: &ClusterName, observed: &Observed) -> Self {
        let Some(live) = observed.objects.get(&(Kind::ConfigMap, name.desired_members())) else {
            let is_new = cluster.status.as_ref().is_none_or(|it| it.protocol.is_none());
            return if is_new { Self::of_new(&cluster.spec) } else { Self::default() };
        };
        let annotation = live["metadata"]["annotations"][ANNOTATION_LISTED].as_str();
        annotation.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_else(|| {
            // An earlier operator has written the file.
            let file = live["data"][MEMBERS_KEY].as_str().unwrap_or_default();
            let names = file.parse::<toml::Table>().unwrap_or_default().into_iter();
            let names = names.filter(|(_, entry)| entry.is_table());
            Self(names.map(|(name, _)| (name, BTreeSet::new())).collect())
        })
    }

    /// A manifest that founds, joins or returns may be of any age, so it asks for no other keys or power.
    pub(super) fn of_new(spec: &BlockchainClusterSpec) -> Self {
        let fulfilled = changes(spec).map(|(name, mut changes)| {
            changes.retain(|change| !matches!(change, Change::Admission(_)));
            (name.clone(), changes)
        });
        Self(fulfilled.collect())
    }

    fn updated(self, spec: &BlockchainClusterSpec, observed: &Observed) -> Self {
        // A validator that catches up reports validators of the past.
        let current = observed.nodes.values().flatten().filter(|it| it.ready && it.quorum);
        let current = current.max_by_key(|it| it.height);
        // Votes cannot be taken back, so an open election may still overrule an edit.
        let decided = |name: &str| {
            current.filter(|report| report.elections.iter().all(|it| it.validator != name))
        };
        let mut next = BTreeMap::new();
        for (name, mut changes) in changes(spec) {
            changes.retain(|change| {
                self.0.get(name).is_some_and(|fulfilled| fulfilled.contains(change))
                    || decided(name).is_some_and(|report| change.is_in_force(name, spec, report))
            });
            next.insert(name.clone(), changes);
        }
        for name in self.0.into_keys() {
            let power = decided(&name).and_then(|report| report.voting_power.as_ref());
            if power.is_none_or(|power| power.contains_key(&name)) {
                next.entry(name).or_default();
            }
        }
        Self(next)
    }
}

impl Change {
    fn is_in_force(&self, name: &str, spec: &BlockchainClusterSpec, report: &NodeReport) -> bool {
        match self {
            Self::Power(power) => {
                report.voting_power.as_ref().and_then(|it| it.get(name)) == Some(&u64::from(*power))
            }
            Self::Admission(_) | Self::MemberKey(_) => {
                let elected = report.members.get(name).map(|it| it.member_key.to_string());
                let mut members = spec.federation.iter().flat_map(|it| &it.members);
                members.any(|it| it.name == name && elected.as_ref() == Some(&it.member_key))
            }
        }
    }

    /// What it is if it was fulfilled, and the chain differs now.
    fn outdated_as(&self) -> Outdated {
        match self {
            Self::Admission(_) => Outdated::Removed,
            Self::MemberKey(_) => Outdated::MemberKey,
            Self::Power(_) => Outdated::Power,
        }
    }
}

/// The keys of a validator here are those that it runs with, so only its power can be outdated.
fn changes(spec: &BlockchainClusterSpec) -> impl Iterator<Item = (&String, BTreeSet<Change>)> {
    let own =
        spec.validators.iter().map(|it| (&it.name, BTreeSet::from([Change::Power(it.power)])));
    let others = spec.federation.iter().flat_map(|it| &it.members).map(|it| {
        let changes = [
            Change::Admission(it.consensus_key.clone()),
            Change::MemberKey(it.member_key.clone()),
            Change::Power(it.power),
        ];
        (&it.name, BTreeSet::from(changes))
    });
    own.chain(others)
}
