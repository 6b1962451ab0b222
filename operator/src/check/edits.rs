//! Tells the edits of a spec's validators from entries that are only outdated.
//!
//! Organisations edit their specs at different times, so a spec may differ from the chain because the others have
//! elected something. An edit therefore counts until the chain has agreed with it once, and a validator that the
//! spec never had is not voted out. Without `spec.federation` there is only one list, and every difference counts.

use std::collections::{BTreeMap, BTreeSet};

use cairn_ledger::genesis::Genesis;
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
    /// It has no vote, and no edit has asked for its admission since it left, or since the object was made.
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
    genesis: &Genesis,
    observed: &Observed,
) {
    if cluster.spec.federation.is_none() {
        return;
    }
    let listed = Listed::stored(cluster, name, genesis, observed).updated(&cluster.spec, observed);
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
    membership
        .pending
        .retain(|it| may_join(it, &cluster.spec, observed) || counts(it, Outdated::Removed));
    membership.new_keys.retain(|it, _| counts(it, Outdated::MemberKey));
    membership.reweighted.retain(|(it, ..)| counts(it, Outdated::Power));
    membership.joining.retain(|it, _| !outdated.contains_key(it));
    membership.outdated = outdated;
    membership.listed = Some(listed);
}

impl Listed {
    /// What the last pass has left, or else what is known without it.
    fn stored(
        cluster: &BlockchainCluster,
        name: &ClusterName,
        genesis: &Genesis,
        observed: &Observed,
    ) -> Self {
        let Some(live) = observed.objects.get(&(Kind::ConfigMap, name.desired_members())) else {
            let is_new = cluster.status.as_ref().is_none_or(|it| it.protocol.is_none());
            return if is_new { Self::of_new(&cluster.spec) } else { Self::default() };
        };
        let annotation = live["metadata"]["annotations"][ANNOTATION_LISTED].as_str();
        annotation.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_else(|| {
            Self::of_file(live["data"][MEMBERS_KEY].as_str().unwrap_or_default(), genesis)
        })
    }

    /// What the file of an earlier operator shows. A founder that it lacks was deleted, because the spec had to
    /// agree with the genesis. Any other validator that it lacks may be a newcomer.
    fn of_file(file: &str, genesis: &Genesis) -> Self {
        let founders = genesis.validators().iter().map(|it| (it.name.clone(), BTreeSet::new()));
        let entries = file.parse::<toml::Table>().unwrap_or_default().into_iter();
        let entries = entries.filter(|(_, entry)| entry.is_table()).map(|(name, entry)| {
            let key = entry.get("consensus_key").and_then(toml::Value::as_str);
            (name, key.map(|it| Change::Admission(it.to_owned())).into_iter().collect())
        });
        Self(founders.chain(entries).collect())
    }

    /// A manifest that founds, joins or returns may be of any age, so it asks for no change.
    pub(super) fn of_new(spec: &BlockchainClusterSpec) -> Self {
        Self(changes(spec).map(|(name, changes)| (name.clone(), changes)).collect())
    }

    fn updated(self, spec: &BlockchainClusterSpec, observed: &Observed) -> Self {
        let current = current_report(observed);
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

/// The newest report of a validator that is level. One that catches up reports validators of the past.
fn current_report(observed: &Observed) -> Option<&NodeReport> {
    let current = observed.nodes.values().flatten().filter(|it| it.ready && it.quorum);
    current.max_by_key(|it| it.height)
}

/// Whether an entry without a vote may be more than a leftover: the chain is not known yet, or an election is open
/// for its consensus key, which the rules refuse once it was removed.
fn may_join(name: &str, spec: &BlockchainClusterSpec, observed: &Observed) -> bool {
    let Some(report) = current_report(observed) else { return true };
    let mut members = spec.federation.iter().flat_map(|it| &it.members);
    let Some(listed) = members.find(|it| it.name == name) else { return true };
    let elections = report.elections.iter().filter(|it| it.validator == name);
    let mut entries = elections.filter_map(|it| it.entry.as_ref());
    entries.any(|it| it.consensus_key.to_string() == listed.consensus_key)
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
