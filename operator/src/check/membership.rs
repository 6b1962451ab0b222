//! Compares the spec's validators with those that vote on the next block. Those of a chain of protocol 1
//! never change: a difference is only reported. Later protocols change them by elections, for which the
//! validators vote as the spec says.

use std::collections::{BTreeMap, BTreeSet};

use cairn_ledger::{genesis::Genesis, protocol::Protocol};

use super::{
    edits::{self, Listed, Outdated},
    genesis::with_keys,
    volumes::claim,
};
use crate::{
    crd::{BlockchainCluster, BlockchainClusterSpec, MemberRole, ServiceKind, ValidatorSpec},
    manifest::Kind,
    names::{ANNOTATION_AWAITED, ClusterName, PORT_MESH},
    observe::{NodeReport, Observed},
    power::Power,
};

/// The differences between the spec's validators and those that vote. Only `outdated` has those that no edit has
/// asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// In the spec, without a vote.
    pub pending: Vec<String>,
    /// They have a vote, and are not in the spec.
    pub removing: Vec<String>,
    /// Those of `removing` whose volumes are in this Kubernetes cluster.
    pub left_out: Vec<String>,
    /// In both, with different voting power: name, power now, power in the spec.
    pub reweighted: Vec<(String, u64, u64)>,
    /// Keys and addresses of those that are pending, as far as they are known. Without them, no
    /// election can propose a validator.
    pub joining: BTreeMap<String, Joining>,
    /// Validators with a vote whose member key is not the chain's: the key that one here runs with, or that
    /// the spec has for one elsewhere.
    pub new_keys: BTreeMap<String, NewKeys>,
    /// New validators that do not vote yet, while others are to be removed. Those stay until it is empty.
    pub awaited: Vec<String>,
    /// The addresses of validators elsewhere that are not in the spec, and are founders or still needed.
    pub unlisted_endpoints: BTreeMap<String, String>,
    /// The addresses that the files of the validators here have, or must keep.
    pub addresses: super::Addresses,
    /// Validators whose volumes have a member key from before they got a Secret.
    pub keys_on_volumes: BTreeSet<String>,
    /// The validators that other organisations have changed, and for which the spec has not followed.
    pub outdated: BTreeMap<String, BTreeSet<Outdated>>,
    /// What the next pass needs to tell that. `None` without other organisations.
    pub listed: Option<Listed>,
}

/// The keys that an election has to give to a validator, in base58.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewKeys {
    /// Its public consensus key, which may stay the same.
    pub consensus_key: String,
    /// Its member's new public key.
    pub member_key: String,
    /// The member key that the chain knows.
    pub replaces: String,
}

/// What an election needs to know of a new validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joining {
    /// Its public consensus key, base58.
    pub consensus_key: String,
    /// Its member's public key, base58.
    pub member_key: String,
    /// The address of its mesh port, as host:port.
    pub address: String,
}

impl Membership {
    pub(super) fn before_genesis(spec: &BlockchainClusterSpec) -> Self {
        Self { listed: spec.federation.as_ref().map(|_| Listed::of_new(spec)), ..Self::default() }
    }

    /// Whether the spec is behind the chain in this way for a validator.
    #[must_use]
    pub fn is_outdated(&self, name: &str, part: Outdated) -> bool {
        self.outdated.get(name).is_some_and(|parts| parts.contains(&part))
    }

    /// Whether no change is pending.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.pending.is_empty()
            && self.removing.is_empty()
            && self.reweighted.is_empty()
            && self.new_keys.is_empty()
    }
}

/// The protocol of the next block. It only grows, and the genesis says nothing of an upgrade.
pub(crate) fn protocol(genesis: &Genesis, cluster: &BlockchainCluster, observed: &Observed) -> u16 {
    let reported = observed.nodes.values().flatten().map(|report| report.protocol);
    let recorded = cluster.status.as_ref().and_then(|status| status.protocol);
    reported.chain(recorded).fold(genesis.protocol(), u16::max)
}

/// Whether the validators of a chain can change, now or after the upgrade that the spec approves.
pub(crate) fn can_change(
    genesis: &Genesis,
    cluster: &BlockchainCluster,
    observed: &Observed,
) -> bool {
    Protocol::of(protocol(genesis, cluster, observed)).changes_validators()
        || cluster.spec.approves_upgrade()
}

/// The reports of validators that have a vote, as far as they know.
fn voters(observed: &Observed) -> impl Iterator<Item = (&NodeReport, &BTreeMap<String, u64>)> {
    let reports = observed.nodes.values().filter_map(|report| report.as_ref().ok());
    let known = reports.filter_map(|report| Some((report, report.voting_power.as_ref()?)));
    known.filter(|(report, power)| power.contains_key(&report.validator))
}

/// The report with the most blocks. A validator that joins has its own view of the chain until it is level.
pub(crate) fn newest_report(observed: &Observed) -> Option<&NodeReport> {
    observed.nodes.values().flatten().max_by_key(|report| (report.height, report.members.len()))
}

/// The voting power as the last status has it.
fn recorded(cluster: &BlockchainCluster) -> BTreeMap<String, u64> {
    use MemberRole::{External, Fenced, Removing, Validator};
    let members = cluster.status.iter().flat_map(|status| &status.members);
    let votes = members.filter(|it| matches!(it.role, Validator | Fenced | External | Removing));
    votes.map(|member| (member.name.clone(), u64::from(member.power))).collect()
}

/// The voting power of each validator of the next block: as the validator with the most blocks reports
/// it; while none answers, as the status has it.
pub(crate) fn voting_power(
    genesis: &Genesis,
    cluster: &BlockchainCluster,
    observed: &Observed,
) -> Power {
    if !can_change(genesis, cluster, observed) {
        return Power::of(genesis);
    }
    // Without these, an organisation would not notice that its last validator was voted out.
    let reports = observed.nodes.values().flatten();
    let informed = reports.filter(|it| it.consensus_key_retired || it.ready && it.quorum);
    let informed = informed.filter_map(|report| Some((report, report.voting_power.as_ref()?)));
    let newest = informed.chain(voters(observed)).max_by_key(|(report, _)| report.height);
    let known = || {
        // A status from before the genesis has the members elsewhere, and the founders here without a vote.
        let members = cluster.status.iter().flat_map(|status| &status.members);
        let founding: Vec<_> = members.filter(|it| it.role == MemberRole::Founding).collect();
        let founders = genesis.validators().iter();
        let founders = founders.filter(|it| founding.iter().any(|member| member.name == it.name));
        let mut power = recorded(cluster);
        power.extend(founders.map(|it| (it.name.clone(), it.power)));
        power
    };
    let power = newest.map_or_else(known, |(_, power)| power.clone());
    if power.is_empty() { Power::of(genesis) } else { Power::from(power) }
}

/// Validators that have a vote, or had one a moment ago. One that leaves runs until all others here
/// know it: they may still need its vote.
pub(super) fn still_needed(
    power: &Power,
    cluster: &BlockchainCluster,
    observed: &Observed,
) -> BTreeSet<String> {
    let reported = voters(observed).flat_map(|(_, power)| power.keys().cloned());
    let known = power.iter().map(|(name, _)| name.to_owned());
    known.chain(reported).chain(recorded(cluster).into_keys()).collect()
}

/// The address at which other organisations reach a validator, if it has one.
pub(crate) fn public_endpoint(
    name: &ClusterName,
    validator: &ValidatorSpec,
    observed: &Observed,
) -> Option<String> {
    let of_load_balancer = || {
        let service = observed.objects.get(&(Kind::Service, name.mesh_service(&validator.name)))?;
        let ingress = service.pointer("/status/loadBalancer/ingress/0")?;
        let host = ingress["hostname"].as_str().or_else(|| ingress["ip"].as_str())?;
        Some(if host.contains(':') {
            format!("[{host}]:{PORT_MESH}")
        } else {
            format!("{host}:{PORT_MESH}")
        })
    };
    validator.endpoint.clone().or_else(of_load_balancer)
}

/// The address that an election records. `None` until its load balancer has one.
pub(crate) fn elected_address(
    name: &ClusterName,
    validator: &ValidatorSpec,
    observed: &Observed,
) -> Option<String> {
    let service = validator.mesh_service.as_ref();
    let is_local = service.is_none_or(|service| service.kind != ServiceKind::LoadBalancer);
    public_endpoint(name, validator, observed)
        .or_else(|| is_local.then(|| name.mesh(&validator.name)))
}

/// Lists the differences. Removes from the spec what can never vote.
pub(super) fn reconcile(
    cluster: &BlockchainCluster,
    name: &ClusterName,
    (genesis, power): (&Genesis, &Power),
    observed: &Observed,
) -> (BlockchainClusterSpec, Membership) {
    let mut membership = Membership::default();
    let can_change = can_change(genesis, cluster, observed);
    let mut votes = |name: &str, wanted: u32| {
        let held = power.held_by(name);
        let wanted = u64::from(wanted);
        if held == 0 {
            membership.pending.push(name.to_owned());
        } else if held != wanted {
            membership.reweighted.push((name.to_owned(), held, wanted));
        }
        held > 0 || can_change
    };
    let mut run = cluster.spec.clone();
    run.validators.retain(|validator| votes(&validator.name, validator.power));
    if let Some(federation) = &mut run.federation {
        federation.members.retain(|member| votes(&member.name, member.power));
    }
    let members = || run.federation.iter().flat_map(|federation| &federation.members);
    let named: Vec<&str> = (run.validators.iter().map(|validator| validator.name.as_str()))
        .chain(members().map(|member| member.name.as_str()))
        .collect();
    let left = power.iter().map(|(name, _)| name).filter(|name| !named.contains(name));
    membership.removing = left.map(str::to_owned).collect();
    let is_here = |validator: &&String| claim(name, validator, observed).is_some();
    membership.left_out = membership.removing.iter().filter(is_here).cloned().collect();
    if can_change {
        let here = run.validators.iter().filter_map(|validator| {
            let NodeReport { consensus_key, member_key, .. } =
                with_keys(observed, &validator.name)?;
            let address = elected_address(name, validator, observed)?;
            let consensus_key = consensus_key.clone();
            let member_key = member_key.clone();
            Some((&validator.name, Joining { consensus_key, member_key, address }))
        });
        let elsewhere = members().map(|member| {
            let consensus_key = member.consensus_key.clone();
            let member_key = member.member_key.clone();
            let address = member.endpoint.clone();
            (&member.name, Joining { consensus_key, member_key, address })
        });
        let joining = here.chain(elsewhere).filter(|(name, _)| power.held_by(name) == 0);
        membership.joining = joining.map(|(name, joining)| (name.clone(), joining)).collect();
        membership.new_keys = new_keys(&run, power, observed);
        edits::sift(&mut membership, cluster, name, genesis, observed);
        if !membership.removing.is_empty() {
            let is_awaited = |it: &&str| {
                !membership.is_outdated(it, Outdated::Removed)
                    && (power.held_by(it) == 0 || is_still_awaited(name, it, observed))
            };
            membership.awaited = named.into_iter().filter(is_awaited).map(str::to_owned).collect();
        }
    }
    (run, membership)
}

fn new_keys(
    spec: &BlockchainClusterSpec,
    power: &Power,
    observed: &Observed,
) -> BTreeMap<String, NewKeys> {
    let here = spec.validators.iter().filter_map(|it| {
        with_keys(observed, &it.name)
            .map(|shown| (&it.name, &shown.consensus_key, &shown.member_key))
    });
    let elsewhere = spec.federation.iter().flat_map(|federation| &federation.members);
    let elsewhere = elsewhere.map(|it| (&it.name, &it.consensus_key, &it.member_key));
    let newest = newest_report(observed);
    let differing = here.chain(elsewhere).filter_map(|(name, consensus_key, member_key)| {
        let replaces = newest?.members.get(name)?.member_key.to_string();
        (power.held_by(name) > 0 && replaces != *member_key).then(|| {
            let consensus_key = consensus_key.clone();
            let member_key = member_key.clone();
            (name.clone(), NewKeys { consensus_key, member_key, replaces })
        })
    });
    differing.collect()
}

/// Whether removals waited for a validator when the desired members were last written, and no validator with a
/// quorum reports its vote yet.
fn is_still_awaited(name: &ClusterName, validator: &str, observed: &Observed) -> bool {
    let live = observed.objects.get(&(Kind::ConfigMap, name.desired_members()));
    let awaited =
        live.and_then(|live| live["metadata"]["annotations"][ANNOTATION_AWAITED].as_str());
    let deciding = observed.nodes.values().flatten().filter(|it| it.voting && it.quorum);
    let mut lists = deciding.filter_map(|report| report.voting_validators.as_ref());
    awaited.is_some_and(|names| names.split(',').any(|it| it == validator))
        && !lists.any(|voting| voting.contains(validator))
}
