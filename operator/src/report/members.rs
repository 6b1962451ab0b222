//! The state of each validator of the federation, for the status.

use std::collections::BTreeSet;

use super::{ReportInput, availability::why_no_vote};
use crate::{
    check::{elected_address, public_endpoint},
    crd::{Lag, MemberRole, MemberStatus},
    health::{Health, blocks_behind},
    manifest::Kind,
    names::ClusterName,
    observe::NodeReport,
    votes::{Vote, Votes},
};

/// More blocks than this behind the highest are reported as `Far`.
const FEW_BLOCKS: u64 = 1000;

/// All validators that are in the spec or have a vote, sorted by name.
pub(super) fn members(input: &ReportInput<'_>) -> Vec<MemberStatus> {
    let spec = &input.cluster.spec;
    let elsewhere = || spec.federation.iter().flat_map(|federation| &federation.members);
    let mut names: BTreeSet<&str> = spec.validators.iter().map(|v| v.name.as_str()).collect();
    names.extend(elsewhere().map(|member| member.name.as_str()));
    names.extend(input.power.iter().flat_map(|power| power.iter()).map(|(name, _)| name));
    names.into_iter().map(|name| member(input, name)).collect()
}

fn member(input: &ReportInput<'_>, name: &str) -> MemberStatus {
    let spec = &input.cluster.spec;
    // Where validators can change, each reports its keys itself.
    let genesis = input.genesis.filter(|_| !input.members_can_change());
    let founder = genesis.and_then(|g| g.validators().iter().find(|v| v.name == name));
    let own = spec.validators.iter().find(|validator| validator.name == name);
    let mut elsewhere = spec.federation.iter().flat_map(|federation| &federation.members);
    let elsewhere = elsewhere.find(|member| member.name == name);
    let has_vote = input.has_vote(name);
    let role = role(input, name, (own.is_some(), elsewhere.is_some()), has_vote);
    let power = own.map(|v| v.power).or(elsewhere.map(|m| m.power)).unwrap_or(0);
    let held = input.power.filter(|_| has_vote).map(|power| power.held_by(name));
    let power = held.map_or(power, |held| u32::try_from(held).unwrap_or(u32::MAX));
    let mut member = MemberStatus { name: name.to_owned(), role, power, ..MemberStatus::default() };
    let endpoint = own.and_then(|own| {
        // Other organisations have to vote for the very address that this one proposes.
        let is_shared = own.mesh_service.is_some() || spec.federation.is_some();
        let address = if is_shared { elected_address } else { public_endpoint };
        address(&cluster_name(input), own, input.observed)
    });
    member.endpoint = endpoint.or_else(|| elsewhere.map(|member| member.endpoint.clone()));
    if member.endpoint.is_none() && role == MemberRole::External {
        member.endpoint =
            input.checked().and_then(|it| it.membership.unlisted_endpoints.get(name).cloned());
    }
    if let Some(founder) = founder {
        member.consensus_key = Some(founder.consensus_key.to_string());
        member.member_key = Some(founder.member_key.to_string());
    } else if let Some(elsewhere) = elsewhere {
        member.consensus_key = Some(elsewhere.consensus_key.clone());
        member.member_key = Some(elsewhere.member_key.clone());
    }
    if own.is_some() || role == MemberRole::Removing {
        local(input, &mut member);
    } else if has_vote && Votes::of(input.observed).vote(name, false) == Vote::Missing {
        member.message = Some("it does not vote, according to the local validators".into());
    }
    member
}

/// Fields that are only known of local validators.
fn local(input: &ReportInput<'_>, member: &mut MemberStatus) {
    let claim = cluster_name(input).claim(&member.name);
    let there = input.observed.objects.contains_key(&(Kind::PersistentVolumeClaim, claim.clone()));
    member.claim = there.then_some(claim);
    let health = Health::of(input.observed, &member.name);
    if member.role == MemberRole::Pending && !input.members_can_change() {
        return;
    }
    if let Some(NodeReport { consensus_key, member_key, version, .. }) = health.report() {
        let shown = |key: &String| (!key.is_empty()).then(|| key.clone());
        member.consensus_key = member.consensus_key.take().or_else(|| shown(consensus_key));
        member.member_key = member.member_key.take().or_else(|| shown(member_key));
        member.version = shown(version);
    }
    // Without a running container it is certainly not ready. If it runs but does not answer, that
    // is unknown.
    let asked = health.report().is_some() || !health.runs();
    member.ready = asked.then(|| health.is_ready());
    if !health.is_ready() && member.role != MemberRole::Fenced && !input.cluster.spec.suspend {
        member.message = Some(health.why_not_ready());
    } else if let Some(report) = health.report() {
        member.message = why_no_vote(input, report);
    }
    let report = health.report().filter(|report| report.phase == "running");
    member.lag = report.map(|report| match blocks_behind(input.observed, report) {
        few if few <= u64::from(input.cluster.spec.update.max_lag_blocks) => Lag::None,
        some if some <= FEW_BLOCKS => Lag::Blocks,
        _ => Lag::Far,
    });
}

/// `own` and `elsewhere`: whether the spec has it among its validators, or among the others.
fn role(
    input: &ReportInput<'_>,
    name: &str,
    (own, elsewhere): (bool, bool),
    has_vote: bool,
) -> MemberRole {
    let spec = &input.cluster.spec;
    let founded = input.is_founded();
    // Its pod may run, so a fence matters less than the vote that it lacks.
    if founded && input.members_can_change() && (own || elsewhere) && !has_vote {
        return MemberRole::Pending;
    }
    let set = (Kind::StatefulSet, cluster_name(input).validator(name));
    match (own, has_vote) {
        (true, _) if spec.fenced_validators.iter().any(|fenced| fenced == name) => {
            MemberRole::Fenced
        }
        (true, true) if founded => MemberRole::Validator,
        (true, false) if founded && input.genesis.is_some() => MemberRole::Pending,
        (true, _) if founded => MemberRole::Validator,
        (true, _) => MemberRole::Founding,
        (false, true) if input.observed.objects.contains_key(&set) => MemberRole::Removing,
        (false, _) => MemberRole::External,
    }
}

fn cluster_name(input: &ReportInput<'_>) -> ClusterName {
    let metadata = &input.cluster.metadata;
    ClusterName {
        namespace: metadata.namespace.clone().unwrap_or_default(),
        name: metadata.name.clone().unwrap_or_default(),
    }
}

/// Number of the spec's validators that are ready.
pub(super) fn ready(input: &ReportInput<'_>) -> u32 {
    let validators = input.cluster.spec.validators.iter();
    let ready = validators.filter(|v| Health::of(input.observed, &v.name).is_ready());
    super::count(ready.count())
}

/// The versions that run, each once.
pub(super) fn version(members: &[MemberStatus]) -> Option<String> {
    let versions: BTreeSet<&str> = members.iter().filter_map(|m| m.version.as_deref()).collect();
    (!versions.is_empty()).then(|| versions.into_iter().collect::<Vec<_>>().join(","))
}
