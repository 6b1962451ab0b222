//! A [`WriteRequest`] in a queue.

use cairn_ledger::idempotency::IdempotencyKey;

use super::{payment::Payment, queue::Account};
use crate::{
    Client, NamedRequest, Result, TransactionId,
    idempotency::random_name,
    writes::{Change, SIGNED_FOR_MS, Step, Term, WriteRequest},
};

/// How often a group is signed again, although the rival may have spent an input for which there is no other.
const DOUBTFUL_LOSSES_MAX: usize = 12;

pub(super) struct Request {
    /// It has a name if it may be signed again. A validator can call a transaction refused and pass it on, and with an
    /// idempotency key, signing again is safe all the same.
    pub(super) write: WriteRequest,
    /// Whether the name is the caller's, and not a random one.
    pub(super) is_named: bool,
    pub(super) terms: Vec<Option<Term>>,
    /// The deadline that its transactions get.
    pub(super) until: Option<u64>,
    /// For each step that is a transfer. Empty until [`Self::complete`] has succeeded.
    pub(super) payments: Vec<Option<Payment>>,
}

impl Request {
    pub(super) fn new(mut write: WriteRequest, client: &Client) -> Self {
        let is_signed_once = match &write.steps[..] {
            [step] => write.end.is_none() && !step.may_choose_again(),
            _ => false,
        };
        // A deadline would make two transactions of equal calls, which are one without it.
        if let [Step { change: Change::EscrowEnd(end, _), .. }] = &write.steps[..]
            && write.name.is_none()
            && !is_signed_once
        {
            write.name = end.name().map(|name| NamedRequest::new(name, ""));
        }
        let is_named = write.name.is_some();
        if !is_named && !is_signed_once {
            write.name = Some(NamedRequest::new(random_name(), ""));
        }
        Self { terms: write.terms(client), write, is_named, until: None, payments: Vec::new() }
    }

    /// Sets its deadline, and reads what its transfers need apart from their outputs.
    pub(super) fn complete(&mut self, client: &Client) -> Result<()> {
        if !self.payments.is_empty() {
            return Ok(());
        }
        let WriteRequest { steps, end, .. } = &self.write;
        if end.is_some() || steps.len() > 1 {
            self.until = Some(client.ledger_time_ms()?.saturating_add(SIGNED_FOR_MS));
        }
        let payment = |(step, term): (&Step, &Option<Term>)| {
            let Change::Transfer(transfer) = &step.change else { return Ok(None) };
            let mut transfer = transfer.clone();
            transfer.terms.until = transfer.terms.until.into_iter().chain(self.until).min();
            let payment = Payment::of_step(transfer, client, step.public_keys(), term.as_ref())?;
            Ok(Some(Payment { end: end.clone(), ..payment }))
        };
        self.payments = steps.iter().zip(&self.terms).map(payment).collect::<Result<_>>()?;
        Ok(())
    }

    /// Lets the next [`Self::complete`] set a new deadline.
    pub(super) fn renew(&mut self) {
        self.payments.clear();
    }

    /// A step that spends no shares waits with all such steps of its payer.
    pub(super) fn accounts(&self) -> Vec<Account> {
        let account = |step: &Step| match &step.change {
            Change::Transfer(transfer) => Account::new(transfer.asset, &step.public_keys()),
            Change::Act(act) => Account::new(act.asset, &[act.from]),
            _ => Account::new(TransactionId::default(), &[step.payer().public()]),
        };
        self.write.steps.iter().map(account).collect()
    }

    pub(super) fn payments(&self) -> impl Iterator<Item = &Payment> {
        self.payments.iter().flatten()
    }

    pub(super) fn idempotency_keys(&self) -> impl Iterator<Item = IdempotencyKey> {
        let of_steps = self.write.steps.iter().filter_map(Step::own_key);
        self.terms.iter().flatten().map(|term| term.key).chain(of_steps)
    }

    /// Whether other transactions may do the same after these have lost to a rival, as so many have before.
    pub(super) fn may_choose_again(&self, losses: usize) -> bool {
        let steps = &self.write.steps;
        let spends_nothing = |step: &Step| matches!(step.change, Change::Create(_));
        let all_choose = steps.iter().all(|step| step.may_choose_again() || spends_nothing(step));
        steps.iter().any(Step::may_choose_again) && (all_choose || losses < DOUBTFUL_LOSSES_MAX)
    }
}
