//! Failed requests, and which errors of the library they stand for.

use std::fmt::Display;

use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use cairn_api::pages::ApiError;
use cairn_client::{
    Decimals, Error, ErrorAnswer, ErrorCode, MoveError, NotFound, PaymentError, SealingError,
    ShardError, TermsError, TransactionId, Transient,
    api::{Problem, TransactionStatus},
    keys::address_of,
    ledger::refusal::Refusal,
};

use crate::{LOG_TARGET, keys::IDEMPOTENCY_KEY};

/// A failure that API v2 does not have, with its status and cause.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnCode(&'static str, u16, &'static str);

pub(crate) const INSUFFICIENT_FUNDS: OwnCode =
    OwnCode("INSUFFICIENT_FUNDS", 409, "The account or the hold has less than the amount");
pub(crate) const NOT_POSSIBLE: OwnCode =
    OwnCode("NOT_POSSIBLE", 409, "The state of the ledger does not allow the request");
const ASSET_AMBIGUOUS: OwnCode = OwnCode("ASSET_AMBIGUOUS", 409, "The name fits several assets");
pub(crate) const ATTESTATION_ENDED: OwnCode =
    OwnCode("ATTESTATION_ENDED", 409, "The attestation is revoked or withdrawn already");
pub(crate) const COSIGNERS_MISSING: OwnCode =
    OwnCode("COSIGNERS_MISSING", 409, "Further owners of joint shares have to sign");
pub(crate) const OFFER_EXPIRED: OwnCode =
    OwnCode("OFFER_EXPIRED", 409, "The deadline of the offer has passed");
pub(crate) const OFFER_STALE: OwnCode =
    OwnCode("OFFER_STALE", 409, "A party has spent shares that the offer needs");
pub(crate) const OFFER_WITHDRAWN: OwnCode =
    OwnCode("OFFER_WITHDRAWN", 409, "The idempotency key of the offer is closed or used");
const READER_KEY_MISSING: OwnCode =
    OwnCode("READER_KEY_MISSING", 409, "A reader of a sealed field has to publish its reader key");
const RECORD_DELETED: OwnCode = OwnCode("RECORD_DELETED", 409, "The record is deleted");
pub(crate) const SHARES_SCATTERED: OwnCode = OwnCode(
    "SHARES_SCATTERED",
    409,
    "The owner has the amount, but not so that one write takes it",
);
const IDEMPOTENCY_KEY_CLOSED: OwnCode = OwnCode(
    "IDEMPOTENCY_KEY_CLOSED",
    409,
    "The idempotency key was closed, and never gets a write",
);
pub(crate) const IDEMPOTENCY_KEY_MISSING: OwnCode = OwnCode(
    "IDEMPOTENCY_KEY_MISSING",
    400,
    "A write that moves or issues shares has no idempotency key",
);
pub(crate) const RECIPIENT_UNKNOWN: OwnCode =
    OwnCode("RECIPIENT_UNKNOWN", 400, "The ledger has never seen this bare public key");
pub(crate) const ACCOUNT_UNKNOWN: OwnCode =
    OwnCode("ACCOUNT_UNKNOWN", 404, "No account with this name was opened");
pub(crate) const ACCOUNTS_UNCONFIRMED: OwnCode =
    OwnCode("ACCOUNTS_UNCONFIRMED", 409, "The ledger may have lost the names of accounts");
pub(crate) const LEDGER_RESTORED: OwnCode =
    OwnCode("LEDGER_RESTORED", 409, "The ledger has lost blocks that the cursor has passed");
pub(crate) const SELECTION_CHANGED: OwnCode =
    OwnCode("SELECTION_CHANGED", 409, "The cursor was made for other accounts or filters");
pub(crate) const NOT_FINAL: OwnCode =
    OwnCode("NOT_FINAL", 409, "The balances of that time can still change");
pub(crate) const PRECONDITION_REQUIRED: OwnCode =
    OwnCode("PRECONDITION_REQUIRED", 428, "The request does not say which revision it replaces");
pub(crate) const SIGNER_FAILED: OwnCode = OwnCode(
    "SIGNER_FAILED",
    503,
    "The signer of the account has failed, or the gateway lacks a secret",
);
pub(crate) const LEDGER_UNAVAILABLE: OwnCode =
    OwnCode("LEDGER_UNAVAILABLE", 503, "No validator has given the gateway a usable answer");

/// Why a request has no result. Nothing was written, unless its outcome is unknown.
#[derive(Clone, Debug)]
pub(crate) struct Rejection(pub(crate) Box<Problem>);

impl Rejection {
    pub(crate) fn new(code: ErrorCode, detail: impl Display) -> Self {
        let (status, cause) = code.description().map_or((400, ""), |it| (it.status, it.cause));
        Self::of(code, status, cause, detail.to_string())
    }

    /// `why` continues a sentence that begins with the field.
    pub(crate) fn at(field: &str, code: ErrorCode, why: &str) -> Self {
        Self::new(code, format!("`{field}` {why}")).in_field(field)
    }

    pub(crate) fn own(OwnCode(name, status, cause): OwnCode, detail: impl Display) -> Self {
        Self::of(ErrorCode::named(name), status, cause, detail.to_string())
    }

    fn of(code: ErrorCode, status: u16, cause: &str, detail: String) -> Self {
        Self(Box::new(Problem {
            r#type: "about:blank".to_owned(),
            title: String::new(),
            cause: cause.to_owned(),
            status,
            code,
            detail,
            field: None,
            request_id: String::new(),
            outcome: None,
            id: None,
            spent_by: None,
            wanted_height: None,
            height: None,
        }))
    }

    /// A write that may still be committed.
    pub(crate) fn unknown(code: ErrorCode, id: Option<TransactionId>, why: &dyn Display) -> Self {
        let detail = format!(
            "the outcome is unknown, and the write may still be committed: {why}. Repeat the request only with the same `Idempotency-Key`"
        );
        let mut rejection = Self::new(code, detail);
        (rejection.0.outcome, rejection.0.id) = (Some(TransactionStatus::Unknown), id);
        rejection
    }

    /// An error whose amounts have this scale.
    pub(crate) fn in_scale(error: Error, scale: Decimals) -> Self {
        match error {
            Error::Payment(error) => of_payment(*error, scale),
            Error::Shard(error) => of_shard(*error, scale),
            Error::Move(error) => of_move(*error, scale),
            error => error.into(),
        }
    }

    pub(crate) fn in_field(mut self, field: &str) -> Self {
        self.0.field = Some(field.to_owned());
        self
    }

    /// Names a field of the request, unless a field is named already or no field is to blame.
    pub(crate) fn blaming(self, field: &str) -> Self {
        let is_blameless = self.0.field.is_some() || self.is_transient();
        if is_blameless { self } else { self.in_field(field) }
    }

    pub(crate) fn is_unknown(&self) -> bool {
        self.0.outcome.is_some()
    }

    pub(crate) fn is_transient(&self) -> bool {
        self.0.status >= 500 || self.0.status == 429
    }

    /// `can_repeat` is whether a repetition cannot write twice. Otherwise `Retry-After` would make some clients pay again.
    pub(crate) fn into_response(self, request_id: &str, can_repeat: bool) -> Response {
        let invites_retry = self.is_transient() && (can_repeat || !self.is_unknown());
        let status = StatusCode::from_u16(self.0.status).unwrap_or(StatusCode::BAD_GATEWAY);
        let mut problem = *self.0;
        status.canonical_reason().unwrap_or_default().clone_into(&mut problem.title);
        request_id.clone_into(&mut problem.request_id);
        let body = serde_json::to_string(&problem).expect("all names are texts") + "\n";
        let mut response =
            (status, [(header::CONTENT_TYPE, "application/problem+json")], body).into_response();
        if invites_retry {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

impl From<ApiError> for Rejection {
    fn from(error: ApiError) -> Self {
        Self::new(error.code(), error.detail())
    }
}

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        match error {
            Error::OutcomeUnknown { id, cause } => {
                Self::unknown(ErrorCode::NoQuorum, Some(id), &cause)
            }
            Error::Rejected(answer) | Error::Transient(Transient::Unavailable(answer)) => {
                of_answer(&answer)
            }
            Error::Payment(error) => of_payment(*error, Decimals(0)),
            Error::NotFound(NotFound::Pending(_)) => Self::new(ErrorCode::TxNotDecided, error),
            Error::NotFound(_) => Self::new(ErrorCode::NotFound, error),
            Error::Signer(_) => {
                tracing::warn!(target: LOG_TARGET, %error, "a signer has failed");
                Self::own(SIGNER_FAILED, error)
            }
            Error::Terms(error) => of_terms(&error),
            Error::Sealing(error) => of_sealing(&error),
            Error::Shard(error) => of_shard(*error, Decimals(0)),
            Error::Move(error) => of_move(*error, Decimals(0)),
            _ => Self::own(LEDGER_UNAVAILABLE, error),
        }
    }
}

fn of_answer(answer: &ErrorAnswer) -> Rejection {
    // The validator means the gateway's own API key, and not the caller's.
    let code = answer.code.clone().filter(|_| !matches!(answer.status, 401 | 403));
    // API v1 has no codes.
    let code = code.or((answer.status == StatusCode::GONE.as_u16()).then_some(ErrorCode::Pruned));
    let Some(code) = code else { return Rejection::own(LEDGER_UNAVAILABLE, answer) };
    let mut rejection = Rejection::new(code, answer.detail.as_deref().unwrap_or_default());
    rejection.0.status = answer.status;
    rejection.0.field = match rejection.0.code {
        ErrorCode::CursorInvalid => Some("cursor".to_owned()),
        ErrorCode::AuthoritySigner => Some("authority".to_owned()),
        _ => answer.field.as_deref().and_then(request_field),
    };
    rejection
}

/// The field of a request that becomes this field of a transaction.
fn request_field(field: &str) -> Option<String> {
    match field.strip_prefix("asset.data").or_else(|| field.strip_prefix("metadata.document")) {
        Some(rest) => Some(format!("data{rest}")),
        None => {
            (field.starts_with("metadata") && !field.contains("$cairn")).then(|| field.to_owned())
        }
    }
}

fn of_payment(error: PaymentError, scale: Decimals) -> Rejection {
    use PaymentError as Payment;
    let detail = error.in_decimals(scale);
    match error {
        Payment::Insufficient { .. }
        | Payment::NothingHeld { .. }
        | Payment::NamedInsufficient { .. } => {
            Rejection::own(INSUFFICIENT_FUNDS, detail).in_field("amount")
        }
        Payment::IdempotencyKeyUsed { id, .. } => key_used(id, &detail),
        Payment::IdempotencyKeyClosed(id) => {
            let mut rejection =
                Rejection::own(IDEMPOTENCY_KEY_CLOSED, detail).in_field(IDEMPOTENCY_KEY);
            rejection.0.id = Some(id);
            rejection
        }
        Payment::Invalid(refusal, code) => {
            let mut rejection = Rejection::new(code, refusal.detail());
            if let Refusal::Rule { field, .. } = &refusal {
                rejection.0.field = request_field(field);
            }
            rejection
        }
        Payment::AmountTooLarge => {
            Rejection::new(ErrorCode::AmountRange, detail).in_field("amount")
        }
        Payment::Build(_) | Payment::NotAnObject { .. } => {
            Rejection::new(ErrorCode::FieldValue, detail)
        }
        // The outcome of a merge does not change who owns what.
        Payment::MergeFailed(Error::OutcomeUnknown { .. }) | Payment::Contended(_) => {
            Rejection::own(LEDGER_UNAVAILABLE, detail)
        }
        Payment::RequestEnded | Payment::KeyUnread(_) | Payment::Panicked => {
            Rejection::own(LEDGER_UNAVAILABLE, detail)
        }
        Payment::NeedsOthers { .. } => Rejection::own(COSIGNERS_MISSING, detail),
        Payment::TooManyOutputs { .. } | Payment::OutputShared => {
            Rejection::own(SHARES_SCATTERED, detail)
        }
        Payment::MergeFailed(cause) | Payment::HeightUnknown(cause) => cause.into(),
        _ => Rejection::own(NOT_POSSIBLE, detail),
    }
}

fn of_shard(error: ShardError, scale: Decimals) -> Rejection {
    let detail = error.to_string();
    match error {
        ShardError::Unavailable(_, cause) if cause.is_transient() => {
            Rejection::own(LEDGER_UNAVAILABLE, detail)
        }
        ShardError::Unavailable(_, cause) => Rejection::in_scale(cause, scale),
        ShardError::ClassBehind(..) | ShardError::EarlierRunUnknown(..) => {
            Rejection::own(LEDGER_UNAVAILABLE, detail)
        }
        ShardError::Scattered(_) | ShardError::ActTooLarge(_) => {
            Rejection::own(SHARES_SCATTERED, detail)
        }
        ShardError::KeyUsed(_) => {
            Rejection::new(ErrorCode::IdempotencyKeyUsed, detail).in_field(IDEMPOTENCY_KEY)
        }
        _ => Rejection::own(NOT_POSSIBLE, detail),
    }
}

fn of_move(error: MoveError, scale: Decimals) -> Rejection {
    let detail = error.to_string();
    match error {
        // A move of the payer's shares to its own key does not change who owns what.
        MoveError::BeforePayment(Error::OutcomeUnknown { .. } | Error::Move(_))
        | MoveError::Tally(_)
        | MoveError::DestinationAhead(_) => Rejection::own(LEDGER_UNAVAILABLE, detail),
        MoveError::BeforePayment(cause) => Rejection::in_scale(cause, scale),
        error if error.is_unfinished() => Rejection::unknown(ErrorCode::NoQuorum, None, &detail),
        _ => Rejection::own(NOT_POSSIBLE, detail),
    }
}

/// The key belongs to a transaction of another request.
fn key_used(id: TransactionId, detail: &str) -> Rejection {
    let mut rejection =
        Rejection::new(ErrorCode::IdempotencyKeyUsed, detail).in_field(IDEMPOTENCY_KEY);
    rejection.0.id = Some(id);
    rejection
}

fn of_terms(error: &TermsError) -> Rejection {
    let (code, field) = match error {
        TermsError::Unconfirmed(_) => {
            return Rejection::own(LEDGER_UNAVAILABLE, error);
        }
        TermsError::SecretMissing => return Rejection::own(SIGNER_FAILED, error),
        TermsError::FormerKeyMissing(key) => {
            let why = format!(
                "this gateway lacks a former key of the account with the address {}, so it cannot tell what that key has \
                 written: give it all `later_secret_files` and `successors`, in their order",
                address_of(key)
            );
            return Rejection::own(SIGNER_FAILED, why);
        }
        TermsError::MayBePaid(id) => {
            let why = format!(
                "transaction {id} has paid this recipient this amount with a sealed field, which may be this idempotency \
                 key, and this gateway lacks a former key to tell: give it all `later_secret_files` and `successors`. If \
                 this is another payment, seal that field too"
            );
            return Rejection::own(SIGNER_FAILED, why);
        }
        TermsError::NotTakeable(_) | TermsError::NothingHeldAlone(..) => {
            return Rejection::own(INSUFFICIENT_FUNDS, error).in_field("amount");
        }
        TermsError::SealedFieldDropped(path) => {
            let why = format!(
                "leaves out `{path}`, which is sealed, so the record would lose it: give its value, or name it in `remove`"
            );
            return Rejection::at("data", ErrorCode::FieldMissing, &why);
        }
        TermsError::RefundTooLarge { .. } => (ErrorCode::RefundTooLarge, "amount"),
        TermsError::AmbiguousName { .. } => return Rejection::own(ASSET_AMBIGUOUS, error),
        TermsError::Deleted(_) => return Rejection::own(RECORD_DELETED, error),
        TermsError::UnknownClass(_) => (ErrorCode::ClassUnknown, "class"),
        TermsError::NoClass(_) => (ErrorCode::SupplyFixed, "asset"),
        TermsError::NoPower(..) => (ErrorCode::AuthorityPower, "asset"),
        TermsError::NotOwner(_) => (ErrorCode::OwnerMismatch, "owner"),
        TermsError::OtherParty { .. } => (ErrorCode::OwnerMismatch, "by"),
        TermsError::ReasonOfRecall => (ErrorCode::FieldValue, "reason"),
        TermsError::OneParty(_) => (ErrorCode::FieldValue, "to"),
        TermsError::DeadlinePassed(_) | TermsError::LedgerAhead(_) => {
            (ErrorCode::FieldValue, "until")
        }
        TermsError::Administrators { .. } | TermsError::Immutable(_) => {
            (ErrorCode::ClassAdministrator, "administrator")
        }
        TermsError::GroupSize(_) => (ErrorCode::FieldValue, "transfers"),
        TermsError::ClassField(field, _) => (ErrorCode::FieldValue, field.as_str()),
        TermsError::NoRecord(_) | TermsError::NoShares(_) => {
            return Rejection::new(ErrorCode::NotFound, error);
        }
        _ => return Rejection::own(NOT_POSSIBLE, error),
    };
    Rejection::new(code, error).in_field(field)
}

fn of_sealing(error: &SealingError) -> Rejection {
    match error {
        SealingError::KeyUnconfirmed(_) | SealingError::ClassUnconfirmed(_) => {
            Rejection::own(LEDGER_UNAVAILABLE, error)
        }
        SealingError::OtherReaders { id, .. } => key_used(*id, &error.to_string()),
        SealingError::NoReaderKey(_) => {
            let detail =
                format!("{error}: an account does so by POST /v1/accounts/NAME/reader-key");
            Rejection::own(READER_KEY_MISSING, detail).in_field("seal")
        }
        SealingError::KeyUnreadable(_) => {
            let detail = format!(
                "{error}. An account publishes it again by POST /v1/accounts/NAME/reader-key"
            );
            Rejection::own(READER_KEY_MISSING, detail).in_field("seal")
        }
        SealingError::Misspelled(field, _)
        | SealingError::NotNested(field)
        | SealingError::NoObject(field, _) => {
            Rejection::new(ErrorCode::FieldValue, error).in_field(field)
        }
        SealingError::NoField(_) | SealingError::Unique(_) | SealingError::Envelope(_) => {
            Rejection::new(ErrorCode::FieldValue, error).in_field("seal")
        }
        _ => Rejection::own(NOT_POSSIBLE, error),
    }
}
