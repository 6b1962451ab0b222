//! Event streams: decided transactions and blocks, in chain order, from any position of the chain.
//!
//! A [`EventStream`] is a stream: a position in the chain and a filter. It reads stored blocks when
//! its reader takes more events; there is no queue for each reader. So no event is lost, and a slow
//! reader delays neither other readers nor consensus. The events of recent blocks are cached and
//! shared, which is why streams do not read with `block_to_follow` as the indexes do.
//!
//! `position` defines positions, `events` serializes events, `filter` selects them.
//! The `api` module sends them to clients.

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
pub mod filter;
pub mod position;

#[cfg(test)]
mod tests;

pub use events::Portion;
pub use filter::{Details, Filter};
pub use position::{EventId, StreamPosition};

use events::BlockEvents;

/// Maximum size of a portion in bytes, beyond its first event. It bounds the memory of each reader.
const PORTION_BYTES: usize = 32 * 1024;

/// Number of blocks whose events are cached: the newest, which most readers need, and others that
/// were read recently. The events of a full block have about 2 MB, and 6 MB with its transactions.
const BLOCKS_KEPT: usize = 8;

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

/// The events of a block, or the task that makes them.
type SharedEvents = Arc<OnceCell<Arc<BlockEvents>>>;

/// All streams of this validator.
#[derive(Debug)]
pub struct Streams {
    query: Arc<Query>,
    metrics: Arc<Metrics>,
    limits: StreamLimits,
    places: Arc<Semaphore>,
    /// Limits how many blocks are read concurrently, so that readers of the whole chain leave CPU
    /// time for consensus.
    readers: Semaphore,
    /// Events of recently used blocks, the last used first.
    recent: Mutex<VecDeque<((Height, Details), SharedEvents)>>,
}

impl Streams {
    /// Creates streams that read blocks from `query`.
    pub fn new(query: Arc<Query>, metrics: Arc<Metrics>, limits: StreamLimits) -> Arc<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Arc::new(Self {
            query,
            metrics,
            limits,
            places: Arc::new(Semaphore::new(limits.streams)),
            readers: Semaphore::new((cores / 2).max(1)),
            recent: Mutex::default(),
        })
    }

    /// The limits of streams.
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
        let needs_old = filter.needed_details().asset || next.is_some_and(|it| it.height <= to);
        if needs_old && to > Height(0) { Err(StoreError::Pruned { to }) } else { Ok(()) }
    }

    /// Opens a stream that begins at `next`, or after the last stored block. Returns `None` when
    /// there are too many streams.
    pub fn follow(
        self: &Arc<Self>,
        kind: StreamKind,
        next: Option<StreamPosition>,
        filter: Filter,
    ) -> Option<EventStream> {
        let place = Arc::clone(&self.places).try_acquire_owned().ok()?;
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
            delivered_at: None,
            _place: place,
        })
    }

    /// The events of a stored block.
    async fn events_at(
        &self,
        height: Height,
        details: Details,
    ) -> Result<Arc<BlockEvents>, StoreError> {
        let shared = self.shared((height, details));
        let made = shared.get_or_try_init(|| async {
            let _permit = self.readers.acquire().await.expect("the semaphore is never closed");
            let query = Arc::clone(&self.query);
            let read = move || {
                query
                    .uncached_block(height)?
                    .map(|it| BlockEvents::of(&it, details, &query))
                    .transpose()
            };
            let read = tokio::task::spawn_blocking(read).await;
            let read: Result<Option<BlockEvents>, StoreError> =
                read.unwrap_or_else(|_| Err(gone(height, "reading it was given up")));
            Ok(Arc::new(read?.ok_or_else(|| gone(height, "it is not there"))?))
        });
        made.await.map(Arc::clone)
    }

    fn shared(&self, wanted: (Height, Details)) -> SharedEvents {
        let mut recent = self.recent.lock();
        let at = recent.iter().position(|(kept, _)| *kept == wanted);
        let kept = at.and_then(|at| recent.remove(at));
        let (_, shared) = kept.unwrap_or_default();
        recent.truncate(BLOCKS_KEPT - 1);
        recent.push_front((wanted, Arc::clone(&shared)));
        shared
    }
}

fn gone(height: Height, what: &str) -> StoreError {
    StoreError::Corrupt {
        path: "the chain".to_owned(),
        at: height.0,
        what: format!("block {height} was stored; {what}"),
    }
}

async fn is_stored(heights: &mut watch::Receiver<Height>, height: Height) {
    let gone = heights.wait_for(|stored| *stored >= height).await.is_err();
    if gone {
        // The store is dropped only when the process ends.
        std::future::pending::<()>().await;
    }
}

/// What a stream has for its reader.
#[derive(Clone, Debug)]
pub enum StreamUpdate {
    /// Selected events.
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
    quiet_until: Instant,
    /// Runs while the reader has not taken what it was given.
    delivered_at: Option<Stopwatch>,
    _place: OwnedSemaphorePermit,
}

impl EventStream {
    /// Waits for the next selected events. It can be cancelled without losing events.
    ///
    /// # Errors
    /// When a stored block cannot be read.
    pub async fn next_update(&mut self) -> Result<StreamUpdate, StoreError> {
        self.delivered_at = None;
        let mut passed = 0;
        while passed < PROGRESS_BLOCKS {
            let height = self.next.height;
            let quiet_until = self.quiet_until;
            tokio::select! {
                biased;
                () = is_stored(&mut self.heights, height) => {}
                () = sleep_until(quiet_until) => break,
            }
            let block = match self.streams.events_at(height, self.filter.needed_details()).await {
                // It is fetched from a peer: the reader waits, and misses nothing.
                Err(error) if self.streams.query.is_being_fetched(&error) => {
                    if Instant::now() >= quiet_until {
                        break;
                    }
                    tokio::time::sleep(DAMAGED_PAUSE).await;
                    continue;
                }
                block => block?,
            };
            if let Some(portion) = self.portion(&block) {
                self.streams.count(self.kind, &portion);
                self.mark_delivered();
                return Ok(StreamUpdate::Events(portion));
            }
            passed += 1;
        }
        self.mark_delivered();
        Ok(StreamUpdate::Progress(self.next.last_passed()))
    }

    fn mark_delivered(&mut self) {
        self.quiet_until = Instant::now() + self.streams.limits.quiet;
        self.delivered_at = Some(Stopwatch::start());
    }

    /// The next selected events of a block. Moves on to the next block when there are none left.
    fn portion(&mut self, block: &Arc<BlockEvents>) -> Option<Portion> {
        let last = block.count() - 1;
        let wanted = |event: &usize| match block.fields(*event) {
            Some(fields) => self.filter.selects(fields),
            None => self.filter.blocks,
        };
        // For a position after the block's last transaction only the event of the block is left.
        let first = (self.next.event.min(last)..=last).find(|event| wanted(event));
        let portion = first.map(|first| {
            let mut bytes = 0;
            let more = (first + 1..=last).take_while(|event| {
                bytes += block.bytes(*event);
                bytes <= PORTION_BYTES && wanted(event)
            });
            let end = more.last().unwrap_or(first) + 1;
            Portion { block: Arc::clone(block), events: first..end }
        });
        self.next = match &portion {
            Some(Portion { events, .. }) if events.end <= last => {
                StreamPosition { height: block.height(), event: events.end }
            }
            Some(_) | None => StreamPosition::start_of(block.height().next()),
        };
        portion
    }

    /// The id of the last event that was passed. A stream that begins after it continues here.
    pub fn last_passed(&self) -> EventId {
        self.next.last_passed()
    }

    /// Number of stored blocks whose events were not read yet.
    pub fn blocks_behind(&self) -> u64 {
        (self.heights.borrow().0 + 1).saturating_sub(self.next.height.0)
    }

    /// The limits of streams.
    pub fn limits(&self) -> StreamLimits {
        self.streams.limits
    }

    /// Closes the stream and counts the reason for which its client was disconnected.
    pub fn end(mut self, why: DisconnectReason) {
        self.delivered_at = None;
        self.streams.drop_reader(why);
    }
}

impl Drop for EventStream {
    fn drop(&mut self) {
        self.streams.metrics.streams.with_label_values(&[self.kind.label()]).dec();
        // The connection was closed while the client had data to read, after more than `write_timeout`:
        // the client counts as too slow.
        let write_timeout = self.streams.limits.write_timeout;
        if self.delivered_at.take().is_some_and(|since| since.elapsed() >= write_timeout) {
            self.streams.drop_reader(DisconnectReason::Slow);
        }
    }
}

impl Streams {
    fn count(&self, kind: StreamKind, portion: &Portion) {
        self.metrics.stream_events.with_label_values(&[kind.label()]).inc_by(portion.count());
    }

    fn drop_reader(&self, why: DisconnectReason) {
        self.metrics.stream_readers_dropped.with_label_values(&[why.label()]).inc();
    }
}
