//! The messages between the members of the Raft group, in a compact binary form, and their sender.

use std::{collections::BTreeMap, future::Future, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::ChainId,
    limits::{BATCH_BYTES_MAX, FRAME_BYTES_MAX},
};
use cairn_mesh::{AskError, Peer};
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
        Entry, LogId, LogRecord, RECORD_BYTES_MAX, RecordKind, Snapshot, SnapshotPointer,
        TypeConfig, Vote, read_log_id, read_optional_log_id, read_vote, write_log_id,
        write_optional_log_id, write_vote,
    },
};

/// Maximum number of entries in one message. openraft itself sends at most 300, its default `max_payload_entries`.
const ENTRIES_MAX: usize = 1024;
/// The pause after a failed request to a peer.
const BACKOFF: Duration = Duration::from_millis(100);
/// After this many failures in a row the pause is longer. The peer may be configured with another `order` and never
/// answer, and each request may carry a whole message of entries that it lacks.
const QUICK_RETRIES: usize = 200;
const LONG_BACKOFF: Duration = Duration::from_secs(1);

// The types of requests. Type 4 is `FORWARD`.
const APPEND: u8 = 1;
const VOTE: u8 = 2;
const SNAPSHOT: u8 = 3;
const WOULD_VOTE: u8 = 5;
const RECOVER: u8 = 6;

// The types of answers to entries.
const SUCCESS: u8 = 0;
const PARTIAL_SUCCESS: u8 = 1;
const CONFLICT: u8 = 2;
const HIGHER_VOTE: u8 = 3;

/// A request of one member to another.
#[derive(Debug)]
pub(crate) enum RaftRequest {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<u64>),
    Snapshot(Vote, Box<Snapshot>),
    /// A batch for the leader to append.
    Forward(Bytes),
    /// Asks whether the other member would vote for a candidate whose log ends at this entry.
    WouldVote(Option<LogId>),
    /// Asks which entries of this member the other member knows, because this member's log may have
    /// lost some.
    Recover,
}

impl RaftRequest {
    pub(crate) fn encode(&self, chain: &ChainId) -> Bytes {
        let mut writer = Writer::tagged(chain.as_bytes());
        match self {
            Self::Append(append) => {
                writer.u8(APPEND);
                write_vote(&mut writer, &append.vote);
                write_optional_log_id(&mut writer, append.prev_log_id.as_ref());
                write_optional_log_id(&mut writer, append.leader_commit.as_ref());
                writer.u32(u32::try_from(append.entries.len()).expect("openraft caps entries"));
                for entry in &append.entries {
                    let LogRecord { id, kind, payload } = LogRecord::from_entry(entry);
                    write_log_id(&mut writer, &id);
                    writer.u8(kind as u8).bytes(&payload);
                }
            }
            Self::Vote(request) => {
                writer.u8(VOTE);
                write_vote(&mut writer, &request.vote);
                write_optional_log_id(&mut writer, request.last_log_id.as_ref());
            }
            Self::Snapshot(vote, snapshot) => {
                writer.u8(SNAPSHOT);
                write_vote(&mut writer, vote);
                let meta = serde_json::to_vec(&snapshot.meta).expect("a meta is plain data");
                writer.bytes(&meta);
            }
            Self::Forward(batch) => {
                writer.u8(FORWARD).bytes(batch);
            }
            Self::WouldVote(last) => {
                writer.u8(WOULD_VOTE);
                write_optional_log_id(&mut writer, last.as_ref());
            }
            Self::Recover => {
                writer.u8(RECOVER);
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
            APPEND => Self::Append(read_append(&mut reader)?),
            VOTE => {
                let vote = read_vote(&mut reader)?;
                Self::Vote(VoteRequest::new(vote, read_optional_log_id(&mut reader)?))
            }
            SNAPSHOT => {
                let vote = read_vote(&mut reader)?;
                let meta = serde_json::from_slice(reader.bytes(RECORD_BYTES_MAX)?)
                    .map_err(|_| reader.malformed())?;
                Self::Snapshot(
                    vote,
                    Box::new(Snapshot { meta, snapshot: Box::new(SnapshotPointer) }),
                )
            }
            FORWARD => Self::Forward(Bytes::copy_from_slice(reader.bytes(BATCH_BYTES_MAX)?)),
            WOULD_VOTE => Self::WouldVote(read_optional_log_id(&mut reader)?),
            RECOVER => Self::Recover,
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(request)
    }
}

/// Decodes entries. Their indices must be consecutive, and no term may be later than the leader's,
/// because openraft relies on it.
fn read_append(reader: &mut Reader<'_>) -> Result<AppendEntriesRequest<TypeConfig>, DecodeError> {
    let vote = read_vote(reader)?;
    let prev_log_id = read_optional_log_id(reader)?;
    let leader_commit = read_optional_log_id(reader)?;
    let count = reader.count(ENTRIES_MAX)?;
    let mut entries: Vec<Entry> = Vec::new();
    let first = prev_log_id.map_or(0, |id| id.index.saturating_add(1));
    for expected in (first..).take(count) {
        let log_id = read_log_id(reader)?;
        let kind = RecordKind::from_byte(reader.u8()?).ok_or_else(|| reader.malformed())?;
        let payload = Bytes::copy_from_slice(reader.bytes(kind.max_bytes())?);
        let record = LogRecord { id: log_id, kind, payload };
        let entry = record.into_entry().ok_or_else(|| reader.malformed())?;
        if log_id.index != expected || log_id.leader_id > vote.leader_id {
            return Err(reader.malformed());
        }
        entries.push(entry);
    }
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

pub(super) fn encode_append_answer(answer: &AppendEntriesResponse<u64>) -> Bytes {
    let mut writer = Writer::default();
    match answer {
        AppendEntriesResponse::Success => {
            writer.u8(SUCCESS);
        }
        AppendEntriesResponse::PartialSuccess(matching) => {
            writer.u8(PARTIAL_SUCCESS);
            write_optional_log_id(&mut writer, matching.as_ref());
        }
        AppendEntriesResponse::Conflict => {
            writer.u8(CONFLICT);
        }
        AppendEntriesResponse::HigherVote(vote) => {
            writer.u8(HIGHER_VOTE);
            write_vote(&mut writer, vote);
        }
    }
    Bytes::from(writer.finish())
}

fn decode_append_answer(bytes: &[u8]) -> Result<AppendEntriesResponse<u64>, DecodeError> {
    let mut reader = Reader::new("raft answer", bytes);
    let answer = match reader.u8()? {
        SUCCESS => AppendEntriesResponse::Success,
        CONFLICT => AppendEntriesResponse::Conflict,
        HIGHER_VOTE => AppendEntriesResponse::HigherVote(read_vote(&mut reader)?),
        // This includes `PARTIAL_SUCCESS`: no member takes a part of the entries, and openraft would
        // believe any position in such an answer.
        _ => return Err(reader.malformed()),
    };
    reader.finish()?;
    Ok(answer)
}

pub(super) fn encode_vote_answer(answer: &VoteResponse<u64>) -> Bytes {
    let mut writer = Writer::default();
    write_vote(&mut writer, &answer.vote);
    writer.u8(u8::from(answer.vote_granted));
    write_optional_log_id(&mut writer, answer.last_log_id.as_ref());
    Bytes::from(writer.finish())
}

fn decode_vote_answer(bytes: &[u8]) -> Result<VoteResponse<u64>, DecodeError> {
    let mut reader = Reader::new("raft answer", bytes);
    let vote = read_vote(&mut reader)?;
    let granted = reader.u8()? == 1;
    let last = read_optional_log_id(&mut reader)?;
    reader.finish()?;
    Ok(VoteResponse::new(vote, last, granted))
}

/// The newest entry that each member acknowledged to this member, while this member led.
#[derive(Default)]
pub(crate) struct Acknowledged(Mutex<BTreeMap<Peer, LogId>>);

impl Acknowledged {
    fn record(&self, peer: Peer, entry: LogId) {
        let mut by_peer = self.0.lock();
        let newest = by_peer.entry(peer).or_insert(entry);
        *newest = entry.max(*newest);
    }

    pub(super) fn newest_by(&self, peer: Peer) -> Option<LogId> {
        self.0.lock().get(&peer).copied()
    }
}

/// Creates the clients for the other members.
pub(crate) struct PeerClientFactory {
    pub(crate) chain: ChainId,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) acknowledged: Arc<Acknowledged>,
    pub(crate) supervisor: Arc<Supervisor>,
}

impl RaftNetworkFactory<TypeConfig> for PeerClientFactory {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, _node: &openraft::EmptyNode) -> PeerClient {
        PeerClient {
            chain: self.chain,
            transport: Arc::clone(&self.transport),
            target: super::peer_of(target),
            acknowledged: Arc::clone(&self.acknowledged),
            supervisor: Arc::clone(&self.supervisor),
        }
    }
}

/// Sends requests to one other member.
pub(crate) struct PeerClient {
    chain: ChainId,
    transport: Arc<dyn Transport>,
    /// `None` if openraft has named a node that is no validator.
    target: Option<Peer>,
    acknowledged: Arc<Acknowledged>,
    supervisor: Arc<Supervisor>,
}

impl PeerClient {
    /// Every failure is reported as unreachable, so that openraft pauses before it retries.
    async fn ask<T>(
        &self,
        request: RaftRequest,
        option: &RPCOption,
        decode: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    ) -> Result<T, Unreachable> {
        let Some(target) = self.target else {
            // The error needs an index, and no validator has this one.
            return Err(Unreachable::new(&AskError::Disconnected(Peer::MAX)));
        };
        let request = request.encode(&self.chain);
        let asked = self.transport.ask(target, request, option.hard_ttl()).await;
        let answer = asked.map_err(|error| Unreachable::new(&error))?;
        decode(&answer).map_err(|error| Unreachable::new(&error))
    }

    /// Fails as if the peer had not answered, if the vote in its answer must not reach openraft: a later vote of a
    /// deposed member, which would end the term of its successor, or a term that the others would reject.
    fn check_vote(&self, own_vote: &Vote, peers_vote: &Vote) -> Result<(), Unreachable> {
        let Some(target) = self.target else { return Ok(()) };
        let is_later = peers_vote.leader_id > own_vote.leader_id;
        let is_term_too_high = peers_vote.leader_id.term > own_vote.leader_id.term + TERM_JUMP_MAX;
        if (is_later && self.supervisor.is_deposed(target)) || is_term_too_high {
            return Err(Unreachable::new(&AskError::Silent(target)));
        }
        Ok(())
    }

    fn record_acknowledged(&self, entry: Option<LogId>) {
        if let Some(target) = self.target
            && let Some(entry) = entry
        {
            self.acknowledged.record(target, entry);
        }
    }
}

impl RaftNetwork<TypeConfig> for PeerClient {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RPCError<u64, openraft::EmptyNode, RaftError<u64>>>
    {
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let vote = request.vote;
        let answer = self.ask(RaftRequest::Append(request), &option, decode_append_answer).await?;
        match &answer {
            AppendEntriesResponse::Success => self.record_acknowledged(last),
            // This does not occur, because `decode_append_answer` rejects such an answer.
            AppendEntriesResponse::PartialSuccess(matching) => self.record_acknowledged(*matching),
            AppendEntriesResponse::HigherVote(peers_vote) => self.check_vote(&vote, peers_vote)?,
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
        let answer = self.ask(RaftRequest::Vote(request), &option, decode_vote_answer).await?;
        self.check_vote(&vote, &answer.vote)?;
        Ok(answer)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<TypeConfig, Fatal<u64>>> {
        let request = RaftRequest::Snapshot(vote, Box::new(snapshot));
        let decode = |bytes: &[u8]| read_vote(&mut Reader::new("raft answer", bytes));
        let peers_vote = tokio::select! {
            closed = cancel => return Err(closed.into()),
            asked = self.ask(request, &option, decode) => asked?,
        };
        self.check_vote(&vote, &peers_vote)?;
        Ok(SnapshotResponse::new(peers_vote))
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(
            std::iter::repeat_n(BACKOFF, QUICK_RETRIES).chain(std::iter::repeat(LONG_BACKOFF)),
        )
    }
}
