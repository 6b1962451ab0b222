//! Conditions and fields about the federation: quorum, spare votes, trust.

use std::collections::BTreeMap;

use cairn_ledger::quorum;

use super::{
    ReportInput,
    availability::{CONNECTING, available, most_received},
    conditions::{ConditionStatus, Finding, running, unasked},
};
use crate::{
    crd::TrustStatus,
    health::Health,
    manifest::Kind,
    power::Power,
    votes::{Vote, Votes},
};

/// The voting power that votes now.
struct VotingPower<'a> {
    power: &'a Power,
    /// Power of each validator that votes.
    known: Vec<u64>,
    /// Power of the validators of which nothing is known, because older versions do not report
    /// about others.
    unknown: Vec<u64>,
    /// The most voting power whose votes reach one validator.
    received: u64,
    /// How many validators may be lost, as they report it.
    margin: Option<usize>,
}

impl VotingPower<'_> {
    /// The voting power that certainly votes. A validator that sees a quorum has received enough
    /// votes, even if it is not known from whom.
    fn least(&self) -> u64 {
        self.received.max(self.known.iter().sum())
    }

    /// Whether any one of these validators may be lost.
    fn has_spare(&self, voting: &[u64]) -> bool {
        let strongest = voting.iter().max().unwrap_or(&0);
        self.power.is_quorum(voting.iter().sum::<u64>() - strongest) && self.margin != Some(0)
    }
}

fn voting_power<'a>(input: &ReportInput<'a>) -> Option<VotingPower<'a>> {
    let power = input.power.filter(|_| input.is_founded())?;
    let votes = Votes::of(input.observed);
    let mut known = vec![];
    let mut unknown = vec![];
    for (name, held) in power.iter() {
        match votes.vote(name, is_local(input, name)) {
            Vote::Cast => known.push(held),
            Vote::Unknown => unknown.push(held),
            Vote::Missing => {}
        }
    }
    let received = most_received(input, power);
    let margin = votes.margin();
    Some(VotingPower { power, known, unknown, received, margin })
}

/// A node whose loss would stop writes, and the validators that run on it.
fn shared_node<'a>(input: &ReportInput<'a>, votes: &VotingPower<'_>) -> Option<(&'a str, String)> {
    let mut on: BTreeMap<&str, Vec<(&str, u64)>> = BTreeMap::new();
    for (name, held) in votes.power.iter() {
        if let Some(node) = Health::of(input.observed, name).node() {
            on.entry(node).or_default().push((name, held));
        }
    }
    let known: u64 = votes.known.iter().sum();
    let stops = |validators: &[(&str, u64)]| {
        let lost = validators.iter().map(|(_, held)| held).sum();
        !votes.power.is_quorum(known.saturating_sub(lost))
    };
    let (node, validators) = on.into_iter().find(|(_, validators)| stops(validators))?;
    let names: Vec<_> = validators.into_iter().map(|(name, _)| name).collect();
    Some((node, names.join(", ")))
}

/// Whether this Kubernetes cluster runs a validator.
pub(super) fn is_local(input: &ReportInput<'_>, validator: &str) -> bool {
    let spec = &input.cluster.spec;
    let elsewhere = spec.federation.iter().flat_map(|federation| &federation.members);
    let elsewhere = elsewhere.into_iter().any(|member| member.name == validator);
    let set = format!("{}-{validator}", input.cluster.metadata.name.as_deref().unwrap_or_default());
    !elsewhere
        && (spec.validators.iter().any(|v| v.name == validator)
            || input.observed.objects.contains_key(&(Kind::StatefulSet, set)))
}

/// The voting power that certainly votes, and that is needed for a quorum, as `votes/needed`.
pub(super) fn quorum(input: &ReportInput<'_>) -> Option<String> {
    let votes = voting_power(input)?;
    Some(format!("{}/{}", votes.least(), votes.power.needed()))
}

pub(super) fn quorum_at_risk(input: &ReportInput<'_>) -> Finding {
    let name = "QuorumAtRisk";
    if input.is_stopped() {
        return Finding::new(name, ConditionStatus::Unknown, "Suspended", "no validator runs");
    }
    let Some(votes) = voting_power(input) else {
        return if input.is_founded() {
            Finding::new(
                name,
                ConditionStatus::Unknown,
                "GenesisMissing",
                "the genesis cannot be read",
            )
        } else {
            Finding::new(name, ConditionStatus::Unknown, "Founding", "there is no chain yet")
        };
    };
    let says = |status, reason, message: String| Finding::new(name, status, reason, message);
    let available = available(input);
    if available.reason == CONNECTING {
        return available.renamed(name, ConditionStatus::Unknown);
    }
    if votes.has_spare(&votes.known) {
        // All may vote while no blocks are committed, for example if the store is in a TiKV that is
        // down.
        if available.reason == "NoQuorum" {
            return available.renamed(name, ConditionStatus::True);
        }
        if let Some((node, validators)) = shared_node(input, &votes) {
            let message = format!(
                "any one validator may be lost, but not the node {node}: {validators} run on it"
            );
            return says(ConditionStatus::False, "SharedNode", message);
        }
        return says(ConditionStatus::False, "Spare", "any one validator may be lost".into());
    }
    let VotingPower { power, known, unknown, .. } = &votes;
    let most: Vec<u64> = known.iter().chain(unknown).copied().collect();
    if votes.has_spare(&most) {
        let why = unasked(&running(input));
        let why = why.unwrap_or_else(|| "validators elsewhere cannot be asked".into());
        return says(ConditionStatus::Unknown, "NotAsked", why);
    }
    let least = votes.least();
    let total = power.total;
    let needed = power.needed();
    let counted = format!("{least} of {total} voting power votes, {needed} is needed");
    if !power.is_quorum(least) {
        return says(ConditionStatus::True, "NoQuorum", counted);
    }
    let strongest = power.iter().map(|(_, held)| held).max().unwrap_or(0);
    if !power.is_quorum(total - strongest) {
        let message = format!(
            "even if all validators vote, the loss of one stops writes: {needed} of {total} voting power is needed"
        );
        return says(ConditionStatus::True, "NoSpare", message);
    }
    // The validators may receive fewer votes than the sum of the reports suggests.
    let why =
        if power.is_quorum(least - strongest) { "as the validators report it" } else { &counted };
    says(ConditionStatus::True, "OneMoreLoss", format!("one more loss stops writes: {why}"))
}

/// The validators of the federation, with their power and organisation.
fn domains(input: &ReportInput<'_>) -> Vec<(String, u64, String)> {
    let spec = &input.cluster.spec;
    let here = spec.federation.as_ref().map_or("self", |f| f.admin_domain.as_str());
    let members = || spec.federation.iter().flat_map(|federation| &federation.members);
    let Some(power) = input.power else {
        let own = spec.validators.iter().map(|v| (v.name.clone(), u64::from(v.power), here.into()));
        let others =
            members().map(|m| (m.name.clone(), u64::from(m.power), m.admin_domain.clone()));
        return own.chain(others).collect();
    };
    let domain = |name: &str| {
        let member = members().find(|member| member.name == name);
        member.map_or(here, |member| member.admin_domain.as_str()).to_owned()
    };
    power.iter().map(|(name, held)| (name.to_owned(), held, domain(name))).collect()
}

pub(super) fn trust(input: &ReportInput<'_>) -> TrustStatus {
    let validators = domains(input);
    let total: u64 = validators.iter().map(|(_, power, _)| power).sum();
    let mut held: BTreeMap<&str, u64> = BTreeMap::new();
    for (_, power, domain) in &validators {
        *held.entry(domain).or_default() += power;
    }
    let largest = held.values().max().copied().unwrap_or(0);
    let tolerated = quorum::tolerated(total);
    TrustStatus {
        validators: super::count(validators.len()),
        admin_domains: super::count(held.len()),
        largest_domain: format!("{largest}/{total}"),
        byzantine_tolerated: u32::try_from(tolerated).unwrap_or(u32::MAX),
        byzantine_effective: largest <= tolerated,
    }
}

/// Whether no single organisation can stop or fork the chain.
pub(super) fn trusted(input: &ReportInput<'_>) -> Finding {
    let name = "FederationTrust";
    let trust = trust(input);
    let TrustStatus { admin_domains, largest_domain, byzantine_tolerated, .. } = &trust;
    if *byzantine_tolerated == 0 {
        let message = "f=0: no validator may be faulty; a federation needs at least four validators to tolerate a faulty one";
        return Finding::new(name, ConditionStatus::False, "NoByzantineTolerance", message);
    }
    if *admin_domains <= 1 {
        let message =
            "one organisation runs every validator, so trusting the chain means trusting it";
        return Finding::new(name, ConditionStatus::False, "SingleAdminDomain", message);
    }
    if !trust.byzantine_effective {
        let message = format!(
            "one organisation has {largest_domain} of the voting power, but at most {byzantine_tolerated} may be faulty"
        );
        return Finding::new(name, ConditionStatus::False, "DominantAdminDomain", message);
    }
    Finding::new(
        name,
        ConditionStatus::True,
        "Federated",
        "no single organisation can stop or fork the chain",
    )
}
