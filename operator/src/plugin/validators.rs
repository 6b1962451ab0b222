//! Stops, starts, adds, moves and removes validators, and asks before that takes the quorum or a volume.
//! Patches are built with `json!`, because they are not whole objects.

use std::{cell::Cell, collections::BTreeSet};

use cairn_ledger::quorum::is_quorum;
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{
    Addition, Member, Stop, entry::check_current, is_confirmed, kubectl::Kubectl, writer::Writer,
};
use crate::{
    condition::Reason,
    crd::{BlockchainCluster, MemberRole, MemberSpec, MemberStatus},
    names::ANNOTATION_REMOVED,
};

pub(super) fn fence(kubectl: &Kubectl, stop: &Stop) -> Result<(), String> {
    let Member { ledger, validator } = &stop.member;
    kubectl.edit(ledger, |cluster| {
        position(cluster, validator)?;
        let mut fenced = cluster.spec.fenced_validators.clone();
        if !fenced.contains(validator) {
            confirm_stop(cluster, stop)?;
            fenced.push(validator.clone());
        }
        Ok(vec![set_fenced(&fenced)])
    })
}

pub(super) fn unfence(kubectl: &Kubectl, member: &Member) -> Result<(), String> {
    kubectl.edit(&member.ledger, |cluster| {
        position(cluster, &member.validator)?;
        Ok(Vec::from_iter(lift_fence(cluster, &member.validator)))
    })
}

pub(super) fn add(kubectl: &Kubectl, addition: &Addition) -> Result<(), String> {
    let Addition { member, power, writer, .. } = addition;
    writer.edit(kubectl, &member.ledger, |cluster| {
        refuse_shard(cluster)?;
        if position(cluster, &member.validator).is_ok() {
            return Err(format!("{} is in the list already", member.validator));
        }
        let mut entry = json!({ "name": member.validator, "power": power.unwrap_or(1) });
        if let Some(secret) = cluster.secret_after_rotation(&member.validator) {
            entry["memberKeySecret"] = json!(secret);
        }
        let mut patch = vec![json!({ "op": "add", "path": "/spec/validators/-", "value": entry })];
        patch.extend(readmit(cluster, &member.validator));
        Ok(patch)
    })?;
    announce_vote(member, *writer);
    Ok(())
}

/// The patch that lets a removed validator or a replaced key return, unless the spec does so already.
pub(super) fn readmit(cluster: &BlockchainCluster, name: &str) -> Option<Value> {
    let mut times = cluster.spec.readmit.clone();
    times.insert(name.to_owned(), cluster.unreadmitted(name)?.changed_at.clone()?);
    Some(json!({ "op": "add", "path": "/spec/readmit", "value": times }))
}

pub(super) fn relocate(
    kubectl: &Kubectl,
    member: &Member,
    address: &str,
    writer: Writer,
) -> Result<(), String> {
    writer.edit(kubectl, &member.ledger, |cluster| {
        refuse_shard(cluster)?;
        if let Some(at) = others(cluster).iter().position(|it| it.name == member.validator) {
            return Ok(vec![set_member_endpoint(at, address)]);
        }
        Ok(vec![set_endpoint(position(cluster, &member.validator)?, address)])
    })
}

pub(super) fn remove(kubectl: &Kubectl, member: &Member, writer: Writer) -> Result<(), String> {
    let name = &member.validator;
    let is_repeated = Cell::new(false);
    writer.edit(kubectl, &member.ledger, |cluster| {
        refuse_shard(cluster)?;
        let others: Vec<_> = others(cluster).iter().map(|it| it.name.as_str()).collect();
        let path = match (position(cluster, name), others.iter().position(|it| it == name)) {
            (Ok(at), _) => format!("/spec/validators/{at}"),
            (_, Some(at)) => format!("/spec/federation/members/{at}"),
            (Err(_), None) if is_removed(cluster, name) => {
                is_repeated.set(true);
                return Ok(Vec::new());
            }
            (Err(why), None) if others.is_empty() => return Err(why),
            (Err(why), None) => return Err(format!("{why}, and elsewhere {}", others.join(", "))),
        };
        Ok(vec![json!({ "op": "remove", "path": path }), note_removal(cluster, name)])
    })?;
    if is_repeated.get() {
        writer.say(&format!(
            "{name} is removed from the list already; kubectl cairn status {} shows whether it still has a vote",
            member.ledger
        ));
    } else {
        announce_vote(member, writer);
    }
    Ok(())
}

/// Whether a name that the spec lacks was deleted from it, and has not been elected again since.
fn is_removed(cluster: &BlockchainCluster, name: &str) -> bool {
    let role = reported(cluster).iter().find(|it| it.name == name).map(|it| it.role);
    let mut reasons = cluster.conditions().iter().map(|condition| Reason::parse(&condition.reason));
    let is_outdated =
        check_current(cluster).is_ok() && reasons.any(|reason| reason == Reason::SpecOutdated);
    let is_elected_again = role.is_some() && is_outdated;
    role == Some(MemberRole::Removing)
        || (noted_removals(cluster).contains(name) && !is_elected_again)
}

fn noted_removals(cluster: &BlockchainCluster) -> BTreeSet<&str> {
    let names = cluster.annotations().get(ANNOTATION_REMOVED);
    names.into_iter().flat_map(|it| it.split(',')).collect()
}

/// After the election neither spec nor status has the name, so only this tells a repetition from a typing error.
fn note_removal(cluster: &BlockchainCluster, name: &str) -> Value {
    let mut names = noted_removals(cluster);
    names.insert(name);
    let names = Vec::from_iter(names).join(",");
    if cluster.annotations().is_empty() {
        let annotations = json!({ ANNOTATION_REMOVED: names });
        return json!({ "op": "add", "path": "/metadata/annotations", "value": annotations });
    }
    let path = format!("/metadata/annotations/{}", ANNOTATION_REMOVED.replace('/', "~1"));
    json!({ "op": "add", "path": path, "value": names })
}

pub(super) fn restart(kubectl: &Kubectl, stop: &Stop) -> Result<(), String> {
    let Member { ledger, validator } = &stop.member;
    let cluster = kubectl.ledger(ledger)?;
    let role = reported(&cluster).iter().find(|it| it.name == *validator).map(|it| it.role);
    if role != Some(MemberRole::Removing) {
        position(&cluster, validator)?;
    }
    let pod = cluster.cluster_name().pod(validator);
    if role == Some(MemberRole::Pending) && !says_that_it_votes(kubectl, &pod) {
        // The disruption budget counts pods, and would protect one that has no vote.
        kubectl.output(&["delete", "pod", &pod, "--wait=false"])?;
    } else {
        kubectl.evict(&cluster, &pod, || confirm_stop(&cluster, stop))?;
    }
    println!("{pod} restarts");
    Ok(())
}

/// The status of the object may be older than an election.
fn says_that_it_votes(kubectl: &Kubectl, pod: &str) -> bool {
    kubectl.validator_status(pod).is_some_and(|status| status["voting"] == true)
}

pub(super) fn refuse_shard(cluster: &BlockchainCluster) -> Result<(), String> {
    let Some(ledger) = super::shards::parent(cluster) else { return Ok(()) };
    Err(format!(
        "all shards have the same members: change template.validators with kubectl edit shardedledger {ledger}"
    ))
}

pub(super) fn announce_vote(member: &Member, writer: Writer) {
    if !writer.print {
        println!("the federation votes on it: kubectl cairn status {}", member.ledger);
    }
}

pub(super) fn set_endpoint(at: usize, address: &str) -> Value {
    json!({ "op": "add", "path": format!("/spec/validators/{at}/endpoint"), "value": address })
}

pub(super) fn set_member_endpoint(at: usize, address: &str) -> Value {
    let path = format!("/spec/federation/members/{at}/endpoint");
    json!({ "op": "add", "path": path, "value": address })
}

fn set_fenced(names: &[String]) -> Value {
    json!({ "op": "add", "path": "/spec/fencedValidators", "value": names })
}

fn lift_fence(cluster: &BlockchainCluster, validator: &str) -> Option<Value> {
    let at = cluster.spec.fenced_validators.iter().position(|name| name == validator)?;
    Some(json!({ "op": "remove", "path": format!("/spec/fencedValidators/{at}") }))
}

/// The index of a validator in the spec. The error keeps a typing error from being written.
pub(super) fn position(cluster: &BlockchainCluster, validator: &str) -> Result<usize, String> {
    let names: Vec<_> = cluster.spec.validators.iter().map(|it| it.name.as_str()).collect();
    let found = names.iter().position(|name| *name == validator);
    found.ok_or_else(|| format!("there is no validator {validator}, only {}", names.join(", ")))
}

/// The validators of other organisations in the spec.
pub(super) fn others(cluster: &BlockchainCluster) -> &[MemberSpec] {
    cluster.spec.remote_members()
}

pub(super) fn reported(cluster: &BlockchainCluster) -> &[MemberStatus] {
    cluster.status.as_ref().map_or(&[], |status| &status.members)
}

fn confirm_stop(cluster: &BlockchainCluster, Stop { member, yes }: &Stop) -> Result<(), String> {
    let losses = [volume_loss(cluster), quorum_loss(cluster, &member.validator)];
    if losses.iter().all(Option::is_none) {
        return Ok(());
    }
    for loss in losses.iter().flatten() {
        eprintln!("Warning: {loss}");
    }
    if *yes || is_confirmed(&format!("Stop {}?", member.validator)) {
        Ok(())
    } else {
        Err("nothing was changed; --yes goes on without asking".into())
    }
}

/// A sentence, if a claim lasts only as long as its pod. It applies to every validator, because the status may name
/// only one of several such claims.
fn volume_loss(cluster: &BlockchainCluster) -> Option<String> {
    let reason = Reason::VolumeTerminating.to_string();
    let condition = cluster.conditions().iter().find(|it| it.reason == reason)?;
    Some(condition.message.clone())
}

/// A sentence, if the others are no quorum without this validator. Fences are read from the spec, because
/// the status follows later.
fn quorum_loss(cluster: &BlockchainCluster, stopped: &str) -> Option<String> {
    let has_vote =
        |it: &&MemberStatus| !matches!(it.role, MemberRole::Pending | MemberRole::Founding);
    let members = || reported(cluster).iter().filter(has_vote);
    if cluster.spec.suspend || members().all(|it| it.name != stopped) {
        return None;
    }
    // A member has a message if it does not vote, or if that is unknown.
    let votes = |it: &&MemberStatus| {
        it.name != stopped
            && !cluster.spec.fenced_validators.contains(&it.name)
            && it.ready != Some(false)
            && it.message.is_none()
    };
    let power = |it: &MemberStatus| u64::from(it.power);
    let left = members().filter(votes).map(power).sum();
    let total = members().map(power).sum();
    let missing: Vec<_> = members().filter(|it| !votes(it)).map(|it| it.name.as_str()).collect();
    (!is_quorum(left, total)).then(|| {
        format!(
            "without {}, {left} of {total} voting power votes: that is no quorum, so the ledger takes no writes",
            missing.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stop_warns_of_a_claim_that_is_being_deleted() {
        for (reason, warning) in [("VolumeTerminating", Some("it goes")), ("VolumeLost", None)] {
            let condition = json!({
                "type": "StorageHealthy",
                "status": "False",
                "reason": reason,
                "message": "it goes",
                "lastTransitionTime": "2030-01-01T00:00:00Z",
            });
            let cluster = json!({
                "metadata": { "name": "demo" },
                "spec": { "validators": [{ "name": "alice" }], "suspend": true },
                "status": { "conditions": [condition] },
            });
            let cluster = serde_json::from_value(cluster).unwrap();
            assert_eq!(volume_loss(&cluster).as_deref(), warning, "{reason}");
        }
    }
}
