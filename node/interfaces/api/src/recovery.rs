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
use cairn_api_types::{ApprovalRequest, Recovered, RecoveryRequest, RecoveryStatus};
use cairn_ledger::{
    ids::{Height, PublicKey},
    recovery::Document,
};
use serde::de::DeserializeOwned;

use super::admin::Admin;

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
    let part = RecoveryStatus {
        validator: admin.identity.validator.clone(),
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
    let request = if body.trim_ascii_start().starts_with(b"[") {
        RecoveryRequest::default()
    } else {
        parse(&body, "request for a recovery")?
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
    Ok(Json(Recovered { height }).into_response())
}
