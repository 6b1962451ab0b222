//! The requests between peers on [`Channel::Blocks`], and their answers. The submodules encode the answers and read
//! them from a store; the module `runtime` registers the service at the mesh.
//!
//! The table shows what one lying peer gains by each request or answer. A guest has no voting power, so its claims
//! add nothing to a quorum or a median. A removed validator reads no transaction [after its removal](last_block_for).
//!
//! | request | gain |
//! |---|---|
//! | `BlocksFrom`, `Body` | as a request: it reads the ledger. As an answer: one timeout, because certificate and header prove the content |
//! | `QuorumHeight` | what it gains by silence: the others answer as a quorum without it |
//! | `Report` | its clock is one input of a median. It counts as voting although it is silent, until a block is overdue. A guest chooses the consensus key that its own election must name |
//! | `OwnSignature` | it withholds what it has seen. It cannot forge an answer, which needs the asker's signature |
//! | `Consent` | it delays an upgrade, which needs every validator |
//! | `CertifiedHeader` | it hides a fork that it knows of. A false fork stops a validator only if enough of the current validators have signed its certificate |
//! | `Snapshot` | it delays a join: changes have certificates, and more than a third of the power confirms each chunk. A false `StoredRange`: see below |
//!
//! A node that prunes relies on its peers' copies of a block only if validators with more than a third of the power
//! claim to keep it. So a liar with at most a third can delay pruning, or add its power to that sum, but cannot alone
//! make a node drop a block.

pub(crate) mod blocks;
pub(crate) mod bodies;
pub(crate) mod certified;
mod error;
mod snapshots;

use std::time::Duration;

use bytes::Bytes;
use cairn_history::History;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
};
use cairn_mesh::{AskError, Channel, Mesh, Peer};

pub(crate) use self::error::RequestError;
pub use self::{
    blocks::decode_blocks,
    bodies::ProposedBodies,
    certified::CertifiedHeader,
    snapshots::{SnapshotOffer, SnapshotRequest, StoredRange, answer_snapshot},
};

/// The timeout of a request for a body or a consent.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// A request on the channel for blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Decided blocks, beginning at a height.
    BlocksFrom(Height),
    /// The body of a proposed block.
    Body(BlockId),
    /// The height that the peer is deciding, or else the highest block that it has stored or precommitted. A peer that
    /// does not vote declines.
    QuorumHeight,
    /// The report of the peer.
    Report,
    /// The newest message that the requesting validator signed, as far as the peer knows.
    OwnSignature,
    /// The peer's signed statement that its program supports this protocol. An upgrade needs one of each validator.
    Consent(u16),
    /// A request of a validator that joins.
    Snapshot(SnapshotRequest),
    /// The header at a height with its certificate, or the last one if that is lower.
    CertifiedHeader(Height),
}

impl Request {
    /// The bytes that are sent to a peer.
    pub fn encode(self) -> Bytes {
        let mut writer = Writer::default();
        match self {
            Self::BlocksFrom(height) => writer.u8(0).u64(height.0),
            Self::Body(block) => writer.u8(1).raw(&block.0),
            Self::QuorumHeight => writer.u8(2),
            Self::Report => writer.u8(3),
            Self::OwnSignature => writer.u8(4),
            Self::Consent(protocol) => writer.u8(5).u16(protocol),
            Self::Snapshot(request) => request.write(writer.u8(6)),
            Self::CertifiedHeader(height) => writer.u8(7).u64(height.0),
        };
        writer.finish().into()
    }

    /// Whether the request is for transactions or state after a block.
    pub(crate) fn reads_after(self, last: Height) -> bool {
        match self {
            Self::BlocksFrom(first) => first > last,
            Self::QuorumHeight
            | Self::Report
            | Self::OwnSignature
            | Self::Consent(_)
            | Self::CertifiedHeader(_) => false,
            // If it learnt which blocks are pruned, it would ask for a snapshot again and again.
            Self::Body(_) | Self::Snapshot(_) => true,
        }
    }

    /// Fails for an unknown kind of request, and for missing or surplus bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("block request", bytes);
        let request = match reader.u8()? {
            0 => Self::BlocksFrom(Height(reader.u64()?)),
            1 => Self::Body(BlockId(reader.array()?)),
            2 => Self::QuorumHeight,
            3 => Self::Report,
            4 => Self::OwnSignature,
            5 => Self::Consent(reader.u16()?),
            6 => Self::Snapshot(SnapshotRequest::read(&mut reader)?),
            7 => Self::CertifiedHeader(Height(reader.u64()?)),
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(request)
    }
}

/// The last block that a peer may read, if it is a removed validator. That member has the first index after the
/// validators. It needs the block of its removal to learn of it, and stays connected to serve the earlier ones.
pub fn last_block_for(history: &History, peer: Peer) -> Option<Height> {
    let follows_the_validators = usize::from(peer) == history.epoch().set.validators().len();
    follows_the_validators.then(|| history.removal()).flatten()
}

/// Requests the consent of a peer to a protocol, as JSON. A program that does not support the
/// protocol declines.
pub async fn ask_consent(mesh: &Mesh, from: Peer, protocol: u16) -> Result<Bytes, AskError> {
    mesh.ask(from, Channel::Blocks, Request::Consent(protocol).encode(), ANSWER_WITHIN).await
}

#[cfg(test)]
mod tests {
    use cairn_store::IdRange;

    use super::*;

    #[test]
    fn requests_survive_the_wire_and_junk_is_malformed() {
        for request in [
            Request::BlocksFrom(Height(7)),
            Request::Body(BlockId([9; 32])),
            Request::QuorumHeight,
            Request::Report,
            Request::OwnSignature,
            Request::Consent(2),
            Request::CertifiedHeader(Height(7)),
            Request::Snapshot(SnapshotRequest::Offer),
            Request::Snapshot(SnapshotRequest::Stored(Height(7))),
            Request::Snapshot(SnapshotRequest::ChangeAfter(Height(7))),
            Request::Snapshot(SnapshotRequest::StepAfter(Height(7))),
            Request::Snapshot(SnapshotRequest::Chunk(Height(7), IdRange::of_partition(9))),
            Request::Snapshot(SnapshotRequest::ChunkHash(Height(7), IdRange::of_partition(255))),
        ] {
            let bytes = request.encode();
            assert_eq!(Request::decode(&bytes), Ok(request));
            for end in 0..bytes.len() {
                assert!(Request::decode(&bytes[..end]).is_err(), "cut at {end}");
            }
        }
        assert!(Request::decode(&[2; 9]).is_err(), "surplus bytes");
        assert!(Request::decode(&[u8::MAX]).is_err(), "an unknown kind");
    }
}
