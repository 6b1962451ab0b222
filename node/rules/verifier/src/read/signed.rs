//! The two layouts that validators sign for a certified read. Numbers are big-endian.

use sha2::{Digest, Sha256};

use super::Question;
use crate::BlockReference;

// Domain tags. No other signed layout begins with either.
const CONFIRMATION_TAG: &[u8] = b"cairn/height/1";
const CLAIM_TAG: &[u8] = b"cairn/read/1";

/// A validator's statement that at a time it had neither precommitted nor stored a block above a height.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirmation {
    /// The validator had neither precommitted nor stored a block above this height.
    pub height: u64,
    /// The time by the validator's clock, in milliseconds since 1970.
    pub time_ms: u64,
}

impl Confirmation {
    /// The bytes that the consensus key signs.
    pub fn sign_bytes(self, chain_id: &[u8; 32]) -> Vec<u8> {
        [CONFIRMATION_TAG, chain_id, &self.height.to_be_bytes(), &self.time_ms.to_be_bytes()]
            .concat()
    }

    /// Whether it supports the claim that the block at `height` was the latest at `time_ms`.
    pub fn covers(self, height: u64, time_ms: u64) -> bool {
        self.height <= height && self.time_ms >= time_ms
    }
}

/// A validator's statement that a question has a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadClaim {
    /// The id of the chain.
    pub chain_id: [u8; 32],
    /// The block after which the question was answered. Before the first block it has the height 0 and
    /// the id of the chain.
    pub latest: BlockReference,
    /// No later block was decided before this time, in milliseconds since 1970.
    pub time_ms: u64,
    /// The path of the API with its parameters, as validators sign it.
    pub question: Question,
    /// The height of the result: that of `latest`, unless the question asks for an earlier one.
    pub height: u64,
    /// The body of the route's answer; `None` if the object does not exist.
    pub result: Option<String>,
}

impl ReadClaim {
    /// The HTTP status of the route's answer.
    pub fn status(&self) -> u16 {
        if self.result.is_some() { 200 } else { 404 }
    }

    /// The bytes that the consensus key signs.
    pub fn sign_bytes(&self) -> Vec<u8> {
        let mut bytes = CLAIM_TAG.to_vec();
        bytes.extend(self.chain_id);
        bytes.extend(self.latest.height.to_be_bytes());
        bytes.extend(self.latest.block_id);
        bytes.extend(self.time_ms.to_be_bytes());
        bytes.extend(Sha256::digest(self.question.to_string()));
        bytes.extend(self.height.to_be_bytes());
        bytes.extend(self.status().to_be_bytes());
        bytes.extend(Sha256::digest(self.result.as_deref().unwrap_or_default()));
        bytes
    }
}
