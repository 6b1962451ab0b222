//! Transactions whose data was erased. Their id and signatures cannot be checked, so a validator could invent
//! one. A second validator or a certified read has to confirm it. The same holds for a transaction that one key has
//! signed in the place of another: only the ledger knows whether it may.

use std::time::Duration;

use cairn_api_types::{Report, TransactionStatus, erasures::PlanRequest};
use cairn_ledger::{
    erasure::mark_of,
    execution::Outcome,
    json::{self, Strictness, Value},
    transaction::{Admitted, admit, claimed_id, parse_stored},
};

use crate::{
    Client, Error, Fault, Notice, Parsed, Result, TransactionId, Transient,
    http::{Request, Response},
};

#[doc(hidden)]
impl Error {
    /// Whether only one of several validators shows an erased transaction.
    pub fn is_unconfirmed_erasure(&self) -> bool {
        matches!(self.of_check(), Self::InvalidAnswer(it) if matches!(it.fault, Fault::UnconfirmedErasure(_)))
    }

    /// Whether a transaction cannot be checked, so that the state has to answer in its place.
    pub(crate) fn needs_state(&self) -> bool {
        self.is_pruned() || self.is_unconfirmed_erasure()
    }
}

impl Client {
    /// The answer that two validators give, or the only one. `ask` gets a client of each.
    pub(crate) fn agreed<T: PartialEq>(
        &self,
        subject: &'static str,
        ask: impl Fn(&Self) -> Result<T>,
    ) -> Result<T> {
        self.agreed_within(self.0.limits.request_timeout, subject, ask)
    }

    /// The same with a timeout for each request to one of several validators.
    pub(crate) fn agreed_within<T: PartialEq>(
        &self,
        timeout: Duration,
        subject: &'static str,
        ask: impl Fn(&Self) -> Result<T>,
    ) -> Result<T> {
        if self.urls().len() == 1 {
            return ask(self);
        }
        let mut seen = Vec::new();
        let mut errors = Vec::new();
        for alone in self.in_turn().map(|at| self.only(at, timeout)) {
            alone.advance_to(self.seen_height());
            match ask(&alone) {
                Ok(answer) if seen.contains(&answer) => return Ok(answer),
                Ok(answer) => seen.push(answer),
                // It counts as unreachable, so the error of another validator says more.
                Err(error) => errors.push((!alone.keyless_urls().is_empty(), error)),
            }
        }
        let cause =
            errors.into_iter().min_by_key(|(is_keyless, it)| (*is_keyless, it.is_transient()));
        let cause = cause.map(|(_, error)| error).filter(|_| seen.is_empty());
        Err(cause.unwrap_or_else(|| self.unconfirmed(Transient::Unconfirmed(subject))))
    }

    /// Whether this client can ask for more than the word of one validator.
    pub fn can_confirm(&self) -> bool {
        self.is_certified() || self.urls().len() > 1
    }

    /// Whether a certified read, or the answers of two validators, pass a test. With one URL it is true.
    pub(crate) fn is_confirmed(&self, path: &str, agrees: impl Fn(&Response) -> bool) -> bool {
        if self.is_certified() {
            return self.fetch(path).is_ok_and(|it| agrees(&it));
        }
        let request = Request { path, body: None };
        let answers = self.in_turn().filter_map(|at| self.ask(at, &request, &mut false));
        !self.can_confirm() || answers.filter(agrees).nth(1).is_some()
    }

    /// Accepts an erased transaction. The validator that confirms it may still have the data.
    pub(crate) fn confirm_erased(&self, erased: Parsed) -> Result<Parsed> {
        let id = erased.id();
        let agrees = |answer: &Response| {
            let other = answer.json::<Report>().ok().and_then(|it| stored_in(&it));
            other.is_some_and(|it| kept(&it) == kept(&erased) && it.entries() == erased.entries())
        };
        let path = format!("/api/v2/transactions/{id}?min_height={}", self.seen_height());
        if self.is_confirmed(&path, agrees) {
            Ok(erased)
        } else {
            Err(self.unconfirmed(Error::invalid(self.url(), Fault::UnconfirmedErasure(id))))
        }
    }

    /// Those transactions that need no second look: their signatures are valid, and by their addresses themselves.
    /// With one URL there is nobody else to ask about other signers.
    pub(crate) fn self_evident(
        &self,
        transactions: Vec<Parsed>,
    ) -> impl Iterator<Item = Admitted> + use<> {
        let can_confirm = self.can_confirm();
        admit(transactions).into_iter().flatten().filter(move |it| !(can_confirm && it.has_proxy()))
    }

    /// Whether the signatures of an admitted transaction are those of its addresses.
    pub(crate) fn has_rightful_signers(&self, transaction: &Parsed) -> bool {
        let id = transaction.id();
        let is_committed = |answer: &Response| {
            let report = answer.json::<Report>();
            report.is_ok_and(|it| it.id == Some(id) && it.status == TransactionStatus::Committed)
        };
        let path = || format!("/api/v2/transactions/{id}?min_height={}", self.seen_height());
        !transaction.has_proxy() || self.is_confirmed(&path(), is_committed)
    }

    /// Waits until the validator's answers show every committed erasure. For a moment after the commit they still
    /// have the data, and no mark. A plan of an erasure waits for that.
    #[doc(hidden)]
    pub fn await_erasures(&self) -> Result<()> {
        self.plan_erasure(&PlanRequest::default()).map(drop)
    }

    pub(crate) fn note_if_erased(&self, transaction: &Parsed) {
        if let Some(mark) = transaction.mark() {
            self.notify(&Notice::Erased { id: transaction.id(), erasure: mark.erasure });
        }
    }
}

/// The transaction in a report, if it has the erased form.
pub(crate) fn erased_in(report: &Report) -> Option<Parsed> {
    stored_in(report).filter(|it| it.mark().is_some())
}

/// The id of a transaction, if it has the erased form.
pub(crate) fn erased_id(transaction: &[u8]) -> Option<TransactionId> {
    mark_of(transaction, &Outcome::Committed).and_then(|_| claimed_id(transaction))
}

fn stored_in(report: &Report) -> Option<Parsed> {
    parse_stored(report.transaction.as_ref()?.get().as_bytes().into()).ok()
}

/// The parts that an erasure does not change.
fn kept(transaction: &Parsed) -> impl PartialEq {
    let whole = json::parse(transaction.bytes(), Strictness::Lenient).unwrap_or(Value::Null);
    let mut terms = transaction.terms().cloned().unwrap_or_default();
    terms.files.clear();
    let members = ["id", "operation", "inputs", "outputs"].map(|name| whole.get(name).cloned());
    (members, transaction.asset(), terms)
}
