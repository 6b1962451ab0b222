//! Keeps a removed local validator, and a replaced member key of one, from returning with an old manifest.
//!
//! `status.memberHistory` has the time of each validator's last such change. Only an entry of `spec.readmit` with
//! that time undoes it, so a manifest that has readmitted once cannot undo a later change. `edits` has the same
//! rules for the validators of other organisations.

use super::{Checked, Refusal};
use crate::{
    condition::Reason,
    crd::{BlockchainCluster, MemberHistory, ValidatorSpec, key_place},
};

/// Takes removed validators out of the spec. They stay pending, so the removals of the same manifest wait, too.
pub(super) fn hold_validators(checked: &mut Checked, cluster: &BlockchainCluster) {
    for ValidatorSpec { name, .. } in &cluster.spec.validators {
        let Some(history) = cluster.unreadmitted(name) else { continue };
        if !history.removed || !checked.membership.is_pending(name) {
            continue;
        }
        checked.spec.validators.retain(|validator| validator.name != *name);
        checked.membership.joining.remove(name);
        let message = format!(
            "{name} was voted out, and stays out: delete the entry; or, to admit it again, {}",
            history.readmission()
        );
        let field = format!("spec.validators[{name}]");
        checked.skipped.push(Refusal::of_spec(Reason::ReadmissionHeld, &field, message));
    }
}

/// Refuses the place from which an entry takes its member key, if that had a key that was replaced.
pub(super) fn refuse_place(
    cluster: &BlockchainCluster,
    validator: &ValidatorSpec,
) -> Option<Refusal> {
    let history = cluster.unreadmitted(&validator.name)?;
    let place = key_place(validator.member_key_secret.as_ref());
    history.replaced_places.contains(&place).then(|| refuse_key(history))
}

/// Proposes no replaced key that a validator has started with all the same, as after the loss of its StatefulSet.
pub(super) fn hold_elections_of_keys(checked: &mut Checked, cluster: &BlockchainCluster) {
    for ValidatorSpec { name, .. } in &cluster.spec.validators {
        if let Some(history) = cluster.unreadmitted(name)
            && let Some(keys) = checked.membership.new_keys.get(name)
            && history.replaced_keys.contains(&keys.member_key)
        {
            checked.membership.new_keys.remove(name);
            checked.skipped.push(refuse_key(history));
        }
    }
}

fn refuse_key(history: &MemberHistory) -> Refusal {
    let name = &history.name;
    let present = history.key_places.last().map(|place| format!(" ({place})")).unwrap_or_default();
    let message = format!(
        "this member key of {name} was replaced: name the place of the present one{present}; or, to return to the replaced key, {}",
        history.readmission()
    );
    let field = format!("spec.validators[{name}].memberKeySecret");
    Refusal::of_spec(Reason::ReadmissionHeld, &field, message)
}
