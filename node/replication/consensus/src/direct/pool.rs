//! The batches that a validator holds and that are in no block yet, and which of them are due.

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
    planted,
    transaction::Admitted,
};

use crate::direct::{
    PathStart,
    batch::{BLOCK_BATCHES_MAX, BatchId, Limits, Origin, SignedBatch, fingerprint},
    overrun::{self, Selected},
    quotas,
    recent::{RecentBatches, RecentBlocks},
};

/// How long a proposer waits for the log to order a batch. It does not wait for the next batches of that
/// origin, until the log orders one within this time again.
pub const LOG_WAIT_DEFAULT: Duration = Duration::from_millis(50);

/// The longest wait: half of the time that voters allow for a proposal. Their time may begin when the batch
/// arrives, so a proposer that waited much longer would lose its round.
pub const LOG_WAIT_MAX: Duration = Duration::from_millis(500);

/// The number of blocks in which a batch may be. After them all validators drop it, and its origin makes
/// a new one.
pub const LIFETIME: u16 = 128;

/// How long a batch waits for the one before it, which may have the inputs of its transactions.
const GAP_PATIENCE: Duration = Duration::from_millis(100);

/// The batches of so many blocks are still sent to peers, which may be deciding those blocks.
const SERVED_BLOCKS: usize = 2;

/// The number of an origin's batches that a validator names when it says what it holds.
const NAMED_MAX: usize = 8;

/// Why a batch has left the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It is in a block, and the log had ordered it here.
    Ordered,
    /// It is in a block without that.
    Direct,
    /// No block had it within its [`LIFETIME`].
    Expired,
}

/// A batch that has left the pool.
#[derive(Clone, Debug)]
pub struct Ended {
    /// The batch.
    pub batch: Arc<SignedBatch>,
    /// Why.
    pub ending: Ending,
}

/// The batches for a block.
#[derive(Debug, Default)]
pub struct Selection {
    /// In the order of the block.
    pub batches: Vec<BatchId>,
    /// Their transactions.
    pub candidates: Vec<Candidate>,
    /// How many of the batches the log has ordered.
    pub ordered: u64,
    /// Whether it follows a selection that took too many steps.
    is_reduced: bool,
}

impl Selection {
    fn of<'h>(batches: impl Iterator<Item = &'h Held>) -> Self {
        let mut selection = Self::default();
        for held in batches {
            selection.batches.push(held.batch.id());
            selection.candidates.extend(held.candidates.iter().flatten().cloned());
            selection.ordered += u64::from(held.ordered.is_some());
        }
        selection
    }
}

/// What became of a batch that was offered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Offered {
    New,
    /// It is here already, or its origin has no room.
    Dropped,
    /// It is in a block, or too old.
    Over,
}

struct Held {
    batch: Arc<SignedBatch>,
    /// `None` while its transactions are being checked.
    candidates: Option<Vec<Candidate>>,
    arrived: Duration,
    /// Its place among the references that the log has brought.
    ordered: Option<u64>,
    /// Whether it is here only for the vote on a block that names it.
    is_for_vote_only: bool,
}

/// The batches of one origin.
#[derive(Default)]
struct Queue {
    held: BTreeMap<(u64, BatchId), Held>,
    load: usize,
    is_log_late: bool,
}

/// The batches of all origins.
pub(crate) struct Pool {
    me: Peer,
    limits: Limits,
    log_wait: Duration,
    tip: Height,
    first_tip: Height,
    /// The last block of the previous validators, whose batches do not count.
    epoch: Height,
    queues: Vec<Queue>,
    places: HashMap<BatchId, (Peer, u64)>,
    blocks: RecentBlocks,
    /// The origin and the arrival of batches that have left.
    ended: RecentBatches<(Peer, Duration)>,
    served: VecDeque<Vec<Arc<SignedBatch>>>,
    /// The places in the log of batches that have not arrived.
    references: RecentBatches<u64>,
    ordered: u64,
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
            places: HashMap::new(),
            blocks: RecentBlocks::default(),
            ended: RecentBatches::default(),
            served: VecDeque::new(),
            references: RecentBatches::default(),
            ordered: 0,
        }
    }

    fn held(&self, id: &BatchId) -> Option<&Held> {
        let (origin, sequence) = self.places.get(id)?;
        self.queues[usize::from(*origin)].held.get(&(*sequence, *id))
    }

    fn held_mut(&mut self, id: &BatchId) -> Option<&mut Held> {
        let (origin, sequence) = self.places.get(id)?;
        self.queues[usize::from(*origin)].held.get_mut(&(*sequence, *id))
    }

    fn all(&self) -> impl Iterator<Item = &Held> {
        self.queues.iter().flat_map(|queue| queue.held.values())
    }

    pub(crate) fn tip(&self) -> Height {
        self.tip
    }

    pub(crate) fn holds(&self, id: &BatchId) -> bool {
        self.places.contains_key(id)
    }

    /// Whether a batch is here, or was.
    pub(crate) fn knows(&self, id: &BatchId) -> bool {
        self.holds(id) || self.ended.get(id).is_some()
    }

    /// Whether another batch of an origin fits. This validator may be behind the origin by a window. A
    /// batch that a proposal names may take the room of one more block.
    fn has_room(&self, origin: Peer, is_proposed: bool) -> bool {
        let more = usize::from(is_proposed);
        self.queues.get(usize::from(origin)).is_some_and(|queue| {
            queue.load < 2 * self.limits.window + more * BLOCK_BYTES_MAX
                && queue.held.len() < 4 * Limits::WINDOW_BATCHES + more * BLOCK_BATCHES_MAX
        })
    }

    /// Whether a batch of an origin fits that could be in the next block.
    pub(crate) fn takes_current(&self, origin: Peer) -> bool {
        self.has_room(origin, false) || self.last_early(origin).is_some()
    }

    /// The last batch of another origin that is for a later block than the next. It gives way to a current
    /// one: a liar could otherwise leave a proposer without work, while the others wait for its block.
    fn last_early(&self, origin: Peer) -> Option<BatchId> {
        let queue = self.queues.get(usize::from(origin)).filter(|_| origin != self.me)?;
        let early = queue.held.values().rfind(|held| held.batch.origin().height > self.tip);
        early.map(|held| held.batch.id())
    }

    fn is_expired(&self, origin: &Origin) -> bool {
        origin.height < self.epoch || origin.height.0.saturating_add(LIFETIME.into()) <= self.tip.0
    }

    /// Whether a batch may be in a block that this pool has not seen, because it began later.
    pub(crate) fn is_from_before(&self, origin: &Origin) -> bool {
        origin.height < self.first_tip
    }

    /// Remembers a batch that is not taken, so that it is not asked for again.
    pub(crate) fn refuse(&mut self, batch: &SignedBatch, now: Duration) {
        self.ended.add(batch.id(), (batch.origin().validator, now));
    }

    /// Drops the last batches of an origin, except those to `keep`, until a proposed one has room. An origin
    /// that lies could otherwise fill its room here and give the proposer other batches.
    pub(crate) fn make_room(&mut self, origin: Peer, keep: impl Fn(&BatchId) -> bool) {
        while !self.has_room(origin, true) {
            let queue = &self.queues[usize::from(origin)];
            let Some(&(_, id)) = queue.held.keys().rfind(|(_, id)| !keep(id)) else { return };
            self.remove(&id);
        }
    }

    fn remove(&mut self, id: &BatchId) -> Option<Held> {
        let (origin, sequence) = self.places.remove(id)?;
        let queue = &mut self.queues[usize::from(origin)];
        let held = queue.held.remove(&(sequence, *id))?;
        queue.load -= held.batch.load();
        Some(held)
    }

    pub(crate) fn offer(
        &mut self,
        batch: &Arc<SignedBatch>,
        is_proposed: bool,
        now: Duration,
    ) -> Offered {
        let id = batch.id();
        let origin @ Origin { validator, sequence, .. } = batch.origin();
        if self.holds(&id) {
            return Offered::Dropped;
        }
        if self.is_expired(origin) || self.blocks.have(batch, usize::MAX) {
            self.refuse(batch, now);
            return Offered::Over;
        }
        // A validator that catches up makes its own batches for the height of its peers.
        let is_too_early =
            *validator != self.me && origin.height.0 > self.tip.0.saturating_add(LIFETIME.into());
        while origin.height <= self.tip
            && !self.has_room(*validator, is_proposed)
            && let Some(early) = self.last_early(*validator)
        {
            self.remove(&early);
        }
        if is_too_early || !self.has_room(*validator, is_proposed) {
            return Offered::Dropped;
        }
        let queue = &mut self.queues[usize::from(*validator)];
        let ordered = self.references.get(&id);
        queue.is_log_late &= ordered.is_none();
        queue.load += batch.load();
        let batch = Arc::clone(batch);
        let ordered = ordered.copied();
        let held = Held { batch, candidates: None, arrived: now, ordered, is_for_vote_only: false };
        queue.held.insert((*sequence, id), held);
        self.places.insert(id, (*validator, *sequence));
        Offered::New
    }

    /// Sets whether a batch is never proposed here, and dropped with the next block.
    pub(crate) fn set_for_vote_only(&mut self, id: &BatchId, is_for_vote_only: bool) {
        if let Some(held) = self.held_mut(id) {
            held.is_for_vote_only = is_for_vote_only;
        }
    }

    pub(crate) fn checked(&mut self, id: &BatchId, candidates: Vec<Candidate>) {
        if let Some(held) = self.held_mut(id) {
            held.candidates = Some(candidates);
        }
    }

    /// Takes the next reference of the log.
    pub(crate) fn ordered(&mut self, id: BatchId, now: Duration) {
        self.ordered += 1;
        let place = self.ordered;
        let arrival = match self.held_mut(&id) {
            Some(Held { ordered: Some(_), .. }) => return,
            Some(held) => {
                held.ordered = Some(place);
                Some((held.batch.origin().validator, held.arrived))
            }
            None => self.ended.get(&id).copied(),
        };
        match arrival {
            Some((origin, arrived)) => {
                self.queues[usize::from(origin)].is_log_late = now > arrived + self.log_wait;
            }
            None => self.references.add(id, place),
        }
    }

    /// The first batches of an origin that could go into the next block.
    fn ready<'q>(&self, queue: &'q Queue) -> impl Iterator<Item = &'q Held> + use<'q> {
        let tip = self.tip;
        let is_current = move |it: &&Held| !it.is_for_vote_only && it.batch.origin().height <= tip;
        queue.held.values().filter(is_current).take_while(|held| held.candidates.is_some())
    }

    /// When a batch has waited long enough, for the log and for the batch before it.
    fn due_at(&self, queue: &Queue, held: &Held) -> Duration {
        if planted!(WaitForLog) && held.ordered.is_none() {
            return held.arrived + Duration::from_secs(3600);
        }
        if held.batch.origin().previous.is_some_and(|previous| !self.knows(&previous)) {
            held.arrived + GAP_PATIENCE
        } else if !queue.is_log_late && held.ordered.is_none() {
            held.arrived + self.log_wait
        } else {
            held.arrived
        }
    }

    /// The batches of an origin that a proposer takes now. Those before a due one are due too.
    fn due<'q>(&self, queue: &'q Queue, now: Duration) -> Vec<&'q Held> {
        let mut ready: Vec<_> = self.ready(queue).collect();
        let last = ready.iter().rposition(|held| self.due_at(queue, held) <= now);
        ready.truncate(last.map_or(0, |last| last + 1));
        ready
    }

    /// When the first batch is due, or was. `None` if none is ready.
    pub(crate) fn first_due(&self) -> Option<Duration> {
        let first = |queue| self.ready(queue).map(|held| self.due_at(queue, held)).min();
        self.queues.iter().filter_map(first).min()
    }

    /// The number of transactions that are due.
    pub(crate) fn waiting(&self, now: Duration) -> usize {
        let due = self.queues.iter().flat_map(|queue| self.due(queue, now));
        due.map(|held| held.batch.transactions().len()).sum()
    }

    pub(crate) fn ordered_batches(&self) -> usize {
        self.all().filter(|held| held.ordered.is_some()).count()
    }

    /// The batches for the next block: each origin's quota, first in the order of the log and then in
    /// that of arrival. The batches of one origin keep their order.
    pub(crate) fn select(&self, now: Duration) -> Selection {
        let due: Vec<_> = self.queues.iter().map(|queue| self.due(queue, now)).collect();
        let loads = due.iter().map(|due| due.iter().map(|held| held.batch.load()).collect());
        let first = usize::try_from(self.tip.0 % due.len() as u64).unwrap_or(0);
        let counts = if planted!(NoQuotas) {
            Self::divide_by_arrival(&due)
        } else {
            quotas::divide(&loads.collect::<Vec<_>>(), first)
        };
        let mut chosen = Vec::new();
        for (due, count) in due.iter().zip(counts) {
            let mut place = (u64::MAX, Duration::MAX);
            for (at, held) in due[..count].iter().enumerate().rev() {
                place = place.min((held.ordered.unwrap_or(u64::MAX), held.arrived));
                chosen.push(((place, at), held));
            }
        }
        chosen.sort_by_key(|(place, _)| *place);
        Selection::of(chosen.into_iter().map(|(_, held)| *held))
    }

    /// The selection after one whose transactions took these steps, and a batch that it has dropped as oversized.
    pub(crate) fn reduce(
        &mut self,
        failed: &Selection,
        steps: &[usize],
        now: Duration,
    ) -> (Selection, Option<Selected>) {
        let selected = |id: &BatchId| {
            let batch = &self.held(id).expect("it was selected just now").batch;
            let transactions = batch.transactions().len();
            Selected { id: *id, origin: batch.origin().validator, transactions }
        };
        let batches = Vec::from_iter(failed.batches.iter().map(selected));
        let first = (!failed.is_reduced && !planted!(ExpensiveFirst)).then_some(self.me);
        let reduced = overrun::reduce(&batches, steps, first);
        if let Some(Selected { id, origin, .. }) = reduced.oversized {
            self.remove(&id);
            self.ended.add(id, (origin, now));
        }
        let selection = Selection::of(reduced.batches.iter().filter_map(|it| self.held(&it.id)));
        (Selection { is_reduced: true, ..selection }, reduced.oversized)
    }

    /// The planted bug `NoQuotas`: the batches that have arrived first fill the block.
    fn divide_by_arrival(due: &[Vec<&Held>]) -> Vec<usize> {
        let mut all: Vec<_> = due.iter().flatten().collect();
        all.sort_by_key(|held| held.arrived);
        let mut counts = vec![0; due.len()];
        let mut load = 0;
        for origin in all.iter().map(|held| usize::from(held.batch.origin().validator)) {
            load += due[origin][counts[origin]].batch.load();
            if load > BLOCK_BYTES_MAX {
                break;
            }
            counts[origin] += 1;
        }
        counts
    }

    /// The checked transactions of a batch.
    pub(crate) fn candidates(&self, id: &BatchId) -> Option<&[Candidate]> {
        self.held(id)?.candidates.as_deref()
    }

    /// Finds transactions that were admitted here, by their exact bytes.
    pub(crate) fn admitted(&self) -> impl Fn(&[u8]) -> Option<Arc<Admitted>> {
        let pairs = self.all().flat_map(|held| {
            held.batch.fingerprints().iter().copied().zip(held.candidates.iter().flatten())
        });
        let all: HashMap<u64, &Candidate> = pairs.collect();
        move |bytes| match all.get(&fingerprint(bytes))? {
            Candidate::Admitted(one) if **one.bytes() == *bytes => Some(Arc::clone(one)),
            Candidate::Admitted(_) | Candidate::Refused { .. } => None,
        }
    }

    /// A batch for a peer that lacks it.
    pub(crate) fn get(&self, id: &BatchId) -> Option<&Arc<SignedBatch>> {
        let served = || self.served.iter().flatten().find(|batch| batch.id() == *id);
        self.held(id).map(|held| &held.batch).or_else(|| self.ended.get(id).and_then(|_| served()))
    }

    /// The transactions of the batches that were made before a block.
    pub(crate) fn transactions_before(&self, height: Height) -> impl Iterator<Item = &Arc<[u8]>> {
        let earlier = self.all().filter(move |held| held.batch.origin().height < height);
        earlier.flat_map(|held| held.batch.transactions())
    }

    pub(crate) fn forget_decided(&mut self) {
        self.served.clear();
    }

    pub(crate) fn of_origin(&self, origin: Peer) -> impl Iterator<Item = &Arc<SignedBatch>> {
        self.queues[usize::from(origin)].held.values().map(|held| &held.batch)
    }

    /// The first batches of each origin that are ready, and had arrived by then.
    pub(crate) fn held_since(&self, then: Duration) -> Vec<(Peer, BatchId)> {
        let first = self.queues.iter().flat_map(|queue| self.ready(queue).take(NAMED_MAX));
        let old = first.filter(|held| held.arrived <= then);
        old.map(|held| (held.batch.origin().validator, held.batch.id())).collect()
    }

    /// Removes the batches that a stored block has, and those that have expired with it.
    pub(crate) fn decided(&mut self, height: Height, body: &Body, now: Duration) -> Vec<Ended> {
        self.tip = height;
        self.blocks.add(height, body);
        let ending = |held: &Held| match (self.blocks.have(&held.batch, 1), held.ordered) {
            (true, Some(_)) => Some(Ending::Ordered),
            (true, None) => Some(Ending::Direct),
            (false, _) => self.is_expired(held.batch.origin()).then_some(Ending::Expired),
        };
        let ended = |held: &Held| Some(Ended { ending: ending(held)?, batch: held.batch.clone() });
        let ended: Vec<_> = self.all().filter_map(ended).collect();
        for Ended { batch, ending } in &ended {
            let id = batch.id();
            let validator = batch.origin().validator;
            let Held { arrived, .. } = self.remove(&id).expect("it was held");
            self.queues[usize::from(validator)].is_log_late |=
                *ending == Ending::Direct && now >= arrived + self.log_wait;
            self.ended.add(id, (validator, arrived));
        }
        let unused = self.all().filter(|held| held.is_for_vote_only).map(|held| held.batch.id());
        for id in unused.collect::<Vec<_>>() {
            self.remove(&id);
        }
        self.served.push_front(ended.iter().map(|it| Arc::clone(&it.batch)).collect());
        self.served.truncate(SERVED_BLOCKS);
        ended
    }
}
