//! Ends an escrow that [`crate::Transfer::escrow`] has begun.

use cairn_ledger::transaction::build::{self, Spend};

use crate::{
    Client, OutputReference, PaymentError, PublicKey, Result, Share, SigningKey, TermsError,
    TransactionId, sending::checked_metadata,
};

/// An output that was put in escrow. It may be spent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Escrowed {
    /// The output.
    pub output: OutputReference,
    /// Its asset.
    pub asset: TransactionId,
    /// The number of its shares.
    pub amount: u64,
    /// The key that can spend it from the deadline on.
    pub sender: PublicKey,
    /// The key that can spend it before the deadline.
    pub receiver: PublicKey,
    /// The deadline, in milliseconds since 1970.
    pub until: u64,
}

impl Client {
    /// The outputs that a transaction has put in escrow.
    pub fn escrowed_by(&self, id: &TransactionId) -> Result<Vec<Escrowed>> {
        let maker = self.current_transaction(id)?;
        let escrows = maker.terms().into_iter().flat_map(|terms| &terms.escrow).filter_map(|it| {
            let output = maker.outputs().get(it.output as usize)?;
            Some(Escrowed {
                output: OutputReference { transaction: *id, index: it.output },
                asset: maker.asset(),
                amount: output.amount,
                sender: *output.public_keys.iter().find(|key| **key != it.receiver)?,
                receiver: it.receiver,
                until: it.until,
            })
        });
        Ok(escrows.collect())
    }
}

impl Escrowed {
    /// Signs the transfer to the receiver, for [`Client::send`]. Equal calls give one transaction.
    pub fn claim(&self, metadata: &str, receiver: &SigningKey) -> Result<Vec<u8>> {
        self.take(("receiver", self.receiver), metadata, receiver)
    }

    /// The same for the sender.
    pub fn refund(&self, metadata: &str, sender: &SigningKey) -> Result<Vec<u8>> {
        self.take(("sender", self.sender), metadata, sender)
    }

    fn take(
        &self,
        (role, key): (&'static str, PublicKey),
        metadata: &str,
        signer: &SigningKey,
    ) -> Result<Vec<u8>> {
        if signer.public() != key {
            return Err(TermsError::OtherParty { role, key }.into());
        }
        let (spend, share) = ([Spend::of(key, self.output)], [Share::to(key, self.amount)]);
        let signed =
            build::transfer(self.asset, checked_metadata(metadata)?, &spend, &share, &[signer]);
        Ok(signed.map_err(PaymentError::Build)?)
    }
}
