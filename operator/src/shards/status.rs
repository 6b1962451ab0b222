//! The status of a `ShardedLedger`, from those of its shards.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::{ObservedShards, Obstacle, Shard, ShardPlan, initial_shards};
use crate::crd::{ShardStatus, ShardedLedgerStatus};

/// The status after a pass. `failure` is why there is no plan, or why a write of it failed.
#[must_use]
pub fn status(
    observed: &ObservedShards<'_>,
    plan: Option<&ShardPlan>,
    failure: Option<Obstacle>,
) -> ShardedLedgerStatus {
    let ledger = observed.ledger;
    let mut status = ledger.status.clone().unwrap_or_default();
    status.observed_generation = ledger.metadata.generation;
    let mut obstacles = Vec::new();
    if let Some(plan) = plan {
        status.initial_shards = Some(initial_shards(ledger));
        if let Some(list) = plan.list.as_ref().filter(|_| failure.is_none()) {
            status.published_shards = u32::try_from(list.shards.len()).unwrap_or(u32::MAX);
            status.keyed_shards = Some(list.keyed_shards);
        }
        status.shards.clear();
        for (number, shard) in (0..).zip(&plan.shards) {
            let obstacle = obstacle(shard, number < status.published_shards);
            status.shards.push(ShardStatus {
                name: shard.name.clone(),
                cluster: shard.cluster.name.clone(),
                chain_id: shard.chain.clone(),
                reason: obstacle.as_ref().map_or("Ready", |it| &it.reason).to_owned(),
            });
            obstacles.extend(obstacle);
        }
    }
    // A shard that is down also makes the links to it fail.
    let rank = |it: &Obstacle| (!it.is_stalled, ["Linking", "LinkFailing"].contains(&&*it.reason));
    let worst = failure.or_else(|| obstacles.into_iter().min_by_key(rank));
    status.conditions = conditions(observed, &status.conditions, worst.as_ref());
    status.conditions.extend(plan.and_then(|plan| restorable(observed, plan)));
    status
}

/// The condition `Restorable` of the shard that would fare worst.
fn restorable(observed: &ObservedShards<'_>, plan: &ShardPlan) -> Option<Condition> {
    let all = plan.shards.iter().filter_map(|shard| {
        Some((shard, shard.status.conditions.iter().find(|it| it.type_ == "Restorable")?))
    });
    let (shard, worst) =
        all.min_by_key(|(_, it)| (it.status == "True", it.reason == "MemberKeysKept"))?;
    Some(Condition {
        message: format!("{}: {}", shard.cluster.name, worst.message),
        observed_generation: observed.ledger.metadata.generation,
        ..worst.clone()
    })
}

fn obstacle(shard: &Shard, is_published: bool) -> Option<Obstacle> {
    let cluster = &shard.cluster.name;
    let waiting = |reason: &str, why: &str| Obstacle {
        reason: reason.into(),
        message: format!("{cluster}: {why}"),
        is_stalled: false,
    };
    if !shard.is_current {
        return Some(waiting("Applying", "its BlockchainCluster has a new spec"));
    }
    let wrong = |(name, fine): (&str, &str)| {
        shard.status.conditions.iter().find(|it| it.type_ == name && it.status != fine)
    };
    match [("Stalled", "False"), ("Ready", "True"), ("LinksOpen", "True")]
        .into_iter()
        .find_map(wrong)
    {
        Some(Condition { type_, reason, message, .. }) => {
            let is_stalled = type_ == "Stalled"
                || ["LinkFrozen", "LinkClosed", "LinkMismatch"].contains(&&**reason);
            Some(Obstacle { is_stalled, ..waiting(reason, message) })
        }
        None => (!is_published)
            .then(|| waiting("Linking", "it waits for the links of the other shards")),
    }
}

fn conditions(
    observed: &ObservedShards<'_>,
    before: &[Condition],
    obstacle: Option<&Obstacle>,
) -> Vec<Condition> {
    let (reason, message) = obstacle
        .map_or(("Ready", "all shards serve, are linked, and are published"), |it| {
            (&it.reason, &it.message)
        });
    let is_stalled = obstacle.is_some_and(|it| it.is_stalled);
    let is_under_way = obstacle.is_some() && !is_stalled && reason != "Suspended";
    let condition = |(name, holds): (&str, bool)| {
        let status = if holds { "True" } else { "False" };
        let same = before.iter().find(|it| it.type_ == name && it.status == status);
        Condition {
            type_: name.into(),
            status: status.into(),
            reason: reason.into(),
            message: message.into(),
            last_transition_time: same
                .map_or(Time(observed.now), |it| it.last_transition_time.clone()),
            observed_generation: observed.ledger.metadata.generation,
        }
    };
    [("Ready", obstacle.is_none()), ("Reconciling", is_under_way), ("Stalled", is_stalled)]
        .map(condition)
        .into()
}
