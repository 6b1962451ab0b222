//! `status.trust` and the condition `FederationTrust`: whether a single organisation can stop or fork the chain.
//!
//! An *admin domain* is an organisation, as the spec names it. The chain tolerates faulty validators with less than
//! a third of the voting power, so that tolerance is *effective* only if each domain has less than a third.

use std::collections::BTreeMap;

use cairn_ledger::quorum;

use super::{ReportInput, saturating_u32};
use crate::{
    condition::{
        ConditionStatus::{False, True, Unknown},
        ConditionType, Finding, Reason,
    },
    crd::TrustStatus,
    manifest::Kind,
};

const TYPE: ConditionType = ConditionType::FederationTrust;

/// The voting power of one validator, and the organisation that runs it.
struct Stake<'a> {
    /// `None` for a remote validator that the spec does not list.
    admin_domain: Option<&'a str>,
    power: u64,
}

/// How the voting power is distributed. A validator of an unknown domain counts as a domain by itself.
struct Distribution {
    validators: usize,
    admin_domains: usize,
    total: u64,
    /// The power of the largest domain.
    largest: u64,
    /// The power of the largest domain if it also runs all validators of unknown domains.
    largest_possible: u64,
}

impl Distribution {
    fn new(stakes: &[Stake<'_>]) -> Self {
        let mut power_by_domain: BTreeMap<&str, u64> = BTreeMap::new();
        let mut unknown_powers = Vec::new();
        for stake in stakes {
            match stake.admin_domain {
                Some(domain) => *power_by_domain.entry(domain).or_default() += stake.power,
                None => unknown_powers.push(stake.power),
            }
        }
        let largest_known = power_by_domain.values().max().copied().unwrap_or(0);
        Self {
            validators: stakes.len(),
            admin_domains: power_by_domain.len() + unknown_powers.len(),
            total: stakes.iter().map(|stake| stake.power).sum(),
            largest: unknown_powers.iter().copied().fold(largest_known, u64::max),
            largest_possible: largest_known + unknown_powers.iter().sum::<u64>(),
        }
    }

    fn status(&self) -> TrustStatus {
        let tolerated = quorum::tolerated(self.total);
        TrustStatus {
            validators: saturating_u32(self.validators),
            admin_domains: saturating_u32(self.admin_domains),
            largest_domain: format!("{}/{}", self.largest, self.total),
            byzantine_tolerated: saturating_u32(tolerated),
            byzantine_effective: self.largest_possible <= tolerated,
        }
    }
}

pub(super) fn status(input: &ReportInput<'_>) -> TrustStatus {
    Distribution::new(&stakes(input)).status()
}

pub(super) fn finding(input: &ReportInput<'_>) -> Finding {
    judge(&Distribution::new(&stakes(input)))
}

fn judge(distribution: &Distribution) -> Finding {
    let trust = distribution.status();
    if trust.byzantine_tolerated == 0 {
        let message = "f=0: no validator may be faulty; a federation needs at least four validators to tolerate a faulty one";
        return Finding::new(TYPE, False, Reason::NoByzantineTolerance, message);
    }
    if trust.admin_domains <= 1 {
        let message =
            "one organisation runs every validator, so trusting the chain means trusting it";
        return Finding::new(TYPE, False, Reason::SingleAdminDomain, message);
    }
    if distribution.largest > quorum::tolerated(distribution.total) {
        let message = format!(
            "one organisation has {} of the voting power, but at most {} may be faulty",
            trust.largest_domain, trust.byzantine_tolerated
        );
        return Finding::new(TYPE, False, Reason::DominantAdminDomain, message);
    }
    if !trust.byzantine_effective {
        let message = "the spec does not list every validator, so it is unknown who runs them";
        return Finding::new(TYPE, Unknown, Reason::UnknownAdminDomain, message);
    }
    Finding::new(TYPE, True, Reason::Federated, "no single organisation can stop or fork the chain")
}

/// One stake for each validator that has a vote, or before the genesis for each validator of the spec.
fn stakes<'a>(input: &ReportInput<'a>) -> Vec<Stake<'a>> {
    let spec = &input.cluster.spec;
    let own_domain = spec.federation.as_ref().map_or("self", |own| own.admin_domain.as_str());
    let mut stakes = Vec::new();
    if let Some(present) = input.power {
        for (name, power) in present.iter() {
            let admin_domain = match spec.remote_member(name) {
                Some(member) => Some(member.admin_domain.as_str()),
                None if is_local(input, name) => Some(own_domain),
                None => None,
            };
            stakes.push(Stake { admin_domain, power });
        }
        return stakes;
    }
    for validator in &spec.validators {
        stakes.push(Stake { admin_domain: Some(own_domain), power: validator.power.into() });
    }
    for member in spec.remote_members() {
        let admin_domain = Some(member.admin_domain.as_str());
        stakes.push(Stake { admin_domain, power: member.power.into() });
    }
    stakes
}

/// Whether this cluster runs a validator. One that has left the spec keeps its objects while it has a vote.
fn is_local(input: &ReportInput<'_>, name: &str) -> bool {
    let claim = input.cluster.cluster_name().claim(name);
    input.cluster.spec.has_validator(name)
        || input.has_stateful_set(name)
        || input.observed.object(Kind::PersistentVolumeClaim, claim).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_validator_of_an_unknown_domain_proves_neither_dominance_nor_its_absence() {
        #[rustfmt::skip]
        let table = [ // the domain of each validator, or `?`; expected status and largest domain
            ("a b c d",       True,    "1/4"),
            ("a b c ?",       Unknown, "1/4"),
            ("a ? ? ?",       Unknown, "1/4"),
            ("a a b ?",       False,   "2/4"),
            ("a b b c d e ?", Unknown, "2/7"),
            ("a b c d e f ?", True,    "1/7"),
        ];
        for (domains, expected, largest) in table {
            let mut stakes = Vec::new();
            for domain in domains.split(' ') {
                stakes.push(Stake { admin_domain: (domain != "?").then_some(domain), power: 1 });
            }
            let distribution = Distribution::new(&stakes);
            assert_eq!(judge(&distribution).status, expected, "{domains}");
            assert_eq!(distribution.status().largest_domain, largest, "{domains}");
        }
    }
}
