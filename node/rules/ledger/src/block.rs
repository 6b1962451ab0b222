//! Headers and blocks: what validators propose, vote on and store.

mod leaf;
mod lineage;
mod summary;

use std::{ops::RangeInclusive, sync::Arc};

pub(crate) use leaf::{DataSpans, PartHashes, data_spans, with_metadata};
pub use leaf::{Parts, leaf, leaf_in, leaf_of_parts};
pub use lineage::{BlockReference, Lineage};
use sha2::{Digest, Sha256};
pub use summary::{HeaderDraft, build_header, check_outcomes};

#[doc(hidden)]
pub use crate::superseded::{
    build, build as seal, build_on, build_on as seal_on, build_with, build_with as seal_with,
    matches, matches_on,
};
use crate::{
    chain::{ChainFault, check_parent},
    encoding::{DecodeError, Reader, Writer},
    erasure::mark_of,
    execution::Outcome,
    ids::{BlockId, ChainId, Hash, Height, Position, TransactionId},
    limits::{
        BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, CLOCK_DRIFT_MS_MAX, REFUSAL_BYTES_MAX,
        STORED_BLOCK_BYTES_MAX, STORED_TRANSACTION_BYTES_MAX, TRANSACTION_BYTES_MAX,
        VALIDATORS_MAX,
    },
    merkle,
    recovery::is_recovery,
    refusal::RecordedRefusal,
    state::StateHash,
    vote::Certificate,
};

/// Domain tags of an encoded header, in protocol 1, in protocol 2, and from protocol 3 on.
const HEADER_TAG: &[u8; 14] = b"cairn/header/1";
const HEADER_TAG_2: &[u8; 14] = b"cairn/header/2";
const HEADER_TAG_3: &[u8; 14] = b"cairn/header/3";
/// Maximum size of an encoded certificate, in bytes: that of [`VALIDATORS_MAX`] signers.
const CERTIFICATE_BYTES_MAX: usize = 8 + 4 + 32 + VALIDATORS_MAX.div_ceil(8) + VALIDATORS_MAX * 64;
/// First bytes of an encoded block.
const BLOCK_TAG: &[u8; 13] = b"cairn/block/1";

/// The header of a block: what validators vote on. It has a fixed binary layout, whose hash is the
/// block's id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The id of the chain.
    pub chain: ChainId,
    /// The height: one more than that of the parent.
    pub height: Height,
    /// The id of the parent block; for height 1 the bytes of the chain's id.
    pub parent: BlockId,
    /// When it was proposed, in milliseconds since 1970. Always later than the parent's time; see [`follows`]
    /// for how far it may be ahead of the voters' clocks.
    pub time_ms: u64,
    /// The index of the validator that first proposed the block.
    pub proposer: u16,
    /// The block contains the batches of the ordered log after this position, which is the parent's
    /// `order_to` …
    pub order_from: Position,
    /// … up to and including this position. From protocol 3 on the two only count the batches that a log
    /// has ordered, as the proposers state it: a block may add none.
    pub order_to: Position,
    /// The number of transactions, refused ones included.
    pub transactions: u32,
    /// The number of committed transactions.
    pub committed: u32,
    /// The Merkle root over the [`leaf`] of each transaction: its bytes and its outcome.
    pub outcomes_root: Hash,
    /// The root of the state after the parent block ([`crate::state::StateHash::root`]).
    pub state_root: Hash,
    /// Who votes on this block and on the next one; `None` in protocol 1, where it is always the
    /// validators of the genesis.
    pub federation: Option<FederationLink>,
}

/// The [`Federation`](crate::federation::Federation) before and after a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FederationLink {
    /// The hash of the record whose validators vote on this block.
    pub current: Hash,
    /// The hash of the record after this block.
    pub next: Hash,
    /// The height of the last block that changed the record; 0 if it is still that of the genesis.
    pub changed: Height,
    /// [`MARK`](crate::recovery::MARK) in a recovery. From protocol 3 on, other blocks record here which proposers have
    /// failed. Only the voters read that; it has no meaning for the ledger.
    pub extension: [u8; 16],
    /// `None` before protocol 3.
    pub lineage: Option<Lineage>,
}

impl FederationLink {
    /// The length without the lineage.
    const BYTES: usize = 2 * 32 + 8 + 16;

    fn read(reader: &mut Reader<'_>, has_lineage: bool) -> Result<Self, DecodeError> {
        Ok(Self {
            current: Hash(reader.array()?),
            next: Hash(reader.array()?),
            changed: Height(reader.u64()?),
            extension: reader.array()?,
            lineage: has_lineage.then(|| Lineage::read(reader)).transpose()?,
        })
    }
}

impl Header {
    /// The length of the binary form in protocol 1.
    pub const BYTES: usize = HEADER_TAG.len() + 4 * 32 + 4 * 8 + 2 + 2 * 4;
    /// The greatest length of the binary form.
    pub const BYTES_MAX: usize = Self::BYTES + FederationLink::BYTES + Lineage::BYTES;

    /// The binary form: domain tag, then the fields in the order of their declaration.
    pub fn encode(&self) -> Vec<u8> {
        let Self { chain, height, parent, time_ms, proposer, order_from, order_to, .. } = self;
        let Self { transactions, committed, outcomes_root, state_root, federation, .. } = self;
        let mut writer = Writer::tagged(match federation {
            None => HEADER_TAG,
            Some(FederationLink { lineage: None, .. }) => HEADER_TAG_2,
            Some(_) => HEADER_TAG_3,
        });
        writer.raw(&chain.0).u64(height.0).raw(&parent.0).u64(*time_ms).u16(*proposer);
        writer.u64(order_from.0).u64(order_to.0).u32(*transactions).u32(*committed);
        writer.raw(&outcomes_root.0).raw(&state_root.0);
        if let Some(FederationLink { current, next, changed, extension, lineage }) = federation {
            writer.raw(&current.0).raw(&next.0).u64(changed.0).raw(extension);
            if let Some(Lineage { voters, recoveries }) = lineage {
                writer.raw(&voters.0).raw(&recoveries.0);
            }
        }
        writer.finish()
    }
    /// Reads the binary form. Trailing bytes are an error.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("header", bytes);
        let header = Self::read(&mut reader)?;
        reader.finish()?;
        Ok(header)
    }
    /// Reads the binary form from the current offset.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let malformed = reader.malformed();
        let (has_link, has_lineage) = match reader.raw(HEADER_TAG.len())? {
            tag if tag == HEADER_TAG => (false, false),
            tag if tag == HEADER_TAG_2 => (true, false),
            tag if tag == HEADER_TAG_3 => (true, true),
            _ => return Err(malformed),
        };
        // The fields of a struct expression are evaluated in the order in which they are written.
        Ok(Self {
            chain: ChainId(reader.array()?),
            height: Height(reader.u64()?),
            parent: BlockId(reader.array()?),
            time_ms: reader.u64()?,
            proposer: reader.u16()?,
            order_from: Position(reader.u64()?),
            order_to: Position(reader.u64()?),
            transactions: reader.u32()?,
            committed: reader.u32()?,
            outcomes_root: Hash(reader.array()?),
            state_root: Hash(reader.array()?),
            federation: has_link.then(|| FederationLink::read(reader, has_lineage)).transpose()?,
        })
    }
    /// The number of bits of the certificate's bitmap. In protocol 1 it is the number of validators
    /// in the genesis.
    pub(crate) fn signers_max(&self, founders: usize) -> usize {
        if self.federation.is_some() { VALIDATORS_MAX } else { founders }
    }
    /// The number of positions by which the block may advance the log.
    fn advances(&self) -> RangeInclusive<u64> {
        match &self.federation {
            _ if is_recovery(self) => 0..=0,
            Some(FederationLink { lineage: Some(_), .. }) => 0..=BLOCK_TRANSACTIONS_MAX as u64,
            _ => 1..=u64::MAX,
        }
    }
    fn has_valid_advance(&self) -> bool {
        let advance = self.order_to.0.checked_sub(self.order_from.0);
        advance.is_some_and(|advance| self.advances().contains(&advance))
    }
    /// The id of the block: SHA-256 of the binary form.
    pub fn id(&self) -> BlockId {
        BlockId(Sha256::digest(self.encode()).into())
    }
    /// The height and the id of the block.
    pub fn reference(&self) -> BlockReference {
        BlockReference { height: self.height, block_id: self.id() }
    }
    /// The height of the last block up to this one that changed the federation; `None` in protocol 1.
    pub fn last_change(&self) -> Option<Height> {
        let link = self.federation.as_ref()?;
        Some(if self.changes_federation() { self.height } else { link.changed })
    }
    /// Whether the block changes the federation. A recovery does, also if it replaces no key.
    pub fn changes_federation(&self) -> bool {
        is_recovery(self) || self.federation.as_ref().is_some_and(|it| it.current != it.next)
    }
}

fn tag(reader: &mut Reader<'_>, tag: &[u8]) -> Result<(), DecodeError> {
    let malformed = reader.malformed();
    if reader.raw(tag.len())? == tag { Ok(()) } else { Err(malformed) }
}

const COMMITTED: u8 = 0;
const REFUSED: u8 = 1;

fn write_outcome(writer: &mut Writer, outcome: &Outcome) {
    match outcome {
        Outcome::Committed => writer.u8(COMMITTED),
        Outcome::Refused(RecordedRefusal { number, text }) => {
            writer.u8(REFUSED).u16(*number).bytes(text.as_bytes())
        }
    };
}

fn read_outcome(reader: &mut Reader<'_>) -> Result<Outcome, DecodeError> {
    let malformed = reader.malformed();
    match reader.u8()? {
        COMMITTED => Ok(Outcome::Committed),
        REFUSED => {
            let number = reader.u16()?;
            let text = std::str::from_utf8(reader.bytes(REFUSAL_BYTES_MAX)?);
            let text = text.map_err(|_| malformed)?.to_owned();
            Ok(Outcome::Refused(RecordedRefusal { number, text }))
        }
        _ => Err(malformed),
    }
}

/// The transactions of a block, in the order of the log.
pub type Body = Vec<Arc<[u8]>>;

/// A decided block, as it is stored, sent to peers and exported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// The header that was voted on.
    pub header: Header,
    /// The transactions, of which some may be [erased](crate::erasure).
    pub body: Body,
    /// The outcome of each transaction.
    pub outcomes: Vec<Outcome>,
    /// The proof that the block was decided.
    pub certificate: Certificate,
}

/// The offset of the length-prefixed certificate in the binary form. `None` when `block` is not the
/// beginning of a block.
fn certificate_at(block: &[u8]) -> Option<usize> {
    let header = block.strip_prefix(BLOCK_TAG)?;
    if header.starts_with(HEADER_TAG) {
        Some(BLOCK_TAG.len() + Header::BYTES)
    } else if header.starts_with(HEADER_TAG_2) {
        Some(BLOCK_TAG.len() + Header::BYTES + FederationLink::BYTES)
    } else {
        header.starts_with(HEADER_TAG_3).then_some(BLOCK_TAG.len() + Header::BYTES_MAX)
    }
}

impl Block {
    /// The binary form: tag, header, certificate, transactions, outcomes. The header contains the
    /// number of transactions and outcomes. `validators` is the number of validators in the genesis.
    ///
    /// # Panics
    /// When the certificate has a signer beyond the possible ones: see [`Certificate::encode`].
    pub fn encode(&self, validators: usize) -> Vec<u8> {
        self.with_slices(validators, |slices| slices.concat())
    }
    /// Passes the binary form to `take` as a list of slices, without copying the transactions.
    ///
    /// # Panics
    /// As [`Block::encode`].
    pub fn with_slices<R>(&self, validators: usize, take: impl FnOnce(&[&[u8]]) -> R) -> R {
        let certificate = self.certificate.encode(self.header.signers_max(validators));
        let mut front = Writer::tagged(BLOCK_TAG);
        front.raw(&self.header.encode()).bytes(&certificate);
        let mut outcomes = Writer::with_capacity(self.outcomes.len());
        self.outcomes.iter().for_each(|outcome| write_outcome(&mut outcomes, outcome));
        let length = |bytes: &[u8]| u32::try_from(bytes.len()).expect("every limit is below 4 GiB");
        let lengths: Vec<_> = self.body.iter().map(|bytes| length(bytes).to_be_bytes()).collect();
        let front = front.finish();
        let outcomes = outcomes.finish();
        let body = lengths.iter().zip(&self.body).flat_map(|(length, bytes)| [&length[..], bytes]);
        take(&[&front[..]].into_iter().chain(body).chain([&outcomes[..]]).collect::<Vec<_>>())
    }
    /// The binary form in two parts: one that is the same on every validator, and the certificate.
    /// Certificates differ, because each validator keeps the first quorum of precommits that it
    /// received. [`Block::join`] reverses this.
    ///
    /// # Panics
    /// As [`Block::encode`].
    pub fn encode_apart(&self, validators: usize) -> (Vec<u8>, Vec<u8>) {
        let whole = self.encode(validators);
        let certificate = self.certificate.encode(self.header.signers_max(validators));
        let at = certificate_at(&whole).expect("this is how a block begins");
        let mut chain = Writer::with_capacity(whole.len());
        chain.raw(&whole[..at]).bytes(&[]);
        chain.raw(&whole[at + 4 + certificate.len()..]);
        (chain.finish(), certificate)
    }
    /// Joins the two parts to the binary form that [`Block::decode`] reads.
    ///
    /// # Errors
    /// When `chain` is not a first part that [`Block::encode_apart`] returned.
    pub fn join(chain: &[u8], certificate: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let mut reader = Reader::new("block without certificate", chain);
        let at = certificate_at(chain).ok_or_else(|| reader.malformed())?;
        let head = reader.raw(at)?;
        reader.bytes(0)?;
        let mut whole = Writer::default();
        whole.raw(head).bytes(certificate).raw(&chain[at + 4..]);
        Ok(whole.finish())
    }
    /// Reads the binary form within the limits. Checks that certificate, counts and Merkle root
    /// match the header, but neither verifies signatures nor executes transactions.
    pub fn decode(bytes: &[u8], validators: usize) -> Result<Self, DecodeError> {
        let block = Self::decode_own(bytes, validators)?;
        if merkle::root(&block.leaves()) != block.header.outcomes_root {
            return Err(Reader::new("block", bytes).malformed());
        }
        Ok(block)
    }
    /// Reads the binary form without computing the Merkle root, which is most of the cost of
    /// [`Block::decode`]. Only for bytes that this node wrote after checking them, and whose
    /// checksum matches.
    pub fn decode_own(bytes: &[u8], validators: usize) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("block", bytes);
        tag(&mut reader, BLOCK_TAG)?;
        let header = Header::read(&mut reader)?;
        let signers_max = header.signers_max(validators);
        let certificate = Certificate::decode(reader.bytes(CERTIFICATE_BYTES_MAX)?, signers_max)?;
        let malformed = reader.malformed();
        if !certificate.is_for(&header) {
            return Err(malformed);
        }
        let count = header.transactions as usize;
        if count > BLOCK_TRANSACTIONS_MAX {
            return Err(malformed);
        }
        let mut body = Body::with_capacity(count);
        let mut size = 0;
        for _ in 0..count {
            let transaction = reader.bytes(STORED_TRANSACTION_BYTES_MAX)?;
            size += transaction.len();
            if size > STORED_BLOCK_BYTES_MAX {
                return Err(malformed);
            }
            body.push(transaction.into());
        }
        let mut outcomes = Vec::with_capacity(count);
        for _ in 0..count {
            outcomes.push(read_outcome(&mut reader)?);
        }
        reader.finish()?;
        let sizes = || whole_sizes(body.iter(), &outcomes);
        let is_too_large = size > BLOCK_BYTES_MAX && sizes().sum::<usize>() > BLOCK_BYTES_MAX
            || body.iter().any(|it| it.len() > TRANSACTION_BYTES_MAX)
                && sizes().max() > Some(TRANSACTION_BYTES_MAX);
        if is_too_large || count_committed(&outcomes) != header.committed {
            return Err(malformed);
        }
        Ok(Self { header, body, outcomes, certificate })
    }
    /// The offset of the first transaction in a binary form, computed from its first
    /// [`Block::HEAD_BYTES`]. Each transaction is preceded by its length in four bytes, big-endian.
    /// `None` when `head` is not the beginning of a block.
    pub fn body_at(head: &[u8]) -> Option<usize> {
        let at = certificate_at(head)?;
        let (certificate, _) = head.get(at..)?.split_first_chunk::<4>()?;
        let certificate = usize::try_from(u32::from_be_bytes(*certificate)).ok()?;
        (certificate <= CERTIFICATE_BYTES_MAX).then_some(at + 4 + certificate)
    }
    /// The number of bytes that [`Block::body_at`] needs at most. A tiny block of protocol 1 has
    /// fewer.
    pub const HEAD_BYTES: usize = BLOCK_TAG.len() + Header::BYTES_MAX + 4;
    /// The leaves of the Merkle tree, in order.
    pub fn leaves(&self) -> Vec<Hash> {
        let link = self.header.federation.as_ref();
        let pairs = self.body.iter().zip(&self.outcomes);
        (0..)
            .zip(pairs)
            .map(|(index, (bytes, outcome))| leaf_in(link, index, bytes, outcome))
            .collect()
    }
}

/// Reads the header from the beginning of a block's binary form ([`Block::encode`]).
///
/// # Errors
/// When the bytes are too few, or not the beginning of a block.
pub fn front(bytes: &[u8]) -> Result<Header, DecodeError> {
    let mut reader = Reader::new("front of a block", bytes);
    tag(&mut reader, BLOCK_TAG)?;
    Header::read(&mut reader)
}

/// The sizes of the transactions that are not erased. The others have met the limits before they grew.
fn whole_sizes<'a>(
    body: impl Iterator<Item = &'a Arc<[u8]>>,
    outcomes: &[Outcome],
) -> impl Iterator<Item = usize> {
    let whole = body.zip(outcomes).filter(|(bytes, outcome)| mark_of(bytes, outcome).is_none());
    whole.map(|(bytes, _)| bytes.len())
}

fn count_committed(outcomes: &[Outcome]) -> u32 {
    let committed = outcomes.iter().filter(|outcome| **outcome == Outcome::Committed).count();
    u32::try_from(committed).expect("limits keep blocks far below 2^32 transactions")
}

/// The last block of a chain, as far as the next header depends on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tip {
    /// The id of the chain.
    pub chain: ChainId,
    /// The height of the last block; 0 before the first.
    pub height: Height,
    /// The id of the last block; the bytes of the chain's id before the first.
    pub block: BlockId,
    /// The time of the last block, in milliseconds since 1970; 0 before the first.
    pub time_ms: u64,
    /// The last log position that a block contains.
    pub order: Position,
    /// The state root after the last block.
    pub state_root: Hash,
}

impl Tip {
    /// The height and the id of the last block.
    pub fn reference(&self) -> BlockReference {
        BlockReference { height: self.height, block_id: self.block }
    }
    /// The time of the next block, if its proposer's clock shows `now_ms`.
    pub fn next_time(&self, now_ms: u64) -> u64 {
        now_ms.max(self.time_ms.saturating_add(1))
    }

    /// The tip of a chain without blocks.
    pub fn genesis(chain: ChainId) -> Self {
        Self {
            chain,
            height: Height(0),
            block: BlockId(chain.0),
            time_ms: 0,
            order: Position(0),
            state_root: StateHash::default().root(),
        }
    }
    /// The tip after the block with this header, whose execution gave `state_root`.
    pub fn after(header: &Header, state_root: Hash) -> Self {
        Self {
            chain: header.chain,
            height: header.height,
            block: header.id(),
            time_ms: header.time_ms,
            order: header.order_to,
            state_root,
        }
    }
}

/// Why a header cannot be voted for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderFault {
    /// Not the next block of this chain.
    #[error("{0} is not what follows from the tip")]
    NotNext(&'static str),
    /// Its time is not after its parent's, or too far ahead of this clock.
    #[error(
        "time {time_ms} is not after the parent's, or more than {ahead_ms} ms ahead of this clock"
    )]
    Time {
        /// What it says.
        time_ms: u64,
        /// What would be fine.
        ahead_ms: u64,
    },
    /// Its body would not fit in a message to a peer.
    #[error("the body has {bytes} bytes, at most {BLOCK_BYTES_MAX} fit in a block")]
    TooLarge {
        /// What the transactions are together.
        bytes: usize,
    },
    /// This validator computes another root from the same transactions.
    #[error("{0} differs from what executing the transactions gives")]
    Outcome(&'static str),
}

/// Whether `header` follows from `tip`, apart from its transactions: chain, height, parent,
/// log position, state root, time, counts within limits. A [recovery](crate::recovery) takes nothing of the log,
/// and is one millisecond after its parent: members sign it without a chain to compare it with.
///
/// Its time must be later than the parent's, and at most [`CLOCK_DRIFT_MS_MAX`] ahead of `now_ms`,
/// the time by this validator's clock. A time that is one millisecond after the parent's is always
/// accepted: when the parent's time is ahead, no later block could have an earlier one, and the
/// chain would stand still until the clocks have caught up.
pub fn follows(tip: &Tip, header: &Header, now_ms: u64) -> Result<(), HeaderFault> {
    let parent = check_parent(tip.reference(), header);
    let earliest = tip.time_ms.saturating_add(1);
    let conditions = [
        ("chain", header.chain == tip.chain),
        ("height", parent != Err(ChainFault::OtherHeight)),
        ("parent", parent.is_ok()),
        ("order_from", header.order_from == tip.order),
        ("order_to", header.has_valid_advance()),
        ("time_ms", !is_recovery(header) || header.time_ms == earliest),
        ("state_root", header.state_root == tip.state_root),
        ("transactions", header.transactions as usize <= BLOCK_TRANSACTIONS_MAX),
        ("committed", header.committed <= header.transactions),
    ];
    if let Some((what, _)) = conditions.iter().find(|(_, holds)| !holds) {
        return Err(HeaderFault::NotNext(what));
    }
    let latest = now_ms.saturating_add(CLOCK_DRIFT_MS_MAX).max(earliest);
    if header.time_ms <= tip.time_ms || header.time_ms > latest {
        let ahead_ms = CLOCK_DRIFT_MS_MAX;
        return Err(HeaderFault::Time { time_ms: header.time_ms, ahead_ms });
    }
    Ok(())
}

/// The location of a transaction in the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// The height of the block.
    pub height: Height,
    /// The index in the block's body, from 0.
    pub index: u32,
}

/// A transaction of a block with its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The id, if the bytes have one.
    pub id: Option<TransactionId>,
    /// The location in the chain.
    pub place: Place,
    /// The outcome.
    pub outcome: Outcome,
}

#[cfg(test)]
pub(crate) mod tests;
