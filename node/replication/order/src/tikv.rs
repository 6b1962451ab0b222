//! The log in TiKV. It consists of slots in a key space of its own, and one validator writes at a
//! time.
//!
//! * [`slot`]: the value of a key. Slots follow one another without gaps, so the key of the next
//!   slot follows from all slots before it.
//! * [`lease`]: which validator writes. [`write`]: the writer gathers the batches that wait in its
//!   queue ([`append_queue`]) into a slot and inserts it under the next key, one slot at a time. A key is
//!   written once. So a writer that has lost the lease without noticing finds the key taken: this
//!   is the fencing.
//! * [`follow`]: the other validators receive slots from the writer when it inserts them. They read
//!   the slots that they missed from TiKV: when the writer mentions a newer one, and by polling. A
//!   validator that finds the lease free, or its holder deposed, takes it. Only a validator that is
//!   connected to a quorum and not deposed takes or keeps the lease.
//! * [`view`]: what this validator knows of the log. [`read`]: reads parts of it; older ones from
//!   TiKV.
//! * [`retention`]: each validator records up to which position its blocks contain the log. Slots that
//!   are no longer needed are deleted.
//! * [`other_writers`]: finds validators that write another log.
//!
//! An independent log waits for no block and for no other validator. Its reader begins at the end,
//! damaged slots are skipped, and the writer deletes what it has read itself.
//!
//! TiKV is trusted to keep what it acknowledged; its administrator is not trusted. Changed slots
//! are detected and reported by key, and blocks are decided by votes in any case.
//!
//! # What one liar gains
//!
//! A guest's messages are ignored, and its batches are declined. A validator gains this:
//!
//! | message | gain |
//! |---|---|
//! | hint | Reads from TiKV. With a higher term, the writer seems to be alive, and slots are read later. The status names the sender as the writer of another log. |
//! | slot | None, unless it is the writer: that can show members different slots, which delays blocks. |
//! | batch | It appends any bytes, past the API keys and rates of the others. Blocks refuse invalid transactions. |
//! | answer to a batch | A false position or writer delays a batch, and counts as not served. |
//!
//! A writer that drops batches loses the lease by [`crate::supervision`]. Whoever has access to TiKV can
//! take it again and again. Withdraw the access of a removed member.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{ChainId, Position},
    limits::BATCH_BYTES_MAX,
};
use cairn_tikv::{CallError, Space};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    task::JoinSet,
    time::Instant,
};

use self::{
    append_queue::AppendQueue,
    keys::{ChainKeys, Keys},
    other_writers::OtherWriters,
    slot::{NUMBER_MAX, SLOT_BYTES_MAX, Slot, SlotError},
    view::LogView,
};
pub use self::{
    prefix::Prefix,
    repair::{SlotState, delete_damaged_slot},
};
use super::{
    AppendError, Batch, Lead, Order, Ordered, ReadError,
    forward::{FORWARD, Forwarded, Forwarder, Transport},
    request_error::RequestError,
    supervision::Supervisor,
};
use cairn_mesh::{Decline, Peer, Service};

mod append_queue;
mod follow;
mod keys;
mod lease;
mod other_writers;
mod prefix;
mod purge;
mod read;
mod repair;
mod retention;
mod slot;
mod supervised;
mod view;
mod write;

#[cfg(test)]
mod tests;

/// The type of a message with the end of the log.
const HINT: u8 = 5;
/// The type of a message with a new slot.
const SLOT: u8 = 6;
/// How long a stopping validator waits for the release of its lease.
const LEAVE_WITHIN: Duration = Duration::from_secs(2);

/// The settings of the log.
pub struct TikvConfig {
    /// The key space of the chain. The log uses a part of it.
    pub space: Space,
    /// The chain. Slots and requests of other chains are rejected.
    pub chain: ChainId,
    /// The index of this validator in the current validator set.
    pub me: Peer,
    /// The number of validators.
    pub validators: u16,
    /// The last position that this validator's blocks contain.
    pub after: Position,
    /// The connections to the other validators.
    pub transport: Arc<dyn Transport>,
}

/// The settings of a log that is independent of blocks.
pub struct IndependentConfig {
    /// The prefix of the chain. The log claims it when TiKV answers.
    pub prefix: Arc<Prefix>,
    /// The chain. Slots and requests of other chains are rejected.
    pub chain: ChainId,
    /// The index of this validator in the current validator set.
    pub me: Peer,
    /// The number of validators.
    pub validators: u16,
    /// The connections to the other validators.
    pub transport: Arc<dyn Transport>,
}

/// Durations and limits that tests reduce.
#[derive(Clone, Copy, Debug)]
struct Tuning {
    /// A lease without a renewal for this time is free. Its holder stops writing after the same
    /// time.
    lease: Duration,
    renew: Duration,
    /// The interval between updates of the released position and deletions.
    retention: Duration,
    /// Younger slots are never deleted.
    age_min: Duration,
    /// After an insert that took longer, the writer checks whether the slot is above the deleted
    /// positions.
    trusted_insert: Duration,
    /// More than this is kept only until two thirds of the validators have it in blocks.
    retained_bytes: usize,
    retained_positions: u64,
    poll: PollIntervals,
}

/// The intervals at which a follower reads from TiKV.
#[derive(Clone, Copy, Debug)]
struct PollIntervals {
    /// While the log grows and there are no hints.
    short: Duration,
    /// While the log does not grow and there are no hints.
    long: Duration,
    /// While the writer sends hints, or after an error.
    idle: Duration,
    /// The log counts as growing for this time after a new slot.
    active: Duration,
    /// The writer sends a hint with each renewal. Without one for this time, it is down or
    /// disconnected.
    silent: Duration,
    /// The interval between reads of the lease.
    look: Duration,
    /// Additional delays, so that the followers do not all acquire a free lease at the same time.
    stagger: Duration,
}

// No slot may be deleted between the last time at which a writer held the lease and the end of an
// insert that it trusts without a check.
const _: () = assert!(
    TUNING.lease.as_secs() + TUNING.trusted_insert.as_secs() < TUNING.age_min.as_secs() / 2
);
const TUNING: Tuning = Tuning {
    lease: Duration::from_secs(3),
    renew: Duration::from_millis(750),
    retention: Duration::from_secs(1),
    age_min: Duration::from_secs(60),
    trusted_insert: Duration::from_secs(10),
    retained_bytes: 512 << 20,
    retained_positions: 1 << 16,
    poll: PollIntervals {
        short: Duration::from_millis(5),
        long: Duration::from_millis(100),
        idle: Duration::from_secs(1),
        active: Duration::from_secs(1),
        silent: Duration::from_secs(2),
        look: Duration::from_secs(1),
        stagger: Duration::from_millis(40),
    },
};

/// The last hint about the end of the log.
#[derive(Clone, Copy, Debug, Default)]
struct Hint {
    term: u64,
    end: u64,
    at: Option<Instant>,
}

/// The writer, as far as this validator knows.
#[derive(Clone, Copy, Debug, Default)]
struct WriterInfo {
    holder: Option<Peer>,
    term: u64,
    leading: bool,
}

/// The state that all tasks share.
struct Inner {
    keys: Box<dyn Keys>,
    tuning: Tuning,
    forwarder: Forwarder,
    /// Whether no block names the positions of the log.
    is_independent: bool,
    view: LogView,
    append_queue: AppendQueue,
    known: Mutex<WriterInfo>,
    /// When the lease was last seen to change.
    renewal: Mutex<Option<Instant>>,
    supervisor: Arc<Supervisor>,
    hint: Mutex<Hint>,
    hinted: Notify,
    other_writers: Mutex<OtherWriters>,
    last_error: Mutex<Option<String>>,
    stopping: watch::Sender<bool>,
}

impl Inner {
    fn me(&self) -> Peer {
        self.forwarder.me
    }

    fn chain(&self) -> &ChainId {
        &self.forwarder.chain
    }

    /// Why this validator may not hold the lease, if it may not.
    fn unfit_because(&self) -> Option<&'static str> {
        if self.supervisor.is_deposed(self.me()) {
            return Some("it is deposed");
        }
        (!self.forwarder.has_quorum()).then_some("it is not connected to a quorum")
    }

    /// Records the writer.
    fn set_writer(&self, holder: Option<Peer>, term: u64, leading: bool) {
        *self.known.lock() = WriterInfo { holder, term, leading };
    }

    /// Records the result of a call, and logs changes between success and failure.
    fn record_result<T>(&self, result: Result<T, CallError>) -> Result<T, CallError> {
        let mut last_error = self.last_error.lock();
        match &result {
            Ok(_) => {
                if last_error.take().is_some() {
                    tracing::info!(target: "cairn_node::order::tikv", "the log's TiKV answers again");
                }
            }
            Err(error) => {
                if last_error.is_none() {
                    tracing::warn!(target: "cairn_node::order::tikv", %error, "the log waits for TiKV");
                }
                *last_error = Some(error.to_string());
            }
        }
        result
    }

    /// Records and logs that the log is damaged.
    fn alarm(&self, what: String) {
        if self.view.raise_alarm(what.clone()) {
            tracing::error!(target: "cairn_node::order::tikv", alarm = what, "the log in TiKV is not what was written");
        }
    }

    /// The current problem, if there is one.
    fn problem(&self) -> Option<String> {
        self.view.alarm().or_else(|| self.last_error.lock().clone())
    }

    /// Sends the end of the log to the other validators.
    fn broadcast_hint(&self, term: u64) {
        let mut writer = Writer::tagged(self.chain().as_bytes());
        writer.u8(HINT).u64(term).u64(self.view.end().borrow().0);
        self.forwarder.transport.send_to_all(Bytes::from(writer.finish()));
    }

    /// Sends a new slot to the other validators, so that they need not read it.
    fn broadcast_slot(&self, first: u64, value: &[u8]) {
        let mut writer = Writer::tagged(self.chain().as_bytes());
        writer.u8(SLOT).u64(first).bytes(value);
        self.forwarder.transport.send_to_all(Bytes::from(writer.finish()));
    }

    /// Appends a batch if this validator is the writer.
    async fn append_here(&self, batch: Bytes, within: Duration) -> Forwarded {
        let known = *self.known.lock();
        let elsewhere =
            known.holder.filter(|it| *it != self.me() && !self.supervisor.is_deposed(*it));
        match self.append_queue.put(batch) {
            Err(Forwarded::NotLeader(_)) => Forwarded::NotLeader(elsewhere),
            Err(refused) => refused,
            Ok(answered) => match tokio::time::timeout(within, answered).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(_)) | Err(_) => Forwarded::Unknown,
            },
        }
    }
}

/// The log in TiKV.
pub struct Tikv {
    inner: Arc<Inner>,
    tasks: tokio::sync::Mutex<JoinSet<()>>,
}

impl Tikv {
    /// Begins to follow the log, and to write it if no other validator does. The service handles
    /// [`cairn_mesh::Channel::Order`]; register it before the mesh starts. TiKV may be unreachable.
    pub fn open(config: TikvConfig) -> (Arc<Self>, Arc<dyn Service>) {
        let TikvConfig { space, chain, me, validators, after, transport } = config;
        let keys = Box::new(ChainKeys::Claimed(space));
        let forwarder = Forwarder { chain, me, validators, transport };
        let (tikv, receiver) = Self::open_tuned(keys, forwarder, Some(after), TUNING);
        (tikv, receiver)
    }

    /// Like [`Tikv::open`], for a log that is independent of blocks.
    pub fn open_independent(config: IndependentConfig) -> (Arc<Self>, Arc<dyn Service>) {
        let IndependentConfig { prefix, chain, me, validators, transport } = config;
        let keys = Box::new(ChainKeys::Unclaimed(prefix));
        let forwarder = Forwarder { chain, me, validators, transport };
        let (tikv, receiver) = Self::open_tuned(keys, forwarder, None, TUNING);
        (tikv, receiver)
    }

    /// `blocks` is the last position in this validator's blocks; `None` for an independent log.
    fn open_tuned(
        keys: Box<dyn Keys>,
        forwarder: Forwarder,
        blocks: Option<Position>,
        tuning: Tuning,
    ) -> (Arc<Self>, Arc<Receiver>) {
        let (supervisor, trials) = Supervisor::new(forwarder.clone());
        let inner = Arc::new(Inner {
            keys,
            tuning,
            forwarder,
            is_independent: blocks.is_none(),
            view: LogView::after(blocks.unwrap_or_default().0),
            append_queue: AppendQueue::default(),
            known: Mutex::default(),
            renewal: Mutex::default(),
            supervisor,
            hint: Mutex::default(),
            hinted: Notify::new(),
            other_writers: Mutex::new(OtherWriters::new(tuning.lease)),
            last_error: Mutex::default(),
            stopping: watch::channel(false).0,
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(run(Arc::clone(&inner)));
        tasks.spawn(retention::run(Arc::clone(&inner)));
        let supervising = Arc::clone(&inner.supervisor).run(Arc::clone(&inner) as _, trials);
        let mut stopping = inner.stopping.subscribe();
        tasks.spawn(async move {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => {}
                () = supervising => {}
            }
        });
        let receiver = Arc::new(Receiver(Arc::clone(&inner)));
        (Arc::new(Self { inner, tasks: tokio::sync::Mutex::new(tasks) }), receiver)
    }
}

/// Alternates between following and writing.
async fn run(inner: Arc<Inner>) {
    while let Some(lease) = follow::until_lease_acquired(&inner).await {
        write::lead(&inner, lease).await;
    }
}

#[async_trait::async_trait]
impl Order for Tikv {
    async fn append(&self, batch: &Batch) -> Result<Position, AppendError> {
        self.inner.supervisor.append(Arc::clone(&self.inner) as _, batch).await
    }

    async fn read(&self, after: Position, most_bytes: usize) -> Result<Vec<Ordered>, ReadError> {
        self.inner.read(after, most_bytes).await
    }

    fn end(&self) -> watch::Receiver<Position> {
        self.inner.view.end().subscribe()
    }

    async fn release(&self, up_to: Position) {
        self.inner.view.release(up_to.0);
    }

    fn is_durable_here(&self) -> bool {
        false
    }

    fn deposed(&self) -> Vec<Peer> {
        self.inner.supervisor.deposed()
    }

    fn other_writers(&self) -> Vec<Peer> {
        self.inner.other_writers.lock().at(Instant::now())
    }

    fn lead(&self, _reachable: &[Peer]) -> Lead {
        if let Some(why) = self.inner.problem() {
            return Lead::Unknown(why);
        }
        let known = *self.inner.known.lock();
        // The writer sends a hint with each renewal of its lease.
        let lease = self.inner.tuning.lease;
        let hinted = self.inner.hint.lock().at.is_some_and(|at| at.elapsed() < lease);
        match known.holder {
            Some(_) if known.leading => Lead::Here,
            Some(holder) if hinted && holder != self.inner.me() => Lead::There(holder),
            _ => Lead::Unknown("the log has no known writer".to_owned()),
        }
    }

    fn term(&self) -> u64 {
        self.inner.known.lock().term
    }

    fn describe(&self) -> String {
        let known = *self.inner.known.lock();
        let role = if known.leading { "writes" } else { "follows" };
        let holder = match known.holder {
            None => "unknown".to_owned(),
            Some(holder) => format!("validator {holder}"),
        };
        let end = *self.inner.view.end().borrow();
        let line =
            format!("tikv {role}, writer {holder}, epoch {}, last position {end}", known.term);
        match self.inner.problem() {
            None => line,
            Some(problem) => format!("{line}; {problem}"),
        }
    }

    async fn stop(&self) {
        self.inner.stopping.send_replace(true);
        let mut tasks = self.tasks.lock().await;
        let ended = async { while tasks.join_next().await.is_some() {} };
        if tokio::time::timeout(LEAVE_WITHIN, ended).await.is_err() {
            tasks.shutdown().await;
        }
        self.inner.append_queue.close();
    }
}

/// The service for [`cairn_mesh::Channel::Order`].
struct Receiver(Arc<Inner>);

impl Receiver {
    fn reader<'a>(&self, bytes: &'a [u8]) -> Result<Reader<'a>, DecodeError> {
        let mut reader = Reader::new("log message", bytes);
        if &reader.array::<32>()? == self.0.chain().as_bytes() {
            Ok(reader)
        } else {
            Err(reader.malformed())
        }
    }

    fn receive(&self, from: Peer, bytes: &[u8]) -> Result<Hint, SlotError> {
        let mut reader = self.reader(bytes)?;
        let malformed = reader.malformed();
        match reader.u8()? {
            HINT => {
                let term = reader.u64()?;
                let end = reader.u64()?;
                reader.finish()?;
                if term > NUMBER_MAX || end > NUMBER_MAX {
                    return Err(malformed.into());
                }
                Ok(Hint { term, end, at: Some(Instant::now()) })
            }
            SLOT => {
                let first = reader.u64()?;
                let value = reader.bytes(SLOT_BYTES_MAX)?;
                reader.finish()?;
                Ok(self.receive_slot(from, Slot::decode(self.0.chain(), first, value.to_vec())?))
            }
            _ => Err(malformed.into()),
        }
    }

    /// Adds a slot that was received from the writer, if it is the next one of its term. The first
    /// slot of a term is always read from TiKV, which proves that the writer held the lease. A
    /// malicious writer gains nothing: validators vote on the content of blocks, and the next
    /// writer continues at the end of the log in TiKV.
    fn receive_slot(&self, from: Peer, slot: Slot) -> Hint {
        let Inner { known, view, .. } = &*self.0;
        let term = slot.term;
        let end = slot.last();
        let known = *known.lock();
        let by_the_writer = known.holder == Some(from) && slot.writer == from && !known.leading;
        if by_the_writer && known.term == term && view.term() == term {
            view.take(slot);
        }
        Hint { term, end, at: Some(Instant::now()) }
    }

    fn batch(&self, request: &Bytes) -> Result<Bytes, DecodeError> {
        let mut reader = self.reader(request)?;
        if reader.u8()? != FORWARD {
            return Err(reader.malformed());
        }
        let batch = Bytes::copy_from_slice(reader.bytes(BATCH_BYTES_MAX)?);
        reader.finish()?;
        Ok(batch)
    }
}

#[async_trait::async_trait]
impl Service for Receiver {
    /// A hint only causes a read. Its content is not trusted.
    fn notify(&self, from: Peer, message: Bytes) {
        if from >= self.0.forwarder.validators || self.0.supervisor.receive(from, &message) {
            return;
        }
        match self.receive(from, &message) {
            Ok(hint) => {
                let known = *self.0.known.lock();
                let lease = self.0.tuning.lease;
                let is_renewed = self.0.renewal.lock().is_some_and(|at| at.elapsed() < lease);
                let writer = known.holder.filter(|_| is_renewed);
                self.0.other_writers.lock().record(from, writer, Instant::now());
                // Only the writer knows the end. A new one first sends a higher term.
                if known.holder != Some(from) && hint.term <= known.term {
                    return;
                }
                *self.0.hint.lock() = hint;
                self.0.hinted.notify_one();
            }
            Err(error) => {
                tracing::debug!(target: "cairn_node::order::tikv", from, %error, "a hint makes no sense")
            }
        }
    }

    async fn answer(&self, from: Peer, request: Bytes) -> Result<Bytes, Decline> {
        if from >= self.0.forwarder.validators {
            return Err(RequestError::NotValidator.into());
        }
        let batch = self.batch(&request)?;
        Ok(self.0.append_here(batch, super::forward::APPEND_WITHIN).await.encode())
    }
}
