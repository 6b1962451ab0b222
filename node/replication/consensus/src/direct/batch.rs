//! A batch as its origin has signed it, and the limits of batches.
//!
//! A *batch* is the transactions that one validator, its *origin*, sends to the others ahead of a block. Its *load* is
//! the room that it takes in a block: its bytes, or more if its transactions are tiny or few. A *fingerprint* is a
//! short hash of a transaction, by which a batch is recognised in a block.

use std::{fmt, hash::BuildHasher, ops::Range, sync::LazyLock};

use bytes::Bytes;
use cairn_ledger::{
    block::Body,
    delegation::{Credential, Delegation},
    encoding::{DecodeError, Reader, Writer},
    ids::{ChainId, Hash, Height, Peer},
    limits::{
        BATCH_BYTES_MAX, BATCH_TRANSACTIONS_MAX, BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX,
        TRANSACTION_BYTES_MAX,
    },
    signature::{self, Claim, SigningKey},
    validator_set::ValidatorSet,
};

/// The domain tag of a batch's signature, and the beginning of its reference in the log.
const TAG: &[u8] = b"cairn/batch/1";

/// The least load of a transaction. With it, one number limits both the bytes and the transactions of a block.
const TRANSACTION_LOAD: usize = BLOCK_BYTES_MAX / BLOCK_TRANSACTIONS_MAX;

/// The most batches in one block.
pub(crate) const BLOCK_BATCHES_MAX: usize = 1024;

/// The hash of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BatchId(pub Hash);

impl BatchId {
    /// What stands for the batch in the ordered log. Its origin signs the same bytes.
    pub fn reference(&self) -> Vec<u8> {
        let Self(hash) = self;
        [TAG, &hash.0].concat()
    }

    /// The batch that these bytes of the log name; `None` if they are no [reference](Self::reference).
    pub fn from_reference(bytes: &[u8]) -> Option<Self> {
        Some(Self(Hash(bytes.strip_prefix(TAG)?.try_into().ok()?)))
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self(Hash(reader.array()?)))
    }
}

/// The limits for each origin. They are *loads*: a full block has the load [`BLOCK_BYTES_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The load of one batch. With up to 64 validators, a block has room for one batch of each.
    pub batch: usize,
    /// The load of the batches that an origin has sent and not seen in a block. With up to eight validators it is two
    /// blocks, which keep a connection with a long round trip busy. With more validators it is less.
    pub window: usize,
}

impl Limits {
    /// The most batches that an origin has sent and not seen in a block, however small they are.
    pub const WINDOW_BATCHES: usize = 32;

    /// The least load of a batch. With it, the load of a block also limits the number of its batches.
    pub const LOAD_MIN: usize = BLOCK_BYTES_MAX / BLOCK_BATCHES_MAX;

    /// The limits among these validators.
    pub fn for_set(set: &ValidatorSet) -> Self {
        let quota = BLOCK_BYTES_MAX / set.validators().len();
        Self {
            // Even the largest transaction must fit in a batch.
            batch: quota.clamp(TRANSACTION_BYTES_MAX, BATCH_BYTES_MAX),
            // Within these bounds, the windows of all origins add up to 16 blocks.
            window: (16 * quota).clamp(BATCH_BYTES_MAX, 2 * BLOCK_BYTES_MAX),
        }
    }

    /// The window of an origin after a block in which the other origins had this load. It holds the origin's batches
    /// for two such blocks: twice the room that the others left, rounded to whole batches and at least one. It is at
    /// most [`Limits::window`]. A new transaction waits behind all batches in the window, so with a larger window it
    /// would wait for many blocks.
    pub fn window_beside(&self, load_of_others: usize) -> usize {
        let room = BLOCK_BYTES_MAX.saturating_sub(load_of_others);
        let nearest_batches = (room + self.batch / 2) / self.batch;
        (2 * nearest_batches.max(1) * self.batch).min(self.window)
    }

    /// The most transactions in a batch.
    pub fn transactions(&self) -> usize {
        self.batch / TRANSACTION_LOAD
    }
}

/// The room that transactions take in a block, which limits both their size and their number.
pub(super) fn load_of(transactions: &Body) -> usize {
    let size: usize = transactions.iter().map(|transaction| transaction.len()).sum();
    size.max(transactions.len() * TRANSACTION_LOAD)
}

/// Who made a batch, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The signer's index in the validator set.
    pub validator: Peer,
    /// The height of the chain as that validator knew it. The batch is for the blocks after it.
    pub height: Height,
    /// Greater than in its earlier batches, which come first in blocks. It is odd if the batch is alone.
    pub sequence: u64,
    /// Its previous batch, unless that was in a block already.
    pub previous: Option<BatchId>,
}

impl Origin {
    /// Whether the batch skips the log, because no other origin is sending. Nobody waits for the log then.
    pub fn is_alone(&self) -> bool {
        self.sequence % 2 == 1
    }
}

/// Why a validator declines a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The bytes do not decode.
    #[error("malformed")]
    Malformed,
    /// No validator has the index of its origin.
    #[error("the signer is not a validator")]
    UnknownSigner,
    /// The origin's member key has not signed the delegation for this chain.
    #[error("the batch's delegation does not hold")]
    Delegation,
    /// The signature is not that of the origin's member key, or of its delegate.
    #[error("the batch's signature does not hold")]
    Signature,
    /// Its load exceeds [`Limits::batch`].
    #[error("the batch is too large")]
    TooLarge,
}

/// A batch with a valid signature of its origin's member key, or of a delegate of it. Its transactions may
/// be anything.
pub struct SignedBatch {
    id: BatchId,
    origin: Origin,
    transactions: Body,
    fingerprints: Vec<u64>,
    load: usize,
    bytes: Bytes,
    packed: Option<Bytes>,
}

impl fmt::Debug for SignedBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of {} from {:?}", self.id, self.transactions.len(), self.origin)
    }
}

impl SignedBatch {
    /// Signs transactions. Peers take them only within the [`Limits`].
    pub fn sign(chain: ChainId, member: &SigningKey, origin: Origin, transactions: Body) -> Self {
        Self::encode_and_sign(chain, member, None, origin, transactions)
    }

    /// Signs transactions with a member key or its delegate. The batch carries the delegation, because peers pass
    /// batches on.
    pub fn sign_with(
        chain: ChainId,
        credential: &Credential,
        origin: Origin,
        transactions: Body,
    ) -> Self {
        Self::encode_and_sign(chain, &credential.key, credential.delegation, origin, transactions)
    }

    fn encode_and_sign(
        chain: ChainId,
        key: &SigningKey,
        delegation: Option<Delegation>,
        origin: Origin,
        transactions: Body,
    ) -> Self {
        // Each transaction follows its length. 128 bytes hold the origin, the count and the signature.
        let size: usize = transactions.iter().map(|bytes| 4 + bytes.len()).sum();
        let mut writer = Writer::with_capacity(size + 128 + size_of::<Delegation>());
        let Origin { validator, height, sequence, previous } = origin;
        // `previous` is written as a list of no or one id, behind its count.
        writer.u16(validator).u64(height.0).u64(sequence).u32(previous.is_some().into());
        if let Some(BatchId(hash)) = previous {
            writer.raw(&hash.0);
        }
        writer.u32(u32::try_from(transactions.len()).expect("a batch is far below 2^32"));
        for transaction in &transactions {
            writer.bytes(transaction);
        }
        if let Some(delegation) = delegation {
            delegation.write(&mut writer);
        }
        let mut bytes = writer.finish();
        let id = hash_content(chain, &bytes);
        bytes.extend(key.sign(&id.reference()));
        Self::new(id, origin, transactions, bytes.into())
    }

    fn new(id: BatchId, origin: Origin, transactions: Body, bytes: Bytes) -> Self {
        let load = load_of(&transactions).max(Limits::LOAD_MIN);
        let fingerprints = fingerprints(&transactions);
        Self { id, origin, fingerprints, transactions, load, bytes, packed: None }
    }

    /// Reads a batch of one of these validators, and verifies its signature.
    pub fn verify(bytes: Bytes, set: &ValidatorSet) -> Result<Self, BatchError> {
        let (content, signature) = bytes.split_last_chunk::<64>().ok_or(BatchError::Malformed)?;
        let Content { origin, transactions, delegation } =
            Content::decode(content).map_err(|_| BatchError::Malformed)?;
        let signer = set.validators().get(usize::from(origin.validator));
        let member_key = signer.ok_or(BatchError::UnknownSigner)?.member_key;
        // A delegation's expiry is checked only for connections, and not here: all validators must judge a batch
        // alike, whatever their clocks say.
        if let Some(delegation) = delegation
            && (delegation.member_key != member_key || !delegation.holds(set.chain()))
        {
            return Err(BatchError::Delegation);
        }
        let key = delegation.map_or(member_key, |delegation| delegation.delegate);
        let id = hash_content(set.chain(), content);
        if !signature::holds(&Claim { key, message: &id.reference(), signature: *signature }) {
            return Err(BatchError::Signature);
        }
        let batch = Self::new(id, origin, transactions, bytes);
        if batch.load > Limits::for_set(set).batch { Err(BatchError::TooLarge) } else { Ok(batch) }
    }

    /// The hash of the chain id and the signed bytes.
    pub fn id(&self) -> BatchId {
        self.id
    }

    /// Who made it, and when.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// The transactions as the origin has sent them. They may be invalid.
    pub fn transactions(&self) -> &Body {
        &self.transactions
    }

    /// The part of a block that it takes: see [`Limits`].
    pub fn load(&self) -> usize {
        self.load
    }

    /// The signed bytes, which peers receive.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Where each transaction is in [`Self::bytes`].
    pub fn transaction_ranges(&self) -> impl Iterator<Item = Range<usize>> {
        // Validator, height, sequence, the previous batch behind its count, and the count of transactions.
        let previous_bytes = self.origin.previous.map_or(0, |BatchId(hash)| hash.0.len());
        let mut end = 2 + 8 + 8 + 4 + previous_bytes + 4;
        self.transactions.iter().map(move |transaction| {
            // Each transaction follows its length.
            let start = end + 4;
            end = start + transaction.len();
            start..end
        })
    }

    /// Keeps the mesh's packed form of [`Self::bytes`], so that it is made once for all peers and the journal.
    #[must_use]
    pub fn with_packed(self, packed: Option<Bytes>) -> Self {
        Self { packed, ..self }
    }

    /// The form that [`Self::with_packed`] has kept.
    pub fn packed(&self) -> Option<&Bytes> {
        self.packed.as_ref()
    }

    pub(crate) fn fingerprints(&self) -> &[u64] {
        &self.fingerprints
    }
}

fn hash_content(chain: ChainId, content: &[u8]) -> BatchId {
    BatchId(Hash(blake3::Hasher::new().update(&chain.0).update(content).finalize().into()))
}

/// The part of a batch that its signature covers.
struct Content {
    origin: Origin,
    transactions: Body,
    delegation: Option<Delegation>,
}

impl Content {
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("batch", bytes);
        let validator = reader.u16()?;
        let height = Height(reader.u64()?);
        let sequence = reader.u64()?;
        let previous = if reader.count(1)? == 1 { Some(BatchId::read(&mut reader)?) } else { None };
        let origin = Origin { validator, height, sequence, previous };
        let count = reader.count(BATCH_TRANSACTIONS_MAX)?;
        let transactions = (0..count).map(|_| reader.bytes(TRANSACTION_BYTES_MAX).map(Into::into));
        let transactions = transactions.collect::<Result<_, _>>()?;
        let delegation = if reader.is_done() { None } else { Some(Delegation::read(&mut reader)?) };
        reader.finish()?;
        Ok(Self { origin, transactions, delegation })
    }
}

/// A fast hash with a secret seed of this process. After a collision a validator would drop a batch that
/// is in no block; the other validators keep it.
pub(crate) fn fingerprint(transaction: &[u8]) -> u64 {
    static SEED: LazyLock<foldhash::quality::RandomState> = LazyLock::new(Default::default);
    SEED.hash_one(transaction)
}

pub(crate) fn fingerprints(transactions: &Body) -> Vec<u64> {
    transactions.iter().map(|bytes| fingerprint(bytes)).collect()
}

#[cfg(test)]
mod tests {
    use cairn_ledger::genesis::{Genesis, Validator};

    use super::*;

    #[test]
    fn a_delegate_signs_only_for_the_member_and_the_chain_that_its_delegation_names() {
        let key = |seed| SigningKey::from_seed([seed; 32]);
        let member_key = key(1).public();
        let consensus_key = key(2).public();
        let alice = Validator { name: "alice".to_owned(), consensus_key, member_key, power: 1 };
        let genesis = Genesis::of_protocol(3, "test".to_owned(), [7; 16], vec![alice]).unwrap();
        let own = genesis.chain();
        let other = ChainId([1; 32]);
        // `member` and `signer` are seeds: key `member` delegates to key 9 for `chain`, and key `signer` signs.
        for (chain, member, signer, holds) in
            [(own, 1, 9, true), (other, 1, 9, false), (own, 3, 9, false), (own, 1, 8, false)]
        {
            let delegation = Some(Delegation::new(chain, key(9).public(), 0, &key(member)));
            let by = Credential { key: key(signer), delegation };
            let origin = Origin { validator: 0, height: Height(0), sequence: 1, previous: None };
            let batch = SignedBatch::sign_with(own, &by, origin, vec![[0].into()]);
            let verified = SignedBatch::verify(batch.bytes().clone(), genesis.set());
            assert_eq!(verified.is_ok(), holds, "{chain}, {member}, {signer}");
        }
    }
}
