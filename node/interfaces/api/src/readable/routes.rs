//! The routes of the API that are open to readers of classes, and the check before their handlers.
//!
//! The check refuses a hidden subject exactly as a missing one, so the handler of a route about one subject only ever
//! sees a readable one. The few handlers that go from there to other assets ask [`Readable`] about each.

use std::sync::Arc;

use axum::{extract::MatchedPath, http::request::Parts};
use cairn_base::text::bare;
use cairn_ledger::ids::TransactionId;

use super::Readable;
use crate::{
    Api,
    error::ApiError,
    heights::wait_until_stored,
    v2::{
        criteria::{parse_class_name, unknown_class},
        parameters::{QueryParameters, percent_decode},
    },
};

/// What an open route answers about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    /// Nothing that a client has written.
    Federation,
    /// The asset whose id is in the path.
    Asset,
    /// The committed transaction whose id is in the path.
    Transaction,
    /// The class in the path, by its name or by one of its assets.
    Class,
    /// The asset in the parameter `asset_id`.
    OutputsOfAsset,
    /// The class in the parameter `class`, or else all readable ones. The search selects no other rows.
    Rows,
}

/// The open routes. Before you add one, make sure that all of its answers, errors and cursors follow from
/// its subject, and that its work is bounded.
const OPEN: &[(&str, Subject)] = &[
    ("/api/v1/assets", Subject::Rows),
    ("/api/v1/metadata", Subject::Rows),
    ("/api/v1/transactions/{id}", Subject::Transaction),
    ("/api/v2/assets", Subject::Rows),
    ("/api/v2/assets/count", Subject::Rows),
    ("/api/v2/assets/{id}", Subject::Asset),
    ("/api/v2/assets/{id}/ancestors", Subject::Asset),
    ("/api/v2/assets/{id}/descendants", Subject::Asset),
    ("/api/v2/assets/{id}/history", Subject::Asset),
    ("/api/v2/assets/{id}/standing", Subject::Asset),
    ("/api/v2/classes", Subject::Rows),
    ("/api/v2/classes/{name}", Subject::Class),
    ("/api/v2/classes/{name}/freezes", Subject::Class),
    ("/api/v2/outputs", Subject::OutputsOfAsset),
    ("/api/v2/records", Subject::Rows),
    ("/api/v2/records/count", Subject::Rows),
    ("/api/v2/records/{id}", Subject::Asset),
    ("/api/v2/records/{id}/revisions", Subject::Asset),
    ("/api/v2/revisions", Subject::Rows),
    ("/api/v2/statements", Subject::Rows),
    ("/api/v2/status", Subject::Federation),
    ("/api/v2/transactions", Subject::Rows),
    ("/api/v2/transactions/count", Subject::Rows),
    ("/api/v2/transactions/{id}", Subject::Transaction),
    ("/api/v2/transactions/{id}/group", Subject::Transaction),
    ("/api/v2/transactions/{id}/receipt", Subject::Transaction),
    ("/api/v2/trust", Subject::Federation),
    ("/api/v2/unique-values", Subject::Rows),
];

/// Whether a reader of classes may read from the route with this pattern. `is_get` is false for a `POST` that only reads.
pub(crate) fn is_open(route: &str, is_get: bool) -> bool {
    // The body names the class, which the handler checks. Clients resolve `CLASS/VALUE` in this way.
    subject_of(route).is_some() && (is_get || route == "/api/v2/unique-values")
}

fn subject_of(route: &str) -> Option<Subject> {
    OPEN.iter().find(|(open, _)| *open == route).map(|(_, subject)| *subject)
}

/// Fails unless the subject of an admitted request is readable. Pages check their own subjects.
pub(crate) async fn check(
    api: &Arc<Api>,
    readable: &Readable,
    head: &Parts,
) -> Result<(), ApiError> {
    let route = head.extensions.get::<MatchedPath>().map(MatchedPath::as_str);
    let subject = route.and_then(|route| subject_of(route.trim_end_matches('/')));
    let Some(subject) = subject.filter(|_| !readable.is_everything()) else { return Ok(()) };
    let parameters = QueryParameters::parse_all(&head.uri)?;
    check_parameters(readable, subject, &parameters)?;
    // Every path with a subject has the form `/api/VERSION/KIND/SUBJECT…`.
    let segment = head.uri.path().split('/').nth(4).unwrap_or_default();
    let segment = percent_decode(segment).unwrap_or_default();
    let id = match (subject, bare(&segment).parse::<TransactionId>()) {
        (Subject::Federation | Subject::Rows, _) => return Ok(()),
        (Subject::OutputsOfAsset, _) => {
            let text = "must be given by a reader of classes";
            let missing = ApiError::Parameter { name: "asset_id", text };
            parameters.transaction_id("asset_id")?.ok_or(missing)?
        }
        (Subject::Class, Err(_)) => {
            let name = parse_class_name(&segment).ok_or(ApiError::NotFound)?;
            if readable.shows_class(&name) {
                return Ok(());
            }
            return Err(ApiError::missing("readable class", name, api.query.height()));
        }
        (Subject::Asset | Subject::Transaction | Subject::Class, id) => {
            id.map_err(|_| ApiError::NotFound)?
        }
    };
    if let Some(height) = parameters.min_height()?.max(parameters.height("as_of")?) {
        wait_until_stored(api, height).await?;
    }
    let readable = readable.clone();
    api.read_blocking(move |query| {
        let height = query.height();
        let is_transaction = subject == Subject::Transaction;
        let shows = if is_transaction { Readable::shows_transaction } else { Readable::shows };
        if shows(&readable, query, &id)? {
            return Ok(());
        }
        let kind = if is_transaction { "readable transaction" } else { "readable asset" };
        Err(ApiError::missing(kind, id, height))
    })
    .await
}

fn check_parameters(
    readable: &Readable,
    subject: Subject,
    parameters: &QueryParameters,
) -> Result<(), ApiError> {
    let needs_everything =
        |name| ApiError::Parameter { name, text: "needs the right to read everything" };
    // Other validators would compute a certified read, without the grant. An explanation counts rows of all classes.
    for name in ["certified", "explain"] {
        if parameters.boolean(name)? == Some(true) {
            return Err(needs_everything(name));
        }
    }
    // A page of a key's outputs can end at one of any asset.
    if subject == Subject::OutputsOfAsset && parameters.text("public_key").is_some() {
        return Err(needs_everything("public_key"));
    }
    match parameters.text("class") {
        Some(text) if !parse_class_name(text).is_some_and(|name| readable.shows_class(&name)) => {
            Err(unknown_class(text))
        }
        _ => Ok(()),
    }
}
