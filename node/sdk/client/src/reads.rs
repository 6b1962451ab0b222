//! Reads of single objects. Each sees at least the height that the client has seen before.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use cairn_api_types::{
    AssetNow, Elections, Report, Status, TransactionStatus, Validators, WholeBlock,
};
use cairn_ledger::{json::Strictness, transaction};
use serde::de::DeserializeOwned;

use crate::{
    Client, Error, ErrorCode, Fault, Height, NotFound, Parsed, Query, Result, TransactionId,
    http::{Request, Response},
};

pub(crate) const STATUS: &str = "/api/v2/status";

impl Client {
    /// The status of the first validator that answers, also if it is behind.
    pub fn status(&self) -> Result<Status> {
        Ok(self.status_at(STATUS)?.0)
    }

    /// A height with every block that was decided before this call. Later reads see it. If no validator is current,
    /// a [stale](crate::Builder::stale) client gets the height of one that answers.
    pub fn current_height(&self) -> Result<Height> {
        let path = format!("{STATUS}?current=true");
        let answer = self.request(self.current(), &Request { path: &path, body: None })?;
        if self.0.limits.accepts_old_data && answer.has_code(&ErrorCode::NotCurrent) {
            return Ok(Height(answer.height.unwrap_or(0)));
        }
        let height = Height(answer.success()?.height.unwrap_or(0));
        self.advance_to(height);
        Ok(height)
    }

    /// Whether a transaction is pending, committed or refused. `None` if the validator does not
    /// know it; another validator may still hold it.
    pub fn report(&self, id: &TransactionId) -> Result<Option<Report>> {
        self.read_json(&format!("/api/v2/transactions/{id}"))
    }

    /// A committed transaction, whose bytes are checked against the id. If its data was erased, it has a
    /// `Parsed::mark`, and two of several validators must show the same.
    ///
    /// # Errors
    /// [`NotFound::Transaction`] if it is not committed.
    pub fn transaction(&self, id: &TransactionId) -> Result<Parsed> {
        // Only API v1 has the bytes as they were sent, and only API v2 waits for a height.
        let path = format!("/api/v1/transactions/{id}");
        let answer = self.request(self.current(), &Request { path: &path, body: None })?;
        if answer.status == 503 {
            // Only API v2 has a code for the cause.
            let path = format!("/api/v2/transactions/{id}");
            let again = self.ask(self.current(), &Request { path: &path, body: None }, &mut false);
            let named = again.map(|it| it.error()).filter(Error::is_store_unavailable);
            return Err(named.unwrap_or_else(|| answer.error()));
        }
        if answer.status != 404 {
            let answer = answer.success()?;
            return with_id(self, id, &answer.body, &answer);
        }
        if (self.seen_height() > Height(0) || self.is_certified())
            && let Some(answer) =
                self.read_found(&format!("/api/v2/transactions/{id}"), Height(0))?
            && let Report { status: TransactionStatus::Committed, transaction: Some(text), .. } =
                answer.json()?
        {
            return with_id(self, id, text.get().as_bytes(), &answer);
        }
        Err(NotFound::Transaction(*id).into())
    }

    /// An asset and its newest 100 unspent outputs. [`Client::holders`] lists all its owners.
    ///
    /// # Errors
    /// [`Error::NotFound`] says what has this id, if no asset does.
    pub fn asset(&self, id: &TransactionId) -> Result<AssetNow> {
        self.read_json(&format!("/api/v2/assets/{id}"))?.ok_or_else(|| self.missing_asset(id))
    }

    /// The answer for an asset, without its holders.
    pub(crate) fn read_asset(&self, id: &TransactionId) -> Result<Response> {
        self.read(&format!("/api/v2/assets/{id}"), Query::new().parameter("holders", 0), Height(0))
    }

    /// Checks that there is an asset with this id, and does not read its holders.
    #[doc(hidden)]
    pub fn check_asset(&self, id: &TransactionId) -> Result<()> {
        let path = format!("/api/v2/assets/{id}/history");
        let found = match self.read(&path, Query::new().page_size(1), Height(0)) {
            Err(error) if error.is_pruned() => return Ok(()),
            found => found?,
        };
        if found.status == 404 { Err(self.missing_asset(id)) } else { Ok(()) }
    }

    /// A block with the outcome of each transaction. `None` if it is not decided yet.
    pub fn block(&self, height: Height) -> Result<Option<WholeBlock>> {
        self.read_json(&format!("/api/v2/blocks/{height}"))
    }

    /// The validators that vote on the next block.
    pub fn validators(&self) -> Result<Validators> {
        self.read("/api/v2/validators", Query::new(), Height(0))?.success()?.json()
    }

    /// The open elections.
    pub fn elections(&self) -> Result<Elections> {
        self.read("/api/v2/elections", Query::new(), Height(0))?.success()?.json()
    }

    /// Repeats a read that finds nothing at the current height, because the validator may lag.
    pub(crate) fn current_if_absent<T>(
        &self,
        read: impl Fn() -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        match read()? {
            None if !self.is_certified() => self.current_height().and_then(|_| read()),
            found => Ok(found),
        }
    }

    /// The same for [`Client::transaction`].
    pub(crate) fn current_transaction(&self, id: &TransactionId) -> Result<Parsed> {
        match self.transaction(id) {
            Err(Error::NotFound(_)) if !self.is_certified() => {
                self.current_height().and_then(|_| self.transaction(id))
            }
            result => result,
        }
    }

    /// Why there is no asset with this id. People confuse it with that of a transfer.
    pub(crate) fn missing_asset(&self, id: &TransactionId) -> Error {
        let report = match self.report(id) {
            Ok(Some(report)) => report,
            Ok(None) => return NotFound::Asset(*id).into(),
            Err(error) => return error,
        };
        let asset = report.transaction.and_then(|it| transferred_asset(it.get().as_bytes()));
        Error::NotFound(match (asset, report.status) {
            (Some(asset), _) => NotFound::IsTransfer { id: *id, asset },
            (None, TransactionStatus::Pending) => NotFound::Pending(*id),
            (None, TransactionStatus::Refused) => NotFound::Refused(*id),
            (None, _) => NotFound::Asset(*id),
        })
    }

    fn read_json<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        self.read_found(path, Height(0))?.map(|answer| answer.json()).transpose()
    }

    /// The same as [`Client::read`] without a query; the status 404 is `None`.
    pub(crate) fn read_found(&self, path: &str, min_height: Height) -> Result<Option<Response>> {
        let answer = self.read(path, Query::new(), min_height)?;
        Ok(Some(answer).filter(|answer| answer.status != 404))
    }

    /// GETs a route of API v2, at `min_height` and the seen height or later. The response has the
    /// status 2xx or 404.
    pub(crate) fn read(&self, path: &str, query: Query, min_height: Height) -> Result<Response> {
        let seen = self.seen_height();
        let query = match min_height.max(seen) {
            Height(0) => query,
            // A cursor has the height of its first page.
            _ if query.value("cursor").is_some() => query,
            height => query.parameter("min_height", height),
        };
        let answer = self.fetch(&format!("{path}{query}"))?;
        if answer.is_success() || answer.status == 404 {
            self.advance_to(Height(answer.height.unwrap_or(0)));
            return Ok(answer);
        }
        let error = answer.error();
        if error.code() == Some(&ErrorCode::ParamInvalid)
            && let Some(Ok(id)) = query.value("asset_id").map(str::parse)
            && let typed @ Error::NotFound(NotFound::IsTransfer { .. }) = self.missing_asset(&id)
        {
            return Err(typed);
        }
        if error.code() == Some(&ErrorCode::HeightNotReached) {
            self.correct_seen_height(seen);
        }
        Err(error)
    }

    /// Lowers a seen height that the chain does not have. Otherwise one false answer, or a recovery
    /// that abandons blocks, would fail every later read.
    fn correct_seen_height(&self, seen: Height) {
        if let Ok(current) = self.current_height()
            && (1..seen.0).contains(&current.0)
        {
            let _ = self.0.state.seen_height.compare_exchange(seen.0, current.0, Relaxed, Relaxed);
        }
    }
}

fn with_id(client: &Client, id: &TransactionId, bytes: &[u8], answer: &Response) -> Result<Parsed> {
    let found = match transaction::parse_stored(Arc::from(bytes)) {
        Ok(erased) if erased.id() == *id && erased.mark().is_some() => {
            return client.confirm_erased(erased);
        }
        Ok(parsed) if parsed.id() == *id => return Ok(parsed),
        Ok(other) => other.id().to_string(),
        Err(refusal) => refusal.to_string(),
    };
    Err(answer.invalid(Fault::OtherTransaction { id: *id, found }))
}

/// The asset that a transaction names; `None` if it creates one.
pub(crate) fn transferred_asset(transaction: &[u8]) -> Option<TransactionId> {
    let parsed = cairn_ledger::json::parse(transaction, Strictness::Lenient).ok()?;
    let issued = || parsed.get("metadata")?.get("$cairn")?.get("issue");
    parsed.get("asset")?.get("id").or_else(issued)?.as_str()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use cairn_ledger::transaction::{build, claimed_id};
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::{Share, SigningKey, client_of};

    #[test]
    fn a_validator_that_lags_is_asked_to_wait_for_a_transaction() {
        let key = SigningKey::from_seed([1; 32]);
        let made = build::create("null", "null", &[Share::to(key.public(), 1)], &key).unwrap();
        let id = claimed_id(&made).unwrap();
        let text = str::from_utf8(&made).unwrap();
        let report = format!(r#"{{"status":"committed","as_of":7,"transaction":{text}}}"#);
        let stub = Stub::start(vec![(404, ""), (200, r#"{"chain_id":"a"}"#), (200, &report)]);
        let client = client_of(&[&stub]);
        client.advance_to(Height(7));
        assert_eq!(client.transaction(&id).unwrap().id(), id);
        assert_eq!(stub.asked()[2], format!("GET /api/v2/transactions/{id}?min_height=7"));
    }

    #[test]
    fn a_height_that_the_chain_lacks_fails_one_read_only() {
        let behind = (503, r#"{"status":503,"code":"HEIGHT_NOT_REACHED"}"#);
        let cut_off = (503, r#"{"status":503,"code":"NOT_CURRENT"}"#);
        // The stub's answers have the height 1.
        for (current, seen) in [((200, "{}"), 1), (cut_off, 900)] {
            let client = client_of(&[&Stub::start(vec![behind, current])]);
            client.advance_to(Height(900));
            assert!(client.block(Height(1)).unwrap_err().is_transient());
            assert_eq!(client.seen_height(), Height(seen));
        }
    }
}
