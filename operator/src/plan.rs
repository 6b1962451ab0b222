//! Plans the next writes. Pure: the same cluster and the same observation give the same plan.
//!
//! An update stops at most one validator with a vote at a time, and only while the others have a quorum, unless a
//! pause of writes is unavoidable or approved: `plan/guard.rs` has the rule. [`audit`] checks it again for the finished
//! plan, with independent code. The rule does not apply to the stops that the spec asks for: `spec.suspend` stops all
//! validators, and `spec.fencedValidators` stops those that it names. A claim that is being deleted lasts only as long
//! as its pod, so neither an update nor a suspension stops that validator; only a fence does.
//!
//! A *pass* is one reconciliation of a cluster, and carries out one plan. A *claim* is a validator's
//! PersistentVolumeClaim.

pub mod audit;
mod budget;
mod changes;
mod endpoints;
mod founding;
mod guard;
mod input;
mod retention;
mod turns;
mod update;
mod validators;
mod writes;

pub(crate) use changes::{PodRevision, pod_revision};
use input::PlanInput;
pub use retention::retention_steps;
pub(crate) use retention::wrongly_owned;
use update::UpdatePlan;

use crate::{
    check::Checked,
    condition::Reason,
    crd::{BlockchainCluster, OperationStatus},
    manifest::{Kind, Manifest},
    observe::Observed,
};

/// The next writes, and the progress of the cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The writes, in the order in which they have to be carried out. A step may require that the
    /// earlier ones succeeded.
    pub steps: Vec<PlanStep>,
    /// The validator that is being changed. This is written to the status before the first step of
    /// the change.
    pub operation: Option<OperationStatus>,
    /// What the cluster does or waits for. The condition `Progressing` reports it.
    pub progress: Progress,
    /// Number of validators that run the current spec.
    pub updated: usize,
}

/// One write to the API server.
#[derive(Clone, Debug, PartialEq)]
pub enum PlanStep {
    /// Server-side apply, because the object is missing or differs.
    Apply(Manifest),
    /// Creates the genesis document, which never changes.
    CreateGenesis(Manifest),
    /// Deletes an object that is not needed. A claim is deleted only with `retention.whenRemoved: Delete`.
    Delete {
        /// The kind of the object.
        kind: Kind,
        /// Its name in the cluster's namespace.
        name: String,
        /// Its uid, so that a new object of the same name is not deleted.
        uid: String,
    },
    /// Lets a claim or the genesis outlive its cluster, and changes nothing else. See [`retention_steps`].
    Retain {
        /// The kind of the object.
        kind: Kind,
        /// Its name in the cluster's namespace.
        name: String,
        /// The uid of the cluster, which is taken out of its owners.
        owner: String,
    },
    /// Deletes a validator's pod, so that its StatefulSet creates one from the current template.
    RestartPod {
        /// The validator's name in the spec.
        validator: String,
        /// The name of its pod.
        pod: String,
        /// The pod's uid, so that its successor is not deleted.
        uid: String,
    },
    /// Sets an annotation of a pod, which makes the kubelet update the pod's mounted files at once
    /// instead of within a minute.
    AnnotatePod {
        /// The name of the pod.
        pod: String,
        /// The annotation's key.
        annotation: &'static str,
        /// An id or a hash of the file's new content.
        value: String,
    },
    /// Changes a label of a pod, to take it out of the client Service or to put it back.
    LabelPod {
        /// The name of the pod.
        pod: String,
        /// The label's key.
        label: &'static str,
        /// The label's value.
        value: &'static str,
    },
}

/// The progress of a cluster towards its spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The cluster is as the spec describes.
    Settled,
    /// `spec.paused`: nothing is written.
    Paused,
    /// `spec.suspend`: no pods run.
    Suspended,
    /// Validators have not reported their keys yet, or the agreed genesis is missing.
    Founding {
        /// What is missing, as words that follow "waiting for".
        waiting_for: String,
    },
    /// The validators are starting, after the founding or after a suspension.
    Starting {
        /// Validators that are not ready.
        waiting_for: Vec<String>,
    },
    /// Validators are changed one at a time.
    Updating {
        /// The validator that is being changed.
        target: String,
        /// Number of validators that are changed after the target.
        remaining: usize,
        /// Whether the others have no quorum while it restarts.
        pauses_writes: bool,
    },
    /// An update waits for a person, a quorum or a validator.
    Waiting {
        /// What it waits for, such as [`Reason::AwaitingApproval`] or [`Reason::QuorumAtRisk`].
        reason: Reason,
        /// One sentence for the condition `Progressing`.
        message: String,
    },
    /// An update stopped, because the changed validator did not become ready in time.
    Halted {
        /// The validator that did not become ready.
        target: String,
        /// One sentence, with the reason from the pod.
        message: String,
    },
}

impl Plan {
    /// Whether the plan restarts a pod. The pass then plans again with objects read from the API server, because
    /// the cache may lag. Other steps stop only validators that have no vote, or whose stop the spec asks for.
    #[must_use]
    pub fn is_disruptive(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, PlanStep::RestartPod { .. }))
    }
}

/// Plans the next writes. Pure.
#[must_use]
pub fn plan(cluster: &BlockchainCluster, checked: &Checked, observed: &Observed) -> Plan {
    let input = PlanInput::new(cluster, checked, observed);
    let updated = changes::count_updated(&input);
    if checked.spec.paused {
        let operation = input.recorded_operation().cloned();
        return Plan { steps: vec![], operation, progress: Progress::Paused, updated };
    }
    let mut applies = writes::apply_supporting_objects(&input);
    applies.extend(validators::apply_claims(&input));
    applies.extend(validators::apply_stateful_sets(&input));
    applies.sort_by_key(writes::apply_order);

    // The genesis is published before the claims get a label with its chain id. If `check` found such a label and no
    // genesis, it would conclude that the genesis is lost.
    let mut steps = Vec::from_iter(founding::publish_genesis(&input));
    steps.extend(applies);
    steps.extend(endpoints::label_pods(&input));
    steps.extend(founding::announce_genesis(&input));
    steps.extend(validators::announce_members(&input));
    steps.extend(writes::delete_unneeded(&input));

    let update = plan_restarts(&input);
    let key_renewals = validators::restart_for_new_keys(&input);
    steps.extend(key_renewals.into_iter().filter(|restart| !update.steps.contains(restart)));
    steps.extend(update.steps);
    steps.extend(validators::delete_claims_of_removed(&input));
    Plan { steps, operation: update.operation, progress: update.progress, updated }
}

/// Plans the writes that stop pods in order to change them, and finds the cluster's progress.
fn plan_restarts(input: &PlanInput<'_>) -> UpdatePlan {
    let checked = input.checked;
    if checked.spec.suspend {
        return UpdatePlan::idle(Progress::Suspended);
    }
    if !checked.founded {
        // A genesis that exists here is not published yet: this same plan publishes it.
        let waiting_for = match checked.genesis {
            Some(_) => "the validators to read the genesis".to_owned(),
            None => checked.waiting_for.clone(),
        };
        return UpdatePlan {
            steps: founding::restart_outdated_pods(input),
            operation: None,
            progress: Progress::Founding { waiting_for },
        };
    }
    if checked.is_without_validators() {
        return UpdatePlan::idle(Progress::Settled);
    }
    update::plan_update(input)
}
