//! The batches that a validator holds and that are in no block yet.
//!
//! Each *origin*, the validator that has signed a batch, has a queue with limited room. A batch enters with
//! [`Pool::offer`], gets its checked transactions and perhaps a *reference* (its name in the ordered log), and leaves
//! when a block has it or it expires. [`Limits`] explains *load* and *window*.

mod selection;

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use cairn_ledger::{
    block::Body,
    execution::Candidate,
    ids::{Height, Peer},
    limits::BLOCK_BYTES_MAX,
    transaction::Admitted,
};

pub use self::selection::Selection;
use crate::direct::{
    PathStart,
    batch::{BLOCK_BATCHES_MAX, BatchId, Limits, Origin, SignedBatch, fingerprint},
    recent::{RecentBatches, RecentBlocks},
};

/// How long a proposer waits for the log to order a batch. If the log takes longer, the proposer does not wait for the
/// next batches of that origin, until the log orders one within this time again.
pub const LOG_WAIT_DEFAULT: Duration = Duration::from_millis(50);

/// The longest wait: half of the time that voters allow for a proposal. Their time may begin when the batch
/// arrives, so a proposer that waited much longer would lose its round.
pub const LOG_WAIT_MAX: Duration = Duration::from_millis(500);

/// A batch may go into one of so many blocks after its [`Origin::height`]. After these all validators drop it, and its
/// origin makes a new one.
pub const LIFETIME: u16 = 128;

/// The batches of so many blocks are still sent to peers, which may be deciding those blocks.
const SERVED_BLOCKS: usize = 2;

/// Why a batch has left the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It is in a block, and the log had ordered it here.
    Ordered,
    /// It is in a block, although the log had not ordered it here.
    Direct,
    /// It is in a block, and did not need the log, because no other origin was sending.
    Alone,
    /// No block had it within its [`LIFETIME`].
    Expired,
}

/// A batch that has left the pool with a block.
pub(crate) struct EndedBatch {
    pub(crate) batch: Arc<SignedBatch>,
    pub(crate) ending: Ending,
}

/// A batch in the pool.
struct Entry {
    batch: Arc<SignedBatch>,
    /// `None` while its transactions are being checked.
    candidates: Option<Vec<Candidate>>,
    arrived: Duration,
    /// Its number among the references that the log has brought; `None` until the log orders it.
    log_position: Option<u64>,
    /// Whether it is here only for the vote on a block that names it.
    is_for_vote_only: bool,
}

/// The order of an origin's batches. A liar can give several batches one sequence number, so the id follows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueueKey {
    sequence: u64,
    id: BatchId,
}

/// The batches of one origin.
#[derive(Default)]
struct Queue {
    entries: BTreeMap<QueueKey, Entry>,
    /// The sum of their loads.
    load: usize,
    /// Whether the log took longer than `log_wait` to order the last batch. Then the next batches do not wait for the
    /// log.
    is_log_late: bool,
}

/// Where the entry of a batch is.
#[derive(Clone, Copy)]
struct Location {
    origin: Peer,
    sequence: u64,
}

/// Whose batch has arrived, and when. It shows whether a later reference of the log comes in time.
#[derive(Clone, Copy)]
struct Arrival {
    origin: Peer,
    time: Duration,
}

/// The batches of all origins.
pub(crate) struct Pool {
    me: Peer,
    limits: Limits,
    log_wait: Duration,
    tip: Height,
    /// The tip when this pool began. It has not seen the blocks up to there.
    first_tip: Height,
    /// The last block of the previous validators. A batch that was made before it counts as expired.
    epoch: Height,
    /// The queue of each validator, by its index.
    queues: Vec<Queue>,
    locations: HashMap<BatchId, Location>,
    recent_blocks: RecentBlocks,
    /// The batches that are in a block, have expired, were oversized or were refused. One that was dropped for room, or
    /// was held only for a vote on another block, is not added, so it can be asked for again.
    ended: RecentBatches<Arrival>,
    /// The batches that have left with each of the last [`SERVED_BLOCKS`] blocks, newest first.
    served: VecDeque<Vec<Arc<SignedBatch>>>,
    /// The positions in the log of batches that have not arrived.
    early_references: RecentBatches<u64>,
    /// The number of references that the log has brought.
    last_log_position: u64,
}

impl Pool {
    pub(crate) fn new(start: &PathStart) -> Self {
        Self {
            me: start.me,
            limits: Limits::for_set(&start.set),
            log_wait: start.log_wait,
            tip: start.tip,
            first_tip: start.tip,
            epoch: start.epoch,
            queues: start.set.validators().iter().map(|_| Queue::default()).collect(),
            locations: HashMap::new(),
            recent_blocks: RecentBlocks::default(),
            ended: RecentBatches::default(),
            served: VecDeque::new(),
            early_references: RecentBatches::default(),
            last_log_position: 0,
        }
    }

    fn entry(&self, id: &BatchId) -> Option<&Entry> {
        let Location { origin, sequence } = *self.locations.get(id)?;
        self.queues[usize::from(origin)].entries.get(&QueueKey { sequence, id: *id })
    }

    fn entry_mut(&mut self, id: &BatchId) -> Option<&mut Entry> {
        let Location { origin, sequence } = *self.locations.get(id)?;
        self.queues[usize::from(origin)].entries.get_mut(&QueueKey { sequence, id: *id })
    }

    fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.queues.iter().flat_map(|queue| queue.entries.values())
    }

    pub(crate) fn tip(&self) -> Height {
        self.tip
    }

    /// Whether a batch is in the pool now.
    pub(crate) fn holds(&self, id: &BatchId) -> bool {
        self.locations.contains_key(id)
    }

    /// Whether a batch is in the pool, or has lately ended or been refused.
    pub(crate) fn knows(&self, id: &BatchId) -> bool {
        self.holds(id) || self.ended.get(id).is_some()
    }

    /// Whether another batch of an origin fits. The room is larger than the origin's window, because this
    /// validator may be behind the origin, and so still hold batches that the origin has seen in a block. With
    /// `has_extra_room`, the room is one block larger. The caller sets it for a batch that a proposal names, and for a
    /// new batch of this validator.
    fn has_room(&self, origin: Peer, has_extra_room: bool) -> bool {
        let Some(queue) = self.queues.get(usize::from(origin)) else { return false };
        let extra_blocks = usize::from(has_extra_room);
        queue.load < 2 * self.limits.window + extra_blocks * BLOCK_BYTES_MAX
            && queue.entries.len() < 4 * Limits::WINDOW_BATCHES + extra_blocks * BLOCK_BATCHES_MAX
    }

    /// Whether the pool would take a batch of this origin for the next block.
    pub(crate) fn accepts_current_batch(&self, origin: Peer) -> bool {
        self.has_room(origin, false) || self.last_early_batch(origin).is_some()
    }

    /// The last *early* batch of an origin: one that is for a later block than the next. It gives way to a *current*
    /// batch, which may go into the next block. A liar could otherwise fill its room with early batches, and leave a
    /// proposer without work while the others wait for its block. This validator's own batches never give way.
    fn last_early_batch(&self, origin: Peer) -> Option<BatchId> {
        if origin == self.me {
            return None;
        }
        let queue = self.queues.get(usize::from(origin))?;
        let early = queue.entries.values().rfind(|entry| entry.batch.origin().height > self.tip);
        early.map(|entry| entry.batch.id())
    }

    /// Whether a batch is beyond its [`LIFETIME`], or of an earlier epoch. No origin waits for a batch of an earlier
    /// epoch: each epoch begins with empty pools, and the transactions that are still pending get new batches.
    fn is_expired(&self, origin: &Origin) -> bool {
        origin.height < self.epoch || origin.height.0.saturating_add(LIFETIME.into()) <= self.tip.0
    }

    /// Whether a batch may be in a block that this pool has not seen, because it began later.
    pub(crate) fn is_older_than_pool(&self, origin: &Origin) -> bool {
        origin.height < self.first_tip
    }

    /// Remembers a batch that is not taken, so that it is not asked for again. A copy that comes unasked is judged
    /// anew: [`Pool::offer`] does not look at the refused batches.
    pub(crate) fn refuse(&mut self, batch: &SignedBatch, now: Duration) {
        self.ended.add(batch.id(), Arrival { origin: batch.origin().validator, time: now });
    }

    /// Drops the last batches of an origin, except those to `keep`, until a proposed one has room. A lying origin could
    /// otherwise fill its room here and send the proposer other batches, which this validator could not take for its
    /// vote.
    pub(crate) fn make_room(&mut self, origin: Peer, keep: impl Fn(&BatchId) -> bool) {
        while !self.has_room(origin, true) {
            let queue = &self.queues[usize::from(origin)];
            let Some(&last) = queue.entries.keys().rfind(|key| !keep(&key.id)) else { return };
            self.remove(&last.id);
        }
    }

    fn remove(&mut self, id: &BatchId) -> Option<Entry> {
        let Location { origin, sequence } = self.locations.remove(id)?;
        let queue = &mut self.queues[usize::from(origin)];
        let entry = queue.entries.remove(&QueueKey { sequence, id: *id })?;
        queue.load -= entry.batch.load();
        Some(entry)
    }

    /// Adds a batch, and returns whether it did. It does not if the batch is here already, is in a block, is too old
    /// or too early, or has no room. `has_room` explains `has_extra_room`.
    pub(crate) fn offer(
        &mut self,
        batch: &Arc<SignedBatch>,
        has_extra_room: bool,
        now: Duration,
    ) -> bool {
        let id = batch.id();
        let Origin { validator: origin, height, sequence, .. } = *batch.origin();
        if self.holds(&id) {
            return false;
        }
        if self.is_expired(batch.origin()) || self.recent_blocks.any_contains(batch) {
            self.refuse(batch, now);
            return false;
        }
        // An own batch is never too early: a validator that catches up makes its batches for the height of its peers.
        let is_too_early =
            origin != self.me && height.0 > self.tip.0.saturating_add(LIFETIME.into());
        // Only a current batch displaces early ones.
        while height <= self.tip
            && !self.has_room(origin, has_extra_room)
            && let Some(early) = self.last_early_batch(origin)
        {
            self.remove(&early);
        }
        // Such a batch is not remembered as refused, because it may be asked for and taken later.
        if is_too_early || !self.has_room(origin, has_extra_room) {
            return false;
        }
        let log_position = self.early_references.get(&id).copied();
        let queue = &mut self.queues[usize::from(origin)];
        // The reference came even before the batch, so the log is in time again.
        if log_position.is_some() {
            queue.is_log_late = false;
        }
        queue.load += batch.load();
        let entry = Entry {
            batch: Arc::clone(batch),
            candidates: None,
            arrived: now,
            log_position,
            is_for_vote_only: false,
        };
        queue.entries.insert(QueueKey { sequence, id }, entry);
        self.locations.insert(id, Location { origin, sequence });
        true
    }

    /// Sets whether a batch is kept only for the vote on a block that names it. Such a batch is never proposed here,
    /// and is dropped with the next block.
    pub(crate) fn set_for_vote_only(&mut self, id: &BatchId, is_for_vote_only: bool) {
        if let Some(entry) = self.entry_mut(id) {
            entry.is_for_vote_only = is_for_vote_only;
        }
    }

    pub(crate) fn set_candidates(&mut self, id: &BatchId, candidates: Vec<Candidate>) {
        if let Some(entry) = self.entry_mut(id) {
            entry.candidates = Some(candidates);
        }
    }

    /// Takes the next reference of the log, and notes whether it has come in time.
    pub(crate) fn add_reference(&mut self, id: BatchId, now: Duration) {
        self.last_log_position += 1;
        let position = self.last_log_position;
        let arrival = match self.entry_mut(&id) {
            // The log has repeated a reference, and the first one counts.
            Some(Entry { log_position: Some(_), .. }) => return,
            Some(entry) => {
                entry.log_position = Some(position);
                Some(Arrival { origin: entry.batch.origin().validator, time: entry.arrived })
            }
            None => self.ended.get(&id).copied(),
        };
        match arrival {
            Some(Arrival { origin, time }) => {
                self.queues[usize::from(origin)].is_log_late = now > time + self.log_wait;
            }
            None => self.early_references.add(id, position),
        }
    }

    /// The number of batches in the pool that the log has ordered.
    pub(crate) fn ordered_batches(&self) -> usize {
        self.entries().filter(|entry| entry.log_position.is_some()).count()
    }

    /// The checked transactions of a batch.
    pub(crate) fn candidates(&self, id: &BatchId) -> Option<&[Candidate]> {
        self.entry(id)?.candidates.as_deref()
    }

    /// Returns a function that finds the transactions that were admitted here, by their exact bytes.
    pub(crate) fn admitted(&self) -> impl Fn(&[u8]) -> Option<Arc<Admitted>> {
        let pairs = self.entries().flat_map(|entry| {
            entry.batch.fingerprints().iter().copied().zip(entry.candidates.iter().flatten())
        });
        let by_fingerprint: HashMap<u64, &Candidate> = pairs.collect();
        move |bytes| match by_fingerprint.get(&fingerprint(bytes))? {
            Candidate::Admitted(admitted) if **admitted.bytes() == *bytes => {
                Some(Arc::clone(admitted))
            }
            Candidate::Admitted(_) | Candidate::Refused { .. } => None,
        }
    }

    /// A batch of the pool or of the last blocks, for a peer that lacks it.
    pub(crate) fn get(&self, id: &BatchId) -> Option<&Arc<SignedBatch>> {
        if let Some(entry) = self.entry(id) {
            return Some(&entry.batch);
        }
        // Every served batch is in `ended`, so this lookup spares an unknown id the linear search below.
        self.ended.get(id)?;
        self.served.iter().flatten().find(|batch| batch.id() == *id)
    }

    /// The transactions of the batches that were made before a block. Only these batches can be in that block.
    pub(crate) fn transactions_before(&self, height: Height) -> impl Iterator<Item = &Arc<[u8]>> {
        let earlier = self.entries().filter(move |entry| entry.batch.origin().height < height);
        earlier.flat_map(|entry| entry.batch.transactions())
    }

    /// Stops serving the batches of the last blocks to peers.
    pub(crate) fn forget_decided(&mut self) {
        self.served.clear();
    }

    pub(crate) fn batches_from(&self, origin: Peer) -> impl Iterator<Item = &Arc<SignedBatch>> {
        self.queues[usize::from(origin)].entries.values().map(|entry| &entry.batch)
    }

    /// Removes and returns the batches that a stored block has, and those that have expired with it. Any other batch
    /// that was held only for a vote is removed too, but is not returned.
    pub(crate) fn apply_block(
        &mut self,
        height: Height,
        body: &Body,
        now: Duration,
    ) -> Vec<EndedBatch> {
        self.tip = height;
        self.recent_blocks.add(height, body);
        let mut ended = Vec::new();
        for entry in self.entries() {
            if let Some(ending) = self.ending(entry) {
                ended.push(EndedBatch { batch: Arc::clone(&entry.batch), ending });
            }
        }
        for EndedBatch { batch, ending } in &ended {
            let id = batch.id();
            let origin = batch.origin().validator;
            let Entry { arrived, .. } = self.remove(&id).expect("it was held");
            // The reference is overdue and may never come, so `add_reference` cannot be relied on to notice.
            if *ending == Ending::Direct && now >= arrived + self.log_wait {
                self.queues[usize::from(origin)].is_log_late = true;
            }
            self.ended.add(id, Arrival { origin, time: arrived });
        }
        let for_vote_only = self.entries().filter(|entry| entry.is_for_vote_only);
        let unused: Vec<_> = for_vote_only.map(|entry| entry.batch.id()).collect();
        for id in unused {
            self.remove(&id);
        }
        self.served.push_front(ended.iter().map(|ended| Arc::clone(&ended.batch)).collect());
        self.served.truncate(SERVED_BLOCKS);
        ended
    }

    /// Why a batch leaves the pool with the block of the tip; `None` if it stays.
    fn ending(&self, entry: &Entry) -> Option<Ending> {
        let is_in_block = self.recent_blocks.newest_contains(&entry.batch);
        if is_in_block && entry.log_position.is_some() {
            Some(Ending::Ordered)
        } else if is_in_block && entry.batch.origin().is_alone() {
            Some(Ending::Alone)
        } else if is_in_block {
            Some(Ending::Direct)
        } else if self.is_expired(entry.batch.origin()) {
            Some(Ending::Expired)
        } else {
            None
        }
    }
}
