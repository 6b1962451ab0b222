//! Forwards a batch to the validator that writes the log at the moment, and returns the outcome.

use std::{future::Future, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{ChainId, Position},
    validator_set::ValidatorSet,
};

use super::{AppendError, Batch, check_size};
use cairn_mesh::{AskError, Channel, Mesh, Peer};

/// The timeout of an append. After it, the outcome may be unknown.
pub(super) const APPEND_WITHIN: Duration = Duration::from_secs(5);
/// The interval between attempts while there is no leader.
pub(super) const PAUSE: Duration = Duration::from_millis(50);
/// The type of a request that contains a batch to append.
pub(super) const FORWARD: u8 = 4;

/// The connections between the members of the log.
#[async_trait::async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Sends a request to the [`cairn_mesh::Service`] of a peer and waits for the response.
    async fn ask(&self, to: Peer, request: Bytes, within: Duration) -> Result<Bytes, AskError>;

    /// Sends a message to all connected peers, without a guarantee of delivery.
    fn send_to_all(&self, message: Bytes);

    /// Whether a peer may be connected. A transport without connections does not know better.
    fn may_reach(&self, _peer: Peer) -> bool {
        true
    }

    /// The voting power of a validator. Without a validator set, all are equal.
    fn power(&self, _peer: Peer) -> u64 {
        1
    }
}

/// The connections to a set of validators, on [`Channel::Order`].
pub struct MeshTransport {
    /// The connections.
    pub mesh: Arc<Mesh>,
    /// The validators, in the order of the mesh.
    pub set: Arc<ValidatorSet>,
}

#[async_trait::async_trait]
impl Transport for MeshTransport {
    async fn ask(&self, to: Peer, request: Bytes, within: Duration) -> Result<Bytes, AskError> {
        self.mesh.ask(to, Channel::Order, request, within).await
    }

    fn send_to_all(&self, message: Bytes) {
        self.mesh.broadcast(Channel::Order, message);
    }

    fn may_reach(&self, peer: Peer) -> bool {
        self.mesh.is_connected(peer)
    }

    fn power(&self, peer: Peer) -> u64 {
        self.set.validators().get(usize::from(peer)).map_or(0, |validator| validator.power)
    }
}

/// The outcome of a forwarded batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Forwarded {
    In(u64),
    /// It was not appended. The leader is given if it is known.
    NotLeader(Option<Peer>),
    Unavailable,
    Unknown,
}

impl Forwarded {
    pub(crate) fn encode(&self) -> Bytes {
        let mut writer = Writer::default();
        match self {
            Self::In(index) => writer.u8(0).u64(*index),
            // 0 means that no leader is known.
            Self::NotLeader(leader) => writer.u8(1).u64(leader.map_or(0, |it| u64::from(it) + 1)),
            Self::Unavailable => writer.u8(2),
            Self::Unknown => writer.u8(3),
        };
        Bytes::from(writer.finish())
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("answer to a batch", bytes);
        let forwarded = match reader.u8()? {
            0 => Self::In(reader.u64()?),
            1 => Self::NotLeader(reader.u64()?.checked_sub(1).and_then(|it| it.try_into().ok())),
            2 => Self::Unavailable,
            3 => Self::Unknown,
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(forwarded)
    }
}

/// The request to append an encoded batch.
pub(crate) fn request(chain: &ChainId, batch: &[u8]) -> Bytes {
    let mut writer = Writer::tagged(chain.as_bytes());
    writer.u8(FORWARD).bytes(batch);
    Bytes::from(writer.finish())
}

/// Finds the leader and forwards batches to it.
#[derive(Clone)]
pub(crate) struct Forwarder {
    pub(crate) chain: ChainId,
    pub(crate) me: Peer,
    pub(crate) validators: u16,
    pub(crate) transport: Arc<dyn Transport>,
}

impl Forwarder {
    /// The other validators that may be connected.
    pub(crate) fn reachable(&self) -> Vec<Peer> {
        let others = (0..self.validators).filter(|peer| *peer != self.me);
        others.filter(|peer| self.transport.may_reach(*peer)).collect()
    }

    /// Whether this member is a validator, and has more than two thirds of the power with those that
    /// are connected.
    pub(crate) fn has_quorum(&self) -> bool {
        let power = |peer| u128::from(self.transport.power(peer));
        let connected: u128 = self.reachable().into_iter().chain([self.me]).map(power).sum();
        let total: u128 = (0..self.validators).map(power).sum();
        self.me < self.validators && 3 * connected > 2 * total
    }

    /// Appends a batch on the leader. `here` tries it on this validator; without it, this validator
    /// is never the leader.
    pub(crate) async fn append<F>(
        &self,
        batch: &Batch,
        here: Option<impl Fn(Bytes, Duration) -> F + Send + Sync>,
    ) -> Result<Position, AppendError>
    where
        F: Future<Output = Forwarded> + Send,
    {
        let encoded = Bytes::from(check_size(batch)?);
        if self.me >= self.validators {
            return Err(AppendError::Unavailable("this member is not a validator".to_owned()));
        }
        let deadline = tokio::time::Instant::now() + APPEND_WITHIN;
        match self.append_until(&encoded, here, deadline).await {
            Forwarded::In(index) => Ok(Position(index)),
            Forwarded::NotLeader(_) | Forwarded::Unavailable => {
                Err(AppendError::Unavailable("no leader could be reached".to_owned()))
            }
            Forwarded::Unknown => Err(AppendError::Unknown(
                "the leader stopped responding or was replaced".to_owned(),
            )),
        }
    }

    /// Retries until the batch was appended, or may have been.
    async fn append_until<F>(
        &self,
        batch: &Bytes,
        here: Option<impl Fn(Bytes, Duration) -> F + Send + Sync>,
        deadline: tokio::time::Instant,
    ) -> Forwarded
    where
        F: Future<Output = Forwarded> + Send,
    {
        let mut attempt = 0;
        let mut leader = None;
        loop {
            let within = deadline.saturating_duration_since(tokio::time::Instant::now());
            let outcome = match &here {
                Some(here) if leader.is_none_or(|leader| leader == self.me) => {
                    here(batch.clone(), within).await
                }
                _ => {
                    let to = self.whom(attempt, leader);
                    attempt = attempt.wrapping_add(1);
                    // There is no other validator.
                    if to == self.me {
                        Forwarded::Unavailable
                    } else {
                        self.forward(to, batch, within).await
                    }
                }
            };
            leader = match outcome {
                Forwarded::In(_) | Forwarded::Unknown => return outcome,
                Forwarded::NotLeader(next) => next.filter(|_| leader.is_none()),
                Forwarded::Unavailable => None,
            };
            if leader.is_none_or(|leader| leader == self.me || leader >= self.validators) {
                leader = None;
                if tokio::time::Instant::now() + PAUSE >= deadline {
                    return Forwarded::Unavailable;
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// The next validator to ask: the leader if it is known, otherwise each in turn.
    fn whom(&self, attempt: u16, leader: Option<Peer>) -> Peer {
        leader.unwrap_or_else(|| (self.me + 1 + attempt % self.validators) % self.validators)
    }

    async fn forward(&self, to: Peer, batch: &[u8], within: Duration) -> Forwarded {
        let request = request(&self.chain, batch);
        match self.transport.ask(to, request, within).await {
            Ok(answer) => Forwarded::decode(&answer).unwrap_or(Forwarded::Unknown),
            Err(AskError::Silent(_)) => Forwarded::Unknown,
            Err(AskError::Disconnected(_) | AskError::Declined { .. }) => Forwarded::Unavailable,
        }
    }
}
