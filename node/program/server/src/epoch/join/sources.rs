//! Fetches the chunks of a snapshot from validators.
//!
//! A chunk counts only when validators with more than a third of the voting power have the same one: one
//! sends it, and the others its hash. Before protocol 4 nothing else proves the committed ids, the spenders and the
//! registry. From then on a header does, but only of the whole snapshot, which one liar could spoil.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use cairn_chain::{
    fetch::{BlockSource, Fetch},
    identity::is_more_than_a_third,
    requests::SnapshotRequest,
};
use cairn_ledger::{ids::Height, validator_set::ValidatorSet};
use cairn_mesh::{AskError, Peer};
use cairn_store::{IdRange, SnapshotPart, snapshot_not_ready};
use futures_util::future::{join_all, try_join_all};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep};

/// How long a step of the join is repeated.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause before a chunk is requested again.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// How long a whole join waits for validators that sort their rows, and the pause between requests then.
const PREPARING_TIMEOUT: Duration = Duration::from_secs(6 * 60 * 60);
const PREPARING_PAUSE: Duration = Duration::from_secs(2);

/// The number of chunks that are fetched at the same time.
const CHUNKS_AT_ONCE: usize = 4;

/// The ranges that the store has not got yet, in order.
pub(super) type ChunkQueue = VecDeque<QueuedRange>;

#[derive(Clone)]
pub(super) struct QueuedRange {
    pub(super) range: IdRange,
    /// `None` until it is fetched.
    chunk: Option<Bytes>,
}

impl QueuedRange {
    pub(super) fn unfetched(range: IdRange) -> Self {
        Self { range, chunk: None }
    }
}

/// Why a chunk was not fetched.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChunkError {
    #[error("a chunk is too large")]
    TooLarge,
    #[error("validators with more than a third of the voting power must confirm it: {0}")]
    Unconfirmed(Unconfirmed),
}

/// Why one attempt has not confirmed a chunk.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unconfirmed {
    #[error("too few are connected")]
    TooFew,
    #[error(transparent)]
    Unanswered(AskError),
    #[error("they have different ones")]
    Different,
    #[error("they are still preparing it")]
    Preparing,
}

/// The time that a join has waited for validators that say that they sort their rows. Nothing proves their word.
#[derive(Default)]
pub(super) struct PreparingTime {
    spent: Cell<Duration>,
    /// Chunks are awaited at the same time, which counts once.
    counted_to: Cell<Option<Instant>>,
}

impl PreparingTime {
    /// Counts the time since an instant. Returns whether the join may wait longer.
    fn spend_since(&self, since: Instant) -> bool {
        let now = Instant::now();
        let since = self.counted_to.replace(Some(now)).map_or(since, |counted| counted.max(since));
        self.spent.set(self.spent.get() + (now - since));
        self.spent.get() < PREPARING_TIMEOUT
    }
}

/// The validators that have the snapshot after a block.
pub(super) struct Sources<'a> {
    peers: &'a dyn BlockSource,
    set: &'a ValidatorSet,
    height: Height,
    preparing: &'a PreparingTime,
    /// How often each validator has failed or disagreed. Those with the fewest are asked first.
    faults: RefCell<BTreeMap<Peer, u32>>,
}

impl<'a> Sources<'a> {
    pub(super) fn new(
        peers: &'a dyn BlockSource,
        set: &'a ValidatorSet,
        height: Height,
        preparing: &'a PreparingTime,
    ) -> Self {
        Self { peers, set, height, preparing, faults: RefCell::default() }
    }

    /// Fetches some ranges from the front of a queue, and removes the parts that are next in order. Memory does not
    /// depend on the size of a partition.
    pub(super) async fn advance(
        &self,
        queue: &mut ChunkQueue,
    ) -> Result<Vec<SnapshotPart>, ChunkError> {
        let count = CHUNKS_AT_ONCE.min(queue.len());
        let fetched =
            try_join_all(queue.drain(..count).map(|queued| self.fetch_or_split(queued))).await?;
        for queued in fetched.into_iter().flatten().rev() {
            queue.push_front(queued);
        }
        let mut parts = Vec::new();
        while let Some(QueuedRange { range, chunk: Some(chunk) }) = queue.front().cloned() {
            parts.extend(range.parts(chunk));
            queue.pop_front();
        }
        Ok(parts)
    }

    /// Returns the range with its chunk, or its two halves if the chunk would be too large.
    async fn fetch_or_split(&self, queued: QueuedRange) -> Result<Vec<QueuedRange>, ChunkError> {
        let range = queued.range;
        let chunk = match queued.chunk {
            Some(chunk) => chunk,
            None => self.fetch_chunk(range, range.partition().into()).await?,
        };
        // Validators answer with an empty chunk for a range that is too large.
        if chunk.is_empty() {
            let halves = range.halves().ok_or(ChunkError::TooLarge)?;
            return Ok(halves.map(QueuedRange::unfetched).into());
        }
        Ok(vec![QueuedRange { range, chunk: Some(chunk) }])
    }

    /// Asks as few validators as suffice; after a failure, all. `turn` spreads the work.
    async fn fetch_chunk(&self, range: IdRange, turn: usize) -> Result<Bytes, ChunkError> {
        let mut last_sign_of_work = Instant::now();
        let mut attempt = 0;
        loop {
            let mut peers = self.rank_peers(turn);
            let are_enough =
                |count: &usize| is_more_than_a_third(self.set, peers[..*count].iter().copied());
            let why = match (1..=peers.len()).find(are_enough) {
                None => Unconfirmed::TooFew,
                Some(count) => {
                    match attempt {
                        0 => peers.truncate(count),
                        // Each validator has its turn as the sender.
                        _ => {
                            let sender = (attempt - 1) % peers.len();
                            peers.swap(0, sender);
                        }
                    }
                    match self.fetch_and_confirm(range, &peers).await {
                        Ok(chunk) => return Ok(chunk),
                        Err(why) => why,
                    }
                }
            };
            let is_preparing = matches!(why, Unconfirmed::Preparing);
            if is_preparing && self.preparing.spend_since(last_sign_of_work) {
                last_sign_of_work = Instant::now();
            }
            if last_sign_of_work.elapsed() >= STEP_TIMEOUT {
                return Err(ChunkError::Unconfirmed(why));
            }
            // The first attempt has left out validators that may be ready.
            sleep(if is_preparing && attempt > 0 { PREPARING_PAUSE } else { RETRY_AFTER }).await;
            attempt += 1;
        }
    }

    /// The connected validators, the most reliable first.
    fn rank_peers(&self, turn: usize) -> Vec<Peer> {
        let mut peers = self.peers.reachable();
        let count = self.set.validators().len();
        let faults = self.faults.borrow();
        peers.retain(|peer| usize::from(*peer) < count);
        peers.sort_by_key(|peer| (faults.get(peer).copied(), (usize::from(*peer) + turn) % count));
        peers
    }

    /// The chunk of the first validator, if enough of the others confirm it.
    async fn fetch_and_confirm(
        &self,
        range: IdRange,
        peers: &[Peer],
    ) -> Result<Bytes, Unconfirmed> {
        let ask = |peer: &Peer| {
            if *peer == peers[0] {
                self.peers.fetch(*peer, Fetch::Snapshot(SnapshotRequest::Chunk(self.height, range)))
            } else {
                self.peers
                    .fetch(*peer, Fetch::Snapshot(SnapshotRequest::ChunkHash(self.height, range)))
            }
        };
        let mut hashes = join_all(peers.iter().map(ask)).await;
        let chunk = hashes[0].clone();
        hashes[0] = chunk.clone().map(|chunk| Sha256::digest(chunk).to_vec().into());
        let is_confirmed = |hash: &&Bytes| {
            let agreeing =
                peers.iter().zip(&hashes).filter(|(_, answer)| answer.as_ref() == Ok(*hash));
            is_more_than_a_third(self.set, agreeing.map(|(peer, _)| *peer))
        };
        let confirmed_hash = hashes.iter().flatten().find(is_confirmed);
        for (peer, hash) in peers.iter().zip(&hashes) {
            let disagrees = confirmed_hash.is_some() && hash.as_ref().ok() != confirmed_hash;
            if hash.is_err() || disagrees {
                *self.faults.borrow_mut().entry(*peer).or_default() += 1;
            }
        }
        // The wait must be able to end with a confirmed chunk. A liar counts as willing too, so it can cause a wait
        // while too few others answer. `PreparingTime` bounds the sum of those waits.
        let willing =
            peers.iter().zip(&hashes).filter(|(_, hash)| hash.is_ok() || is_not_ready(hash));
        let are_preparing = hashes.iter().any(is_not_ready)
            && is_more_than_a_third(self.set, willing.map(|(peer, _)| *peer));
        match (chunk, hashes.iter().find_map(|hash| hash.as_ref().err())) {
            (Ok(chunk), _) if hashes[0].as_ref().ok() == confirmed_hash => Ok(chunk),
            _ if are_preparing => Err(Unconfirmed::Preparing),
            (_, Some(error)) => Err(Unconfirmed::Unanswered(error.clone())),
            (_, None) => Err(Unconfirmed::Different),
        }
    }
}

fn is_not_ready(answer: &Result<Bytes, AskError>) -> bool {
    matches!(answer, Err(AskError::Declined { reason, .. }) if reason.is(snapshot_not_ready()))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use cairn_ledger::federation::FederationTip;
    use cairn_store::testing::Federation;

    use super::*;

    /// One letter for each peer: `c` is correct, `l` lies, `s` is silent, `-` is not connected, `p` prepares for an
    /// hour from the instant on, `n` never ends that, and `h` prepares for five hours more for each partition.
    struct Letters(&'static str, AtomicUsize, Instant);

    #[async_trait::async_trait]
    impl BlockSource for Letters {
        fn reachable(&self) -> Vec<Peer> {
            (0..).zip(self.0.bytes()).filter(|it| it.1 != b'-').map(|it| it.0).collect()
        }

        async fn fetch(&self, to: Peer, request: Fetch) -> Result<Bytes, AskError> {
            self.1.fetch_add(1, Ordering::Relaxed);
            let not_ready =
                || Err(AskError::Declined { peer: to, reason: snapshot_not_ready().into() });
            let chunk = |range: IdRange| match self.0.as_bytes()[usize::from(to)] {
                b's' => Err(AskError::Silent(to)),
                b'p' if self.2.elapsed() < Duration::from_secs(3600) => not_ready(),
                b'n' => not_ready(),
                b'h' if self.2.elapsed().as_secs() < 5 * 3600 * u64::from(range.partition()) => {
                    not_ready()
                }
                b'l' => Ok(Bytes::from("forged")),
                _ if range == IdRange::of_partition(0) => Ok(Bytes::new()),
                _ => Ok(format!("{range:?}").into()),
            };
            match request {
                Fetch::Snapshot(SnapshotRequest::Chunk(_, range)) => chunk(range),
                Fetch::Snapshot(SnapshotRequest::ChunkHash(_, range)) => {
                    chunk(range).map(|chunk| Sha256::digest(chunk).to_vec().into())
                }
                other => panic!("{other:?}"),
            }
        }
    }

    impl Sources<'_> {
        async fn partition(&self, partition: u8) -> Result<Vec<SnapshotPart>, ChunkError> {
            let mut queue =
                ChunkQueue::from([QueuedRange::unfetched(IdRange::of_partition(partition))]);
            let mut parts = Vec::new();
            while !queue.is_empty() {
                parts.extend(self.advance(&mut queue).await?);
            }
            Ok(parts)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn all_chunks_share_one_time_for_preparing() {
        let federation = FederationTip::founded(&Federation::new(4).genesis);
        let peers = Letters("hc--", AtomicUsize::new(0), Instant::now());
        let preparing = PreparingTime::default();
        let sources = Sources::new(&peers, federation.set(), Height(1), &preparing);
        let mut queue = ChunkQueue::from(vec![QueuedRange::unfetched(IdRange::of_partition(1)); 4]);
        sources.advance(&mut queue).await.expect("four waits at the same time count once");
        assert!(sources.partition(2).await.unwrap_err().to_string().contains("preparing"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_chunk_counts_when_more_than_a_third_of_the_power_has_the_same() {
        #[rustfmt::skip]
        let table = [
            (4, "ccc-",    Ok(2 * 34),         "two of four suffice"),
            (4, "lcc-",    Ok(2 * 34 + 6),     "one lies, and is not asked again"),
            (4, "csc-",    Ok(2 * 34 + 3),     "one is silent"),
            (7, "llcccs-", Ok(3 * 34 + 12),    "two tell the same lie"),
            (4, "ppp-",    Ok(2 * 34 + 5410),  "all sort their rows first"),
            (4, "ncc-",    Ok(2 * 34 + 3),     "one is never ready, and is not awaited"),
            (4, "ns--",    Err("answer"),      "one alone causes no wait"),
            (4, "nc--",    Err("preparing"),   "the wait has an end"),
            (4, "lc--",    Err("different"),   "one against one"),
            (4, "cs--",    Err("not answer"),  "no second one answers"),
            (3, "c--",     Err("too few"),     "exactly a third"),
            (4, "l---ll",  Err("too few"),     "guests have no power"),
        ];
        for (validators, letters, expected, why) in table {
            let federation = FederationTip::founded(&Federation::new(validators).genesis);
            let peers = Letters(letters, AtomicUsize::new(0), Instant::now());
            let preparing = PreparingTime::default();
            let sources = Sources::new(&peers, federation.set(), Height(1), &preparing);
            let requests_max = match expected {
                Ok(requests) => requests,
                Err(text) => {
                    assert!(
                        sources.partition(0).await.unwrap_err().to_string().contains(text),
                        "{why}"
                    );
                    continue;
                }
            };
            for partition in 0..32 {
                let whole = IdRange::of_partition(partition);
                let ranges =
                    if partition == 0 { whole.halves().unwrap().to_vec() } else { vec![whole] };
                let chunks = ranges.iter().map(|it| SnapshotPart::Chunk(format!("{it:?}").into()));
                let chunks: Vec<_> = chunks.chain([SnapshotPart::EndOfPartition]).collect();
                assert_eq!(sources.partition(partition).await.unwrap(), chunks, "{why}");
            }
            let requests = peers.1.into_inner();
            assert!(requests <= requests_max, "{why}: {requests} requests");
        }
    }
}
