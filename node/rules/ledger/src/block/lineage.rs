//! The part of a header that names its own voters and all earlier [recoveries](crate::recovery), from protocol 3 on.
//!
//! With it a verifier learns both from the header alone, so a receipt can skip changes of the validators.

use std::{fmt, num::NonZeroU64, str::FromStr};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Hash, Height},
    validator_set::ValidatorSet,
};

/// Domain tag of the list of recoveries.
const RECOVERIES_TAG: &[u8] = b"cairn/recoveries/1";

/// The voters of a block, and the recoveries before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lineage {
    /// SHA-256 of the validators that vote on the block ([`ValidatorSet::encode`]).
    pub voters: Hash,
    /// SHA-256 over a domain tag, and height and id of each earlier recovery, oldest first. Those of
    /// protocol 2 are included.
    pub recoveries: Hash,
}

impl Lineage {
    pub(super) const BYTES: usize = 2 * 32;

    /// The lineage of a block on which `voters` vote, after these recoveries.
    pub fn of(voters: &ValidatorSet, recoveries: &[BlockReference]) -> Self {
        let mut writer = Writer::tagged(RECOVERIES_TAG);
        for BlockReference { height, block_id } in recoveries {
            writer.u64(height.0).raw(&block_id.0);
        }
        let hash = |bytes: Vec<u8>| Hash(Sha256::digest(bytes).into());
        Self { voters: hash(voters.encode()), recoveries: hash(writer.finish()) }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { voters: Hash(reader.array()?), recoveries: Hash(reader.array()?) })
    }
}

/// A block by its height and id. As text it is `HEIGHT:ID`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BlockReference {
    /// The height of the block.
    pub height: Height,
    /// The id of the block.
    pub block_id: BlockId,
}

impl fmt::Display for BlockReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.height, self.block_id)
    }
}

impl FromStr for BlockReference {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (height, block_id) = text.split_once(':')?;
            let height: NonZeroU64 = height.parse().ok()?;
            Some(Self { height: Height(height.get()), block_id: block_id.parse().ok()? })
        };
        parse().ok_or("must be HEIGHT:ID, a height from 1 on and the 64 digits of the block's id")
    }
}
