//! Makes the status of a cluster: fields, conditions and events, from what was observed, planned
//! and applied. Pure. `Ready` is derived from the other conditions. What could not be observed is
//! `Unknown`.

use cairn_ledger::genesis::Genesis;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::{
    apply::Applied,
    check::{Checked, Refusal, can_change, protocol, voting_power},
    crd::{BlockchainCluster, BlockchainClusterStatus},
    health::leader,
    manifest::Kind,
    names::GENESIS_KEY,
    observe::Observed,
    plan::{Plan, PlanStep, Progress},
    power::Power,
};

mod attention;
mod availability;
mod certificates;
mod conditions;
mod elections;
mod events;
mod federation;
mod gitops;
mod links;
mod members;
mod membership;
mod observers;
mod ready;
mod restorable;
mod work;

pub use events::{ConditionEvent, condition_events};

/// The result of `check`, `plan` and `apply`.
#[derive(Clone, Debug)]
pub enum Outcome<'a> {
    /// The spec cannot be run; nothing was planned.
    Refused(&'a [Refusal]),
    /// The spec was planned, and the plan carried out as far as `applied` shows.
    Planned {
        /// The checked spec.
        checked: &'a Checked,
        /// The plan.
        plan: &'a Plan,
        /// What was carried out.
        applied: &'a Applied,
    },
}

/// The input of a report.
#[derive(Clone, Copy)]
struct ReportInput<'a> {
    cluster: &'a BlockchainCluster,
    observed: &'a Observed,
    outcome: &'a Outcome<'a>,
    /// The chain's genesis, also while the spec is refused.
    genesis: Option<&'a Genesis>,
    /// The voting power of each validator of the next block.
    power: Option<&'a Power>,
}

/// The published genesis, if it belongs to the chain in the status.
fn known_genesis(cluster: &BlockchainCluster, observed: &Observed) -> Option<Genesis> {
    let config_map = format!("{}-genesis", cluster.metadata.name.as_deref()?);
    let published = observed.objects.get(&(Kind::ConfigMap, config_map))?;
    let genesis = Genesis::from_json(published.get("data")?.get(GENESIS_KEY)?.as_str()?).ok()?;
    let pinned = cluster.status.as_ref()?.chain_id.as_deref()?;
    (genesis.chain().to_string() == pinned).then_some(genesis)
}

impl<'a> ReportInput<'a> {
    /// The checked spec, unless it was refused.
    fn checked(&self) -> Option<&'a Checked> {
        match self.outcome {
            Outcome::Planned { checked, .. } => Some(checked),
            Outcome::Refused(_) => None,
        }
    }

    /// Why the spec was refused.
    fn refusals(&self) -> &'a [Refusal] {
        match self.outcome {
            Outcome::Planned { .. } => &[],
            Outcome::Refused(refusals) => refusals,
        }
    }

    /// Whether the validators can change by elections.
    fn members_can_change(&self) -> bool {
        self.genesis.is_some_and(|genesis| can_change(genesis, self.cluster, self.observed))
    }

    /// What the cluster mainly runs, for messages.
    fn kind_of_node(&self) -> &'static str {
        if self.cluster.spec.has_only_observers() { "observer" } else { "validator" }
    }

    /// Whether a validator has a vote.
    fn has_vote(&self, validator: &str) -> bool {
        self.power.is_some_and(|power| power.held_by(validator) > 0)
    }

    /// Whether all validators are stopped, as `spec.suspend` demands.
    fn is_stopped(&self) -> bool {
        self.cluster.spec.suspend
            && self.observed.pods.is_empty()
            && self.observed.observers.pods.is_empty()
    }

    /// Whether the validators start for the first time.
    fn is_starting(&self) -> bool {
        use Progress::{Founding, Starting};
        let Outcome::Planned { plan, .. } = self.outcome else { return false };
        matches!(plan.progress, Founding { .. } | Starting { .. })
    }

    /// Whether the genesis is published, including by this pass.
    fn is_founded(&self) -> bool {
        let published = |step: &PlanStep| matches!(step, PlanStep::CreateGenesis(_));
        match self.outcome {
            Outcome::Planned { checked, applied, .. } => {
                checked.founded || applied.done.iter().any(published)
            }
            Outcome::Refused(_) => {
                self.cluster.status.as_ref().is_some_and(|status| status.chain_id.is_some())
            }
        }
    }
}

/// Makes the status to publish. Pure. It equals the present one if nothing changed, including
/// transition times.
#[must_use]
pub fn report(
    cluster: &BlockchainCluster,
    observed: &Observed,
    outcome: &Outcome<'_>,
) -> BlockchainClusterStatus {
    let known = match outcome {
        Outcome::Planned { checked, .. } => checked.genesis.clone(),
        Outcome::Refused(_) => known_genesis(cluster, observed),
    };
    // Observers do not know who votes now.
    let has_validators = !cluster.spec.has_only_observers();
    let known = known.filter(|_| has_validators);
    let power = known.as_ref().map(|genesis| voting_power(genesis, cluster, observed));
    let genesis = known.as_ref();
    let power = power.as_ref();
    let input = ReportInput { cluster, observed, outcome, genesis, power };
    let before = cluster.status.clone().unwrap_or_default();
    let members = members::members(&input);
    let mut status = BlockchainClusterStatus {
        validators: count(cluster.spec.validators.len()),
        ready_validators: members::ready(&input),
        current_version: members::version(&members)
            .or_else(|| observers::version(&input).filter(|_| !has_validators)),
        quorum: federation::quorum(&input),
        protocol: genesis.map(|it| protocol(it, cluster, observed)).or(before.protocol),
        membership: membership::summary(&input),
        restored: before.restored,
        leader: leader(input.observed).map(str::to_owned),
        trust: has_validators.then(|| federation::trust(&input)),
        observers: observers::status(&input),
        open_links: links::open(&input),
        recoveries: links::recoveries(&input).unwrap_or(before.recoveries),
        certificates: certificates::certificates(&input),
        conditions: conditions::conditions(&input),
        members,
        observed_generation: cluster.metadata.generation,
        // Only a plan updates the following fields.
        chain_id: before.chain_id,
        updated_validators: before.updated_validators,
        order: before.order,
        store: before.store,
        image: before.image,
        default_image: before.default_image,
        operation: before.operation,
    };
    if let Outcome::Planned { checked, plan, .. } = outcome {
        status.updated_validators = count(plan.updated);
        status.order = checked.order_change.completed;
        status.store = checked.store_change.state;
        status.image = Some(checked.image.clone());
        status.default_image = Some(checked.default_image.clone());
        status.operation = plan.operation.clone();
        let is_available = |it: &Condition| it.type_ == "Available" && it.status == "True";
        status.restored |= checked.restore.is_some() && status.conditions.iter().any(is_available);
        if input.is_founded() {
            status.chain_id = checked.genesis.as_ref().map(|genesis| genesis.chain().to_string());
        }
    }
    status
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
