//! Why a call failed. A message states the cause; the remedy is left to the caller, which knows its
//! own commands and flags.

#![expect(missing_docs, reason = "the message of a variant describes it and its fields")]

use std::{io, path::PathBuf};

use cairn_ledger::{
    audit::AuditError,
    block::{BlockReference, Place},
    chain::{ChainFault, TrustFault},
    encoding::DecodeError,
    erasure::{FalseMark, Mark},
    genesis::GenesisError,
    ids::{ChainId, Height},
    limits::FRAME_BYTES_MAX,
    vote::CertificateError,
};
use cairn_store::StoreError;

use crate::backup::{FORMAT, GENESIS, MANIFEST};

/// The error of a function that the caller has passed.
pub type CallerError = Box<dyn std::error::Error + Send + Sync>;

/// The error of every call of this crate.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// `resumes_at` is the block at which the next backup continues.
    #[error("interrupted")]
    Interrupted { resumes_at: Option<u64> },
    #[error(transparent)]
    Caller(CallerError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{path} cannot be written: {source}")]
    Unwritable { path: PathBuf, source: io::Error },
    /// The state of a verification cannot be kept. That says nothing about the ledger.
    #[error("the scratch directory is unusable: {0}")]
    Scratch(Box<Error>),

    #[error("{0} exists and is not overwritten")]
    Exists(PathBuf),
    #[error("the validator joined from a snapshot, and lacks earlier blocks")]
    StoreIncomplete,
    #[error("the validator has pruned blocks 1 to {0}, and an export begins with block 1")]
    StorePruned(Height),
    #[error(transparent)]
    StoredMark(FalseMark),
    #[error("the certificate of block {height}: {source}")]
    StoredCertificate { height: Height, source: ChainFault },

    /// `block` is the block that cannot be read or is invalid, if that is the cause.
    #[error("{name}: {fault}")]
    Ledger { name: String, block: Option<Height>, fault: Box<LedgerFault> },
    #[error("{0}; nothing was imported")]
    NotImported(Box<Error>),
    #[error(transparent)]
    Directory(#[from] DirectoryFault),

    #[error("{url}: {reason}")]
    Bucket { url: String, reason: String },
    #[error(
        "{0}: expected a directory, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX"
    )]
    UnknownScheme(String),
    #[error("the AWS profile {0} has no access key")]
    AwsProfile(String),
    #[error("GOOGLE_APPLICATION_CREDENTIALS names a file of the type {0}, which is not supported")]
    GoogleCredentials(String),
    #[error("{place} {fault}")]
    Backup { place: String, fault: BackupFault },
    #[error("{place}/{file}: {fault}")]
    File { place: String, file: String, fault: Box<FileFault> },
    /// The error proves that a file of a backup is damaged, unlike one of the network.
    #[error("{place}/{}{} {}", damage.file, after_name(damage.blocks), damage.defect)]
    Damaged { place: String, damage: Box<Damage> },
    /// A backup has added the blocks up to `height`, beside at least one file that it cannot repair.
    #[error(
        "{place}/{}{}; the other files have the blocks up to {height}",
        gaps[0], further(gaps.len() - 1)
    )]
    Gaps { place: String, gaps: Vec<Gap>, height: u64 },
    /// No source gives the block after the last one of a backup.
    #[error("{place} ends with block {height}, and gets no later one: {cause}")]
    Stalled { place: String, height: u64, cause: Box<Error> },
    #[error("{place}/erasures lacks a file, or has a damaged one")]
    IndexLost { place: String },
    /// Reading a backup has failed at a file, which was then examined.
    #[error("{cause}")]
    Diagnosed { place: String, cause: Box<Error>, diagnosis: Diagnosis },
    #[error("another command has changed or deleted {place} meanwhile")]
    Outdated { place: String },
    /// A rebuild has found another last block than it should.
    #[error("the files of {place} hold up to block {height}, {doubt}: nothing was written")]
    DoubtfulEnd { place: String, height: u64, doubt: Doubt, suspect: Suspect },
    #[error(transparent)]
    Validator(#[from] ValidatorFault),
}

impl Error {
    pub(crate) fn unwritable(path: impl Into<PathBuf>, source: io::Error) -> Self {
        Self::Unwritable { path: path.into(), source }
    }

    pub(crate) fn ledger(name: &str, fault: LedgerFault) -> Self {
        Self::Ledger { name: name.to_owned(), block: None, fault: Box::new(fault) }
    }

    /// Whether a place has refused a write. That is no lost race.
    pub(crate) fn is_unwritable(&self) -> bool {
        match self {
            Self::File { fault, .. } => matches!(**fault, FileFault::Unwritable(_)),
            _ => matches!(self, Self::Unwritable { .. }),
        }
    }

    /// Whether a place has refused a read, or has not answered. The file may be intact.
    pub(crate) fn is_unreadable(&self) -> bool {
        self.is_archived()
            || matches!(self, Self::File { fault, .. } if matches!(**fault, FileFault::Unreadable(_)))
    }

    /// Whether a file stays unreadable until a person brings it back.
    pub(crate) fn is_archived(&self) -> bool {
        matches!(self, Self::File { fault, .. } if matches!(**fault, FileFault::Archived(_)))
    }

    /// The damage that this error proves; any other error is passed on.
    pub(crate) fn into_damage(self) -> Result<Damage, Self> {
        if let Self::Damaged { damage, .. } = self { Ok(*damage) } else { Err(self) }
    }
}

/// Why the blocks of an export or a backup are not accepted.
#[derive(Debug, thiserror::Error)]
pub enum LedgerFault {
    #[error("cannot be read: {0}")]
    Unreadable(io::Error),
    #[error("is not an exported ledger")]
    NoHeader,
    #[error("is an exported ledger of a version that this program does not read")]
    UnknownVersion,
    #[error("is of chain {found}, the genesis is of {expected}")]
    OtherChain { found: String, expected: ChainId },
    #[error("is a stream, not the certificates of {0}")]
    NoCertificates(String),
    #[error("the certificates of such an export are in a file of their own")]
    NoStream,

    #[error("cannot be read at block {height}: {source}")]
    UnreadableBlock { height: Height, source: io::Error },
    #[error("ends in the middle of block {0}")]
    EndsInBlock(Height),
    #[error("block {height} would be a record of {bytes} bytes; at most {FRAME_BYTES_MAX} fit")]
    RecordTooLarge { height: Height, bytes: usize },
    #[error("ends after block {after}, which is not its end: it was cut short")]
    NoEnd { after: u64 },
    #[error("ends after block {after}, before its certificates do: block {height} is missing")]
    BlockMissing { after: u64, height: Height },
    #[error("the certificate of block {0} is missing")]
    CertificateMissing(Height),
    #[error("ends after block {after}, in the middle of its end")]
    EndsInEnd { after: u64 },
    #[error("says that it ends with block {stated}, and ends after block {after}")]
    WrongEnd { stated: u64, after: u64 },
    #[error("something follows its end after block {after}")]
    DataAfterEnd { after: u64 },
    #[error("block {height}: {source}")]
    Malformed { height: Height, source: DecodeError },
    #[error("block {height} does not hold: {source}")]
    Invalid { height: Height, source: AuditError },
    #[error(
        "transaction {} of block {} lacks its data, and its erasure would be in block {}, which is not there",
        place.index, place.height, mark.height
    )]
    ErasureMissing { place: Place, mark: Mark },
    #[error(
        "lacks data that no committed erasure covers, in {count} of its transactions; the first is transaction {} of block {}",
        first.index, first.height
    )]
    UnprovenMarks { first: Place, count: usize },

    #[error("is not the trusted chain: {0}")]
    Untrusted(TrustFault),
    #[error(
        "was read up to block {last}, which is before the checkpoint at height {checkpoint}, so earlier keys could have made it"
    )]
    BeforeCheckpoint { last: Height, checkpoint: Height },
    #[error("has a recovery that the trust file does not name")]
    UnconfirmedRecoveries(Vec<BlockReference>),
}

/// Why a data directory cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryFault {
    #[error("{0} contains files")]
    NotEmpty(PathBuf),
    #[error("{path} cannot be read: {source}")]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{0} is there, and not from an import")]
    ForeignDraft(PathBuf),
    #[error("another import fills {0}")]
    Busy(PathBuf),
    #[error("{0} does not open at the last block that was written to it")]
    LostBlocks(PathBuf),
}

/// Why a backup as a whole does not serve a call.
#[derive(Debug, thiserror::Error)]
pub enum BackupFault {
    #[error("has no backup")]
    Missing,
    #[error("has no backup, and no files of blocks")]
    NoFiles,
    #[error("is of chain {found}, not of {expected}")]
    OtherChain { found: String, expected: ChainId },
    #[error("ends at height {0}")]
    EndsAt(u64),
    /// `first_ms` is the time of the first block.
    #[error("has no block of that time or before")]
    BeginsLater { first_ms: u64 },
    #[error("has {last} blocks, and the validator has another block {last}")]
    ValidatorDiverges { last: u64 },
    #[error("has {last} blocks, and the validator has only {height}")]
    ValidatorBehind { last: u64, height: u64 },
    #[error("was deleted, and another command has begun a new backup there")]
    BegunAgain,
    #[error("is in a bucket with a retention policy: nothing was deleted")]
    Retained,
}

/// Why a call has failed at one file of a backup. A `String` alone is the reason that the operating
/// system or the server gave.
#[derive(Debug, thiserror::Error)]
pub enum FileFault {
    #[error("cannot be read: {0}")]
    Unreadable(String),
    /// The bucket has moved it to an archive class.
    #[error("cannot be read: {0}")]
    Archived(String),
    #[error("was written, and the place returns other bytes")]
    StoredWrongly,
    #[error("cannot be written: {0}")]
    Unwritable(String),
    #[error("cannot be removed: {0}")]
    Unremovable(String),
    #[error("cannot be listed: {0}")]
    Unlistable(String),
    #[error("cannot be written: another command writes it")]
    Contended,
    #[error(
        "cannot be written: another command writes it, or the server refuses every conditional write"
    )]
    ConditionFailed,

    #[error("is damaged")]
    Uncertified,
    /// The file was damaged again directly after its repair.
    #[error(transparent)]
    DamagedAgain(Defect),
    #[error("has another block {height} than {}, so they are of two branches", others.join(", "))]
    OtherBranch { height: u64, others: Vec<String> },

    #[error("is damaged: {0}")]
    ManifestDamaged(ManifestDefect),
    #[error("is missing, and files of blocks are there")]
    ManifestMissing,
    #[error("has format {0}, and this program reads {FORMAT}")]
    FormatTooNew(u64),
    #[error("is missing or damaged")]
    GenesisLost,

    #[error("is of chain {found}, not of {expected}")]
    NotOfNamedChain { found: String, expected: String },
    #[error("is of chain {found}, not of {expected}: nothing was removed")]
    NotDeleted { found: String, expected: String },
    #[error("is of chain {found}, the validator is of {expected}")]
    NotOfValidator { found: ChainId, expected: ChainId },
    /// `found` is unchecked text of a damaged manifest.
    #[error("is of chain {found}, the genesis is of {expected}")]
    NotOfGenesis { found: String, expected: ChainId },
    #[error("is of chain {found}, the given genesis is of {expected}")]
    NotGivenGenesis { found: ChainId, expected: ChainId },
}

/// Why a manifest cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ManifestDefect {
    #[error(transparent)]
    Syntax(serde_json::Error),
    #[error("its checksum does not match")]
    Checksum,
    #[error("there is no format {0}")]
    Format(u32),
    #[error("it lacks block {0}")]
    Gap(u64),
    #[error("{0:?} is no file of blocks")]
    FileName(String),
    #[error("{0:?} is no hash of a page")]
    PageName(String),
    #[error("its page {0} is too large")]
    PageSize(String),
    #[error("its page {file} {defect}")]
    Page { file: String, defect: Defect },
    #[error("it says height {stated}, and its files end at {end}")]
    Height { stated: u64, end: u64 },
    #[error("it names another chain than {GENESIS}")]
    OtherChain,
    #[error("a change is in no file")]
    ChangeInNoFile,
    #[error("it does not describe {0}, whose blocks are certified")]
    ContradictsFile(String),
    #[error("it does not describe the blocks, which hold")]
    ContradictsBlocks,
}

/// A file of a backup that is missing, or differs from the manifest.
#[derive(Debug)]
pub struct Damage {
    pub file: String,
    /// The first and the last block of the file; `None` for the genesis.
    pub blocks: Option<(u64, u64)>,
    pub defect: Defect,
}

/// A damaged file whose blocks no source has.
#[derive(Debug, thiserror::Error)]
#[error(
    "{}{} {}, and cannot be written again: {cause}",
    damage.file, after_name(damage.blocks), damage.defect
)]
pub struct Gap {
    pub damage: Damage,
    /// Why the validators do not give the blocks.
    pub cause: Error,
}

/// What is wrong with a damaged file.
#[derive(Debug, thiserror::Error)]
pub enum Defect {
    #[error("is missing")]
    Missing,
    #[error("has {found} bytes instead of {listed}")]
    Size { found: u64, listed: u64 },
    #[error("has been changed")]
    Changed,
    #[error("is damaged: {0}")]
    Compression(io::Error),
    #[error("is damaged at {0}")]
    Block(InvalidBlock),
    #[error("is damaged: {0}")]
    Genesis(GenesisError),
    #[error("is of chain {found}, not of {listed}")]
    OtherChain { found: ChainId, listed: String },
}

/// A block whose hashes or certificate are wrong.
#[derive(Debug, thiserror::Error)]
#[error("block {height}: {fault}")]
pub struct InvalidBlock {
    pub height: u64,
    pub fault: BlockFault,
}

/// Why a block is not certified.
#[derive(Debug, thiserror::Error)]
pub enum BlockFault {
    #[error("it is missing")]
    Missing,
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    #[error("it does not follow the one before")]
    NotNext,
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("its header names other validators")]
    OtherValidators,
}

/// What the certificates say about the file at which reading has failed.
#[derive(Debug)]
pub enum Diagnosis {
    /// The examination has failed, too.
    Unknown(Box<Error>),
    /// The validators have certified the block that this program refuses.
    Intact,
    /// `unrecorded` says why the manifest does not record the damage. `earlier` is the block before
    /// the file.
    Damaged { unrecorded: Option<Box<Error>>, earlier: Option<u64> },
}

/// What contradicts the last block that a rebuild has found.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum Doubt {
    #[error("not up to {0}")]
    Wanted(u64),
    #[error("and later ones are left out")]
    LaterFiles,
    #[error("and {MANIFEST} says {0}")]
    Listed(u64),
}

/// The likely cause of a [`Doubt`].
#[derive(Clone, Copy, Debug)]
pub enum Suspect {
    OtherWriter,
    Deletion,
    WrongGenesis,
    MissingFiles,
}

/// Why the validators give no blocks for a backup.
#[derive(Debug, thiserror::Error)]
pub enum ValidatorFault {
    /// Has the error of each validator.
    #[error("{}", .0.iter().map(Error::to_string).collect::<Vec<_>>().join("; "))]
    NoneAnswers(Vec<Error>),
    /// Has the URL and the chain of each validator.
    #[error("the validators are of several chains")]
    SeveralChains(Vec<(String, ChainId)>),
    #[error(transparent)]
    Genesis(GenesisError),
    #[error("the validator has only {0} blocks")]
    Behind(u64),
    #[error("{0}")]
    Mark(FalseMark),
    #[error("the validator has other blocks")]
    OtherBlocks,
    #[error("the validator's {0}")]
    Block(InvalidBlock),
}

fn further(gaps: usize) -> String {
    if gaps == 0 { String::new() } else { format!(" (further such files: {gaps})") }
}

fn after_name(blocks: Option<(u64, u64)>) -> String {
    blocks.map_or(":".to_owned(), |(first, last)| format!(", with blocks {first} to {last},"))
}
