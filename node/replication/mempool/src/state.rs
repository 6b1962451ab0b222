//! The state of the mempool: plain data, without tasks or access to the log.

use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    hash::BuildHasher,
    sync::Arc,
    time::Duration,
};

use cairn_ledger::{
    block::{Block, Place},
    execution::Outcome,
    ids::{Hash, OutputReference, Position, TransactionId},
    limits::{
        BATCH_BYTES_MAX, BATCH_STEPS_MAX, BATCH_TRANSACTIONS_MAX, BLOCK_BYTES_MAX, BLOCK_STEPS_MAX,
    },
    refusal::{RecordedRefusal, Refusal, Rule},
    transaction::Admitted,
    work::{StepCount, StepSum},
};
use tokio::{sync::oneshot, time::Instant};

use super::{
    Busy, GroupError, Load, MempoolLimits, Prerequisite, SubmitOutcome,
    fairness::{ClientId, FairQueue, Turn, has_room, with_overflow},
    groups::{Claim, Group, HeldMembers},
};
use cairn_order::Batch;
use cairn_telemetry::traces::{DecisionTimes, TraceStage, TransactionTrace};

/// How often a transaction is appended to the log before its outcome is [`SubmitOutcome::Unknown`].
/// The limit is reached when blocks repeatedly omit it.
const APPENDS_MAX: u8 = 8;

/// A [`Load`] counts for twice its latency, and at most this long.
const LOAD_LIFETIME_MAX: Duration = Duration::from_secs(1);

/// Maximum bytes that the encoding of a batch adds: a count, and a length for each transaction.
const BATCH_HEAD_BYTES: usize = 4;
const LENGTH_BYTES: usize = 4;

/// So many steps take as much of a block as one byte.
const STEPS_PER_BYTE: usize = BLOCK_STEPS_MAX.div_ceil(BLOCK_BYTES_MAX);

/// The room beyond that of all clients, which only [`Priority::First`] can use.
const RESERVE: Usage = Usage { transactions: 16_384, bytes: 32 << 20 };

/// Where transactions enter the queue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    /// In the turn of this client.
    Normal(ClientId),
    /// Before all normal ones.
    First,
}

impl Priority {
    fn client(self) -> ClientId {
        match self {
            Self::Normal(client) => client,
            Self::First => ClientId::Node,
        }
    }
}

/// What pending transactions take of the limits.
#[derive(Clone, Copy, Default)]
struct Usage {
    transactions: usize,
    bytes: usize,
}

/// A transaction that is submitted to the mempool.
pub(super) struct Insertion {
    pub(super) transaction: Arc<Admitted>,
    /// Its whole group, if it comes with one.
    pub(super) group: Option<Group>,
    /// Receives the outcome.
    pub(super) waiter: Option<oneshot::Sender<SubmitOutcome>>,
    /// Receives the outcome as the block has it, also for a duplicate.
    pub(super) certifier: Option<oneshot::Sender<SubmitOutcome>>,
    /// The transaction's trace, if it has one.
    pub(super) trace: Option<Arc<TransactionTrace>>,
}

/// The receivers of an outcome.
pub(super) type Waiters = Vec<oneshot::Sender<SubmitOutcome>>;

/// Receivers of clients that disconnected are removed, so that repeated requests do not fill memory.
pub(super) fn add_waiters(
    waiters: &mut Waiters,
    new: impl IntoIterator<Item = oneshot::Sender<SubmitOutcome>>,
) {
    if waiters.len().is_power_of_two() {
        waiters.retain(|waiter| !waiter.is_closed());
    }
    waiters.extend(new);
}

pub(super) fn answer(waiters: Waiters, outcome: &SubmitOutcome) {
    for waiter in waiters {
        let _ = waiter.send(outcome.clone());
    }
}

/// The steps that transactions take together, as admission has counted them.
pub(super) fn steps_of(transactions: &[Arc<Admitted>]) -> usize {
    let mut sum = StepSum::default();
    transactions.iter().for_each(|it| sum.add(it.steps()));
    sum.total()
}

/// A fast hash: each validator computes it twice for every transaction. A collision only causes
/// another verification.
#[derive(Clone, Default)]
pub(super) struct Fingerprints(foldhash::quality::RandomState);

impl Fingerprints {
    pub(super) fn of(&self, bytes: &[u8]) -> u64 {
        self.0.hash_one(bytes)
    }
}

/// Identifies an entry: a transaction may leave the mempool and be submitted again.
type EntryId = (TransactionId, u64);

struct Pending {
    transaction: Arc<Admitted>,
    group: Option<Group>,
    waiters: Waiters,
    certifiers: Waiters,
    /// False if it is here only to be certified. No rule has checked it then, so nothing may build on it.
    is_checked: bool,
    /// What it takes of the limit on bytes.
    bytes: usize,
    /// The client that sent it first.
    client: ClientId,
    /// Its last place in the queue.
    turn: Turn,
    fingerprint: u64,
    /// Distinguishes entries with the same id.
    serial: u64,
    /// How often the entry was appended to the log.
    appends: u8,
    /// How many of its batches took too many steps.
    oversized: u8,
    since: Instant,
    trace: Option<Arc<TransactionTrace>>,
}

impl Pending {
    /// The transactions that are sent for this entry: its own, or its whole group.
    fn unit(&self) -> &[Arc<Admitted>] {
        self.group.as_deref().unwrap_or(std::slice::from_ref(&self.transaction))
    }

    /// The transactions that it adds to a batch, after an entry with the group `previous`.
    fn added_after(&self, previous: Option<&Group>) -> &[Arc<Admitted>] {
        match (&self.group, previous) {
            (Some(own), Some(previous)) if Arc::ptr_eq(own, previous) => &[],
            _ => self.unit(),
        }
    }

    /// The part of a block that it takes in its client's turn, in bytes. The first member of a group takes that of all.
    fn cost(&self) -> usize {
        let steps: usize = self.unit().iter().map(|it| it.steps().total()).sum();
        if self.bytes == 0 { 0 } else { self.bytes.max(steps / STEPS_PER_BYTE) }
    }

    /// The steps that are reserved for it beyond its count. Proposers drop a batch with more steps than admission has
    /// counted, as after a change of the state. After each such batch it has fewer neighbours, after the fourth none.
    fn reserve(&self) -> StepCount {
        StepCount::of(match self.oversized {
            0 => 0,
            batches => BATCH_STEPS_MAX >> (2 * 4_u8.saturating_sub(batches)),
        })
    }

    /// Whether a block has exactly its bytes at this index, amid those of its group. Any validator can put
    /// bytes into a block that claim its id, or a member without the true others.
    fn is_at(&self, block: &Block, index: usize) -> bool {
        let before = self.group.as_ref().and(self.transaction.group()).map_or(0, |own| own.index);
        let Some(first) = index.checked_sub(before) else { return false };
        let unit = self.unit();
        block.body[first..].iter().take(unit.len()).eq(unit.iter().map(|it| it.bytes()))
    }
}

/// A batch that is appended to the log.
pub(super) struct TakenBatch {
    pub(super) batch: Batch,
    entry_ids: Vec<EntryId>,
}

/// A pending transaction whose copy a block refused because an earlier block has it.
pub(super) struct Duplicate {
    pub(super) id: TransactionId,
    pub(super) place: Place,
    pub(super) refusal: RecordedRefusal,
}

/// The effect of a block on the mempool.
#[derive(Default)]
pub(super) struct BlockEffect {
    /// The committed transactions, and how long each was pending.
    pub(super) waited: Vec<(Duration, TransactionId)>,
    /// The receivers of the committed transactions, which the caller answers.
    pub(super) committed: Vec<(Waiters, Place)>,
    pub(super) duplicates: Vec<Duplicate>,
}

/// The state of the mempool.
pub(super) struct MempoolState {
    limits: MempoolLimits,
    fingerprints: Fingerprints,
    pending: HashMap<TransactionId, Pending>,
    /// If two transactions have the same fingerprint (probability 2^-64), only the later one is
    /// found here. The other is verified again.
    by_fingerprint: HashMap<u64, TransactionId>,
    /// The first pending transaction that spends each output. Its size is bounded by the bytes of
    /// the pending transactions.
    spending: HashMap<OutputReference, TransactionId>,
    /// The first pending transaction that declares each version of a class.
    declaring: HashMap<Prerequisite, TransactionId>,
    pub(super) held: HeldMembers,
    /// Entries that wait to be appended to the log.
    queue: FairQueue<EntryId>,
    /// The usage of each client that has a pending transaction.
    clients: HashMap<ClientId, Usage>,
    /// Entries in the log that no block has decided yet, by position.
    in_log: BTreeMap<Position, Vec<EntryId>>,
    /// Entries that blocks have passed without a decision, by serial. Concurrent appends can reach
    /// the log in any order, so an entry stays here while it could overtake one of its inputs again.
    deferred: BTreeMap<u64, TransactionId>,
    /// Entries in order of arrival.
    by_age: VecDeque<(Instant, EntryId)>,
    bytes: usize,
    /// Blocks have decided the log up to this position.
    decided_to: Position,
    serial: u64,
    /// The load at the last block that committed a pending transaction, and until when it counts.
    load: Option<(Load, Instant)>,
    closed: bool,
}

impl MempoolState {
    pub(super) fn new(limits: MempoolLimits) -> Self {
        Self {
            limits,
            fingerprints: Fingerprints::default(),
            pending: HashMap::new(),
            by_fingerprint: HashMap::new(),
            spending: HashMap::new(),
            declaring: HashMap::new(),
            held: HeldMembers::default(),
            queue: FairQueue::default(),
            clients: HashMap::new(),
            in_log: BTreeMap::new(),
            deferred: BTreeMap::new(),
            by_age: VecDeque::new(),
            bytes: 0,
            decided_to: Position(0),
            serial: 0,
            load: None,
            closed: false,
        }
    }

    pub(super) fn fingerprints(&self) -> Fingerprints {
        self.fingerprints.clone()
    }

    pub(super) fn waiting(&self) -> usize {
        self.pending.len()
    }

    pub(super) fn load(&self, now: Instant) -> Load {
        self.load.filter(|(_, until)| now <= *until).map(|(load, _)| load).unwrap_or_default()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_pending(&self, id: &TransactionId) -> bool {
        self.pending.contains_key(id)
    }

    pub(super) fn pending(&self, id: &TransactionId) -> Option<Arc<Admitted>> {
        self.pending.get(id).map(|pending| Arc::clone(&pending.transaction))
    }

    pub(super) fn prerequisite(&self, wanted: Prerequisite) -> Option<TransactionId> {
        match wanted {
            Prerequisite::Transaction(id) => self.pending.get(&id)?.is_checked.then_some(id),
            Prerequisite::Class(_) => self.declaring.get(&wanted).copied(),
        }
    }

    /// The pending transactions on which an entry, or another member of its group, depends.
    fn pending_prerequisites(&self, entry: &Pending) -> impl Iterator<Item = TransactionId> {
        let all =
            entry.unit().iter().flat_map(|transaction| Prerequisite::required_by(transaction));
        all.filter_map(|wanted| self.prerequisite(wanted))
    }

    pub(super) fn spender(
        &self,
        transaction: &Admitted,
    ) -> Option<(OutputReference, TransactionId)> {
        let spent = transaction.inputs().iter().filter_map(|input| input.spends);
        spent
            .filter_map(|output| Some((output, *self.spending.get(&output)?)))
            .find(|(_, by)| *by != transaction.id())
    }

    pub(super) fn by_fingerprint(&self, fingerprint: u64) -> Option<Arc<Admitted>> {
        let id = self.by_fingerprint.get(&fingerprint)?;
        let pending = self.pending.get(id)?;
        if let Some(trace) = &pending.trace {
            trace.reach(TraceStage::Read);
        }
        Some(Arc::clone(&pending.transaction))
    }

    /// Adds all transactions or none. For a transaction that is pending already, only the receiver
    /// is added.
    pub(super) fn enter(
        &mut self,
        entries: Vec<Insertion>,
        fingerprints: Vec<u64>,
        priority: Priority,
        now: Instant,
    ) -> Result<(), Busy> {
        if self.closed {
            for waiter in entries.into_iter().filter_map(|entry| entry.waiter.or(entry.certifier)) {
                let _ = waiter.send(SubmitOutcome::Unknown);
            }
            return Ok(());
        }
        let sizes = self.sizes_of(&entries);
        let new = || sizes.iter().flatten();
        if !self.has_room(priority, Usage { transactions: new().count(), bytes: new().sum() }) {
            return Err(Busy { waiting: self.pending.len(), retry_after_s: 1 });
        }
        for ((entry, fingerprint), size) in entries.into_iter().zip(fingerprints).zip(sizes) {
            let added = self.add(entry, priority.client(), (fingerprint, size.unwrap_or(0)), now);
            match (added, priority) {
                (None, _) => {}
                (Some(entry_id), Priority::Normal(_)) => self.enqueue(entry_id),
                (Some(entry_id), Priority::First) => self.queue.push_first(entry_id),
            }
        }
        Ok(())
    }

    fn has_room(&self, priority: Priority, wanted: Usage) -> bool {
        let own = self.clients.get(&priority.client()).copied().unwrap_or_default();
        let total = Usage { transactions: self.pending.len(), bytes: self.bytes };
        let fits = |limit, of: fn(Usage) -> usize| match priority {
            Priority::Normal(_) => has_room(limit, of(total), of(own), of(wanted)),
            Priority::First => {
                of(total) + of(wanted) <= with_overflow(limit).saturating_add(of(RESERVE))
            }
        };
        fits(self.limits.transactions, |it| it.transactions)
            && fits(self.limits.bytes, |it| it.bytes)
    }

    /// Queues an entry in the turn of its client, and after its prerequisites from other clients.
    fn enqueue(&mut self, entry_id: EntryId) {
        let pending = &self.pending[&entry_id.0];
        let after = if self.queue.ends_with(pending.client) {
            None
        } else {
            self.pending_prerequisites(pending).map(|id| self.pending[&id].turn).max()
        };
        let pending = self.pending.get_mut(&entry_id.0).expect("it was found above");
        pending.turn =
            self.queue.push(pending.client, pending.cost(), after.unwrap_or_default(), entry_id);
    }

    /// What each entry takes of the limit on bytes; `None` if it is pending already. A group has its own copy
    /// of every member, so its first new member counts for all.
    fn sizes_of(&self, entries: &[Insertion]) -> Vec<Option<usize>> {
        let mut members = HashSet::new();
        let mut counted = None;
        let sizes = entries.iter().map(|Insertion { transaction, group, .. }| match group {
            _ if self.is_pending(&transaction.id()) => None,
            None => Some(transaction.bytes().len()),
            Some(_) if !members.insert(transaction.id()) => None,
            Some(group) if counted.replace(group).is_some_and(|it| Arc::ptr_eq(it, group)) => {
                Some(0)
            }
            Some(group) => Some(group.iter().map(|it| it.bytes().len()).sum()),
        });
        sizes.collect()
    }

    /// Holds a member of a group, and returns the claims in that group. There are none if the member is
    /// pending with its group. A copy that is pending alone does not count, because a block will refuse it.
    pub(super) fn hold(
        &mut self,
        claim: &Claim,
        hashes: Option<Vec<Hash>>,
        waiter: oneshot::Sender<SubmitOutcome>,
        now: Instant,
    ) -> Result<Vec<Claim>, GroupError> {
        match self.pending.get_mut(&claim.transaction.id()).filter(|it| it.group.is_some()) {
            Some(pending) => add_waiters(&mut pending.waiters, [waiter]),
            None if self.closed => answer(vec![waiter], &SubmitOutcome::Unknown),
            None => return self.held.add(claim, hashes, waiter, now),
        }
        Ok(Vec::new())
    }

    /// Returns the new entry, which the caller queues. A transaction that is pending only gets the receivers.
    fn add(
        &mut self,
        entry: Insertion,
        client: ClientId,
        (fingerprint, bytes): (u64, usize),
        now: Instant,
    ) -> Option<EntryId> {
        let Insertion { transaction, group, waiter, certifier, trace } = entry;
        if let Some(trace) = &trace {
            trace.reach(TraceStage::Admitted);
        }
        let id = transaction.id();
        let is_checked = certifier.is_none();
        // A member that is submitted alone, as by an observer, does not replace the one that is held.
        let mut waiters = if group.is_some() { self.held.remove(&id) } else { Waiters::new() };
        waiters.extend(waiter);
        if let Some(pending) = self.pending.get_mut(&id) {
            pending.is_checked |= is_checked;
            add_waiters(&mut pending.waiters, waiters);
            add_waiters(&mut pending.certifiers, certifier);
            pending.group = pending.group.take().or(group);
            if let Some(trace) = trace {
                trace.joined();
            }
            return None;
        }
        self.serial += 1;
        let entry_id = (id, self.serial);
        self.bytes += bytes;
        let usage = self.clients.entry(client).or_default();
        usage.transactions += 1;
        usage.bytes += bytes;
        self.by_fingerprint.insert(fingerprint, id);
        if is_checked {
            for output in transaction.inputs().iter().filter_map(|input| input.spends) {
                self.spending.entry(output).or_insert(id);
            }
            if let Some(class) = Prerequisite::declared_by(&transaction) {
                self.declaring.entry(class).or_insert(id);
            }
        }
        self.by_age.push_back((now, entry_id));
        let certifiers = certifier.into_iter().collect();
        let serial = self.serial;
        let appends = 0;
        let since = now;
        let pending = Pending {
            transaction,
            group,
            waiters,
            certifiers,
            is_checked,
            bytes,
            client,
            turn: Turn::default(),
            fingerprint,
            serial,
            appends,
            oversized: 0,
            since,
            trace,
        };
        self.pending.insert(id, pending);
        Some(entry_id)
    }

    fn pending_entry(&self, (id, serial): &EntryId) -> Option<&Pending> {
        self.pending.get(id).filter(|pending| pending.serial == *serial)
    }

    fn is_current(&self, entry_id: &EntryId) -> bool {
        self.pending_entry(entry_id).is_some()
    }

    /// Takes the next batch from the queue, within the limits of the log; empty when nothing is
    /// queued.
    pub(super) fn take(&mut self) -> TakenBatch {
        self.take_within(BATCH_TRANSACTIONS_MAX, BATCH_BYTES_MAX - BATCH_HEAD_BYTES, LENGTH_BYTES)
    }

    /// The same within other limits. Each transaction takes `overhead` bytes beside its own.
    pub(super) fn take_within(&mut self, count: usize, room: usize, overhead: usize) -> TakenBatch {
        let mut batch = Batch::default();
        let mut entry_ids = Vec::new();
        let mut bytes = 0;
        let mut previous = None;
        let mut steps = StepSum::default();
        while let Some(entry_id) = self.queue.front().copied() {
            let (id, serial) = entry_id;
            if let Some(pending) = self.pending.get_mut(&id).filter(|p| p.serial == serial) {
                let added = pending.added_after(previous.as_ref());
                let size: usize = added.iter().map(|it| it.bytes().len() + overhead).sum();
                // Batches have shrunk since this group was admitted, because validators have joined.
                if added.len() > count || size > room {
                    self.resolve(&id, &SubmitOutcome::Unknown);
                    continue;
                }
                if batch.transactions.len() + added.len() > count || bytes + size > room {
                    break;
                }
                if !added.is_empty() {
                    added.iter().for_each(|it| steps.add(it.steps()));
                    steps.add(pending.reserve());
                    if steps.total() > BATCH_STEPS_MAX && !batch.transactions.is_empty() {
                        break;
                    }
                }
                batch.transactions.extend(added.iter().map(|it| Arc::clone(it.bytes())));
                previous.clone_from(&pending.group);
                bytes += size;
                pending.appends += 1;
                if let Some(trace) = &pending.trace {
                    trace.taken(pending.appends);
                }
                entry_ids.push(entry_id);
            }
            self.queue.pop();
        }
        TakenBatch { batch, entry_ids }
    }

    fn entries_of<'s>(&'s self, taken: &'s TakenBatch) -> impl Iterator<Item = &'s Pending> {
        taken.entry_ids.iter().filter_map(|entry_id| self.pending_entry(entry_id))
    }

    /// The transactions of a batch that are still pending, with their whole groups.
    pub(super) fn transactions_of(&self, taken: &TakenBatch) -> Vec<Arc<Admitted>> {
        let mut transactions = Vec::with_capacity(taken.entry_ids.len());
        let mut previous = None;
        for pending in self.entries_of(taken) {
            transactions.extend_from_slice(pending.added_after(previous));
            previous = pending.group.as_ref();
        }
        transactions
    }

    /// Records that a batch has left on the direct path.
    pub(super) fn sent(&self, taken: &TakenBatch) {
        for trace in self.entries_of(taken).filter_map(|pending| pending.trace.as_ref()) {
            trace.reach(TraceStage::Appended);
        }
    }

    /// Records that a batch took too many steps for a block.
    pub(super) fn note_oversized(&mut self, taken: &TakenBatch) {
        for (id, serial) in &taken.entry_ids {
            if let Some(pending) = self.pending.get_mut(id).filter(|it| it.serial == *serial) {
                pending.oversized += 1;
            }
        }
    }

    /// No further block takes transactions from this batch. Returns how many are queued again.
    pub(super) fn returned(&mut self, taken: &TakenBatch) -> u64 {
        if self.entries_of(taken).next().is_none() {
            return 0;
        }
        self.defer(taken.entry_ids.iter().copied());
        self.queue_deferred()
    }

    /// The part of a batch that is still pending.
    pub(super) fn still_waiting(&self, mut taken: TakenBatch) -> TakenBatch {
        taken.entry_ids.retain(|entry_id| self.is_current(entry_id));
        let transactions = self.transactions_of(&taken);
        taken.batch.transactions = transactions.iter().map(|it| Arc::clone(it.bytes())).collect();
        taken
    }

    /// Records that the log has a batch. Returns how many of its transactions are queued again,
    /// because the block for that position was stored without them before the append returned.
    pub(super) fn appended(&mut self, taken: &TakenBatch, position: Position) -> u64 {
        let is_in = |entry_id: &&EntryId| {
            let Some(pending) = self.pending_entry(entry_id) else { return false };
            if let Some(trace) = &pending.trace {
                trace.appended(position);
            }
            true
        };
        let entry_ids: Vec<EntryId> = taken.entry_ids.iter().filter(is_in).copied().collect();
        if position <= self.decided_to {
            self.defer(entry_ids);
            return self.queue_deferred();
        }
        if !entry_ids.is_empty() {
            self.in_log.entry(position).or_default().extend(entry_ids);
        }
        0
    }

    /// No further block takes transactions from the log. Returns how many are queued again.
    pub(super) fn log_replaced(&mut self) -> u64 {
        let left = std::mem::take(&mut self.in_log).into_values().flatten();
        let left: Vec<EntryId> = left.filter(|entry_id| self.is_current(entry_id)).collect();
        let again = left.len() as u64;
        left.into_iter().for_each(|entry_id| self.enqueue(entry_id));
        again
    }

    /// Processes a stored block. The caller resolves its duplicates, and then calls
    /// [`Self::queue_deferred`].
    pub(super) fn decided(
        &mut self,
        block: &Block,
        ids: &[Option<TransactionId>],
        seen: &DecisionTimes,
        now: Instant,
    ) -> BlockEffect {
        let mut decided = BlockEffect::default();
        let pending_before = self.pending.len();
        let duplicate = Refusal::Duplicate(TransactionId::default()).number();
        for ((outcome, id), index) in block.outcomes.iter().zip(ids).zip(0..) {
            let Some(id) = id else { continue };
            let place = Place { height: block.header.height, index };
            let Some(pending) = self.pending.get(id) else {
                if *outcome == Outcome::Committed {
                    answer(self.held.remove(id), &SubmitOutcome::Committed(place));
                }
                continue;
            };
            if *outcome != Outcome::Committed && !pending.is_at(block, index as usize) {
                continue;
            }
            if let Some(trace) = &pending.trace {
                trace.stored(place, block.certificate.round, seen);
            }
            match outcome {
                Outcome::Committed => {
                    decided.waited.push((now.saturating_duration_since(pending.since), *id));
                    let waiters = self.remove(id, &SubmitOutcome::Committed(place));
                    decided.committed.push((waiters, place));
                }
                Outcome::Refused(refusal) if refusal.number == duplicate => {
                    let pending = self.pending.get_mut(id).expect("it was found above");
                    let certifiers = std::mem::take(&mut pending.certifiers);
                    answer(certifiers, &SubmitOutcome::Refused(place, refusal.clone()));
                    let refusal = refusal.clone();
                    decided.duplicates.push(Duplicate { id: *id, place, refusal });
                }
                // The log has it before the one that it depends on. It is deferred below.
                Outcome::Refused(refusal)
                    if (pending.group.is_some() || Prerequisite::may_cause(refusal.number))
                        && self.pending_prerequisites(pending).next().is_some() => {}
                Outcome::Refused(refusal) => {
                    self.resolve(id, &SubmitOutcome::Refused(place, refusal.clone()));
                }
            }
        }
        if let Some(&(latency, _)) = decided.waited.iter().max() {
            let until = now + (2 * latency).min(LOAD_LIFETIME_MAX);
            self.load = Some((Load { pending: pending_before, latency }, until));
        }
        self.decided_to = self.decided_to.max(block.header.order_to);
        let later = self.in_log.split_off(&self.decided_to.next());
        let passed_by = std::mem::replace(&mut self.in_log, later);
        self.defer(passed_by.into_values().flatten());
        decided
    }

    fn defer(&mut self, entry_ids: impl IntoIterator<Item = EntryId>) {
        for (id, serial) in entry_ids {
            if self.is_current(&(id, serial)) {
                self.deferred.insert(serial, id);
            }
        }
    }

    /// Queues the deferred entries whose prerequisites are decided or are queued here before them, in order
    /// of arrival. Returns their number.
    pub(super) fn queue_deferred(&mut self) -> u64 {
        let mut queued = HashSet::new();
        for (serial, id) in std::mem::take(&mut self.deferred) {
            let Some(pending) = self.pending_entry(&(id, serial)) else { continue };
            if self.pending_prerequisites(pending).any(|before| !queued.contains(&before)) {
                self.deferred.insert(serial, id);
            } else if pending.appends >= APPENDS_MAX {
                self.resolve(&id, &SubmitOutcome::Unknown);
            } else {
                self.enqueue((id, serial));
                queued.insert(id);
            }
        }
        queued.len() as u64
    }

    /// Sends the outcome to all receivers of a transaction and removes it.
    pub(super) fn resolve(&mut self, id: &TransactionId, outcome: &SubmitOutcome) {
        answer(self.remove(id, outcome), outcome);
    }

    /// Removes a transaction, and returns its receivers. A held copy stays if its group can still be committed.
    fn remove(&mut self, id: &TransactionId, outcome: &SubmitOutcome) -> Waiters {
        let Some(mut pending) = self.pending.remove(id) else { return Waiters::new() };
        self.bytes -= pending.bytes;
        let usage = self.clients.get_mut(&pending.client).expect("it has this transaction");
        usage.transactions -= 1;
        usage.bytes -= pending.bytes;
        if usage.transactions == 0 {
            self.clients.remove(&pending.client);
        }
        if self.by_fingerprint.get(&pending.fingerprint) == Some(id) {
            self.by_fingerprint.remove(&pending.fingerprint);
        }
        for output in pending.transaction.inputs().iter().filter_map(|input| input.spends) {
            if self.spending.get(&output) == Some(id) {
                self.spending.remove(&output);
            }
        }
        if let Some(class) = Prerequisite::declared_by(&pending.transaction)
            && self.declaring.get(&class) == Some(id)
        {
            self.declaring.remove(&class);
        }
        if let Some(trace) = pending.trace {
            match outcome {
                SubmitOutcome::Committed(place) => trace.committed(*place),
                SubmitOutcome::Refused(place, why) => trace.refused(*place, why.code()),
                SubmitOutcome::Unknown => trace.given_up(),
            }
        }
        let is_settled = match outcome {
            SubmitOutcome::Committed(_) => true,
            SubmitOutcome::Refused(_, why) => why.number != Rule::GroupIncomplete as u16,
            SubmitOutcome::Unknown => false,
        };
        if is_settled {
            pending.waiters.extend(self.held.remove(id));
        }
        pending.waiters.extend(pending.certifiers);
        pending.waiters
    }

    /// Removes transactions that have been pending for too long.
    pub(super) fn expire(&mut self, now: Instant) {
        self.held.expire(now, self.limits.timeout);
        while let Some((since, entry_id)) = self.by_age.front().copied() {
            let is_current = self.is_current(&entry_id);
            if is_current && now.saturating_duration_since(since) < self.limits.timeout {
                break;
            }
            if is_current {
                self.resolve(&entry_id.0, &SubmitOutcome::Unknown);
            }
            self.by_age.pop_front();
        }
        // One old entry must not keep the ids of all later entries in memory.
        if self.by_age.len() > 2 * self.pending.len() + 1024 {
            let mut by_age = std::mem::take(&mut self.by_age);
            by_age.retain(|(_, entry_id)| self.is_current(entry_id));
            self.by_age = by_age;
        }
    }

    /// Resolves all transactions as unknown and accepts no more.
    pub(super) fn close(&mut self) {
        self.closed = true;
        self.held.expire(Instant::now(), Duration::ZERO);
        let ids: Vec<TransactionId> = self.pending.keys().copied().collect();
        for id in &ids {
            self.resolve(id, &SubmitOutcome::Unknown);
        }
        self.queue = FairQueue::default();
        self.in_log.clear();
        self.deferred.clear();
        self.by_age.clear();
    }
}
