//! The requests of an observer, and the answers of a validator.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_chain::requests::SnapshotRequest;
use cairn_ledger::{
    block::Body,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
    limits::{BATCH_TRANSACTIONS_MAX, TRANSACTION_BYTES_MAX},
    signature::{Claim, holds},
    validator_set::ValidatorSet,
};
use cairn_mesh::Peer;
use cairn_verifier::read::Confirmation;

/// How long a validator holds a request for a block that it lacks.
pub(crate) const BLOCKS_WAIT: Duration = Duration::from_secs(2);

/// How long a validator holds a request for a report.
pub(crate) const REPORT_WAIT: Duration = Duration::from_millis(200);

/// A request of an observer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// A [`Report`], when the validator has this height or after a short wait.
    Report(Height),
    /// Certified blocks, each after its length. The answer is empty if the first one does not come soon.
    Blocks {
        /// The first height.
        from: Height,
        /// The greatest number of blocks.
        max_blocks: u16,
    },
    /// The header at a height with its certificate, or the last one if that is lower.
    CertifiedHeader(Height),
    /// The addresses of the validators, as a JSON object by name.
    Addresses,
    /// A part of a snapshot, or the range of stored blocks.
    Snapshot(SnapshotRequest),
    /// Transactions for the mempool. The answer is empty.
    Forward(Body),
    /// A request for the signature of a certified read.
    SignRead(Bytes),
}

impl Request {
    /// A byte for the kind, and then the fields.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::default();
        match self {
            Self::Report(height) => writer.u8(0).u64(height.0),
            Self::Blocks { from, max_blocks } => writer.u8(1).u64(from.0).u16(*max_blocks),
            Self::CertifiedHeader(height) => writer.u8(2).u64(height.0),
            Self::Addresses => writer.u8(3),
            Self::Snapshot(request) => request.write(writer.u8(7)),
            Self::Forward(body) => {
                writer.u8(4);
                for transaction in body {
                    writer.bytes(transaction);
                }
                &mut writer
            }
            Self::SignRead(request) => writer.u8(5).raw(request),
        };
        writer.finish().into()
    }

    /// Reads a request within the limits.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("request of an observer", bytes);
        let request = match reader.u8()? {
            0 => Self::Report(Height(reader.u64()?)),
            1 => Self::Blocks { from: Height(reader.u64()?), max_blocks: reader.u16()? },
            2 => Self::CertifiedHeader(Height(reader.u64()?)),
            3 => Self::Addresses,
            4 => {
                let mut body = Body::new();
                while !reader.is_done() && body.len() < BATCH_TRANSACTIONS_MAX {
                    body.push(Arc::from(reader.bytes(TRANSACTION_BYTES_MAX)?));
                }
                Self::Forward(body)
            }
            5 => Self::SignRead(Bytes::copy_from_slice(reader.rest())),
            7 => Self::Snapshot(SnapshotRequest::read(&mut reader)?),
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(request)
    }
}

/// A validator's unsigned report of its own state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Report {
    /// The height of its last block.
    pub height: Height,
    /// The id of that block.
    pub block: BlockId,
    /// Whether it votes. One that has lost its volume does not, and its height proves nothing. A machine
    /// that was replaced while it was cut off still says that it does.
    pub votes: bool,
    /// Whether it may have precommitted the next block.
    pub is_deciding: bool,
    /// Whether it takes the transactions of this observer.
    pub takes_writes: bool,
}

impl Report {
    /// The height, the block's id, and one byte for each flag.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::default();
        writer.u64(self.height.0).raw(&self.block.0);
        writer.u8(self.votes.into()).u8(self.is_deciding.into()).u8(self.takes_writes.into());
        writer.finish().into()
    }

    /// Ignores further bytes, which a later version may add.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("report", bytes);
        let height = Height(reader.u64()?);
        let block = BlockId(reader.array()?);
        let votes = reader.u8()? != 0;
        let is_deciding = reader.u8()? != 0;
        let takes_writes = reader.u8()? != 0;
        Ok(Self { height, block, votes, is_deciding, takes_writes })
    }
}

/// A validator's confirmation of its height, for a certified read. It also shows an observer which
/// consensus key the validator has.
#[derive(Clone, Copy, Debug)]
pub struct SignedConfirmation {
    /// The height and the time.
    pub statement: Confirmation,
    /// The signature of the consensus key.
    pub signature: [u8; 64],
}

impl SignedConfirmation {
    /// The request for a confirmation. An observer sends it in [`Request::SignRead`].
    pub const REQUEST: &[u8] = &[0];

    /// The height, the time and the signature.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u64(self.statement.height).u64(self.statement.time_ms).raw(&self.signature);
        writer.finish()
    }

    /// Reads what [`Self::encode`] has written.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let statement = Confirmation { height: reader.u64()?, time_ms: reader.u64()? };
        Ok(Self { statement, signature: reader.array()? })
    }

    /// Whether the consensus key of this validator has signed it.
    pub fn is_by(&self, set: &ValidatorSet, validator: Peer) -> bool {
        let Some(validator) = set.validators().get(usize::from(validator)) else { return false };
        let message = self.statement.sign_bytes(&set.chain().0);
        holds(&Claim { key: validator.consensus_key, message: &message, signature: self.signature })
    }
}
