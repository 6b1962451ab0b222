//! The types that openraft is instantiated with, and their compact binary form.

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    limits::BATCH_BYTES_MAX,
};
use openraft::{CommittedLeaderId, EmptyNode, EntryPayload, LeaderId};

use crate::NUMBER_MAX;

openraft::declare_raft_types!(
    /// An entry is an encoded batch. The response to a write is the entry's index.
    pub(crate) TypeConfig:
        D = EncodedBatch,
        R = u64,
        NodeId = u64,
        Node = EmptyNode,
        SnapshotData = SnapshotPointer,
);

pub(crate) type Entry = openraft::Entry<TypeConfig>;
/// The term and node of the leader that wrote an entry, and the entry's index. Ids compare in this order.
pub(crate) type LogId = openraft::LogId<u64>;
/// A term and a candidate. A vote is *committed* if the candidate has won that election.
pub(crate) type Vote = openraft::Vote<u64>;
pub(crate) type StoredMembership = openraft::StoredMembership<u64, EmptyNode>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<u64, EmptyNode>;
pub(crate) type Snapshot = openraft::Snapshot<TypeConfig>;
pub(crate) type StorageError = openraft::StorageError<u64>;

/// Maximum size of a membership or snapshot record, as JSON. 128 members need a tenth of it.
pub(crate) const RECORD_BYTES_MAX: usize = 64 * 1024;

/// An encoded batch. openraft requires the serde traits; Cairn's formats do not use them.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct EncodedBatch(pub(crate) Bytes);

impl std::fmt::Debug for EncodedBatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Data({} bytes)", self.0.len())
    }
}

impl serde::Serialize for EncodedBatch {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> serde::Deserialize<'de> for EncodedBatch {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::deserialize(deserializer).map(|bytes| Self(Bytes::from(bytes)))
    }
}

/// The data of a snapshot, which is empty. Its metadata names the entry after which the log goes on; see
/// [`super::machine`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SnapshotPointer;

/// The type of an entry or record, on disk and in messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum RecordKind {
    Blank = 0,
    Batch = 1,
    Membership = 2,
    /// Only on disk: removes the entries from this index on.
    Truncate = 3,
    /// Only on disk: removes the entries up to this index.
    Purge = 4,
}

impl RecordKind {
    pub(crate) fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            0 => Self::Blank,
            1 => Self::Batch,
            2 => Self::Membership,
            3 => Self::Truncate,
            4 => Self::Purge,
            _ => return None,
        })
    }

    /// The maximum size of the payload.
    pub(crate) fn max_bytes(self) -> usize {
        match self {
            Self::Batch => BATCH_BYTES_MAX,
            Self::Membership => RECORD_BYTES_MAX,
            Self::Blank | Self::Truncate | Self::Purge => 0,
        }
    }
}

/// An entry with its payload encoded, or a truncation or purge.
#[derive(Clone, Debug)]
pub(crate) struct LogRecord {
    pub(crate) id: LogId,
    pub(crate) kind: RecordKind,
    pub(crate) payload: Bytes,
}

impl LogRecord {
    pub(crate) fn from_entry(entry: &Entry) -> Self {
        let id = entry.log_id;
        match &entry.payload {
            EntryPayload::Blank => Self::without_payload(id, RecordKind::Blank),
            EntryPayload::Normal(batch) => {
                Self { id, kind: RecordKind::Batch, payload: batch.0.clone() }
            }
            EntryPayload::Membership(membership) => {
                let json = serde_json::to_vec(membership).expect("a membership is plain data");
                Self { id, kind: RecordKind::Membership, payload: Bytes::from(json) }
            }
        }
    }

    pub(crate) fn without_payload(id: LogId, kind: RecordKind) -> Self {
        Self { id, kind, payload: Bytes::new() }
    }

    /// `None` if the payload is invalid, or the record is no entry.
    pub(crate) fn into_entry(self) -> Option<Entry> {
        let payload = match self.kind {
            RecordKind::Blank if self.payload.is_empty() => EntryPayload::Blank,
            RecordKind::Batch => EntryPayload::Normal(EncodedBatch(self.payload)),
            RecordKind::Membership => {
                EntryPayload::Membership(serde_json::from_slice(&self.payload).ok()?)
            }
            RecordKind::Blank | RecordKind::Truncate | RecordKind::Purge => return None,
        };
        Some(Entry { log_id: self.id, payload })
    }
}

pub(crate) fn log_id(term: u64, node: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, node), index)
}

/// `entry`, if a log that ends at `last` lacks it.
pub(crate) fn missing_entry(entry: Option<LogId>, last: Option<LogId>) -> Option<LogId> {
    if entry > last { entry } else { None }
}

pub(crate) fn write_log_id(writer: &mut Writer, id: &LogId) {
    writer.u64(id.leader_id.term).u64(id.leader_id.node_id).u64(id.index);
}

pub(crate) fn read_log_id(reader: &mut Reader<'_>) -> Result<LogId, DecodeError> {
    let term = reader.u64()?;
    let node = reader.u64()?;
    let index = reader.u64()?;
    if term.max(node).max(index) > NUMBER_MAX {
        return Err(reader.malformed());
    }
    Ok(log_id(term, node, index))
}

pub(crate) fn write_optional_log_id(writer: &mut Writer, id: Option<&LogId>) {
    writer.u8(u8::from(id.is_some()));
    if let Some(id) = id {
        write_log_id(writer, id);
    }
}

pub(crate) fn read_optional_log_id(reader: &mut Reader<'_>) -> Result<Option<LogId>, DecodeError> {
    match reader.u8()? {
        0 => Ok(None),
        1 => read_log_id(reader).map(Some),
        _ => Err(reader.malformed()),
    }
}

pub(crate) fn write_vote(writer: &mut Writer, vote: &Vote) {
    writer.u64(vote.leader_id.term).u64(vote.leader_id.node_id).u8(u8::from(vote.committed));
}

pub(crate) fn read_vote(reader: &mut Reader<'_>) -> Result<Vote, DecodeError> {
    let term = reader.u64()?;
    let node = reader.u64()?;
    let committed = reader.u8()?;
    if term.max(node) > NUMBER_MAX || committed > 1 {
        return Err(reader.malformed());
    }
    Ok(Vote { leader_id: LeaderId::new(term, node), committed: committed == 1 })
}
