//! Why a call failed, by what the caller can do next.

mod links;
mod payment;
mod sealing;
mod terms;

use std::{fmt, path::PathBuf};

pub use cairn_base::http::AuthoritiesFault;
use cairn_ledger::refusal::Refusal;
use cairn_verifier::VerifyError;

pub use self::{
    links::{MoveError, ShardError},
    payment::{Difference, PaymentError},
    sealing::SealingError,
    terms::TermsError,
};
use crate::{
    ErrorCode, OutputReference, TransactionId, api::time::with_dates, api_keys::lack_of_keys,
};

/// The advice for a URL without a path that is not the root of an API.
const OTHER_PORT: &str =
    "http://HOST:PORT or https://HOST:PORT with the port of the validator's API";

/// The result of a call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call failed. Unless a validator lies, the transaction of a failed call can be in the ledger
/// only after [`Error::OutcomeUnknown`] or [`Error::Move`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A validator rejected the request, or the ledger refused the transaction. The same call fails
    /// again.
    #[error("{0}")]
    Rejected(Box<ErrorAnswer>),
    /// No validator could serve the request. The same call may succeed later.
    #[error(transparent)]
    Transient(#[from] Transient),
    /// The transaction may have been sent, and may still be committed. Ask for it by its id, send
    /// the same bytes again, or repeat a call that has an idempotency key.
    #[error("{cause}; transaction {id} may have been sent, and may still be committed")]
    OutcomeUnknown {
        /// The id of the transaction.
        id: TransactionId,
        /// Why there is no outcome.
        cause: Box<Error>,
    },
    /// An answer is malformed or false. Another validator may answer correctly.
    #[error(transparent)]
    InvalidAnswer(Box<InvalidAnswer>),
    /// The ledger has no such transaction or asset.
    #[error(transparent)]
    NotFound(#[from] NotFound),
    /// The creation or the payment cannot be made as it was described.
    #[error(transparent)]
    Payment(Box<PaymentError>),
    /// A class, a name, an escrow, a statement or a group cannot be used as it was described, or the ledger
    /// [needs an upgrade](Error::needs_upgrade).
    #[error(transparent)]
    Terms(Box<TermsError>),
    /// A field cannot be sealed, opened or granted.
    #[error(transparent)]
    Sealing(Box<SealingError>),
    /// A move to another ledger has not arrived.
    #[error(transparent)]
    Move(Box<MoveError>),
    /// No shard can take the call.
    #[error(transparent)]
    Shard(Box<ShardError>),
    /// The signer of an [external key](crate::SigningKey::external) has failed.
    #[error("{0}; this transaction was not sent")]
    Signer(#[from] cairn_ledger::signature::SignError),
    /// A setting of the client is invalid.
    #[error(transparent)]
    Settings(#[from] SettingsError),
}

impl Error {
    /// Whether the same call may succeed later, and does not pay twice unless a validator lies.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Transient(_) | Self::NotFound(NotFound::Pending(_)) => true,
            Self::Move(error) => error.is_transient(),
            Self::Shard(error) => error.is_transient(),
            Self::Sealing(error) => matches!(**error, SealingError::KeyUnconfirmed(_)),
            // The outcome of a merge does not change who owns what.
            Self::Payment(error) => match &**error {
                PaymentError::MergeFailed(Self::OutcomeUnknown { .. })
                | PaymentError::KeyUnread(_)
                | PaymentError::Contended(_) => true,
                PaymentError::MergeFailed(cause) | PaymentError::HeightUnknown(cause) => {
                    cause.is_transient()
                }
                _ => false,
            },
            _ => false,
        }
    }

    /// Whether the ledger's protocol is too old for the call, until its members run `cairn federation upgrade`.
    pub fn needs_upgrade(&self) -> bool {
        matches!(self, Self::Terms(cause) if matches!(**cause, TermsError::Protocol(_)))
    }

    /// The stable code of the rejection, such as `DOUBLE_SPEND`.
    pub fn code(&self) -> Option<&ErrorCode> {
        match self {
            Self::Rejected(answer) | Self::Transient(Transient::Unavailable(answer)) => {
                answer.code.as_ref()
            }
            Self::Payment(error) => match &**error {
                PaymentError::Invalid(_, code) => Some(code),
                _ => None,
            },
            _ => None,
        }
    }

    pub(crate) fn invalid(url: &str, fault: Fault) -> Self {
        Self::InvalidAnswer(Box::new(InvalidAnswer { url: url.to_owned(), fault }))
    }

    /// The error for a transaction that the ledger would refuse.
    pub(crate) fn refused(refusal: Refusal) -> Self {
        let code = ErrorCode::named(refusal.code());
        PaymentError::Invalid(refusal, code).into()
    }

    /// Whether the keys that pay have too little.
    pub(crate) fn is_short(&self) -> bool {
        let Self::Payment(cause) = self else { return false };
        matches!(**cause, PaymentError::Insufficient { .. } | PaymentError::NothingHeld { .. })
    }

    /// Whether an idempotency key is closed, or belongs to another request.
    pub(crate) fn is_key_taken(&self) -> bool {
        let Self::Payment(cause) = self else { return false };
        matches!(
            **cause,
            PaymentError::IdempotencyKeyUsed { .. } | PaymentError::IdempotencyKeyClosed(_)
        )
    }

    /// A copy for other calls, if no validator serves this client, whatever it asks.
    pub(crate) fn for_other_calls(&self) -> Option<Self> {
        let copy = |ConnectionError { url, cause }: &ConnectionError| ConnectionError {
            url: url.clone(),
            cause: cause.to_string().into(),
        };
        match self {
            Self::Transient(Transient::NoAnswer(errors)) => {
                Some(Transient::NoAnswer(errors.iter().map(copy).collect()).into())
            }
            Self::Transient(Transient::Unavailable(answer)) => {
                Some(Transient::Unavailable(answer.clone()).into())
            }
            Self::Rejected(answer) if matches!(answer.status, 401 | 403) => {
                Some(Self::Rejected(answer.clone()))
            }
            Self::Terms(cause) => match **cause {
                TermsError::Protocol(protocol) => Some(TermsError::Protocol(protocol).into()),
                _ => None,
            },
            _ => None,
        }
    }

    /// This error as the reason why a transaction has no outcome.
    pub(crate) fn leaves_unknown(self, id: TransactionId) -> Self {
        match self {
            Self::OutcomeUnknown { .. } => self,
            cause => Self::OutcomeUnknown { id, cause: Box::new(cause) },
        }
    }
}

impl From<PaymentError> for Error {
    fn from(error: PaymentError) -> Self {
        Self::Payment(Box::new(error))
    }
}

/// An answer with the status of an error.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ErrorAnswer {
    /// The validator.
    pub url: String,
    /// The HTTP status.
    pub status: u16,
    /// The stable code. API v1 and proxies have none.
    pub code: Option<ErrorCode>,
    /// The validator's description of this case. It is untrusted text.
    pub detail: Option<String>,
    /// The field of the transaction that breaks a rule on its terms, such as `asset.data.serial`.
    pub field: Option<String>,
    /// For `DOUBLE_SPEND`, the transaction that has spent the input.
    pub spent_by: Option<TransactionId>,
}

impl fmt::Display for ErrorAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { url, status, code, detail, .. } = self;
        let code = code.as_ref().map(|code| format!(" {code}")).unwrap_or_default();
        let detail = with_dates(detail.as_deref().unwrap_or("without saying why"));
        write!(f, "{url} answered {:.1000}", format!("{status}{code}: {detail}"))
    }
}

/// Why no validator could serve a request.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Transient {
    /// No validator responded.
    #[error("no answer from {}", joined(.0, "; "))]
    NoAnswer(Vec<ConnectionError>),
    /// The last validator that was asked is busy, behind, or without a quorum.
    #[error("{0}")]
    Unavailable(Box<ErrorAnswer>),
    /// No validator opened a stream. There is one error for each.
    #[error("no stream: {}", joined(.0, "; "))]
    NoStream(Vec<Error>),
    /// The connection of a stream failed.
    #[error(transparent)]
    StreamBroken(ConnectionError),
    /// The validator with this URL closed a stream.
    #[error("{0} ended the stream")]
    StreamEnded(String),
    /// No two validators gave the same answer about this subject.
    #[error("no second validator confirms {0}: try again, or add the URL of another")]
    Unconfirmed(&'static str),
    /// A check needs a second validator, and some deny the client because it has no valid credential for them.
    #[error("{cause}; {}", lack_of_keys(urls))]
    #[non_exhaustive]
    KeysLacking {
        /// The error of the check.
        cause: Box<Error>,
        /// The URLs of those validators.
        urls: Vec<String>,
    },
    /// The search index of this validator lacks blocks that the client has seen.
    #[error("the search index of {0} lags: try again")]
    IndexLags(String),
    /// The chain was recovered after this write was planned, so its amounts and ids may mean something else now.
    #[error("the chain was recovered while this write was prepared: try again")]
    Recovered,
    /// This payment, which was earlier in the same request, has no outcome.
    #[error("transaction {0} of the same request has no outcome")]
    EarlierUndecided(TransactionId),
    /// The read waits for a request in bulk, after which its caller runs again.
    #[doc(hidden)]
    #[error("the read waits for a request in bulk")]
    Deferred,
}

/// A failed connection to one validator.
#[derive(Debug, thiserror::Error)]
#[error("{url}: {cause}")]
#[non_exhaustive]
pub struct ConnectionError {
    /// The validator.
    pub url: String,
    /// The error of the network, of TLS or of HTTP.
    pub cause: Box<dyn std::error::Error + Send + Sync>,
}

/// An answer that no correct validator gives.
#[derive(Debug, thiserror::Error)]
#[error("{url} {fault}")]
#[non_exhaustive]
pub struct InvalidAnswer {
    /// The validator.
    pub url: String,
    /// What it did.
    pub fault: Fault,
}

/// What is wrong with an answer.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// The body is not the JSON of this route.
    #[error("returned invalid JSON: {0}")]
    Json(serde_json::Error),
    /// The body is no certified read of this question that the trust file accepts, or it is too old.
    #[error("returned no valid certified read: {0}")]
    Read(crate::VerifyError),
    /// The body is no valid digest, or no proof that leads to the given one.
    #[error("does not prove it: {0}")]
    Digest(crate::VerifyError),
    /// The body is not a page.
    #[error("returned an invalid page: {0}")]
    Page(serde_json::Error),
    /// A page has the cursor of an earlier page.
    #[error("returned the same page twice")]
    RepeatedPage,
    /// So many pages in a row have no rows.
    #[error("returned {0} empty pages in a row")]
    EmptyPages(usize),
    /// The number of reports is not that of the transactions.
    #[error("returned {reports} results for {sent} transactions")]
    ReportCount {
        /// The number of transactions.
        sent: usize,
        /// The number of reports.
        reports: usize,
    },
    /// The report on a transaction has another id, or is neither `pending` nor `committed`.
    #[error("answered {report} for transaction {id}")]
    Report {
        /// The transaction that was sent.
        id: TransactionId,
        /// The body of the answer.
        report: String,
    },
    /// The bytes of a transaction do not have the requested id.
    #[error("returned another transaction for {id}: {found}")]
    OtherTransaction {
        /// The requested id.
        id: TransactionId,
        /// The id of the bytes, or why they have none.
        found: String,
    },
    /// The transaction of an idempotency key is not signed, or has another key.
    #[error("returned a transaction without this key")]
    OtherIdempotencyKey,
    /// This transaction is not the class or the asset that was asked for by its name.
    #[error("returned {0}, which has another name")]
    OtherName(TransactionId),
    /// Only one validator shows this erased transaction, whose id and signatures cannot be checked.
    #[error(
        "says that the data of {0} was erased, and no second validator confirms the rest: add the URL of another that has its block"
    )]
    UnconfirmedErasure(TransactionId),
    /// A plan or a status is not that of the erasure that was asked for.
    #[error("returned another erasure than was asked for; nothing was signed")]
    OtherErasure,
    /// The votes are not those for the motion that was asked for.
    #[error("returned the votes for another motion than was asked for")]
    OtherMotion,
    /// Nothing shows that the second key may sign for the first, in whose place it has signed.
    #[error(
        "shows a signature by {1} for {0}, and no replacement that proves it: add the URL of another node"
    )]
    UnprovenSuccessor(crate::PublicKey, crate::PublicKey),
    /// A group is called committed, and a member is not shown with its signatures.
    #[error("says that the group is committed, and does not show its signed members")]
    UnprovenGroup,
    /// The notices for another ledger cannot be decoded, or do not advance.
    #[error("returned an invalid page of notices")]
    Notices,
    /// A listed output has an invalid amount or condition.
    #[error("lists an output that is invalid")]
    InvalidOutput,
    /// A listed output differs from the transaction that created it.
    #[error(
        "lists output {}:{} otherwise than its transaction has it; nothing was signed. Use another validator",
        .0.transaction, .0.index
    )]
    OtherOutput(OutputReference),
    /// This transaction is said to have spent an input, and the owner has not signed it.
    #[error("says that {0} spent an input, and does not prove it by a signature of these keys")]
    UnprovenDoubleSpend(TransactionId),
    /// This payment was called refused, and its change is listed as unspent.
    #[error("lists the change of transaction {0}, which was called refused")]
    ChangeOfRefused(TransactionId),
    /// A receipt fails the verification.
    #[error("returned a receipt that proves nothing: {0}")]
    Receipt(VerifyError),
    /// A valid receipt is not that of this transaction.
    #[error("returned the receipt of another transaction than {0}")]
    OtherReceipt(TransactionId),
    /// A receipt proves a refusal after which the transaction can still be committed.
    #[error("returned a receipt that proves neither the expiry nor the commit of {0}")]
    InconclusiveReceipt(TransactionId),
    /// A receipt proves that a block refused a second copy of a committed transaction.
    #[error("returned the receipt of a refused copy of {0}, which is committed")]
    ReceiptOfCopy(TransactionId),
}

/// What the ledger lacks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotFound {
    /// No committed transaction has this id.
    #[error("there is no committed transaction {0}")]
    Transaction(TransactionId),
    /// No header commits to the earlier blocks yet.
    #[error(
        "the chain has no block of protocol 4, and so neither has a digest nor extends one: the first comes with the next transaction after an upgrade to protocol 4"
    )]
    Digest,
    /// No asset has this id.
    #[error("there is no asset {0}")]
    Asset(TransactionId),
    /// The id is that of a transfer, not that of its asset.
    #[error("{id} is a transfer of asset {asset}: use the id of the asset")]
    IsTransfer {
        /// The requested id.
        id: TransactionId,
        /// The asset of the transfer.
        asset: TransactionId,
    },
    /// The transaction with this id is not decided yet.
    #[error("transaction {0} waits for a decision")]
    Pending(TransactionId),
    /// The transaction with this id was refused.
    #[error("transaction {0} was refused")]
    Refused(TransactionId),
    /// No transaction that counts has attached the file with this SHA-256.
    #[error(
        "no transaction that counts has this file (SHA-256 {0}): it was changed, revoked, or never attached for this asset and signer"
    )]
    File(cairn_ledger::ids::Hash),
}

/// An invalid setting.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// The list of URLs is empty.
    #[error("no URL of a validator is given")]
    NoUrl,
    /// This is no URL of HTTP or HTTPS.
    #[error("{0:?} is not supported: use a URL such as https://alice.example:9984")]
    Url(String),
    /// This is no path with a query.
    #[error("{0:?} must be a path such as /api/v2/outputs?spent=false, with each parameter once")]
    Target(String),
    /// The server at a URL has no API of Cairn there.
    #[error("{url} is not the root of a Cairn API: try {}", suggestion.as_deref().unwrap_or(OTHER_PORT))]
    NotAnApi {
        /// The URL.
        url: String,
        /// The URL that is probably meant; `None` if the host or the port is wrong.
        suggestion: Option<String>,
    },
    /// The server at this URL answered the request for a stream with something else.
    #[error("{0} has no event stream: is it the root of a Cairn API?")]
    NoEventStream(String),
    /// The API key or the token cannot be sent in a header.
    #[error("the API key contains invalid characters")]
    ApiKey,
    /// An API key or a token names no URL, and the client has several.
    #[error(
        "an API key belongs to one URL, and the client has several: give the keys as URL=KEY,URL=KEY"
    )]
    KeyWithoutUrl,
    /// The text of the API keys is neither one key nor a list of entries.
    #[error(
        "the API keys are malformed: give one key, or one entry such as https://alice.example:9984=KEY for each URL, separated by commas or lines"
    )]
    KeyEntries,
    /// The key for this URL would cross a network without TLS.
    #[error(
        "the API key for {0} would cross the network in clear: use https://, or allow it with the setting `plaintext` (for the command, --plaintext or CAIRN_PLAINTEXT=true)"
    )]
    KeyInClear(String),
    /// The CA certificates cannot be used.
    #[error("{}: {fault}", file.as_ref().map_or("the CA text".into(), |it| it.to_string_lossy()))]
    Authorities {
        /// Their file, if they are in one.
        file: Option<PathBuf>,
        /// What is wrong.
        fault: AuthoritiesFault,
    },
}

fn joined(items: &[impl fmt::Display], separator: &str) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(separator)
}
