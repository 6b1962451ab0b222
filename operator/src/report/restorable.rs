//! The condition `Restorable`: whether a backup would continue the chain after the loss of all volumes. It is a
//! warning, on which no other condition depends.
//!
//! A backup has no keys. Restored validators make new consensus keys, and a recovery registers those. That needs
//! the member keys of a quorum, and it begins by itself only when every validator is connected.

use super::{
    ReportInput,
    conditions::{
        ConditionStatus::{False, True},
        Finding,
    },
};
use crate::{crd::ValidatorSpec, names::VOLUME_MEMBER_KEY};

const NAME: &str = "Restorable";

const REMEDY: &str = "give each of them a memberKeySecret, keep a copy of it outside this Kubernetes cluster, and back up again";

/// `None` without a chain or without validators. Other organisations are taken to keep their keys.
pub(super) fn condition(input: &ReportInput<'_>) -> Option<Finding> {
    let power = input.power?;
    if !input.members_can_change() {
        let message = "a restored chain of protocol 1 cannot continue, because its consensus keys never change: set spec.chain.protocol to 3, and back up again";
        return Some(Finding::new(NAME, False, "ProtocolTooOld", message));
    }
    let spec = input.checked().map_or(&input.cluster.spec, |checked| &checked.spec);
    let voters = spec.validators.iter().filter(|it| input.has_vote(&it.name));
    let lost: Vec<_> =
        voters.filter(|it| has_key_on_volume(input, it)).map(|it| it.name.as_str()).collect();
    if lost.is_empty() {
        let message = "no validator here has its member key only on its volume";
        return Some(Finding::new(NAME, True, "MemberKeysKept", message));
    }
    let kept = power.total - lost.iter().map(|name| power.held_by(name)).sum::<u64>();
    let cause = format!("the member keys of {} would be lost with the volumes", lost.join(", "));
    Some(if power.is_quorum(kept) {
        let step = format!("kubectl cairn recover --without {}", lost.join(","));
        let message = format!("{cause}, so a restore would wait for {step}: {REMEDY}");
        Finding::new(NAME, True, "SomeKeysOnVolumes", message)
    } else {
        let message = format!("{cause}, so no backup could continue the chain: {REMEDY}");
        Finding::new(NAME, False, "MemberKeysOnVolumes", message)
    })
}

/// A new Secret counts only when the pod has it, and the others have elected its key.
fn has_key_on_volume(input: &ReportInput<'_>, validator: &ValidatorSpec) -> bool {
    let name = &validator.name;
    let pod = input.observed.pods.get(name).and_then(|pod| pod.spec.as_ref());
    let awaits_restart = pod.is_some_and(|pod| {
        let mut mounts = pod.containers.iter().flat_map(|it| it.volume_mounts.iter().flatten());
        !mounts.any(|it| it.name == VOLUME_MEMBER_KEY)
    });
    let membership = input.checked().map(|checked| &checked.membership);
    let awaits_election = membership
        .is_some_and(|it| it.keys_on_volumes.contains(name) && it.new_keys.contains_key(name));
    validator.member_key_secret.is_none() || awaits_restart || awaits_election
}
