//! One reconciliation pass over one cluster: observe, check, plan, audit, apply, report.
//!
//! A *cluster* is one [`BlockchainCluster`] resource. Only observing, applying and publishing the status talk to
//! the API server; the steps between them are pure functions. A pass does not wait for a pod: it writes what is
//! due, and a later pass goes on from what it observes then.

use std::sync::Arc;

use tracing::warn;

use crate::{
    apply::ApplyError,
    check::{Checked, Refusal, check},
    crd::BlockchainCluster,
    names::ClusterName,
    observe::Observed,
    plan::{Plan, audit::audit, plan, retention_steps},
    report::{Outcome, report},
    run::{Context, ReconcileError, queue::PassResult},
};

/// Brings a cluster one step closer to its spec, and publishes its status.
///
/// # Errors
/// Errors that are worth a retry, with backoff.
pub async fn reconcile(
    name: &ClusterName,
    context: &Context,
) -> Result<PassResult, ReconcileError> {
    if let Some(pass) = context.skip_if_unchanged(name).await {
        return Ok(pass);
    }
    let Some((cluster, observed)) = context.observe(name).await? else {
        return Ok(PassResult::Gone);
    };
    let retention = retention_steps(&cluster, &observed);
    if retention.is_empty() {
        return follow_spec(name, context, (cluster, observed)).await;
    }
    let Some(error) = context.apply(name, &observed, &retention).await.failed else {
        return Ok(PassResult::Written);
    };
    if !matches!(error, ApplyError::Transient { .. }) {
        // The status names the objects that still have their owner, and the rest of the spec does not wait for them.
        let Some(state) = context.observe(name).await? else { return Ok(PassResult::Gone) };
        if let Err(error) = follow_spec(name, context, state).await {
            warn!(%error, "the pass failed");
        }
    }
    Err(ReconcileError::Apply { error, progress: false })
}

/// Checks, plans, applies and reports.
async fn follow_spec(
    name: &ClusterName,
    context: &Context,
    (mut cluster, mut observed): (Arc<BlockchainCluster>, Observed),
) -> Result<PassResult, ReconcileError> {
    let mut planned = decide(&cluster, &observed);
    if planned.as_ref().is_ok_and(|(_, plan)| plan.is_disruptive()) {
        // The watches may lag, so the decision to stop a validator is made again with objects read
        // from the API server.
        let Some(fresh) = context.observe_fresh(name).await? else { return Ok(PassResult::Gone) };
        (cluster, observed) = fresh;
        planned = decide(&cluster, &observed);
    }
    let (checked, plan) = match planned {
        Ok(planned) => planned,
        Err(refusals) => {
            // A refused spec is no error to retry: it stays refused until the spec or the observed objects change.
            let status = report(&cluster, &observed, &Outcome::Refused(&refusals));
            context.publish(name, &cluster, status).await?;
            return Ok(context.requeue_at_rest());
        }
    };
    // A violation is a bug of the operator. It ends the pass before anything is written.
    audit(&plan, &checked, &observed)?;
    let applied = context.apply(name, &observed, &plan.steps).await;
    let outcome = Outcome::Planned { checked: &checked, plan: &plan, applied: &applied };
    let status = report(&cluster, &observed, &outcome);
    let published = context.publish(name, &cluster, status).await?;
    let wrote = !applied.done.is_empty();
    match applied.failed {
        Some(error) => {
            // The field `progress` resets the backoff. An update can go on although an unrelated object cannot be
            // written, and a growing backoff would slow it down. `ApplyError::Transient` stops all later steps, so
            // after it the backoff grows even during an update, unless something was written.
            let is_updating =
                plan.operation.is_some() && !matches!(error, ApplyError::Transient { .. });
            Err(ReconcileError::Apply { error, progress: wrote || is_updating })
        }
        None if published || wrote => Ok(PassResult::Written),
        None => Ok(context.finish_without_writes(name, &cluster, &observed, &plan.progress)),
    }
}

/// Checks the spec, and plans the next writes.
fn decide(
    cluster: &BlockchainCluster,
    observed: &Observed,
) -> Result<(Checked, Plan), Vec<Refusal>> {
    let checked = check(cluster, observed)?;
    let plan = plan(cluster, &checked, observed);
    Ok((checked, plan))
}
