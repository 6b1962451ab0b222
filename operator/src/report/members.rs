//! `status.members`: the state of each validator of the federation.

use std::collections::BTreeSet;

use super::{ReportInput, availability::why_no_vote, saturating_u32};
use crate::{
    check::{elected_address, find_founder, public_endpoint},
    crd::{Lag, MemberRole, MemberStatus},
    health::blocks_behind,
    manifest::Kind,
    observe::NodeReport,
    votes::{Location, Vote, Votes},
};

/// More blocks than this behind the highest are reported as `Far`.
const FEW_BLOCKS: u64 = 1000;

/// All validators that are in the spec or have a vote, sorted by name.
pub(super) fn members(input: &ReportInput<'_>) -> Vec<MemberStatus> {
    let spec = &input.cluster.spec;
    let mut names: BTreeSet<&str> = BTreeSet::new();
    names.extend(spec.validators.iter().map(|validator| validator.name.as_str()));
    names.extend(spec.remote_members().iter().map(|member| member.name.as_str()));
    if let Some(power) = input.power {
        names.extend(power.names());
    }
    names.into_iter().map(|name| member(input, name)).collect()
}

/// Counts the spec's validators that are ready.
pub(super) fn count_ready(input: &ReportInput<'_>) -> usize {
    let validators = input.cluster.spec.validators.iter();
    validators.filter(|validator| input.health(&validator.name).is_ready()).count()
}

/// The versions that run, each once, separated by commas.
pub(super) fn versions(members: &[MemberStatus]) -> Option<String> {
    let versions: BTreeSet<&str> =
        members.iter().filter_map(|member| member.version.as_deref()).collect();
    if versions.is_empty() {
        return None;
    }
    Some(Vec::from_iter(versions).join(","))
}

fn member(input: &ReportInput<'_>, name: &str) -> MemberStatus {
    let spec = &input.cluster.spec;
    let role = role(input, name);
    let mut member = MemberStatus {
        name: name.to_owned(),
        role,
        power: power(input, name),
        endpoint: endpoint(input, name, role),
        ..MemberStatus::default()
    };
    // On a chain with elections the keys of the genesis may be old, and each local validator reports its own.
    if let Some(founder) = input.fixed_genesis().and_then(|genesis| find_founder(genesis, name)) {
        member.consensus_key = Some(founder.consensus_key.to_string());
        member.member_key = Some(founder.member_key.to_string());
    } else if let Some(remote) = spec.remote_member(name) {
        member.consensus_key = Some(remote.consensus_key.clone());
        member.member_key = Some(remote.member_key.clone());
    }
    if spec.has_validator(name) || role == MemberRole::Removing {
        add_local_state(input, &mut member);
    } else if input.has_vote(name)
        && Votes::from_reports(input.observed).vote(name, Location::Remote) == Vote::Missing
    {
        member.message = Some("it does not vote, according to the local validators".into());
    }
    member
}

fn role(input: &ReportInput<'_>, name: &str) -> MemberRole {
    let spec = &input.cluster.spec;
    let is_own = spec.has_validator(name);
    let is_listed = is_own || spec.remote_member(name).is_some();
    let has_vote = input.has_vote(name);
    // On a chain with elections, a listed validator without a vote is `Pending`, also if it is fenced or remote.
    if input.is_founded() && input.members_can_change() && is_listed && !has_vote {
        return MemberRole::Pending;
    }
    if !is_own {
        let is_leaving = has_vote && input.has_stateful_set(name);
        return if is_leaving { MemberRole::Removing } else { MemberRole::External };
    }
    if spec.is_fenced(name) {
        MemberRole::Fenced
    } else if !input.is_founded() {
        MemberRole::Founding
    } else if !has_vote && input.genesis.is_some() {
        // The chain has no elections, so this validator stays `Pending`.
        MemberRole::Pending
    } else {
        MemberRole::Validator
    }
}

/// The power that a validator has, or without a vote the power that the spec gives it.
fn power(input: &ReportInput<'_>, name: &str) -> u32 {
    let spec = &input.cluster.spec;
    if let Some(power) = input.power
        && power.has_vote(name)
    {
        saturating_u32(power.held_by(name))
    } else if let Some(own) = spec.validator(name) {
        own.power
    } else {
        spec.remote_member(name).map_or(0, |remote| remote.power)
    }
}

/// The address at which other organisations reach a validator.
fn endpoint(input: &ReportInput<'_>, name: &str, role: MemberRole) -> Option<String> {
    let spec = &input.cluster.spec;
    if let Some(own) = spec.validator(name) {
        let cluster = input.cluster.cluster_name();
        // Other organisations have to vote for exactly the address that this organisation proposes.
        let is_shared = own.mesh_service.is_some() || spec.federation.is_some();
        return if is_shared {
            elected_address(&cluster, own, input.observed)
        } else {
            public_endpoint(&cluster, own, input.observed)
        };
    }
    match spec.remote_member(name) {
        Some(remote) => Some(remote.endpoint.clone()),
        None if role == MemberRole::External => {
            input.checked()?.membership.unlisted_endpoints.get(name).cloned()
        }
        None => None,
    }
}

/// Adds the fields that are only known of local validators.
fn add_local_state(input: &ReportInput<'_>, member: &mut MemberStatus) {
    let claim = input.cluster.cluster_name().claim(&member.name);
    if input.observed.has_object(Kind::PersistentVolumeClaim, &claim) {
        member.claim = Some(claim);
    }
    member.key_secret = match input.checked() {
        Some(checked) => checked.key_secrets.derived.get(&member.name).cloned(),
        None => input.cluster.recorded_key_secret(&member.name).cloned(),
    };
    // Such a validator can never get a vote, so it has no pod.
    if member.role == MemberRole::Pending && !input.members_can_change() {
        return;
    }
    let health = input.health(&member.name);
    if let Some(report) = health.report() {
        member.consensus_key = member.consensus_key.take().or(non_empty(&report.consensus_key));
        member.member_key = member.member_key.take().or(non_empty(&report.member_key));
        member.version = non_empty(&report.version);
        member.message = why_no_vote(input, report);
        member.lag = lag(input, report);
    }
    // Without a running container it is certainly not ready. If it runs but does not answer, that
    // is unknown.
    if health.report().is_some() || !health.is_running() {
        member.ready = Some(health.is_ready());
    }
    let should_run = member.role != MemberRole::Fenced && !input.cluster.spec.suspend;
    if should_run && !health.is_ready() {
        member.message = Some(health.why_not_ready());
    }
}

/// Returns `None` for a validator that has no chain yet.
fn lag(input: &ReportInput<'_>, report: &NodeReport) -> Option<Lag> {
    if report.phase != "running" {
        return None;
    }
    let blocks = blocks_behind(input.observed, report);
    Some(if blocks <= u64::from(input.cluster.spec.update.max_lag_blocks) {
        Lag::None
    } else if blocks <= FEW_BLOCKS {
        Lag::Blocks
    } else {
        Lag::Far
    })
}

fn non_empty(text: &str) -> Option<String> {
    if text.is_empty() { None } else { Some(text.to_owned()) }
}
