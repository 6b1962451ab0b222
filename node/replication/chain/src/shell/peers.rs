//! Serves the chain's channels of the mesh: consensus messages, and requests for blocks, bodies and
//! reports.
//!
//! What one liar gains by each message. A guest has no voting power, so none of its claims count.
//!
//! | message | gain |
//! |---|---|
//! | proposal | its own rounds fail. Two different ones are evidence |
//! | vote, certificate of votes | one vote: every signature is verified. Two different ones are evidence. A forged one makes the votes that wait with it twice as expensive |
//! | status | it is asked for blocks for its share of the time, until it fails to serve them; statuses are sent more often; one line in the log for each height. Its height counts only with those of more than a third of the power |
//! | note, batch | see [`cairn_consensus::direct`] |
//! | many messages | it fills its own share of the queue |
//! | `BlocksFrom`, `Body` | as a request: it reads the ledger. As an answer: one timeout, because certificate and header prove the content |
//! | `QuorumHeight` | what it gains by silence: the others answer as a quorum without it |
//! | `Report` | its clock is one input of a median. It counts as voting although it is silent, until a block is overdue. A guest names the key that an election for itself must have |
//! | `OwnSignature` | it withholds what it has seen: an answer is a signature of the validator that asks |
//! | `Consent` | it delays an upgrade, which needs every validator |
//! | `CertifiedHeader` | it hides a fork that it knows of. Only a certificate of keys that count today stops a validator |
//! | `Snapshot` | it delays a join: changes have certificates, and more than a third of the power confirms each chunk. Pruning counts its stored blocks only with those of more than a third |

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use cairn_base::clock::Stopwatch;
use cairn_consensus::{direct::Note, message};
use cairn_history::History;
use cairn_ledger::{
    block::{Block, Body, Header},
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
    limits::{
        BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, FRAME_BYTES_MAX, TRANSACTION_BYTES_MAX,
        VALIDATORS_MAX,
    },
};
use cairn_mesh::{AskError, Channel, Decline, FORMER_MEMBER, Mesh, Peer, Service};
use cairn_store::Store;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    ChainStatus, DirectEvent, Event, Inbox, MessageVerifier, PeerReports, SignConsent, certified,
    quorum_height,
    request_error::RequestError,
    snapshots::{SnapshotRequest, SnapshotServer},
};
use crate::identity;

const LOG_TARGET: &str = "cairn_node::chain::shell::peers";

/// The maximum number of queued messages from one peer. Dropped messages are sent again after the
/// exchange of statuses.
const WAITING_MESSAGES_MAX: usize = 1024;

/// The timeout of a request for a body or a consent.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// No further block is read for a response after this time. A store that needs a request for each
/// of thousands of small blocks would otherwise never answer in time.
const READ_WITHIN: Duration = Duration::from_secs(1);

/// The maximum size of the blocks in a response, which contains at least one block.
const ANSWER_BYTES: usize = BLOCK_BYTES_MAX;

/// The number of messages of each peer in the queue of the chain's thread.
#[derive(Default)]
pub(super) struct QueuedMessages(Mutex<BTreeMap<Peer, usize>>);

impl QueuedMessages {
    /// Counts so many more, unless the peer has its share.
    fn add(&self, peer: Peer, weight: usize) -> bool {
        let mut all = self.0.lock();
        let count = all.entry(peer).or_default();
        let has_room = *count < WAITING_MESSAGES_MAX;
        *count += weight * usize::from(has_room);
        has_room
    }

    pub(super) fn remove(&self, peer: Peer, weight: usize) {
        self.0.lock().entry(peer).and_modify(|count| *count -= weight);
    }
}

/// Receives proposals, votes and statuses, and the notes of the direct path.
pub(super) struct Messages {
    pub(super) verifier: Arc<MessageVerifier>,
    pub(super) inbox: Inbox,
    pub(super) waiting: Arc<QueuedMessages>,
}

#[async_trait::async_trait]
impl Service for Messages {
    fn notify(&self, from: Peer, bytes: Bytes) {
        let drop = |why: &'static str| self.verifier.count_dropped(from, why);
        if Note::is_note(&bytes) {
            let Ok(note) = Note::decode(&bytes) else { return drop("malformed") };
            if !self.waiting.add(from, note.weight()) {
                return drop("full");
            }
            return self.inbox.put(Event::Direct(DirectEvent::Note(from, note), None));
        }
        // A sender that has the next block already may count other validators than this one.
        let Ok(message) = message::Message::decode(&bytes, VALIDATORS_MAX) else {
            return drop("malformed");
        };
        let mut messages = self.verifier.receive(from, message);
        messages.retain(|received| {
            let has_room = self.waiting.add(received.from, 1);
            if !has_room {
                self.verifier.count_dropped(received.from, "full");
            }
            has_room
        });
        if !messages.is_empty() {
            self.inbox.put(Event::Messages(messages));
        }
    }

    async fn answer(&self, _from: Peer, _request: Bytes) -> Result<Bytes, Decline> {
        Err(RequestError::OneWayChannel.into())
    }
}

/// A request on the channel for blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Decided blocks, beginning at a height.
    BlocksFrom(Height),
    /// The body of a proposed block.
    Body(BlockId),
    /// The height of the chain, as far as the peer knows.
    QuorumHeight,
    /// The report of the peer.
    Report,
    /// The newest message that the requesting validator signed, as far as the peer knows.
    OwnSignature,
    /// The consent of the peer to a protocol.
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

    /// Reads the request of a peer.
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

/// The bodies of proposed blocks, for peers that lack them.
#[derive(Clone, Default)]
pub struct ProposedBodies(Arc<Mutex<VecDeque<(BlockId, Body)>>>);

/// The maximum number of bodies. The newest are kept; correct proposers create one per round.
const BODIES_MAX: usize = 8;

impl ProposedBodies {
    /// Adds a body, or makes it the newest.
    pub fn put(&self, block: BlockId, body: Body) {
        let mut bodies = self.0.lock();
        bodies.retain(|(kept, _)| *kept != block);
        if bodies.len() == BODIES_MAX {
            bodies.pop_front();
        }
        bodies.push_back((block, body));
    }

    /// Drops all bodies.
    pub fn clear(&self) {
        self.0.lock().clear();
    }

    /// The body of a block.
    pub fn get(&self, block: &BlockId) -> Option<Body> {
        let bodies = self.0.lock();
        bodies.iter().find(|(kept, _)| kept == block).map(|(_, body)| body.clone())
    }
}

/// Serves decided blocks and bodies of proposed ones, and the height of the chain.
pub(super) struct Blocks {
    pub(super) history: Arc<History>,
    pub(super) store: Arc<dyn Store>,
    pub(super) bodies: ProposedBodies,
    pub(super) status: watch::Receiver<ChainStatus>,
    pub(super) verifier: Arc<MessageVerifier>,
    pub(super) reports: Arc<PeerReports>,
    pub(super) sign_consent: SignConsent,
    pub(super) snapshots: SnapshotServer,
}

#[async_trait::async_trait]
impl Service for Blocks {
    fn notify(&self, _from: Peer, _message: Bytes) {}

    async fn answer(&self, from: Peer, request: Bytes) -> Result<Bytes, Decline> {
        match Request::decode(&request)? {
            Request::CertifiedHeader(height) => {
                let store = self.store.clone();
                let history = self.history.clone();
                let read = move || certified::answer(store.as_ref(), &history, from, height);
                let read = tokio::task::spawn_blocking(read).await;
                Ok(read.map_err(|_| RequestError::BlocksTaskFailed)??)
            }
            _ if from == FORMER_MEMBER => Err(RequestError::FormerMember.into()),
            Request::BlocksFrom(height) => {
                let store = self.store.clone();
                let founders = self.history.epoch().set.founders();
                let read = move || blocks_from(store.as_ref(), height, founders, READ_WITHIN);
                let read = tokio::task::spawn_blocking(read).await;
                Ok(read.map_err(|_| RequestError::BlocksTaskFailed)??)
            }
            Request::Body(block) => {
                let body = self.bodies.get(&block).ok_or(RequestError::NoBody)?;
                Ok(encode_body(&body))
            }
            Request::QuorumHeight => Ok(quorum_height::answer(&self.status.borrow())?),
            Request::Report => Ok(self.reports.own(&self.status.borrow()).encode().into()),
            Request::Consent(protocol) => {
                let sign = Arc::clone(&self.sign_consent);
                let consent = tokio::task::spawn_blocking(move || sign(protocol)).await;
                let consent = consent.map_err(|_| RequestError::ConsentTaskFailed)??;
                Ok(serde_json::to_vec(&consent)?.into())
            }
            Request::OwnSignature => {
                let verifier = self.verifier.clone();
                let store = self.store.clone();
                let history = self.history.clone();
                tokio::task::spawn_blocking(move || {
                    identity::answer(verifier.newest_signatures(), from, store.as_ref(), &history)
                })
                .await
                .map_err(|_| RequestError::BlocksTaskFailed.into())
            }
            Request::Snapshot(request) => Ok(self.snapshots.answer(request).await?),
        }
    }
}

fn blocks_from(
    store: &dyn Store,
    from: Height,
    founders: usize,
    within: Duration,
) -> Result<Bytes, RequestError> {
    let mut writer = Writer::default();
    let watch = Stopwatch::start();
    let mut height = from;
    while writer.is_empty() || watch.elapsed() < within {
        let block = match store.block(height) {
            Ok(Some(block)) => block,
            Ok(None) => break,
            // The blocks before a damaged one are a valid response.
            Err(_) if !writer.is_empty() => break,
            Err(error) => return Err(error.into()),
        };
        let bytes = block.encode(founders);
        if !writer.is_empty() && writer.len() + bytes.len() > ANSWER_BYTES {
            break;
        }
        writer.bytes(&bytes);
        height = height.next();
    }
    if writer.is_empty() { Err(RequestError::NoBlock(from)) } else { Ok(writer.finish().into()) }
}

/// The blocks in the response to [`Request::BlocksFrom`].
pub fn decode_blocks(bytes: &[u8], founders: usize) -> Result<Vec<Block>, DecodeError> {
    let mut reader = Reader::new("blocks", bytes);
    let mut blocks = Vec::new();
    while !reader.is_done() {
        blocks.push(Block::decode(reader.bytes(FRAME_BYTES_MAX)?, founders)?);
    }
    Ok(blocks)
}

fn encode_body(body: &Body) -> Bytes {
    let mut writer = Writer::default();
    writer.u32(u32::try_from(body.len()).expect("a body is far below 2^32"));
    for transaction in body {
        writer.bytes(transaction);
    }
    writer.finish().into()
}

fn decode_body(bytes: &[u8]) -> Result<Body, DecodeError> {
    let mut reader = Reader::new("body", bytes);
    let count = reader.count(BLOCK_TRANSACTIONS_MAX)?;
    let mut body = Vec::with_capacity(count);
    for _ in 0..count {
        body.push(Arc::from(reader.bytes(TRANSACTION_BYTES_MAX)?));
    }
    reader.finish()?;
    Ok(body)
}

/// Requests the consent of a peer to a protocol, as JSON. A program that does not support the
/// protocol declines.
pub async fn ask_consent(mesh: &Mesh, from: Peer, protocol: u16) -> Result<Bytes, AskError> {
    mesh.ask(from, Channel::Blocks, Request::Consent(protocol).encode(), ANSWER_WITHIN).await
}

/// Requests a body from a peer and queues the response.
pub(super) async fn fetch_body(mesh: Arc<Mesh>, inbox: Inbox, header: Header, from: Peer) {
    let request = Request::Body(header.id()).encode();
    let body = match mesh.ask(from, Channel::Blocks, request, ANSWER_WITHIN).await {
        Ok(bytes) => decode_body(&bytes).ok(),
        Err(error) => {
            tracing::debug!(
                target: LOG_TARGET, %error, from, block = %header.id(), "a body did not come"
            );
            None
        }
    };
    inbox.put(Event::Body { header: Box::new(header), body });
}

#[cfg(test)]
mod tests {
    use cairn_store::{
        IdRange,
        memory::MemoryStore,
        testing::{Federation, create, key},
    };

    use super::*;

    #[test]
    fn a_peer_that_floods_takes_no_place_from_the_others() {
        let queued = QueuedMessages::default();
        assert_eq!((0..10_000).filter(|_| queued.add(3, 1)).count(), WAITING_MESSAGES_MAX);
        assert!(queued.add(1, 1));
        queued.remove(3, 1);
        assert!(queued.add(3, 1) && !queued.add(3, 1));
    }

    #[test]
    fn a_response_has_the_blocks_that_were_read_in_time() {
        let federation = Federation::new(4);
        let store = MemoryStore::new(&federation.genesis);
        for note in ["one", "two", "three"] {
            federation.commit(&store, &[create(&key(1), note, &[(&[key(1).public()], 1)]).bytes]);
        }
        for (within, count) in [(Duration::ZERO, 1), (Duration::MAX, 3)] {
            let response = blocks_from(&store, Height(1), 4, within).unwrap();
            assert_eq!(decode_blocks(&response, 4).unwrap().len(), count);
        }
    }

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
        assert!(Request::decode(&[2; 9]).is_err(), "an unknown kind");
    }

    #[test]
    fn bodies_survive_the_wire_and_counts_are_bounded() {
        let body: Body = vec![Arc::from(&b"one"[..]), Arc::from(&b""[..])];
        let bytes = encode_body(&body);
        assert_eq!(decode_body(&bytes), Ok(body));
        assert!(decode_body(&u32::MAX.to_be_bytes()).is_err(), "more than fit in a block");
    }

    #[test]
    fn peers_get_the_newest_bodies_and_those_that_are_proposed_again() {
        let bodies = ProposedBodies::default();
        let block = |number: u8| BlockId([number; 32]);
        for number in 1..=10 {
            bodies.put(block(0), vec![Arc::from(&b"again"[..])]);
            bodies.put(block(number), Vec::new());
        }
        assert_eq!(bodies.get(&block(0)).map(|body| body.len()), Some(1));
        assert_eq!(bodies.get(&block(3)), None, "the oldest made room");
        assert!(bodies.get(&block(4)).is_some() && bodies.get(&block(10)).is_some());
    }
}
