//! A *deposit* is a small sealed secret that a member leaves in the memory of the validators, for a process of its own
//! that has lost its volume. No disk has one, so a deposit that was replaced everywhere is gone.
//!
//! The messages travel on the channel for blocks, where programs that do not know them decline or ignore them.
//!
//! | message | how it is sent | what the holder does |
//! |---|---|---|
//! | put | on the member's connection | replaces the deposit if the number is higher; no bytes withdraw it |
//! | fetch | as an inquiry | answers with the asker's deposit, and with the answer of its connected process to the challenge |
//! | challenge | by the holder | the member signs the asker's random bytes, which proves that this process still runs |
//! | revocation | signed by the member, and passed on once | drops a deposit with a lower number, which reaches a holder that is cut off from the member |

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use cairn_base::clock;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::PublicKey,
    signature::{self, Claim},
};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::{AskError, Channel, Decline, Mesh, Peer, Service, connections::Connections, inquiry};

const TAG: &[u8] = b"cairn/deposit/1";
const PUT: u8 = 0;
const FETCH: u8 = 1;
const CHALLENGE: u8 = 2;
const REVOCATION: u8 = 3;

/// The largest deposit that is held.
pub const DEPOSIT_BYTES_MAX: usize = 512;

const PUT_WITHIN: Duration = Duration::from_secs(3);
const FETCH_WITHIN: Duration = Duration::from_secs(5);

/// Longer than a silent connection lasts, so that no deposit is given while an old process is connected.
const CHALLENGE_WITHIN: Duration = Duration::from_secs(20);

/// The deposits that a process holds, by member keys. They outlive its meshes.
#[derive(Default)]
pub struct Deposits(Mutex<BTreeMap<PublicKey, Held>>);

/// Names the branch of the chain that a process is on. A deposit of another branch is not held.
pub type Branch = u64;

#[derive(Default)]
struct Held {
    branch: Branch,
    /// It stays after a withdrawal, so that a late deposit is refused.
    number: u64,
    bytes: Vec<u8>,
}

impl Deposits {
    /// Drops all deposits.
    pub fn clear(&self) {
        self.0.lock().clear();
    }

    /// Returns the number that was held before. The deposit is taken if that is lower.
    fn put(&self, member: PublicKey, branch: Branch, number: u64, bytes: &[u8]) -> u64 {
        let mut all = self.0.lock();
        let held = all.entry(member).or_default();
        let before = held.number;
        if before < number {
            *held = Held { branch, number, bytes: bytes.to_vec() };
        }
        before
    }

    fn get(&self, member: &PublicKey) -> Vec<u8> {
        self.0.lock().get(member).map(|held| held.bytes.clone()).unwrap_or_default()
    }
}

/// What the process at an address says about this member's deposit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FetchedDeposit {
    /// Nobody answers there.
    Unreachable,
    /// It has none, or does not know deposits or this member.
    Missing,
    /// It has proved that another process runs with this member key.
    InUse,
    /// Bytes that anybody may have made.
    Found(Vec<u8>),
}

#[derive(Debug, thiserror::Error)]
enum DepositError {
    #[error("it holds no deposits of this member")]
    NotHeld,
    #[error("it is on another branch of the chain")]
    OtherBranch,
    #[error("its mesh has ended")]
    Ended,
}

pub(super) fn is_about_deposit(channel: Channel, payload: &[u8]) -> bool {
    channel == Channel::Blocks && payload.starts_with(TAG)
}

fn message(kind: u8) -> Writer {
    let mut writer = Writer::default();
    writer.raw(TAG).u8(kind);
    writer
}

fn reader(payload: &[u8]) -> Reader<'_> {
    Reader::new("message about a deposit", payload.strip_prefix(TAG).unwrap_or_default())
}

impl Connections {
    fn signed_bytes(&self, kind: u8, content: &[u8]) -> Vec<u8> {
        let mut writer = message(kind);
        writer.raw(&self.members.chain.0).raw(content);
        writer.finish()
    }

    fn sign(&self, kind: u8, content: &[u8]) -> [u8; 64] {
        self.credential.current().key.sign(&self.signed_bytes(kind, content))
    }

    fn is_signed(&self, key: PublicKey, kind: u8, content: &[u8], signature: &[u8]) -> bool {
        let message = &self.signed_bytes(kind, content);
        let holds = |signature| signature::holds(&Claim { key, message, signature });
        signature.try_into().is_ok_and(holds)
    }

    /// `None` for a guest.
    fn member_key(&self, peer: Peer) -> Option<PublicKey> {
        self.members.keys.get(usize::from(peer)).copied()
    }
}

/// Answers the messages about deposits that come on connections.
pub(super) struct DepositService {
    connections: Weak<Connections>,
    /// `None` in a process that holds none.
    deposits: Option<Arc<Deposits>>,
    branch: Branch,
}

impl DepositService {
    /// Answers the inquiry of a process that has lost its volume.
    pub(super) async fn answer_inquiry(
        &self,
        from: Peer,
        request: &[u8],
    ) -> Result<Bytes, Decline> {
        let connections = self.connections.upgrade().ok_or(DepositError::Ended)?;
        let mut reader = reader(request);
        if reader.u8()? != FETCH {
            return Err(reader.malformed().into());
        }
        let mut challenge = message(CHALLENGE);
        challenge.raw(&reader.array::<32>()?);
        let mut proof = Bytes::new();
        if let Some(connection) = connections.get(from) {
            let challenge = Bytes::from(challenge.finish()).into();
            let answer = connection.ask(Channel::Blocks, challenge, CHALLENGE_WITHIN);
            proof = answer.await.unwrap_or_default();
        }
        let (deposits, member) = self.held_for(&connections, from)?;
        let mut answer = Writer::default();
        answer.bytes(&proof).raw(&deposits.get(&member));
        Ok(answer.finish().into())
    }

    fn held_for(
        &self,
        connections: &Connections,
        peer: Peer,
    ) -> Result<(&Deposits, PublicKey), DepositError> {
        self.deposits.as_deref().zip(connections.member_key(peer)).ok_or(DepositError::NotHeld)
    }

    fn take_revocation(&self, from: Peer, payload: &Bytes) -> Result<(), DecodeError> {
        let Some(connections) = self.connections.upgrade() else { return Ok(()) };
        let mut reader = reader(payload);
        let (kind, member, number) = (reader.u8()?, PublicKey(reader.array()?), reader.u64()?);
        let is_valid = kind == REVOCATION
            && connections.members.keys.contains(&member)
            && connections.is_signed(member, kind, &number.to_be_bytes(), reader.rest());
        if !is_valid {
            return Ok(());
        }
        if let Some(deposits) = &self.deposits {
            deposits.put(member, self.branch, number.saturating_sub(1), &[]);
        }
        if connections.member_key(from) == Some(member) {
            for connection in connections.all().iter().filter(|it| it.peer != from) {
                connection.send(Channel::Blocks, payload.clone());
            }
        }
        Ok(())
    }
}

#[async_trait::async_trait]
impl Service for DepositService {
    fn notify(&self, from: Peer, message: Bytes) {
        // Ignore errors: a malformed revocation revokes nothing.
        let _ = self.take_revocation(from, &message);
    }

    async fn answer(&self, from: Peer, request: Bytes) -> Result<Bytes, Decline> {
        let connections = self.connections.upgrade().ok_or(DepositError::Ended)?;
        let mut reader = reader(&request);
        match reader.u8()? {
            PUT => {
                let (deposits, member) = self.held_for(&connections, from)?;
                let (branch, number) = (reader.u64()?, reader.u64()?);
                let bytes = reader.bytes(DEPOSIT_BYTES_MAX)?;
                if branch != self.branch {
                    deposits.put(member, self.branch, number, &[]);
                    return Err(DepositError::OtherBranch.into());
                }
                let before = deposits.put(member, branch, number, bytes);
                Ok(before.to_be_bytes().to_vec().into())
            }
            CHALLENGE => Ok(connections.sign(CHALLENGE, &reader.array::<32>()?).to_vec().into()),
            _ => Err(reader.malformed().into()),
        }
    }
}

impl Mesh {
    /// Answers the messages about deposits: before `start`, once. With `deposits` it holds those of its members, and
    /// drops all others.
    pub fn serve_deposits(&self, deposits: Option<Arc<Deposits>>, branch: Branch) {
        if let Some(deposits) = &deposits {
            let members = &self.connections.members.keys;
            deposits.0.lock().retain(|key, held| held.branch == branch && members.contains(key));
        }
        let service =
            DepositService { connections: Arc::downgrade(&self.connections), deposits, branch };
        let was_free = self.connections.services.deposits.set(Arc::new(service)).is_ok();
        assert!(was_free, "deposits are served once");
    }

    /// The other members, without guests.
    pub fn other_members(&self) -> Vec<Peer> {
        let members = (0..).take(self.connections.members.keys.len());
        members.filter(|peer| *peer != self.connections.me).collect()
    }

    /// Replaces this member's deposit with a peer; no bytes withdraw it. Returns whether the peer has said so. Calls for
    /// one peer must not overlap, and their numbers must rise.
    pub async fn deposit(&self, to: Peer, number: u64, bytes: &[u8]) -> Result<bool, AskError> {
        let mut number = number;
        let branch = self.connections.services.deposits.get().map_or(0, |service| service.branch);
        // The peer may have a higher number from a process whose clock was ahead, and then one from a late request.
        for _ in 0..3 {
            let mut request = message(PUT);
            request.u64(branch).u64(number).bytes(bytes);
            let answer = self.ask(to, Channel::Blocks, request.finish().into(), PUT_WITHIN).await?;
            match <[u8; 8]>::try_from(&*answer).map(u64::from_be_bytes) {
                Ok(before) if before < number => return Ok(true),
                Ok(before) => number = before.saturating_add(1),
                Err(_) => break,
            }
        }
        Ok(false)
    }

    /// Lets the peers, and their peers, drop this member's deposits with numbers below `number - 1`. It has no effect
    /// with a delegate's key.
    pub fn revoke_deposits(&self, number: u64) {
        let mut revocation = message(REVOCATION);
        revocation.raw(&self.connections.own_member_key().0).u64(number);
        revocation.raw(&self.connections.sign(REVOCATION, &number.to_be_bytes()));
        self.broadcast(Channel::Blocks, revocation.finish().into());
    }

    /// Asks whoever listens at an address for this member's deposit. The mesh need not be started.
    pub async fn fetch_deposit(&self, address: &str) -> FetchedDeposit {
        let connections = &self.connections;
        let challenge = clock::random::<32>();
        let mut request = message(FETCH);
        request.raw(&challenge);
        let connecting = timeout(FETCH_WITHIN, inquiry::connect(&connections.identity, address));
        let Ok(Some(stream)) = connecting.await else { return FetchedDeposit::Unreachable };
        let asking = inquiry::ask(stream, connections.hello, request.finish().into());
        let answer = match timeout(FETCH_WITHIN, asking).await {
            Ok(Some(answer)) => answer.bytes,
            Ok(None) => return FetchedDeposit::Missing,
            Err(_) => return FetchedDeposit::Unreachable,
        };
        let mut reader = Reader::new("deposit", &answer);
        let Ok(proof) = reader.bytes(answer.len()) else { return FetchedDeposit::Missing };
        if connections.is_signed(connections.own_member_key(), CHALLENGE, &challenge, proof) {
            return FetchedDeposit::InUse;
        }
        match reader.rest() {
            bytes if bytes.is_empty() || bytes.len() > DEPOSIT_BYTES_MAX => FetchedDeposit::Missing,
            bytes => FetchedDeposit::Found(bytes.to_vec()),
        }
    }
}
