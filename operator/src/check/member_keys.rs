//! Decides whether a changed `memberKeySecret` reaches its validator. The operator reads no Secret, so it sees a
//! new key only after the restart, and the validator has no vote until the others have elected that key. A change
//! is held where that cannot end well.

use serde_json::Value;

use super::{Checked, Refusal, membership::newest_report, volumes::claim, written};
use crate::{
    crd::{SecretKeyRef, ValidatorSpec},
    names::{
        ANNOTATION_APPROVE, ANNOTATION_HAS_MEMBER_KEY, CONTAINER, SIGNER_CONTAINER,
        VOLUME_MEMBER_KEY,
    },
    observe::Observed,
};

/// The exit code of `cairn node` for a key that is missing or wrong.
const EXIT_KEY: i32 = 18;

/// Gives validators whose change is held their present Secret, and notes the volumes that keep a member key.
pub(super) fn hold_changes(checked: &mut Checked, observed: &Observed) {
    for (at, validator) in checked.spec.validators.clone().iter().enumerate() {
        let name = &validator.name;
        let template = written::template(checked, name, observed);
        let present = template.map(secret_in);
        let answers = observed.nodes.get(name).is_some_and(Result::is_ok);
        let leaves_key = present == Some(None) && validator.member_key_secret.is_some() && answers;
        let has_key = |live: &Value| {
            leaves_key || live["metadata"]["annotations"][ANNOTATION_HAS_MEMBER_KEY].is_string()
        };
        if claim(&checked.name, name, observed).is_some_and(has_key) {
            checked.membership.keys_on_volumes.insert(name.clone());
        }
        if let Some(present) = present.filter(|it| *it != validator.member_key_secret)
            && let Some(why) = obstacle(checked, validator, observed)
        {
            let held = refusal(checked, name, present.as_ref(), why);
            // The present key needs the present signer, which the spec may no longer describe.
            if template.is_some_and(has_signer) {
                checked.barred.insert(name.clone(), held);
            } else if !is_unanswered(observed) {
                checked.skipped.push(held);
            }
            checked.spec.validators[at].member_key_secret = present;
        }
    }
}

/// Whether validators were asked and none has answered. The next pass may know more, so this is no refusal.
fn is_unanswered(observed: &Observed) -> bool {
    !observed.nodes.is_empty() && observed.nodes.values().all(Result::is_err)
}

/// Why a validator must not restart with the key that the spec names.
fn obstacle(
    checked: &Checked,
    validator: &ValidatorSpec,
    observed: &Observed,
) -> Option<&'static str> {
    let name = &validator.name;
    let power = checked.power.as_ref()?;
    if !checked.founded || checked.approved || power.held_by(name) == 0 {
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

/// Whether a validator lacks the member key that the chain knows, so that a change can only help.
fn is_locked_out(checked: &Checked, name: &str, observed: &Observed) -> bool {
    let statuses =
        observed.pods.get(name).and_then(|it| it.status.as_ref()?.container_statuses.as_ref());
    let stopped = statuses.into_iter().flatten().filter(|it| it.name == CONTAINER && !it.ready);
    let mut states = stopped.flat_map(|it| it.state.iter().chain(&it.last_state));
    checked.membership.new_keys.contains_key(name)
        || claim(&checked.name, name, observed).is_none()
        || observed.refused_pods.contains_key(name)
        || states.any(|it| it.terminated.as_ref().is_some_and(|it| it.exit_code == EXIT_KEY))
}

fn refusal(checked: &Checked, name: &str, present: Option<&SecretKeyRef>, why: &str) -> Refusal {
    let back = present.map_or_else(
        || "remove the field".to_owned(),
        |SecretKeyRef { name, key }| format!("put {{name: {name}, key: {key}}} back"),
    );
    Refusal {
        reason: "KeyChangeHeld",
        condition: "SpecValid",
        field: format!("spec.validators[{name}].memberKeySecret"),
        message: format!(
            "{name} keeps its member key, because {why}: {back}; or, if the new place has the key that the chain knows, set the annotation {ANNOTATION_APPROVE}=\"{}\"",
            checked.generation
        ),
    }
}

fn secret_in(template: &Value) -> Option<SecretKeyRef> {
    let secret = &written::named(&template["spec"]["volumes"], VOLUME_MEMBER_KEY)?["secret"];
    let name = secret["secretName"].as_str()?;
    let key = secret["items"][0]["key"].as_str()?;
    Some(SecretKeyRef { name: name.to_owned(), key: key.to_owned() })
}

fn has_signer(template: &Value) -> bool {
    written::named(&template["spec"]["containers"], SIGNER_CONTAINER).is_some()
}
