//! Forwards a batch to the validator that writes the log at the moment, and returns the outcome.

use std::{future::Future, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{ChainId, Position},
    validator_set::ValidatorSet,
};
use cairn_mesh::{AskError, Channel, Mesh, Peer};
use tokio::time::Instant;

use super::{AppendError, Batch, NUMBER_MAX, encode_within_limits};

/// The timeout of an append. After it, the outcome may be unknown.
pub(super) const APPEND_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between attempts while there is no leader.
pub(super) const PAUSE: Duration = Duration::from_millis(50);
/// The type of a request that contains a batch to append. The logs in Raft and in TiKV both use it, so their own
/// messages have other numbers.
pub(super) const FORWARD: u8 = 4;

/// The connections between the members of the log.
#[async_trait::async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Sends a request to the [`cairn_mesh::Service`] of a peer and waits for the response.
    async fn ask(&self, to: Peer, request: Bytes, within: Duration) -> Result<Bytes, AskError>;

    /// Sends a message to all connected peers, without a guarantee of delivery.
    fn send_to_all(&self, message: Bytes);

    /// Whether a peer may be connected. A transport that tracks no connections assumes that it is.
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
    /// The mesh of the current epoch.
    pub mesh: Arc<Mesh>,
    /// The validators with their voting powers, in the order of the mesh.
    pub set: Arc<ValidatorSet>,
}

#[async_trait::async_trait]
impl Transport for MeshTransport {
    async fn ask(&self, to: Peer, request: Bytes, within: Duration) -> Result<Bytes, AskError> {
        self.mesh.ask(to, Channel::Order, request, within).await
    }

    fn send_to_all(&self, message: Bytes) {
        // Guests take no part in the log, and a removed validator must not see its batches.
        for peer in (0..).take(self.set.validators().len()) {
            self.mesh.send(peer, Channel::Order, message.clone());
        }
    }

    fn may_reach(&self, peer: Peer) -> bool {
        self.mesh.is_connected(peer)
    }

    fn power(&self, peer: Peer) -> u64 {
        self.set.validators().get(usize::from(peer)).map_or(0, |validator| validator.power)
    }
}

/// The outcome of an append at one validator, and the answer to a forwarded batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AppendOutcome {
    /// The batch has this position, by the leader's word.
    Appended(u64),
    /// The batch was not appended. The leader is given if it is known.
    NotLeader(Option<Peer>),
    /// The batch was not appended, although the receiver may be the leader.
    Unavailable,
    /// The batch may have been appended.
    Unknown,
}

impl AppendOutcome {
    pub(crate) fn encode(&self) -> Bytes {
        let mut writer = Writer::default();
        match self {
            Self::Appended(position) => writer.u8(0).u64(*position),
            // 0 stands for an unknown leader, so the index of a known leader is sent plus one.
            Self::NotLeader(None) => writer.u8(1).u64(0),
            Self::NotLeader(Some(leader)) => writer.u8(1).u64(u64::from(*leader) + 1),
            Self::Unavailable => writer.u8(2),
            Self::Unknown => writer.u8(3),
        };
        Bytes::from(writer.finish())
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("answer to a batch", bytes);
        let outcome = match reader.u8()? {
            0 => {
                let position = reader.u64()?;
                if position > NUMBER_MAX {
                    return Err(reader.malformed());
                }
                Self::Appended(position)
            }
            1 => match reader.u64()? {
                0 => Self::NotLeader(None),
                number => Self::NotLeader(Peer::try_from(number - 1).ok()),
            },
            2 => Self::Unavailable,
            3 => Self::Unknown,
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(outcome)
    }
}

/// The request to append an encoded batch.
pub(crate) fn encode_request(chain: &ChainId, batch: &[u8]) -> Bytes {
    let mut writer = Writer::tagged(chain.as_bytes());
    writer.u8(FORWARD).bytes(batch);
    Bytes::from(writer.finish())
}

/// Finds the leader and forwards batches to it.
#[derive(Clone)]
pub(crate) struct Forwarder {
    pub(crate) chain: ChainId,
    /// This node's index in the mesh. It is `validators` or more if this node is no validator.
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

    /// Whether this member is a validator, and has more than two thirds of the power together with
    /// the connected validators.
    pub(crate) fn has_quorum(&self) -> bool {
        let power = |peer| u128::from(self.transport.power(peer));
        let connected: u128 = self.reachable().into_iter().chain([self.me]).map(power).sum();
        let total: u128 = (0..self.validators).map(power).sum();
        self.me < self.validators && 3 * connected > 2 * total
    }

    /// Appends a batch on the leader. `append_here` tries the append on this validator. It is `None`
    /// if this validator is never the leader.
    pub(crate) async fn append<F>(
        &self,
        batch: &Batch,
        append_here: Option<impl Fn(Bytes, Duration) -> F + Send + Sync>,
    ) -> Result<Position, AppendError>
    where
        F: Future<Output = AppendOutcome> + Send,
    {
        let encoded = Bytes::from(encode_within_limits(batch)?);
        if self.me >= self.validators {
            return Err(AppendError::Unavailable("this member is not a validator".to_owned()));
        }
        let deadline = Instant::now() + APPEND_TIMEOUT;
        match self.append_until(&encoded, append_here, deadline).await {
            AppendOutcome::Appended(position) => Ok(Position(position)),
            AppendOutcome::NotLeader(_) | AppendOutcome::Unavailable => {
                Err(AppendError::Unavailable("no leader could be reached".to_owned()))
            }
            AppendOutcome::Unknown => Err(AppendError::Unknown(
                "the leader stopped responding or was replaced".to_owned(),
            )),
        }
    }

    /// Retries until the batch was appended, or may have been. Returns `Unavailable` if the deadline comes first.
    async fn append_until<F>(
        &self,
        batch: &Bytes,
        append_here: Option<impl Fn(Bytes, Duration) -> F + Send + Sync>,
        deadline: Instant,
    ) -> AppendOutcome
    where
        F: Future<Output = AppendOutcome> + Send,
    {
        let mut attempt: u16 = 0;
        // The leader that the last answer has named.
        let mut redirect: Option<Peer> = None;
        loop {
            let within = deadline.saturating_duration_since(Instant::now());
            let outcome = match &append_here {
                Some(append_here) if redirect.is_none() => append_here(batch.clone(), within).await,
                _ => {
                    let to = redirect.unwrap_or_else(|| self.validator_in_turn(attempt));
                    attempt = attempt.wrapping_add(1);
                    // A validator without `append_here` skips its own turn: it never leads.
                    if to == self.me {
                        AppendOutcome::Unavailable
                    } else {
                        self.forward(to, batch, within).await
                    }
                }
            };
            // A second redirect in a row is not followed, because redirects may form a circle.
            let may_redirect = redirect.is_none();
            redirect = match outcome {
                AppendOutcome::Appended(_) | AppendOutcome::Unknown => return outcome,
                AppendOutcome::NotLeader(Some(leader))
                    if may_redirect && leader != self.me && leader < self.validators =>
                {
                    Some(leader)
                }
                AppendOutcome::NotLeader(_) | AppendOutcome::Unavailable => None,
            };
            if redirect.is_none() {
                if Instant::now() + PAUSE >= deadline {
                    return AppendOutcome::Unavailable;
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// The validator to ask while no leader is known: each in turn, beginning after this validator.
    fn validator_in_turn(&self, attempt: u16) -> Peer {
        (self.me + 1 + attempt % self.validators) % self.validators
    }

    async fn forward(&self, to: Peer, batch: &[u8], within: Duration) -> AppendOutcome {
        let request = encode_request(&self.chain, batch);
        match self.transport.ask(to, request, within).await {
            // An unreadable answer does not tell whether the batch was appended.
            Ok(answer) => AppendOutcome::decode(&answer).unwrap_or(AppendOutcome::Unknown),
            Err(AskError::Silent(_)) => AppendOutcome::Unknown,
            // The request was not sent, or the peer has not acted on it.
            Err(AskError::Disconnected(_) | AskError::Declined { .. }) => {
                AppendOutcome::Unavailable
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_with_a_position_that_no_log_reaches_is_malformed() {
        for (position, is_valid) in [(NUMBER_MAX, true), (NUMBER_MAX + 1, false), (u64::MAX, false)]
        {
            let answer = AppendOutcome::Appended(position).encode();
            assert_eq!(AppendOutcome::decode(&answer).is_ok(), is_valid, "{position}");
        }
    }
}
