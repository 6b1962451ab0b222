//! The tip of a chain, and the checks that a header extends it.

use super::{BlockReference, Header};
use crate::{
    chain::{ChainFault, check_parent},
    ids::{BlockId, ChainId, Hash, Height, Position},
    limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, CLOCK_DRIFT_MS_MAX},
    recovery::is_recovery,
    state::StateHash,
};

/// The last block of a chain, as far as the next header depends on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tip {
    /// The id of the chain.
    pub chain: ChainId,
    /// The height of the last block; 0 before the first.
    pub height: Height,
    /// The id of the last block; the bytes of the chain's id before the first.
    pub block: BlockId,
    /// The time of the last block, in milliseconds since 1970; 0 before the first.
    pub time_ms: u64,
    /// The [`Header::order_to`] of the last block; 0 before the first. From protocol 3 on it is a count of batches, and
    /// no position in a log.
    pub order: Position,
    /// The state root after the last block.
    pub state_root: Hash,
}

impl Tip {
    /// The height and the id of the last block.
    pub fn reference(&self) -> BlockReference {
        BlockReference { height: self.height, block_id: self.block }
    }
    /// The time of the next block, if its proposer's clock shows `now_ms`.
    pub fn next_time(&self, now_ms: u64) -> u64 {
        now_ms.max(self.time_ms.saturating_add(1))
    }

    /// The tip of a chain without blocks. Its `state_root` is that of protocols 1 to 3. A chain that begins in a later
    /// protocol has another root at height 0, because that root also covers the past ([`StateHash::with_past`]).
    pub fn genesis(chain: ChainId) -> Self {
        Self {
            chain,
            height: Height(0),
            block: BlockId(chain.0),
            time_ms: 0,
            order: Position(0),
            state_root: StateHash::default().root(),
        }
    }
    /// The tip after the block with this header, whose execution gave `state_root`.
    pub fn after(header: &Header, state_root: Hash) -> Self {
        Self {
            chain: header.chain,
            height: header.height,
            block: header.id(),
            time_ms: header.time_ms,
            order: header.order_to,
            state_root,
        }
    }
}

/// Why a header cannot be voted for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderFault {
    /// The named field does not fit the next block of this chain.
    #[error("{0} is not what follows from the tip")]
    NotNext(&'static str),
    /// Its time is not after its parent's, or too far ahead of this clock.
    #[error(
        "time {time_ms} is not after the parent's, or more than {ahead_ms} ms ahead of this clock"
    )]
    Time {
        /// The time in the header.
        time_ms: u64,
        /// How far a header may be ahead of the clock.
        ahead_ms: u64,
    },
    /// Its body would not fit in a message to a peer.
    #[error("the body has {bytes} bytes, at most {BLOCK_BYTES_MAX} fit in a block")]
    TooLarge {
        /// The size of all transactions.
        bytes: usize,
    },
    /// Executing the transactions gives another value for the named field.
    #[error("{0} differs from what executing the transactions gives")]
    Outcome(&'static str),
}

/// Checks that `header` follows from `tip`, apart from its transactions: chain, height, parent,
/// log position, state root, time, counts within limits. A [recovery](crate::recovery) takes nothing of the log, and
/// its time is exactly one millisecond after its parent's. Members sign it while the chain is stopped, so no voter
/// would compare a freely chosen time with its clock.
///
/// Any other time must be later than the parent's, and at most [`CLOCK_DRIFT_MS_MAX`] ahead of `now_ms`,
/// the time by this validator's clock. A time that is one millisecond after the parent's is always
/// accepted: when the parent's time is ahead, no later block could have an earlier one, and the
/// chain would stand still until the clocks have caught up.
pub fn follows(tip: &Tip, header: &Header, now_ms: u64) -> Result<(), HeaderFault> {
    let parent_check = check_parent(tip.reference(), header);
    let earliest = tip.time_ms.saturating_add(1);
    let conditions = [
        ("chain", header.chain == tip.chain),
        ("height", parent_check != Err(ChainFault::OtherHeight)),
        ("parent", parent_check.is_ok()),
        ("order_from", header.order_from == tip.order),
        ("order_to", header.has_valid_advance()),
        ("time_ms", !is_recovery(header) || header.time_ms == earliest),
        ("state_root", header.state_root == tip.state_root),
        ("transactions", header.transactions as usize <= BLOCK_TRANSACTIONS_MAX),
        ("committed", header.committed <= header.transactions),
    ];
    for (field, holds) in conditions {
        if !holds {
            return Err(HeaderFault::NotNext(field));
        }
    }
    let latest = now_ms.saturating_add(CLOCK_DRIFT_MS_MAX).max(earliest);
    if header.time_ms <= tip.time_ms || header.time_ms > latest {
        let ahead_ms = CLOCK_DRIFT_MS_MAX;
        return Err(HeaderFault::Time { time_ms: header.time_ms, ahead_ms });
    }
    Ok(())
}
