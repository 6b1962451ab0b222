//! Event streams: decided transactions and blocks, in chain order, from any position of the chain.
//!
//! An [`EventStream`] is a position in the chain and a filter. It reads stored blocks when
//! its reader takes more events; there is no queue for each reader. So no event is lost, and a slow
//! reader delays neither other readers nor consensus. The events of recent blocks are cached and
//! shared, which is why streams do not read with `block_to_follow` as the indexes do.
//!
//! `position` defines positions, `events` serializes events, and `filter` selects them by the
//! `fields` of their transactions. The crate `api` sends them to clients.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cairn_ledger::ids::Height;
use parking_lot::Mutex;
use tokio::{
    sync::{OnceCell, OwnedSemaphorePermit, Semaphore, watch},
    time::{Instant, sleep_until},
};

use crate::{Query, StoreError};
use cairn_base::clock::Stopwatch;
use cairn_telemetry::metrics::Metrics;

pub mod events;
mod fields;
pub mod filter;
pub mod position;

#[cfg(test)]
mod tests;

pub use events::Portion;
pub use fields::TransactionFields;
pub use filter::{Details, Filter};
pub use position::{EventId, StreamPosition};

use events::BlockEvents;

/// Maximum size of a portion in bytes, beyond its first event. It bounds the memory of each reader.
const PORTION_BYTES: usize = 32 * 1024;

/// Number of blocks whose events are cached: the newest, which most readers need, and others that
/// were read recently. The events of a full block have about 2 MB, and 6 MB with its transactions.
const CACHED_BLOCKS_MAX: usize = 8;

/// A reader gets its position after this many blocks without a selected event.
const PROGRESS_BLOCKS: usize = 256;

/// Pause between attempts to read a block that is damaged here.
const DAMAGED_PAUSE: Duration = Duration::from_millis(500);

/// Limits of streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamLimits {
    /// Maximum number of concurrent streams of all kinds.
    pub streams: usize,
    /// How long a client may take to read what was sent.
    pub write_timeout: Duration,
    /// Time without events after which a client gets a keep-alive message.
    pub quiet: Duration,
    /// Time without data from a WebSocket client after which it is pinged. After the same time
    /// without an answer it is disconnected.
    pub silence: Duration,
    /// How many blocks a client of the BigchainDB stream may be behind.
    pub behind: u64,
}

impl Default for StreamLimits {
    fn default() -> Self {
        Self {
            streams: 2048,
            write_timeout: Duration::from_secs(10),
            quiet: Duration::from_secs(15),
            silence: Duration::from_secs(30),
            behind: 64,
        }
    }
}

/// The protocol of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamKind {
    /// BigchainDB's WebSocket.
    V1,
    /// Server-Sent Events.
    Sse,
    /// The WebSocket of API v2.
    WebSocket,
}

impl StreamKind {
    fn label(self) -> &'static str {
        match self {
            Self::V1 => "v1",
            Self::Sse => "sse",
            Self::WebSocket => "websocket",
        }
    }
}

/// Why a client was disconnected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisconnectReason {
    /// It did not read what was sent.
    Slow,
    /// It fell too many blocks behind.
    Behind,
    /// It did not answer a ping.
    Silent,
    /// A block could not be read.
    ReadError,
}

impl DisconnectReason {
    fn label(self) -> &'static str {
        match self {
            Self::Slow => "slow",
            Self::Behind => "behind",
            Self::Silent => "silent",
            Self::ReadError => "trouble",
        }
    }
}

/// The events of a block. The first stream that needs them reads the block, and the others wait for it.
type SharedEvents = Arc<OnceCell<Arc<BlockEvents>>>;

#[derive(Debug)]
struct CacheEntry {
    height: Height,
    details: Details,
    events: SharedEvents,
}

/// All streams of this validator.
#[derive(Debug)]
pub struct Streams {
    query: Arc<Query>,
    metrics: Arc<Metrics>,
    limits: StreamLimits,
    /// Each open stream holds one permit.
    slots: Arc<Semaphore>,
    /// Limits how many blocks are read concurrently, so that readers of the whole chain leave CPU
    /// time for consensus.
    block_reads: Semaphore,
    /// Events of recently used blocks, the last used first.
    recent: Mutex<VecDeque<CacheEntry>>,
}

impl Streams {
    /// Creates streams that read blocks from `query`.
    pub fn new(query: Arc<Query>, metrics: Arc<Metrics>, limits: StreamLimits) -> Arc<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Arc::new(Self {
            query,
            metrics,
            limits,
            slots: Arc::new(Semaphore::new(limits.streams)),
            block_reads: Semaphore::new((cores / 2).max(1)),
            recent: Mutex::default(),
        })
    }

    /// The limits with which the streams were created.
    pub fn limits(&self) -> &StreamLimits {
        &self.limits
    }

    /// Drops the cached events, which may have transactions that were erased since.
    pub fn clear_cache(&self) {
        self.recent.lock().clear();
    }

    /// Fails if a stream would need pruned blocks: those from `next` on, or those that created its assets.
    pub fn check_kept(
        &self,
        next: Option<StreamPosition>,
        filter: &Filter,
    ) -> Result<(), StoreError> {
        let to = self.query.pruned_to();
        let needs_pruned =
            filter.needed_details().asset || next.is_some_and(|next| next.height <= to);
        if needs_pruned && to > Height(0) {
            return Err(StoreError::Pruned { to });
        }
        Ok(())
    }

    /// Opens a stream that begins at `next`, or after the last stored block. Returns `None` when
    /// there are too many streams.
    pub fn follow(
        self: &Arc<Self>,
        kind: StreamKind,
        next: Option<StreamPosition>,
        filter: Filter,
    ) -> Option<EventStream> {
        let slot = Arc::clone(&self.slots).try_acquire_owned().ok()?;
        let heights = self.query.heights();
        let next =
            next.unwrap_or_else(|| StreamPosition::after(EventId::block(self.query.height())));
        self.metrics.streams.with_label_values(&[kind.label()]).inc();
        let quiet_until = Instant::now() + self.limits.quiet;
        let streams = Arc::clone(self);
        Some(EventStream {
            streams,
            kind,
            filter,
            heights,
            next,
            quiet_until,
            since_delivery: None,
            _slot: slot,
        })
    }

    /// The events of a stored block.
    async fn events_at(
        &self,
        height: Height,
        details: Details,
    ) -> Result<Arc<BlockEvents>, StoreError> {
        let shared = self.cache_entry(height, details);
        let events = shared.get_or_try_init(|| self.read_events(height, details)).await?;
        Ok(Arc::clone(events))
    }

    async fn read_events(
        &self,
        height: Height,
        details: Details,
    ) -> Result<Arc<BlockEvents>, StoreError> {
        let _permit = self.block_reads.acquire().await.expect("the semaphore is never closed");
        let query = Arc::clone(&self.query);
        let read = move || -> Result<Arc<BlockEvents>, StoreError> {
            let block = query.uncached_block(height)?;
            let block = block.ok_or_else(|| missing_block(height, "it is not there"))?;
            BlockEvents::new(&block, details, &query).map(Arc::new)
        };
        match tokio::task::spawn_blocking(read).await {
            Ok(events) => events,
            Err(_) => Err(missing_block(height, "reading it was given up")),
        }
    }

    /// Finds or adds the entry of a block, and moves it to the front of the cache.
    fn cache_entry(&self, height: Height, details: Details) -> SharedEvents {
        let mut recent = self.recent.lock();
        let index =
            recent.iter().position(|entry| entry.height == height && entry.details == details);
        let events = match index.and_then(|index| recent.remove(index)) {
            Some(entry) => entry.events,
            None => SharedEvents::default(),
        };
        recent.truncate(CACHED_BLOCKS_MAX - 1);
        recent.push_front(CacheEntry { height, details, events: Arc::clone(&events) });
        events
    }

    fn count_events(&self, kind: StreamKind, portion: &Portion) {
        self.metrics.stream_events.with_label_values(&[kind.label()]).inc_by(portion.count());
    }

    fn count_disconnect(&self, why: DisconnectReason) {
        self.metrics.stream_readers_dropped.with_label_values(&[why.label()]).inc();
    }
}

fn missing_block(height: Height, what: &str) -> StoreError {
    StoreError::Corrupt {
        path: "the chain".to_owned(),
        at: height.0,
        what: format!("block {height} was stored; {what}"),
    }
}

async fn wait_until_stored(heights: &mut watch::Receiver<Height>, height: Height) {
    let is_closed = heights.wait_for(|stored| *stored >= height).await.is_err();
    if is_closed {
        // The store is dropped only when the process ends.
        std::future::pending::<()>().await;
    }
}

/// The next message of a stream for its reader.
#[derive(Clone, Debug)]
pub enum StreamUpdate {
    /// Events that the filter has selected.
    Events(Portion),
    /// There was no selected event for a while. This is the id of the last event that was skipped.
    Progress(EventId),
}

/// A stream: a position in the chain and a filter.
#[derive(Debug)]
pub struct EventStream {
    streams: Arc<Streams>,
    kind: StreamKind,
    filter: Filter,
    heights: watch::Receiver<Height>,
    next: StreamPosition,
    /// The time at which the reader gets its position, if no event is selected before.
    quiet_until: Instant,
    /// Runs from the return of an update until the reader asks for the next.
    since_delivery: Option<Stopwatch>,
    _slot: OwnedSemaphorePermit,
}

impl EventStream {
    /// Waits for the next selected events. It can be cancelled without losing events.
    ///
    /// # Errors
    /// When a stored block cannot be read.
    pub async fn next_update(&mut self) -> Result<StreamUpdate, StoreError> {
        self.since_delivery = None;
        let mut skipped_blocks = 0;
        while skipped_blocks < PROGRESS_BLOCKS {
            let height = self.next.height;
            let quiet_until = self.quiet_until;
            tokio::select! {
                biased;
                () = wait_until_stored(&mut self.heights, height) => {}
                () = sleep_until(quiet_until) => break,
            }
            let block = match self.streams.events_at(height, self.filter.needed_details()).await {
                // The block is being fetched from a peer. The reader waits for it, and misses nothing.
                Err(error) if self.streams.query.is_being_fetched(&error) => {
                    if Instant::now() >= quiet_until {
                        break;
                    }
                    tokio::time::sleep(DAMAGED_PAUSE).await;
                    continue;
                }
                block => block?,
            };
            if let Some(portion) = self.take_portion(&block) {
                self.streams.count_events(self.kind, &portion);
                self.mark_delivered();
                return Ok(StreamUpdate::Events(portion));
            }
            skipped_blocks += 1;
        }
        self.mark_delivered();
        Ok(StreamUpdate::Progress(self.next.last_passed()))
    }

    fn mark_delivered(&mut self) {
        self.quiet_until = Instant::now() + self.streams.limits.quiet;
        self.since_delivery = Some(Stopwatch::start());
    }

    /// The next selected events of a block. Moves on to the next block when there are none left.
    fn take_portion(&mut self, block: &Arc<BlockEvents>) -> Option<Portion> {
        let count = block.count();
        let is_selected = |event: usize| match block.fields(event) {
            Some(fields) => self.filter.selects(fields),
            None => self.filter.blocks,
        };
        let next_block = StreamPosition::start_of(block.height().next());
        // For a position after the block's last transaction only the event of the block is left.
        let start = self.next.event.min(count - 1);
        let Some(first) = (start..count).find(|event| is_selected(*event)) else {
            self.next = next_block;
            return None;
        };
        let mut end = first + 1;
        let mut bytes = 0;
        while end < count {
            bytes += block.size(end);
            if bytes > PORTION_BYTES || !is_selected(end) {
                break;
            }
            end += 1;
        }
        self.next = if end < count {
            StreamPosition { height: block.height(), event: end }
        } else {
            next_block
        };
        Some(Portion { block: Arc::clone(block), events: first..end })
    }

    /// The id of the last event that was passed. A stream that begins after it continues here.
    pub fn last_passed(&self) -> EventId {
        self.next.last_passed()
    }

    /// Number of stored blocks whose events were not read yet.
    pub fn blocks_behind(&self) -> u64 {
        (self.heights.borrow().0 + 1).saturating_sub(self.next.height.0)
    }

    /// The limits that the sender of this stream has to enforce.
    pub fn limits(&self) -> StreamLimits {
        self.streams.limits
    }

    /// Closes the stream and counts the reason for which its client was disconnected.
    pub fn end(mut self, why: DisconnectReason) {
        self.since_delivery = None;
        self.streams.count_disconnect(why);
    }
}

impl Drop for EventStream {
    fn drop(&mut self) {
        self.streams.metrics.streams.with_label_values(&[self.kind.label()]).dec();
        // The connection was closed while the client had data to read, after more than `write_timeout`:
        // the client counts as too slow.
        let write_timeout = self.streams.limits.write_timeout;
        if self.since_delivery.take().is_some_and(|since| since.elapsed() >= write_timeout) {
            self.streams.count_disconnect(DisconnectReason::Slow);
        }
    }
}
