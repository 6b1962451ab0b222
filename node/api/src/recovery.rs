//! `/recovery` of the admin port, for `cairn federation recover`: makes a recovery document, approves it
//! for the member, and completes it when the members have approved.

use std::sync::Arc;

use axum::{
    Json,
    body::Bytes,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use cairn_ledger::{
    encoding::Writer,
    ids::{Height, PublicKey},
    recovery::{Document, RecoveryError},
    signature::{self, Claim, SigningKey},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;

use super::admin::Admin;

/// Domain tag of an [`ApprovalRequest`].
const REQUEST_TAG: &[u8] = b"cairn/recovery-request/1";

/// What recovers the chain of a running validator. Each error is a sentence.
#[async_trait::async_trait]
pub trait Recovery: std::fmt::Debug + Send + Sync {
    /// The consensus key on this validator's volume, which a recovery may have replaced.
    fn consensus_key(&self) -> Option<PublicKey>;
    /// The registration of this validator's consensus key, if the chain knows another one.
    fn registration(&self) -> Option<Vec<u8>>;
    /// Asks all validators, and makes the document of the next round.
    ///
    /// # Errors
    /// Why the chain cannot be recovered like this.
    async fn document(&self, request: RecoveryRequest) -> Result<Document, String>;
    /// Promises to cast no vote at the height of a document, and adds the member's approval.
    ///
    /// # Errors
    /// Why not. The validator has approved nothing then.
    fn approve(&self, request: ApprovalRequest) -> Result<Document, String>;
    /// Gets the certificate of an approved document, and stores its block. Returns its height.
    ///
    /// # Errors
    /// Why not.
    async fn apply(&self, document: &Document) -> Result<Height, String>;
}

/// The body of `POST /recovery`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RecoveryRequest {
    /// The validators that are not asked.
    pub without: Vec<String>,
    /// Whether a block may be given up that a validator has precommitted.
    pub discard_undecided: bool,
}

/// The body of `POST /recovery/approval`. The admin port has no access control, so the member signs it.
/// That signature is no approval.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApprovalRequest {
    /// What the member approves.
    pub document: Document,
    /// Whether the validator forgets a recovery that an earlier version signed.
    pub replace: bool,
    signature: String,
}

impl ApprovalRequest {
    /// Signs a request.
    ///
    /// # Errors
    /// When the document is damaged, or has no terms.
    pub fn new(
        document: Document,
        replace: bool,
        member: &SigningKey,
    ) -> Result<Self, RecoveryError> {
        let signature = hex::encode(member.sign(&sign_bytes(&document, replace)?));
        Ok(Self { document, replace, signature })
    }

    /// Whether the holder of this key has made it.
    pub fn is_signed_by(&self, key: PublicKey) -> bool {
        let mut signature = [0; 64];
        let Ok(message) = sign_bytes(&self.document, self.replace) else { return false };
        hex::decode_to_slice(&self.signature, &mut signature).is_ok()
            && signature::holds(&Claim { key, message: &message, signature })
    }
}

fn sign_bytes(document: &Document, replace: bool) -> Result<Vec<u8>, RecoveryError> {
    let mut writer = Writer::tagged(REQUEST_TAG);
    writer.u8(replace.into()).raw(&document.approval_bytes()?);
    Ok(writer.finish())
}

/// The response of `GET /recovery`.
#[derive(Serialize)]
struct Part<'a> {
    validator: &'a str,
    height: Height,
    /// Whether the chain goes on without a recovery.
    quorum: bool,
    /// The registration of the validator's consensus key; `null` if the chain knows it.
    registration: Option<Box<RawValue>>,
}

type Shared = State<Arc<Admin>>;

/// A status, and a line that says why.
type Rejection = (StatusCode, String);

fn recovery_of(admin: &Admin) -> Result<&dyn Recovery, Rejection> {
    admin
        .recovery
        .as_deref()
        .ok_or((StatusCode::NOT_FOUND, "this validator has no chain yet\n".to_owned()))
}

fn refused(why: String) -> Rejection {
    (StatusCode::CONFLICT, why + "\n")
}

fn parse<T: DeserializeOwned>(body: &[u8], what: &str) -> Result<T, Rejection> {
    let wrong = |error| (StatusCode::BAD_REQUEST, format!("the body is no {what}: {error}\n"));
    serde_json::from_slice(body).map_err(wrong)
}

pub(super) async fn part(State(admin): Shared) -> Result<Response, Rejection> {
    let registration = recovery_of(&admin)?.registration();
    let part = Part {
        validator: &admin.identity.validator,
        height: admin.query.as_ref().map_or(Height(0), |query| query.height()),
        quorum: admin.status.borrow().quorum,
        registration: registration.and_then(|bytes| serde_json::from_slice(&bytes).ok()),
    };
    Ok(Json(part).into_response())
}

pub(super) async fn document(
    State(admin): Shared,
    body: Bytes,
) -> Result<Json<Document>, Rejection> {
    // Earlier callers send the registrations of all validators, which this one collects itself.
    let request = match body.trim_ascii_start().starts_with(b"[") {
        true => RecoveryRequest::default(),
        false => parse(&body, "request for a recovery")?,
    };
    recovery_of(&admin)?.document(request).await.map(Json).map_err(refused)
}

pub(super) async fn approve(
    State(admin): Shared,
    body: Bytes,
) -> Result<Json<Document>, Rejection> {
    let request = parse(&body, "request for an approval")?;
    recovery_of(&admin)?.approve(request).map(Json).map_err(refused)
}

pub(super) async fn apply(State(admin): Shared, body: Bytes) -> Result<Response, Rejection> {
    let document = parse(&body, "recovery document")?;
    let height = recovery_of(&admin)?.apply(&document).await.map_err(refused)?;
    Ok(Json(serde_json::json!({ "height": height })).into_response())
}
