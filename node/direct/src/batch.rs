//! A batch as its origin has signed it, and the limits of batches.

use std::{fmt, hash::BuildHasher, sync::LazyLock};

use bytes::Bytes;
use cairn_ledger::{
    block::Body,
    encoding::{DecodeError, Reader, Writer},
    ids::{ChainId, Hash, Height, Peer},
    limits::{
        BATCH_BYTES_MAX, BATCH_TRANSACTIONS_MAX, BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX,
        TRANSACTION_BYTES_MAX,
    },
    signature::{self, Claim, SigningKey},
    validator_set::ValidatorSet,
};

/// The domain tag of a batch's signature, and the beginning of its entry in the log.
const TAG: &[u8] = b"cairn/batch/1";

/// The load of a transaction that is smaller: a block is full by their number or by their bytes.
const TRANSACTION_LOAD: usize = BLOCK_BYTES_MAX / BLOCK_TRANSACTIONS_MAX;

/// The most batches in one block.
pub(crate) const BLOCK_BATCHES_MAX: usize = 1024;

/// The hash of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BatchId(pub Hash);

impl BatchId {
    /// What stands for the batch in the ordered log. Its origin signs the same bytes.
    pub fn reference(&self) -> Vec<u8> {
        [TAG, &self.0.0].concat()
    }

    /// The batch that an entry of the log names, if it names one.
    pub fn of_reference(bytes: &[u8]) -> Option<Self> {
        Some(Self(Hash(bytes.strip_prefix(TAG)?.try_into().ok()?)))
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self(Hash(reader.array()?)))
    }
}

/// The limits for each origin. They are *loads*: a full block has the load [`BLOCK_BYTES_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Of one batch. With up to 64 validators, a block has room for one batch of each.
    pub batch: usize,
    /// Of the batches that an origin has sent and not seen in a block. Two blocks keep a long line busy.
    pub window: usize,
}

impl Limits {
    /// The number of batches in a window.
    pub const WINDOW_BATCHES: usize = 32;

    /// The least load of a batch.
    pub const LOAD_MIN: usize = BLOCK_BYTES_MAX / BLOCK_BATCHES_MAX;

    /// The limits among these validators.
    pub fn of(set: &ValidatorSet) -> Self {
        let share = BLOCK_BYTES_MAX / set.validators().len();
        Self {
            batch: share.clamp(TRANSACTION_BYTES_MAX, BATCH_BYTES_MAX),
            window: (16 * share).clamp(BATCH_BYTES_MAX, 2 * BLOCK_BYTES_MAX),
        }
    }

    /// The number of transactions in a batch.
    pub fn transactions(&self) -> usize {
        self.batch / TRANSACTION_LOAD
    }
}

/// Who made a batch, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The validator.
    pub validator: Peer,
    /// The height of the chain as that validator knew it. The batch is for the blocks after it.
    pub height: Height,
    /// Greater than in its earlier batches, which come first in blocks.
    pub sequence: u64,
    /// Its previous batch, unless that was in a block already.
    pub previous: Option<BatchId>,
}

/// A batch with a valid signature of its origin's member key. Its transactions may be anything.
pub struct SignedBatch {
    id: BatchId,
    origin: Origin,
    transactions: Body,
    fingerprints: Vec<u64>,
    load: usize,
    bytes: Bytes,
}

impl fmt::Debug for SignedBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of {} from {:?}", self.id, self.transactions.len(), self.origin)
    }
}

impl SignedBatch {
    /// Signs transactions. Peers take them only within the [`Limits`].
    pub fn sign(chain: ChainId, member: &SigningKey, origin: Origin, transactions: Body) -> Self {
        let size: usize = transactions.iter().map(|bytes| 4 + bytes.len()).sum();
        let mut writer = Writer::with_capacity(size + 128);
        let Origin { validator, height, sequence, previous } = origin;
        writer.u16(validator).u64(height.0).u64(sequence).u32(previous.is_some().into());
        if let Some(BatchId(hash)) = previous {
            writer.raw(&hash.0);
        }
        writer.u32(u32::try_from(transactions.len()).expect("a batch is far below 2^32"));
        for transaction in &transactions {
            writer.bytes(transaction);
        }
        let mut bytes = writer.finish();
        let id = id_of(chain, &bytes);
        bytes.extend(member.sign(&id.reference()));
        Self::new(id, origin, transactions, bytes.into())
    }

    fn new(id: BatchId, origin: Origin, transactions: Body, bytes: Bytes) -> Self {
        let size: usize = transactions.iter().map(|bytes| bytes.len()).sum();
        let load = size.max(transactions.len() * TRANSACTION_LOAD).max(Limits::LOAD_MIN);
        Self { id, origin, fingerprints: fingerprints(&transactions), transactions, load, bytes }
    }

    /// Reads a batch of one of these validators, and verifies its signature.
    ///
    /// # Errors
    /// With the reason, for the log.
    pub fn verify(bytes: Bytes, set: &ValidatorSet) -> Result<Self, &'static str> {
        let (content, signature) = bytes.split_last_chunk::<64>().ok_or("malformed")?;
        let (origin, transactions) = read(content).map_err(|_| "malformed")?;
        let signer = set.validators().get(usize::from(origin.validator));
        let key = signer.ok_or("the signer is not a validator")?.member_key;
        let id = id_of(set.chain(), content);
        if !signature::holds(&Claim { key, message: &id.reference(), signature: *signature }) {
            return Err("the batch's signature does not hold");
        }
        let batch = Self::new(id, origin, transactions, bytes);
        if batch.load > Limits::of(set).batch { Err("the batch is too large") } else { Ok(batch) }
    }

    /// Its hash.
    pub fn id(&self) -> BatchId {
        self.id
    }

    /// Who made it, and when.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Its transactions.
    pub fn transactions(&self) -> &Body {
        &self.transactions
    }

    /// The part of a block that it takes: see [`Limits`].
    pub fn load(&self) -> usize {
        self.load
    }

    /// The bytes that are sent to peers.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub(crate) fn fingerprints(&self) -> &[u64] {
        &self.fingerprints
    }
}

fn id_of(chain: ChainId, content: &[u8]) -> BatchId {
    BatchId(Hash(blake3::Hasher::new().update(&chain.0).update(content).finalize().into()))
}

fn read(content: &[u8]) -> Result<(Origin, Body), DecodeError> {
    let mut reader = Reader::new("batch", content);
    let (validator, height, sequence) = (reader.u16()?, Height(reader.u64()?), reader.u64()?);
    let previous = (reader.count(1)? == 1).then(|| BatchId::read(&mut reader)).transpose()?;
    let count = reader.count(BATCH_TRANSACTIONS_MAX)?;
    let transactions = (0..count).map(|_| reader.bytes(TRANSACTION_BYTES_MAX).map(Into::into));
    let transactions = transactions.collect::<Result<_, _>>()?;
    reader.finish()?;
    Ok((Origin { validator, height, sequence, previous }, transactions))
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
