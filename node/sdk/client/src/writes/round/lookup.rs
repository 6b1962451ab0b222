//! Finds the requests of a round that the ledger has already: by their names, and lone transfers by their content.

use std::{
    collections::{HashMap, HashSet},
    mem, vec,
};

use cairn_api_types::{
    Report,
    lookup::{LOOKUP_MAX, Lookup, LookupKey},
};
use cairn_ledger::{idempotency::IdempotencyKey, transaction::Admitted};

use super::Round;
use crate::{
    Client, Error, Height, Parsed, PaymentError, Result, Sent, TransactionId,
    idempotency::Earlier,
    transfer::payment::Payment,
    writes::{RequestEnd, queued::QueuedRequest},
};

/// So many transactions are read together, as when a list of payments is repeated.
const BULK_MIN: usize = 16;

/// The transactions that the ledger has of a request. It is an error if another request has its key.
type Found = Result<Option<Vec<Sent>>>;

/// What one lookup has said about the idempotency keys of lone transfers, in their order.
struct KeyReports {
    /// It lacks those of keys that have to be read one by one.
    reports: vec::IntoIter<Option<Report>>,
    /// The transactions that are read already.
    shown: HashMap<TransactionId, Admitted>,
}

impl Round {
    /// Answers the requests that have ended, and those whose keys are used.
    pub(super) fn look_up(&mut self) -> Result<()> {
        let client = &self.client.clone();
        for request in mem::take(&mut self.requests) {
            match RequestEnd::check(request.write.end.as_ref()) {
                Ok(()) => self.requests.push_back(request),
                Err(ended) => self.give_up(request, ended),
            }
        }
        let is_asked =
            |request: &QueuedRequest| !request.is_looked_up && request.may_have_used_name();
        let asked = self.requests.iter().filter(|request| is_asked(request));
        let asked = Vec::from_iter(asked.map(|request| &request.write));
        if !asked.is_empty() {
            // The ledger refuses a used key anyway. But a freeze that changes nothing has no transaction to refuse.
            let has_freeze = asked.iter().any(|write| write.has_freeze());
            let height = if has_freeze { client.current_height()? } else { Height(0) };
            let mut found = client.repetitions(&asked, height)?.into_iter();
            self.answer_found(|request| is_asked(request).then(|| by_name(request, &mut found)))?;
        }
        if self.requests.iter().any(QueuedRequest::has_unknown_key) {
            let mut reports = KeyReports::read(client, self.requests.iter())?;
            self.answer_found(|request| {
                request.is_lone_transfer.then(|| reports.by_content(client, request))
            })?;
        }
        Ok(())
    }

    /// Ends requests with their errors, unless the ledger has them after all. A refusal would say that a repeated
    /// request was never made, so it stands only after a lookup.
    pub(super) fn fail(&mut self, failures: Vec<(QueuedRequest, Error)>) {
        let client = &self.client.clone();
        let is_asked = |request: &QueuedRequest, error: &Error| {
            request.may_have_used_name()
                && (error.for_other_calls().is_none() || !request.sent.is_empty())
        };
        let asked = failures.iter().filter(|(request, error)| is_asked(request, error));
        let asked = Vec::from_iter(asked.map(|(request, _)| &request.write));
        let named = if asked.is_empty() {
            Ok(Vec::new())
        } else {
            client.current_height().and_then(|height| client.repetitions(&asked, height))
        };
        let mut named = named.map(Vec::into_iter);
        let mut reports = KeyReports::read(client, failures.iter().map(|(request, _)| request));
        for (request, error) in failures {
            let found = match (request.is_lone_transfer, &mut reports, &mut named) {
                (true, Ok(reports), _) => reports.by_content(client, &request),
                (true, Err(cause), _) => cause.for_other_calls().map_or(Ok(None), Err),
                _ if !is_asked(&request, &error) => Ok(None),
                (_, _, Ok(named)) => by_name(&request, named),
                (_, _, Err(cause)) => {
                    let unread = || PaymentError::KeyUnread(cause.to_string()).into();
                    Err(cause.for_other_calls().unwrap_or_else(unread))
                }
            };
            let is_refusal = !matches!(error, Error::OutcomeUnknown { .. });
            let outranks = |cause: &Error| match request.lone_payment() {
                Some(payment) => {
                    is_refusal && payment.transfer.has_idempotency_key() && !request.is_looked_up
                }
                None => is_refusal || cause.is_key_taken(),
            };
            let outcome = match found {
                Ok(Some(sent)) => Ok(sent),
                // No validator has taken it, so the caller may simply try again.
                Err(cause)
                    if outranks(&cause) && request.is_lone_transfer && error.is_transient() =>
                {
                    Err(cause)
                }
                Err(cause) if outranks(&cause) => Err(failed_lookup(&request, cause)),
                Ok(None) | Err(_) => Err(error),
            };
            self.answer(request, outcome);
        }
    }

    /// `find` gives `None` for a request that it does not look for.
    fn answer_found(
        &mut self,
        mut find: impl FnMut(&QueuedRequest) -> Option<Found>,
    ) -> Result<()> {
        let mut requests = mem::take(&mut self.requests);
        while let Some(mut request) = requests.pop_front() {
            match find(&request).map(Result::transpose) {
                // Each further one would read its transaction, and wait for the same timeouts.
                Some(Some(Err(error)))
                    if request.is_lone_transfer && error.for_other_calls().is_some() =>
                {
                    self.requests.push_back(request);
                    self.requests.append(&mut requests);
                    return Err(error);
                }
                Some(Some(outcome)) => {
                    let outcome = outcome.map_err(|error| failed_lookup(&request, error));
                    self.answer(request, outcome);
                }
                unused => {
                    request.is_looked_up |= unused.is_some();
                    self.requests.push_back(request);
                }
            }
        }
        Ok(())
    }

    /// Makes the requests that are left look for their idempotency keys again, if one of these is among them.
    pub(super) fn doubt_keys(&mut self, sent: impl Iterator<Item = IdempotencyKey>) {
        if self.requests.is_empty() {
            return;
        }
        let sent = HashSet::<_>::from_iter(sent);
        for request in &mut self.requests {
            if request.idempotency_keys().any(|key| sent.contains(&key)) {
                request.is_looked_up = false;
            }
        }
    }
}

impl QueuedRequest {
    /// The ledger refuses only the form of a key that is sent, so each key of a lone transfer is looked up.
    pub(super) fn has_unknown_key(&self) -> bool {
        let has_key = |payment: &Payment| payment.keys_that_may_be_used().next().is_some();
        !self.is_looked_up && self.lone_payment().is_some_and(has_key)
    }
}

/// A lookup that fails may have missed what the request has sent, unless it has found another request with the key.
fn failed_lookup(request: &QueuedRequest, error: Error) -> Error {
    let has_other_readers = matches!(&error, Error::Sealing(cause) if matches!(**cause, crate::SealingError::OtherReaders { .. }));
    if error.is_key_taken() || has_other_readers { error } else { request.left_open(error) }
}

/// Takes the next result of [`Client::repetitions`]. The request may have sent what that has found.
fn by_name(request: &QueuedRequest, results: &mut impl Iterator<Item = Found>) -> Found {
    let mut found = results.next().expect("each request has a result")?;
    found.iter_mut().flatten().for_each(|sent| sent.resubmitted = !request.sent.contains(&sent.id));
    Ok(found)
}

impl KeyReports {
    /// Several keys take one lookup. A single key is read later, with its transaction.
    fn read<'a>(
        client: &Client,
        requests: impl Iterator<Item = &'a QueuedRequest>,
    ) -> Result<Self> {
        let keys = requests
            .filter_map(QueuedRequest::lone_payment)
            .flat_map(Payment::keys_that_may_be_used);
        let keys = Vec::from_iter(keys.map(|key| LookupKey { payer: key.payer, key: key.hash }));
        let mut reports = Vec::new();
        for part in keys.chunks(LOOKUP_MAX).filter(|_| keys.len() > 1) {
            match client.look_up(&Lookup { ids: Vec::new(), idempotency_keys: part.to_vec() }) {
                Ok(found) => reports.extend(found.idempotency_keys),
                Err(error) if error.is_transient() => return Err(error),
                // The reads of single keys say more.
                Err(_) => break,
            }
        }
        let ids = Vec::from_iter(reports.iter().flatten().filter_map(|report| report.id));
        let read =
            if ids.len() < BULK_MIN { HashMap::new() } else { client.transactions_in_bulk(&ids) };
        let signed = client.self_evident(read.into_values().collect());
        let shown = signed.map(|transaction| (transaction.id(), transaction)).collect();
        Ok(Self { reports: reports.into_iter(), shown })
    }

    /// Takes the reports of the next lone transfer, and compares it with the transaction of its key.
    fn by_content(&mut self, client: &Client, request: &QueuedRequest) -> Found {
        let payment = request.lone_payment().expect("it is a lone transfer");
        let payer = Some(request.write.steps[0].payer());
        let count = payment.keys_that_may_be_used().count();
        let reports = Vec::from_iter(self.reports.by_ref().take(count));
        if reports.len() == count && reports.iter().all(Option::is_none) {
            return Ok(None);
        }
        if let Some(Some(report @ Report { id: Some(id), .. })) = reports.first() {
            let sent = Sent { resubmitted: true, ..Sent::committed(*id, payment.asset, report) };
            if request.sent.contains(id) {
                return Ok(Some(vec![sent]));
            }
            let shown = self.shown.remove(id);
            if let Some(shown) =
                shown.filter(|shown| shown.idempotency_key() == payment.key.as_ref())
            {
                let earlier = Earlier { transaction: Parsed::clone(&shown), sent };
                return Ok(Some(vec![payment.same_as(earlier, client, payer)?.sent]));
            }
        }
        Ok(payment.earlier(client, Height(0), payer)?.map(|earlier| vec![earlier.sent]))
    }
}
