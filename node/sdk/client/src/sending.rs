//! Sends one signed transaction, and reports its outcome.

use std::{thread, time::Duration};

use cairn_api_types::{Report, TransactionStatus};
use cairn_base::{
    backoff::{Backoff, jitter},
    clock::Stopwatch,
};
use cairn_ledger::{
    json::{self, Strictness, Value},
    transaction::{self, Admitted, claimed_id},
};

use crate::{
    Client, Error, ErrorCode, Fault, Height, Notice, PaymentError, Prepared, Query, Result,
    SigningKey, TransactionId,
    erased::erased_id,
    http::{BodyKind, Request, Response, STORAGE_FULL},
    idempotency::Earlier,
    reads::transferred_asset,
    second_opinions::SecondOpinions,
    sender::{Departure, ListOutcome, fits_any_list},
};

/// For so long a pending transaction may hold the inputs, or a conflict may lack its confirmation.
const PENDING_WITHIN: Duration = Duration::from_secs(60);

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

/// How a transaction is posted.
#[derive(Clone, Copy)]
pub(crate) struct Submission {
    pub(crate) wait: Wait,
    /// Whether an earlier request may have left it with a validator.
    pub(crate) may_be_taken: bool,
    /// Whether a conflict needs no second opinion, unless an attempt was lost. That is safe with an idempotency key.
    pub(crate) believes_conflict: bool,
}

impl From<Wait> for Submission {
    fn from(wait: Wait) -> Self {
        Self { wait, may_be_taken: false, believes_conflict: false }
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
        // A repeated call for a signature returns this form, which no validator takes.
        if let Some(id) = erased_id(transaction) {
            let answer =
                self.read(&format!("/api/v2/transactions/{id}"), Query::new(), Height(0))?;
            return Ok(Earlier::shown(self, &answer.success()?, |it| it.id() == id)?.sent);
        }
        let answer = self.submit(transaction, wait)?;
        if answer.is_success() {
            let id = claimed_id(transaction).unwrap_or_default();
            self.sent(&answer, id, transferred_asset(transaction).unwrap_or(id))
        } else {
            Err(rejection(&answer, transaction))
        }
    }

    /// Signs and sends a transaction that its caller replaces after a conflict: see [`until_decided`].
    pub(crate) fn send_until_decided(
        &self,
        mut prepared: Prepared,
        keys: &[&SigningKey],
    ) -> Result<Sent> {
        prepared.try_sign(keys)?;
        let signed = prepared.signed().ok_or(PaymentError::SignatureMissing)?;
        until_decided(self, &signed, || self.send(&signed, Wait::Committed))
    }

    /// Posts a transaction. A refusal is returned as a response.
    pub(crate) fn submit(
        &self,
        transaction: &[u8],
        how: impl Into<Submission>,
    ) -> Result<Response> {
        self.submit_as(claimed_id(transaction).unwrap_or_default(), transaction, how.into())
    }

    /// The same for a transaction whose id is known.
    pub(crate) fn submit_as(
        &self,
        id: TransactionId,
        transaction: &[u8],
        how: Submission,
    ) -> Result<Response> {
        let Submission { wait, may_be_taken: mut is_lost, believes_conflict } = how;
        self.notify(&Notice::Sending(id));
        let answer = self.post_in_company(transaction, wait, &mut is_lost).and_then(|answer| {
            let is_conflict = || answer.error_answer().code == Some(ErrorCode::DoubleSpend);
            if believes_conflict && !is_lost && !answer.is_success() && is_conflict() {
                Ok(answer)
            } else {
                self.cross_check(answer, transaction, &mut is_lost)
            }
        });
        self.notify(&Notice::SendingEnded(id));
        answer.map_err(|error| if is_lost { error.leaves_unknown(id) } else { error })
    }

    /// The same as [`Self::post_transaction`], but first in a list if many threads write.
    fn post_in_company(
        &self,
        transaction: &[u8],
        wait: Wait,
        is_lost: &mut bool,
    ) -> Result<Response> {
        let may_share = wait == Wait::Committed && !*is_lost && fits_any_list(transaction);
        let _place = match may_share.then(|| self.depart(transaction)) {
            Some(Departure::Alone(place)) => Some(place),
            Some(Departure::Listed(ListOutcome::Committed(answer))) => return Ok(answer),
            Some(Departure::Listed(ListOutcome::Unknown)) => {
                *is_lost = true;
                None
            }
            Some(Departure::Listed(ListOutcome::NotTaken)) | None => None,
        };
        self.post_transaction(transaction, wait, is_lost)
    }

    /// The first response with a status below 500.
    fn post_transaction(
        &self,
        transaction: &[u8],
        wait: Wait,
        is_lost: &mut bool,
    ) -> Result<Response> {
        let request = posting(transaction, wait);
        let mut answer = self.request_noting_loss(self.current(), &request, is_lost)?;
        let mut at = answer.at;
        // One validator may be cut off from the others. A full disk is the answer only after all were asked.
        for _ in 1..self.urls().len() {
            if answer.status >= 500 && answer.status != STORAGE_FULL {
                let next = self.request_noting_loss(self.fail_over(at), &request, is_lost)?;
                at = next.at;
                // Any other rejection does not say what became of a lost request.
                if matches!(next.status, 200..300 | 409) || !*is_lost {
                    answer = next;
                }
            }
        }
        if answer.status < 500 { Ok(answer) } else { Err(answer.error()) }
    }

    /// A validator can reject a transaction and pass it on all the same. So the others get the same
    /// bytes, until one commits them or two give the same rejection. Otherwise the first answer stands.
    fn cross_check(
        &self,
        first: Response,
        transaction: &[u8],
        is_lost: &mut bool,
    ) -> Result<Response> {
        let is_pending = || first.error_answer().code == Some(ErrorCode::InputPending);
        if matches!(first.status, 200..300 | 401 | 403) || is_pending() {
            return Ok(first);
        }
        let mut opinions = SecondOpinions::of(self, transaction, first.at);
        let mut rejections = vec![first.clone()];
        while let Some(next) = opinions.next() {
            if next.is_success() {
                self.fail_over(first.at);
                return Ok(next);
            }
            if next.is_unavailable() || matches!(next.status, 401 | 403) {
                continue;
            }
            let said = next.error_answer();
            let agrees =
                |it: &&Response| it.status == said.status && it.error_answer().code == said.code;
            if let Some(agreed) = rejections.iter().find(agrees) {
                let confirmation = Some(Box::new(said));
                let follows_lost_attempt = *is_lost || opinions.may_be_taken();
                return Ok(Response { confirmation, follows_lost_attempt, ..agreed.clone() });
            }
            rejections.push(next);
        }
        let is_taken = opinions.may_be_taken();
        *is_lost |= is_taken;
        let first = self.naming_keyless(first);
        if is_taken { Err(first.error()) } else { Ok(first) }
    }

    /// The result for the answer to a transaction that was not refused.
    pub(crate) fn sent(
        &self,
        answer: &Response,
        id: TransactionId,
        asset: TransactionId,
    ) -> Result<Sent> {
        let sent = answer.json().and_then(|report| Sent::reported(&report, answer, id, asset));
        let sent = sent.map_err(|error| error.leaves_unknown(id))?;
        self.advance_to(sent.height.unwrap_or(Height(0)));
        Ok(sent)
    }
}

impl Sent {
    /// For a report that says `committed`.
    pub(crate) fn committed(id: TransactionId, asset: TransactionId, report: &Report) -> Self {
        let Report { height, index, resubmitted, .. } = *report;
        Self { id, asset, is_committed: true, height, index, resubmitted }
    }

    pub(crate) fn of(report: &Report, answer: &Response, transaction: &[u8]) -> Result<Self> {
        let id = claimed_id(transaction).unwrap_or_default();
        Self::reported(report, answer, id, transferred_asset(transaction).unwrap_or(id))
    }

    fn reported(
        report: &Report,
        answer: &Response,
        id: TransactionId,
        asset: TransactionId,
    ) -> Result<Self> {
        let is_committed = report.status == TransactionStatus::Committed;
        if report.id != Some(id) || !is_committed && report.status != TransactionStatus::Pending {
            let report = String::from_utf8_lossy(&answer.body).trim_end().to_owned();
            return Err(answer.invalid(Fault::Report { id, report }));
        }
        let Report { height, index, resubmitted, .. } = *report;
        Ok(Self { id, asset, is_committed, height, index, resubmitted })
    }
}

/// Sends the same bytes again while a rival is pending. That answer is the word of one validator, which may pass the
/// bytes on all the same, so a new transaction in their place could apply the change twice.
pub(crate) fn until_decided<T>(
    client: &Client,
    first: &[u8],
    send: impl Fn() -> Result<T>,
) -> Result<T> {
    let id = claimed_id(first).unwrap_or_default();
    let mut rival = RivalWait::start();
    let mut was_pending = false;
    loop {
        match send() {
            Err(error) if error.code() == Some(&ErrorCode::InputPending) => {
                was_pending = true;
                if !rival.pause(client, client.current()) {
                    return Err(error.leaves_unknown(id));
                }
            }
            Err(error) if was_pending && error.is_transient() => {
                return Err(error.leaves_unknown(id));
            }
            outcome => return outcome,
        }
    }
}

/// The pauses before the same bytes are sent again, while a rival is undecided.
pub(crate) struct RivalWait {
    since: Stopwatch,
    backoff: Backoff,
}

impl RivalWait {
    pub(crate) fn start() -> Self {
        Self { since: Stopwatch::start(), backoff: Backoff::from_millis(20, 500) }
    }

    /// Returns false if the time is up. After the longest pause the client leaves the validator `at`, which may be
    /// the only one that has the rival.
    pub(crate) fn pause(&mut self, client: &Client, at: usize) -> bool {
        if self.since.elapsed() >= PENDING_WITHIN {
            return false;
        }
        let pause = self.backoff.next_pause();
        thread::sleep(jitter(pause, 0.5..1.5));
        if pause == self.backoff.max() {
            client.fail_over(at);
        }
        true
    }
}

/// Whether another transaction has been committed first, so that a new attempt may succeed.
pub(crate) fn is_overtaken(error: &Error) -> bool {
    use ErrorCode::{DoubleSpend, NumberTaken, RevisionConflict};
    !matches!(error, Error::OutcomeUnknown { .. })
        && matches!(error.code(), Some(DoubleSpend | NumberTaken | RevisionConflict))
}

pub(crate) fn posting(transaction: &[u8], wait: Wait) -> Request<'_> {
    Request { path: wait.path(), body: Some((BodyKind::Json, transaction)) }
}

/// The error for an answer with a status of 4xx.
pub(crate) fn rejection(answer: &Response, transaction: &[u8]) -> Error {
    // These are about the request at one validator, and say nothing about an earlier attempt.
    let is_local = matches!(answer.status, 401 | 403 | 408 | 429)
        || answer.error_answer().code == Some(ErrorCode::InputPending);
    if answer.follows_lost_attempt && is_local {
        answer.error().leaves_unknown(claimed_id(transaction).unwrap_or_default())
    } else {
        answer.error()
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
    use std::net::{TcpListener, TcpStream};

    use cairn_testing::stub::Stub;

    use super::*;
    use crate::client_of;

    #[test]
    fn a_validator_without_a_decision_is_passed_over() {
        for (second, status) in [(200, Some(200)), (409, Some(409)), (403, Some(409)), (503, None)]
        {
            let stubs = [vec![503, 409], vec![second]].map(|statuses| {
                Stub::start(statuses.into_iter().map(|it| (it, r#"{"status":1}"#)).collect())
            });
            // After a denial, the first is asked again.
            let client = client_of(&stubs.each_ref());
            let answer = client.submit(b"{}", Wait::Committed);
            assert_eq!(answer.ok().map(|it| it.status), status, "{second}");
        }
    }

    #[test]
    fn a_pending_rival_is_no_reason_to_sign_again() {
        let rival = (409, r#"{"status":409,"code":"INPUT_PENDING"}"#);
        let spent = (409, r#"{"status":409,"code":"DOUBLE_SPEND"}"#);
        let stub = Stub::start(vec![rival, rival, spent]);
        let client = client_of(&[&stub]);
        let send = |client| until_decided(client, b"{}", || client.send(b"{}", Wait::Committed));
        let error = send(&client).unwrap_err();
        assert!(is_overtaken(&error), "{error}");
        assert_eq!(stub.asked().len(), 3);

        let stuck = Stub::start(vec![rival; 20]);
        let other = Stub::start(vec![spent; 2]);
        let client = client_of(&[&stuck, &other]);
        let _ = send(&client);
        assert!(
            stuck.asked().len() < 20 && !other.asked().is_empty(),
            "another validator is asked"
        );

        let busy = Stub::start(vec![rival, (429, r#"{"status":429}"#)]);
        let client = Client::builder([&busy.url]).retries(0).build().unwrap();
        assert!(matches!(send(&client), Err(Error::OutcomeUnknown { .. })), "the bytes were sent");

        let pending = Stub::start(vec![rival]);
        let error = client_of(&[&pending]).send(b"{}", Wait::Committed).unwrap_err();
        assert!(!is_overtaken(&error), "{error}");
    }

    #[test]
    fn a_request_that_may_have_arrived_is_never_called_transient() {
        let answering = |status| Stub::start(vec![(status, r#"{"status":1}"#)]);
        let removed = (503, r#"{"status":503,"code":"NOT_A_VALIDATOR"}"#);
        let rival = (409, r#"{"status":409,"code":"INPUT_PENDING"}"#);
        #[rustfmt::skip]
        let table = [
            (vec![Stub::start(vec![rival])],       "rejected"),
            (vec![Stub::silent(), Stub::start(vec![rival])], "unknown"),
            (vec![answering(429)],                 "transient"),
            (vec![answering(403)],                 "rejected"),
            (vec![Stub::silent(), answering(429)], "unknown"),
            (vec![Stub::silent(), answering(403)], "unknown"),
            (vec![Stub::silent(), answering(400), answering(400)], "rejected"),
            (vec![Stub::silent()],                 "unknown"),
            (vec![answering(200)],                 "unknown"),
            (vec![answering(429), Stub::silent()], "unknown"),
            (vec![answering(400), answering(503)], "unknown"),
            (vec![answering(400), answering(400)], "rejected"),
            (vec![Stub::start(vec![removed])],     "transient"),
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

    #[test]
    fn a_rejection_stands_only_if_no_other_validator_commits() {
        #[rustfmt::skip]
        let table = [
            ([400, 200, 400], (200, 1)), ([429, 429, 200], (200, 2)), ([400, 503, 200], (200, 2)),
            ([400, 400, 200], (400, 0)), ([400, 409, 409], (409, 1)), ([403, 200, 200], (200, 1)),
        ];
        for (statuses, wanted) in table {
            let stubs = statuses.map(|status| Stub::start(vec![(status, r#"{"status":1}"#)]));
            let client = Client::builder(stubs.iter().map(|it| &it.url)).retries(0);
            let answer = client.build().unwrap().submit(b"{}", Wait::Committed).unwrap();
            assert_eq!((answer.status, answer.at), wanted, "{statuses:?}");
        }
    }

    #[test]
    fn a_transaction_that_reached_no_validator_has_a_known_outcome() {
        let send = |url: &str| Client::new([url]).unwrap().send(b"{}", Wait::Committed);
        // The open connection keeps the port from other tests, after its listener is closed.
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let _connection = (TcpStream::connect(address).unwrap(), listener.accept().unwrap());
        drop(listener);
        assert!(matches!(send(&format!("http://{address}")), Err(Error::Transient(_))));
        let stub = Stub::start(vec![(404, ""); 2]);
        assert!(matches!(send(&format!("{}/api/v1", stub.url)), Err(Error::Settings(_))));
    }
}
