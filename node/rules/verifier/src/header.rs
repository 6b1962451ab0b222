//! The block's header in its fixed binary layout, which validators sign by its hash.

use sha2::{Digest, Sha256};

use crate::{BlockReference, VerifyError};

/// Domain tag of a header. No other signed or hashed layout begins with it.
const TAG: &[u8; 14] = b"cairn/header/1";
/// Domain tag of a header in protocol 2, where it also names the next validators.
const TAG_2: &[u8; 14] = b"cairn/header/2";
/// Domain tag of a header from protocol 3 on, where it also has a [`Lineage`].
const TAG_3: &[u8; 14] = b"cairn/header/3";
/// From protocol 2 on, a header has 16 bytes called its *extension*. This value of them marks a recovery.
const RECOVERY: &[u8; 16] = b"cairn/recovery/1";

/// The fields of a header that a receipt needs.
pub(crate) struct Header {
    /// The number in its tag, which is also the format of its receipts.
    pub(crate) version: u16,
    pub(crate) chain_id: [u8; 32],
    pub(crate) height: u64,
    pub(crate) time_ms: u64,
    /// The number of transactions in the block, refused ones included.
    pub(crate) transactions: u32,
    /// The root of the Merkle tree over the transactions with their outcomes.
    pub(crate) outcomes_root: [u8; 32],
    /// The hash of the state after the parent. From protocol 4 on it also covers all earlier blocks.
    pub(crate) state_root: [u8; 32],
    /// The id of the block: SHA-256 of the layout. Validators vote on it.
    pub(crate) id: [u8; 32],
    /// The hash of the federation's record after the block; `None` in protocol 1.
    pub(crate) next_federation: Option<[u8; 32]>,
    /// Whether members approved the block with their member keys, after the chain had lost its
    /// quorum.
    pub(crate) is_recovery: bool,
    /// `None` before protocol 3.
    pub(crate) lineage: Option<Lineage>,
}

/// The hashes by which a header vouches for the part of the chain that a receipt skips.
pub(crate) struct Lineage {
    /// The hash of the validators that vote on the block.
    pub(crate) voters: [u8; 32],
    /// The hash of all recoveries before the block.
    pub(crate) recoveries: [u8; 32],
}

impl Header {
    /// Reads the layout. Numbers are big-endian, and trailing bytes are an error.
    pub(crate) fn read(bytes: &[u8], field: &str) -> Result<Self, VerifyError> {
        Self::parse(bytes).ok_or_else(|| {
            let wanted = "must be 184 bytes that begin with `cairn/header/1`, 272 with `cairn/header/2` or 336 with `cairn/header/3`, in lowercase hexadecimal digits";
            VerifyError::field(field, wanted)
        })
    }

    pub(crate) fn reference(&self) -> BlockReference {
        BlockReference { height: self.height, block_id: self.id }
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let rest = &mut &*bytes;
        let version = match &take(rest)? {
            TAG => 1,
            TAG_2 => 2,
            TAG_3 => 3,
            _ => return None,
        };
        let chain_id = take::<32>(rest)?;
        let height = u64::from_be_bytes(take(rest)?);
        let _parent = take::<32>(rest)?;
        let time_ms = u64::from_be_bytes(take(rest)?);
        let _proposer = take::<2>(rest)?;
        let _order_from = take::<8>(rest)?;
        let _order_to = take::<8>(rest)?;
        let transactions = u32::from_be_bytes(take(rest)?);
        let _committed = take::<4>(rest)?;
        let outcomes_root = take::<32>(rest)?;
        let state_root = take::<32>(rest)?;
        let mut next_federation = None;
        let mut is_recovery = false;
        if version >= 2 {
            let _current_federation = take::<32>(rest)?;
            next_federation = Some(take::<32>(rest)?);
            let _last_change_height = take::<8>(rest)?;
            is_recovery = take(rest)? == *RECOVERY;
        }
        let lineage = match version {
            3 => Some(Lineage { voters: take(rest)?, recoveries: take(rest)? }),
            _ => None,
        };
        let id = Sha256::digest(bytes).into();
        rest.is_empty().then_some(Self {
            version,
            chain_id,
            height,
            time_ms,
            transactions,
            outcomes_root,
            state_root,
            id,
            next_federation,
            is_recovery,
            lineage,
        })
    }
}

/// Takes `N` bytes from the front of `rest`.
pub(crate) fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, left) = rest.split_first_chunk()?;
    *rest = left;
    Some(*taken)
}
