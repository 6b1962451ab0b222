//! Keeps the status of this validator up to date, for its ports and its metrics.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cairn_api::{MemberEntry, NodeStatus, OpenElection, Phase};
use cairn_api_types::attention::{DISK_FULL, SEVERAL_LOGS};
use cairn_base::clock::{self, Stopwatch};
use cairn_chain::{
    deterministic::{ChainStatus, PeerReports},
    role::Role,
};
use cairn_consensus::reports::ClockOffset;
use cairn_history::History;
use cairn_keys::member::Signer;
use cairn_ledger::{
    ids::{Height, PublicKey},
    validator_set::ValidatorSet,
};
use cairn_mempool::{AdmissionMode, Mempool};
use cairn_mesh::{Mesh, Peer};
use cairn_order::{Lead, Order};
use cairn_pruning::Pruner;
use cairn_store::{DamageCounts, Store};
use cairn_telemetry::metrics::Metrics;
use tokio::sync::watch;

use super::{
    known_height::KnownHeight,
    log,
    missing_blocks::{after_loss, damaged_because},
    quorum::{self, QuorumView},
    readiness::{PEERS_WITHIN, StartFacts},
    serving::Serving,
    traffic::Traffic,
    transitions::TransitionLog,
    voting::VotingFacts,
};
use crate::{
    catching_up::{CatchingUp, Heights, lost_blocks_because},
    governance::ElectionProblem,
    recovery::ChainRecovery,
};

/// A validator that is further behind the best height known is not ready.
const READY_WITHIN_BLOCKS: u64 = 3;

/// An idle peer pings every three seconds, so a peer that was silent for this long is cut off or gone.
pub(super) const PEER_SILENCE_MAX: Duration = Duration::from_secs(5);

/// After so long without a block for waiting transactions, the votes that peers claim count for nothing.
const DECIDED_WITHIN: Duration = Duration::from_secs(20);

/// The interval at which the status is computed while the chain does not change.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The start of a condition that still holds.
#[derive(Clone, Copy)]
pub(super) struct Onset {
    since: Stopwatch,
    /// The height of the tip at that time.
    height: Height,
}

impl Onset {
    fn now(height: Height) -> Self {
        Self { since: Stopwatch::start(), height }
    }
}

/// Keeps the status that the API shows.
pub(super) struct StatusReporter {
    pub(super) set: Arc<ValidatorSet>,
    pub(super) history: Arc<History>,
    pub(super) election_problem: ElectionProblem,
    pub(super) observers_problem: ElectionProblem,
    /// The name of this validator.
    pub(super) name: String,
    /// Whether its configuration has the address of another validator, or a file of members.
    pub(super) expects_peers: bool,
    pub(super) signer: Option<Arc<Signer>>,
    pub(super) me: Peer,
    pub(super) role: Role,
    /// Whether the chain has retired the consensus key on the volume.
    pub(super) is_consensus_key_retired: bool,
    /// Why it has no key to sign with.
    pub(super) no_key_because: watch::Receiver<Option<String>>,
    /// Why it cannot follow the chain through connections.
    pub(super) unconnected_because: watch::Receiver<Option<&'static str>>,
    /// The highest block that was ever stored here.
    pub(super) highest_stored_height: Height,
    pub(super) catching_up: Arc<CatchingUp>,
    pub(super) serving: Arc<Serving>,
    /// See [`Heights::target`].
    pub(super) catch_up_target: Option<Height>,
    pub(super) known_height: KnownHeight,
    pub(super) reports: Arc<PeerReports>,
    pub(super) mesh: Arc<Mesh>,
    pub(super) order: Arc<dyn Order>,
    pub(super) store: Arc<dyn Store>,
    /// Says whether the chain waits for the store. Its reads would wait too.
    pub(super) chain_store: Arc<dyn Store>,
    pub(super) pruner: Arc<Pruner>,
    pub(super) eraser: Arc<cairn_erasure::Eraser>,
    pub(super) mempool: Arc<Mempool>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) traffic: Traffic,
    /// Runs since the epoch began.
    pub(super) epoch_age: Stopwatch,
    /// Set while transactions wait for the next block.
    pub(super) undecided: Option<Onset>,
    pub(super) recovery: Arc<ChainRecovery>,
}

impl StatusReporter {
    pub(super) async fn run(
        mut self,
        mut chain: watch::Receiver<ChainStatus>,
        status: Arc<watch::Sender<NodeStatus>>,
    ) {
        let mut transitions = TransitionLog::default();
        let mut last_leader = None;
        loop {
            let current = self.compute_status(&chain.borrow_and_update());
            let have_peers_had_time = self.epoch_age.elapsed() > PEERS_WITHIN;
            transitions.log_changes(&current, self.clock_offset(), have_peers_had_time);
            self.update_metrics(&current);
            last_leader = self.update_leader_metrics(last_leader);
            status.send_if_modified(|published| {
                // The services publish these fields themselves.
                let merged = NodeStatus {
                    sinks: published.sinks.clone(),
                    ledger_links: published.ledger_links.clone(),
                    links_problem: published.links_problem.clone(),
                    pruning: published.pruning.clone(),
                    erasure: published.erasure.clone(),
                    ..current
                };
                let has_changed = *published != merged;
                *published = merged;
                has_changed
            });
            if status.is_closed() {
                return;
            }
            match tokio::time::timeout(POLL_INTERVAL, chain.changed()).await {
                Ok(Err(_chain_ended)) => return,
                // The pause limits the updates while the chain is busy.
                Ok(Ok(())) => tokio::time::sleep(POLL_INTERVAL / 10).await,
                Err(_timed_out) => {}
            }
        }
    }

    pub(super) fn leader_of(&self, lead: &Lead) -> Option<Peer> {
        match lead {
            Lead::Here => Some(self.me),
            Lead::There(peer) => Some(*peer),
            Lead::Unknown(_) => None,
        }
    }

    pub(super) fn compute_status(&mut self, chain: &ChainStatus) -> NodeStatus {
        let others = self.mesh.active_within(PEER_SILENCE_MAX);
        let lead = self.order.lead(&others);
        let reachable: Vec<Peer> = [self.me].into_iter().chain(others).collect();
        let is_cut_off = quorum::others_may_decide(&self.set, &reachable);
        let best = self.best_height(chain, is_cut_off);
        let behind = best.0.saturating_sub(chain.tip.height.0);
        let unavailable_because = self.chain_store.unavailable_because();
        let lost_to = self.lost_to(chain);
        let store_problem = damaged_because(&self.store.damaged());
        let not_voting_because = self.not_voting_because(chain, behind);
        self.reports.set_voting(not_voting_because.is_none());
        let is_voting = |peer: &Peer| {
            if *peer == self.me {
                not_voting_because.is_none()
            } else {
                self.reports.is_peer_voting(*peer)
            }
        };
        let mut voting: Vec<Peer> = reachable.iter().copied().filter(is_voting).collect();
        let mut relayed = self.reports.relayed_voters(PEER_SILENCE_MAX);
        relayed.retain(|peer| !reachable.contains(peer));
        quorum::add_relayed_voters(&self.set, &mut voting, &relayed);
        let set = Arc::clone(&self.set);
        let no_leader_because = if self.order.is_absent() {
            None
        } else {
            log::no_leader_because(&set, &reachable, &lead)
        };
        let view = QuorumView {
            set: &set,
            reachable: &reachable,
            voting: &voting,
            unavailable_because: unavailable_because.as_deref(),
        };
        self.update_quorum_metrics(chain, &view);
        let no_quorum_because = self.no_quorum_because(chain, view.no_quorum_because());
        let no_quorum_because = no_quorum_because.map(|why| {
            let tikv = self.store.status().tikv;
            let is_unreachable = tikv.is_some_and(|tikv| tikv.unreachable_because.is_some());
            after_loss(view.with_tikv(why, is_unreachable), lost_to)
        });
        self.update_catching_up(chain, behind, view.no_quorum_because().is_none());
        let unreachable =
            unavailable_because.as_ref().map(|why| format!("the store cannot be reached: {why}"));
        let not_ready_because = match lost_to {
            Some(highest) => {
                let lost = self.lost_blocks_because(chain, highest);
                let others = [unreachable, store_problem.clone()].into_iter().flatten();
                Some(others.fold(lost, |all, next| format!("{all}; {next}")))
            }
            None => unreachable.or_else(|| self.not_ready_because(chain, behind)),
        };
        let leader = match self.leader_of(&lead) {
            Some(leader) if no_leader_because.is_none() => Some(self.mesh.name(leader)),
            _ => None,
        };
        NodeStatus {
            voting: not_voting_because.is_none(),
            not_voting_because,
            ready: not_ready_because.is_none(),
            not_ready_because,
            best_peer: best.0,
            lag_known: !is_cut_off,
            quorum: no_quorum_because.is_none(),
            quorum_margin: view.margin(),
            voting_validators: view.voting_names(),
            no_quorum_because,
            leads: lead == Lead::Here,
            leader,
            no_leader_because,
            store_problem,
            lost_blocks_to: lost_to.map(|height| height.0),
            ..self.read_facts(chain)
        }
    }

    /// The fields that are read from their sources, without those that [`Self::compute_status`] judges.
    fn read_facts(&mut self, chain: &ChainStatus) -> NodeStatus {
        let DamageCounts { damaged, repaired, read_ms, .. } = self.damage_counts();
        let now = self.epoch_age.elapsed();
        let store = self.store.status();
        NodeStatus {
            phase: Phase::Running,
            chain_id: self.set.chain().to_string(),
            validator: self.name.clone(),
            height: chain.tip.height.0,
            block: chain.tip.block.to_string(),
            round: chain.round.unwrap_or(0),
            reads_only_because: (self.mempool.admission_mode() != AdmissionMode::Open)
                .then(|| DISK_FULL.to_owned()),
            peers: self.names(&self.mesh.connected()),
            links: self.traffic.connections(now, &self.mesh.traffic()),
            voting_power: self.voting_power(),
            members: MemberEntry::all(self.history.tip().record()),
            consensus_key_retired: self.is_consensus_key_retired,
            member_key_unelected: self.role.index().is_none(),
            protocol: self.history.protocol(),
            joining: self.joining(),
            elections: self.elections(),
            no_election_because: self.election_problem.lock().clone(),
            observers_problem: self.observers_problem.lock().clone(),
            recoveries: self.history.recoveries().iter().map(|height| height.0).collect(),
            without_log: self.order.is_absent(),
            direct_batches_percent: self.traffic.direct_batches_percent(now),
            passed_over_proposers: self.names(&chain.passed_over),
            deposed_leaders: self.names(&self.order.deposed()),
            order: self.describe_order(),
            clock_offset_ms: self.clock_offset().map(|offset| offset.ms),
            certificate_expiry: self.metrics.tls_certificate_expiry.get(),
            rejected_files: cairn_api::rejected_files(),
            signer_problem: self
                .signer
                .as_ref()
                .and_then(|signer| signer.problem())
                .map(String::from),
            store: store.name.map(String::from),
            store_change: store.change,
            scrubbed_at: read_ms.map(|ms| ms / 1000),
            damaged,
            repaired,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..NodeStatus::default()
        }
    }

    /// The offset of this machine's clock, with the jump that the chain leaves out.
    pub(super) fn clock_offset(&self) -> Option<ClockOffset> {
        let offset = self.reports.clock_offset()?;
        Some(ClockOffset { ms: offset.ms.saturating_add(clock::jump_ms()), ..offset })
    }

    fn describe_order(&self) -> String {
        let line = self.order.describe();
        let others = self.names(&self.order.other_writers());
        if others.is_empty() {
            return line;
        }
        format!("{line}; {} {SEVERAL_LOGS}", others.join(", "))
    }

    fn names(&self, peers: &[Peer]) -> Vec<String> {
        peers.iter().map(|peer| self.mesh.name(*peer)).collect()
    }

    /// The counts of the store, together with those of the log and the search index, which are
    /// counted when their repair begins.
    fn damage_counts(&self) -> DamageCounts {
        let store = self.store.damage_counts();
        let others =
            self.metrics.log_recoveries.get() + super::metrics::rebuilt_count(&self.metrics);
        DamageCounts { damaged: store.damaged + others, repaired: store.repaired + others, ..store }
    }

    fn voting_power(&self) -> BTreeMap<String, u64> {
        self.set
            .validators()
            .iter()
            .map(|validator| (validator.name.clone(), validator.power))
            .collect()
    }

    fn joining(&self) -> BTreeMap<String, PublicKey> {
        let with_key = |peer| Some((self.mesh.name(peer), self.reports.key_of(peer)?));
        self.mesh.connected().into_iter().filter_map(with_key).collect()
    }

    fn elections(&self) -> Vec<OpenElection> {
        self.history.tip().record().elections().iter().map(OpenElection::of).collect()
    }

    /// The best height that is known. While the unreachable validators form a quorum, the height that
    /// was known before the start counts as well.
    fn best_height(&mut self, chain: &ChainStatus, is_cut_off: bool) -> Height {
        let reported = self.reports.height();
        if reported.0 > chain.tip.height.0 + READY_WITHIN_BLOCKS {
            self.known_height.record(reported);
        } else if !is_cut_off && reported > Height(0) {
            self.known_height.forget();
        }
        if is_cut_off { chain.best_peer.max(self.known_height.get()) } else { chain.best_peer }
    }

    /// `by_reports` is the reason that follows from the reports of the peers. Without one, a stalled chain is a reason.
    fn no_quorum_because(
        &mut self,
        chain: &ChainStatus,
        by_reports: Option<String>,
    ) -> Option<String> {
        let why = match by_reports {
            Some(why) => {
                self.undecided = None;
                why
            }
            None => self.stalled_because(chain)?,
        };
        match self.recovery.notice(chain.tip.height) {
            Some(notice) => Some(format!("{why}; {notice}")),
            None => Some(why),
        }
    }

    /// Why it cannot follow the chain, if an election has removed it.
    fn removed_because(&self) -> Option<String> {
        let last = self.history.removal().filter(|_| self.role == Role::Removed)?;
        Some(format!(
            "block {last} has removed it: it gets no later blocks unless an election proposes it again"
        ))
    }

    /// Why the chain counts as stalled: transactions have waited too long for the next block.
    fn stalled_because(&mut self, chain: &ChainStatus) -> Option<String> {
        let height = chain.tip.height;
        let has_work = chain.round.is_some() || self.mempool.pending_count() > 0;
        if !has_work {
            self.undecided = None;
            return None;
        }
        let onset = match self.undecided {
            Some(onset) if onset.height == height => onset,
            _ => Onset::now(height),
        };
        self.undecided = Some(onset);
        let waited = onset.since.elapsed();
        if waited < DECIDED_WITHIN {
            return None;
        }
        if let Some(why) = self.removed_because() {
            return Some(why);
        }
        let next = height.next();
        let seconds = DECIDED_WITHIN.as_secs();
        Some(format!(
            "block {next} was not decided within {seconds} s, although enough validators say that they vote"
        ))
    }

    fn not_voting_because(&self, chain: &ChainStatus, behind: u64) -> Option<String> {
        let no_key_because = self.no_key_because.borrow().clone();
        let no_key_because = no_key_because.map(|why| after_loss(why, self.lost_to(chain)));
        let facts = VotingFacts {
            no_key_because: no_key_because.as_deref(),
            signs_from: chain.signs_from,
            highest_stored: self.highest_stored_height,
            has_promised: self.recovery.promised() == Some(chain.tip.height.next()),
            behind,
            takes_part: chain.takes_part,
        };
        let withheld_because = self.serving.backup.borrow().reason();
        withheld_because
            .or_else(|| chain.not_signing_because.clone())
            .or_else(|| facts.not_voting_because())
    }

    fn update_catching_up(&mut self, chain: &ChainStatus, behind: u64, has_quorum: bool) {
        if self.catching_up.pending_because().is_none() {
            return;
        }
        let reported = self.reports.height();
        if self.catch_up_target.is_none() && reported > Height(0) {
            self.catch_up_target = Some(reported);
        }
        let others = (0..).take(self.set.validators().len()).filter(|peer| *peer != self.me);
        let heights = Heights {
            role: self.role,
            tip: chain.tip.height,
            highest_stored: self.highest_stored_height,
            target: self.catch_up_target,
            is_near_best: behind <= READY_WITHIN_BLOCKS,
            reported: others.map(|peer| self.reports.height_of(peer)).collect(),
            has_quorum,
        };
        if heights.has_caught_up() {
            self.catching_up.finish();
        }
    }

    /// The highest block that was ever stored here, if the store lacks it.
    fn lost_to(&self, chain: &ChainStatus) -> Option<Height> {
        (chain.tip.height < self.highest_stored_height).then_some(self.highest_stored_height)
    }

    fn lost_blocks_because(&self, chain: &ChainStatus, highest: Height) -> String {
        let tip = chain.tip.height;
        if chain.best_peer > tip {
            format!("it has {tip} blocks of the {highest} that it had once")
        } else {
            lost_blocks_because(tip, highest, self.set.validators().len() > 1 || self.expects_peers)
        }
    }

    /// Why a validator is not ready whose store is reachable, and has lost no blocks.
    fn not_ready_because(&self, chain: &ChainStatus, behind: u64) -> Option<String> {
        if let Some(why) = self.history.unconfirmed_because(chain.tip.height) {
            Some(why)
        } else if let Some(why) = self.removed_because().filter(|_| behind > 0) {
            Some(why)
        } else if behind > READY_WITHIN_BLOCKS {
            Some(format!("{behind} blocks behind the best peer"))
        } else if let Some(why) = self.pruner.incomplete_because() {
            Some(why)
        } else if let Some(why) = *self.unconnected_because.borrow() {
            Some(why.to_owned())
        } else if self.is_unknown_to_all() {
            Some("no validator has connected: an election has to propose this one".to_owned())
        } else if self.start_facts(chain).waits_for_peers() {
            Some("no peer has answered yet".to_owned())
        } else if let Some(why) = self.serving.refused_because(chain.tip.height) {
            // The reasons above are more specific. No case that is ready may come before this one.
            Some(why)
        } else if matches!(self.role, Role::Removed | Role::Guest) {
            None
        } else {
            let to = self.eraser.lacks_expiring_to()?;
            Some(format!("it waits until a quorum has said what expires in the blocks up to {to}"))
        }
    }

    fn start_facts(&self, chain: &ChainStatus) -> StartFacts {
        StartFacts {
            role: self.role,
            validators: self.set.validators().len(),
            expects_peers: self.expects_peers && chain.tip.height == Height(0),
            best_peer: chain.best_peer,
            reported: self
                .mesh
                .connected()
                .into_iter()
                .map(|peer| self.reports.height_of(peer))
                .collect(),
            is_at_epoch_start: chain.tip.height <= self.history.tip().changed(),
            prunes: self.history.prunes(),
            waited: self.epoch_age.elapsed(),
        }
    }

    /// Whether it is no validator, and none of them has connected to it.
    fn is_unknown_to_all(&self) -> bool {
        match self.role {
            Role::Voter(..) | Role::WithoutJournal(_) | Role::WithoutKey(_) => false,
            Role::Removed | Role::Guest => self.mesh.connected().is_empty(),
        }
    }
}
