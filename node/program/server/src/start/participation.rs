//! How a process takes part in the chain: a validator runs one epoch after the other, and an observer follows.

use std::sync::{Arc, atomic::Ordering};

use cairn_api::{NodeStatus, QuorumHeight, Recovery};
use cairn_base::exit::Failure;
use cairn_chain::runtime::ChainEnd;
use cairn_history::History;
use tokio::{net::TcpListener, sync::watch};

use super::ShutdownSignal;
use crate::{
    LOG_TARGET,
    epoch::{EpochOpener, EpochRuntime, LogEnd, Node, signing::Signing},
    failures::fatal_failure,
    observer::RunningObserver,
    status::LOOK,
};

pub(super) enum Participation {
    /// With the epoch that runs, if one does.
    Validator(Box<EpochOpener>, Option<EpochRuntime>),
    Observer(RunningObserver),
}

impl Participation {
    /// `voting` is the signing state and the mesh port of a validator.
    pub(super) async fn start(
        node: &Arc<Node>,
        history: Arc<History>,
        voting: Option<(Signing, TcpListener)>,
        status: watch::Sender<NodeStatus>,
    ) -> Result<Self, Failure> {
        if let Some(settings) = node.config.observer {
            return Ok(Self::Observer(RunningObserver::start(node, settings, history, status)));
        }
        let (signing, mesh) = voting.expect("only an observer lacks them");
        let epochs = Box::new(EpochOpener::new(Arc::clone(node), mesh, status));
        let epoch = epochs.begin(history, Some(signing)).await?;
        Ok(Self::Validator(epochs, Some(epoch)))
    }

    pub(super) fn recovery(&self) -> Option<Arc<dyn Recovery>> {
        match self {
            Self::Validator(epochs, _) => Some(Arc::clone(&epochs.recovery) as _),
            Self::Observer(_) => None,
        }
    }

    pub(super) fn quorum_height(&self) -> Arc<dyn QuorumHeight> {
        match self {
            Self::Validator(epochs, _) => Arc::clone(&epochs.quorum_height) as _,
            Self::Observer(observer) => Arc::clone(&observer.freshness) as _,
        }
    }

    /// Waits for a reason to end. After a signal the chain goes on until [`Self::stop`].
    pub(super) async fn run(&mut self, shutdown: &mut ShutdownSignal) -> Result<(), Failure> {
        match self {
            Self::Validator(epochs, running) => {
                let first = running.take().expect("it runs once");
                let (reason, last) = run_epochs(epochs, first, shutdown).await;
                *running = last;
                reason
            }
            Self::Observer(observer) => tokio::select! {
                () = shutdown.requested() => Ok(()),
                failure = observer.failed() => Err(failure),
            },
        }
    }

    pub(super) async fn stop(self) -> Result<(), Failure> {
        match self {
            Self::Validator(_, Some(epoch)) => _ = epoch.end().await.map_err(fatal_failure)?,
            Self::Validator(_, None) => {}
            Self::Observer(observer) => observer.stop().await,
        }
        Ok(())
    }
}

/// Returns the reason to end, and the epoch that still runs.
async fn run_epochs(
    epochs: &EpochOpener,
    mut epoch: EpochRuntime,
    shutdown: &mut ShutdownSignal,
) -> (Result<(), Failure>, Option<EpochRuntime>) {
    loop {
        if let Some(reason) = reason_to_end(&epoch, shutdown).await {
            break (reason, Some(epoch));
        }
        epochs.node.mempool.set_order(None);
        let wants_snapshot = epoch.wants_snapshot.load(Ordering::Relaxed);
        let next = match epoch.end().await {
            Ok(_) if wants_snapshot => {
                let joined = tokio::select! {
                    () = shutdown.requested() => break (Ok(()), None),
                    joined = epochs.join() => joined,
                };
                match joined {
                    Ok(history) => epochs.begin(history, None).await,
                    Err(failure) => Err(failure),
                }
            }
            Ok(ChainEnd::ValidatorsChanged) => epochs.next().await,
            Ok(ChainEnd::DuplicateGone) => epochs.without_duplicate().await,
            Ok(ChainEnd::Stopped) => epochs.again().await,
            Err(fatal) => break (Err(fatal_failure(fatal)), None),
        };
        match next {
            Ok(next) => epoch = next,
            Err(failure) => break (Err(failure), None),
        }
    }
}

/// Why the validator has to end; nothing when only the epoch has ended.
async fn reason_to_end(
    epoch: &EpochRuntime,
    shutdown: &mut ShutdownSignal,
) -> Option<Result<(), Failure>> {
    let mut look = tokio::time::interval(LOOK);
    loop {
        tokio::select! {
            () = shutdown.requested() => return Some(Ok(())),
            () = epoch.chain.ended() => return None,
            _ = look.tick() => {
                if let Some(failure) = epoch.fork.get() {
                    return Some(Err(failure.clone()));
                }
                if epoch.wants_snapshot.load(Ordering::Relaxed) {
                    return None;
                }
                match &*epoch.log_ended.borrow() {
                    None => {}
                    Some(LogEnd::Failed(failure)) => return Some(Err(failure.clone())),
                    Some(LogEnd::Damaged(why)) => {
                        tracing::warn!(
                            target: LOG_TARGET, why,
                            "the ordered log is damaged: it is opened again"
                        );
                        return None;
                    }
                }
            }
        }
    }
}
