//! The status of a validator, for its ports and its metrics.
//!
//! [`reporter`] gathers it while an epoch runs. [`quorum`], [`voting`], [`readiness`] and [`log`] judge the facts.
//! [`missing_blocks`] names the blocks that the store has lost.
//! [`serving`] decides for both the API and the status whether requests are refused.
//! [`transitions`] logs its changes, and [`metrics`] exports it. [`known_height`] remembers the chain's height
//! across a restart, [`traffic`] measures the links with [`recent`], and [`volume`] measures the disk.

mod known_height;
mod log;
mod metrics;
mod missing_blocks;
mod quorum;
mod readiness;
mod recent;
mod reporter;
mod serving;
mod traffic;
mod transitions;
pub(crate) mod volume;
pub(crate) mod voting;

use std::sync::Arc;

use cairn_api::NodeStatus;
use cairn_base::clock::Stopwatch;
use cairn_chain::runtime::RunningChain;
use cairn_telemetry::metrics::Metrics;
use tokio::{sync::watch, task::AbortHandle};

use self::{known_height::KnownHeight, reporter::StatusReporter, traffic::Traffic};
pub(crate) use self::{
    metrics::measure_store,
    quorum::QuorumView,
    reporter::POLL_INTERVAL,
    serving::{Serving, has_lost_tip},
};
use crate::{
    epoch::{Node, OpenedEpoch},
    governance::ElectionProblem,
    recovery::ChainRecovery,
};

/// The published status, and those of its sources that outlive an epoch.
pub(crate) struct StatusPublisher {
    sender: Arc<watch::Sender<NodeStatus>>,
    recovery: Arc<ChainRecovery>,
    serving: Arc<Serving>,
    pub(crate) election_problem: ElectionProblem,
    pub(crate) observers_problem: ElectionProblem,
    /// Why the validator cannot follow the chain through connections.
    pub(crate) unconnected_because: watch::Sender<Option<&'static str>>,
}

impl StatusPublisher {
    pub(crate) fn new(
        sender: watch::Sender<NodeStatus>,
        recovery: Arc<ChainRecovery>,
        serving: Arc<Serving>,
    ) -> Self {
        Self {
            sender: Arc::new(sender),
            recovery,
            serving,
            election_problem: ElectionProblem::default(),
            observers_problem: ElectionProblem::default(),
            unconnected_because: watch::Sender::new(None),
        }
    }

    pub(crate) fn sender(&self) -> watch::Sender<NodeStatus> {
        watch::Sender::clone(&self.sender)
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<NodeStatus> {
        self.sender.subscribe()
    }

    /// Publishes the first status of an epoch, and starts the task that keeps it up to date.
    pub(crate) fn start_reporter(
        &self,
        node: &Node,
        epoch: &OpenedEpoch,
        chain: &RunningChain,
    ) -> AbortHandle {
        let set = Arc::clone(&epoch.history.epoch().set);
        node.metrics.forget_validators();
        self.serving.begin_epoch(epoch.highest_stored_height);
        node.clock.compare_with(chain.reports());
        let mut reporter = StatusReporter {
            traffic: Traffic::new(Arc::clone(&set), Arc::clone(&node.metrics)),
            set,
            history: Arc::clone(&epoch.history),
            election_problem: Arc::clone(&self.election_problem),
            observers_problem: Arc::clone(&self.observers_problem),
            name: node.config.name.clone(),
            expects_peers: node.config.desired_members.is_some()
                || node.config.peers.keys().any(|name| *name != node.config.name),
            signer: node.member_key.signer().cloned(),
            me: epoch.me,
            role: epoch.role,
            is_consensus_key_retired: epoch.history.tip().record().is_retired(&epoch.consensus_key),
            no_key_because: epoch.not_voting_because.subscribe(),
            unconnected_because: self.unconnected_because.subscribe(),
            highest_stored_height: epoch.highest_stored_height,
            catching_up: Arc::clone(&node.catching_up),
            serving: Arc::clone(&self.serving),
            catch_up_target: None,
            known_height: KnownHeight::open(&node.config.data),
            reports: chain.reports(),
            mesh: Arc::clone(&epoch.mesh),
            order: Arc::clone(&epoch.order),
            store: Arc::clone(&node.store),
            chain_store: chain.store(),
            pruner: Arc::clone(&node.pruner),
            eraser: Arc::clone(&node.eraser),
            mempool: Arc::clone(&node.mempool),
            metrics: Arc::clone(&node.metrics),
            epoch_age: Stopwatch::start(),
            undecided: None,
            recovery: Arc::clone(&self.recovery),
        };
        let first = reporter.compute_status(&chain.status().borrow());
        self.sender.send_modify(|old| begin_epoch(old, first));
        tokio::spawn(reporter.run(chain.status(), Arc::clone(&self.sender))).abort_handle()
    }

    /// Reports between two epochs that the validator is not ready and does not vote.
    pub(crate) fn report_pause(&self, why: String, metrics: &Metrics) {
        metrics.ready.set(0);
        metrics.voting.set(0);
        self.sender.send_modify(|status| {
            status.ready = false;
            status.not_ready_because = Some(why.clone());
            status.voting = false;
            status.not_voting_because = Some(why);
        });
    }
}

/// Replaces a status, apart from the fields of services that outlast an epoch.
fn begin_epoch(old: &mut NodeStatus, first: NodeStatus) {
    *old = NodeStatus {
        pruning: old.pruning.take(),
        erasure: old.erasure.take(),
        ledger_links: std::mem::take(&mut old.ledger_links),
        links_problem: old.links_problem.take(),
        ..first
    };
}

#[cfg(test)]
mod tests {
    use cairn_api_types::erasures::ErasureProgress;

    use super::{NodeStatus, begin_epoch};

    #[test]
    fn the_progress_of_erasures_outlasts_an_epoch() {
        let erasure = Some(ErasureProgress::default());
        let mut status = NodeStatus { erasure, ready: true, ..NodeStatus::default() };
        begin_epoch(&mut status, NodeStatus::default());
        assert!(status.erasure.is_some() && !status.ready);
    }
}
