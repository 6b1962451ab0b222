//! The size limits of everything that comes from outside. The assertions at the end state how they depend on each
//! other.

/// Maximum size of a transaction, in bytes as received. It bounds the cost of parsing.
pub const TRANSACTION_BYTES_MAX: usize = 64 * 1024;

pub use crate::json::JSON_DEPTH_MAX;

/// Maximum number of inputs of a transaction. Each costs at least one signature verification.
pub const INPUTS_MAX: usize = 256;

/// Maximum number of outputs of a transaction.
pub const OUTPUTS_MAX: usize = 256;

/// Maximum nesting depth of threshold conditions.
pub const CONDITION_DEPTH_MAX: usize = 4;

/// Maximum number of keys in one condition, nested thresholds included.
pub const CONDITION_KEYS_MAX: usize = 32;

/// Maximum amount of one output, and of all outputs of one transaction together (`MAX_AMOUNT` in
/// BigchainDB 2.x).
pub const AMOUNT_MAX: u64 = 9_000_000_000_000_000_000;

/// Maximum number of transactions in a group.
pub const GROUP_MEMBERS_MAX: usize = 16;

/// Maximum size of the canonical `asset.data` of a policy, a link, or a class of protocol 3, in bytes. Reading it from
/// the registry costs as much as the inputs of the largest transaction.
pub const DECLARATION_BYTES_MAX: usize = 32 * INPUTS_MAX;

/// Maximum size of the canonical `asset.data` of a class from protocol 4 on, in bytes. Its delivery to a shard, with a
/// certificate of up to 64 validators, still fits a transaction. With more validators only a smaller class can be
/// delivered: see `docs/reference/registers.md`.
pub const CLASS_BYTES_MAX: usize = 32 * 1024;

/// The steps that the check of any value against a schema may take before protocol 5. Those protocols count steps in
/// their own way. The module `work` says what a step is.
pub const SCHEMA_STEPS_BASE: usize = 10_000;

/// The steps that such a check may take for each byte of the value, beyond [`SCHEMA_STEPS_BASE`].
pub const SCHEMA_STEPS_PER_BYTE: usize = 50;

/// Maximum steps of one check against a schema, from protocol 5 on. A value of the maximum size has 45 for each byte.
pub const SCHEMA_STEPS_MAX: usize = 3_000_000;

/// Maximum number of replacements between an address and its present signer. Beyond it no key signs for the address.
pub const SUCCESSORS_MAX: usize = 10_000;

/// Maximum steps of a batch, and so of a transaction or a group. It exceeds `SCHEMA_STEPS_MAX`, so that a transaction
/// has room for reading its class beside one check against the schema.
#[doc(hidden)]
pub const BATCH_STEPS_MAX: usize = 4_000_000;

/// Maximum steps of a block. They take about as long as parsing, verifying and executing a full block of plain transfers.
#[doc(hidden)]
pub const BLOCK_STEPS_MAX: usize = 3 * BATCH_STEPS_MAX;

/// Maximum number of schemas that apply within each other. The check is recursive.
pub const SCHEMA_DEPTH_MAX: usize = 256;

/// Maximum size of all patterns of a schema, in about one state for each character with its repetitions.
pub const PATTERN_STATES_MAX: usize = 20_000;

/// Maximum number of issuers of a class, and of makers of classes in a policy. So many fit into a declaration.
pub const CLASS_KEYS_MAX: usize = 128;

/// Maximum number of unique fields of a class. Each value stays in the registry for ever.
pub const UNIQUE_FIELDS_MAX: usize = 8;

/// Only this many of a key's last attestations in a class can admit it, so that the check has a bounded cost.
#[doc(hidden)]
pub const ADMISSIONS_READ_MAX: usize = 16;

/// Maximum number of fields that a class demands to be sealed.
pub const SEALED_FIELDS_MAX: usize = 16;

/// Maximum number of readers in the envelope of a sealed field.
pub const READERS_MAX: usize = 32;

/// Maximum number of targets of an erasure. So many fit into a transaction.
pub const ERASURE_TARGETS_MAX: usize = 512;

/// Maximum number of erasures for which one vote counts. Each of them lists all.
pub const ERASURE_PARTS_MAX: usize = 64;

/// Maximum number of bytes by which an erased form is longer than its transaction.
///
/// It has room for the member `erased` with the longest mark and `data_hash` (228 bytes), `body_hash` (79),
/// `member_hash` (81) and [`UNIQUE_FIELDS_MAX`] unique values (547), which is 935 bytes. That sum leaves out `figures`
/// and `notices`, of 77 bytes each, and also the data that the erasure removes. For a committed transaction only tests
/// check the limit: `erased_form` does not.
#[doc(hidden)]
pub const ERASED_EXCESS_MAX: usize = 960;

/// Maximum size of a transaction in a stored block, where it may be erased.
#[doc(hidden)]
pub const STORED_TRANSACTION_BYTES_MAX: usize = TRANSACTION_BYTES_MAX + ERASED_EXCESS_MAX;

/// Maximum size of a stored block's transactions together.
#[doc(hidden)]
pub const STORED_BLOCK_BYTES_MAX: usize =
    BLOCK_BYTES_MAX + BLOCK_TRANSACTIONS_MAX * ERASED_EXCESS_MAX;

/// Maximum number of files that one transaction attaches.
pub const FILES_MAX: usize = 16;

/// Maximum length of the name of an attached file, in bytes, as in common file systems.
pub const FILE_NAME_BYTES_MAX: usize = 255;

/// Maximum number of links of a ledger, closed ones included. Every validator follows each.
pub const LINKS_MAX: u32 = 1024;

/// Maximum number of URLs of a link.
pub const LINK_URLS_MAX: usize = 32;

/// Maximum length of a URL of a link, in bytes. All of them fit into a declaration.
pub const URL_BYTES_MAX: usize = 230;

/// Maximum number of notices that one transaction states or delivers.
pub const NOTICES_MAX: usize = 128;

/// How far the deadline of a move may be ahead, in milliseconds. Shares that cannot arrive stay locked that long.
pub const MOVE_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// Maximum number of transactions in a batch. A batch is the unit that the ordered log puts in order.
pub const BATCH_TRANSACTIONS_MAX: usize = 1024;

/// Maximum size of a batch, in bytes. A batch is one message, and before protocol 3 also one log entry.
pub const BATCH_BYTES_MAX: usize = 1024 * 1024;

/// Maximum number of transactions in a block.
pub const BLOCK_TRANSACTIONS_MAX: usize = 4 * BATCH_TRANSACTIONS_MAX;

/// Maximum size of a block's transactions together, in bytes.
pub const BLOCK_BYTES_MAX: usize = 4 * BATCH_BYTES_MAX;

/// Maximum size of a message between validators, in bytes: a full block with its certificate and
/// outcomes.
#[doc(hidden)]
pub const FRAME_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Maximum number of validators of a chain. The size of a certificate grows with it.
pub const VALIDATORS_MAX: usize = 128;

/// Maximum total voting power. It keeps the quorum arithmetic of the consensus library from
/// overflowing.
pub const VOTING_POWER_TOTAL_MAX: u64 = u64::MAX / 4;

/// Maximum length of the name of a chain or of a validator, in bytes.
pub const NAME_BYTES_MAX: usize = 63;

/// Maximum length of the text of a refusal that a block records, in bytes.
pub const REFUSAL_BYTES_MAX: usize = 512;

/// How far a header's time may be ahead of a validator's clock, in milliseconds.
pub const CLOCK_DRIFT_MS_MAX: u64 = 10_000;

// The registry keeps the whole text of a link: each URL with two quotes and a comma, and 512 bytes for other fields.
const _: () = assert!(LINK_URLS_MAX * (URL_BYTES_MAX + 3) + 512 <= DECLARATION_BYTES_MAX);
// A batch has space for at least one transaction of the maximum size, with its length prefix.
const _: () = assert!(TRANSACTION_BYTES_MAX + 64 <= BATCH_BYTES_MAX);
// A block consists of whole batches, so it must have space for at least one.
const _: () = assert!(BATCH_TRANSACTIONS_MAX <= BLOCK_TRANSACTIONS_MAX);
const _: () = assert!(BATCH_BYTES_MAX <= BLOCK_BYTES_MAX);
// The next assertion has no term for the texts of refusals, so each must fit into the excess that its transaction
// leaves unused. The erased form of a refused copy is at most 320 bytes longer than the copy: it has at most 384 bytes,
// and more than 320 only if it repeats ids of 64 digits that the copy has too.
const _: () = assert!(320 + REFUSAL_BYTES_MAX <= ERASED_EXCESS_MAX);
// A full block fits into one message. The numbers are generous bounds in bytes: for the length and the outcome of a
// transaction, for a signature in the certificate, and for the header.
const _: () = assert!(
    STORED_BLOCK_BYTES_MAX + BLOCK_TRANSACTIONS_MAX * 16 + VALIDATORS_MAX * 128 + 4096
        <= FRAME_BYTES_MAX
);
