//! The small messages of the direct path. They are not signed: each counts as a statement of its sender.

use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Peer},
};

use crate::direct::batch::{BLOCK_BATCHES_MAX, BatchId};

/// The first byte of a note is at least this. Messages of the voting protocol share their channel, and
/// begin with less.
const KIND_MIN: u8 = 16;

const CONTENTS: u8 = KIND_MIN;
const HOLDS: u8 = KIND_MIN + 1;
const WANTS: u8 = KIND_MIN + 2;
const RELAY: u8 = KIND_MIN + 3;
const RELAYED_CONTENTS: u8 = KIND_MIN + 4;

/// A message about batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// The batches of a block, in order. The proposer sends it just before its proposal.
    Contents(BlockId, Vec<BatchId>),
    /// The proposer's [`Note::Contents`], from a peer that relays the proposal.
    RelayedContents(BlockId, Vec<BatchId>),
    /// Batches that the sender has held for a while, each with its origin.
    Holds(Vec<(Peer, BatchId)>),
    /// The sender lacks these batches.
    Wants(Vec<BatchId>),
    /// What the receiver shall pass on to the sender from now on. Bit `i` stands for validator `i`.
    Relay {
        /// The validators whose proposals and votes it shall pass on.
        messages: u128,
        /// The origins whose batches it shall pass on.
        batches: u128,
    },
}

impl Note {
    /// Whether these bytes are meant as a note.
    pub fn is_note(bytes: &[u8]) -> bool {
        bytes.first().is_some_and(|kind| *kind >= KIND_MIN)
    }

    /// How many messages this note counts as in its receiver's queue. `Holds` and `Wants` cost a lookup in the pool for
    /// each batch, and four lookups count as one message. The other notes are only stored.
    pub fn weight(&self) -> usize {
        let lookups = match self {
            Self::Holds(batches) => batches.len(),
            Self::Wants(batches) => batches.len(),
            Self::Contents(..) | Self::RelayedContents(..) | Self::Relay { .. } => 0,
        };
        1 + lookups / 4
    }

    /// The bytes that are sent to a peer.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        match self {
            Self::Contents(block, batches) => put_ids(writer.u8(CONTENTS).raw(&block.0), batches),
            Self::RelayedContents(block, batches) => {
                put_ids(writer.u8(RELAYED_CONTENTS).raw(&block.0), batches);
            }
            Self::Holds(batches) => {
                put_count(writer.u8(HOLDS), batches.len());
                for (origin, BatchId(hash)) in batches {
                    writer.u16(*origin).raw(&hash.0);
                }
            }
            Self::Wants(batches) => put_ids(writer.u8(WANTS), batches),
            Self::Relay { messages, batches } => {
                writer.u8(RELAY).raw(&messages.to_be_bytes()).raw(&batches.to_be_bytes());
            }
        }
        writer.finish()
    }

    /// Reads the note of a peer.
    ///
    /// # Errors
    /// When it is malformed, or names more batches than a block has.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("note", bytes);
        let note = match reader.u8()? {
            CONTENTS => {
                Self::Contents(BlockId(reader.array()?), take_all(&mut reader, BatchId::read)?)
            }
            HOLDS => Self::Holds(take_all(&mut reader, take_origin_and_id)?),
            WANTS => Self::Wants(take_all(&mut reader, BatchId::read)?),
            RELAY => Self::Relay {
                messages: u128::from_be_bytes(reader.array()?),
                batches: u128::from_be_bytes(reader.array()?),
            },
            RELAYED_CONTENTS => {
                let block = BlockId(reader.array()?);
                Self::RelayedContents(block, take_all(&mut reader, BatchId::read)?)
            }
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(note)
    }
}

fn put_count(writer: &mut Writer, count: usize) {
    writer.u32(u32::try_from(count).expect("a block has far fewer batches"));
}

fn put_ids(writer: &mut Writer, batches: &[BatchId]) {
    put_count(writer, batches.len());
    for BatchId(hash) in batches {
        writer.raw(&hash.0);
    }
}

fn take_origin_and_id(reader: &mut Reader<'_>) -> Result<(Peer, BatchId), DecodeError> {
    Ok((reader.u16()?, BatchId::read(reader)?))
}

fn take_all<T>(
    reader: &mut Reader<'_>,
    take: impl Fn(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    (0..reader.count(BLOCK_BATCHES_MAX)?).map(|_| take(reader)).collect()
}
