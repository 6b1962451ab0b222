//! Decides whether a changed `memberKeySecret` reaches its validator. The operator reads no Secret, so it sees a
//! new key only after the restart, and the validator has no vote until the others have elected that key. A change
//! is held where that cannot end well.
//!
//! The *member key* is the key by which the federation knows an organisation's validator; it is in a Secret or on
//! the validator's volume. To *hold* a change means to keep the present Secret in [`Checked::spec`], and to report
//! why.

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::{Checked, Refusal, newest_report, readmission, volumes::find_claim, written};
use crate::{
    condition::Reason,
    crd::{BlockchainCluster, SecretKeyRef, ValidatorSpec},
    names::{
        ANNOTATION_APPROVE, ANNOTATION_HAS_MEMBER_KEY, CONTAINER, SIGNER_CONTAINER,
        VOLUME_MEMBER_KEY,
    },
    observe::Observed,
};

/// The exit code of `cairn node` for a key that is missing or wrong.
const EXIT_CODE_WRONG_KEY: i32 = 18;

/// Gives validators whose change is held their present Secret, and notes the volumes that keep a member key.
pub(super) fn hold_changes(
    checked: &mut Checked,
    cluster: &BlockchainCluster,
    observed: &Observed,
) {
    for (index, validator) in checked.spec.validators.clone().iter().enumerate() {
        let name = &validator.name;
        let template = written::template(checked, name, observed);
        if has_key_on_volume(checked, validator, template, observed) {
            checked.membership.keys_on_volumes.insert(name.clone());
        }
        let Some(template) = template else { continue };
        let present_secret = member_key_secret(template);
        if present_secret == validator.member_key_secret {
            continue;
        }
        // `kubectl cairn members save-keys` has copied the key from the volume.
        if present_secret.is_none() && checked.key_secrets.derived.contains_key(name) {
            continue;
        }
        let refusal = readmission::refuse_place(cluster, validator).or_else(|| {
            let why = why_held(checked, validator, observed)?;
            Some(refuse_change(checked, name, present_secret.as_ref(), why))
        });
        let Some(refusal) = refusal else { continue };
        // The present key needs the present signer, which the spec may no longer describe.
        if has_signer(template) {
            checked.barred.insert(name.clone(), refusal);
        } else if !is_unanswered(observed) {
            checked.skipped.push(refusal);
        }
        checked.spec.validators[index].member_key_secret = present_secret;
    }
}

/// Whether a volume keeps a member key although its validator has, or is about to get, a Secret. An annotation of the
/// claim records that, so that the Secret may be removed from the spec again.
fn has_key_on_volume(
    checked: &Checked,
    validator: &ValidatorSpec,
    template: Option<&Value>,
    observed: &Observed,
) -> bool {
    let Some(claim) = find_claim(&checked.name, &validator.name, observed) else { return false };
    let is_recorded = claim["metadata"]["annotations"][ANNOTATION_HAS_MEMBER_KEY].is_string();
    // A validator that answers without a Secret has made its key on the volume.
    let runs_without_secret = template
        .is_some_and(|template| member_key_secret(template).is_none())
        && observed.report(&validator.name).is_some();
    is_recorded || (runs_without_secret && validator.member_key_secret.is_some())
}

/// Whether validators were asked and none has answered. A change is then held without a refusal in the status,
/// because the next pass may know more.
fn is_unanswered(observed: &Observed) -> bool {
    !observed.nodes.is_empty() && observed.nodes.values().all(Result::is_err)
}

/// Why a validator must not restart with the key that the spec names, as words that follow "because". `None` if it
/// may.
fn why_held(
    checked: &Checked,
    validator: &ValidatorSpec,
    observed: &Observed,
) -> Option<&'static str> {
    let name = &validator.name;
    let power = checked.power_once_founded()?;
    if checked.approved || !power.has_vote(name) {
        return None;
    }
    if validator.member_key_secret.is_none() && !checked.membership.keys_on_volumes.contains(name) {
        Some("its volume is not known to have one")
    } else if is_locked_out(checked, name, observed) {
        None
    } else if checked.has_fixed_validators() {
        Some("the chain needs an upgrade of its protocol to elect a new one")
    } else if !power.is_quorum(power.total - power.held_by(name)) {
        Some(
            "the others have no quorum to elect a new one until it has less than a third of the voting power",
        )
    } else if newest_report(observed).is_none_or(|report| report.members.is_empty()) {
        Some("no validator runs a version that reports the keys of the chain")
    } else {
        None
    }
}

/// Whether a validator lacks the member key that the chain knows, so that a change can only help. The signs are that
/// it reports another key, has no volume, gets no running pod (as when its Secret is missing), or exits for its key.
fn is_locked_out(checked: &Checked, name: &str, observed: &Observed) -> bool {
    checked.membership.new_keys.contains_key(name)
        || find_claim(&checked.name, name, observed).is_none()
        || observed.refused_pods.contains_key(name)
        || observed.pods.get(name).is_some_and(has_exited_for_its_key)
}

fn has_exited_for_its_key(pod: &Pod) -> bool {
    let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
    statuses
        .into_iter()
        .flatten()
        .filter(|container| container.name == CONTAINER && !container.ready)
        .flat_map(|container| container.state.iter().chain(&container.last_state))
        .filter_map(|state| state.terminated.as_ref())
        .any(|exit| exit.exit_code == EXIT_CODE_WRONG_KEY)
}

fn refuse_change(
    checked: &Checked,
    name: &str,
    present_secret: Option<&SecretKeyRef>,
    why: &str,
) -> Refusal {
    let revert = match present_secret {
        Some(secret) => format!("put {{name: {}, key: {}}} back", secret.name, secret.key),
        None => "remove the field".to_owned(),
    };
    let message = format!(
        "{name} keeps its member key, because {why}: {revert}; or, if the new place has the key that the chain knows, set the annotation {ANNOTATION_APPROVE}=\"{}\"",
        checked.generation
    );
    let field = format!("spec.validators[{name}].memberKeySecret");
    Refusal::of_spec(Reason::KeyChangeHeld, &field, message)
}

/// The Secret from which a pod template mounts the member key.
pub(crate) fn member_key_secret(template: &Value) -> Option<SecretKeyRef> {
    let secret = &written::find_named(&template["spec"]["volumes"], VOLUME_MEMBER_KEY)?["secret"];
    let name = secret["secretName"].as_str()?;
    let key = secret["items"][0]["key"].as_str()?;
    Some(SecretKeyRef { name: name.to_owned(), key: key.to_owned() })
}

fn has_signer(template: &Value) -> bool {
    written::find_named(&template["spec"]["containers"], SIGNER_CONTAINER).is_some()
}
