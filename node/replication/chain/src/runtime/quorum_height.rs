//! The height of the chain according to a quorum: a validator has to know it before it answers that
//! something is *not* in the ledger.
//!
//! A transaction is reported as committed once validators with more than two thirds of the voting power have
//! precommitted its block. Any two such sets share an honest validator, which has stored the block or is deciding its
//! height. So a validator that asks a quorum, and waits until its store has reached the highest of their answers, has
//! all transactions that were reported before it asked. (Raft's read index is the same idea: Ongaro's dissertation,
//! 6.4.)
//!
//! Any quorum will do, so the one with the lowest answers counts. A liar that names too high a block gains no more than
//! by silence. A process whose consensus key was replaced is not asked: it may believe that it votes, and knows nothing
//! of what its replacement has precommitted.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::Height,
    validator_set::ValidatorSet,
    vote::is_quorum,
};
use cairn_mesh::{Channel, Mesh, Peer};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::sync::{Mutex, watch};

use crate::{
    deterministic::ChainStatus,
    requests::{Request, RequestError},
};

/// The timeout of a request to a peer.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Asks a quorum for the height of the chain. Concurrent callers share one request.
pub struct QuorumHeightReader {
    mesh: Arc<Mesh>,
    set: Arc<ValidatorSet>,
    me: Peer,
    status: watch::Receiver<ChainStatus>,
    clock: Stopwatch,
    last: Mutex<CachedHeight>,
}

/// The last response of a quorum.
#[derive(Clone, Copy, Default)]
struct CachedHeight {
    /// The time of the request, by [`QuorumHeightReader::clock`].
    asked_at: Duration,
    /// `None` if no quorum responded.
    height: Option<Height>,
}

impl std::fmt::Debug for QuorumHeightReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "QuorumHeightReader(validator {})", self.me)
    }
}

impl QuorumHeightReader {
    /// The reader of validator `me`, whose own height is in `status`.
    pub fn new(
        mesh: Arc<Mesh>,
        set: Arc<ValidatorSet>,
        me: Peer,
        status: watch::Receiver<ChainStatus>,
    ) -> Self {
        Self { mesh, set, me, status, clock: Stopwatch::start(), last: Mutex::default() }
    }

    /// A height that is not below any block that was reported as committed before this call. `None`
    /// when no quorum responds within a second.
    pub async fn highest(&self) -> Option<Height> {
        let called_at = self.clock.elapsed();
        let mut last = self.last.lock().await;
        // A request that left before this call may miss a block that was reported since. One that another caller has
        // sent while this call waited for the lock is late enough, so its result is shared.
        if last.asked_at <= called_at {
            let asked_at = self.clock.elapsed();
            *last = CachedHeight { asked_at, height: self.ask_quorum().await };
        }
        last.height
    }

    async fn ask_quorum(&self) -> Option<Height> {
        let request = Request::QuorumHeight.encode();
        let peers = self.mesh.connected().into_iter();
        let mut open_requests: FuturesUnordered<_> =
            peers.map(|peer| self.ask_peer(peer, request.clone())).collect();
        let mut status = self.status.clone();
        let mut answers = Vec::new();
        if let Some(height) = status.borrow().highest_vote() {
            answers.push((self.me, height));
        }
        loop {
            let highest = highest_of_a_quorum(&self.set, &answers);
            // Further answers can only lower the height, so they matter only while that block is not stored here.
            if highest.is_some_and(|height| height <= status.borrow_and_update().tip.height) {
                return highest;
            }
            tokio::select! {
                answer = open_requests.next() => match answer {
                    Some((peer, Some(height))) => answers.push((peer, height)),
                    Some((_, None)) => {}
                    None => return highest,
                },
                // The tip may reach that height before the other answers come.
                Ok(()) = status.changed(), if highest.is_some() => {}
            }
        }
    }

    /// Returns the peer, and its height if it has sent one.
    async fn ask_peer(&self, peer: Peer, request: Bytes) -> (Peer, Option<Height>) {
        match self.mesh.ask_voter(peer, Channel::Blocks, request, ANSWER_WITHIN).await {
            Ok(bytes) => (peer, decode(&bytes).ok()),
            Err(_) => (peer, None),
        }
    }
}

/// The highest answer of the quorum whose answers are the lowest. `None` if the answers are not those of a quorum.
pub fn highest_of_a_quorum(set: &ValidatorSet, answers: &[(Peer, Height)]) -> Option<Height> {
    let mut answers = answers.to_vec();
    answers.sort_unstable_by_key(|(_, height)| *height);
    let mut power = 0;
    for (peer, height) in answers {
        // A guest has no power.
        let Some(validator) = set.validators().get(usize::from(peer)) else { continue };
        power += validator.power;
        if is_quorum(power, set.total_power()) {
            return Some(height);
        }
    }
    None
}

/// The answer to [`Request::QuorumHeight`].
pub(super) fn answer(status: &ChainStatus) -> Result<Bytes, RequestError> {
    let height = status.highest_vote().ok_or(RequestError::NotVoting)?;
    let mut writer = Writer::default();
    writer.u64(height.0);
    Ok(writer.finish().into())
}

fn decode(bytes: &[u8]) -> Result<Height, DecodeError> {
    let mut reader = Reader::new("quorum_height", bytes);
    let height = Height(reader.u64()?);
    reader.finish()?;
    Ok(height)
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{block::Tip, ids::ChainId};

    use super::*;

    #[test]
    fn neither_one_validator_nor_a_guest_raises_the_height() {
        let federation = cairn_store::testing::Federation::new(4);
        #[rustfmt::skip]
        let table = [
            (&[(0, 5), (1, 5)][..],               None,     "two of four"),
            (&[(0, 5), (1, 5), (4, 5)],           None,     "a guest has no power"),
            (&[(0, 5), (1, 6), (2, 5)],           Some(6),  "one of three may be the only honest signer"),
            (&[(0, 5), (1, 99), (2, 6), (3, 5)],  Some(6),  "the other three are a quorum"),
            (&[(0, 5), (4, 99), (2, 5), (3, 5)],  Some(5),  "a guest lies"),
        ];
        for (answers, expected, why) in table {
            let answers: Vec<_> = answers.iter().map(|(peer, it)| (*peer, Height(*it))).collect();
            let found = highest_of_a_quorum(federation.genesis.set(), &answers);
            assert_eq!(found, expected.map(Height), "{why}");
        }
    }

    #[test]
    fn a_validator_reports_the_height_it_may_have_precommitted() {
        #[rustfmt::skip]
        let table = [
            // round, precommitted, signing, response
            (None,    0, true,  Some(Height(0))),
            (None,    1, true,  Some(Height(1))),
            (Some(0), 0, true,  Some(Height(1))),
            (Some(3), 2, true,  Some(Height(2))),
            (None,    0, false, None),
            (Some(0), 1, false, None),
        ];
        for (round, precommitted, signing, expected) in table {
            let tip = Tip::genesis(ChainId([7; 32]));
            let status = ChainStatus {
                passed_over: Vec::new(),
                ordered_batches: 0,
                tip,
                round,
                precommitted: Height(precommitted),
                best_peer: Height(9),
                signing,
                not_signing_because: None,
                signs_from: None,
                takes_part: true,
            };
            let reported = answer(&status).ok().map(|bytes| decode(&bytes).unwrap());
            assert_eq!(reported, expected, "{round:?} {signing}");
        }
        assert!(decode(&[0; 7]).is_err() && decode(&[0; 9]).is_err());
    }
}
