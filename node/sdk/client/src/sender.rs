//! Lets the writes of several threads share a request. A list only reports commits: a transaction with any other
//! outcome is sent again by itself, so the rules for one transaction decide every failure.

use std::{
    mem,
    sync::{Condvar, Mutex, MutexGuard, PoisonError, mpsc},
    time::Duration,
};

use cairn_api_types::{Report, TransactionStatus};
use cairn_ledger::transaction::claimed_id;

use crate::{
    Client, Height, Notice, Parsed, TransactionId, Wait,
    batches::{batches, lines},
    http::{BodyKind, Request, Response},
};

/// While fewer requests are open, a write leaves at once.
const PLACES: usize = 4;

/// The longest wait for a free place. Without it, a write would miss a slow block and wait for the next.
const PLACE_WITHIN: Duration = Duration::from_millis(10);

/// The writes of a client that are under way.
#[derive(Default)]
pub(crate) struct Sender {
    traffic: Mutex<Traffic>,
    freed: Condvar,
}

#[derive(Default)]
struct Traffic {
    open_requests: usize,
    /// The thread of the first one sends them all.
    waiting: Vec<WaitingWrite>,
}

struct WaitingWrite {
    transaction: Vec<u8>,
    reply: mpsc::Sender<ListOutcome>,
}

/// How a transaction leaves.
pub(crate) enum Departure<'a> {
    /// The caller sends it, and holds the place meanwhile.
    Alone(RequestPlace<'a>),
    /// It was in a list.
    Listed(ListOutcome),
}

/// What a list has done with a transaction.
pub(crate) enum ListOutcome {
    /// The answer, as if it had been sent by itself.
    Committed(Response),
    /// No validator has taken it.
    NotTaken,
    /// A validator may hold it.
    Unknown,
}

/// Counts one open request.
pub(crate) struct RequestPlace<'a>(&'a Sender);

/// The answer to a list.
pub(crate) struct ListAnswer {
    /// One for each transaction, with its id if it is committed. Empty if the list failed as a whole.
    pub(crate) reports: Vec<Report>,
    /// Whether an attempt may have had an effect that the reports do not tell.
    pub(crate) is_lost: bool,
    /// Without its body.
    response: Option<Response>,
}

impl Client {
    /// Finds a free place for a transaction, or sends it in a list with those of other threads.
    pub(crate) fn depart(&self, transaction: &[u8]) -> Departure<'_> {
        let sender = &self.0.state.sender;
        let mut traffic = sender.traffic();
        if traffic.open_requests < PLACES && traffic.waiting.is_empty() {
            return Departure::Alone(sender.occupy(traffic));
        }
        let (reply, outcome) = mpsc::channel();
        traffic.waiting.push(WaitingWrite { transaction: transaction.to_vec(), reply });
        if traffic.waiting.len() == 1 {
            let is_full = |it: &mut Traffic| it.open_requests >= PLACES;
            let waited = sender.freed.wait_timeout_while(traffic, PLACE_WITHIN, is_full);
            let mut traffic = waited.unwrap_or_else(PoisonError::into_inner).0;
            let writes = mem::take(&mut traffic.waiting);
            let place = sender.occupy(traffic);
            if writes.len() == 1 {
                return Departure::Alone(place);
            }
            batches(&writes).into_iter().for_each(|list| self.send_for_others(list));
        } else {
            drop(traffic);
        }
        Departure::Listed(outcome.recv().unwrap_or(ListOutcome::Unknown))
    }

    /// Posts transactions as one list, and waits for their decisions.
    pub(crate) fn send_list(&self, transactions: &[impl AsRef<[u8]>]) -> ListAnswer {
        self.post_list(transactions, |at| claimed_id(transactions[at].as_ref()))
    }

    /// The same for transactions whose ids are known.
    pub(crate) fn send_parsed_list(&self, transactions: &[&Parsed]) -> ListAnswer {
        let texts = Vec::from_iter(transactions.iter().map(|it| &it.bytes()[..]));
        transactions.iter().for_each(|it| self.notify(&Notice::Sending(it.id())));
        let answer = self.post_list(&texts, |at| Some(transactions[at].id()));
        transactions.iter().for_each(|it| self.notify(&Notice::SendingEnded(it.id())));
        answer
    }

    fn post_list(
        &self,
        transactions: &[impl AsRef<[u8]>],
        id_at: impl Fn(usize) -> Option<TransactionId>,
    ) -> ListAnswer {
        let body = lines(transactions);
        let request =
            Request { path: Wait::Committed.path(), body: Some((BodyKind::Lines, &body)) };
        let mut is_lost = false;
        let answer = self.request_noting_loss(self.current(), &request, &mut is_lost);
        let Ok(answer) = answer.and_then(Response::success) else {
            return ListAnswer { reports: Vec::new(), is_lost, response: None };
        };
        let reports: Vec<Report> = answer.json().unwrap_or_default();
        let is_valid = reports.len() == transactions.len()
            && reports.iter().enumerate().all(|(at, report)| {
                report.status != TransactionStatus::Committed
                    || report.id.is_some() && report.id == id_at(at)
            });
        if !is_valid {
            return ListAnswer { reports: Vec::new(), is_lost: true, response: None };
        }
        let heights = reports.iter().filter_map(|it| it.height);
        self.advance_to(heights.fold(Height(answer.height.unwrap_or(0)), Height::max));
        ListAnswer { reports, is_lost, response: Some(Response { body: Vec::new(), ..answer }) }
    }

    fn send_for_others(&self, writes: &[WaitingWrite]) {
        let answer = self.send_list(writes);
        for (at, write) in writes.iter().enumerate() {
            drop(write.reply.send(answer.outcome(at)));
        }
    }
}

/// Whether a transaction can stand in a list with any others. A member of a group needs its neighbours, and a text that
/// is no object could take the line of another. A field named `group` in the data only costs a request.
pub(crate) fn fits_any_list(transaction: &[u8]) -> bool {
    let is_object = transaction.trim_ascii_start().starts_with(b"{");
    is_object && str::from_utf8(transaction).is_ok_and(|text| !text.contains("\"group\""))
}

impl ListAnswer {
    fn outcome(&self, at: usize) -> ListOutcome {
        let report = self.reports.get(at);
        match (report.map(|it| it.status), &self.response) {
            (Some(TransactionStatus::Committed), Some(response)) => {
                let body = serde_json::to_vec(&report).expect("all names are texts");
                ListOutcome::Committed(Response { body, ..response.clone() })
            }
            (None | Some(TransactionStatus::Refused), _) if !self.is_lost => ListOutcome::NotTaken,
            _ => ListOutcome::Unknown,
        }
    }
}

impl Sender {
    fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn occupy(&self, mut traffic: MutexGuard<'_, Traffic>) -> RequestPlace<'_> {
        traffic.open_requests += 1;
        RequestPlace(self)
    }
}

impl Drop for RequestPlace<'_> {
    fn drop(&mut self) {
        self.0.traffic().open_requests -= 1;
        self.0.freed.notify_one();
    }
}

impl AsRef<[u8]> for WaitingWrite {
    fn as_ref(&self) -> &[u8] {
        &self.transaction
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::transaction::build;
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::{Share, SigningKey, client_of};

    #[test]
    fn a_list_tells_a_commit_only_by_the_id_and_hides_no_transaction_that_may_be_taken() {
        let key = SigningKey::from_seed([1; 32]);
        let create =
            |amount| build::create("null", "null", &[Share::to(key.public(), amount)], &key);
        let list = [1, 2].map(|amount| create(amount).unwrap());
        let report = |at: usize, status: &str| {
            format!(
                r#"{{"id":"{}","status":"{status}","as_of":1}}"#,
                claimed_id(&list[at]).unwrap()
            )
        };
        let of = |reports: &[String]| (200, format!("[{}]", reports.join(",")));
        #[rustfmt::skip]
        let table = [
            (of(&[report(0, "committed"), report(1, "refused")]),   ["committed", "not taken"]),
            (of(&[report(0, "unknown"), report(1, "committed")]),   ["unknown", "committed"]),
            (of(&[report(1, "committed"), report(0, "committed")]), ["unknown", "unknown"]),
            (of(&[report(0, "committed")]),                         ["unknown", "unknown"]),
            ((413, r#"{"status":413}"#.to_owned()),                 ["not taken", "not taken"]),
            ((503, r#"{"status":503}"#.to_owned()),                 ["unknown", "unknown"]),
        ];
        for ((status, body), wanted) in table {
            let answer = client_of(&[&Stub::start(vec![(status, &body)])]).send_list(&list);
            let found = [0, 1].map(|at| match answer.outcome(at) {
                ListOutcome::Committed(_) => "committed",
                ListOutcome::NotTaken => "not taken",
                ListOutcome::Unknown => "unknown",
            });
            assert_eq!(found, wanted, "{body}");
        }
    }
}
