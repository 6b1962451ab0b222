//! Sends one signed transaction, and reports its outcome.

use cairn_api_types::{Report, TransactionStatus};
use cairn_ledger::{
    json::{self, Strictness, Value},
    transaction::{self, Admitted, claimed_id},
};

use crate::{
    Client, Error, Fault, Height, Notice, PaymentError, Result, TransactionId,
    http::{BodyKind, Request, Response},
    reads::transferred_asset,
};

/// The state of a transaction that a call waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Wait {
    /// The validator has accepted it into its mempool. It can still be refused.
    Accepted,
    /// The federation has committed or refused it.
    #[default]
    Committed,
}

impl Wait {
    /// The path and the query to which transactions are posted.
    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Accepted => "/api/v2/transactions?wait=accepted",
            Self::Committed => "/api/v2/transactions?wait=committed",
        }
    }
}

/// A transaction that one validator reports as committed or accepted. [`Client::verify`] proves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sent {
    /// The id of the transaction.
    pub id: TransactionId,
    /// The asset that it creates or transfers.
    pub asset: TransactionId,
    /// Whether it is committed. It is, unless the call had [`Wait::Accepted`].
    pub is_committed: bool,
    /// The height of its block, once it is committed.
    pub height: Option<Height>,
    /// Its index in that block.
    pub index: Option<u32>,
    /// Whether an earlier request or call had sent it.
    pub resubmitted: bool,
}

/// A signed transaction that this call has not sent. [`Client::send`] sends it, as often as needed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Signed {
    /// Its JSON. The id is the hash of this text.
    pub bytes: Vec<u8>,
    /// Whether it is the transaction that has used the idempotency key already.
    pub is_committed: bool,
}

impl Client {
    /// Sends a signed transaction. Sending the same bytes again is safe.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the code of a refusal, or [`Error::OutcomeUnknown`].
    pub fn send(&self, transaction: &[u8], wait: Wait) -> Result<Sent> {
        let answer = self.submit(transaction, wait)?;
        match answer.is_success() {
            true => self.sent(&answer, transaction),
            false => Err(rejection(&answer, transaction)),
        }
    }

    /// Posts a transaction. A refusal is returned as a response; an error leaves the outcome unknown.
    pub(crate) fn submit(&self, transaction: &[u8], wait: Wait) -> Result<Response> {
        let request = Request { path: wait.path(), body: Some((BodyKind::Json, transaction)) };
        let post = || {
            let mut answer = self.request(self.current(), &request)?;
            let mut at = answer.at;
            // One validator may be cut off from the others.
            for _ in 1..self.urls().len() {
                if answer.status >= 500 {
                    let next = self.request(self.fail_over(at), &request)?;
                    at = next.at;
                    // Any other rejection does not say what became of the first request.
                    if matches!(next.status, 200..300 | 409) {
                        answer = Response { follows_lost_attempt: true, ..next };
                    }
                }
            }
            if answer.status < 500 { Ok(answer) } else { Err(answer.error()) }
        };
        let id = claimed_id(transaction).unwrap_or_default();
        self.notify(&Notice::Sending(id));
        let answer = post();
        self.notify(&Notice::SendingEnded(id));
        answer.map_err(|error| error.leaves_unknown(id))
    }

    /// The result for the answer to a transaction that was not refused.
    pub(crate) fn sent(&self, answer: &Response, transaction: &[u8]) -> Result<Sent> {
        let id = claimed_id(transaction).unwrap_or_default();
        let sent = answer.json().and_then(|report| Sent::of(&report, answer, transaction));
        let sent = sent.map_err(|error| error.leaves_unknown(id))?;
        self.advance_to(sent.height.unwrap_or(Height(0)));
        Ok(sent)
    }
}

impl Sent {
    pub(crate) fn of(report: &Report, answer: &Response, transaction: &[u8]) -> Result<Self> {
        let id = claimed_id(transaction).unwrap_or_default();
        let is_committed = report.status == TransactionStatus::Committed;
        if report.id != Some(id) || !is_committed && report.status != TransactionStatus::Pending {
            let report = String::from_utf8_lossy(&answer.body).trim_end().to_owned();
            return Err(answer.invalid(Fault::Report { id, report }));
        }
        let Report { height, index, resubmitted, .. } = *report;
        let asset = transferred_asset(transaction).unwrap_or(id);
        Ok(Self { id, asset, is_committed, height, index, resubmitted })
    }
}

/// The error for an answer with a status of 4xx.
pub(crate) fn rejection(answer: &Response, transaction: &[u8]) -> Error {
    // These are about the request at one validator, and say nothing about an earlier attempt.
    match answer.follows_lost_attempt && matches!(answer.status, 401 | 403 | 408 | 429) {
        true => answer.error().leaves_unknown(claimed_id(transaction).unwrap_or_default()),
        false => answer.error(),
    }
}

/// The transaction in a report, if its id and its signatures are valid.
pub(crate) fn signed_transaction(report: &Report) -> Option<Admitted> {
    let text = report.transaction.as_ref()?.get();
    let parsed = transaction::parse(text.as_bytes().into(), Strictness::Strict).ok()?;
    transaction::admit(vec![parsed]).pop()?.ok()
}

/// Checks the JSON text of metadata. The format has no empty metadata, so `{}` becomes `null`.
pub(crate) fn checked_metadata(text: &str) -> Result<&str> {
    Ok(if has_members("metadata", text)? { text } else { "null" })
}

/// Whether free-form data has members. Fails unless it is a JSON object or `null`.
pub(crate) fn has_members(what: &'static str, text: &str) -> Result<bool> {
    match json::parse(text.as_bytes(), Strictness::Strict) {
        Ok(Value::Object(members)) => Ok(!members.is_empty()),
        Ok(Value::Null) => Ok(false),
        other => Err(PaymentError::NotAnObject { what, syntax: other.err() }.into()),
    }
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::client_of;

    #[test]
    fn a_validator_without_a_decision_is_passed_over() {
        for (second, status) in [(200, Some(200)), (409, Some(409)), (403, None), (503, None)] {
            let stubs = [503, second].map(|status| Stub::start(vec![(status, r#"{"status":1}"#)]));
            let answer = client_of(&stubs.each_ref()).submit(b"{}", Wait::Committed);
            assert_eq!(answer.ok().map(|it| it.status), status, "{second}");
        }
    }

    #[test]
    fn a_request_that_may_have_arrived_is_never_called_transient() {
        let answering = |status| Stub::start(vec![(status, r#"{"status":1}"#)]);
        #[rustfmt::skip]
        let table = [
            (vec![answering(429)],                 "transient"),
            (vec![answering(403)],                 "rejected"),
            (vec![Stub::silent(), answering(429)], "unknown"),
            (vec![Stub::silent(), answering(403)], "unknown"),
            (vec![Stub::silent(), answering(400)], "rejected"),
            (vec![Stub::silent()],                 "unknown"),
            (vec![answering(200)],                 "unknown"),
        ];
        for (stubs, wanted) in table {
            let client = Client::builder(stubs.iter().map(|it| &it.url)).retries(0);
            let error = client.build().unwrap().send(b"{}", Wait::Committed).unwrap_err();
            let found = match error {
                Error::Transient(_) => "transient",
                Error::Rejected(_) => "rejected",
                Error::OutcomeUnknown { .. } => "unknown",
                _ => "other",
            };
            assert_eq!(found, wanted, "{error}");
        }
    }

    #[test]
    fn metadata_is_an_object_with_members_or_null() {
        #[rustfmt::skip]
        let table = [
            (r#"{"a":1}"#, Some(r#"{"a":1}"#)), (" { } ", Some("null")), ("null", Some("null")),
            ("[1]", None), ("{", None),
        ];
        for (text, wanted) in table {
            assert_eq!(checked_metadata(text).ok(), wanted, "{text}");
        }
    }
}
