//! Fetches the chunks of a snapshot from validators.
//!
//! A chunk counts only when validators with more than a third of the voting power have the same one: one
//! sends it, and the others its hash. Before protocol 4 nothing else proves the committed ids, the spenders and the
//! registry. From then on a header does, but only of the whole snapshot, which one liar could spoil.

use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use cairn_chain::{
    fetch::{BlockSource, Fetch},
    requests::SnapshotRequest,
};
use cairn_ledger::{ids::Height, quorum::includes_correct, validator_set::ValidatorSet};
use cairn_mesh::{AskError, Peer};
use cairn_store::{IdRange, SnapshotPart};
use futures_util::future::{join_all, try_join_all};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep};

/// How long a step of the join is repeated.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause before a chunk is requested again.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The number of chunks that are fetched at the same time.
const CHUNKS_AT_ONCE: usize = 4;

/// The ranges that the store has not got yet, in order, with the chunks that were fetched.
pub(super) type ChunkQueue = VecDeque<(IdRange, Option<Bytes>)>;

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
}

/// Whether these validators have more than a third of the voting power.
pub(crate) fn has_a_correct_one(set: &ValidatorSet, peers: impl IntoIterator<Item = Peer>) -> bool {
    let validators = peers.into_iter().filter_map(|peer| set.validators().get(usize::from(peer)));
    includes_correct(validators.map(|validator| validator.power).sum(), set.total_power())
}

/// The validators that have the snapshot after a block.
pub(super) struct Sources<'a> {
    peers: &'a dyn BlockSource,
    set: &'a ValidatorSet,
    height: Height,
    /// How often each one has failed or disagreed. Those with the fewest are asked first.
    faults: RefCell<BTreeMap<Peer, u32>>,
}

impl<'a> Sources<'a> {
    pub(super) fn new(peers: &'a dyn BlockSource, set: &'a ValidatorSet, height: Height) -> Self {
        Self { peers, set, height, faults: RefCell::default() }
    }

    /// Fetches some ranges from the front of a queue, and removes the parts that are next in order. Memory does not
    /// depend on the size of a partition.
    pub(super) async fn advance(
        &self,
        queue: &mut ChunkQueue,
    ) -> Result<Vec<SnapshotPart>, ChunkError> {
        let front = queue.drain(..CHUNKS_AT_ONCE.min(queue.len())).map(async |(range, chunk)| {
            let chunk = match chunk {
                Some(chunk) => chunk,
                None => self.chunk(range, range.partition().into()).await?,
            };
            Ok::<_, ChunkError>(if chunk.is_empty() {
                range.halves().ok_or(ChunkError::TooLarge)?.map(|it| (it, None)).into()
            } else {
                vec![(range, Some(chunk))]
            })
        });
        let front = try_join_all(front).await?;
        let mut parts = Vec::new();
        front.into_iter().flatten().rev().for_each(|it| queue.push_front(it));
        while let Some((range, Some(chunk))) = queue.front().cloned() {
            parts.extend(range.parts(chunk));
            queue.pop_front();
        }
        Ok(parts)
    }

    /// Asks as few validators as suffice; after a failure, all. `turn` spreads the work.
    async fn chunk(&self, range: IdRange, turn: usize) -> Result<Bytes, ChunkError> {
        let begun = Instant::now();
        let mut attempt = 0;
        loop {
            let mut peers = self.ranked(turn);
            let suffice = |count: &usize| has_a_correct_one(self.set, peers[..*count].to_vec());
            let why = match (1..=peers.len()).find(suffice) {
                None => Unconfirmed::TooFew,
                Some(count) => {
                    match attempt {
                        0 => peers.truncate(count),
                        // Each one has its turn as the sender.
                        _ => {
                            let sender = (attempt - 1) % peers.len();
                            peers.swap(0, sender);
                        }
                    }
                    match self.confirmed(range, &peers).await {
                        Ok(chunk) => return Ok(chunk),
                        Err(why) => why,
                    }
                }
            };
            if begun.elapsed() >= STEP_TIMEOUT {
                return Err(ChunkError::Unconfirmed(why));
            }
            attempt += 1;
            sleep(RETRY_AFTER).await;
        }
    }

    /// The connected validators, the most reliable first.
    fn ranked(&self, turn: usize) -> Vec<Peer> {
        let mut peers = self.peers.reachable();
        let count = self.set.validators().len();
        let faults = self.faults.borrow();
        peers.retain(|peer| usize::from(*peer) < count);
        peers.sort_by_key(|peer| (faults.get(peer).copied(), (usize::from(*peer) + turn) % count));
        peers
    }

    /// The chunk of the first validator, if enough of the others confirm it.
    async fn confirmed(&self, range: IdRange, peers: &[Peer]) -> Result<Bytes, Unconfirmed> {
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
            let same = peers.iter().zip(&hashes).filter(|(_, it)| it.as_ref() == Ok(*hash));
            has_a_correct_one(self.set, same.map(|(peer, _)| *peer))
        };
        let right = hashes.iter().flatten().find(is_confirmed);
        for (peer, hash) in peers.iter().zip(&hashes) {
            if hash.is_err() || right.is_some() && hash.as_ref().ok() != right {
                *self.faults.borrow_mut().entry(*peer).or_default() += 1;
            }
        }
        match (chunk, hashes.iter().find_map(|hash| hash.as_ref().err())) {
            (Ok(chunk), _) if hashes[0].as_ref().ok() == right => Ok(chunk),
            (_, Some(error)) => Err(Unconfirmed::Unanswered(error.clone())),
            (_, None) => Err(Unconfirmed::Different),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use cairn_ledger::federation::FederationTip;
    use cairn_store::testing::Federation;

    use super::*;

    /// One letter for each peer: `c` is correct, `l` lies, `s` is silent, `-` is not connected.
    struct Letters(&'static str, AtomicUsize);

    #[async_trait::async_trait]
    impl BlockSource for Letters {
        fn reachable(&self) -> Vec<Peer> {
            (0..).zip(self.0.bytes()).filter(|it| it.1 != b'-').map(|it| it.0).collect()
        }

        async fn fetch(&self, to: Peer, request: Fetch) -> Result<Bytes, AskError> {
            self.1.fetch_add(1, Ordering::Relaxed);
            let chunk = |range: IdRange| match self.0.as_bytes()[usize::from(to)] {
                b's' => Err(AskError::Silent(to)),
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
            let mut queue = ChunkQueue::from([(IdRange::of_partition(partition), None)]);
            let mut parts = Vec::new();
            while !queue.is_empty() {
                parts.extend(self.advance(&mut queue).await?);
            }
            Ok(parts)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_chunk_counts_when_more_than_a_third_of_the_power_has_the_same() {
        #[rustfmt::skip]
        let table = [
            (4, "ccc-",    Ok(2 * 34),         "two of four suffice"),
            (4, "lcc-",    Ok(2 * 34 + 6),     "one lies, and is not asked again"),
            (4, "csc-",    Ok(2 * 34 + 3),     "one is silent"),
            (7, "llcccs-", Ok(3 * 34 + 12),    "two tell the same lie"),
            (4, "lc--",    Err("different"),   "one against one"),
            (4, "cs--",    Err("not answer"),  "no second one answers"),
            (3, "c--",     Err("too few"),     "exactly a third"),
            (4, "l---ll",  Err("too few"),     "guests have no power"),
        ];
        for (validators, letters, expected, why) in table {
            let federation = FederationTip::founded(&Federation::new(validators).genesis);
            let peers = Letters(letters, AtomicUsize::new(0));
            let sources = Sources::new(&peers, federation.set(), Height(1));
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
