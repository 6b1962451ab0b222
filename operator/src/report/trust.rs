//! `status.trust` and the condition `FederationTrust`: whether a single organisation can stop or fork the chain.
//!
//! An *admin domain* is an organisation, as the spec names it. The chain tolerates faulty validators with less than
//! a third of the voting power, so that tolerance is *effective* only if no domain has more.

use std::collections::BTreeMap;

use cairn_ledger::quorum;

use super::{ReportInput, saturating_u32};
use crate::{
    condition::{
        ConditionStatus::{False, True},
        ConditionType, Finding, Reason,
    },
    crd::TrustStatus,
};

const TYPE: ConditionType = ConditionType::FederationTrust;

/// The voting power of one validator, and the organisation that runs it.
struct Stake<'a> {
    admin_domain: &'a str,
    power: u64,
}

pub(super) fn status(input: &ReportInput<'_>) -> TrustStatus {
    let stakes = stakes(input);
    let mut power_by_domain: BTreeMap<&str, u64> = BTreeMap::new();
    for stake in &stakes {
        *power_by_domain.entry(stake.admin_domain).or_default() += stake.power;
    }
    let total: u64 = power_by_domain.values().sum();
    let largest = power_by_domain.values().max().copied().unwrap_or(0);
    let tolerated = quorum::tolerated(total);
    TrustStatus {
        validators: saturating_u32(stakes.len()),
        admin_domains: saturating_u32(power_by_domain.len()),
        largest_domain: format!("{largest}/{total}"),
        byzantine_tolerated: saturating_u32(tolerated),
        byzantine_effective: largest <= tolerated,
    }
}

pub(super) fn finding(input: &ReportInput<'_>) -> Finding {
    let trust = status(input);
    if trust.byzantine_tolerated == 0 {
        let message = "f=0: no validator may be faulty; a federation needs at least four validators to tolerate a faulty one";
        return Finding::new(TYPE, False, Reason::NoByzantineTolerance, message);
    }
    if trust.admin_domains <= 1 {
        let message =
            "one organisation runs every validator, so trusting the chain means trusting it";
        return Finding::new(TYPE, False, Reason::SingleAdminDomain, message);
    }
    if !trust.byzantine_effective {
        let message = format!(
            "one organisation has {} of the voting power, but at most {} may be faulty",
            trust.largest_domain, trust.byzantine_tolerated
        );
        return Finding::new(TYPE, False, Reason::DominantAdminDomain, message);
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
            let member = spec.remote_member(name);
            // The spec names no domain for a validator that it does not list, which therefore counts as this
            // cluster's.
            let admin_domain = member.map_or(own_domain, |member| member.admin_domain.as_str());
            stakes.push(Stake { admin_domain, power });
        }
        return stakes;
    }
    for validator in &spec.validators {
        stakes.push(Stake { admin_domain: own_domain, power: validator.power.into() });
    }
    for member in spec.remote_members() {
        stakes.push(Stake { admin_domain: &member.admin_domain, power: member.power.into() });
    }
    stakes
}
