//! The messages between the members of the Raft group, in a compact binary form, and their sender.

use std::{collections::BTreeMap, future::Future, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::ChainId,
    limits::{BATCH_BYTES_MAX, FRAME_BYTES_MAX},
};
use openraft::{
    OptionalSend, RaftNetwork, RaftNetworkFactory,
    error::{Fatal, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable},
    network::{Backoff, RPCOption},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
    },
};

use parking_lot::Mutex;

use super::{
    super::{
        forward::{FORWARD, Transport},
        supervision::Supervisor,
    },
    receiver::TERM_JUMP_MAX,
    types::{
        Entry, Kind, LogId, Pointer, RECORD_BYTES_MAX, Snapshot, Types, Vote, payload_bytes,
        payload_of, read_log_id, read_optional, read_vote, write_log_id, write_optional,
        write_vote,
    },
};
use cairn_mesh::{AskError, Peer};

/// Maximum number of entries in one message. openraft's own limit is lower.
const ENTRIES_MAX: usize = 1024;
/// The pause after a failed request to a peer.
const BACKOFF: Duration = Duration::from_millis(100);
/// After so many failures in a row the pause is longer. The peer may have another order for good, and each
/// request carries the entries that it lacks.
const QUICK_RETRIES: usize = 200;
const LONG_BACKOFF: Duration = Duration::from_secs(1);

/// A request of one member to another.
#[derive(Debug)]
pub(crate) enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
    Snapshot(Vote, Box<Snapshot>),
    /// A batch for the leader to append.
    Forward(Bytes),
    /// Asks whether the other member would vote for a candidate whose log ends at this entry.
    WouldVote(Option<LogId>),
    /// Asks which entries of this member the other one knows, because this member's log may have
    /// lost some.
    Recover,
}

impl Request {
    pub(crate) fn encode(&self, chain: &ChainId) -> Bytes {
        let mut writer = Writer::tagged(chain.as_bytes());
        match self {
            Self::Append(append) => {
                writer.u8(1);
                write_vote(&mut writer, &append.vote);
                write_optional(&mut writer, append.prev_log_id.as_ref());
                write_optional(&mut writer, append.leader_commit.as_ref());
                writer.u32(u32::try_from(append.entries.len()).expect("openraft caps entries"));
                for entry in &append.entries {
                    let (kind, payload) = payload_bytes(&entry.payload);
                    write_log_id(&mut writer, &entry.log_id);
                    writer.u8(kind as u8).bytes(&payload);
                }
            }
            Self::Vote(request) => {
                writer.u8(2);
                write_vote(&mut writer, &request.vote);
                write_optional(&mut writer, request.last_log_id.as_ref());
            }
            Self::Snapshot(vote, snapshot) => {
                writer.u8(3);
                write_vote(&mut writer, vote);
                let meta = serde_json::to_vec(&snapshot.meta).expect("a meta is plain data");
                writer.bytes(&meta);
            }
            Self::Forward(batch) => {
                writer.u8(FORWARD).bytes(batch);
            }
            Self::WouldVote(last) => {
                writer.u8(5);
                write_optional(&mut writer, last.as_ref());
            }
            Self::Recover => {
                writer.u8(6);
            }
        }
        Bytes::from(writer.finish())
    }

    /// Decodes a request. Malformed requests and those of other chains are errors.
    pub(crate) fn decode(chain: &ChainId, bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("raft request", bytes);
        if bytes.len() > FRAME_BYTES_MAX || &reader.array::<32>()? != chain.as_bytes() {
            return Err(reader.malformed());
        }
        let request = match reader.u8()? {
            1 => Self::Append(read_append(&mut reader)?),
            2 => {
                let vote = read_vote(&mut reader)?;
                Self::Vote(VoteRequest::new(vote, read_optional(&mut reader)?))
            }
            3 => {
                let vote = read_vote(&mut reader)?;
                let meta = serde_json::from_slice(reader.bytes(RECORD_BYTES_MAX)?)
                    .map_err(|_| reader.malformed())?;
                Self::Snapshot(vote, Box::new(Snapshot { meta, snapshot: Box::new(Pointer) }))
            }
            FORWARD => Self::Forward(Bytes::copy_from_slice(reader.bytes(BATCH_BYTES_MAX)?)),
            5 => Self::WouldVote(read_optional(&mut reader)?),
            6 => Self::Recover,
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(request)
    }
}

/// Decodes entries. Their indices must be consecutive, and no term may be later than the leader's,
/// because openraft relies on it.
fn read_append(reader: &mut Reader<'_>) -> Result<AppendEntriesRequest<Types>, DecodeError> {
    let vote = read_vote(reader)?;
    let prev_log_id = read_optional(reader)?;
    let leader_commit = read_optional(reader)?;
    let count = reader.count(ENTRIES_MAX)?;
    let mut entries: Vec<Entry> = Vec::new();
    // Untrusted input: the index may be close to the largest number.
    let first = prev_log_id.map_or(0, |id| id.index.saturating_add(1));
    for expected in (first..).take(count) {
        let log_id = read_log_id(reader)?;
        let kind = Kind::from_byte(reader.u8()?).ok_or_else(|| reader.malformed())?;
        let payload = Bytes::copy_from_slice(reader.bytes(kind.max_bytes())?);
        let payload = payload_of(kind, payload).ok_or_else(|| reader.malformed())?;
        if log_id.index != expected || log_id.leader_id > vote.leader_id {
            return Err(reader.malformed());
        }
        entries.push(Entry { log_id, payload });
    }
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

pub(super) fn encode_append_answer(answer: &AppendEntriesResponse<u64>) -> Bytes {
    let mut writer = Writer::default();
    match answer {
        AppendEntriesResponse::Success => {
            writer.u8(0);
        }
        AppendEntriesResponse::PartialSuccess(matching) => {
            writer.u8(1);
            write_optional(&mut writer, matching.as_ref());
        }
        AppendEntriesResponse::Conflict => {
            writer.u8(2);
        }
        AppendEntriesResponse::HigherVote(vote) => {
            writer.u8(3);
            write_vote(&mut writer, vote);
        }
    }
    Bytes::from(writer.finish())
}

fn decode_append_answer(bytes: &[u8]) -> Result<AppendEntriesResponse<u64>, DecodeError> {
    let mut reader = Reader::new("raft answer", bytes);
    let answer = match reader.u8()? {
        0 => AppendEntriesResponse::Success,
        // No member takes a part of the entries, and openraft would believe any position in such an answer.
        2 => AppendEntriesResponse::Conflict,
        3 => AppendEntriesResponse::HigherVote(read_vote(&mut reader)?),
        _ => return Err(reader.malformed()),
    };
    reader.finish()?;
    Ok(answer)
}

pub(super) fn encode_vote_answer(answer: &VoteResponse<u64>) -> Bytes {
    let mut writer = Writer::default();
    write_vote(&mut writer, &answer.vote);
    writer.u8(u8::from(answer.vote_granted));
    write_optional(&mut writer, answer.last_log_id.as_ref());
    Bytes::from(writer.finish())
}

fn decode_vote_answer(bytes: &[u8]) -> Result<VoteResponse<u64>, DecodeError> {
    let mut reader = Reader::new("raft answer", bytes);
    let vote = read_vote(&mut reader)?;
    let granted = reader.u8()? == 1;
    let last = read_optional(&mut reader)?;
    reader.finish()?;
    Ok(VoteResponse::new(vote, last, granted))
}

/// The newest entry that each member acknowledged to this one, while this one led.
#[derive(Default)]
pub(crate) struct Acknowledged(Mutex<BTreeMap<Peer, LogId>>);

impl Acknowledged {
    fn add(&self, by: Peer, entry: Option<LogId>) {
        if let Some(entry) = entry {
            let mut newest = self.0.lock();
            let newest = newest.entry(by).or_insert(entry);
            *newest = entry.max(*newest);
        }
    }

    pub(super) fn by(&self, peer: Peer) -> Option<LogId> {
        self.0.lock().get(&peer).copied()
    }
}

/// Creates the clients for the other members.
pub(crate) struct Network {
    pub(crate) chain: ChainId,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) acknowledged: Arc<Acknowledged>,
    pub(crate) supervisor: Arc<Supervisor>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, _node: &openraft::EmptyNode) -> Client {
        Client {
            chain: self.chain,
            transport: Arc::clone(&self.transport),
            target: super::peer_of(target),
            acknowledged: Arc::clone(&self.acknowledged),
            supervisor: Arc::clone(&self.supervisor),
        }
    }
}

/// Sends requests to one other member.
pub(crate) struct Client {
    chain: ChainId,
    transport: Arc<dyn Transport>,
    target: Option<Peer>,
    acknowledged: Arc<Acknowledged>,
    supervisor: Arc<Supervisor>,
}

impl Client {
    /// Every failure is reported as unreachable, so that openraft pauses before it retries.
    async fn ask<T>(
        &self,
        request: Request,
        option: &RPCOption,
        decode: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    ) -> Result<T, Unreachable> {
        let Some(target) = self.target else {
            return Err(Unreachable::new(&AskError::Disconnected(Peer::MAX)));
        };
        let request = request.encode(&self.chain);
        let asked = self.transport.ask(target, request, option.hard_ttl()).await;
        let answer = asked.map_err(|error| Unreachable::new(&error))?;
        decode(&answer).map_err(|error| Unreachable::new(&error))
    }

    /// Ignores a later vote in the answer of a deposed member, which would depose its successor, and a
    /// term that the others would reject.
    fn check_vote(&self, ours: &Vote, theirs: &Vote) -> Result<(), Unreachable> {
        match self.target {
            Some(target)
                if theirs.leader_id > ours.leader_id && self.supervisor.is_deposed(target)
                    || theirs.leader_id.term > ours.leader_id.term + TERM_JUMP_MAX =>
            {
                Err(Unreachable::new(&AskError::Silent(target)))
            }
            _ => Ok(()),
        }
    }

    fn acknowledges(&self, entry: Option<LogId>) {
        if let Some(target) = self.target {
            self.acknowledged.add(target, entry);
        }
    }
}

impl RaftNetwork<Types> for Client {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RPCError<u64, openraft::EmptyNode, RaftError<u64>>>
    {
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let vote = request.vote;
        let answer = self.ask(Request::Append(request), &option, decode_append_answer).await?;
        match &answer {
            AppendEntriesResponse::Success => self.acknowledges(last),
            AppendEntriesResponse::PartialSuccess(matching) => self.acknowledges(*matching),
            AppendEntriesResponse::HigherVote(theirs) => self.check_vote(&vote, theirs)?,
            AppendEntriesResponse::Conflict => {}
        }
        Ok(answer)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, RPCError<u64, openraft::EmptyNode, RaftError<u64>>> {
        let vote = request.vote;
        let answer = self.ask(Request::Vote(request), &option, decode_vote_answer).await?;
        self.check_vote(&vote, &answer.vote)?;
        Ok(answer)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<Types, Fatal<u64>>> {
        let request = Request::Snapshot(vote, Box::new(snapshot));
        let decode = |bytes: &[u8]| read_vote(&mut Reader::new("raft answer", bytes));
        let theirs = tokio::select! {
            closed = cancel => return Err(closed.into()),
            asked = self.ask(request, &option, decode) => asked?,
        };
        self.check_vote(&vote, &theirs)?;
        Ok(SnapshotResponse::new(theirs))
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(
            std::iter::repeat_n(BACKOFF, QUICK_RETRIES).chain(std::iter::repeat(LONG_BACKOFF)),
        )
    }
}
