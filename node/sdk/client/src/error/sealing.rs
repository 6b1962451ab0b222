//! Why a field was not sealed, opened or granted.

use std::path::PathBuf;

use cairn_seal::{ReaderFileError, SealError};

use super::Error;
use crate::{PublicKey, TransactionId};

/// Why a field was not sealed, opened or granted. Nothing was sent.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SealingError {
    /// The write has no field of this name.
    #[error(
        "neither the data nor the metadata has a field `{0}` to seal; nothing was sent. Its case matters, and a nested one is written as `deal.price`. A name that begins or ends with a dot cannot be sealed: rename it"
    )]
    NoField(String),
    /// The transaction has no sealed field of this name.
    #[error("the transaction has no sealed field `{0}`")]
    NotSealed(String),
    /// A repeated call names other readers, or seals a field that the first run has left in clear.
    #[error(
        "the ledger has this write as transaction {id}, in which `{field}` is not sealed for all of these readers; nothing more was written"
    )]
    OtherReaders {
        /// The committed transaction.
        id: TransactionId,
        /// The path of the field.
        field: String,
    },
    /// The write has the first field, and the caller or the class wants the second one sealed.
    #[error(
        "`{0}` would be sent in clear, and `{1}` is to be sealed: rename the field, or seal it too; nothing was sent"
    )]
    Misspelled(String, String),
    /// This field has a name with dots that overlaps a sealed field, and cannot be nested.
    #[error(
        "`{0}` would be sent in clear: a name with dots is nested before it is sealed, but this one has an empty part, or other data is in its place. Rename it; nothing was sent"
    )]
    NotNested(String),
    /// The CREATE of this asset cannot be checked, and no two nodes agree on its class.
    #[error(
        "no two nodes confirm the class of {0}, which may demand sealed fields: try again, or add the URL of another; nothing was sent"
    )]
    ClassUnconfirmed(TransactionId),
    /// This field is unique in its class.
    #[error("`{0}` is unique, so validators must read it, and it cannot be sealed")]
    Unique(String),
    /// This signing key has published no reader key.
    #[error("{0} has published no reader key")]
    NoReaderKey(PublicKey),
    /// No validator shows the last key of this reader.
    #[error(
        "the last reader key of {0} was erased or pruned, or is invalid: ask a node with the whole history, or let the reader rotate it"
    )]
    KeyUnreadable(PublicKey),
    /// Only one of several validators has said which key of this reader is the last.
    #[error("no second validator confirms the current reader key of {0}: try again")]
    KeyUnconfirmed(PublicKey),
    /// The reader has published a key, and this file lacks its secret.
    #[error("a reader key is published already, and {} does not have its secret", .0.display())]
    SecretMissing(PathBuf),
    /// The statement publishes a reader key.
    #[error("this statement publishes a reader key, which only a rotation ends")]
    Irrevocable,
    /// A deterministic creation is prepared for a public key.
    #[error(
        "a deterministic creation derives its salt from a secret: prepare it with the private key"
    )]
    NeedsSecret,
    /// More statements than this claim to be grants for one key.
    #[error(
        "more than {0} statements claim to be grants for this key: rotate it, and ask for a new grant"
    )]
    TooManyGrants(usize),
    /// The envelopes were erased with the data.
    #[error("the data of transaction {id} was erased, by erasure {erasure}")]
    Erased {
        /// The transaction.
        id: TransactionId,
        /// The erasure.
        erasure: TransactionId,
    },
    /// The file of reader keys cannot be used.
    #[error(transparent)]
    File(#[from] ReaderFileError),
    /// An envelope cannot be made.
    #[error(transparent)]
    Envelope(SealError),
    /// The first field is on the path of the second, and is an array or a single value.
    #[error(
        "`{1}` cannot be sealed, because `{0}` is no object: seal `{0}` as a whole; nothing was sent"
    )]
    NoObject(String, String),
    /// A transfer that seals the text of its idempotency key is prepared for a public key.
    #[error(
        "the transfer seals the text of its idempotency key, so only the payer's private key tells whether it is paid: make it with that key, or give it an idempotency key that is no sealed value; nothing was prepared"
    )]
    KeyNeedsSecret,
}

impl From<SealingError> for Error {
    fn from(error: SealingError) -> Self {
        Self::Sealing(Box::new(error))
    }
}

impl From<SealError> for Error {
    fn from(error: SealError) -> Self {
        SealingError::Envelope(error).into()
    }
}
