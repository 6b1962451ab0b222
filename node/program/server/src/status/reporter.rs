//! Keeps the status of this validator up to date, for its ports and its metrics.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cairn_api::{MemberEntry, NodeStatus, OpenElection, Phase};
use cairn_api_types::attention::{DISK_FULL, SEVERAL_LOGS};
use cairn_base::clock::Stopwatch;
use cairn_chain::{
    deterministic::{ChainStatus, PathKind, PeerReports},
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
use cairn_telemetry::metrics::{Metrics, advance_to, value_of};
use tokio::sync::watch;

use super::{
    known_height::KnownHeight,
    log,
    quorum::{self, QuorumView},
    traffic::Traffic,
    voting::VotingFacts,
};
use crate::{
    catching_up::{CatchingUp, Heights, lost_blocks_because},
    governance::ElectionProblem,
    recovery::ChainRecovery,
};

/// The target of its log lines, as filters and collectors know it from the first release.
const TARGET: &str = "cairn_node::node::telling";

/// A validator that is further behind the best height known is not ready.
const READY_WITHIN_BLOCKS: u64 = 3;

/// How long a starting validator waits for a peer to say how far the chain is, before it is ready all
/// the same: the others may be down, and it can serve reads.
const PEERS_WITHIN: Duration = Duration::from_secs(3);

/// An idle peer pings every three seconds: one that was silent for so long is cut off or gone.
const LATELY: Duration = Duration::from_secs(5);

/// For so long the copy of the log may be behind the blocks: after a start, and where blocks are
/// fetched from peers, it is for a moment.
const LOG_WITHIN: Duration = Duration::from_secs(10);

/// After so long without a block for waiting transactions, the votes that peers claim count for nothing.
const DECIDED_WITHIN: Duration = Duration::from_secs(20);

/// A clock that is further off is warned about, in milliseconds; and when the warning is over.
const CLOCK_OFF_MS: u64 = 1000;
const CLOCK_RIGHT_MS: u64 = 500;

/// How often the status is looked at when nothing changes.
pub(crate) const LOOK: Duration = Duration::from_millis(200);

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
    pub(super) path: PathKind,
    /// Whether the chain has retired the consensus key on the volume.
    pub(super) consensus_key_retired: bool,
    /// Why it has no key to sign with.
    pub(super) has_no_key: watch::Receiver<Option<String>>,
    /// Why it cannot follow the chain through connections.
    pub(super) unconnected_because: watch::Receiver<Option<&'static str>>,
    /// The ledger was so high here once.
    pub(super) highest_stored_height: Height,
    pub(super) has_lost_blocks: bool,
    pub(super) catching_up: Arc<CatchingUp>,
    /// See [`Heights::target`].
    pub(super) catch_up_target: Option<Height>,
    pub(super) known_height: KnownHeight,
    pub(super) reports: Arc<PeerReports>,
    pub(super) mesh: Arc<Mesh>,
    pub(super) order: Arc<dyn Order>,
    pub(super) store: Arc<dyn Store>,
    pub(super) pruner: Arc<Pruner>,
    pub(super) eraser: Arc<cairn_erasure::Eraser>,
    pub(super) mempool: Arc<Mempool>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) traffic: Traffic,
    pub(super) since: Stopwatch,
    /// Since when, and since which block, blocks have more of the log than this validator's copy.
    pub(super) log_behind: Option<(Stopwatch, Height)>,
    /// Since when transactions wait for the block after this one.
    pub(super) undecided: Option<(Stopwatch, Height)>,
    pub(super) recovery: Arc<ChainRecovery>,
}

/// What was logged last, so that only changes are.
#[derive(Default)]
struct LastReported {
    leads: bool,
    /// Nothing until it was logged once.
    quorum: Option<bool>,
    voting: Option<bool>,
    clock_is_off: bool,
    reads_only: bool,
}

impl LastReported {
    /// `settled` is whether peers had time to answer.
    fn log(&mut self, now: &NodeStatus, clock: Option<ClockOffset>, settled: bool) {
        if now.leads != self.leads {
            self.leads = now.leads;
            let order = &now.order;
            if now.leads {
                tracing::info!(target: TARGET, order, "leads the log")
            } else {
                tracing::info!(target: TARGET, order, "leads the log no more")
            }
        }
        if self.quorum != Some(now.quorum) && (settled || now.quorum) {
            self.quorum = Some(now.quorum);
            match &now.no_quorum_because {
                None => tracing::info!(target: TARGET, "sees a quorum"),
                Some(why) => {
                    tracing::warn!(target: TARGET, why, "sees no quorum: nothing can be decided")
                }
            }
        }
        // How it begins is in the log already.
        if self.voting.replace(now.voting).is_some_and(|before| before != now.voting) {
            match &now.not_voting_because {
                None => tracing::info!(target: TARGET, "votes again"),
                Some(why) => tracing::warn!(target: TARGET, why, "does not vote"),
            }
        }
        if now.reads_only_because.is_some() != self.reads_only {
            self.reads_only = now.reads_only_because.is_some();
            match &now.reads_only_because {
                None => tracing::info!(target: TARGET, "takes transactions again"),
                Some(why) => tracing::warn!(target: TARGET, why, "takes no transactions"),
            }
        }
        self.log_clock(clock);
    }

    fn log_clock(&mut self, clock: Option<ClockOffset>) {
        let Some(clock) = clock else { return };
        let offset_ms = clock.ms;
        if !self.clock_is_off && clock.exceeds(CLOCK_OFF_MS) {
            self.clock_is_off = true;
            tracing::warn!(target: TARGET, offset_ms, "this machine's clock differs from its peers' clocks");
        } else if self.clock_is_off && offset_ms.unsigned_abs() < CLOCK_RIGHT_MS {
            self.clock_is_off = false;
            tracing::info!(target: TARGET, offset_ms, "this machine's clock agrees with its peers' clocks again");
        }
    }
}

impl StatusReporter {
    pub(super) async fn run(
        mut self,
        mut chain: watch::Receiver<ChainStatus>,
        status: Arc<watch::Sender<NodeStatus>>,
    ) {
        let mut before = LastReported::default();
        let mut leader = None;
        loop {
            let now = self.status(&chain.borrow_and_update());
            before.log(&now, self.reports.clock_offset(), self.since.elapsed() > PEERS_WITHIN);
            self.count(&now);
            leader = self.count_leaders(leader);
            status.send_if_modified(|old| {
                let now = NodeStatus {
                    sinks: old.sinks.clone(),
                    ledger_links: old.ledger_links.clone(),
                    links_problem: old.links_problem.clone(),
                    pruning: old.pruning.clone(),
                    erasure: old.erasure.clone(),
                    ..now
                };
                let changed = *old != now;
                *old = now;
                changed
            });
            if status.is_closed() {
                return;
            }
            match tokio::time::timeout(LOOK, chain.changed()).await {
                Ok(Err(_)) => return,
                // At most as often as somebody could look.
                Ok(Ok(())) => tokio::time::sleep(LOOK / 10).await,
                Err(_) => {}
            }
        }
    }

    fn count(&self, now: &NodeStatus) {
        let metrics = &self.metrics;
        metrics.voting.set(i64::from(now.voting));
        metrics.ready.set(i64::from(now.ready));
        metrics.reads_only.set(i64::from(now.reads_only_because.is_some()));
        metrics.quorum.set(i64::from(now.quorum));
        metrics.protocol.set(i64::from(now.protocol));
        for name in now.voting_power.keys() {
            let is_in = |names: &[String]| i64::from(names.contains(name));
            metrics.passed_over.with_label_values(&[name]).set(is_in(&now.passed_over_proposers));
            metrics.order_deposed.with_label_values(&[name]).set(is_in(&now.deposed_leaders));
        }
        metrics.order_absent.set(i64::from(now.without_log));
        metrics.order_leader.set(i64::from(now.leads));
        metrics.order_term.set(value_of(self.order.term()));
        metrics.pending_transactions.set(value_of(self.mempool.pending_count()));
        metrics.pending_bytes.set(value_of(self.mempool.pending_bytes()));
        count_damage(&*self.store, metrics);
        let mesh = self.mesh.counters();
        advance_to(&metrics.mesh_connects, mesh.connects);
        advance_to(&metrics.mesh_sent_bytes, mesh.bytes_sent);
        advance_to(&metrics.mesh_received_bytes, mesh.bytes_received);
        metrics.mesh_queue_bytes.set(value_of(self.mesh.queued_bytes()));
        for (reason, all) in [
            ("queue_full", mesh.dropped),
            ("malformed", mesh.frames_malformed),
            ("overloaded", mesh.overloaded),
            ("unauthenticated", mesh.unauthenticated),
        ] {
            advance_to(&metrics.frames_dropped.with_label_values(&[reason]), all);
        }
    }

    fn leader_of(&self, lead: &Lead) -> Option<Peer> {
        match lead {
            Lead::Here => Some(self.me),
            Lead::There(peer) => Some(*peer),
            Lead::Unknown(_) => None,
        }
    }

    /// Who leads the log, as far as it was known before, and as it is now.
    fn count_leaders(&self, before: Option<Peer>) -> Option<Peer> {
        let now = self.leader_of(&self.order.lead(&self.mesh.active_within(LATELY)));
        self.metrics.order_has_leader.set(i64::from(now.is_some()));
        // The first is no change, and nobody for a while neither.
        if before.is_some() && now.is_some() && before != now {
            self.metrics.order_leader_changes.inc();
        }
        now.or(before)
    }

    pub(super) fn status(&mut self, chain: &ChainStatus) -> NodeStatus {
        let others = self.mesh.active_within(LATELY);
        let lead = self.order.lead(&others);
        let reachable: Vec<Peer> = [self.me].into_iter().chain(others).collect();
        let is_cut_off = quorum::others_may_decide(&self.set, &reachable);
        let best = self.best_height(chain, is_cut_off);
        let behind = best.0.saturating_sub(chain.tip.height.0);
        let unavailable_because = self.store.unavailable_because();
        let not_voting_because = self.not_voting_because(chain, behind, &lead);
        self.reports.set_voting(not_voting_because.is_none());
        let votes = |peer: &Peer| {
            if *peer == self.me {
                not_voting_because.is_none()
            } else {
                self.reports.is_peer_voting(*peer)
            }
        };
        let mut voting: Vec<Peer> = reachable.iter().copied().filter(votes).collect();
        let mut relayed = self.reports.relayed_voters(LATELY);
        relayed.retain(|peer| !reachable.contains(peer));
        quorum::complete(&self.set, &mut voting, &relayed);
        let set = Arc::clone(&self.set);
        let no_leader_because =
            log::no_leader_because(&set, &reachable, &lead).filter(|_| !self.order.is_absent());
        let view = QuorumView {
            set: &set,
            reachable: &reachable,
            voting: &voting,
            no_leader_because: no_leader_because.as_deref().filter(|_| self.needs_log()),
            unavailable_because: unavailable_because.as_deref(),
        };
        self.measure(chain, &view);
        let no_quorum_because = self.no_quorum_because(chain, view.missing());
        self.follow_catching_up(chain, behind, view.missing().is_none());
        let not_ready_because =
            self.not_ready_because(chain, behind, unavailable_because.as_deref());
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
            leader: self
                .names(self.leader_of(&lead).as_slice())
                .pop()
                .filter(|_| no_leader_because.is_none()),
            no_leader_because,
            ..self.facts(chain)
        }
    }

    /// The fields that are read from their sources, without those that [`Self::status`] judges.
    fn facts(&mut self, chain: &ChainStatus) -> NodeStatus {
        let DamageCounts { damaged, repaired, read_ms, .. } = self.damage_counts();
        let now = self.since.elapsed();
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
            consensus_key_retired: self.consensus_key_retired,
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
            clock_offset_ms: self.reports.clock_offset().map(|offset| offset.ms),
            certificate_expiry: self.metrics.tls_certificate_expiry.get(),
            rejected_files: cairn_api::rejected_files(),
            signer_problem: self.signer.as_ref().and_then(|it| it.problem()).map(String::from),
            store: store.name.map(String::from),
            store_change: store.change,
            scrubbed_at: read_ms.map(|ms| ms / 1000),
            damaged,
            repaired,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..NodeStatus::default()
        }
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
        let DamageCounts { damaged, repaired, .. } = self.store.damage_counts();
        let others = self.metrics.log_recoveries.get() + self.metrics.search_repairs.get();
        let damaged = damaged + others;
        let repaired = repaired + others;
        DamageCounts { damaged, repaired, ..self.store.damage_counts() }
    }

    /// Whether the chain decides only what the log has ordered.
    fn needs_log(&self) -> bool {
        self.path == PathKind::Log
    }

    fn voting_power(&self) -> BTreeMap<String, u64> {
        self.set.validators().iter().map(|it| (it.name.clone(), it.power)).collect()
    }

    fn joining(&self) -> BTreeMap<String, PublicKey> {
        let with_key = |peer| Some((self.mesh.name(peer), self.reports.key_of(peer)?));
        self.mesh.connected().into_iter().filter_map(with_key).collect()
    }

    fn elections(&self) -> Vec<OpenElection> {
        self.history.tip().record().elections().iter().map(OpenElection::of).collect()
    }

    /// The best height that is known. While others may go on without anybody within reach, what was
    /// known before the start counts as well.
    fn best_height(&mut self, chain: &ChainStatus, is_cut_off: bool) -> Height {
        let reported = self.reports.height();
        if reported.0 > chain.tip.height.0 + READY_WITHIN_BLOCKS {
            self.known_height.note(reported);
        } else if !is_cut_off && reported > Height(0) {
            self.known_height.forget();
        }
        if is_cut_off { chain.best_peer.max(self.known_height.get()) } else { chain.best_peer }
    }

    /// `missing` is the reason that follows from what the peers say.
    fn no_quorum_because(
        &mut self,
        chain: &ChainStatus,
        missing: Option<String>,
    ) -> Option<String> {
        let height = chain.tip.height;
        let waits =
            missing.is_none() && (chain.round.is_some() || self.mempool.pending_count() > 0);
        self.undecided.take_if(|(_, since)| !waits || *since != height);
        let since = waits.then(|| self.undecided.get_or_insert((Stopwatch::start(), height)).0);
        let is_stalled = since.is_some_and(|since| since.elapsed() >= DECIDED_WITHIN);
        let stalled_log = since.filter(|_| self.waits_for_log(chain));
        let stalled_log = stalled_log.and_then(|since| log::stalled_because(since.elapsed()));
        let why = missing.or(stalled_log).or_else(|| {
            is_stalled.then(|| {
                let next = height.next();
                let seconds = DECIDED_WITHIN.as_secs();
                format!("block {next} was not decided within {seconds} s, although enough validators say that they vote")
            })
        })?;
        Some(self.recovery.notice(height).map_or(why.clone(), |notice| format!("{why}; {notice}")))
    }

    /// Whether the chain has no work from the log that it needs, and this validator may append. The end
    /// of the log does not say so, because Raft's own entries count in it.
    fn waits_for_log(&self, chain: &ChainStatus) -> bool {
        self.needs_log()
            && chain.round.is_none()
            && self.mempool.admission_mode() != AdmissionMode::Held
    }

    fn not_voting_because(
        &mut self,
        chain: &ChainStatus,
        behind: u64,
        lead: &Lead,
    ) -> Option<String> {
        let end = *self.order.end().borrow();
        // Without a leader the log grows nowhere. One that has no copy of it sees no leader either.
        let grows = !matches!(lead, Lead::Unknown(_)) || end.0 == 0;
        if self.needs_log() && end < chain.tip.order && grows {
            self.log_behind.get_or_insert_with(|| (Stopwatch::start(), chain.tip.height));
        } else {
            self.log_behind = None;
        }
        let has_no_key = self.has_no_key.borrow().clone();
        let facts = VotingFacts {
            has_no_key: has_no_key.as_deref(),
            signs_from: chain.signs_from,
            has_lost_blocks: self.has_lost_blocks,
            has_promised: self.recovery.promised() == Some(chain.tip.height.next()),
            behind,
            log_is_behind: self.log_behind.is_some_and(|(since, height)| {
                since.elapsed() >= LOG_WITHIN && chain.tip.height > height
            }),
            takes_part: chain.takes_part,
        };
        chain.not_signing_because.clone().or_else(|| facts.not_voting_because())
    }

    fn follow_catching_up(&mut self, chain: &ChainStatus, behind: u64, has_quorum: bool) {
        if self.catching_up.pending_because().is_none() {
            return;
        }
        let reported = Some(self.reports.height()).filter(|it| *it > Height(0));
        self.catch_up_target = self.catch_up_target.or(reported);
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

    fn not_ready_because(
        &self,
        chain: &ChainStatus,
        behind: u64,
        unavailable_because: Option<&str>,
    ) -> Option<String> {
        if let Some(why) = unavailable_because {
            Some(format!("the store cannot be reached: {why}"))
        } else if let Some(why) = self.history.unconfirmed_because(chain.tip.height) {
            Some(why)
        } else if chain.tip.height < self.highest_stored_height {
            let tip = chain.tip.height;
            let highest = self.highest_stored_height;
            let has_peers = self.set.validators().len() > 1 || self.expects_peers;
            Some(if chain.best_peer > tip {
                format!("it has {tip} blocks of the {highest} that it had once")
            } else {
                lost_blocks_because(tip, highest, has_peers)
            })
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
        } else if let Some(why) = self.catching_up.pending_because() {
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
                .map(|it| self.reports.height_of(it))
                .collect(),
            is_at_start: chain.tip.height <= self.history.tip().changed(),
            prunes: self.history.prunes(),
            waited: self.since.elapsed(),
        }
    }

    /// Whether it is no validator, and none of them has connected to it.
    fn is_unknown_to_all(&self) -> bool {
        match self.role {
            Role::Voter(..) | Role::WithoutJournal(_) | Role::WithoutKey(_) => false,
            Role::Removed | Role::Guest => self.mesh.connected().is_empty(),
        }
    }

    fn measure(&self, chain: &ChainStatus, view: &QuorumView<'_>) {
        let metrics = &self.metrics;
        metrics.store_reachable.set(i64::from(view.unavailable_because.is_none()));
        metrics.quorum_margin.set(view.margin());
        metrics.voting_power_reachable.set(value_of(view.power()));
        metrics.voting_power.set(value_of(self.set.total_power()));
        metrics.validators.set(value_of(self.set.validators().len()));
        metrics.recoveries.set(value_of(self.history.recoveries().len()));
        metrics.order_backlog.set(if self.needs_log() {
            value_of(self.order.end().borrow().0.saturating_sub(chain.tip.order.0))
        } else {
            value_of(chain.ordered_batches)
        });
        if let Some(offset) = self.reports.clock_offset() {
            #[expect(clippy::cast_precision_loss, reason = "2^53 ms are 285,000 years")]
            metrics.clock_offset.set(offset.ms as f64 / 1000.0);
        }
    }
}

/// What a validator knows of the height of the chain.
struct StartFacts {
    role: Role,
    validators: usize,
    expects_peers: bool,
    best_peer: Height,
    /// For each connected peer, the height that it has reported.
    reported: Vec<Option<Height>>,
    /// Whether it has no block of this epoch.
    is_at_start: bool,
    prunes: bool,
    waited: Duration,
}

impl StartFacts {
    /// Whether it knows too little to be ready. Where validators prune, a new volume waits without a limit: once it
    /// is ready the next one may be replaced, with the last copy of some blocks.
    fn waits_for_peers(&self) -> bool {
        // With a new volume it passes through earlier epochs, in which too few peers may connect to prove a height.
        let is_unproven = self.best_peer == Height(0);
        let may_lack_copies = is_unproven && self.is_at_start && self.prunes;
        let is_early = self.waited < PEERS_WITHIN;
        match self.role {
            // An elected member is a guest in the epochs before its election.
            Role::Guest => may_lack_copies && self.reported.iter().any(|it| *it != Some(Height(0))),
            // The only founder of a chain that has grown knows of the others only from its configuration.
            Role::WithoutKey(_) if self.validators == 1 => may_lack_copies && self.expects_peers,
            _ if self.validators == 1 => false,
            Role::WithoutKey(_) if is_unproven => may_lack_copies || is_early,
            Role::Voter(..) | Role::WithoutJournal(_) | Role::WithoutKey(_) | Role::Removed => {
                is_early && self.reported.is_empty()
            }
        }
    }
}

/// Updates the metrics of damage in the store and the search index, and returns their sums.
pub(crate) fn count_damage(store: &dyn Store, metrics: &Metrics) -> DamageCounts {
    let DamageCounts { blocks, damaged, repaired, read_ms } = store.damage_counts();
    advance_to(&metrics.store_scrubbed, blocks);
    // The search index is built again by itself.
    let search = metrics.search_repairs.get();
    advance_to(&metrics.store_damaged, damaged + search);
    advance_to(&metrics.store_repaired, repaired + search);
    metrics.store_read.set(value_of(read_ms.unwrap_or(0) / 1000));
    DamageCounts { blocks, damaged: damaged + search, repaired: repaired + search, read_ms }
}

#[cfg(test)]
mod tests {
    use cairn_consensus::ValidatorIndex;
    use cairn_store::testing::Federation;

    use super::*;

    fn first() -> ValidatorIndex {
        ValidatorIndex::from_peer(Federation::new(4).genesis.set(), 0).unwrap()
    }

    fn empty(role: Role) -> StartFacts {
        StartFacts {
            role,
            validators: 4,
            expects_peers: true,
            best_peer: Height(0),
            reported: vec![Some(Height(90))],
            is_at_start: true,
            prunes: true,
            waited: Duration::MAX,
        }
    }

    #[test]
    fn time_alone_makes_no_new_volume_of_a_pruning_validator_ready() {
        for role in [Role::WithoutKey(first()), Role::Guest] {
            assert!(empty(role).waits_for_peers());
            assert!(StartFacts { reported: vec![None], ..empty(role) }.waits_for_peers());
            assert!(!StartFacts { best_peer: Height(90), ..empty(role) }.waits_for_peers());
            assert!(!StartFacts { is_at_start: false, ..empty(role) }.waits_for_peers());
            assert!(!StartFacts { prunes: false, ..empty(role) }.waits_for_peers());
            let with_one_founder = StartFacts { validators: 1, ..empty(role) };
            assert!(with_one_founder.waits_for_peers());
            let alone = StartFacts { expects_peers: false, ..with_one_founder };
            assert_eq!(alone.waits_for_peers(), role == Role::Guest);
        }
    }

    #[test]
    fn a_guest_of_a_chain_without_blocks_does_not_wait() {
        let reported = vec![Some(Height(0))];
        assert!(!StartFacts { reported, ..empty(Role::Guest) }.waits_for_peers());
    }

    #[test]
    fn a_voter_without_peers_waits_only_briefly() {
        let after =
            |waited| StartFacts { waited, reported: Vec::new(), ..empty(Role::Voter(first(), ())) };
        assert!(after(Duration::ZERO).waits_for_peers());
        assert!(!after(PEERS_WITHIN).waits_for_peers());
    }
}
