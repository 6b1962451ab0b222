//! The calls that pay. Each transfer is a request of one step.

use super::{
    Transfer,
    payer::Payer,
    payment::{Payment, total},
};
use crate::{Client, Result, Sent, Signed, SigningKey, Wait};

impl Client {
    /// Pays once, also while other threads or programs pay with the same keys. The rest of the spent
    /// outputs returns to their owners. Two equal calls are two payments, unless they have an
    /// idempotency key.
    ///
    /// The calls of all threads share requests and blocks. Of those with the same keys and asset, each spends the change
    /// of the one before it, under a random idempotency key if it has none. A lone call leaves at once.
    ///
    /// # Errors
    /// The payment can be in the ledger only after [`crate::Error::OutcomeUnknown`].
    pub fn transfer(&self, transfer: &Transfer, keys: &[&SigningKey]) -> Result<Sent> {
        self.transfer_each(std::slice::from_ref(transfer), keys).remove(0)
    }

    /// Makes payments in their order, and returns for each what [`Client::transfer`] would. One that fails does not stop
    /// the others. Up to 1,000 neighbours of the same asset share a request.
    pub fn transfer_each(
        &self,
        transfers: &[Transfer],
        signers: &[&SigningKey],
    ) -> Vec<Result<Sent>> {
        let mut outcomes = Vec::with_capacity(transfers.len());
        let mut first_due = 0;
        for (at, other) in self.shards_that_paid(transfers, signers).into_iter().enumerate() {
            let Some(other) = other.transpose() else { continue };
            outcomes.extend(self.transfer_here(&transfers[first_due..at], signers));
            outcomes.push(other.and_then(|other| other.repeat_transfer(&transfers[at], signers)));
            first_due = at + 1;
        }
        outcomes.extend(self.transfer_here(&transfers[first_due..], signers));
        outcomes
    }

    /// The same without a look at other shards.
    pub(crate) fn transfer_here(
        &self,
        transfers: &[Transfer],
        signers: &[&SigningKey],
    ) -> Vec<Result<Sent>> {
        let runs = transfers
            .chunk_by(|one, next| one.asset == next.asset && one.can_queue() == next.can_queue());
        let outcomes = runs.flat_map(|run| self.write_lone(run, signers));
        outcomes.map(|outcome| outcome.map(|sent| sent[0])).collect()
    }

    /// Chooses outputs and signs a transfer, and sends nothing. For a minute this client prefers other outputs. If the
    /// keys have no others, the next call chooses the same, and the ledger commits only one of the two.
    ///
    /// # Errors
    /// [`crate::PaymentError::TooManyOutputs`] where [`Client::transfer`] would merge outputs first.
    pub fn sign_transfer(&self, transfer: &Transfer, keys: &[&SigningKey]) -> Result<Signed> {
        if let Some(other) =
            self.shards_that_paid(std::slice::from_ref(transfer), keys).remove(0)?
        {
            let id = other.repeat_transfer(transfer, keys)?.id;
            return Ok(Signed {
                bytes: other.transaction(&id)?.bytes().to_vec(),
                is_committed: true,
            });
        }
        let mut payment = Payment::by(transfer, self, keys)?;
        payment.check_lookalikes(self, keys.first().copied())?;
        Payer::new(self, keys, &mut payment).sign_only()
    }
}

impl Transfer {
    /// Named outputs leave nothing to choose, and the change of a payment that is only accepted may never exist.
    pub(crate) fn can_queue(&self) -> bool {
        self.named.is_empty() && self.wait == Wait::Committed
    }

    /// Its amount, if any outputs can pay it in a chain. A move has a tally that follows from the committed moves.
    pub(crate) fn chained_amount(&self) -> Option<u64> {
        total(self).ok()?.filter(|_| self.terms.lock.is_none() && self.named.is_empty())
    }
}
