//! The log in a Raft group of the validators, on openraft with storage and network of its own.
//!
//! * An entry is one batch, and its position is the index of the entry. Blank entries and
//!   membership entries are skipped.
//! * [`log`] stores entries in reused segment files, with one sync for each append. [`slots`]
//!   stores the vote.
//! * [`machine`] holds only the applied position, because the state is in the chain's blocks.
//!   Entries that are in blocks are released. A follower that needs a released entry gets a pointer
//!   to that position, and fetches blocks.
//! * [`succession`] replaces a leader that is gone. openraft's own election timers are off. A
//!   deposed leader is treated as gone: its requests are declined, and its terms ignored.
//! * [`divergence`] discards an independent log that the other members have replaced by a new one.
//! * openraft does not combine concurrent writes: each append is an entry with a sync of its own,
//!   so callers should gather transactions first. Followers learn of a commit at once: with the
//!   next entries, or in a message of its own if there are none.
//!
//! A validator that lost its disk must not return as a member, because it could elect a leader that
//! lacks entries which it had acknowledged. It runs with `is_member: false`, appends through the
//! others, and follows the chain by fetching blocks.

use std::{
    future::Ready,
    io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use cairn_ledger::ids::{ChainId, Position};
use cairn_mesh::{Peer, Service};
use cairn_metrics::{Counter, Histogram};
use openraft::{
    Config, SnapshotPolicy,
    error::{ClientWriteError, Fatal, RaftError},
};
use tokio::{sync::watch, task::AbortHandle};

use self::{
    directory::Opened,
    divergence::Divergence,
    log::{Log, Sizes},
    machine::Machine,
    network::{Acknowledged, Network},
    others::Others,
    receiver::Receiver,
    recovery::Recovery,
    restart::{Inquiry, Participation},
    succession::{Candidate, LeaderContact, UntilReplaced},
    supervised::SupervisedMember,
    types::{Data, Kind, NUMBER_MAX, Types},
};
use super::{
    AppendError, Batch, Lead, Order, Ordered, ReadError,
    forward::{APPEND_TIMEOUT, AppendOutcome, Forwarder, Transport},
    supervision::Supervisor,
};

mod after_blocks;
mod directory;
mod divergence;
mod high_water;
mod log;
mod machine;
mod network;
mod others;
mod plausible;
mod receiver;
pub mod recovery;
mod restart;
mod segments;
mod slots;
mod succession;
mod supervised;
mod types;

#[cfg(test)]
mod tests;

/// A leader that no majority has answered for this long is no longer reported as the leader. It
/// does not step down by itself, but the others have most likely elected another one. Longer than
/// the sync of a disk may stall.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);

/// A validator's id in the Raft group. 0 is openraft's default, and no validator has it.
pub(crate) fn node_of(peer: Peer) -> u64 {
    u64::from(peer) + 1
}

/// The validator with an id in the Raft group, if the id is valid.
pub(crate) fn peer_of(node: u64) -> Option<Peer> {
    Peer::try_from(node.checked_sub(1)?).ok()
}

/// Settings of the log.
pub struct RaftConfig {
    /// The directory of the log, which belongs to it alone. It is created if it is missing.
    pub directory: PathBuf,
    /// The chain of the log. Files and requests of other chains are rejected.
    pub chain: ChainId,
    /// This validator's index in the current validator set.
    pub me: Peer,
    /// The number of validators in that set. All are members.
    pub validators: u16,
    /// False on a node that lost its disk: it appends through the others, and reads only
    /// blocks.
    pub is_member: bool,
    /// Whether this node was a member before, so that its log should be there.
    pub was_member: bool,
    /// The last position that is in this node's blocks. `None` if the log is independent of blocks.
    pub in_blocks: Option<Position>,
    /// The connections to the other members.
    pub transport: Arc<dyn Transport>,
    /// Counts the starts at which this node's log had lost entries.
    pub recoveries: Counter,
}

/// Why a log cannot be opened. Damage is not a reason, because a damaged log is replaced.
#[derive(Debug, thiserror::Error)]
pub enum OrderOpenError {
    /// The file system returned an error.
    #[error("the log cannot be opened: {0}")]
    Io(io::Error),
    /// openraft returned an error.
    #[error("raft cannot start: {0}")]
    Raft(String),
}

/// Settings that tests change.
#[derive(Clone, Copy, Debug)]
struct Tuning {
    sizes: Sizes,
    /// The released bytes and entries after which the beginning of the log is deleted.
    cut_bytes: u64,
    cut_entries: u64,
    /// The number of released entries that are kept for followers that were disconnected briefly.
    keep_entries: u64,
}

impl Default for Tuning {
    fn default() -> Self {
        Self { sizes: Sizes::default(), cut_bytes: 32 << 20, cut_entries: 10_000, keep_entries: 64 }
    }
}

/// The state of a member.
struct Member {
    raft: openraft::Raft<Types>,
    log: Log,
    machine: Machine,
    leader_contact: LeaderContact,
    participation: Participation,
    acknowledged: Arc<Acknowledged>,
    supervisor: Arc<Supervisor>,
    /// Set if the log is independent of blocks.
    divergence: Option<Divergence>,
    /// The reader of an independent log begins after this position.
    skipped: u64,
}

impl Member {
    fn is_independent(&self) -> bool {
        self.divergence.is_some()
    }

    /// Whether the log ends before the blocks do, so that new entries would get positions that
    /// blocks already contain.
    fn is_behind_blocks(&self) -> bool {
        let in_blocks = self.machine.in_blocks();
        let last = self.log.last();
        !self.is_independent()
            && in_blocks > last.map_or(0, |last| last.index)
            && in_blocks < NUMBER_MAX
    }

    /// Waits until openraft ends. `None` if it was asked to.
    async fn stopped_because(&self) -> Option<String> {
        let mut metrics = self.raft.metrics();
        let ended = metrics.wait_for(|it| it.running_state.is_err()).await;
        match ended.map(|it| it.running_state.clone().err()) {
            Ok(None | Some(Fatal::Stopped)) => None,
            Ok(Some(fatal)) => Some(fatal.to_string()),
            Err(_) => Some("a task of the log has panicked".to_owned()),
        }
    }

    /// Appends a batch on this node, if it leads.
    async fn append(&self, batch: Bytes, within: Duration) -> AppendOutcome {
        let (leader, leads, running) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow();
            let leader = metrics.current_leader;
            (leader, leader == Some(metrics.id), metrics.running_state.is_ok())
        };
        if !running {
            return AppendOutcome::Unavailable;
        }
        if leader.and_then(peer_of).is_some_and(|leader| self.supervisor.is_deposed(leader)) {
            return AppendOutcome::NotLeader(None);
        }
        // Checked even if it does not lead, because it may have been elected just now.
        if self.is_behind_blocks() {
            return if leads {
                AppendOutcome::Unavailable
            } else {
                AppendOutcome::NotLeader(leader.and_then(peer_of))
            };
        }
        // An isolated leader neither answers nor steps down, so a time limit is needed.
        match tokio::time::timeout(within, self.raft.client_write(Data(batch))).await {
            Ok(Ok(written)) => AppendOutcome::Appended(written.data),
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to)))) => {
                // A deposed leader returns this error too, for an entry that others may have.
                if leads {
                    AppendOutcome::Unknown
                } else {
                    AppendOutcome::NotLeader(to.leader_id.and_then(peer_of))
                }
            }
            Ok(Err(_)) | Err(_) => AppendOutcome::Unknown,
        }
    }
}

/// The log on openraft.
pub struct Raft {
    forwarder: Forwarder,
    tuning: Tuning,
    directory: PathBuf,
    member: Option<Arc<Member>>,
    supervised: Option<Arc<SupervisedMember>>,
    receiver: Arc<Receiver>,
    /// The tasks that ask the other members after the start, stand for election, and supervise.
    tasks: Vec<AbortHandle>,
    /// The end of the log on a node that is not a member.
    nothing: watch::Sender<Position>,
}

/// Checks the log of a member that does not run. One that cannot be read is renamed, so that the
/// next start fetches it from the other members. Returns what was done.
///
/// # Errors
/// When the directory cannot be read or renamed.
pub fn repair(directory: &Path, chain: ChainId) -> Result<Option<String>, OrderOpenError> {
    directory::repair(directory, chain)
}

impl Raft {
    /// Opens the log, and joins the group unless `is_member` is false. The returned service handles
    /// the mesh's [`cairn_mesh::Channel::Order`], and must be registered before the mesh starts.
    pub async fn open(config: RaftConfig) -> Result<(Arc<Self>, Arc<dyn Service>), OrderOpenError> {
        let (raft, receiver) = Self::open_tuned(config, Tuning::default()).await?;
        Ok((raft, receiver))
    }

    async fn open_tuned(
        config: RaftConfig,
        tuning: Tuning,
    ) -> Result<(Arc<Self>, Arc<Receiver>), OrderOpenError> {
        let receiver = Arc::new(Receiver {
            chain: config.chain,
            validators: config.validators,
            member: OnceLock::new(),
            leader_contact: LeaderContact::new(),
            forward_within: APPEND_TIMEOUT,
        });
        let config = Arc::new(config);
        let RaftConfig { chain, me, validators, .. } = *config;
        let transport = Arc::clone(&config.transport);
        let mut forwarder = Forwarder { chain, me, validators, transport };
        let (member, supervised, tasks) = if config.is_member {
            let (supervisor, trials) = Supervisor::new(forwarder.clone());
            let attempt = || join(&config, tuning, Arc::clone(&supervisor));
            let (member, mut tasks) = match attempt().await {
                Err(OrderOpenError::Raft(why)) if config.in_blocks.is_none() => {
                    report_discarded(&why);
                    let directory = config.directory.clone();
                    log::blocking(move || directory::discard(&directory)).await;
                    attempt().await?
                }
                joined => joined?,
            };
            // The cell is new, so it is empty.
            drop(receiver.member.set(Arc::clone(&member)));
            let transport = forwarder.transport;
            let raft = member.raft.clone();
            forwarder.transport = Arc::new(UntilReplaced { transport, raft });
            let log =
                SupervisedMember { member: Arc::clone(&member), forwarder: forwarder.clone() };
            let log = Arc::new(log);
            tasks.push(tokio::spawn(supervisor.run(Arc::clone(&log) as _, trials)).abort_handle());
            (Some(member), Some(log), tasks)
        } else {
            (None, None, Vec::new())
        };
        let (nothing, _) = watch::channel(Position(0));
        let directory = config.directory.clone();
        let raft = Self {
            forwarder,
            tuning,
            directory,
            member,
            supervised,
            receiver: Arc::clone(&receiver),
            tasks,
            nothing,
        };
        Ok((Arc::new(raft), receiver))
    }

    /// Observes the duration of each sync of the log in a histogram, in seconds.
    pub fn observe_syncs(&self, syncs: Histogram) {
        if let Some(member) = &self.member {
            member.log.observe_syncs(syncs);
        }
    }

    /// Reads all files of the log once in each period. Returns when one is damaged or missing, and
    /// says which. Opening the log again repairs it, from the other members if necessary. Never
    /// returns on a node that is not a member.
    pub async fn wait_for_damage(&self, period: Duration) -> String {
        while let Some(member) = &self.member {
            tokio::time::sleep(period).await;
            let look = || {
                let directory = self.directory.clone();
                let log = member.log.clone();
                log::blocking(move || directory::damage(&directory, &log))
            };
            // A small file may be read while it is written, but not twice.
            if look().await.is_some()
                && let Some(damage) = look().await
            {
                return damage;
            }
        }
        std::future::pending().await
    }

    /// Waits until an independent log must be discarded, because the leader has another one.
    /// [`Order::stop`] then removes its files.
    pub async fn wait_for_divergence(&self) {
        match self.member.as_ref().and_then(|member| member.divergence.as_ref()) {
            Some(divergence) => divergence.due().await,
            None => std::future::pending().await,
        }
    }

    /// Waits until the log fails, and returns the error. With [`io::ErrorKind::InvalidData`], the
    /// log is damaged and can be opened again. A failed write is never retried: the process must
    /// end. Never returns after [`Order::stop`], or on a node that is not a member.
    ///
    /// An independent log fails only by its disk. Any other cause may be a lie, and ends [`Raft::wait_for_divergence`].
    pub async fn wait_for_failure(&self) -> io::Error {
        if let Some(member) = &self.member
            && let Some(why) = member.stopped_because().await
        {
            match (member.log.failure(), &member.divergence) {
                (Some(error), _) => return error,
                (None, None) => return io::Error::other(why),
                (None, Some(divergence)) => {
                    report_discarded(&why);
                    divergence.set_found();
                }
            }
        }
        std::future::pending().await
    }
}

fn report_discarded(why: &str) {
    tracing::warn!(target: "cairn_node::order::raft", why, "raft cannot use its log: blocks go on, and an empty log replaces it");
}

fn raft_config(tuning: &Tuning) -> Result<Arc<Config>, OrderOpenError> {
    let config = Config {
        cluster_name: "cairn".to_owned(),
        // Also the time limit of a message with entries, including the follower's sync.
        heartbeat_interval: 400,
        // `succession` decides which member stands for election, and when. The longest timeout is
        // also openraft's lease of a leader.
        enable_elect: false,
        election_timeout_min: 401,
        election_timeout_max: succession::OPENRAFT_LEASE.as_millis() as u64,
        install_snapshot_timeout: 5_000,
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: tuning.keep_entries,
        ..Config::default()
    };
    let config = config.validate().map_err(|error| OrderOpenError::Raft(error.to_string()))?;
    Ok(Arc::new(config))
}

/// Joins the group, and starts the background tasks of a member.
async fn join(
    config: &Arc<RaftConfig>,
    tuning: Tuning,
    supervisor: Arc<Supervisor>,
) -> Result<(Arc<Member>, Vec<AbortHandle>), OrderOpenError> {
    let raft_config = raft_config(&tuning)?;
    let opening = Arc::clone(config);
    let opened = log::blocking(move || directory::open(&opening, tuning.sizes)).await?;
    let Opened { log, machine, has_record, had, loss } = opened;
    machine.release(config.in_blocks.unwrap_or_default().0);
    let is_independent = config.in_blocks.is_none();
    let is_empty = log.last().is_none_or(|last| last.index == 0);
    let committed = log.slots().committed().min(log.last());
    if let Some(why) = &loss {
        restart::report_loss(&config.recoveries, why);
    }
    let RaftConfig { chain, me, validators, .. } = **config;
    let acknowledged = Arc::default();
    let network = Network {
        chain,
        transport: Arc::clone(&config.transport),
        acknowledged: Arc::clone(&acknowledged),
        supervisor: Arc::clone(&supervisor),
    };
    let storage = log.clone();
    let state = machine.clone();
    // In a task of its own, because openraft panics at some logs that a liar can cause.
    let raft = tokio::spawn(openraft::Raft::new(node_of(me), raft_config, network, storage, state));
    let raft = raft.await.unwrap_or(Err(Fatal::Panicked));
    if raft.is_err() {
        log.close().await;
    }
    let member = Arc::new(Member {
        raft: raft.map_err(|error| OrderOpenError::Raft(error.to_string()))?,
        log,
        machine,
        leader_contact: LeaderContact::new(),
        participation: Participation::new(Recovery::new(validators, has_record, had)),
        acknowledged,
        supervisor,
        divergence: is_independent.then(|| Divergence::new(is_empty)),
        skipped: committed.filter(|_| is_independent).map_or(0, |id| id.index),
    });
    let others = Others { chain, transport: Arc::clone(&config.transport), me, validators };
    let inquiry = Inquiry {
        member: Arc::clone(&member),
        others: others.clone(),
        recoveries: config.recoveries.clone(),
        is_counted: loss.is_some(),
        is_new: is_independent && is_empty && loss.is_none(),
    };
    let candidate = Candidate { member: Arc::clone(&member), others };
    let tasks = vec![
        tokio::spawn(inquiry.run()).abort_handle(),
        tokio::spawn(candidate.stand_in_turn()).abort_handle(),
    ];
    Ok((member, tasks))
}

#[async_trait::async_trait]
impl Order for Raft {
    async fn append(&self, batch: &Batch) -> Result<Position, AppendError> {
        match &self.supervised {
            Some(log) => log.member.supervisor.append(Arc::clone(log) as _, batch).await,
            None => self.forwarder.append(batch, None::<fn(_, _) -> Ready<AppendOutcome>>).await,
        }
    }

    async fn read(&self, after: Position, max_bytes: usize) -> Result<Vec<Ordered>, ReadError> {
        let Some(member) = &self.member else {
            return Err(ReadError::Unavailable("this node is not a raft member".to_owned()));
        };
        if after.0 < member.skipped {
            return Err(ReadError::Released(Position(member.skipped)));
        }
        let before = member.machine.applied().saturating_add(1);
        let mut from = after.0.saturating_add(1);
        loop {
            let read = member.log.read(from, before, max_bytes).await;
            // Checked after reading, because a purge may have happened meanwhile.
            if let Some(purged) = member.log.purged().filter(|purged| purged.index > after.0) {
                return Err(ReadError::Released(Position(purged.index)));
            }
            let stored = read.map_err(|error| ReadError::Unavailable(error.to_string()))?;
            let Some(last) = stored.last() else { return Ok(Vec::new()) };
            from = last.id.index + 1;
            let batches: Vec<_> = stored
                .iter()
                .filter(|entry| entry.kind == Kind::Batch)
                .map(|entry| Ordered {
                    position: Position(entry.id.index),
                    batch: Batch::decode(&entry.payload).unwrap_or_default(),
                })
                .collect();
            if !batches.is_empty() {
                return Ok(batches);
            }
        }
    }

    fn end(&self) -> watch::Receiver<Position> {
        self.member.as_ref().map_or_else(|| self.nothing.subscribe(), |it| it.machine.end())
    }

    async fn release(&self, up_to: Position) {
        let Some(member) = &self.member else { return };
        if !member.machine.release(up_to.0) {
            return;
        }
        let (released, pointed) = member.machine.released();
        let enough = released - pointed >= self.tuning.cut_entries
            || member.log.bytes_between(pointed, released) >= self.tuning.cut_bytes;
        if enough && let Err(fatal) = member.raft.trigger().snapshot().await {
            tracing::warn!(target: "cairn_node::order::raft", error = %fatal, "the log cannot be cut");
        }
    }

    fn is_durable_here(&self) -> bool {
        // Entries are synced before they are acknowledged, and applied after that.
        self.member.is_some()
    }

    fn deposed(&self) -> Vec<Peer> {
        self.member.as_ref().map_or_else(Vec::new, |member| member.supervisor.deposed())
    }

    fn lead(&self, reachable: &[Peer]) -> Lead {
        let Some(member) = &self.member else {
            let leader = self.receiver.leader_contact.leader(ANSWERED_WITHIN);
            return leader.map_or_else(
                || Lead::Unknown("the log has no known leader".to_owned()),
                Lead::There,
            );
        };
        let all = usize::from(self.forwarder.validators);
        let here = reachable.len() + 1;
        if here <= all / 2 {
            return Lead::Unknown(format!(
                "{here} of {all} validators are not a majority for the log"
            ));
        }
        let metrics = member.raft.metrics();
        if metrics.has_changed().is_err() || metrics.borrow().running_state.is_err() {
            return Lead::Unknown(
                "raft has stopped, and starts again within ten minutes".to_owned(),
            );
        }
        let metrics = metrics.borrow();
        let is_deposed = |node| peer_of(node).is_some_and(|it| member.supervisor.is_deposed(it));
        match metrics.current_leader.filter(|leader| !is_deposed(*leader)) {
            Some(leader) if leader == metrics.id => {
                // openraft updates this value at each heartbeat, whether it is answered or not.
                let answered = metrics.millis_since_quorum_ack.map(Duration::from_millis);
                if answered.is_some_and(|since| since < ANSWERED_WITHIN) {
                    Lead::Here
                } else {
                    Lead::Unknown(
                        "this validator leads the log, and no majority responds".to_owned(),
                    )
                }
            }
            // Without a majority no election replaces a leader that has left the log.
            leader => leader
                .and_then(peer_of)
                .filter(|it| {
                    !reachable.contains(it)
                        || member.leader_contact.leader(ANSWERED_WITHIN).is_some()
                })
                .map_or_else(|| Lead::Unknown("the log has no leader".to_owned()), Lead::There),
        }
    }

    fn term(&self) -> u64 {
        self.member.as_ref().map_or(0, |member| member.raft.metrics().borrow().current_term)
    }

    fn describe(&self) -> String {
        let Some(member) = &self.member else {
            return "no raft member, appends through the others".to_owned();
        };
        let metrics = member.raft.metrics();
        let metrics = metrics.borrow();
        let leader = match metrics.current_leader.and_then(peer_of) {
            None => "unknown".to_owned(),
            Some(leader) => format!("validator {leader}"),
        };
        let last = metrics.last_log_index.unwrap_or(0);
        let state = format!("{:?}", metrics.state).to_lowercase();
        let term = metrics.current_term;
        let waits = member.participation.describe(member.log.last());
        let waits = waits.map(|why| format!(", {why}")).unwrap_or_default();
        format!("raft {state}, leader {leader}, term {term}, last index {last}{waits}")
    }

    async fn stop(&self) {
        if let Some(member) = &self.member {
            self.tasks.iter().for_each(AbortHandle::abort);
            if let Err(error) = member.raft.shutdown().await {
                tracing::warn!(target: "cairn_node::order::raft", %error, "raft did not stop in order");
            }
            member.log.close().await;
            if member.divergence.as_ref().is_some_and(Divergence::was_found) {
                let directory = self.directory.clone();
                log::blocking(move || directory::discard(&directory)).await;
            }
        }
    }
}
