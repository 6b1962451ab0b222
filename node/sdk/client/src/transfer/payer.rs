//! Makes a lone transfer outside a chain, where it needs no idempotency key: chooses among the outputs that the ledger
//! lists, signs and sends, until it is made once.

use cairn_base::clock;
use cairn_ledger::transaction::build;

use super::{
    attempt::{Attempt, attempt},
    merger::Merger,
    payment::{Payment, parsed},
    selection::{Choice, too_many},
    wallet::Wallet,
};
use crate::{
    Client, Error, Fault, Height, Notice, Parsed, PaymentError, Repeatable, Result, Sent, Signed,
    SigningKey, TransactionId, Unspent, idempotency::Earlier, unspent::sum,
};

/// How often a payment chooses its outputs. Each time another payment of the same owner was committed.
pub(crate) const CHOICES_MAX: usize = 1000;

/// The state of one payment.
pub(crate) struct Payer<'a> {
    client: &'a Client,
    keys: &'a [&'a SigningKey],
    payment: &'a mut Payment,
    /// The next choice must see the blocks up to this height.
    height: Height,
    /// Its transactions so far, merges included.
    sent: Vec<Parsed>,
    /// Its payments that a validator has called refused.
    lost: Vec<TransactionId>,
    /// Confirmed outputs for the first attempt. Whoever sets them has found the idempotency key unused.
    pub(crate) first_choice: Option<Vec<Unspent>>,
    /// Its change, once it is committed.
    pub(crate) change: Option<Unspent>,
}

impl<'a> Payer<'a> {
    pub(crate) fn new(
        client: &'a Client,
        keys: &'a [&'a SigningKey],
        payment: &'a mut Payment,
    ) -> Self {
        let sent = Vec::new();
        let lost = Vec::new();
        Self {
            client,
            keys,
            payment,
            height: Height(0),
            sent,
            lost,
            first_choice: None,
            change: None,
        }
    }

    pub(crate) fn pay_once(&mut self) -> Result<Sent> {
        for _ in 0..CHOICES_MAX {
            if self.first_choice.is_none()
                && let Some(earlier) = self.earlier()?
            {
                return Ok(earlier.sent);
            }
            match self.pay() {
                Ok(Some(sent)) => return Ok(sent),
                Ok(None) => {}
                Err(error) => return self.earlier_despite(error).map(|earlier| earlier.sent),
            }
        }
        Err(PaymentError::Contended(CHOICES_MAX).into())
    }

    pub(crate) fn sign_only(&self) -> Result<Signed> {
        if let Some(earlier) = self.earlier()? {
            return Ok(earlier.signed());
        }
        let signed = self.choose().and_then(|choice| match choice {
            Choice::Spend(spent) => {
                self.sign_payment(&spent).inspect(|it| self.client.note_inputs(it))
            }
            Choice::Merge(outputs) => Err(too_many(&outputs, self.payment.room())),
        });
        match signed {
            Ok(signed) => Ok(Signed { bytes: signed.bytes().to_vec(), is_committed: false }),
            Err(error) => self.earlier_despite(error).map(Earlier::signed),
        }
    }

    fn wallet(&self) -> Wallet<'_> {
        self.payment.wallet(self.client)
    }

    fn earlier(&self) -> Result<Option<Earlier>> {
        let Payment { key, transfer, protection, .. } = &*self.payment;
        let client = self.client;
        let named = &transfer.named;
        if key.is_none() && !named.is_empty() {
            return client.repeated(&self.repeatable(&self.wallet().named(named)?)?, protection);
        }
        self.payment.earlier(client, self.height, self.keys.first().copied())
    }

    /// Another call with the same idempotency key may have caused the error by spending the outputs.
    fn earlier_despite(&self, error: Error) -> Result<Earlier> {
        self.earlier().ok().flatten().ok_or(error)
    }

    /// Chooses outputs and pays. `None` if it has to choose again.
    fn pay(&mut self) -> Result<Option<Sent>> {
        let first_choice = self.first_choice.take().map(Choice::Spend);
        let transfer = match first_choice.map_or_else(|| self.choose(), Ok)? {
            Choice::Spend(spent) => self.sign_payment(&spent)?,
            Choice::Merge(outputs) => {
                let client = self.client;
                Merger::new(client, self.payment, self.keys, &mut self.sent).merge(&outputs)?;
                self.height = self.height.max(client.seen_height());
                return Ok(None);
            }
        };
        let wait = self.payment.transfer.wait;
        self.payment.note_sent();
        if !self.payment.transfer.can_queue() {
            self.client.note_inputs(&transfer);
        }
        if !self.payment.transfer.named.is_empty() {
            return self.client.send(transfer.bytes(), wait).map(Some);
        }
        match attempt(self.client, &transfer, wait, &self.sent)? {
            Attempt::Sent(sent) => {
                let change = self.payment.change_in(&transfer);
                self.change = change.filter(|_| sent.is_committed);
                Ok(Some(sent))
            }
            Attempt::Lost(height) => {
                self.height = self.height.max(height);
                self.lost.push(transfer.id());
                self.sent.push(transfer);
                Ok(None)
            }
        }
    }

    fn choose(&self) -> Result<Choice> {
        if !self.payment.transfer.named.is_empty() {
            return self.wallet().named(&self.payment.transfer.named).map(Choice::Spend);
        }
        let client = self.client;
        let amount = self.payment.amount;
        let room = self.payment.room();
        let mut held = self.wallet().holdings(amount, room, self.height)?;
        let makers = held.own.iter().chain(&held.shared).map(|it| it.spend.output.transaction);
        if let Some(id) = makers.into_iter().find(|id| self.lost.contains(id)) {
            return Err(Error::invalid(client.url(), Fault::ChangeOfRefused(id)).leaves_unknown(id));
        }
        if !self.lost.is_empty() && self.keys.len() == 1 {
            // Payments at the same moment then begin at different outputs.
            let first = usize::from_le_bytes(clock::random()) % held.own.len().max(1);
            held.own.rotate_left(first);
        }
        client.put_taken_last(&mut held.own);
        match self.wallet().select(&held, amount, room)? {
            None => Err(self.wallet().short(&held, amount)),
            Some(merge @ Choice::Merge(_)) => Ok(merge),
            Some(Choice::Spend(spent)) => {
                if amount.is_none() && !held.locked.is_empty() {
                    client.notify(&Notice::JointAmountStays(sum(&held.locked)));
                }
                if amount.is_none() && held.in_escrow > 0 {
                    client.notify(&Notice::EscrowedAmountStays(held.in_escrow));
                }
                let shared: Vec<_> =
                    spent.iter().filter(|it| held.shared.contains(it)).cloned().collect();
                if !shared.is_empty() {
                    client.notify(&Notice::SpendsSharedAmount(sum(&shared)));
                }
                self.wallet().confirm(spent).map(Choice::Spend)
            }
        }
    }

    fn sign_payment(&self, spent: &[Unspent]) -> Result<Parsed> {
        if !self.payment.transfer.named.is_empty() {
            return parsed(self.repeatable(spent)?.signed);
        }
        self.payment.sign(spent, false, self.keys)
    }

    /// Named outputs name the payment, so the same call gives the same transaction.
    fn repeatable(&self, spent: &[Unspent]) -> Result<Repeatable> {
        let (spends, shares) = self.payment.paid_by(spent)?;
        let draft = build::prepare(self.payment.asset, &self.payment.metadata, &spends, &shares);
        self.payment.protection.repeatable(&draft.map_err(PaymentError::Build)?, self.keys, 0)
    }
}
