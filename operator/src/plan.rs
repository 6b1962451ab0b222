//! Plans the next writes. Pure: the same cluster and the same observation give the same plan. At
//! most one validator is stopped at a time, and only while the others have a quorum. [`audit`]
//! checks this again for the finished plan, with independent code.

pub mod audit;
mod changes;
mod endpoints;
mod founding;
mod guard;
mod input;
mod turns;
mod update;
mod validators;
mod writes;

pub(crate) use changes::is_outdated;
use input::PlanInput;

use crate::{
    check::Checked,
    crd::{BlockchainCluster, OperationStatus},
    manifest::{Kind, Manifest},
    observe::Observed,
};

/// The next writes, and the progress of the cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// In the order in which they have to be carried out. A step may require that the earlier ones
    /// succeeded.
    pub steps: Vec<PlanStep>,
    /// The validator that is being changed. This is written to the status before the first step of
    /// the change.
    pub operation: Option<OperationStatus>,
    /// The progress, for the report.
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
    /// Deletes an object that is not needed. A volume only with `retention.whenRemoved: Delete`.
    Delete {
        /// Its kind.
        kind: Kind,
        /// Its name.
        name: String,
        /// Its uid, so that a new object of the same name is not deleted.
        uid: String,
    },
    /// Deletes a validator's pod, so that its StatefulSet creates one from the current template.
    RestartPod {
        /// The validator.
        validator: String,
        /// Its pod.
        pod: String,
        /// The pod's uid, so that its successor is not deleted.
        uid: String,
    },
    /// Annotates a pod with what one of its files is about, which makes the kubelet update its files at
    /// once instead of within a minute.
    AnnotatePod {
        /// The pod.
        pod: String,
        /// The annotation's key.
        annotation: &'static str,
        /// The annotation's value.
        value: String,
    },
    /// Changes a label of a pod, to take it out of the client Service or to put it back.
    LabelPod {
        /// The pod.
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
        /// What is missing.
        waiting_for: String,
    },
    /// The validators are starting for the first time.
    Starting {
        /// Validators that are not ready.
        waiting_for: Vec<String>,
    },
    /// Validators are changed one at a time.
    Updating {
        /// The validator that is being changed.
        target: String,
        /// Number of validators that follow.
        remaining: usize,
        /// Whether the others have no quorum while it restarts.
        pauses_writes: bool,
    },
    /// An update waits for a person, a quorum or a validator.
    Waiting {
        /// CamelCase, such as AwaitingApproval, AwaitingTurn, QuorumAtRisk, NotCaughtUp.
        reason: &'static str,
        /// One sentence.
        message: String,
    },
    /// An update stopped, because the changed validator did not become ready in time.
    Halted {
        /// The validator.
        target: String,
        /// One sentence, with the reason from the pod.
        message: String,
    },
}

impl Plan {
    /// Whether the plan stops a pod. Then it is made again with objects read from the API server.
    #[must_use]
    pub fn is_disruptive(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, PlanStep::RestartPod { .. }))
    }
}

/// Plans the next writes. Pure.
#[must_use]
pub fn plan(cluster: &BlockchainCluster, checked: &Checked, observed: &Observed) -> Plan {
    let input = PlanInput::new(cluster, checked, observed);
    let updated = changes::updated(&input);
    if checked.spec.paused {
        let operation = input.operation().cloned();
        return Plan { steps: vec![], operation, progress: Progress::Paused, updated };
    }
    let mut applies = writes::surroundings(&input);
    applies.extend(validators::claims(&input));
    applies.extend(validators::stateful_sets(&input));
    applies.sort_by_key(writes::position);
    // The genesis comes first, because labels of volumes contain its chain id.
    let mut steps: Vec<PlanStep> = founding::publish(&input).into_iter().chain(applies).collect();
    steps.extend(endpoints::labels(&input));
    steps.extend(founding::annotations_for_genesis(&input));
    steps.extend(validators::annotations_for_members(&input));
    steps.extend(writes::delete_unneeded(&input));
    let (change, operation, progress) = next_change(&input);
    let renewals = validators::restarts_for_new_keys(&input);
    steps.extend(renewals.into_iter().filter(|step| !change.contains(step)));
    steps.extend(change);
    steps.extend(validators::removed_claims(&input));
    Plan { steps, operation, progress, updated }
}

/// The writes that stop pods, and the progress.
fn next_change(input: &PlanInput<'_>) -> (Vec<PlanStep>, Option<OperationStatus>, Progress) {
    let Checked { spec, genesis, founded, waiting_for, .. } = input.checked;
    if spec.suspend {
        return (vec![], None, Progress::Suspended);
    }
    if !founded {
        // Before there is a genesis no validator votes, so no quorum can be lost.
        let waiting_for = match genesis {
            Some(_) => "the validators to read the genesis".to_owned(),
            None => waiting_for.clone(),
        };
        let restarts = founding::restarts(input);
        return (restarts, None, Progress::Founding { waiting_for });
    }
    if input.checked.is_without_validators() {
        return (vec![], None, Progress::Settled);
    }
    update::next(input)
}
