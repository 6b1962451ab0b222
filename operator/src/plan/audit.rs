//! Checks a finished plan for actions that must never happen. A violation is a bug of the operator,
//! and nothing of the plan is carried out. To be independent, this module shares no code with the
//! planning: it counts votes itself, from pods and validators' reports.

use cairn_ledger::{genesis::Genesis, protocol::Protocol};
use serde_json::Value;

use crate::{
    check::Checked,
    crd::Retention,
    manifest::{Kind, Manifest, short_hash},
    names::{ANNOTATION_CONFIG, CONFIG_KEY, GENESIS_KEY},
    observe::{Observed, ProbeResult},
    plan::{Plan, PlanStep},
};

/// An action that must never happen.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// More than one validator would be stopped.
    #[error("the plan stops {0:?} at once")]
    TwoAtOnce(Vec<String>),
    /// The remaining validators would have no quorum.
    #[error(
        "without {stopped} {left} of {total} voting power votes, more than two thirds are needed"
    )]
    BelowQuorum {
        /// The validator that would be stopped.
        stopped: String,
        /// The voting power that would remain.
        left: u64,
        /// The voting power of all validators.
        total: u64,
    },
    /// A validator would be stopped without a record in the status.
    #[error("the plan stops {0} without a record in the status")]
    NotOnRecord(String),
    /// A volume with keys and signing state would be deleted.
    #[error("the plan deletes the volume {0}")]
    VolumeDeleted(String),
    /// A validator that had a volume with keys would get an empty one.
    #[error("the plan creates an empty volume {0} for a validator that had one with keys")]
    VolumeReplaced(String),
    /// The genesis would be replaced.
    #[error("the plan replaces the genesis")]
    GenesisReplaced,
    /// A validator would go from one log straight to another, or leave a log that its blocks depend on.
    #[error("the plan changes the order of {0}, which its chain does not allow")]
    OrderChanged(String),
    /// An object of another owner would be written.
    #[error("the plan writes {0}, which has another owner")]
    NotOurs(String),
}

/// Checks that a plan may be carried out.
///
/// # Errors
/// The first violation.
pub fn audit(plan: &Plan, checked: &Checked, observed: &Observed) -> Result<(), Violation> {
    for step in &plan.steps {
        volumes_stay(step, checked, observed)?;
        genesis_stays(step, checked, observed)?;
        order_may_change(step, checked, observed)?;
        is_ours(step, checked, observed)?;
    }
    let stopped = stopped(plan, checked, observed);
    // Without validators in the spec no voting power is known, so none may be stopped.
    if let Some(one) = stopped.first().filter(|_| checked.is_without_validators()) {
        return Err(Violation::NotOnRecord(one.clone()));
    }
    // Before there is a chain, no validator votes.
    let Some(power) = checked.power.as_ref().filter(|_| checked.founded) else {
        return Ok(());
    };
    let voters: Vec<_> = power.iter().collect();
    let names: Vec<_> = voters.iter().map(|(name, _)| *name).collect();
    let stopped: Vec<_> = stopped.into_iter().filter(|n| names.contains(&n.as_str())).collect();
    match stopped.as_slice() {
        [] => Ok(()),
        [one] => {
            let on_record = plan.operation.as_ref().is_some_and(|record| record.target == *one);
            if !on_record {
                return Err(Violation::NotOnRecord(one.clone()));
            }
            others_decide(one, &voters, checked, observed)
        }
        more => Err(Violation::TwoAtOnce(more.to_vec())),
    }
}

/// Validators whose pods the plan stops, although the spec does not.
fn stopped(plan: &Plan, checked: &Checked, observed: &Observed) -> Vec<String> {
    let mut stopped = Vec::new();
    for step in &plan.steps {
        let validator = match step {
            PlanStep::RestartPod { validator, .. } => validator.clone(),
            PlanStep::Apply(Manifest { kind: Kind::StatefulSet, name, value }) => {
                let validator = validator_of(checked, name);
                let asked =
                    checked.spec.suspend || checked.spec.fenced_validators.contains(&validator);
                if asked || value.pointer("/spec/replicas").and_then(Value::as_u64) != Some(0) {
                    continue;
                }
                validator
            }
            PlanStep::Delete { kind: Kind::StatefulSet, name, .. } => validator_of(checked, name),
            _ => continue,
        };
        if observed.pods.contains_key(&validator) && !stopped.contains(&validator) {
            stopped.push(validator);
        }
    }
    stopped
}

fn validator_of(checked: &Checked, stateful_set: &str) -> String {
    let prefix = format!("{}-", checked.name.name);
    stateful_set.strip_prefix(&prefix).unwrap_or(stateful_set).to_owned()
}

/// Checks that the remaining validators have strictly more than two thirds of the voting power. A
/// validator may also be stopped if it does not vote, or if all others vote and even they are no
/// quorum. With an approval, those that have lost their keys do not count among all others, nor do
/// the validators elsewhere that a person has named.
fn others_decide(
    stopped: &str,
    voters: &[(&str, u64)],
    checked: &Checked,
    observed: &Observed,
) -> Result<(), Violation> {
    if is_silent(stopped, observed) {
        return Ok(());
    }
    let elsewhere = |name: &str| {
        let named = checked.spec.validators.iter().any(|spec| spec.name == name);
        let set = format!("{}-{name}", checked.name.name);
        !named && !observed.objects.contains_key(&(Kind::StatefulSet, set))
    };
    // A validator elsewhere counts when every validator here that votes reports that it does. Older versions
    // do not report it: it then counts when all validators that should run here vote.
    let here = voters.iter().map(|(name, _)| *name).filter(|name| !elsewhere(name));
    let voting: Vec<_> = here.filter(|name| is_voting(name, observed)).collect();
    // The connections of the stopped one end anyway, so its report counts only if there is no other.
    let reports = voting.iter().copied().filter(|name| *name != stopped || voting.len() == 1);
    let reports = reports.filter_map(|name| observed.nodes.get(name)?.as_ref().ok());
    let lists: Vec<_> = reports.filter_map(|report| report.voting_validators.as_ref()).collect();
    let doubt = voters.iter().any(|(name, _)| {
        let fenced = checked.spec.fenced_validators.iter().any(|fenced| fenced == name);
        *name != stopped && !elsewhere(name) && !fenced && !is_voting(name, observed)
    });
    let alone = voters.iter().all(|(name, _)| *name == stopped || elsewhere(name));
    let mut left = 0;
    let mut own = 0;
    let mut total = 0;
    for (name, held) in voters.iter().copied() {
        total += held;
        if name == stopped {
            own = held;
        } else if elsewhere(name) {
            let votes = match lists.as_slice() {
                [] => !doubt && !alone,
                lists => lists.iter().all(|voting| voting.contains(name)),
            };
            left += if votes { held } else { 0 };
        } else if is_voting(name, observed) {
            left += held;
        }
    }
    let enough = |votes: u64| u128::from(votes) * 3 > u128::from(total) * 2;
    let lost = voters.iter().filter(|(name, _)| {
        checked.approved
            && *name != stopped
            && !elsewhere(name)
            && is_keyless(name, checked, observed)
    });
    let most = total - own - lost.map(|(_, held)| held).sum::<u64>();
    let is_approved = |name: &str| checked.approved_without.iter().any(|it| it == name);
    let is_in_order = |name: &str| {
        let mut reports = observed.nodes.values().flatten();
        if elsewhere(name) {
            reports.any(|it| it.voting_validators.as_ref().is_some_and(|it| it.contains(name)))
        } else {
            checked.spec.fenced_validators.iter().any(|fenced| fenced == name)
                || matches!(observed.nodes.get(name), Some(Ok(report)) if report.ready)
        }
    };
    let mut others = voters.iter().map(|(name, _)| *name).filter(|name| *name != stopped);
    let pause_is_approved = others.clone().any(|name| elsewhere(name) && is_approved(name))
        && others.all(|name| is_in_order(name) || (elsewhere(name) && is_approved(name)));
    if enough(left) || left == most || pause_is_approved {
        return Ok(());
    }
    Err(Violation::BelowQuorum { stopped: stopped.to_owned(), left, total })
}

/// Whether it does not vote, and has no volume or another key than the genesis names.
fn is_keyless(validator: &str, checked: &Checked, observed: &Observed) -> bool {
    let claim = (Kind::PersistentVolumeClaim, format!("data-{}-{validator}", checked.name.name));
    let mut founders = checked.genesis.iter().flat_map(Genesis::validators);
    let report = observed.nodes.get(validator).and_then(|report| report.as_ref().ok());
    let is_stranger = checked.has_fixed_validators()
        && report.is_some_and(|report| {
            founders.any(|it| {
                it.name == validator && it.consensus_key.to_string() != report.consensus_key
            })
        });
    is_silent(validator, observed)
        && (is_stranger
            || checked.barred.contains_key(validator) && !observed.objects.contains_key(&claim))
}

/// Whether its pod is not being deleted, and it reports that it votes and sees a quorum.
fn is_voting(validator: &str, observed: &Observed) -> bool {
    let stays =
        observed.pods.get(validator).is_some_and(|pod| pod.metadata.deletion_timestamp.is_none());
    let signs =
        |said: &ProbeResult| said.as_ref().is_ok_and(|report| report.voting && report.quorum);
    stays && observed.nodes.get(validator).is_some_and(signs)
}

/// Whether its container does not run, or it reports that it does not vote.
fn is_silent(validator: &str, observed: &Observed) -> bool {
    let statuses = observed
        .pods
        .get(validator)
        .and_then(|pod| pod.status.as_ref()?.container_statuses.as_ref());
    let runs = statuses
        .into_iter()
        .flatten()
        .filter(|container| container.name == crate::names::CONTAINER)
        .any(|container| container.state.as_ref().is_some_and(|state| state.running.is_some()));
    let says_so = |said: &ProbeResult| said.as_ref().is_ok_and(|report| !report.voting);
    !runs || observed.nodes.get(validator).is_some_and(says_so)
}

fn volumes_stay(step: &PlanStep, checked: &Checked, observed: &Observed) -> Result<(), Violation> {
    match step {
        PlanStep::Delete { kind: Kind::PersistentVolumeClaim, name, .. }
            if !may_be_deleted(name, checked) =>
        {
            Err(Violation::VolumeDeleted(name.clone()))
        }
        PlanStep::Apply(Manifest { kind: Kind::PersistentVolumeClaim, name, .. })
            if checked.founded
                && has_vote(name, checked)
                && !keeps_its_member_key(name, checked)
                && !observed.objects.contains_key(&(Kind::PersistentVolumeClaim, name.clone())) =>
        {
            Err(Violation::VolumeReplaced(name.clone()))
        }
        _ => Ok(()),
    }
}

/// Whether the spec asks for it, and the validator of this claim is neither in the spec nor in the federation.
fn may_be_deleted(claim: &str, checked: &Checked) -> bool {
    let spec = &checked.spec;
    let is_wanted = spec.validators.iter().any(|it| claim == checked.name.claim(&it.name));
    spec.storage.retention.when_removed == Retention::Delete
        && checked.founded
        && !is_wanted
        && !has_vote(claim, checked)
}

/// Whether the validator of this claim has a vote: its keys are known, and must not get lost.
fn has_vote(claim: &str, checked: &Checked) -> bool {
    let of = |name: &str| claim == format!("data-{}-{name}", checked.name.name);
    checked.power.as_ref().is_some_and(|power| power.iter().any(|(name, _)| of(name)))
}

/// Whether the validator of this claim can use an empty volume: its member key is in a Secret, and
/// it should run.
fn keeps_its_member_key(claim: &str, checked: &Checked) -> bool {
    let own = |name: &str| claim == format!("data-{}-{name}", checked.name.name);
    let stopped = |name: &String| checked.spec.fenced_validators.contains(name);
    let mut validators = checked.spec.validators.iter();
    let it = validators.find(|validator| own(&validator.name));
    !checked.spec.suspend
        && it.is_some_and(|it| it.member_key_secret.is_some() && !stopped(&it.name))
}

fn genesis_stays(step: &PlanStep, checked: &Checked, observed: &Observed) -> Result<(), Violation> {
    let genesis = format!("{}-genesis", checked.name.name);
    let live = observed.objects.get(&(Kind::ConfigMap, genesis.clone()));
    let is_it = |manifest: &Manifest| manifest.kind == Kind::ConfigMap && manifest.name == genesis;
    let broken = match step {
        PlanStep::CreateGenesis(manifest) => {
            let text = manifest.value["data"][GENESIS_KEY].as_str().unwrap_or_default();
            let chain = Genesis::from_json(text).ok().map(|genesis| genesis.chain());
            let checked_chain = checked.genesis.as_ref().map(Genesis::chain);
            live.is_some() || !is_it(manifest) || chain.is_none() || chain != checked_chain
        }
        PlanStep::Apply(manifest) => {
            is_it(manifest) && live.is_none_or(|live| live["data"] != manifest.value["data"])
        }
        PlanStep::Delete { kind, name, .. } => *kind == Kind::ConfigMap && *name == genesis,
        PlanStep::RestartPod { .. } | PlanStep::AnnotatePod { .. } | PlanStep::LabelPod { .. } => {
            false
        }
    };
    if broken { Err(Violation::GenesisReplaced) } else { Ok(()) }
}

/// Checks that a validator leaves its log only for `direct`, and only on a chain that has the direct path.
fn order_may_change(
    step: &PlanStep,
    checked: &Checked,
    observed: &Observed,
) -> Result<(), Violation> {
    let PlanStep::Apply(Manifest { kind: Kind::ConfigMap, name, value }) = step else {
        return Ok(());
    };
    let live = |kind| observed.objects.get(&(kind, name.clone()));
    let order_in = |config: &Value| {
        let table: toml::Table = config["data"][CONFIG_KEY].as_str()?.parse().ok()?;
        Some(table.get("order")?.as_str()?.to_owned())
    };
    // Reverting what someone else wrote into the file changes no order.
    let is_written_by_operator = |config: &&Value| {
        let hash = short_hash(config["data"][CONFIG_KEY].as_str().unwrap_or_default().as_bytes());
        live(Kind::StatefulSet).is_some_and(|set| {
            set["spec"]["template"]["metadata"]["annotations"][ANNOTATION_CONFIG] == hash
        })
    };
    let before = live(Kind::ConfigMap).filter(is_written_by_operator).and_then(order_in);
    let Some((before, after)) = before.zip(order_in(value)) else { return Ok(()) };
    let may_leave = after == "direct" && checked.rules().is_some_and(Protocol::has_direct_path);
    if !checked.founded || before == after || before == "direct" || may_leave {
        return Ok(());
    }
    Err(Violation::OrderChanged(validator_of(checked, name)))
}

/// Checks that an object is in the cluster's namespace, and has no other owner.
fn is_ours(step: &PlanStep, checked: &Checked, observed: &Observed) -> Result<(), Violation> {
    let (kind, name, sweep) = match step {
        PlanStep::Apply(manifest) | PlanStep::CreateGenesis(manifest) => {
            if manifest.value["metadata"]["namespace"] != checked.name.namespace.as_str() {
                return Err(Violation::NotOurs(manifest.name.clone()));
            }
            (manifest.kind, &manifest.name, false)
        }
        // A volume that outlives its cluster has no owner.
        PlanStep::Delete { kind, name, .. } => (*kind, name, *kind != Kind::PersistentVolumeClaim),
        PlanStep::RestartPod { .. } | PlanStep::AnnotatePod { .. } | PlanStep::LabelPod { .. } => {
            return Ok(());
        }
    };
    let owners = observed
        .objects
        .get(&(kind, name.clone()))
        .and_then(|live| live.pointer("/metadata/ownerReferences")?.as_array());
    let mut controllers = owners.into_iter().flatten().filter(|owner| owner["controller"] == true);
    let ours = match controllers.next() {
        Some(owner) => owner["uid"] == checked.uid.as_str(),
        None => !sweep,
    };
    if ours { Ok(()) } else { Err(Violation::NotOurs(format!("{} {name}", kind.names().kind))) }
}
